//! Selectors, JMS groups and exclusive consumers on a queue, with its leader's planner. A follower that is restored from
//! its snapshot after each entry must do the same as the leader.

use crate::support::*;
use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, Properties};
use holdfast_machines::codec::{Message, message_at};
use holdfast_machines::ids::{ConsumerId, MessageRef};
use holdfast_machines::queue::{
    ConsumerRules, Delivery, MessageSource, Outcome, Planner, Progress, QueueCommand, QueueEffect, QueueLimits,
    QueueMachine, QueueReply,
};
use holdfast_machines::{Machine, MachineVersion};
use proptest::prelude::*;
use std::collections::BTreeMap;

struct Shop {
    leader: Group<QueueMachine>,
    follower: Group<QueueMachine>,
    planner: Planner,
    steps: usize,
    payloads: Vec<Bytes>,
    reads: usize,
    effects: Vec<QueueEffect>,
    /// The last delivery of each message, by its body.
    out: BTreeMap<String, Delivery>,
}

impl MessageSource for Shop {
    fn machine(&self) -> Option<&QueueMachine> {
        Some(&self.leader.machine)
    }

    fn properties(&mut self, at: MessageRef, _: &mut usize) -> Option<Properties> {
        self.reads += 1;
        Properties::parse(self.message(at).properties).ok()
    }
}

impl Shop {
    fn new() -> Shop {
        let [mut leader, mut follower] = [(); 2].map(|()| Group::new(QueueMachine::new()));
        assert_eq!(leader.lead(create()), follower.lead(create()));
        let (payloads, (planner, effects, out)) = (vec![Bytes::new()], Default::default());
        let mut shop = Shop { leader, follower, planner, steps: 2_000, payloads, reads: 0, effects, out };
        let limits = QueueLimits { max_priority: 1, ..QueueLimits::default() };
        shop.apply([QueueCommand::Configure { queue: QUEUE, settings: Default::default(), limits }]);
        shop
    }

    fn message(&self, at: MessageRef) -> Message {
        message_at(&self.payloads[at.index as usize - 1], at.sub).expect("a message")
    }

    fn body(&self, at: MessageRef) -> String {
        String::from_utf8_lossy(&self.message(at).body).into_owned()
    }

    fn apply(&mut self, commands: impl IntoIterator<Item = QueueCommand>) {
        let payload = Group::<QueueMachine>::payload(&[self.leader.batch(HOME, Vec::from_iter(commands))]);
        let effects = self.leader.apply_payload(&payload);
        assert_eq!(self.follower.apply_payload(&payload), effects);
        self.follower.reload();
        assert_eq!(self.follower.machine.digest(), self.leader.machine.digest());
        self.payloads.push(payload);
        for delivery in deliveries(&effects) {
            self.out.insert(self.body(delivery.message), delivery);
        }
        self.effects.extend(effects);
    }

    /// Searches until there is something to propose, or nothing more to do.
    fn plan(&mut self) -> Option<QueueCommand> {
        let (mut planner, steps) = (std::mem::take(&mut self.planner), self.steps);
        let plans = std::iter::repeat_with(|| planner.plan(QUEUE, self, steps));
        let plan = { plans }.find(|plan| plan.assignment.is_some() || plan.progress == Progress::Done)?;
        self.planner = planner;
        plan.assignment.map(|assignment| QueueCommand::Assign { queue: QUEUE, assignment })
    }

    /// Applies an entry and all assignments that follow. Returns the deliveries as `BODY>CONSUMER`.
    fn run(&mut self, commands: impl IntoIterator<Item = QueueCommand>) -> String {
        self.effects.clear();
        self.apply(commands);
        while let Some(assignment) = self.plan() {
            self.apply([assignment]);
        }
        let all = deliveries(&self.effects);
        Vec::from_iter(all.iter().map(|it| format!("{}>{}", self.body(it.message), it.consumer.number))).join(" ")
    }

    fn publish(&mut self, bodies: &str) -> String {
        self.run(bodies.split_whitespace().map(sent))
    }

    fn settle(&mut self, body: &str, outcome: Outcome) -> String {
        let Delivery { consumer, number, .. } = self.out[body];
        self.run([settle(consumer, number, number, outcome)])
    }
}

/// The header `body` has the body. `g:1` is in the group `g`, and with `$` its last. With `^`, it has a priority.
fn sent(body: &str) -> QueueCommand {
    let group = body.split_once(':').map(|(group, _)| ("JMSXGroupID", FieldValue::text(group)));
    let end = body.contains('$').then_some(("JMSXGroupSeq", FieldValue::I32(-1)));
    let headers = FieldTable::from_entries(group.into_iter().chain(end).chain([("body", FieldValue::text(body))])).ok();
    let properties = BasicProperties { headers, priority: body.contains('^').then_some(1), ..Default::default() };
    let message =
        Message { properties: properties.encode().into_bytes(), body: body.to_owned().into(), ..Message::default() };
    QueueCommand::Publish { queue: QUEUE, message }
}

