//! When a cluster hands over or takes that back, and what is left alone meanwhile.

use super::*;
use crate::{
    api::v1alpha1::ClusterArchiveStatus,
    broker_admin::{
        ArchiveStatus, HandOver,
        HandOverStage::{self, Closing, GivenUp, HandedOver, TakenBack, TakingBack},
        Superseded,
    },
};

const URL: &str = "s3://dr/a";

/// A bootstrapped cluster that the operator has seen without `handOver`, and the id of its next attempt.
fn armed() -> (MessageQueueCluster, String) {
    let mut mqc = bootstrapped();
    let archive = json!({ "store": { "url": URL, "region": "r", "secretName": "s3" } });
    mqc.spec.archive = serde_json::from_value(archive).expect("an archive");
    let armed = decide(&mqc, &at(&mqc, None)).archives.hand_over.armed;
    mqc.status.get_or_insert_default().archive =
        Some(ClusterArchiveStatus { armed: armed.clone(), ..Default::default() });
    (mqc, armed.expect("an id"))
}

fn at(mqc: &MessageQueueCluster, last: Option<(&str, HandOverStage)>) -> ObservedCluster {
    let hand_over = last.map(|(id, stage)| HandOver { id: id.into(), stage, message: None });
    with(mqc, ArchiveStatus { hand_over, ..ArchiveStatus::default() })
}

fn with(mqc: &MessageQueueCluster, archive: ArchiveStatus) -> ObservedCluster {
    let archive = Some(ArchiveStatus { url: URL.into(), ..archive });
    seen(mqc, |number| Health { archive: archive.clone(), features: vec!["archive".into()], ..started(number) })
}

#[test]
fn a_hand_over_is_made_once_for_each_change_of_the_field() {
    use Reason::{HandOverFailed, HandingOver};
    let (_, id) = armed();
    let begin = || Some(HandOverStep::Begin { id: id.clone() });
    let same: fn(&mut MessageQueueCluster) = |_| ();
    let copied: fn(&mut MessageQueueCluster) = |mqc| mqc.metadata.uid = Some("v".into());
    let table = [
        // handOver, what else differs, the brokers' last attempt, the step, why the field is not in effect
        (false, same, None, None, None),
        (true, same, None, begin(), Some(HandingOver)),
        (true, same, Some(("former", TakenBack)), begin(), Some(HandingOver)),
        (true, same, Some(("former", TakingBack)), None, Some(HandingOver)),
        (true, same, Some((id.as_str(), Closing)), None, Some(HandingOver)),
        (true, same, Some((id.as_str(), HandedOver)), None, None),
        (true, same, Some((id.as_str(), GivenUp)), None, Some(HandOverFailed)),
        (true, same, Some((id.as_str(), TakenBack)), None, Some(HandOverFailed)),
        (false, same, Some((id.as_str(), Closing)), Some(HandOverStep::TakeBack), Some(HandingOver)),
        (false, same, Some((id.as_str(), HandedOver)), Some(HandOverStep::TakeBack), Some(HandingOver)),
        (false, same, Some((id.as_str(), TakenBack)), None, None),
        (true, |mqc| mqc.status.get_or_insert_default().archive = None, None, None, Some(HandOverFailed)),
        (true, copied, None, None, Some(HandOverFailed)),
        (true, copied, Some((id.as_str(), HandedOver)), None, None),
        (true, |mqc| mqc.spec.archive.as_mut().expect("one").store.url.push('b'), None, None, Some(HandOverFailed)),
    ];
    for (row, (wanted, change, last, step, reason)) in table.into_iter().enumerate() {
        let (mut mqc, _) = armed();
        mqc.spec.archive.as_mut().expect("an archive").hand_over = wanted;
        change(&mut mqc);
        let plan = decide(&mqc, &at(&mqc, last)).archives.hand_over;
        assert_eq!((plan.step, plan.state.map(|state| state.reason)), (step, reason), "row {row}");
    }
}

#[test]
fn a_superseded_cluster_is_asked_nothing() {
    for wanted in [false, true] {
        let (mut mqc, id) = armed();
        mqc.spec.archive.as_mut().expect("an archive").hand_over = wanted;
        for hand_over in [None, Some(HandOver { id: id.clone(), stage: HandedOver, message: None })] {
            let archive = ArchiveStatus { hand_over, superseded: Some(Superseded::default()), ..Default::default() };
            assert_eq!(decide(&mqc, &with(&mqc, archive)).archives.hand_over.step, None);
        }
    }
}

#[test]
fn members_keep_the_archive_that_a_hand_over_or_a_tail_needs() {
    let stage =
        |stage| ArchiveStatus { hand_over: Some(HandOver { stage, ..Default::default() }), ..Default::default() };
    let superseded = |tail_archived| ArchiveStatus {
        superseded: Some(Superseded { tail_archived, ..Superseded::default() }),
        ..ArchiveStatus::default()
    };
    let table = [
        // the brokers' state, whether a member restarts for a new image, and for the removal of the archive
        (stage(Closing), false, false),
        (stage(HandedOver), true, false),
        (stage(TakingBack), true, false),
        (stage(TakenBack), true, true),
        (superseded(false), true, false),
        (superseded(true), true, true),
    ];
    for (row, (archive, for_image, for_removal)) in table.into_iter().enumerate() {
        let (mut mqc, _) = armed();
        let observed = with(&mqc, archive);
        mqc.spec.image = Some("b:2".into());
        assert_eq!(decide(&mqc, &observed).removal.is_some(), for_image, "row {row}");
        mqc.spec.archive = None;
        assert_eq!(decide(&mqc, &observed).removal.is_some(), for_removal, "row {row}");
    }
}

#[test]
fn a_cluster_that_has_stepped_down_is_neither_healed_nor_recovered() {
    let (mqc, id) = armed();
    for (stage, acts) in [(HandedOver, false), (TakenBack, true)] {
        let mut observed = at(&mqc, Some((&id, stage)));
        observed.lost.insert(2, "its volume is lost".into());
        assert_eq!(decide(&mqc, &observed).leave.is_some(), acts, "{stage:?}");

        let mut observed = at(&mqc, Some((&id, stage)));
        observed.quorum_lost_since = Some(now() - jiff::SignedDuration::from_hours(1));
        let alone = observed.health().next().map(|(_, health)| Health { quorum: false, ..health.clone() });
        member(&mut observed, 0).answer = alone.map(Ok);
        (1..3).for_each(|number| member(&mut observed, number).answer = Some(Ok(blank(number))));
        assert_eq!(decide(&mqc, &observed).recovery.is_some(), acts, "{stage:?}");
    }
}

#[test]
fn a_requested_restart_waits_until_the_last_point_is_stored() {
    let (mqc, id) = armed();
    for (stage, restarted) in [(Closing, None), (HandedOver, Some(1))] {
        let mut observed = at(&mqc, Some((&id, stage)));
        observed.requests.restarts.insert(1);
        assert_eq!(decide(&mqc, &observed).removal.map(|removal| removal.member), restarted, "{stage:?}");
    }
}
