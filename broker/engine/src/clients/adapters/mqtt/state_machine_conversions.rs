//! Converts between the Rust types of the MQTT protocol code and those of the broker's Raft state machines.

use holdfast_amqp_codec::{Properties, ShortStr};
use holdfast_machines::codec::{Codec, Message};
use holdfast_machines::ids::{MessageRef, QueueId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::queue::QueueReply;
use holdfast_machines::queue::mqtt_state::{self as stored, PacketId as Stored};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::mqtt_engine_calls::{ExchangeId, Mark, MqttReply, Opening, PacketId};
use holdfast_session::{QueuePosition, Reply, adapter};

use crate::command_waiters::MqttContinuation;

pub(super) fn stored_message(message: &adapter::Message) -> Message {
    let adapter::Message { exchange, routing_key, properties, body } = message.clone();
    Message {
        exchange: exchange.into_bytes(),
        routing_key: routing_key.into_bytes(),
        properties: properties.into_bytes(),
        body,
    }
}

pub(super) fn session_message(
    Message { exchange, routing_key, properties, body }: Message,
) -> Option<adapter::Message> {
    let (exchange, routing_key) = (ShortStr::new(exchange).ok()?, ShortStr::new(routing_key).ok()?);
    Some(adapter::Message { exchange, routing_key, properties: Properties::parse(properties).ok()?, body })
}

fn stored_exchange(ExchangeId { run, number }: ExchangeId) -> stored::Qos2ExchangeId {
    stored::Qos2ExchangeId { run, number }
}

/// `None` while some members may not know marks.
pub(in crate::clients) fn stored_mark(mark: &Mark, meta: &MetaMachine) -> Option<Box<stored::Qos2Mark>> {
    let Mark { session, exchange, done_below } = *mark;
    let mark = stored::Qos2Mark { session: QueueId(session), exchange: stored_exchange(exchange), done_below };
    (meta.version() >= MachineVersion::MQTT_EXACTLY_ONCE).then(|| mark.into())
}

/// Leaves out the steps that some members may not know.
pub(super) fn stored_steps(steps: &[PacketId], meta: &MetaMachine) -> Vec<Stored> {
    let knows_all = meta.version() >= MachineVersion::MQTT_EXACTLY_ONCE;
    steps.iter().filter(|step| knows_all || !matches!(step, PacketId::Opened(..))).map(stored_step).collect()
}

fn stored_step(step: &PacketId) -> Stored {
    match *step {
        PacketId::Opened(id, Opening { exchange, digest }) => {
            Stored::Opened { id, opening: stored::Opening { exchange: stored_exchange(exchange), digest } }
        }
        PacketId::Received(id) => Stored::Received { id },
        PacketId::Released(id) => Stored::Released { id },
        PacketId::Sent(id, at) => {
            Stored::Sent { id, message: at.map(|QueuePosition { index, sub }| MessageRef { index, sub }) }
        }
        PacketId::Completed(id) => Stored::Completed { id },
    }
}

fn session_step(step: Stored) -> PacketId {
    match step {
        Stored::Opened { id, opening: stored::Opening { exchange, digest } } => PacketId::Opened(
            id,
            Opening { exchange: ExchangeId { run: exchange.run, number: exchange.number }, digest },
        ),
        Stored::Received { id } => PacketId::Received(id),
        Stored::Released { id } => PacketId::Released(id),
        Stored::Sent { id, message } => {
            PacketId::Sent(id, message.map(|MessageRef { index, sub }| QueuePosition { index, sub }))
        }
        Stored::Completed { id } => PacketId::Completed(id),
    }
}

/// `content` is a page of retained messages, as `leaders/read_mqtt_retained.rs` packs it.
pub(super) fn reply_of(then: MqttContinuation, reply: QueueReply, content: Option<Message>) -> Reply {
    Reply::Mqtt(match (then, reply, content) {
        (MqttContinuation::Store, QueueReply::Taken, _) => MqttReply::Stored,
        (MqttContinuation::Resume(storage), QueueReply::PacketIds { open }, _) => {
            MqttReply::Resumed(storage, open.into_iter().map(session_step).collect())
        }
        (MqttContinuation::Find, QueueReply::Retained { .. }, Some(page)) => MqttReply::Retained {
            messages: Vec::<Message>::from_bytes(&page.body)
                .into_iter()
                .flatten()
                .filter_map(session_message)
                .collect(),
            more_after: ShortStr::new(page.routing_key).unwrap_or_default(),
        },
        _ => return Reply::Failed(super::queue_is_gone()),
    })
}
