//! Moves a Raft group from its present replicas to its target replicas, one membership change at a time.
//!
//! The group's leader does this, because only it knows how far each replica has caught up. The leader of group 0
//! decides when (see [`crate::placement::rebalance`]). The next step follows from the group's membership and its target
//! alone, so a new leader continues where the last one stopped.
//!
//! Group 0 records each change before the next one begins. A replica that is neither in the record nor in the target
//! never returns, and its member may destroy it.

use std::collections::BTreeMap;

use holdfast_machines::ids::{MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::{MetaCommand, RaftGroupMetadata, Target};
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::{CAUGHT_UP_LAG, MembershipChange, ProposeError, RaftGroupStatus};

use crate::api::alarm_types::Alarms;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::MoveStatus;
use crate::cluster::network::peers::Peer;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::placement::Placer;

/// The permission to move a group is valid for this long. The leader of group 0 renews it several times in this period.
const PERMIT_FOR: Duration = Duration::from_secs(1);
/// A member whose disk has not finished a write for this long gets no new replicas, and its replicas do not become
/// voters.
const DISK_HANGS: Duration = Duration::from_secs(2);
/// A move without progress for this long lets other moves go first. Progress is counted in whole percent, and one
/// percent of a large copy may take a while.
const GIVES_WAY_AFTER: Duration = Duration::from_secs(120);
/// The metadata are asked again to record a membership at this interval.
const RECORD_EVERY: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The group has its target replicas.
    Settled,
    /// Group 0 must first record the group's present membership.
    Record,
    Change(MembershipChange),
    /// The leader's own replica must leave the group. Before that, the leadership moves to this member.
    Transfer(MemberId),
    /// The move continues by itself. The text says what it waits for.
    Wait(String),
    /// The move is blocked. The text says why.
    Held(String),
}

/// Returns the next step for a group that `me` leads. `live` tells whether a member answers and can write to its disk,
/// and `roomy` whether the disk has space for another replica. `stuck` means that the move has made no progress for
/// long.
///
/// New replicas join as learners, and become voters once they have caught up. Old replicas leave last. A new voter
/// replaces an old one in a joint change, so the group never has fewer voters than before. Voters are exchanged one at
/// a time. A majority of all voters then includes a majority of each half, and leases rely on this.
pub(crate) fn next_step(
    me: MemberId,
    info: &RaftGroupMetadata,
    status: &RaftGroupStatus,
    stuck: bool,
    live: &dyn Fn(MemberId) -> bool,
    roomy: &dyn Fn(MemberId) -> bool,
) -> Step {
    if status.changed_at > info.changed_at {
        return match status.change_durable {
            true => Step::Record,
            false => Step::Wait("too few replicas have stored the commit of the last change".into()),
        };
    }
    if status.changed_at < info.changed_at {
        return Step::Wait("this member has not caught up with the group's last change".into());
    }
    if status.joint {
        return Step::Change(MembershipChange::LeaveJoint);
    }
    let target = &info.target;
    let wanted = |replica: &ReplicaId| target.replicas().any(|it| it == *replica);
    // Remove each learner that is not in the target. Only an up-to-date learner whose member is to get a later replica
    // may stay for a while: until a target voter has joined, the learner keeps new messages on a second disk.
    let is_free = |member: MemberId| status.voters.iter().chain(&status.learners).all(|there| there.member != member);
    let is_coming = |voter: &ReplicaId| {
        let is_next = || is_free(voter.member) && roomy(voter.member);
        live(voter.member) && (status.learners.contains(voter) || is_next())
    };
    let is_any_coming = !stuck && target.voters.iter().any(is_coming);
    let stays = |learner: &ReplicaId| {
        is_any_coming && is_caught_up(status, *learner) && target.replica_on(learner.member).is_some()
    };
    if let Some(stale) = status.learners.iter().find(|learner| !wanted(learner) && !stays(learner)) {
        return Step::Change(MembershipChange::Remove(*stale));
    }
    // A member has at most one replica of a group, so its old replica must leave before the new one joins.
    let is_succeeded = |voter: &&ReplicaId| target.replica_on(voter.member).is_some_and(|it| it != **voter);
    let succeeded: Vec<ReplicaId> = status.voters.iter().filter(is_succeeded).copied().collect();
    let is_followed = |replica: &ReplicaId| status.learners.iter().any(|learner| learner.member == replica.member);
    let here = |replica: &ReplicaId| status.voters.contains(replica) || is_followed(replica);
    let missing: Vec<ReplicaId> = target.replicas().filter(|replica| !here(replica)).collect();
    let is_alone = |replica: &&ReplicaId| succeeded.iter().all(|old| old.member != replica.member);
    if stuck || !is_majority_coming(info, status, live) {
        // Voters join before learners. The member that joined the cluster last comes first, because its disk is
        // probably blank. Other members may have to give up a copy of an earlier incarnation.
        let can_come = missing.iter().filter(is_alone).filter(|new| live(new.member) && roomy(new.member));
        if let Some(new) = can_come.max_by_key(|replica| (target.voters.contains(replica), replica.member)) {
            return Step::Change(MembershipChange::AddLearner(*new));
        }
    }
    // Replicas that are to join without the older messages do not delay the exchange of voters.
    let (waiting, missing): (Vec<ReplicaId>, Vec<ReplicaId>) =
        missing.iter().partition(|replica| target.waits(replica.member));
    match (exchange_voters(me, info, status, live, &missing, &succeeded), waiting.first()) {
        (Step::Settled, Some(absent)) => {
            Step::Held(format!("member {} should get a replica, but is unresponsive or has a full disk", absent.member))
        }
        (step, _) => step,
    }
}

