//! Results of first and repeated declarations of the same name. From machine version `COMPARED_AS_IN_RABBITMQ` on, they
//! are the same as in RabbitMQ 3.13.

use crate::support::*;
use bytes::Bytes;
use holdfast_machines::MachineVersion;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, SessionId};
use holdfast_machines::meta::{Binding, Destination, MetaCommand, MetaEffect, MetaMachine, MetaReply, NewMember};

const BEFORE: MachineVersion = MachineVersion(MachineVersion::COMPARED_AS_IN_RABBITMQ.0 - 1);
const SESSION: SessionId = SessionId { boot: HOME, conn: 1 };

fn cluster(version: MachineVersion) -> Group<MetaMachine> {
    let member =
        |n: u64| NewMember { uuid: n.to_string(), name: format!("m{n}"), boot: Some(HOME), ..NewMember::default() };
    bootstrapped_in(MetaMachine::new().of_version(version), 1, 1, member)
}

/// Sends a command. Returns `ok`, or the code and text of the refusal.
fn ask(group: &mut Group<MetaMachine>, command: MetaCommand) -> String {
    let effects = group.send(HOME, vec![command]);
    let reply = effects.into_iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply, .. } => Some(reply),
        _ => None,
    });
    match reply.expect("a reply") {
        MetaReply::Refused { refusal } => format!("{} {}", refusal.code, refusal.text),
        _ => "ok".to_owned(),
    }
}

/// Declares a queue `q` with these flags.
fn queue(flags: &str, arguments: &[(&str, Value)]) -> MetaCommand {
    let has = |flag| flags.split(' ').any(|word| word == flag);
    let arguments = Arguments(arguments.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect());
    MetaCommand::DeclareQueue {
        vhost: "/".into(),
        name: "q".into(),
        durable: has("durable"),
        exclusive: has("exclusive"),
        auto_delete: has("auto-delete"),
        arguments,
        session: SESSION,
    }
}

fn exchange(name: &str, kind: &str, flags: &str) -> MetaCommand {
    let has = |flag| flags.split(' ').any(|word| word == flag);
    MetaCommand::DeclareExchange {
        vhost: "/".into(),
        name: name.into(),
        kind: kind.into(),
        durable: has("durable"),
        auto_delete: has("auto-delete"),
        internal: has("internal"),
        arguments: Arguments::default(),
    }
}

fn bind(source: &str, destination: Destination) -> MetaCommand {
    let binding = Binding {
        source: source.into(),
        destination,
        routing_key: Bytes::from_static(b"k"),
        arguments: Arguments::default(),
    };
    MetaCommand::Bind { vhost: "/".into(), binding, session: SESSION }
}

#[test]
fn redeclaring_a_queue_is_checked_as_in_rabbitmq() {
    let typed = |kind: &str| vec![("x-queue-type", Value::string(kind))];
    let (none, classic, quorum) = (Vec::new, || typed("classic"), || typed("quorum"));
    let type_differs = "406 inequivalent arg 'x-queue-type'";
    let cases = [
        (("durable", none()), ("durable", classic()), "ok", type_differs),
        (("durable", classic()), ("durable", none()), "ok", type_differs),
        (("durable", none()), ("durable", quorum()), "ok", type_differs),
        (("durable", quorum()), ("durable", none()), "ok", type_differs),
        (("durable", classic()), ("durable", quorum()), type_differs, type_differs),
        (("durable", quorum()), ("durable", classic()), type_differs, type_differs),
        (("durable", none()), ("durable", typed("stream")), type_differs, type_differs),
        (("durable", none()), ("durable", vec![("x-queue-type", Value::Void)]), type_differs, type_differs),
        (("", none()), ("", classic()), "ok", type_differs),
        (("", none()), ("", quorum()), type_differs, type_differs),
        (("exclusive", none()), ("exclusive durable", none()), "ok", "406 inequivalent arg 'durable'"),
        (("exclusive durable", none()), ("exclusive", none()), "ok", "406 inequivalent arg 'durable'"),
        (("exclusive durable", none()), ("durable", none()), "405 cannot obtain", "405 cannot obtain"),
        (("exclusive", none()), ("exclusive auto-delete", none()), "406 inequivalent arg 'auto_delete'", "406 "),
        (("durable", none()), ("", none()), "406 inequivalent arg 'durable'", "406 inequivalent arg 'durable'"),
        (("durable", none()), ("durable auto-delete", none()), "406 inequivalent arg 'auto_delete'", "406 "),
    ];
    for ((flags, arguments), (flags_again, arguments_again), now, before) in cases {
        for (version, wanted) in [(MachineVersion::NEWEST, now), (BEFORE, before)] {
            let mut group = cluster(version);
            assert_eq!(ask(&mut group, queue(flags, &arguments)), "ok");
            let found = ask(&mut group, queue(flags_again, &arguments_again));
            let case = format!("{flags} {arguments:?}, then {flags_again} {arguments_again:?}, version {version}");
            assert!(found.starts_with(wanted), "{case}: {found}");
            assert_eq!(ask(&mut group, queue(flags, &arguments)), "ok", "{case}: it is as it was");
        }
    }
}

