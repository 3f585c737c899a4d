//! Checks the invariants of the queue state machine that hold after every log entry, for simulators and tests.

use super::machine::QueueMachine;
use super::message_record::MessageRecord;
use super::state::Queue;
use crate::ids::{ConsumerId, MessageRef, QueueId};
use crate::invariant::Inconsistency;
use std::collections::{BTreeMap, BTreeSet};

impl QueueMachine {
    /// Checks that each message is in one place only, and that counters and indexes agree with the queues.
    ///
    /// # Errors
    /// Describes the first broken invariant.
    pub fn check_invariants(&self) -> Result<(), Inconsistency> {
        let mut places: BTreeSet<MessageRef> = BTreeSet::new();
        let mut live: BTreeMap<u64, u32> = BTreeMap::new();
        let mut place = |queue: QueueId, message: MessageRecord, what: &str| {
            *live.entry(self.stored_at(message.at).index).or_default() += 1;
            match places.insert(message.at) {
                true => Ok(()),
                false => Err(format!("queue {queue}: {:?} is {what} and also in another place", message.at)),
            }
        };
        let mut letters: BTreeMap<QueueId, u64> = BTreeMap::new();
        self.dead_letters.all().for_each(|(queue, ..)| *letters.entry(queue).or_default() += 1);
        for (id, queue) in &self.queues {
            let broken = |found| Inconsistency::Queue { id: *id, found };
            queue.check_invariants(*id, &mut place).map_err(broken)?;
            queue.check_message_groups()?;
            if self.dead_letters_of(*id) != letters.get(id).copied().unwrap_or_default() {
                return Err(broken("its count of dead letters is wrong".to_owned()));
            }
            if self.deleted.recent().any(|deleted| deleted == *id) {
                return Err(Inconsistency::Bookkeeping(format!("queue {id} exists, but is recorded as deleted")));
            }
            if let Some((consumer, _)) =
                queue.positions().find(|(consumer, _)| self.sequences.has_ended(consumer.boot()))
            {
                return Err(broken(format!("{consumer:?} has outlived its boot")));
            }
            if let Some((consumer, _)) =
                queue.positions().find(|(consumer, _)| !self.channel_index.may_use(*consumer, *id))
            {
                return Err(broken(format!("{consumer:?} is missing in the index of users")));
            }
        }
        for (queue, number, message) in self.dead_letters.all() {
            place(queue, message, "a dead letter").map_err(Inconsistency::Bookkeeping)?;
            if !self.queues.contains_key(&queue) || number == 0 || number > self.dead_letters.last() {
                return Err(Inconsistency::Bookkeeping(format!(
                    "dead letter {number} of queue {queue}: there is no such queue or number"
                )));
            }
        }
        for (id, stream) in self.streams() {
            stream.check_invariants(id)?;
            stream.indexes().for_each(|index| *live.entry(index).or_default() += 1);
            if let Some(consumer) = stream.consumers().find(|consumer| self.sequences.has_ended(consumer.boot())) {
                return Err(Inconsistency::Stream { id, found: format!("{consumer:?} has outlived its boot") });
            }
        }
        let published =
            |index| places.range(MessageRef { index, sub: 0 }..=MessageRef { index, sub: u32::MAX }).count();
        if !self.repacked.is_consistent(published) {
            return Err(Inconsistency::Bookkeeping(
                "the places of repacked messages do not agree with them".to_owned(),
            ));
        }
        match self.live.counts_from(0).eq(live) {
            true => Ok(()),
            false => Err(Inconsistency::Bookkeeping(
                "the index of live messages does not agree with the messages".to_owned(),
            )),
        }
    }
}

impl Queue {
    fn check_invariants(
        &self,
        id: QueueId,
        place: &mut dyn FnMut(QueueId, MessageRecord, &str) -> Result<(), String>,
    ) -> Result<(), String> {
        let (mut active, mut exclusive, mut unacked, mut unacked_bytes) = (0, 0, 0, 0);
        let mut in_line: BTreeSet<ConsumerId> = BTreeSet::new();
        for (number, consumer) in &self.consumers {
            for one in consumer.unacked.iter() {
                place(id, one.message, "unacknowledged")?;
                unacked += 1;
                unacked_bytes += u64::from(one.message.size);
            }
            if consumer.unacked.last().is_some_and(|last| last.number > consumer.last) {
                return Err(format!("{number:?} has a delivery above its last one"));
            }
            if consumer.cancelled && consumer.unacked.is_empty() {
                return Err(format!("{number:?} is cancelled without unsettled deliveries, but still exists"));
            }
            if consumer.has_capacity() && !consumer.place.is_taken() {
                return Err(format!("{number:?} has room for a message, but no place in the rotation"));
            }
            active += usize::from(!consumer.cancelled);
            exclusive += usize::from(!consumer.cancelled && consumer.exclusive);
            in_line.extend(consumer.place.is_taken().then_some(*number));
        }
        if let Some(mover) = self.movers.iter().find(|mover| !self.consumers.contains_key(mover)) {
            return Err(format!("{mover:?} has ended, but still counts as a mover"));
        }
        if let Some(id) = self.rules.iter().flat_map(|it| it.consumers()).find(|id| !self.consumers.contains_key(id)) {
            return Err(format!("{id:?} has ended, but still has delivery rules"));
        }
        if !self.ready.is_consistent() {
            return Err("the priorities or due times of the ready messages do not agree with their index".to_owned());
        }
        if self.deadline_ms().unwrap_or_default() != self.noted_deadline_ms {
            return Err(format!("its deadline is {:?}, and {} is noted", self.deadline_ms(), self.noted_deadline_ms));
        }
        if !self.job_agrees_with_messages() {
            return Err("its job does not agree with its messages".into());
        }
        self.taken_by_job().try_for_each(|message| place(id, message, "taken by a job"))?;
        if self.deduplication_index.len() > self.ready.len() + unacked as usize + self.taken_by_job().count() {
            return Err("it knows more values than it has messages".to_owned());
        }
        let ready_bytes = self.ready.iter().map(|message| u64::from(message.size)).sum::<u64>();
        self.ready.iter().try_for_each(|message| place(id, message, "ready"))?;
        let counted = (self.active, self.exclusive, self.unacked, self.unacked_bytes, self.ready.bytes());
        let found = (active, exclusive, unacked, unacked_bytes, ready_bytes);
        if self.id != id || counted != found {
            return Err(format!("its counters are {counted:?}, but it has {found:?}"));
        }
        let out = self.consumers.values().flat_map(|consumer| consumer.unacked.iter());
        if out.map(|one| one.message.body_bytes()).sum::<u64>() != self.unacked_body_bytes {
            return Err(format!("its unsettled bodies do not have {} bytes", self.unacked_body_bytes));
        }
        let rotation: Vec<ConsumerId> = self.rotation.places().map(|(consumer, _)| consumer).collect();
        let known = |(consumer, place)| self.consumers.get(&consumer).is_some_and(|known| known.place == place);
        if rotation.len() != in_line.len() || !self.rotation.places().all(known) {
            return Err(format!("consumers {in_line:?} have places in the rotation, but it holds {rotation:?}"));
        }
        Ok(())
    }
}
