//! The requests of Kafka.

use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::*;
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::{Header, Request, Response};
use holdfast_machines::MachineVersion;

use super::member::BusyMember;
use super::{Flood, Login, search};
use crate::test_cluster::kafka::KafkaClient;

const TOPIC: &str = "t";
const PARTITIONS: i32 = 100;
const GROUPS: u32 = 300;

fn encoded(request: &Request) -> Vec<u8> {
    request.encode(&request.header(1)).to_vec()
}

fn each_partition<P>(make: impl Fn(i32) -> P) -> Vec<OfTopic<P>> {
    vec![OfTopic { name: TOPIC.into(), partitions: (0..PARTITIONS).map(make).collect() }]
}

fn produce(bytes: usize) -> Request {
    let mut builder = Builder::default();
    builder.push(0, None, Some(&vec![7; bytes]), &[]);
    let batch = builder.finish(Compression::None);
    let topics =
        each_partition(|index| ToProduce { index, batches: Batches(vec![Placed { offset: 0, batch: batch.clone() }]) });
    Request::Produce(ProduceRequest { acks: -1, timeout_ms: 30_000, topics, ..Default::default() })
}

fn commit(group: String) -> Request {
    let topics = each_partition(|index| ToCommit { index, ..Default::default() });
    Request::OffsetCommit(OffsetCommitRequest { group, topics, ..Default::default() })
}

fn create(name: String, partitions: i32) -> Request {
    let topics = vec![NewTopic { name, partitions, ..Default::default() }];
    Request::CreateTopics(CreateTopicsRequest { topics, timeout_ms: 30_000, ..Default::default() })
}

/// Each request that the broker advertises, with empty fields.
fn all_requests() -> Vec<Request> {
    let Response::ApiVersions(offer) = Header::default().api_versions(MachineVersion::NEWEST) else { unreachable!() };
    let empty = |api: ApiRange| {
        let frame = [&api.key.to_be_bytes()[..], &api.highest.to_be_bytes(), &[0; 200]].concat();
        Request::decode(frame.into()).unwrap_or_else(|error| panic!("key {}: {error}", api.key)).1
    };
    offer.apis.into_iter().map(empty).collect()
}

