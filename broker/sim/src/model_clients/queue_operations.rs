//! A simulated client that runs basic AMQP operations on a queue, and compares the results with a reference model.
//!
//! The client has the queue to itself. It publishes, gets, settles, purges, causes channel errors and reopens the
//! channel.

use holdfast_amqp_codec::{BasicProperties, FieldTable, Method, ShortStr};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop, declare};
use super::amqp_connection::Outcome;
use super::queue_model::{Limit, QueueModel};
use super::{consumer_prefetch, lasted};
use crate::Violation;

/// The channel for publishing and getting.
pub(super) const MAIN: u16 = 1;
/// The channel for requests that the broker must refuse.
const REFUSED_ON: u16 = 3;
/// A name that nothing has.
const ABSENT: &str = "absent";
const NOT_FOUND: u16 = 404;
const PRECONDITION_FAILED: u16 = 406;

/// Uses one queue after the other. A new queue has the name of the previous one, unless messages to the previous one
/// may still be under way.
pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    let mut names = 0;
    while !amqp.is_draining() {
        let mut model = QueueModel::new(format!("own-{}-{names}", amqp.id()), amqp.id());
        model.is_exclusive = amqp.chance(20);
        model.max_priority = if amqp.chance(30) { amqp.range(1, 8) as u8 } else { 0 };
        model.limit = amqp.chance(30).then(|| Limit { messages: amqp.range(1, 12) as u32, refuses: amqp.chance(50) });
        let mut is_whole = lasted(play(&amqp, &mut model).await)?;
        if !is_whole {
            model.connection_lost();
        }
        while (is_whole || !model.is_exclusive) && !lasted(model.drain(&amqp).await)? {
            is_whole = false;
        }
        names += u32::from(!is_whole);
    }
    Ok(())
}

async fn play(amqp: &Amqp, model: &mut QueueModel) -> Result<(), Stop> {
    amqp.connected().await;
    let mut channel = amqp.open_with_confirms(MAIN).await?;
    let declared = channel.call(&model.declaration()).await?;
    if !matches!(declared, Method::QueueDeclareOk { message_count: 0, consumer_count: 0, .. }) {
        return Err(Stop::Broken(format!("queue {} is new: {declared:?}", model.queue)));
    }
    for _ in 0..amqp.range(5, 40) {
        if amqp.is_draining() {
            break;
        }
        match amqp.range(0, 100) {
            0..5 => publish_and_declare(amqp, &channel, model).await?,
            5..22 => publish(amqp, &channel, model, amqp.range(1, 6), true).await?,
            22..44 => get(amqp, &channel, model).await?,
            44..56 => settle(amqp, &channel, MAIN, model),
            56..64 => count(&channel, model, 0).await?,
            64..68 => purge(&channel, model).await?,
            68..72 => recover(&channel, model).await?,
            72..76 => be_refused(amqp, model).await?,
            76..84 => channel = fail(amqp, &channel, model).await?,
            84..87 => channel = reopen(amqp, &channel, model).await?,
            // A queue with a length limit gets no consumer here. Messages that a consumer takes as soon as they arrive
            // do not count towards the limit, and how many they are depends on timing.
            _ if model.limit.is_some() => publish(amqp, &channel, model, amqp.range(1, 20), true).await?,
            _ => consumer_prefetch::play(amqp, &channel, model).await?,
        }
        if amqp.chance(20) {
            amqp.pause(amqp.range(0, 60_000)).await?;
        }
    }
    close(amqp, &channel, model).await
}

/// Publishes messages to the queue, and some unroutable ones in between.
fn send(amqp: &Amqp, channel: &Channel, model: &mut QueueModel, count: u64, stays: bool) -> Vec<u64> {
    let mut to_come_back = Vec::new();
    for _ in 0..count {
        let stays = stays && !model.is_exclusive;
        let to = PublishTarget { exchange: "", key: &model.queue, mandatory: amqp.chance(50), stays };
        // A priority above the highest one of the queue counts as the highest one.
        let priority = if model.max_priority > 0 { amqp.range(0, 10) as u8 } else { 0 };
        let properties = BasicProperties { priority: (priority > 0).then_some(priority), ..BasicProperties::default() };
        model.sent_with(channel.publish_with(to, properties), priority);
        if amqp.chance(10) {
            let mandatory = amqp.chance(70);
            let id = channel.publish(PublishTarget { exchange: "", key: ABSENT, mandatory, stays: false });
            to_come_back.extend(mandatory.then_some(id.number));
        }
    }
    to_come_back
}

/// Publishes messages and awaits all confirms.
pub(super) async fn publish(
    amqp: &Amqp,
    channel: &Channel,
    model: &mut QueueModel,
    count: u64,
    stays: bool,
) -> Result<(), Stop> {
    let to_come_back = send(amqp, channel, model, count, stays);
    let outcomes = channel.outcomes().await?;
    let refused = model.all_stored();
    for (id, outcome) in outcomes {
        let expected = match id.number {
            number if to_come_back.contains(&number) => Outcome::Returned,
            number if refused.contains(&number) => Outcome::Refused,
            _ => Outcome::Confirmed,
        };
        if outcome != expected {
            return Err(Stop::Broken(format!("{id:?} to queue {}: {outcome:?}, not {expected:?}", model.queue)));
        }
    }
    Ok(())
}

/// Declares the queue again while publishes are on their way. It must count them.
async fn publish_and_declare(amqp: &Amqp, channel: &Channel, model: &mut QueueModel) -> Result<(), Stop> {
    send(amqp, channel, model, amqp.range(1, 4), true);
    let declared = channel.call(&model.declaration()).await?;
    model.synced(MAIN);
    channel.outcomes().await?;
    model.all_stored();
    match declared {
        Method::QueueDeclareOk { message_count, .. } => model.counts("a repeated declare", message_count),
        other => Err(Stop::Broken(format!("{} answers a declare", other.name()))),
    }
}

