//! Converts between this machine's wall clock, which the brokers and the storage use, and the monotonic clock of the
//! ledger.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};

use crate::kubernetes::run;

/// Parses a time in the format of Kubernetes (RFC 3339).
///
/// # Errors
/// If it is not a valid time.
pub async fn parse(timestamp: &str) -> Result<SystemTime> {
    let since = run("date", &["--utc", "--date", timestamp, "+%s%N"], None).await?;
    Ok(UNIX_EPOCH + Duration::from_nanos(since.trim().parse()?))
}

/// Writes a time in the format of Kubernetes, with milliseconds.
///
/// # Errors
/// If it is before 1970.
pub async fn text(at: SystemTime) -> Result<String> {
    let since = at.duration_since(UNIX_EPOCH)?;
    let date = format!("@{}.{:03}", since.as_secs(), since.subsec_millis());
    Ok(run("date", &["--utc", "--date", &date, "+%FT%T.%3NZ"], None).await?.trim().to_owned())
}

/// Converts a time of the wall clock to the monotonic clock.
///
/// # Errors
/// If it is in the future, or before this machine started.
pub fn on_the_ledgers_clock(at: SystemTime) -> Result<Instant> {
    let ago = SystemTime::now().duration_since(at).context("a time that is to come")?;
    Instant::now().checked_sub(ago).context("a time before this machine started")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timestamps_are_converted_to_the_ledgers_clock() {
        let read = parse("1970-01-02T00:00:01.023Z").await.expect("a time");
        assert_eq!(read, UNIX_EPOCH + Duration::from_millis(86_401_023));
        assert_eq!(text(read).await.expect("a text"), "1970-01-02T00:00:01.023Z");
        assert!(parse("yesterday's").await.is_err());
        let (before, wall, after) = (Instant::now(), SystemTime::now(), Instant::now());
        let found = on_the_ledgers_clock(wall).expect("an instant");
        let slack = Duration::from_millis(100);
        assert!(found + slack >= before && found <= after + slack, "{:?}", found - before);
    }
}
