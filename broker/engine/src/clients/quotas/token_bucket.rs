//! The token bucket for one member's share of a cluster-wide rate limit.
//!
//! At each tick, the rate is divided among the members whose buckets are not full: in equal parts, but none gets more
//! than it lacks (max-min fairness). So no token is made twice, and none is wasted while a publisher waits.
//!
//! A message of any size passes while the balance is positive, and may leave a debt.

use holdfast_machines::time::Duration;

/// The buckets of all members together hold the tokens of this time.
const BURST_S: f64 = 1.0;

#[derive(Debug)]
pub(super) struct TokenBucket {
    pub(super) per_second: u64,
    balance: f64,
}

impl TokenBucket {
    /// A changed rate keeps the debt.
    pub(super) fn with_rate(before: Option<&TokenBucket>, per_second: u64, members: usize) -> Self {
        let full = capacity(per_second, members);
        Self { per_second, balance: before.map_or(full, |before| before.balance.min(full)) }
    }

    pub(super) fn tokens(&self) -> u64 {
        self.balance.ceil() as u64
    }

    pub(super) fn take(&mut self, tokens: u64) {
        self.balance -= tokens as f64;
    }

    pub(super) fn put_back(&mut self, tokens: u64) {
        self.balance += tokens as f64;
    }

    /// The least time until the debt is paid.
    pub(super) fn debt(&self) -> Duration {
        Duration::from_millis((-self.balance * 1000.0 / self.per_second.max(1) as f64).ceil() as u64)
    }

    /// Adds this member's part of the tokens of `elapsed`. Returns the rate that it has wanted, as `others` have.
    pub(super) fn refill(&mut self, elapsed: Duration, members: usize, others: impl Iterator<Item = u64>) -> u64 {
        let (full, seconds) = (capacity(self.per_second, members), elapsed.as_secs_f64());
        if self.balance >= full {
            return 0;
        }
        let wanted = (full - self.balance) / seconds;
        self.balance = full.min(self.balance + fair_share(self.per_second, others.collect()) * seconds);
        wanted.ceil() as u64
    }
}

fn capacity(per_second: u64, members: usize) -> f64 {
    per_second as f64 * BURST_S / members.max(1) as f64
}

/// The most that one member gets of `total`, while the others want these amounts.
fn fair_share(total: u64, mut others: Vec<u64>) -> f64 {
    others.sort_unstable();
    let mut left = total as f64;
    for (served, wanted) in others.iter().enumerate() {
        left -= (*wanted as f64).min(left / (others.len() + 1 - served) as f64);
    }
    left
}
