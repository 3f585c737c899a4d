//! Every build must compute the same state from the same log. During a rolling upgrade the replicas run two builds,
//! and a newer build replays logs of an older one. Backups fail if the replicas of a group differ in one byte.

use crate::support::*;
use holdfast_machines::MachineVersion;
use holdfast_machines::codec::Message;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, ConsumerId, Incarnation, MemberId, QueueId, RaftGroupId, SessionId};
use holdfast_machines::meta::{
    ApplyTo, Binding, Destination, ExpectedMember, MetaCommand, MetaMachine, NewMember, NewPolicy, NextIncarnation,
    PolicyKind,
};
use holdfast_machines::queue::{Outcome, QueueCommand, QueueMachine, QueueSettings, Span};

/// The states that released builds compute from these logs: for each machine version, a digest for queues and one for
/// the metadata. A build with another result has changed the meaning of a command, and needs a new machine version.
/// Even the text of a refusal counts, since the state keeps replies until their gateway has them.
const STATES: [(u32, u64, u64); 1] = [(7, 0x221b_9c11_2e95_e3b0, 0x9fd6_8e69_72b4_af6d)];
const LOGS: u64 = 40;
const ENTRIES: usize = 150;

/// Random numbers that never change for a given seed, whatever the version of any library.
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize].clone()
    }
}

/// Returns a digest of the machine's states in all logs, taken after every tenth entry.
fn states<M: holdfast_machines::Machine>(new: impl Fn() -> Group<M>, step: impl Fn(&mut Dice, &mut Group<M>)) -> u64 {
    let mut all = 0_u64;
    for seed in 0..LOGS {
        let (mut dice, mut group) = (Dice(seed), new());
        for entry in 0..ENTRIES {
            step(&mut dice, &mut group);
            if entry % 10 == 9 {
                all = all.rotate_left(7).wrapping_add(group.machine.digest());
            }
        }
    }
    all
}

fn queue_command(dice: &mut Dice, boot: BootId) -> QueueCommand {
    let queue = QueueId(1 + dice.below(3));
    let here = channel(boot, 1 + dice.below(2), 1 + dice.below(2) as u16);
    let consumer = ConsumerId { channel: here, number: dice.below(3) as u32 };
    let message = Message { body: vec![7; dice.below(50) as usize].into(), ..Message::default() };
    match dice.below(26) {
        0..8 => QueueCommand::Publish { queue, message },
        8 => {
            let delivery_limit = dice.one_in(2).then(|| dice.below(3) as u32);
            let settings = QueueSettings { auto_delete: dice.one_in(4), delivery_limit, dead_letters: dice.one_in(2) };
            QueueCommand::CreateQueue { queue, vhost: "/".into(), name: format!("q{queue}"), settings }
        }
        9 => QueueCommand::DeleteQueue { queue, if_unused: dice.one_in(2), if_empty: dice.one_in(2) },
        10..13 => QueueCommand::Subscribe {
            queue,
            consumer,
            tag: "tag".into(),
            no_ack: dice.one_in(5),
            exclusive: dice.one_in(8),
            prefetch: dice.below(5) as u32,
            credit_to: dice.pick(&[u64::MAX, 3, 10]),
            priority: dice.below(2) as i32,
        },
        13 => QueueCommand::Cancel { queue, consumer },
        14..18 => {
            let first = dice.below(12);
            let outcome = dice.pick(&[Outcome::Ack, Outcome::Ack, Outcome::Requeue, Outcome::Reject, Outcome::Return]);
            QueueCommand::Settle { queue, consumer, spans: vec![Span { first, last: first + dice.below(6) }], outcome }
        }
        18 => QueueCommand::SetPrefetch { queue, consumer, prefetch: dice.below(5) as u32 },
        19 => QueueCommand::Credit { queue, consumer, up_to: dice.below(40) },
        20 => QueueCommand::Get { queue, consumer: ConsumerId { number: 10 + dice.below(20) as u32, ..consumer } },
        21 if dice.one_in(4) => QueueCommand::Purge { queue },
        21 => QueueCommand::Stat { queue },
        22 => QueueCommand::Recover { channel: here },
        23 if dice.one_in(2) => QueueCommand::SessionClosed { session: here.session },
        23 => QueueCommand::ChannelClosed { channel: here },
        24 => {
            let (from, number) = (RaftGroupId(5 + dice.below(2)), 1 + dice.below(20));
            let first = dice.below(number);
            let stored = Span { first, last: first + dice.below(number - first) };
            QueueCommand::TakeDeadLetter { queue, from, number, stored, message }
        }
        _ => {
            let first = dice.below(10);
            let spans = vec![Span { first, last: first + dice.below(4) }];
            match dice.one_in(3) {
                true => QueueCommand::MoveDeadLetters { spans },
                false => QueueCommand::DeadLettersStored { spans },
            }
        }
    }
}

