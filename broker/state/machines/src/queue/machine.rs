//! The queue state machine of a Raft group: its state, the execution of commands, and snapshots.

use super::command::{QueueCommand, QueueSettings};
use super::consumer::{Consumer, Tag};
use super::continue_after_data_loss::depends_on_queue_state;
use super::dead_letter_store::{DeadLetterOrigin, DeadLetters, RemovedMessages};
use super::deleted_queues::DeletedQueues;
use super::effect::{Delivery, QueueEffect, QueueReply, QueueStats};
use super::log_entry_refcounts::LiveIndexes;
use super::message_events::MessageEvent;
use super::message_rates::ApplyTimes;
use super::message_record::MessageRecord;
use super::queues_by_channel::ChannelIndex;
use super::repacking::{Place, Repacked};
use super::replicated_clock::decode_time;
use super::state::{EndedBy, Queue};
use super::stream::UsedOffsets;
use super::ttl::{Extensions, MOVE_AT_ONCE};
use crate::codec::{Batch, Codec, DecodeError, Entry, Message, Positioned};
use crate::command_deduplication::{Admission, Sequences};
use crate::ids::{BootId, ChannelRef, ConsumerId, MessageRef, QueueId, RaftGroupId, SessionId};
use crate::invariant::Inconsistency;
use crate::machine::{ApplyMeta, Machine};
use crate::snapshot;
use crate::time::Stamp;
use crate::version::MachineVersion;
use crate::{impossible, invariant};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The snapshot format of the first release; formats 1 to 5 were never released. Machines of older versions still write
/// it.
const FIRST_SNAPSHOT: u8 = 6;
/// The snapshot format that adds the limits of queues.
const SNAPSHOT_WITH_LIMITS: u8 = 7;
/// The snapshot format that adds the ids of forwarded messages. Only groups that have such ids write it.
const SNAPSHOT_WITH_FORWARDED: u8 = 8;
/// The snapshot format that adds streams. Only groups that have one write it.
const SNAPSHOT_WITH_STREAMS: u8 = 9;
/// The snapshot format that adds the state for Kafka clients. Only groups that have some write it.
const SNAPSHOT_WITH_KAFKA: u8 = 10;
/// The snapshot format that adds the progress of appending lost messages. Only groups that have some write it.
const SNAPSHOT_WITH_LOST: u8 = 11;
/// The snapshot format that adds the packet ids of MQTT sessions. Only their groups write it.
const SNAPSHOT_WITH_MQTT: u8 = 12;
/// The snapshot format that adds the names of QoS 2 exchanges. Only groups that have some write it.
const SNAPSHOT_WITH_EXCHANGE_IDS: u8 = 13;
/// The snapshot format that adds the offline limits of MQTT sessions. Only groups that have one write it.
const SNAPSHOT_WITH_OFFLINE_LIMITS: u8 = 14;
/// The snapshot format that adds pauses and message groups. Only groups with such a queue write it.
const SNAPSHOT_WITH_MESSAGE_OPERATIONS: u8 = 15;
/// The snapshot format that adds the places of repacked messages. Only groups that have some write it.
const SNAPSHOT_WITH_REPACKED: u8 = 16;
/// The snapshot format that adds gaps of a known size in the offsets of streams. Only groups that have one write it.
const SNAPSHOT_WITH_OFFSET_GAPS: u8 = 17;
/// The snapshot format that adds selectors, JMS groups and exclusive consumers. Only groups that have some write it.
const SNAPSHOT_WITH_DELIVERY_RULES: u8 = 18;
/// The snapshot format that adds jobs and delivery rates. Only groups that have some write it.
const SNAPSHOT_WITH_JOBS: u8 = 19;

/// If at least this many messages are removed together, the indexes of their log entries are sorted and looked up in
/// one pass.
const MANY: usize = 1024;

/// The state of a queue group: its queues, the positions of their messages' contents, their consumers, and the last
/// command that was applied from each gateway.
#[derive(Clone, Debug, Default)]
pub struct QueueMachine {
    pub(super) version: MachineVersion,
    /// Boxed, because a node of the map has capacity for eleven values, and most groups have only one queue.
    pub(super) queues: BTreeMap<QueueId, Box<Queue>>,
    /// Deleted queues. A late `CreateQueue` does not create them again, and other commands for them are confirmed
    /// without an effect.
    pub(super) deleted: DeletedQueues,
    pub(super) sequences: Sequences<QueueReply>,
    pub(super) time_ms: u64,
    /// While the group is without cluster time: the index of the first entry without an agreed stamp.
    pub(super) no_cluster_time_since: Option<u64>,
    pub(super) live: LiveIndexes,
    pub(super) repacked: Repacked,
    /// Messages that left queues of this group and are not yet stored in all their target queues.
    pub(super) dead_letters: DeadLetters,
    pub(super) mqtt: super::mqtt_state::MqttState,
    /// Not in snapshots: derived from the queues.
    pub(super) channel_index: ChannelIndex,
    /// Not in snapshots: the queues with a deadline, ordered by the group time of their next one.
    pub(super) deadlines: BTreeSet<(u64, QueueId)>,
    /// Not in snapshots: how many more messages the current entry may expire, or put back in their places after their
    /// delay before redelivery.
    pub(super) may_move: usize,
    /// Not in snapshots: when entries were applied.
    pub(super) apply_times: ApplyTimes,
    /// Not in snapshots: entries without live messages that [`Machine::take_dead`] has not returned yet.
    dead: Vec<u64>,
    /// Not in snapshots: queues that may have messages to deliver at the end of the entry.
    touched: BTreeSet<QueueId>,
    /// Not in snapshots: how many of the next offers in the current batch a queue refuses. They belong to a transaction
    /// for which the queue has no capacity ([`QueueCommand::CheckCapacity`]).
    pub(super) rejecting_queues: BTreeMap<QueueId, u64>,
    /// Not in snapshots: an earlier log entry is lost ([`QueueMachine::continue_after_loss`]).
    pub(super) has_gap: bool,
    /// Not in snapshots: false if no queue is a stream.
    pub(super) has_streams: bool,
    /// Not in snapshots: in a group with streams, where the commands with messages are in the current entry.
    pub(super) carriers: Vec<u32>,
    /// Not in snapshots: in a group with streams, the lowest offset that a jump in the current entry reaches.
    pub(super) jump_target: u64,
    /// Not in snapshots: the stream that was deleted last.
    pub(super) deleted_stream: Option<(QueueId, UsedOffsets)>,
    /// Not in snapshots: the survivors in the current entry that wait for their [`QueueCommand::Repack`].
    pub(super) new_places: Vec<Place>,
    /// Not in snapshots: how many change logs the queues have begun.
    pub(super) change_logs: u64,
    /// Not in snapshots: `None` unless events are recorded.
    pub(super) events_of_deleted: Option<Vec<(QueueId, Vec<MessageEvent>)>>,
}

