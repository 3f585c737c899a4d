//! What the options of a shovel do.

use holdfast_amqp_codec::{BasicProperties, FieldArray, FieldTable, FieldValue, Method};
use holdfast_shovel::Action;
use holdfast_shovel::deduplication::RunMode;
use holdfast_shovel::status::{Side, State};
use serde_json::json;

use crate::fake_brokers::{WALL_MS, World, numbers, short};

fn texts(entries: &[(&str, &str)]) -> FieldTable {
    FieldTable::from_entries(entries.iter().map(|(name, text)| (name, FieldValue::text(text)))).unwrap()
}

#[test]
fn messages_move_in_order_with_few_acknowledgements() {
    let mut world = World::new(json!({ "src-prefetch-count": 100 }));
    world.source.fill("a", 0..1000);
    world.pass(0);
    assert_eq!(world.destination.bodies("b"), numbers(0..1000));
    assert_eq!((world.source.unacked(), world.source.count("basic.ack")), (0, 10));
    world.pass(2000);
    let status = world.runner.status();
    assert_eq!(
        (status.state, status.counts.forwarded, status.pending, status.backlog),
        (State::Running, 1000, 0, Some(0))
    );
    assert_eq!((&*status.source_uri, &*status.destination_uri), ("amqp://from/v", "amqp://to:5673"));
    assert_eq!((world.runner.held_bytes(), world.log.len()), (0, 0));
}

#[test]
fn the_ack_mode_says_when_the_source_forgets_a_message() {
    for (mode, unacked, acks, selects) in [("on-confirm", 3, 0, 1), ("on-publish", 0, 1, 0), ("no-ack", 0, 0, 0)] {
        let mut world = World::new(json!({ "ack-mode": mode }));
        world.source.fill("a", 0..3);
        world.destination.holds_confirms = true;
        world.pass(1000);
        assert_eq!(world.destination.bodies("b"), numbers(0..3), "{mode}");
        let seen = (world.source.unacked(), world.source.count("basic.ack"), world.destination.count("confirm.select"));
        assert_eq!(seen, (unacked, acks, selects), "{mode}");
    }
}

#[test]
fn only_missing_queues_are_declared() {
    let arguments = json!({ "x-queue-type": "quorum" });
    let mut world = World::new(json!({
        "src-queue-args": arguments, "dest-queue-args": arguments,
        "src-consumer-name": "me", "src-consumer-args": { "x-stream-offset": "first" },
    }));
    world.source.fill("a", 0..1);
    world.pass(0);
    let made = |method: &Method| match method {
        Method::QueueDeclare { passive: false, durable: true, arguments, .. } => Some(arguments.clone()),
        Method::BasicConsume { consumer_tag, arguments, .. } if *consumer_tag == "me" => {
            assert!(arguments.get("x-consumer-timeout").is_some());
            Some(arguments.without("x-consumer-timeout"))
        }
        _ => None,
    };
    let made = [&world.source, &world.destination].map(|it| it.heard.iter().filter_map(made).collect::<Vec<_>>());
    assert_eq!(made, [[texts(&[("x-stream-offset", "first")])], [texts(&[("x-queue-type", "quorum")])]]);
}

#[test]
fn a_shovel_waits_for_predeclared_queues_and_for_its_exchange() {
    let mut world = World::new(json!({ "src-predeclared": true, "dest-predeclared": true }));
    world.pass(1000);
    world.shows(State::Down, &["the destination amqp://to:5673 refuses the queue 'b': 404", "`dest-predeclared`"]);
    assert!(world.source.dials.is_empty());
    world.destination.fill("b", 0..0);
    world.pass(5000);
    world.shows(State::Down, &["queue 'a'", "`src-predeclared`"]);
    world.source.fill("a", 0..1);
    world.pass(5000);
    assert_eq!(world.destination.bodies("b"), ["0"]);

    let mut world = World::new(json!({ "dest-queue": null, "dest-exchange": "e", "ack-mode": "no-ack" }));
    world.source.fill("a", 0..1);
    world.pass(1000);
    world.shows(State::Down, &["exchange 'e'"]);
    assert_eq!(world.source.bodies("a"), ["0"]);
}

