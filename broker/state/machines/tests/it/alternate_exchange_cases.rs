//! Alternate exchanges that are set by policies: which exchange gets the messages that another one cannot route.

use crate::support::*;
use bytes::Bytes;
use holdfast_machines::Publication;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, SessionId};
use holdfast_machines::meta::{
    ApplyTo, Binding, Destination, MetaCommand, MetaEffect, MetaMachine, MetaReply, NewMember, NewPolicy, PolicyKind,
};

const SESSION: SessionId = SessionId { boot: BootId(1), conn: 1 };

fn alternate(exchange: &str) -> Arguments {
    Arguments::from([("alternate-exchange", Value::string(exchange))])
}

fn declare(name: &str, kind: &str, arguments: Arguments) -> MetaCommand {
    let (vhost, name, kind) = ("/".into(), name.into(), kind.into());
    MetaCommand::DeclareExchange { vhost, name, kind, durable: true, auto_delete: false, internal: false, arguments }
}

/// The exchanges `a` and `b` route every message to the queue of the same name. `orders` and `own` route nothing, and
/// `own` has the argument `alternate-exchange: b`.
fn cluster() -> Group<MetaMachine> {
    let first = |_| NewMember { uuid: "one".into(), boot: Some(SESSION.boot), ..NewMember::default() };
    let mut group = bootstrapped(1, 1, first);
    for name in ["a", "b"] {
        group.lead(declare(name, "fanout", Arguments::default()));
        bind_new_queue(&mut group, name);
    }
    group.lead(declare("orders", "direct", Arguments::default()));
    group.lead(declare("own", "direct", alternate("b")));
    group
}

/// Declares a queue, and binds it to the exchange of the same name.
fn bind_new_queue(group: &mut Group<MetaMachine>, name: &str) {
    group.lead(declare_queue(name, SESSION));
    let destination = Destination::Queue { name: name.into() };
    let binding =
        Binding { source: name.into(), destination, routing_key: Bytes::new(), arguments: Arguments::default() };
    group.lead(MetaCommand::Bind { vhost: "/".into(), binding, session: SESSION });
}

/// The queue that gets a message which this exchange cannot route; empty if none does.
fn rescued_by(group: &Group<MetaMachine>, exchange: &str) -> String {
    let publication = Publication {
        vhost: "/",
        exchange,
        routing_keys: &[b"nowhere"],
        headers: &Arguments::default,
        property: &|_| None,
        candidate: Default::default(),
        draw: 0,
        by_broker: false,
    };
    let mut queues = Vec::new();
    group.machine.router().route(&publication, &mut queues).expect("an exchange that is there");
    queues.iter().map(|id| group.machine.queue(*id).expect("a queue that is there").name.as_str()).collect()
}

fn put(group: &mut Group<MetaMachine>, kind: PolicyKind, name: &str, policy: NewPolicy) -> MetaReply {
    let command = MetaCommand::PutPolicy { kind, vhost: "/".into(), name: name.into(), policy };
    let reply = group.send(HOME, vec![command]).into_iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply, .. } => Some(reply),
        _ => None,
    });
    reply.expect("an answer")
}

fn policy(pattern: &str, apply_to: ApplyTo, priority: i64, definition: Arguments) -> NewPolicy {
    NewPolicy { pattern: pattern.into(), apply_to, priority, definition }
}

