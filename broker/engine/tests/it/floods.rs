//! A publisher without confirms floods a queue. Rates are in simulated time, and `--nocapture` shows them.

use std::collections::VecDeque;

use crate::test_cluster::timing::{STEP, Timing};
use crate::test_cluster::{Client, Cluster, publish_frames};
use bytes::Bytes;
use holdfast_amqp_codec::Method;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::{Duration, Instant};

const SECOND: Duration = Duration::from_secs(1);
const MESSAGES_PER_READ: u64 = 20;

struct Worker {
    client: Client,
    time_per_message: Duration,
    /// How long its acknowledgements wait for the member's core.
    ack_delay: Duration,
    /// Delivery tags, each with the time at which its work is done.
    working: VecDeque<(Instant, u64)>,
}

struct Flood {
    cluster: Cluster,
    publisher: Client,
    read: Bytes,
    sent: u64,
    is_on: bool,
    worker: Option<Worker>,
}

#[derive(Debug)]
struct Counts {
    stored: u64,
    consumed: u64,
}

impl Flood {
    /// The first member leads the queue, and has the consumer.
    fn new(through: usize, megabytes_per_second: u64) -> Self {
        let mut cluster = Cluster::ready(3);
        cluster.largest_body = 4 << 20;
        cluster.client(0).declare(&mut cluster, "q");
        cluster.lead(RaftGroupId(1), 0);
        let publisher = cluster.client(through);
        cluster.timing = Some(Timing::new(Duration::from_millis(1), megabytes_per_second));
        let read = publish_frames("", "q", false, &"x".repeat(1024)).repeat(MESSAGES_PER_READ as usize).into();
        Self { cluster, publisher, read, sent: 0, is_on: true, worker: None }
    }

    fn with_worker(mut self, prefetch: u16, time_per_message: Duration) -> Self {
        let mut client = self.cluster.client(0);
        client.qos(&mut self.cluster, prefetch);
        client.consume(&mut self.cluster, "q", "worker", false);
        let worker = Worker { client, time_per_message, ack_delay: Duration::ZERO, working: VecDeque::new() };
        Self { worker: Some(worker), ..self }
    }

    fn stored(&self) -> u64 {
        let metrics = self.cluster.member(0).metrics();
        metrics.messages_ready + metrics.delivered
    }

    fn run(&mut self, time: Duration) -> Counts {
        let (end, stored, mut consumed) = (self.cluster.now + time, self.stored(), 0);
        while self.cluster.now < end {
            let Self { cluster, publisher, .. } = self;
            if self.is_on && !cluster.paused.contains(&(publisher.at, publisher.conn)) {
                publisher.send_bytes(cluster, self.read.clone());
                self.sent += MESSAGES_PER_READ;
            }
            consumed += self.worker.as_mut().map_or(0, |worker| worker.step(cluster));
            cluster.run(STEP);
        }
        Counts { stored: self.stored() - stored, consumed }
    }

    fn steady_second(&mut self) -> Counts {
        self.run(SECOND * 3 / 2);
        self.run(SECOND)
    }
}

impl Worker {
    /// Returns how many messages it has acknowledged.
    fn step(&mut self, cluster: &mut Cluster) -> u64 {
        for method in self.client.methods(cluster) {
            let Method::BasicDeliver { delivery_tag, .. } = method else { panic!("{method:?}") };
            let begins = self.working.back().map_or(cluster.now, |(done, _)| *done);
            self.working.push_back((begins + self.time_per_message, delivery_tag));
        }
        let done = self.working.partition_point(|(done, _)| *done + self.ack_delay <= cluster.now);
        self.working.drain(..done).for_each(|(_, tag)| self.client.ack(cluster, tag, false));
        done as u64
    }
}

#[test]
fn a_fast_consumer_keeps_its_pace_beside_a_flood_through_any_member() {
    for through in [0, 1] {
        let mut flood = Flood::new(through, 125).with_worker(10, Duration::from_micros(10));
        let flooded = flood.steady_second();
        flood.is_on = false;
        let alone = flood.run(SECOND);
        println!("through m{through}: {flooded:?}; without the flood {alone:?}");
        assert!(flooded.consumed >= alone.consumed / 2 && flooded.stored > 2 * alone.consumed);
    }
}

