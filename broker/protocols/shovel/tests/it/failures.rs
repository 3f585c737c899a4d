//! What a runner does when a broker refuses, stalls or goes away.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, Method};
use holdfast_shovel::link_behavior::StopReason;
use holdfast_shovel::status::{Side, State};
use holdfast_shovel::{Action, Event};
use proptest::prelude::*;
use serde_json::json;

use crate::fake_brokers::{Broker, FRAME_MAX, MAX_MESSAGE_BYTES, World, numbers, short};

fn dial_times(broker: &Broker) -> Vec<u64> {
    broker.dials.iter().map(|(ms, _)| *ms).collect()
}

fn to_exchange() -> World {
    World::new(json!({ "dest-queue": null, "dest-exchange": "e" }))
}

#[test]
fn a_confirm_acknowledges_only_its_own_message() {
    let mut world = World::new(json!({}));
    world.source.fill("a", 0..4);
    world.destination.holds_confirms = true;
    world.pass(0);
    world.destination.confirm(2);
    world.destination.confirm(0);
    world.pass(0);
    world.cut(Side::Source);
    assert_eq!(world.source.bodies("a"), ["1", "3"]);
}

#[test]
fn one_confirm_may_answer_many() {
    let mut world = World::new(json!({}));
    world.source.fill("a", 0..5);
    world.destination.holds_confirms = true;
    world.pass(0);
    world.destination.say(1, Method::BasicNack { delivery_tag: 2, multiple: true, requeue: false });
    world.destination.say(1, Method::BasicAck { delivery_tag: 4, multiple: true });
    world.pass(0);
    world.cut(Side::Source);
    assert_eq!(world.source.bodies("a"), ["0", "1", "4"]);
}

#[test]
fn refused_messages_are_tried_again_in_order_and_without_a_requeue() {
    let mut world = World::new(json!({}));
    world.source.fill("a", 0..50);
    world.destination.max_length = Some(10);
    world.pass(60_000);
    world.shows(State::Blocked, &["has refused a message for queue 'b'", "full", "pending: 40"]);
    let attempts = world.destination.count("basic.publish") - 50;
    assert!((15..30).contains(&attempts), "only the first is tried, with back-off: {attempts}");
    world.source.fill("a", 50..60);
    world.pass(0);
    world.destination.max_length = None;
    world.pass(3200);
    world.shows(State::Running, &["pending: 0"]);
    assert_eq!(
        (world.destination.bodies("b"), world.source.dials.len(), world.source.unacked()),
        (numbers(0..60), 1, 0)
    );
    assert_eq!(world.log.last().unwrap(), "runs");
    assert!(world.log.len() <= 3, "{:?}", world.log);
}

#[test]
fn an_unroutable_message_holds_up_only_its_own_routing_key() {
    let mut world = to_exchange();
    world.destination.bind("e", "good", "b");
    for round in 0..3 {
        for key in ["bad", "good"] {
            world.source.put("a", key, format!("{key} {round}").into());
        }
        world.pass(1000);
    }
    world.shows(State::Blocked, &["cannot route a message for exchange 'e' with routing key 'bad'", "bind a queue"]);
    assert_eq!((world.destination.bodies("b").len(), world.source.unacked()), (3, 3));
    world.destination.bind("e", "bad", "c");
    world.pass(3200);
    assert_eq!(world.destination.bodies("c"), ["bad 0", "bad 1", "bad 2"]);
    world.shows(State::Running, &["forwarded: 6"]);
}

#[test]
fn after_a_consumer_timeout_a_blocked_link_takes_nothing_until_a_message_passes() {
    let mut world = to_exchange();
    world.destination.bind("e", "other", "b");
    world.source.fill("a", 0..3);
    world.pass(1000);
    let timeout = Method::ChannelClose { reply_code: 406, reply_text: short("timed out"), class_id: 0, method_id: 0 };
    world.source.say(1, timeout);
    world.pass(60_000);
    world.shows(State::Blocked, &["cannot route"]);
    assert_eq!((world.source.unacked(), world.source.bodies("a").len()), (0, 3));
    world.destination.bind("e", "a", "b");
    world.pass(3200);
    assert_eq!(world.destination.bodies("b"), ["0", "0", "1", "2"]);
    world.shows(State::Running, &[]);
}