#[test]
fn unknown_types_and_the_default_exchange_cannot_be_declared() {
    let default = "403 operation not permitted on the default exchange";
    let cases = [
        (exchange("e", "odd", ""), "406 unknown exchange type 'odd'", "503 unknown exchange type 'odd'"),
        (exchange("e", "", "durable internal"), "406 unknown exchange type ''", "503 unknown exchange type ''"),
        (exchange("amq.topic", "odd", "durable"), "406 unknown exchange type 'odd'", "503 unknown exchange type 'odd'"),
        (exchange("", "direct", "durable"), default, "ok"),
        (exchange("", "direct", "auto-delete"), default, "406 inequivalent arg 'durable' for exchange ''"),
        (exchange("", "topic", "durable"), default, "406 inequivalent arg 'type' for exchange ''"),
    ];
    for (command, now, before) in cases {
        for (version, wanted) in [(MachineVersion::NEWEST, now), (BEFORE, before)] {
            let found = ask(&mut cluster(version), command.clone());
            assert!(found.starts_with(wanted), "{command:?}, version {version}: {found}");
        }
    }
}

#[test]
fn transient_exchanges_are_dropped_with_their_bindings() {
    let mut group = cluster(MachineVersion::NEWEST);
    let to = |name: &str| Destination::Exchange { name: name.into() };
    let all = [
        queue("durable", &[]),
        exchange("kept", "fanout", "durable"),
        exchange("kept too", "topic", "durable auto-delete"),
        exchange("brief", "fanout", ""),
        exchange("briefer", "direct", "auto-delete"),
        bind("kept", Destination::Queue { name: "q".into() }),
        bind("brief", Destination::Queue { name: "q".into() }),
        bind("kept", to("brief")),
        bind("kept too", to("briefer")),
        bind("briefer", to("kept")),
    ];
    for command in all {
        assert_eq!(ask(&mut group, command), "ok");
    }
    group.lead(MetaCommand::BootStarted { member: holdfast_machines::ids::MemberId(1), boot: BootId(2) });
    assert_eq!(group.machine.transient_exchanges().len(), 2, "a restart alone takes none");
    group.lead(MetaCommand::DropTransientExchanges);
    let check = |group: &Group<MetaMachine>| {
        let vhost = group.machine.vhost("/").expect("a vhost");
        let declared: Vec<&str> =
            vhost.exchanges.keys().map(String::as_str).filter(|it| !it.starts_with("amq.")).collect();
        assert_eq!(declared, ["", "kept", "kept too"]);
        let bindings: Vec<&str> = vhost.bindings.values().flatten().map(|binding| binding.source.as_str()).collect();
        assert_eq!(bindings, ["kept"]);
        assert_eq!(group.machine.transient_exchanges(), []);
    };
    check(&group);
    group.reload();
    check(&group);
}

/// Members of the first release accept these arguments for every type of exchange.
#[test]
fn other_exchanges_accept_the_arguments_of_hashing_ones() {
    let declare = |kind: &str| {
        let MetaCommand::DeclareExchange { vhost, name, kind, durable, auto_delete, internal, .. } =
            exchange("e", kind, "durable")
        else {
            unreachable!("it declares an exchange")
        };
        let arguments = ["hash-header", "hash-property"].map(|name| (name.to_owned(), Value::string("x")));
        let arguments = Arguments(arguments.to_vec());
        MetaCommand::DeclareExchange { vhost, name, kind, durable, auto_delete, internal, arguments }
    };
    for version in [MachineVersion::NEWEST, BEFORE] {
        assert_eq!(ask(&mut cluster(version), declare("direct")), "ok");
    }
    assert!(ask(&mut cluster(MachineVersion::NEWEST), declare("x-consistent-hash")).starts_with("406 "));
}

#[test]
fn arguments_that_contradict_message_groups_are_rejected_by_name() {
    let by = |text: &str| ("x-message-group-by", Value::string(text));
    let max = |number| ("x-message-group-max-unacked", Value::I32(number));
    // The last argument is the one to be named.
    let invalid = [
        vec![by("order-id")],
        vec![by("header:")],
        vec![by("header: id")],
        vec![("x-message-group-by", Value::Bool(true))],
        vec![max(2)],
        vec![by("group-id"), max(0)],
        vec![by("group-id"), max(65_536)],
        vec![by("group-id"), ("x-max-priority", Value::I32(5))],
        vec![by("group-id"), ("x-single-active-consumer", Value::Bool(true))],
        vec![("x-queue-type", Value::string("stream")), by("routing-key")],
    ];
    let mut group = cluster(MachineVersion::NEWEST);
    for arguments in invalid {
        let refusal = ask(&mut group, queue("durable", &arguments));
        assert!(refusal.starts_with(&format!("406 invalid arg '{}'", arguments[arguments.len() - 1].0)), "{refusal}");
        assert_eq!(
            ask(&mut cluster(MachineVersion(10)), queue("durable", &arguments)),
            "ok",
            "old logs replay as before"
        );
    }
    assert_eq!(ask(&mut group, queue("durable", &[by("header:id"), max(9)])), "ok");
    for other in [vec![], vec![by("header:id")], vec![by("routing-key"), max(9)]] {
        assert!(ask(&mut group, queue("durable", &other)).starts_with("406 inequivalent arg 'x-message-group-"));
    }
}
