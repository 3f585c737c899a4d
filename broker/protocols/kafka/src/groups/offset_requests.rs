//! Handles the requests that commit, fetch and delete the offsets of consumer groups.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::QueueId;
use holdfast_machines::planted_bug;
use holdfast_machines::queue::ConsumerGroupChange;

use super::classic_protocol::Rebalance;
use super::consumer_group::{Offset, Partition};
use super::memory_budget::{BudgetKind, Claimant};
use super::transactions::Unstable;
use super::{Caller, Coordinator, CoordinatorContext, code_of, stored_records};
use crate::Code;
use crate::messages::*;

/// The default of Kafka's `offset.metadata.max.bytes`.
pub(super) const MAX_METADATA_BYTES: usize = 4096;
/// What the positions of groups with members may take, and those of the others.
const ACTIVE_POSITION_BYTES: usize = 8 << 20;
const IDLE_POSITION_BYTES: usize = 1 << 20;
/// Without its group's id.
const POSITION_BYTES: usize = 48;
/// A request that was under way for less is never late, so small differences between members' times reject nothing.
const LATE_AFTER_MS: u64 = 250;
/// An arrival is timed by the gateway, and a commit by the coordinator. Their times differ by up to a round trip, so a
/// commit that seems this much earlier than an arrival may have followed it.
const CLOCK_MARGIN_MS: u64 = 50;

/// Where a group is in one partition.
pub struct Position<'a> {
    pub group: &'a str,
    /// How many members the group has. With none, nobody works off its lag.
    pub members: usize,
    pub stream: QueueId,
    pub offset: u64,
    /// By the wall clock.
    pub committed_ms: u64,
}

pub(super) fn stream_of(partition: &Partition, around: &CoordinatorContext<'_>) -> Option<u64> {
    Some((around.topic)(&partition.topic)?.partition(partition.index)?.0)
}

impl Caller<'_> {
    /// Whether the request was held up, and has been under way since before this time.
    pub(super) fn is_older_than(&self, wall_ms: u64, around: &CoordinatorContext<'_>) -> bool {
        let arrived_ms = self.access.guards.arrived_ms;
        arrived_ms > 0 && around.wall_ms.saturating_sub(arrived_ms) >= LATE_AFTER_MS && wall_ms >= arrived_ms
    }

    /// A client may give up on a request that is held up, and commit through another member. The request must not undo
    /// that. If its client still waits, it retries.
    pub(super) fn check_not_overtaken(&self, stored: &Offset, around: &CoordinatorContext<'_>) -> Result<(), Code> {
        let is_overtaken = self.is_older_than(stored.committed_ms.saturating_add(CLOCK_MARGIN_MS), around)
            && stored.connection != self.access.guards.connection;
        planted_bug!(LateCommitStored => return Ok(()));
        if is_overtaken { Err(Code::COORDINATOR_NOT_AVAILABLE) } else { Ok(()) }
    }
}