#[test]
fn a_return_is_not_taken_for_that_of_an_equal_message() {
    let mut world = to_exchange();
    world.destination.bind("e", "other", "b");
    world.destination.bind("e", "a", "b");
    (world.destination.holds_confirms, world.destination.max_length) = (true, Some(0));
    world.source.fill("a", ["same"]);
    world.pass(0);
    // The first is refused, and the second is returned.
    world.destination.bindings.pop();
    world.source.fill("a", ["same"]);
    world.pass(0);
    world.destination.holds_confirms = false;
    world.pass(0);
    assert_eq!(world.source.unacked(), 2);
}

#[test]
fn a_message_that_closes_the_channel_does_not_repeat_others_for_ever() {
    let mut world = World::new(json!({}));
    world.source.fill("a", 0..20);
    world.destination.poison = Some("9");
    world.pass(20_000);
    let arrived = world.destination.bodies("b");
    world.pass(60_000);
    world.shows(State::Blocked, &["has refused a message: 406", "pending: 11"]);
    assert_eq!((world.destination.bodies("b"), world.destination.dials.len()), (arrived, 1));
    world.destination.poison = None;
    world.pass(3200);
    assert!(world.destination.bodies("b").ends_with(&numbers(9..20)));
    world.shows(State::Running, &["pending: 0"]);
}

#[test]
fn messages_that_cannot_be_carried_stay_at_the_source() {
    let mut world = World::new(json!({}));
    world.source.put("a", "a", vec![0; MAX_MESSAGE_BYTES as usize + 1].into());
    world.source.fill("a", 0..2);
    world.pass(60_000);
    world.shows(State::Blocked, &["2097153 bytes", "stays unacknowledged"]);
    assert_eq!(
        (world.destination.bodies("b"), world.source.unacked(), world.source.dials.len()),
        (numbers(0..2), 1, 1)
    );

    let mut world = World::new(json!({}));
    let headers = FieldTable::from_entries([("long", FieldValue::text(&"x".repeat(FRAME_MAX as usize)))]).ok();
    world.source.fill("a", 0..1);
    world.source.queues.get_mut("a").unwrap()[0].content.properties =
        BasicProperties { headers, ..Default::default() }.encode();
    world.pass(10_000);
    world.shows(State::Blocked, &["`frame_max`", "pending: 1"]);
}

#[test]
fn an_alarm_or_missing_confirms_block_the_link() {
    let mut world = World::new(json!({}));
    world.pass(0);
    world.destination.say(0, Method::ConnectionBlocked { reason: short("low on disk") });
    world.source.fill("a", 0..3);
    world.pass(60_000);
    world.shows(State::Blocked, &["blocks publishers: low on disk"]);
    assert_eq!(world.destination.count("basic.publish"), 0);
    world.destination.say(0, Method::ConnectionUnblocked {});
    world.destination.holds_confirms = true;
    world.pass(14_000);
    world.shows(State::Running, &["pending: 3"]);
    world.pass(1000);
    world.shows(State::Blocked, &["has accepted no message for 15 s"]);
    world.destination.holds_confirms = false;
    world.pass(0);
    world.shows(State::Running, &["pending: 0"]);
}

#[test]
fn a_lost_destination_gets_the_held_messages_and_the_source_notices_nothing() {
    let mut world = World::new(json!({}));
    world.pass(3000);
    world.destination.is_deaf = true;
    world.source.fill("a", 0..5);
    world.pass(0);
    world.cut(Side::Destination);
    world.shows(State::Down, &["the destination amqp://to:5673: no way"]);
    world.destination.is_deaf = false;
    world.source.fill("a", 5..8);
    world.pass(100);
    assert_eq!(
        (world.destination.bodies("b"), world.source.dials.len(), world.source.unacked()),
        (numbers(0..8), 1, 0)
    );
}

