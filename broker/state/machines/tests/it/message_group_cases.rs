//! Message groups, pauses, movers, and the lists of a queue's deliveries. A twin that is restored from its snapshot after
//! each entry must do the same as the machine itself.

use crate::support::*;
use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, FieldArray, FieldTable, FieldValue, ORIGIN_HEADER, ShortStr};
use holdfast_machines::codec::{Batch, EntryBuilder, Message, message_at};
use holdfast_machines::ids::{ConsumerId, MessageRef};
use holdfast_machines::queue::Outcome::{Ack, Reject, Requeue, Return};
use holdfast_machines::queue::{
    Bookmark, Delivery, GroupBy, Grouping, Outcome, QueueCommand, QueueLimits, QueueMachine, QueueReply, QueueSettings,
    Retry, RetryType, UnackedPlace, with_original_key,
};
use holdfast_machines::time::Stamp;
use holdfast_machines::{Machine, MachineVersion};
use proptest::prelude::*;
use std::collections::BTreeMap;

const RETRY: Option<Retry> = Some(Retry { min_ms: 100, max_ms: 100, multiplier: None, delays: RetryType::All });

struct Shop {
    group: Group<QueueMachine>,
    twin: Group<QueueMachine>,
    now_ms: u64,
    stamp: fn(u64) -> Stamp,
    payloads: Vec<Bytes>,
    /// The last delivery of each message, by its body.
    out: BTreeMap<String, Delivery>,
}

impl Shop {
    fn plain(version: MachineVersion) -> Shop {
        let [mut group, mut twin] = [(); 2].map(|()| Group::new(QueueMachine::new().of_version(version)));
        assert_eq!(group.lead(create()), twin.lead(create()));
        Shop { group, twin, now_ms: 1_000, stamp: Stamp::Agreed, payloads: vec![Bytes::new()], out: BTreeMap::new() }
    }

    fn grouped(by: GroupBy, max_unacked: u16, limits: QueueLimits) -> Shop {
        let mut shop = Shop::plain(MachineVersion::NEWEST);
        let settings = QueueSettings { dead_letters: true, delivery_limit: Some(2), auto_delete: false };
        let grouped = QueueCommand::GroupMessages { queue: QUEUE, grouping: Grouping { by, max_unacked } };
        shop.run([QueueCommand::Configure { queue: QUEUE, settings, limits }, grouped]);
        assert!(shop.group.machine.grouping(QUEUE).is_some());
        shop
    }

    fn new(max_unacked: u16, limits: QueueLimits) -> Shop {
        Shop::grouped(GroupBy::RoutingKey, max_unacked, limits)
    }

    fn body(&self, at: MessageRef) -> String {
        let message = message_at(&self.payloads[at.index as usize - 1], at.sub).expect("a message");
        String::from_utf8_lossy(&message.body).into_owned()
    }

    /// Applies one entry, and returns its deliveries as `BODY>CONSUMER`.
    fn run(&mut self, commands: impl IntoIterator<Item = QueueCommand>) -> String {
        let mut entry = EntryBuilder::new();
        entry.push(&self.group.batch(HOME, Vec::from_iter(commands)));
        let payload = entry.finish((self.stamp)(self.now_ms).to_bits());
        let effects = self.group.apply_payload(&payload);
        assert_eq!(self.twin.apply_payload(&payload), effects);
        self.twin.reload();
        assert_eq!(self.twin.machine.digest(), self.group.machine.digest());
        self.payloads.push(payload);
        let got = |reply| if let QueueReply::Got { delivery, .. } = reply { Some(delivery) } else { None };
        let all = replies(&effects).into_iter().filter_map(got).chain(deliveries(&effects));
        let all: Vec<_> = all.map(|delivery| (self.body(delivery.message), delivery)).collect();
        self.out.extend(all.clone());
        Vec::from_iter(all.iter().map(|(body, delivery)| format!("{body}>{}", delivery.consumer.number))).join(" ")
    }

    fn publish(&mut self, bodies: &str) -> String {
        self.run(bodies.split(' ').map(|body| QueueCommand::Publish { queue: QUEUE, message: message(body) }))
    }

    fn settle(&mut self, bodies: &str, outcome: Outcome) -> String {
        let all: Vec<Delivery> = bodies.split(' ').map(|body| self.out.remove(body).expect("it is out")).collect();
        self.run(all.into_iter().map(|it| settle(it.consumer, it.number, it.number, outcome)))
    }

