//! Implements hash and random exchanges, which route each message to one of their targets.

use super::Publication;
use super::binding_targets::Target;
use crate::field_table::{Arguments, Value};
use crate::meta::{Binding, ExchangeKind};
use crate::snapshot::digest;
use bytes::Bytes;
use std::collections::BTreeMap;

/// How the target is chosen.
#[derive(Clone, Debug)]
enum Choice {
    /// By the hash of a part of the message. When targets are added or removed, few messages change their target.
    ConsistentHash(Hashed),
    /// By the hash of the routing key, modulo the number of targets.
    ModulusHash(fn(&[u8]) -> u64),
    Random,
}

/// The part of the message that is hashed.
#[derive(Clone, Debug)]
enum Hashed {
    RoutingKey,
    Header(String),
    Property(String),
}

/// The targets of an exchange that sends each message to one of them.
#[derive(Clone, Debug)]
pub(super) struct OneOf {
    choice: Choice,
    /// Each target with the sum of the weights of its bindings.
    targets: BTreeMap<Target, u64>,
    /// The targets whose bindings number them as partitions, in that order. If all are here, the modulus chooses from
    /// this list, so that a key keeps its partition in whatever order the streams were declared.
    partitions: Vec<(u32, Target)>,
}

/// The weight of a binding. For a consistent-hash exchange, this is the binding's key, which must be a number.
fn weight_of(choice: &Choice, binding: &Binding) -> u64 {
    match choice {
        Choice::ConsistentHash(_) => weight(&binding.routing_key).unwrap_or(1),
        Choice::ModulusHash(_) | Choice::Random => 1,
    }
}

/// Reads a weight: a number from 1 to 2³² - 1, so that the sum of the weights cannot overflow.
pub(crate) fn weight(key: &Bytes) -> Option<u64> {
    std::str::from_utf8(key).ok()?.parse::<u32>().ok().filter(|weight| *weight > 0).map(u64::from)
}

