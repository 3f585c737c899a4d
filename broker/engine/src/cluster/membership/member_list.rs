//! A read-only view of the cluster's members and whether each is reachable.
//!
//! It also looks up the names of members and queues, for use in reports and logs.

use std::collections::BTreeSet;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{MemberLifecycle, MetaMachine};

use crate::cluster::network::peers::Peers;

/// A read-only view: the members that the metadata list, and what this member hears of them.
#[derive(Clone, Copy)]
pub(crate) struct MemberView<'a> {
    pub(crate) me: MemberId,
    pub(crate) metadata: Option<&'a MetaMachine>,
    pub(crate) peers: &'a Peers,
}

impl MemberView<'_> {
    pub(crate) fn name_of(self, member: MemberId) -> Option<String> {
        let known = self.metadata.and_then(|meta| meta.member(member)).map(|member| member.name.clone());
        known.or_else(|| self.peers.get(member).map(|peer| peer.name.clone()))
    }

    /// Returns the queues of a group, as `vhost/name`.
    pub(crate) fn queue_names(self, group: RaftGroupId) -> Vec<String> {
        let Some(meta) = self.metadata else { return Vec::new() };
        let queues = meta.group(group).into_iter().flat_map(|info| &info.queues);
        queues.filter_map(|queue| meta.queue(*queue)).map(|info| format!("{}/{}", info.vhost, info.name)).collect()
    }

    /// Members that do not answer, although they are running according to the metadata. They get no new queues.
    pub(crate) fn silent_members(self) -> Vec<MemberId> {
        let Some(meta) = self.metadata else { return Vec::new() };
        let is_silent = |member: &MemberId| self.peers.get(*member).is_some_and(|peer| peer.suspected);
        meta.members().filter(|(_, info)| info.boot.is_some()).map(|(member, _)| member).filter(is_silent).collect()
    }

    pub(crate) fn names_of(self, members: Vec<MemberId>) -> Vec<String> {
        members.into_iter().map(|member| self.name_or_number(member)).collect()
    }

    pub(crate) fn other_members(self) -> impl Iterator<Item = MemberId> {
        let members = self.metadata.into_iter().flat_map(|meta| meta.members());
        members.map(|(member, _)| member).filter(move |member| *member != self.me)
    }

    pub(crate) fn hears(self, member: MemberId) -> bool {
        self.peers.get(member).is_some_and(|peer| !peer.suspected) && self.peers.is_reachable(member)
    }

    pub(crate) fn name_or_number(self, member: MemberId) -> String {
        self.name_of(member).unwrap_or_else(|| member.to_string())
    }

    /// The members that are not suspected, including this one.
    pub(crate) fn live_members(self) -> BTreeSet<MemberId> {
        let me = self.me;
        let answers = |member: &MemberId| *member == me || self.peers.get(*member).is_some_and(|peer| !peer.suspected);
        let members = self.metadata.into_iter().flat_map(|meta| meta.members().map(|(member, _)| member));
        members.filter(answers).collect()
    }

    /// The other members that can be asked.
    pub(crate) fn others_up(self) -> impl Iterator<Item = MemberId> {
        let me = self.me;
        let is_up =
            move |member: &MemberId| *member != me && self.peers.get(*member).is_some_and(|peer| !peer.suspected);
        let members = self.metadata.into_iter().flat_map(|meta| meta.members());
        let stay = members.filter(|(_, info)| !matches!(info.lifecycle, MemberLifecycle::Replaced { .. }));
        stay.map(|(member, _)| member).filter(is_up)
    }
}
