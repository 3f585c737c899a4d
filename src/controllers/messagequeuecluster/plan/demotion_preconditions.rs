//! Checks whether a former primary cluster may be turned into a standby (`spec.demote`), as far as the operator can
//! tell without reading backup archives.
//!
//! If these checks pass, a Job checks the archives.
//!
//! The field acts only if the operator has seen this object, with this cluster id, without a pending demotion. So an
//! object that is created with it drops nothing, even with a copied status.

use kube::ResourceExt;

use super::{
    super::{observe::ObservedCluster, validate::ValidatedCluster},
    BootstrapGuard,
};
use crate::{
    api::v1alpha1::{DemoteSpec, EarlierArchive, MessageQueueCluster, Promote, Reason},
    formats::digest::hex_digest,
    reconciler::blocked_reason::Blocker,
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Demotion {
    /// The next `status.archive.demotionArmed`.
    pub armed: Option<String>,
    /// The term that ends if the archives allow it.
    pub ending: Option<EarlierArchive>,
    /// Why the field is not in effect.
    pub state: Option<Blocker>,
}

pub fn demotion(
    mqc: &MessageQueueCluster,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    guard: &BootstrapGuard,
) -> Demotion {
    let status = mqc.status_or_default();
    let (Some(cluster_id), Some(own), true) =
        (status.cluster_id.clone(), mqc.own_archive(), observed.is_bootstrapped(&status))
    else {
        return Demotion::default();
    };
    let key = hex_digest(&format!("{} {cluster_id}", mqc.uid().unwrap_or_default()));
    let Some(demote) = mqc.pending_demotion() else { return Demotion { armed: Some(key), ..Demotion::default() } };
    let armed = status.archive.and_then(|archive| archive.demotion_armed).filter(|armed| *armed == key);
    let blocker = match guard {
        _ if armed.is_none() => Some(
            "it acts only when it is changed on an existing cluster: remove it, wait until this message is gone, and set it again if you mean it".into(),
        ),
        BootstrapGuard::Foreign(why) => Some(why.clone()),
        _ => objection_of_brokers(demote, observed).or_else(|| find_blocker(mqc, demote, cluster, observed).map(Into::into)),
    };
    let url = own.store.url.trim_end_matches('/').to_owned();
    let ending = EarlierArchive { url, cluster_id, fencing_record: demote.fencing_record.clone() };
    Demotion { armed, ending: blocker.is_none().then_some(ending), state: blocker.as_deref().map(refused) }
}

pub fn refused(why: &str) -> Blocker {
    Blocker {
        reason: Reason::DemotionRefused,
        message: format!("demote is not in effect, and no data is dropped: {why}"),
    }
}

/// Brokers without quorum cannot learn of a fencing record, so the archives alone decide for them.
fn objection_of_brokers(demote: &DemoteSpec, observed: &ObservedCluster) -> Option<String> {
    match observed.archive().and_then(|archive| archive.superseded.as_ref()).map(|by| by.point.fencing_record()) {
        Some(current) => (current != demote.fencing_record)
            .then(|| format!("the current fencing record is {current}, not {}", demote.fencing_record)),
        None => observed.quorum_member().map(|_| "this cluster is not superseded".into()),
    }
}

fn find_blocker(
    mqc: &MessageQueueCluster,
    demote: &DemoteSpec,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Option<&'static str> {
    let (spec, status) = (&mqc.spec, mqc.status_or_default());
    let has_diverged = !status.diverged_members.is_empty() || observed.health().any(|(_, it)| it.diverged.is_some());
    let blockers = [
        (spec.standby.is_none(), "set standby.store to the successor's archive"),
        (
            spec.standby.as_ref().is_some_and(|it| it.promote != Promote::Never)
                || spec.archive.as_ref().is_some_and(|it| it.hand_over),
            "set standby.promote to Never, and archive.handOver to false",
        ),
        (spec.paused || spec.hibernate, "set paused and hibernate to false"),
        (
            cluster.frozen || observed.archive_problems.block_demotion(),
            "the standby could not start with this spec; the conditions say why",
        ),
        (
            cluster.rollout.failure().is_some(),
            "the standby would start with an update that was rolled back: correct or revert that change",
        ),
        (observed.leaving.remains.is_some(), "the objects of a member that has left are still being deleted"),
        (observed.members.values().all(|member| member.volume.is_none()), "no member has a volume claim"),
        (
            has_diverged && !demote.accepts_loss(),
            "diverged replicas have messages that no archive has: see docs/diverged-replicas.md, or set demote.acceptLossAfter",
        ),
    ];
    blockers.into_iter().find(|(applies, _)| *applies).map(|(_, why)| why)
}
