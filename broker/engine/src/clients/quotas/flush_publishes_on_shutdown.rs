//! Flushes the published messages that a quota is holding back, so that they are not lost when all clients are
//! disconnected.
//!
//! This happens before a shutdown, and before a switchover to another cluster.
//!
//! A worker may have acknowledged its job on another connection, so nothing would bring these messages back.

use holdfast_machines::time::{Duration, Instant};

use super::Quotas;
use crate::clients::Connections;
use crate::clients::connections::session_state::Client;

/// What a connection may store beyond the storage quota. It is more than its line holds.
pub(super) const MAX_FLUSHED_BYTES: usize = 2 << 20;
/// The rest of a backlog is in the socket. That counts as empty after this time without a publish.
const IDLE_AFTER: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct ShutdownFlush {
    is_stopping: bool,
    is_draining_clients: bool,
    /// When a connection without a session last waited.
    ticket_at: Option<Instant>,
}

impl ShutdownFlush {
    /// Rates do not apply meanwhile.
    pub(super) fn is_on(&self) -> bool {
        self.is_stopping || self.is_draining_clients
    }
}

impl Quotas {
    pub(crate) fn begin_shutdown(&mut self) {
        self.flushing.is_stopping = true;
    }

    /// Called at each tick.
    pub(in crate::clients) fn follow_client_drain(&mut self, connections: &Connections, now: Instant) {
        self.flushing.is_draining_clients = connections.is_draining_clients();
        if !self.tickets.is_empty() {
            self.flushing.ticket_at = Some(now);
        }
    }

    pub(crate) fn is_flushed(&self, connections: &Connections, now: Instant) -> bool {
        self.tickets.is_empty()
            && self.flushing.ticket_at.is_none_or(|at| now.since(at) >= IDLE_AFTER)
            && !connections.connected.values().any(|client| client.has_quota_backlog(now) || client.awaits_back_end())
    }
}

impl Client {
    /// Whether publishes that a quota has held back are not stored yet. A link waits for its own before it stops.
    pub(in crate::clients) fn has_quota_backlog(&self, now: Instant) -> bool {
        let is_busy = |at| now.since(at) < IDLE_AFTER || self.unfinished > 0 || !self.held.is_empty();
        !self.endpoint.caller.is_link()
            && !self.wait_queue.lacks_room()
            && (!self.wait_queue.is_empty() || self.wait_queue.flushed_at.is_some_and(is_busy))
    }

    /// Whether publishes wait for a decision of the HTTP back end.
    fn awaits_back_end(&self) -> bool {
        self.endpoint.identity.delegation().is_some()
            && self.held.iter().any(|it| super::throttled_publish_queue::message_bytes(it) > 0)
    }
}
