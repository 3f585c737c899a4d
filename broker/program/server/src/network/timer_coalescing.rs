//! Aligns the periodic checks of all sockets to common ticks, so that they share their wake-ups. Waking a thread costs
//! more than such a check.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::Instant;

const TICK: Duration = Duration::from_millis(250);

/// The last beat within `time` from now.
pub fn tick_within(time: Duration) -> Instant {
    static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);
    let latest = Instant::now() + time;
    let past_beat = latest.duration_since(*FIRST).as_nanos() % TICK.min(time).as_nanos().max(1);
    latest - Duration::from_nanos(past_beat as u64)
}
