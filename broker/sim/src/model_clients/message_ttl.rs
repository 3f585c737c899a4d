//! A simulated client that checks message TTL: it must receive every unexpired message, and no expired one.
//!
//! It uses a queue of its own. A requeued message must keep its expiry time.

use std::collections::BTreeMap;

use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, ShortStr};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::{Outcome, ReceivedMessage};
use super::lasted;
use crate::Violation;
use crate::ledger::MessageId;

/// A millisecond. Queues count in milliseconds, so their times may differ by this much from the client's.
const MS_US: u64 = 1_000;
/// The longest time to live. Some messages outlive a change of leader, and others do not.
const LONGEST_MS: u64 = 4_000;

/// When a message may be delivered.
#[derive(Clone, Copy, Debug)]
struct DeliveryWindow {
    /// Until this time, the message must be in the queue.
    stays_until_us: u64,
    /// From this time on, the message must not be delivered.
    gone_from_us: u64,
}

pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    let mut names = 0;
    while !amqp.is_draining() {
        names += 1;
        let queue = format!("expiring-{}-{names}", amqp.id());
        if !lasted(play(&amqp, &queue).await)? {
            while !lasted(delete(&amqp, &queue).await)? {}
        }
    }
    Ok(())
}

async fn play(amqp: &Amqp, queue: &str) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open_with_confirms(1).await?;
    let ttl_ms = amqp.chance(50).then(|| amqp.range(1, LONGEST_MS));
    let arguments = ttl_ms.map(|ttl_ms| ("x-message-ttl", FieldValue::I64(ttl_ms as i64)));
    channel.declare(queue, false, FieldTable::from_entries(arguments).unwrap_or_default()).await?;
    let mut waiting = BTreeMap::new();
    for _ in 0..amqp.range(5, 30) {
        if amqp.is_draining() {
            break;
        }
        publish(amqp, &channel, queue, ttl_ms, &mut waiting).await?;
        amqp.pause(amqp.range(0, 1_500) * MS_US).await?;
        take(amqp, &channel, queue, &mut waiting).await?;
    }
    channel.delete(queue).await?;
    channel.close().await
}

async fn delete(amqp: &Amqp, queue: &str) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open(1).await?;
    channel.delete(queue).await?;
    channel.close().await
}

async fn publish(
    amqp: &Amqp,
    channel: &Channel,
    queue: &str,
    ttl_ms: Option<u64>,
    waiting: &mut BTreeMap<MessageId, DeliveryWindow>,
) -> Result<(), Stop> {
    let sent_us = amqp.now_us();
    let mut lives = BTreeMap::new();
    for _ in 0..amqp.range(0, 8) {
        let own_ms = amqp.chance(50).then(|| amqp.range(0, LONGEST_MS));
        let expiration = own_ms.map(|own_ms| ShortStr::truncated(&own_ms.to_string()));
        let to = PublishTarget { exchange: "", key: queue, mandatory: true, stays: false };
        let id = channel.publish_with(to, BasicProperties { expiration, ..BasicProperties::default() });
        lives.insert(id, own_ms.into_iter().chain(ttl_ms).min());
    }
    for (id, outcome) in channel.outcomes().await? {
        if outcome != Outcome::Confirmed {
            return Err(Stop::Broken(format!("{id:?} to queue {queue}: {outcome:?}")));
        }
    }
    // The message reached the queue at some moment between the publish and the confirm.
    let confirmed_us = amqp.now_us();
    waiting.extend(lives.into_iter().map(|(id, ttl_ms)| {
        let after = |from_us: u64| ttl_ms.map_or(u64::MAX, |ttl_ms| from_us + ttl_ms * MS_US);
        let gone_from_us = after(confirmed_us).saturating_add(MS_US);
        (id, DeliveryWindow { stays_until_us: after(sent_us).saturating_sub(MS_US), gone_from_us })
    }));
    Ok(())
}

/// Takes the waiting messages, and returns some of them to the queue.
async fn take(
    amqp: &Amqp,
    channel: &Channel,
    queue: &str,
    waiting: &mut BTreeMap<MessageId, DeliveryWindow>,
) -> Result<(), Stop> {
    let mut held: Vec<(ReceivedMessage, DeliveryWindow)> = Vec::new();
    loop {
        let asked_us = amqp.now_us();
        let Some(got) = channel.get(queue, false).await? else { break };
        match waiting.remove(&got.id) {
            Some(life) if asked_us <= life.gone_from_us => held.push((got, life)),
            life => {
                return Err(Stop::Broken(format!("queue {queue} gave {got:?} to a get of {asked_us} us: {life:?}")));
            }
        }
    }
    let now_us = amqp.now_us();
    if let Some((id, life)) = waiting.iter().find(|(_, life)| now_us < life.stays_until_us) {
        return Err(Stop::Broken(format!("queue {queue} is empty at {now_us} us, and has to give {id:?}: {life:?}")));
    }
    waiting.clear();
    for (got, life) in held {
        if amqp.chance(50) {
            channel.ack(got.tag);
        } else {
            channel.requeue(got.tag);
            waiting.insert(got.id, life);
        }
    }
    Ok(())
}
