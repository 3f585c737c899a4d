//! Tells OpenWire connections which temporary destinations their virtual host has, on any member.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use holdfast_amqp_codec::ShortStr;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::meta::temporary_destinations::TemporaryQueue;
use holdfast_session::adapter::temporary_queues::{Listing, TEMPORARY_PREFIX, TemporaryQueues};

use super::temporary_owners::listed_names;
use crate::clients::Connections;
use crate::cluster::Cluster;
use crate::io::ConnId;

#[derive(Default)]
struct WatchedVhost {
    conns: BTreeSet<ConnId>,
    /// The queues that `list` was made from.
    queues: Vec<QueueId>,
    list: Arc<TemporaryQueues>,
}

#[derive(Default)]
pub(crate) struct TemporaryQueueWatch {
    vhosts: BTreeMap<String, WatchedVhost>,
}

/// The oldest comes first.
fn temporary_queues(vhost: &str, meta: &MetaMachine) -> Vec<QueueId> {
    let from = (Bound::Included(TEMPORARY_PREFIX), Bound::Unbounded);
    let named = meta.vhost(vhost).into_iter().flat_map(|it| it.queues.range::<str, _>(from));
    let mut queues: Vec<_> = named.take_while(|(name, _)| name.starts_with(TEMPORARY_PREFIX)).map(|it| *it.1).collect();
    queues.sort_unstable();
    queues
}

fn list_of(queues: &[QueueId], vhost: &str, before: &TemporaryQueues, meta: &MetaMachine) -> TemporaryQueues {
    let queues: Vec<_> = queues.iter().filter_map(|queue| TemporaryQueue::of(meta.queue(*queue)?)).collect();
    let (mut by_stem, mut by_queue) = (BTreeMap::<String, Vec<ShortStr>>::new(), BTreeMap::new());
    for (queue, name) in queues.iter().zip(listed_names(&queues, vhost, meta)) {
        let routing_key = ShortStr::truncated(&queue.routing_key());
        let keys = by_stem.entry(format!("{}{name}", queue.prefix)).or_default();
        if !keys.contains(&routing_key) {
            keys.push(routing_key.clone());
        }
        by_queue.insert(queue.queue.to_owned(), Listing { name, routing_key });
    }
    let added = by_stem.keys().filter(|stem| !before.by_stem.contains_key(*stem));
    let removed = before.by_stem.keys().filter(|stem| !by_stem.contains_key(*stem));
    TemporaryQueues { changed: added.chain(removed).cloned().collect(), by_stem, by_queue }
}

impl WatchedVhost {
    fn refresh(&mut self, vhost: &str, meta: &MetaMachine, connections: &mut Connections) {
        let queues = temporary_queues(vhost, meta);
        if queues != self.queues {
            (self.list, self.queues) = (list_of(&queues, vhost, &self.list, meta).into(), queues);
            self.conns.iter().for_each(|conn| self.tell(*conn, connections));
        }
    }

    fn tell(&self, conn: ConnId, connections: &mut Connections) {
        if let Some(client) = connections.connected.get_mut(&conn) {
            client.session.set_temporary_queues(self.list.clone());
            connections.touch(conn);
        }
    }
}

impl TemporaryQueueWatch {
    pub(in crate::clients) fn add(&mut self, conn: ConnId, connections: &mut Connections, cluster: &Cluster) {
        let (Some(endpoint), Some(meta)) = (connections.endpoint(conn), cluster.metadata()) else { return };
        let vhost = endpoint.vhost.clone();
        let watched = self.vhosts.entry(vhost.clone()).or_default();
        watched.refresh(&vhost, meta, connections);
        watched.conns.insert(conn);
        watched.tell(conn, connections);
    }

    pub(in crate::clients) fn remove(&mut self, conn: ConnId, connections: &Connections) {
        if let Some(endpoint) = connections.endpoint(conn)
            && let Some(watched) = self.vhosts.get_mut(&endpoint.vhost)
            && watched.conns.remove(&conn)
            && watched.conns.is_empty()
        {
            self.vhosts.remove(&endpoint.vhost);
        }
    }

    /// Called when the metadata have changed, before any client can get a message that names a new destination.
    pub(crate) fn refresh(&mut self, connections: &mut Connections, cluster: &Cluster) {
        if let Some(meta) = cluster.metadata() {
            self.vhosts.iter_mut().for_each(|(vhost, watched)| watched.refresh(vhost, meta, connections));
        }
    }
}
