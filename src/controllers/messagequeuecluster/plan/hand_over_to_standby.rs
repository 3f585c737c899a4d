//! Plans the primary cluster's side of a switchover to a standby (`archive.handOver`): the primary disconnects its
//! clients, and writes its final state to the backup archive that the standby follows.
//!
//! The field acts only if the operator has seen it false on this object, with this store, after the bootstrap. The
//! status then has the id of the next attempt. Brokers make one attempt for each id, so a manifest that is applied
//! again repeats nothing, and neither does one that comes with the field set.

use super::super::{archive_settings::key, observe::ObservedCluster, validate::ValidatedCluster};
use crate::{
    api::v1alpha1::{MessageQueueCluster, Reason},
    broker_admin::HandOverStage::{Closing, GivenUp, HandedOver, TakenBack, TakingBack},
    reconciler::blocked_reason::Blocker,
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HandOver {
    pub step: Option<HandOverStep>,
    /// The next `status.archive.armed`.
    pub armed: Option<String>,
    /// Why the field is not in effect.
    pub state: Option<Blocker>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandOverStep {
    Begin { id: String },
    TakeBack,
}

pub fn hand_over(mqc: &MessageQueueCluster, cluster: &ValidatedCluster, observed: &ObservedCluster) -> HandOver {
    let status = mqc.status_or_default();
    let key = cluster.template.archive.as_ref().map(|archive| key(mqc, &archive.mounted));
    let is_valid = |armed: &String| key.as_ref().is_some_and(|key| armed.starts_with(key));
    let armed = status.archive.as_ref().and_then(|archive| archive.armed.clone()).filter(is_valid);
    let said = |reason, message: &str| Some(Blocker { reason, message: message.into() });
    let archive = observed.archive();
    if archive.is_some_and(|archive| archive.superseded.is_some()) {
        return HandOver { armed, ..HandOver::default() };
    }
    let last = archive.and_then(|archive| archive.hand_over.as_ref());
    let stage = last.map(|last| last.stage);
    let was_made = last.is_some_and(|last| Some(&last.id) == armed.as_ref());
    let taking_back = || said(Reason::HandingOver, "taking the hand-over back, which needs object storage");
    if !mqc.spec.archive.as_ref().is_some_and(|archive| archive.hand_over) {
        let next = || Some(format!("{}-{}", key?, mqc.metadata.generation.unwrap_or_default()));
        return HandOver {
            step: matches!(stage, Some(Closing | HandedOver)).then_some(HandOverStep::TakeBack),
            armed: armed.filter(|_| !was_made).or_else(next).filter(|_| observed.is_bootstrapped(&status)),
            state: observed.has_stepped_down().then(taking_back).flatten(),
        };
    }
    if let Some(why) = mqc.outdated_manifest().filter(|_| !observed.has_stepped_down()) {
        return HandOver { step: None, armed, state: said(Reason::HandOverFailed, &why) };
    }
    const AGAIN: &str = "set it to false, wait until Stalled is gone, and set it to true again";
    let closing = || said(Reason::HandingOver, "closing the clients, and storing the last point");
    let (step, state) = match (stage, &armed) {
        (Some(HandedOver), _) => (None, None),
        (Some(Closing), _) => (None, closing()),
        (Some(TakingBack), _) => (None, taking_back()),
        (Some(GivenUp | TakenBack), _) if was_made => {
            let why = last.and_then(|last| last.message.as_deref()).unwrap_or("the hand-over was taken back");
            let message =
                format!("archive.handOver is true, but the cluster serves again: {why}. To try again, {AGAIN}");
            (None, said(Reason::HandOverFailed, &message))
        }
        (_, Some(id)) => (archive.map(|_| HandOverStep::Begin { id: id.clone() }), closing()),
        // Until the brokers answer, the cluster may turn out to be handed over.
        (_, None) if archive.is_none() && observed.is_bootstrapped(&status) && observed.quorum_member().is_none() => {
            (None, None)
        }
        (_, None) => {
            let message = format!(
                "archive.handOver is true, but it acts only when it is changed on a cluster that writes to this store: {AGAIN} if you mean it"
            );
            (None, said(Reason::HandOverFailed, &message))
        }
    };
    HandOver { step, armed, state }
}

/// Why no member may restart now. A hand-over and a superseded cluster's tail need the archive that the members have.
pub fn blocks_restart(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<&'static str> {
    let archive = observed.archive().filter(|_| observed.has_stepped_down())?;
    let stays = cluster.template.archive.as_ref().is_some_and(|wanted| wanted.mounted.url() == archive.url);
    match (&archive.superseded, archive.hand_over.as_ref().map(|last| last.stage)) {
        (Some(superseded), _) => (!stays && !superseded.tail_archived).then_some("its tail is not archived yet"),
        (None, Some(Closing)) => Some("the cluster is handing over"),
        (None, _) => (!stays).then_some("the hand-over needs the present archive until it is claimed or taken back"),
    }
}
