//! Runs this member's shovels and federation links, with their connections.
//!
//! | file | holds |
//! |---|---|
//! | `definitions`, `federation_links` | the links that the metadata ask for |
//! | `ownership` | the member that runs a link: the leader of its local queue, or else of the metadata |
//! | `permissions` | what a link may do, from the present tags and permissions of its author |
//! | `reconciler` | starts and stops runs, so that they match all this |
//! | `backlog_queues` | the queues of shovels from a local exchange |
//! | `runner_lifecycle` | a runner, and when it is polled |
//! | `connections` | its two connections: inner sessions, or connections that the driver makes |
//! | `shared_buffer_limit` | the budget for the messages that all links hold |
//! | `memory_budget` | the budget for the links themselves, with their bindings |
//! | `rate_limited_log`, `reports` | what links write to the log; their status and metrics |
//!
//! Raft is the only election, so two runs of a link may overlap for a moment. That loses nothing. A link without work
//! costs nothing in a round or a tick.

mod backlog_queues;
mod connections;
mod definitions;
mod federation_links;
mod memory_budget;
mod ownership;
mod permissions;
mod rate_limited_log;
mod reconciler;
mod reports;
mod runner_lifecycle;
mod shared_buffer_limit;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Instant;
use holdfast_shovel::link_config::LinkName;

use connections::EndId;
use definitions::Definitions;
use reconciler::{LinkReconciler, PendingLink};
use runner_lifecycle::{Run, RunId};
use shared_buffer_limit::LinkBackpressure;

#[derive(Default)]
pub(crate) struct Shovels {
    definitions: Definitions,
    reconciler: LinkReconciler,
    /// Also those that are stopping.
    runs: BTreeMap<RunId, Box<Run>>,
    /// A link has at most one run on a member.
    named: BTreeMap<LinkName, RunId>,
    /// The links that this member owns, and that have no run.
    waiting: BTreeMap<LinkName, PendingLink>,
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
    watchers: BTreeSet<(RaftGroupId, RunId)>,
    /// Those whose queue may have changed.
    stirred: BTreeSet<RunId>,
    backpressure: LinkBackpressure,
    log: rate_limited_log::LogBudget,
}

impl Shovels {
    /// Whether no link runs here, or is stopping.
    pub(crate) fn is_idle(&self) -> bool {
        self.runs.is_empty()
    }
}
