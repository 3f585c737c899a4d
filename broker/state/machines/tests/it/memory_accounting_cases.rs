//! Memory accounting and budgets for queues, exchanges, bindings and MQTT sessions.

use crate::support::*;
use holdfast_machines::codec::{Codec, Message};
use holdfast_machines::ids::SessionId;
use holdfast_machines::meta::mqtt_sessions::{ClientId, MqttSessionOptions, SessionCommand, Will};
use holdfast_machines::meta::{
    Binding, ChargedCommand, Destination, MetaCommand, MetaMachine, MetaMemoryKind, NewMember, NewUser, TopologyBudget,
};
use holdfast_machines::tenant_memory_accounts::Owner;

const SESSION: SessionId = SessionId { boot: HOME, conn: 1 };
const BUDGET: TopologyBudget = TopologyBudget { bytes: 400_000, replica_bytes: 8000 };

fn cluster(members: u64) -> Group<MetaMachine> {
    let member = |n| NewMember { name: format!("m{n}"), uuid: format!("u{n}"), ..NewMember::default() };
    let mut group = bootstrapped(members, 1, member);
    group.lead(MetaCommand::PutVhost { name: "/".into() });
    for name in ["ann", "bob"] {
        group.lead(MetaCommand::PutUser { user: NewUser { name: name.into(), ..NewUser::default() } });
    }
    group
}

fn by(user: &str, command: MetaCommand) -> MetaCommand {
    MetaCommand::Charged {
        charged: ChargedCommand { user: user.into(), subscriber: Some(7), budget: BUDGET, command }.into(),
    }
}

fn queue(n: usize) -> MetaCommand {
    declare_queue(&format!("q{n}"), SESSION)
}

fn exchange(n: usize) -> MetaCommand {
    let (vhost, name, kind, arguments) = ("/".into(), format!("e{n}"), "topic".into(), Default::default());
    MetaCommand::DeclareExchange { vhost, name, kind, durable: false, auto_delete: true, internal: false, arguments }
}

fn binding(n: usize) -> MetaCommand {
    let (destination, routing_key) = (Destination::Queue { name: "q0".into() }, n.to_string().into());
    let binding = Binding { source: "amq.topic".into(), destination, routing_key, arguments: Default::default() };
    MetaCommand::Bind { vhost: "/".into(), binding, session: SESSION }
}

fn of_session(id: usize, command: SessionCommand) -> MetaCommand {
    MetaCommand::Mqtt { id: ClientId { vhost: "/".into(), name: id.to_string() }, holder: SESSION, command }
}

fn claim(user: &str, id: usize, will_bytes: usize) -> MetaCommand {
    let message = Message { body: vec![0; will_bytes].into(), ..Message::default() };
    let will = Some(Will { message, retain: false, delay_s: 9, user: Some(user.into()) }.into());
    let options = MqttSessionOptions { user: user.into(), skips_qos_0: true };
    let claim = SessionCommand::ClaimWith {
        options,
        clean_start: false,
        expiry_s: 9,
        will,
        is_forced: false,
        predecessor: None,
    };
    of_session(id, claim)
}

fn held(group: &Group<MetaMachine>, kind: MetaMemoryKind, user: &str) -> u64 {
    group.machine.memory_accounts_of(kind, BUDGET).shares(Owner { vhost: "/", user }).of_user
}

#[test]
fn who_has_filled_the_budget_is_refused_until_that_is_freed() {
    for declare in [queue, exchange, binding] {
        let group = &mut cluster(1);
        group.lead(by("ann", queue(0)));
        group.send(HOME, (1..500).map(|n| by("ann", declare(n))).collect());
        group.reload();
        assert!((BUDGET.bytes - 11_000..=BUDGET.bytes).contains(&held(group, MetaMemoryKind::Topology, "ann")));
        assert!(group.machine.apply_unlogged(by("ann", declare(500))).unwrap_err().text.contains("ann"));
        assert_eq!(group.machine.apply_unlogged(by("ann", declare(1))), Ok(()), "it exists");
        group.lead(by("bob", queue(600)));
        group.lead(MetaCommand::Free { kind: MetaMemoryKind::Topology, vhost: "/".into(), user: Some("ann".into()) });
        assert_eq!((held(group, MetaMemoryKind::Topology, "ann"), group.machine.queue_count()), (0, 1));
    }
}

#[test]
fn more_members_hold_more_queues() {
    let [on_one, on_five] = [1, 5].map(|members| {
        let mut group = cluster(members);
        group.send(HOME, (0..200).map(|n| by("ann", queue(n))).collect());
        group.machine.queue_count()
    });
    assert!(on_five > 2 * on_one, "{on_five} and {on_one}");
}

#[test]
fn wills_refuse_only_their_user_and_go_with_that_user() {
    let group = &mut cluster(1);
    group.lead(by("ann", declare_queue("mqtt-subscription-0qos1", SESSION)));
    let taken = (0..99).take_while(|id| group.machine.apply_unlogged(claim("ann", *id, 1 << 20)).is_ok()).count();
    assert_eq!((taken, group.machine.apply_unlogged(claim("bob", 100, 1 << 20))), (63, Ok(())));
    group.lead(MetaCommand::DeleteUser { name: "ann".into() });
    group.reload();
    assert!((1..300).contains(&held(group, MetaMemoryKind::MqttSessions, "ann")), "the record of a queue stays");
    assert!(held(group, MetaMemoryKind::MqttSessions, "bob") > 1 << 20 && group.machine.has_sessions_that_skip_qos_0());
    group.lead(MetaCommand::Free { kind: MetaMemoryKind::MqttSessions, vhost: "/".into(), user: None });
    assert_eq!((held(group, MetaMemoryKind::MqttSessions, "bob"), group.machine.queue_count()), (0, 1));
}

#[test]
fn a_shared_queue_stays_if_anybody_else_has_declared_it() {
    for is_declared_by_other in [false, true] {
        let (group, name) = (&mut cluster(1), "mqtt-shared-g/t");
        group.lead(claim("ann", 0, 0));
        group.lead(by("ann", declare_queue(name, SESSION)));
        if is_declared_by_other {
            group.lead(declare_queue(name, SESSION));
        }
        group.reload();
        group.lead(by("ann", declare_queue(name, SESSION)));
        group.lead(of_session(0, SessionCommand::Unsubscribe { queue: name.into(), subscriber: 7 }));
        assert_eq!(group.machine.queue_count(), usize::from(is_declared_by_other));
    }
}

#[test]
fn charged_commands_do_not_nest() {
    assert!(MetaCommand::from_bytes(&by("ann", by("ann", queue(0))).to_bytes()).is_err());
}
