//! Topics as streams in the metadata, and their settings.

use holdfast_access::{Gate, Identity};
use holdfast_kafka::Code;
use holdfast_kafka::messages::*;
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_kafka::topics::{Address, Catalog, Changes, Topic, TopicDefaults, View, config_keys};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::BootId;
use holdfast_machines::meta::{ExpectedMember, MetaCommand, MetaMachine, NewMember, NewUser};

use crate::wire::{received, sent};

/// One member, with the topic `t` of two partitions.
pub fn cluster() -> MetaMachine {
    let mut meta = MetaMachine::new();
    let init = MetaCommand::Init {
        cluster_id: "c".into(),
        epoch: 1,
        expected: vec![ExpectedMember { name: "m".into(), ..Default::default() }],
        replication_factor: 1,
        default_min_in_sync_replicas: 0,
        user: None,
        first: NewMember { name: "m".into(), boot: Some(BootId(1)), ..Default::default() },
    };
    meta.apply_unlogged(init).unwrap();
    meta.apply_unlogged(MetaCommand::PutVhost { name: "v".into() }).unwrap();
    meta.apply_unlogged(MetaCommand::PutUser { user: NewUser { name: "ann".into(), ..Default::default() } }).unwrap();
    let [configure, write, read] = ["^(t|new)$"; 3].map(String::from);
    meta.apply_unlogged(MetaCommand::SetPermissions { vhost: "v".into(), user: "ann".into(), configure, write, read })
        .unwrap();
    assert_eq!(call(&mut meta, &Request::CreateTopics(creation("t", 2))), Code::NONE);
    meta
}

/// Carries out a request about one topic as the engine does, for a user who may use only `t` and `new`.
fn response(meta: &mut MetaMachine, request: &Request, defaults: &TopicDefaults) -> Response {
    let (header, request) = sent(request, request.header(0).version);
    let identity = Identity::stored("ann", &[]);
    let respond = |meta: &MetaMachine, changes: &mut Changes| {
        let view = View {
            meta,
            vhost: "v",
            catalog: &Catalog::default(),
            checked: &Default::default(),
            gate: Gate::new(meta, &identity, "v"),
            defaults,
        };
        view.respond(&request, &header, &Address::default(), changes).unwrap()
    };
    let mut changes = Changes::default();
    respond(meta, &mut changes);
    changes.pending.drain(..).for_each(|it| meta.apply_unlogged(it.command).unwrap());
    received(&respond(meta, &mut changes), &header)
}

fn call(meta: &mut MetaMachine, request: &Request) -> Code {
    match response(meta, request, &TopicDefaults::default()) {
        Response::AlterPartitionReassignments(it) => it.topics[0].partitions[0].code,
        Response::CreateTopics(it) => it.topics[0].code,
        Response::CreatePartitions(it) => it.topics[0].code,
        Response::DeleteTopics(it) => it.topics[0].code,
        Response::Metadata(it) => it.topics[0].code,
        Response::IncrementalAlterConfigs(it) => it.resources[0].code,
        other => panic!("{other:?}"),
    }
}

fn creation(name: &str, partitions: i32) -> CreateTopicsRequest {
    CreateTopicsRequest {
        topics: vec![NewTopic { name: name.into(), partitions, ..Default::default() }],
        ..Default::default()
    }
}

#[test]
fn requests_create_grow_and_delete_streams() {
    let create = |name, partitions| Request::CreateTopics(creation(name, partitions));
    let grow = |name: &str, count| {
        let topics = vec![Growth { name: name.into(), count, assignments: None }];
        Request::CreatePartitions(CreatePartitionsRequest { topics, ..Default::default() })
    };
    let delete = |name: &str| {
        let topics = vec![OldTopic { name: Some(name.into()), id: 0 }];
        Request::DeleteTopics(DeleteTopicsRequest { topics, ..Default::default() })
    };
    let describe = |name: &str, may_create| {
        let topics = Some(vec![WantedTopic { name: Some(name.into()), id: 0 }]);
        Request::Metadata(MetadataRequest { topics, may_create, ..Default::default() })
    };
    for (request, code, streams) in [
        (create("new", 3), Code::NONE, 5),
        (create("new", -1), Code::NONE, 3),
        (Request::CreateTopics(CreateTopicsRequest { validate_only: true, ..creation("new", 1) }), Code::NONE, 2),
        (create("new", 0), Code::INVALID_PARTITIONS, 2),
        (create("new", i32::MAX), Code::INVALID_PARTITIONS, 2),
        (create("a/b", 1), Code::INVALID_TOPIC_EXCEPTION, 2),
        (create("t", 1), Code::TOPIC_ALREADY_EXISTS, 2),
        (create("denied", 1), Code::TOPIC_AUTHORIZATION_FAILED, 2),
        (grow("t", 3), Code::NONE, 3),
        (grow("t", 2), Code::INVALID_PARTITIONS, 2),
        (grow("new", 2), Code::UNKNOWN_TOPIC_OR_PARTITION, 2),
        (delete("t"), Code::NONE, 0),
        (delete("denied"), Code::TOPIC_AUTHORIZATION_FAILED, 2),
        (describe("t", false), Code::NONE, 2),
        (describe("new", true), Code::NONE, 3),
        (describe("new", false), Code::UNKNOWN_TOPIC_OR_PARTITION, 2),
        (describe("denied", true), Code::TOPIC_AUTHORIZATION_FAILED, 2),
    ] {
        let mut meta = cluster();
        assert_eq!(call(&mut meta, &request), code, "{request:?}");
        assert_eq!(meta.vhost("v").unwrap().queues.len(), streams, "{request:?}");
    }
}

