//! Starts elections in the Raft groups whose leader is suspected to be down.
//!
//! The surviving voters campaign in a ranked order (docs/internals/decisions.md, "One Raft group for each queue").

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::{MemberId, ReplicaId};
use raft::StateRole;
use tracing::debug;

use crate::group::Group;
use crate::host::context::Context;
use crate::host_inputs_and_outputs::EntryId;

/// After this many campaigns without a leader, only the ordinary election timeout starts further ones.
const RANKED_CAMPAIGNS: u32 = 8;

/// A candidate's clock is slowed down by at most this factor, to wait for late votes.
const MAX_TIMEOUT_FACTOR: u32 = 8;

/// Vote rounds that ended without a leader. A vote is sent once it is durable. If a disk takes longer than a round,
/// every vote would come too late.
#[derive(Clone, Copy, Debug, Default)]
pub struct LateVotes {
    rounds: u32,
    ticks: u32,
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Called when the leader has given up its leadership, because its member restarted or its replica resigned.
    pub fn leader_gone(&mut self, cx: &mut Context<M::Effect>) {
        self.gone = Some((self.raw.raft.leader_id, self.term()));
        self.leader_lost(cx);
    }

    /// Handles a message of this term's leader. If this replica has marked the leader as gone, the message clears the
    /// mark.
    ///
    /// The mark is wrong if the leader was elected after its restart, but this replica heard of the election before it
    /// heard of the restart. If the mark was right, the message is a late one from before the restart. No more messages
    /// will come, and this replica campaigns after the election timeout.
    pub fn heard_from_leader(&mut self, from: ReplicaId) {
        if self.gone == Some((from.raft_id(), self.term())) {
            self.gone = None;
        }
    }

    /// Tells whether the leader of this term is suspected, or known to have given up its leadership.
    pub fn is_leader_lost<E>(&self, cx: &Context<E>) -> bool {
        let leader = self.raw.raft.leader_id;
        leader != 0 && (!cx.is_up(leader) || self.gone == Some((leader, self.term())))
    }

    /// Schedules this replica's campaign after the leader was lost. From now on the replica also votes for others. The
    /// pre-vote round makes a wrong suspicion harmless.
    pub fn leader_lost(&mut self, cx: &mut Context<M::Effect>) {
        let was_quiesced = self.quiesced;
        self.wake(cx);
        let Some(rank) = self.rank(cx) else { return };
        let wait = cx.config.election_timeout() * u32::try_from(rank).unwrap_or(u32::MAX);
        cx.campaigns.insert((cx.now + wait, was_quiesced, self.id));
    }

    /// How many survivors campaign before this replica. `None` if it does not campaign.
    pub fn rank<E>(&self, cx: &Context<E>) -> Option<u64> {
        if !self.may_campaign() {
            return None;
        }
        // A leader that gave up its leadership does not count as a survivor. It may be alive, but does not campaign.
        let gone = self.gone.filter(|(_, term)| *term == self.term()).map(|(leader, _)| leader);
        let survives = |voter: &ReplicaId| cx.is_live(voter.member) && gone != Some(voter.raft_id());
        let survivors: Vec<_> = self.voters().into_iter().filter(survives).collect();
        let position = survivors.iter().position(|voter| *voter == self.me)?;
        // The order starts at another survivor for each group, so that not all leaderships go to one member.
        let count = survivors.len() as u64;
        let first = self.key.group % count;
        Some((position as u64 + count - first) % count)
    }

    fn may_campaign(&self) -> bool {
        self.raw.raft.promotable() && !self.is_leader() && !self.installing && self.freed_for.is_none()
    }

    /// Advances raft-rs' clock. While a candidate waits for votes, its clock runs slower after each round without
    /// enough votes. If a voter refused, there is probably another candidate, and the next round must not be delayed.
    pub fn tick_raft(&mut self) {
        let raft = &self.raw.raft;
        let was_waiting = raft.state == StateRole::Candidate && raft.prs().tally_votes().1 == 0;
        if was_waiting {
            self.late_votes.ticks += 1;
            if !self.late_votes.ticks.is_multiple_of(2u32.pow(self.late_votes.rounds)) {
                return;
            }
        }
        self.raw.tick();
        if was_waiting && self.raw.raft.state == StateRole::PreCandidate {
            self.late_votes.rounds = (self.late_votes.rounds + 1).min(MAX_TIMEOUT_FACTOR.ilog2());
        }
    }

    /// Campaigns when this replica's turn has come. Returns true if another attempt must be scheduled, in case this
    /// round finds no majority.
    pub fn campaign(&mut self, cx: &mut Context<M::Effect>) -> bool {
        let leader_lives = self.has_live_leader(cx);
        if leader_lives || !self.may_campaign() || cx.draining_until.is_some() {
            return false;
        }
        self.wake(cx);
        // A running round of votes is not restarted, because the votes may only be waiting for a disk.
        if self.raw.raft.state != StateRole::Candidate {
            debug!(group = %self.id, term = self.term(), "campaigning");
            let _ = self.raw.campaign();
        }
        self.campaigns += 1;
        // In a crowd, the votes are more likely late than lost.
        self.campaigns < if self.is_overloaded(cx) { 2 } else { RANKED_CAMPAIGNS }
    }

    /// Campaigns immediately if this replica has entries that a candidate's log lacks. `theirs` is the term and index
    /// of the candidate's last entry. This replica refuses its vote to such a candidate, so waiting for a timeout would
    /// only delay the election. A member that has just handed the group over does not campaign.
    pub fn outrank(&mut self, theirs: EntryId, cx: &mut Context<M::Effect>) {
        let leader_lives = self.has_live_leader(cx);
        let gives_way = self.waiting.gives_way(cx.now, cx.config.election_timeout());
        if leader_lives || gives_way || !self.may_campaign() {
            return;
        }
        let mine = (self.raw.raft.raft_log.last_term(), self.last());
        if (theirs.term, theirs.index) < mine && self.raw.raft.state == StateRole::Follower {
            cx.campaigns.insert((cx.now, false, self.id));
        }
    }

    /// Called when a suspected or restarted member is heard again. After a restart, the member leads no group.
    /// Returns true if the group must wake.
    pub fn peer_returned(&mut self, member: MemberId, restarted: bool, cx: &mut Context<M::Effect>) -> bool {
        let Some(replica) = self.replica_on(member) else { return false };
        if self.is_leader() {
            let progress = self.raw.raft.prs().get(replica.raft_id());
            let lacks = progress.is_some_and(|peer| peer.matched < self.last());
            if restarted {
                // Entries that the replica acknowledged earlier may be damaged now. The replica counts as in sync only
                // after its next answer, since a damaged replica does not answer.
                self.unheard.insert(replica.raft_id());
                // It may also have come back with another disk.
                self.send_history(replica, cx);
            }
            restarted || lacks || self.quiesced_without
        } else if restarted && self.leader().map(|leader| leader.member) == Some(member) {
            self.gone = Some((self.raw.raft.leader_id, self.term()));
            true
        } else {
            false
        }
    }
}