/// The unsettled deliveries of a consumer, for a gateway that may have missed some.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outstanding {
    /// The answer is complete up to this delivery number: lower numbers that are not listed were settled or returned.
    /// If the consumer has later deliveries, ask again from here.
    pub through: u64,
    pub deliveries: Vec<Delivery>,
}

impl QueueMachine {
    /// A group without queues, with the newest machine version.
    pub fn new() -> QueueMachine {
        QueueMachine::default()
    }

    /// Begins with this machine version instead of the newest. Callers take it from the metadata, so that all replicas
    /// begin with the same version.
    #[must_use]
    pub fn of_version(self, version: MachineVersion) -> QueueMachine {
        QueueMachine { version, ..self }
    }

    /// Begins an incarnation of the group ([`crate::ids::Incarnation`]) with this counter. The group is new, or
    /// continues after a forced recovery from an older state than other groups and gateways may know.
    #[must_use]
    pub fn in_incarnation(mut self, counter: u32) -> QueueMachine {
        self.forget_mqtt_publishers();
        self.mark_transactions_uncertain();
        self.streams_mut().filter(|_| counter > 1).for_each(|(_, stream)| stream.skip_offsets());
        self.in_incarnation_without_loss(counter)
    }

    /// As [`QueueMachine::in_incarnation`], for a group that has all that its clients were told, as after a switchover.
    #[must_use]
    pub fn in_incarnation_without_loss(mut self, counter: u32) -> QueueMachine {
        self.dead_letters.begin_incarnation(counter);
        self.queues.values_mut().for_each(|queue| queue.begin_incarnation(counter));
        self.streams_mut().filter(|_| counter > 1).for_each(|(_, stream)| stream.skip_epochs(counter));
        self
    }

    /// Adapts the group to a forced recovery of the whole cluster, after which all groups continue from older states.
    /// `incarnations` holds the new incarnation of each remaining group. These groups will assign some numbers of dead
    /// letters again, so the queues here forget that they have seen those numbers.
    #[must_use]
    pub fn among_incarnations(mut self, incarnations: &BTreeMap<RaftGroupId, u32>) -> QueueMachine {
        self.queues.values_mut().for_each(|queue| queue.forget_later_arrivals(incarnations));
        self
    }

    /// Group time: the time with which a leader stamped the last entry, in milliseconds since the Unix epoch. It never
    /// goes back.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// All queues with their counts.
    pub fn queues(&self) -> impl Iterator<Item = (QueueId, QueueStats)> {
        self.queues.iter().map(|(id, queue)| (*id, queue.stats()))
    }

    pub fn stats(&self, queue: QueueId) -> Option<QueueStats> {
        self.queues.get(&queue).map(|queue| queue.stats())
    }

    /// Positions and sizes in bytes of the contents of a queue's messages, in the order of publishing: ready and
    /// unsettled messages, and dead letters that are not stored elsewhere yet. `None` if the queue does not exist.
    pub fn messages(&self, queue: QueueId) -> Option<Vec<(MessageRef, u32)>> {
        let mut all = self.queues.get(&queue)?.messages();
        let before = all.len();
        all.extend(self.dead_letters.of(queue).map(|message| (message.at, message.size)));
        if all.len() > before {
            all.sort_unstable();
        }
        Some(all)
    }

    /// The ready messages and the dead letters of a queue, in the order of publishing, and how often each was delivered
    /// before. Messages that consumers have not settled are left out, so call this only for a queue without consumers.
    pub fn waiting(&self, queue: QueueId) -> Vec<(MessageRef, u32)> {
        let mut all = self.queues.get(&queue).map(|queue| queue.waiting()).unwrap_or_default();
        all.extend(self.dead_letters.of(queue).map(|message| (message.at, message.times_delivered())));
        all.sort_unstable();
        all
    }

    pub fn queue_name(&self, queue: QueueId) -> Option<(&str, &str)> {
        self.queues.get(&queue).map(|queue| (queue.vhost.as_str(), queue.name.as_str()))
    }

    pub fn queue_settings(&self, queue: QueueId) -> Option<QueueSettings> {
        self.queues.get(&queue).map(|queue| queue.settings)
    }

    /// Boots that have a sequence of commands or consumers here. A new leader proposes [`QueueCommand::BootEnded`] for
    /// those that are not running according to the metadata.
    pub fn boots(&self) -> BTreeSet<BootId> {
        let consumers = self.queues.values().flat_map(|queue| queue.positions()).map(|(id, _)| id.boot());
        let named = self.streams().flat_map(|(_, stream)| stream.consumers()).map(|id| id.boot());
        self.sequences.boots().map(|(boot, _)| boot).chain(consumers).chain(named).collect()
    }

    /// Forgets all gateways, for a group that continues in another cluster. Unsettled messages return to their places,
    /// marked as redelivered. An `auto_delete` queue stays although it has lost all its consumers, because none of them
    /// was cancelled. Jobs are paused.
    pub fn forget_gateways(&mut self) {
        self.sequences = Sequences::default();
        self.queues.values_mut().for_each(|queue| queue.forget_consumers());
        self.queues.values_mut().for_each(|queue| queue.pause_restored_job());
        self.streams_mut().for_each(|(_, stream)| stream.forget_consumers());
        self.channel_index = ChannelIndex::default();
    }