#[test]
fn a_topic_that_is_named_twice_gets_one_error_and_is_left_alone() {
    let mut meta = cluster();
    let topics = ["new", "t", "new"].into_iter().flat_map(|name| creation(name, 1).topics).collect();
    let create = Request::CreateTopics(CreateTopicsRequest { topics, ..Default::default() });
    let Response::CreateTopics(created) = response(&mut meta, &create, &TopicDefaults::default()) else {
        panic!("another kind")
    };
    assert_eq!(
        Vec::from_iter(created.topics.iter().map(|it| it.code)),
        [Code::INVALID_REQUEST, Code::TOPIC_ALREADY_EXISTS]
    );
    let topics = vec![Growth { name: "t".into(), count: 3, assignments: None }; 2];
    let grow = Request::CreatePartitions(CreatePartitionsRequest { topics, ..Default::default() });
    let topics = vec![OldTopic { name: Some("t".into()), id: 0 }; 2];
    let delete = Request::DeleteTopics(DeleteTopicsRequest { topics, ..Default::default() });
    assert_eq!([grow, delete].map(|request| call(&mut meta, &request)), [Code::INVALID_REQUEST; 2]);
    assert_eq!(meta.vhost("v").unwrap().queues.len(), 2);
}

#[test]
fn edits_reach_every_partition() {
    let [set, delete, append, subtract] = [0, 1, 2, 3];
    let mut meta = cluster();
    for (operation, value, code, stored) in [
        (append, Some("compact"), Code::NONE, "delete,compact"),
        (subtract, Some("delete"), Code::NONE, "compact"),
        (set, Some("never"), Code::INVALID_CONFIG, "compact"),
        (set, None, Code::INVALID_CONFIG, "compact"),
        (delete, None, Code::NONE, "delete"),
    ] {
        let edits = vec![Edit { name: "cleanup.policy".into(), operation, value: value.map(Into::into) }];
        let resources = vec![Alteration { kind: 2, name: "t".into(), edits }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        assert_eq!(call(&mut meta, &Request::IncrementalAlterConfigs(request)), code);
        let policy = |stream| config_keys::value_of::<String>(meta.topic_settings(stream), "cleanup.policy");
        assert_eq!(Vec::from_iter(Topic::find(&meta, "v", "t").unwrap().streams().map(policy)), [stored; 2]);
    }
}

#[test]
fn settings_are_normalised_or_explained() {
    for (name, value, expected) in [
        ("retention.ms", " +5 ", Ok("5")),
        ("max.decompressed.message.bytes", "2147483639", Ok("2147483639")),
        ("remote.copy.lag.bytes", "-1", Ok("-1")),
        ("preallocate", "TRUE", Ok("true")),
        ("cleanup.policy", "Compact, delete,compact", Ok("compact,delete")),
        ("cleanup.policy", "never", Err("compact or delete")),
        ("max.message.bytes", "-1", Err("a whole number from 0 to 2147483647")),
        ("min.cleanable.dirty.ratio", "NaN", Err("a number from 0 to 1")),
        ("message.format.version", &"x".repeat(256), Err("at most 255 bytes")),
    ] {
        let text = |accepted| format!("Invalid value {value} for configuration {name}: Holdfast accepts {accepted}");
        assert_eq!(
            config_keys::checked(name, value).map_err(|it| it.to_string()),
            expected.map(String::from).map_err(text)
        );
    }
    assert_eq!(config_keys::checked("x", "1").unwrap_err().to_string(), "Unknown topic config name: x");
}

fn partitions(meta: &mut MetaMachine, name: &str, defaults: &TopicDefaults) -> Vec<PartitionMetadata> {
    let topics = Some(vec![WantedTopic { name: Some(name.into()), id: 0 }]);
    match response(meta, &Request::Metadata(MetadataRequest { topics, ..Default::default() }), defaults) {
        Response::Metadata(mut all) => all.topics.remove(0).partitions,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_reassignment_sets_the_factor_that_clients_see() {
    for (name, index, brokers, may_change_factor, code, factors) in [
        ("t", 1, Some(vec![7, 0, 3]), true, Code::NONE, [1, 3]),
        ("t", 1, Some(vec![7]), false, Code::NONE, [1, 1]),
        ("t", 1, Some(vec![0, 1]), false, Code::INVALID_REPLICATION_FACTOR, [1, 1]),
        ("t", 1, Some((0..17).collect()), true, Code::INVALID_REPLICATION_FACTOR, [1, 1]),
        ("t", 1, Some(vec![0, 0]), true, Code::INVALID_REPLICA_ASSIGNMENT, [1, 1]),
        ("t", 1, Some(vec![]), true, Code::INVALID_REPLICA_ASSIGNMENT, [1, 1]),
        ("t", 1, None, true, Code::NO_REASSIGNMENT_IN_PROGRESS, [1, 1]),
        ("t", 2, Some(vec![0]), true, Code::UNKNOWN_TOPIC_OR_PARTITION, [1, 1]),
        ("denied", 0, Some(vec![0]), true, Code::TOPIC_AUTHORIZATION_FAILED, [1, 1]),
    ] {
        let topics = vec![OfTopic { name: name.into(), partitions: vec![ToReassign { index, brokers }] }];
        let request =
            Request::AlterPartitionReassignments(ReassignRequest { timeout_ms: 0, may_change_factor, topics });
        let mut meta = cluster();
        assert_eq!(call(&mut meta, &request), code, "{request:?}");
        let shown = partitions(&mut meta, "t", &TopicDefaults::default());
        assert_eq!(Vec::from_iter(shown.iter().map(|it| it.replicas.len())), factors);
        assert!(shown.iter().all(|it| it.in_sync == it.replicas));
    }
}

#[test]
fn the_replicas_that_a_client_sees_are_a_valid_assignment() {
    let (mut meta, mut brokers) = (cluster(), vec![0, 1, 2]);
    for _ in 0..2 {
        let topics =
            vec![OfTopic { name: "t".into(), partitions: vec![ToReassign { index: 0, brokers: Some(brokers) }] }];
        let request = ReassignRequest { timeout_ms: 0, may_change_factor: true, topics };
        assert_eq!(call(&mut meta, &Request::AlterPartitionReassignments(request)), Code::NONE);
        brokers = partitions(&mut meta, "t", &TopicDefaults::default()).remove(0).replicas;
        assert_eq!(brokers, [0; 3]);
    }
}

#[test]
fn only_new_topics_get_the_defaults_and_not_as_their_settings() {
    let (retention_ms, retention_bytes, max_message_bytes) = (Some(-1), Some(5), Some(6));
    let defaults = TopicDefaults { auto_create: true, partitions: 4, retention_ms, retention_bytes, max_message_bytes };
    let mut meta = cluster();
    assert_eq!(partitions(&mut meta, "new", &TopicDefaults { auto_create: false, ..defaults }).len(), 0);
    assert_eq!(partitions(&mut meta, "new", &defaults).len(), 4);
    for (name, limits) in [("new", (None, Some(5), 6)), ("t", (Some(604_800_000), None, 1_048_588))] {
        let stream = Topic::find(&meta, "v", name).unwrap().first;
        let rules = meta.stream_rules(stream).unwrap();
        assert_eq!((rules.max_age_ms, rules.max_bytes, config_keys::max_message_bytes(&meta, stream)), limits);
        assert!(meta.topic_settings(stream).values.is_empty());
    }
}

#[test]
fn a_setting_that_does_not_exist_can_be_removed_but_not_set() {
    let [set, delete] = [0, 1];
    for (kind, name, operation, code) in [
        (2, "t", delete, Code::NONE),
        (2, "t", set, Code::INVALID_CONFIG),
        (4, "0", delete, Code::NONE),
        (4, "0", set, Code::INVALID_REQUEST),
    ] {
        let edits = vec![Edit { name: "of.a.later.kafka".into(), operation, value: Some("1".into()) }];
        let resources = vec![Alteration { kind, name: name.into(), edits }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        assert_eq!(call(&mut cluster(), &Request::IncrementalAlterConfigs(request)), code);
    }
}

#[test]
fn append_times_wait_for_the_upgrade() {
    let is_accepted = |version| config_keys::checked_in(version, "message.timestamp.type", "logappendtime").is_ok();
    assert_eq!([MachineVersion::KAFKA, MachineVersion::KAFKA_TOOLS].map(is_accepted), [false, true]);
}