impl Coordinator {
    /// The stream of a partition whose offset the caller may change.
    pub(super) fn changeable(
        &self,
        id: &str,
        partition: &Partition,
        caller: &Caller<'_>,
        around: &CoordinatorContext<'_>,
    ) -> Result<u64, Code> {
        if caller.access.denied_topics.contains(&partition.topic) {
            return Err(Code::TOPIC_AUTHORIZATION_FAILED);
        }
        if let Some(stored) = self.groups.get(id).and_then(|group| group.offsets.get(partition)) {
            caller.check_not_overtaken(stored, around)?;
        }
        stream_of(partition, around).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)
    }

    /// The committed offsets from which the lag of groups is computed. Negative ones are left out. If there are too many,
    /// so are the oldest groups of the users who hold most.
    pub fn positions(&self) -> impl Iterator<Item = Position<'_>> {
        let mut groups = Vec::from_iter(&self.groups);
        groups.sort_by_cached_key(|(_, group)| {
            let committed_ms = group.offsets.values().map(|it| it.committed_ms).max();
            (self.budgets.of(BudgetKind::Offsets).held_by(&group.user), Reverse(committed_ms))
        });
        let (mut for_active, mut for_idle) = (ACTIVE_POSITION_BYTES, IDLE_POSITION_BYTES);
        groups.retain(|(id, group)| {
            let left = if group.members() > 0 { &mut for_active } else { &mut for_idle };
            let bytes = group.offsets.values().count() * (POSITION_BYTES + id.len());
            std::mem::replace(left, left.saturating_sub(bytes)) > 0
        });
        groups.sort_unstable_by_key(|(id, _)| *id);
        groups.into_iter().flat_map(|(id, group)| {
            group.offsets.values().filter_map(|it| {
                let offset = it.offset.try_into().ok()?;
                Some(Position {
                    group: id,
                    members: group.members(),
                    stream: QueueId(it.stream),
                    offset,
                    committed_ms: it.committed_ms,
                })
            })
        })
    }

    /// A client without a generation may commit to an empty group. Members may commit while a rebalance is prepared.
    pub(super) fn check_committer(
        &mut self,
        caller: &Caller<'_>,
        request: &OffsetCommitRequest,
        now_ms: u64,
    ) -> Result<(), Code> {
        self.admit(caller, &request.group)?;
        let group = match self.groups.get_mut(&request.group) {
            Some(group) => group,
            // Clients expect the more exact code only from version 9 on.
            None if request.generation >= 0 && caller.header.version >= 9 => return Err(Code::GROUP_ID_NOT_FOUND),
            None if request.generation >= 0 => return Err(Code::ILLEGAL_GENERATION),
            // A consumer that assigns its own partitions uses a group only for its offsets.
            None => {
                return self.growing(caller, &request.group, 0).map(drop).map_err(|_| Code::INVALID_COMMIT_OFFSET_SIZE);
            }
        };
        planted_bug!(StaleCommit => return Ok(()));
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
    fn store(
        &mut self,
        caller: &Caller<'_>,
        id: &str,
        partition: &Partition,
        offset: Offset,
    ) -> Result<ConsumerGroupChange, Code> {
        let group = self.groups.get(id).ok_or(Code::GROUP_ID_NOT_FOUND)?;
        if offset.metadata.len() > MAX_METADATA_BYTES {
            return Err(Code::OFFSET_METADATA_TOO_LARGE);
        }
        let more = group.offsets.bytes_with(partition, &offset).saturating_sub(group.offsets.bytes());
        // The group is charged when the request ends.
        let uncharged = group.stored_bytes().saturating_sub(group.charge.offsets);
        if more > 0 && !self.has_capacity(caller, BudgetKind::Offsets, uncharged + more, Claimant::ExistingGroup) {
            return Err(Code::INVALID_COMMIT_OFFSET_SIZE);
        }
        let change = stored_records::of_offset(id, partition, Some(&offset));
        let group = self.groups.get_mut(id).ok_or(Code::GROUP_ID_NOT_FOUND)?;
        group.offsets.insert(partition, offset);
        group.is_doomed = false;
        Ok(change)
    }

    /// Each partition succeeds or fails by itself. The response has no code for the group, so all repeat such an error.
    pub(super) fn commit(
        &mut self,
        caller: &Caller<'_>,
        request: OffsetCommitRequest,
        around: &CoordinatorContext<'_>,
    ) -> OffsetCommitResponse {
        let (committed_ms, connection) = (around.wall_ms, caller.access.guards.connection);
        let allowed = self.check_committer(caller, &request, around.now_ms);
        // Repeating a partition must not multiply what is replicated.
        let mut changes = BTreeMap::new();
        let topics = map_partitions(request.topics, |topic, ToCommit { index, offset, metadata, .. }| {
            let partition = Partition { topic: topic.to_owned(), index };
            let stored =
                allowed.and_then(|()| self.changeable(&request.group, &partition, caller, around)).and_then(|stream| {
                    let offset = Offset { stream, offset, metadata, committed_ms, connection };
                    let change = self.store(caller, &request.group, &partition, offset)?;
                    changes.insert(partition, change);
                    Ok(())
                });
            PartitionResult { index, code: code_of(stored) }
        });
        planted_bug!(CommitNotStored => changes.clear());
        self.output.changes.extend(changes.into_values());
        OffsetCommitResponse { throttle_ms: 0, topics }
    }

    /// A partition without a commit has offset -1 and no error. The client then applies its `auto.offset.reset`.
    fn offsets_of(
        &self,
        caller: &Caller<'_>,
        wanted: WantedOffsets,
        unstable: &Unstable<'_>,
        around: &CoordinatorContext<'_>,
    ) -> GroupOffsets {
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
                for partition in
                    group.iter().flat_map(|group| group.offsets.partitions()).filter(|it| stored(it).is_some())
                {
                    listed.entry(partition.topic).or_default().insert(partition.index);
                }
            }
        }
        let listed = listed.into_iter().map(|(name, indexes)| OfTopic { name, partitions: Vec::from_iter(indexes) });
        let topics = map_partitions(listed.collect(), |topic, index| {
            let partition = Partition { topic: topic.to_owned(), index };
            let code = match code {
                _ if caller.access.denied_topics.contains(topic) => Code::TOPIC_AUTHORIZATION_FAILED,
                Code::NONE if unstable.contains(&(&wanted.group, &partition)) => Code::UNSTABLE_OFFSET_COMMIT,
                code => code,
            };
            let none = Committed { index, code, ..Default::default() };
            match stored(&partition).filter(|_| code == Code::NONE) {
                Some(stored) => {
                    Committed { offset: stored.after_rewind(around), metadata: stored.metadata.clone(), ..none }
                }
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
        around: &CoordinatorContext<'_>,
    ) -> OffsetFetchResponse {
        let unstable = self.transactions.unstable_for(&request);
        let single = WantedOffsets { group: request.group, topics: request.topics, ..Default::default() };
        let GroupOffsets { topics, code, .. } = self.offsets_of(caller, single, &unstable, around);
        // Repeating a large group must not multiply the size of the response.
        let mut seen = BTreeSet::new();
        let groups = request.groups.into_iter().filter(|wanted| seen.insert(wanted.group.clone()));
        let groups = groups.map(|wanted| self.offsets_of(caller, wanted, &unstable, around)).collect();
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
        around: &CoordinatorContext<'_>,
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
            if group.is_some_and(|group| group.offsets.remove(&partition)) {
                self.output.changes.push(stored_records::of_offset(&request.group, &partition, None));
            }
            PartitionResult { index, code }
        });
        OffsetDeleteResponse { topics, ..Default::default() }
    }
}
