//! Stores the gap in the offsets of streams that a user has chosen for one recovery, and where these streams then ended.
//!
//! A recovery only marks each stream to jump. The stream's first leader finds the choice here, and applies it before it
//! accepts a record. It also reports the stream's end, to which Kafka's coordinator lowers earlier commits.

use super::deleted_stream_ends::FinalState;
use crate::MachineVersion;
use crate::codec::{codec_enum, codec_struct};
use crate::ids::{Incarnation, MemberId, QueueId, RaftGroupId};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::record_types::Placement;
use crate::meta::replies_and_changes::MetaReply;
use std::collections::BTreeMap;

/// Each can be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OffsetsCommand {
    /// The member has destroyed its replica of a deleted stream.
    Destroyed { group: RaftGroupId, member: MemberId, state: FinalState },
    /// Chooses the gap with which these groups continue, should they begin these incarnations.
    ChooseGap { incarnations: BTreeMap<RaftGroupId, Incarnation>, size: u64 },
    /// Counts once for each incarnation of the stream's group.
    Rewound { queue: QueueId, rewind: Rewind },
}

codec_enum!(OffsetsCommand, "command about offsets" {
    1 => Destroyed { group, member, state },
    2 => ChooseGap { incarnations, size },
    3 => Rewound { queue, rewind },
});

/// A stream has continued from an older state without a jump. Offsets that were committed before may lie beyond its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rewind {
    pub incarnation: Incarnation,
    pub end: u64,
    pub at_ms: u64,
}

#[derive(Clone, Copy, Debug)]
struct ChosenGap {
    incarnation: Incarnation,
    size: u64,
}

/// At most one of each for a stream, until it is deleted.
#[derive(Clone, Debug, Default)]
pub(in crate::meta) struct OffsetGaps {
    chosen: BTreeMap<QueueId, ChosenGap>,
    rewinds: BTreeMap<QueueId, Rewind>,
}

codec_struct! {
    Rewind { incarnation, end, at_ms }
    ChosenGap { incarnation, size }
    OffsetGaps { chosen, rewinds }
}

impl OffsetGaps {
    pub(in crate::meta) fn is_empty(&self) -> bool {
        self.chosen.is_empty() && self.rewinds.is_empty()
    }

    pub(in crate::meta) fn queue_deleted(&mut self, queue: QueueId) {
        self.chosen.remove(&queue);
        self.rewinds.remove(&queue);
    }
}

impl MetaMachine {
    /// The present incarnation of a replicated queue's group.
    pub fn incarnation_of(&self, queue: QueueId) -> Option<Incarnation> {
        let Placement::Replicated { group } = self.queue(queue)?.placement else { return None };
        Some(self.group(group)?.incarnation)
    }

    /// The size of the gap that was chosen for the stream's last recovery.
    pub fn chosen_gap(&self, queue: QueueId) -> Option<u64> {
        let chosen = self.offset_gaps.chosen.get(&queue)?;
        (self.incarnation_of(queue) == Some(chosen.incarnation)).then_some(chosen.size)
    }

    pub fn rewind_of(&self, queue: QueueId) -> Option<Rewind> {
        self.offset_gaps.rewinds.get(&queue).copied()
    }

    /// Chooses the gap of all streams, after [`MetaMachine::rebootstrap`] or [`MetaMachine::recover`]. This raises the
    /// machine version, so all members must run a release that knows the choice.
    pub fn choose_offset_gap(&mut self, size: u64) {
        let _ = self.raise_version(MachineVersion::OFFSET_GAPS, &mut Vec::new());
        let incarnations = self.groups().map(|(group, info)| (group, info.incarnation)).collect();
        self.choose_gap_of(&incarnations, size);
    }

    fn choose_gap_of(&mut self, incarnations: &BTreeMap<RaftGroupId, Incarnation>, size: u64) {
        for (group, &incarnation) in incarnations {
            let queues = self.groups.get(group).into_iter().flat_map(|info| &info.queues);
            let streams = queues.filter(|queue| self.queues.get(*queue).is_some_and(|info| info.is_stream()));
            self.offset_gaps.chosen.extend(streams.map(|queue| (*queue, ChosenGap { incarnation, size })));
        }
    }

    pub(in crate::meta) fn run_offsets(&mut self, command: OffsetsCommand) -> Outcome {
        match command {
            OffsetsCommand::Destroyed { group, member, state } => self.deleted_streams.report(group, member, state),
            OffsetsCommand::ChooseGap { incarnations, size } => self.choose_gap_of(&incarnations, size),
            OffsetsCommand::Rewound { queue, rewind } => {
                let is_new = self.rewind_of(queue).is_none_or(|known| known.incarnation != rewind.incarnation);
                if is_new && self.incarnation_of(queue) == Some(rewind.incarnation) {
                    self.offset_gaps.rewinds.insert(queue, rewind);
                }
            }
        }
        Ok(MetaReply::Done)
    }
}
