//! Numbers the consumers and `basic.get`s of one channel.

use std::collections::BTreeSet;

/// The numbers count up from 1, and begin again after `u32::MAX`.
#[derive(Debug, Default)]
pub(crate) struct ConsumerNumbers {
    pub last: u32,
    /// Those that were in use when the numbers last began again. They are left out until the next time.
    skipped: BTreeSet<u32>,
}

impl ConsumerNumbers {
    /// `in_use` is called only when the numbers begin again.
    pub fn next(&mut self, in_use: impl Fn() -> BTreeSet<u32>) -> u32 {
        loop {
            if self.last == u32::MAX {
                (self.last, self.skipped) = (0, in_use());
            }
            self.last += 1;
            if !self.skipped.remove(&self.last) {
                return self.last;
            }
        }
    }
}