/// Tells whether the present learners will give the group a majority of its target voters. [`next_step`] then adds no
/// other replica, so that the group soon has this majority. Until then, other members keep their copies of an earlier
/// incarnation (see [`crate::backup_recovery::forced_raft_group_restart`]).
fn is_majority_coming(info: &RaftGroupMetadata, status: &RaftGroupStatus, live: &dyn Fn(MemberId) -> bool) -> bool {
    let (wanted, voters) = (&info.target.voters, status.voters.len());
    let joining = status.learners.iter().filter(|learner| wanted.contains(learner) && live(learner.member)).count();
    voters <= wanted.len() / 2 && voters + joining > wanted.len() / 2
}

fn remove(replica: ReplicaId) -> Step {
    Step::Change(MembershipChange::Remove(replica))
}

/// Replaces the present voters by the target voters, after all learners that can join have joined. Replicas in
/// `missing` cannot join yet. Those in `succeeded` must leave before their members' new replicas can join.
fn exchange_voters(
    me: MemberId,
    info: &RaftGroupMetadata,
    status: &RaftGroupStatus,
    live: &dyn Fn(MemberId) -> bool,
    missing: &[ReplicaId],
    succeeded: &[ReplicaId],
) -> Step {
    let target = &info.target;
    let joining: Vec<ReplicaId> =
        target.voters.iter().filter(|voter| status.learners.contains(voter)).copied().collect();
    let mut leaving: Vec<ReplicaId> =
        status.voters.iter().filter(|voter| !target.voters.contains(voter) && voter.member != me).copied().collect();
    let is_useful = |voter: &ReplicaId| live(voter.member) && !succeeded.contains(voter);
    leaving.sort_by_key(|voter| (is_useful(voter), *voter));
    let leave = |voter: ReplicaId| match target.learners.contains(&voter) {
        true => (vec![voter], Vec::new()),
        false => (Vec::new(), vec![voter]),
    };
    let is_ready = |replica: &&ReplicaId| live(replica.member) && is_caught_up(status, **replica);
    if let Some(ready) = joining.iter().find(is_ready) {
        // While the group lacks voters, add the new voter and keep the old ones that answer. Other new voters may take
        // long to join.
        let lacks_voters = status.voters.len() < target.voters.len();
        let Some(voter) = leaving.first().filter(|voter| !lacks_voters || !is_useful(voter)) else {
            return Step::Change(MembershipChange::Promote(*ready));
        };
        let (demote, remove) = leave(*voter);
        return Step::Change(MembershipChange::Swap { promote: vec![*ready], demote, remove });
    }
    if let Some(learner) = joining.iter().find(|learner| live(learner.member)) {
        return Step::Wait(match lag(status, *learner) {
            Some(lag) => format!("replica {learner} is catching up: {lag} entries to go"),
            None => format!("replica {learner} is catching up: it has nothing yet"),
        });
    }
    // Old replicas with a successor on the same member leave one at a time. Each successor becomes a voter before the
    // next one leaves.
    if let Some(old) = succeeded.iter().find(|old| old.member != me) {
        return remove(*old);
    }
    if !succeeded.is_empty() {
        // This member's own replica must be replaced. If no other voter is in the target, any other voter may lead
        // meanwhile.
        let other = status.voters.iter().find(|voter| voter.member != me && live(voter.member));
        return match (hand_over(me, info, status, live), other) {
            (Step::Held(_), Some(other)) => Step::Transfer(other.member),
            (step, _) => step,
        };
    }
    if let Some(learner) = joining.first() {
        return Step::Held(format!("replica {learner} or its disk is unresponsive"));
    }
    if let Some(full) = missing.iter().find(|replica| live(replica.member)) {
        return Step::Held(format!("the disk of member {} is nearly full", full.member));
    }
    if let Some(absent) = missing.first() {
        return Step::Held(format!("member {} or its disk is unresponsive", absent.member));
    }
    if let Some(voter) = leaving.first() {
        // Keep an answering voter in place of a target voter that does not answer. Otherwise, too few voters would
        // answer.
        let answering = status.voters.iter().filter(|voter| live(voter.member)).count();
        if let Some(absent) = target.voters.iter().find(|wanted| !live(wanted.member))
            && live(voter.member)
            && answering <= target.voters.len()
        {
            return Step::Held(format!("replica {voter} stays while replica {absent} or its disk is unresponsive"));
        }
        let (demote, remove) = leave(*voter);
        return Step::Change(match remove.first() {
            Some(voter) => MembershipChange::Remove(*voter),
            None => MembershipChange::Swap { promote: Vec::new(), demote, remove },
        });
    }
    if target.voters.iter().all(|voter| voter.member != me) {
        return hand_over(me, info, status, live);
    }
    Step::Settled
}

