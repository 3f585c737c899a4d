//! Plans the next step of a rolling restart: which members get the new pod template, and which pod is restarted.
//!
//! A member gets a new template only when it is that member's turn. A pod that is created again earlier still has the
//! old template, so a bad template never reaches a second member.
//!
//! Missing members come first, then members that cannot run with their present template, and then those that run but
//! fail. Healthy members follow one at a time, the metadata's leader last.

use std::{cmp::Reverse, collections::BTreeSet, time::Duration};

use jiff::Timestamp;

use super::{
    super::{
        observe::{MemberFacts, ObservedCluster, StatefulSetFacts},
        validate::ValidatedCluster,
    },
    harmful_change,
};
use crate::{
    api::v1alpha1::Names,
    broker_admin::{Health, MemberState},
    cluster_view::disruption::Disruption,
    formats::pluralize::counted,
    reconciler::{blocked_reason::Blocker, elapsed},
};

/// If a member has had no pod for this long, its template is at fault. For example, a quota may refuse the pod.
/// Normally, a new pod exists after about a second.
pub const PODLESS: Duration = Duration::from_secs(30);
/// A member that is unfit for this long is not merely restarting, and its template may be at fault.
const FAILING_AFTER: Duration = Duration::from_secs(60);

/// A pod to remove. The module `remove_pod` first checks whether the other members can do without it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodRemoval {
    pub member: u32,
    pub pod: String,
    pub uid: String,
    pub cause: String,
    /// The pod cannot run with its present template. It is removed without asking the brokers, unless its broker runs
    /// after all.
    pub broken: bool,
    /// The pod fails, and is updated, rolled back or restarted on request. Its removal does not depend on its own broker.
    pub failed: bool,
    /// The client Service no longer includes the pod, so its broker can stop at once.
    pub at_once: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RollingRestart {
    pub write: BTreeSet<u32>,
    pub removal: Option<PodRemoval>,
    pub outdated: BTreeSet<u32>,
    /// Why the next member has to wait, if it does.
    pub held: Option<String>,
    /// The member that gets the present template now.
    pub updating_member: Option<u32>,
    /// Do some members have the present template, and others not?
    pub has_mixed_templates: bool,
    /// How the template has harmed a member, so that no other gets it.
    pub harm: Option<Blocker>,
    /// Does the next member wait for a person or for the platform? Other work then need not wait for it.
    pub is_halted: bool,
}

/// What the canary allows.
#[derive(Debug, Default)]
pub struct CanaryGate {
    /// Why no further member gets the present template now.
    pub closed: Option<String>,
    /// Members that get it nevertheless if they cannot run, since it may be their remedy.
    pub exempt: BTreeSet<u32>,
    /// Members that go first; see [`PodRemoval::failed`].
    pub failed: BTreeSet<u32>,
}

/// One member, compared with the present template.
struct RestartCandidate<'a> {
    number: u32,
    member: &'a MemberFacts,
    set_differs: bool,
    pod_differs: bool,
    placement: String,
    /// Is the present template the reason why the member does not run?
    broken: bool,
    /// Does it run, but has been unfit for [`FAILING_AFTER`]?
    failing: bool,
    /// Has it yet to join a cluster that serves? It holds nothing that a bad template could harm.
    is_new: bool,
    /// Is it lost, or down and to be replaced? Its state then says nothing about its template.
    is_given_up: bool,
    /// Is it ahead of the members that wait for a maintenance window?
    is_early: bool,
}

