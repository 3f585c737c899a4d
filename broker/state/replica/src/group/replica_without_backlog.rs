//! Supports partial replicas, which receive a queue's new messages but lack the older ones, like RabbitMQ's
//! unsynchronised mirrors.
//!
//! A queue with `ha-sync-mode: manual` gets such a replica when its number of replicas is raised.
//!
//! The first Raft snapshot of a partial replica brings the machine's state, but no message contents. From then on the
//! replica gets every entry, like any learner. New messages are therefore on its disk too, but a long queue is copied
//! only on request.
//!
//! The missing contents are at or below the index of that snapshot ([`Group::missing_up_to`]). The replica is complete
//! once a committed state of the machine needs none of them. Then it may get a vote. Until then:
//! - Membership changes must not give it a vote. So it never leads, and no confirm counts on it.
//! - If it may lack a payload, it never reports that this payload is dead. Peers would take the report as proof that
//!   nobody needs the payload.
//! - A forced recovery may continue from it, without the missing messages.

use holdfast_journal::EntryReader;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::{Machine, planted_bug};

use crate::group::Group;
use crate::host::Host;
use crate::membership::encoding::StoredConf;
use crate::wire_messages::SnapshotOffer;

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Returns the index up to which a running replica lacks message contents that its group needs, as far as this
    /// replica knows. Returns 0 if it lacks none, `u64::MAX` if it has received nothing yet, and `None` if no replica
    /// runs here.
    pub fn missing_up_to(&self, group: RaftGroupId) -> Option<u64> {
        self.running(group).map(Group::lacks_up_to)
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// As [`Host::missing_up_to`].
    pub fn lacks_up_to(&self) -> u64 {
        planted_bug!(PartialReplicaVotes if self.applied > 0 => return 0);
        if self.missing_up_to == 0 {
            return 0;
        }
        if self.installing {
            // After a crash at this point, the replica starts again without anything. Its next snapshot may then leave
            // out more contents.
            return u64::MAX;
        }
        let is_needed = || self.machine.oldest_live().is_some_and(|oldest| oldest <= self.missing_up_to);
        if self.missing_up_to == u64::MAX || is_needed() { self.missing_up_to } else { 0 }
    }

    /// Returns the index up to which contents may be missing once this snapshot is installed. A replica that votes in
    /// the snapshot's membership lacks nothing.
    pub fn missing_with(&self, offer: &SnapshotOffer) -> u64 {
        let me = self.me.raft_id();
        let votes = StoredConf::decode(&offer.conf).is_ok_and(|stored| {
            [stored.conf.voters, stored.conf.voters_outgoing].iter().any(|half| half.contains(&me))
        });
        if votes { 0 } else { self.missing_up_to.min(offer.index) }
    }
}