fn is_caught_up(status: &RaftGroupStatus, replica: ReplicaId) -> bool {
    let peer = status.peers.iter().find(|peer| peer.replica == replica);
    peer.is_some_and(|peer| peer.is_caught_up() && peer.matched > 0 && peer.lag <= CAUGHT_UP_LAG)
}

/// The number of entries that a replica lacks. `None` if it does not answer or has no entry yet.
fn lag(status: &RaftGroupStatus, replica: ReplicaId) -> Option<u64> {
    let peer = status.peers.iter().find(|peer| peer.replica == replica)?;
    (peer.live && peer.matched > 0).then_some(peer.lag)
}

/// Transfers leadership to the preferred leader, or else to another voter that stays.
fn hand_over(
    me: MemberId,
    info: &RaftGroupMetadata,
    status: &RaftGroupStatus,
    live: &dyn Fn(MemberId) -> bool,
) -> Step {
    let stays = |voter: &&ReplicaId| info.target.voters.contains(voter) && voter.member != me && live(voter.member);
    let heirs = status.voters.iter().filter(stays).map(|voter| voter.member);
    match heirs.min_by_key(|member| (*member != info.target.preferred_leader, *member)) {
        Some(heir) => Step::Transfer(heir),
        None => Step::Held("the leader has to leave, but no remaining voter responds".into()),
    }
}

struct Progress {
    target: Target,
    /// The index of the last membership change, and two sums over all future voters: their matched indexes, and the
    /// percentages of their snapshots.
    furthest: (u64, u64, u64),
    since: Instant,
}

#[derive(Default)]
pub(crate) struct Mover {
    permits: BTreeMap<RaftGroupId, Instant>,
    progress: BTreeMap<RaftGroupId, Progress>,
    recorded: BTreeMap<RaftGroupId, (u64, Instant)>,
}

