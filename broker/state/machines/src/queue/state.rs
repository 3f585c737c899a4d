//! The state of one queue: its ready messages and its consumers.

use super::assignment::DeliveryRules;
use super::command::{Outcome, QueueSettings, Span};
use super::consumer::{Consumer, Unsettled};
use super::consumer_group_store::ConsumerGroupStore;
use super::consumer_rotation::{Rotation, RotationSlot};
use super::dead_letter_store::{DeadLetterOrigin, DeadMessage, DeathReason, ReceivedDeadLetters, RemovedMessages};
use super::deduplication::DeduplicationIndex;
use super::delivery_rate::DeliveryRate;
use super::effect::{CancelReason, Delivery, QueueEffect, QueueStats};
use super::in_place_restore::Restore;
use super::jobs::{Job, Jobs};
use super::limit_and_delivery_settings::QueueLimits;
use super::message_events::{Fate, MessageEvent, Recorder};
use super::message_groups::Taker;
use super::message_rates::Activity;
use super::message_record::MessageRecord;
use super::monitoring_stats::Usage;
use super::ready_messages::ReadyMessages;
use super::restore_after_failover::LostPositions;
use super::shovel_federation_dedup::ForwardedIds;
use super::stream::Stream;
use super::warning_signs::WarningSigns;
use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::ids::{ConsumerId, MessageRef, QueueId, RaftGroupId};
use crate::{impossible, invariant, planted_bug};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

#[derive(Clone, Debug)]
pub(super) struct Queue {
    pub(super) id: QueueId,
    pub(super) vhost: String,
    pub(super) name: String,
    pub(super) settings: QueueSettings,
    pub(super) limits: QueueLimits,
    pub(super) ready: ReadyMessages,
    pub(super) consumers: BTreeMap<ConsumerId, Consumer>,
    pub(super) rotation: Rotation,
    pub(super) restore: Restore,
    pub(super) lost_positions: LostPositions,
    /// Dead letters from other queues that were stored here.
    pub(super) arrivals: ReceivedDeadLetters,
    /// The last consumer of this `auto_delete` queue has ended. The queue is deleted once its dead letters are stored.
    pub(super) leaving: bool,
    /// Group time (see `QueueMachine::time_ms`) at which the queue is deleted unless somebody uses it (`x-expires`). It
    /// is 0 if the queue has consumers, or has no `x-expires`.
    pub(super) lease_ends_ms: u64,
    /// The consumer that gets the messages of a queue with `x-single-active-consumer`.
    pub(super) active_consumer: Option<ConsumerId>,
    /// Group time since which only movers get messages.
    pub(super) paused_since_ms: Option<u64>,
    /// Movers are not held to it.
    pub(super) rate: Option<DeliveryRate>,
    pub(super) jobs: Option<Box<Jobs>>,
    /// See [`super::pause_and_move_messages`].
    pub(super) movers: BTreeSet<ConsumerId>,
    /// See [`super::assignment`].
    pub(super) rules: Option<Box<DeliveryRules>>,
    /// Derived from the machine's version.
    pub(super) times_deliveries: bool,
    pub(super) deduplication_index: DeduplicationIndex,
    pub(super) forwarded: ForwardedIds,
    /// A stream has its messages here, and none in `ready`.
    pub(super) stream: Option<Box<Stream>>,
    /// Only the queue [`crate::meta::CONSUMER_GROUPS_QUEUE`] has this.
    pub(super) groups: Option<Box<ConsumerGroupStore>>,
    /// Not in snapshots.
    pub(super) activity: Activity,
    /// Not in snapshots.
    pub(super) usage: Usage,
    /// Not in snapshots. Most queues never have any.
    pub(super) signs: Option<Box<WarningSigns>>,
    /// Not in snapshots. See [`super::message_events`].
    pub(super) recorder: Option<Box<Recorder>>,
    /// Derived: the deadline under which `QueueMachine::deadlines` lists this queue; 0 = it is not listed.
    pub(super) noted_deadline_ms: u64,
    /// Derived from `consumers`: number of consumers that were not cancelled, and how many of these are exclusive.
    pub(super) active: usize,
    pub(super) exclusive: usize,
    /// Derived from `consumers`: number of unsettled deliveries, and their size in bytes.
    pub(super) unacked: u64,
    pub(super) unacked_bytes: u64,
    /// Derived from `consumers`: size of the bodies of unsettled deliveries.
    pub(super) unacked_body_bytes: u64,
}