    fn after(&mut self, ms: u64) -> String {
        self.now_ms += ms;
        self.run([QueueCommand::Expire])
    }

    fn ready(&self, skip: usize) -> String {
        Vec::from_iter(self.group.machine.ready_skipping(QUEUE, skip).map(|ready| self.body(ready.at))).join(" ")
    }
}

/// The body `a1` is in the group `a`, and `1` in none. With `!` it expires after 50 ms, and with `^` it has a priority.
fn message(body: &str) -> Message {
    let properties = BasicProperties {
        expiration: body.contains('!').then(|| ShortStr::from_static("50")),
        priority: body.contains('^').then_some(1),
        ..BasicProperties::default()
    };
    Message {
        exchange: "x".into(),
        routing_key: body.bytes().take_while(u8::is_ascii_alphabetic).collect(),
        properties: properties.encode().into_bytes(),
        body: body.to_owned().into(),
    }
}

fn worker(number: u32) -> ConsumerId {
    ConsumerId { channel: channel(HOME, number.into(), 1), number }
}

fn leave(number: u32) -> QueueCommand {
    QueueCommand::ChannelClosed { channel: worker(number).channel }
}

fn get(number: u32) -> QueueCommand {
    QueueCommand::Get { queue: QUEUE, consumer: worker(number) }
}

fn mover(number: u32, prefetch: u32) -> QueueCommand {
    QueueCommand::SubscribeToMove {
        queue: QUEUE,
        consumer: worker(number),
        tag: Bytes::new(),
        prefetch,
        credit_to: prefetch.into(),
    }
}

fn pause(is_paused: bool) -> QueueCommand {
    QueueCommand::SetPaused { queue: QUEUE, is_paused }
}

#[test]
fn a_failing_message_holds_back_only_its_own_group_until_it_is_dead_lettered() {
    let mut shop = Shop::new(1, QueueLimits { retry: RETRY, ..QueueLimits::default() });
    shop.run([subscribe(worker(1), 0), subscribe(worker(2), 0)]);
    assert_eq!(shop.publish("a1 a2 a3 b1 b2"), "a1>1 b1>2");
    assert_eq!(shop.settle("a1", Requeue), "");
    let report = shop.group.machine.message_groups(QUEUE, 1, 1_040);
    let held = &report.held_back[0];
    assert_eq!((report.groups, report.groups_held_back, &report.largest), (2, 2, &report.held_back));
    assert_eq!((&*held.name, held.ready, held.delivery_count, held.retry_in_ms), ("a", 3, 1, Some(60)));
    assert_eq!(shop.settle("b1", Ack), "b2>1");
    assert_eq!([shop.after(99), shop.after(1)], ["", "a1>2"]);
    assert_eq!([shop.run([leave(2)]), shop.after(100)], ["", "a1>1"]);
    assert_eq!([shop.settle("a1", Requeue), shop.settle("a2", Reject)], ["a2>1", "a3>1"]);
    shop.settle("a3 b2", Ack);
    assert_eq!((shop.group.machine.dead_letter_count(), shop.group.machine.message_group_bytes(QUEUE)), (2, 0));
}

#[test]
fn expiry_the_length_limit_and_a_purge_reach_into_groups_that_are_held_back() {
    let mut shop = Shop::new(1, QueueLimits { retry: RETRY, max_length: Some(4), ..QueueLimits::default() });
    shop.run([subscribe(worker(1), 0)]);
    assert_eq!([shop.publish("a1! a2 a3! a4"), shop.settle("a1!", Requeue), shop.after(50)], ["a1!>1", "", "a2>1"]);
    shop.publish("a5 a6 a7 a8");
    assert_eq!(shop.ready(0), "a5 a6 a7 a8");
    shop.run([QueueCommand::Purge { queue: QUEUE }]);
    assert_eq!([shop.publish("a9"), shop.settle("a2", Ack)], ["", "a9>1"]);
}