impl Mover {
    /// Tells whether the move has made no progress for so long that other moves go first.
    fn gives_way(&mut self, group: RaftGroupId, target: &Target, status: &RaftGroupStatus, now: Instant) -> bool {
        // Count only learners that are to become voters. Other learners advance with every published message.
        let joining = || status.peers.iter().filter(|peer| !peer.voter && target.voters.contains(&peer.replica));
        let matched = joining().map(|peer| peer.matched).sum();
        let copied = joining().filter_map(|peer| peer.snapshot_percent).map(u64::from).sum();
        let furthest = (status.changed_at, matched, copied);
        let begun = || Progress { target: target.clone(), furthest, since: now };
        let known = self.progress.entry(group).or_insert_with(begun);
        if known.target != *target || furthest > known.furthest {
            *known = begun();
        }
        now.since(known.since) >= GIVES_WAY_AFTER
    }
}

impl Placer {
    /// Called when group 0's leader permits this member to move a group that it leads.
    pub(crate) fn permitted(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) -> MoveStatus {
        self.mover.permits.insert(group, cx.now + PERMIT_FOR);
        self.advance(group, cluster, cx)
    }

    pub(crate) fn tick_mover(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let now = cx.now;
        self.mover.permits.retain(|_, until| now < *until);
        let groups: Vec<RaftGroupId> = self.mover.permits.keys().copied().collect();
        for group in groups {
            self.advance(group, cluster, cx);
        }
        if cluster.leaders.leads(RaftGroupId::META) {
            // Group 0 needs no permit: it is one group, and everything else depends on it.
            self.advance(RaftGroupId::META, cluster, cx);
        }
    }

    /// Takes the next step of a group's move, if this member leads the group and its metadata are fresh.
    fn advance(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) -> MoveStatus {
        let held = |text: &str| MoveStatus { held: true, text: text.to_owned() };
        let Some(status) = cluster.replicas.hosts().and_then(|host| host.status(group)) else {
            return held("the member that was asked has no replica of the group");
        };
        if !status.me_leading {
            return held("the member that was asked does not lead the group");
        }
        if !cluster.lease_fresh(cx) {
            return held("the leader's metadata may be stale");
        }
        let Some(info) = cluster.metadata().and_then(|meta| meta.group(group)).cloned() else {
            return held("the metadata does not know the group");
        };
        let me = cluster.me();
        let writes = |peer: &Peer| Duration::from_millis(peer.write_age_ms) < DISK_HANGS;
        let is_well = |peer: &Peer| !peer.suspected && writes(peer);
        let live = |member: MemberId| {
            member == me
                || cluster.network.peers.is_linked(member) && cluster.network.peers.get(member).is_some_and(is_well)
        };
        let gives_way = self.mover.gives_way(group, &info.target, &status, cx.now);
        // Group 0 may use nearly full disks too. Every member needs the metadata, and they are small.
        let has_capacity = |member: MemberId| {
            let is_full = |(other, alarms): (MemberId, Alarms)| other == member && alarms.disk;
            group == RaftGroupId::META || !cluster.alarms.of_members(cluster.me(), &cluster.network.peers).any(is_full)
        };
        let new =
            info.target.full_replicas().filter(|new| !info.replicas().any(|there| there == *new) && live(new.member));
        let objection = |new: ReplicaId| Some((new.member, self.copy_guard.blocker(group, new.member, cluster, cx)?));
        let objections: BTreeMap<MemberId, String> = new.filter_map(objection).collect();
        let fits = |member: MemberId| has_capacity(member) && !objections.contains_key(&member);
        let step = match (next_step(me, &info, &status, gives_way, &live, &fits), objections.values().next()) {
            (Step::Held(_), Some(why)) => Step::Held(why.clone()),
            (step, _) => step,
        };
        if step == Step::Settled {
            self.mover.progress.remove(&group);
            self.copy_guard.forget(group);
            return self.take_step(group, &status, step, cluster, cx);
        }
        let note = self.take_step(group, &status, step, cluster, cx);
        if !gives_way || note.held {
            return note;
        }
        let text = format!("{}; no progress for {} s: other groups move first", note.text, GIVES_WAY_AFTER.as_secs());
        MoveStatus { held: true, text }
    }

