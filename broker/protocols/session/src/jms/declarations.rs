//! Creates a queue at its first use, as ActiveMQ does, with its dead-letter queue and its binding to a virtual topic.

use std::collections::BTreeSet;

use holdfast_amqp_codec::{FieldTable, FieldValue, ShortStr};

use super::destinations::{TOPICS, binding_key};
use super::{Destination, JmsCall, Kind};
use crate::adapter::Session;
use crate::adapter::amqp1_links::{Declaration, LinkCall, ListedBinding};

/// The queue argument that sends dead letters to `ActiveMQ.DLQ`, unless the queue has a dead-letter exchange.
pub const DEFAULT_DLQ_ARGUMENT: &str = "x-activemq-dlq";
/// A channel that sends to more queues checks some of them again.
const MAX_PREPARED: usize = 32;

pub(super) fn ensure_queue(name: &ShortStr, channel: u16, session: &mut Session) {
    let arguments = FieldTable::from_entries([(DEFAULT_DLQ_ARGUMENT, FieldValue::Bool(true))]).unwrap_or_default();
    let queue = Declaration { name: name.clone(), exclusive: false, auto_delete: false, arguments };
    session.call(channel, LinkCall::EnsureDeclared(queue.into()));
    JmsCall::UseDefaultDlq(name.clone()).send(channel, session);
}

pub(super) fn topic_binding(topic: &str, arguments: FieldTable) -> ListedBinding {
    ListedBinding { source: ShortStr::from_static(TOPICS), key: binding_key(topic), arguments }
}

impl Destination {
    /// Declares and binds what is missing. What exists needs no permission.
    pub fn prepare(&self, channel: u16, session: &mut Session) {
        if self.kind == Kind::Queue {
            ensure_queue(&self.name, channel, session);
        }
        if let Some(topic) = self.virtual_topic() {
            let binding = topic_binding(topic, FieldTable::default());
            JmsCall::EnsureBound { queue: self.name.clone(), binding }.send(channel, session);
        }
    }
}

/// What a sending channel has made sure of, so that most messages need no call.
#[derive(Debug, Default)]
pub struct Prepared {
    queues: BTreeSet<String>,
    has_scheduler: bool,
}

impl Prepared {
    pub fn destination(&mut self, destination: &Destination, channel: u16, session: &mut Session) {
        if destination.kind == Kind::Topic || self.queues.contains(destination.name.as_str()) {
            return;
        }
        if self.queues.len() >= MAX_PREPARED {
            self.queues.clear();
        }
        self.queues.insert(destination.name.to_string());
        destination.prepare(channel, session);
    }

    /// Call it before the publish of a message that [`super::schedule`] has delayed.
    pub fn scheduler(&mut self, channel: u16, session: &mut Session) {
        if !std::mem::replace(&mut self.has_scheduler, true) {
            JmsCall::EnsureScheduler.send(channel, session);
        }
    }

    /// Call it after a failed publish, whose queue may have been deleted.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    pub fn size_bytes(&self) -> usize {
        self.queues.iter().map(|name| size_of::<String>() + name.len()).sum()
    }
}
