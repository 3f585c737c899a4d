//! How many pieces of work a member has under way at once.

use std::time::Duration;

/// A tick that is this late shows that a round had too much work. A container's CPU limit alone stops a process for
/// less, because its period is 100 ms.
pub(crate) const TOO_LATE: Duration = Duration::from_millis(100);
/// The smallest window is this part of the largest.
const RANGE: usize = 16;

/// Halves with each late tick, and grows slowly while ticks are on time.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    size: usize,
    most: usize,
}

impl Window {
    pub fn new(most: usize) -> Self {
        Self { size: most, most }
    }

    pub fn size(&self) -> usize {
        self.size
    }

    /// Reduces an amount in the same proportion as this window is reduced.
    pub fn scale(&self, whole: usize) -> usize {
        whole.saturating_mul(self.size).div_ceil(self.most.max(1))
    }

    pub fn tick(&mut self, late: Duration) {
        let size = if late >= TOO_LATE { self.size / 2 } else { self.size + 1 };
        self.size = size.clamp(self.most.div_ceil(RANGE), self.most);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_shrinks_quickly_never_closes_and_grows_back() {
        let mut window = Window::new(64);
        let mut after = |ticks, late_ms| {
            (0..ticks).for_each(|_| window.tick(Duration::from_millis(late_ms)));
            window.size()
        };
        assert_eq!([after(9, 99), after(1, 100), after(99, 5_000), after(10, 0), after(99, 0)], [64, 32, 4, 14, 64]);
    }
}