#[test]
fn unroutable_messages_go_to_the_exchange_that_the_policy_names() {
    use ApplyTo::{All, Exchanges, Queues};
    let limit = || Arguments::from([("max-length", Value::I64(5))]);
    struct Case {
        what: &'static str,
        policies: Vec<NewPolicy>,
        /// For messages to `orders`, to `own`, and to the default exchange.
        rescued_by: [&'static str; 3],
    }
    #[rustfmt::skip]
    let cases = [
        Case { what: "no policy", policies: vec![], rescued_by: ["", "b", ""] },
        Case { what: "for exchanges", policies: vec![policy("^orders$", Exchanges, 0, alternate("a"))], rescued_by: ["a", "b", ""] },
        Case { what: "for all, and the argument comes first", policies: vec![policy("", All, 0, alternate("a"))], rescued_by: ["a", "b", ""] },
        Case { what: "for queues", policies: vec![policy("", Queues, 0, alternate("a"))], rescued_by: ["", "b", ""] },
        Case { what: "another name", policies: vec![policy("^order$", All, 0, alternate("a"))], rescued_by: ["", "b", ""] },
        Case { what: "an exchange that does not exist", policies: vec![policy("", All, 0, alternate("none"))], rescued_by: ["", "b", ""] },
        Case { what: "the exchange itself", policies: vec![policy("", All, 0, alternate("orders"))], rescued_by: ["", "b", ""] },
        Case {
            what: "the highest priority",
            policies: vec![policy("", All, 1, alternate("b")), policy("orders", All, 2, alternate("a")), policy("", All, 0, alternate("b"))],
            rescued_by: ["a", "b", ""],
        },
        Case {
            what: "only one policy counts, even without the key",
            policies: vec![policy("", All, 1, alternate("a")), policy("", All, 2, limit())],
            rescued_by: ["", "b", ""],
        },
        Case {
            what: "a policy for queues does not hide one for exchanges",
            policies: vec![policy("", All, 1, alternate("a")), policy("", Queues, 2, limit())],
            rescued_by: ["a", "b", ""],
        },
    ];
    for case in cases {
        let mut group = cluster();
        for (at, policy) in case.policies.into_iter().enumerate() {
            assert_eq!(put(&mut group, PolicyKind::User, &at.to_string(), policy), MetaReply::Done, "{}", case.what);
        }
        for reloaded in [false, true] {
            let rescued = ["orders", "own", ""].map(|exchange| rescued_by(&group, exchange));
            assert_eq!(rescued, case.rescued_by, "{}, from a snapshot: {reloaded}", case.what);
            group.reload();
        }
    }
}

#[test]
fn a_changed_policy_changes_the_alternate_exchange_at_once() {
    let mut group = cluster();
    let set = |group: &mut Group<MetaMachine>, definition| {
        assert_eq!(put(group, PolicyKind::User, "p", policy("^orders", ApplyTo::All, 0, definition)), MetaReply::Done);
    };
    set(&mut group, alternate("a"));
    assert_eq!(rescued_by(&group, "orders"), "a");
    group.lead(declare("orders.new", "topic", Arguments::default()));
    assert_eq!(rescued_by(&group, "orders.new"), "a", "an exchange that is declared later");
    set(&mut group, alternate("b"));
    assert_eq!(["orders", "orders.new"].map(|exchange| rescued_by(&group, exchange)), ["b", "b"]);
    set(&mut group, alternate("late"));
    assert_eq!(rescued_by(&group, "orders"), "", "the alternate exchange does not exist yet");
    group.lead(declare("late", "fanout", Arguments::default()));
    bind_new_queue(&mut group, "late");
    assert_eq!(rescued_by(&group, "orders"), "late");
    set(&mut group, Arguments::from([("max-length", Value::I64(5))]));
    assert_eq!(rescued_by(&group, "orders"), "", "the policy has lost the key");
    set(&mut group, alternate("a"));
    group.lead(MetaCommand::DeletePolicy { kind: PolicyKind::User, vhost: "/".into(), name: "p".into() });
    assert_eq!(rescued_by(&group, "orders"), "", "the policy is deleted");
}

#[test]
fn a_restored_vhost_has_its_alternate_exchanges() {
    let mut group = cluster();
    put(&mut group, PolicyKind::User, "p", policy("^orders$", ApplyTo::All, 0, alternate("a")));
    let content = group.machine.vhost("/").expect("a virtual host").clone();
    group.lead(MetaCommand::DeleteVhost { name: "/".into() });
    let (vhost, id) = (|| "/".to_owned(), || "r1".to_owned());
    group.lead(MetaCommand::BeginVhostRestore { vhost: vhost(), id: id(), content: content.clone() });
    for name in ["a", "b"] {
        let (name, arguments) = (|| name.to_owned(), Arguments::default());
        let begin =
            MetaCommand::BeginQueueRestore { vhost: vhost(), name: name(), id: id(), auto_delete: false, arguments };
        group.lead(begin);
        group.lead(MetaCommand::CompleteQueueRestore { vhost: vhost(), name: name(), id: id() });
    }
    group.lead(MetaCommand::CompleteVhostRestore { vhost: vhost(), id: id(), content });
    assert_eq!(["orders", "own"].map(|exchange| rescued_by(&group, exchange)), ["a", "b"]);
}

#[test]
fn operators_cannot_set_an_alternate_exchange() {
    let mut group = cluster();
    match put(&mut group, PolicyKind::Operator, "p", policy("", ApplyTo::All, 0, alternate("a"))) {
        MetaReply::Refused { refusal } => {
            assert!(refusal.text.contains("'alternate-exchange' is not a key of an operator policy"), "{refusal}");
        }
        other => panic!("{other:?} instead of a refusal"),
    }
    assert_eq!(rescued_by(&group, "orders"), "");
}
