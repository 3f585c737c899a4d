//! Tracks the stream consumers that subscribe under a name. Each name has a stored offset, and one active consumer at a
//! time.
//!
//! A stream keeps no state for other readers.
//!
//! The active consumer has an *epoch*, with a number that the stream never uses again. Only an offset that comes with
//! the present epoch is stored. An epoch ends when its consumer does, or releases it.
//!
//! In a plain stream, the active consumer stays. Partition `i` of a super stream is due to consumer `i mod n` of the
//! name's `n` consumers, in the order of their ids. That order is by connection, so it is the same in all partitions.
//! An active consumer that is not the due one is asked to release its epoch.

use super::state::Stream;
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_struct};
use crate::ids::{ConsumerId, QueueId};
use crate::invariant::Inconsistency;
use crate::queue::numbering_after_recovery::last_number_before;
use crate::queue::{QueueEffect, QueueReply};
use crate::{impossible, invariant, planted_bug};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The most names of one stream. A stored offset stays until somebody deletes it, and a client that makes up a new name
/// at each start must not fill the memory.
pub const MAX_NAMES: usize = 10_000;

/// A name and its consumers, as they are shown to people.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedConsumer {
    pub name: String,
    /// The stored offset: the one to read next.
    pub offset: u64,
    /// The number of messages from that offset on.
    pub lag: u64,
    pub active: Option<ConsumerId>,
    /// The number of its other consumers.
    pub waiting: u64,
}

#[derive(Clone, Copy, Debug)]
struct ConsumerEpoch {
    consumer: ConsumerId,
    number: u64,
    /// The consumer was asked to release the epoch.
    ends: bool,
}

#[derive(Clone, Debug, Default)]
struct Name {
    stored: u64,
    /// Including the active one.
    consumers: BTreeSet<ConsumerId>,
    /// `None` only if there are no consumers.
    epoch: Option<ConsumerEpoch>,
}

codec_struct! {
    NamedConsumer { name, offset, lag, active, waiting }
    ConsumerEpoch { consumer, number, ends }
    Name { stored, consumers, epoch }
}

