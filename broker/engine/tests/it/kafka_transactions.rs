//! Kafka's transactions during alarms, upgrades and reconnects.

use holdfast_engine::{Input, Memory};
use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::*;
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::{Header, Request, Response};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::queue::BatchHeader;
use holdfast_machines::time::Duration;

use crate::test_cluster::Cluster;
use crate::test_cluster::kafka::KafkaClient;

macro_rules! call {
    ($client:expr, $cluster:expr, $api:ident, $request:expr) => {
        match $client.call($cluster, &Request::$api($request)) {
            Some(Response::$api(response)) => response,
            other => panic!("{other:?}"),
        }
    };
}

fn only<P>(partition: P) -> Vec<OfTopic<P>> {
    vec![OfTopic { name: "s".into(), partitions: vec![partition] }]
}

fn init() -> InitProducerIdRequest {
    InitProducerIdRequest { transactional_id: Some("a".into()), timeout_ms: 10_000, ..Default::default() }
}

fn produce(cluster: &mut Cluster, client: &KafkaClient, producer: i64, sequence: i32) -> Code {
    let mut builder = Builder::default();
    builder.header =
        BatchHeader { attributes: BatchHeader::TRANSACTIONAL, producer, epoch: 0, sequence, ..builder.header };
    builder.push(0, None, None, &[]);
    let batches = Batches(vec![Placed { offset: 0, batch: builder.finish(Compression::None) }]);
    let topics = only(ToProduce { index: 0, batches });
    let request = ProduceRequest { transactional_id: Some("a".into()), acks: -1, timeout_ms: 30_000, topics };
    call!(client, cluster, Produce, request).topics[0].partitions[0].code
}

fn stable_end(cluster: &mut Cluster, client: &KafkaClient) -> i64 {
    let topics = only(ToList { timestamp: ToList::LATEST, ..Default::default() });
    let request = ListOffsetsRequest { isolation: 1, topics, ..Default::default() };
    call!(client, cluster, ListOffsets, request).topics[0].partitions[0].offset
}

#[test]
fn an_alarm_stops_neither_a_commit_nor_an_abort_nor_a_timeout() {
    for commits in [Some(true), Some(false), None] {
        let cluster = &mut Cluster::ready(3);
        cluster.stream("s", &[]);
        let client = KafkaClient::connect(cluster, 0);
        let producer = call!(client, cluster, InitProducerId, init()).producer;
        assert_eq!(produce(cluster, &client, producer, 0), Code::NONE);
        cluster.input(2, Input::Memory(Memory { used_bytes: 1500, high_watermark_bytes: 1000, limit_bytes: 2000 }));
        cluster.run(Duration::from_secs(3));
        assert_eq!(
            (produce(cluster, &client, producer, 1), stable_end(cluster, &client)),
            (Code::NOT_ENOUGH_REPLICAS, 0)
        );
        if let Some(commits) = commits {
            let request = EndTxnRequest { id: "a".into(), producer, epoch: 0, commits };
            assert_eq!(call!(client, cluster, EndTxn, request).code, Code::NONE);
        }
        cluster.run(Duration::from_secs(if commits.is_some() { 1 } else { 8 }));
        assert_eq!(stable_end(cluster, &client), 2);
    }
}