/// The side that ended a session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EndedBy {
    /// The client closed or lost its connection, perhaps because of a message. Returned messages therefore count
    /// towards the delivery limit.
    Client,
    /// The member has stopped or closed the connection. Returned messages do not count towards the delivery limit.
    Broker,
}

/// How a client has returned a message that it has seen.
#[derive(Clone, Copy)]
struct ClientReturn {
    has_failed: bool,
    /// Group time before which the client wants no redelivery.
    until_ms: u64,
}

impl ClientReturn {
    const FAILED: Self = Self { has_failed: true, until_ms: 0 };
    const RELEASED: Self = Self { has_failed: false, until_ms: 0 };
}

/// The consumer was refused: the queue has an exclusive consumer, or the new one wants to be exclusive and the queue
/// has others.
pub(super) struct ExclusiveUse;

impl Queue {
    pub(super) fn new(id: QueueId, vhost: String, name: String, settings: QueueSettings) -> Queue {
        Queue {
            id,
            vhost,
            name,
            settings,
            limits: QueueLimits::default(),
            ready: ReadyMessages::default(),
            consumers: BTreeMap::new(),
            rotation: Rotation::default(),
            restore: Restore::None,
            lost_positions: LostPositions::new(),
            arrivals: ReceivedDeadLetters::default(),
            leaving: false,
            lease_ends_ms: 0,
            active_consumer: None,
            paused_since_ms: None,
            rate: None,
            jobs: None,
            movers: BTreeSet::new(),
            rules: None,
            times_deliveries: false,
            deduplication_index: DeduplicationIndex::default(),
            forwarded: ForwardedIds::default(),
            stream: None,
            groups: None,
            activity: Activity::default(),
            usage: Usage::default(),
            signs: None,
            recorder: None,
            noted_deadline_ms: 0,
            active: 0,
            exclusive: 0,
            unacked: 0,
            unacked_bytes: 0,
            unacked_body_bytes: 0,
        }
    }

    pub(super) fn stats(&self) -> QueueStats {
        if let Some(stream) = &self.stream {
            return QueueStats { ready: stream.messages(), ready_bytes: stream.bytes(), ..QueueStats::default() };
        }
        QueueStats {
            ready: self.ready.len() as u64,
            ready_bytes: self.ready.bytes(),
            unacked: self.unacked + self.job().map_or(0, Job::taken_count),
            unacked_bytes: self.unacked_bytes + self.job().map_or(0, Job::taken_bytes),
            consumers: self.active as u64,
        }
    }

    /// Records a dead letter from another queue. True if it is new here and must be added; see [`ReceivedDeadLetters::admit`].
    pub(super) fn admit(&mut self, origin: DeadLetterOrigin, now_ms: u64) -> bool {
        self.arrivals.admit(origin, now_ms)
    }

    /// True if the queue has had this dead letter, or the letter is not sent any more.
    pub(super) fn has_had(&self, from: RaftGroupId, number: u64) -> bool {
        self.arrivals.has_had(from, number)
    }

    /// The messages that no consumer holds, and how often each was delivered before.
    pub(super) fn waiting(&self) -> Vec<(MessageRef, u32)> {
        self.ready.iter().chain(self.copy_of_taken()).map(|message| (message.at, message.times_delivered())).collect()
    }

    /// Adds a consumer. Has no effect if the consumer exists.
    pub(super) fn subscribe(&mut self, id: ConsumerId, consumer: Consumer) -> Result<(), ExclusiveUse> {
        if self.consumers.contains_key(&id) {
            return Ok(());
        }
        if self.exclusive > 0 || (consumer.exclusive && self.active > 0) {
            return Err(ExclusiveUse);
        }
        self.active += 1;
        self.exclusive += usize::from(consumer.exclusive);
        invariant!(self.exclusive == 0 || self.active == 1, "an exclusive consumer is the only active one");
        self.consumers.insert(id, consumer);
        (self.leaving, self.lease_ends_ms) = (false, 0);
        self.offer(id);
        Ok(())
    }

