//! Counts the work that a connection causes, so that it can be stopped until its next turn.
//!
//! The broker's core has no clock to measure work. So it is estimated, in units of about what it takes to decode a
//! small frame.

use std::cell::Cell;

/// The work that a connection may cause before the others have their turns. The default is unlimited.
#[derive(Debug)]
pub struct Turn {
    limit: usize,
    spent: Cell<usize>,
}

impl Default for Turn {
    fn default() -> Self {
        Self::of(usize::MAX)
    }
}

impl Turn {
    /// A request that neither publishes nor settles a message.
    pub const CALL: usize = 32;
    /// Searching or encoding this many bytes is one unit.
    pub const BYTES_PER_UNIT: usize = 64;

    pub fn of(limit: usize) -> Self {
        Self { limit, spent: Cell::new(0) }
    }

    /// The cost of a request is known only afterwards, so the last one may exceed the limit.
    #[inline]
    pub fn spend(&self, units: usize) {
        self.spent.set(self.spent.get().saturating_add(units));
    }

    #[inline]
    pub fn spend_bytes(&self, bytes: usize) {
        self.spend(bytes.div_ceil(Self::BYTES_PER_UNIT));
    }

    pub fn spent(&self) -> usize {
        self.spent.get()
    }

    pub fn left(&self) -> usize {
        self.limit.saturating_sub(self.spent())
    }

    /// What was spent beyond the limit.
    pub fn excess(&self) -> usize {
        self.spent().saturating_sub(self.limit)
    }

    #[inline]
    pub fn is_over(&self) -> bool {
        self.spent() >= self.limit
    }
}
