//! The names of members and queues, for reports and log events.

use holdfast_queue::ids::{GroupId, MemberId};

use crate::cluster::Cluster;

impl Cluster {
    pub(crate) fn name_of(&self, member: MemberId) -> Option<String> {
        let known = self.metadata().and_then(|meta| meta.member(member)).map(|member| member.name.clone());
        known.or_else(|| self.peers.get(member).map(|peer| peer.name.clone()))
    }

    /// Returns the queues of a group, as `vhost/name`.
    pub(crate) fn queue_names(&self, group: GroupId) -> Vec<String> {
        let Some(meta) = self.metadata() else { return Vec::new() };
        let queues = meta.group(group).into_iter().flat_map(|info| &info.queues);
        queues.filter_map(|queue| meta.queue(*queue)).map(|info| format!("{}/{}", info.vhost, info.name)).collect()
    }
}
