//! Time types for crates that read no clock: their callers pass the time as an argument.

pub use std::time::Duration;

/// Monotonic time in microseconds. Zero is shortly before the start of the process (or of the simulation).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(pub u64);

impl Instant {
    /// The time that passed since `earlier`; zero if `earlier` is later.
    pub fn since(self, earlier: Instant) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }

    /// The instant that is `time` earlier, but not before `Instant(0)`.
    pub fn before(self, time: Duration) -> Instant {
        Instant(self.0.saturating_sub(time.as_micros() as u64))
    }
}

impl std::ops::Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, wait: Duration) -> Instant {
        Instant(self.0.saturating_add(u64::try_from(wait.as_micros()).unwrap_or(u64::MAX)))
    }
}

/// The time that a leader gives an entry, in milliseconds since 1970 (docs/internals/decisions.md, "Group time").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stamp {
    /// The time that the members agree on.
    Agreed(u64),
    /// The leader knows no agreed time, and has counted on from the group's last stamp. This may be far behind. Needs
    /// [`crate::MachineVersion::AGREED_TIME`].
    NoClusterTime(u64),
}

/// Marks [`Stamp::NoClusterTime`]. No clock shows a time with this bit.
const NO_CLUSTER_TIME: u64 = 1 << 63;

impl Stamp {
    pub fn time_ms(self) -> u64 {
        let (Stamp::Agreed(time_ms) | Stamp::NoClusterTime(time_ms)) = self;
        time_ms
    }

    /// The number that entries and snapshots hold.
    pub fn to_bits(self) -> u64 {
        match self {
            Stamp::Agreed(time_ms) => time_ms,
            Stamp::NoClusterTime(time_ms) => time_ms | NO_CLUSTER_TIME,
        }
    }

    pub fn from_bits(bits: u64) -> Stamp {
        if bits & NO_CLUSTER_TIME == 0 { Stamp::Agreed(bits) } else { Stamp::NoClusterTime(bits & !NO_CLUSTER_TIME) }
    }
}
