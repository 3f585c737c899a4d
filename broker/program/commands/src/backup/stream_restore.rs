//! Restores a Kafka topic, a stream, or all streams of a virtual host from a backup into a running cluster.
//!
//! Their names are restored first, then the state of Kafka's consumer groups, then the messages. If several commands
//! share the restore, each sends the data that it reads, in this order.

use std::collections::BTreeSet;

use holdfast_admin::StreamsProgress;
use holdfast_journal::EntryReader;
use holdfast_kafka::groups::{Coordinator, committed_transactions};
use holdfast_kafka::records::amqp_conversion::move_to_topic;
use holdfast_kafka::records::{Builder, append_time};
use holdfast_machines::codec::{Codec, Message};
use holdfast_machines::ids::QueueId;
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget, RestoredOffset};
use holdfast_machines::meta::{StreamLayout, StreamRestoreCommand};
use holdfast_machines::queue::{
    Decision, Pack, RestoredChunk, Stream, StreamDamage, StreamMessage, StreamOutline, TransactionId,
};
use holdfast_recovery::restore::{ArchivedGroup, RestoreError};
use holdfast_server::fatal_error::{ExitKind, Failure};

use crate::backup::restore_client::{QueueSize, RestoreClient, unreadable};
use crate::backup::restored_offsets::RestoredOffsets;

/// Approximate size of the chunks in one step.
const STEP_BYTES: usize = 2 << 20;
/// Each may have 4 KiB of metadata.
const OFFSETS_AT_ONCE: usize = 2_000;
/// Of a virtual host. Each is a new Raft group.
const STREAMS_AT_ONCE: usize = 100;

pub struct StreamRestorer<'a> {
    loader: &'a mut RestoreClient,
    target: RestoreTarget,
    progress: StreamsProgress,
    offsets: RestoredOffsets,
}

/// Creates the streams, which locks their names.
pub async fn begin(
    loader: &mut RestoreClient,
    target: &RestoreTarget,
    mut layout: StreamLayout,
) -> Result<(), Failure> {
    let at_once = if target.name.is_empty() { STREAMS_AT_ONCE } else { usize::MAX };
    for streams in std::mem::take(&mut layout.streams).chunks(at_once) {
        let layout = Box::new(StreamLayout { streams: streams.to_vec(), ..layout.clone() });
        let command = StreamRestoreCommand::Begin { layout };
        loader.step(RestoreStep::Streams { target: target.clone(), command }).await?;
    }
    Ok(())
}

fn unreadable_groups(error: impl std::fmt::Display) -> Failure {
    Failure::new(ExitKind::Data, format!("Kafka's consumer groups cannot be read: {error}"), "use another backup")
}

/// The abort marker of an open transaction whose records are the stream's last ones. The copy lacks these records, and
/// some applications would wait for ever to reach its end.
fn closing_marker(stream: &Stream, committed: &BTreeSet<TransactionId>) -> Option<RestoredChunk> {
    let (offset, summary) = (stream.outline_without_gap().next_offset, stream.summary());
    let open = stream.open_transactions().find(|it| it.end() == offset && !committed.contains(&it.id))?;
    let arrived_ms = summary.newest_ms?;
    let message = Message::of_batch(Builder::marker(open.id.producer, open.epoch, Decision::Abort, arrived_ms as i64));
    let pack = Pack::of(&[StreamMessage { offset, arrived_ms, message }]);
    Some(RestoredChunk { position: summary.messages, floor: stream.floor(), pack })
}

impl<'a> StreamRestorer<'a> {
    /// Waits until this command or another has begun with that many streams.
    pub async fn join(
        loader: &'a mut RestoreClient,
        target: RestoreTarget,
        streams: usize,
        offsets: RestoredOffsets,
    ) -> Result<Self, Failure> {
        let progress = loader.wait_for_streams(&target, |it| it.streams.len() >= streams).await?;
        Ok(Self { loader, target, progress, offsets })
    }

    /// The new name of each stream, and its id in the backup.
    pub fn streams(&self) -> Vec<(String, QueueId)> {
        self.progress.streams.iter().map(|(name, original)| (name.clone(), QueueId(*original))).collect()
    }

    async fn command(&mut self, command: StreamRestoreCommand) -> Result<(), Failure> {
        if self.progress.complete {
            return Ok(());
        }
        self.loader.step(RestoreStep::Streams { target: self.target.clone(), command }).await
    }

    fn target_of(&self, stream: &str) -> RestoreTarget {
        RestoreTarget { name: stream.to_owned(), ..self.target.clone() }
    }

    /// The offsets in the restored streams, under the names that clients use from now on.
    fn own_offsets(&self, groups: &Coordinator) -> Vec<RestoredOffset> {
        let originals: BTreeSet<&u64> = self.progress.streams.values().collect();
        let own = groups.offsets_to_restore().filter(|offset| originals.contains(&offset.original.0));
        let Some(former) = &self.progress.former_topic else { return own.collect() };
        let renamed = |offset: RestoredOffset| RestoredOffset {
            topic: self.target.name.clone(),
            partition: if self.progress.is_super_stream { offset.partition } else { 0 },
            ..offset
        };
        own.filter(|offset| offset.topic == *former).map(renamed).collect()
    }

