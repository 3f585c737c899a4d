//! Plans how a standby cluster follows the backup archive of its primary, and when the standby is promoted.
//!
//! Its members are not bootstrapped, and only the first one reads the archive. The standby gets a cluster id only to be
//! promoted.
//!
//! `promote` acts only if the operator has seen it at `Never` while the standby had a point. The status records that
//! for this object, this store and this disk. So a manifest that comes with `promote` set promotes nothing, and neither
//! does a copy of the object with its status.

use super::{
    super::{
        archive_settings::{BootstrapMode, key},
        observe::ObservedCluster,
        validate::ValidatedCluster,
    },
    read_source_archive::{Reader, SourceStep},
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, Promote, Reason},
    broker_admin::{Promotion, SourceProblem, SourceStage, Until},
    reconciler::blocked_reason::Blocker,
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standby {
    pub step: Option<SourceStep>,
    /// The next `status.standby.armed`.
    pub armed: Option<String>,
    /// How far a promotion is, or why there is none although the spec asks for it.
    pub promotion: Option<Blocker>,
}

pub fn standby(mqc: &MessageQueueCluster, cluster: &ValidatedCluster, observed: &ObservedCluster) -> Standby {
    let stage = observed.source().map(|source| source.stage);
    let withdraw = (stage == Some(SourceStage::Founding)).then_some(SourceStep::Withdraw);
    let (&BootstrapMode::Standby { promote, allow_partial }, Some(source)) =
        (&cluster.archives.bootstrap_mode, &cluster.archives.source)
    else {
        return Standby { step: withdraw, ..Standby::default() };
    };
    if mqc.outdated_manifest().is_some() {
        return Standby { step: withdraw, ..Standby::default() };
    }
    let reader = Reader::find(cluster, observed);
    let key = key(mqc, &source.mounted);
    let mark = |reader: &Reader<'_>| format!("{key}/{}", reader.health.member_uuid);
    let is_valid = |armed: &String| reader.as_ref().map_or(armed.starts_with(&key), |reader| *armed == mark(reader));
    let status = mqc.status_or_default();
    let armed = status.standby.and_then(|standby| standby.armed).filter(is_valid);
    let said = |reason, message: String| Some(Blocker { reason, message });
    let asked = promotion(promote).filter(|_| armed.is_some());
    let refusal = (promote != Promote::Never && armed.is_none()).then(|| Blocker {
        reason: Reason::PromotionRefused,
        message: format!(
            "standby.promote is {promote:?}, but it acts only when it is changed on a standby that follows this store with this disk: set it to Never, wait until Stalled is gone and status.standby has a point, and set it again"
        ),
    });
    let name = cluster.names.pod(source.member);
    let Some(reader) = reader else {
        let waits = asked.and_then(|_| said(Reason::Promoting, format!("waiting for {name} to respond")));
        return Standby { step: None, armed, promotion: refusal.or(waits) };
    };
    let progress = &reader.progress;
    let until = progress.order.as_ref().map(|order| &order.until);
    let has_point = until == Some(&Until::Promoted) && progress.stage != SourceStage::Reading;
    let (step, promotion) = match (asked, until) {
        _ if progress.stage == SourceStage::Done => (None, said(Reason::Promoting, format!("{name} starts again"))),
        (_, None) => {
            let read = SourceStep::Read { until: Until::Promoted, allow_partial: false };
            (reader.has_source.then_some(read), refusal)
        }
        (_, Some(until)) if *until != Until::Promoted => (Some(SourceStep::Discard), refusal),
        (None, _) => (withdraw, refusal),
        _ if progress.trouble == Some(SourceProblem::ClaimedByAnother) => (None, reader.blocker()),
        _ if !has_point => (None, reader.blocker().or(said(Reason::Promoting, reader.reading()))),
        (Some(Promotion::Switchover), _) if !progress.handed_over => {
            let message = match progress.trouble {
                Some(SourceProblem::SourceSilent) => {
                    "the primary has not handed over, and has archived nothing for a minute; if it is lost, set standby.promote to Failover"
                }
                _ => "waiting for the primary's hand-over (its archive.handOver) to reach the archive",
            };
            let step = withdraw.filter(|_| progress.promotion != asked);
            (step, said(Reason::WaitingForHandOver, message.into()))
        }
        (promotion, _) => {
            // Before the member is asked, a problem is about following. A lost primary is silent, of course.
            let hinders = |it: &Blocker| match it.reason {
                Reason::SourceSilent | Reason::OwnArchiveUnusable => false,
                Reason::StoreUnreachable | Reason::StoreRefuses => promote != Promote::ForcedFailover,
                _ => true,
            };
            let problem = reader.blocker().filter(|it| progress.promotion == asked && hinders(it));
            let problem = problem.map(|it| match (it.reason, promote) {
                (Reason::StoreUnreachable | Reason::StoreRefuses, Promote::Failover) => Blocker {
                    message: format!("{}; ForcedFailover continues without object storage", it.message),
                    ..it
                },
                _ => it,
            });
            let state = problem.or(said(Reason::Promoting, format!("{name} bootstraps the cluster ({promote:?})")));
            // A request interrupts the member's work, so it is repeated only if it may differ.
            let is_accepted = progress.promotion == asked
                && status.observed_generation == mqc.metadata.generation
                && !(allow_partial && progress.trouble == Some(SourceProblem::NeedsAllowPartial));
            ((!is_accepted).then_some(SourceStep::Apply { promotion, allow_partial }), state)
        }
    };
    let arms = promote == Promote::Never && has_point && reader.has_source;
    Standby { step, armed: armed.or_else(|| arms.then(|| mark(&reader))), promotion }
}

fn promotion(promote: Promote) -> Option<Promotion> {
    match promote {
        Promote::Never => None,
        Promote::Switchover => Some(Promotion::Switchover),
        Promote::Failover => Some(Promotion::Failover),
        Promote::ForcedFailover => Some(Promotion::ForcedFailover),
    }
}