#[test]
fn what_the_destination_does_not_name_stays_as_the_message_has_it() {
    for (exchange, key, arrives) in [
        (None, None, ("old", "a")),
        (Some("new"), None, ("new", "a")),
        (None, Some("k"), ("old", "k")),
        (Some(""), Some("b"), ("", "b")),
    ] {
        let mut world = World::new(json!({ "dest-queue": null, "dest-exchange": exchange, "dest-exchange-key": key }));
        world.source.fill("a", 0..1);
        world.source.queues.get_mut("a").unwrap()[0].exchange = "old".to_owned();
        world.destination.bind(arrives.0, arrives.1, "b");
        world.pass(0);
        let message = &world.destination.queues["b"][0];
        assert_eq!((&*message.exchange, &*message.key), arrives);
    }
}

#[test]
fn messages_of_a_source_exchange_outlive_the_shovels_own_queue() {
    let mut world = World::new(json!({ "src-queue": null, "src-exchange": "e", "src-exchange-key": "#" }));
    world.destination.max_length = Some(0);
    world.pass(0);
    assert_eq!(world.source.bindings, [("e".to_owned(), "#".to_owned(), "own".to_owned())]);
    world.source.fill("own", 0..3);
    world.pass(1000);
    world.cut(Side::Source);
    world.destination.max_length = None;
    world.pass(5000);
    world.shows(State::Running, &[]);
    assert_eq!(world.destination.bodies("b"), numbers(0..3));
}

#[test]
fn headers_and_properties_are_changed_as_asked() {
    let mut world = World::new(json!({
        "dest-add-forward-headers": true, "dest-add-timestamp-header": true,
        "dest-publish-properties": { "delivery_mode": 2, "type": "moved", "timestamp": 17 },
    }));
    let earlier = FieldValue::Table(texts(&[("shovel-name", "earlier")]));
    let list = |items: &[FieldValue]| FieldValue::Array(FieldArray::from_values(items.to_vec()));
    let headers = texts(&[("own", "kept")]).with("x-shovelled", list(std::slice::from_ref(&earlier))).unwrap();
    let sent = BasicProperties { headers: Some(headers.clone()), app_id: Some(short("app")), ..Default::default() };
    world.source.fill("a", 0..1);
    world.source.queues.get_mut("a").unwrap()[0].content.properties = sent.encode();
    world.pass(0);
    let item = FieldValue::Table(texts(&[
        ("shovelled-by", "here"),
        ("shovel-type", "dynamic"),
        ("shovel-name", "mover"),
        ("shovel-vhost", "home"),
        ("src-uri", "amqp://from/v"),
        ("dest-uri", "amqp://to:5673"),
        ("src-queue", "a"),
        ("dest-queue", "b"),
    ]));
    let headers = headers.with("x-shovelled", list(&[item, earlier])).unwrap();
    let headers = headers.with("x-shovelled-timestamp", FieldValue::I64(WALL_MS as i64 / 1000)).ok();
    let wanted =
        BasicProperties { headers, delivery_mode: Some(2), kind: Some(short("moved")), timestamp: Some(17), ..sent };
    assert_eq!(world.destination.queues["b"][0].content.properties.view(), Ok(wanted));
}

#[test]
fn delete_after_moves_just_so_many() {
    for (after, mode, prefetch, there, moved) in [
        (json!(7), "on-confirm", 1000, 20, 7),
        (json!(7), "on-confirm", 3, 20, 7),
        (json!(7), "on-publish", 0, 20, 7),
        (json!(0), "on-confirm", 1000, 20, 0),
        (json!("queue-length"), "on-confirm", 3, 20, 20),
        (json!("queue-length"), "no-ack", 3, 20, 20),
        (json!("queue-length"), "on-confirm", 3, 0, 0),
    ] {
        let mut world =
            World::new(json!({ "src-delete-after": after, "ack-mode": mode, "src-prefetch-count": prefetch }));
        world.source.fill("a", 0..there);
        world.pass(0);
        let bodies = (world.destination.bodies("b"), world.source.bodies("a"));
        assert_eq!(bodies, (numbers(0..moved), numbers(moved..there)), "{after} {mode} {prefetch}");
        assert_eq!((&world.ends[..], world.runner.next_deadline()), (&[Action::Finished][..], None));
        world.shows(State::Ended, &["remaining: Some(0)"]);
    }
}

