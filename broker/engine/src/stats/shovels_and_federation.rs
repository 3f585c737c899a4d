//! The types for the stats of shovels and federation links.

use holdfast_machines::meta::Pause;
use holdfast_shovel::link_config::{LinkKind, LinkName, Plan};
use holdfast_shovel::status::{Counts, State, Status};

use crate::stats::Rate;

/// A link that the metadata ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkReport {
    pub name: LinkName,
    /// The name of the member that runs it, or has found that it cannot run.
    pub member: Option<String>,
    /// Without a member, the state is `Starting` or `Paused`.
    pub status: Status,
    pub paused: Option<Pause>,
    /// Each end has only its first URI, without login and options. `None` if this build cannot read the parameter.
    pub plan: Option<Plan>,
    /// See [`Plan::warnings`].
    pub warnings: Vec<String>,
    /// Since the link began to run on its member.
    pub forwarded: Rate,
    /// When the link got its present state, in milliseconds since 1970; 0 without a member.
    pub since_ms: u64,
}

/// A link, as the member reports it that has to run it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnLink {
    pub name: LinkName,
    pub status: Status,
    pub forwarded: Rate,
    /// See [`LinkReport::since_ms`].
    pub since_ms: u64,
}

/// Sums over the links that one member has to run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkTotals {
    /// The number of links, in the order of [`Self::KINDS`] and [`Self::STATES`].
    pub by_state: [[u64; Self::STATES.len()]; Self::KINDS.len()],
    /// Since the member's start.
    pub counts: Counts,
    /// The memory of the messages that they hold.
    pub held_bytes: u64,
}

impl LinkTotals {
    /// Members tell each other the places in these two lists, so their orders must stay.
    pub const KINDS: [&str; 3] = ["shovel", "exchange", "queue"];
    pub const STATES: [(State, &str); 6] = [
        (State::Starting, "starting"),
        (State::Running, "running"),
        (State::Blocked, "blocked"),
        (State::Down, "down"),
        (State::Paused, "paused"),
        (State::Ended, "ended"),
    ];

    pub fn place_of_kind(kind: &LinkKind) -> usize {
        match kind {
            LinkKind::Shovel => 0,
            LinkKind::Exchange { .. } => 1,
            LinkKind::Queue { .. } => 2,
        }
    }

    pub fn place_of_state(state: State) -> usize {
        Self::STATES.iter().position(|(listed, _)| *listed == state).unwrap_or_default()
    }

    pub fn add(&mut self, kind: &LinkKind, state: State) {
        self.by_state[Self::place_of_kind(kind)][Self::place_of_state(state)] += 1;
    }
}
