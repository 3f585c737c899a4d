//! Disconnects clients that take nothing from their exclusive queues, while publishers wait for that memory.
//!
//! A non-durable subscription is such a queue in every protocol. Nobody else can empty it, and it ends with its
//! connection. A client that is only slow stays, and its publishers wait for it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::ids::QueueId;
use holdfast_machines::queue::{QueueMachine, QueueStats};
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::Refusal;

use crate::amqp::routing_headers::OVERHEAD_BYTES;
use crate::clients::Connections;
use crate::clients::connections::session_state::Client;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::{ConnId, Severity};

const STALLED_AFTER: Duration = Duration::from_secs(30);
const SAMPLE_EVERY: Duration = Duration::from_secs(1);
/// With so much waiting for its socket, a client takes messages by reading. It gets more only after a long time.
const BUSY_SOCKET_BYTES: u64 = 64 << 10;

/// A queue with messages and its owner, at one time.
#[derive(Clone, Copy)]
struct Sample {
    stats: QueueStats,
    delivered: u64,
    written: u64,
    backlog: u64,
}

impl Sample {
    fn settled(&self) -> u64 {
        self.delivered.wrapping_sub(self.stats.unacked)
    }

    /// The delivery of a new message shows nothing, since a client's library may prefetch thousands.
    fn shows_progress_since(&self, earlier: &Sample) -> bool {
        self.settled() != earlier.settled()
            || (earlier.stats.ready > 0 && self.delivered != earlier.delivered)
            || (earlier.backlog >= BUSY_SOCKET_BYTES && self.written != earlier.written)
    }

    fn bytes(&self) -> u64 {
        let QueueStats { ready, ready_bytes, unacked, unacked_bytes, .. } = self.stats;
        ready_bytes + unacked_bytes + (ready + unacked) * OVERHEAD_BYTES as u64
    }
}

struct Backlog {
    owner: ConnId,
    last: Sample,
    taken_at: Instant,
}

#[derive(Default)]
pub(crate) struct StalledSubscribers {
    backlogs: BTreeMap<QueueId, Backlog>,
    next_sample: Instant,
}

/// Whether the client's acknowledgements may be waiting for this member.
fn is_held_up(client: &Client) -> bool {
    (client.paused && client.blocked.is_some()) || !client.held.is_empty() || !client.wait_queue.is_empty()
}

impl StalledSubscribers {
    /// `transient` has the transient queues of this member.
    pub(crate) fn tick(
        &mut self,
        transient: &QueueMachine,
        connections: &mut Connections,
        cluster: &Cluster,
        cx: &mut Cx,
    ) {
        if cx.now < self.next_sample {
            return;
        }
        // After a pause of this member, or without a lease, clients could take nothing.
        if cx.now.since(self.next_sample) >= STALLED_AFTER / 2 || !cluster.lease_fresh(cx) {
            self.backlogs.clear();
        }
        self.next_sample = cx.now + SAMPLE_EVERY;
        self.sample(transient, connections, cluster, cx.now);
        if cluster.alarms.transient_full {
            self.disconnect_largest(connections, cx);
        }
    }

    fn sample(&mut self, transient: &QueueMachine, connections: &Connections, cluster: &Cluster, now: Instant) {
        let earlier = std::mem::take(&mut self.backlogs);
        let throttled = connections.reads.waiting_connections();
        for (queue, stats) in transient.queues().filter(|(_, stats)| stats.ready + stats.unacked > 0) {
            let owner = cluster.metadata().and_then(|meta| connections.client_of(meta.queue(queue)?.exclusive?));
            let (Some(client), Some(activity)) = (owner, transient.activity(queue)) else { continue };
            let (written, backlog) = (client.endpoint.written, client.endpoint.backlog());
            let last = Sample { stats, delivered: activity.delivered.total, written, backlog };
            let is_excused = is_held_up(client) || throttled.contains(&ConnId(client.id.conn));
            let stalled = earlier.get(&queue).filter(|it| !last.shows_progress_since(&it.last) && !is_excused);
            let taken_at = stalled.map_or(now, |it| it.taken_at);
            self.backlogs.insert(queue, Backlog { owner: ConnId(client.id.conn), last, taken_at });
        }
    }

    /// Publishers go on once a quarter of the budget is free, so smaller backlogs block nobody by themselves. Sessions
    /// that have just ended count too, so that no others are closed for the memory that they free.
    fn disconnect_largest(&self, connections: &mut Connections, cx: &mut Cx) {
        let mut by_owner: BTreeMap<ConnId, u64> = BTreeMap::new();
        for backlog in self.backlogs.values().filter(|it| cx.now.since(it.taken_at) >= STALLED_AFTER) {
            *by_owner.entry(backlog.owner).or_default() += backlog.last.bytes();
        }
        let (mut left, mut stalled) = (by_owner.values().sum::<u64>(), Vec::from_iter(by_owner));
        stalled.sort_by_key(|(_, bytes)| Reverse(*bytes));
        for (conn, bytes) in stalled {
            if left < cx.config.budgets.transient_bytes as u64 / 4 {
                return;
            }
            left -= bytes;
            disconnect(conn, bytes, connections, cx);
        }
    }
}

fn disconnect(conn: ConnId, bytes: u64, connections: &mut Connections, cx: &mut Cx) {
    let Some(client) = connections.connected.get_mut(&conn).filter(|client| !client.has_ended()) else { return };
    let text = format!(
        "this subscriber has taken nothing for {} s, and its backlog of {} KiB blocks publishers: receive and \
         acknowledge its messages, or use a durable subscription or queue",
        STALLED_AFTER.as_secs(),
        bytes >> 10
    );
    let (user, peer) = (&client.endpoint.identity.name, &client.endpoint.peer);
    cx.event(Severity::Warning, format!("the subscriber {user:?} from {peer} is stalled, and loses its backlog"));
    client.session.close(Refusal::new(ReplyCode::ResourceError, text), cx.now.0);
    connections.touch(conn);
}
