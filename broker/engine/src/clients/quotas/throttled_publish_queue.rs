//! Queues a client's publishes while a quota or a lack of space delays them, together with the later requests that must not overtake them.
//!
//! The socket is read until the wait queue is full, so that heartbeats and the other channels go on.
//!
//! An acknowledgement waits for all earlier publishes of its connection, on any channel, and is dropped with them. They
//! may be the results of the job that it removes.

use std::collections::VecDeque;

use holdfast_machines::planted_bug;
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::mqtt_engine_calls::MqttCall;
use holdfast_session::{Call, ChannelId, Outcome, Publish, Request, Settle};

use super::room_for_messages::Shortage;
use crate::clients::connections::session_state::Client;
use crate::cx::Cx;
use crate::io::Severity;
use crate::stats::HoldReason;

const MAX_BYTES: usize = 64 << 10;
/// A client's acknowledgements may be behind its publishes, so more of these are read.
const MAX_BYTES_OF_CONSUMER: usize = 1 << 20;
/// For this long, blocked publishes may hold up acknowledgements. Only these may be able to free any space.
const ACK_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
pub(super) struct KnownShortage {
    pub(super) shortage: Shortage,
    /// It lasts at least as long as this [`crate::cluster::disk_owner::DiskOwner::revision`].
    pub(super) revision: u64,
}

#[derive(Debug, Default)]
pub(crate) struct QuotaWaitQueue {
    requests: VecDeque<Request>,
    bytes: usize,
    was_used: bool,
    /// Whether the connection is in [`super::Quotas::waiting`].
    pub(in crate::clients) is_enqueued: bool,
    /// Whether the first request waits until its virtual host is no longer full.
    pub(super) is_blocked: bool,
    /// Why the first request has no room.
    pub(super) shortage: Option<KnownShortage>,
    /// What is left of the transactions that were open when the virtual host became full.
    pub(super) spared_bytes: usize,
    /// Since when the client is blocked without any of its messages passing.
    pub(super) blocked_since: Option<Instant>,
    /// What it has published into the headroom, less the deliveries that it has settled since.
    pub(in crate::clients) advanced_bytes: u64,
    /// When a part of its backlog was last flushed, and how much of that exceeded the storage quota.
    pub(super) flushed_at: Option<Instant>,
    pub(super) flushed_bytes: usize,
    /// A publish was dropped without a nack. No later request may be carried out.
    pub(in crate::clients) is_abandoned: bool,
}

/// The size that quotas count.
pub(in crate::clients) fn bytes_of(publish: &Publish) -> usize {
    let names = publish.exchange.as_bytes().len() + publish.routing_key.as_bytes().len();
    names + publish.properties.as_bytes().len() + publish.body.len()
}

/// About what the messages of a request take in memory. It is 0 if there are none.
pub(super) fn message_bytes(request: &Request) -> usize {
    let of_publish = |publish| size_of::<Publish>() + bytes_of(publish);
    match request {
        Request::Publish(publish) => of_publish(publish),
        Request::Call { call: Call::CommitTx { publishes, .. }, .. } => publishes.iter().map(of_publish).sum(),
        Request::Call { call: Call::Mqtt(call), .. } => match &**call {
            MqttCall::Retain(batch) => batch.iter().map(|retain| retain.message.size_bytes()).sum(),
            _ => 0,
        },
        _ => 0,
    }
}

fn removes_messages(settle: &Settle) -> bool {
    matches!(settle.outcome, Outcome::Ack | Outcome::Reject)
}

fn weight(request: &Request) -> usize {
    message_bytes(request).max(size_of::<Request>())
}

impl QuotaWaitQueue {
    pub(in crate::clients) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(in crate::clients) fn is_throttled(&self) -> bool {
        self.was_used && !self.is_blocked && !self.lacks_room()
    }

    /// Whether the first request waits until space is freed.
    pub(in crate::clients) fn lacks_room(&self) -> bool {
        self.shortage.is_some_and(|known| known.shortage != Shortage::Pace)
    }