#[test]
fn a_consumer_with_a_large_prefetch_gets_most_of_a_flood() {
    let flooded = Flood::new(0, 50).with_worker(250, Duration::from_micros(10)).steady_second();
    println!("{flooded:?}");
    assert!(flooded.stored > 30_000 && flooded.consumed > flooded.stored / 2);
}

#[test]
fn a_slow_consumer_does_not_slow_a_publisher() {
    // The second one might be fast, so it gets a trial first.
    for (ms_per_message, judged_after_s, gives_way) in [(150, 0, false), (10, 3, false), (0, 3, true)] {
        let time_per_message = Duration::from_millis(ms_per_message);
        let mut flood = Flood::new(0, 20).with_worker(2, time_per_message);
        flood.run(SECOND * judged_after_s);
        let has_small_window = (0..20).any(|_| {
            flood.run(SECOND / 10);
            flood.cluster.member(0).counters().published - flood.stored() < 150 && !flood.cluster.paused.is_empty()
        });
        assert_eq!(has_small_window, gives_way, "{time_per_message:?}");
    }
}

#[test]
fn a_consumer_that_only_the_flood_makes_late_gets_its_pace_back() {
    // In the second case, the member is short of CPU, and its clients wait for its rounds.
    for (late_ms, client_delay_ms) in [(3, 0), (0, 1_500)] {
        let mut flood = Flood::new(0, 20).with_worker(10, Duration::ZERO);
        let tenths = (0..60).map(|_| {
            let is_flooded = flood.sent == 0 || flood.cluster.member(0).counters().published - flood.stored() > 500;
            let in_flood = |ms| Duration::from_millis(if is_flooded { ms } else { 0 });
            let worker = flood.worker.as_mut().unwrap();
            (worker.time_per_message, worker.ack_delay) = (in_flood(late_ms), in_flood(client_delay_ms));
            flood.cluster.member_mut(0).set_client_delay(in_flood(client_delay_ms));
            flood.run(SECOND / 10).consumed
        });
        let tenths: Vec<u64> = tenths.collect();
        assert!(tenths[50..].iter().sum::<u64>() > 500, "{late_ms} ms: {tenths:?}");
    }
}

#[test]
fn an_overloaded_queue_has_a_short_backlog_and_stays_busy() {
    let mut flood = Flood::new(0, 10);
    flood.run(4 * SECOND);
    for _ in 0..3 {
        let (second, backlog) = (flood.run(SECOND), flood.sent - flood.stored());
        println!("{second:?}, backlog {backlog}");
        assert!(second.stored > 7_000 && backlog < 6_000);
    }
}

#[test]
fn a_held_publisher_that_disconnects_loses_nothing() {
    let mut flood = Flood::new(0, 40).with_worker(10, Duration::ZERO);
    flood.steady_second();
    flood.is_on = false;
    flood.run(Duration::from_millis(20));
    flood.publisher.send_bytes(&mut flood.cluster, flood.read.repeat(100).into());
    flood.sent += 100 * MESSAGES_PER_READ;
    flood.run(STEP);
    assert!(flood.cluster.member(0).counters().published < flood.sent, "it is held");
    flood.publisher.drop_connection(&mut flood.cluster);
    flood.run(SECOND / 2);
    assert_eq!(flood.stored(), flood.sent);
}

#[test]
fn a_publisher_that_leaves_an_overloaded_queue_keeps_to_its_window_until_all_is_stored() {
    let mut flood = Flood::new(0, 2);
    flood.is_on = false;
    let send = |flood: &mut Flood, reads: usize| {
        flood.publisher.send_bytes(&mut flood.cluster, flood.read.repeat(reads).into());
        flood.sent += reads as u64 * MESSAGES_PER_READ;
    };
    for _ in 0..100 {
        send(&mut flood, 4);
        flood.run(SECOND / 50);
    }
    send(&mut flood, 1_000);
    flood.publisher.break_connection(&mut flood.cluster);
    for second in 1..=25 {
        flood.run(SECOND);
        let backlog = flood.cluster.member(0).counters().published - flood.stored();
        assert!(backlog < 2_000, "{backlog} after {second} s");
        assert!(second > 10 || flood.stored() < flood.sent, "it outlasts the limit for sessions that are stuck");
    }
    assert_eq!(flood.stored(), flood.sent);
}