    /// The highest command number that was applied from a gateway; 0 if there was none.
    pub fn last_seq(&self, boot: BootId) -> u64 {
        self.sequences.last(boot)
    }

    /// The effects that a new leader must send again (docs/internals/decisions.md, "Consumers are replicated state"). Call this
    /// after the leader's own no-op entry was applied.
    pub fn state_enter(&self) -> Vec<QueueEffect> {
        let confirms = self.sequences.boots().map(|(boot, seq)| QueueEffect::Confirm { boot, seq });
        let replies = self.sequences.unanswered().map(|(boot, seq, reply)| QueueEffect::Reply {
            boot,
            seq,
            reply: reply.clone(),
        });
        let positions = self.queues.iter().flat_map(|(id, queue)| {
            queue.positions().map(|(consumer, last)| QueueEffect::ConsumerAt { consumer, queue: *id, last })
        });
        let deleted = self.deleted.recent().map(|queue| QueueEffect::QueueDeleted { queue });
        confirms
            .chain(replies)
            .chain(positions)
            .chain(self.ended_drains())
            .chain(self.stream_consumer_epochs())
            .chain(deleted)
            .collect()
    }

    /// Unsettled deliveries of a consumer above a delivery number, at most `limit`. `None` if the consumer does not
    /// exist.
    pub fn deliveries_after(
        &self,
        queue: QueueId,
        consumer: ConsumerId,
        number: u64,
        limit: usize,
    ) -> Option<Outstanding> {
        let (through, deliveries) = self.queues.get(&queue)?.unsettled_after(consumer, number, limit)?;
        Some(Outstanding { through, deliveries })
    }

    fn apply_batch(&mut self, index: u64, batch: Batch<Positioned<QueueCommand>>, effects: &mut Vec<QueueEffect>) {
        let Some(origin) = batch.origin else {
            for one in batch.commands {
                self.apply_command(MessageRef { index, sub: one.sub }, one.command, effects);
            }
            return;
        };
        self.rejecting_queues.clear();
        let boot = origin.boot;
        let skip = match self.sequences.admit(&origin, batch.commands.len()) {
            Admission::Apply { skip } => skip,
            Admission::Gap { expected } => return effects.push(QueueEffect::SequenceGap { boot, expected }),
            Admission::Ended => return effects.push(QueueEffect::Ended { boot }),
        };
        for (seq, one) in (origin.first..).zip(batch.commands) {
            if seq - origin.first < skip as u64 {
                if let Some(reply) = self.sequences.remembered(boot, seq).cloned() {
                    effects.push(QueueEffect::Reply { boot, seq, reply });
                }
                continue;
            }
            if let Some(queue) = one.command.queue().filter(|queue| self.is_to_come(*queue)) {
                // The gateway knows the queue from newer metadata than the leader had when it proposed this entry. If
                // the command were applied before the queue is created, it would be confirmed without an effect, and a
                // published message would be lost. So the gateway must send it again.
                self.sequences.refuse_from(boot, seq);
                effects.push(QueueEffect::SequenceGap { boot, expected: seq });
                return effects.push(QueueEffect::QueueUnknown { queue });
            }
            if let Some(reply) = self.apply_command(MessageRef { index, sub: one.sub }, one.command, effects) {
                self.sequences.remember(boot, seq, reply.clone());
                effects.push(QueueEffect::Reply { boot, seq, reply });
            }
        }
    }

    /// True for a queue that was neither created nor deleted here: it may still be created.
    fn is_to_come(&self, queue: QueueId) -> bool {
        !self.queues.contains_key(&queue) && !self.deleted.contains(queue)
    }

