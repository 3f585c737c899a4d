//! Federation: what policies federate, where exchanges of the type `x-federation-upstream` send messages, and when a
//! queue wants messages from its upstream.

use crate::support::*;
use bytes::Bytes;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, SessionId};
use holdfast_machines::meta::{
    ApplyTo, Binding, Destination, MetaCommand, MetaEffect, MetaMachine, MetaReply, NewMember, NewPolicy, PolicyKind,
    Upstreams, keys_not_honoured,
};
use holdfast_machines::queue::{Outcome, QueueCommand, QueueMachine};
use holdfast_machines::{MachineVersion, Publication};

const SESSION: SessionId = SessionId { boot: BootId(1), conn: 1 };
const TYPE: &str = "x-federation-upstream";

fn cluster(version: MachineVersion) -> Group<MetaMachine> {
    let first = |_| NewMember { uuid: "one".into(), boot: Some(SESSION.boot), ..NewMember::default() };
    bootstrapped_in(MetaMachine::new().of_version(version), 1, 1, first)
}

/// The text of the refusal; empty if there is none.
fn refusal(group: &mut Group<MetaMachine>, command: MetaCommand) -> String {
    let text = group.send(HOME, vec![command]).into_iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply: MetaReply::Refused { refusal }, .. } => Some(refusal.text),
        _ => None,
    });
    text.unwrap_or_default()
}

fn exchange(name: &str, kind: &str, internal: bool, arguments: Arguments) -> MetaCommand {
    let (vhost, name, kind) = ("/".into(), name.into(), kind.into());
    MetaCommand::DeclareExchange { vhost, name, kind, durable: true, auto_delete: false, internal, arguments }
}

fn bind(source: &str, queue: &str, key: &'static str) -> MetaCommand {
    let (source, destination) = (source.into(), Destination::Queue { name: queue.into() });
    let binding = Binding { source, destination, routing_key: Bytes::from(key), arguments: Arguments::default() };
    MetaCommand::Bind { vhost: "/".into(), binding, session: SESSION }
}

fn texts(pairs: &[(&str, &str)]) -> Arguments {
    Arguments(pairs.iter().map(|(key, text)| ((*key).to_owned(), Value::string(*text))).collect())
}

fn policy(kind: PolicyKind, pattern: &str, definition: Arguments) -> MetaCommand {
    let policy = NewPolicy { pattern: pattern.into(), apply_to: ApplyTo::All, priority: 0, definition };
    MetaCommand::PutPolicy { kind, vhost: "/".into(), name: "p".into(), policy }
}

fn hops(count: i64) -> Arguments {
    let mut arguments = texts(&[("x-downstream-name", "down"), ("x-downstream-vhost", "/")]);
    arguments.0.push(("x-max-hops".into(), Value::I64(count)));
    arguments
}

#[test]
fn what_is_wrong_or_too_new_is_refused() {
    let (user, new, old) = (PolicyKind::User, MachineVersion::LINKS, MachineVersion(8));
    let one = || texts(&[("federation-upstream", "a")]);
    let two = texts(&[("federation-upstream", "a"), ("federation-upstream-set", "all")]);
    let cases = [
        (new, policy(user, "", two), "only one of"),
        (new, policy(user, "", texts(&[("federation-upstream-pattern", "(")])), "not a regular expression"),
        (new, policy(user, "", Arguments::from([("federation-upstream-set", Value::I64(1))])), "must be a text"),
        (new, policy(PolicyKind::Operator, "", one()), "not a key of an operator policy"),
        (old, policy(user, "", one()), "not a key"),
        (old, exchange("x", TYPE, true, hops(1)), "once all members run this release"),
        (new, exchange("x", TYPE, true, Arguments::default()), "x-max-hops"),
        (new, exchange("x", "x-delayed-message", false, texts(&[("x-delayed-type", TYPE)])), "x-delayed-type"),
    ];
    for (version, command, expected) in cases {
        let text = refusal(&mut cluster(version), command);
        assert!(text.contains(expected), "{text}");
    }
    assert_eq!(keys_not_honoured(&one(), old), ["federation-upstream"]);
    let large = texts(&[("federation-upstream-pattern", "(a{1000}){1000}")]);
    assert!(policy(user, "", large).check_patterns().is_err());
}

#[test]
fn a_policy_federates_all_that_it_matches_but_what_serves_the_brokers() {
    let mut group = cluster(MachineVersion::LINKS);
    group.lead(exchange("x", "topic", false, Arguments::default()));
    group.lead(exchange("inner", "topic", true, Arguments::default()));
    group.lead(exchange("later", "x-delayed-message", false, texts(&[("x-delayed-type", "topic")])));
    group.lead(declare_queue("q", SESSION));
    let mut of_a_link = declare_queue("federation: x -> down", SESSION);
    if let MetaCommand::DeclareQueue { arguments, .. } = &mut of_a_link {
        *arguments = texts(&[("x-internal-purpose", "federation")]);
    }
    group.lead(of_a_link);
    group.lead(policy(PolicyKind::User, r"^(?!amq\.[fhmt]|amq\.di)", texts(&[("federation-upstream-set", "s")])));
    group.reload();
    let set = Upstreams::Set("s".into());
    assert_eq!(group.machine.federated_exchanges("/").collect::<Vec<_>>(), [("later", &set), ("x", &set)]);
    assert_eq!(group.machine.federated_queues("/").collect::<Vec<_>>(), [("q", &set)]);

    for (source, key) in [("x", "a"), ("x", "b"), ("later", "c")] {
        group.lead(bind(source, "q", key));
    }
    assert_eq!(group.machine.bindings_from("/", "x").map(|it| &it.routing_key).collect::<Vec<_>>(), ["a", "b"]);
}

