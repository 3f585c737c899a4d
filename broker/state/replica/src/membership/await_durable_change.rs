//! Decides when a Raft membership change is durable on enough replicas that the removed replicas can safely be
//! destroyed.
//!
//! The group must be able to continue without them, which takes two conditions.
//!
//! First, every majority of the new voters must include a voter that knows, on its disk, that the change is committed.
//! Commit indexes are written lazily, so a restarted replica may have forgotten this. It then still uses the earlier
//! membership, whose majority may need a destroyed replica. A voter that knows the change campaigns with the new
//! membership. The other voters learn of the change from its messages.
//!
//! Second, a majority of the new voters must have every entry that the earlier voters confirmed. For example, a group
//! of one voter gets a second voter. The second voter counts immediately, although it may lack confirmed entries.
//!
//! With the second condition, every majority of a recorded membership includes a voter with all these entries. A forced
//! recovery can then tell from the remaining voters whether a confirmed entry may be lost.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::ReplicaId;

use crate::group::Group;
use crate::host::context::Context;
use crate::host_inputs_and_outputs::HostOutput;
use crate::wire_messages::Body;

/// For each replica, the last membership change that its disk shows as committed.
#[derive(Debug, Default)]
pub(crate) struct ChangeDurability {
    /// The last membership change that this disk shows as committed. This replica still knows it after a restart.
    pub here: u64,
    /// The last change in a Raft snapshot that is being written.
    pub in_snapshot: u64,
    /// The last change that the disk of each other replica shows as committed, by Raft id.
    elsewhere: std::collections::BTreeMap<u64, u64>,
    /// The last change that was reported with [`HostOutput::MembershipChanged`].
    told: u64,
    /// The commit index at the moment when this replica applied the last change. The voters from before the change have
    /// confirmed all entries up to this index.
    pub decided_before: u64,
}

impl ChangeDurability {
    /// The state at a start. The change at `changed_at` is in force.
    pub fn new(changed_at: u64) -> Self {
        Self { here: changed_at, told: changed_at, ..Self::default() }
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Tells whether it is safe to act on the last change. Only the leader knows what the other replicas have on disk.
    /// Any other replica goes by its own disk.
    pub fn is_change_durable(&self) -> bool {
        let changed_at = self.changed_at;
        if changed_at == 0 || self.change_durability.here < changed_at || !self.is_leader() {
            return self.change_durability.here >= changed_at;
        }
        self.voter_sets.iter().all(|half| {
            let knows = half.iter().filter(|id| self.is_change_known_by(**id)).count();
            // If at least half of the voters know the change, every majority includes one of them.
            knows >= half.len().div_ceil(2) && self.has_what_was_decided_before(half)
        })
    }

    /// On the leader, tells whether a majority of these voters has all entries that the voters from before the change
    /// confirmed. The leader must also have applied the first entry of its own term.
    fn has_what_was_decided_before(&self, half: &[u64]) -> bool {
        let progress = |id: &u64| self.raw.raft.prs().get(*id);
        let has = |id: &&u64| progress(id).is_some_and(|it| it.matched >= self.change_durability.decided_before);
        self.is_leading() && half.iter().filter(has).count() > half.len() / 2
    }

    fn is_change_known_by(&self, id: u64) -> bool {
        let known = if id == self.me.raft_id() {
            Some(self.change_durability.here)
        } else {
            self.change_durability.elsewhere.get(&id).copied()
        };
        known.is_some_and(|known| known >= self.changed_at)
    }

    /// Called when the commit index of the membership change at `index` is durable here.
    pub fn change_written(&mut self, index: u64, cx: &mut Context<M::Effect>) {
        self.change_durability.here = self.change_durability.here.max(index);
        if let Some(leader) = self.leader().filter(|leader| *leader != self.me) {
            self.send_known_change(leader, cx);
        }
        self.report_change(cx);
        self.ask_for_change(cx);
    }

    /// On the leader, asks each voter that has not reported the last change whether it knows the change.
    pub fn ask_for_change(&mut self, cx: &mut Context<M::Effect>) {
        if !self.is_leader() || self.change_durability.here < self.changed_at || self.is_change_durable() {
            return;
        }
        let asked: Vec<ReplicaId> =
            self.voters().into_iter().filter(|voter| !self.is_change_known_by(voter.raft_id())).collect();
        for voter in asked {
            self.send_known_change(voter, cx);
        }
    }

    fn send_known_change(&mut self, to: ReplicaId, cx: &mut Context<M::Effect>) {
        let header = self.header(to, cx);
        cx.send(header, Body::ChangeKnown { index: self.change_durability.here });
    }

    /// Handles another replica's report of the last change that it knows. A follower answers its leader with such a
    /// report.
    pub fn change_known_by(&mut self, from: ReplicaId, index: u64, cx: &mut Context<M::Effect>) {
        let known = self.change_durability.elsewhere.entry(from.raft_id()).or_default();
        *known = index.max(*known);
        if self.leader() == Some(from) {
            self.send_known_change(from, cx);
        }
        self.report_change(cx);
    }

    /// Reports the last change when it may be acted upon, but only once.
    pub fn report_change(&mut self, cx: &mut Context<M::Effect>) {
        if self.change_durability.told >= self.changed_at || !self.is_change_durable() {
            return;
        }
        self.change_durability.told = self.changed_at;
        let (voters, learners) = (self.voters(), self.learners());
        self.emit(HostOutput::MembershipChanged { group: self.id, index: self.changed_at, voters, learners }, cx);
    }

    /// Called when this replica became leader. Its predecessor may not have reported the last change.
    pub fn report_change_again(&mut self, cx: &mut Context<M::Effect>) {
        self.change_durability.told = 0;
        self.report_change(cx);
        self.ask_for_change(cx);
    }
}