    /// Applies one command. Returns the reply if it is a request.
    fn apply_command(
        &mut self,
        at: MessageRef,
        command: QueueCommand,
        effects: &mut Vec<QueueEffect>,
    ) -> Option<QueueReply> {
        if self.has_gap && depends_on_queue_state(&command) {
            return None;
        }
        match command {
            QueueCommand::Publish { queue, message } => self.publish(at, queue, &message, effects),
            QueueCommand::Offer { queue, message } => return Some(self.offer(at, queue, &message, effects)),
            QueueCommand::OfferMoved { queue, message } => {
                self.version = self.version.max(MachineVersion::MOVES_WITHIN_LIMITS);
                return Some(self.offer_moved(at, queue, &message, effects));
            }
            QueueCommand::Forward { queue, from, is_request, message } => {
                let reply = self.forward(at, queue, &from, is_request, &message, effects);
                return is_request.then_some(reply);
            }
            QueueCommand::Configure { queue, settings, limits } => {
                self.version = self.version.max(MachineVersion::QUEUE_LIMITS);
                self.configure(queue, settings, limits, effects);
            }
            QueueCommand::ConfigureStream { queue, rules } => {
                self.version = self.version.max(MachineVersion::STREAMS);
                self.configure_stream(queue, rules, effects);
            }
            QueueCommand::Pack { queue, pack } => self.pack(at, queue, &pack, effects),
            QueueCommand::Survivor { id, .. } => self.new_places.push(Place { message: id, sub: at.sub }),
            QueueCommand::Repack { times_ms } => {
                self.version = self.version.max(MachineVersion::REPACKING);
                self.repack(at.index, &times_ms);
            }
            QueueCommand::Trim { .. }
            | QueueCommand::JoinStream { .. }
            | QueueCommand::ResumeName { .. }
            | QueueCommand::StoreOffset { .. }
            | QueueCommand::ResetOffset { .. } => return self.apply_to_stream(command, effects),
            QueueCommand::Produce { .. }
            | QueueCommand::DeleteRecords { .. }
            | QueueCommand::StoreGroups { .. }
            | QueueCommand::CloseChunk { .. }
            | QueueCommand::Compact { .. }
            | QueueCommand::EndPass { .. } => {
                self.version = self.version.max(MachineVersion::KAFKA);
                return self.apply_for_kafka(at, command, effects);
            }
            QueueCommand::ProduceAs { .. }
            | QueueCommand::KeepProducer { .. }
            | QueueCommand::ForgetProducers { .. } => {
                self.version = self.version.max(MachineVersion::OWNED_PRODUCERS);
                return self.apply_for_kafka(at, command, effects);
            }
            QueueCommand::ProduceIn { .. } | QueueCommand::EndTransaction { .. } => {
                self.version = self.version.max(MachineVersion::TRANSACTIONS);
                return self.apply_for_kafka(at, command, effects);
            }
            QueueCommand::CheckCapacity { queue, messages, bytes } => {
                self.check_capacity(queue, messages, bytes, effects)
            }
            QueueCommand::PauseTimers { queue } => {
                self.version = self.version.max(MachineVersion::PAUSED_TIMERS);
                self.pause_timers(queue);
            }
            QueueCommand::StartTimers { queue } => self.start_timers(queue),
            QueueCommand::Mqtt { queue, request } => {
                self.version = self.version.max(MachineVersion::MQTT);
                return Some(self.apply_for_mqtt(queue, request, effects));
            }
            QueueCommand::PublishOnce { queue, mark, is_request, message } => {
                self.version = self.version.max(MachineVersion::MQTT_EXACTLY_ONCE);
                let reply = self.publish_once(at, queue, &mark, is_request, &message, effects);
                return is_request.then_some(reply);
            }
            QueueCommand::Expire => self.end_leases(effects),
            QueueCommand::RenewLeases => self.renew_leases(),
            // `prepare_streams` has seen it.
            QueueCommand::LeadersClock { .. } => {}
            QueueCommand::Restore { queue, position, returns, message } => {
                self.restore_message(at, queue, position, returns, &message);
            }
            QueueCommand::RestoreDeadLetter { queue, position, letter, message } => {
                self.version = self.version.max(MachineVersion::RESTORED_DEAD_LETTERS);
                self.restore_dead_letter(at, queue, position, *letter, &message, effects);
            }
            QueueCommand::ReserveDeadLetterNumbers { queue, through } => {
                self.version = self.version.max(MachineVersion::RESTORED_DEAD_LETTERS);
                return Some(self.reserve_dead_letter_numbers(queue, through));
            }
            QueueCommand::RestoreReceipts { queue, from, numbers } => {
                self.version = self.version.max(MachineVersion::RESTORED_DEAD_LETTERS);
                return Some(self.restore_receipts(queue, from, &numbers));
            }
            QueueCommand::RestoreChunk { queue, chunk } => self.restore_chunk(at, queue, &chunk),
            QueueCommand::EndStreamRestore { queue, outline } => {
                return Some(self.end_stream_restore(queue, *outline, UsedOffsets { end: 0, is_open_ended: true }));
            }
            QueueCommand::EndStreamRestoreAfter { queue, outline, used } => {
                self.version = self.version.max(MachineVersion::OFFSET_GAPS);
                return Some(self.end_stream_restore(queue, *outline, used));
            }
            QueueCommand::ChooseGap { queue, size } => {
                self.version = self.version.max(MachineVersion::OFFSET_GAPS);
                self.choose_gap(queue, size);
            }
            QueueCommand::RestoreOffsets { queue, records } => return Some(self.restore_offsets(queue, records)),
            QueueCommand::AppendLost { queue, source, record, message } => {
                self.version = self.version.max(MachineVersion::LOST_MESSAGES);
                self.append_lost(at, queue, source, &record, &message, effects);
            }
            QueueCommand::LostProgress { queue, source } => {
                self.version = self.version.max(MachineVersion::LOST_MESSAGES);
                self.dispatch(queue, effects);
                return Some(self.lost_progress(queue, source));
            }
            QueueCommand::Settle { queue, consumer, spans, outcome } => {
                let (now_ms, mut departed) = (self.time_ms, RemovedMessages::default());
                if let Some(queue) = self.touch(queue) {
                    queue.settle(&consumer, &spans, outcome, now_ms, &mut departed);
                }
                self.handle_removed(queue, departed);
            }
            QueueCommand::Credit { queue, consumer, up_to } => {
                if let Some(queue) = self.touch(queue) {
                    queue.credit(&consumer, up_to);
                }
            }
            QueueCommand::Drain { queue, consumer, up_to } => {
                self.version = self.version.max(MachineVersion::AMQP_1);
                return Some(self.drain(queue, &consumer, up_to, at.index, effects).unwrap_or(QueueReply::NoSuchQueue));
            }
            QueueCommand::SubscribeWith { .. } => {
                self.version = self.version.max(MachineVersion::SELECTORS);
                return self.subscribe_with_rules(command, effects);
            }
            QueueCommand::Assign { queue, assignment } => {
                let now_ms = self.time_ms;
                self.touch(queue)?.assign(assignment, now_ms, effects);
            }
            QueueCommand::GroupMessages { queue, grouping } => {
                self.version = self.version.max(MachineVersion::MESSAGE_GROUPS);
                self.group_messages(queue, grouping);
            }
            QueueCommand::SetPaused { .. }
            | QueueCommand::GetToMove { .. }
            | QueueCommand::SubscribeToMove { .. }
            | QueueCommand::Browse { .. } => {
                self.version = self.version.max(MachineVersion::MESSAGE_OPERATIONS);
                return self.apply_message_operation(command, effects);
            }
            QueueCommand::ResumeAtRate { queue, per_second } => {
                self.version = self.version.max(MachineVersion::JOBS);
                return Some(self.resume_at_rate(queue, per_second));
            }
            QueueCommand::Job { queue, command } => {
                self.version = self.version.max(MachineVersion::JOBS);
                return self.apply_for_job(at, queue, *command, effects);
            }
            QueueCommand::StoreForJob { queue, round, position, message } => {
                self.version = self.version.max(MachineVersion::JOBS);
                self.store_for_job(at, queue, (round, position), &message, effects);
            }
            QueueCommand::SetPrefetch { queue, consumer, prefetch } => {
                if let Some(queue) = self.touch(queue) {
                    queue.set_prefetch(&consumer, prefetch);
                }
            }
            QueueCommand::Recover { channel } => self.recover(consumers_of_channel(channel)),
            QueueCommand::ChannelClosed { channel } => {
                self.close(consumers_of_channel(channel), EndedBy::Client, effects);
            }
            QueueCommand::SessionClosed { session } => {
                self.close(consumers_of_session(session), EndedBy::Broker, effects);
            }
            QueueCommand::BootEnded { boot } => {
                self.sequences.end(boot);
                self.close(consumers_of_boot(boot), EndedBy::Broker, effects);
            }
            QueueCommand::TakeDeadLetter { queue, from, number, stored, message } => {
                let origin = DeadLetterOrigin { from, number, stored };
                return Some(self.take_dead_letter(at, queue, origin, &message, effects));
            }
            QueueCommand::OfferDeadLetter { queue, from, number, stored, if_full, message } => {
                let origin = DeadLetterOrigin { from, number, stored };
                return Some(self.offer_dead_letter(at, queue, origin, if_full, &message, effects));
            }
            QueueCommand::CountDeadLetters { queue } => {
                self.version = self.version.max(MachineVersion::WAITING_DEAD_LETTERS);
                return Some(match self.answer(QueueCommand::Stat { queue }, effects) {
                    QueueReply::Stats { stats } => {
                        QueueReply::Counted { stats, dead_letters: self.dead_letters_of(queue) }
                    }
                    other => other,
                });
            }
            QueueCommand::PurgeWithDeadLetters { queue } => {
                self.version = self.version.max(MachineVersion::PURGED_DEAD_LETTERS);
                return Some(match self.answer(QueueCommand::Purge { queue }, effects) {
                    QueueReply::Purged { messages } => {
                        QueueReply::Purged { messages: messages + self.drop_dead_letters_of(queue, effects) }
                    }
                    other => other,
                });
            }
            QueueCommand::DeadLettersStored { spans } => {
                self.record_dead_lettered(&spans);
                let stored = self.dead_letters.stored(&spans);
                self.release(&stored);
                if !stored.is_empty() {
                    self.after_dead_letters_handled(effects);
                }
            }
            QueueCommand::MoveDeadLetters { spans } => {
                if self.dead_letters.park_or_return(&spans) {
                    self.after_dead_letters_handled(effects);
                }
            }
            QueueCommand::RaiseVersion { version } => self.version = self.version.max(version),
            request => return Some(self.answer(request, effects)),
        }
        None
    }

