//! A simulated client that rejects messages, and checks that they reach all queues bound to the dead-letter exchange.
//!
//! Each of these queues must receive each message exactly once, even if one of them is unavailable for long and the
//! leader of the source queue dies meanwhile. Each dead-letter queue is read on a channel of its own, so that messages
//! are rejected even while one of these queues does not answer. One of them is often full, and refuses dead letters
//! then.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ShortStr};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::Outcome;
use super::lasted;
use crate::Violation;
use crate::ledger::MessageId;

/// The queue whose messages are refused.
pub const SOURCE: &str = "mourned";
/// The dead-letter queue that a policy may confine to one member.
pub const AWAY: &str = "heir-away";
/// The dead-letter queue with a limit.
const SMALL: &str = "heir-far";
const DEAD_LETTER_QUEUES: [&str; 3] = ["heir-near", SMALL, AWAY];
const EXCHANGE: &str = "wake";
/// The interval at which queues are checked for messages that they must still deliver.
const LOOKS_EVERY_US: u64 = 30_000;
/// No message is published while this many dead letters are outstanding, because the end of the run waits for all of
/// them.
const MAX_OWED: usize = 60;

/// What is known about the messages.
#[derive(Default)]
struct DeadLetterModel {
    /// The messages that each dead-letter queue must deliver.
    confirmed: BTreeSet<MessageId>,
    /// The messages that each queue has delivered, and whether their acknowledgement is durable.
    given: BTreeMap<(&'static str, MessageId), bool>,
}

impl DeadLetterModel {
    /// Returns about how many dead letters are outstanding.
    fn owed(&self) -> usize {
        (DEAD_LETTER_QUEUES.len() * self.confirmed.len()).saturating_sub(self.given.len())
    }

    fn missing(&self) -> Option<(&'static str, MessageId)> {
        let pairs = DEAD_LETTER_QUEUES
            .iter()
            .flat_map(|dead_letter_queue| self.confirmed.iter().map(|id| (*dead_letter_queue, *id)));
        pairs.into_iter().find(|pair| !self.given.contains_key(pair))
    }
}

/// A dead-letter queue, and the channel on which it is read.
struct DeadLetterQueue {
    queue: &'static str,
    channel: Channel,
    /// Messages that were acknowledged before the last request. Their acknowledgements are durable when the answer
    /// arrives.
    acked: Vec<MessageId>,
}

pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    let mut model = DeadLetterModel::default();
    while !lasted(play(&amqp, &mut model).await)? {}
    Ok(())
}

async fn play(amqp: &Amqp, model: &mut DeadLetterModel) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open_with_confirms(1).await?;
    declare(&channel).await?;
    let mut dead_letter_queues = Vec::new();
    for (number, queue) in (2..).zip(DEAD_LETTER_QUEUES) {
        let channel = amqp.open(number).await?;
        channel.send_get(queue, false);
        dead_letter_queues.push(DeadLetterQueue { queue, channel, acked: Vec::new() });
    }
    loop {
        if !amqp.is_draining() && model.owed() < MAX_OWED {
            publish(amqp, &channel, model).await?;
        }
        while let Some(got) = channel.get(SOURCE, false).await? {
            // A message that is returned to the queue is rejected at a later delivery.
            let requeue = amqp.chance(20);
            channel.send(&Method::BasicNack { delivery_tag: got.tag, multiple: false, requeue });
        }
        for dead_letter_queue in &mut dead_letter_queues {
            read_dead_letters(dead_letter_queue, model)?;
        }
        match model.missing() {
            None if amqp.is_draining() => return Ok(()),
            None => {}
            Some((dead_letter_queue, id)) => {
                amqp.set_waiting_for(format!("dead letter {id:?} in queue {dead_letter_queue}"))
            }
        }
        amqp.pause(amqp.range(1_000, LOOKS_EVERY_US)).await?;
    }
}

async fn declare(channel: &Channel) -> Result<(), Stop> {
    let exchange = ShortStr::from_static(EXCHANGE);
    let declare = Method::ExchangeDeclare {
        exchange: exchange.clone(),
        kind: ShortStr::from_static("fanout"),
        passive: false,
        durable: true,
        auto_delete: false,
        internal: false,
        no_wait: false,
        arguments: FieldTable::default(),
    };
    channel.call(&declare).await?;
    for dead_letter_queue in DEAD_LETTER_QUEUES {
        let limit = [("x-max-length", FieldValue::I32(2)), ("x-overflow", FieldValue::text("reject-publish"))];
        let limit =
            FieldTable::from_entries(limit.into_iter().filter(|_| dead_letter_queue == SMALL)).unwrap_or_default();
        channel.declare(dead_letter_queue, false, limit).await?;
        let bind = Method::QueueBind {
            queue: ShortStr::from_static(dead_letter_queue),
            exchange: exchange.clone(),
            routing_key: ShortStr::default(),
            no_wait: false,
            arguments: FieldTable::default(),
        };
        channel.call(&bind).await?;
    }
    let arguments = [
        ("x-dead-letter-exchange", FieldValue::text(EXCHANGE)),
        ("x-dead-letter-strategy", FieldValue::text("at-least-once")),
    ];
    let arguments = FieldTable::from_entries(arguments).unwrap_or_default();
    channel.declare(SOURCE, false, arguments).await.map(drop)
}

async fn publish(amqp: &Amqp, channel: &Channel, model: &mut DeadLetterModel) -> Result<(), Stop> {
    for _ in 0..amqp.range(0, 6) {
        channel.publish(PublishTarget { exchange: "", key: SOURCE, mandatory: false, stays: true });
    }
    for (id, outcome) in channel.outcomes().await? {
        if outcome != Outcome::Confirmed {
            return Err(Stop::Broken(format!("{id:?} to queue {SOURCE}: {outcome:?}")));
        }
        model.confirmed.insert(id);
    }
    Ok(())
}

/// Takes the message that has arrived from a dead-letter queue, and requests the next one.
fn read_dead_letters(dead_letter_queue: &mut DeadLetterQueue, model: &mut DeadLetterModel) -> Result<(), Stop> {
    let Some(answer) = dead_letter_queue.channel.try_get_response()? else { return Ok(()) };
    for id in dead_letter_queue.acked.drain(..) {
        model.given.insert((dead_letter_queue.queue, id), true);
    }
    if let Some(got) = answer {
        match model.given.insert((dead_letter_queue.queue, got.id), false) {
            None => {}
            Some(false) if got.redelivered => {}
            Some(was_durable) => {
                let flag = if got.redelivered { "redelivered" } else { "new" };
                let ack = if was_durable { "durable" } else { "on its way" };
                return Err(Stop::Broken(format!(
                    "queue {} gave dead letter {:?} again as {flag}; its ack was {ack}",
                    dead_letter_queue.queue, got.id
                )));
            }
        }
        dead_letter_queue.channel.ack(got.tag);
        dead_letter_queue.acked.push(got.id);
    }
    dead_letter_queue.channel.send_get(dead_letter_queue.queue, false);
    Ok(())
}
