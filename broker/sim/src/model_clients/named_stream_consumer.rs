//! A simulated stream consumer that has a name, under which the broker stores its offset.
//!
//! Other consumers use the same name, and so share that offset.
//!
//! It acknowledges in any order, and leaves with unacknowledged messages.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_amqp_codec::{FieldValue, Method, ShortStr};

use super::amqp_api::{Channel, Stop};
use super::stream_reader::{LOOKS_FOR_US, offset_of};
use super::stream_writer::{StreamClient, table, text};
use crate::ledger::MessageId;
use crate::run_plan::SECOND_US;
use crate::streams::history_checker::{Cursor, Stream};

pub(super) async fn work_a_while(client: &StreamClient) -> Result<(), Stop> {
    let channel = client.writer(&[Stream::Kept]).await?.channel;
    if client.history().is_partition {
        make_partition(&channel).await?;
    }
    channel.close().await?;
    work(client, None).await
}

/// Makes the stream partition 1 of a super stream. The active consumer then often gives way to one that joins.
async fn make_partition(channel: &Channel) -> Result<(), Stop> {
    let exchange = ShortStr::from_static("super");
    let declare = Method::ExchangeDeclare {
        exchange: exchange.clone(),
        kind: ShortStr::from_static("direct"),
        passive: false,
        durable: true,
        auto_delete: false,
        internal: false,
        no_wait: false,
        arguments: table([("x-super-stream", FieldValue::Bool(true))]),
    };
    channel.call(&declare).await?;
    let (queue, routing_key) = (ShortStr::truncated(Stream::Kept.name()), ShortStr::from_static("1"));
    let arguments = table([("x-stream-partition-order", FieldValue::I32(1))]);
    channel.call(&Method::QueueBind { queue, exchange, routing_key, no_wait: false, arguments }).await.map(drop)
}

/// Consumes on channel 2: until it gets the message `last`, or else for a while.
pub(super) async fn work(client: &StreamClient, last: Option<MessageId>) -> Result<(), Stop> {
    let amqp = &client.amqp;
    let (channel, prefetch) = (amqp.open(2).await?, amqp.pick(&[2, 10, 50]));
    channel.sync(prefetch, false).await?;
    let (mut number, stored, is_partition) = {
        let mut book = client.history();
        (book.next_channel(), book.required.stored, book.is_partition)
    };
    // Where it begins is checked by `StreamHistory::record_epoch_delivery`.
    let mut cursor = Cursor { stream: Stream::Kept, filter: None, next: stored, since_us: u64::MAX };
    let consume = Method::BasicConsume {
        queue: ShortStr::truncated(Stream::Kept.name()),
        consumer_tag: ShortStr::from_static("billing"),
        no_local: false,
        no_ack: false,
        exclusive: false,
        no_wait: false,
        arguments: table([
            ("x-stream-automatic-offset-tracking", FieldValue::Bool(true)),
            ("x-stream-offset", text("first")),
        ]),
    };
    channel.call(&consume).await?;
    // The delivery tags of unsettled offsets, and the offsets that must come again.
    let (mut held, mut returned) = (BTreeMap::new(), BTreeSet::new());
    // A synchronous reply proves that the lowest unsettled offset is stored.
    let note_stored = |held: &BTreeMap<u64, u64>, returned: &BTreeSet<u64>, next: u64| {
        let lowest = held.keys().chain(returned).copied().fold(next, u64::min);
        let owed = &mut client.history().required;
        owed.stored = owed.stored.max(lowest);
    };
    let until_us = amqp.now_us() + amqp.range(0, 3 * SECOND_US);
    while last.is_some() || (amqp.now_us() < until_us && !amqp.is_draining()) {
        let got = if last.is_some() { Some(channel.next().await?) } else { channel.next_within(LOOKS_FOR_US).await? };
        if let Some(got) = got {
            let offset = offset_of(&got)?;
            let mut book = client.history();
            let noted = match returned.remove(&offset) {
                true => book.record_offset(Stream::Kept, offset, got.id),
                false => book.delivered(&mut cursor, offset, got.id, got.arrived_us),
            };
            noted.and_then(|()| book.record_epoch_delivery(number, offset, got.arrived_us))?;
            held.insert(offset, got.tag);
            if Some(got.id) == last {
                break;
            }
        }
        while !held.is_empty() && (held.len() >= usize::from(prefetch) || amqp.chance(45)) {
            let offset = amqp.pick(&held.keys().copied().collect::<Vec<u64>>());
            let tag = held.remove(&offset).unwrap_or_default();
            if !is_partition && amqp.chance(5) {
                returned.insert(offset);
                channel.requeue(tag);
            } else {
                client.history().record_acked(offset);
                channel.ack(tag);
            }
        }
        if is_partition && held.is_empty() {
            // Its turn may end now. Its next message then begins another one.
            (number, cursor.since_us) = (client.history().next_channel(), u64::MAX);
        }
        if amqp.chance(3) {
            channel.sync(prefetch, false).await?;
            note_stored(&held, &returned, cursor.next);
        }
    }
    channel.close().await?;
    note_stored(&held, &returned, cursor.next);
    Ok(())
}