async fn get(amqp: &Amqp, channel: &Channel, model: &mut QueueModel) -> Result<(), Stop> {
    let no_ack = amqp.chance(25);
    model.is_poured_out = no_ack;
    let got = channel.get(&model.queue, no_ack).await?;
    model.is_poured_out = false;
    model.synced(MAIN);
    let Some(got) = got else { return model.is_empty() };
    model.on_delivery(&got, MAIN, no_ack, true)?;
    model.counts("get-ok", got.left)
}

/// Acknowledges, rejects or returns some of the messages that the client holds on a channel.
pub(super) fn settle(amqp: &Amqp, channel: &Channel, number: u16, model: &mut QueueModel) {
    let held = model.held_on(number);
    if held.is_empty() {
        return;
    }
    let at = amqp.range(0, held.len() as u64) as usize;
    let (delivery_tag, multiple) = (held[at], amqp.chance(40));
    let tags = if multiple { &held[..=at] } else { &held[at..=at] };
    match amqp.range(0, 100) {
        0..40 => {
            channel.send(&Method::BasicAck { delivery_tag, multiple });
            model.settled(number, tags);
        }
        40..55 => {
            channel.send(&Method::BasicNack { delivery_tag, multiple, requeue: false });
            model.settled(number, tags);
        }
        _ => {
            channel.send(&Method::BasicNack { delivery_tag, multiple, requeue: true });
            model.requeued(number, tags);
        }
    }
}

/// Asks how many messages wait, and how many consumers there are.
pub(super) async fn count(channel: &Channel, model: &mut QueueModel, consumers: u32) -> Result<(), Stop> {
    let counts = channel.declare(&model.queue, true, FieldTable::default()).await?;
    model.synced(MAIN);
    if counts.1 != consumers {
        return Err(Stop::Broken(format!("queue {} counts {} consumers, not {consumers}", model.queue, counts.1)));
    }
    model.counts("a declare", counts.0)
}

/// Purges the queue. Messages that the client holds stay with the client.
pub(super) async fn purge(channel: &Channel, model: &mut QueueModel) -> Result<(), Stop> {
    let waiting = model.ready();
    model.purging(MAIN);
    let reply = channel.call(&Method::QueuePurge { queue: ShortStr::truncated(&model.queue), no_wait: false }).await?;
    model.synced(MAIN);
    match reply {
        Method::QueuePurgeOk { message_count } if message_count == waiting => Ok(()),
        other => Err(Stop::Broken(format!("queue {}: {other:?} answers a purge of {waiting}", model.queue))),
    }
}

async fn recover(channel: &Channel, model: &mut QueueModel) -> Result<(), Stop> {
    channel.call(&Method::BasicRecover { requeue: true }).await?;
    model.synced(MAIN);
    model.channel_ended(MAIN);
    Ok(())
}

/// Requests something that the broker must refuse now. The channel ends, and nothing else changes.
async fn be_refused(amqp: &Amqp, model: &QueueModel) -> Result<(), Stop> {
    let channel = amqp.open(REFUSED_ON).await?;
    let queue = ShortStr::truncated(&model.queue);
    let mut declare = model.declaration();
    if let Method::QueueDeclare { auto_delete, .. } = &mut declare {
        *auto_delete = true;
    }
    channel.send(&match model.ready() {
        0 => declare,
        _ => Method::QueueDelete { queue, if_unused: false, if_empty: true, no_wait: false },
    });
    channel.fails_with(PRECONDITION_FAILED).await
}

/// Causes an error that ends the channel while publishes are on their way, and continues immediately with a new channel
/// of the same number. Messages that were published before the error are stored, later ones are not, and the messages
/// that the channel held return to the queue.
async fn fail(amqp: &Amqp, channel: &Channel, model: &mut QueueModel) -> Result<Channel, Stop> {
    send(amqp, channel, model, amqp.range(0, 8), true);
    let code = match amqp.range(0, 3) {
        0 => {
            channel.send(&declare(ABSENT, true, FieldTable::default()));
            NOT_FOUND
        }
        1 => {
            channel.send(&Method::BasicAck { delivery_tag: u64::from(u32::MAX), multiple: false });
            PRECONDITION_FAILED
        }
        _ => {
            channel.publish(PublishTarget { exchange: ABSENT, key: "", mandatory: false, stays: false });
            NOT_FOUND
        }
    };
    for _ in 0..amqp.range(0, 3) {
        channel.publish(PublishTarget { exchange: "", key: &model.queue, mandatory: false, stays: false });
    }
    channel.fails_with(code).await?;
    model.all_accepted();
    model.channel_ended(MAIN);
    let channel = amqp.open_with_confirms(MAIN).await?;
    publish(amqp, &channel, model, amqp.range(1, 8), true).await?;
    Ok(channel)
}

async fn reopen(amqp: &Amqp, channel: &Channel, model: &mut QueueModel) -> Result<Channel, Stop> {
    close(amqp, channel, model).await?;
    amqp.open_with_confirms(MAIN).await
}

/// Closes the channel while publishes are on their way. They are stored by the time that the answer arrives.
async fn close(amqp: &Amqp, channel: &Channel, model: &mut QueueModel) -> Result<(), Stop> {
    send(amqp, channel, model, amqp.range(0, 8), true);
    channel.close().await?;
    model.all_stored();
    model.synced(MAIN);
    model.channel_ended(MAIN);
    Ok(())
}
