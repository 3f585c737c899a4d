//! Streams in the metadata: their version, their settings, and super streams. `tests/compat/cases/streams.py` has the
//! arguments that are taken and refused.

use crate::support::*;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, QueueId, SessionId};
use holdfast_machines::meta::{
    ApplyTo, Binding, Change, Destination, Limits, MetaCommand, MetaEffect, MetaMachine, MetaReply, NewMember,
    NewPolicy, NewSuperStream, PARTITION_ORDER, Partitions, Placement, PolicyKind,
};
use holdfast_machines::queue::QueueLimits;
use holdfast_machines::{MachineVersion, Publication};
use std::collections::BTreeSet;

const SESSION: SessionId = SessionId { boot: HOME, conn: 1 };

fn cluster(version: MachineVersion) -> Group<MetaMachine> {
    let member = |n: u64| NewMember {
        uuid: n.to_string(),
        name: format!("m{n}"),
        boot: Some(BootId(HOME.0 + n - 1)),
        ..NewMember::default()
    };
    bootstrapped_in(MetaMachine::new().of_version(version), 3, 3, member)
}

/// The code and text of the refusal; empty if there is none.
fn refusal(group: &mut Group<MetaMachine>, command: MetaCommand) -> String {
    let text = group.send(HOME, vec![command]).into_iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply: MetaReply::Refused { refusal }, .. } => {
            Some(format!("{} {}", refusal.code, refusal.text))
        }
        _ => None,
    });
    text.unwrap_or_default()
}

#[track_caller]
fn run(group: &mut Group<MetaMachine>, command: MetaCommand) {
    assert_eq!(refusal(group, command), "");
}

fn stream(name: &str, mut arguments: Arguments) -> MetaCommand {
    arguments.0.push(("x-queue-type".into(), Value::string("stream")));
    let (vhost, name) = ("/".into(), name.into());
    MetaCommand::DeclareQueue {
        vhost,
        name,
        durable: true,
        exclusive: false,
        auto_delete: false,
        arguments,
        session: SESSION,
    }
}

fn policy(name: &str, apply_to: ApplyTo, priority: i64, definition: Arguments) -> MetaCommand {
    let policy = NewPolicy { pattern: String::new(), apply_to, priority, definition };
    MetaCommand::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: name.into(), policy }
}

fn super_stream(name: &str, partitions: Partitions, arguments: Arguments) -> MetaCommand {
    let new = NewSuperStream { vhost: "/".into(), name: name.into(), partitions, arguments };
    MetaCommand::CreateSuperStream { new, silent: Vec::new() }
}

fn numbered(name: &str, count: u32) -> MetaCommand {
    super_stream(name, Partitions::Numbered { count }, Arguments::default())
}

fn partition(source: &str, name: &str, number: i64) -> Binding {
    let (source, destination) = (source.into(), Destination::Queue { name: name.into() });
    let arguments = Arguments::from([(PARTITION_ORDER, Value::I64(number))]);
    Binding { source, destination, routing_key: number.to_string().into(), arguments }
}

fn id(group: &Group<MetaMachine>, name: &str) -> QueueId {
    group.machine.queue_named("/", name, SESSION).expect(name).0
}

fn route(group: &Group<MetaMachine>, exchange: &str, key: &str) -> Vec<String> {
    let publication = Publication {
        vhost: "/",
        exchange,
        routing_keys: &[key.as_bytes()],
        headers: &Arguments::default,
        property: &|_| None,
        candidate: Default::default(),
        draw: 0,
        by_broker: false,
    };
    let mut found = Vec::new();
    group.machine.router().route(&publication, &mut found).expect("an exchange");
    found.into_iter().map(|id| group.machine.queue(id).expect("a queue").name.clone()).collect()
}

#[test]
fn released_versions_refuse_streams_as_they_always_did() {
    for (version, wanted) in
        [(7, "540 queue 'q'"), (8, "406 invalid arg 'x-queue-type' for queue 'q' in vhost '/': there")]
    {
        let mut group = cluster(MachineVersion(version));
        let found = refusal(&mut group, stream("q", Arguments::default()));
        assert!(found.starts_with(wanted), "{found}");
        let early = group.machine.check_streams_exist(&Arguments::from([("x-queue-type", Value::string("stream"))]));
        assert!(early.is_err_and(|refusal| refusal.text.contains("once all members run this release")));
        group.lead(MetaCommand::RaiseVersion { version: MachineVersion::STREAMS });
        run(&mut group, stream("q", Arguments::default()));
    }
}

#[test]
fn a_policy_overrides_the_arguments_of_a_stream_unless_it_is_for_queues() {
    let mut group = cluster(MachineVersion::STREAMS);
    let (bytes, size) = (("x-max-length-bytes", Value::I64(10)), ("x-initial-cluster-size", Value::I64(1)));
    run(&mut group, stream("s", Arguments::from([("x-max-age", Value::string("1s")), bytes, size])));
    let s = id(&group, "s");
    let settings = |group: &Group<MetaMachine>| {
        let rules = group.machine.stream_rules(s).expect("a stream");
        (rules.max_age_ms, rules.max_bytes, group.machine.replicas_wanted(s))
    };
    assert_eq!(settings(&group), (Some(1000), Some(10), 1));
    run(&mut group, policy("longer", ApplyTo::Queues, 0, Arguments::from([("max-age", Value::string("1m"))])));
    assert_eq!(settings(&group), (Some(60_000), Some(10), 1));
    let larger = |key, value| Arguments::from([("max-length-bytes", Value::I64(99)), (key, value)]);
    let cases = [
        (ApplyTo::All, larger("message-ttl", Value::I64(1)), (Some(60_000), Some(10), 1)),
        (ApplyTo::All, larger("ha-mode", Value::string("all")), (Some(60_000), Some(10), 1)),
        (ApplyTo::QuorumQueues, larger("consumer-timeout", Value::I64(1)), (Some(60_000), Some(10), 1)),
        (ApplyTo::Streams, larger("ha-mode", Value::string("all")), (Some(1000), Some(99), 3)),
        (ApplyTo::All, larger("initial-cluster-size", Value::I64(2)), (Some(1000), Some(99), 2)),
    ];
    for (apply_to, definition, wanted) in cases {
        run(&mut group, policy("higher", apply_to, 1, definition.clone()));
        assert_eq!(settings(&group), wanted, "{apply_to:?} {definition:?}");
        assert_eq!(group.machine.settings_of(s).expect("declared").1, QueueLimits::default());
    }
    let manual = policy("manual", ApplyTo::Streams, 0, larger("ha-sync-mode", Value::string("manual")));
    assert!(refusal(&mut group, manual).contains("streams do not have ha-sync-mode manual"));
}

