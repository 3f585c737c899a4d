//! Conversations of Kafka clients about the topic `t`, the group `g` and the transactional id `x`.

use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::*;
use holdfast_kafka::records::{Builder, Compression, RecordHeader};
use holdfast_kafka::supported_apis::{Header, Request};

use crate::script::Step;

const TOPIC_RESOURCE: i8 = 2;

/// A request with these fields, and defaults for the others.
macro_rules! request {
    ($kind:ident { $($field:ident: $value:expr),* }) => {{
        let mut request = Request::$kind(Default::default());
        if let Request::$kind(body) = &mut request {
            $(body.$field = $value;)*
        }
        request
    }};
}

/// What the broker chooses in these conversations.
pub struct AssignedIds {
    pub producer: i64,
    pub member: String,
}

impl Default for AssignedIds {
    fn default() -> Self {
        Self { producer: 0, member: "unknown".into() }
    }
}

/// Each conversation in the newest versions, and in the oldest.
pub fn all(password: &str, ids: &AssignedIds) -> Vec<Vec<u8>> {
    let login = vec![
        request!(ApiVersions { software: "s".into(), software_version: "1".into() }),
        request!(SaslHandshake { mechanism: "PLAIN".into() }),
        request!(SaslAuthenticate { message: format!("\0guest\0{password}").into() }),
    ];
    let scram = vec![
        request!(SaslHandshake { mechanism: "SCRAM-SHA-256".into() }),
        request!(SaslAuthenticate { message: "n,,n=guest,r=nonce".into() }),
    ];
    let configs = [("retention.ms".into(), Some("900000".into()))].into();
    let topic = NewTopic { name: "t".into(), partitions: 1, replicas: -1, configs, ..Default::default() };
    let create = request!(CreateTopics { topics: vec![topic], timeout_ms: 5000 });
    let with_topic = [
        records(),
        classic_group(&ids.member),
        consumer_group(),
        transaction(ids.producer),
        administration(),
        access(),
    ]
    .map(|rest| [vec![create.clone()], rest].concat());
    let conversations = with_topic.into_iter().chain([login, scram]);
    conversations.flat_map(|it| [it.iter().flat_map(newest).collect(), it.iter().flat_map(oldest).collect()]).collect()
}

fn newest(request: &Request) -> Vec<u8> {
    // A new group waits for more members.
    let pause = if matches!(request, Request::JoinGroup(_)) { Step::Wait.alone() } else { Vec::new() };
    [Step::Frame.with(request.encode(&request.header(1))), pause].concat()
}

fn oldest(request: &Request) -> Vec<u8> {
    let first = if matches!(request, Request::Produce(_)) { 3 } else { 0 };
    let mut frames = (first..20).map(|version| request.encode(&Header { version, ..request.header(1) }));
    Step::Frame.with(frames.find(|frame| Request::decode(frame.slice(4..)).is_ok()).expect("a supported version"))
}

fn of_topic<P>(partition: P) -> Vec<OfTopic<P>> {
    vec![OfTopic { name: "t".into(), partitions: vec![partition] }]
}

fn batch(compression: Compression) -> Vec<u8> {
    let mut builder = Builder::default();
    builder.push(1000, Some(b"k"), Some(b"value"), &[RecordHeader { name: b"h", value: Some(b"v") }]);
    builder.push(2000, None, None, &[]);
    builder.finish(compression).into()
}

fn produce(transactional_id: Option<String>, batch: Vec<u8>) -> Request {
    let topics = of_topic(ToProduce { index: 0, batches: Batches(vec![Placed { offset: 0, batch: batch.into() }]) });
    Request::Produce(ProduceRequest { transactional_id, acks: -1, timeout_ms: 5000, topics })
}

fn fetch() -> Request {
    let topics = of_topic(ToFetch { max_bytes: 1000, ..Default::default() });
    request!(Fetch { max_bytes: 1000, isolation: 1, topics: topics })
}

fn records() -> Vec<Request> {
    let reads = [
        fetch(),
        request!(ListOffsets { topics: of_topic(ToList { timestamp: 1500, ..Default::default() }) }),
        request!(DeleteRecords { topics: of_topic(ToTrim { index: 0, offset: 1 }), timeout_ms: 5000 }),
    ];
    Compression::ALL.into_iter().map(|it| produce(None, batch(it))).chain(reads).collect()
}

fn classic_group(member: &str) -> Vec<Request> {
    let protocols = vec![Protocol { name: "range".into(), metadata: "\0\0\0\0\0\x01\0\x01t\0\0\0\0".into() }];
    let wanted = WantedOffsets { group: "g".into(), ..Default::default() };
    vec![
        request!(FindCoordinator { key: "g".into(), keys: vec!["g".into()] }),
        request!(OffsetCommit { group: "g".into(), topics: of_topic(ToCommit::default()) }),
        request!(OffsetFetch { group: "g".into(), topics: Some(of_topic(0)), groups: vec![wanted] }),
        request!(OffsetDelete { group: "g".into(), topics: of_topic(0) }),
        request!(JoinGroup {
            group: "g".into(),
            session_ms: 9000,
            rebalance_ms: 9000,
            instance: Some("i".into()),
            protocol_type: "consumer".into(),
            protocols: protocols
        }),
        request!(SyncGroup {
            group: "g".into(),
            generation: 1,
            member: member.into(),
            assignments: [(member.into(), "a".into())].into()
        }),
        request!(Heartbeat { group: "g".into(), generation: 1, member: member.into() }),
        request!(DescribeGroups { groups: ["g".into()].into() }),
        request!(LeaveGroup {
            group: "g".into(),
            members: vec![Leaving { member: member.into(), instance: Some("i".into()), ..Default::default() }]
        }),
    ]
}

