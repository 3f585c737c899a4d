//! Stores a batch of a connection's retained messages.

use holdfast_access::{Operation, Resource};
use holdfast_queue::ids::QueueId;
use holdfast_queue::meta::MetaMachine;
use holdfast_queue::queue::{QueueCommand, QueueReply};
use holdfast_session::mqtt::{MqttReply, Retain};
use holdfast_session::{Refusal, Reply};

use super::conversions::{stored_mark, stored_message};
use super::{Next, Order, declare_retained, queue_is_gone};
use crate::clients::gate::ClientGate;
use crate::cluster::Cluster;
use crate::waiting::MqttThen;

/// The replies to a batch so far. They can arrive in any order.
#[derive(Default)]
pub(super) struct Results {
    refused: Vec<usize>,
    replies: usize,
    is_queue_gone: bool,
}

impl Results {
    /// Returns the reply to the call once all `count` messages have theirs.
    pub(super) fn add(&mut self, position: usize, count: usize, reply: &QueueReply) -> Option<Reply> {
        self.replies += 1;
        match reply {
            QueueReply::Taken => {}
            QueueReply::Full => self.refused.push(position),
            _ => self.is_queue_gone = true,
        }
        let all = (self.replies == count).then(|| std::mem::take(self))?;
        let mut results = vec![true; count];
        all.refused.into_iter().for_each(|position| results[position] = false);
        Some(if all.is_queue_gone { Reply::Failed(queue_is_gone()) } else { Reply::Mqtt(MqttReply::Kept(results)) })
    }
}

fn command(queue: QueueId, retain: &Retain, meta: &MetaMachine) -> QueueCommand {
    let message = stored_message(&retain.message);
    match retain.mark.and_then(|mark| stored_mark(&mark, meta)) {
        Some(mark) => QueueCommand::PublishOnce { queue, mark, is_request: true, message },
        None => QueueCommand::Offer { queue, message },
    }
}

fn topic_of(retain: &Retain) -> Resource<'_> {
    Resource::Topic(retain.message.routing_key.as_bytes())
}

/// The messages before a forbidden one are stored, as if each had come alone.
pub(super) fn retain(batch: &[Retain], gate: ClientGate<'_>, cluster: &Cluster) -> Result<Next, Refusal> {
    let ClientGate { client, meta, .. } = gate;
    let Some((first, rest)) = batch.split_first() else { return Ok(Next::Reply(MqttReply::Kept(Vec::new()))) };
    gate.admit(Operation::Publish, topic_of(first))?;
    let count = 1 + rest.iter().take_while(|retain| gate.allows(Operation::Publish, topic_of(retain))).count();
    let Some(queue) = meta.retained_queue(&client.endpoint.vhost) else { return Ok(declare_retained(client, cluster)) };
    let order = |(position, retain): (usize, &Retain)| Order {
        command: command(queue, retain, meta),
        bytes: retain.message.size_bytes(),
        copies: super::copies_for(queue, meta),
        then: MqttThen::Retain { position, count },
    };
    Ok(Next::Queue(queue, batch[..count].iter().enumerate().map(order).collect()))
}