#[test]
fn groups_take_turns_with_each_other_and_with_messages_that_have_none() {
    let mut shop = Shop::new(1, QueueLimits { max_priority: 31, ..QueueLimits::default() });
    shop.publish("a1 a2^ a3 1 2 3^ b1 b2");
    assert_eq!([shop.ready(0), shop.ready(3)], ["3^ a1 a2^ a3 1 2 b1 b2", "a3 1 2 b1 b2"]);
    let mut order = vec![shop.run([subscribe(worker(1), 1)])];
    while let Some(body) = shop.out.keys().next().cloned() {
        order.push(shop.settle(&body, Ack));
    }
    assert_eq!(order.concat().replace(">1", " "), "a1 3^ b1 1 a2^ 2 b2 a3 ");
}

#[test]
fn further_messages_of_a_group_go_only_to_the_consumer_that_has_some() {
    let mut shop = Shop::new(3, QueueLimits::default());
    shop.publish("a1 a2 a3 a4 a5 b1");
    assert_eq!(shop.run([subscribe(worker(1), 2)]), "a1>1 b1>1");
    assert_eq!(shop.run([subscribe(worker(2), 0), get(3)]), "");
    assert_eq!(shop.settle("b1", Ack), "a2>1");
    assert_eq!(shop.run([QueueCommand::Cancel { queue: QUEUE, consumer: worker(1) }]), "");
    assert_eq!([shop.settle("a1", Ack), shop.settle("a2", Requeue)], ["", "a2>2 a3>2 a4>2"]);
}

#[test]
fn a_paused_queue_delivers_only_to_movers() {
    for mut shop in [Shop::plain(MachineVersion::NEWEST), Shop::new(1, QueueLimits::default())] {
        shop.run([subscribe(worker(1), 0)]);
        assert_eq!([shop.publish("a1"), shop.run([pause(true)])], ["a1>1", ""]);
        assert!(!shop.group.machine.wants_messages(QUEUE));
        assert_eq!([shop.publish("b1 c1"), shop.settle("a1", Requeue), shop.run([get(2)]), shop.after(9)], [""; 4]);
        assert_eq!(shop.run([pause(true), mover(3, 2)]), "a1>3 b1>3");
        assert_eq!(shop.group.machine.paused_since_ms(QUEUE), Some(1_000));
        assert_eq!([shop.settle("b1", Ack), shop.run([leave(3)]), shop.run([pause(false)])], ["", "", "a1>1 c1>1"]);
    }
}

#[test]
fn a_mover_takes_a_held_group_in_order_and_changes_nothing_that_it_returns() {
    let mut shop = Shop::new(1, QueueLimits { retry: RETRY, ..QueueLimits::default() });
    shop.run([subscribe(worker(1), 0)]);
    shop.publish("a1 a2 b1 b2");
    shop.settle("a1 b1", Requeue);
    assert_eq!(
        shop.run([QueueCommand::GetToMove { queue: QUEUE, consumer: worker(2) }, mover(3, 2)]),
        "a1>2 a2>3 b1>3"
    );
    assert_eq!([shop.settle("b1", Ack), shop.settle("a2 a1", Requeue), shop.after(100)], ["b2>1", "", "a1>1"]);
    assert_eq!(shop.out["a1"].delivery_count, 1);
}

#[test]
fn a_paused_queue_does_not_expire() {
    let mut shop = Shop::new(1, QueueLimits { expires_ms: Some(100), ..QueueLimits::default() });
    shop.publish("a1");
    shop.run([QueueCommand::SetPaused { queue: QUEUE, is_paused: true }]);
    shop.after(500);
    shop.run([QueueCommand::SetPaused { queue: QUEUE, is_paused: false }]);
    assert_eq!([shop.after(99), shop.ready(0), shop.after(1), shop.ready(0)], ["", "a1", "", ""]);
}

#[test]
fn restored_groups_keep_their_order_and_start_their_timers_later() {
    let mut shop = Shop::new(1, QueueLimits::default());
    shop.run([QueueCommand::PauseTimers { queue: QUEUE }]);
    let restore =
        |(position, body)| QueueCommand::Restore { queue: QUEUE, position, returns: 0, message: message(body) };
    shop.run(
        (0..)
            .zip(["a1", "a2!", "1!", "a3"])
            .map(restore)
            .chain([QueueCommand::EndRestore { queue: QUEUE, messages: 4 }]),
    );
    shop.after(500);
    assert_eq!([shop.run([get(1)]), shop.ready(0), shop.after(51), shop.ready(0)], ["a1>1", "a2! 1! a3", "", "a3"]);
}