#[test]
fn a_super_stream_is_created_whole_or_not_at_all() {
    let mut group = cluster(MachineVersion::STREAMS);
    run(&mut group, stream("taken-2", Arguments::default()));
    run(&mut group, numbered("a.by-key", 1));
    let limits = Limits { queues: Some(10), ..Limits::default() };
    run(&mut group, MetaCommand::SetVhostLimits { vhost: "/".into(), limits });
    let named = |keys: &[&str]| {
        super_stream(
            "s",
            Partitions::Named { keys: keys.iter().map(|&key| key.into()).collect() },
            Arguments::default(),
        )
    };
    let with = |name, value| super_stream("s", Partitions::Numbered { count: 2 }, Arguments::from([(name, value)]));
    let cases = [
        (numbered("taken", 3), "already a queue named 'taken-2'"),
        (numbered("a", 3), "already an exchange named 'a.by-key'"),
        (numbered("s", 0), "1 to 1000 partitions"),
        (numbered("s", u32::MAX), "1 to 1000 partitions"),
        (numbered("s", 9), "limit of 10 queues"),
        (numbered("", 1), "the name of a super stream"),
        (numbered("amq", 1), "no prefix 'amq.'"),
        (numbered(&"n".repeat(250), 1), "more than 255 bytes"),
        (named(&["eu", "eu"]), "must differ"),
        (named(&["eu", ""]), "none may be empty"),
        (named(&["eu", &"k".repeat(254)]), "more than 255 bytes"),
        (with("x-max-age", Value::string("7")), "invalid_max_age"),
        (with("x-queue-type", Value::string("quorum")), "can only be 'stream'"),
    ];
    let before = group.machine.vhost("/").cloned();
    for (command, wanted) in cases {
        let found = refusal(&mut group, command);
        assert!(found.contains(wanted), "{wanted}: {found}");
        assert_eq!(group.machine.vhost("/"), before.as_ref(), "{wanted}");
    }
    run(&mut group, named(&["us", "eu"]));
    assert_eq!(group.machine.partitions_of("/", "s"), [id(&group, "s-us"), id(&group, "s-eu")]);
    assert_eq!(route(&group, "s", "eu"), ["s-eu"]);
    assert_eq!(group.machine.exchanges_of_super_stream("/", "s"), ["s"]);
}

#[test]
fn partitions_are_numbered_and_spread_and_go_with_their_super_stream() {
    let mut group = cluster(MachineVersion::STREAMS);
    let before = group.machine.vhost("/").cloned();
    run(&mut group, numbered("s", 3));
    group.reload();
    let partitions = group.machine.partitions_of("/", "s");
    let number = |id: &QueueId| group.machine.stream_rules(*id)?.partition;
    assert_eq!(partitions.iter().map(number).collect::<Vec<_>>(), [Some(0), Some(1), Some(2)]);
    let leader = |id: &QueueId| match group.machine.queue(*id)?.placement {
        Placement::Replicated { group: id } => Some(group.machine.group(id)?.first_leader),
        Placement::Transient { .. } => None,
    };
    assert_eq!(partitions.iter().filter_map(leader).collect::<BTreeSet<_>>().len(), 3);
    let exchanges = group.machine.exchanges_of_super_stream("/", "s");
    run(&mut group, MetaCommand::DeleteSuperStream { vhost: "/".into(), exchanges, partitions });
    assert_eq!(group.machine.vhost("/"), before.as_ref());
}

/// Definitions declare queues in the order of their names, which is not that of their numbers.
#[test]
fn a_key_keeps_its_partition_in_whatever_order_the_streams_were_declared() {
    let mut group = cluster(MachineVersion::STREAMS);
    run(&mut group, numbered("s", 3));
    let routes = |group: &Group<MetaMachine>| -> Vec<String> {
        (0..30).flat_map(|key| route(group, "s.by-key", &key.to_string())).collect()
    };
    let before = routes(&group);
    assert_eq!((before.len(), before.iter().collect::<BTreeSet<_>>().len()), (30, 3));
    let queue = id(&group, "s-0");
    run(&mut group, MetaCommand::DeleteQueue { queue });
    run(&mut group, stream("s-0", Arguments::default()));
    let binding = partition("s.by-key", "s-0", 0);
    let effects = group.send(HOME, vec![MetaCommand::Bind { vhost: "/".into(), binding, session: SESSION }]);
    assert!(effects.contains(&MetaEffect::Changed { change: Change::Replication }), "its leader is told its number");
    assert_eq!(routes(&group), before);
}
