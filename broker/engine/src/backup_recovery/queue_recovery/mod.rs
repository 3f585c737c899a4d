//! Forcibly recovers individual queues whose Raft groups have permanently lost quorum.
//!
//! The metadata Raft group must still have its quorum.
//!
//! | module | holds |
//! |---|---|
//! | `plan` | which copy each group would continue from, and what would be lost |
//! | `quorum_checks` | whether the remaining voters are a majority, and whether they have all that was confirmed |
//! | `plan_execution` | asks the metadata's leader to carry a plan out, and answers the request |
//! | `decision` | the metadata's leader: fences the queues, checks them again, and decides |
//! | this file | takes an inventory of all members that answer, returns the plan, and has it carried out |
//!
//! No member is stopped for this recovery. A group without a majority makes no progress anyway. Group 0 accepts a plan
//! only if the queue's group has not begun another incarnation since. What members do about a new incarnation is in
//! `crate::backup_recovery::forced_raft_group_restart`. The recovery of a whole cluster, whose metadata have no
//! majority, is in `holdfast_recovery::forced_recovery`.
//!
//! The leader of group 0 recovers two kinds of queues without a request. The first kind are queues whose policies say
//! `ha-promote-on-failure: always`, once they have had no majority for [`crate::MemberConfig::recover_after`]. The
//! second kind are queues that lose no messages by the recovery, because only damaged replicas are missing, for example
//! one of two.

mod decision;
mod plan;
mod plan_execution;
mod quorum_checks;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{BootId, MemberId, RaftGroupId};
use holdfast_machines::meta::{MetaCommand, NextIncarnation, OffsetsCommand};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{AnyMachine, Machine, MachineVersion};
use holdfast_replica::Role;

use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::backup_recovery::queue_recovery::plan_execution::begin_incarnations;
use crate::cluster::Cluster;
use crate::cluster::membership::member_list::MemberView;
use crate::cluster::metadata::freshness_leases::first_round;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::pending_admin_requests::need_metadata;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::{AdminRequestId, Severity};
use crate::peer_protocol::raft_group_ids::GroupIncarnation;
use crate::peer_protocol::surviving_replica_report::CopyReport;
use crate::placement::Placer;
use crate::placement::replica_lifecycle::is_given_up;

pub use crate::api::queue_recovery_types::{
    BlockedQueue, DamagedQueue, KnownCopy, QueuePlan, QueueScope, RaftGroupRecoveryPlan,
};

/// All running members must report their copies within this time. Otherwise, the inventory ends without a result.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// The leader of group 0 looks at this interval for queues that it may recover by itself.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// A queue that lacks only damaged replicas is recovered after this time without a majority. Usual elections take less.
const HEALS_AFTER: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Purpose {
    /// A request for a plan, or, with `plan_hash`, to carry out that plan.
    Asked { request: AdminRequestId, scope: QueueScope, plan_hash: Option<String> },
    /// The leader of group 0 looks for queues that it may recover by itself.
    Policies,
    /// The decision with this number needs the reports.
    Decision(u64),
}

/// The members are being asked for their copies.
#[derive(Debug)]
struct ReplicaInventory {
    purpose: Purpose,
    due: Instant,
    waiting: BTreeSet<MemberId>,
    found: BTreeMap<MemberId, Vec<CopyReport>>,
    /// Groups that have found a leader since the inventory began. The reports about them are out of date.
    led: BTreeSet<RaftGroupId>,
}

#[derive(Default)]
pub(crate) struct QueueRecovery {
    inventories: BTreeMap<u64, ReplicaInventory>,
    last_round: u64,
    next_look: Instant,
    /// Groups that may be recovered without a request, and when each was first found without a majority.
    since: BTreeMap<RaftGroupId, Instant>,
    awaited: Vec<plan_execution::PendingRecovery>,
    /// The decisions, by the nonce that their incarnations have in common.
    decisions: BTreeMap<u64, decision::Decision>,
}

impl QueueRecovery {
    pub(crate) fn of(boot: BootId) -> Self {
        Self { last_round: first_round(boot), ..Self::default() }
    }

    /// Called when the group has a leader that serves clients.
    pub(crate) fn led(&mut self, group: RaftGroupId) {
        self.since.remove(&group);
        for inventory in self.inventories.values_mut() {
            inventory.led.insert(group);
        }
    }
}