#[test]
fn the_name_of_a_group() {
    let (text, table) =
        (FieldValue::text, |entries: &[(&str, FieldValue)]| FieldTable::from_entries(entries.to_vec()).ok());
    let sent = |exchange: &'static str, headers: &[(&str, FieldValue)]| {
        let properties = BasicProperties {
            headers: table(headers),
            app_id: Some(ShortStr::from_static("app")),
            ..Default::default()
        };
        Message {
            exchange: exchange.into(),
            routing_key: "key".into(),
            properties: properties.encode().into_bytes(),
            body: Bytes::new(),
        }
    };
    let name = |by, message| {
        let mut shop = Shop::grouped(by, 1, QueueLimits::default());
        shop.run([QueueCommand::Publish { queue: QUEUE, message }]);
        shop.group.machine.message_groups(QUEUE, 1, 0).largest.pop().map(|group| group.name)
    };
    let (header, list) =
        (|| GroupBy::Header { name: "id".into() }, |one| FieldValue::Array(FieldArray::from_values([one])));
    let death = table(&[("queue", text("q")), ("exchange", text("x")), ("routing-keys", list(text("first")))]);
    let dead = [("x-death", list(FieldValue::Table(death.expect("a table")))), ("x-first-death-queue", text("q"))];
    let shovelled = Message { exchange: "".into(), routing_key: "q".into(), ..with_original_key(sent("x", &[])) };
    let cases = [
        (header(), sent("x", &[("JMSXGroupID", text("j")), ("id", text("7"))]), Some("7")),
        (header(), sent("x", &[("id", FieldValue::U8(7))]), Some("7")),
        (header(), sent("x", &[("id", FieldValue::F64(7.0))]), Some("7")),
        (header(), sent("x", &[("id", text(""))]), None),
        (header(), sent("x", &[("id", FieldValue::Void), ("JMSXGroupID", text("j"))]), Some("j")),
        (header(), Message::default(), None),
        (GroupBy::GroupId, sent("x", &[]), None),
        (GroupBy::GroupId, sent("x", &[(ORIGIN_HEADER, text("sections"))]), Some("app")),
        (GroupBy::RoutingKey, sent("x", &dead), Some("key")),
        (GroupBy::RoutingKey, sent("", &dead), Some("first")),
        (GroupBy::RoutingKey, sent("", &[("JMSXGroupID", text("j"))]), Some("j")),
        (GroupBy::RoutingKey, sent("", &[]), Some("key")),
        (GroupBy::RoutingKey, shovelled, Some("key")),
    ];
    for (number, (by, message, expected)) in cases.into_iter().enumerate() {
        assert_eq!(name(by, message).as_deref(), expected, "case {number}");
    }
    let [one, other] = ["1", "2"].map(|end| name(header(), sent("x", &[("id", text(&("n".repeat(9_000) + end)))])));
    assert!(one != other && one.is_some_and(|name| name.len() == 128));
}

#[test]
fn unacknowledged_messages_are_paged_by_the_time_of_their_delivery() {
    let mut shop = Shop::plain(MachineVersion(10));
    shop.run([subscribe(worker(2), 0), publish("old")]);
    shop.run([QueueCommand::RaiseVersion { version: MachineVersion::MESSAGE_OPERATIONS }, subscribe(worker(1), 0)]);
    for _ in 0..3 {
        shop.now_ms += 10;
        shop.run(vec![publish("m"); 500]);
    }
    let (mut after, mut seen) = (UnackedPlace::default(), Vec::new());
    loop {
        let page = shop.twin.machine.unacked(QUEUE, after, 200, 1_030);
        seen.extend(page.messages.iter().map(|it| (it.age_ms, it.place.consumer.number)));
        let Some(last) = page.messages.last().filter(|_| page.has_more) else { break };
        after = last.place;
        shop.run([settle(worker(1), 1, 199, Ack)]);
    }
    let timed = [20, 10, 0].into_iter().flat_map(|age_ms| [1, 2].map(|worker| [(Some(age_ms), worker); 250]).concat());
    assert_eq!(seen, Vec::from_iter([(None, 2)].into_iter().chain(timed)));
}

