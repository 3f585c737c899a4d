//! Buffers an MQTT client's publishes, in order, until they can be routed.
//!
//! A publish waits until its QoS 2 state and its retained copy, if it has any, are stored.
//!
//! If a retained message were routed before it is stored, a client that subscribes in between would keep the old value.
//! Both kinds of state are stored for many messages at a time.

use std::collections::VecDeque;

use holdfast_session::adapter::{Message, Session};
use holdfast_session::mqtt_engine_calls::{MqttCall, Retain};

use crate::connection::{Mqtt, RETAINING_CHANNEL};
use crate::publish::Receipt;
use crate::reason_codes::MqttError;

/// No further packet is read while this much waits.
const MAX_BYTES: usize = 256 << 10;

/// What happens next to a message in the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Retaining,
    Routing,
    /// There is no capacity for another retained topic.
    Refusal,
}

#[derive(Debug)]
pub(crate) struct Waiting {
    pub message: Message,
    pub receipt: Receipt,
    pub next: Next,
    /// The batch of the barrier that must be stored first.
    pub batch: u64,
}

#[derive(Debug, Default)]
pub(crate) struct PublishQueue {
    waiting: VecDeque<Waiting>,
    pub bytes: usize,
}

impl PublishQueue {
    pub(crate) fn push(&mut self, waiting: Waiting) {
        self.bytes += waiting.message.size_bytes();
        self.waiting.push_back(waiting);
    }

    fn pop(&mut self) -> Option<Waiting> {
        let first = self.waiting.pop_front()?;
        self.bytes -= first.message.size_bytes();
        if self.is_empty() {
            self.waiting.shrink_to(1);
        }
        Some(first)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= MAX_BYTES
    }

    pub(crate) fn retains_with_qos_0(&self) -> bool {
        self.waiting.iter().any(|it| it.next == Next::Retaining && matches!(it.receipt, Receipt::None))
    }

    /// With QoS 0, a message that was not retained still goes to the present subscribers.
    pub(crate) fn retained(&mut self, results: Vec<bool>) {
        for (waiting, is_retained) in self.waiting.iter_mut().filter(|it| it.next == Next::Retaining).zip(results) {
            let goes_on = is_retained || matches!(waiting.receipt, Receipt::None);
            waiting.next = if goes_on { Next::Routing } else { Next::Refusal };
        }
    }
}

impl Mqtt {
    /// Routes messages from the front of the line, until one must wait.
    pub(crate) fn advance_publish_queue(&mut self, session: &mut Session) -> Result<(), MqttError> {
        while let Some(first) = self.publishes.queue.waiting.front().filter(|it| self.barrier.has_stored(it.batch)) {
            let must_wait = match first.next {
                Next::Retaining => {
                    self.retain_waiting(session);
                    true
                }
                Next::Routing => self.publishes.publisher.is_full(),
                // Acknowledgements keep the order of the publishes (§4.6).
                Next::Refusal => !self.publishes.publisher.is_idle(),
            };
            if must_wait {
                break;
            }
            match self.publishes.queue.pop() {
                Some(Waiting { next: Next::Refusal, receipt, .. }) => self.acknowledge(receipt, false, session)?,
                Some(Waiting { message, receipt, .. }) => self.publishes.route(message, receipt, session),
                None => {}
            }
        }
        Ok(())
    }

    /// Retains all messages that are ready with one call. Its results go to [`PublishQueue::retained`].
    fn retain_waiting(&self, session: &mut Session) {
        if session.is_waiting(RETAINING_CHANNEL) {
            return;
        }
        let ready = self.publishes.queue.waiting.iter().take_while(|it| self.barrier.has_stored(it.batch));
        let retains = ready
            .filter(|it| it.next == Next::Retaining)
            .map(|it| Retain { message: it.message.clone(), mark: self.publishes.mark(it.receipt) });
        session.call_mqtt(RETAINING_CHANNEL, MqttCall::Retain(retains.collect()));
    }
}
