//! Checks the health reports that rolling restarts trust: if they say that a member may stop, that costs no quorum.

use std::collections::BTreeMap;

use holdfast_machines::ids::RaftGroupId;

use super::{RECOVERS_WITHIN_US, describe_volumes};
use crate::Violation;
use crate::broker_process::{Process, RaftGroupView, Running};
use crate::diverged_disks_scenario::pass;
use crate::run_plan::{SECOND_US, SERVES_WITHIN_US};
use crate::world::World;

const LOOK_EVERY_US: u64 = SECOND_US / 20;

/// Why the operator would stop no member now.
pub(super) fn blocker(world: &World) -> Option<String> {
    let of_member = |process: &Process| {
        let Some(running) = process.running.as_ref().filter(|_| !process.is_ending) else {
            return Some(format!("{} is down", process.name));
        };
        let health = running.member.health();
        let groups = &health.groups;
        let unwell = groups.without_leader + groups.quarantined + groups.lagging + groups.under_replicated;
        let is_well = health.ready && health.quorum && unwell == 0;
        (!is_well).then(|| format!("{} reports {groups:?}, behind: {:?}", process.name, health.behind))
    };
    world.processes.iter().find_map(of_member)
}

fn views(world: &World) -> impl Iterator<Item = RaftGroupView> {
    world.processes.iter().filter_map(|process| process.running.as_ref()).flat_map(Running::views)
}

/// Stops the member at the first moment that health allows it, and starts it again. Meanwhile each group must have a
/// leader, and both other replicas must have all that was committed.
pub(super) fn stop_once_healthy(world: &mut World, member: usize) -> Result<(), Violation> {
    let end_us = world.now_us + RECOVERS_WITHIN_US;
    while let Some(problem) = blocker(world) {
        if world.now_us >= end_us {
            return Err(Violation(format!("a member does not catch up: {problem}; {}", describe_volumes(world))));
        }
        pass(world, LOOK_EVERY_US)?;
    }
    let mut committed: BTreeMap<RaftGroupId, u64> = BTreeMap::new();
    for view in views(world) {
        let index = committed.entry(view.group).or_default();
        *index = view.applied.max(*index);
    }
    world.record(format!("health says that m{member} may stop"));
    world.crash(member, false);
    pass(world, SERVES_WITHIN_US)?;
    for (group, index) in committed {
        let able: Vec<_> = views(world).filter(|view| view.group == group && view.applied >= index).collect();
        if able.len() < 2 || !able.iter().any(|view| view.leading) {
            return Err(Violation(format!("health said that m{member} may stop, and group {group} lost its quorum")));
        }
    }
    world.start(member)
}
