//! Recovers consumer groups' committed offsets from a backup, when their topic is restored into a running cluster.

use holdfast_machines::ids::QueueId;
use holdfast_machines::in_place_restore_types::RestoredOffset;
use holdfast_machines::queue::ConsumerGroupChange;

use super::consumer_group::{Offset, Partition};
use super::{Coordinator, stored_records};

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
}

/// The record of an offset into the restored `stream`. It counts as committed now, so that it does not expire at once.
pub fn restored_record(restored: RestoredOffset, stream: QueueId, now_ms: u64) -> ConsumerGroupChange {
    let RestoredOffset { group, topic, partition, offset, metadata, .. } = restored;
    let offset = Offset { stream: stream.0, offset, metadata, committed_ms: now_ms, ..Offset::default() };
    stored_records::of_offset(&group, &Partition { topic, index: partition }, Some(&offset))
}