impl Cx {
    fn incarnations_of<'a>(&mut self, groups: impl Iterator<Item = &'a RaftGroupRecoveryPlan>) -> Vec<NextIncarnation> {
        let nonce = self.rng.next_u64();
        groups.map(|group| group.next_incarnation(nonce)).collect()
    }
}

/// Returns a member that is up and has not reported, perhaps because it has just started. It may give queues their
/// majority back.
fn silent_in(inventory: &ReplicaInventory, member_view: MemberView<'_>) -> Option<MemberId> {
    let came = || member_view.others_up().find(|member| !inventory.found.contains_key(member));
    inventory.waiting.first().copied().or_else(came)
}

impl QueueRecovery {
    /// Plans the recovery of queues, or carries a plan out. The answer is sent when all members have reported their
    /// copies.
    pub(crate) fn recover_queues(
        &mut self,
        request: AdminRequestId,
        scope: QueueScope,
        plan_hash: Option<String>,
        placement: &Placer,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), AdminError> {
        need_metadata(cluster.metadata())?;
        let is_too_old = cluster.metadata().is_some_and(|meta| meta.version() < MachineVersion::OFFSET_GAPS);
        if scope.offset_gap.is_some() && is_too_old {
            let error = "the gap in offsets can be chosen once all members run this release";
            return Err(refused(AdminErrorKind::Conflict, error, "finish the upgrade first, or leave the option out"));
        }
        if !cluster.lease_fresh(cx) {
            let hint = "if the cluster has lost the majority of its members, recover it as a whole";
            let error = "this member has no quorum";
            return Err(refused(AdminErrorKind::Unavailable, error, hint));
        }
        cluster.admin_requests.expect_response(request, cx);
        self.begin_inventory(Purpose::Asked { request, scope, plan_hash }, placement, cluster, cx);
        Ok(())
    }

    fn begin_inventory(&mut self, purpose: Purpose, placement: &Placer, cluster: &mut Cluster, cx: &mut Cx) {
        self.last_round += 1;
        let (round, me) = (self.last_round, cluster.me());
        let waiting: BTreeSet<MemberId> = cluster.member_view().others_up().collect();
        for member in &waiting {
            cluster.network.send(*member, PeerMessage::AskCopies { round }, cx);
        }
        let found = BTreeMap::from([(me, Self::copies_standing_still(placement, cluster))]);
        let inventory = ReplicaInventory { purpose, due: cx.now + ANSWER_WITHIN, waiting, found, led: BTreeSet::new() };
        self.inventories.insert(round, inventory);
        self.end_inventories(cluster, cx);
    }

    pub(crate) fn copies_asked(from: MemberId, round: u64, placement: &Placer, cluster: &mut Cluster, cx: &mut Cx) {
        let copies = Self::copies_standing_still(placement, cluster);
        cluster.network.send(from, PeerMessage::Copies { round, copies }, cx);
    }

    pub(crate) fn copies_reported(
        &mut self,
        from: MemberId,
        round: u64,
        copies: Vec<CopyReport>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let Some(inventory) = self.inventories.get_mut(&round) else { return };
        if inventory.waiting.remove(&from) {
            inventory.found.insert(from, copies);
            self.end_inventories(cluster, cx);
        }
    }

