//! Simulated clients that read streams.
//!
//! One starts at any position and is sometimes slow, one publishes a result for each message, and one reads everything
//! at the end of the simulation.

use holdfast_amqp_codec::{FieldValue, Method};

use super::amqp_api::{Channel, Stop};
use super::amqp_connection::ReceivedMessage;
use super::lasted;
use super::named_stream_consumer;
use super::stream_writer::{FILTERS, StreamClient, table, text};
use crate::Violation;
use crate::run_plan::SECOND_US;
use crate::streams::history_checker::{AGE_S, Cursor, Stream};

/// How long a reader waits for a message that need not come.
pub(super) const LOOKS_FOR_US: u64 = 100_000;

/// The forms of `x-stream-offset`.
#[derive(Clone, Copy, Debug)]
enum Start {
    First,
    Last,
    Next,
    Offset(u64),
    /// In seconds since 1970.
    Time(u64),
}

struct Reader<'a> {
    client: &'a StreamClient,
    channel: Channel,
    cursor: Cursor,
}

pub(super) fn offset_of(got: &ReceivedMessage) -> Result<u64, Stop> {
    got.offset.ok_or_else(|| Stop::Broken(format!("{got:?} of a stream has no offset")))
}

impl<'a> Reader<'a> {
    /// Begins on channel 2.
    async fn begin(
        client: &'a StreamClient,
        stream: Stream,
        filter: Option<&'static str>,
        start: Start,
        prefetch: u16,
    ) -> Result<Self, Stop> {
        let channel = client.amqp.open(2).await?;
        channel.sync(prefetch, false).await?;
        let end = client.history().required.end(stream);
        let value = match start {
            Start::First => text("first"),
            Start::Last => text("last"),
            Start::Next => text("next"),
            Start::Offset(offset) => FieldValue::I64(offset as i64),
            Start::Time(seconds) => FieldValue::Timestamp(seconds),
        };
        client.amqp.trace(format!("reads {stream:?} from {start:?}, with the filter {filter:?}"));
        let filters = filter.map(|value| ("x-stream-filter", text(value)));
        channel
            .consume_with(stream.name(), false, table(filters.into_iter().chain([("x-stream-offset", value)])))
            .await?;
        let (next, since_us) = match start {
            Start::First => (0, 0),
            Start::Last => (0, client.wall_us()),
            Start::Next => (end, client.wall_us()),
            Start::Offset(offset) => (offset, 0),
            Start::Time(seconds) => (0, (seconds + 1) * SECOND_US),
        };
        Ok(Self { client, channel, cursor: Cursor { stream, filter, next, since_us } })
    }

    /// The next message. Unless one `must_come`, or the book knows of one, it waits only a moment.
    async fn next(&mut self, must_come: bool) -> Result<Option<ReceivedMessage>, Stop> {
        let must_come = must_come || self.client.history().has_more_for(&self.cursor);
        let got =
            if must_come { Some(self.channel.next().await?) } else { self.channel.next_within(LOOKS_FOR_US).await? };
        if let Some(got) = &got {
            let noted = self.client.history().delivered(&mut self.cursor, offset_of(got)?, got.id, got.arrived_us);
            noted?;
        }
        Ok(got)
    }
}

/// Reads one stream for a while.
pub(super) async fn read(client: &StreamClient) -> Result<(), Stop> {
    let amqp = &client.amqp;
    let stream = amqp.pick(&[Stream::Kept, Stream::Sized, Stream::Aged]);
    client.writer(&[stream]).await?.channel.close().await?;
    let (end, has_true_clocks) = {
        let book = client.history();
        (book.observed_end(stream), book.has_true_clocks)
    };
    let start = match amqp.range(0, 100) {
        0..20 => Start::First,
        20..30 => Start::Last,
        30..40 if has_true_clocks => Start::Time(client.wall_us() / SECOND_US - amqp.range(0, 6)),
        30..60 => Start::Next,
        _ => Start::Offset(client.history().observed_below(stream, end, amqp.pick(&[0, 0, 1, 5, 60]))),
    };
    let filter = if amqp.chance(25) { amqp.pick(&FILTERS) } else { None };
    let prefetch = amqp.pick(&[1, 3, 20, 200]);
    let mut reader = Reader::begin(client, stream, filter, start, prefetch).await?;
    let (until_us, mut held) = (amqp.now_us() + amqp.range(0, 2 * SECOND_US), 0);
    while amqp.now_us() < until_us && !amqp.is_draining() {
        let Some(got) = reader.next(false).await? else { continue };
        held += 1;
        if held == prefetch && amqp.chance(10) {
            amqp.pause(amqp.range(0, SECOND_US)).await?;
            if let Some(more) = reader.channel.next_so_far() {
                return Err(Stop::Broken(format!("{more:?} of {stream:?} came beyond the prefetch {prefetch}")));
            }
        }
        if held == prefetch || amqp.chance(10) {
            // For a reader without a name, these differ in nothing.
            let (delivery_tag, multiple) = (got.tag, true);
            reader.channel.send(&match amqp.chance(80) {
                true => Method::BasicAck { delivery_tag, multiple },
                false => Method::BasicNack { delivery_tag, multiple, requeue: amqp.chance(50) },
            });
            held = 0;
        }
    }
    reader.channel.close().await
}

/// Follows the end of [`Stream::Kept`], and publishes a result for each message at once.
pub(super) async fn relay(client: &StreamClient) -> Result<(), Stop> {
    let writer = client.writer(&[Stream::Kept, Stream::Results]).await?;
    let mut reader = Reader::begin(client, Stream::Kept, None, Start::Next, 50).await?;
    while !client.amqp.is_draining() {
        if let Some(got) = reader.next(false).await? {
            writer.publish(Stream::Results, got.offset);
            reader.channel.ack(got.tag);
        }
        writer.record_confirms()?;
    }
    reader.channel.close().await?;
    writer.await_confirms().await?;
    writer.channel.close().await
}

/// Waits until all other clients have ended, and then reads each stream from its first message to a last one of its own.
pub(super) async fn audit(client: StreamClient) -> Result<(), Violation> {
    loop {
        client.amqp.connected().await;
        if lasted(audit_once(&client).await)? {
            return Ok(());
        }
    }
}

async fn audit_once(client: &StreamClient) -> Result<(), Stop> {
    let amqp = &client.amqp;
    while !amqp.is_draining() || client.history().busy > 0 {
        amqp.pause(LOOKS_FOR_US).await?;
    }
    let writer = client.writer(&Stream::ALL).await?;
    // The stream with an age comes last.
    for stream in [Stream::Kept, Stream::Sized, Stream::Results, Stream::Aged] {
        let last = writer.publish(stream, None);
        writer.await_confirms().await?;
        let mut reader = Reader::begin(client, stream, None, Start::First, 200).await?;
        while let Some(got) = reader.next(true).await?.filter(|got| got.id != last) {
            reader.channel.ack(got.tag);
        }
        reader.channel.close().await?;
        if stream == Stream::Kept {
            named_stream_consumer::work(client, Some(last)).await?;
        }
    }
    if client.history().has_true_clocks {
        // A reader that acknowledges nothing must not keep retention from emptying the stream.
        let reader = Reader::begin(client, Stream::Aged, None, Start::First, 1).await?;
        amqp.pause((AGE_S + 1) * SECOND_US).await?;
        if let (left @ 1.., _) = writer.channel.declare(Stream::Aged.name(), true, table([])).await? {
            return Err(Stop::Broken(format!("{left} messages are still there a second after their age")));
        }
        reader.channel.close().await?;
    }
    writer.channel.close().await
}
