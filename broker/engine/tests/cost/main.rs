//! Counts what the members allocate for a message that is published, confirmed, delivered and acknowledged. Unlike
//! time, these counts do not depend on the machine or its load. Each copy of a body shows as allocated bytes.
//!
//! This is a program of its own, because it needs an allocator that counts.

mod floods;
mod load;
mod memory_accounting;
#[path = "../it/test_cluster/mod.rs"]
mod test_cluster;
mod trio;

use holdfast_engine::ConnId;
use holdfast_machines::time::Duration;
use load::{Client, Load, Shape};

/// For one message, on the queue's leader and on the two other members.
#[derive(Debug)]
struct Cost {
    allocations: [f64; 3],
    bytes: [f64; 3],
}

const BATCHED: Cost = Cost { allocations: [0.81, 0.44, 0.44], bytes: [4383.9, 945.6, 945.6] };
const SINGLE: Cost = Cost { allocations: [65.56, 35.29, 35.29], bytes: [18976.4, 8414.7, 8414.2] };
const LARGE: Cost = Cost { allocations: [11.64, 5.01, 5.01], bytes: [101087.1, 1392.9, 1408.2] };
const LARGE_APART: Cost = Cost { allocations: [8.18, 10.13, 5.01], bytes: [67611.6, 100701.5, 1408.2] };
const MANY_QUEUES: Cost = Cost { allocations: [80.83, 47.82, 47.81], bytes: [27729.4, 12300.9, 12300.7] };

fn check(name: &str, recorded: &Cost, shape: Shape, messages: u64) {
    let mut load = Load::new(shape);
    load.run(messages / 2, &mut |_, round| round());
    let mut cost = Cost { allocations: [0.0; 3], bytes: [0.0; 3] };
    load.run(messages, &mut |at, round| {
        let counted = allocation_counter::measure(round);
        cost.allocations[at] += counted.count_total as f64 / messages as f64;
        cost.bytes[at] += counted.bytes_total as f64 / messages as f64;
    });
    let stats = |cost: &Cost| cost.allocations.into_iter().chain(cost.bytes);
    let Cost { allocations, bytes } = &cost;
    let line = format!("const {name}: Cost = Cost {{ allocations: {allocations:.2?}, bytes: {bytes:.1?} }};");
    println!("{line}");
    assert!(
        stats(&cost).zip(stats(recorded)).all(|(now, recorded)| now <= recorded * 1.1),
        "a message costs over 10 % more than was recorded: {recorded:?}. `cargo bench -p holdfast-engine` helps to find the \
         cause. If the cost is intended, record it by replacing the constant in broker/engine/tests/cost/main.rs with:\n{line}"
    );
}

#[test]
fn messages_in_batches_cost_what_was_recorded() {
    check("BATCHED", &BATCHED, Shape::BATCHED, 10_000);
}

#[test]
fn single_messages_cost_what_was_recorded() {
    check("SINGLE", &SINGLE, Shape::SINGLE, 1_000);
}

#[test]
fn messages_to_many_queues_cost_what_was_recorded() {
    check("MANY_QUEUES", &MANY_QUEUES, Shape::MANY_QUEUES, 1_000);
}

#[test]
fn quiet_queues_share_writes_unless_their_publisher_awaits_each_confirm() {
    let per_message = |shape| {
        let mut load = Load::new(shape);
        load.run(600, &mut |_, round| round());
        let (writes, began) = (load.trio.writes, load.trio.now);
        load.run(400, &mut |_, round| round());
        ((load.trio.writes - writes) as f64 / 400.0, load.trio.now.since(began) / 400)
    };
    let (writes, _) = per_message(Shape::MANY_QUEUES);
    let (alone, time) = per_message(Shape { unconfirmed: 1, steps: 1, ..Shape::MANY_QUEUES });
    println!("{writes} writes for a message; one at a time, {alone} writes and {time:?}");
    assert!(writes < alone / 2.0 && time < Duration::from_millis(2));
}

/// Regression: each took over half a second, because the leader dropped the attach that woke the group.
#[test]
fn consumers_of_quiesced_queues_subscribe_at_once() {
    let load = Load::new(Shape::MANY_QUEUES);
    let counters = load.trio.members[0].counters();
    assert_eq!((counters.consumers, counters.resent), (Shape::MANY_QUEUES.queues as u64, 0));
}

#[test]
fn idle_sessions_are_small_and_no_tick_visits_them() {
    let mut trio = trio::Trio::ready();
    let counted =
        allocation_counter::measure(|| (0..50).for_each(|conn| drop(Client::logged_in(&mut trio, ConnId(conn), 0))));
    assert!(counted.bytes_current / 50 < 5 << 10, "{counted:?}");
    assert_eq!(trio.members[0].awake_sessions(), 0);
}

#[test]
fn large_messages_cost_what_was_recorded() {
    check("LARGE", &LARGE, Shape::LARGE, 400);
    check("LARGE_APART", &LARGE_APART, Shape { gateway: 1, ..Shape::LARGE }, 400);
}

#[test]
fn members_give_the_memory_of_a_burst_back() {
    let small = Shape { body_bytes: 100, batch: 10_000, unconfirmed: 20_000, prefetch: 0, ..Shape::BATCHED };
    let huge = Shape { body_bytes: 4 << 20, gateway: 1, ..Shape::SINGLE };
    for (shape, messages) in [(small, 20_000), (huge, 3)] {
        let mut load = Load::new(shape);
        let counted = allocation_counter::measure(|| {
            load.run(messages, &mut |_, round| round());
            load.trio.pass(Duration::from_secs(15));
        });
        assert!(counted.bytes_max > 4 << 20, "{shape:?} is no burst: {counted:?}");
        assert!(counted.bytes_current < 512 << 10, "{shape:?}: {counted:?}");
    }
}