    fn drain(
        &mut self,
        queue: QueueId,
        consumer: &ConsumerId,
        up_to: u64,
        index: u64,
        effects: &mut Vec<QueueEffect>,
    ) -> Option<QueueReply> {
        if let Some(stream) = self.stream(queue) {
            return Some(QueueReply::Drained { last: stream.stable_offset(), is_final: true });
        }
        self.touch(queue)?.credit(consumer, up_to);
        self.dispatch(queue, effects);
        let now_ms = self.time_ms;
        let queue = self.touch(queue)?;
        if let Some(searching) = queue.begin_drain(*consumer, index) {
            return Some(searching);
        }
        let reply = queue.drained(consumer, now_ms);
        queue.credit(consumer, 0);
        reply
    }

    pub(super) fn answer(&mut self, request: QueueCommand, effects: &mut Vec<QueueEffect>) -> QueueReply {
        // A client may learn that a restore is complete before the queue's leader does.
        if let QueueCommand::Subscribe { queue, .. } | QueueCommand::Get { queue, .. } = &request {
            self.start_timers(*queue);
        }
        if let Some(queue) = looks_at_ready_messages(&request)
            && self.version >= MachineVersion::CONSUMERS_BEFORE_REQUESTS
        {
            self.dispatch(queue, effects);
            // What no consumer took may be due now, for example a message with a TTL of 0.
            self.expire_messages_of(queue, self.time_ms);
        }
        match request {
            QueueCommand::CreateQueue { queue, vhost, name, settings } => {
                if !self.queues.contains_key(&queue) && self.deleted.contains(queue) {
                    return QueueReply::NoSuchQueue;
                }
                let recorder = self.events_of_deleted.as_ref().map(|_| Box::default());
                let new = || Box::new(Queue { recorder, ..Queue::new(queue, vhost, name, settings) });
                self.queues.entry(queue).or_insert_with(new).times_deliveries =
                    self.version >= MachineVersion::MESSAGE_OPERATIONS;
                QueueReply::Created
            }
            QueueCommand::DeleteQueue { queue, if_unused, if_empty } => {
                self.delete(queue, if_unused, if_empty, effects)
            }
            QueueCommand::Subscribe { queue, consumer, tag, no_ack, exclusive, prefetch, credit_to, priority } => {
                let tag = Tag::copied(&tag);
                let new = Consumer { tag, no_ack, exclusive, prefetch, credit_to, priority, ..Consumer::default() };
                match self.touch(queue).map(|queue| queue.subscribe(consumer, new)) {
                    Some(Ok(())) => {
                        self.channel_index.add(&self.queues, consumer, queue);
                        QueueReply::Subscribed
                    }
                    Some(Err(_)) => QueueReply::ExclusiveUse,
                    None => QueueReply::NoSuchQueue,
                }
            }
            QueueCommand::Cancel { queue, consumer } => {
                self.leave_streams(&(consumer..=consumer), effects);
                let last = self.touch(queue).and_then(|queue| queue.cancel(&consumer));
                if last.is_some() {
                    self.renew_lease_of(queue);
                    self.drop_if_abandoned(queue, effects);
                }
                QueueReply::Cancelled { last: last.unwrap_or_default() }
            }
            QueueCommand::Get { queue, consumer } => self.get(queue, consumer),
            QueueCommand::Purge { queue } => {
                let mut gone = Vec::new();
                let purged = self.queues.get_mut(&queue).map(|queue| queue.purge(&mut gone));
                self.release(&gone);
                self.update_deadline(queue);
                purged.map_or(QueueReply::NoSuchQueue, |messages| QueueReply::Purged { messages })
            }
            QueueCommand::Stat { queue } => {
                self.renew_lease_of(queue);
                match self.stats(queue) {
                    Some(stats) => QueueReply::Stats { stats },
                    None if self.deleted.contains(queue) => QueueReply::Gone,
                    None => QueueReply::NoSuchQueue,
                }
            }
            QueueCommand::EndRestore { queue, messages } => self.end_restore(queue, messages),
            _ => {
                impossible!("`apply_command` handles all other commands itself");
                QueueReply::NoSuchQueue
            }
        }
    }

