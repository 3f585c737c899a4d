//! Recognises a commit whose acknowledgements a failover may have lost.
//!
//! A client sends a transaction's acknowledgements just before its commit. If the connection fails between the two, the
//! client replays the transaction's beginning and its sends, and then commits. It never replays acknowledgements. Such a
//! commit comes right behind the replay, and the numbers of the commands before it have a gap.

use std::collections::BTreeSet;

/// A commit that has waited for the new connection comes within this time.
const REPLAY_US: u64 = 5_000_000;
/// Further commands count as lost, which at worst rolls a transaction back.
const MAX_COMMANDS: usize = 4096;
const COMMAND_BYTES: usize = 16;

/// What a transaction has tried to send.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Sends {
    #[default]
    Nothing,
    FromSessionWithoutConsumers,
    FromSessionWithConsumers,
}

/// The first commands of a client that has failed over.
#[derive(Debug)]
pub(crate) struct Replay {
    until_us: u64,
    /// Their numbers, which a client counts up over all its sessions.
    commands: BTreeSet<i32>,
    has_read_all: bool,
}

impl Replay {
    pub fn new(now_us: u64) -> Self {
        Self { until_us: now_us + REPLAY_US, commands: BTreeSet::new(), has_read_all: false }
    }

    pub fn input_ended(&mut self) {
        self.has_read_all = true;
    }

    /// Returns false if the replay has ended before this command. One that has waited behind others is never late.
    pub fn add(&mut self, command: i32, now_us: u64) -> bool {
        if self.commands.len() < MAX_COMMANDS {
            self.commands.insert(command);
        }
        !(std::mem::take(&mut self.has_read_all) && now_us > self.until_us)
    }

    /// For a transaction without acknowledgements. `begin` and `commit` are the numbers of these commands.
    pub fn may_have_lost_acks(&self, sends: Sends, begin: i32, commit: i32) -> bool {
        match sends {
            // Clients begin a transaction only with a send or a receive.
            Sends::Nothing => true,
            Sends::FromSessionWithoutConsumers => false,
            Sends::FromSessionWithConsumers => (begin..commit).any(|command| !self.commands.contains(&command)),
        }
    }

    pub fn size_bytes(&self) -> usize {
        self.commands.len() * COMMAND_BYTES
    }
}