    /// Reports on this member's copies of groups that seem to have no majority, and on its unusable copies.
    fn copies_standing_still(placement: &Placer, cluster: &Cluster) -> Vec<CopyReport> {
        let Some(host) = cluster.replicas.hosts() else { return Vec::new() };
        let me = cluster.me();
        let is_up =
            |member: MemberId| member == me || cluster.network.peers.get(member).is_some_and(|peer| !peer.suspected);
        let report = |group: RaftGroupId| {
            let status = host.status(group).filter(|_| group != RaftGroupId::META)?;
            let answers = |voter: &&holdfast_machines::ids::ReplicaId| {
                let known = status.peers.iter().find(|peer| peer.replica == **voter);
                is_up(voter.member) && known.is_none_or(|peer| peer.live || voter.member == me)
            };
            let up = status.voters.iter().filter(answers).count();
            let stands = status.quarantined.is_some()
                || cluster.replicas.is_of_earlier_incarnation(group)
                || (status.role != Role::Forming && (status.leader.is_none() || up <= status.voters.len() / 2));
            if !stands {
                // The group makes progress. A report would take long, because `messages_in` counts messages one by one.
                return None;
            }
            let machine = host.machine(group).and_then(AnyMachine::queue);
            let messages = machine.into_iter().flat_map(|machine| machine.queues());
            let dead_letters = machine.map_or(0, |machine| machine.dead_letter_count());
            let missing = host.missing_payloads(group);
            let incomplete = machine.filter(|_| !missing.is_empty());
            let lacks = incomplete.map_or(0, |machine| machine.messages_in(&|index| missing.contains(index)));
            Some(CopyReport {
                group,
                incarnation: GroupIncarnation::from(status.key),
                generation: status.generation,
                last_term: host.last_term(group),
                last_index: status.last,
                commit: status.commit,
                stamped_ms: machine.map_or(0, |machine| machine.time_ms()),
                messages: messages.map(|(_, stats)| stats.ready + stats.unacked).sum::<u64>() + dead_letters,
                lacks,
                memberships: host.memberships(group),
                damage: status.quarantined.clone(),
            })
        };
        let lost = placement.lost_replicas(cluster).map(|group| CopyReport {
            group,
            damage: Some("the disk has lost it".into()),
            ..CopyReport::default()
        });
        host.groups().filter_map(report).chain(lost).collect()
    }

    /// Ends the inventories for which all members have reported, or whose time is up.
    fn end_inventories(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let now = cx.now;
        let done = |(round, inventory): (&u64, &ReplicaInventory)| {
            (inventory.waiting.is_empty() || now >= inventory.due).then_some(*round)
        };
        let done: Vec<u64> = self.inventories.iter().filter_map(done).collect();
        for round in done {
            let Some(inventory) = self.inventories.remove(&round) else { continue };
            match inventory.purpose.clone() {
                Purpose::Asked { request, scope, plan_hash } => {
                    if let Err(error) =
                        self.inventory_finished(request, &scope, plan_hash.as_deref(), &inventory, cluster, cx)
                    {
                        cluster.admin_requests.reply(request, Err(error), cx);
                    }
                }
                Purpose::Policies => self.recover_by_policy(&inventory, cluster, cx),
                Purpose::Decision(nonce) => self.decide(nonce, &inventory, cluster, cx),
            }
        }
    }

    fn inventory_finished(
        &mut self,
        request: AdminRequestId,
        scope: &QueueScope,
        plan_hash: Option<&str>,
        inventory: &ReplicaInventory,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), AdminError> {
        if let Some(silent) = silent_in(inventory, cluster.member_view()) {
            let name = cluster.member_view().name_or_number(silent);
            let error = format!("member '{name}' is up but has not reported its replicas");
            return Err(refused(AdminErrorKind::Unavailable, error, "retry shortly"));
        }
        let Some(meta) = cluster.metadata() else { return need_metadata(cluster.metadata()) };
        let plan = QueuePlan::make(meta, &inventory.found, scope);
        if plan.groups.iter().any(|group| inventory.led.contains(&RaftGroupId(group.group))) {
            let error = "an unavailable queue has elected a leader in the meantime";
            return Err(refused(AdminErrorKind::Unavailable, error, "retry shortly"));
        }
        let Some(plan_hash) = plan_hash else {
            cluster.admin_requests.reply(request, Ok(AdminReply::QueuePlan(Box::new(plan))), cx);
            return Ok(());
        };
        let hash = plan.hash();
        if hash != plan_hash {
            let error = format!("the plan is {hash} now, not {plan_hash}: nothing was changed");
            return Err(refused(
                AdminErrorKind::Conflict,
                error,
                "read the new plan, and apply that if it is what you want",
            ));
        }
        if let Some(queue) = plan.damaged.first().filter(|_| plan.groups.is_empty()) {
            return Err(refused(AdminErrorKind::Conflict, queue.describe(), DamagedQueue::REMEDY));
        }
        if plan.groups.is_empty() {
            let error = "every queue has quorum, or regains it when the unavailable members return";
            return Err(refused(AdminErrorKind::Conflict, error, "nothing was changed"));
        }
        let incarnations = cx.incarnations_of(plan.groups.iter());
        if let Some(size) = scope.offset_gap {
            // The decision takes longer than this command. Should it not, the offsets jump.
            let incarnations = incarnations.iter().map(|it| (it.group, it.incarnation())).collect();
            let command = OffsetsCommand::ChooseGap { incarnations, size };
            cluster.ask_metadata(MetaCommand::Offsets { command }, Waiter::Nobody);
        }
        self.begin_incarnations_for(request, incarnations, cluster, cx);
        Ok(())
    }