fn queue_step(dice: &mut Dice, group: &mut Group<QueueMachine>) {
    let boot = BootId(1 + dice.below(2) + 2 * (group.index / 50));
    if dice.one_in(25) {
        group.lead(QueueCommand::BootEnded { boot });
        return;
    }
    let commands = (0..=dice.below(4)).map(|_| queue_command(dice, boot)).collect();
    group.send(boot, commands);
}

fn member(n: u64, incarnation: u64) -> NewMember {
    let zone = ["a", "b", "c"][n as usize % 3].to_owned();
    let boot = Some(BootId(1_000 * n + incarnation));
    NewMember { uuid: format!("{n}-{incarnation}"), name: format!("m{n}"), zone, address: format!("m{n}:1"), boot }
}

fn expected(members: u64) -> Vec<ExpectedMember> {
    let expected =
        |n| ExpectedMember { name: member(n, 0).name, address: member(n, 0).address, zone: member(n, 0).zone };
    (1..=members).map(expected).collect()
}

fn metadata(version: MachineVersion) -> Group<MetaMachine> {
    let mut group = Group::new(MetaMachine::new().of_version(version));
    // The invariants are not checked, because members share boot ids in these logs. This cannot happen in a cluster,
    // where boot ids are random.
    group.is_checked = false;
    group.lead(MetaCommand::Init {
        cluster_id: "c".into(),
        epoch: 1,
        expected: expected(4),
        replication_factor: 3,
        default_min_in_sync_replicas: 2,
        user: None,
        first: member(1, 0),
    });
    for n in 2..=4 {
        group.lead(MetaCommand::AddMember { member: member(n, 0) });
    }
    group
}

fn definition(dice: &mut Dice) -> Arguments {
    let text = |text: &str| Value::string(text);
    let names = |names: &[&str]| Value::Array(names.iter().map(|name| Value::string(*name)).collect());
    let manual = ("ha-sync-mode", text("manual"));
    match dice.below(8) {
        0 => Arguments::from([("ha-mode", text("all"))]),
        1 => Arguments::from([("ha-mode", text("all")), manual]),
        2 => {
            Arguments::from([("ha-mode", text("exactly")), ("ha-params", Value::I64(1 + dice.below(5) as i64)), manual])
        }
        3 => Arguments::from([("ha-mode", text("exactly")), ("ha-params", Value::I64(1 + dice.below(5) as i64))]),
        4 => Arguments::from([("ha-mode", text("nodes")), ("ha-params", names(&["m2", "m4", "m9"]))]),
        5 => Arguments::from([("ha-mode", text("nodes")), ("ha-params", names(&[dice.pick(&["m3", "m4", "m9"])]))]),
        6 => Arguments::from([("queue-leader-zones", names(&["b", "c"]))]),
        _ => Arguments::from([("min-in-sync-replicas", Value::I64(dice.below(9) as i64))]),
    }
}

fn declare(dice: &mut Dice, session: SessionId) -> MetaCommand {
    let (vhost, name) = ("/".to_owned(), format!("q{}", dice.below(6)));
    let arguments = match dice.below(6) {
        0 => Arguments::from([("x-quorum-initial-group-size", Value::I64(1 + dice.below(4) as i64))]),
        1 => Arguments::from([("x-queue-type", Value::string("quorum"))]),
        _ => Arguments::default(),
    };
    let auto_delete = dice.one_in(6);
    if dice.one_in(5) {
        let silent = vec![MemberId(1 + dice.below(4))];
        return MetaCommand::DeclareQueueElsewhere { silent, vhost, name, auto_delete, arguments, session };
    }
    let (durable, exclusive) = (!dice.one_in(6), dice.one_in(8));
    MetaCommand::DeclareQueue { vhost, name, durable, exclusive, auto_delete, arguments, session }
}

/// A random change of the members.
fn change_of_members(dice: &mut Dice) -> MetaCommand {
    let id = MemberId(1 + dice.below(7));
    match dice.below(8) {
        0 => MetaCommand::RetireMember { member: id },
        1..3 => MetaCommand::RemoveMember { member: id },
        3..5 => MetaCommand::AddMember { member: member(1 + dice.below(5), dice.below(4)) },
        5 => MetaCommand::BootStarted { member: id, boot: BootId(1_000 * id.0 + dice.below(9)) },
        6 => MetaCommand::BootEnded { boot: BootId(1_000 * id.0 + dice.below(9)) },
        _ => MetaCommand::SetExpected { expected: expected(3 + dice.below(3)) },
    }
}

