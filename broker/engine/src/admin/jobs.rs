//! Handles the admin requests that search a queue, and that check, start, resume and cancel its jobs.

use holdfast_access::{Gate, Identity, Operation};
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::{InternalQueue, MetaMachine, QueueInfo};
use holdfast_machines::queue::{
    DeliveryRate, JobAction, JobCommand, JobGrant, JobId, JobReply, JobSpec, JobState, JobSummary, JobTarget,
    PermissionCheck, QueueCommand, QueueMachine, QueueReply,
};
use holdfast_machines::selector::{MessageFilter, Selection};
use holdfast_machines::{Machine, MachineVersion};

use crate::admin::authorize_queue_access::{LedQueue, QueueAccess};
use crate::admin::management_requests::{bad, denied, missing};
use crate::admin::scatter_gather::GatherPurpose;
use crate::api::{AdminError, AdminErrorKind, AdminReply, JobRequest, ManagementReply, refused};
use crate::cluster::queue_command_trait::Gateway;
use crate::command_waiters::Waiter;
use crate::io::AdminRequestId;
use crate::leaders::assignments::SearchedQueue;
use crate::leaders::jobs::permissions;
use crate::leaders::jobs::targets::{job_target, risk_of, target_name};
use crate::member::Member;
use crate::peer_protocol::stats_reports::ReportQuery;
use crate::stats::{FindRequest, JobReport, JobWait};

/// For how long a job relies on permissions that only its user's own request could show.
const UNCHECKED_FOR_MS: u64 = 15 * 60 * 1_000;
const MAX_NAME_BYTES: usize = 255;

pub(super) fn check_rate(per_second: u32) -> Result<(), AdminError> {
    match (1..=DeliveryRate::MAX_PER_SECOND).contains(&per_second) {
        true => Ok(()),
        false => Err(bad(format!("the rate must be 1 to {} messages a second", DeliveryRate::MAX_PER_SECOND))),
    }
}

fn check_selection(selection: &Selection) -> Result<(), AdminError> {
    MessageFilter::new(selection).map(drop).map_err(|error| bad(error.to_string()))
}

fn job_reply(job: Option<JobId>) -> AdminReply {
    AdminReply::Management(Box::new(ManagementReply::Job(job)))
}

/// A job that a user wants to run.
struct Proposal<'a> {
    spec: &'a JobSpec,
    source: &'a QueueInfo,
    user: &'a Identity,
    accepts_unsafe_target: bool,
    /// The caller declares a missing parked queue next.
    is_only_checked: bool,
}

impl Proposal<'_> {
    fn grant(&self, meta: &MetaMachine, now_ms: u64) -> Result<JobGrant, AdminError> {
        let Self { spec, source, user, accepts_unsafe_target, .. } = *self;
        check_selection(&spec.selection)?;
        spec.per_second.map_or(Ok(()), check_rate)?;
        if spec.max_messages == Some(0) {
            return Err(bad("the count must be at least 1"));
        }
        if target_name(&spec.action, source).is_some_and(|name| name.len() > MAX_NAME_BYTES) {
            return Err(bad(format!("the name of the target would have more than {MAX_NAME_BYTES} bytes")));
        }
        permissions::admit(Gate::new(meta, user, &source.vhost), &spec.action, source)?;
        let is_administrator = user.has_tag(meta, "administrator");
        if spec.closes_consumers && !is_administrator {
            return Err(denied("only an administrator may close the consumers of a queue".into()));
        }
        let check = match user.stored_name() {
            Some(_) => PermissionCheck::Stored,
            None if user.is_admin_certificate() => PermissionCheck::Until { at_ms: u64::MAX },
            None => {
                PermissionCheck::Until { at_ms: user.expires_ms.unwrap_or(u64::MAX).min(now_ms + UNCHECKED_FOR_MS) }
            }
        };
        let name = if user.is_admin_certificate() { user.source.name() } else { &user.name };
        Ok(JobGrant {
            user: name.to_owned(),
            check,
            is_administrator,
            accepts_unsafe_target,
            target: self.target(meta)?,
        })
    }

    fn target(&self, meta: &MetaMachine) -> Result<Option<JobTarget>, AdminError> {
        let (action, QueueInfo { vhost, name: source, .. }) = (&self.spec.action, self.source);
        let Some(name) = target_name(action, self.source) else {
            return match action {
                JobAction::Unpark => Err(bad(format!("'{source}' is no parked queue"))),
                _ => Ok(None),
            };
        };
        let kind = InternalQueue::named(&name);
        let may_be_internal = kind == Some(InternalQueue::MqttSession) && !matches!(action, JobAction::Move { .. });
        if kind.is_some() && !may_be_internal {
            return Err(bad(format!(
                "a job cannot fill '{name}', whose name is that of one of the broker's own queues"
            )));
        }
        if name == *source || *action == JobAction::Park && self.source.parked_from().is_some() {
            return Err(bad(format!("the messages are in '{source}' already")));
        }
        let found = meta.vhost(vhost).and_then(|it| it.queues.get(&name)).and_then(|id| Some((*id, meta.queue(*id)?)));
        let Some((queue, info)) = found else {
            return match *action == JobAction::Park && self.is_only_checked {
                true => Ok(None),
                false => Err(missing(format!("there is no queue '{name}' in vhost '{vhost}'"))),
            };
        };
        if *action == JobAction::Park && info.parked_from() != Some(source) {
            let error = format!("queue '{name}' exists, and is not the parked queue of '{source}'");
            return Err(refused(
                AdminErrorKind::Conflict,
                error,
                "move the messages to a queue of your choice instead",
            ));
        }
        if let Some(risk) = risk_of(queue, meta).filter(|_| !self.accepts_unsafe_target) {
            let error = format!("queue '{name}' {risk}, so the messages may be lost there");
            return Err(refused(AdminErrorKind::Conflict, error, "choose another queue, or allow an unsafe target"));
        }
        Ok(job_target(queue, meta))
    }
}

