//! Tells which members and quorums are available, as this member sees it. That needs no quorum.

use std::collections::BTreeMap;

use holdfast_machines::meta::{CANARY_VHOST, MemberLifecycle};

use crate::member::Member;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Availability {
    /// Whether each member of the cluster is reachable, by its name.
    pub members: BTreeMap<String, bool>,
    /// Whether this member is in touch with a quorum of the metadata group.
    pub has_quorum: bool,
    /// Queues of the whole cluster with no majority of their voters on reachable members.
    pub queues_without_quorum: u64,
}

impl Member {
    /// `None` until this member belongs to a cluster.
    pub fn availability(&self) -> Option<Availability> {
        let (meta, view) = (self.cluster.metadata()?, self.cluster.member_view());
        let is_up = |member| member == view.me || view.hears(member);
        // A replaced member has the name of its successor.
        let present = meta.members().filter(|(_, info)| !matches!(info.lifecycle, MemberLifecycle::Replaced { .. }));
        let without_quorum = meta
            .groups()
            .filter(|(_, info)| 2 * info.voters.iter().filter(|it| is_up(it.member)).count() <= info.voters.len())
            .flat_map(|(_, info)| &info.queues)
            .filter(|queue| meta.queue(**queue).is_some_and(|it| it.vhost != CANARY_VHOST));
        Some(Availability {
            members: present.map(|(member, info)| (info.name.clone(), is_up(member))).collect(),
            has_quorum: self.cluster.lease_fresh(&self.cx),
            queues_without_quorum: without_quorum.count() as u64,
        })
    }
}