#[test]
fn a_late_confirm_acknowledges_nothing_on_a_new_connection() {
    let mut world = World::new(json!({}));
    world.source.fill("a", 0..2);
    world.destination.holds_confirms = true;
    world.pass(3000);
    world.cut(Side::Source);
    world.pass(100);
    (0..2).for_each(|_| world.destination.confirm(0));
    world.pass(0);
    assert_eq!((world.source.dials.len(), world.source.unacked()), (2, 2));
}

#[test]
fn a_deleted_source_queue_is_declared_again() {
    let mut world = World::new(json!({}));
    world.pass(3000);
    world.source.queues.clear();
    world.source.say(1, Method::BasicCancel { consumer_tag: short("tag"), no_wait: true });
    world.pass(100);
    world.shows(State::Running, &["has cancelled the consumer"]);
    assert!(world.source.queues.contains_key("a"));
}

#[test]
fn attempts_are_soon_after_a_success_and_then_as_reconnect_delay_says() {
    let mut world = World::new(json!({}));
    world.pass(10_000);
    world.source.is_unreachable = true;
    world.cut(Side::Source);
    world.pass(20_000);
    assert_eq!(dial_times(&world.source), [0, 10_100, 10_300, 10_700, 11_500, 13_100, 16_300, 21_300, 26_300]);
    assert_eq!(world.log.len(), 1);

    for (refused, advice) in [
        (("connection.start-ok", 403), "password"),
        (("connection.open", 530), "virtual host"),
        (("basic.consume", 403), "read the queue"),
    ] {
        let mut world = World::new(json!({ "reconnect-delay": 7 }));
        world.source.refuses = Some(refused);
        world.pass(15_000);
        world.shows(State::Down, &["the source amqp://from/v", advice]);
        assert_eq!(dial_times(&world.source), [0, 7000, 14_000]);
    }
}

#[test]
fn uris_are_tried_in_turn_and_without_a_delay_only_once() {
    let mut world =
        World::new(json!({ "dest-uri": ["amqp://one", "amqp://two", "amqp://three"], "reconnect-delay": 0 }));
    world.destination.is_unreachable = true;
    world.pass(60_000);
    let hosts: Vec<_> = world.destination.dials.iter().filter_map(|(_, uri)| uri.host.as_deref()).collect();
    assert_eq!(hosts, ["one", "two", "three"]);
    world.shows(State::Ended, &["`reconnect-delay` 0"]);
    world.tell(Event::Stop(StopReason::Deleted));
    world.pass(0);
    assert_eq!(world.ends, [Action::Stopped]);
}

#[test]
fn a_peer_that_does_not_answer_is_given_up() {
    let mut world = World::new(json!({ "dest-uri": "amqp://to?connection_timeout=3000" }));
    world.destination.is_mute = true;
    world.pass(3000);
    world.shows(State::Down, &["has not accepted the connection in 3 s"]);

    let mut world = World::new(json!({}));
    world.source.ignores = "basic.consume";
    // The answers about its backlog do not count.
    world.source.fill("a", 0..1);
    world.pass(30_000);
    world.shows(State::Down, &["has not answered a call in 30 s"]);

    let mut world = World::new(json!({}));
    world.pass(60_000);
    world.source.is_mute = true;
    world.pass(10_000);
    world.shows(State::Down, &["has sent nothing for 10 s"]);
}