    fn take_step(
        &mut self,
        group: RaftGroupId,
        status: &RaftGroupStatus,
        step: Step,
        cluster: &mut Cluster,
        cx: &Cx,
    ) -> MoveStatus {
        let note = |held, text: String| MoveStatus { held, text };
        match step {
            Step::Settled => note(false, "the group has the replicas that it should have".into()),
            Step::Wait(why) => note(false, why),
            Step::Held(why) => note(true, why),
            Step::Record => {
                self.record_replicas(group, status, cluster, cx);
                note(false, "recording the group's new replicas".into())
            }
            Step::Transfer(to) => {
                let Some(host) = cluster.replicas.hosts_mut() else { return note(true, String::new()) };
                match host.transfer_leader(group, to) {
                    Ok(()) => note(false, format!("handing leadership to member {to}")),
                    Err(error) => note(true, format!("leadership cannot go to member {to}: {error}")),
                }
            }
            Step::Change(change) => {
                let Some(host) = cluster.replicas.hosts_mut() else { return note(true, String::new()) };
                match host.change_membership(group, &change) {
                    Ok(_) => note(false, describe(&change)),
                    Err(ProposeError::ChangePending | ProposeError::Busy) => {
                        note(false, "waiting for the last change to take effect".into())
                    }
                    Err(error) => note(true, format!("{} is refused: {error}", describe(&change))),
                }
            }
        }
    }

    /// Asks group 0 to record the membership of a group that this member leads.
    fn record_replicas(&mut self, group: RaftGroupId, status: &RaftGroupStatus, cluster: &mut Cluster, cx: &Cx) {
        if !status.change_durable {
            return; // This is called again once enough disks know that the change is committed.
        }
        let (now, changed_at) = (cx.now, status.changed_at);
        let asked = self.mover.recorded.get(&group);
        if asked.is_some_and(|(index, at)| *index == changed_at && now.since(*at) < RECORD_EVERY) {
            return;
        }
        self.mover.recorded.insert(group, (changed_at, now));
        let (voters, learners) = (status.voters.clone(), status.learners.clone());
        cluster.ask_metadata(MetaCommand::SetReplicas { group, voters, learners, changed_at }, Waiter::Nobody);
    }

    /// Makes group 0 record a changed membership. A new leader also calls this, because its predecessor may not have
    /// recorded the last change.
    pub(crate) fn membership_changed(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &Cx) {
        if cluster.leaders.leads(group) {
            self.record_if_changed(group, cluster, cx);
        }
    }

    /// Makes group 0 record the membership of a group led here, unless it already has.
    pub(crate) fn record_if_changed(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &Cx) {
        let Some(status) = cluster.replicas.hosts().and_then(|host| host.status(group)) else { return };
        let recorded = cluster.metadata().and_then(|meta| meta.group(group)).map(|info| info.changed_at);
        if recorded.is_some_and(|recorded| status.changed_at > recorded) {
            self.record_replicas(group, &status, cluster, cx);
        }
    }

    pub(crate) fn stop_moving(&mut self, group: RaftGroupId) {
        self.mover.permits.remove(&group);
        self.mover.progress.remove(&group);
        self.copy_guard.forget(group);
        self.mover.recorded.remove(&group);
    }
}

fn describe(change: &MembershipChange) -> String {
    let list = |replicas: &[ReplicaId]| replicas.iter().map(ReplicaId::to_string).collect::<Vec<_>>().join(", ");
    match change {
        MembershipChange::AddLearner(replica) => format!("adding replica {replica}"),
        MembershipChange::Promote(replica) => format!("promoting replica {replica} to voter"),
        MembershipChange::Remove(replica) => format!("removing replica {replica}"),
        MembershipChange::Swap { promote, demote, remove } if promote.is_empty() => {
            format!("demoting replica {} to learner", list(&[demote.as_slice(), remove].concat()))
        }
        MembershipChange::Swap { promote, demote, remove } => {
            format!("exchanging replica {} for {}", list(&[demote.as_slice(), remove].concat()), list(promote))
        }
        MembershipChange::LeaveJoint => "leaving the joint membership".to_owned(),
    }
}

#[cfg(test)]
#[path = "mover_tests.rs"]
mod tests;
