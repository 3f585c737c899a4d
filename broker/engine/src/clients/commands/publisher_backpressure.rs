//! Applies backpressure to publishers that are faster than their queues, or whose floods delay acknowledgements.
//!
//! The byte budgets alone allow a backlog of many seconds on members with little CPU. Timeouts would then repeat work,
//! and the backlog would outlast the load.
//!
//! A connection that has filled its share of a [window](super::publish_windows) is *held*: all its further requests
//! wait in its session, in order. Those of other connections pass.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use crate::clients::commands::QueueSequence;
use crate::clients::commands::publish_windows::{BacklogWindow, LatencyWindow};
use crate::clients::connections::session_state::Client;
use crate::clients::{Commands, Connections};
use crate::cluster::command_sequence::MAX_BATCH_BYTES;
use crate::command_waiters::Tracked;
use crate::cx::Cx;
use crate::io::ConnId;

/// A gauge, and a report that acknowledgements wait, last this long after their last cause.
const KEPT_FOR: Duration = Duration::from_millis(1_200);
/// A tick looks for publishers among this many of a group's newest commands.
const MAX_SCANNED: usize = 16_384;

#[derive(Default)]
pub(crate) struct Congestion {
    /// The groups for which more than one batch has waited lately, or whose consumers wait.
    gauges: BTreeMap<RaftGroupId, Gauge>,
}

#[derive(Default)]
struct Gauge {
    needed_at: Instant,
    backlog: BacklogWindow,
    /// Present while consumers wait for their acknowledgements.
    latency: Option<LatencyWindow>,
    /// The prefetch of those consumers on each member, and when it was reported.
    prefetches: BTreeMap<MemberId, (u64, Instant)>,
    /// The number of connections that share a window.
    publishers: u64,
    held: BTreeMap<ConnId, PublisherKind>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PublisherKind {
    /// It uses no confirms, and has no acknowledgements of its own that would wait with it.
    Unpaced,
    Other,
}

impl Gauge {
    fn must_hold(&self, client: &Client, kind: PublisherKind, sequence: &QueueSequence) -> bool {
        let under_way = sequence.unconfirmed_commands().len() as u64;
        let is_filled = |size: u64| under_way > size / 2 && client.unfinished > size / self.publishers.max(1);
        (sequence.retained_bytes() > MAX_BATCH_BYTES && self.backlog.size.is_some_and(is_filled))
            || (kind == PublisherKind::Unpaced && self.latency.as_ref().is_some_and(|it| is_filled(it.size)))
    }

    fn release(&mut self, sequence: Option<&QueueSequence>, connections: &mut Connections) {
        let mut held = std::mem::take(&mut self.held);
        held.retain(|conn, kind| {
            let Some(client) = connections.connected.get_mut(conn) else { return false };
            client.has_filled_window = sequence.is_some_and(|sequence| self.must_hold(client, *kind, sequence));
            if !client.has_filled_window {
                connections.touched.insert(*conn);
            }
            client.has_filled_window
        });
        self.held = held;
    }

    fn tick(&mut self, sequence: &QueueSequence, now: Instant) {
        self.backlog.tick(sequence.unconfirmed(), now);
        self.prefetches.retain(|_, (_, at)| now.since(*at) < KEPT_FOR);
        match self.prefetches.values().map(|(prefetch, _)| *prefetch).reduce(u64::saturating_add) {
            Some(prefetch) if self.backlog.is_available(now) => self.latency.get_or_insert_default().tick(prefetch),
            _ => self.latency = None,
        }
        if self.backlog.size.is_some() || self.latency.is_some() {
            let mut publishers = BTreeSet::new();
            for (_, tracked) in sequence.unconfirmed_commands().rev().take(MAX_SCANNED) {
                if let Some(Tracked::Publish { conn, .. }) = tracked {
                    publishers.insert(*conn);
                }
            }
            self.publishers = publishers.len().max(self.held.len()) as u64;
        }
    }
}

impl Congestion {
    /// Called when a member's consumers of the group mostly wait until their acknowledgements are stored.
    pub(crate) fn acks_wait(&mut self, group: RaftGroupId, on: MemberId, prefetch: u64, now: Instant) {
        let gauge = self.gauges.entry(group).or_default();
        gauge.prefetches.insert(on, (prefetch, now));
        gauge.needed_at = now;
    }

    pub(in crate::clients) fn confirmed(
        &mut self,
        group: RaftGroupId,
        sequence: &QueueSequence,
        connections: &mut Connections,
        now: Instant,
    ) {
        let Some(gauge) = self.gauges.get_mut(&group) else { return };
        gauge.latency.iter_mut().for_each(|window| window.confirmed(sequence.unconfirmed().start, now));
        gauge.release(Some(sequence), connections);
    }
}

impl Commands {
    /// Called after a connection has published to the group.
    pub(in crate::clients) fn hold_if_window_is_full(
        &mut self,
        group: RaftGroupId,
        conn: ConnId,
        has_confirms: bool,
        connections: &mut Connections,
        now: Instant,
    ) {
        let Some(gauge) =
            self.congestion.gauges.get_mut(&group).filter(|it| it.backlog.size.is_some() || it.latency.is_some())
        else {
            return;
        };
        let (Some(client), Some(sequence)) = (connections.connected.get_mut(&conn), self.sequences.get(group)) else {
            return;
        };
        // The kind takes longer to find out, so assume the stricter one first.
        if client.has_filled_window || !gauge.must_hold(client, PublisherKind::Unpaced, sequence) {
            return;
        }
        let kind = if has_confirms || client.takes_messages() { PublisherKind::Other } else { PublisherKind::Unpaced };
        if gauge.must_hold(client, kind, sequence) {
            client.has_filled_window = true;
            gauge.held.insert(conn, kind);
            gauge.latency.iter_mut().for_each(|window| window.filled(&sequence.unconfirmed(), now));
        }
    }

    /// Adapts the windows, and releases the connections that they no longer hold.
    pub(crate) fn tick_congestion(&mut self, connections: &mut Connections, cx: &Cx) {
        for (group, _) in self.sequences.busy().filter(|(_, it)| it.retained_bytes() > MAX_BATCH_BYTES) {
            self.congestion.gauges.entry(group).or_default().needed_at = cx.now;
        }
        self.congestion.gauges.retain(|group, gauge| {
            let sequence = self.sequences.get(*group).filter(|_| cx.now.since(gauge.needed_at) < KEPT_FOR);
            if let Some(sequence) = sequence {
                gauge.tick(sequence, cx.now);
            }
            gauge.release(sequence, connections);
            sequence.is_some()
        });
    }
}

impl Client {
    /// A session that is ending is not held, because its requests would be dropped with it.
    pub(in crate::clients) fn is_held_by_window(&self) -> bool {
        self.has_filled_window && self.session.is_open() && !self.skips_windows
    }
}
