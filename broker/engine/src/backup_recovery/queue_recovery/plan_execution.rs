//! Carries out a plan to recover queues that have permanently lost quorum.
//!
//! The leader of the metadata gets the plan, and checks the queues again before it decides (`decision`).
//!
//! The plan has no number, unlike other commands to the metadata, and may be lost. It is sent to the next leader only
//! while a request still waits for the answer.

use holdfast_machines::codec::Batch;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{MetaMachine, NextIncarnation};

use super::QueueRecovery;
use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::cluster::Cluster;
use crate::cluster::network::Network;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::cx::Cx;
use crate::io::AdminRequestId;

/// A request that is answered once its incarnations have begun.
#[derive(Debug)]
pub(super) struct PendingRecovery {
    request: AdminRequestId,
    incarnations: Vec<NextIncarnation>,
    /// The leader of the metadata to which the plan was last sent, and its term.
    told: Option<(MemberId, u64)>,
}

/// Asks the leader of the metadata to decide about these incarnations.
pub(super) fn begin_incarnations(
    incarnations: Vec<NextIncarnation>,
    leaders: &KnownLeaders,
    network: &mut Network,
    cx: &mut Cx,
) {
    let Some((leader, _)) = leaders.metadata_leader() else { return };
    let batch = Batch { origin: None, commands: vec![NextIncarnation::command(incarnations)] };
    network.send_or_take(leader, PeerMessage::Commands { group: RaftGroupId::META, batch: batch.to_bytes() }, cx);
}

/// Also sends the plan to a new leader of the metadata, but not to an older build. An older build would begin the
/// incarnations without checking whether the queues have their majority again.
fn notify_next_leader(awaited: &mut PendingRecovery, leaders: &KnownLeaders, network: &mut Network, cx: &mut Cx) {
    let leader = leaders.metadata_leader();
    let looks_again =
        |(leader, _): (MemberId, u64)| network.peers.get(leader).is_none_or(|peer| peer.knows_fences == Some(true));
    if leader != awaited.told && leader.is_some_and(looks_again) {
        awaited.told = leader;
        begin_incarnations(awaited.incarnations.clone(), leaders, network, cx);
    }
}

fn have_begun(incarnations: &[NextIncarnation], metadata: Option<&MetaMachine>) -> Result<bool, AdminError> {
    let Some(meta) = metadata else { return Ok(false) };
    let mut all = true;
    for incarnation in incarnations {
        let present = meta.group(incarnation.group).map(|info| info.incarnation);
        if present != Some(incarnation.ended) && present != Some(incarnation.incarnation()) {
            let error = format!("group {} was deleted or has begun another incarnation meanwhile", incarnation.group);
            return Err(refused(AdminErrorKind::Conflict, error, "make a new plan"));
        }
        all &= present == Some(incarnation.incarnation());
    }
    Ok(all)
}

impl QueueRecovery {
    /// As `begin_incarnations`, and answers the request once the metadata show that the incarnations have begun.
    pub(super) fn begin_incarnations_for(
        &mut self,
        request: AdminRequestId,
        incarnations: Vec<NextIncarnation>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        cluster.admin_requests.expect_response(request, cx);
        let told = cluster.leaders.metadata_leader();
        self.awaited.push(PendingRecovery { request, incarnations: incarnations.clone(), told });
        begin_incarnations(incarnations, &cluster.leaders, &mut cluster.network, cx);
    }

    /// Answers the requests whose incarnations have begun, or can no longer begin.
    pub(super) fn answer_awaited(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        for mut awaited in std::mem::take(&mut self.awaited) {
            if !cluster.admin_requests.is_expected(awaited.request) {
                continue; // The request was already answered with a time-out error.
            }
            match have_begun(&awaited.incarnations, cluster.metadata()) {
                Ok(false) => {
                    notify_next_leader(&mut awaited, &cluster.leaders, &mut cluster.network, cx);
                    self.awaited.push(awaited);
                }
                Ok(true) => cluster.admin_requests.reply(awaited.request, Ok(AdminReply::Done), cx),
                Err(error) => cluster.admin_requests.reply(awaited.request, Err(error), cx),
            }
        }
    }

    /// Called when the leader of the metadata has decided against the recovery of these groups.
    pub(crate) fn recovery_declined(&mut self, nonce: u64, groups: &[RaftGroupId], cluster: &mut Cluster, cx: &mut Cx) {
        let is_it =
            |awaited: &PendingRecovery| awaited.incarnations.iter().any(|incarnation| incarnation.nonce == nonce);
        let Some(at) = self.awaited.iter().position(is_it) else { return };
        let PendingRecovery { request, incarnations, .. } = self.awaited.remove(at);
        let error = match groups.len() == incarnations.len() {
            true => "the queues have changed since the plan was made: nothing was done".to_owned(),
            false => {
                format!(
                    "{} of the queues have changed since the plan was made: only the others are recovered",
                    groups.len()
                )
            }
        };
        cluster.admin_requests.reply(request, Err(refused(AdminErrorKind::Conflict, error, "make a new plan")), cx);
    }
}
