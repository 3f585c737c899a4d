//! Finds out who reads some streams, and how far. It fails if it cannot be sure, since a missed reader would lose messages.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use holdfast_engine::admin::KAFKA_GROUP_PREFIX;
use serde::Deserialize;

use super::streams::{Topic, Vhost};
use crate::rabbitmqctl::{CommandError, segment};

#[derive(Deserialize)]
struct Named {
    name: String,
}

#[derive(Deserialize)]
struct NamedConsumer {
    name: String,
    offset: u64,
}

/// Only a stream's consumer has an offset.
#[derive(Deserialize)]
struct ConnectedConsumer {
    queue: Named,
    offset: Option<u64>,
}

#[derive(Deserialize)]
struct Group {
    state: String,
    members: u64,
    partition_details: Vec<GroupPartition>,
}

#[derive(Deserialize)]
struct GroupPartition {
    topic: String,
    partition: usize,
    offset: Option<u64>,
}

/// Offsets by stream.
type Offsets = BTreeMap<String, u64>;

#[derive(Default)]
pub(super) struct Readers {
    /// Those of groups and named consumers, by name.
    stored: BTreeMap<String, Offsets>,
    /// The lowest of the AMQP consumers that are connected now.
    connected: Offsets,
}

fn lower(offsets: &mut Offsets, stream: &str, offset: u64) {
    let known = offsets.entry(stream.to_owned()).or_insert(offset);
    *known = offset.min(*known);
}

impl Readers {
    pub(super) async fn of(streams: &BTreeSet<&str>, vhost: Vhost<'_>) -> Result<Self, CommandError> {
        let mut readers = Self::default();
        for stream in streams {
            let rest = format!("/{}/consumers", segment(stream));
            for consumer in vhost.read::<Vec<NamedConsumer>>("holdfast/streams", &rest).await? {
                readers.add(consumer.name, stream, consumer.offset);
            }
        }
        for ConnectedConsumer { queue, offset } in vhost.read::<Vec<_>>("consumers", "").await? {
            offset.into_iter().for_each(|offset| lower(&mut readers.connected, &queue.name, offset));
        }
        readers.add_groups(streams, vhost).await?;
        Ok(readers)
    }

    /// Leaders list groups too, but only some seconds after their first commit.
    async fn add_groups(&mut self, streams: &BTreeSet<&str>, vhost: Vhost<'_>) -> Result<(), CommandError> {
        let mut topics: BTreeMap<String, Topic> = BTreeMap::new();
        for Named { name } in vhost.read::<Vec<_>>("holdfast/groups", "").await? {
            let group: Group = vhost.read("holdfast/groups", &format!("/{}", segment(&name))).await?;
            if group.members > 0 && group.state != "Stable" {
                let why = format!("group {name:?} is rebalancing, so it is not known what it reads: try again");
                return Err(CommandError::failed(why));
            }
            for GroupPartition { topic, partition, offset } in group.partition_details {
                let topic = match topics.entry(topic) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => {
                        let described = vhost.topic(new.key()).await?;
                        new.insert(described)
                    }
                };
                if let Some(stream) = topic.stream_of(partition).filter(|it| streams.contains(it)) {
                    self.add(format!("{KAFKA_GROUP_PREFIX}{name}"), stream, offset.unwrap_or(0));
                }
            }
        }
        Ok(())
    }

    /// If two sources disagree, the lower offset counts.
    fn add(&mut self, name: String, stream: &str, offset: u64) {
        lower(self.stored.entry(name).or_default(), stream, offset);
    }

    /// All readers are past the messages before this offset. One that has an offset only in other partitions still needs
    /// all of this one. So may one whose offset is beyond `next_offset`, since it will be reset.
    pub(super) fn consumed_before(&self, stream: &str, next_offset: u64) -> u64 {
        let stored = |offsets: &Offsets| offsets.get(stream).copied().filter(|it| *it <= next_offset).unwrap_or(0);
        let lowest = self.stored.values().map(stored).min().unwrap_or(0);
        lowest.min(self.connected.get(stream).copied().unwrap_or(u64::MAX))
    }

    /// Of the groups and named consumers.
    pub(super) fn names(&self) -> Vec<&str> {
        self.stored.keys().map(String::as_str).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_keeps_what_any_reader_of_the_topic_may_need() {
        assert_eq!(Readers::default().consumed_before("s", 10), 0, "nobody has read it");
        for (case, offsets, connected, expected) in [
            ("the slowest counts", &[("a", "s", 9), ("b", "s", 7)][..], None, 7),
            ("all is read", &[("a", "s", 10)], None, 10),
            ("a group has not begun here", &[("a", "s", 5), ("b", "other", 5)], None, 0),
            ("two sources disagree", &[("a", "s", 3), ("a", "s", 6)], None, 3),
            ("an offset is beyond the end", &[("a", "s", 5), ("b", "s", 11)], None, 0),
            ("a consumer without a name is behind", &[("a", "s", 5)], Some(2), 2),
        ] {
            let mut readers = Readers::default();
            offsets.iter().for_each(|(name, stream, offset)| readers.add((*name).into(), stream, *offset));
            readers.connected.extend(connected.map(|offset| ("s".to_owned(), offset)));
            assert_eq!(readers.consumed_before("s", 10), expected, "{case}");
        }
    }
}
