//! Samples this member's responsiveness once a second, so that a member that is slower than its peers can be detected.
//!
//! It uses only the timer ticks and messages that the member has anyway.

use std::collections::BTreeMap;

use holdfast_machines::ids::MemberId;
use holdfast_machines::time::Duration;

use crate::io::resource_usage_types::ResourceUsage;
use crate::peer_protocol::health_samples::HealthSample;

#[derive(Default)]
pub(crate) struct HealthSampler {
    ticks: u64,
    late: Duration,
    /// The shortest one to each peer. Longer ones have also waited for something other than the network.
    round_trips: BTreeMap<MemberId, Duration>,
}

impl HealthSampler {
    pub(crate) fn ticked(&mut self, late: Duration) {
        self.ticks += 1;
        self.late += late;
    }

    pub(crate) fn responded(&mut self, peer: MemberId, after: Duration) {
        let shortest = self.round_trips.entry(peer).or_insert(after);
        *shortest = after.min(*shortest);
    }

    /// `write_age` is that of the oldest unfinished write. It is the only measurement of a disk that finishes nothing.
    pub(super) fn into_sample(self, usage: ResourceUsage, write_age: Duration) -> HealthSample {
        let mut round_trips: Vec<Duration> = self.round_trips.into_values().collect();
        round_trips.sort_unstable();
        let of_majority = round_trips.get(round_trips.len().saturating_sub(1) / 2);
        let is_stuck = usage.writes == 0 && !write_age.is_zero();
        HealthSample {
            late_us: self.late.as_micros() as u64 / self.ticks.max(1),
            cpu_millicores: usage.cpu_millicores,
            cpu_limit_millicores: usage.cpu_limit_millicores,
            writes: if is_stuck { 1 } else { usage.writes },
            write_us: if is_stuck { write_age.as_micros() as u64 } else { usage.write_us },
            disk_bytes_per_second: usage.disk_bytes_per_second,
            round_trip_us: of_majority.map(|time| time.as_micros() as u64),
        }
    }
}
