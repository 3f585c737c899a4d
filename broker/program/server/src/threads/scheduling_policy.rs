//! Switches the OS scheduling policy of the broker's threads under heavy traffic, so that they do not preempt each
//! other when they wake up.
//!
//! See docs/internals/decisions.md, "Heavy traffic waits for a core".

use std::time::{Duration, Instant};

use holdfast_os::Scheduling;

/// The threads that wake each other for every few messages. The journal's is not among them: the disk would stand idle.
const THREADS: [&str; 3] = ["core", "sockets", "links"];
const EVALUATE_EVERY: Duration = Duration::from_millis(250);
/// Traffic becomes heavy at this many messages a second, and stays so down to half of it.
const HEAVY: u64 = 20_000;
/// A follower sees no messages, so this many bytes written to the disk count as one.
const BYTES_OF_A_MESSAGE: u64 = 2 << 10;

/// What a member has done since its start.
#[derive(Clone, Copy, Default)]
pub struct Traffic {
    /// Publishes and deliveries.
    pub messages: u64,
    pub written_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficLevel {
    Light,
    Heavy,
}

pub struct SchedulingTuner {
    traffic_level: TrafficLevel,
    since: Instant,
    traffic: Traffic,
}

impl SchedulingTuner {
    pub fn new(now: Instant) -> Self {
        Self { traffic_level: TrafficLevel::Light, since: now, traffic: Traffic::default() }
    }

    /// Returns the pace if it has changed.
    pub fn evaluate(&mut self, now: Instant, traffic: Traffic) -> Option<TrafficLevel> {
        let time = now.duration_since(self.since);
        if time < EVALUATE_EVERY {
            return None;
        }
        let written = traffic.written_bytes - self.traffic.written_bytes;
        let messages = traffic.messages - self.traffic.messages + written / BYTES_OF_A_MESSAGE;
        (self.since, self.traffic) = (now, traffic);
        let min = if self.traffic_level == TrafficLevel::Heavy { HEAVY / 2 } else { HEAVY };
        let traffic_level =
            if messages as f64 >= min as f64 * time.as_secs_f64() { TrafficLevel::Heavy } else { TrafficLevel::Light };
        (std::mem::replace(&mut self.traffic_level, traffic_level) != traffic_level).then_some(traffic_level)
    }
}

impl TrafficLevel {
    /// Tells the system. If it refuses, the threads go on as they were, which only costs CPU.
    pub fn apply(self) {
        let scheduling = match self {
            TrafficLevel::Light => Scheduling::Normal,
            TrafficLevel::Heavy => Scheduling::Batch,
        };
        holdfast_os::schedule_threads(&THREADS, scheduling);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pace_follows_the_traffic_and_does_not_flutter() {
        let mut now = Instant::now();
        let (mut pacer, mut traffic) = (SchedulingTuner::new(now), Traffic::default());
        for (millis, messages, written_bytes, expected) in [
            (1000, 4_000, 5 << 20, None),
            (100, 10_000, 0, None),
            (150, 0, 0, Some(TrafficLevel::Heavy)),
            (1000, 12_000, 0, None),
            (1000, 9_000, 0, Some(TrafficLevel::Light)),
            (1000, 12_000, 0, None),
            (1000, 0, 50 << 20, Some(TrafficLevel::Heavy)),
            (1000, 0, 0, Some(TrafficLevel::Light)),
        ] {
            now += Duration::from_millis(millis);
            traffic.messages += messages;
            traffic.written_bytes += written_bytes;
            assert_eq!(pacer.evaluate(now, traffic), expected, "{messages} messages in {millis} ms");
        }
    }

    #[test]
    fn only_the_threads_of_the_traffic_change_their_policy() {
        let policies = |name: &str| {
            let policy = || {
                let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
                stat.split(' ').nth(40).unwrap().parse::<i32>().unwrap()
            };
            let both = move || {
                [TrafficLevel::Heavy, TrafficLevel::Light].map(|traffic_level| {
                    traffic_level.apply();
                    policy()
                })
            };
            std::thread::Builder::new().name(name.into()).spawn(both).unwrap().join().unwrap()
        };
        assert_eq!(policies("core"), [libc::SCHED_BATCH, libc::SCHED_OTHER]);
        assert_eq!(policies("journal"), [libc::SCHED_OTHER; 2]);
    }
}
