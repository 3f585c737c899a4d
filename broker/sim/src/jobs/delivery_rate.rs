//! Gives one queue a delivery rate, and checks that it holds within 20 % over any ten seconds.

use std::ops::Range;

use holdfast_engine::admin::{AdminAction, ManagementAction};

use super::administrator::user;
use super::queues::{Queue, Source};
use crate::Violation;
use crate::run_plan::SECOND_US;
use crate::world::World;

/// Publishers are faster. After a fault, all that two consumers may hold can arrive at once, and stays within 20 %.
const PER_SECOND: u32 = 25;
const WINDOW_US: u64 = 10 * SECOND_US;
const ALLOWED: Range<usize> = 8 * PER_SECOND as usize..12 * PER_SECOND as usize + 1;

pub(super) fn set(queue: Queue) -> AdminAction {
    let (vhost, name, user) = ("/".into(), queue.name(), user());
    AdminAction::Manage(ManagementAction::ResumeAtRate { vhost, name, user, per_second: PER_SECOND })
}

pub(super) fn clear(queue: Queue) -> AdminAction {
    let (vhost, name, user) = ("/".into(), queue.name(), user());
    AdminAction::Manage(ManagementAction::SetPaused { vhost, name, user, is_paused: false })
}

pub(super) fn is_set(queue: Queue, world: &World) -> bool {
    queue
        .at_leader(world)
        .and_then(|(machine, id)| machine.delivery_rate(id))
        .is_some_and(|it| it.per_second == PER_SECOND)
}

/// Publishers have worked during `busy_us`.
pub(super) fn judge(world: &World, busy_us: Range<u64>) -> Result<(), Violation> {
    let history = &world.shared_model.borrow().jobs;
    let mut times_us = history.rated_deliveries_us.clone();
    times_us.sort_unstable();
    // A job that waits for its target holds message groups back.
    let has_work = history.is_calm && history.rated != Some(Queue::Source(Source::Groups));
    for from_us in times_us.iter().copied().chain([busy_us.start]) {
        let to_us = from_us + WINDOW_US;
        let count = times_us.partition_point(|at| *at < to_us) - times_us.partition_point(|at| *at < from_us);
        if count >= ALLOWED.end || count < ALLOWED.start && has_work && to_us <= busy_us.end {
            return Err(Violation(format!(
                "a rate of {PER_SECOND} gave {count} messages from {from_us} to {to_us} us"
            )));
        }
    }
    Ok(())
}
