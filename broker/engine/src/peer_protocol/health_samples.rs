//! The health samples that members exchange once a second, so that each can compare its speed with that of its peers.

use holdfast_machines::{codec_enum, codec_struct};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    Cpu,
    Disk,
    Network,
}

impl Cause {
    /// A lack of CPU comes first, since it delays writes and messages too.
    pub(crate) const ALL: [Self; 3] = [Self::Cpu, Self::Disk, Self::Network];
}

/// A member's measurements of one second. Those without a comment are the driver's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HealthSample {
    /// The mean delay of its ticks.
    pub(crate) late_us: u64,
    pub(crate) cpu_millicores: u64,
    pub(crate) cpu_limit_millicores: Option<u64>,
    pub(crate) writes: u64,
    pub(crate) write_us: u64,
    pub(crate) disk_bytes_per_second: u64,
    /// The time in which a majority responds to it. `None` if no peer has responded.
    pub(crate) round_trip_us: Option<u64>,
}

/// A measurement in which a member is clearly worse than its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SlowFinding {
    pub(crate) cause: Cause,
    pub(crate) own_us: u64,
    pub(crate) peers_us: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SpeedStatus {
    #[default]
    Fit,
    Slow {
        finding: SlowFinding,
    },
    /// Its measurements are normal again, but not yet for long enough.
    Recovering {
        finding: SlowFinding,
    },
    /// It has recovered lately, and gets its leaderships back slowly.
    Returning,
}

impl SpeedStatus {
    /// Why the member should lead nothing.
    pub(crate) fn finding(self) -> Option<SlowFinding> {
        match self {
            Self::Slow { finding } | Self::Recovering { finding } => Some(finding),
            Self::Fit | Self::Returning => None,
        }
    }

    /// Leaderships go only to a lower rank, so two members never pass one back and forth.
    pub(crate) fn rank(self) -> u8 {
        match self {
            Self::Fit | Self::Returning => 0,
            Self::Recovering { .. } => 1,
            Self::Slow { .. } => 2,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HealthSampleReport {
    pub(crate) sample: HealthSample,
    pub(crate) speed_status: SpeedStatus,
    /// The sender's slowness of these causes has just left it, perhaps together with a heavy queue.
    pub(crate) relieved_of: Vec<Cause>,
}

codec_struct! {
    HealthSample { late_us, cpu_millicores, cpu_limit_millicores, writes, write_us, disk_bytes_per_second, round_trip_us }
    SlowFinding { cause, own_us, peers_us }
    HealthSampleReport { sample, speed_status, relieved_of }
}
codec_enum!(Cause, "cause of slowness" { 1 => Cpu, 2 => Disk, 3 => Network });
codec_enum!(SpeedStatus, "fitness" { 1 => Fit, 2 => Slow { finding }, 3 => Recovering { finding }, 4 => Returning });