    /// `source` is the backup's queue of Kafka's groups, if it has one.
    pub async fn restore_consumer_groups(&mut self, source: Option<(&ArchivedGroup, QueueId)>) -> Result<(), Failure> {
        let records = || source.into_iter().flat_map(|(group, queue)| group.machine.consumer_group_records(queue));
        let offsets = self.own_offsets(&Coordinator::load(records(), 0).map_err(unreadable_groups)?);
        let decisions = committed_transactions(records()).map_err(unreadable_groups)?.to_bytes();
        self.command(StreamRestoreCommand::GroupsRead { decisions, has_offsets: !offsets.is_empty() }).await?;
        for offsets in offsets.chunks(OFFSETS_AT_ONCE).map(<[_]>::to_vec) {
            self.loader.later_step(RestoreStep::Offsets { target: self.target.clone(), offsets }).await?;
        }
        self.command(StreamRestoreCommand::OffsetsStored).await
    }

    /// Waits until this command or another has done [`Self::restore_consumer_groups`].
    pub async fn wait_for_consumer_groups(&mut self) -> Result<(), Failure> {
        self.progress = self.loader.wait_for_streams(&self.target, |it| it.has_offsets).await?;
        Ok(())
    }

    /// Completes a stream that was declared so shortly before the backup that its group does not have it.
    pub async fn restore_empty(&mut self, name: &str, original: QueueId) -> Result<(), Failure> {
        let target = self.target_of(name);
        let last = self.offsets.completion(target.clone(), original, StreamOutline::default());
        self.loader.send_all(&target, QueueSize::default(), |_| Ok(last.clone()), last.clone()).await
    }

    /// Sends the chunks that a stream lacks, and completes it. No coordinator will end its transactions, so it gets only
    /// the records of those that were committed at the same point.
    pub async fn restore_stream(
        &mut self,
        name: &str,
        group: &ArchivedGroup,
        original: QueueId,
        reader: &impl EntryReader,
    ) -> Result<(), Failure> {
        let Some(stream) = group.machine.stream(original) else { return self.restore_empty(name, original).await };
        let target = self.target_of(name);
        self.loader.send_receipts(&target, &group.machine.dead_letter_receipts(original)).await?;
        let read = |index| Ok(reader.read(*group.places.get(&index).ok_or("it is not there")?)?);
        let committed = self.progress.decisions.clone().map(|bytes| Codec::from_bytes(&bytes.into())).transpose();
        let committed = committed.map_err(unreadable_groups)?.unwrap_or_default();
        let (hidden, marker) = (stream.hidden(&committed), closing_marker(stream, &committed));
        let rewrite = |one: &mut StreamMessage| {
            if hidden.has(one) {
                one.message = Message::of_batch(Builder::empty(one.message.offsets()));
            }
            append_time::fill_in(one);
            if let Some(former) = &self.progress.former_topic {
                move_to_topic(one, former, &self.target.name);
            }
        };
        let damaged = |damage: StreamDamage| RestoreError::Backup(format!("stream '{name}', {damage}"));
        let messages = stream.count_records(&hidden, read).map_err(damaged).map_err(unreadable)?;
        let next = |position| {
            let (mut lacking, mut chunks, mut bytes) =
                (stream.chunks_to_restore(position, read, rewrite).chain(marker.clone().map(Ok)), Vec::new(), 0);
            while bytes < STEP_BYTES
                && let Some(chunk) = lacking.next()
            {
                let chunk = chunk.map_err(damaged)?;
                // Readers decode a whole log entry for each of its chunks, so a step has few small ones.
                bytes += chunk.pack.contents.len().max(STEP_BYTES / 64);
                chunks.push(chunk);
            }
            Ok(RestoreStep::Chunks { target: target.clone(), chunks })
        };
        let outline = stream.outline_without_gap();
        let positions = outline.messages + u64::from(marker.is_some());
        let next_offset = outline.next_offset + u64::from(marker.is_some());
        let outline = StreamOutline { messages: positions, next_offset, ..outline };
        let last = self.offsets.completion(target.clone(), original, outline);
        self.loader.send_all(&target, QueueSize { positions, messages }, next, last).await
    }

    /// Waits for the streams that other commands bring.
    pub async fn wait_for_all(&mut self) -> Result<(), Failure> {
        for (name, _) in self.streams() {
            self.loader.wait_for(&self.target_of(&name)).await?;
        }
        Ok(())
    }

    /// Opens all streams for clients.
    pub async fn complete(mut self) -> Result<(), Failure> {
        self.command(StreamRestoreCommand::Complete).await
    }
}
