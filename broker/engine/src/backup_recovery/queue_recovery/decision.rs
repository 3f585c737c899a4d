//! Decides whether a queue that has lost quorum continues from one surviving replica. This runs on the leader of the
//! metadata Raft group.
//!
//! A queue may regain its majority at any time, and the messages that it then confirms must not be lost. Its group is
//! therefore fenced first: new leases do not count for it ([`crate::cluster::metadata::freshness_leases`]). Once the earlier
//! leases have expired, no member confirms or delivers anything of the queue. Then all members are asked again for
//! their copies. A queue that has its majority again, or would now continue from another copy, is left alone. For the
//! others, the leader proposes the command that begins their next incarnations.
//!
//! The fence remains until that command is applied, even if this takes long. Group 0 may get a new leader meanwhile. If
//! its log lacks the command, the command never takes effect. Otherwise, the command is committed before any new lease
//! is granted, and these leases require that it is applied.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_machines::codec::{Batch, EntryBuilder};
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{MetaCommand, NextIncarnation};
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::ProposeError;

use super::{Purpose, QueueRecovery, ReplicaInventory};
use crate::api::queue_recovery_types::{QueuePlan, QueueScope};
use crate::backup_recovery::queue_recovery::silent_in;
use crate::cluster::Cluster;
use crate::cluster::metadata::freshness_leases::RUN_OUT_AFTER;
use crate::cluster::network::Network;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::io::Severity;
use crate::placement::Placer;

/// Members that have just started may not have reported their copies. All members are asked again until the groups have
/// been fenced for this long. After that, the recovery is refused.
const ASK_FOR: Duration = Duration::from_secs(8);

/// Queues that are about to continue from one copy each.
#[derive(Debug)]
pub(super) struct Decision {
    incarnations: Vec<NextIncarnation>,
    /// The request that led to the decision, and later requests for some of the same groups.
    requesters: Vec<RecoveryRequester>,
    /// The term in which this member leads group 0. In any other term, the decision is dropped.
    term: u64,
    /// Leases that were granted later do not count for the groups.
    fenced_at: Instant,
    step: Step,
}

/// A request for the recovery of groups.
#[derive(Debug)]
struct RecoveryRequester {
    member: MemberId,
    /// The nonce of the incarnations that the request would begin.
    nonce: u64,
    groups: Vec<RaftGroupId>,
}

impl RecoveryRequester {
    fn new(member: MemberId, nonce: u64, incarnations: &[NextIncarnation]) -> Self {
        Self { member, nonce, groups: groups_of(incarnations) }
    }
}

fn groups_of(incarnations: &[NextIncarnation]) -> Vec<RaftGroupId> {
    incarnations.iter().map(|incarnation| incarnation.group).collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Earlier leases may still count, or the members must be asked again.
    Fenced,
    /// The members are being asked for their copies.
    Asking,
    /// The command was proposed to group 0 at this index.
    Proposed(u64),
}

impl QueueRecovery {
    /// The groups for which new leases do not count, ascending, if this member leads group 0 in `term`.
    pub(crate) fn fenced(&self, term: u64) -> Vec<RaftGroupId> {
        let incarnations = self.decisions.values().filter(|it| it.term == term).flat_map(|it| &it.incarnations);
        let mut groups: Vec<RaftGroupId> = incarnations.map(|incarnation| incarnation.group).collect();
        groups.sort_unstable();
        groups
    }

    /// Adds a request to the decisions about its groups.
    fn ask_too(&mut self, term: u64, requester: &RecoveryRequester) {
        for decision in self.decisions.values_mut().filter(|it| it.term == term) {
            let is_about = |group: &RaftGroupId| decision.incarnations.iter().any(|it| it.group == *group);
            let groups: Vec<RaftGroupId> = requester.groups.iter().copied().filter(is_about).collect();
            let is_new = decision.requesters.iter().all(|known| known.nonce != requester.nonce);
            if is_new && !groups.is_empty() {
                decision.requesters.push(RecoveryRequester { groups, ..*requester });
            }
        }
    }
}

fn decline(requesters: &[RecoveryRequester], groups: &[RaftGroupId], network: &mut Network, cx: &mut Cx) {
    let text = format!(
        "{} queues are not recovered from one copy: they have changed, or a member has not reported its copies",
        groups.len()
    );
    cx.event(Severity::Info, text);
    for RecoveryRequester { member, nonce, groups: asked } in requesters {
        let groups: Vec<RaftGroupId> = asked.iter().copied().filter(|group| groups.contains(group)).collect();
        // Older builds do not know this message. Their request waits until it times out.
        let knows_it = network.peers.get(*member).is_none_or(|peer| peer.knows_fences == Some(true));
        if !groups.is_empty() && knows_it {
            network.send_or_take(*member, PeerMessage::RecoveryDeclined { nonce: *nonce, groups }, cx);
        }
    }
}

