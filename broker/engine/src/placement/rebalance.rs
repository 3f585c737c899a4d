//! Coordinates rebalancing: decides which Raft groups may move their replicas, and which member should lead each group.
//! It runs on the leader of the metadata Raft group.
//!
//! Only the coordinator sees all groups. It limits the moves in the whole cluster, because copies slow clients down.
//! Groups that lack voters have a higher limit of their own, because redundancy is urgent.
//!
//! A group's leader decides *how* the group moves (see [`crate::placement::mover`]). The state here may therefore be
//! lost: the next coordinator finds the same groups that are not at their target.

mod leaders;
mod leadership_backoff;
mod relocations;

use std::collections::{BTreeMap, VecDeque};

use holdfast_machines::ids::{MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::{MemberLifecycle, MetaCommand, MetaMachine, RaftGroupMetadata};
use holdfast_machines::time::{Duration, Instant};
use leadership_backoff::LeadershipBackoffs;
use relocations::Relocations;

use crate::api::{MoveReport, MoveState, RebalanceReport};
use crate::cluster::Cluster;
use crate::cluster::membership::member_list::MemberView;
use crate::cluster::metadata::freshness_leases::RUN_OUT_AFTER;
use crate::cluster::network::peer_message::{MoveStatus, PeerMessage};
use crate::cluster::network::peers::PeerChange;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::peer_protocol::health_samples::SpeedStatus;
use crate::placement::Placer;
use crate::placement::replica_lifecycle::is_given_up;

/// The number of groups that may change their replicas at a time because a policy or a leaving member requires it. Such
/// a move is mostly waiting: 40 short queues take 4.8 s with this limit, and 13.8 s one by one. Moves that only spread
/// the load are made one by one (see [`relocations`]).
const MOVES_AT_ONCE: usize = 4;
/// Further groups that may add missing voters at a time. The limit is high, because a group with too few voters may
/// lose messages if a disk fails. The copied bytes are limited on each member, so this only limits the number of steps.
const GROWING_AT_ONCE: usize = 128;
/// A blocked move is tried again after this time.
const HELD_RETRY: Duration = Duration::from_secs(3);
/// A move counts as blocked if the group's leader has not reported for this long.
const NO_NEWS: Duration = Duration::from_secs(2);
/// Leaderships move only if no member has started, or returned from a long absence, for this long.
const QUIET_FOR: Duration = Duration::from_secs(10);
/// A member that is suspected for less than this was only busy, or has lost some packets. Moves then wait for this long.
const BRIEF: Duration = Duration::from_secs(3);
/// A member must take over the leadership of a group within this time. Otherwise, the attempt is given up for a while.
const LEAD_WITHIN: Duration = Duration::from_secs(3);
/// A member that did not take over a group is not asked again for this long.
const LEAD_AGAIN: Duration = Duration::from_secs(60);
/// A member that gave up a leadership by itself does not get it back for this long. Its disk is probably slow, and a
/// single good report does not disprove that.
const GIVEN_UP_FOR: Duration = Duration::from_secs(600);
/// The leaders of all groups are checked at this interval while no leadership needs to move.
const LOOK_AGAIN: Duration = Duration::from_secs(5);
/// The pause after a leadership has gone to a member that was slow lately. If it is slow again under load, few queues
/// notice.
const RETURN_EVERY: Duration = Duration::from_secs(2);
const REPORTED_DONE: usize = 20;
/// A report lists at most this many moves. Of the others, it gives only the number.
const REPORTED: usize = 100;
/// The metadata are asked at this interval to remove a member that has no replicas left.
const REMOVE_EVERY: Duration = Duration::from_secs(2);

struct Move {
    since_ms: u64,
    /// When the last permit was sent. `leader` is the group's leader and term at that time.
    asked: Instant,
    leader: Option<(MemberId, u64)>,
    /// When the group's leader last reported.
    heard: Instant,
    note: MoveStatus,
}

/// The coordinator's state. It may be lost.
#[derive(Default)]
pub(crate) struct Rebalance {
    moves: BTreeMap<RaftGroupId, Move>,
    done: VecDeque<MoveReport>,
    /// The leadership that is being moved: the group, the new leader, and when this began.
    leading: Option<(RaftGroupId, MemberId, Instant)>,
    backoffs: LeadershipBackoffs,
    quiet_since: Instant,
    /// Since when members are suspected, unless that is longer ago than [`BRIEF`].
    suspected: BTreeMap<MemberId, Instant>,
    /// When a member last came, went or was suspected. Every member records this and `refusals`, because it may become
    /// the coordinator.
    disturbed: Instant,
    /// The search for misplaced leaders continues after this group.
    looked_at: RaftGroupId,
    /// When the leaders of all groups are checked next: at once if a group gets a new leader.
    look_again: Instant,
    /// See [`RETURN_EVERY`].
    paused_until: Instant,
    next_removal: Instant,
    /// Leaving members without a replica of the metadata, and when this was first noticed.
    out_of_touch: BTreeMap<MemberId, Instant>,
    relocations: Relocations,
    /// For the report: the leadership that is being moved, or the reason why none is moved.
    leaders: String,
}

fn unsettled(metadata: Option<&MetaMachine>) -> Vec<RaftGroupId> {
    let Some(meta) = metadata else { return Vec::new() };
    meta.unsettled().filter(|group| *group != RaftGroupId::META).collect()
}

/// Tells whether to try a blocked move again: after a while, or as soon as the group has another leader. The move
/// may have been blocked only because the old leader had lost its leadership.
fn is_due_again(group: RaftGroupId, known: &Move, leaders: &KnownLeaders, cx: &Cx) -> bool {
    let leader = leaders.announced(group);
    cx.now.since(known.asked) >= HELD_RETRY || leader.is_some() && leader != known.leader
}

/// Tells whether the group has fewer voters than it should. Damaged and lost voters do not count.
fn lacks_voters(group: RaftGroupId, metadata: Option<&MetaMachine>) -> bool {
    let Some(meta) = metadata else { return false };
    let Some(info) = meta.group(group) else { return false };
    let is_replaced = |member: MemberId| {
        meta.member(member).is_none_or(|member| matches!(member.lifecycle, MemberLifecycle::Replaced { .. }))
    };
    let counts = |voter: &&ReplicaId| !is_given_up(info, voter) && !is_replaced(voter.member);
    info.voters.iter().filter(counts).count() < info.target.voters.len()
}

fn move_report(group: RaftGroupId, known: &Move, member_view: MemberView<'_>) -> MoveReport {
    let meta = member_view.metadata;
    let info = meta.and_then(|meta| meta.group(group));
    let state = if known.note.held { MoveState::Held } else { MoveState::Running };
    MoveReport {
        group: group.0,
        queues: member_view.queue_names(group),
        from: member_view
            .names_of(info.map(|it| it.replicas().map(|replica| replica.member).collect()).unwrap_or_default()),
        to: member_view
            .names_of(info.map(|it| it.target.replicas().map(|replica| replica.member).collect()).unwrap_or_default()),
        state,
        why: known.note.text.clone(),
        since_ms: known.since_ms,
    }
}

impl Placer {
    /// Called when a member came, went or was suspected. Leaderships stay where they are for a while.
    pub(crate) fn peer_changed(&mut self, change: PeerChange, cx: &Cx) {
        let rebalance = &mut self.rebalance;
        rebalance.disturbed = cx.now;
        rebalance.suspected.retain(|_, since| cx.now.since(*since) < BRIEF);
        match change {
            PeerChange::Suspected { member } => drop(rebalance.suspected.insert(member, cx.now)),
            PeerChange::Returned { member, fresh_boot } => {
                if rebalance.suspected.remove(&member).is_none() || fresh_boot {
                    rebalance.quiet_since = cx.now;
                }
            }
        }
        self.clear_recent_backoffs(cx);
    }

    /// Removes the refusals of the last [`QUIET_FOR`], because a member is stopping or has failed. Its groups may have
    /// got new leaders before this was known. The member then seemed to have given them up because of a bad disk.
    pub(crate) fn clear_recent_backoffs(&mut self, cx: &Cx) {
        let recent = cx.now + (GIVEN_UP_FOR - QUIET_FOR);
        self.rebalance.backoffs.take_back_from(recent);
    }

    /// A member that is known to be slow says when it has recovered, so it need not wait for [`GIVEN_UP_FOR`].
    pub(super) fn clear_slow_member_backoffs(&mut self, cluster: &Cluster) {
        for (member, _) in cluster.slow_members() {
            self.rebalance.backoffs.take_back_all_of(member);
        }
    }

    /// Called when a group has another leader. The old one may have given up the leadership by itself, although it was
    /// well and nobody had asked it. It would soon give up the leadership again, so it is refused the group for a
    /// while.
    pub(crate) fn leader_replaced(&mut self, group: RaftGroupId, before: MemberId, cluster: &mut Cluster, cx: &Cx) {
        let Some(info) = cluster.metadata().and_then(|meta| meta.group(group)) else { return };
        // Do not refuse a group that is changing its replicas. The change may have required another leader.
        let would_return = info.target.preferred_leader == before && info.is_settled();
        let is_well = match cluster.network.peers.get(before) {
            _ if before == cluster.me() => !cluster.replicas.hosts().is_some_and(|host| host.is_draining()),
            Some(peer) => !peer.suspected && !peer.draining,
            None => false,
        };
        // A member without a lease tells when it has one again.
        let has_lease = !cluster.peer_leases.is_lacking(before);
        if would_return && is_well && has_lease && cx.now.since(self.rebalance.disturbed) >= QUIET_FOR {
            self.rebalance.backoffs.refuse(group, before, cx.now + GIVEN_UP_FOR);
        }
    }

    /// Called when some group has another leader, perhaps not the preferred one. The leaders are checked at once.
    pub(crate) fn leader_announced(&mut self, cx: &Cx) {
        self.rebalance.look_again = cx.now;
    }

    /// Called when this member becomes the coordinator. It knows only the metadata and the recorded refusals.
    pub(crate) fn begin_to_coordinate(&mut self, cx: &Cx) {
        let Rebalance { backoffs, disturbed, .. } = std::mem::take(&mut self.rebalance);
        self.rebalance = Rebalance { quiet_since: cx.now, backoffs, disturbed, ..Rebalance::default() };
    }

    /// Runs a round of coordination on the leader of group 0.
    pub(crate) fn coordinate(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        self.finish_moves(cluster);
        self.watch_capacity(cluster, cx);
        self.permit_moves(cluster, cx);
        self.remove_empty_members(cluster, cx);
        self.move_a_leader(cluster, cx);
        self.relocate(cluster, cx);
        self.raise_version(cluster, cx);
    }

    /// Tells whether a group that must change its replicas is blocked now.
    pub(crate) fn is_move_blocked(&self, group: RaftGroupId) -> bool {
        self.rebalance.moves.get(&group).is_some_and(|known| known.note.held)
    }

    fn finish_moves(&mut self, cluster: &Cluster) {
        let unsettled: std::collections::BTreeSet<RaftGroupId> = unsettled(cluster.metadata()).into_iter().collect();
        let finished: Vec<RaftGroupId> =
            self.rebalance.moves.keys().filter(|group| !unsettled.contains(group)).copied().collect();
        for group in finished {
            let Some(done) = self.rebalance.moves.remove(&group) else { continue };
            if cluster.metadata().is_none_or(|meta| meta.group(group).is_none()) {
                continue;
            }
            let mut report = move_report(group, &done, cluster.member_view());
            (report.state, report.why) = (MoveState::Done, String::new());
            self.rebalance.done.push_back(report);
            if self.rebalance.done.len() > REPORTED_DONE {
                self.rebalance.done.pop_front();
            }
        }
    }

    /// Permits moves up to the limits, and retries some blocked ones.
    fn permit_moves(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let now = cx.now;
        for group_move in self.rebalance.moves.values_mut() {
            if !group_move.note.held && now.since(group_move.heard) >= NO_NEWS {
                group_move.note = MoveStatus { held: true, text: "the group has no leader that answers".into() };
            }
        }
        let (growing, moving): (Vec<RaftGroupId>, Vec<RaftGroupId>) =
            unsettled(cluster.metadata()).into_iter().partition(|group| lacks_voters(*group, cluster.metadata()));
        let mut permitted = self.next_permits(&growing, GROWING_AT_ONCE, cluster, cx);
        permitted.extend(self.next_permits(&moving, MOVES_AT_ONCE, cluster, cx));
        for group in permitted {
            self.permit(group, cluster, cx);
        }
    }

    /// Selects the groups to permit. Groups that are already moving continue, and new groups fill up the limit
    /// `at_once`. In addition, up to `at_once` blocked groups are tried again if they are due.
    fn next_permits(&self, unsettled: &[RaftGroupId], at_once: usize, cluster: &Cluster, cx: &Cx) -> Vec<RaftGroupId> {
        let (mut permitted, mut fresh, mut again) = (Vec::new(), Vec::new(), Vec::new());
        for group in unsettled {
            match self.rebalance.moves.get(group) {
                None => fresh.push(*group),
                Some(group_move) if !group_move.note.held => permitted.push(*group),
                Some(group_move) if is_due_again(*group, group_move, &cluster.leaders, cx) => {
                    again.push((group_move.asked, *group))
                }
                Some(_) => {}
            }
        }
        permitted.extend(fresh.into_iter().take(at_once.saturating_sub(permitted.len())));
        again.sort_unstable();
        permitted.extend(again.into_iter().take(at_once).map(|(_, group)| group));
        permitted
    }

    fn permit(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let (now, since_ms) = (cx.now, cx.wall_ms);
        let leader = cluster.leaders.announced(group);
        let note = || MoveStatus { held: false, text: "begun".into() };
        let begun = || Move { since_ms, asked: now, leader, heard: now, note: note() };
        let known = self.rebalance.moves.entry(group).or_insert_with(begun);
        (known.asked, known.leader) = (now, leader);
        match leader {
            Some((leader, _)) => cluster.network.send_or_take(leader, PeerMessage::Permit { group }, cx),
            None => {
                self.move_reported(group, MoveStatus { held: true, text: "the group has no known leader".into() }, cx)
            }
        }
    }

    /// Answers the coordinator's permit for a group led here with the state of the move.
    pub(crate) fn take_permit(&mut self, from: MemberId, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let note = self.permitted(group, cluster, cx);
        cluster.network.send_or_take(from, PeerMessage::MoveStatus { group, note }, cx);
    }

    pub(crate) fn move_reported(&mut self, group: RaftGroupId, note: MoveStatus, cx: &Cx) {
        let now = cx.now;
        if let Some(known) = self.rebalance.moves.get_mut(&group) {
            known.heard = now;
            known.note = note;
        }
    }

    /// Removes leaving members from the metadata once they hold no replicas.
    fn remove_empty_members(&mut self, cluster: &mut Cluster, cx: &Cx) {
        let now = cx.now;
        if now < self.rebalance.next_removal {
            return;
        }
        let Some(meta) = cluster.metadata() else { return };
        let leaving = meta.members().filter(|(_, info)| info.lifecycle != MemberLifecycle::Present).map(|(id, _)| id);
        let holds = |id: &MemberId, metadata: bool| {
            meta.groups().any(|(group, info)| (group == RaftGroupId::META) == metadata && info.concerns(*id))
        };
        let empty: Vec<(MemberId, bool)> =
            leaving.filter(|id| !holds(id, false)).map(|id| (id, holds(&id, true))).collect();
        self.rebalance.next_removal = now + REMOVE_EVERY;
        self.rebalance.out_of_touch.retain(|member, _| empty.contains(&(*member, false)));
        for (member, follows) in empty {
            // A leaving member gives up its replica of the metadata last.
            if follows {
                cluster.ask_metadata(MetaCommand::RetireMember { member }, Waiter::Nobody);
                continue;
            }
            // The member no longer receives the metadata, but serves clients until its last lease expires. The member
            // must stay in the metadata until then, so that changes wait for this lease.
            let since = *self.rebalance.out_of_touch.entry(member).or_insert(now);
            if now.since(since) >= RUN_OUT_AFTER {
                cluster.ask_metadata(MetaCommand::RemoveMember { member }, Waiter::Nobody);
            }
        }
    }

    /// Moves one leadership to the preferred leader of its group, if nothing prevents it. After a failover or a
    /// restart, the members that stayed up lead too many groups.
    fn move_a_leader(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let now = cx.now;
        if let Some((group, to, since)) = self.rebalance.leading {
            let arrived = cluster.leaders.leader_of(group) == Some(to);
            if !arrived && now.since(since) < LEAD_WITHIN {
                return;
            }
            if !arrived {
                self.rebalance.backoffs.refuse(group, to, now + LEAD_AGAIN);
            }
            self.rebalance.leading = None;
        }
        self.rebalance.backoffs.forget_expired(now);
        if let Some(why) = self.why_nothing_moves(QUIET_FOR, cluster, cx) {
            self.rebalance.leaders = format!("leaders stay: {why}");
            return;
        }
        if now < self.rebalance.look_again.max(self.rebalance.paused_until) {
            return;
        }
        if let Some(group) = self.relocating(cluster, cx) {
            self.rebalance.leaders = format!("leaders stay until group {group} has moved");
            return;
        }
        let Some((group, to)) = self.next_misplaced_leader(cluster, cx) else {
            self.rebalance.look_again = now + LOOK_AGAIN;
            self.rebalance.leaders = self.balance_leaders(cluster, cx);
            return;
        };
        let goes = format!("group {group} goes to member {to}");
        // The text may already have the reason, from [`Placer::balance_leaders`].
        if !self.rebalance.leaders.starts_with(&goes) {
            self.rebalance.leaders = goes;
        }
        if cluster.speed_status_of(to) == SpeedStatus::Returning {
            self.rebalance.paused_until = now + RETURN_EVERY;
        }
        self.rebalance.leading = Some((group, to, now));
        if let Some((leader, _)) = cluster.leaders.announced(group) {
            cluster.network.send_or_take(leader, PeerMessage::Lead { group, to }, cx);
        }
    }

    /// Returns the reason if leaderships must stay where they are now, and also replicas whose move would only spread
    /// the load. They stay while any member is suspected, missing, not ready or handing over its leaderships, and for
    /// `quiet_for` after that, because a whole zone may be failing. After a brief suspicion, they stay only for [`BRIEF`].
    /// Members that leave the cluster do not count.
    pub(crate) fn why_nothing_moves(&self, quiet_for: Duration, cluster: &Cluster, cx: &Cx) -> Option<String> {
        let Some(meta) = cluster.metadata() else { return Some("there is no metadata yet".into()) };
        for (id, info) in
            meta.members().filter(|(id, info)| *id != cluster.me() && info.lifecycle == MemberLifecycle::Present)
        {
            let peer = cluster.network.peers.get(id);
            if peer.is_none_or(|peer| peer.suspected || !peer.ready) {
                return Some(format!("member '{}' is not up and ready", info.name));
            }
            if info.boot.is_none() || peer.is_some_and(|peer| Some(peer.boot) != info.boot) {
                return Some(format!("the boot of member '{}' is not registered", info.name));
            }
            if peer.is_some_and(|peer| peer.draining) {
                return Some(format!("member '{}' hands its leaderships over", info.name));
            }
        }
        if !cluster.readiness.was_ready() || cluster.replicas.hosts().is_some_and(|host| host.is_draining()) {
            return Some("this member is not ready or hands its leaderships over".into());
        }
        let waits = [(self.rebalance.quiet_since, quiet_for), (self.rebalance.disturbed, BRIEF)];
        let (_, wait) = waits.into_iter().find(|(since, wait)| cx.now.since(*since) < *wait)?;
        Some(format!("not all members were up for {} s", wait.as_secs()))
    }

    /// The next group that is not led by its preferred leader. The search continues after the last such group.
    fn next_misplaced_leader(&mut self, cluster: &mut Cluster, cx: &Cx) -> Option<(RaftGroupId, MemberId)> {
        let misplaced = |(id, info): (RaftGroupId, &RaftGroupMetadata)| {
            let to = info.target.preferred_leader;
            let leader = cluster.leaders.leader_of(id)?;
            let votes = info.voters.iter().any(|voter| voter.member == to);
            let may_move = leader != to && votes && !self.rebalance.moves.contains_key(&id);
            (may_move && self.can_take(id, to, cluster, cx)).then_some((id, to))
        };
        let meta = cluster.metadata()?;
        let is_passed = |(group, _): &(RaftGroupId, &RaftGroupMetadata)| *group <= self.rebalance.looked_at;
        let after = meta.groups().skip_while(is_passed).chain(meta.groups().take_while(is_passed)).find_map(misplaced);
        if let Some((group, _)) = after {
            self.rebalance.looked_at = group;
        }
        after
    }

    /// Returns the coordinator's state for the admin API, or `None` on other members.
    pub(crate) fn rebalance_report(&self, cluster: &Cluster, cx: &Cx) -> Option<RebalanceReport> {
        if !cluster.leaders.leads(RaftGroupId::META) {
            return None;
        }
        let meta = cluster.metadata()?;
        let unsettled = unsettled(cluster.metadata());
        let moves = self.rebalance.moves.iter().map(|(group, known)| move_report(*group, known, cluster.member_view()));
        let mut moves: Vec<MoveReport> = moves.take(REPORTED).collect();
        let (next, replicas) = self.relocation_report(cluster, cx);
        moves.extend(next);
        moves.extend(self.rebalance.done.iter().rev().cloned());
        let waiting = unsettled.iter().filter(|group| !self.rebalance.moves.contains_key(group)).count();
        let leaving = meta.members().filter(|(_, info)| info.lifecycle != MemberLifecycle::Present);
        Some(RebalanceReport {
            moves,
            unsettled: unsettled.len(),
            waiting,
            metadata_settled: meta.group(RaftGroupId::META).is_none_or(RaftGroupMetadata::is_settled),
            leaving: leaving.map(|(_, info)| info.name.clone()).collect(),
            replicas,
            leaders: self.rebalance.leaders.clone(),
            shortages: self.space_shortages(cx),
        })
    }
}