    /// Cancels a consumer, which keeps its unsettled deliveries. Returns the number of its last delivery, or `None` if
    /// the consumer does not exist or was already cancelled.
    pub(super) fn cancel(&mut self, id: &ConsumerId) -> Option<u64> {
        let consumer = self.consumers.get_mut(id).filter(|consumer| !consumer.cancelled)?;
        let last = consumer.last;
        consumer.cancelled = true;
        invariant!(self.active > 0, "a consumer counts as active until it is cancelled");
        self.active -= 1;
        self.exclusive -= usize::from(consumer.exclusive);
        self.rotation.remove(consumer.priority, std::mem::take(&mut consumer.place));
        self.rules.iter_mut().for_each(|rules| rules.cancel(id));
        self.forget_if_done(id);
        Some(last)
    }

    /// Settles deliveries. `departed` gets each message that does not return to the queue.
    pub(super) fn settle(
        &mut self,
        id: &ConsumerId,
        spans: &[Span],
        outcome: Outcome,
        now_ms: u64,
        departed: &mut RemovedMessages,
    ) {
        let taker = self.taker(id);
        let is_final = matches!(outcome, Outcome::Ack | Outcome::Reject);
        let outcome = if taker == Taker::Mover && !is_final { Outcome::Return } else { outcome };
        for span in spans {
            while let Some(message) = self.take_unacked(id, span) {
                planted_bug!(AckedReturns => let outcome = super::planted_bugs::requeue_some_acks(outcome, &message));
                if is_final {
                    self.unmark(&message.at);
                }
                match outcome {
                    _ if !is_final && self.take_if_marked(&message) => {}
                    Outcome::Ack => {
                        self.activity.acknowledged.count(now_ms);
                        self.record(|queue| MessageEvent::Ended(message.at, queue.fate_after_ack(id)));
                        self.deduplication_index.forget(&message.at);
                        departed.gone.push(message.at.index);
                    }
                    Outcome::Reject => self.give_up(message, DeathReason::Rejected, departed),
                    Outcome::Requeue => self.put_back(message, id, ClientReturn::FAILED, now_ms, departed),
                    Outcome::Release => self.put_back(message, id, ClientReturn::RELEASED, now_ms, departed),
                    Outcome::Delay { until_ms, has_failed } => {
                        self.put_back(message, id, ClientReturn { has_failed, until_ms }, now_ms, departed)
                    }
                    // Later messages may already have been delivered, so the next consumer gets this one out of order
                    // and marked as redelivered.
                    Outcome::Return => self.ready.put_back(MessageRecord { redelivered: true, ..message }),
                    Outcome::Decline => {
                        self.count_return(&message, *id, now_ms);
                        self.ready.put_back(MessageRecord { redelivered: true, ..message })
                    }
                }
                self.ready.settled(&message, taker);
            }
        }
        self.forget_if_done(id);
        self.offer(*id);
    }

    pub(super) fn take_unacked(&mut self, id: &ConsumerId, span: &Span) -> Option<MessageRecord> {
        let consumer = self.consumers.get_mut(id)?;
        let message = match span.first >= span.last {
            true => consumer.unacked.remove(&span.first)?.message,
            false => consumer.unacked.remove_first_in(span.first, span.last)?.message,
        };
        invariant!(self.unacked > consumer.unacked.len() as u64, "a queue counts each consumer's unsettled deliveries");
        self.unacked -= 1;
        self.unacked_bytes -= u64::from(message.size);
        self.unacked_body_bytes -= message.body_bytes();
        invariant!(self.unacked > 0 || self.unacked_bytes == 0, "the last settlement leaves no unsettled bytes");
        Some(message)
    }

