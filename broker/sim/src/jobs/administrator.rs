//! An administrator who starts, cancels and resumes jobs at any member.
//!
//! It awaits no response, since a request may take effect without one. It reads the leaders' machines instead.

use holdfast_access::Identity;
use holdfast_engine::admin::{AdminAction, JobRequest, ManagementAction};
use holdfast_machines::queue::{Job, JobAction, JobSpec, JobState, JobSummary};
use holdfast_machines::selector::Selection;

use super::history_checker::{JobHistory, JobKey};
use super::queues::Queue;
use crate::Violation;
use crate::rng::Rng;
use crate::world::{MEMBERS, World};

/// The chances below are for each look.
pub(super) const LOOK_EVERY_US: u64 = 20_000;

pub(super) fn user() -> Identity {
    Identity::stored("guest", &[])
}

/// Records the jobs of each queue, and sometimes acts. At the end of a run, it only resumes jobs.
pub(super) fn look(world: &mut World, rng: &mut Rng) -> Result<(), Violation> {
    for queue in Queue::all() {
        if let Some(request) = decide(queue, world, rng)? {
            let action =
                ManagementAction::Job { vhost: "/".into(), name: queue.name(), user: user(), request: request.into() };
            world.admin_request(rng.index(MEMBERS), AdminAction::Manage(action))?;
        }
    }
    Ok(())
}

fn decide(queue: Queue, world: &World, rng: &mut Rng) -> Result<Option<JobRequest>, Violation> {
    let Some((machine, id)) = queue.at_leader(world) else { return Ok(None) };
    let history = &mut world.shared_model.borrow_mut().jobs;
    machine.job_summaries(id).try_for_each(|job| history.observed(queue, job, world.now_us))?;
    Ok(match machine.job(id) {
        Some(job) => steer(job, history, rng),
        None if !history.is_ending && rng.chance(2) => start(queue, history, rng),
        None => None,
    })
}

fn steer(job: &Job, history: &JobHistory, rng: &mut Rng) -> Option<JobRequest> {
    let JobSummary { id, spec, grant, state, .. } = job.summary();
    let accepts_unsafe_target = grant.accepts_unsafe_target;
    let resume = || JobRequest::Resume { job: *id, spec: spec.clone(), accepts_unsafe_target };
    match rng.range(0, 1_000) {
        0..100 if matches!(state, JobState::Paused { .. }) => Some(resume()),
        _ if history.is_ending => None,
        // A job that runs then searches anew.
        0..5 => Some(resume()),
        draw if draw < 8 || draw < 25 && job.open_round().is_some() => {
            Some(JobRequest::Cancel { job: *id, owner: grant.user.clone() })
        }
        _ => None,
    }
}

fn start(queue: Queue, history: &mut JobHistory, rng: &mut Rng) -> Option<JobRequest> {
    let next = history.last_job(queue) + 1;
    let (number, action, target) = match (queue, rng.range(0, 10)) {
        (Queue::Source(source), 0..5) => (next, JobAction::Park, Some(Queue::Parked(source))),
        (Queue::Source(_), 5..8) => (next, JobAction::Move { to: Queue::Limited.name() }, Some(Queue::Limited)),
        (Queue::Source(_), _) => (next, JobAction::Delete, None),
        (Queue::Parked(source), _) => (history.next_to_unpark(source)?, JobAction::Unpark, Some(Queue::Source(source))),
        (Queue::Limited | Queue::Expired, _) => return None,
    };
    let key = JobKey { queue, number };
    history.requested(key, target);
    // The original of a parked queue may have a TTL.
    let accepts_unsafe_target = action == JobAction::Unpark;
    let spec = JobSpec {
        action,
        selection: Selection { selector: Some(key.selector()), body_text: None },
        max_messages: None,
        per_second: rng.chance(60).then(|| rng.range(10, 50) as u32),
        closes_consumers: !history.is_calm && rng.chance(15),
    };
    Some(JobRequest::Start { spec, accepts_unsafe_target })
}
