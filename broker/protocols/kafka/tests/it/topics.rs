//! Topics as streams in the metadata, and their settings.

use holdfast_access::{Gate, Identity};
use holdfast_kafka::Code;
use holdfast_kafka::api::{Request, Response};
use holdfast_kafka::messages::*;
use holdfast_kafka::topics::{Address, Catalog, Changes, Topic, View, settings};
use holdfast_queue::ids::BootId;
use holdfast_queue::meta::{ExpectedMember, MetaCommand, MetaMachine, NewMember, NewUser};

use crate::wire::{received, sent};

/// One member, with the topic `t` of two partitions.
fn cluster() -> MetaMachine {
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
    meta.try_out(init).unwrap();
    meta.try_out(MetaCommand::PutVhost { name: "v".into() }).unwrap();
    meta.try_out(MetaCommand::PutUser { user: NewUser { name: "ann".into(), ..Default::default() } }).unwrap();
    let [configure, write, read] = ["^(t|new)$"; 3].map(String::from);
    meta.try_out(MetaCommand::SetPermissions { vhost: "v".into(), user: "ann".into(), configure, write, read })
        .unwrap();
    assert_eq!(call(&mut meta, &Request::CreateTopics(creation("t", 2))), Code::NONE);
    meta
}

/// Carries out a request about one topic as the engine does, for a user who may use only `t` and `new`.
fn call(meta: &mut MetaMachine, request: &Request) -> Code {
    let (header, request) = sent(request, request.header(0).version);
    let identity = Identity::stored("ann", &[]);
    let respond = |meta: &MetaMachine, changes: &mut Changes| {
        let view = View { meta, vhost: "v", catalog: &Catalog::default(), gate: Gate::new(meta, &identity, "v") };
        view.respond(&request, header.version, &Address::default(), changes).unwrap()
    };
    let mut changes = Changes::default();
    respond(meta, &mut changes);
    changes.pending.drain(..).for_each(|it| meta.try_out(it.command).unwrap());
    match received(&respond(meta, &mut changes), &header) {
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
        let policy = |stream| settings::value_of::<String>(meta.topic_settings(stream), "cleanup.policy");
        assert_eq!(Vec::from_iter(Topic::find(&meta, "v", "t").unwrap().streams().map(policy)), [stored; 2]);
    }
}

#[test]
fn settings_are_normalised_or_explained() {
    for (name, value, expected) in [
        ("retention.ms", " +5 ", Ok("5")),
        ("preallocate", "TRUE", Ok("true")),
        ("cleanup.policy", "Compact, delete,compact", Ok("compact,delete")),
        ("cleanup.policy", "never", Err("compact or delete")),
        ("max.message.bytes", "-1", Err("a whole number from 0 to 2147483647")),
        ("min.cleanable.dirty.ratio", "NaN", Err("a number from 0 to 1")),
        ("message.format.version", &"x".repeat(256), Err("at most 255 bytes")),
    ] {
        let text = |accepted| format!("Invalid value {value} for configuration {name}: Holdfast accepts {accepted}");
        assert_eq!(
            settings::checked(name, value).map_err(|it| it.to_string()),
            expected.map(String::from).map_err(text)
        );
    }
    assert_eq!(settings::checked("x", "1").unwrap_err().to_string(), "Unknown topic config name: x");
}