/// `hold` says why no member that runs may be restarted now.
pub fn plan_restart(
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    leaf: &str,
    hold: Option<&str>,
    gate: &CanaryGate,
    now: Timestamp,
) -> RollingRestart {
    let absent = MemberFacts::default();
    let replicas = i32::from(!cluster.hibernate);
    let inputs = cluster.current_inputs(leaf);
    let candidates: Vec<RestartCandidate<'_>> = cluster
        .members
        .iter()
        .map(|number| {
            let member = observed.members.get(number).unwrap_or(&absent);
            let Some(early) = cluster.deferred.early_for(*number) else {
                return restart_candidate(cluster, observed, *number, member, &inputs, now);
            };
            let candidate = restart_candidate(cluster, observed, *number, member, &early.current_inputs(leaf), now);
            match cluster.deferred.causes.contains_key(number) {
                true => candidate,
                false => RestartCandidate { set_differs: false, pod_differs: false, ..candidate },
            }
        })
        .collect();
    let mut roll = RollingRestart::default();
    let min_epoch = observed.min_epoch(&cluster.members);
    for candidate in &candidates {
        let set = candidate.member.stateful_set.as_ref();
        // The pod is up to date, so its StatefulSet has only lost its annotation.
        let unlabelled = candidate.set_differs && candidate.member.pod.is_some() && !candidate.pod_differs;
        // The lowest epoch, the placement and the end of a source apply to the next pod, and need no restart.
        let is_late = |s: &StatefulSetFacts| {
            let has_former_source = s.source.is_some() && cluster.archives.source_of(candidate.number).is_none();
            s.min_epoch != min_epoch || s.placement.as_ref() != Some(&candidate.placement) || has_former_source
        };
        let late = !candidate.set_differs && set.is_some_and(is_late);
        if set.is_none_or(|s| s.replicas != replicas) || !candidate.member.has_config || unlabelled || late {
            roll.write.insert(candidate.number);
        }
        if candidate.set_differs || candidate.pod_differs {
            roll.outdated.insert(candidate.number);
        }
    }
    roll.has_mixed_templates = (1..candidates.len()).contains(&roll.outdated.len());
    if cluster.hibernate {
        return roll;
    }
    if nobody_is_up(&candidates) {
        roll.write.extend(candidates.iter().filter(|t| t.set_differs && t.broken).map(|t| t.number));
    }
    roll.removal = candidates.iter().find_map(misplaced);
    if roll.removal.is_some() {
        return roll;
    }
    let cut_off = super::unreachable_members::next(cluster, observed, leaf);
    let cut_off = candidates.iter().find(|it| Some(it.number) == cut_off && it.pod_differs);
    let Some(next) = cut_off.or_else(|| next_candidate(cluster, observed, gate, &candidates, now)) else { return roll };
    let broken = next.broken && (next.is_new || !spoiled_others(&candidates, next));
    let (names, members) = (&cluster.names, &cluster.members);
    let is_known_bad = gate.failed.contains(&next.number) || cut_off.is_some();
    let is_out = next.failing
        && !serves(observed, next.member)
        && (next.is_new || !failed_before(cluster, observed, &candidates, next));
    let failed = is_known_bad || is_out;
    let unfit = || match (is_known_bad, is_out) {
        (true, _) => others_unready(names, members, observed, next.number),
        (false, true) => needed_although_failing(names, members, observed, next.number),
        (false, false) => others_unfit(names, members, observed, next.number),
    };
    let closed = gate.closed.clone().filter(|_| cut_off.is_none() && !(broken && gate.exempt.contains(&next.number)));
    let why = closed.or_else(|| (!broken).then(|| hold.map(str::to_owned).or_else(unfit)).flatten());
    let name = cluster.names.pod(next.number);
    if let Some(why) = why {
        roll.held = Some(format!("{name} waits for its turn: {why}"));
        return roll;
    }
    let updated = candidates.iter().filter(|it| !it.pod_differs).map(|it| it.member);
    // A canary has its own verdict.
    if cluster.rollout.canary.is_none() {
        roll.harm = harmful_change::after_resize(cluster, observed, now)
            .or_else(|| harmful_change::after_restart(cluster, updated, next.member, now));
    }
    roll.is_halted = roll.harm.is_some() || observed.refused.contains_key(&Disruption::Update(next.number));
    if roll.is_halted {
        return roll;
    }
    roll.updating_member = Some(next.number);
    if next.set_differs {
        roll.write.insert(next.number);
    }
    let cause = if cluster.rollout.failure().is_some() { "its update is rolled back" } else { "its template changed" };
    let (number, cause) = (next.number, cause.to_owned());
    roll.removal = next.member.pod.as_ref().filter(|_| next.pod_differs).map(|pod| PodRemoval {
        member: number,
        pod: pod.name.clone(),
        uid: pod.uid.clone(),
        cause,
        broken,
        failed,
        at_once: false,
    });
    roll
}

