//! Measures how long a killed member with many queued messages takes until it serves clients again:
//! `make bench-restart`.
//!
//! - `restart fill FOLDER MESSAGES BATCH` creates a member in an empty folder, as the only one of its cluster. It
//!   queues MESSAGES messages, BATCH in each Raft entry, and the process ends without a shutdown.
//! - `restart start FOLDER` starts the member again from this folder, in real time, until the queue has a leader and a
//!   client has logged in and got a message. It prints one JSON object.
//! - `restart publish FOLDER MESSAGES` publishes more messages. Meanwhile, the member writes a checkpoint each time
//!   that the messages published since the last checkpoint are as large as that checkpoint.
//! - `restart purge FOLDER` purges the queue. Like `publish`, it prints the longest time for which the member served
//!   nobody.

#![allow(clippy::disallowed_methods, reason = "it drives a member in real time")]

mod member_harness;

use std::process::ExitCode;
use std::time::{Duration, Instant as Clock};

use holdfast_amqp_codec::{Method, ShortStr};
use holdfast_machines::ids::BootId;
use holdfast_machines::time::Instant;

use member_harness::{CONSUMER, Driver, Longest, PUBLISHER};

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn fill(folder: &str, messages: u64, batch: u64) -> ! {
    let mut driver = Driver::start(folder);
    driver.log_in(PUBLISHER);
    driver.declare();
    driver.publish(messages, batch);
    // Exit right after the last confirm. As in a killed process, no destructors run, and the files stay as they are.
    std::process::exit(0);
}

fn start(folder: &str) -> ExitCode {
    let began = Clock::now();
    let boot = BootId(u64::from(std::process::id()) + 8);
    let mut driver = Driver::open(folder, boot.0);
    driver.waits_for_tasks = false;
    let opened = began.elapsed();
    let first = driver.now;
    let real_time = |driver: &mut Driver| {
        driver.now = Instant(first.0 + began.elapsed().as_micros() as u64);
        driver.member.tick(driver.now, 0);
        driver.settle();
    };
    while !driver.member.ready() {
        real_time(&mut driver);
        std::thread::sleep(Duration::from_millis(2));
    }
    let ready = began.elapsed();
    driver.log_in(CONSUMER);
    let queue = ShortStr::truncated("q");
    driver.send(CONSUMER, &Method::BasicGet { queue, no_ack: true });
    while driver.member.metrics().delivered == 0 {
        real_time(&mut driver);
        if began.elapsed().as_secs() > 120 {
            eprintln!("no message came within two minutes");
            return ExitCode::FAILURE;
        }
        std::thread::sleep(std::time::Duration::from_millis(2));
    }
    let served = began.elapsed();
    println!(
        "{{\"opened_seconds\": {:.2}, \"ready_seconds\": {:.2}, \"first_message_seconds\": {:.2}}}",
        opened.as_secs_f64(),
        ready.as_secs_f64(),
        served.as_secs_f64(),
    );
    ExitCode::SUCCESS
}

/// Measures the longest time for which the member in this folder serves nobody while `happens` changes its queue. The
/// member does not wait for the threads that do background work, as in a node.
fn stand_still(folder: &str, happens: impl FnOnce(&mut Driver)) -> ExitCode {
    let mut driver = Driver::open(folder, u64::from(std::process::id()) + 8);
    driver.wait(|driver| driver.member.ready());
    driver.log_in(PUBLISHER);
    driver.waits_for_tasks = false;
    driver.longest = Longest::default();
    happens(&mut driver);
    let Longest { step, write } = driver.longest;
    let ms = |time: Duration| time.as_secs_f64() * 1e3;
    println!("{{\"longest_step_ms\": {:.1}, \"longest_write_ms\": {:.1}}}", ms(step), ms(write));
    ExitCode::SUCCESS
}

fn purge(driver: &mut Driver) {
    driver.send(PUBLISHER, &Method::QueuePurge { queue: ShortStr::truncated("q"), no_wait: false });
    // Continue for a while, because the memory and disk space of the messages are freed little by little.
    driver.pass(Duration::from_secs(3));
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["fill", folder, messages, batch] => match (messages.parse(), batch.parse()) {
            (Ok(messages), Ok(batch)) => fill(folder, messages, batch),
            _ => {
                eprintln!("MESSAGES and BATCH are numbers");
                ExitCode::from(2)
            }
        },
        ["start", folder] => start(folder),
        ["purge", folder] => stand_still(folder, purge),
        ["publish", folder, messages] => match messages.parse() {
            Ok(messages) => stand_still(folder, |driver| driver.publish(messages, 1)),
            Err(_) => {
                eprintln!("MESSAGES is a number");
                ExitCode::from(2)
            }
        },
        _ => {
            eprintln!(
                "usage: restart fill FOLDER MESSAGES BATCH | restart start FOLDER | restart publish FOLDER MESSAGES \
                 | restart purge FOLDER"
            );
            ExitCode::from(2)
        }
    }
}
