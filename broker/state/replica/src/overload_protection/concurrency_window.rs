//! Limits how much work a member has in flight, much like TCP's congestion window. The limit halves when the member's
//! timer ticks run late, and grows slowly while they are on time.

use std::time::Duration;

/// A tick that is this late shows that a round had too much work. A container's CPU limit alone stops a process for
/// less, because its period is 100 ms.
pub(crate) const TOO_LATE: Duration = Duration::from_millis(100);
/// The smallest window is this part of the largest.
const RANGE: usize = 16;
/// A window that is not needed is at most this part of the largest.
const WHEN_IDLE: usize = 4;

/// Halves with each late tick, and grows slowly while ticks are on time.
#[derive(Clone, Copy, Debug)]
pub struct ConcurrencyWindow {
    size: usize,
    max: usize,
}

impl ConcurrencyWindow {
    pub fn new(max: usize) -> Self {
        Self { size: max, max }
    }

    pub fn size(&self) -> usize {
        self.size
    }

    /// Reduces an amount in the same proportion as this window is reduced.
    pub fn scale(&self, whole: usize) -> usize {
        whole.saturating_mul(self.size).div_ceil(self.max.max(1))
    }

    pub fn tick(&mut self, late: Duration) {
        if late >= TOO_LATE { self.halve() } else { self.size = self.max.min(self.size + 1) }
    }

    pub fn halve(&mut self) {
        self.size = (self.size / 2).max(self.max.div_ceil(RANGE));
    }

    /// Call this while no work waits. The next burst then gets a slow start, as in TCP: ticks that are on time without
    /// load do not show that the members could take a full window.
    pub fn mark_idle(&mut self) {
        self.size = self.size.min(self.max.div_ceil(WHEN_IDLE));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_shrinks_quickly_never_closes_and_grows_back() {
        let mut window = ConcurrencyWindow::new(64);
        let mut after = |ticks, late_ms| {
            (0..ticks).for_each(|_| window.tick(Duration::from_millis(late_ms)));
            window.size()
        };
        assert_eq!([after(9, 99), after(1, 100), after(99, 5_000), after(10, 0), after(99, 0)], [64, 32, 4, 14, 64]);
    }

    #[test]
    fn a_rest_makes_it_small_but_never_larger() {
        let mut window = ConcurrencyWindow::new(64);
        window.mark_idle();
        assert_eq!(window.size(), 16);
        window.halve();
        window.mark_idle();
        assert_eq!(window.size(), 8);
    }
}
