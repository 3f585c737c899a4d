//! Runs the timer ticks of a Raft group, and suspends them while the group is idle.
//!
//! Such a group is said to quiesce. See docs/internals/decisions.md, "One Raft group for each queue".

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::ReplicaId;
use raft::{Progress, StateRole};
use tracing::debug;

use crate::group::Group;
use crate::group::lagging_replicas::CommitSamples;
use crate::host::context::Context;
use crate::wire_messages::Body;

impl<M: Machine, R: EntryReader> Group<M, R> {
    pub fn tick(&mut self, cx: &mut Context<M::Effect>) {
        if !self.installing {
            if self.is_overloaded(cx) { self.tick_overloaded(cx) } else { self.tick_raft() }
        }
        self.idle_ticks += 1;
        self.commit_samples.tick(self.commit(), cx.now);
        self.tick_sending(cx);
        self.tick_receiving(cx);
        if self.has_dead_left(cx) {
            self.report_dead(cx);
        }
        self.maybe_compact(cx);
        self.release_withheld(cx);
        self.watch_commits(cx);
        self.watch_first_commit(cx);
        self.watch_progress(cx);
        self.ask_for_change(cx);
        self.quiesce_if_idle(cx);
    }

    pub fn quiesce_if_idle(&mut self, cx: &mut Context<M::Effect>) {
        // In a crowd, a group may get few ticks, so the time counts. Under strain, waking it again is cheaper than
        // further heartbeats.
        let ticks = if self.is_overloaded_and_late(cx) {
            1
        } else {
            u32::try_from(cx.config.quiesce_ticks).unwrap_or(u32::MAX)
        };
        let is_idle = self.idle_ticks >= cx.config.quiesce_ticks
            || (self.is_overloaded(cx) && cx.now.since(self.worked_at) >= cx.config.tick * ticks);
        if is_idle && !self.quiesced && self.may_quiesce(cx) {
            self.quiesce(cx);
        }
    }

    /// Tells whether the group may quiesce. This replica must lead, and nothing may be under way. Every live replica
    /// must have the whole log, and know that it is committed.
    fn may_quiesce(&self, cx: &Context<M::Effect>) -> bool {
        let raft = &self.raw.raft;
        let last = self.last();
        self.is_leading()
            && self.commit() == last
            && self.applied == last
            && raft.raft_log.persisted == last
            && raft.lead_transferee.is_none()
            && !raft.has_pending_conf()
            && !self.is_joint()
            && self.is_change_durable()
            && self.outgoing.is_empty()
            && self.preparing.is_none()
            && self.prepared.is_none()
            && self.withheld.is_empty()
            && !self.has_dead_left(cx)
            && !self.raw.has_ready()
            && self.has_lease(cx.now, cx)
            && self.peers().into_iter().filter(|peer| cx.is_live(peer.member)).all(|peer| {
                let timeout = cx.config.election_timeout();
                // A follower that is behind with the heartbeats of a crowd catches up only once they end.
                let may_be_late = self.is_overloaded(cx) && !self.unheard.contains(&peer.raft_id());
                let heard =
                    self.heard.get(&peer.raft_id()).is_some_and(|at| may_be_late || cx.now.since(*at) < timeout);
                let has = |progress: &Progress| progress.matched == last && progress.committed_index == last;
                heard && raft.prs().get(peer.raft_id()).is_some_and(has)
            })
    }

    fn quiesce(&mut self, cx: &mut Context<M::Effect>) {
        let (last, commit) = (self.last(), self.commit());
        let (live, dead): (Vec<_>, Vec<_>) = self.peers().into_iter().partition(|peer| cx.is_live(peer.member));
        for peer in live {
            let header = self.header(peer, cx);
            cx.send(header, Body::Quiesce { last, commit });
        }
        debug!(group = %self.id, last, "quiesced");
        self.quiesced_without = !dead.is_empty();
        self.become_idle(cx);
    }

    fn become_idle(&mut self, cx: &mut Context<M::Effect>) {
        self.quiesced = true;
        self.commit_samples = CommitSamples::settled(self.commit(), cx.now);
        cx.active.remove(&self.id);
        self.raw.raft.maybe_free_inflight_buffers();
    }

    /// Called when the leader has quiesced the group. This follower quiesces too. If its state differs from the
    /// leader's, it wakes the leader instead.
    pub fn quiesce_as_follower(
        &mut self,
        from: ReplicaId,
        term: u64,
        last: u64,
        commit: u64,
        cx: &mut Context<M::Effect>,
    ) {
        let raft = &self.raw.raft;
        let same = raft.state == StateRole::Follower
            && raft.term == term
            && raft.leader_id == from.raft_id()
            && self.last() == last
            && raft.raft_log.persisted == last
            && self.commit() == commit
            && self.applied == commit
            && self.incoming.is_none()
            && !self.has_dead_left(cx)
            && !self.is_leader_lost(cx);
        if same {
            self.become_idle(cx);
        } else {
            self.wake(cx);
            let header = self.header(from, cx);
            cx.send(header, Body::Wake);
        }
    }
}
