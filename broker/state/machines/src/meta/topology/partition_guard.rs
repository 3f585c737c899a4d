//! Refuses to take a single partition out of a Kafka topic, since producers would wait for it for ever.
//!
//! Gateways check this, because a queue's own group deletes it before the metadata group does. As in RabbitMQ, the
//! partitions of other super streams are ordinary streams.

use crate::meta::command::{Binding, Destination};
use crate::meta::machine::MetaMachine;
use crate::meta::replies_and_changes::Refusal;

/// The name comes last, since AMQP cuts the text at 255 bytes.
fn refusal(what: &str, topic: &str) -> Refusal {
    let text = format!(
        "a single partition cannot be {what}: use `kafka-topics.sh --delete` or `rabbitmq-streams delete_super_stream` \
         to delete the whole topic '{topic}'"
    );
    Refusal { code: 406, text }
}

impl MetaMachine {
    /// Whether an exchange has this stream as a numbered partition.
    pub fn has_partition(&self, vhost: &str, exchange: &str, stream: &str) -> bool {
        let destination = Destination::Queue { name: stream.to_owned() };
        let bindings = self.vhost(vhost).and_then(|vhost| vhost.bindings.get(&destination));
        bindings.into_iter().flatten().any(|it| it.source == exchange && it.partition().is_some())
    }

    /// The Kafka topic that would lack a partition without this queue.
    pub(super) fn topic_that_needs(&self, vhost: &str, queue: &str) -> Option<&str> {
        let topic = self.queue(*self.vhost(vhost)?.queues.get(queue)?).filter(|it| it.is_stream())?.kafka_topic()?;
        (self.is_super_stream(vhost, topic) && self.has_partition(vhost, topic, queue)).then_some(topic)
    }

    /// # Errors
    /// The queue is a partition of a Kafka topic.
    pub fn check_queue_deletion(&self, vhost: &str, queue: &str) -> Result<(), Refusal> {
        self.topic_that_needs(vhost, queue).map_or(Ok(()), |topic| Err(refusal("deleted", topic)))
    }

    /// # Errors
    /// The binding would give a Kafka topic's partition a second number.
    pub fn check_binding(&self, vhost: &str, binding: &Binding) -> Result<(), Refusal> {
        let (Destination::Queue { name }, Some(number)) = (&binding.destination, binding.partition()) else {
            return Ok(());
        };
        match self.topic_that_needs(vhost, name) {
            Some(topic) if binding.source == topic && *name != format!("{topic}#{number}") => Err(Refusal {
                code: 406,
                text: format!(
                    "a partition cannot get a second number: use CreatePartitions to grow the topic '{topic}'"
                ),
            }),
            _ => Ok(()),
        }
    }

    /// # Errors
    /// The binding makes its stream a partition of a Kafka topic.
    pub fn check_unbinding(&self, vhost: &str, binding: &Binding) -> Result<(), Refusal> {
        let (Destination::Queue { name }, Some(number)) = (&binding.destination, binding.partition()) else {
            return Ok(());
        };
        match self.topic_that_needs(vhost, name) {
            Some(topic) if binding.source == topic && *name == format!("{topic}#{number}") => {
                Err(refusal("unbound", topic))
            }
            _ => Ok(()),
        }
    }
}