#[test]
fn a_count_waits_for_messages_and_a_length_does_not() {
    let mut world = World::new(json!({ "src-delete-after": 5 }));
    world.source.fill("a", 0..3);
    world.pass(60_000);
    world.shows(State::Running, &["remaining: Some(2)"]);
    world.source.fill("a", 3..9);
    world.pass(0);
    assert_eq!((world.destination.bodies("b"), world.ends.len()), (numbers(0..5), 1));

    for later in [0..0, 100..200] {
        let mut world = World::new(json!({ "src-delete-after": "queue-length", "src-prefetch-count": 2 }));
        world.source.fill("a", 0..10);
        world.destination.holds_confirms = true;
        world.pass(10_000);
        world.source.queues.get_mut("a").unwrap().truncate(if later.is_empty() { 1 } else { 8 });
        world.source.fill("a", later.clone());
        world.destination.holds_confirms = false;
        world.pass(10_000);
        assert_eq!(world.destination.bodies("b"), numbers(0..if later.is_empty() { 3 } else { 10 }));
        assert_eq!(world.ends, [Action::Finished]);
    }
}

#[test]
fn a_length_includes_what_a_dead_run_has_held() {
    for (is_dead, moved) in [(true, 8), (false, 5)] {
        let mut world = World::new(json!({ "src-delete-after": "queue-length" }));
        world.source.other_consumers = 1;
        world.source.fill("a", 0..5);
        world.pass(10_000);
        assert_eq!((world.destination.bodies("b"), world.ends.len()), (numbers(0..5), 0));
        world.source.other_consumers = u32::from(!is_dead);
        world.source.fill("a", 5..8);
        world.pass(10_000);
        assert_eq!((world.destination.bodies("b"), world.ends.len()), (numbers(0..moved), 1));
    }
}

#[test]
fn a_shovel_is_not_finished_before_the_source_has_its_acknowledgements() {
    let mut world = World::new(json!({ "src-delete-after": "queue-length" }));
    world.source.fill("a", 0..3);
    world.destination.holds_confirms = true;
    world.pass(0);
    (world.source.is_deaf, world.destination.holds_confirms) = (true, false);
    world.pass(9000);
    world.cut(Side::Source);
    assert_eq!((world.ends.len(), world.source.bodies("a").len()), (0, 3));
    world.source.is_deaf = false;
    world.pass(1000);
    assert_eq!((world.ends.len(), world.source.bodies("a").len()), (1, 0));
}

#[test]
fn a_duration_begins_with_the_first_consumer() {
    let mut world = World::new(json!({ "src-delete-after-duration": 60 }));
    world.source.is_unreachable = true;
    world.pass(100_000);
    world.source.is_unreachable = false;
    world.pass(30_000);
    world.cut(Side::Source);
    world.pass(29_000);
    assert_eq!(world.ends, []);
    world.pass(7000);
    assert_eq!(world.ends, [Action::Finished]);
}

#[test]
fn a_runner_that_prepares_only_declares() {
    let mut world = World::with_run_mode(json!({ "src-delete-after": "queue-length" }), RunMode::Preparing);
    world.pass(1000);
    world.source.queues.get_mut("a").expect("declared");
    world.source.fill("a", 0..3);
    world.pass(10_000);
    assert_eq!((world.destination.queues["b"].len(), world.source.count("basic.consume"), world.ends.len()), (0, 0, 0));
}

#[test]
fn an_idle_shovel_between_local_ends_has_nothing_to_do() {
    let mut world = World::new(json!({ "src-uri": "amqp://", "dest-uri": "amqp:///other" }));
    world.source.fill("a", 0..3);
    world.pass(5000);
    world.shows(State::Running, &[]);
    assert_eq!(world.runner.next_deadline(), None);
}