fn restart_candidate<'a>(
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    number: u32,
    member: &'a MemberFacts,
    inputs: &BTreeSet<String>,
    now: Timestamp,
) -> RestartCandidate<'a> {
    let differs = |noted: &Option<String>| noted.as_ref().is_none_or(|noted| !inputs.contains(noted));
    let source = cluster.archives.source_of(number).map(|source| source.mark());
    let lacks_source = |noted: &Option<String>| source.is_some() && *noted != source;
    let podless = member.podless_since.is_some_and(|since| elapsed(since, now) >= PODLESS);
    // A blank member is not meant to be ready, unless there is a cluster to join.
    let should_serve = member.health().is_none() || observed.health().any(|(_, it)| it.cluster_id.is_some());
    let is_reachable = member.pod.as_ref().is_some_and(|pod| pod.node_unreachable_since.is_none());
    let may_return = is_reachable && !observed.is_given_up(number);
    RestartCandidate {
        number,
        is_new: observed.quorum_member().is_some() && !observed.has_joined(&cluster.names.pod(number)),
        is_given_up: observed.is_given_up(number),
        failing: should_serve && may_return && member.unfit_since.is_some_and(|it| elapsed(it, now) >= FAILING_AFTER),
        member,
        placement: cluster.places.next(number).to_string(),
        set_differs: member.stateful_set.as_ref().is_none_or(|s| differs(&s.inputs) || lacks_source(&s.source)),
        pod_differs: member
            .pod
            .as_ref()
            .is_some_and(|p| differs(&p.inputs) || p.has_stale_resources() || lacks_source(&p.source)),
        broken: match &member.pod {
            Some(pod) => pod.cannot_run(now),
            None => podless,
        },
        is_early: cluster.deferred.early_for(number).is_some(),
    }
}

/// The member's pod, if no node accepts it but a new placement may help. Only the placement of the next pod differs, so
/// no bad template can spread.
fn misplaced(candidate: &RestartCandidate<'_>) -> Option<PodRemoval> {
    let waits = candidate.member.pod.as_ref().filter(|pod| pod.unschedulable.is_some() && !pod.going);
    let pod = waits.filter(|pod| {
        !candidate.set_differs && !candidate.pod_differs && pod.placement.as_ref() != Some(&candidate.placement)
    })?;
    Some(PodRemoval {
        member: candidate.number,
        pod: pod.name.clone(),
        uid: pod.uid.clone(),
        cause: "it was unschedulable, and may run elsewhere now".into(),
        broken: true,
        failed: false,
        at_once: false,
    })
}

/// The next member to restart: broken and failing members first, the metadata's leader last. Skips members whose pod is being
/// created or deleted.
fn next_candidate<'a>(
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    gate: &CanaryGate,
    candidates: &'a [RestartCandidate<'a>],
    now: Timestamp,
) -> Option<&'a RestartCandidate<'a>> {
    let leader = observed.quorum_member().and_then(|(_, h)| h.metadata_leader.clone());
    let due = |candidate: &&RestartCandidate<'_>| match &candidate.member.pod {
        Some(pod) => candidate.pod_differs && !pod.going,
        None => candidate.set_differs && candidate.broken && candidate.member.stateful_set.is_some(),
    };
    candidates.iter().filter(due).filter(|it| !observed.lost.contains_key(&it.number)).min_by_key(|t| {
        let leads = leader.as_deref() == Some(&cluster.names.pod(t.number));
        // A member whose StatefulSet has the new template keeps its turn, or two could get it at once.
        let is_untouched = t.set_differs && cluster.rollout.canary.is_some();
        // Of several that fail, the newest pod is the likeliest cause.
        let failing = Reverse(t.failing.then(|| t.member.pod.as_ref().and_then(|pod| pod.created)));
        let has_memory = harmful_change::symptom(t.member, now).is_none();
        (
            !t.broken,
            !(t.broken && t.is_new),
            !gate.failed.contains(&t.number),
            is_untouched,
            failing,
            has_memory,
            leads,
            t.number,
        )
    })
}

