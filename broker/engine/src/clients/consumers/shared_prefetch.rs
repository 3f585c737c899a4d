//! Shares a channel's prefetch limit among its consumers (`basic.qos` with global=true).
//!
//! The next message may come from any of their queues, so each consumer's queue may send enough to fill the whole free
//! part of the prefetch (the consumer has *credit* for it). More messages may therefore arrive than the client may see.
//! The surplus waits in the session or in the journal for the next acknowledgement. If there is none for a while, the
//! surplus returns to its queues, where other consumers can get it.

use std::collections::BTreeSet;

use holdfast_machines::ids::{ConsumerId, QueueId, RaftGroupId};
use holdfast_machines::queue::{Outcome, QueueCommand, Span};
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::{ChannelId, Settle};

use crate::clients::connections::session_state::Client;
use crate::clients::{Commands, Connections, Consumers};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;

/// How long a channel with a full prefetch keeps messages that its client may not see yet.
const KEPT_FOR: Duration = Duration::from_secs(1);
/// How long new capacity in the prefetch is reserved for consumers that had to return messages.
const LEFT_FOR: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(crate) struct SharedPrefetch {
    /// When the prefetch was used up, or when something was last settled or returned after that.
    full_since: Option<Instant>,
    /// Consumers that had to return messages. They get credit first. Otherwise, the fastest queue would fill the
    /// prefetch each time, and the other queues would never be served.
    next: BTreeSet<u32>,
    /// After the consumers in `next` have got credit, the others get none before this time.
    until: Option<Instant>,
}

impl SharedPrefetch {
    /// Whether no time runs for the channel.
    pub(in crate::clients) fn is_idle(&self) -> bool {
        self.full_since.is_none() && self.until.is_none()
    }

    /// Tells whether a consumer may get credit now, if the prefetch has capacity.
    pub(crate) fn is_next_for_credit(&self, consumer: u32, now: Instant) -> bool {
        match self.next.is_empty() {
            true => self.until.is_none_or(|until| now >= until),
            false => self.next.contains(&consumer),
        }
    }

    /// Called when the consumers in `next` have got credit. The others get credit after [`LEFT_FOR`].
    pub(crate) fn advance_round_robin(&mut self, now: Instant) {
        if !self.next.is_empty() {
            self.next.clear();
            self.until = Some(now + LEFT_FOR);
        }
    }
}

impl Consumers {
    /// Called when there may be capacity in the prefetch again.
    pub(crate) fn raise_credits_of_limited(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let Some(client) = connections.connected.get_mut(&conn) else { return };
        let takes_deliveries = client.session.takes_deliveries(channel);
        let Some(open) = client.channels.get_mut(&channel).filter(|_| takes_deliveries) else { return };
        open.sharing.full_since = None;
        let capacity = client.session.channel_capacity(channel);
        if open.consumers.values().any(|consumer| consumer.next_credit(capacity).is_some()) {
            client.wants_credit = true;
            self.raise_credits(conn, connections, commands, cluster, cx);
        }
    }

    /// Requeues the surplus messages of a channel after [`KEPT_FOR`]. Gives credit to the consumers that have waited
    /// until [`SharedPrefetch::until`].
    pub(crate) fn tick_shared_prefetches(
        &mut self,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let now = cx.now;
        let (mut full, mut free) = (Vec::new(), Vec::new());
        for (conn, client) in connections.connected.awake_mut() {
            for (channel, open) in client.channels.iter_mut().filter(|(_, open)| !open.consumers.is_empty()) {
                if client.session.channel_capacity(*channel) != Some(0) {
                    open.sharing.full_since = None;
                } else if now.since(*open.sharing.full_since.get_or_insert(now)) >= KEPT_FOR {
                    // Messages that arrive later return after another [`KEPT_FOR`].
                    open.sharing.full_since = Some(now);
                    full.push((*conn, *channel));
                }
                if open.sharing.until.take_if(|until| now >= *until).is_some() {
                    free.push((*conn, *channel));
                }
            }
        }
        for (conn, channel) in full {
            requeue_kept(conn, channel, connections, commands, cluster);
        }
        for (conn, channel) in free {
            self.raise_credits_of_limited(conn, channel, connections, commands, cluster, cx);
        }
    }
}

impl Commands {
    /// Requeues all messages that wait in sessions for capacity in a prefetch, after a time without a fresh lease. This
    /// boot may have been declared ended, and other consumers may have got the messages. The clients here must not get
    /// them too.
    pub(crate) fn requeue_held(&mut self, connections: &mut Connections, cluster: &mut Cluster) {
        let of_client = |(conn, client): (&ConnId, &Client)| {
            let conn = *conn;
            client.channels.keys().map(move |channel| (conn, *channel)).collect::<Vec<_>>()
        };
        let channels: Vec<_> =
            connections.connected.awake().iter().flat_map(|(conn, client)| of_client((conn, client))).collect();
        for (group, command) in
            channels.into_iter().flat_map(|(conn, channel)| connections.take_held(conn, channel)).collect::<Vec<_>>()
        {
            self.notify(group, command, cluster);
        }
    }
}

impl Connections {
    /// Takes the messages that wait for capacity in the channel's prefetch out of its session. Returns the commands
    /// that requeue them.
    pub(crate) fn take_held(&mut self, conn: ConnId, channel: ChannelId) -> Vec<(RaftGroupId, QueueCommand)> {
        let Some(client) = self.connected.get_mut(&conn) else { return Vec::new() };
        let (held, reference) = (client.session.take_held(channel), client.channel_ref(channel));
        held.iter().for_each(|settle| client.count_settled(settle));
        let Some(open) = client.channels.get(&channel) else { return Vec::new() };
        let give_back = |held: Settle| {
            let (queue, consumer) = (QueueId(held.queue), ConsumerId { channel: reference, number: held.consumer });
            let span = Span { first: held.first, last: held.last };
            Some((*open.queues.get(&queue)?, requeue(queue, consumer, span, Outcome::Return)))
        };
        held.into_iter().filter_map(give_back).collect()
    }
}

fn requeue_kept(
    conn: ConnId,
    channel: ChannelId,
    connections: &mut Connections,
    commands: &mut Commands,
    cluster: &mut Cluster,
) {
    let mut returned = connections.take_held(conn, channel);
    let Some(client) = connections.connected.get_mut(&conn) else { return };
    let reference = client.channel_ref(channel);
    let Some(open) = client.channels.get_mut(&channel) else { return };
    let mut credits = Vec::new();
    for (number, consumer) in &mut open.consumers {
        let (had_credit, missed) = consumer.release_credit();
        let (group, queue, id) = (consumer.group, consumer.queue, ConsumerId { channel: reference, number: *number });
        if had_credit {
            credits.push((group, QueueCommand::Credit { queue, consumer: id, up_to: 0 }));
        }
        returned.extend(missed.map(|span| (group, requeue(queue, id, span, Outcome::Return))));
    }
    for (_, command) in &returned {
        if let QueueCommand::Settle { consumer, .. } = command {
            open.sharing.next.insert(consumer.number);
        }
    }
    for (group, command) in credits.into_iter().chain(returned) {
        commands.notify(group, command, cluster);
    }
}

fn requeue(queue: QueueId, consumer: ConsumerId, span: Span, outcome: Outcome) -> QueueCommand {
    QueueCommand::Settle { queue, consumer, spans: vec![span], outcome }
}