impl Member {
    pub(super) fn need_jobs(&self) -> Result<(), AdminError> {
        if self.cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::JOBS) {
            return Ok(());
        }
        let error = "searches, jobs and delivery rates work once all members run this release";
        Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"))
    }

    pub(super) fn find(
        &mut self,
        request: AdminRequestId,
        access: QueueAccess<'_>,
        wanted: Box<FindRequest>,
    ) -> Result<(), AdminError> {
        let LedQueue { queue, leader, .. } = self.led_queue(access, Operation::Browse)?;
        self.need_jobs()?;
        check_selection(&wanted.selection)?;
        self.ask_member(leader, &ReportQuery::Find { queue, request: wanted }, GatherPurpose::Inspection { request });
        Ok(())
    }

    /// Returns the answer, or `None` if it is sent later.
    pub(super) fn steer_job(
        &mut self,
        request: AdminRequestId,
        access: QueueAccess<'_>,
        wanted: JobRequest,
    ) -> Result<Option<AdminReply>, AdminError> {
        let is_foreign = matches!(&wanted, JobRequest::Cancel { owner, .. } if *owner != access.user.name);
        let operation = if is_foreign { Operation::Pause } else { Operation::Consume };
        let LedQueue { queue, group, .. } = self.led_queue(access, operation)?;
        self.need_jobs()?;
        let new_job = JobId(self.cx.rng.next_u64());
        let meta = self.cluster.metadata();
        let (meta, source) =
            meta.and_then(|it| Some((it, it.queue(queue)?))).ok_or_else(|| missing("the queue is gone"))?;
        let (user, now_ms) = (access.user, self.cluster.time.best_time_ms(&self.cx));
        let is_only_checked = matches!(wanted, JobRequest::Check { .. });
        let grant = |spec: &JobSpec, accepts_unsafe_target| {
            Proposal { spec, source, user, accepts_unsafe_target, is_only_checked }.grant(meta, now_ms)
        };
        let command = match wanted {
            JobRequest::Check { spec, accepts_unsafe_target } => {
                return grant(&spec, accepts_unsafe_target).map(|_| Some(job_reply(None)));
            }
            JobRequest::Start { spec, accepts_unsafe_target } => {
                JobCommand::Start { job: new_job, grant: grant(&spec, accepts_unsafe_target)?, spec }
            }
            JobRequest::Resume { job, spec, accepts_unsafe_target } => {
                JobCommand::Resume { job, grant: grant(&spec, accepts_unsafe_target)?, action: spec.action }
            }
            JobRequest::Cancel { job, .. } => JobCommand::Cancel { job },
        };
        self.cluster.admin_requests.expect_response(request, &self.cx);
        let command = QueueCommand::Job { queue, command: Box::new(command) };
        self.clients.ask(group, command, Waiter::SteerJob(request), &mut self.cluster);
        Ok(None)
    }

    pub(crate) fn job_answered(&mut self, request: AdminRequestId, reply: &QueueReply) {
        let result = match reply {
            QueueReply::Job { reply } => match **reply {
                JobReply::Accepted { job } => Ok(job_reply(Some(job))),
                JobReply::Busy { job } => {
                    let error = format!("the queue has the unfinished job {job}");
                    Err(refused(AdminErrorKind::Conflict, error, "wait for it, or cancel it"))
                }
                JobReply::NoSuchJob | JobReply::RoundClosed { .. } => {
                    Err(refused(AdminErrorKind::Conflict, "the job has ended", ""))
                }
            },
            _ => Err(missing("the queue was deleted")),
        };
        if self.cluster.admin_requests.is_expected(request) {
            self.cluster.admin_requests.reply(request, result, &mut self.cx);
        }
    }

    pub(super) fn job_reports(&self, group: RaftGroupId, machine: &QueueMachine, queue: QueueId) -> Vec<JobReport> {
        let report = |summary: &JobSummary| {
            let job = machine.job(queue).filter(|job| job.summary().id == summary.id);
            let (marked, taken) = job.map_or((0, 0), |job| (job.marked_count(), job.taken_count()));
            let for_consumers = (marked > 0 && taken == 0).then_some(JobWait::Consumers);
            let wait = self.leaders.jobs.wait_of(SearchedQueue { group, queue }).or(for_consumers);
            JobReport {
                summary: summary.clone(),
                marked,
                taken,
                wait: wait.filter(|_| summary.state == JobState::Running),
            }
        };
        machine.job_summaries(queue).map(report).collect()
    }
}
