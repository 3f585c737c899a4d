//! Limits how many Raft groups wake up and hold elections at the same time.
//!
//! When a member fails or returns, thousands of idle groups may need to wake up. With the limit, each election ends
//! before its timeout, and no iteration of the event loop is long.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;

use crate::group::Group;
use crate::host::Host;
use crate::host::context::Context;
use crate::host::lifecycle_states::Replica;

impl<M: Machine, R: EntryReader> Group<M, R> {
    pub fn has_live_leader(&self, cx: &Context<M::Effect>) -> bool {
        self.leader().is_some() && !self.is_leader_lost(cx)
    }

    /// Not during a group's creation or a transfer, when a replica knows no leader for a moment.
    pub fn needs_election(&self, cx: &Context<M::Effect>) -> bool {
        let is_overdue = cx.now.since(self.announced_at) >= cx.config.election_timeout();
        self.is_leader_lost(cx) || (self.leader().is_none() && is_overdue)
    }

    /// Each voter begins with the groups in which it campaigns first, unless it has tried them in vain.
    pub fn wait_for_slot(&mut self, cx: &mut Context<M::Effect>) {
        if cx.waking.is_waiting(self.id) {
            return;
        }
        match self.campaigns == 0 && self.rank(cx) == Some(0) {
            true => cx.waking.wait_first(self.id),
            false => cx.waking.wait(self.id),
        }
    }

    /// Wakes the group for an election, or for a follower that has returned, if that is still needed.
    fn take_slot(&mut self, cx: &mut Context<M::Effect>) {
        if self.is_leader() {
            self.wake(cx);
        } else if self.needs_election(cx) {
            self.leader_lost(cx);
        } else {
            return;
        }
        cx.waking.begin(self.id, cx.now);
    }

    fn is_done_with_slot(&self, cx: &Context<M::Effect>) -> bool {
        match self.is_leader() {
            true => self.matched_by_live(cx) == self.last() && !self.unheard.iter().any(|id| cx.is_up(*id)),
            false => self.has_live_leader(cx),
        }
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Wakes groups whose leader is lost, or whose follower has returned. If they are many, they must wait.
    pub(crate) fn wake_throttled(&mut self, mut groups: Vec<RaftGroupId>) {
        let are_many = groups.len() > self.cx.config.window;
        // Awake groups are in use. They go to the front of the line last, and so stay there.
        groups.sort_by_cached_key(|id| are_many && self.cx.active.contains(id));
        for id in groups {
            self.guarded(id, if are_many && id != RaftGroupId::META { Group::wait_for_slot } else { Group::take_slot });
        }
        self.grant_slots();
    }

    pub(crate) fn grant_slots(&mut self) {
        let mut waking = std::mem::take(&mut self.cx.waking);
        waking.end_finished(self.cx.now, |id| match self.replicas.get(&id) {
            Some(Replica::Running(group)) => group.is_done_with_slot(&self.cx),
            _ => true,
        });
        self.cx.waking = waking;
        while let Some(id) = self.cx.waking.next(self.window.size()) {
            self.guarded(id, Group::take_slot);
        }
    }

    /// Lets a group elect a leader before its turn, because a client waits for it. There is a second window for these.
    pub fn hurry_election(&mut self, id: RaftGroupId) {
        let waking = &self.cx.waking;
        let may =
            waking.is_waiting(id) && !waking.is_in_flight(id) && waking.in_flight().len() < 2 * self.window.size();
        if may && self.running(id).is_some_and(|group| group.campaigns == 0 && group.needs_election(&self.cx)) {
            self.guarded(id, Group::take_slot);
        }
    }
}
