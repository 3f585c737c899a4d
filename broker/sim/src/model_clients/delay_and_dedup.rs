//! A simulated client that checks delayed delivery and deduplication: each message must arrive once, and never early.
//!
//! It has three kinds of queues of its own: some get their messages from an exchange that delays them, some delay
//! messages that the client returns, and some drop duplicates.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, Method, ShortStr};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::Outcome;
use super::lasted;
use crate::Violation;
use crate::ledger::MessageId;

/// A millisecond. Queues count in milliseconds, so their times may differ by this much from the client's.
const MS_US: u64 = 1_000;
const LONGEST_MS: u64 = 3_000;
/// The interval at which queues are asked for messages that they must still deliver.
const LOOKS_EVERY_US: u64 = 40_000;
/// Number of different messages that are published to a queue that drops duplicates.
const VALUES: u64 = 5;

pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    let mut names = 0;
    while !amqp.is_draining() {
        names += 1;
        let queue = format!("waiting-{}-{names}", amqp.id());
        let outcome = match amqp.range(0, 3) {
            0 => delay(&amqp, &queue).await,
            1 => retry(&amqp, &queue).await,
            _ => repeat(&amqp, &queue).await,
        };
        if !lasted(outcome)? {
            while !lasted(delete(&amqp, &queue).await)? {}
        }
    }
    Ok(())
}

async fn delete(amqp: &Amqp, queue: &str) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open(1).await?;
    end(&channel, queue).await
}

/// Deletes the queue, and the exchange of the same name.
async fn end(channel: &Channel, queue: &str) -> Result<(), Stop> {
    channel
        .call(&Method::ExchangeDelete { exchange: ShortStr::truncated(queue), if_unused: false, no_wait: false })
        .await?;
    channel.delete(queue).await?;
    channel.close().await
}

fn table(entries: &[(&str, FieldValue)]) -> FieldTable {
    FieldTable::from_entries(entries.iter().cloned()).unwrap_or_default()
}

fn with_header(name: &str, value: FieldValue) -> BasicProperties {
    BasicProperties { headers: Some(table(&[(name, value)])), ..BasicProperties::default() }
}

async fn all_confirmed(channel: &Channel, queue: &str) -> Result<(), Stop> {
    match channel.outcomes().await?.into_iter().find(|(_, outcome)| *outcome != Outcome::Confirmed) {
        None => Ok(()),
        Some((id, outcome)) => Err(Stop::Broken(format!("{id:?} to queue {queue}: {outcome:?}"))),
    }
}

/// Takes each of these messages once, and checks that none is delivered before its time.
async fn take_in_time(
    amqp: &Amqp,
    channel: &Channel,
    queue: &str,
    mut expected: BTreeMap<MessageId, u64>,
) -> Result<(), Stop> {
    while let Some((id, _)) = expected.first_key_value() {
        amqp.set_waiting_for(format!("message {id:?} of queue {queue}"));
        while let Some(got) = channel.get(queue, false).await? {
            let now_us = amqp.now_us();
            match expected.remove(&got.id) {
                Some(from_us) if now_us + MS_US >= from_us => channel.ack(got.tag),
                from_us => {
                    let what = format!("queue {queue} gave {got:?} at {now_us} us: it was to come from {from_us:?} on");
                    return Err(Stop::Broken(what));
                }
            }
        }
        amqp.pause(LOOKS_EVERY_US).await?;
    }
    Ok(())
}

