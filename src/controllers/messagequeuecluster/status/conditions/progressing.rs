//! Computes the condition `Progressing`, which says what the operator is changing or waiting for.

use super::{
    super::super::plan::BootstrapGuard, ConditionInputs, awaited, beginning, catching_up, is_unseen, members_not_ready,
    resizing, standing_by, still_running, unready, updating,
};
use crate::{
    api::v1alpha1::Reason,
    broker_admin::{Health, MemberState},
    reconciler::conditions::{ConditionState, ConditionStatus},
};

/// Is the operator changing something?
pub fn progressing(p: &ConditionInputs<'_>) -> ConditionState {
    match in_progress(p) {
        Some((reason, message)) => ConditionState::new(ConditionStatus::True, reason, message),
        None => idle(p),
    }
}

/// The operator changes nothing. Says why, if the cluster is paused or members are not ready.
fn idle(p: &ConditionInputs<'_>) -> ConditionState {
    let nothing = "nothing is being changed";
    let no = |reason, message: String| ConditionState::new(ConditionStatus::False, reason, message);
    match p.cluster {
        Some(cluster) if cluster.paused => no(Reason::Idle, format!("{nothing}, since spec.paused is true")),
        Some(cluster) if is_unseen(p) && !cluster.hibernate => {
            no(Reason::NoAnswer, format!("{nothing}, since the operator cannot reach the brokers"))
        }
        Some(cluster) if p.was_bootstrapped && !cluster.hibernate => match unready(p, cluster) {
            unready if unready.is_empty() => no(Reason::Idle, nothing.into()),
            unready => {
                let message = members_not_ready(p, cluster, &unready);
                no(Reason::MembersNotReady, format!("{nothing}: the operator waits for members ({message})"))
            }
        },
        _ => no(Reason::Idle, nothing.into()),
    }
}

fn in_progress(p: &ConditionInputs<'_>) -> Option<(Reason, String)> {
    let cluster = p.cluster.filter(|c| !c.paused)?;
    if matches!(p.plan.guard, BootstrapGuard::DataLost(_) | BootstrapGuard::Foreign(_)) {
        return None;
    }
    if cluster.hibernate {
        return still_running(p);
    }
    let absent = |n: &&u32| p.observed.members.get(n).is_none_or(|m| m.stateful_set.is_none());
    let new: Vec<String> = cluster.members.iter().filter(absent).map(|n| cluster.names.pod(*n)).collect();
    match &p.plan.guard {
        BootstrapGuard::Wait(what) if !p.was_bootstrapped => return Some((Reason::CreatingMembers, what.clone())),
        BootstrapGuard::Record { .. } | BootstrapGuard::Bootstrap { .. } => return Some(beginning(p)),
        _ if !new.is_empty() => return Some((Reason::Scaling, format!("adding {}", new.join(", ")))),
        BootstrapGuard::Standby => return standing_by(p, cluster),
        _ => {}
    }
    let joins =
        |(number, health): &(u32, &Health)| health.state != MemberState::Started && cluster.going != Some(*number);
    let joining: Vec<&str> = p.observed.health().filter(joins).map(|(_, health)| health.name.as_str()).collect();
    if !joining.is_empty() {
        return Some((Reason::JoiningMembers, format!("waiting for {} to join", joining.join(", "))));
    }
    if !p.user_is_set && p.observed.quorum_member().is_some() {
        return Some((Reason::SettingUser, "creating the connection Secret's user in the brokers".into()));
    }
    let is_halted = p.plan.held.iter().any(|b| matches!(b.reason, Reason::PreflightFailed | Reason::RolloutHalted));
    if let Some(update) = updating(p, cluster).filter(|_| !is_halted) {
        return Some(update);
    }
    if p.held
        .iter()
        .chain(&p.plan.held)
        .any(|b| matches!(b.reason, Reason::MembersNotRemovable | Reason::ReplacementFailed))
    {
        return None;
    }
    let importing = || p.definitions.clone().filter(|(reason, _)| *reason == Reason::ImportingDefinitions);
    let importing = || importing().filter(|_| p.observed.quorum_member().is_some());
    let archives = || {
        [Reason::Demoting, Reason::HandingOver, Reason::ArchiveStarting].into_iter().find_map(|it| p.archives.about(it))
    };
    resizing(p).or_else(|| awaited(p, cluster)).or_else(importing).or_else(archives).or_else(|| catching_up(p))
}
