//! Turns the selected messages of a history into those of a new queue or stream.

use std::collections::BTreeSet;

use holdfast_amqp_codec::{FieldValue, Properties};
use holdfast_kafka::records::amqp_conversion::move_to_topic;
use holdfast_kafka::records::{Builder, Compression, RecordHeader};
use holdfast_machines::codec::Message;
use holdfast_machines::meta::StreamLayout;
use holdfast_machines::queue::{Fate, StreamMessage};

use super::past_message::{Content, PastMessage};
use super::spool::Scratch;
use super::{FateCounts, History, HistoryError, Progress};

/// Its value is the name of the original queue, stream or topic.
pub const REPLAYED_HEADER: &str = "x-replayed-from";

/// Larger properties get no header, since they must fit into one frame of 128 KiB.
const MAX_MARKED_BYTES: usize = 127 << 10;

/// What a replay must create.
pub enum ReplayTarget {
    Queue,
    Streams(StreamLayout),
    /// The name was that of a queue, and of a stream or topic.
    Ambiguous,
}

/// A message, or a Kafka batch.
pub struct ReplayMessage<'a> {
    /// The new queue or partition.
    pub target: &'a str,
    pub message: Message,
    /// One for each record.
    pub fates: &'a [Fate],
    /// In bytes of scratch space.
    pub progress: Progress,
}

fn marked(message: &Message, original: &str) -> Message {
    let with_header = || {
        let mut view = Properties::parse(message.properties.clone()).ok()?.view().ok()?;
        let headers = view.headers.unwrap_or_default().with(REPLAYED_HEADER, FieldValue::text(original));
        view.headers = Some(headers.ok()?);
        Some(view.encode().into_bytes()).filter(|properties| properties.len() <= MAX_MARKED_BYTES)
    };
    Message { properties: with_header().unwrap_or_else(|| message.properties.clone()), ..message.clone() }
}

/// The selected records of one row.
#[derive(Default)]
struct Rebuilt {
    message: Option<Message>,
    batch: Option<(Builder, Compression)>,
    fates: Vec<Fate>,
}

impl Rebuilt {
    fn add(&mut self, past: &PastMessage<'_>, original: &str) {
        self.fates.push(past.fate());
        match past.content {
            Content::Message(message) => self.message = Some(marked(message, original)),
            Content::Record(record, of) => {
                let mark = RecordHeader { name: REPLAYED_HEADER.as_bytes(), value: Some(original.as_bytes()) };
                let headers = Vec::from_iter(record.headers().filter(|it| it.name != mark.name).chain([mark]));
                let new = || (Builder::default(), Compression::of(&of.header).unwrap_or(Compression::None));
                self.batch.get_or_insert_with(new).0.push(record.timestamp, record.key, record.value, &headers);
            }
        }
    }

    fn take(&mut self) -> Option<Message> {
        let batch = self.batch.take().map(|(batch, compression)| Message::of_batch(batch.finish(compression)));
        batch.or(self.message.take())
    }
}

impl<S: Scratch> History<S> {
    pub fn replay_target(&self) -> ReplayTarget {
        let with_rows = self.followers.iter().filter(|it| it.written().bytes() > 0);
        let mut kinds = BTreeSet::from_iter(with_rows.map(|it| it.lifetime.is_stream));
        kinds.extend(self.followers.last().filter(|_| kinds.is_empty()).map(|it| it.lifetime.is_stream));
        match (kinds.contains(&false), kinds.contains(&true), self.layout.clone()) {
            (true, true, _) => ReplayTarget::Ambiguous,
            (false, true, Some(mut layout)) => {
                let original = self.matcher.query.name.as_deref().unwrap_or_default();
                layout.streams.iter_mut().for_each(|stream| stream.prepare_for_replay(original));
                ReplayTarget::Streams(layout)
            }
            _ => ReplayTarget::Queue,
        }
    }

    /// As [`History::visit`], with the messages as their targets get them. The same query of the same pages always gives
    /// the same sequence.
    ///
    /// # Errors
    /// The scratch space cannot be read, or `send` fails.
    pub fn replay<E: From<HistoryError>>(
        &mut self,
        mut send: impl FnMut(ReplayMessage<'_>) -> Result<(), E>,
    ) -> Result<FateCounts, E> {
        let (mut left_out, mut rebuilt) = (self.left_out_early(), Rebuilt::default());
        let (query, mut progress) = (&self.matcher.query, Progress { done: 0, total: self.spool.len() });
        let (original, new_name) =
            (query.name.as_deref().unwrap_or_default(), query.new_name.as_deref().unwrap_or_default());
        let former_topic = self.layout.as_ref().and_then(|layout| layout.former_topic.as_deref());
        for follower in &self.followers {
            let Some(target) = &follower.lifetime.new_name else { continue };
            let mut rows = follower.rows();
            while let Some(row) = rows.next(&mut self.spool)? {
                let (offset, arrived_ms) = (row.at.index, row.arrived_ms);
                progress.done += row.content.len() as u64;
                rebuilt.fates.clear();
                follower.expand(row, &self.matcher, &mut left_out, |past| {
                    rebuilt.add(past, original);
                    Ok::<(), E>(())
                })?;
                let Some(message) = rebuilt.take() else { continue };
                let mut one = StreamMessage { offset, arrived_ms, message };
                match former_topic.filter(|_| follower.lifetime.is_stream) {
                    Some(former) => move_to_topic(&mut one, former, new_name),
                    None => one.message = one.message.with_suspended_expiration(),
                }
                send(ReplayMessage { target, message: one.message, fates: &rebuilt.fates, progress })?;
            }
        }
        Ok(left_out)
    }
}
