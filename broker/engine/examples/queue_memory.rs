//! Measures how much memory a member uses for each queued message: `make bench-memory`.
//!
//! One whole member (sessions, queue machine, Raft log, journal on a real disk, the broker's allocator) accepts
//! messages until the given number is ready. Then it delivers all of them to a consumer that acknowledges none. The
//! measurements after each of these two steps are the growth of resident memory since a warm-up. Memory is measured
//! when the member has been idle for longer than payloads are cached. The measurements include everything, even the
//! memory that the allocator wastes.
//!
//! `queue_memory MESSAGES BATCH FOLDER` measures this once, with BATCH messages in each Raft entry, in an empty folder.
//! It prints one JSON object.

#![allow(clippy::disallowed_methods, reason = "it measures")]

mod member_harness;

use std::process::ExitCode;

use holdfast_amqp_codec::{FieldTable, Method, ShortStr};
use holdfast_machines::time::Duration;

use member_harness::{BODY_BYTES, CONSUMER, Driver, PUBLISHER};

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The number of messages that are published and consumed before the measurement begins.
const WARM_UP: u64 = 50_000;

/// Returns the resident memory after the member has been idle for so long that neither it nor the allocator caches
/// anything.
fn resident_when_idle(driver: &mut Driver) -> u64 {
    driver.pass(Duration::from_secs(15));
    let mut min = resident_bytes();
    let mut same = 0;
    while same < 8 {
        std::thread::sleep(std::time::Duration::from_millis(500));
        let now = resident_bytes();
        same = if now + (1 << 20) < min { 0 } else { same + 1 };
        min = min.min(now);
    }
    min
}

fn consume(driver: &mut Driver, no_ack: bool) {
    let consume = Method::BasicConsume {
        queue: ShortStr::truncated("q"),
        consumer_tag: ShortStr::truncated("c"),
        no_local: false,
        no_ack,
        exclusive: false,
        no_wait: false,
        arguments: FieldTable::default(),
    };
    driver.send(CONSUMER, &consume);
}

fn resident_bytes() -> u64 {
    let pages = std::fs::read_to_string("/proc/self/statm").expect("Linux");
    let pages = pages.split_whitespace().nth(1).and_then(|pages| pages.parse::<u64>().ok());
    pages.expect("statm has a second number") * 4096
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [messages, batch, folder] = &arguments[..] else {
        eprintln!("usage: queue_memory MESSAGES BATCH FOLDER");
        return ExitCode::from(2);
    };
    let (Ok(messages), Ok(batch)) = (messages.parse::<u64>(), batch.parse::<u64>()) else {
        eprintln!("MESSAGES and BATCH are numbers");
        return ExitCode::from(2);
    };
    let mut driver = Driver::start(folder);
    driver.log_in(PUBLISHER);
    driver.log_in(CONSUMER);
    driver.declare();
    driver.publish(WARM_UP, batch);
    consume(&mut driver, true);
    driver.wait(|driver| driver.member.metrics().delivered >= WARM_UP);
    driver.send(CONSUMER, &Method::BasicCancel { consumer_tag: ShortStr::truncated("c"), no_wait: false });
    let delivered = driver.member.metrics().delivered;
    let before = resident_when_idle(&mut driver);

    driver.publish(messages, batch);
    let ready = resident_when_idle(&mut driver);
    consume(&mut driver, false);
    driver.wait(|driver| driver.member.metrics().delivered >= delivered + messages);
    let unacked = resident_when_idle(&mut driver);
    let each = |now: u64| now.saturating_sub(before) as f64 / messages as f64;
    println!(
        "{{\"messages\": {messages}, \"messages_per_entry\": {batch}, \"body_bytes\": {BODY_BYTES}, \
         \"resident_before_bytes\": {before}, \"resident_ready_bytes\": {ready}, \"resident_unacked_bytes\": {unacked}, \
         \"ready_bytes_per_message\": {:.1}, \"unacked_bytes_per_message\": {:.1}}}",
        each(ready),
        each(unacked),
    );
    ExitCode::SUCCESS
}
