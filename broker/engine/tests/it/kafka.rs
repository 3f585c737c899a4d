//! Kafka clients during alarms, shutdowns, partitions and upgrades.

use holdfast_engine::{Input, Memory};
use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::*;
use holdfast_kafka::records::{Builder, Compression, Unpacked};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

use crate::test_cluster::Cluster;
use crate::test_cluster::kafka::KafkaClient;
use crate::test_cluster::streams::from;

fn with_client(mut cluster: Cluster) -> (Cluster, KafkaClient) {
    cluster.stream("s", &[]);
    let client = KafkaClient::connect(&mut cluster, 0);
    (cluster, client)
}

/// The offset of an idempotent producer's record. `None` if the connection is closed.
fn produce(cluster: &mut Cluster, client: &KafkaClient, sequence: i32) -> Option<Result<i64, Code>> {
    let mut builder = Builder::default();
    (builder.header.producer, builder.header.epoch, builder.header.sequence) = (1, 0, sequence);
    builder.push(0, None, None, &[]);
    store(cluster, client, builder)
}

fn only<P>(partition: P) -> Vec<OfTopic<P>> {
    vec![OfTopic { name: "s".into(), partitions: vec![partition] }]
}

fn store(cluster: &mut Cluster, client: &KafkaClient, builder: Builder) -> Option<Result<i64, Code>> {
    let batches = Batches(vec![Placed { offset: 0, batch: builder.finish(Compression::Snappy) }]);
    let topics = only(ToProduce { index: 0, batches });
    let request = Request::Produce(ProduceRequest { transactional_id: None, acks: -1, timeout_ms: 30_000, topics });
    let Response::Produce(response) = client.call(cluster, &request)? else { panic!("another response") };
    let produced = &response.topics[0].partitions[0];
    Some(if produced.code == Code::NONE { Ok(produced.offset) } else { Err(produced.code) })
}

#[test]
fn no_batch_overtakes_one_that_an_alarm_has_rejected() {
    let (mut cluster, client) = with_client(Cluster::ready(3));
    for (used_bytes, sequence, expected) in [
        (1500, 0, Err(Code::NOT_ENOUGH_REPLICAS)),
        (0, 1, Err(Code::NOT_ENOUGH_REPLICAS)),
        (0, 0, Ok(0)),
        (0, 1, Ok(1)),
        (0, 3, Err(Code::OUT_OF_ORDER_SEQUENCE_NUMBER)),
    ] {
        cluster.input(2, Input::Memory(Memory { used_bytes, high_watermark_bytes: 1000, limit_bytes: 2000 }));
        cluster.run(Duration::from_secs(3));
        assert_eq!(produce(&mut cluster, &client, sequence), Some(expected));
    }
}

#[test]
fn only_a_full_disk_of_its_partition_rejects_a_batch() {
    let cluster = &mut Cluster::ready(3);
    cluster.stream("s", &[("x-initial-cluster-size", holdfast_amqp_codec::FieldValue::I64(1))]);
    let client = KafkaClient::connect(cluster, 1);
    for (at, is_full, sequence, expected) in
        [(1, true, 0, Ok(0)), (0, true, 1, Err(Code::NOT_ENOUGH_REPLICAS)), (0, false, 1, Ok(1))]
    {
        crate::flow_control::disk(cluster, at, is_full);
        assert_eq!(produce(cluster, &client, sequence), Some(expected));
    }
}

#[test]
fn a_member_that_stops_or_is_cut_off_disconnects_its_clients_and_a_retry_is_no_duplicate() {
    for stops in [true, false] {
        let (mut cluster, client) = with_client(Cluster::ready(3));
        assert_eq!(produce(&mut cluster, &client, 0), Some(Ok(0)));
        match stops {
            true => cluster.input(0, Input::Shutdown),
            false => (1..3).for_each(|other| cluster.cut(0, other)),
        }
        cluster.run(Duration::from_secs(15));
        assert_eq!(produce(&mut cluster, &client, 1), None);
        let client = KafkaClient::connect(&mut cluster, 1);
        assert_eq!(produce(&mut cluster, &client, 0), Some(Ok(0)));
    }
}

#[test]
fn clients_are_not_served_while_a_member_runs_the_last_release() {
    let (mut cluster, client) =
        with_client(Cluster::ready_of(vec![MachineVersion(9), MachineVersion::NEWEST, MachineVersion::NEWEST]));
    assert_eq!(produce(&mut cluster, &client, 0), None);
}

/// The groups of the stream, and of the queue of consumer groups.
const STREAM: RaftGroupId = RaftGroupId(1);
const OFFSETS: RaftGroupId = RaftGroupId(2);

fn commit(offset: i64) -> Request {
    let topics = only(ToCommit { offset, ..Default::default() });
    Request::OffsetCommit(OffsetCommitRequest { group: "g".into(), topics, ..Default::default() })
}