    /// Ends inventories. On the leader of group 0, also looks for queues that it may recover by itself.
    pub(crate) fn tick(&mut self, placement: &Placer, cluster: &mut Cluster, cx: &mut Cx) {
        if !self.inventories.is_empty() {
            self.end_inventories(cluster, cx);
        }
        if !self.awaited.is_empty() {
            self.answer_awaited(cluster, cx);
        }
        if !self.decisions.is_empty() {
            self.tick_decisions(placement, cluster, cx);
        }
        if cx.now < self.next_look {
            return;
        }
        self.next_look = cx.now + LOOK_EVERY;
        let leads = cluster.leaders.leads(RaftGroupId::META) && cluster.lease_fresh(cx);
        let promotes =
            || cx.config.recover_after.is_some() && cluster.metadata().is_some_and(|meta| meta.promotes_any());
        let may_be = leads && (promotes() || Self::waits_for_damaged(placement, cluster));
        if !may_be {
            self.since.clear();
            return;
        }
        if self.inventories.values().all(|inventory| inventory.purpose != Purpose::Policies) {
            self.begin_inventory(Purpose::Policies, placement, cluster, cx);
        }
    }

    /// Tells whether some group has not replaced a damaged replica yet. The group may have no majority until then.
    fn waits_for_damaged(placement: &Placer, cluster: &Cluster) -> bool {
        let Some(meta) = cluster.metadata() else { return false };
        let waits = |group: RaftGroupId| {
            let info = meta.group(group).filter(|_| placement.is_move_blocked(group));
            info.is_some_and(|info| info.voters.iter().any(|voter| is_given_up(info, voter)))
        };
        meta.unsettled().any(waits)
    }

    fn recover_by_policy(&mut self, inventory: &ReplicaInventory, cluster: &mut Cluster, cx: &mut Cx) {
        let (now, by_policy) = (cx.now, cx.config.recover_after);
        let Some(meta) = cluster.metadata().filter(|_| silent_in(inventory, cluster.member_view()).is_none()) else {
            return;
        };
        let scope = QueueScope { even_if_away: true, queue: None, offset_gap: None };
        let plan = QueuePlan::make(meta, &inventory.found, &scope);
        let timeout = |group: &RaftGroupRecoveryPlan| match group.heals {
            true => Some(HEALS_AFTER),
            false => by_policy.filter(|_| group.blocker().is_none()),
        };
        let stands_still = |group: &&RaftGroupRecoveryPlan| !inventory.led.contains(&RaftGroupId(group.group));
        let willing = plan.groups.iter().filter(stands_still);
        let willing: BTreeMap<RaftGroupId, Duration> =
            willing.filter_map(|group| Some((RaftGroupId(group.group), timeout(group)?))).collect();
        let since = &mut self.since;
        since.retain(|group, _| willing.contains_key(group));
        for group in willing.keys() {
            since.entry(*group).or_insert(now);
        }
        let is_due = |group: &&RaftGroupRecoveryPlan| {
            let id = RaftGroupId(group.group);
            willing.get(&id).is_some_and(|timeout| now.since(since[&id]) >= *timeout)
        };
        let due: Vec<&RaftGroupRecoveryPlan> = plan.groups.iter().filter(is_due).collect();
        if due.is_empty() || !cluster.leaders.leads(RaftGroupId::META) {
            return;
        }
        for group in &due {
            let why = match group.heals {
                true => "all that it lacks are damaged replicas",
                false => "its policy lets it go on without a majority",
            };
            cx.event(Severity::Warning, format!("{why}: {}", group.describe()));
        }
        let incarnations = cx.incarnations_of(due.into_iter());
        begin_incarnations(incarnations, &cluster.leaders, &mut cluster.network, cx);
    }
}
