//! The offsets of groups.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_queue::ids::QueueId;
#[cfg(feature = "mutants")]
use holdfast_queue::mutants::{Mutant, is_planted};

use super::classic::Rebalance;
use super::group::{Offset, Partition};
use super::{Caller, Coordinator, Guards, Surroundings, code_of, records, take_room};
use crate::Code;
use crate::messages::*;

/// The default of Kafka's `offset.metadata.max.bytes`.
const MOST_METADATA_BYTES: usize = 4096;
const DAY_MS: u64 = 24 * 3_600_000;
/// How long an empty group keeps its offsets.
const RETENTION_MS: u64 = 7 * DAY_MS;
/// How long an empty group without offsets is listed.
const LINGER_MS: u64 = 600_000;
/// A request that was under way for less is never late, so small differences between members' times reject nothing.
const LATE_AFTER_MS: u64 = 250;

/// Where a group is in one partition.
pub struct Position<'a> {
    pub group: &'a str,
    /// How many members the group has. With none, nobody works off its lag.
    pub members: usize,
    pub stream: QueueId,
    pub offset: u64,
}

fn stream_of(partition: &Partition, around: &Surroundings<'_>) -> Option<u64> {
    Some((around.topic)(&partition.topic)?.partition(partition.index)?.0)
}

impl Caller<'_> {
    /// A client may give up on a request that is held up, and commit through another member. The request must not undo
    /// that. If its client still waits, it retries.
    pub(super) fn check_not_overtaken(&self, stored: &Offset, around: &Surroundings<'_>) -> Result<(), Code> {
        let Guards { arrived_ms, connection, .. } = self.access.guards;
        let is_late = arrived_ms > 0 && around.wall_ms.saturating_sub(arrived_ms) >= LATE_AFTER_MS;
        let is_overtaken = is_late && stored.committed_ms >= arrived_ms && stored.connection != connection;
        #[cfg(feature = "mutants")]
        let is_overtaken = is_overtaken && !is_planted(Mutant::LateCommitStored);
        if is_overtaken { Err(Code::COORDINATOR_NOT_AVAILABLE) } else { Ok(()) }
    }
}

