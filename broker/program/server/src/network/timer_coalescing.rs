//! Aligns the periodic timers of all sockets so that they fire together, which saves thread wake-ups.
//!
//! Waking a thread costs more than the check that a timer triggers.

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
