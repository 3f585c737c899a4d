//! Applies the Raft commands that operate on streams (append-only logs).
//!
//! A stream is a queue with a [`Stream`] in place of ready messages. So it is created and deleted like any queue, and
//! takes publishes, transactions, dead letters and forwarded messages by the same commands, each of them once.

use super::merge_small_entries::Pack;
use super::messages_in_log::{StreamMessage, carries_messages};
use super::offset_jump_after_recovery::jump_target;
use super::state::{Arrival, Stream};
use crate::MachineVersion;
use crate::codec::{Codec, DecodeError, Entry, Message, Reader, Writer};
use crate::ids::{ConsumerId, MessageRef, QueueId};
use crate::meta::StreamRules;
use crate::queue::{Fate, MessageEvent, QueueCommand, QueueEffect, QueueMachine, QueueReply};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

impl QueueMachine {
    /// `None` if the queue does not exist, or is no stream.
    pub fn stream(&self, queue: QueueId) -> Option<&Stream> {
        self.queues.get(&queue)?.stream.as_deref()
    }

    /// True if the group has a stream, or had one that was deleted lately. It costs nothing.
    pub fn has_stream(&self) -> bool {
        self.has_streams
    }

    pub fn streams(&self) -> impl Iterator<Item = (QueueId, &Stream)> {
        let queues = self.queues.iter().take_while(|_| self.has_streams);
        queues.filter_map(|(id, queue)| Some((*id, queue.stream.as_deref()?)))
    }

    pub(in crate::queue) fn streams_mut(&mut self) -> impl Iterator<Item = (QueueId, &mut Stream)> {
        let has_streams = self.has_streams;
        let queues = self.queues.iter_mut().take_while(move |_| has_streams);
        queues.filter_map(|(id, queue)| Some((*id, queue.stream.as_deref_mut()?)))
    }

    /// Finds a stream, and lets its deadline be noted at the end of the entry.
    pub(super) fn touch_stream(&mut self, queue: QueueId) -> Option<&mut Stream> {
        self.touch(queue)?.stream.as_deref_mut()
    }

    /// Called before the commands of an entry are applied, when the group has the entry's time.
    pub(in crate::queue) fn prepare_streams(&mut self, entry: &Entry<QueueCommand>) {
        let commands = || entry.batches.iter().flat_map(|batch| &batch.commands);
        if !self.has_streams && !commands().any(|one| matches!(one.command, QueueCommand::ConfigureStream { .. })) {
            return;
        }
        self.carriers = commands().filter(|one| carries_messages(&one.command)).map(|one| one.sub).collect();
        let (mut now_ms, mut version) = (self.time_ms, self.version);
        for one in commands() {
            match one.command {
                QueueCommand::LeadersClock { now_ms: by_leader } => now_ms = now_ms.max(by_leader),
                QueueCommand::RaiseVersion { version: raised } => version = version.max(raised),
                _ => {}
            }
        }
        let target = jump_target(now_ms, self.recovery_counter());
        self.jump_target = target;
        // The empty entry that ends a drift has only the time of that drift.
        let ends_drift = entry.batches.is_empty() && self.no_cluster_time_since.is_some();
        if version < MachineVersion::OFFSET_GAPS && !ends_drift {
            self.streams_mut().for_each(|(_, stream)| stream.jump(target));
        }
    }

    pub(super) fn arrival(&self, at: MessageRef) -> Arrival {
        let position = self.carriers.partition_point(|sub| *sub < at.sub) as u32;
        Arrival {
            index: at.index,
            position,
            now_ms: self.time_ms,
            lacks_cluster_time: self.no_cluster_time_since.is_some(),
            version: self.version,
        }
    }

