//! The in-memory table of one consumer group's committed offsets.
//!
//! Groups with random ids leave many offsets behind, so the table saves memory by using one row for each topic.

use std::collections::BTreeMap;

use super::consumer_group::{Offset, Partition};

/// About what an offset and a topic take here and in a replica's records, without their texts.
const OFFSET_BYTES: usize = 96;
const TOPIC_BYTES: usize = 256;

#[derive(Clone, Debug, Default)]
pub struct Offsets {
    /// Each row is sorted by the partitions' numbers.
    topics: BTreeMap<String, Vec<(i32, Offset)>>,
    bytes: usize,
}

fn bytes_of(offset: &Offset) -> usize {
    OFFSET_BYTES + offset.metadata.len()
}

fn place_in(row: &[(i32, Offset)], partition: &Partition) -> Result<usize, usize> {
    row.binary_search_by_key(&partition.index, |(index, _)| *index)
}

impl Offsets {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &Offset> {
        self.topics.values().flatten().map(|(_, offset)| offset)
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = Partition> {
        self.topics
            .iter()
            .flat_map(|(topic, row)| row.iter().map(|(index, _)| Partition { topic: topic.clone(), index: *index }))
    }

    pub(super) fn get(&self, partition: &Partition) -> Option<&Offset> {
        let row = self.topics.get(&partition.topic)?;
        Some(&row[place_in(row, partition).ok()?].1)
    }

    /// What [`Offsets::bytes`] is after this offset is inserted.
    pub(super) fn bytes_with(&self, partition: &Partition, offset: &Offset) -> usize {
        let row = if self.topics.contains_key(&partition.topic) { 0 } else { TOPIC_BYTES + partition.topic.len() };
        self.bytes + row + bytes_of(offset) - self.get(partition).map_or(0, bytes_of)
    }

    pub(super) fn insert(&mut self, partition: &Partition, offset: Offset) {
        self.bytes = self.bytes_with(partition, &offset);
        let row = self.topics.entry(partition.topic.clone()).or_default();
        match place_in(row, partition) {
            Ok(at) => row[at].1 = offset,
            Err(at) => {
                // Doubling would waste up to half of the row.
                row.reserve_exact(1);
                row.insert(at, (partition.index, offset));
            }
        }
    }

    /// Returns false if there was none.
    pub(super) fn remove(&mut self, partition: &Partition) -> bool {
        let Some(row) = self.topics.get_mut(&partition.topic) else { return false };
        let Ok(at) = place_in(row, partition) else { return false };
        self.bytes -= bytes_of(&row.remove(at).1);
        row.shrink_to_fit();
        if row.is_empty() {
            self.topics.remove(&partition.topic);
            self.bytes -= TOPIC_BYTES + partition.topic.len();
        }
        true
    }

    /// Removes the offsets for which `goes` is true, and returns their partitions.
    pub(super) fn remove_if(&mut self, goes: impl Fn(&Offset) -> bool) -> Vec<Partition> {
        let mut gone = Vec::new();
        for (topic, row) in &self.topics {
            let indexes = row.iter().rev().filter(|(_, offset)| goes(offset));
            gone.extend(indexes.map(|(index, _)| Partition { topic: topic.clone(), index: *index }));
        }
        gone.retain(|partition| self.remove(partition));
        gone
    }
}
