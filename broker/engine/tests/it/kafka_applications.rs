//! What Kafka's applications rely on: a record before the end offset, topic ids in Fetch, and large batches.

use holdfast_engine::Budgets;
use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::*;
use holdfast_kafka::records::{Builder, Compression, Unpacked};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::MachineVersion;
use holdfast_machines::queue::BatchHeader;
use holdfast_machines::time::Duration;

use crate::test_cluster::Cluster;
use crate::test_cluster::kafka::KafkaClient;
use crate::test_cluster::streams::from;

const MIB: usize = 1 << 20;
const COMPACTED: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("segment.ms", "100"),
    ("min.cleanable.dirty.ratio", "0"),
    ("delete.retention.ms", "100"),
];
/// As Sentry sets it.
const LARGE: (&str, &str) = ("max.message.bytes", "50000000");

macro_rules! call {
    ($topic:expr, $api:ident, $request:expr) => {{
        let request = Request::$api($request);
        match $topic.client.call(&mut $topic.cluster, &request) {
            Some(Response::$api(response)) => response,
            other => panic!("{other:?}"),
        }
    }};
}

/// The topic `t`, with one partition.
struct Topic {
    cluster: Cluster,
    client: KafkaClient,
    id: TopicId,
}

fn only<P>(partition: P) -> Vec<OfTopic<P>> {
    vec![OfTopic { name: "t".into(), partitions: vec![partition] }]
}

fn record(key: &str, value: Option<&[u8]>) -> Builder {
    let mut builder = Builder::default();
    builder.push(0, Some(key.as_bytes()), value, &[]);
    builder
}

fn produce_request(builder: Builder, compression: Compression) -> ProduceRequest {
    let transactional_id = builder.header.is_transactional().then(|| "a".into());
    let batches = Batches(vec![Placed { offset: 0, batch: builder.finish(compression) }]);
    ProduceRequest { transactional_id, acks: -1, timeout_ms: 30_000, topics: only(ToProduce { index: 0, batches }) }
}

impl Topic {
    fn new(mut cluster: Cluster, settings: &[(&str, &str)]) -> Topic {
        let client = KafkaClient::connect(&mut cluster, 0);
        let mut topic = Topic { cluster, client, id: 0 };
        topic.create(settings);
        topic
    }

    fn create(&mut self, settings: &[(&str, &str)]) {
        let configs = settings.iter().map(|(key, value)| ((*key).into(), Some((*value).into()))).collect();
        let topics = vec![NewTopic { name: "t".into(), partitions: 1, replicas: -1, configs, ..Default::default() }];
        let created = call!(self, CreateTopics, CreateTopicsRequest { topics, ..Default::default() }).topics.remove(0);
        assert_eq!(created.code, Code::NONE);
        self.id = created.id;
        self.cluster.run(Duration::from_secs(1));
    }

    fn produce(&mut self, builder: Builder, compression: Compression) -> Code {
        call!(self, Produce, produce_request(builder, compression)).topics[0].partitions[0].code
    }

    fn fetch_by(&mut self, id: TopicId) -> Fetched {
        let topic = only(ToFetch { max_bytes: 1 << 20, ..Default::default() }).remove(0);
        let topics_by_id = vec![OfTopicId { id, topic }];
        let request = FetchRequest { max_wait_ms: 500, max_bytes: 1 << 20, topics_by_id, ..Default::default() };
        let mut response = call!(self, Fetch, request).topics_by_id.remove(0);
        assert_eq!(response.id, id);
        response.topic.partitions.remove(0)
    }

    /// The offset and the size of the value of each record in one response. A marker has 6 bytes.
    fn records(&mut self) -> Vec<(u64, Option<usize>)> {
        let mut found = Vec::new();
        for Placed { offset, batch } in self.fetch_by(self.id).batches.0 {
            let batch = Unpacked::of(&batch).expect("readable");
            found.extend(batch.records().map(|it| (offset + u64::from(it.offset_delta), it.value.map(<[u8]>::len))));
        }
        found
    }

    fn compact(&mut self) {
        self.cluster.run(Duration::from_secs(12));
    }
}

