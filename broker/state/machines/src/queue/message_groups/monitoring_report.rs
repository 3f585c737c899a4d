//! Builds the monitoring report on a queue's message groups (sets of messages with the same ordering key).
//!
//! No command of the state machine depends on the report.

use super::deterministic_slab::MessageGroupNumber;
use super::ready_messages::GroupedMessages;
use crate::codec::codec_struct;
use crate::ids::QueueId;
use crate::queue::machine::QueueMachine;
use crate::queue::select_k_smallest::SmallestK;
use std::cmp::Reverse;

/// What a waiting message takes more because it has a group.
const MESSAGE_BYTES: usize = 32;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageGroupsReport {
    pub groups: u64,
    /// The groups whose ready messages wait for a retry or an acknowledgement.
    pub groups_held_back: u64,
    pub largest: Vec<MessageGroupSummary>,
    /// Those that wait for a retry first, and otherwise by their oldest ready message.
    pub held_back: Vec<MessageGroupSummary>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageGroupSummary {
    pub name: String,
    pub ready: u64,
    pub unacked: u32,
    /// This field and the next two describe the first ready message.
    pub delivery_count: u32,
    pub retry_in_ms: Option<u64>,
    /// `None` also if it arrived before this replica started.
    pub age_ms: Option<u64>,
}

codec_struct! {
    MessageGroupsReport { groups, groups_held_back, largest, held_back }
    MessageGroupSummary { name, ready, unacked, delivery_count, retry_in_ms, age_ms }
}

impl GroupedMessages {
    pub(in crate::queue) fn name_of(&self, number: MessageGroupNumber) -> Option<String> {
        Some(String::from_utf8_lossy(self.directory.get(number)?.name()).into_owned())
    }
}

impl QueueMachine {
    fn grouped_ready_messages(&self, queue: QueueId) -> Option<&GroupedMessages> {
        self.queues.get(&queue)?.ready.grouped.as_deref()
    }

    /// About how much more memory a queue takes because of its groups.
    pub fn message_group_bytes(&self, queue: QueueId) -> u64 {
        self.grouped_ready_messages(queue)
            .map_or(0, |line| (line.directory.bytes() + line.messages.len() * MESSAGE_BYTES) as u64)
    }

    /// Each list has at most `count` groups. This visits all groups, which spares each message the maintenance of a
    /// ranking.
    pub fn message_groups(&self, queue: QueueId, count: usize, now_ms: u64) -> MessageGroupsReport {
        let Some(line) = self.grouped_ready_messages(queue) else { return MessageGroupsReport::default() };
        let (mut largest, mut held_back, mut groups_held_back) = (SmallestK::new(count), SmallestK::new(count), 0);
        for (number, group) in line.directory.iter() {
            largest.offer((Reverse(group.waiting.len() + group.unacked as usize), number), number);
            if group.waiting.len() > 0 && !line.round_robin.contains(number) {
                groups_held_back += 1;
                held_back.offer((group.blockers == 0, group.waiting.first()), number);
            }
        }
        let summary = |number| {
            let group = line.directory.get(number)?;
            let first = group.waiting.first().and_then(|at| line.messages.get(&at));
            Some(MessageGroupSummary {
                name: line.name_of(number)?,
                ready: group.waiting.len() as u64,
                unacked: group.unacked,
                delivery_count: first.map_or(0, |it| it.times_delivered()),
                retry_in_ms: first.filter(|it| it.ready_ms > 0).map(|it| it.ready_ms.saturating_sub(now_ms)),
                age_ms: first.and_then(|it| self.applied_ms(it.at.index)).map(|at_ms| now_ms.saturating_sub(at_ms)),
            })
        };
        MessageGroupsReport {
            groups: line.directory.len() as u64,
            groups_held_back,
            largest: largest.into_sorted().filter_map(|(_, number)| summary(number)).collect(),
            held_back: held_back.into_sorted().filter_map(|(_, number)| summary(number)).collect(),
        }
    }
}