impl QueueRecovery {
    /// On the leader of the metadata: begins to decide whether these groups continue from one copy each.
    pub(crate) fn decide_about(&mut self, asked_by: MemberId, batch: &Bytes, cluster: &mut Cluster, cx: &Cx) {
        let Some(term) = cluster.leaders.own_term(RaftGroupId::META) else { return };
        let Ok(Batch { commands, .. }) = Batch::<MetaCommand>::from_bytes(batch) else { return };
        let fenced = self.fenced(term);
        for command in commands {
            let MetaCommand::BeginNextIncarnations { incarnations } = command else { continue };
            let Some(nonce) = incarnations.first().map(|incarnation| incarnation.nonce) else { continue };
            // The decision about some of the groups may already be under way. Its result answers this request too.
            let (decided, incarnations): (Vec<NextIncarnation>, Vec<NextIncarnation>) =
                incarnations.into_iter().partition(|it| fenced.binary_search(&it.group).is_ok());
            self.ask_too(term, &RecoveryRequester::new(asked_by, nonce, &decided));
            if incarnations.is_empty() {
                continue;
            }
            let requesters = vec![RecoveryRequester::new(asked_by, nonce, &incarnations)];
            let decision = Decision { incarnations, requesters, term, fenced_at: cx.now, step: Step::Fenced };
            self.decisions.insert(nonce, decision);
        }
    }

    /// Continues the decisions whose groups have no valid lease any more. Forgets decisions that were applied or belong
    /// to an earlier term.
    pub(super) fn tick_decisions(&mut self, placement: &Placer, cluster: &mut Cluster, cx: &mut Cx) {
        let (now, applied) = (cx.now, cluster.freshness.applied());
        let term = cluster.leaders.own_term(RaftGroupId::META);
        let is_open = |step: Step| !matches!(step, Step::Proposed(index) if index <= applied);
        let decisions = &mut self.decisions;
        decisions.retain(|_, it| Some(it.term) == term && is_open(it.step));
        let mut due = Vec::new();
        for (nonce, decision) in decisions {
            if decision.step == Step::Fenced && now.since(decision.fenced_at) >= RUN_OUT_AFTER {
                decision.step = Step::Asking;
                due.push(*nonce);
            }
        }
        for nonce in due {
            self.begin_inventory(Purpose::Decision(nonce), placement, cluster, cx);
        }
    }

    /// Decides, after all members have reported their copies while the groups were fenced.
    pub(super) fn decide(&mut self, nonce: u64, inventory: &ReplicaInventory, cluster: &mut Cluster, cx: &mut Cx) {
        let silent = silent_in(inventory, cluster.member_view()).is_some();
        let Some(mut decision) = self.decisions.remove(&nonce) else { return };
        if silent && cx.now.since(decision.fenced_at) < ASK_FOR {
            decision.step = Step::Fenced;
            self.decisions.insert(nonce, decision);
            return;
        }
        if silent {
            return decline(&decision.requesters, &groups_of(&decision.incarnations), &mut cluster.network, cx);
        }
        let Some(meta) = cluster.metadata() else { return };
        let plan =
            QueuePlan::make(meta, &inventory.found, &QueueScope { even_if_away: true, queue: None, offset_gap: None });
        let planned: BTreeMap<u64, NextIncarnation> =
            plan.groups.iter().map(|group| (group.group, group.next_incarnation(nonce))).collect();
        let is_as_planned = |incarnation: &NextIncarnation| {
            !inventory.led.contains(&incarnation.group) && planned.get(&incarnation.group.0) == Some(incarnation)
        };
        let (incarnations, changed): (Vec<NextIncarnation>, Vec<NextIncarnation>) =
            decision.incarnations.into_iter().partition(is_as_planned);
        decision.incarnations = incarnations;
        if !changed.is_empty() {
            decline(&decision.requesters, &groups_of(&changed), &mut cluster.network, cx);
        }
        if !decision.incarnations.is_empty() {
            self.propose_incarnations(nonce, decision, cluster, cx);
        }
    }

    fn propose_incarnations(&mut self, nonce: u64, decision: Decision, cluster: &mut Cluster, cx: &mut Cx) {
        let batch = Batch { origin: None, commands: vec![NextIncarnation::command(decision.incarnations.clone())] };
        let mut entry = EntryBuilder::new();
        entry.push(&batch);
        let payload = entry.finish(cluster.time.best_time_ms(cx));
        let proposed = cluster.replicas.hosts_mut().map(|host| host.propose(RaftGroupId::META, payload));
        let step = match proposed {
            Some(Ok(proposed)) if proposed.term == decision.term => Step::Proposed(proposed.index),
            // Group 0 accepts no proposals now, perhaps because its leader is handing over. Ask the members again, and
            // then try again.
            Some(Err(ProposeError::Busy)) => Step::Fenced,
            _ => return,
        };
        cx.metrics.proposals += 1;
        let decision = Decision { step, ..decision };
        self.decisions.insert(nonce, decision);
    }
}