    pub(in crate::clients) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::clients) fn hold_reason(&self) -> Option<HoldReason> {
        Some(match self.shortage.map(|known| known.shortage) {
            _ if self.is_empty() => return None,
            _ if self.is_blocked => HoldReason::StorageQuota,
            Some(Shortage::Pace | Shortage::Disk) => HoldReason::DiskSpace,
            Some(Shortage::Memory) => HoldReason::MemoryAlarm,
            Some(Shortage::TransientQueues(_)) => HoldReason::TransientQueues,
            None => HoldReason::RateQuota,
        })
    }

    /// For `connection.blocked`.
    pub(in crate::clients) fn why_blocked(&self) -> Option<&'static str> {
        let by_quota = self.is_blocked.then_some("the vhost has reached its storage quota");
        by_quota.or(self.shortage.and_then(|known| known.shortage.reason()))
    }

    pub(super) fn first(&self) -> Option<&Request> {
        self.requests.front()
    }

    pub(super) fn push(&mut self, request: Request) {
        self.was_used = true;
        self.bytes += weight(&request);
        self.requests.push_back(request);
    }

    pub(super) fn pop(&mut self) -> Option<Request> {
        (self.is_blocked, self.shortage) = (false, None);
        self.requests.pop_front().inspect(|request| self.bytes -= weight(request))
    }

    pub(in crate::clients) fn take_all(&mut self) -> VecDeque<Request> {
        (self.bytes, self.is_blocked, self.shortage) = (0, false, None);
        std::mem::take(&mut self.requests)
    }

    pub(in crate::clients) fn drop_requests_of(&mut self, channel: ChannelId) {
        self.take_all().into_iter().filter(|request| !request.is_of(channel)).for_each(|request| self.push(request));
    }

    /// Whether a new request must stay behind those that wait.
    pub(super) fn holds_back(&self, request: &Request) -> bool {
        planted_bug!(AckOvertakesQuota if matches!(request, Request::Settle(_)) => return false);
        let mut waiting = self.requests.iter();
        match request {
            _ if self.is_empty() => false,
            _ if message_bytes(request) > 0 => true,
            Request::CloseConnection => true,
            Request::Settle(settle) => removes_messages(settle),
            Request::Call { call: Call::CommitTx { settles, .. }, .. } if settles.iter().any(removes_messages) => true,
            Request::Call { channel, .. }
            | Request::CloseChannel { channel }
            | Request::StopConsuming { channel, .. }
            | Request::ChannelLost { channel } => waiting.any(|it| it.is_of(*channel)),
            _ => false,
        }
    }
}

impl Client {
    pub(in crate::clients) fn takes_messages(&self) -> bool {
        self.channels.values().any(|open| !open.consumers.is_empty() || !open.queues.is_empty())
    }

    pub(in crate::clients) fn has_full_wait_queue(&self) -> bool {
        self.wait_queue.bytes >= MAX_BYTES && (self.wait_queue.bytes >= MAX_BYTES_OF_CONSUMER || !self.takes_messages())
    }

    /// Whether blocked publishes may keep the client from freeing capacity, or from closing.
    pub(super) fn is_blocked_by_wait_queue(&self, now: Instant) -> bool {
        let is_overdue = self.wait_queue.blocked_since.is_some_and(|since| now.since(since) >= ACK_TIMEOUT);
        let has_undecoded = self.session.adapter().is_some_and(|_| self.session.undecoded_bytes() > 0);
        let has_unread_input =
            self.has_full_wait_queue() || (has_undecoded && (is_overdue || !self.holds_deliveries()));
        let is_hindered = |request: &Request| match request {
            Request::Publish(_) => false,
            Request::Settle(_) => is_overdue,
            _ => true,
        };
        (has_unread_input && self.takes_messages()) || self.wait_queue.requests.iter().rev().any(is_hindered)
    }

    /// Called when the session ends.
    pub(in crate::clients) fn drop_wait_queue(&mut self, cx: &mut Cx) {
        let (cause, remedy) = match self.wait_queue.shortage {
            Some(_) => ("a lack of space", "free space"),
            None => ("a quota", "raise the quota"),
        };
        if self.wait_queue.take_all().iter().any(|request| message_bytes(request) > 0) || self.wait_queue.is_abandoned {
            let text = format!(
                "the connection of {} has ended, and its publishes that {cause} held back are dropped; the messages that \
                 it acknowledged after them are requeued; use publisher confirms, or {remedy}",
                self.endpoint.peer
            );
            cx.event(Severity::Warning, text);
        }
    }

    /// At least the size of the open transactions, wherever their protocol keeps them.
    fn uncommitted_bytes(&self) -> usize {
        let commits = self.wait_queue.requests.iter().chain(&self.held).filter(|it| matches!(it, Request::Call { .. }));
        self.session.assembling_bytes() + self.session.waiting_bytes() + commits.map(message_bytes).sum::<usize>()
    }

    pub(super) fn spare_open_transactions(&mut self) {
        self.wait_queue.spared_bytes = self.uncommitted_bytes();
    }

    /// Called when the session's requests are handled. What was committed or rolled back is no longer spared.
    pub(in crate::clients) fn forget_ended_transactions(&mut self) {
        if self.wait_queue.spared_bytes > 0 {
            self.wait_queue.spared_bytes = self.wait_queue.spared_bytes.min(self.uncommitted_bytes());
        }
    }
}