/// Mixes the bits of a number, so that similar numbers give very different results.
fn mix(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// MurmurHash2 with the seed of Kafka's Java client, and without the sign bit.
pub fn murmur2(key: &[u8]) -> u64 {
    let times = |number: u32| number.wrapping_mul(0x5bd1_e995);
    let (words, rest) = key.as_chunks::<4>();
    let words = words.iter().map(|word| times(u32::from_le_bytes(*word)));
    let mut hash = words.fold(0x9747_b28c ^ key.len() as u32, |hash, word| times(hash) ^ times(word ^ (word >> 24)));
    if !rest.is_empty() {
        hash = times(hash ^ rest.iter().rfold(0, |word, byte| word << 8 | u32::from(*byte)));
    }
    hash = times(hash ^ (hash >> 13));
    u64::from((hash ^ (hash >> 15)) & 0x7fff_ffff)
}

impl OneOf {
    pub(super) fn new(kind: ExchangeKind, arguments: &Arguments) -> OneOf {
        let text = |name: &str| arguments.get(name).and_then(Value::as_text).map(str::to_owned);
        let hashed = match (text("hash-header"), text("hash-property")) {
            (Some(header), _) => Hashed::Header(header),
            (None, Some(property)) => Hashed::Property(property),
            (None, None) => Hashed::RoutingKey,
        };
        let choice = match kind {
            ExchangeKind::ModulusHash if text("hash").as_deref() == Some("murmur2") => Choice::ModulusHash(murmur2),
            ExchangeKind::ModulusHash => Choice::ModulusHash(|key| mix(digest(key))),
            ExchangeKind::Random => Choice::Random,
            _ => Choice::ConsistentHash(hashed),
        };
        OneOf { choice, targets: BTreeMap::new(), partitions: Vec::new() }
    }

    pub(super) fn add(&mut self, binding: &Binding, target: Target) {
        if let Some(partition) = binding.partition().map(|number| (number, target.clone())) {
            self.partitions.insert(self.partitions.partition_point(|other| *other < partition), partition);
        }
        *self.targets.entry(target).or_default() += weight_of(&self.choice, binding);
    }

    pub(super) fn remove(&mut self, binding: &Binding, target: &Target) {
        if let Some(Ok(at)) = binding.partition().map(|number| self.partitions.binary_search(&(number, target.clone())))
        {
            self.partitions.remove(at);
        }
        let weight = weight_of(&self.choice, binding);
        if let Some(sum) = self.targets.get_mut(target) {
            *sum = sum.saturating_sub(weight);
            if *sum == 0 {
                self.targets.remove(target);
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Target> {
        self.targets.keys()
    }

    /// The target of a message; `None` if there are no bindings.
    pub(super) fn choose(&self, publication: &Publication<'_>) -> Option<&Target> {
        let key = publication.routing_keys.first().copied().unwrap_or_default();
        let nth = |number: u64| self.targets.keys().nth((number % self.targets.len().max(1) as u64) as usize);
        match &self.choice {
            Choice::Random => nth(mix(publication.draw)),
            Choice::ModulusHash(hash) if self.partitions.len() == self.targets.len() => {
                let at = hash(key).checked_rem(self.partitions.len() as u64)?;
                Some(&self.partitions[at as usize].1)
            }
            Choice::ModulusHash(hash) => nth(hash(key)),
            Choice::ConsistentHash(Hashed::RoutingKey) => self.by_hash(digest(key)),
            Choice::ConsistentHash(Hashed::Header(name)) => {
                let value = (publication.headers)().get(name).map(ToString::to_string);
                self.by_hash(digest(value.unwrap_or_default().as_bytes()))
            }
            Choice::ConsistentHash(Hashed::Property(name)) => {
                self.by_hash(digest(&(publication.property)(name).unwrap_or_default()))
            }
        }
    }

    /// Weighted rendezvous hashing: each target gets a score that depends only on the message and on this target, and
    /// the highest score wins. So a new target takes its share of messages from all others, and no other message
    /// changes its target.
    fn by_hash(&self, hash: u64) -> Option<&Target> {
        let lot = |target: &Target, weight: u64| {
            let own = match target {
                Target::Queue(queue) => mix(queue.0),
                Target::Exchange(name) => digest(name.as_bytes()),
                // These exchanges have no filters.
                Target::Filtered(_) => 0,
            };
            // Greater than 0 and less than 1.
            let drawn = ((mix(hash ^ own) >> 12) as f64 + 0.5) / (1u64 << 52) as f64;
            weight as f64 / -drawn.ln()
        };
        let best = self.targets.iter().max_by(|one, other| lot(one.0, *one.1).total_cmp(&lot(other.0, *other.1)));
        best.map(|(target, _)| target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::QueueId;
    use crate::meta::Destination;

    fn binding(key: &'static str) -> Binding {
        let destination = Destination::Queue { name: String::new() };
        Binding { source: String::new(), destination, routing_key: key.into(), arguments: Arguments::default() }
    }

    /// How many of 20,000 messages with different keys go to each queue.
    fn shares(exchange: &OneOf) -> Vec<(Target, usize)> {
        let mut shares: BTreeMap<Target, usize> = BTreeMap::new();
        for number in 0..20_000u64 {
            *shares.entry(target(exchange, number)).or_default() += 1;
        }
        shares.into_iter().collect()
    }

    fn target(exchange: &OneOf, number: u64) -> Target {
        let key = number.to_string();
        let publication = Publication {
            vhost: "/",
            exchange: "e",
            routing_keys: &[key.as_bytes()],
            headers: &Arguments::default,
            property: &|_| None,
            candidate: Default::default(),
            draw: number,
            by_broker: false,
        };
        exchange.choose(&publication).expect("a target").clone()
    }

    #[test]
    fn a_consistent_hash_exchange_shares_messages_by_weight() {
        let mut exchange = OneOf::new(ExchangeKind::ConsistentHash, &Arguments::default());
        for (queue, weight) in [(1, "1"), (2, "1"), (3, "2")] {
            exchange.add(&binding(weight), Target::Queue(QueueId(queue)));
        }
        let counts: Vec<usize> = shares(&exchange).into_iter().map(|(_, count)| count).collect();
        assert!(counts[0].abs_diff(5_000) < 400 && counts[1].abs_diff(5_000) < 400, "{counts:?}");
        let before: Vec<Target> = (0..20_000).map(|number| target(&exchange, number)).collect();
        exchange.add(&binding("1"), Target::Queue(QueueId(4)));
        let moved = (0..20_000u64).filter(|number| target(&exchange, *number) != before[*number as usize]);
        let moved: Vec<Target> = moved.map(|number| target(&exchange, number)).collect();
        assert!(moved.len().abs_diff(4_000) < 400 && moved.iter().all(|to| *to == Target::Queue(QueueId(4))));
        exchange.remove(&binding("1"), &Target::Queue(QueueId(4)));
        assert!((0..20_000u64).all(|number| target(&exchange, number) == before[number as usize]));
    }

    #[test]
    fn random_and_modulus_hash_exchanges_spread_messages_evenly() {
        for kind in [ExchangeKind::Random, ExchangeKind::ModulusHash] {
            let mut exchange = OneOf::new(kind, &Arguments::default());
            (1..=4).for_each(|queue| exchange.add(&binding("any"), Target::Queue(QueueId(queue))));
            assert!(shares(&exchange).iter().all(|(_, count)| count.abs_diff(5_000) < 400), "{kind:?}");
        }
    }
}
