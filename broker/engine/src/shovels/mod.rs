//! Shovels and federation links: which of them this member runs, and their runners with their connections.
//!
//! | file | holds |
//! |---|---|
//! | `definitions`, `federated` | the links that the metadata ask for |
//! | `seats` | the member that runs a link: the leader of its local queue, or else of the metadata |
//! | `rights` | what a link may do, from the present tags and permissions of its author |
//! | `tending` | starts and stops runs, so that they match all this |
//! | `backlogs` | the queues of shovels from a local exchange |
//! | `runs` | a runner, and when it is polled |
//! | `ends` | its two connections: inner sessions, or connections that the driver makes |
//! | `crowding` | the budget for the messages that all links hold |
//! | `room` | the budget for the links themselves, with their bindings |
//! | `log`, `reports` | what links write to the log; their status and metrics |
//!
//! Raft is the only election, so two runs of a link may overlap for a moment. That loses nothing. A link without work
//! costs nothing in a round or a tick.

mod backlogs;
mod crowding;
mod definitions;
mod ends;
mod federated;
mod log;
mod reports;
mod rights;
mod room;
mod runs;
mod seats;
mod tending;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_queue::ids::GroupId;
use holdfast_queue::time::Instant;
use holdfast_shovel::plan::LinkName;

use crowding::Crowding;
use definitions::Definitions;
use ends::EndId;
use runs::{Run, RunId};
use tending::{Tending, Waiting};

#[derive(Default)]
pub(crate) struct Shovels {
    definitions: Definitions,
    tending: Tending,
    /// Also those that are stopping.
    runs: BTreeMap<RunId, Box<Run>>,
    /// A link has at most one run on a member.
    named: BTreeMap<LinkName, RunId>,
    /// The links whose seat is here, and that have no run.
    waiting: BTreeMap<LinkName, Waiting>,
    last_run: u64,
    /// The open connections of all runs, by their numbers.
    ends: BTreeMap<u64, EndId>,
    last_end: u64,
    /// The runs that have got an event since they were last polled.
    due: BTreeSet<RunId>,
    deadlines: BTreeSet<(Instant, RunId)>,
    /// How often runs were polled in the present round.
    passes: u32,
    /// The runs that federate a queue, by its group.
    watchers: BTreeSet<(GroupId, RunId)>,
    /// Those whose queue may have changed.
    stirred: BTreeSet<RunId>,
    crowding: Crowding,
    log: log::Allowance,
}

impl Shovels {
    /// Whether no link runs here, or is stopping.
    pub(crate) fn is_idle(&self) -> bool {
        self.runs.is_empty()
    }
}