    pub(super) fn publish(&mut self, at: MessageRef, id: QueueId, message: &Message, effects: &mut Vec<QueueEffect>) {
        if self.has_streams && self.append(at, id, message, effects) {
            return;
        }
        let (now_ms, version) = (self.time_ms, self.version);
        let Some(queue) = self.touch(id).filter(|queue| !queue.is_duplicate(message)) else { return };
        let held = match version >= MachineVersion::QUEUE_LIMITS {
            true => queue.message_record(at, message, now_ms, version),
            false => MessageRecord { at, size: size_of(message), ..MessageRecord::default() },
        };
        queue.store(held, message, now_ms, version);
        self.live.add(at.index);
        self.drop_excess(id, effects);
    }

    fn get(&mut self, queue: QueueId, consumer: ConsumerId) -> QueueReply {
        let Some(of) = self.queues.get_mut(&queue) else { return QueueReply::NoSuchQueue };
        let got = of.get(consumer, self.time_ms);
        let remaining = of.stats().ready;
        self.renew_lease_of(queue);
        let Some(mut delivery) = got else { return QueueReply::Empty };
        // Replies are kept in snapshots, and those of earlier versions lack this flag.
        delivery.was_only_released &= self.version >= MachineVersion::RABBITMQ_COMPATIBILITY || delivery.releases > 0;
        self.channel_index.add(&self.queues, consumer, queue);
        QueueReply::Got { delivery, remaining }
    }

    fn recover(&mut self, range: RangeInclusive<ConsumerId>) {
        for id in self.channel_index.queues_of(&self.queues, &range) {
            let mut departed = RemovedMessages::default();
            let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.has_consumer_in(&range)) else { continue };
            queue.recover(range.clone(), self.time_ms, &mut departed);
            self.touched.insert(id);
            self.handle_removed(id, departed);
        }
    }

    pub(super) fn close(
        &mut self,
        range: RangeInclusive<ConsumerId>,
        ended_by: EndedBy,
        effects: &mut Vec<QueueEffect>,
    ) {
        self.leave_streams(&range, effects);
        for id in self.channel_index.queues_of(&self.queues, &range) {
            let mut departed = RemovedMessages::default();
            let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.has_consumer_in(&range)) else { continue };
            let ended = queue.close(range.clone(), ended_by, self.time_ms, &mut departed);
            self.touched.insert(id);
            self.handle_removed(id, departed);
            if ended {
                self.renew_lease_of(id);
                self.drop_if_abandoned(id, effects);
            }
        }
    }

    fn delete(&mut self, id: QueueId, if_unused: bool, if_empty: bool, effects: &mut Vec<QueueEffect>) -> QueueReply {
        let Some(stats) = self.stats(id) else {
            // The leader proposes to delete a queue that will never be created, so that gateways stop waiting for it.
            self.deleted.insert(id);
            return QueueReply::NoSuchQueue;
        };
        if if_unused && stats.consumers > 0 {
            return QueueReply::InUse;
        }
        let if_empty = if_empty && self.stream(id).is_none();
        let is_moving = self.job(id).is_some_and(|job| job.taken_count() > 0);
        if if_empty && (stats.ready > 0 || is_moving || self.counts_dead_letters() && self.dead_letters_of(id) > 0) {
            return QueueReply::NotEmpty;
        }
        let dead_letters =
            if self.version >= MachineVersion::DELETED_DEAD_LETTERS { self.dead_letters_of(id) } else { 0 };
        self.remove(id, effects);
        QueueReply::Deleted { messages: stats.ready + dead_letters }
    }

    pub(super) fn remove(&mut self, id: QueueId, effects: &mut Vec<QueueEffect>) {
        let Some(mut queue) = self.queues.remove(&id) else { return };
        self.record_deletion(&mut queue);
        let was_listed = self.deadlines.remove(&(queue.noted_deadline_ms, id));
        invariant!(was_listed == (queue.noted_deadline_ms > 0), "a deleted queue leaves no deadline behind");
        if let Some(stream) = &queue.stream {
            self.deleted_stream = Some((id, stream.used_offsets()));
        }
        let mut gone = Vec::new();
        queue.delete(&mut gone, effects);
        self.mqtt.queue_deleted(id);
        gone.extend(self.dead_letters.forget(id));
        invariant!(self.dead_letters_of(id) == 0, "dead letters are deleted with their queue");
        self.release(&gone);
        self.deleted.insert(id);
        effects.push(QueueEffect::QueueDeleted { queue: id });
    }

    /// Finds a queue, and marks it to deliver messages at the end of the entry.
    pub(super) fn touch(&mut self, id: QueueId) -> Option<&mut Queue> {
        let queue = self.queues.get_mut(&id)?;
        self.touched.insert(id);
        Some(queue)
    }

    /// Delivers messages of a queue at the end of an entry. First removes overdue messages, since a message may be
    /// overdue when it returns to its queue.
    pub(super) fn dispatch(&mut self, id: QueueId, effects: &mut Vec<QueueEffect>) {
        self.follow_job(id, effects);
        if self.queues.get(&id).is_some_and(|queue| queue.ready.has_overdue(self.time_ms)) {
            self.expire_messages_of(id, self.time_ms.saturating_sub(1));
        }
        self.limit_offline_backlog(id);
        if let Some(queue) = self.queues.get_mut(&id).filter(|_| !self.has_gap) {
            queue.dispatch(self.time_ms, effects);
            queue.follow_rules(&mut self.change_logs, self.time_ms, effects);
            self.mqtt.record_backlog(queue);
        }
        self.update_deadline(id);
    }

    /// Handles the messages that left a queue: dead letters are kept until they are stored in their target queues.
    pub(super) fn handle_removed(&mut self, queue: QueueId, departed: RemovedMessages) {
        for dead in departed.dead {
            self.add_dead_letter(queue, dead);
        }
        self.release(&departed.gone);
    }

    /// Called for messages that have left, with the index of the entry that published each.
    pub(super) fn release(&mut self, indexes: &[u64]) {
        if self.repacked.is_empty() {
            return self.count_down(indexes);
        }
        let mut holders = indexes.to_vec();
        holders.sort_unstable();
        holders.iter_mut().for_each(|index| *index = self.repacked.release(*index));
        self.release_contents(&holders);
    }

    /// Called for contents that are no longer needed, with the index of the entry that holds each.
    pub(super) fn release_contents(&mut self, holders: &[u64]) {
        let deaths = self.dead.len();
        self.count_down(holders);
        self.repacked.forget_holders(&self.dead[deaths..]);
    }

    fn count_down(&mut self, indexes: &[u64]) {
        // Many messages leave at the same time when a large queue is purged or deleted.
        if indexes.len() >= MANY {
            let mut sorted = indexes.to_vec();
            sorted.sort_unstable();
            return self.dead.extend(self.live.remove_each(&sorted));
        }
        for same in indexes.chunk_by(u64::eq) {
            if self.live.remove(same[0], same.len() as u32) {
                self.dead.push(same[0]);
            }
        }
    }

    /// Corrects the list `dead` after the entry at `index` was applied. If the entry stores a message, removes it, and
    /// then stores another one, the entry is on the list although it has a live message. This takes it off. `from` is
    /// the length that the list had before the entry was applied.
    fn settle_own_death(&mut self, from: usize, index: u64) {
        if !self.dead[from..].contains(&index) {
            return;
        }
        let recent = self.dead.split_off(from);
        let died = !self.live.holds(index);
        self.dead.extend(recent.into_iter().filter(|other| *other != index).chain(died.then_some(index)));
    }
}

