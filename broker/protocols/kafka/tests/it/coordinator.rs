//! Requests to the coordinator, and the responses that clients read.

use std::sync::Arc;

use holdfast_kafka::Code;
use holdfast_kafka::groups::{Access, BudgetKind, Caller, Coordinator, CoordinatorContext, Guards};
use holdfast_kafka::messages::*;
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_kafka::topics::Topic;
use holdfast_machines::ids::QueueId;

use crate::wire::{received, sent};

fn topic() -> Topic {
    Topic { name: "t".into(), first: QueueId(1), partitions: vec![Some(QueueId(1)), Some(QueueId(2))] }
}

#[derive(Default)]
struct Groups {
    coordinator: Coordinator,
    now_ms: u64,
    guards: Guards,
}

impl Groups {
    /// The response, if it comes within the three seconds for which a new group waits.
    fn call(&mut self, request: Request) -> Option<Response> {
        let (header, request) = sent(&request, request.header(0).version);
        let find = |name: &str| (name == "t").then(|| Arc::new(topic()));
        let around = |now_ms| CoordinatorContext {
            now_ms,
            wall_ms: now_ms,
            topic: &find,
            is_deleted: &|_| false,
            rewind_of: &|_| None,
        };
        let access =
            Access { denied_groups: ["denied".into()].into(), guards: self.guards.clone(), ..Access::default() };
        let caller = Caller { ticket: self.now_ms, header: &header, access: &access, random: self.now_ms.into() };
        self.coordinator.handle(&caller, request, &around(self.now_ms));
        self.now_ms += 3000;
        self.coordinator.tick(&around(self.now_ms));
        let answer = self.coordinator.output.responses.drain(..).find(|it| it.ticket == caller.ticket)?;
        Some(received(&answer.response, &header))
    }

    fn join(&mut self, request: JoinGroupRequest) -> Option<JoinGroupResponse> {
        let Response::JoinGroup(response) = self.call(Request::JoinGroup(request))? else { panic!("another kind") };
        Some(response)
    }

    /// The group `g` in generation 1, with the static member [`MEMBER`].
    fn stable() -> Self {
        let mut groups = Self::default();
        assert_eq!(groups.join(join("i")).unwrap().leader, MEMBER);
        let sync = SyncGroupRequest { group: "g".into(), generation: 1, member: MEMBER.into(), ..Default::default() };
        groups.call(Request::SyncGroup(sync)).unwrap();
        groups.coordinator.output.changes.clear();
        groups
    }
}

const MEMBER: &str = "i-00000000000000000000000000000000";

fn join(instance: &str) -> JoinGroupRequest {
    JoinGroupRequest {
        group: "g".into(),
        session_ms: 60_000,
        instance: Some(instance.into()),
        protocol_type: "consumer".into(),
        protocols: vec![Protocol { name: "range".into(), ..Default::default() }],
        ..Default::default()
    }
}

#[test]
fn joins_that_are_refused() {
    for (request, code) in [
        (JoinGroupRequest { group: "denied".into(), ..join("j") }, Code::GROUP_AUTHORIZATION_FAILED),
        (JoinGroupRequest { group: String::new(), ..join("j") }, Code::INVALID_GROUP_ID),
        (JoinGroupRequest { session_ms: 5999, ..join("j") }, Code::INVALID_SESSION_TIMEOUT),
        (JoinGroupRequest { protocol_type: "connect".into(), ..join("j") }, Code::INCONSISTENT_GROUP_PROTOCOL),
        (JoinGroupRequest { protocols: vec![Protocol::default()], ..join("j") }, Code::INCONSISTENT_GROUP_PROTOCOL),
        (JoinGroupRequest { instance: None, ..join("j") }, Code::MEMBER_ID_REQUIRED),
        (JoinGroupRequest { member: "other".into(), ..join("j") }, Code::UNKNOWN_MEMBER_ID),
        (JoinGroupRequest { member: "other".into(), ..join("i") }, Code::FENCED_INSTANCE_ID),
    ] {
        assert_eq!(Groups::stable().join(request).unwrap().code, code);
    }
}

#[test]
fn joins_that_start_a_rebalance_or_need_none() {
    for (what, request, generation) in [
        ("a static member restarts", join("i"), Some(1)),
        ("with another assignor", JoinGroupRequest { protocols: vec![Protocol::default()], ..join("i") }, Some(2)),
        ("the leader joins again", JoinGroupRequest { member: MEMBER.into(), ..join("i") }, Some(2)),
        ("a new member waits for the old one", join("j"), None),
    ] {
        assert_eq!(Groups::stable().join(request).map(|it| it.generation), generation, "{what}");
    }
}