#[test]
fn a_full_link_pauses_briefly_and_gives_back_once_what_it_has_no_room_for() {
    let mut world = World::new(json!({ "src-prefetch-count": 0 }));
    world.pass(0);
    world.destination.say(0, Method::ConnectionBlocked { reason: short("alarm") });
    let body = Bytes::from(vec![0; 1 << 20]);
    (0..50).for_each(|_| world.source.put("a", "a", body.clone()));
    world.pass(9000);
    assert!(world.source.is_paused());
    world.pass(120_000);
    assert!(!world.source.is_paused() && world.runner.held_bytes() < 35 << 20);
    assert!(world.source.unacked() > world.runner.status().pending as usize, "nothing goes back during the block");
    world.destination.say(0, Method::ConnectionUnblocked {});
    world.pass(0);
    assert_eq!((world.destination.queues["b"].len(), world.source.dials.len()), (50, 1));
    let heard = &world.source.heard;
    assert_eq!(heard.iter().filter(|method| matches!(method, Method::BasicNack { .. })).count(), 1);
    assert!(heard.iter().any(|method| matches!(method, Method::BasicQos { prefetch_count: 1..=17, .. })));
    world.tell(Event::OverBudget(true));
    world.pass(9000);
    assert!(world.source.is_paused());
    world.pass(60_000);
    world.tell(Event::OverBudget(false));
    world.pass(0);
    world.source.fill("a", 0..1);
    world.pass(0);
    assert_eq!((world.destination.queues["b"].len(), world.source.dials.len()), (51, 1));
}

#[test]
fn without_acknowledgements_nothing_is_taken_while_the_destination_is_away() {
    let mut world = World::new(json!({ "ack-mode": "no-ack" }));
    world.pass(0);
    world.destination.is_unreachable = true;
    world.cut(Side::Destination);
    world.pass(0);
    world.source.fill("a", 0..3);
    world.pass(10_000);
    assert_eq!(world.source.bodies("a").len(), 3);
    world.destination.is_unreachable = false;
    world.pass(5000);
    assert_eq!(world.destination.bodies("b"), numbers(0..3));
}

#[test]
fn a_link_that_is_stopped_at_any_moment_repeats_nothing_and_gives_nothing_back() {
    for steps in 0..30 {
        let mut world = World::new(json!({ "src-prefetch-count": 5 }));
        world.source.fill("a", 0..100);
        (0..steps).for_each(|_| _ = world.step());
        world.tell(Event::Stop(StopReason::Moved));
        world.pass(0);
        assert_eq!(world.ends, [Action::Stopped], "{steps}");
        assert_eq!([world.destination.bodies("b"), world.source.bodies("a")].concat(), numbers(0..100), "{steps}");
        assert!(world.source.queues["a"].iter().all(|message| message.deliveries == 0), "{steps}");
        assert!(!world.source.is_connected() && !world.destination.is_connected());
    }
}

#[test]
fn a_stop_takes_a_few_seconds_at_most() {
    let mut world = World::new(json!({}));
    world.source.fill("a", 0..3);
    world.destination.holds_confirms = true;
    world.pass(0);
    (world.source.is_mute, world.destination.is_mute) = (true, true);
    world.tell(Event::Stop(StopReason::Moved));
    world.pass(4000);
    assert_eq!((&world.ends[..], world.source.bodies("a")), (&[Action::Stopped][..], numbers(0..3)));
}

/// In one of these steps the runner has read `connection.close-ok`, and has not been polled yet.
#[test]
fn a_shovel_finishes_if_a_connection_breaks_at_any_step() {
    for side in [Side::Source, Side::Destination] {
        for steps in 0..40 {
            let mut world = World::new(json!({ "src-delete-after": "queue-length" }));
            world.source.fill("a", 0..3);
            (0..steps).for_each(|_| _ = world.step());
            world.cut(side);
            world.pass(30_000);
            let arrived = BTreeSet::from_iter(world.destination.bodies("b"));
            assert_eq!(arrived, BTreeSet::from_iter(numbers(0..3)), "{side:?} after {steps} steps");
            assert_eq!(world.ends, [Action::Finished], "{side:?} after {steps} steps");
        }
    }
}