    /// Returns a message to its place, or dead-letters or drops it if it has exceeded the delivery limit.
    fn put_back(
        &mut self,
        mut message: MessageRecord,
        by: &ConsumerId,
        how: ClientReturn,
        now_ms: u64,
        departed: &mut RemovedMessages,
    ) {
        match how.has_failed {
            true => message.returns = message.returns.saturating_add(1),
            false => message.releases = message.releases.saturating_add(1),
        }
        message.redelivered = true;
        match self.settings.delivery_limit {
            // As in RabbitMQ's quorum queues: with a limit of 2 a message is delivered three times.
            Some(limit) if how.has_failed && message.returns > limit => {
                self.give_up(message, DeathReason::DeliveryLimit, departed)
            }
            _ => {
                let ready_ms = self.delayed_until_ms(&message, how, now_ms);
                // Retries with a backoff are intended.
                if ready_ms == 0 {
                    self.count_return(&message, *by, now_ms);
                }
                self.ready.put_back(MessageRecord { ready_ms, ..message })
            }
        }
    }

    /// Group time until which a returned message is delayed; 0 = not at all. A message that expires earlier is delayed
    /// only until it expires.
    fn delayed_until_ms(&self, message: &MessageRecord, how: ClientReturn, now_ms: u64) -> u64 {
        let pause_ms = match self.limits.retry {
            _ if how.until_ms > now_ms => (how.until_ms - now_ms).min(crate::router::MAX_DELAY_MS),
            Some(retry) if retry.applies_to(how.has_failed) => retry.pause_ms(message.returns),
            _ => return 0,
        };
        planted_bug!(RetriedAtOnce => return 0);
        let ready_ms = now_ms.saturating_add(pause_ms);
        if message.due_ms > 0 { ready_ms.min(message.due_ms + 1) } else { ready_ms }
    }

    pub(super) fn give_up(&mut self, message: MessageRecord, reason: DeathReason, departed: &mut RemovedMessages) {
        match self.settings.dead_letters {
            true => departed.dead.push(DeadMessage { message, reason }),
            false => {
                self.count_drop(reason);
                self.record(|_| MessageEvent::Ended(message.at, Fate::of_dropped(reason)));
                departed.gone.push(message.at.index);
            }
        }
        planted_bug!(RejectedStillKnown if reason == DeathReason::Rejected => return);
        planted_bug!(ExpiredStillKnown if reason == DeathReason::Expired => return);
        planted_bug!(DroppedStillKnown if reason == DeathReason::MaxLength => return);
        self.deduplication_index.forget(&message.at);
    }

    pub(super) fn set_prefetch(&mut self, id: &ConsumerId, prefetch: u32) {
        if let Some(consumer) = self.consumers.get_mut(id) {
            consumer.prefetch = prefetch;
        }
        self.offer(*id);
    }

    pub(super) fn credit(&mut self, id: &ConsumerId, up_to: u64) {
        if let Some(consumer) = self.consumers.get_mut(id) {
            consumer.credit_to = match up_to {
                0 => consumer.last,
                _ => consumer.credit_to.max(up_to),
            };
        }
        self.offer(*id);
    }

    /// The reply to a drain, after [`Queue::dispatch`]. Overdue messages may hide others.
    pub(super) fn drained(&self, id: &ConsumerId, now_ms: u64) -> Option<super::QueueReply> {
        let Consumer { last, credit_to, .. } = *self.consumers.get(id)?;
        Some(super::QueueReply::Drained { last, is_final: last < credit_to && !self.ready.has_overdue(now_ms) })
    }

    /// Takes one message for a `basic.get`. A repeated call for the same consumer returns the same delivery.
    pub(super) fn get(&mut self, id: ConsumerId, now_ms: u64) -> Option<Delivery> {
        if let Some(consumer) = self.consumers.get(&id) {
            let first = consumer.unacked.first()?;
            return Some(self.delivery(id, first.number, &first.message));
        }
        self.refill_rate(now_ms);
        let message = match self.taker(&id) {
            Taker::Consumer(_) if self.paused_since_ms.is_some() || self.rate_allowance() == 0 => None,
            _ if self.ready.grouped.is_none() || self.ready.has_overdue(now_ms) => self.ready.pop_current(now_ms),
            Taker::Consumer(_) => self.get_from_groups(id),
            Taker::Mover => self.ready.pop_first(Some(Taker::Mover)),
        }?;
        let mut consumer = Consumer { cancelled: true, ..Consumer::default() };
        let number = consumer.take(message, self.time_to_record(now_ms));
        self.consumers.insert(id, consumer);
        self.count_unacked(&id, &message, now_ms);
        Some(self.delivery(id, number, &message))
    }

