//! A simulated client that publishes to every stream, and records which messages it sent and which the broker
//! confirmed.
//!
//! These records go into each stream's history.

use std::cell::{RefCell, RefMut};
use std::rc::Rc;

use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue};

use super::amqp_api::{Amqp, Channel, PublishTarget, Stop};
use super::amqp_connection::Outcome;
use super::lasted;
use super::shared_routing_model::SharedModel;
use crate::Violation;
use crate::ledger::MessageId;
use crate::streams::history_checker::{AGE_S, KEPT_BYTES, SIZED_BYTES, Sent, Stream, StreamHistory};

pub(super) const FILTERS: [Option<&str>; 3] = [None, Some("red"), Some("blue")];

/// A client of streams.
pub(super) struct StreamClient {
    pub amqp: Amqp,
    pub shared_model: Rc<RefCell<SharedModel>>,
}

/// A channel with confirms.
pub(super) struct Writer<'a> {
    client: &'a StreamClient,
    pub channel: Channel,
    /// See [`Sent::channel`].
    number: u64,
}

pub(super) fn text(text: &str) -> FieldValue {
    FieldValue::LongStr(text.to_owned().into())
}

pub(super) fn table(entries: impl IntoIterator<Item = (&'static str, FieldValue)>) -> FieldTable {
    FieldTable::from_entries(entries).unwrap_or_default()
}

impl StreamClient {
    pub fn history(&self) -> RefMut<'_, StreamHistory> {
        RefMut::map(self.shared_model.borrow_mut(), |shared_model| &mut shared_model.streams)
    }

    pub fn wall_us(&self) -> u64 {
        self.history().wall_us(self.amqp.now_us())
    }

    /// Repeats `play`, on one connection after the other, until the run ends.
    pub async fn live(self, play: impl AsyncFn(&Self) -> Result<(), Stop>) -> Result<(), Violation> {
        self.history().busy += 1;
        while !self.amqp.is_draining() {
            self.amqp.connected().await;
            lasted(play(&self).await)?;
        }
        self.history().busy -= 1;
        Ok(())
    }

    /// Opens channel 1, and declares these streams.
    pub async fn writer(&self, streams: &[Stream]) -> Result<Writer<'_>, Stop> {
        let channel = self.amqp.open_with_confirms(1).await?;
        for stream in streams {
            let limit = match stream {
                Stream::Kept => Some(("x-max-length-bytes", FieldValue::I64(KEPT_BYTES as i64))),
                Stream::Sized => Some(("x-max-length-bytes", FieldValue::I64(SIZED_BYTES as i64))),
                Stream::Aged => Some(("x-max-age", text(&format!("{AGE_S}s")))),
                Stream::Results => None,
            };
            channel
                .declare(stream.name(), false, table(limit.into_iter().chain([("x-queue-type", text("stream"))])))
                .await?;
        }
        let number = self.history().next_channel();
        Ok(Writer { client: self, channel, number })
    }
}

impl Writer<'_> {
    pub fn publish(&self, stream: Stream, result_of: Option<u64>) -> MessageId {
        let amqp = &self.client.amqp;
        let filter = amqp.pick(&FILTERS);
        let headers = filter.map(|value| table([("x-stream-filter-value", text(value))]));
        let to = PublishTarget { exchange: "", key: stream.name(), mandatory: true, stays: stream.keeps_all() };
        let id = self.channel.publish_with(to, BasicProperties { headers, ..BasicProperties::default() });
        let (at_us, body_bytes) = (self.client.wall_us(), amqp.last_body_bytes());
        self.client
            .history()
            .record_sent(id, Sent { stream, channel: self.number, at_us, body_bytes, filter, result_of });
        id
    }

    /// Notes the confirms that have arrived.
    pub fn record_confirms(&self) -> Result<(), Stop> {
        self.record(self.channel.outcomes_so_far())
    }

    /// Awaits all confirms.
    pub async fn await_confirms(&self) -> Result<(), Stop> {
        self.record(self.channel.outcomes().await?)
    }

    fn record(&self, outcomes: Vec<(MessageId, Outcome)>) -> Result<(), Stop> {
        if let Some(other) = outcomes.iter().find(|(_, outcome)| *outcome != Outcome::Confirmed) {
            return Err(Stop::Broken(format!("a publish to a stream: {other:?}")));
        }
        self.client.history().required.confirmed.extend(outcomes.into_iter().map(|(id, _)| id));
        Ok(())
    }
}

pub(super) async fn write(client: &StreamClient) -> Result<(), Stop> {
    let (amqp, streams) = (&client.amqp, [Stream::Kept, Stream::Sized, Stream::Aged]);
    let writer = client.writer(&streams).await?;
    while !amqp.is_draining() {
        for _ in 0..amqp.range(1, 8) {
            let stream = amqp.pick(&streams);
            if stream != Stream::Kept || client.history().kept_has_capacity() {
                writer.publish(stream, None);
            }
        }
        if amqp.chance(20) {
            writer.await_confirms().await?;
        }
        amqp.pause(amqp.range(0, 160_000)).await?;
        writer.record_confirms()?;
    }
    writer.await_confirms().await?;
    writer.channel.close().await
}
