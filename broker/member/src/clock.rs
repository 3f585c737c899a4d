//! The only place where this process reads clocks and gets random numbers for the deterministic core.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use holdfast_queue::time::Instant;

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
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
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
    let seconds = unix_ms / 1000;
    let (hour, minute, second) = (seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
    // Days since 0000-03-01, in eras of 400 years (146,097 days). Years begin in March, so that leap days are last.
    let days = seconds / 86_400 + 719_468;
    let (era, day) = (days / 146_097, days % 146_097);
    let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let (month, later) = if month < 10 { (month + 3, 0) } else { (month - 9, 1) };
    format!("{:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}Z", era * 400 + year + later)
}

/// 128 random bits from the operating system.
pub fn random_u128() -> std::io::Result<u128> {
    let mut bytes = [0; 16];
    let count = rustix::rand::getrandom(&mut bytes, rustix::rand::GetRandomFlags::empty())?;
    if count != bytes.len() {
        return Err(std::io::Error::other("the system gave too few random bytes"));
    }
    Ok(u128::from_be_bytes(bytes))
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
        assert_eq!(utc(0), "no known time");
    }
}
