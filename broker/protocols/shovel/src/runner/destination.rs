//! Publishes messages to the destination of a shovel or federation link, and handles confirms, returns and retries.

use holdfast_amqp_codec::Method;

use super::connection_handling::Loss;
use super::connection_state::MESSAGES;
use super::message_buffer::Address;
use super::{Runner, error_messages};
use crate::client::{Content, Failure, Incoming};
use crate::link_behavior::Unroutable;
use crate::link_config::AckMode;
use crate::status::{Problem, Side};

/// How far the link publishes ahead of what is written.
const MAX_UNWRITTEN_BYTES: u64 = 1 << 20;
/// The pause before a message is tried again. It doubles with each attempt in vain.
const FIRST_RETRY_US: u64 = 100_000;
const LONGEST_RETRY_US: u64 = 3_200_000;
/// A destination that takes nothing for so long blocks the link.
const STALL_US: u64 = 15_000_000;

/// What lasts as long as one connection to the destination.
#[derive(Debug, Default)]
pub(super) struct Destination {
    /// Whether the channel of messages was opened, and not closed since.
    has_channel: bool,
    /// Publishes on that channel.
    published: u64,
    alarm: Option<Problem>,
    /// Why the last message that failed was not taken.
    refusal: Option<Problem>,
    stall: Option<Problem>,
    /// Since when the link waits for the destination to take anything.
    waits_since_us: Option<u64>,
    retry_at_us: Option<u64>,
    retries: u32,
}

impl Destination {
    pub(super) fn next_deadline(&self) -> Option<u64> {
        let stalls_at_us = self.waits_since_us.filter(|_| self.stall.is_none()).map(|since_us| since_us + STALL_US);
        stalls_at_us.into_iter().chain(self.retry_at_us).min()
    }

    fn moves(&mut self) {
        (self.waits_since_us, self.stall) = (None, None);
    }
}

impl Runner {
    fn wants_confirms(&self) -> bool {
        self.transfer.ack_mode == AckMode::OnConfirm
    }

    pub(super) fn open_publishing(&mut self) {
        let (wants_confirms, end) = (self.wants_confirms(), &mut self.ends[Side::Destination as usize]);
        end.request(self.now_us, MESSAGES, &Method::ChannelOpen {});
        if wants_confirms {
            end.request(self.now_us, MESSAGES, &Method::ConfirmSelect { no_wait: false });
        }
        if let Some(client) = end.client() {
            self.deduplicator.destination_opened(client.server_properties(), client.frame_max());
        }
        (self.destination.has_channel, self.destination.published) = (true, 0);
    }

    pub(super) fn destination_lost(&mut self) {
        self.destination = Destination::default();
        self.held.destination_lost();
    }

    pub(super) fn is_destination_ready(&self) -> bool {
        self.ends[Side::Destination as usize].session.works_since_us.is_some()
    }

    pub(super) fn may_publish(&self) -> bool {
        self.is_destination_ready() && self.destination.alarm.is_none()
    }

    /// Whether the destination has an alarm, or has long taken no message.
    pub(super) fn takes_nothing(&self) -> bool {
        self.destination.alarm.is_some() || self.destination.stall.is_some()
    }

    /// Why the link is blocked.
    pub(super) fn blocker(&self) -> Option<&Problem> {
        let Destination { alarm, refusal, stall, .. } = &self.destination;
        let refusal = refusal.as_ref().filter(|_| self.held.is_stuck());
        alarm.as_ref().or(stall.as_ref()).or(refusal).or(self.source.blocker.as_ref())
    }

    pub(super) fn destination_sent(&mut self, incoming: Incoming) -> Result<(), Failure> {
        match incoming {
            Incoming::Method { channel: MESSAGES, method: Method::BasicAck { delivery_tag, multiple } } => {
                self.confirmed(delivery_tag, multiple, true);
            }
            Incoming::Method { channel: MESSAGES, method: Method::BasicNack { delivery_tag, multiple, .. } } => {
                self.confirmed(delivery_tag, multiple, false);
            }
            Incoming::Message { channel: MESSAGES, method: Method::BasicReturn { reply_code, .. }, .. }
                if self.deduplicator.is_duplicate_notice(reply_code) =>
            {
                self.counts.duplicates += 1;
            }
            Incoming::Message {
                channel: MESSAGES,
                method: Method::BasicReturn { exchange, routing_key, .. },
                content,
            } => {
                if !self.held.returned(&Address { exchange, routing_key }, &content, self.route.unroutable()) {
                    return Err(Failure::Unexpected("basic.return"));
                }
            }
            Incoming::Method { method: Method::ConnectionBlocked { reason }, .. } => {
                let reason = self.end(Side::Destination).client().map(|client| client.text_of(&reason));
                self.alarm(reason);
            }
            Incoming::Method { method: Method::ConnectionUnblocked {}, .. } => self.alarm(None),
            Incoming::Method { channel: MESSAGES, method: Method::ChannelOpenOk {} | Method::ConfirmSelectOk {} }
                if self.ends[Side::Destination as usize].replied(self.now_us, MESSAGES) => {}
            Incoming::Method { method, .. } | Incoming::Message { method, .. } | Incoming::TooLarge { method, .. } => {
                return Err(Failure::Unexpected(method.name()));
            }
            Incoming::Open | Incoming::Closed => {}
        }
        Ok(())
    }