fn worker(number: u32) -> ConsumerId {
    ConsumerId { channel: channel(HOME, number.into(), 1), number }
}

fn joins(number: u32, prefetch: u32, rules: ConsumerRules) -> QueueCommand {
    let (queue, consumer, tag, rules) = (QUEUE, worker(number), Bytes::new(), rules.into());
    let (no_ack, exclusive, credit_to, priority) = (false, false, u64::MAX, 0);
    QueueCommand::SubscribeWith { queue, consumer, tag, no_ack, exclusive, prefetch, credit_to, priority, rules }
}

fn leaves(number: u32) -> QueueCommand {
    QueueCommand::ChannelClosed { channel: worker(number).channel }
}

fn credit(number: u32, up_to: u64) -> QueueCommand {
    QueueCommand::Credit { queue: QUEUE, consumer: worker(number), up_to }
}

fn selecting(start: &str) -> ConsumerRules {
    ConsumerRules { selector: Some(format!("body LIKE '{start}%'")), ..GROUPS }
}

const GROUPS: ConsumerRules = ConsumerRules { selector: None, keeps_groups: true, is_exclusive: false };
const EXCLUSIVE: ConsumerRules = ConsumerRules { selector: None, keeps_groups: true, is_exclusive: true };

#[test]
fn a_backlog_is_read_once_whatever_returns_or_overtakes() {
    let mut shop = Shop::new();
    shop.publish(&format!("a1 {} a2 a3", "x ".repeat(3_000)));
    assert_eq!(shop.run([joins(1, 2, selecting("a"))]), "a1>1 a2>1");
    assert_eq!(shop.settle("a1", Outcome::Requeue), "a1>1");
    assert_eq!(shop.publish("a4^"), "");
    assert_eq!(shop.settle("a1", Outcome::Ack), "a4^>1");
    assert_eq!(shop.settle("a2", Outcome::Ack), "a3>1");
    assert_eq!(shop.reads, 3_005);
}

#[test]
fn more_returns_than_are_remembered_come_in_order() {
    for count in [100, 300, 600] {
        let mut shop = Shop::new();
        shop.run([joins(1, 0, selecting("a"))]);
        let first = shop.run((0..count).map(|number| sent(&format!("a{number}"))));
        assert_eq!(first.split(' ').count(), count);
        assert_eq!(shop.run([QueueCommand::Recover { channel: worker(1).channel }]), first);
    }
}

#[test]
fn plain_consumers_take_turns_with_those_that_select_and_go_on_without_them() {
    let mut shop = Shop::new();
    shop.run([subscribe(worker(1), 0), joins(2, 0, selecting("a"))]);
    assert_eq!(["a1", "a2", "x", "a3"].map(|body| shop.publish(body)), ["a1>1", "a2>2", "x>1", "a3>2"]);
    assert_eq!(shop.run([leaves(2)]), "a2>1 a3>1");
    assert!(!shop.leader.machine.needs_assignments(QUEUE));
    assert_eq!(shop.leader.machine.snapshot()[0], Shop::new().leader.machine.snapshot()[0]);
}

#[test]
fn a_drain_ends_after_the_search_and_a_new_leader_repeats_that() {
    let mut shop = Shop::new();
    shop.publish(&format!("{} a1", "x ".repeat(3_000)));
    assert_eq!(shop.run([joins(1, 0, selecting("a")), credit(1, 0)]), "");
    assert_eq!(shop.run([QueueCommand::Drain { queue: QUEUE, consumer: worker(1), up_to: 5 }]), "a1>1");
    let [QueueReply::Searching { ticket }] = replies(&shop.effects)[..] else { panic!("{:?}", shop.effects) };
    let ended = QueueEffect::DrainEnded { consumer: worker(1), ticket, last: 1, is_final: true };
    assert!(shop.effects.contains(&ended) && shop.follower.machine.state_enter().contains(&ended));
    assert_eq!(shop.publish("a2"), "");
}