/// A random change of a group's replicas. Most often, the group reaches its target.
fn change_of_group(dice: &mut Dice, machine: &MetaMachine) -> MetaCommand {
    let groups: Vec<RaftGroupId> = machine.groups().map(|(id, _)| id).collect();
    let group = dice.pick(&groups);
    let Some(info) = machine.group(group) else { return MetaCommand::CancelSynchronise { group } };
    let (target, member) = (info.target.clone(), MemberId(1 + dice.below(6)));
    match dice.below(16) {
        0 => MetaCommand::RenewReplica { group, replica: dice.pick(&target.voters) },
        1 => MetaCommand::Relocate { group, from: dice.pick(&target.voters).member, to: member },
        2 => MetaCommand::Synchronise { group, member: dice.one_in(2).then_some(member) },
        3 => MetaCommand::CancelSynchronise { group },
        4 if !target.learners.is_empty() => MetaCommand::Synchronised { group, replica: dice.pick(&target.learners) },
        5 => {
            let voters = vec![member, MemberId(1 + dice.below(6))];
            MetaCommand::SetTarget { group, voters, learners: Vec::new(), preferred_leader: member }
        }
        6 => {
            let ended = Incarnation { counter: info.incarnation.counter, nonce: info.incarnation.nonce };
            let incarnation = NextIncarnation { group, ended, nonce: dice.below(9), member, is_empty: dice.one_in(3) };
            MetaCommand::BeginNextIncarnations { incarnations: vec![incarnation] }
        }
        _ => {
            let (voters, learners) = (target.voters, target.learners);
            MetaCommand::SetReplicas { group, voters, learners, changed_at: info.changed_at + dice.below(4) }
        }
    }
}

fn metadata_command(dice: &mut Dice, machine: &MetaMachine, session: SessionId) -> MetaCommand {
    let (vhost, name) = ("/".to_owned(), dice.pick(&["a", "b"]).to_owned());
    let kind = dice.pick(&[PolicyKind::User, PolicyKind::User, PolicyKind::Operator]);
    match dice.below(30) {
        0..8 => declare(dice, session),
        8 => MetaCommand::DeleteQueue { queue: QueueId(1 + dice.below(20)) },
        9..12 => {
            let (pattern, priority) = (dice.pick(&["q", "q[0-2]", "^q[3-5]$"]).to_owned(), dice.below(3) as i64);
            let policy = NewPolicy { pattern, apply_to: ApplyTo::Queues, priority, definition: definition(dice) };
            MetaCommand::PutPolicy { kind, vhost, name, policy }
        }
        12 => MetaCommand::DeletePolicy { kind, vhost, name },
        13 => MetaCommand::SetDefaultMinInSync { min_in_sync_replicas: dice.below(4) as u32 },
        14 => MetaCommand::DeclareExchange {
            vhost,
            name,
            kind: dice.pick(&["fanout", "topic", "odd"]).to_owned(),
            durable: dice.one_in(2),
            auto_delete: dice.one_in(2),
            internal: false,
            arguments: Arguments::default(),
        },
        15 => {
            let destination = Destination::Queue { name: format!("q{}", dice.below(6)) };
            let binding =
                Binding { source: name, destination, routing_key: "k".into(), arguments: Arguments::default() };
            MetaCommand::Bind { vhost, binding, session }
        }
        16 => MetaCommand::SessionEnded { session },
        17..20 => change_of_members(dice),
        _ => change_of_group(dice, machine),
    }
}

fn metadata_step(dice: &mut Dice, group: &mut Group<MetaMachine>) {
    let boots: Vec<BootId> = group.machine.members().filter_map(|(_, info)| info.boot).collect();
    let boot = if boots.is_empty() { HOME } else { dice.pick(&boots) };
    let session = SessionId { boot, conn: 1 + dice.below(2) };
    let command = metadata_command(dice, &group.machine, session);
    group.send(boot, vec![command]);
}

#[test]
fn old_logs_still_give_the_same_states() {
    let of = |version: u32| {
        let version = MachineVersion(version);
        let queues = states(|| Group::new(QueueMachine::new().of_version(version)), queue_step);
        (version.0, queues, states(|| metadata(version), metadata_step))
    };
    let found = STATES.map(|(version, ..)| of(version));
    assert!(found == STATES, "{found:#x?}");
}
