//! Checks a Raft leader's lease (whether a majority has answered recently), and transfers leadership to another
//! replica.

use holdfast_journal::EntryReader;
use holdfast_machines::ids::{MemberId, ReplicaId};
use holdfast_machines::time::Instant;
use holdfast_machines::{Machine, invariant, planted_bug};
use raft::ProgressState;
use tracing::info;

use crate::group::Group;
use crate::host::context::Context;
use crate::host_inputs_and_outputs::{HostOutput, TransferError};

/// The target of a transfer may lack at most this many entries. raft-rs sends them before it transfers leadership.
const TRANSFER_LAG: u64 = 1_000;

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Tells whether a majority has answered, in this term, to messages that this leader sent within the last election
    /// timeout. The time of *sending* counts, on the leader's own clock. Answers that waited in a buffer while the
    /// process was paused therefore do not renew the lease.
    ///
    /// A valid lease does not exclude another leader. Members whose links to this leader were reset consider it dead,
    /// and vote immediately. The lease limits how long a leader that was cut off continues to emit effects. Such a
    /// leader cannot commit anything in that time.
    pub fn has_lease<E>(&self, now: Instant, cx: &Context<E>) -> bool {
        let timeout = cx.config.election_timeout();
        // Once this leader has named a successor, that member can be elected at any moment, without waiting for an
        // election timeout. So the lease is not valid any more.
        let is_handed_over = self.raw.raft.lead_transferee.is_some() || self.waiting.gives_way(now, timeout);
        if !self.is_leading() || is_handed_over {
            return false;
        }
        planted_bug!(LeaderLeaseTooLong => let timeout = timeout + cx.config.tick);
        let recent =
            |id: &u64| *id == self.me.raft_id() || self.heard.get(id).is_some_and(|at| now.since(*at) < timeout);
        let majority = |half: &Vec<u64>| half.iter().filter(|id| recent(id)).count() > half.len() / 2;
        self.voter_sets.iter().all(majority)
    }

    /// Called when a follower in this term has echoed the `sent_at` of one of this leader's envelopes.
    pub fn record_heard(&mut self, from: ReplicaId, echo: Instant) {
        if echo > Instant(0) {
            let at = self.heard.entry(from.raft_id()).or_default();
            *at = (*at).max(echo);
        }
    }

    /// Passes an output to the caller, or withholds it until the lease is proven. The order is kept.
    pub fn emit(&mut self, output: HostOutput<M::Effect>, cx: &mut Context<M::Effect>) {
        planted_bug!(EffectsWithoutLease => return cx.outbox.push_back(output));
        if self.announced.me_leading && !(self.withheld.is_empty() && self.has_lease(cx.now, cx)) {
            self.withheld.push_back(output);
        } else {
            invariant!(self.withheld.is_empty(), "no output overtakes one that is withheld");
            cx.outbox.push_back(output);
        }
    }

    /// Passes the withheld outputs to the caller if the lease is proven again.
    pub fn release_withheld(&mut self, cx: &mut Context<M::Effect>) {
        if !self.withheld.is_empty() && self.has_lease(cx.now, cx) {
            cx.outbox.extend(self.withheld.drain(..));
        }
    }

    /// Called when a leader has lost its leadership. Passes the withheld outputs to the caller, marked as not leading.
    /// The new leader derives from its machine which effects clients still need.
    pub fn release_as_follower(&mut self, cx: &mut Context<M::Effect>) {
        for output in self.withheld.drain(..) {
            match output {
                HostOutput::Applied { group, index, term, effects, .. } => {
                    let leading = false;
                    cx.outbox.push_back(HostOutput::Applied { group, index, term, leading, effects });
                }
                HostOutput::LeaderChanged { .. } => {}
                other => cx.outbox.push_back(other),
            }
        }
    }

    /// Starts to transfer leadership to `to`. Proposals are refused until the transfer is done, or until an election
    /// timeout has passed.
    pub fn transfer(&mut self, to: MemberId, cx: &mut Context<M::Effect>) -> Result<(), TransferError> {
        self.transfer_if_near(self.last(), to, cx)
    }

    /// Transfers leadership to the first of `heirs` that can take it. Only committed entries count as its lag: behind
    /// a slow network, many more are always on their way.
    pub fn leave_slow_member(&mut self, heirs: &[MemberId], cx: &mut Context<M::Effect>) -> bool {
        heirs.iter().any(|heir| self.transfer_if_near(self.commit(), *heir, cx).is_ok())
    }

    /// `to` must have nearly all entries up to `index`.
    fn transfer_if_near(&mut self, index: u64, to: MemberId, cx: &mut Context<M::Effect>) -> Result<(), TransferError> {
        if !self.is_leader() {
            return Err(TransferError::NotLeader);
        }
        let Some(voter) = self.voters().into_iter().find(|voter| voter.member == to) else {
            return Err(TransferError::NotAVoter(to));
        };
        let id = voter.raft_id();
        if voter == self.me {
            return Ok(());
        }
        let quiesced = self.quiesced;
        let Some(progress) = self.raw.raft.prs().get(id) else {
            return Err(TransferError::NotAVoter(to));
        };
        let timeout = cx.config.election_timeout();
        let heard = self.heard.get(&id).is_some_and(|at| cx.now.since(*at) < timeout);
        // A quiesced follower sends nothing, so the heartbeats of its member must prove that it is alive.
        if !cx.is_live(to) || !(heard || quiesced) {
            return Err(TransferError::NotLive(to));
        }
        // Until the target is elected, the group takes no proposals. A stalled disk would delay the election, since the
        // target must write its vote.
        if cx.stalled.contains(&to) {
            return Err(TransferError::DiskStalled(to));
        }
        let entries = index.saturating_sub(progress.matched);
        if progress.state != ProgressState::Replicate || entries > TRANSFER_LAG {
            return Err(TransferError::Lagging { to, entries });
        }
        if self.raw.raft.has_pending_conf() || self.raw.raft.lead_transferee.is_some_and(|other| other != id) {
            return Err(TransferError::Busy);
        }
        self.wake(cx);
        info!(group = %self.id, %to, "handing leadership over");
        self.raw.transfer_leader(id);
        Ok(())
    }

    /// Transfers leadership because this member's disk is slow. The new leader is a voter that already has the whole
    /// log on disk. If there is no such voter, all disks are slow, and a transfer would only add elections.
    pub fn leave_slow_disk(&mut self, cx: &mut Context<M::Effect>) {
        let last = self.last();
        let matched =
            |voter: &ReplicaId| self.raw.raft.prs().get(voter.raft_id()).map_or(0, |progress| progress.matched);
        if self.raw.raft.raft_log.persisted < last && self.raw.raft.lead_transferee.is_none() {
            let faster: Vec<_> = self.voters().into_iter().filter(|voter| matched(voter) == last).collect();
            let _ = faster.into_iter().any(|voter| self.transfer(voter.member, cx).is_ok());
        }
    }

    /// Transfers leadership to the voter with the longest log. Returns false if no voter can take it.
    pub fn transfer_away(&mut self, cx: &mut Context<M::Effect>) -> bool {
        let mut successors = self.successors();
        successors.sort_by_key(|voter| cx.slow.contains(&voter.member));
        self.raw.raft.lead_transferee.is_some()
            || successors.into_iter().any(|voter| self.transfer(voter.member, cx).is_ok())
    }

    /// Returns the other voters, those with the longest logs first. Voters with equally long logs are ordered
    /// differently in each group, so that not all leaderships go to one member.
    pub fn successors(&self) -> Vec<ReplicaId> {
        let mut voters = self.voters();
        voters.retain(|voter| *voter != self.me && self.raw.raft.prs().get(voter.raft_id()).is_some());
        let count = (voters.len() as u64).max(1);
        let matched =
            |voter: &ReplicaId| self.raw.raft.prs().get(voter.raft_id()).map_or(0, |progress| progress.matched);
        let order = |voter: &ReplicaId| voter.member.0.wrapping_add(self.key.group) % count;
        voters.sort_by_key(|voter| (std::cmp::Reverse(matched(voter)), order(voter)));
        voters
    }
}