    /// True if one of the consumers in `range` exists here, even if it was cancelled.
    pub(super) fn has_consumer_in(&self, range: &RangeInclusive<ConsumerId>) -> bool {
        self.consumers.range(range.clone()).next().is_some()
    }

    /// Puts all unsettled messages of the consumers in `range` back into the queue. The consumers continue. Messages
    /// over the delivery limit go to `departed`.
    pub(super) fn recover(&mut self, range: RangeInclusive<ConsumerId>, now_ms: u64, departed: &mut RemovedMessages) {
        for id in self.ids(range) {
            self.settle(&id, &[Span { first: 0, last: u64::MAX }], Outcome::Requeue, now_ms, departed);
        }
    }

    /// Ends the consumers in `range` and puts their unsettled messages back into the queue. True if one of the
    /// consumers was not cancelled before.
    pub(super) fn close(
        &mut self,
        range: RangeInclusive<ConsumerId>,
        ended_by: EndedBy,
        now_ms: u64,
        departed: &mut RemovedMessages,
    ) -> bool {
        let mut ended = false;
        for id in self.ids(range.clone()) {
            ended |= self.cancel(&id).is_some();
            planted_bug!(UnackedDropped => self.drop_unacked(&id));
        }
        match ended_by {
            EndedBy::Client => self.recover(range.clone(), now_ms, departed),
            EndedBy::Broker => self.take_back(range.clone()),
        }
        invariant!(!self.has_consumer_in(&range), "no consumer outlives its channel");
        ended
    }

    /// Puts all unsettled messages of ended consumers back into the queue. This does not count towards the delivery
    /// limit. The clients may never have received the messages, and no message has caused the end of these consumers.
    fn take_back(&mut self, range: RangeInclusive<ConsumerId>) {
        for id in self.ids(range) {
            while let Some(message) = self.take_unacked(&id, &Span { first: 0, last: u64::MAX }) {
                self.return_unseen(&id, message);
            }
            self.forget_if_done(&id);
        }
    }

    fn return_unseen(&mut self, from: &ConsumerId, message: MessageRecord) {
        if !self.take_if_marked(&message) {
            self.ready.put_back(MessageRecord { redelivered: true, ..message });
        }
        self.ready.settled(&message, self.taker(from));
    }

    /// Ends all consumers without effects, and puts their unsettled messages back into the queue. This does not count
    /// towards the delivery limit, since the consumers did not cause it.
    pub(super) fn forget_consumers(&mut self) {
        for (id, consumer) in std::mem::take(&mut self.consumers) {
            for Unsettled { message, .. } in consumer.unacked.iter() {
                self.return_unseen(&id, message);
            }
        }
        self.movers.clear();
        self.rules.iter_mut().for_each(|rules| rules.forget_consumers());
        self.rotation = Rotation::default();
        (self.active, self.exclusive, self.unacked, self.unacked_bytes) = (0, 0, 0, 0);
        self.unacked_body_bytes = 0;
    }

    pub(super) fn begin_incarnation(&mut self, counter: u32) {
        let consumers = self.consumers.values_mut().filter(|consumer| !consumer.cancelled);
        consumers.for_each(|consumer| consumer.begin_incarnation(counter));
    }

    /// See [`ReceivedDeadLetters::rewind`].
    pub(super) fn forget_later_arrivals(&mut self, incarnations: &BTreeMap<RaftGroupId, u32>) {
        self.arrivals.rewind(incarnations);
    }

    /// For each ready or unsettled message, the index of the log entry that published it. The index is repeated if
    /// an entry holds several messages.
    pub(super) fn indexes(&self) -> impl Iterator<Item = u64> {
        let out = self.consumers.values().flat_map(|consumer| consumer.unacked.iter());
        self.ready.indexes().chain(out.map(|one| one.message).chain(self.taken_by_job()).map(|it| it.at.index))
    }

