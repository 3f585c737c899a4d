//! Responds to declarations that change nothing from this member's copy of the metadata.
//!
//! See docs/internals/decisions.md, "Repeated declarations".

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{MetaCommand, MetaReply};
use holdfast_machines::planted_bug;
use holdfast_machines::time::Instant;

use crate::cluster::Cluster;
use crate::cluster::metadata::freshness_leases::RUN_OUT_AFTER;
use crate::cluster::network::loopback::ToSelf;
use crate::command_waiters::Waiter;
use crate::cx::Cx;

/// A channel's next call begins in the round that answers its last one. Without a limit, a client that awaits no
/// response could make that round last for seconds.
const MAX_READS_PER_ROUND: u32 = 1024;

/// How far every member with a usable lease is known to have applied the metadata.
#[derive(Default)]
pub(crate) struct Visibility {
    index: u64,
    /// An index that was applied here, and when all leases from before it will have ended.
    next: Option<(u64, Instant)>,
}

impl Visibility {
    /// The leader sends the response to a command only once its entry is visible.
    pub(super) fn response_arrived(&mut self, index: u64) {
        self.index = self.index.max(index);
    }

    pub(super) fn tick(&mut self, applied: u64, now: Instant) {
        if let Some((index, _)) = self.next.take_if(|(_, at)| *at <= now) {
            self.index = self.index.max(index);
        }
        if applied > self.index {
            self.next.get_or_insert((applied, now + RUN_OUT_AFTER));
        }
    }
}

/// Counts the requests of a round that do without a log entry.
#[derive(Default)]
pub(crate) struct ReadBudget(u32);

impl ReadBudget {
    pub(crate) fn take(&mut self) -> bool {
        self.0 = self.0.saturating_add(1);
        self.0 <= MAX_READS_PER_ROUND
    }

    pub(crate) fn end_round(&mut self) {
        self.0 = 0;
    }
}

/// As [`Cluster::ask_metadata`], but a declaration that changes nothing may get its response in this round.
pub(crate) fn ask_unless_repeated(command: MetaCommand, waiter: Waiter, cluster: &mut Cluster, cx: &Cx) {
    match local_reply(&command, cluster, cx).filter(|_| cluster.read_budget.take()) {
        Some(reply) => cluster.network.send_to_self(ToSelf::Response(waiter, reply)),
        None => cluster.ask_metadata(command, waiter),
    }
}

fn local_reply(command: &MetaCommand, cluster: &Cluster, cx: &Cx) -> Option<MetaReply> {
    let meta = cluster.metadata()?;
    let repeated = meta.repeated_declaration(command)?;
    let may_be_deleting = meta.last_seq(cluster.local.boot()) < cluster.metadata_requests.last_possible_deletion;
    let may_respond = cluster.takes_requests(cx) && !cluster.effect_barrier.is_closed(cx.now);
    (may_respond && !may_be_deleting && is_visible(repeated.exists_since, cluster)).then_some(repeated.reply)
}

/// Whether every member with a lease has an object that exists since this index, or since an unknown one.
pub(crate) fn is_visible(exists_since: Option<u64>, cluster: &Cluster) -> bool {
    planted_bug!(RedeclaredTooEarly => return true);
    let applied = || cluster.replicas.hosts().map(|hosts| hosts.applied(RaftGroupId::META));
    exists_since.or_else(applied).is_some_and(|index| index <= cluster.freshness.visibility.index)
}