/// The largest use of the state that a small request of this kind can make.
fn repetition(empty: &Request, number: u32) -> Request {
    let (own, group) = (format!("own-{number}"), format!("g{}", number % GROUPS));
    let (all_groups, topics) =
        (|| (0..200).map(|number| format!("g{number}")).collect(), each_partition(|index| index));
    match empty.clone() {
        Request::Produce(_) => produce(1),
        Request::Fetch(_) => {
            let topics = each_partition(|index| ToFetch { index, max_bytes: i32::MAX, ..Default::default() });
            Request::Fetch(FetchRequest { max_bytes: i32::MAX, topics, ..Default::default() })
        }
        Request::ListOffsets(it) => {
            let topics = each_partition(|index| ToList { index, timestamp: 1, ..Default::default() });
            Request::ListOffsets(ListOffsetsRequest { topics, ..it })
        }
        Request::Metadata(it) => Request::Metadata(MetadataRequest { topics: None, ..it }),
        Request::OffsetCommit(_) => commit(own),
        Request::OffsetFetch(it) => {
            let groups = (0..200).map(|number| WantedOffsets { group: format!("g{number}"), ..Default::default() });
            Request::OffsetFetch(OffsetFetchRequest { groups: groups.collect(), ..it })
        }
        Request::OffsetDelete(_) => Request::OffsetDelete(OffsetDeleteRequest { group: own, topics }),
        Request::FindCoordinator(it) => {
            Request::FindCoordinator(FindCoordinatorRequest { keys: vec![group; 200], ..it })
        }
        Request::JoinGroup(it) => {
            let (protocol_type, protocols) =
                ("consumer".into(), vec![Protocol { name: "range".into(), ..Default::default() }]);
            Request::JoinGroup(JoinGroupRequest { group: own, session_ms: 30_000, protocol_type, protocols, ..it })
        }
        Request::Heartbeat(it) => Request::Heartbeat(HeartbeatRequest { group, ..it }),
        Request::LeaveGroup(it) => Request::LeaveGroup(LeaveGroupRequest { group, ..it }),
        Request::SyncGroup(it) => Request::SyncGroup(SyncGroupRequest { group, ..it }),
        Request::DescribeGroups(it) => Request::DescribeGroups(DescribeGroupsRequest { groups: all_groups(), ..it }),
        Request::DeleteGroups(_) => Request::DeleteGroups(DeleteGroupsRequest { groups: [own].into() }),
        Request::ConsumerGroupHeartbeat(it) => {
            let (topics, member) = (Some([TOPIC.to_owned()].into()), own);
            let request =
                ConsumerGroupHeartbeatRequest { group: "own".into(), member, rebalance_ms: 60_000, topics, ..it };
            Request::ConsumerGroupHeartbeat(request)
        }
        Request::ConsumerGroupDescribe(it) => {
            Request::ConsumerGroupDescribe(ConsumerGroupDescribeRequest { groups: all_groups(), ..it })
        }
        Request::CreateTopics(it) => {
            let topic = |index| NewTopic { name: format!("{own}-{index}"), partitions: 1_000, ..Default::default() };
            let topics = (0..200).map(topic).collect();
            Request::CreateTopics(CreateTopicsRequest { topics, validate_only: true, ..it })
        }
        Request::DeleteTopics(it) => {
            Request::DeleteTopics(DeleteTopicsRequest { topics: vec![OldTopic { name: Some(own), id: 0 }], ..it })
        }
        Request::CreatePartitions(it) => {
            let topics = vec![Growth { name: TOPIC.into(), count: 1_000, assignments: None }];
            Request::CreatePartitions(CreatePartitionsRequest { topics, validate_only: true, ..it })
        }
        Request::DeleteRecords(it) => Request::DeleteRecords(DeleteRecordsRequest {
            topics: each_partition(|index| ToTrim { index, offset: 0 }),
            ..it
        }),
        Request::InitProducerId(_) => Request::InitProducerId(InitProducerIdRequest {
            transactional_id: Some(own),
            timeout_ms: 60_000,
            ..Default::default()
        }),
        Request::AddPartitionsToTxn(it) => {
            Request::AddPartitionsToTxn(AddPartitionsToTxnRequest { id: own, topics, ..it })
        }
        Request::AddOffsetsToTxn(it) => Request::AddOffsetsToTxn(AddOffsetsToTxnRequest { id: own, group, ..it }),
        Request::EndTxn(it) => Request::EndTxn(EndTxnRequest { id: own, ..it }),
        Request::TxnOffsetCommit(it) => {
            let topics = each_partition(|index| ToCommitInTxn { index, ..Default::default() });
            Request::TxnOffsetCommit(TxnOffsetCommitRequest { id: own, group, topics, ..it })
        }
        Request::WriteTxnMarkers(_) => Request::WriteTxnMarkers(WriteTxnMarkersRequest {
            markers: vec![WantedMarker { topics, ..Default::default() }],
        }),
        Request::DescribeProducers(_) => Request::DescribeProducers(DescribeProducersRequest { topics }),
        Request::DescribeTransactions(_) => {
            Request::DescribeTransactions(DescribeTransactionsRequest { ids: [own].into() })
        }
        Request::DescribeConfigs(_) => {
            let resources = vec![Resource { kind: 2, name: TOPIC.into(), keys: None }; 200];
            Request::DescribeConfigs(DescribeConfigsRequest {
                resources,
                with_synonyms: true,
                with_documentation: true,
            })
        }
        Request::AlterConfigs(it) => {
            let resources = vec![Replacement { kind: 2, name: TOPIC.into(), ..Default::default() }];
            Request::AlterConfigs(AlterConfigsRequest { resources, ..it })
        }
        Request::IncrementalAlterConfigs(it) => {
            let edit = Edit { name: "retention.ms".into(), operation: 0, value: Some(format!("{number}000000")) };
            let resources = vec![Alteration { kind: 2, name: TOPIC.into(), edits: vec![edit] }];
            Request::IncrementalAlterConfigs(IncrementalAlterConfigsRequest { resources, ..it })
        }
        Request::DescribeLogDirs(_) => Request::DescribeLogDirs(DescribeLogDirsRequest { topics: None }),
        Request::AlterPartitionReassignments(it) => {
            let topics = each_partition(|index| ToReassign { index, brokers: None });
            Request::AlterPartitionReassignments(ReassignRequest { topics, ..it })
        }
        Request::DescribeAcls(_) => Request::DescribeAcls(AclFilter::default()),
        Request::CreateAcls(_) => Request::CreateAcls(CreateAclsRequest { acls: vec![NewAcl::default(); 200] }),
        Request::DeleteAcls(_) => Request::DeleteAcls(DeleteAclsRequest { filters: vec![AclFilter::default(); 200] }),
        Request::AlterUserScramCredentials(it) => {
            let deletions = vec![OldCredential { user: own, mechanism: 1 }];
            Request::AlterUserScramCredentials(AlterCredentialsRequest { deletions, ..it })
        }
        Request::AlterClientQuotas(it) => {
            let entry = QuotaAlteration { entity: Vec::new(), edits: vec![QuotaEdit::default()] };
            Request::AlterClientQuotas(AlterQuotasRequest { entries: vec![entry; 100], ..it })
        }
        Request::ListGroups(_)
        | Request::ListTransactions(_)
        | Request::ListPartitionReassignments(_)
        | Request::DescribeClientQuotas(_)
        | Request::DescribeUserScramCredentials(_)
        | Request::DescribeCluster(_)
        | Request::ApiVersions(_)
        | Request::SaslHandshake(_)
        | Request::SaslAuthenticate(_) => empty.clone(),
    }
}

