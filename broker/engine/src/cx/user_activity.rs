//! Counts each user's recent messages in bounded memory, so that metrics can name the busiest users.
//!
//! The counters of connections cannot tell that, since some applications open a connection for each message.

use std::collections::BTreeMap;

use holdfast_machines::time::{Duration, Instant};

/// A rate covers between one and two windows.
const WINDOW: Duration = Duration::from_secs(30);
const MAX_USERS: usize = 2048;

#[derive(Debug, Default)]
struct Counts {
    previous: u64,
    present: u64,
}

impl Counts {
    fn sum(&self) -> u64 {
        self.previous + self.present
    }
}

#[derive(Debug, Default)]
pub(crate) struct UserActivity {
    users: BTreeMap<Box<str>, Counts>,
    previous_began: Instant,
    present_began: Instant,
}

impl UserActivity {
    pub(crate) fn count(&mut self, user: &str, messages: u64) {
        if let Some(counts) = self.users.get_mut(user) {
            counts.present += messages;
            return;
        }
        if self.users.len() >= MAX_USERS {
            self.forget_quieter_half();
        }
        self.users.insert(user.into(), Counts { previous: 0, present: messages });
    }

    fn forget_quieter_half(&mut self) {
        let mut sums: Vec<u64> = self.users.values().map(Counts::sum).collect();
        let median = *sums.select_nth_unstable(MAX_USERS / 2).1;
        self.users.retain(|_, counts| counts.sum() > median);
    }

    pub(super) fn tick(&mut self, now: Instant) {
        if now.since(self.present_began) >= WINDOW {
            self.previous_began = std::mem::replace(&mut self.present_began, now);
            self.users.retain(|_, counts| {
                counts.previous = std::mem::take(&mut counts.present);
                counts.previous > 0
            });
        }
    }

    /// In messages per 1,000 seconds.
    pub(crate) fn rates(&self, now: Instant) -> impl Iterator<Item = (&str, u64)> {
        let elapsed_ms = (now.since(self.previous_began).as_millis() as u64).max(1);
        self.users.iter().map(move |(user, counts)| (&**user, counts.sum().saturating_mul(1_000_000) / elapsed_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_user_outlasts_many_quiet_ones_and_is_forgotten_when_it_stops() {
        let mut activity = UserActivity::default();
        for device in 0..30_000 {
            activity.count(&format!("device-{device}"), 1);
            activity.count("busy", 1);
        }
        assert!(activity.users.len() <= MAX_USERS);
        let now = Instant::default() + WINDOW;
        activity.tick(now);
        assert_eq!(activity.rates(now).max_by_key(|(_, rate)| *rate), Some(("busy", 1_000_000)));
        activity.tick(now + WINDOW);
        assert!(activity.users.is_empty());
    }
}