pub(super) fn size_of(message: &Message) -> u32 {
    u32::try_from(message.properties.len() + message.body.len()).unwrap_or(u32::MAX)
}

/// The queue whose ready messages decide the answer to a request.
fn looks_at_ready_messages(request: &QueueCommand) -> Option<QueueId> {
    match request {
        QueueCommand::Get { queue, .. }
        | QueueCommand::Purge { queue }
        | QueueCommand::Stat { queue }
        | QueueCommand::DeleteQueue { queue, if_empty: true, .. } => Some(*queue),
        _ => None,
    }
}

fn consumers_of_channel(channel: ChannelRef) -> RangeInclusive<ConsumerId> {
    ConsumerId { channel, number: 0 }..=ConsumerId { channel, number: u32::MAX }
}

fn consumers_of_session(session: SessionId) -> RangeInclusive<ConsumerId> {
    let first = ChannelRef { session, channel: 0, generation: 0 };
    let last = ChannelRef { session, channel: u16::MAX, generation: u32::MAX };
    ConsumerId { channel: first, number: 0 }..=ConsumerId { channel: last, number: u32::MAX }
}

fn consumers_of_boot(boot: BootId) -> RangeInclusive<ConsumerId> {
    let first = consumers_of_session(SessionId { boot, conn: 0 });
    let last = consumers_of_session(SessionId { boot, conn: u64::MAX });
    *first.start()..=*last.end()
}

impl Machine for QueueMachine {
    type Effect = QueueEffect;

    fn is_stream(&self) -> bool {
        self.has_stream()
    }

    fn is_read_on_followers(&self) -> bool {
        self.has_stream()
    }

    fn apply(&mut self, meta: &ApplyMeta, payload: &Bytes, effects: &mut Vec<QueueEffect>) -> Result<(), DecodeError> {
        if payload.is_empty() {
            return Ok(());
        }
        let entry = Entry::<QueueCommand>::from_bytes(payload)?;
        let deaths = self.dead.len();
        let (dead_letters, deadline_ms) = (self.dead_letters.last(), self.next_deadline_ms());
        self.advance_time(Stamp::from_bits(entry.time_ms), meta.index);
        self.apply_times.record(meta.index, self.time_ms);
        self.prepare_streams(&entry);
        self.may_move = MOVE_AT_ONCE;
        self.new_places.clear();
        self.wake_messages();
        let due = self.expire_messages(self.time_ms.saturating_sub(1));
        self.touched.extend(due);
        let gateways: BTreeSet<BootId> = entry.batches.iter().filter_map(|batch| Some(batch.origin?.boot)).collect();
        let version = self.version;
        for batch in entry.batches {
            self.apply_batch(meta.index, batch, effects);
        }
        if self.version != version {
            self.begin_to_time_deliveries();
        }
        for (boot, seq) in
            gateways.into_iter().map(|boot| (boot, self.sequences.last(boot))).filter(|(_, seq)| *seq > 0)
        {
            effects.push(QueueEffect::Confirm { boot, seq });
        }
        for id in std::mem::take(&mut self.touched) {
            self.dispatch(id, effects);
        }
        // A message with a time to live of 0 expires here, unless it was delivered above.
        self.expire_messages(self.time_ms);
        // That may have freed message groups.
        while let Some(id) = self.touched.pop_first() {
            self.dispatch(id, effects);
        }
        // The leader must learn a new deadline. It must also learn a deadline that has already passed: more messages
        // are due than one entry may move, so the leader must propose another entry immediately.
        let is_new = |at_ms: &u64| Some(*at_ms) != deadline_ms || *at_ms <= self.time_ms;
        if let Some(at_ms) = self.next_deadline_ms().filter(is_new) {
            effects.push(QueueEffect::Deadline { at_ms });
        }
        invariant!(self.dead_letters.last() >= dead_letters, "the numbers of dead letters never go back");
        if self.dead_letters.last() > dead_letters {
            effects.push(QueueEffect::DeadLetters { last: self.dead_letters.last() });
        }
        self.settle_own_death(deaths, meta.index);
        Ok(())
    }