#[test]
fn no_request_takes_the_member_from_others() {
    let mut member = BusyMember::new();
    let cluster = &mut member.cluster;
    let owner = KafkaClient::connect(cluster, 0);
    let commits = (0..GROUPS).map(|number| commit(format!("g{number}")));
    for request in [create(TOPIC.into(), PARTITIONS), produce(50_000)].into_iter().chain(commits) {
        owner.call(cluster, &request).expect("a response");
    }
    let flood_of = |empty: Request| {
        let name = format!("{empty:?}").split('(').next().unwrap_or_default().to_owned();
        Flood::of(name, move |number| encoded(&repetition(&empty, number)))
    };
    let steps = vec![encoded(&Request::DescribeCluster(Default::default()))];
    search(
        member,
        &Login { listener: Some(holdfast_engine::Protocol::Kafka), steps },
        all_requests().into_iter().map(flood_of).collect(),
    );
}

#[test]
fn a_request_that_is_planned_in_several_runs_gets_the_outcome_of_each_topic() {
    let cluster = &mut BusyMember::empty().cluster;
    let names = (0..20).map(|number| if number == 17 { "not legal".to_owned() } else { format!("t{number}") });
    let topics = names.map(|name| NewTopic { name, partitions: 1_000, ..Default::default() }).collect();
    let request = Request::CreateTopics(CreateTopicsRequest { topics, validate_only: true, timeout_ms: 30_000 });
    let response = KafkaClient::connect(cluster, 0).call(cluster, &request);
    let Some(Response::CreateTopics(CreateTopicsResponse { topics, .. })) = response else { panic!("{response:?}") };
    let failed = Vec::from_iter(topics.iter().filter(|it| it.code != Code::NONE).map(|it| (&*it.name, it.code)));
    assert_eq!((topics.len(), failed), (20, vec![("not legal", Code::INVALID_TOPIC_EXCEPTION)]));
}