    /// Adds a message to a stream. False if the queue is no stream.
    pub(in crate::queue) fn append(
        &mut self,
        at: MessageRef,
        id: QueueId,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> bool {
        let (arrival, target) = (self.arrival(at), self.jump_target);
        let Some(queue) = self.touch(id) else { return false };
        let Some(stream) = &mut queue.stream else { return false };
        let loose = stream.loose.len();
        // No reader misses a marker, so the end of an interrupted transaction leaves the gap pending.
        if !message.is_marker() {
            stream.jump(target);
        }
        let (offset, is_new_payload) = (stream.next, stream.append(message, arrival));
        effects.extend((stream.loose.len() > loose).then_some(QueueEffect::PackDue { queue: id }));
        queue.activity.published.add(message.offsets().into(), arrival.now_ms);
        let arrived_ms = arrival.now_ms;
        queue.record(|_| MessageEvent::Appended(StreamMessage { offset, arrived_ms, message: message.clone() }));
        if is_new_payload {
            self.live.add(at.index);
        }
        true
    }

    /// Makes a new queue a stream, or changes the rules of a stream.
    pub(in crate::queue) fn configure_stream(
        &mut self,
        id: QueueId,
        rules: StreamRules,
        effects: &mut Vec<QueueEffect>,
    ) {
        let (now_ms, setbacks, version) = (self.time_ms, self.recovery_counter(), self.version);
        let Some(queue) = self.touch(id) else { return };
        if let Some(stream) = &mut queue.stream {
            stream.rules = rules;
            stream.choose_all(id, effects);
        } else if queue.indexes().next().is_none() {
            let stream = queue.stream.insert(Box::new(Stream::new(rules)));
            // A group that was recovered from nothing creates its stream for the second time.
            stream.must_jump = setbacks > 0;
            if version < MachineVersion::OFFSET_GAPS {
                stream.jump(jump_target(now_ms, setbacks));
            }
            self.has_streams = true;
        }
    }

    pub(in crate::queue) fn choose_gap(&mut self, id: QueueId, size: u64) {
        self.touch_stream(id).into_iter().for_each(|stream| stream.choose_gap(size));
    }

    pub(in crate::queue) fn pack(&mut self, at: MessageRef, id: QueueId, pack: &Pack, effects: &mut Vec<QueueEffect>) {
        let arrival = self.arrival(at);
        let Some(old) = self.touch_stream(id).and_then(|stream| stream.take_pack(pack, arrival)) else { return };
        self.live.add(at.index);
        self.release(&old);
        effects.push(QueueEffect::PackDue { queue: id });
    }

    /// Applies a command of named consumers, or `Trim`. Returns the reply if it is a request.
    pub(in crate::queue) fn apply_to_stream(
        &mut self,
        command: QueueCommand,
        effects: &mut Vec<QueueEffect>,
    ) -> Option<QueueReply> {
        let Some(stream) = command.queue().and_then(|queue| self.touch_stream(queue)) else {
            return (!matches!(command, QueueCommand::StoreOffset { .. })).then_some(QueueReply::NoSuchQueue);
        };
        match command {
            QueueCommand::JoinStream { queue, consumer, name, start } => {
                Some(stream.join(queue, consumer, &name, start, effects))
            }
            QueueCommand::ResumeName { queue, consumer, name } => Some(match stream.stored_offset(&name) {
                Some(stored) => stream.join(queue, consumer, &name, stored, effects),
                None => QueueReply::NoCapacityForName,
            }),
            QueueCommand::StoreOffset { queue, consumer, epoch, offset, release } => {
                stream.store_offset(queue, consumer, epoch, offset, release, effects);
                None
            }
            QueueCommand::ResetOffset { queue, name, to } => {
                let to = to.map(|start| stream.locate(start));
                Some(stream.reset_offset(queue, &name, to, effects))
            }
            QueueCommand::Trim { queue, before } => {
                let messages = stream.trim(before);
                self.touch(queue)?.record_start(Fate::Deleted);
                Some(QueueReply::Purged { messages })
            }
            _ => None,
        }
    }

    /// Ends the named consumers in `range`.
    pub(in crate::queue) fn leave_streams(
        &mut self,
        range: &RangeInclusive<ConsumerId>,
        effects: &mut Vec<QueueEffect>,
    ) {
        self.streams_mut().for_each(|(id, stream)| stream.leave(id, range.clone(), effects));
    }

    pub(in crate::queue) fn stream_consumer_epochs(&self) -> impl Iterator<Item = QueueEffect> {
        self.streams().flat_map(|(id, stream)| stream.consumer_epochs(id))
    }

    pub(in crate::queue) fn encode_streams(&self, out: &mut Writer) {
        out.varint(self.streams().count() as u64);
        for (id, stream) in self.streams() {
            id.encode(out);
            stream.encode(out);
        }
    }

    pub(in crate::queue) fn decode_streams(&mut self, input: &mut Reader) -> Result<(), DecodeError> {
        for (id, stream) in BTreeMap::<QueueId, Box<Stream>>::decode(input)? {
            self.queues.get_mut(&id).ok_or(DecodeError::Invalid("a stream belongs to no queue"))?.stream = Some(stream);
            self.has_streams = true;
            self.update_deadline(id);
        }
        Ok(())
    }
}
