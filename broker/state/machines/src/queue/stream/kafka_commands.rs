//! Applies the commands of Kafka clients to a stream, and encodes the stream's Kafka-specific state in snapshots.

use super::compaction::Cleaned;
use super::idempotent_producers::{BatchSender, ProducerState, Producers};
use super::producer_state::BatchPlace;
use super::state::Stream;
use crate::MachineVersion;
use crate::codec::{Codec, DecodeError, Message, Reader, Writer};
use crate::ids::{MessageRef, QueueId};
use crate::queue::consumer_group_store::ConsumerGroupStore;
use crate::queue::{Fate, MessageEvent, QueueCommand, QueueEffect, QueueMachine, QueueReply};

impl Stream {
    /// The offset below which retention or a trim has removed the messages. Gaps above it were left by a recovery.
    pub fn floor(&self) -> u64 {
        self.floor
    }

    /// The highest timestamp of a record. AMQP messages without one count with their arrival.
    pub fn max_timestamp(&self) -> Option<i64> {
        self.chunks_from(self.floor).map(|chunk| chunk.latest()).max()
    }

    /// An offset below which no record has this timestamp or a later one.
    pub fn offset_of_timestamp(&self, timestamp: i64) -> u64 {
        let chunk = self.chunks_from(self.floor).find(|chunk| chunk.latest() >= timestamp);
        chunk.map_or(self.next, |chunk| chunk.first.max(self.floor))
    }

    pub fn producers(&self) -> &Producers {
        &self.producers
    }

    /// Those with open transactions come first.
    pub fn producer_states(&self) -> impl Iterator<Item = ProducerState> {
        let open =
            self.open_transactions().filter_map(|it| Some((it.id.producer, self.producers.get(it.id.producer)?)));
        let others = self.producers.all().filter(|(id, _)| self.open_transaction(*id).is_none());
        open.chain(others).map(|(id, it)| ProducerState {
            id,
            epoch: it.epoch,
            last_sequence: it.last_sequence(),
            used_ms: it.used.at.ms(),
            open_from: self.open_transaction(id).map(|open| open.first_offset()),
        })
    }

    /// Adds the time of the first attempt to the reply to a repeated batch. Once that is packed, the time is its chunk's.
    fn with_time(&self, reply: QueueReply, message: &Message) -> QueueReply {
        let QueueReply::Produced { offset } = reply else { return reply };
        let stored = self.payloads_from(offset).next().filter(|_| message.awaits_append_time());
        stored.map_or(reply, |payload| QueueReply::ProducedAt { offset, at_ms: payload.arrived_ms })
    }

    fn has_kafka_state(&self) -> bool {
        self.producers.were_used()
            || self.has_had_transactions()
            || self.cleaned != Cleaned::default()
            || self.restored_ms > 0
            || self.tail.committed.is_some()
            || self.chunks.iter().any(|it| it.has_batches())
    }
}

impl QueueMachine {
    /// Returns the reply if the command is a request.
    pub(in crate::queue) fn apply_for_kafka(
        &mut self,
        at: MessageRef,
        command: QueueCommand,
        effects: &mut Vec<QueueEffect>,
    ) -> Option<QueueReply> {
        let arrival = self.arrival(at);
        match command {
            QueueCommand::Produce { queue, message } => {
                let sender = (self.version >= MachineVersion::OWNED_PRODUCERS).then(BatchSender::default);
                return Some(self.produce(at, queue, sender.as_ref(), &message, effects).unwrap_or_else(|reply| reply));
            }
            QueueCommand::ProduceAs { queue, sender, message } => {
                return Some(self.produce(at, queue, Some(&sender), &message, effects).unwrap_or_else(|reply| reply));
            }
            QueueCommand::ProduceIn { queue, from, message } => {
                return Some(
                    self.produce_in_transaction(at, queue, &from, &message, effects).unwrap_or_else(|reply| reply),
                );
            }
            QueueCommand::EndTransaction { queue, from, decision, marker } => {
                return Some(self.end_transaction(at, queue, &from, decision, &marker, effects));
            }
            QueueCommand::KeepProducer { queue, producer } => {
                self.touch_stream(queue)?.producers.keep(producer, arrival.now_ms)
            }
            QueueCommand::ForgetProducers { queue, idle_since } => {
                let stream = self.touch_stream(queue)?;
                stream.keep_open_producers(arrival.now_ms);
                stream.producers.forget(&idle_since);
            }
            QueueCommand::DeleteRecords { queue, before } => {
                let Some(stream) = self.touch_stream(queue) else { return Some(QueueReply::NoSuchQueue) };
                if before > Some(stream.next) {
                    return Some(QueueReply::OutOfRange);
                }
                stream.floor = stream.floor.max(before.unwrap_or(stream.next));
                let offset = stream.floor;
                self.touch(queue)?.record_start(Fate::Deleted);
                return Some(QueueReply::Floor { offset });
            }
            QueueCommand::StoreGroups { queue, token, claims, changes } => {
                let Some(queue) = self.queues.get_mut(&queue) else { return Some(QueueReply::NoSuchQueue) };
                return Some(queue.groups.get_or_insert_default().store(token, claims, changes));
            }
            QueueCommand::CloseChunk { queue } => {
                self.touch_stream(queue)?.close_chunk();
                effects.push(QueueEffect::PackDue { queue });
            }
            QueueCommand::Compact { queue, checksum, pack } => {
                let old = self.touch_stream(queue)?.compact(checksum, &pack, arrival)?;
                self.record(queue, |_| MessageEvent::Compacted(pack.messages().unwrap_or_default()));
                self.live.add(at.index);
                self.release(&old);
                effects.push(QueueEffect::PackDue { queue });
            }
            QueueCommand::EndPass { queue, end, first_tombstone } => {
                self.touch_stream(queue)?.cleaned.record(end, first_tombstone, arrival.now_ms);
            }
            _ => {}
        }
        None
    }