#[test]
fn a_browser_keeps_its_place_while_messages_leave() {
    let mut shop = Shop::new(1, QueueLimits { max_priority: 31, ..QueueLimits::default() });
    shop.publish("a1 1 2^ a2 3^ 4");
    let (mut after, mut seen) = (None, Vec::new());
    for number in 1..=6 {
        let next = shop.group.machine.ready_after(QUEUE, after).next().expect("a message");
        after = Some(Bookmark { priority: next.priority, at: next.at });
        seen.push(shop.body(next.at));
        shop.run((number % 2 == 0).then(|| mover(number, 1)).into_iter().chain([QueueCommand::Expire]));
    }
    assert_eq!(seen.join(" "), "2^ 3^ a1 1 a2 4");
    assert_eq!(shop.group.machine.ready_after(QUEUE, after).next(), None);
}

/// More groups than a round has, and a group whose positions are packed.
#[test]
fn many_groups_pass_a_long_one_and_leave_nothing_behind() {
    let Shop { mut group, .. } = Shop::new(1, QueueLimits::default());
    let keys = (0..600).map(|_| 0).chain(1..=17_000);
    let messages = keys.map(|key: u32| Message { routing_key: key.to_string().into(), ..message("") });
    group.send(HOME, messages.map(|message| QueueCommand::Publish { queue: QUEUE, message }).collect());
    group.reload();
    let mut last = deliveries(&group.send(HOME, vec![subscribe(worker(1), 0)]));
    assert_eq!(last.len(), 17_001);
    group.is_checked = false;
    for _ in 1..600 {
        let next = deliveries(&group.lead(settle(worker(1), 0, u64::MAX, Ack)));
        assert!(next.len() == 1 && next[0].message > last[0].message);
        last = next;
    }
    group.lead(leave(1));
    group.machine.check_invariants().expect("consistent");
    group.lead(QueueCommand::Purge { queue: QUEUE });
    assert_eq!(group.machine.message_group_bytes(QUEUE), 0);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    /// The machine's invariants, which are checked after each entry, include order and exclusiveness.
    #[test]
    fn no_mix_of_features_breaks_or_strands_a_group(
        max_unacked in 1..4u16,
        has_retry: bool,
        max_length in prop::option::of(3..9u64),
        steps in prop::collection::vec((0..24u8, 0..60usize), 1..80),
    ) {
        let limits = QueueLimits { retry: RETRY.filter(|_| has_retry), max_length, max_priority: 1, ..QueueLimits::default() };
        let mut shop = Shop::new(max_unacked, limits);
        for (number, (step, pick)) in (1..).zip(steps) {
            let some = shop.out.iter().cycle().nth(pick).map(|(body, delivery)| (body.clone(), delivery.consumer));
            shop.stamp = if pick % 7 == 0 { Stamp::NoClusterTime } else { Stamp::Agreed };
            match (step, some) {
                (0..6, Some((body, _))) => shop.settle(&body, [Ack, Requeue, Requeue, Reject, Return][pick % 5]),
                (6, Some((_, consumer))) => shop.run([leave(consumer.number)]),
                (7, Some((_, consumer))) => shop.run([QueueCommand::Cancel { queue: QUEUE, consumer }]),
                (8, Some((_, consumer))) => shop.run([QueueCommand::SessionClosed { session: consumer.channel.session }]),
                (9, _) => shop.run([subscribe(worker(number), pick as u32 % 3)]),
                (10, _) => shop.run([get(number)]),
                (11, _) => shop.run([mover(number, 2)]),
                (12, _) => shop.run([pause(pick < 20)]),
                (13, _) if pick < 20 => shop.run([QueueCommand::Purge { queue: QUEUE }]),
                (13..16, _) => shop.after(pick as u64),
                _ => shop.publish(&format!("{}{number}{}", ["a", "a", "b", "c", ""][pick % 5], ["", "", "!", "^"][pick % 4])),
            };
        }
        let Shop { mut group, now_ms, .. } = shop;
        group.machine.continue_without(&|at| at <= group.index / 2);
        group.machine.check_invariants().expect("consistent after a loss");
        group.machine.forget_gateways();
        for round in 1..=90 {
            let commands = vec![pause(false), subscribe(worker(0), 0), settle(worker(0), 0, u64::MAX, Ack)];
            let mut entry = EntryBuilder::new();
            entry.push(&Batch { origin: None, commands });
            group.apply_payload(&entry.finish(now_ms + round * 100));
        }
        prop_assert_eq!((group.machine.ready(QUEUE).count(), group.machine.message_group_bytes(QUEUE)), (0, 0));
    }
}
