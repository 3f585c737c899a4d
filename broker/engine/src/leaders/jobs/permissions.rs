//! What a job's user must be allowed: the same as for doing it by hand.

use holdfast_access::{Denial, Gate, Identity, Operation, Resource};
use holdfast_machines::meta::{MetaMachine, QueueInfo};
use holdfast_machines::queue::{JobAction, JobSummary, PauseReason, PermissionCheck};

use super::targets::target_name;

/// # Errors
/// Names the first permission that the user lacks.
pub(crate) fn admit(gate: Gate<'_>, action: &JobAction, source: &QueueInfo) -> Result<(), Box<Denial>> {
    gate.enter()?;
    gate.admit(Operation::Consume, Resource::Queue(&source.name))?;
    if *action == JobAction::Retry {
        gate.admit(Operation::Publish, Resource::Exchange(""))?;
    }
    let Some(target) = target_name(action, source) else { return Ok(()) };
    if *action == JobAction::Park {
        gate.admit(Operation::Declare, Resource::Queue(&target))?;
    }
    gate.admit(Operation::MoveInto, Resource::Queue(&target)).map(drop)
}

/// Why a job may not go on at this group time, as far as its user is concerned.
pub(super) fn objection(job: &JobSummary, source: &QueueInfo, meta: &MetaMachine, now_ms: u64) -> Option<PauseReason> {
    match job.grant.check {
        PermissionCheck::Until { at_ms } => (now_ms >= at_ms).then_some(PauseReason::PermissionUnknown),
        PermissionCheck::Stored => {
            let user = Identity::stored(&job.grant.user, &[]);
            let is_allowed = admit(Gate::new(meta, &user, &source.vhost), &job.spec.action, source).is_ok()
                && (!job.grant.is_administrator || user.has_tag(meta, "administrator"));
            (!is_allowed).then_some(PauseReason::PermissionDenied)
        }
    }
}