/// Publishes to an exchange with delays.
async fn delay(amqp: &Amqp, queue: &str) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open_either_way(1).await?;
    let exchange = Method::ExchangeDeclare {
        exchange: ShortStr::truncated(queue),
        kind: ShortStr::from_static("x-delayed-message"),
        passive: false,
        durable: true,
        auto_delete: false,
        internal: false,
        no_wait: false,
        arguments: table(&[("x-delayed-type", FieldValue::text("fanout"))]),
    };
    channel.call(&exchange).await?;
    channel.declare(queue, false, FieldTable::default()).await?;
    let bind = Method::QueueBind {
        queue: ShortStr::truncated(queue),
        exchange: ShortStr::truncated(queue),
        routing_key: ShortStr::default(),
        no_wait: false,
        arguments: FieldTable::default(),
    };
    channel.call(&bind).await?;
    for _ in 0..amqp.range(1, 5) {
        let mut expected = BTreeMap::new();
        for _ in 0..amqp.range(1, 8) {
            let delay_ms = amqp.range(0, LONGEST_MS);
            let to = PublishTarget { exchange: queue, key: "", mandatory: true, stays: false };
            let id = channel.publish_with(to, with_header("x-delay", FieldValue::I64(delay_ms as i64)));
            expected.insert(id, amqp.now_us() + delay_ms * MS_US);
        }
        all_confirmed(&channel, queue).await?;
        take_in_time(amqp, &channel, queue, expected).await?;
    }
    end(&channel, queue).await
}

/// Returns messages to a queue that delays them.
async fn retry(amqp: &Amqp, queue: &str) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open_either_way(1).await?;
    let (min_ms, max_ms) = (amqp.range(50, 500), amqp.range(500, 1_500));
    let arguments = table(&[
        ("x-delayed-retry-type", FieldValue::text("all")),
        ("x-delayed-retry-min", FieldValue::I64(min_ms as i64)),
        ("x-delayed-retry-max", FieldValue::I64(max_ms as i64)),
    ]);
    channel.declare(queue, false, arguments).await?;
    for _ in 0..amqp.range(1, 8) {
        channel.publish(PublishTarget { exchange: "", key: queue, mandatory: true, stays: false });
    }
    all_confirmed(&channel, queue).await?;
    let mut returned: BTreeMap<MessageId, (u64, u64)> = BTreeMap::new();
    for _ in 0..amqp.range(3, 12) {
        while let Some(got) = channel.get(queue, false).await? {
            let now_us = amqp.now_us();
            let (returns, from_us) = returned.get(&got.id).copied().unwrap_or_default();
            if now_us + MS_US < from_us {
                let what = format!("queue {queue} gave {got:?} at {now_us} us: it was to rest until {from_us} us");
                return Err(Stop::Broken(what));
            }
            let pause_ms = (min_ms * (returns + 1)).min(max_ms);
            returned.insert(got.id, (returns + 1, now_us + pause_ms * MS_US));
            channel.requeue(got.tag);
        }
        amqp.pause(amqp.range(1, 400) * MS_US).await?;
    }
    let expected = returned.into_iter().map(|(id, (_, from_us))| (id, from_us)).collect();
    take_in_time(amqp, &channel, queue, expected).await?;
    end(&channel, queue).await
}

/// Publishes the same messages again and again to a queue that drops duplicates while it holds the original.
async fn repeat(amqp: &Amqp, queue: &str) -> Result<(), Stop> {
    amqp.connected().await;
    let channel = amqp.open_either_way(1).await?;
    channel.declare(queue, false, table(&[("x-message-deduplication", FieldValue::Bool(true))])).await?;
    let (mut waiting, mut known) = (VecDeque::new(), BTreeSet::new());
    for _ in 0..amqp.range(3, 20) {
        for _ in 0..amqp.range(1, 8) {
            let value = amqp.range(0, VALUES);
            let to = PublishTarget { exchange: "", key: queue, mandatory: true, stays: false };
            let id = channel.publish_with(to, with_header("x-deduplication-header", FieldValue::I64(value as i64)));
            if known.insert(value) {
                waiting.push_back((id, value));
            }
        }
        all_confirmed(&channel, queue).await?;
        for _ in 0..amqp.range(0, 5) {
            let (got, next) = (channel.get(queue, false).await?, waiting.pop_front());
            if got.as_ref().map(|got| got.id) != next.map(|(id, _)| id) {
                return Err(Stop::Broken(format!("queue {queue} gave {got:?} in place of {next:?}, of {waiting:?}")));
            }
            if let (Some(got), Some((_, value))) = (got, next) {
                channel.ack(got.tag);
                known.remove(&value);
            }
        }
        channel.sync(0, false).await?;
    }
    end(&channel, queue).await
}