fn nobody_is_up(candidates: &[RestartCandidate<'_>]) -> bool {
    candidates.iter().all(|t| t.member.health().is_none() && t.member.pod.as_ref().is_none_or(|p| !p.running))
}

/// Does another member fail with the template that `member` would get? Then `member` has to wait until all others are
/// healthy. If no broker is up, only failures of the template itself count.
fn spoiled_others(candidates: &[RestartCandidate<'_>], member: &RestartCandidate<'_>) -> bool {
    let nobody_is_up = nobody_is_up(candidates);
    let have_it =
        candidates.iter().filter(|t| t.number != member.number && !t.pod_differs && t.is_early == member.is_early);
    have_it.filter(|t| !t.is_given_up).filter_map(|t| Some((t, t.member.pod.as_ref()?))).any(|(candidate, pod)| {
        match nobody_is_up {
            true => pod.template_fails(),
            false => candidate.member.health().is_none(),
        }
    })
}

/// Has another member got the template that `member` would get, and does not serve with it? Without a quorum none
/// serves, so only one that was restarted after `member` counts then, and not if it may only be waiting for `member`.
fn failed_before(
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    candidates: &[RestartCandidate<'_>],
    member: &RestartCandidate<'_>,
) -> bool {
    let created = |it: &RestartCandidate<'_>| it.member.pod.as_ref().map(|pod| pod.created);
    let is_later = |it: &RestartCandidate<'_>| created(it).is_none() || created(it) > created(member);
    let never_served = member.member.health().is_some_and(|health| !health.ready);
    let may_wait = |it: &RestartCandidate<'_>| never_served && it.member.health().is_some();
    let mut have_it = candidates.iter().filter(|it| it.number != member.number && !it.set_differs && !it.pod_differs);
    have_it.any(|it| {
        !serves(observed, it.member)
            && !it.is_given_up
            && !awaits_start(&cluster.names, observed, it.number)
            && (observed.quorum_member().is_some() || (is_later(it) && !may_wait(it)))
    })
}

fn serves(observed: &ObservedCluster, member: &MemberFacts) -> bool {
    member.is_ready() && member.health().is_some_and(|health| is_in_quorum(observed, health))
}

/// A member that hears the leader reports a quorum, even if its own messages reach nobody.
fn is_in_quorum(observed: &ObservedCluster, member: &Health) -> bool {
    let hears = |other: &Health| other.members.iter().find(|known| known.name == member.name).map(|known| known.live);
    let others = || observed.health().map(|(_, it)| it).filter(|it| it.name != member.name);
    let leader = others().find(|it| it.quorum && it.metadata_leader.as_ref() == Some(&it.name));
    let is_unheard = leader.and_then(hears) == Some(false) && others().all(|it| hears(it) != Some(true));
    member.quorum && !is_unheard
}

/// Is it a new member that has no node yet? It has no replicas, so no repair waits for it.
pub fn awaits_start(names: &Names, observed: &ObservedCluster, number: u32) -> bool {
    let has_node = observed.members.get(&number).and_then(|it| it.pod.as_ref()).is_some_and(|pod| pod.node.is_some());
    !has_node && observed.quorum_member().is_some() && !observed.has_joined(&names.pod(number))
}

/// Does the member take part in no quorum, while the others are up or lost? Stopping it then costs nothing.
fn is_cut_off(names: &Names, members: &[u32], observed: &ObservedCluster, member: u32) -> bool {
    let (name, Some(facts)) = (names.pod(member), observed.members.get(&member)) else { return false };
    let is_heard = observed.health().any(|(_, it)| it.members.iter().any(|known| known.name == name && known.live));
    let is_out = match facts.health() {
        Some(health) => !is_in_quorum(observed, health),
        None => !is_heard && facts.pod.as_ref().is_some_and(|pod| !pod.ready),
    };
    let responds = |number: u32| observed.members.get(&number).is_some_and(|it| it.health().is_some());
    let is_accounted_for = |number: &u32| *number == member || responds(*number) || observed.lost.contains_key(number);
    // Members that hear each other can be the quorum of a queue, even while the metadata has none.
    let is_alone = || facts.health().is_none_or(|health| !has_live_peer(observed, health));
    is_out && (observed.quorum_member().is_some() || (members.iter().all(is_accounted_for) && is_alone()))
}

fn has_live_peer(observed: &ObservedCluster, member: &Health) -> bool {
    let hears = |one: &Health, other: &Health| one.members.iter().any(|known| known.name == other.name && known.live);
    observed.health().any(|(_, peer)| peer.name != member.name && hears(peer, member) && hears(member, peer))
}

/// As [`others_unfit`], for a member that does not serve. Its restart may be what the others wait for.
pub fn needed_although_failing(
    names: &Names,
    members: &[u32],
    observed: &ObservedCluster,
    member: u32,
) -> Option<String> {
    let members = Vec::from_iter(members.iter().copied().filter(|number| !awaits_start(names, observed, *number)));
    others_unfit(names, &members, observed, member).filter(|_| !is_cut_off(names, &members, observed, member))
}

/// Why the other members cannot do without `member`; None if they can. A broker that does not answer is a reason too.
/// The member's own lag is none.
pub fn others_unfit(names: &Names, members: &[u32], observed: &ObservedCluster, member: u32) -> Option<String> {
    if all_blank(members, observed) {
        return None;
    }
    let observed = &without_lags_of(observed, &[names.pod(member)]);
    let (own, others): (Vec<u32>, Vec<u32>) = members.iter().partition(|n| **n == member);
    let leads_few = |number: &u32| lacking(&names.pod(*number), observed.members.get(number)?.health()?);
    others
        .iter()
        .find_map(|n| unfit(&names.pod(*n), observed.members.get(n)))
        .or_else(|| own.iter().find_map(leads_few))
}

/// As [`others_unfit`], for a member that fails. It may be the reason why replicas lag, so only readiness counts.
pub fn others_unready(names: &Names, members: &[u32], observed: &ObservedCluster, member: u32) -> Option<String> {
    observed
        .members
        .get(&member)?
        .pod
        .as_ref()
        .filter(|pod| pod.ready && !is_cut_off(names, members, observed, member))?;
    let mut others = members.iter().filter(|n| **n != member && !awaits_start(names, observed, **n));
    let unready = others.find(|n| !observed.members.get(n).is_some_and(MemberFacts::is_ready))?;
    Some(format!("{} is not ready", names.pod(*unready)))
}

/// A copy of `observed` without the lags of `absent` members, whose restart or removal may be the remedy.
pub fn without_lags_of(observed: &ObservedCluster, absent: &[String]) -> ObservedCluster {
    let mut seen = observed.clone();
    for health in seen.members.values_mut().filter_map(|member| member.answer.as_mut()?.as_mut().ok()) {
        if !health.behind.is_empty() && health.behind.keys().all(|behind| absent.contains(behind)) {
            (health.groups.lagging, health.groups.under_replicated) = (0, 0);
            health.behind.clear();
        }
    }
    seen
}

/// May anybody evict one member, for example with `kubectl drain`? Only the disruption budget limits such evictions, so
/// every member must be fit. The budget also allows the eviction that the operator itself is about to make.
pub fn allows_eviction(cluster: &ValidatedCluster, observed: &ObservedCluster, removal: Option<&PodRemoval>) -> bool {
    let observed = observed.with_recent_health();
    let facts = |number: &u32| observed.members.get(number);
    let counts =
        |r: &PodRemoval, m: &MemberFacts| m.is_ready() || (r.failed && m.pod.as_ref().is_some_and(|p| p.ready));
    let restarts = removal.filter(|r| !r.broken && facts(&r.member).is_some_and(|member| counts(r, member)));
    let unfit = |number: &u32| unfit(&cluster.names.pod(*number), facts(number)).is_some();
    restarts.is_some() || all_blank(&cluster.members, &observed) || !cluster.members.iter().any(unfit)
}

fn all_blank(members: &[u32], observed: &ObservedCluster) -> bool {
    let is_blank =
        |m: &MemberFacts| m.health().is_some_and(|h| h.cluster_id.is_none() && h.state == MemberState::Blank);
    members.iter().all(|n| observed.members.get(n).is_some_and(is_blank))
}

/// Why the cluster cannot rely on this member; None if it can.
fn unfit(name: &str, member: Option<&MemberFacts>) -> Option<String> {
    let Some(member) = member.filter(|member| member.is_ready()) else {
        return Some(match member.and_then(|member| member.answer.as_ref()) {
            Some(Err(error)) => error.to_string(),
            _ => format!("{name} is not ready"),
        });
    };
    let health = member.health()?;
    if !health.quorum {
        return Some(format!("{name} has no quorum"));
    }
    let (leaderless, quarantined) = (health.groups.without_leader, health.groups.quarantined);
    if leaderless > 0 {
        return Some(format!("{name} knows no leader of {}", counted(leaderless, "group")));
    }
    match quarantined {
        0 => lacking(name, health),
        _ => Some(format!(
            "{name} has {} that must be copied from other members",
            counted(quarantined, "damaged replica")
        )),
    }
}

/// Says which replicas are missing or behind in groups that `name` leads.
fn lacking(name: &str, health: &Health) -> Option<String> {
    let groups = health.groups.lagging.max(health.groups.under_replicated);
    let behind: Vec<&str> = health.behind.keys().map(String::as_str).collect();
    (groups > 0).then(|| match behind.is_empty() {
        false => format!("replicas on {} are still catching up ({})", behind.join(" and "), counted(groups, "group")),
        // The replicas do not exist yet, or an older broker does not name their members.
        true => format!("replicas are missing or behind in {} led by {name}", counted(groups, "group")),
    })
}