impl Coordinator {
    /// The stream of a partition whose offset the caller may change.
    fn changeable(
        &self,
        id: &str,
        partition: &Partition,
        caller: &Caller<'_>,
        around: &Surroundings<'_>,
    ) -> Result<u64, Code> {
        if caller.access.denied_topics.contains(&partition.topic) {
            return Err(Code::TOPIC_AUTHORIZATION_FAILED);
        }
        if let Some(stored) = self.groups.get(id).and_then(|group| group.offsets.get(partition)) {
            caller.check_not_overtaken(stored, around)?;
        }
        stream_of(partition, around).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)
    }

    /// The committed offsets of all groups, from which their lag is computed. Negative ones are left out.
    pub fn positions(&self) -> impl Iterator<Item = Position<'_>> {
        self.groups.iter().flat_map(|(id, group)| {
            group.offsets.values().filter_map(|it| {
                let offset = it.offset.try_into().ok()?;
                Some(Position { group: id, members: group.members(), stream: QueueId(it.stream), offset })
            })
        })
    }

    /// A client without a generation may commit to an empty group. Members may commit while a rebalance is prepared.
    fn check_committer(&mut self, caller: &Caller<'_>, request: &OffsetCommitRequest, now_ms: u64) -> Result<(), Code> {
        self.admit(caller, &request.group)?;
        let group = match self.groups.get_mut(&request.group) {
            Some(group) => group,
            // Clients expect the more exact code only from version 9 on.
            None if request.generation >= 0 && caller.header.version >= 9 => return Err(Code::GROUP_ID_NOT_FOUND),
            None if request.generation >= 0 => return Err(Code::ILLEGAL_GENERATION),
            // A consumer that assigns its own partitions uses a group only for its offsets.
            None => return self.growing(&request.group, 0).map(drop).map_err(|_| Code::INVALID_COMMIT_OFFSET_SIZE),
        };
        #[cfg(feature = "mutants")]
        if is_planted(Mutant::StaleCommit) {
            return Ok(());
        }
        if request.generation < 0 && group.members() == 0 {
            return Ok(());
        }
        if group.has_consumer_protocol {
            return group.consumers.check_epoch(&request.member, request.generation);
        }
        group.classic.renew(&request.member, request.instance.as_ref(), request.generation, now_ms)?;
        match group.classic.rebalance {
            // The member has the new generation, but does not know its partitions yet.
            Some(Rebalance::Syncing { .. }) => Err(Code::REBALANCE_IN_PROGRESS),
            _ => Ok(()),
        }
    }

    /// An unchanged offset is stored too, since its time decides when it expires.
    fn store(&mut self, id: &str, partition: Partition, offset: Offset) -> Result<(), Code> {
        let offsets = &mut self.groups.get_mut(id).ok_or(Code::GROUP_ID_NOT_FOUND)?.offsets;
        let old = offsets.get(&partition).map_or(0, |old| old.bytes(&partition));
        if offset.metadata.len() > MOST_METADATA_BYTES {
            return Err(Code::OFFSET_METADATA_TOO_LARGE);
        }
        if !take_room(&mut self.bytes, offset.bytes(&partition).saturating_sub(old)) {
            return Err(Code::INVALID_COMMIT_OFFSET_SIZE);
        }
        self.output.changes.push(records::of_offset(id, &partition, Some(&offset)));
        #[cfg(feature = "mutants")]
        self.output.changes.pop_if(|_| is_planted(Mutant::CommitNotStored));
        offsets.insert(partition, offset);
        Ok(())
    }

    /// Each partition succeeds or fails by itself. The response has no code for the group, so all repeat such an error.
    pub(super) fn commit(
        &mut self,
        caller: &Caller<'_>,
        request: OffsetCommitRequest,
        around: &Surroundings<'_>,
    ) -> OffsetCommitResponse {
        let (committed_ms, connection) = (around.wall_ms, caller.access.guards.connection);
        let allowed = self.check_committer(caller, &request, around.now_ms);
        let topics = map_partitions(request.topics, |topic, ToCommit { index, offset, metadata, .. }| {
            let partition = Partition { topic: topic.to_owned(), index };
            let stored =
                allowed.and_then(|()| self.changeable(&request.group, &partition, caller, around)).and_then(|stream| {
                    self.store(&request.group, partition, Offset { stream, offset, metadata, committed_ms, connection })
                });
            PartitionResult { index, code: code_of(stored) }
        });
        OffsetCommitResponse { throttle_ms: 0, topics }
    }

    /// A partition without a commit has offset -1 and no error. The client then applies its `auto.offset.reset`.
    fn offsets_of(&self, caller: &Caller<'_>, wanted: WantedOffsets, around: &Surroundings<'_>) -> GroupOffsets {
        let group = self.groups.get(&wanted.group);
        let member = wanted.member.filter(|_| wanted.epoch >= 0).zip(group.filter(|it| it.has_consumer_protocol));
        let is_member = member.map_or(Ok(()), |(id, group)| group.consumers.check_epoch(&id, wanted.epoch));
        let code = code_of(self.admit(caller, &wanted.group).and(is_member));
        // Version 1 has only the codes of partitions.
        if code != Code::NONE && caller.header.version > 1 {
            return GroupOffsets { group: wanted.group, topics: Vec::new(), code };
        }
        // An offset into a deleted stream is hidden at once, before a sweep removes it.
        let stored = |of: &Partition| group?.offsets.get(of).filter(|it| Some(it.stream) == stream_of(of, around));
        let mut listed: BTreeMap<String, BTreeSet<i32>> = BTreeMap::new();
        match wanted.topics {
            Some(topics) => topics.into_iter().for_each(|it| listed.entry(it.name).or_default().extend(it.partitions)),
            // Null asks for all offsets of the group.
            None => {
                for partition in group.iter().flat_map(|group| group.offsets.keys()).filter(|it| stored(it).is_some()) {
                    listed.entry(partition.topic.clone()).or_default().insert(partition.index);
                }
            }
        }
        let listed = listed.into_iter().map(|(name, indexes)| OfTopic { name, partitions: Vec::from_iter(indexes) });
        let topics = map_partitions(listed.collect(), |topic, index| {
            let code =
                if caller.access.denied_topics.contains(topic) { Code::TOPIC_AUTHORIZATION_FAILED } else { code };
            let none = Committed { index, code, ..Default::default() };
            match stored(&Partition { topic: topic.to_owned(), index }).filter(|_| code == Code::NONE) {
                Some(stored) => Committed { offset: stored.offset, metadata: stored.metadata.clone(), ..none },
                None => none,
            }
        });
        GroupOffsets { group: wanted.group, topics, code }
    }

    /// A request names one group, or from version 8 on several. Both forms are filled in, and the encoding picks one.
    pub(super) fn fetch_offsets(
        &self,
        caller: &Caller<'_>,
        request: OffsetFetchRequest,
        around: &Surroundings<'_>,
    ) -> OffsetFetchResponse {
        let single = WantedOffsets { group: request.group, topics: request.topics, ..Default::default() };
        let GroupOffsets { topics, code, .. } = self.offsets_of(caller, single, around);
        // Repeating a large group must not multiply the size of the response.
        let mut seen = BTreeSet::new();
        let groups = request.groups.into_iter().filter(|wanted| seen.insert(wanted.group.clone()));
        let groups = groups.map(|wanted| self.offsets_of(caller, wanted, around)).collect();
        OffsetFetchResponse { throttle_ms: 0, topics, code, groups }
    }

    /// The topics that the members consume. It fails if they are no consumers, whose subscriptions cannot be read.
    fn subscriptions(&mut self, caller: &Caller<'_>, id: &str) -> Result<BTreeSet<String>, Code> {
        let group = self.existing(caller, id, Code::GROUP_ID_NOT_FOUND)?;
        let mut topics: BTreeSet<String> = group.consumers.topics.keys().cloned().collect();
        for member in group.classic.members.values() {
            let of_member = member.topics().filter(|_| group.classic.protocol_type == "consumer");
            topics.extend(of_member.ok_or(Code::NON_EMPTY_GROUP)?);
        }
        Ok(topics)
    }

    /// A group may be active, as long as no member subscribes to the topic (KIP-496).
    pub(super) fn delete_offsets(
        &mut self,
        caller: &Caller<'_>,
        request: OffsetDeleteRequest,
        around: &Surroundings<'_>,
    ) -> OffsetDeleteResponse {
        let subscribed = match self.subscriptions(caller, &request.group) {
            Ok(subscribed) => subscribed,
            Err(code) => return OffsetDeleteResponse { code, ..Default::default() },
        };
        let topics = map_partitions(request.topics, |topic, index| {
            let partition = Partition { topic: topic.to_owned(), index };
            let is_unused = if subscribed.contains(topic) { Err(Code::GROUP_SUBSCRIBED_TO_TOPIC) } else { Ok(()) };
            let code = code_of(self.changeable(&request.group, &partition, caller, around).and(is_unused));
            let group = self.groups.get_mut(&request.group).filter(|_| code == Code::NONE);
            if group.is_some_and(|group| group.offsets.remove(&partition).is_some()) {
                self.output.changes.push(records::of_offset(&request.group, &partition, None));
            }
            PartitionResult { index, code }
        });
        OffsetDeleteResponse { topics, ..Default::default() }
    }

    /// Drops the offsets of deleted streams, and those of groups that were empty for long. A coordinator waits a day
    /// before the latter, so that consumers find their offsets after the restore of an old backup.
    pub(super) fn expire_offsets(&mut self, around: &Surroundings<'_>) {
        let mut gone = Vec::new();
        for (id, group) in &mut self.groups {
            let unused_ms = |since_ms: u64| match self.active.contains(id) {
                true => 0,
                false => around.wall_ms.saturating_sub(since_ms.max(group.changed_ms)),
            };
            let is_old =
                |it: &Offset| unused_ms(it.committed_ms) > RETENTION_MS && around.now_ms > self.loaded_ms + DAY_MS;
            let expired = group.offsets.extract_if(.., |_, it| is_old(it) || (around.is_deleted)(QueueId(it.stream)));
            self.output.changes.extend(expired.map(|(partition, _)| records::of_offset(id, &partition, None)));
            gone.extend((group.offsets.is_empty() && unused_ms(0) > LINGER_MS).then(|| id.clone()));
        }
        gone.iter().for_each(|id| self.remove(id));
    }
}
