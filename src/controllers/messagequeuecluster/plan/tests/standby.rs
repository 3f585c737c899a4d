//! When a standby is promoted, and above all when it is not.

use super::*;
use crate::{
    api::v1alpha1::StandbyStatus,
    broker_admin::{Promotion, SourceOrder, SourceProblem, SourceProgress, SourceStage, Until},
};

struct Scene {
    mqc: MessageQueueCluster,
    observed: ObservedCluster,
}

impl Scene {
    /// A standby that follows, and that the operator has not seen before.
    fn unseen() -> Self {
        let store = json!({ "url": "s3://dr/a", "region": "r", "secretName": "s3" });
        let mqc = mqc(json!({ "image": "b:1", "standby": { "store": store } }), json!({}));
        let mut observed = seen(&mqc, |number| Health { features: vec!["archive".into()], ..blank(number) });
        observed.secrets.identity = None;
        for member in observed.members.values_mut() {
            let volume = member.volume.as_mut().expect("a volume");
            (volume.cluster_id, volume.bootstrap_member, volume.member_uuid) = (None, None, None);
        }
        let mark = cluster(&mqc, &observed).archives.source.map(|source| source.mark());
        pod(&mut observed, 0).source = mark.clone();
        member(&mut observed, 0).stateful_set.as_mut().expect("a set").source = mark;
        let mut scene = Self { mqc, observed };
        let order = SourceOrder { until: Until::Promoted, allow_partial: false, cancel_promotion: false };
        let source = SourceProgress { stage: SourceStage::Following, order: Some(order), ..SourceProgress::default() };
        scene.reader().source = Some(source);
        scene
    }

    /// The same after a pass.
    fn following() -> Self {
        let mut scene = Self::unseen();
        let armed = decide(&scene.mqc, &scene.observed).archives.standby.expect("a standby").armed;
        assert!(armed.is_some());
        scene.mqc.status.get_or_insert_default().standby = Some(StandbyStatus { armed, ..StandbyStatus::default() });
        scene
    }

    fn reader(&mut self) -> &mut Health {
        member(&mut self.observed, 0).answer.as_mut().expect("an answer").as_mut().expect("a health")
    }

    fn source(&mut self) -> &mut SourceProgress {
        self.reader().source.get_or_insert_default()
    }

    fn promote(&mut self, how: &str) {
        self.mqc.spec.standby.as_mut().expect("a standby").promote = serde_json::from_value(json!(how)).expect("a way");
    }

    fn waits_with(&mut self, promotion: Promotion) {
        (self.source().stage, self.source().promotion) = (SourceStage::Founding, Some(promotion));
    }
}

#[test]
fn promote_acts_only_when_it_is_changed_on_a_standby_that_follows() {
    use Promotion::{Failover, ForcedFailover, Switchover};
    use Reason::{ClaimedByAnother, Promoting, PromotionRefused, StoreUnreachable, WaitingForHandOver};
    let apply = |promotion| Some(SourceStep::Apply { promotion: Some(promotion), allow_partial: false });
    let read = Some(SourceStep::Read { until: Until::Promoted, allow_partial: false });
    let withdraw = || Some(SourceStep::Withdraw);
    type Row = (&'static str, &'static str, fn(&mut Scene), Option<SourceStep>, Option<Reason>);
    let table: [Row; 22] = [
        ("following", "Never", |_| (), None, None),
        ("changed", "Failover", |_| (), apply(Failover), Some(Promoting)),
        ("forced", "ForcedFailover", |_| (), apply(ForcedFailover), Some(Promoting)),
        ("not handed over", "Switchover", |_| (), None, Some(WaitingForHandOver)),
        ("handed over", "Switchover", |s| s.source().handed_over = true, apply(Switchover), Some(Promoting)),
        (
            "the primary is silent",
            "Failover",
            |s| s.source().trouble = Some(SourceProblem::SourceSilent),
            apply(Failover),
            Some(Promoting),
        ),
        (
            "another member is silent",
            "Failover",
            |s| member(&mut s.observed, 2).answer = Some(Err(silence(2))),
            apply(Failover),
            Some(Promoting),
        ),
        (
            "the reader is silent",
            "Failover",
            |s| member(&mut s.observed, 0).answer = Some(Err(silence(0))),
            None,
            Some(Promoting),
        ),
        ("created with it", "Failover", |s| *s = Scene::unseen(), None, Some(PromotionRefused)),
        ("copied with its status", "Failover", |s| s.mqc.metadata.uid = Some("v".into()), None, Some(PromotionRefused)),
        (
            "changed with the store",
            "Failover",
            |s| s.mqc.spec.standby.as_mut().expect("a standby").store.url = "s3://dr/b".into(),
            None,
            Some(PromotionRefused),
        ),
        ("read anew", "Failover", |s| s.reader().member_uuid = "new".into(), None, Some(PromotionRefused)),
        ("a new disk", "Never", |s| (s.reader().member_uuid, s.reader().source) = ("new".into(), None), read, None),
        (
            "another standby was first",
            "ForcedFailover",
            |s| s.source().trouble = Some(SourceProblem::ClaimedByAnother),
            None,
            Some(ClaimedByAnother),
        ),
        (
            "waits for the store",
            "Failover",
            |s| {
                s.waits_with(Failover);
                s.source().trouble = Some(SourceProblem::StoreUnreachable);
            },
            None,
            Some(StoreUnreachable),
        ),
        ("no point", "ForcedFailover", |s| s.source().stage = SourceStage::Reading, None, Some(Promoting)),
        (
            "the point is not exact",
            "ForcedFailover",
            |s| {
                s.waits_with(ForcedFailover);
                s.source().trouble = Some(SourceProblem::NeedsAllowPartial);
            },
            None,
            Some(Reason::NeedsAllowPartial),
        ),
        ("then forced", "ForcedFailover", |s| s.waits_with(Failover), apply(ForcedFailover), Some(Promoting)),
        ("then reverted", "Never", |s| s.waits_with(Failover), withdraw(), None),
        ("then made gentle", "Switchover", |s| s.waits_with(Failover), withdraw(), Some(WaitingForHandOver)),
        (
            "then created anew",
            "Failover",
            |s| {
                s.waits_with(Failover);
                s.mqc.metadata.uid = Some("v".into());
            },
            withdraw(),
            Some(PromotionRefused),
        ),
        ("founded", "Never", |s| s.source().stage = SourceStage::Done, None, Some(Promoting)),
    ];
    for (case, promote, change, step, reason) in table {
        let mut scene = Scene::following();
        change(&mut scene);
        scene.promote(promote);
        let plan = decide(&scene.mqc, &scene.observed);
        // An id is recorded only for a promotion.
        let promotes = matches!(step, Some(SourceStep::Apply { .. }));
        assert_eq!(matches!(plan.guard, BootstrapGuard::Record { .. }), promotes, "{case}: {:?}", plan.guard);
        assert_eq!(plan.guard == BootstrapGuard::Standby, !promotes, "{case}: {:?}", plan.guard);
        let standby = plan.archives.standby.expect("a standby");
        assert_eq!((standby.step, standby.promotion.map(|state| state.reason)), (step, reason), "{case}");
    }
}

