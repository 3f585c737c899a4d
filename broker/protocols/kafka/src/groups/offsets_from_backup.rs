//! Recovers consumer groups' committed offsets from a backup, when their topic is restored into a running cluster.
//!
//! After any recovery without a jump of offsets, it also lowers those that lie beyond their partition's end.

use holdfast_machines::ids::QueueId;
use holdfast_machines::in_place_restore_types::RestoredOffset;
use holdfast_machines::queue::ConsumerGroupChange;

use super::consumer_group::{Offset, Partition};
use super::{Coordinator, CoordinatorContext, stored_records};

impl Offset {
    /// The offset, or the end at which its partition has continued since. New records get the offsets in between.
    pub(super) fn after_rewind(&self, around: &CoordinatorContext<'_>) -> i64 {
        let rewind = (around.rewind_of)(QueueId(self.stream)).filter(|it| self.committed_ms <= it.at_ms);
        rewind.and_then(|it| i64::try_from(it.end).ok()).map_or(self.offset, |end| self.offset.min(end))
    }
}

impl Coordinator {
    /// All committed offsets. This coordinator has loaded the records of a backup.
    pub fn offsets_to_restore(&self) -> impl Iterator<Item = RestoredOffset> {
        self.groups.iter().flat_map(|(id, group)| {
            group.offsets.partitions().zip(group.offsets.values()).map(|(partition, stored)| RestoredOffset {
                group: id.clone(),
                topic: partition.topic,
                partition: partition.index,
                original: QueueId(stored.stream),
                offset: stored.offset,
                metadata: stored.metadata.clone(),
            })
        })
    }

    /// Stores what [`Offset::after_rewind`] gives, for backups and reports of lag.
    pub(super) fn lower_offsets(&mut self, id: &str, around: &CoordinatorContext<'_>) {
        let Some(group) = self.groups.get_mut(id) else { return };
        if group.offsets.values().all(|it| it.after_rewind(around) == it.offset) {
            return;
        }
        for partition in group.offsets.partitions().collect::<Vec<_>>() {
            let Some(stored) = group.offsets.get(&partition) else { continue };
            let lowered = Offset { offset: stored.after_rewind(around), ..stored.clone() };
            if lowered.offset != stored.offset {
                self.output.changes.push(stored_records::of_offset(id, &partition, Some(&lowered)));
                group.offsets.insert(&partition, lowered);
            }
        }
    }
}

/// The record of an offset into the restored `stream`. It counts as committed now, so that it does not expire at once.
pub fn restored_record(restored: RestoredOffset, stream: QueueId, now_ms: u64) -> ConsumerGroupChange {
    let RestoredOffset { group, topic, partition, offset, metadata, .. } = restored;
    let offset = Offset { stream: stream.0, offset, metadata, committed_ms: now_ms, ..Offset::default() };
    stored_records::of_offset(&group, &Partition { topic, index: partition }, Some(&offset))
}
