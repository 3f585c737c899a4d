//! Measures the CPU time that each member's core thread spends on a message that is published with confirms,
//! replicated, delivered and acknowledged. Disk and network are instant.
//!
//! `cargo bench -p holdfast-engine --features jemalloc` runs all shapes, and `… -- SHAPE [MESSAGES]` runs one.
//! In a profile, the rounds of
//! the queue's leader are below `leader`, and those of the others below `follower`. With `--untimed`, no clock is read,
//! so that Valgrind can count the instructions: `--tool=callgrind --toggle-collect=core_cost::leader`.

#![allow(clippy::disallowed_methods, reason = "it measures real time")]

#[path = "../tests/cost/load.rs"]
mod load;
#[path = "../tests/cost/trio.rs"]
mod trio;

use load::{Load, Shape};
use rustix::time::{ClockId, clock_gettime};

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

const SHAPES: [(&str, Shape, u64); 9] = [
    ("batched", Shape::BATCHED, 200_000),
    (
        "tiny",
        Shape { body_bytes: 12, batch: 300, unconfirmed: 3000, prefetch: 5000, ack_every: 1000, ..Shape::BATCHED },
        300_000,
    ),
    ("large", Shape::LARGE, 5_000),
    ("single", Shape::SINGLE, 10_000),
    ("many-queues", Shape::MANY_QUEUES, 10_000),
    ("huge", Shape { body_bytes: 15 << 20, ..Shape::SINGLE }, 10),
    ("batched-apart", Shape { gateway: 1, ..Shape::BATCHED }, 200_000),
    ("large-apart", Shape { gateway: 1, ..Shape::LARGE }, 5_000),
    ("single-apart", Shape { gateway: 1, ..Shape::SINGLE }, 10_000),
];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|argument| !argument.starts_with("--")).collect();
    let timed = if std::env::args().any(|argument| argument == "--untimed") { untimed } else { timed };
    println!("µs for a message on the leader and on two followers; with `apart`, the first follower is the gateway");
    for (name, shape, messages) in SHAPES {
        if arguments.first().is_some_and(|wanted| wanted != name) {
            continue;
        }
        let messages = arguments.get(1).map_or(messages, |count| count.parse().expect("a number of messages"));
        let mut load = Load::new(shape);
        load.run(messages / 2, &mut |_, round| round());
        let mut spent_ns = [0; 3];
        load.run(messages, &mut |at, round| {
            spent_ns[at] += if at == 0 { leader(timed, round) } else { follower(timed, round) }
        });
        let [leader, first, second] = spent_ns.map(|ns| ns as f64 / 1000.0 / messages as f64);
        println!("{name:14} {leader:9.2} {first:9.2} {second:9.2}");
    }
}

#[inline(never)]
fn leader(timed: Timed, round: &mut dyn FnMut()) -> i64 {
    std::hint::black_box(("leader", timed(round))).1
}

#[inline(never)]
fn follower(timed: Timed, round: &mut dyn FnMut()) -> i64 {
    std::hint::black_box(("follower", timed(round))).1
}

type Timed = fn(&mut dyn FnMut()) -> i64;

fn untimed(round: &mut dyn FnMut()) -> i64 {
    round();
    0
}

/// The CPU time of a round in nanoseconds, without that of reading the clock.
fn timed(round: &mut dyn FnMut()) -> i64 {
    let now_ns = || {
        let time = clock_gettime(ClockId::ThreadCPUTime);
        time.tv_sec * 1_000_000_000 + time.tv_nsec
    };
    let (before, began) = (now_ns(), now_ns());
    round();
    now_ns() - began - (began - before)
}