#[test]
fn transactions_are_neither_offered_nor_stored_while_a_member_runs_the_last_release() {
    let cluster = &mut Cluster::ready_of(vec![MachineVersion(10), MachineVersion::NEWEST, MachineVersion::NEWEST]);
    cluster.stream("s", &[]);
    let client = KafkaClient::connect(cluster, 1);
    let apis = call!(client, cluster, ApiVersions, ApiVersionsRequest::default()).apis;
    assert!(apis[0].highest == 9 && apis.iter().all(|api| !(24..=28).contains(&api.key)));
    assert_eq!(call!(client, cluster, InitProducerId, init()).code, Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    assert_eq!(produce(cluster, &client, 1, 0), Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    let described = call!(client, cluster, DescribeProducers, DescribeProducersRequest { topics: only(0) });
    assert_eq!(described.topics[0].partitions[0].code, Code::UNSUPPORTED_VERSION);
}

#[test]
fn metrics_have_the_age_of_an_open_transaction_and_the_memory_of_an_aborted_one() {
    let cluster = &mut Cluster::ready(1);
    cluster.stream("s", &[]);
    let client = KafkaClient::connect(cluster, 0);
    let producer = call!(client, cluster, InitProducerId, init()).producer;
    for sequence in 0..2 {
        assert_eq!(produce(cluster, &client, producer, sequence), Code::NONE);
        cluster.run(Duration::from_secs(4));
    }
    assert!((7_500..9_000).contains(&cluster.member(0).metrics().kafka_producers.oldest_transaction_ms));
    cluster.run(Duration::from_secs(4));
    let stats = cluster.member(0).metrics().kafka_producers;
    assert!(stats.oldest_transaction_ms == 0 && (100..stats.limit_bytes).contains(&stats.bytes), "{stats:?}");
}

fn lookup() -> Request {
    Request::FindCoordinator(FindCoordinatorRequest { key_type: 1, keys: vec!["a".into()], ..Default::default() })
}

/// The commit of a producer whose transactions share an epoch.
struct Commit {
    header: Header,
    frame: bytes::Bytes,
}

impl Commit {
    /// Leaves a second transaction open at offset 2. `earlier` looks the coordinator up during the first.
    fn of_second_transaction(cluster: &mut Cluster, earlier: &KafkaClient) -> Commit {
        cluster.stream("s", &[]);
        let client = KafkaClient::connect(cluster, 0);
        let producer = call!(client, cluster, InitProducerId, init()).producer;
        let request = Request::EndTxn(EndTxnRequest { id: "a".into(), producer, epoch: 0, commits: true });
        let header = Header { version: 1, ..request.header(1) };
        let commit = Commit { frame: request.encode(&header), header };
        assert_eq!(produce(cluster, &client, producer, 0), Code::NONE);
        earlier.call(cluster, &lookup());
        client.send_bytes(cluster, commit.frame.clone());
        assert_eq!((commit.code(cluster, &client), produce(cluster, &client, producer, 1)), (Code::NONE, Code::NONE));
        cluster.run(Duration::from_millis(100));
        commit
    }

    fn code(&self, cluster: &mut Cluster, client: &KafkaClient) -> Code {
        let Some(Response::EndTxn(response)) = client.response_to(cluster, &self.header) else { panic!("closed") };
        response.code
    }
}

#[test]
fn a_new_connection_commits_at_once_after_a_lookup_even_if_the_coordinator_dies() {
    for (looks_up, dies) in [(true, false), (true, true), (false, false), (false, true)] {
        let cluster = &mut Cluster::ready(3);
        let client = KafkaClient::connect(cluster, 1);
        let commit = Commit::of_second_transaction(cluster, &client);
        // The stream has the first group, and the coordinator the second.
        cluster.lead(RaftGroupId(2), 2);
        cluster.run(Duration::from_secs(1));
        if looks_up {
            client.call(cluster, &lookup());
        }
        if dies {
            (0..2).for_each(|at| cluster.stall_disk(at));
        }
        client.send_bytes(cluster, commit.frame.clone());
        if dies {
            cluster.run(Duration::from_millis(20));
            cluster.kill(2);
            (0..2).for_each(|at| cluster.resume_disk(at));
        }
        let code = commit.code(cluster, &client);
        cluster.run(Duration::from_secs(3));
        let expected = if looks_up { (Code::NONE, 4) } else { (Code::CONCURRENT_TRANSACTIONS, 2) };
        assert_eq!((code, stable_end(cluster, &client)), expected, "the coordinator dies: {dies}");
    }
}

#[test]
fn a_commit_that_was_held_up_with_its_lookup_ends_no_later_transaction() {
    let cluster = &mut Cluster::ready(1);
    let [late, reader] = [0, 0].map(|at| KafkaClient::connect(cluster, at));
    let commit = Commit::of_second_transaction(cluster, &late);
    late.send_bytes(cluster, [lookup().encode(&lookup().header(1)), commit.frame].concat().into());
    cluster.run(Duration::from_secs(1));
    assert_eq!(stable_end(cluster, &reader), 2);
}
