//! The bytes of stored groups and offsets. Any member of either build may become the coordinator during an upgrade, and
//! backups have these records, so they must not change.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_kafka::groups::{Access, Caller, Coordinator, CoordinatorContext};
use holdfast_kafka::messages::*;
use holdfast_kafka::supported_apis::{Header, Request, Response};
use holdfast_kafka::topics::Topic;
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::QueueId;

/// A key and its value on each line.
const RELEASED: &str = include_str!("snapshots/groups-10.hex");

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn bytes_of(hex: &str) -> Bytes {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex")).collect()
}

fn access() -> Access {
    Access { host: "/host".into(), pattern: Some("u.*".into()), matched: ["u".into()].into(), ..Access::default() }
}

/// Waits long enough for the first rebalance of a group.
fn call(coordinator: &mut Coordinator, request: Request) -> Response {
    let partitions = vec![Some(QueueId(7)), Some(QueueId(8))];
    let known = Arc::new(Topic { name: "t".into(), first: QueueId(7), partitions });
    let topic = |name: &str| (name == "t").then(|| known.clone());
    let around = CoordinatorContext {
        now_ms: 1,
        wall_ms: 1_700_000_000_000,
        topic: &topic,
        is_deleted: &|_| false,
        rewind_of: &|_| None,
    };
    let header = Header { client: "client".into(), ..request.header(0) };
    coordinator.handle(&Caller { ticket: 1, header: &header, access: &access(), random: 42 }, request, &around);
    coordinator.tick(&CoordinatorContext { now_ms: 4_000, ..around });
    coordinator.output.responses.pop().expect("a response").response
}

/// A stable classic group with an offset, and a group of the consumer protocol whose first member gives up a partition.
fn with_every_field() -> Coordinator {
    let mut coordinator = Coordinator::default();
    let (group, instance) = ("classic".to_owned(), Some("instance".to_owned()));
    let topics = vec![OfTopic {
        name: "t".into(),
        partitions: vec![ToCommit { index: 1, offset: 1234, metadata: "note".into(), ..Default::default() }],
    }];
    call(
        &mut coordinator,
        Request::OffsetCommit(OffsetCommitRequest { group: group.clone(), topics, ..Default::default() }),
    );
    let join = JoinGroupRequest {
        group: group.clone(),
        session_ms: 10_000,
        rebalance_ms: 60_000,
        instance: instance.clone(),
        protocol_type: "consumer".into(),
        protocols: vec![Protocol { name: "range".into(), metadata: "subscription".into() }],
        ..Default::default()
    };
    let Response::JoinGroup(JoinGroupResponse { generation, member, .. }) =
        call(&mut coordinator, Request::JoinGroup(join))
    else {
        panic!("another response")
    };
    let assignments = [(member.clone(), "assignment".into())].into();
    let sync = SyncGroupRequest { group, generation, member, instance, assignments, ..Default::default() };
    call(&mut coordinator, Request::SyncGroup(sync));
    let mut epochs = BTreeMap::new();
    for member in ["first", "second", "first"] {
        let beat = ConsumerGroupHeartbeatRequest {
            group: "modern".into(),
            member: member.into(),
            epoch: epochs.get(member).copied().unwrap_or(0),
            instance: Some(format!("{member} instance")),
            rack: Some("rack".into()),
            rebalance_ms: 30_000,
            topics: Some(["t".into()].into()),
            pattern: access().pattern,
            assignor: Some("range".into()),
            owned: None,
        };
        if let Response::ConsumerGroupHeartbeat(it) = call(&mut coordinator, Request::ConsumerGroupHeartbeat(beat)) {
            epochs.insert(member, it.epoch);
        }
    }
    coordinator
}

#[test]
fn groups_are_stored_as_the_release_stored_them() {
    let records: BTreeMap<_, _> = with_every_field().output.changes.into_iter().map(|it| (it.key, it.value)).collect();
    let line = |(key, value): (Bytes, Option<Bytes>)| format!("{} {}", hex(&key), hex(&value.expect("it is kept")));
    assert_eq!(records.into_iter().map(line).collect::<Vec<_>>(), RELEASED.lines().collect::<Vec<_>>());
}

#[test]
fn the_groups_that_the_release_stored_are_loaded() {
    let pairs = RELEASED.lines().filter_map(|line| line.split_once(' '));
    let records: BTreeMap<_, _> = pairs.map(|(key, value)| (bytes_of(key), bytes_of(value))).collect();
    let mut loaded = Coordinator::load(records.into_iter(), 1).expect("readable");
    for (request, expected) in [
        (Request::OffsetFetch(OffsetFetchRequest { group: "classic".into(), ..Default::default() }), "offset: 1234"),
        (
            Request::DescribeGroups(DescribeGroupsRequest {
                groups: ["classic".into()].into(),
                with_operations: false,
            }),
            "Stable",
        ),
        (
            Request::ConsumerGroupDescribe(ConsumerGroupDescribeRequest {
                groups: ["modern".into()].into(),
                with_operations: false,
            }),
            "Reconciling",
        ),
    ] {
        let shown = format!("{:?}", call(&mut loaded, request.clone()));
        assert!(shown.contains(expected), "{shown}");
        assert_eq!(shown, format!("{:?}", call(&mut with_every_field(), request)));
    }
}

#[test]
fn a_coordinator_of_the_release_gets_only_the_findings_that_it_knows() {
    let mut access = access();
    access.guards.arrived_ms = 9;
    assert_eq!(access.encode(MachineVersion(10)), &b"\x06/host\x01\x01\x04u.*\x02\x02u\0"[..]);
    let arrived_ms = |version| Access::decode(access.encode(version)).expect("readable").guards.arrived_ms;
    assert_eq!([MachineVersion(10), MachineVersion::NEWEST].map(arrived_ms), [0, 9]);
}