impl Name {
    fn effect(&self, queue: QueueId) -> Option<QueueEffect> {
        let ConsumerEpoch { consumer, number, ends } = self.epoch?;
        Some(QueueEffect::StreamConsumerEpoch { consumer, queue, epoch: number, stored: self.stored, ends })
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct NamedConsumers {
    names: BTreeMap<String, Name>,
    last_epoch: u64,
    /// Derived: the name of each consumer.
    name_of: BTreeMap<ConsumerId, String>,
}

impl Stream {
    pub fn named_consumers(&self) -> impl Iterator<Item = NamedConsumer> {
        self.names.names.iter().map(|(name, of)| NamedConsumer {
            name: name.clone(),
            offset: of.stored,
            lag: self.lag_from(of.stored),
            active: of.epoch.map(|epoch| epoch.consumer),
            waiting: of.consumers.len().saturating_sub(1) as u64,
        })
    }

    pub fn stored_offset(&self, name: &str) -> Option<u64> {
        self.names.names.get(name).map(|of| of.stored)
    }

    /// The number of names.
    pub fn stored_offsets(&self) -> usize {
        self.names.names.len()
    }

    /// The active and the waiting consumers of all names.
    pub(in crate::queue) fn consumers(&self) -> impl Iterator<Item = ConsumerId> {
        self.names.name_of.keys().copied()
    }

    /// The present epochs, for gateways that may have missed them.
    pub(super) fn consumer_epochs(&self, queue: QueueId) -> impl Iterator<Item = QueueEffect> {
        self.names.names.values().filter_map(move |name| name.effect(queue))
    }

    /// A new name begins with the stored offset `start`.
    pub(super) fn join(
        &mut self,
        queue: QueueId,
        consumer: ConsumerId,
        name: &str,
        start: u64,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        let NamedConsumers { names, name_of, .. } = &mut self.names;
        if names.len() >= MAX_NAMES && !names.contains_key(name) {
            return QueueReply::TooManyNames;
        }
        if name_of.contains_key(&consumer) {
            return QueueReply::Subscribed;
        }
        name_of.insert(consumer, name.to_owned());
        let of =
            names.entry(name.to_owned()).or_insert_with(|| Name { stored: start.min(self.next), ..Name::default() });
        let is_new = of.consumers.insert(consumer);
        invariant!(is_new, "each consumer of a name is in the index of consumers");
        planted_bug!(TwoActiveOfName => of.epoch = None);
        self.choose(queue, name, effects);
        QueueReply::Subscribed
    }

    /// Ends the consumers in `range`.
    pub(super) fn leave(&mut self, queue: QueueId, range: RangeInclusive<ConsumerId>, effects: &mut Vec<QueueEffect>) {
        let NamedConsumers { names, name_of, .. } = &mut self.names;
        let leaving: Vec<ConsumerId> = name_of.range(range).map(|(consumer, _)| *consumer).collect();
        let mut changed = BTreeSet::new();
        for (consumer, name) in leaving.iter().filter_map(|consumer| name_of.remove_entry(consumer)) {
            if let Some(of) = names.get_mut(&name) {
                let was_there = of.consumers.remove(&consumer);
                invariant!(was_there, "each consumer in the index is listed under its name");
                of.epoch.take_if(|epoch| epoch.consumer == consumer);
            }
            changed.insert(name);
        }
        changed.iter().for_each(|name| self.choose(queue, name, effects));
    }

    /// Stores the offset of the consumer that has this epoch. With `release`, the epoch ends.
    pub(super) fn store_offset(
        &mut self,
        queue: QueueId,
        consumer: ConsumerId,
        number: u64,
        offset: u64,
        release: bool,
        effects: &mut Vec<QueueEffect>,
    ) {
        let Some(name) = self.names.name_of.get(&consumer).cloned() else { return };
        // A higher number is that of a reset which a recovery has lost.
        let has_epoch =
            |of: &&mut Name| of.epoch.is_some_and(|epoch| epoch.consumer == consumer && epoch.number <= number);
        let Some(of) = self.names.names.get_mut(&name).filter(has_epoch) else { return };
        of.stored = offset.min(self.next);
        if release {
            of.epoch = None;
            self.choose(queue, &name, effects);
        }
    }

    /// Sets the stored offset of a name, or deletes it. The active consumer goes on from there in a new epoch, so that
    /// the offsets that it has sent meanwhile do not count.
    pub(super) fn reset_offset(
        &mut self,
        queue: QueueId,
        name: &str,
        to: Option<u64>,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        let NamedConsumers { names, last_epoch, .. } = &mut self.names;
        let Some(of) = names.get_mut(name) else { return QueueReply::NoSuchName };
        match to {
            Some(offset) => of.stored = offset,
            None if !of.consumers.is_empty() => return QueueReply::InUse,
            None => {
                names.remove(name);
                return QueueReply::OffsetReset { offset: None };
            }
        }
        if let Some(epoch) = &mut of.epoch {
            *last_epoch += 1;
            epoch.number = *last_epoch;
        }
        effects.extend(of.effect(queue));
        QueueReply::OffsetReset { offset: to }
    }

    /// Called when the stream has become another partition.
    pub(super) fn choose_all(&mut self, queue: QueueId, effects: &mut Vec<QueueEffect>) {
        let names: BTreeSet<String> = self.names.name_of.values().cloned().collect();
        names.iter().for_each(|name| self.choose(queue, name, effects));
    }

    /// Begins an epoch for the consumer that is due, or asks the active one to release its own.
    fn choose(&mut self, queue: QueueId, name: &str, effects: &mut Vec<QueueEffect>) {
        let NamedConsumers { names, last_epoch, .. } = &mut self.names;
        let Some(of) = names.get_mut(name) else {
            impossible!("a name is not deleted while it has consumers");
            return;
        };
        invariant!(
            of.epoch.is_none_or(|epoch| of.consumers.contains(&epoch.consumer)),
            "a turn ends with its consumer"
        );
        invariant!(of.epoch.is_none_or(|epoch| epoch.number <= *last_epoch), "the numbers of turns never go back");
        let place = (self.rules.partition.unwrap_or_default() as usize).checked_rem(of.consumers.len());
        let Some(due) = place.and_then(|place| of.consumers.iter().nth(place)).copied() else { return };
        match &mut of.epoch {
            Some(epoch) if epoch.ends || epoch.consumer == due || self.rules.partition.is_none() => return,
            Some(epoch) => epoch.ends = true,
            None => {
                *last_epoch += 1;
                of.epoch = Some(ConsumerEpoch { consumer: due, number: *last_epoch, ends: false });
            }
        }
        effects.extend(of.effect(queue));
    }

    pub(super) fn restore_names(&mut self, offsets: BTreeMap<String, u64>) {
        for (name, offset) in offsets.into_iter().take(MAX_NAMES) {
            self.names.names.entry(name).or_default().stored = offset.min(self.next);
        }
    }

    /// Ends all consumers without effects. The stored offsets stay.
    pub(in crate::queue) fn forget_consumers(&mut self) {
        self.names.name_of.clear();
        self.names.names.values_mut().for_each(|of| *of = Name { stored: of.stored, ..Name::default() });
    }

    /// Gateways may know epochs that this state lacks, so later epochs get higher numbers than those. The present
    /// epochs go on: a new one would begin at the stored offset, and repeat what was acknowledged since.
    pub(in crate::queue) fn skip_epochs(&mut self, incarnation: u32) {
        self.names.last_epoch = last_number_before(incarnation).max(self.names.last_epoch);
    }

    pub(super) fn check_names(&self, id: QueueId) -> Result<(), Inconsistency> {
        let broken = |found| Err(Inconsistency::Stream { id, found });
        for (name, of) in &self.names.names {
            let is_right = match of.epoch {
                Some(epoch) => of.consumers.contains(&epoch.consumer) && epoch.number <= self.names.last_epoch,
                None => of.consumers.is_empty(),
            };
            if !is_right || of.stored > self.next {
                return broken(format!("the name '{name}' has the state {of:?}"));
            }
        }
        match self.names.name_of == name_of_each(&self.names.names) {
            true => Ok(()),
            false => broken("the index of named consumers does not agree with the names".to_owned()),
        }
    }
}

fn name_of_each(names: &BTreeMap<String, Name>) -> BTreeMap<ConsumerId, String> {
    names.iter().flat_map(|(name, of)| of.consumers.iter().map(|consumer| (*consumer, name.clone()))).collect()
}

impl Codec for NamedConsumers {
    fn encode(&self, out: &mut Writer) {
        self.names.encode(out);
        self.last_epoch.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let names = Codec::decode(input)?;
        Ok(NamedConsumers { name_of: name_of_each(&names), names, last_epoch: Codec::decode(input)? })
    }
}
