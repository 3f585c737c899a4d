//! Collects the shovel and federation traffic that one simulated cluster sends to another.
//!
//! [`crate::shovels`] carries it there.

use holdfast_engine::admin::{AdminReply, ManagementReply};
use holdfast_engine::{Input, Output};

use super::World;
use crate::Violation;

/// Connections from another cluster have numbers from this one on.
pub const FIRST_INBOUND_CONNECTION: u64 = 1 << 40;

#[derive(Debug)]
pub enum Outbound {
    /// An output for a connection that the member has dialled, or has accepted from another cluster.
    Output(Box<Output>),
    /// The member's process has ended.
    Ended { power_loss: bool },
}

impl World {
    /// The time of the next event.
    #[must_use]
    pub fn next_us(&self) -> Option<u64> {
        self.agenda.peek().map(|next| next.0.0)
    }

    pub(super) fn keep_link_reports(&mut self, reply: AdminReply) {
        if let AdminReply::Management(reply) = reply
            && let ManagementReply::Links(reports) = *reply
        {
            self.link_reports = reports;
        }
    }

    pub(super) fn arrive(&mut self, member: usize, life: u64, input: Input) -> Result<(), Violation> {
        if self.processes[member].life == life { self.give(member, input) } else { Ok(()) }
    }
}