    pub(super) fn produce(
        &mut self,
        at: MessageRef,
        queue: QueueId,
        sender: Option<&BatchSender>,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> Result<QueueReply, QueueReply> {
        let (now_ms, target) = (self.time_ms, self.jump_target);
        let (stream, batch) = self.touch_stream(queue).zip(message.batch()).ok_or(QueueReply::NoSuchQueue)?;
        if !batch.is_transactional() && stream.open_transaction(batch.producer).is_some() {
            return Err(QueueReply::NotInTransaction);
        }
        let offset = stream.offset_after_gap(target);
        let place = BatchPlace { offset, rewound_to: stream.rewound_to };
        stream.producers.admit(&batch, sender, place, now_ms).map_err(|reply| stream.with_time(reply, message))?;
        self.append(at, queue, message, effects);
        Ok(match message.awaits_append_time() {
            true => QueueReply::ProducedAt { offset, at_ms: now_ms },
            false => QueueReply::Produced { offset },
        })
    }

    pub(in crate::queue) fn has_kafka_state(&self) -> bool {
        self.streams().any(|(_, it)| it.has_kafka_state()) || self.queues.values().any(|it| it.groups.is_some())
    }

    pub(in crate::queue) fn encode_kafka_state(&self, out: &mut Writer) {
        for queue in self.queues.values() {
            queue.groups.is_some().encode(out);
            queue.groups.iter().for_each(|groups| groups.encode(self.version, out));
        }
        for (_, stream) in self.streams() {
            stream.producers.encode(self.version, out);
            stream.cleaned.encode(out);
            if self.version >= MachineVersion::RESTORED_STREAMS {
                stream.restored_ms.encode(out);
            }
            stream.chunks.iter().for_each(|chunk| chunk.max_timestamp.encode(out));
            if self.version >= MachineVersion::TRANSACTIONS {
                stream.encode_transactions(out);
            }
            if self.version >= MachineVersion::COMMITTED_TAILS {
                stream.tail.encode(out);
                stream.chunks.iter().for_each(|chunk| chunk.kept_until_ms.encode(out));
            }
        }
    }

    pub(in crate::queue) fn decode_kafka_state(&mut self, input: &mut Reader) -> Result<(), DecodeError> {
        let version = self.version;
        for queue in self.queues.values_mut() {
            queue.groups =
                bool::decode(input)?.then(|| ConsumerGroupStore::decode(version, input).map(Box::new)).transpose()?;
        }
        for (_, stream) in self.streams_mut() {
            (stream.producers, stream.cleaned) = (Producers::decode(version, input)?, Codec::decode(input)?);
            if version >= MachineVersion::RESTORED_STREAMS {
                stream.restored_ms = Codec::decode(input)?;
            }
            for chunk in &mut stream.chunks {
                chunk.max_timestamp = Codec::decode(input)?;
            }
            if version >= MachineVersion::TRANSACTIONS {
                stream.decode_transactions(input)?;
            }
            if version >= MachineVersion::COMMITTED_TAILS {
                stream.tail = Codec::decode(input)?;
                for chunk in &mut stream.chunks {
                    chunk.kept_until_ms = Codec::decode(input)?;
                }
            }
            stream.derive();
        }
        // Retention depends on this part.
        self.streams().map(|(id, _)| id).collect::<Vec<_>>().into_iter().for_each(|id| self.update_deadline(id));
        Ok(())
    }
}