    /// Removes the messages whose contents were in lost log entries, including unsettled messages. Returns the index of
    /// the log entry of each message.
    pub(super) fn lose(&mut self, is_lost_at: &dyn Fn(MessageRef) -> bool) -> Vec<u64> {
        let is_lost = |message: &MessageRecord| is_lost_at(message.at);
        let is_lost_entry = |index| is_lost_at(MessageRef { index, sub: 0 });
        let mut lost: Vec<u64> = self.ready.iter().filter(is_lost).map(|message| message.at.index).collect();
        if !lost.is_empty() {
            self.ready.rebuild(|message| (!is_lost(&message)).then_some(message));
        }
        let is_out = |(id, consumer): (&ConsumerId, &Consumer)| {
            let numbers = consumer.unacked.iter().filter(|one| is_lost(&one.message)).map(|one| one.number);
            (*id, numbers.collect::<Vec<u64>>())
        };
        let out: Vec<(ConsumerId, Vec<u64>)> = self.consumers.iter().map(is_out).collect();
        for (id, numbers) in out.into_iter().filter(|(_, numbers)| !numbers.is_empty()) {
            let taken = numbers.iter().filter_map(|number| self.take_unacked(&id, &Span::one(*number)));
            for message in taken.collect::<Vec<MessageRecord>>() {
                self.ready.settled(&message, self.taker(&id));
                lost.push(message.at.index);
            }
            self.forget_if_done(&id);
            self.offer(id);
        }
        if !lost.is_empty() || self.stream.as_ref().is_some_and(|stream| stream.indexes().any(is_lost_entry)) {
            self.arrivals.forget_what_is_here();
            self.deduplication_index.forget_entries(is_lost_at);
            // A link may bring a lost message again.
            self.forwarded.forget_up_to(u64::MAX);
        }
        lost
    }

    /// True if the queue has no consumers, and either is `auto_delete` or was not used for as long as `x-expires` says.
    /// Only call this after a consumer has ended or the time of `x-expires` is over: a new queue has no consumers yet,
    /// and must stay.
    pub(super) fn is_abandoned(&self, now_ms: u64) -> bool {
        self.active == 0 && (self.settings.auto_delete || self.is_lease_over(now_ms))
    }

    /// Drops all ready messages, and returns their number. Adds the index of the log entry of each message to `gone`.
    pub(super) fn purge(&mut self, gone: &mut Vec<u64>) -> u64 {
        let messages = self.ready.len() as u64;
        planted_bug!(PurgeTakesAll => self.forget_unsettled(gone));
        self.record(|queue| MessageEvent::Purged(queue.ready.iter().map(|message| message.at).collect()));
        gone.reserve(self.ready.len());
        for message in self.ready.iter() {
            self.deduplication_index.forget(&message.at);
            gone.push(message.at.index);
        }
        self.ready.purge();
        messages
    }

    /// Deletes the queue and cancels its consumers. Adds the index of the log entry of each message to `gone`.
    pub(super) fn delete(mut self, gone: &mut Vec<u64>, effects: &mut Vec<QueueEffect>) {
        self.purge(gone);
        gone.extend(self.taken_by_job().map(|message| message.at.index));
        if let Some(stream) = &self.stream {
            let (queue, reason) = (self.id, CancelReason::QueueDeleted);
            gone.extend(stream.indexes());
            effects.extend(stream.consumers().map(|consumer| QueueEffect::ConsumerCancelled {
                consumer,
                queue,
                reason,
            }));
        }
        for (id, consumer) in &self.consumers {
            gone.extend(consumer.unacked.iter().map(|one| one.message.at.index));
            if !consumer.cancelled {
                let reason = CancelReason::QueueDeleted;
                effects.push(QueueEffect::ConsumerCancelled { consumer: *id, queue: self.id, reason });
            }
        }
    }