#[test]
fn a_message_is_collected_unless_it_has_made_its_hops_or_comes_from_the_downstream() {
    let mut group = cluster(MachineVersion::LINKS);
    group.lead(exchange("x", TYPE, false, hops(2)));
    assert!(refusal(&mut group, exchange("x", TYPE, false, hops(3))).contains("inequivalent arg 'x-max-hops'"));
    group.lead(declare_queue("q", SESSION));
    group.lead(bind("x", "q", "any"));
    group.reload();
    let at = |cluster, vhost| Value::Table(texts(&[("cluster-name", cluster), ("vhost", vhost)]));
    let cases = [
        (Value::string("no list"), 1),
        (Value::Array(vec![at("other", "/")]), 1),
        (Value::Array(vec![at("down", "another")]), 1),
        (Value::Array(vec![at("down", "/")]), 0),
        (Value::Array(vec![at("other", "/"), Value::Void]), 0),
    ];
    for (trail, expected) in cases {
        let publication = Publication {
            vhost: "/",
            exchange: "x",
            routing_keys: &[b"key"],
            headers: &|| Arguments::from([("x-received-from", trail.clone())]),
            property: &|_| None,
            candidate: Default::default(),
            draw: 0,
            by_broker: false,
        };
        let mut queues = Vec::new();
        group.machine.router().route(&publication, &mut queues).expect("an exchange that is there");
        assert_eq!(queues.len(), expected, "{trail}");
    }
}

#[test]
fn a_queue_wants_messages_while_it_is_empty_and_a_client_has_capacity() {
    let mut of_a_link = subscribe(consumer(1), 1);
    if let QueueCommand::Subscribe { priority, .. } = &mut of_a_link {
        *priority = -1;
    }
    let steps = [
        (of_a_link, false),
        (subscribe(consumer(2), 1), true),
        (publish("to the client"), false),
        (publish("to the link"), false),
        (publish("waits"), false),
        (settle(consumer(2), 1, 1, Outcome::Ack), false),
        (settle(consumer(2), 2, 2, Outcome::Ack), true),
    ];
    let mut group = Group::new(QueueMachine::new());
    group.lead(create());
    for (at, (command, expected)) in steps.into_iter().enumerate() {
        group.send(HOME, vec![command]);
        assert_eq!(group.machine.wants_messages(QUEUE), expected, "step {at}");
    }
}

#[test]
fn an_exchange_that_picks_one_target_copies_to_links_once_the_version_is_raised() {
    let routes = |group: &Group<MetaMachine>| -> Vec<Vec<_>> {
        let route = |draw: u64| {
            let publication = Publication {
                vhost: "/",
                exchange: "x",
                routing_keys: &[&draw.to_be_bytes()],
                headers: &Arguments::default,
                property: &|_| None,
                candidate: Default::default(),
                draw,
                by_broker: false,
            };
            let mut queues = Vec::new();
            group.machine.router().route(&publication, &mut queues).unwrap();
            queues
        };
        (0..50).map(route).collect()
    };
    // Without bound queues, the alternate exchange gets the messages.
    let cases = [("x-consistent-hash", "x"), ("x-modulus-hash", "x"), ("x-random", "x"), ("x-random", "amq.fanout")];
    for (kind, source) in cases {
        let mut group = cluster(MachineVersion::LINKS);
        group.lead(exchange("x", kind, false, texts(&[("alternate-exchange", "amq.fanout")])));
        group.lead(exchange("collector", TYPE, true, hops(1)));
        for (source, queue) in [(source, "a"), (source, "b"), ("collector", "link")] {
            group.lead(declare_queue(queue, SESSION));
            group.lead(bind(source, queue, "1"));
        }
        let (alone, link) = (routes(&group), group.machine.vhost("/").unwrap().queues["link"]);
        let binding = Binding {
            source: "x".into(),
            destination: Destination::Exchange { name: "collector".into() },
            routing_key: "1".into(),
            arguments: Arguments::from([("x-bound-from", Value::Array(Vec::new()))]),
        };
        group.lead(MetaCommand::Bind { vhost: "/".into(), binding: binding.clone(), session: SESSION });
        group.reload();
        assert!(routes(&group).contains(&vec![link]), "{kind}: as older members route");
        group.lead(MetaCommand::RaiseVersion { version: MachineVersion::FEDERATED_HASHES });
        let copied: Vec<_> = alone.iter().map(|queues| [&queues[..], &[link]].concat()).collect();
        assert_eq!(routes(&group), copied, "{kind}");
        group.reload();
        assert_eq!(routes(&group), copied, "{kind}");
        group.lead(MetaCommand::Unbind { vhost: "/".into(), binding, session: SESSION });
        assert_eq!(routes(&group), alone, "{kind}");
    }
}
