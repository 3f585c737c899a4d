//! Checks the invariants of a queue's message groups (messages that share a key and are delivered in order), for
//! simulators and tests.
//!
//! The checks cover order, exclusiveness and bookkeeping.

use super::deterministic_slab::MessageGroupNumber;
use super::ready_messages::Taker;
use crate::ids::{ConsumerId, MessageRef};
use crate::invariant::Inconsistency;
use crate::queue::state::Queue;
use std::collections::{BTreeMap, BTreeSet};

/// A group as its messages show it.
#[derive(Debug, Default)]
struct Found {
    waiting: Vec<MessageRef>,
    unacked: Vec<MessageRef>,
    consumers: BTreeSet<ConsumerId>,
    blockers: u32,
}

impl Queue {
    fn find_groups(&self) -> BTreeMap<MessageGroupNumber, Found> {
        let mut all: BTreeMap<MessageGroupNumber, Found> = BTreeMap::new();
        for message in self.ready.iter() {
            let Some(found) = message.message_group.map(|number| all.entry(number).or_default()) else { continue };
            found.waiting.push(message.at);
            found.blockers += u32::from(message.ready_ms > 0);
        }
        for (id, consumer) in &self.consumers {
            for message in consumer.unacked.iter().map(|one| one.message) {
                let Some(found) = message.message_group.map(|number| all.entry(number).or_default()) else { continue };
                if self.taker(id) == Taker::Mover {
                    found.blockers += 1;
                } else {
                    found.unacked.push(message.at);
                    found.consumers.insert(*id);
                }
            }
        }
        self.taken_by_job().filter_map(|it| it.message_group).for_each(|it| all.entry(it).or_default().blockers += 1);
        all
    }

    pub(in crate::queue) fn check_message_groups(&self) -> Result<(), Inconsistency> {
        let Some(line) = &self.ready.grouped else { return Ok(()) };
        let broken = |found: String| Err(Inconsistency::Queue { id: self.id, found });
        let all = self.find_groups();
        if !line.directory.iter().map(|(number, _)| number).eq(all.keys().copied())
            || line.directory.len() != all.len()
            || line.round_robin.iter().chain(line.holders.keys().copied()).any(|number| !all.contains_key(&number))
        {
            return broken("its message groups are not those of its messages".to_owned());
        }
        let max = usize::from(line.grouping.max_unacked);
        for ((number, group), found) in line.directory.iter().zip(all.values()) {
            let (holder, next) = (found.consumers.first(), found.waiting.first());
            let is_scheduled =
                line.round_robin.contains(number) || holder.is_some_and(|id| line.owed.contains(&(*id, number)));
            let is_abandoned = holder.is_some_and(|id| self.consumers[id].cancelled);
            let faults = [
                (found.consumers.len() > 1, "is with several consumers"),
                (found.unacked.len() > max, "has too many unacknowledged messages"),
                (max == 1 && next.is_some() && found.unacked.first() > next, "has delivered out of order"),
                (group.waiting.len() != found.waiting.len() || group.waiting.first().as_ref() != next, "lists others"),
                (group.unacked as usize != found.unacked.len() || group.blockers != found.blockers, "miscounts"),
                (line.holders.get(&number) != holder.filter(|_| max > 1), "has the wrong holder"),
                (is_scheduled && !line.grouping.lets_deliver(group), "has a turn although it is held back"),
                (!is_scheduled && !is_abandoned && line.grouping.lets_deliver(group), "never gets a turn"),
            ];
            if let Some((_, fault)) = faults.iter().find(|(is_there, _)| *is_there) {
                return broken(format!("message group {} {fault}: {found:?}", group.name().escape_ascii()));
            }
        }
        Ok(())
    }
}