    /// Delivers ready messages to the consumers that have capacity, in turn.
    pub(super) fn dispatch(&mut self, now_ms: u64, effects: &mut Vec<QueueEffect>) {
        self.refill_rate(now_ms);
        if self.ready.has_overdue(now_ms) {
            return; // Overdue messages must leave first, and one entry removes only a limited number.
        }
        if self.has_special_dispatch() {
            self.dispatch_to_movers(now_ms, effects);
            if self.paused_since_ms.is_some() {
                return;
            }
            if self.ready.grouped.is_some() {
                return self.dispatch_to_groups(now_ms, effects);
            }
        }
        if self.has_rules_in_effect() {
            return self.dispatch_by_rules(now_ms, effects);
        }
        if self.limits.single_active {
            return self.dispatch_to_active(now_ms, effects);
        }
        let delivered_ms = self.time_to_record(now_ms);
        while !self.ready.is_empty() && self.rate_allowance() > 0 {
            let Some(id) = self.rotation.next() else { break };
            let Some(consumer) = self.consumers.get_mut(&id) else {
                impossible!("each consumer in the rotation exists");
                continue;
            };
            invariant!(consumer.place.is_taken(), "a consumer in the rotation knows its slot");
            consumer.place = RotationSlot::default();
            if !consumer.has_capacity() {
                continue;
            }
            let Some(message) = self.ready.pop() else {
                impossible!("a line that is not empty has a next message");
                break;
            };
            let number = consumer.take(message, delivered_ms);
            if consumer.has_capacity() {
                consumer.place = self.rotation.push(consumer.priority, id);
            }
            self.count_unacked(&id, &message, now_ms);
            effects.push(QueueEffect::Deliver { delivery: self.delivery(id, number, &message) });
        }
        self.rotation.tidy();
    }

    pub(super) fn has_capacity(&self, id: &ConsumerId) -> bool {
        self.consumers.get(id).is_some_and(Consumer::has_capacity)
    }

    /// The consumer whose turn it is. It keeps its place until it gets a message.
    pub(super) fn next_with_capacity(&mut self) -> Option<ConsumerId> {
        loop {
            let (_, id) = self.rotation.first()?;
            let consumer = self.consumers.get_mut(&id)?;
            if consumer.has_capacity() {
                return Some(id);
            }
            consumer.place = RotationSlot::default();
            self.rotation.next();
        }
    }

    /// Delivers a message to a consumer with capacity, whether or not it is that one's turn.
    pub(super) fn deliver_to(&mut self, id: ConsumerId, message: MessageRecord, now_ms: u64) -> Option<QueueEffect> {
        let delivered_ms = self.time_to_record(now_ms);
        let consumer = self.consumers.get_mut(&id)?;
        let number = consumer.take(message, delivered_ms);
        let place = std::mem::take(&mut consumer.place);
        if self.rotation.first() == Some((consumer.priority, id)) {
            self.rotation.next();
        } else {
            self.rotation.remove(consumer.priority, place);
        }
        if consumer.has_capacity() {
            consumer.place = self.rotation.push(consumer.priority, id);
        }
        self.count_unacked(&id, &message, now_ms);
        Some(QueueEffect::Deliver { delivery: self.delivery(id, number, &message) })
    }

    /// See [`Unsettled::delivered_ms`].
    pub(super) fn time_to_record(&self, now_ms: u64) -> u64 {
        if self.times_deliveries { now_ms } else { 0 }
    }

    /// All ready and unsettled messages, in the order of publishing.
    pub(super) fn messages(&self) -> Vec<(MessageRef, u32)> {
        let unsettled = self.consumers.values().flat_map(|consumer| consumer.unacked.iter().map(|one| one.message));
        let all = self.ready.iter().chain(unsettled).chain(self.taken_by_job());
        let mut all: Vec<_> = all.map(|message| (message.at, message.size)).collect();
        all.sort_unstable();
        all
    }

    /// Every consumer and the number of its last delivery.
    pub(super) fn positions(&self) -> impl Iterator<Item = (ConsumerId, u64)> {
        self.consumers.iter().map(|(id, consumer)| (*id, consumer.last))
    }

