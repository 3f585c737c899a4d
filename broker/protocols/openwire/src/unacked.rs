//! A consumer's unacknowledged deliveries, and which of them an acknowledgement means.
//!
//! An acknowledgement names its first and last message, and their count. After a failover, these may be ids from the old
//! connection, where the messages came in another order. A range must then not take in messages that the application
//! has never seen.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use holdfast_machines::planted_bug;
use siphasher::sip::SipHasher13;

use crate::codec::{Ack, AckKind, MessageId};

/// Redeliveries come first, so an id from an old connection is looked for only among so many deliveries.
const MAX_SEARCHED: usize = 4096;
pub(crate) const DELIVERY_BYTES: usize = 80;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Delivery {
    /// Its `broker_sequence`.
    pub number: i64,
    pub tag: u64,
    identity: u64,
    /// The client has reported it as the redelivery of a message that its application has from an old connection.
    is_repeat: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Unacked {
    deliveries: BTreeMap<i64, Delivery>,
    /// Those that may still be in the client's buffer.
    prefetched: BTreeSet<i64>,
    /// How many deliveries were searched for ids that do not name their number.
    searched: Cell<usize>,
}

fn identity_of(id: &MessageId) -> u64 {
    let mut hasher = SipHasher13::new();
    (&id.producer, id.sequence).hash(&mut hasher);
    hasher.finish()
}

impl Unacked {
    /// A browser's messages have no tag.
    pub fn add(&mut self, id: &MessageId, tag: Option<u64>) {
        self.prefetched.insert(id.broker_sequence);
        if let Some(tag) = tag {
            self.restore(Delivery { number: id.broker_sequence, tag, identity: identity_of(id), is_repeat: false });
        }
    }

    /// After a rollback.
    pub fn restore(&mut self, delivery: Delivery) {
        self.deliveries.insert(delivery.number, delivery);
    }

    pub fn prefetched(&self) -> usize {
        self.prefetched.len()
    }

    pub fn size_bytes(&self) -> usize {
        self.deliveries.len().max(self.prefetched.len()) * DELIVERY_BYTES
    }

    pub fn into_deliveries(self) -> impl Iterator<Item = Delivery> {
        self.deliveries.into_values()
    }

    fn find(&self, id: &MessageId) -> Option<i64> {
        let identity = identity_of(id);
        let named = self.deliveries.get(&id.broker_sequence).into_iter();
        let others = self.deliveries.values().take(MAX_SEARCHED).inspect(|_| self.searched.update(|count| count + 1));
        named.chain(others).find(|it| it.identity == identity).map(|it| it.number)
    }

    /// How many bytes were searched since the last call.
    pub fn take_searched_bytes(&self) -> usize {
        self.searched.take() * size_of::<Delivery>()
    }

    /// Whether the id is that of a delivery on this connection.
    pub fn has(&self, id: &MessageId) -> bool {
        self.deliveries.get(&id.broker_sequence).is_some_and(|it| it.identity == identity_of(id))
    }

    pub fn free_prefetch_through(&mut self, number: i64) {
        self.prefetched.extract_if(..=number, |_| true).for_each(drop);
    }

    /// Takes an acknowledgement of the kind [`AckKind::Delivered`].
    pub fn delivered(&mut self, ack: &Ack) {
        let Some(last) = &ack.last else { return };
        let number = self.find(last).unwrap_or(last.broker_sequence);
        if ack.first.is_some() || ack.count != 1 {
            self.free_prefetch_through(number);
        } else if let Some(delivery) = self.deliveries.get_mut(&number) {
            delivery.is_repeat = true;
            self.prefetched.remove(&number);
        }
    }

    /// `None` if the acknowledgement does not fit what was delivered here. Nothing is removed then.
    pub fn take(&mut self, ack: &Ack) -> Option<Vec<Delivery>> {
        let numbers = self.meant_by(ack)?;
        let take = |number| {
            self.prefetched.remove(&number);
            self.deliveries.remove(&number)
        };
        Some(numbers.into_iter().filter_map(take).collect())
    }

    fn meant_by(&self, ack: &Ack) -> Option<Vec<i64>> {
        let (last_id, count) = (ack.last.as_ref()?, usize::try_from(ack.count).ok()?);
        planted_bug!(AckTakesPrefetched => return Some(self.deliveries.keys().copied().collect()));
        let last = self.find(last_id)?;
        if count == 1 || ack.kind == AckKind::Individual {
            return Some(vec![last]);
        }
        let first = match &ack.first {
            Some(id) => self.find(id)?,
            None => i64::MIN,
        };
        let range = self.deliveries.range(first.min(last)..=first.max(last)).map(|(_, delivery)| delivery);
        let last_is_new = last == last_id.broker_sequence;
        if last_is_new && ack.first.as_ref().is_none_or(|id| id.broker_sequence == first) {
            // Clients may still count messages that have expired since.
            let numbers: Vec<i64> = range.take(count + 1).map(|it| it.number).collect();
            return (numbers.len() <= count).then_some(numbers);
        }
        let seen = |it: &Delivery| (it.is_repeat || (last_is_new && it.number <= last)).then_some(it.number);
        let all_seen: Vec<i64> = self.deliveries.values().take(MAX_SEARCHED).filter_map(seen).collect();
        [all_seen, range.take(MAX_SEARCHED).filter_map(seen).collect()].into_iter().find(|it| it.len() == count)
    }
}
