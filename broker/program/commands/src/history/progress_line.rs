//! Says now and then how much of a long step is done, and how long the rest may take.

use std::time::{Duration, Instant};

use holdfast_recovery::history::Progress;

const EVERY: Duration = Duration::from_secs(2);

pub struct ProgressLine {
    step: &'static str,
    began: Instant,
    next: Instant,
}

impl ProgressLine {
    pub fn new(step: &'static str) -> Self {
        Self { step, began: Instant::now(), next: Instant::now() + EVERY }
    }

    pub fn due(&mut self, progress: Progress) -> Option<String> {
        let now = Some(Instant::now()).filter(|now| *now >= self.next)?;
        self.next = now + EVERY;
        Some(format!("{}: {}", self.step, estimate(progress, now - self.began)))
    }
}

fn estimate(Progress { done, total }: Progress, elapsed: Duration) -> String {
    if done > total {
        return "past the range, to see how its last messages have ended".into();
    }
    let share = done.max(1) as f64 / total.max(1) as f64;
    let seconds = (elapsed.as_secs_f64() * (1.0 - share) / share).ceil();
    let left = if seconds < 120.0 { format!("{seconds} s") } else { format!("{:.0} min", seconds / 60.0) };
    format!("{:.0} %, about {left} left", (share * 100.0).floor())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_follows_from_the_share_that_is_done() {
        let said = |done, seconds| estimate(Progress { done, total: 100 }, Duration::from_secs(seconds));
        assert_eq!([said(25, 10), said(25, 100)], ["25 %, about 30 s left", "25 %, about 5 min left"]);
        assert!(said(101, 1).starts_with("past the range"));
    }
}