    /// At most `limit` unsettled deliveries of a consumer above a delivery number, and the number up to which this list
    /// is complete.
    pub(super) fn unsettled_after(&self, id: ConsumerId, number: u64, limit: usize) -> Option<(u64, Vec<Delivery>)> {
        let consumer = self.consumers.get(&id)?;
        let Some(start) = number.checked_add(1) else { return Some((consumer.last, Vec::new())) };
        let mut rest = consumer.unacked.from(start);
        let deliveries: Vec<_> =
            rest.by_ref().take(limit).map(|one| self.delivery(id, one.number, &one.message)).collect();
        let through = match (rest.next(), deliveries.last()) {
            (Some(_), Some(last)) => last.number,
            (Some(_), None) => number,
            (None, _) => consumer.last,
        };
        Some((through, deliveries))
    }

    pub(super) fn delivery(&self, consumer: ConsumerId, number: u64, message: &MessageRecord) -> Delivery {
        Delivery {
            queue: self.id,
            consumer,
            number,
            message: message.at,
            size: message.size,
            delivery_count: message.times_delivered(),
            was_only_released: message.redelivered && message.returns == 0,
            releases: message.releases,
        }
    }

    pub(super) fn count_unacked(&mut self, to: &ConsumerId, message: &MessageRecord, now_ms: u64) {
        if let Some(rate) = self.rate.as_mut().filter(|_| !self.movers.contains(to)) {
            rate.spend();
        }
        invariant!(message.ready_ms == 0 || !self.movers.is_empty(), "a message is not delivered during its backoff");
        self.delivered(message.redelivered, now_ms);
        self.record_delivery(to, message.at);
        self.unacked += 1;
        self.unacked_bytes += u64::from(message.size);
        self.unacked_body_bytes += message.body_bytes();
    }

    fn ids(&self, range: RangeInclusive<ConsumerId>) -> Vec<ConsumerId> {
        self.consumers.range(range).map(|(id, _)| *id).collect()
    }

    /// Adds a consumer to the rotation if it has capacity and no place there yet.
    fn offer(&mut self, id: ConsumerId) {
        let waits = |consumer: &&mut Consumer| !consumer.place.is_taken() && consumer.has_capacity();
        if let Some(consumer) = self.consumers.get_mut(&id).filter(waits) {
            consumer.place = self.rotation.push(consumer.priority, id);
        }
    }

    fn forget_if_done(&mut self, id: &ConsumerId) {
        if self.consumers.get(id).is_some_and(|consumer| consumer.cancelled && consumer.unacked.is_empty()) {
            self.consumers.remove(id);
            self.movers.remove(id);
            self.forget_rules_of(id);
            invariant!(self.unacked == 0 || !self.consumers.is_empty(), "each unsettled delivery has a consumer");
        }
    }
}

impl Codec for Queue {
    fn encode(&self, out: &mut Writer) {
        self.id.encode(out);
        self.vhost.encode(out);
        self.name.encode(out);
        self.settings.encode(out);
        self.ready.encode(out);
        self.consumers.encode(out);
        self.rotation.encode(out);
        self.restore.encode(out);
        self.arrivals.encode(out);
        self.leaving.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut queue =
            Queue::new(Codec::decode(input)?, Codec::decode(input)?, Codec::decode(input)?, Codec::decode(input)?);
        queue.ready = Codec::decode(input)?;
        queue.consumers = Codec::decode(input)?;
        queue.rotation = Codec::decode(input)?;
        queue.restore = Codec::decode(input)?;
        queue.arrivals = Codec::decode(input)?;
        queue.leaving = Codec::decode(input)?;
        for (id, place) in queue.rotation.places() {
            if let Some(consumer) = queue.consumers.get_mut(&id) {
                consumer.place = place;
            }
        }
        for consumer in queue.consumers.values() {
            queue.active += usize::from(!consumer.cancelled);
            queue.exclusive += usize::from(!consumer.cancelled && consumer.exclusive);
            queue.unacked += consumer.unacked.len() as u64;
            queue.unacked_bytes += consumer.unacked.iter().map(|one| u64::from(one.message.size)).sum::<u64>();
            queue.unacked_body_bytes += consumer.unacked.iter().map(|one| one.message.body_bytes()).sum::<u64>();
        }
        queue.usage = Usage::beginning_with(&queue);
        Ok(queue)
    }
}
