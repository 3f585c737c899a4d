//! Decides when replicas of existing queues move to better members, for example in zones that were added later.
//!
//! The metadata determine the better places ([`holdfast_machines::meta::MetaMachine::next_relocation`]). Replicas move
//! one at a time, since each move copies a queue.

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{MetaCommand, RaftGroupMetadata, Relocation};
use holdfast_machines::time::{Duration, Instant};

use crate::api::{MoveReport, MoveState};
use crate::cluster::Cluster;
use crate::cluster::membership::member_list::MemberView;
use crate::cluster::volume_usage::disk_usage;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::placement::Placer;

/// All members must have been up for this long before replicas move. When one member restarts or joins, others often
/// follow.
pub(super) const CALM_FOR: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// As [`LOOK_EVERY`], while there is nothing to move.
const REST_FOR: Duration = Duration::from_secs(10);
/// A moving replica keeps leaderships where they are for at most this long. A long copy would otherwise keep all
/// leaders where the last failover left them.
const LEADERS_WAIT: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Relocations {
    next_look: Instant,
    /// The last group that was moved, and when the metadata were asked to move it.
    last: Option<(RaftGroupId, Instant)>,
    /// The metadata index at which all replicas were spread evenly. The check looks at all groups, so it is not
    /// repeated before the metadata change, unless sizes matter.
    even_at: Option<u64>,
}

fn planned_move(relocation: &Relocation, member_view: MemberView<'_>) -> MoveReport {
    let Relocation { group, from, to, why } = relocation;
    let voters = member_view.metadata.and_then(|meta| meta.group(*group)).map(|info| info.voters.clone());
    let here: Vec<_> = voters.into_iter().flatten().map(|voter| voter.member).collect();
    let there = here.iter().map(|member| if member == from { *to } else { *member }).collect();
    MoveReport {
        group: group.0,
        queues: member_view.queue_names(*group),
        from: member_view.names_of(here),
        to: member_view.names_of(there),
        state: MoveState::Next,
        why: why.clone(),
        since_ms: 0,
    }
}

impl Placer {
    pub(super) fn relocate(&mut self, cluster: &mut Cluster, cx: &Cx) {
        // Leaderships come first: each moves in a moment, and spreads the load at once.
        let leaders_to_move = self.rebalance.leading.is_some() || cx.now >= self.rebalance.look_again;
        if leaders_to_move || cx.now < self.rebalance.relocations.next_look {
            return;
        }
        let do_sizes_matter = cluster.volumes.has_large_replicas() || cluster.alarms.cluster.disk;
        let applied = (!do_sizes_matter).then(|| cluster.freshness.applied());
        if applied.is_some() && self.rebalance.relocations.even_at == applied {
            return;
        }
        let next = self.next_relocation(cluster, cx);
        self.rebalance.relocations.even_at = applied.filter(|_| next.as_ref().is_ok_and(Option::is_none));
        let next = next.unwrap_or_default();
        let pause = if next.is_none() { REST_FOR } else { LOOK_EVERY };
        self.rebalance.relocations.next_look = cx.now + pause;
        if let Some(Relocation { group, from, to, .. }) = next {
            self.rebalance.relocations.last = Some((group, cx.now));
            cluster.ask_metadata(MetaCommand::Relocate { group, from, to }, Waiter::Nobody);
        }
    }

    /// The group whose replica is moving, if this coordinator requested the move recently. A blocked move does not
    /// count.
    pub(super) fn relocating(&self, cluster: &Cluster, cx: &Cx) -> Option<RaftGroupId> {
        let (group, asked) = self.rebalance.relocations.last?;
        let settled = cluster.metadata()?.group(group).is_none_or(RaftGroupMetadata::is_settled);
        let held = self.rebalance.moves.get(&group).is_some_and(|known| known.note.held);
        let begins = cx.now.since(asked) < LOOK_EVERY;
        let is_recent = cx.now.since(asked) < LEADERS_WAIT;
        (!held && is_recent && (begins || !settled)).then_some(group)
    }

    /// Returns the next replica to move, or the reason why none may move.
    fn next_relocation(&self, cluster: &Cluster, cx: &Cx) -> Result<Option<Relocation>, String> {
        if let Some(why) = self.why_nothing_moves(CALM_FOR, cluster, cx) {
            return Err(why);
        }
        let Some(meta) = cluster.metadata() else { return Ok(None) };
        let usage = disk_usage(cluster);
        let alarmed = cluster.alarms.alarmed_members(cluster.me(), &cluster.network.peers);
        let Some((member, _)) = alarmed.first() else {
            return meta.next_relocation(&usage).map_err(|blocked| blocked.to_string());
        };
        // The other members go on during a disk alarm, and so does their balancing.
        match meta.next_relocation(&usage) {
            Ok(Some(next)) if cluster.reports_volumes() && !cluster.alarms.cluster.memory => Ok(Some(next)),
            _ => Err(format!("member '{}' is low on memory or disk", cluster.member_view().name_or_number(*member))),
        }
    }

    /// Returns the next moves with their reasons, and a description of the present state.
    pub(super) fn relocation_report(&self, cluster: &Cluster, cx: &Cx) -> (Vec<MoveReport>, String) {
        match self.next_relocation(cluster, cx) {
            Ok(next) => {
                let how =
                    if next.is_none() { "replicas are spread evenly" } else { "the next replicas are about to move" };
                (next.iter().map(|one| planned_move(one, cluster.member_view())).collect(), how.into())
            }
            Err(why) => (Vec::new(), format!("no replica is moved to spread them more evenly: {why}")),
        }
    }
}