#[test]
fn only_an_accepted_commit_is_stored() {
    for (group, member, generation, index, metadata_bytes, code) in [
        ("g", MEMBER, 1, 0, 4096, Code::NONE),
        ("new", "", -1, 1, 0, Code::NONE),
        ("g", MEMBER, 1, 0, 4097, Code::OFFSET_METADATA_TOO_LARGE),
        ("g", MEMBER, 1, 2, 0, Code::UNKNOWN_TOPIC_OR_PARTITION),
        ("g", MEMBER, 0, 0, 0, Code::ILLEGAL_GENERATION),
        ("g", "", -1, 0, 0, Code::UNKNOWN_MEMBER_ID),
        ("new", MEMBER, 1, 0, 0, Code::GROUP_ID_NOT_FOUND),
        ("denied", "", -1, 0, 0, Code::GROUP_AUTHORIZATION_FAILED),
    ] {
        let partitions = vec![ToCommit { index, offset: 42, metadata: "x".repeat(metadata_bytes), leader_epoch: -1 }];
        let topics = vec![OfTopic { name: "t".into(), partitions }];
        let request = OffsetCommitRequest {
            group: group.into(),
            member: member.into(),
            generation,
            topics,
            ..Default::default()
        };
        let mut groups = Groups::stable();
        let Some(Response::OffsetCommit(response)) = groups.call(Request::OffsetCommit(request)) else {
            panic!("{code:?}")
        };
        assert_eq!(response.topics[0].partitions[0].code, code);
        let offsets: Vec<_> = groups.coordinator.positions().map(|it| it.offset).collect();
        assert_eq!(offsets, Vec::from_iter((code == Code::NONE).then_some(42)));
        assert_eq!(groups.coordinator.output.changes.len(), offsets.len());
    }
}

#[test]
fn a_late_commit_replaces_no_later_one_if_the_clock_of_its_gateway_is_a_little_ahead() {
    let commit = |offset| {
        let topics = vec![OfTopic { name: "t".into(), partitions: vec![ToCommit { offset, ..Default::default() }] }];
        Request::OffsetCommit(OffsetCommitRequest { group: "g".into(), topics, ..Default::default() })
    };
    for (arrived_ms, expected) in [(999, 9), (1_001, 9), (1_040, 9), (2_000, 5)] {
        let mut groups = Groups { now_ms: 1_000, ..Groups::default() };
        groups.call(commit(9));
        groups.guards = Guards { arrived_ms, connection: 2, ..Guards::default() };
        groups.call(commit(5));
        assert_eq!(Vec::from_iter(groups.coordinator.positions().map(|it| it.offset)), [expected], "{arrived_ms}");
    }
}

#[test]
fn a_partition_moves_only_after_its_owner_has_given_it_up() {
    let mut groups = Groups::default();
    // A member's epoch and partitions, and those that it is told.
    for (member, epoch, owned, expected) in [
        ("a", 0, vec![], Ok((1, vec![0, 1]))),
        ("b", 0, vec![], Ok((2, vec![]))),
        ("a", 1, vec![0, 1], Ok((1, vec![0]))),
        ("b", 2, vec![], Ok((2, vec![]))),
        ("a", 1, vec![0], Ok((2, vec![0]))),
        ("b", 2, vec![], Ok((2, vec![1]))),
        // The previous epoch passes only without the partition that has moved.
        ("a", 1, vec![0], Ok((2, vec![0]))),
        ("a", 1, vec![0, 1], Err(Code::FENCED_MEMBER_EPOCH)),
        ("a", -1, vec![], Ok((-1, vec![]))),
        ("a", 2, vec![], Err(Code::UNKNOWN_MEMBER_ID)),
        ("b", 2, vec![1], Ok((3, vec![0, 1]))),
    ] {
        let request = Request::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest {
            group: "g".into(),
            member: member.into(),
            epoch,
            rebalance_ms: 60_000,
            topics: Some(["t".into()].into()),
            assignor: Some("range".into()),
            owned: Some(vec![TopicPartitions { id: topic().id(), partitions: owned }]),
            ..Default::default()
        });
        let Some(Response::ConsumerGroupHeartbeat(it)) = groups.call(request) else { panic!("no response") };
        let told: Vec<_> = it.assignment.0.into_iter().flat_map(|it| it.topics).flat_map(|it| it.partitions).collect();
        assert_eq!(
            if it.code == Code::NONE { Ok((it.epoch, told)) } else { Err(it.code) },
            expected,
            "{member} in epoch {epoch}"
        );
    }
}