#[test]
fn a_standby_is_armed_only_with_a_point_and_without_a_promotion() {
    type Row = (&'static str, fn(&mut Scene), bool);
    let table: [Row; 5] = [
        ("following", |_| (), true),
        ("the store is away", |s| s.source().trouble = Some(SourceProblem::StoreUnreachable), true),
        ("no point yet", |s| s.source().stage = SourceStage::Reading, false),
        ("the pod has a former store", |s| pod(&mut s.observed, 0).source = Some("former".into()), false),
        ("promote is set", |s| s.promote("Switchover"), false),
    ];
    for (case, change, expected) in table {
        let mut scene = Scene::unseen();
        change(&mut scene);
        let standby = decide(&scene.mqc, &scene.observed).archives.standby.expect("a standby");
        assert_eq!(standby.armed.is_some(), expected, "{case}");
    }
}

#[test]
fn without_its_field_a_standby_is_neither_bootstrapped_nor_restarted() {
    type Row = (&'static str, fn(&mut Scene));
    let only_known_by: [Row; 3] = [
        ("the status", |s| s.reader().source = None),
        ("the disk", |s| s.mqc.status = None),
        ("a volume", |s| {
            (s.mqc.status, s.reader().source) = (None, None);
            member(&mut s.observed, 1).volume.as_mut().expect("a volume").of_standby = true;
        }),
    ];
    for (case, change) in only_known_by {
        let mut scene = Scene::following();
        change(&mut scene);
        (scene.mqc.spec.standby, scene.mqc.spec.image) = (None, Some("b:2".into()));
        let plan = decide(&scene.mqc, &scene.observed);
        assert_eq!((&plan.guard, plan.archives.source_step()), (&BootstrapGuard::Standby, None), "{case}");
        assert!(plan.write.is_empty() && plan.removal.is_none(), "{case}");
    }
    let mut scene = Scene::following();
    scene.waits_with(Promotion::Failover);
    scene.mqc.spec.standby = None;
    assert_eq!(decide(&scene.mqc, &scene.observed).archives.source_step(), Some(&SourceStep::Withdraw));
}

#[test]
fn a_promotion_comes_before_a_roll_and_no_member_of_a_standby_is_replaced() {
    let mut scene = Scene::following();
    scene.mqc.spec.image = Some("b:2".into());
    scene.observed.lost.insert(2, "its volume is lost".into());
    let plan = decide(&scene.mqc, &scene.observed);
    assert_eq!((plan.removal.map(|removal| removal.member), plan.leave, plan.recovery), (Some(0), None, None));
    scene.promote("Failover");
    assert_eq!(decide(&scene.mqc, &scene.observed).removal, None);
}
