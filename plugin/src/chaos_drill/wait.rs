//! A polling wait with a timeout, which regularly prints what it waits for.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::output::note;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const PRINT_INTERVAL: Duration = Duration::from_secs(15);

pub struct Wait {
    began: Instant,
    limit: Duration,
    said: Instant,
}

impl Wait {
    pub fn new(began: Instant, limit: Duration) -> Self {
        Self { began, limit, said: began }
    }

    pub fn left(&self) -> Duration {
        self.limit.saturating_sub(self.began.elapsed())
    }

    /// Pauses until the next look. False if the time is up.
    pub async fn goes_on(&mut self, why: &str) -> bool {
        if self.left().is_zero() {
            return false;
        }
        if self.said.elapsed() >= PRINT_INTERVAL {
            self.said = Instant::now();
            note(&format!("Waiting: {why}"));
        }
        sleep(POLL_INTERVAL).await;
        true
    }
}
