//! Reads the system's clocks and random numbers. The broker's engine is deterministic, and gets time and randomness
//! only from here.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use holdfast_machines::time::Instant;
use jiff::Timestamp;
use jiff::tz::Offset;

/// A monotonic clock that starts at one second, so that a short time can be subtracted from an early instant.
///
/// Unlike the clock of the standard library, it continues while the machine is suspended (`CLOCK_BOOTTIME`). Time also
/// passes for the other members, so this member must not rely on a lease from before the suspension.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Duration,
}

const FIRST_MICROS: u64 = 1_000_000;

impl Clock {
    pub fn start() -> Self {
        Self { start: since_boot() }
    }

    pub fn now(&self) -> Instant {
        Instant(FIRST_MICROS + since_boot().saturating_sub(self.start).as_micros() as u64)
    }

    /// Time from now until `instant`; zero if it has passed.
    pub fn until(&self, instant: Instant) -> Duration {
        Duration::from_micros(instant.0.saturating_sub(self.now().0))
    }
}

fn since_boot() -> Duration {
    let time = rustix::time::clock_gettime(holdfast_os::SINCE_BOOT);
    Duration::new(time.tv_sec.unsigned_abs(), time.tv_nsec.unsigned_abs() as u32)
}

/// The wall clock, in milliseconds since 1970.
pub fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

/// Formats a time like `2026-11-22 23:40:12Z`.
pub fn utc(unix_ms: u64) -> String {
    if unix_ms == 0 {
        return "no known time".into();
    }
    // jiff ends in the year 9999, where certificates without an end expire. The calendar repeats every 400 years.
    const CYCLE_MS: u64 = 146_097 * 86_400_000;
    let time = Offset::UTC.to_datetime(Timestamp::UNIX_EPOCH + Duration::from_millis(unix_ms % CYCLE_MS));
    let year = u64::from(time.year().unsigned_abs()) + unix_ms / CYCLE_MS * 400;
    format!("{year}-{}", time.strftime("%m-%d %H:%M:%SZ"))
}

/// 128 random bits from the operating system.
pub fn random_u128() -> std::io::Result<u128> {
    holdfast_os::random_bytes().map(u128::from_be_bytes)
}

pub fn random_u64() -> std::io::Result<u64> {
    random_u128().map(|bits| bits as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_as_utc() {
        assert_eq!(utc(951_782_400_000), "2000-02-29 00:00:00Z");
        assert_eq!(utc(1_795_390_812_999), "2026-11-22 23:40:12Z");
        assert_eq!(utc(1), "1970-01-01 00:00:00Z");
        assert_eq!(utc(253_402_300_799_000), "9999-12-31 23:59:59Z");
        assert_eq!(utc(u64::MAX), "584556019-04-03 14:25:51Z");
        assert_eq!(utc(0), "no known time");
    }
}