#[test]
fn a_broker_that_closes_and_hangs_up_gets_no_reply() {
    for side in [Side::Source, Side::Destination] {
        let mut world = World::new(json!({}));
        world.pass(0);
        let close = Method::ConnectionClose { reply_code: 320, reply_text: short("bye"), class_id: 0, method_id: 0 };
        world.broker(side).say(0, close);
        world.step();
        world.cut(side);
        world.pass(0);
        world.shows(State::Down, &["bye"]);
        world.source.fill("a", 0..3);
        world.pass(30_000);
        assert_eq!(world.destination.bodies("b"), numbers(0..3), "{side:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn no_message_is_lost_and_the_link_recovers(
        faults in prop::collection::vec((0..13u8, 0..40usize), 0..60),
        prefetch in 0..8u16,
        by_length: bool,
    ) {
        let after = if by_length { "queue-length" } else { "never" };
        let mut world = World::new(json!({
            "dest-queue": null, "dest-exchange": "e", "src-prefetch-count": prefetch, "src-delete-after": after,
        }));
        world.destination.bind("e", "0", "b");
        (0..40).for_each(|number| world.source.put("a", &(number % 3).to_string(), number.to_string().into()));
        for (fault, number) in faults {
            match fault {
                0 => world.cut(Side::Source),
                1 => world.cut(Side::Destination),
                2 => world.destination.holds_confirms ^= true,
                3 | 4 => world.destination.confirm(number),
                5 => world.destination.max_length = Some(number),
                6 => world.destination.bind("e", &(number % 3).to_string(), "b"),
                7 => world.destination.bindings.truncate(1),
                8 => world.destination.poison = ["7", "12", "13", "none"].get(number % 4).copied(),
                9 | 10 => world.pass(number as u64 * 50),
                _ => (0..number).for_each(|_| _ = world.step()),
            }
        }
        (world.destination.holds_confirms, world.destination.max_length, world.destination.poison) = (false, None, None);
        ["1", "2"].iter().for_each(|key| world.destination.bind("e", key, "b"));
        world.pass(30_000);
        prop_assert_eq!(BTreeSet::from_iter(world.destination.bodies("b")), BTreeSet::from_iter(numbers(0..40)));
        prop_assert_eq!((world.source.bodies("a").len(), world.source.unacked(), world.runner.held_bytes()), (0, 0, 0));
        world.shows(if by_length { State::Ended } else { State::Running }, &[]);
    }

    #[test]
    fn damaged_bytes_cause_no_panic(steps in 0..25usize, is_source: bool, at: usize, byte: u8, channel in 0..4u16, pick: usize) {
        let mut world = World::new(json!({ "src-prefetch-count": 2 }));
        world.source.fill("a", 0..20);
        (0..steps).for_each(|_| _ = world.step());
        let methods = [
            Method::BasicAck { delivery_tag: 0, multiple: true },
            Method::BasicConsumeOk { consumer_tag: short("") },
            Method::ChannelOpenOk {},
            Method::ChannelFlow { active: false },
            Method::ConnectionCloseOk {},
            Method::QueueDeclareOk { queue: short(""), message_count: 1, consumer_count: 1 },
            Method::ChannelClose { reply_code: 404, reply_text: short(""), class_id: 0, method_id: 0 },
        ];
        let mut bytes = methods[pick % methods.len()].to_frame(channel).to_vec();
        if let Some(place) = bytes.get_mut(at % 40) {
            *place = byte;
        }
        world.tell(Event::Bytes { side: if is_source { Side::Source } else { Side::Destination }, bytes: bytes.into() });
        for _ in 0..100 {
            while world.runner.poll(world.now_us).is_some() {}
            let next_us = world.runner.next_deadline().unwrap_or(u64::MAX / 2);
            prop_assert!(next_us > world.now_us);
            world.now_us = next_us;
        }
    }
}

#[test]
fn a_blocked_link_warns_of_the_delivery_limit_of_rabbitmq() {
    let mut world = World::new(json!({}));
    world.source.fill("a", 0..3);
    world.destination.max_length = Some(1);
    world.pass(50);
    world.shows(State::Blocked, &["is full", "`delivery-limit`"]);
}

#[test]
fn a_blocked_shovel_from_an_exchange_warns_that_a_change_loses_messages() {
    let mut world = World::new(json!({
        "src-queue": null, "src-exchange": "e", "src-exchange-key": "#", "dest-queue": null, "dest-exchange": "e",
    }));
    world.destination.bind("e", "other", "b");
    world.pass(0);
    world.source.fill("own", 0..3);
    world.pass(1000);
    world.shows(State::Blocked, &["`on-unroutable`", "loses its waiting messages"]);
}
