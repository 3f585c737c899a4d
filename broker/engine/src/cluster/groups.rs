//! What this member knows of a group besides its replica: who has transient queues, and which incarnation is over.

use holdfast_queue::ids::{BootId, GroupId, Incarnation, MemberId};

use crate::cluster::Cluster;
use crate::protocol::groups::{TRANSIENT, incarnation_of, transient_group_of};

impl Cluster {
    pub(crate) fn transient_group(&self) -> GroupId {
        transient_group_of(self.boot)
    }

    /// The member that has these transient queues, while its boot is in the metadata.
    pub(crate) fn transient_owner(&self, group: GroupId) -> Option<MemberId> {
        if group.0 & TRANSIENT == 0 {
            return None;
        }
        let holds = |boot: Option<BootId>| boot.is_some_and(|boot| transient_group_of(boot) == group);
        self.metadata()?.members().find(|(_, info)| holds(info.boot)).map(|(member, _)| member)
    }

    /// Returns the incarnation of this member's replica if the group has continued in a later one. The metadata may
    /// also be older than the replica, and the result is then `None`.
    pub(crate) fn earlier_incarnation(&self, group: GroupId) -> Option<Incarnation> {
        let here = self.host.as_ref()?.key(group).map(incarnation_of)?;
        let present = self.metadata()?.group(group)?.incarnation;
        (group != GroupId::META && here.counter < present.counter).then_some(here)
    }

    /// Tells whether the group is known to have begun a later incarnation than that of the replica here.
    pub(crate) fn is_of_earlier_incarnation(&self, group: GroupId) -> bool {
        self.earlier_incarnation(group).is_some()
    }
}