#[test]
fn a_compacted_partition_keeps_its_final_marker_and_no_other() {
    for (commits, expected) in [(true, [(2, Some(2)), (3, Some(6))]), (false, [(0, Some(1)), (3, Some(6))])] {
        let mut topic = Topic::new(Cluster::ready(1), &COMPACTED);
        let init =
            InitProducerIdRequest { transactional_id: Some("a".into()), timeout_ms: 10_000, ..Default::default() };
        let InitProducerIdResponse { producer, mut epoch, .. } = call!(topic, InitProducerId, init);
        for (value, commits) in [(&b"1"[..], true), (b"22", commits)] {
            let mut builder = record("k", Some(value));
            builder.header =
                BatchHeader { attributes: BatchHeader::TRANSACTIONAL, producer, epoch, sequence: 0, ..builder.header };
            assert_eq!(topic.produce(builder, Compression::None), Code::NONE);
            let ended = call!(topic, EndTxn, EndTxnRequest { id: "a".into(), producer, epoch, commits });
            assert_eq!(ended.code, Code::NONE);
            epoch = ended.epoch;
        }
        topic.compact();
        assert_eq!(topic.records(), expected, "commits: {commits}");
    }
}

#[test]
fn a_compacted_partition_keeps_its_final_tombstone() {
    let mut topic = Topic::new(Cluster::ready(1), &COMPACTED);
    for value in [Some(&b"v"[..]), None] {
        assert_eq!(topic.produce(record("k", value), Compression::None), Code::NONE);
    }
    topic.compact();
    assert_eq!(topic.records(), [(1, None)]);
}

#[test]
fn fetch_finds_a_topic_by_its_id_and_by_that_of_its_predecessor() {
    let mut topic = Topic::new(Cluster::ready(1), &[]);
    let first_id = topic.id;
    assert_eq!(topic.fetch_by(first_id ^ (1 << 100)).code, Code::UNKNOWN_TOPIC_ID);
    let topics = vec![OldTopic { name: Some("t".into()), id: 0 }];
    call!(topic, DeleteTopics, DeleteTopicsRequest { topics, ..Default::default() });
    assert_eq!(topic.fetch_by(first_id).code, Code::UNKNOWN_TOPIC_ID);
    topic.create(&[]);
    assert_ne!(topic.id, first_id);
    topic.produce(record("k", Some(b"v")), Compression::None);
    assert_eq!(topic.records(), [(0, Some(1))]);
    assert_eq!(topic.fetch_by(first_id).batches.0.len(), 1);
}

#[test]
fn a_batch_may_expand_to_64_mib_where_its_topic_and_all_members_allow_it() {
    let newest = MachineVersion::NEWEST;
    for (version, settings, bytes, expected) in [
        (newest, &[LARGE][..], 64 * MIB - 100, Code::NONE),
        (newest, &[LARGE], 64 * MIB, Code::MESSAGE_TOO_LARGE),
        (newest, &[], 17 * MIB, Code::MESSAGE_TOO_LARGE),
        (MachineVersion(12), &[LARGE], 17 * MIB, Code::MESSAGE_TOO_LARGE),
    ] {
        let mut topic = Topic::new(Cluster::ready_of(vec![version]), settings);
        assert_eq!(topic.produce(record("k", Some(&vec![0; bytes])), Compression::Zstd), expected, "{bytes} bytes");
    }
}

#[test]
fn a_large_batch_is_replicated_compacted_and_read_over_both_protocols() {
    let mut topic = Topic::new(Cluster::ready(3), &[&COMPACTED[..], &[LARGE]].concat());
    topic.cluster.largest_body = 18 * MIB;
    let mut both = record("replaced", Some(b"v"));
    both.push(0, Some(b"large"), Some(&vec![7; 17 * MIB]), &[]);
    for builder in [both, record("replaced", Some(b"v"))] {
        assert_eq!(topic.produce(builder, Compression::None), Code::NONE);
    }
    topic.compact();
    assert_eq!(topic.records(), [(1, Some(17 * MIB))]);
    let mut reader = topic.cluster.reader(2, ("t#0", "c"), 1, &[from("first")]);
    assert_eq!(reader.read(&mut topic.cluster).offset, 1);
}

#[test]
fn a_batch_that_a_member_can_never_hold_is_rejected_and_its_connection_stays() {
    let budgets = Budgets { assembling_bytes: 2 * MIB, ..Budgets::default() };
    let mut topic = Topic::new(Cluster::ready_with(1, budgets), &[LARGE]);
    let request = Request::Produce(produce_request(record("k", Some(&vec![7; 5 * MIB])), Compression::None));
    for piece in request.encode(&request.header(1)).chunks(MIB) {
        topic.client.send_bytes(&mut topic.cluster, piece.to_vec().into());
        topic.cluster.run(Duration::from_millis(200));
    }
    let Some(Response::Produce(response)) = topic.client.response(&mut topic.cluster, &request) else {
        panic!("the connection is closed")
    };
    assert_eq!(response.topics[0].partitions[0].code, Code::MESSAGE_TOO_LARGE);
    assert_eq!(topic.produce(record("k", Some(&vec![7; MIB])), Compression::None), Code::NONE);
}
