//! Decides which member runs each shovel or federation link.
//!
//! It chooses a Raft group, whose leader runs the link. The choice depends only on the cluster's metadata, because all
//! members must come to the same result.

use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::MetaMachine;
use holdfast_shovel::link_config::{BrokerObject, End, LinkKind, LinkName, Plan};

use crate::cluster::Cluster;
use crate::peer_protocol::raft_group_ids::group_of;

/// The group whose leader runs a link. The link begins again if anything here changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LinkOwner {
    pub(super) group: RaftGroupId,
    pub(super) queue: LocalQueue,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LocalQueue {
    /// The link has none.
    None,
    /// The link declares it, and then moves to its leader.
    Missing,
    Is(QueueId),
}

fn queue_named(meta: &MetaMachine, vhost: &str, name: &str) -> Option<QueueId> {
    meta.vhost(vhost)?.queues.get(name).copied()
}

/// Members on one machine have different ports, so `localhost` may be local on one and not on another. Its queue
/// therefore counts with any port if it exists here. That costs nothing if the queue only has the same name.
fn local_queue_of(end: &End, meta: &MetaMachine) -> Option<LocalQueue> {
    let BrokerObject::Queue { name, .. } = &end.object else { return None };
    let uri = end.uris.first().filter(|uri| uri.is_local(uri.port()) && !name.is_empty())?;
    match queue_named(meta, uri.vhost(), name) {
        Some(queue) => Some(LocalQueue::Is(queue)),
        None => uri.host.is_none().then_some(LocalQueue::Missing),
    }
}

fn local_queue(name: &LinkName, plan: Option<&Plan>, meta: &MetaMachine) -> LocalQueue {
    let queue = match (&name.kind, plan) {
        (LinkKind::Queue { local, .. }, _) => queue_named(meta, &name.vhost, local).map(LocalQueue::Is),
        (_, Some(Plan::Shovel(shovel))) => {
            local_queue_of(&shovel.destination, meta).or_else(|| local_queue_of(&shovel.source, meta))
        }
        _ => None,
    };
    queue.unwrap_or(LocalQueue::None)
}

impl LinkOwner {
    /// The owner of a link, if it is this member.
    pub(super) fn of(name: &LinkName, plan: Option<&Plan>, meta: &MetaMachine, cluster: &Cluster) -> Option<LinkOwner> {
        let queue = local_queue(name, plan, meta);
        let group = match queue {
            LocalQueue::Is(queue) => group_of(meta, queue)?,
            LocalQueue::None | LocalQueue::Missing => RaftGroupId::META,
        };
        (group == cluster.local.transient_group() || cluster.leaders.leads(group)).then_some(LinkOwner { group, queue })
    }
}