fn code_of_commit(response: Option<Response>) -> Code {
    let Some(Response::OffsetCommit(response)) = response else { panic!("{response:?}") };
    response.topics[0].partitions[0].code
}

fn committed(cluster: &mut Cluster, client: &KafkaClient) -> i64 {
    let groups = vec![WantedOffsets { group: "g".into(), topics: Some(only(0)), ..Default::default() }];
    let response = client.call(cluster, &Request::OffsetFetch(OffsetFetchRequest { groups, ..Default::default() }));
    let Some(Response::OffsetFetch(response)) = response else { panic!("{response:?}") };
    response.groups[0].topics[0].partitions[0].offset
}

#[test]
fn a_request_that_has_waited_in_a_frozen_member_undoes_no_later_commit() {
    let delete_offset = Request::OffsetDelete(OffsetDeleteRequest { group: "g".into(), topics: only(0) });
    let delete_group = Request::DeleteGroups(DeleteGroupsRequest { groups: ["g".into()].into() });
    for (late, frozen_s) in [(commit(5), 2), (commit(5), 4), (delete_offset, 2), (delete_group, 2)] {
        let (ref mut cluster, first) = with_client(Cluster::ready(3));
        assert_eq!(code_of_commit(first.call(cluster, &commit(1))), Code::NONE);
        [RaftGroupId::META, OFFSETS].into_iter().for_each(|group| cluster.lead(group, 1));
        cluster.run(Duration::from_secs(1));
        cluster.stand_still(0);
        let second = KafkaClient::connect(cluster, 2);
        assert_eq!(code_of_commit(second.call(cluster, &commit(9))), Code::NONE);
        cluster.run(Duration::from_secs(frozen_s));
        // The member reads the client's socket only after those of its peers.
        cluster.go_on(0);
        cluster.run(Duration::from_millis(600));
        first.call(cluster, &late).expect("a response");
        assert_eq!(committed(cluster, &second), 9);
        assert_eq!(code_of_commit(first.call(cluster, &commit(3))), Code::NONE, "a client may go back");
        assert_eq!(committed(cluster, &second), 3);
    }
}

#[test]
fn a_commit_that_is_read_in_two_parts_after_a_freeze_undoes_no_later_one() {
    let (ref mut cluster, first) = with_client(Cluster::ready(3));
    first.call(cluster, &commit(1));
    [RaftGroupId::META, OFFSETS].into_iter().for_each(|group| cluster.lead(group, 1));
    cluster.run(Duration::from_secs(1));
    cluster.stand_still(0);
    let second = KafkaClient::connect(cluster, 2);
    assert_eq!(code_of_commit(second.call(cluster, &commit(9))), Code::NONE);
    cluster.run(Duration::from_secs(2));
    cluster.go_on(0);
    cluster.run(Duration::from_millis(600));
    let late = commit(5);
    let frame = late.encode(&late.header(1));
    first.send_bytes(cluster, frame.slice(..4));
    first.send_bytes(cluster, frame.slice(4..));
    assert_eq!(code_of_commit(first.response(cluster, &late)), Code::COORDINATOR_NOT_AVAILABLE);
    assert_eq!(committed(cluster, &second), 9);
}

#[test]
fn a_commit_that_is_held_up_between_members_counts_unless_it_was_overtaken() {
    for (later, expected) in [(None, 5), (Some(9), 9)] {
        let (ref mut cluster, first) = with_client(Cluster::ready(3));
        let second = KafkaClient::connect(cluster, 2);
        second.call(cluster, &commit(1));
        cluster.lead(OFFSETS, 1);
        cluster.run(Duration::from_secs(1));
        cluster.stopped.push((0, 1));
        first.send(cluster, &commit(5));
        cluster.run(Duration::from_millis(300));
        if let Some(offset) = later {
            assert_eq!(code_of_commit(second.call(cluster, &commit(offset))), Code::NONE);
        }
        cluster.let_through(0, 1);
        assert_eq!(code_of_commit(first.response(cluster, &commit(5))) == Code::NONE, later.is_none());
        assert_eq!(committed(cluster, &second), expected);
    }
}

fn put(cluster: &mut Cluster, client: &KafkaClient, key: &str, value: Option<&[u8]>) {
    let mut builder = Builder::default();
    builder.push(0, Some(key.as_bytes()), value, &[]);
    store(cluster, client, builder).expect("a response").expect("stored");
}

