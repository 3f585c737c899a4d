//! Limits how much client input the member takes in during one iteration of its event loop (a *round*).
//!
//! The driver (the server or the simulator) applies the limit.

use crate::io::Input;

/// The most bytes of clients in a round of a member whose ticks are on time.
pub const ROUND_BYTES: usize = 4 << 20;
const ROUND_INPUTS: usize = 256;

/// What is left of a round's share for clients. The inputs of the journal and of other members come first and do not
/// count: they have the heartbeats, votes and leases, and they finish work, whereas clients begin it.
#[derive(Clone, Copy, Debug)]
pub struct InputBudget {
    inputs: usize,
    bytes: usize,
}

impl InputBudget {
    pub const NONE: Self = Self::of_bytes(0);

    pub const fn of_bytes(bytes: usize) -> Self {
        Self { inputs: ROUND_INPUTS, bytes }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn has_capacity(&self) -> bool {
        self.inputs > 0 && self.bytes > 0
    }

    pub fn count(&mut self, input: &Input) {
        self.inputs = self.inputs.saturating_sub(1);
        if let Input::ClientBytes { bytes, .. } = input {
            self.bytes = self.bytes.saturating_sub(bytes.len());
        }
    }
}
