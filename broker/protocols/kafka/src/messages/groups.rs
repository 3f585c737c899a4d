//! The types for the Kafka requests and responses for consumer groups, such as JoinGroup and OffsetCommit.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::{NOT_TOLD, OfTopic, TopicId};
use crate::Code;
use crate::codec::{Nullable, structures};

structures! {
    /// `member` is empty in a client's first request. `instance` makes it a static member.
    JoinGroupRequest {
        group: String, session_ms: i32, rebalance_ms: i32 [1..] = -1, member: String, instance: Option<String> [5..],
        protocol_type: String, protocols: Vec<Protocol>, reason: Option<String> [8..],
    }
    /// An assignor, and the member's subscription in that assignor's encoding.
    #[derive(PartialEq, Eq)]
    Protocol { name: String, metadata: Bytes }
    /// `skips_assignment` tells a static leader that has restarted to leave the assignments as they are (KIP-814).
    JoinGroupResponse {
        throttle_ms: i32 [2..], code: Code, generation: i32 = -1, protocol_type: Option<String> [7..],
        protocol: String, leader: String, skips_assignment: bool [9..], member: String, members: Vec<Joined>,
    }
    Joined { member: String, instance: Option<String> [5..], metadata: Bytes }

    /// Only the leader sends `assignments`, by member id.
    SyncGroupRequest {
        group: String, generation: i32, member: String, instance: Option<String> [3..],
        protocol_type: Option<String> [5..], protocol: Option<String> [5..], assignments: BTreeMap<String, Bytes>,
    }
    SyncGroupResponse {
        throttle_ms: i32 [1..], code: Code, protocol_type: Option<String> [5..], protocol: Option<String> [5..],
        assignment: Bytes,
    }

    HeartbeatRequest { group: String, generation: i32, member: String, instance: Option<String> [3..] }
    HeartbeatResponse { throttle_ms: i32 [1..], code: Code }

    LeaveGroupRequest { group: String, member: String [0..=2], members: Vec<Leaving> [3..] }
    Leaving { member: String, instance: Option<String>, reason: Option<String> [5..] }
    LeaveGroupResponse { throttle_ms: i32 [1..], code: Code, members: Vec<Left> [3..] }
    Left { member: String, instance: Option<String>, code: Code }

    /// In the consumer protocol, `generation` is the member's epoch. `retention_ms` is ignored.
    OffsetCommitRequest {
        group: String, generation: i32 = -1, member: String, instance: Option<String> [7..],
        retention_ms: i64 [0..=4] = -1, topics: Vec<OfTopic<ToCommit>>,
    }
    ToCommit { index: i32, offset: i64, leader_epoch: i32 [6..] = -1, metadata: String }
    OffsetCommitResponse { throttle_ms: i32 [3..], topics: Vec<OfTopic<PartitionResult>> }
    PartitionResult { index: i32, code: Code }

    /// With `require_stable`, a partition fails while an unfinished transaction has an offset for it.
    OffsetFetchRequest {
        group: String [0..=7], topics: Option<Vec<OfTopic<i32>>> [0..=7], groups: Vec<WantedOffsets> [8..],
        require_stable: bool [7..],
    }
    WantedOffsets {
        group: String, member: Option<String> [9..], epoch: i32 [9..] = -1, topics: Option<Vec<OfTopic<i32>>>,
    }
    OffsetFetchResponse {
        throttle_ms: i32 [3..], topics: Vec<OfTopic<Committed>> [0..=7], code: Code [2..=7],
        groups: Vec<GroupOffsets> [8..],
    }
    GroupOffsets { group: String, topics: Vec<OfTopic<Committed>>, code: Code }
    Committed { index: i32, offset: i64 = -1, leader_epoch: i32 [5..] = -1, metadata: String, code: Code }

    OffsetDeleteRequest { group: String, topics: Vec<OfTopic<i32>> }
    OffsetDeleteResponse { code: Code, throttle_ms: i32, topics: Vec<OfTopic<PartitionResult>> }

    DescribeGroupsRequest { groups: BTreeSet<String>, with_operations: bool [3..] }
    DescribeGroupsResponse { throttle_ms: i32 [1..], groups: Vec<ClassicDescription> }
    ClassicDescription {
        code: Code, group: String, state: String, protocol_type: String, protocol: String, members: Vec<ClassicMember>,
        operations: i32 [3..] = NOT_TOLD,
    }
    ClassicMember {
        member: String, instance: Option<String> [4..], client: String, host: String, metadata: Bytes,
        assignment: Bytes,
    }

    ListGroupsRequest { states: Vec<String> [4..], types: Vec<String> [5..] }
    ListGroupsResponse { throttle_ms: i32 [1..], code: Code, groups: Vec<ListedGroup> }
    ListedGroup { group: String, protocol_type: String, state: String [4..], kind: String [5..] }

    DeleteGroupsRequest { groups: BTreeSet<String> }
    DeleteGroupsResponse { throttle_ms: i32, groups: BTreeMap<String, Code> }

    /// Fields that are null or -1 have not changed since the last heartbeat.
    ConsumerGroupHeartbeatRequest {
        group: String, member: String, epoch: i32, instance: Option<String>, rack: Option<String>,
        rebalance_ms: i32 = -1, topics: Option<BTreeSet<String>>, pattern: Option<String> [1..],
        assignor: Option<String>, owned: Option<Vec<TopicPartitions>>,
    }
    TopicPartitions { id: TopicId, partitions: Vec<i32> }
    /// `assignment` is null if the client knows it already. Otherwise it lists all that the member may consume.
    ConsumerGroupHeartbeatResponse {
        throttle_ms: i32, code: Code, text: Option<String>, member: Option<String>, epoch: i32, interval_ms: i32,
        assignment: Nullable<Assignment>,
    }
    Assignment { topics: Vec<TopicPartitions> }

    ConsumerGroupDescribeRequest { groups: BTreeSet<String>, with_operations: bool }
    ConsumerGroupDescribeResponse { throttle_ms: i32, groups: Vec<ConsumerDescription> }
    ConsumerDescription {
        code: Code, text: Option<String>, group: String, state: String, epoch: i32, assignment_epoch: i32,
        assignor: String, members: Vec<ConsumerMember>, operations: i32 = NOT_TOLD,
    }
    ConsumerMember {
        member: String, instance: Option<String>, rack: Option<String>, epoch: i32, client: String, host: String,
        topics: BTreeSet<String>, pattern: Option<String>, assignment: NamedAssignment, target: NamedAssignment,
        kind: i8 [1..] = 1,
    }
    NamedAssignment { topics: Vec<NamedPartitions> }
    NamedPartitions { id: TopicId, name: String, partitions: Vec<i32> }
}
