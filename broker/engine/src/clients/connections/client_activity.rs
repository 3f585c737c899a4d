//! Counts what each client opens and creates, so that a leak can be named. The counts are taken every few seconds.

use std::collections::BTreeMap;

use holdfast_machines::ids::QueueId;

use crate::clients::Connections;
use crate::clients::connections::connection_info::Endpoint;
use crate::io::ConnId;

/// Further clients are not counted until the counts are taken. A busy one is among the first.
const MAX_CLIENTS: usize = 1_000;

/// All connections of one user from one host. A client's own id would not do, since a leak may have a new one each time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClientKey {
    pub(crate) vhost: String,
    pub(crate) user: String,
    pub(crate) host: String,
}

impl ClientKey {
    pub(crate) fn of(endpoint: &Endpoint) -> Self {
        let host = endpoint.peer.rsplit_once(':').map_or(&*endpoint.peer, |(host, _)| host).trim_matches(['[', ']']);
        Self { vhost: endpoint.vhost.clone(), user: endpoint.identity.name.clone(), host: host.to_owned() }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Activity {
    pub(crate) connects: u64,
    /// How many more are open than before.
    pub(crate) connections: i64,
    pub(crate) channels: i64,
    pub(crate) producers: u64,
    /// Whether its new producers were held back for want of memory.
    pub(crate) is_throttled_leak: bool,
    pub(crate) queues: Vec<QueueId>,
    /// Of its last producer.
    pub(crate) client_id: Option<String>,
}

#[derive(Default)]
pub(super) struct ClientActivity(BTreeMap<ClientKey, Activity>);

impl ClientActivity {
    pub(super) fn of(&mut self, endpoint: &Endpoint) -> Option<&mut Activity> {
        let key = endpoint.caller.is_limited().then(|| ClientKey::of(endpoint))?;
        if self.0.len() < MAX_CLIENTS { Some(self.0.entry(key).or_default()) } else { self.0.get_mut(&key) }
    }
}

pub(crate) fn count_producer(conn: ConnId, client_id: &str, connections: &mut Connections) {
    let Some(raw) = connections.raw.get(conn) else { return };
    if let Some(activity) = connections.sums.activity.of(&raw.endpoint) {
        activity.producers += 1;
        activity.client_id = Some(holdfast_amqp_codec::ShortStr::truncated(client_id).to_string());
    }
}

pub(crate) fn count_throttled_leak(conn: ConnId, connections: &mut Connections) {
    let Some(raw) = connections.raw.get(conn) else { return };
    if let Some(activity) = connections.sums.activity.of(&raw.endpoint) {
        activity.is_throttled_leak = true;
        activity.client_id = Some(raw.stats.client_id.clone());
    }
}

pub(in crate::clients) fn count_queue(conn: ConnId, queue: QueueId, connections: &mut Connections) {
    let Some(client) = connections.connected.get(&conn) else { return };
    if let Some(activity) = connections.sums.activity.of(&client.endpoint) {
        activity.queues.push(queue);
    }
}

/// What has happened since the last call. A client may be listed twice.
pub(crate) fn take(connections: &mut Connections) -> impl Iterator<Item = (ClientKey, Activity)> + use<> {
    let [sessions, others] =
        [&mut connections.sums, &mut connections.raw.sums].map(|it| std::mem::take(&mut it.activity));
    sessions.0.into_iter().chain(others.0)
}