/// The offsets of the records in one response.
fn fetch(cluster: &mut Cluster, client: &KafkaClient, offset: i64, max_bytes: i32) -> Result<Vec<u64>, Code> {
    let topics = only(ToFetch { offset, max_bytes, ..Default::default() });
    let request = FetchRequest { max_wait_ms: 500, min_bytes: max_bytes, max_bytes, topics, ..Default::default() };
    let Some(Response::Fetch(response)) = client.call(cluster, &Request::Fetch(request)) else { panic!("no response") };
    let Fetched { code, batches, .. } = &response.topics[0].partitions[0];
    let mut offsets = Vec::new();
    for Placed { offset, batch } in &batches.0 {
        offsets.extend(Unpacked::of(batch).expect("readable").records().map(|it| offset + u64::from(it.offset_delta)));
    }
    if *code == Code::NONE { Ok(offsets) } else { Err(*code) }
}

#[test]
fn deleted_records_reach_no_reader_that_is_under_way() {
    let (ref mut cluster, admin) = with_client(Cluster::ready(3));
    cluster.lead(STREAM, 1);
    (0..5).for_each(|_| put(cluster, &admin, "k", Some(b"v")));
    let readers = [0, 1, 2].map(|at| KafkaClient::connect(cluster, at));
    readers.iter().for_each(|reader| assert_eq!(fetch(cluster, reader, 0, 1), Ok(vec![0])));
    let mut amqp = cluster.reader(2, ("s", "t"), 1, &[from("first")]);
    let first = amqp.read(cluster);
    // The leader's own news do not reach this member in time.
    cluster.stopped.push((1, 2));
    let topics = only(ToTrim { index: 0, offset: 3 });
    admin.call(cluster, &Request::DeleteRecords(DeleteRecordsRequest { topics, timeout_ms: 5_000 }));
    readers.iter().for_each(|reader| assert_eq!(fetch(cluster, reader, 1, 1), Err(Code::OFFSET_OUT_OF_RANGE)));
    amqp.ack(cluster, first.tag, false);
    assert_eq!(amqp.read(cluster).offset, 3);
    cluster.let_through(1, 2);
    assert_eq!(fetch(cluster, &readers[2], 3, 1000), Ok(vec![3, 4]));
}

fn compact(cluster: &mut Cluster, client: &KafkaClient) {
    let configs = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "100"),
        ("min.cleanable.dirty.ratio", "0"),
        ("delete.retention.ms", "100"),
    ];
    let configs = configs.map(|(key, value)| (key.into(), Some(value.into()))).into();
    let resources = vec![Replacement { kind: 2, name: "s".into(), configs }];
    client.call(cluster, &Request::AlterConfigs(AlterConfigsRequest { resources, validate_only: false }));
}

#[test]
fn neither_a_replica_that_is_behind_nor_the_cache_serves_a_deleted_key() {
    for is_behind in [true, false] {
        let (ref mut cluster, writer) = with_client(Cluster::ready(3));
        [RaftGroupId::META, STREAM].into_iter().for_each(|group| cluster.lead(group, 0));
        compact(cluster, &writer);
        ["deleted", "kept"].into_iter().for_each(|key| put(cluster, &writer, key, Some(b"v")));
        cluster.run(Duration::from_secs(1));
        match is_behind {
            true => cluster.stall_disk(2),
            // The cache keeps the records among which a reader stands.
            false => drop(cluster.reader(2, ("s", "t"), 1, &[from("first")])),
        }
        put(cluster, &writer, "deleted", None);
        put(cluster, &writer, "last", Some(b"v"));
        cluster.run(Duration::from_secs(8));
        assert_eq!(fetch(cluster, &writer, 0, 1000), Ok(vec![1, 3]));
        let reader = KafkaClient::connect(cluster, 2);
        assert_eq!(fetch(cluster, &reader, 0, 1000), Ok(vec![1, 3]), "behind: {is_behind}");
        assert_eq!(cluster.reader(2, ("s", "u"), 1, &[from("first")]).read(cluster).offset, 1);
    }
}

#[test]
fn old_records_are_read_a_little_before_they_are_fetched() {
    let (ref mut cluster, producer) = with_client(Cluster::ready(3));
    let incompressible: Vec<u8> = (0..225_000_u32).flat_map(|it| it.wrapping_mul(0x9e37_79b1).to_le_bytes()).collect();
    (0..9).for_each(|_| put(cluster, &producer, "k", Some(&incompressible)));
    crate::streams::cool_down(cluster);
    let reader = KafkaClient::connect(cluster, 0);
    assert_eq!(fetch(cluster, &reader, 0, 1), Ok(vec![0]));
    cluster.run(Duration::from_secs(1));
    cluster.slow_reader = Some((0, Vec::new()));
    assert_eq!(fetch(cluster, &reader, 1, 4_000_000), Ok(vec![1, 2, 3, 4]));
    assert_eq!(fetch(cluster, &reader, 5, 4_000_000), Ok(vec![5, 6]));
    cluster.go_on_reading();
    assert_eq!(fetch(cluster, &reader, 7, 4_000_000), Ok(vec![7, 8]));
}