#[test]
fn a_group_stays_with_its_consumer_until_either_ends() {
    let mut shop = Shop::new();
    assert_eq!(shop.run([joins(1, 2, GROUPS), joins(2, 0, GROUPS), sent("x")]), "x>1");
    assert!(!shop.leader.machine.needs_assignments(QUEUE));
    assert_eq!(shop.publish("a:1 b:1 a:2 a:3$ a:4 b:2"), "a:1>1 b:1>2 b:2>2");
    assert_eq!(shop.settle("a:1", Outcome::Ack), "a:2>1");
    assert_eq!(shop.settle("a:2", Outcome::Ack), "a:3$>1 a:4>2");
    assert_eq!(
        shop.run([joins(3, 0, GROUPS), QueueCommand::Cancel { queue: QUEUE, consumer: worker(2) }, sent("b:3")]),
        ""
    );
    assert_eq!(shop.run([leaves(2)]), "b:1>3 a:4>3 b:2>3 b:3>3");
}

#[test]
fn old_groups_are_forgotten_unless_they_are_being_worked_on() {
    let mut shop = Shop::new();
    shop.run([joins(1, 0, GROUPS), sent("busy:1"), sent("idle:1")]);
    for hundred in 0..21 {
        let new = (0..100).map(|number| sent(&format!("{hundred}-{number}:1")));
        shop.run(new.chain([settle(worker(1), 2, u64::MAX, Outcome::Ack)]));
    }
    shop.run([credit(1, 0), joins(2, 0, GROUPS)]);
    assert_eq!(shop.publish("busy:2 idle:2 15-0:2"), "idle:2>2");
}

#[test]
fn the_oldest_exclusive_consumer_gets_everything() {
    let mut shop = Shop::new();
    assert_eq!(shop.run([joins(1, 0, GROUPS), sent("g:1")]), "g:1>1");
    shop.run([joins(3, 2, EXCLUSIVE), joins(2, 0, ConsumerRules { is_exclusive: true, ..selecting("a") })]);
    assert_eq!(shop.publish("g:2 a1 a2"), "g:2>3 a1>3");
    assert_eq!(shop.run([leaves(3)]), "a1>2 a2>2");
    assert_eq!(shop.run([joins(4, 1, EXCLUSIVE), leaves(2)]), "g:2>4");
    assert_eq!(shop.run([leaves(4)]), "g:2>1 a1>1 a2>1");
}

#[test]
fn a_pause_holds_selected_messages_back_and_no_rule_holds_a_mover_back() {
    let (mut shop, paused) = (Shop::new(), |is_paused| QueueCommand::SetPaused { queue: QUEUE, is_paused });
    shop.apply([joins(1, 0, ConsumerRules { is_exclusive: true, ..selecting("a") }), sent("x"), sent("a1")]);
    let overtaken = shop.plan().expect("a match");
    assert_eq!(shop.run([paused(true), overtaken]), "");
    assert_eq!(shop.run([paused(false)]), "a1>1");
    let mover = QueueCommand::SubscribeToMove {
        queue: QUEUE,
        consumer: worker(2),
        tag: Bytes::new(),
        prefetch: 0,
        credit_to: 9,
    };
    assert_eq!(shop.run([mover]), "x>2");
}

#[test]
fn a_group_id_changes_no_snapshot_of_a_released_version() {
    let mut group = Group::new(QueueMachine::new().of_version(MachineVersion(12)));
    let before = group.machine.snapshot()[0];
    group.lead(create());
    group.lead(sent("g:1"));
    assert_eq!(group.machine.snapshot()[0], before);
}

proptest! {
    /// Commands come between plans and their entries. In the end, a search from the head must find nothing more.
    #[test]
    fn no_match_is_stranded(steps in 0..30usize, moves in prop::collection::vec((0..14u8, 0..4u32, 0..6usize), 0..70)) {
        let (mut shop, mut pending) = (Shop { steps, ..Shop::new() }, Vec::new());
        // A consumer's id is never used again.
        let mut workers = [0, 1, 2, 3];
        for (turn, (kind, place, choice)) in (4..).zip(moves) {
            let number = workers[place as usize];
            let rules = [selecting("a"), selecting("b"), selecting(""), GROUPS, GROUPS, EXCLUSIVE][choice].clone();
            match kind {
                0..3 => shop.apply([sent(&format!("{}{turn}", ["a", "b^", "a:", "b:", "a:$", "a^"][choice]))]),
                3..5 => {
                    workers[place as usize] = turn;
                    shop.apply([leaves(number), joins(turn, place, rules)]);
                }
                5 => shop.apply([leaves(number)]),
                6 => shop.apply([credit(number, choice as u64 % 2 * u64::MAX)]),
                7 => shop.apply([settle(worker(number), 0, u64::MAX, [Outcome::Ack, Outcome::Requeue][choice % 2])]),
                8..11 => pending.extend(shop.plan()),
                _ => shop.apply(std::mem::take(&mut pending)),
            }
        }
        shop.run(pending);
        shop.planner = Planner::default();
        prop_assert_eq!(shop.run([]), "");
    }
}