    pub(super) fn alarm(&mut self, reason: Option<String>) {
        let end = &mut self.ends[Side::Destination as usize];
        end.hold_up(self.now_us, reason.is_some());
        let problem = reason.map(|reason| error_messages::alarm(&end.name(), &reason));
        self.destination.alarm = problem.map(|problem| self.report_blocker(problem));
        self.destination.moves();
    }

    pub(super) fn destination_written(&mut self) {
        if !self.wants_confirms() {
            self.destination.moves();
        }
    }

    fn confirmed(&mut self, sequence: u64, multiple: bool, is_ack: bool) {
        while let Some(flight) = self.held.take_flight(sequence, multiple) {
            self.destination.moves();
            if !is_ack {
                self.not_taken(flight.number, error_messages::nacked);
            } else if !flight.is_returned {
                self.counts.forwarded += 1;
                self.arrived(flight.number);
            } else if self.route.unroutable() == Unroutable::IsDropped {
                self.counts.dropped += 1;
                self.arrived(flight.number);
            } else {
                self.not_taken(flight.number, error_messages::unroutable);
            }
        }
    }

    fn arrived(&mut self, number: u64) {
        if let Some(message) = self.held.remove(number) {
            self.settle(message.origin);
        }
    }

    fn not_taken(&mut self, number: u64, why: fn(&str, &Address) -> Problem) {
        // One text serves all that fail in one attempt.
        if self.destination.retry_at_us.is_none()
            && let Some(message) = self.held.get(number)
        {
            let problem = why(&self.ends[Side::Destination as usize].name(), &message.address);
            self.blocked_by(problem);
        }
        self.held.failed(number);
    }

    fn blocked_by(&mut self, problem: Problem) {
        if !self.held.is_stuck() {
            self.destination.retries = 0;
        }
        self.retry_later();
        self.destination.refusal = Some(self.report_blocker(problem));
    }

    fn retry_later(&mut self) {
        let pause_us = (FIRST_RETRY_US << self.destination.retries.min(16)).min(LONGEST_RETRY_US);
        self.destination.retry_at_us = Some(self.now_us + pause_us);
        self.destination.retries = self.destination.retries.saturating_add(1);
    }

    /// The destination has closed the channel of messages.
    pub(super) fn publishes_refused(&mut self, code: u16, text: &str) {
        let problem = error_messages::publish_refused(&self.end(Side::Destination).name(), code, text);
        if !self.held.is_in_flight() {
            return self.give_up(Side::Destination, problem, Loss::Refused);
        }
        self.destination.has_channel = false;
        self.destination.moves();
        self.blocked_by(problem);
        self.held.channel_refused();
    }

    pub(super) fn publish(&mut self) {
        let (now_us, end) = (self.now_us, &mut self.ends[Side::Destination as usize]);
        if end.session.is_prepared && !end.awaits_reply(MESSAGES) {
            end.mark_healthy(now_us);
        }
        if self.destination.retry_at_us.take_if(|at_us| *at_us <= now_us).is_some() {
            self.held.retry();
            if self.held.has_failed() {
                self.retry_later();
            }
        }
        let goes_on = self.has_time_to_publish();
        while goes_on
            && self.may_publish()
            && self.end(Side::Destination).unwritten_bytes() < MAX_UNWRITTEN_BYTES
            && let Some(number) = self.held.take_next()
        {
            self.publish_one(number);
        }
        let is_waiting = self.may_publish() && (self.held.is_in_flight() || (goes_on && self.held.has_unpublished()));
        if !is_waiting {
            self.destination.moves();
        } else if *self.destination.waits_since_us.get_or_insert(now_us) + STALL_US <= now_us
            && self.destination.stall.is_none()
        {
            let problem = error_messages::stalled(&self.end(Side::Destination).name(), STALL_US);
            self.destination.stall = Some(self.report_blocker(problem));
        }
    }

    fn publish_one(&mut self, number: u64) {
        if !self.destination.has_channel {
            self.open_publishing();
        }
        let mandatory = self.wants_confirms();
        let (Some(message), Some(client)) = (self.held.get(number), self.ends[Side::Destination as usize].client())
        else {
            return;
        };
        let Address { exchange, routing_key } = message.address.clone();
        let method = Method::BasicPublish { exchange, routing_key, mandatory, immediate: false };
        let properties = self.deduplicator.publishing(&mut message.ticket, &message.content.properties);
        if client.publish(MESSAGES, &method, &Content { properties, body: message.content.body.clone() }).is_err() {
            self.not_taken(number, error_messages::properties_too_long);
        } else if mandatory {
            self.destination.published += 1;
            self.held.published(number, self.destination.published);
            planted_bug!(AckedBeforeConfirm => self.ack_before_confirm(number));
        } else {
            self.counts.forwarded += 1;
            self.arrived(number);
        }
    }
}