/// As in Kafka, a static member that closes is expected back.
#[test]
fn a_group_is_not_empty_until_its_closed_static_member_has_timed_out_or_is_removed() {
    for (waited_ms, is_removed, expected) in
        [(0, false, Code::NON_EMPTY_GROUP), (45_000, false, Code::NONE), (0, true, Code::NONE)]
    {
        let mut groups = Groups::default();
        for epoch in [0, -2] {
            groups.call(Request::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest {
                group: "g".into(),
                member: "a".into(),
                instance: Some("i".into()),
                epoch,
                rebalance_ms: 60_000,
                topics: Some(["t".into()].into()),
                ..Default::default()
            }));
        }
        groups.now_ms += waited_ms;
        let members = Vec::from_iter(is_removed.then(|| Leaving { instance: Some("i".into()), ..Default::default() }));
        groups.call(Request::LeaveGroup(LeaveGroupRequest { group: "g".into(), members, ..Default::default() }));
        let response = groups.call(Request::DeleteGroups(DeleteGroupsRequest { groups: ["g".into()].into() }));
        let Some(Response::DeleteGroups(response)) = response else { panic!("{response:?}") };
        assert_eq!(response.groups["g"], expected);
    }
}

/// Gives 80 groups with long ids 1,000 offsets each, and names each partition twice.
fn with_many_offsets(test: impl FnOnce(Coordinator, &Caller<'_>, CoordinatorContext<'_>)) {
    let wide = Arc::new(Topic { partitions: (0..1_000).map(|id| Some(QueueId(id))).collect(), ..topic() });
    let around = CoordinatorContext {
        now_ms: 0,
        wall_ms: 0,
        topic: &|_| Some(wide.clone()),
        is_deleted: &|_| false,
        rewind_of: &|_| None,
    };
    let caller = Caller { ticket: 0, header: &Default::default(), access: &Access::default(), random: 0 };
    let mut coordinator = Coordinator::default();
    for number in 0..80 {
        let partitions = (0..2_000).map(|at| ToCommit { index: at / 2, ..Default::default() }).collect();
        let topics = vec![OfTopic { name: "t".into(), partitions }];
        let request = OffsetCommitRequest { group: format!("{number:0255}"), topics, ..Default::default() };
        coordinator.handle(&caller, Request::OffsetCommit(request), &CoordinatorContext { wall_ms: number, ..around });
        assert_eq!(std::mem::take(&mut coordinator.output).changes.len(), 1_000);
    }
    test(coordinator, &caller, around);
}

#[test]
fn the_lag_of_only_the_latest_idle_groups_is_reported_and_a_deletion_comes_in_parts() {
    with_many_offsets(|mut coordinator, caller, around| {
        let reported: Vec<_> = coordinator.positions().step_by(1_000).map(|it| &it.group[253..]).collect();
        assert_eq!(reported, ["76", "77", "78", "79"]);
        for last in [Code::COORDINATOR_LOAD_IN_PROGRESS, Code::NONE] {
            let groups = (0..80).map(|number| format!("{number:0255}")).collect();
            coordinator.handle(caller, Request::DeleteGroups(DeleteGroupsRequest { groups }), &around);
            let Response::DeleteGroups(response) = coordinator.output.responses.remove(0).response else {
                panic!("another kind")
            };
            assert_eq!(response.groups.into_values().next_back(), Some(last));
        }
        assert_eq!(coordinator.budgets.of(BudgetKind::Offsets).users().count(), 0);
    });
}

#[test]
fn offsets_stay_for_seven_days_and_then_go_a_few_at_a_time() {
    with_many_offsets(|mut coordinator, _, around| {
        for (now_ms, expected) in [(7 * 24 * 3_600_000, 0), (8 * 24 * 3_600_000, 80 * 1_001)] {
            let deleted = [(); 10].map(|()| {
                coordinator.tick(&CoordinatorContext { now_ms, wall_ms: now_ms, ..around });
                std::mem::take(&mut coordinator.output).changes.len()
            });
            assert!(deleted.iter().all(|count| *count < 12_000));
            assert_eq!(deleted.iter().sum::<usize>(), expected);
        }
        assert_eq!(coordinator.budgets.of(BudgetKind::Offsets).users().count(), 0);
    });
}