fn consumer_group() -> Vec<Request> {
    let heartbeat = |epoch| {
        request!(ConsumerGroupHeartbeat {
            group: "g".into(),
            member: "m".into(),
            epoch: epoch,
            rebalance_ms: 9000,
            topics: Some(["t".into()].into()),
            pattern: Some("t.*".into()),
            owned: Some(Vec::new())
        })
    };
    vec![
        heartbeat(0),
        heartbeat(1),
        request!(ConsumerGroupDescribe { groups: ["g".into()].into() }),
        request!(ListGroups { states: vec!["Stable".into()] }),
        heartbeat(-1),
        request!(DeleteGroups { groups: ["g".into()].into() }),
    ]
}

fn transaction(producer: i64) -> Vec<Request> {
    // Sets the transactional bit, the producer, and its epoch and sequence.
    let mut batch = batch(Compression::None);
    batch[22] = 16;
    batch[43..51].copy_from_slice(&producer.to_be_bytes());
    batch[51..57].fill(0);
    let marker = WantedMarker { producer, topics: of_topic(0), ..Default::default() };
    vec![
        request!(InitProducerId { transactional_id: Some("x".into()), timeout_ms: 9000 }),
        request!(AddPartitionsToTxn { id: "x".into(), producer: producer, topics: of_topic(0) }),
        produce(Some("x".into()), batch),
        request!(AddOffsetsToTxn { id: "x".into(), producer: producer, group: "g".into() }),
        request!(TxnOffsetCommit {
            id: "x".into(),
            producer: producer,
            group: "g".into(),
            topics: of_topic(ToCommitInTxn::default())
        }),
        request!(DescribeProducers { topics: of_topic(0) }),
        request!(DescribeTransactions { ids: ["x".into()].into() }),
        request!(ListTransactions { pattern: Some("x*".into()) }),
        request!(EndTxn { id: "x".into(), producer: producer, commits: true }),
        request!(WriteTxnMarkers { markers: vec![marker] }),
        fetch(),
    ]
}

fn administration() -> Vec<Request> {
    let (kind, name) = (TOPIC_RESOURCE, || "t".to_owned());
    let edits = vec![Edit { name: "cleanup.policy".into(), operation: 0, value: Some("compact".into()) }];
    let configs = [("retention.bytes".into(), Some("1000000".into()))].into();
    vec![
        request!(Metadata { topics: Some(vec![WantedTopic { id: 0, name: Some(name()) }]) }),
        request!(DescribeCluster { with_operations: true }),
        request!(AlterConfigs { resources: vec![Replacement { kind, name: name(), configs }] }),
        request!(IncrementalAlterConfigs { resources: vec![Alteration { kind, name: name(), edits }] }),
        request!(DescribeConfigs { resources: vec![Resource { kind, name: name(), keys: None }] }),
        request!(CreatePartitions { topics: vec![Growth { name: name(), count: 2, assignments: None }] }),
        request!(AlterPartitionReassignments { topics: of_topic(ToReassign { index: 0, brokers: Some(vec![0]) }) }),
        request!(ListPartitionReassignments { topics: Some(of_topic(0)) }),
        request!(DescribeLogDirs { topics: Some(of_topic(0)) }),
        request!(DeleteTopics { names: vec![name()], topics: vec![OldTopic { name: Some(name()), id: 0 }] }),
    ]
}

fn access() -> Vec<Request> {
    let [name, principal, host, user] = ["t", "User:ann", "*", "ann"].map(str::to_owned);
    let acl = NewAcl { kind: TOPIC_RESOURCE, name, pattern_type: 3, principal, host, operation: 3, permission: 3 };
    let credential = NewCredential {
        user,
        mechanism: 1,
        iterations: 4096,
        salt: vec![1; 16].into(),
        salted_password: vec![2; 32].into(),
    };
    let quota = QuotaAlteration {
        entity: vec![EntityPart { entity_type: "user".into(), name: Some("ann".into()) }],
        edits: vec![QuotaEdit { key: "consumer_byte_rate".into(), value: 1e9, removes: false }],
    };
    vec![
        request!(AlterUserScramCredentials { upsertions: vec![credential] }),
        request!(DescribeUserScramCredentials { users: vec![UserName { name: "ann".into() }] }),
        request!(CreateAcls { acls: vec![acl] }),
        request!(DescribeAcls { name: Some("t".into()) }),
        request!(DeleteAcls { filters: vec![AclFilter::default()] }),
        request!(AlterClientQuotas { entries: vec![quota] }),
        request!(DescribeClientQuotas { filters: vec![QuotaFilter::default()] }),
    ]
}
