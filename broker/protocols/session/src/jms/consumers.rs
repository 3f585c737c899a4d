//! Starts a JMS consumer: on each of its queues, and on one more queue that is bound to all of its topics.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ShortStr};

use super::declarations::{ensure_queue, topic_binding};
use super::destinations::{checked_name, invalid};
use super::{ConsumerOptions, Destinations, JmsCall, Kind};
use crate::Refusal;
use crate::adapter::Session;
use crate::adapter::amqp1_links::ListedBinding;

const SELECTOR: &str = "x-holdfast-selector";
const NO_LOCAL: &str = "x-holdfast-no-local";
const GROUPS: &str = "x-holdfast-jms-groups";
const EXCLUSIVE: &str = "x-holdfast-exclusive";
/// On the bindings of a composite topic: the number of its parts. Without it, a subscription that drops a part would
/// look unchanged.
const PARTS: &str = "x-holdfast-topics";

#[derive(Clone, Debug)]
pub struct Consumer {
    pub destinations: Destinations,
    /// From [`durable_queue`].
    pub durable: Option<ShortStr>,
    pub selector: Option<String>,
    /// The value of the binding's argument: `true` for this connection, or a client id.
    pub no_local: Option<FieldValue>,
    /// That of the first queue. Those of further queues get a prefix.
    pub tag: ShortStr,
    pub no_ack: bool,
}

/// The queue of a durable subscription, which is the same in every protocol.
pub fn durable_queue(client_id: &str, name: &str) -> Result<ShortStr, Refusal> {
    // The colon separates the parts, so two clients must not get the same name by using one.
    checked_name(&format!("jms-durable:{}:{name}", client_id.replace('%', "%25").replace(':', "%3A")))
}

fn table(entries: impl IntoIterator<Item = (&'static str, Option<FieldValue>)>) -> FieldTable {
    FieldTable::from_entries(entries.into_iter().filter_map(|(name, value)| Some((name, value?)))).unwrap_or_default()
}

impl ConsumerOptions {
    /// The arguments of a queue's consumer, each with its value if it is set.
    pub fn arguments(self) -> [(&'static str, Option<FieldValue>); 3] {
        [
            (GROUPS, Some(FieldValue::Bool(true))),
            (EXCLUSIVE, self.is_exclusive.then_some(FieldValue::Bool(true))),
            ("x-priority", self.priority.map(FieldValue::I32)),
        ]
    }
}

impl Consumer {
    /// The channel must have no other consumer. Makes no call if it fails.
    pub fn start(&self, channel: u16, session: &mut Session) -> Result<(), Refusal> {
        let (queues, options) = (|| self.destinations.of_kind(Kind::Queue), self.destinations.options);
        if let Some(queue) = queues().next().filter(|_| self.durable.is_some()) {
            return Err(invalid(format!("a durable subscription needs a topic, not the queue '{}'", queue.name)));
        }
        queues().for_each(|queue| queue.prepare(channel, session));
        let of_queues = table(options.arguments().into_iter().chain([(SELECTOR, self.selector())]));
        // After a failover, the new consumer waits for the stale one to end. AMQP's flag `exclusive` would refuse it.
        let of_topics = table([(EXCLUSIVE, self.durable.is_some().then_some(FieldValue::Bool(true)))]);
        let subscription = self.subscribe(channel, session).map(|queue| (queue, of_topics));
        let all = subscription.into_iter().chain(queues().map(|queue| (queue.name.clone(), of_queues.clone())));
        for (at, (queue, arguments)) in all.enumerate() {
            let consume = Method::BasicConsume {
                queue,
                consumer_tag: if at == 0 {
                    self.tag.clone()
                } else {
                    ShortStr::truncated(&format!("{at}:{}", self.tag))
                },
                no_local: false,
                no_ack: self.no_ack,
                exclusive: false,
                no_wait: false,
                arguments,
            };
            session.send(channel, consume);
        }
        Ok(())
    }

    fn selector(&self) -> Option<FieldValue> {
        self.selector.as_deref().filter(|text| !text.trim().is_empty()).map(FieldValue::text)
    }

    /// Returns the queue for the topics, if there are any. An empty name stands for the queue that was declared last.
    fn subscribe(&self, channel: u16, session: &mut Session) -> Option<ShortStr> {
        let topics = || self.destinations.of_kind(Kind::Topic);
        topics().next()?;
        let parts = i32::try_from(topics().count()).ok().filter(|count| *count > 1).map(FieldValue::I32);
        let arguments = table([(NO_LOCAL, self.no_local.clone()), (SELECTOR, self.selector()), (PARTS, parts)]);
        let bindings: Vec<_> = topics().map(|topic| topic_binding(topic.name.as_str(), arguments.clone())).collect();
        let queue = self.durable.clone().unwrap_or_default();
        if self.durable.is_some() {
            // A change that is rejected must leave the old subscription its messages.
            for binding in bindings.iter().cloned() {
                JmsCall::CheckBinding { queue: queue.clone(), binding }.send(channel, session);
            }
            JmsCall::DeleteIfChanged { queue: queue.clone(), bindings: bindings.clone() }.send(channel, session);
            ensure_queue(&queue, channel, session);
        } else {
            let declare = Method::QueueDeclare {
                queue: ShortStr::EMPTY,
                passive: false,
                durable: false,
                exclusive: true,
                auto_delete: true,
                no_wait: false,
                arguments: FieldTable::default(),
            };
            session.send(channel, declare);
        }
        for ListedBinding { source: exchange, key: routing_key, arguments } in bindings {
            let queue = queue.clone();
            session.send(channel, Method::QueueBind { queue, exchange, routing_key, no_wait: false, arguments });
        }
        Some(queue)
    }
}
