//! The rules that a queue's consumers have asked for. A queue without any keeps nothing for them.

use std::collections::{BTreeMap, BTreeSet};

use super::delivery::Drain;
use super::group_owners::GroupOwners;
use crate::codec::{Codec, DecodeError, Message, Reader, Writer, codec_struct};
use crate::ids::{ConsumerId, QueueId};
use crate::queue::state::Queue;
use crate::queue::{QueueCommand, QueueEffect, QueueMachine, QueueReply};
use crate::selector::{Selector, may_have_group};
use crate::version::MachineVersion;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerRules {
    pub selector: Option<String>,
    /// While the consumer exists, each `JMSXGroupID` stays with one consumer of the queue.
    pub keeps_groups: bool,
    /// It gets all messages, or waits for an earlier exclusive consumer to end. Other consumers are not refused.
    pub is_exclusive: bool,
}

#[derive(Clone, Debug, Default)]
pub(in crate::queue) struct DeliveryRules {
    pub(super) selectors: BTreeMap<ConsumerId, String>,
    group_keepers: BTreeSet<ConsumerId>,
    /// By descending priority, and then by age. One that is cancelled stays until it has settled its deliveries.
    pub(super) exclusive: Vec<ConsumerId>,
    /// A message may have had a group since the queue was last without messages and consumers.
    has_seen_groups: bool,
    pub(super) owners: GroupOwners,
    /// The last drain of each consumer that has had to wait for the leader.
    pub(super) drains: BTreeMap<ConsumerId, Drain>,
}

codec_struct! {
    ConsumerRules { selector, keeps_groups, is_exclusive }
    DeliveryRules { selectors, group_keepers, exclusive, has_seen_groups, owners, drains }
}

impl DeliveryRules {
    /// An exclusive consumer has all groups anyway.
    pub(super) fn keeps_groups(&self) -> bool {
        self.has_seen_groups && !self.group_keepers.is_empty() && self.exclusive.is_empty()
    }

    pub(super) fn needs_leader(&self) -> bool {
        !self.selectors.is_empty() || self.keeps_groups()
    }

    pub(in crate::queue) fn cancel(&mut self, id: &ConsumerId) {
        self.selectors.remove(id);
    }

    pub(in crate::queue) fn forget_consumers(&mut self) {
        *self = Self { has_seen_groups: self.has_seen_groups, ..Self::default() };
    }

    pub(in crate::queue) fn consumers(&self) -> impl Iterator<Item = &ConsumerId> {
        let asking = self.selectors.keys().chain(&self.group_keepers).chain(&self.exclusive);
        asking.chain(self.drains.keys()).chain(self.owners.consumers())
    }

    /// Includes what the leader needs for the parsed selectors, since any replica may become the leader.
    pub(in crate::queue) fn memory_bytes(&self) -> usize {
        self.selectors.values().map(|text| Selector::memory_for(text)).sum::<usize>() + self.owners.memory_bytes()
    }
}

impl Queue {
    /// Whether consumers do not simply take turns.
    pub(in crate::queue) fn has_rules_in_effect(&self) -> bool {
        self.rules.as_ref().is_some_and(|rules| rules.needs_leader() || !rules.exclusive.is_empty())
    }

    /// Queues that keep an order of their own ignore all rules. Gateways reject those that would be missed.
    fn takes_rules(&self) -> bool {
        self.ready.grouped.is_none() && !self.limits.single_active
    }

    #[inline]
    pub(in crate::queue) fn notice_group(&mut self, message: &Message, version: MachineVersion) {
        if may_have_group(&message.properties) && version >= MachineVersion::SELECTORS && self.takes_rules() {
            self.rules.get_or_insert_default().has_seen_groups = true;
        }
    }

    fn add_rules(&mut self, id: ConsumerId, ConsumerRules { selector, keeps_groups, is_exclusive }: ConsumerRules) {
        let rules = self.rules.get_or_insert_default();
        rules.selectors.extend(selector.map(|selector| (id, selector)));
        rules.group_keepers.extend(keeps_groups.then_some(id));
        if is_exclusive && !rules.exclusive.contains(&id) {
            let priority = |id: &ConsumerId| self.consumers.get(id).map(|consumer| consumer.priority);
            let place = rules.exclusive.partition_point(|other| priority(other) >= priority(&id));
            rules.exclusive.insert(place, id);
            rules.owners.release(|_| true);
            self.log_released_groups();
        }
    }

    /// Called when a consumer has ended and holds no messages.
    pub(in crate::queue) fn forget_rules_of(&mut self, id: &ConsumerId) {
        let Some(rules) = &mut self.rules else { return };
        rules.exclusive.retain(|other| other != id);
        rules.drains.remove(id);
        let was_last_keeper = rules.group_keepers.remove(id) && rules.group_keepers.is_empty();
        if rules.owners.release(|owner| was_last_keeper || owner == id) || was_last_keeper {
            self.log_released_groups();
        }
    }

    pub(super) fn drop_unused_rules(&mut self) {
        let is_idle = self.consumers.is_empty() && self.stats().ready == 0;
        self.rules.take_if(|rules| is_idle || !rules.has_seen_groups && rules.consumers().next().is_none());
    }
}

impl QueueMachine {
    pub(in crate::queue) fn subscribe_with_rules(
        &mut self,
        request: QueueCommand,
        effects: &mut Vec<QueueEffect>,
    ) -> Option<QueueReply> {
        let QueueCommand::SubscribeWith {
            queue,
            consumer,
            tag,
            no_ack,
            exclusive,
            prefetch,
            credit_to,
            priority,
            rules,
        } = request
        else {
            return None;
        };
        let plain = QueueCommand::Subscribe { queue, consumer, tag, no_ack, exclusive, prefetch, credit_to, priority };
        let reply = self.answer(plain, effects);
        let has_begun = |queue: &Queue| queue.consumers.get(&consumer).is_some_and(|it| !it.cancelled);
        if let Some(queue) = self.touch(queue).filter(|queue| has_begun(queue) && queue.takes_rules()) {
            queue.add_rules(consumer, *rules);
        }
        Some(reply)
    }

    /// Whether the queue delivers only what its leader assigns.
    pub fn needs_assignments(&self, queue: QueueId) -> bool {
        self.queues.get(&queue).and_then(|queue| queue.rules.as_ref()).is_some_and(|rules| rules.needs_leader())
    }

    pub(in crate::queue) fn delivery_rules(&self) -> impl Iterator<Item = (QueueId, &DeliveryRules)> {
        self.queues.iter().filter_map(|(id, queue)| Some((*id, queue.rules.as_deref()?)))
    }

    pub(in crate::queue) fn encode_delivery_rules(&self, out: &mut Writer) {
        out.varint(self.delivery_rules().count() as u64);
        for (id, rules) in self.delivery_rules() {
            id.encode(out);
            rules.encode(out);
        }
    }

    pub(in crate::queue) fn decode_delivery_rules(&mut self, input: &mut Reader) -> Result<(), DecodeError> {
        for _ in 0..input.length()? {
            let id = QueueId::decode(input)?;
            let queue = self.queues.get_mut(&id).ok_or(DecodeError::Invalid("delivery rules belong to no queue"))?;
            queue.rules = Some(Codec::decode(input)?);
            queue.update_change_log(&mut self.change_logs);
        }
        Ok(())
    }
}
