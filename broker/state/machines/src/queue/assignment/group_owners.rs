//! Remembers which consumer gets the messages of each `JMSXGroupID`.

use std::collections::BTreeMap;

use crate::codec::codec_struct;
use crate::ids::ConsumerId;
use crate::queue::consumer::Consumer;

/// How many of the most recent groups keep their consumers, besides those with an unsettled last message.
const MAX_IDLE: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Membership {
    /// A digest of the name. A collision would join two groups, which keeps the order of each.
    pub(super) group: u64,
    /// The group's next message may go to any consumer.
    pub(super) is_last: bool,
}

#[derive(Clone, Copy, Debug)]
struct Owner {
    consumer: ConsumerId,
    /// The number of the group's last delivery.
    delivery: u64,
    /// The value of [`GroupOwners::deliveries`] then.
    used: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct GroupOwners {
    owners: BTreeMap<u64, Owner>,
    deliveries: u64,
    /// How many groups the last eviction has left.
    kept: u64,
}

codec_struct! {
    Membership { group, is_last }
    Owner { consumer, delivery, used }
    GroupOwners { owners, deliveries, kept }
}

impl GroupOwners {
    pub(super) fn of(&self, group: u64) -> Option<ConsumerId> {
        crate::planted_bug!(JmsGroupSplit => return None);
        self.owners.get(&group).map(|owner| owner.consumer)
    }

    pub(super) fn consumers(&self) -> impl Iterator<Item = &ConsumerId> {
        self.owners.values().map(|owner| &owner.consumer)
    }

    /// Records the latest delivery of `consumer`. Returns whether any group has become free.
    pub(super) fn record(
        &mut self,
        Membership { group, is_last }: Membership,
        consumer: ConsumerId,
        consumers: &BTreeMap<ConsumerId, Consumer>,
    ) -> bool {
        if is_last {
            self.owners.remove(&group);
            return true;
        }
        self.deliveries += 1;
        let delivery = consumers.get(&consumer).map_or(0, |it| it.last);
        self.owners.insert(group, Owner { consumer, delivery, used: self.deliveries });
        self.owners.len() > 2 * MAX_IDLE.max(self.kept as usize) && self.evict(consumers)
    }

    fn evict(&mut self, consumers: &BTreeMap<ConsumerId, Consumer>) -> bool {
        let is_idle = |it: &Owner| consumers.get(&it.consumer).and_then(|of| of.unacked.get(&it.delivery)).is_none();
        let mut idle: Vec<(u64, u64)> =
            self.owners.iter().filter(|(_, it)| is_idle(it)).map(|(group, it)| (it.used, *group)).collect();
        idle.sort_unstable();
        for (_, group) in idle.iter().rev().skip(MAX_IDLE) {
            self.owners.remove(group);
        }
        self.kept = self.owners.len() as u64;
        idle.len() > MAX_IDLE
    }

    /// Frees the groups of some consumers. Returns whether they had any.
    pub(super) fn release(&mut self, has_ended: impl Fn(&ConsumerId) -> bool) -> bool {
        self.owners.extract_if(.., |_, owner| has_ended(&owner.consumer)).count() > 0
    }

    /// The nodes of a map are half full.
    pub(super) fn memory_bytes(&self) -> usize {
        2 * self.owners.len() * size_of::<(u64, Owner)>()
    }
}