    fn snapshot(&self) -> Bytes {
        let format = match self.version {
            _ if self.queues_with_jobs_or_rate().next().is_some() => SNAPSHOT_WITH_JOBS,
            _ if self.delivery_rules().next().is_some() => SNAPSHOT_WITH_DELIVERY_RULES,
            _ if self.has_offset_gaps() => SNAPSHOT_WITH_OFFSET_GAPS,
            _ if !self.repacked.is_empty() => SNAPSHOT_WITH_REPACKED,
            _ if self.queues_with_special_dispatch().next().is_some() => SNAPSHOT_WITH_MESSAGE_OPERATIONS,
            _ if !self.mqtt.offline_limits.is_empty() => SNAPSHOT_WITH_OFFLINE_LIMITS,
            _ if self.mqtt.has_exchange_ids() => SNAPSHOT_WITH_EXCHANGE_IDS,
            _ if !self.mqtt.sessions.is_empty() => SNAPSHOT_WITH_MQTT,
            _ if self.has_lost_positions() => SNAPSHOT_WITH_LOST,
            _ if self.has_kafka_state() => SNAPSHOT_WITH_KAFKA,
            _ if self.streams().next().is_some() => SNAPSHOT_WITH_STREAMS,
            _ if self.has_forwarded() => SNAPSHOT_WITH_FORWARDED,
            version if version >= MachineVersion::QUEUE_LIMITS => SNAPSHOT_WITH_LIMITS,
            _ => FIRST_SNAPSHOT,
        };
        snapshot::seal(format, |out| {
            self.version.encode(out);
            self.encode_time(out);
            self.queues.encode(out);
            self.deleted.encode(out);
            self.sequences.encode(out);
            self.live.encode(out);
            self.dead_letters.encode(out);
            if format >= SNAPSHOT_WITH_LIMITS {
                self.extensions().encode(out);
            }
            if format >= SNAPSHOT_WITH_FORWARDED {
                self.encode_forwarded(out);
            }
            if format >= SNAPSHOT_WITH_STREAMS {
                self.encode_streams(out);
            }
            if format >= SNAPSHOT_WITH_KAFKA {
                self.encode_kafka_state(out);
            }
            if format >= SNAPSHOT_WITH_LOST {
                self.encode_lost_positions(out);
            }
            if format >= SNAPSHOT_WITH_MQTT {
                self.mqtt.sessions.encode(out);
            }
            if format >= SNAPSHOT_WITH_EXCHANGE_IDS {
                self.mqtt.openings.encode(out);
                self.mqtt.marks.encode(out);
            }
            if format >= SNAPSHOT_WITH_OFFLINE_LIMITS {
                self.mqtt.offline_limits.encode(out);
            }
            if format >= SNAPSHOT_WITH_MESSAGE_OPERATIONS {
                self.encode_message_operations(out);
            }
            if format >= SNAPSHOT_WITH_REPACKED {
                self.repacked.encode(out);
            }
            if format >= SNAPSHOT_WITH_OFFSET_GAPS {
                self.encode_offset_gaps(out);
            }
            if format >= SNAPSHOT_WITH_DELIVERY_RULES {
                self.encode_delivery_rules(out);
            }
            if format >= SNAPSHOT_WITH_JOBS {
                self.encode_jobs_and_rates(out);
            }
        })
    }

    /// Readers may have got other messages under the next offsets.
    fn begin_uncertain_entries(&mut self) {
        self.streams_mut().for_each(|(_, stream)| stream.skip_offsets());
    }

    fn records(&self) -> usize {
        let messages = self.queues.values().map(|queue| queue.ready.len() + queue.unacked as usize);
        let groups = self.queues.values().filter_map(|queue| Some(queue.groups.as_ref()?.records.len()));
        messages.chain(groups).chain(self.streams().map(|(_, stream)| stream.records())).sum()
    }

    fn restore(bytes: &Bytes) -> Result<QueueMachine, DecodeError> {
        snapshot::open("queue snapshot", FIRST_SNAPSHOT..=SNAPSHOT_WITH_JOBS, bytes, |format, input| {
            let version = Codec::decode(input)?;
            let (time_ms, no_cluster_time_since) = decode_time(input)?;
            let mut machine = QueueMachine {
                version,
                time_ms,
                no_cluster_time_since,
                queues: Codec::decode(input)?,
                deleted: Codec::decode(input)?,
                sequences: Codec::decode(input)?,
                live: Codec::decode(input)?,
                dead_letters: Codec::decode(input)?,
                ..QueueMachine::default()
            };
            let has_limits = format >= SNAPSHOT_WITH_LIMITS;
            machine.extend(if has_limits { Codec::decode(input)? } else { Extensions::default() });
            if format >= SNAPSHOT_WITH_FORWARDED {
                machine.decode_forwarded(input)?;
            }
            if format >= SNAPSHOT_WITH_STREAMS {
                machine.decode_streams(input)?;
            }
            if format >= SNAPSHOT_WITH_KAFKA {
                machine.decode_kafka_state(input)?;
            }
            if format >= SNAPSHOT_WITH_LOST {
                machine.decode_lost_positions(input)?;
            }
            if format >= SNAPSHOT_WITH_MQTT {
                machine.mqtt.sessions = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_EXCHANGE_IDS {
                (machine.mqtt.openings, machine.mqtt.marks) = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_OFFLINE_LIMITS {
                machine.mqtt.offline_limits = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_MESSAGE_OPERATIONS {
                machine.decode_message_operations(input)?;
            }
            if format >= SNAPSHOT_WITH_REPACKED {
                machine.repacked = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_OFFSET_GAPS {
                machine.decode_offset_gaps(input)?;
            }
            if format >= SNAPSHOT_WITH_DELIVERY_RULES {
                machine.decode_delivery_rules(input)?;
            }
            if format >= SNAPSHOT_WITH_JOBS {
                machine.decode_jobs_and_rates(input)?;
            }
            machine.begin_to_time_deliveries();
            Ok(machine)
        })
    }

    fn live_from(&self, first: u64) -> Vec<u64> {
        self.live.from(first)
    }

    fn first_live_from(&self, first: u64, count: usize) -> Vec<u64> {
        self.live.each_from(first).take(count).collect()
    }

    fn oldest_live(&self) -> Option<u64> {
        self.live.oldest()
    }

    fn take_dead(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.dead)
    }

    fn digest(&self) -> u64 {
        snapshot::digest(&self.snapshot())
    }

    fn version(&self) -> MachineVersion {
        self.version
    }

    fn check_invariants(&self) -> Result<(), Inconsistency> {
        QueueMachine::check_invariants(self)
    }
}
