//! Routes that start, list, resume and cancel the jobs which move, park or delete a queue's messages.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Extension, Router};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{FindRequest, ImportedObject, JobReport, JobRequest, JobWait, ManagementAction};
use holdfast_machines::meta::{parked_queue_arguments, parked_queue_name};
use holdfast_machines::queue::{Grouping, JobAction, JobId, JobSpec, JobSummary};
use holdfast_machines::selector::Selection;
use holdfast_server::monitoring::http_request_audit::AuditedRequest;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::messages::find::{search, unless_missing};
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Management, Shared, done, json as answer, parse};

/// How many matches a deletion shows first.
const SAMPLE: u16 = 5;

/// A virtual host, a queue and the id of a job.
type JobPath = Path<(String, String, String)>;

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/queues/{vhost}/{name}/jobs", get(list).post(start))
        .route("/holdfast/queues/{vhost}/{name}/jobs/{id}", get(show).delete(cancel))
        .route("/holdfast/queues/{vhost}/{name}/jobs/{id}/resume", post(resume))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ActionName {
    Delete,
    Move,
    Retry,
    Park,
    Unpark,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StartBody {
    action: ActionName,
    #[serde(default, deserialize_with = "unless_missing")]
    selector: Option<String>,
    #[serde(default, deserialize_with = "unless_missing")]
    body_contains: Option<String>,
    to_queue: Option<String>,
    count: Option<u64>,
    rate: Option<u32>,
    #[serde(default)]
    close_consumers: bool,
    #[serde(default)]
    allow_unsafe_target: bool,
    /// Without it, a deletion only shows what it would delete.
    #[serde(default)]
    execute: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ResumeBody {
    allow_unsafe_target: bool,
}

impl StartBody {
    fn spec(&self) -> Result<JobSpec, Refusal> {
        let action = match (self.action, self.to_queue.clone()) {
            (ActionName::Move, Some(to)) => JobAction::Move { to },
            (ActionName::Move, None) => return Err(Refusal::bad("a move needs `to_queue`")),
            (_, Some(_)) => return Err(Refusal::bad("only a move takes `to_queue`")),
            (ActionName::Delete, None) => JobAction::Delete,
            (ActionName::Retry, None) => JobAction::Retry,
            (ActionName::Park, None) => JobAction::Park,
            (ActionName::Unpark, None) => JobAction::Unpark,
        };
        if self.execute && action != JobAction::Delete {
            return Err(Refusal::bad("only a deletion takes `execute`: other jobs start at once"));
        }
        let selection = Selection { selector: self.selector.clone(), body_text: self.body_contains.clone() };
        let (max_messages, per_second, closes_consumers) = (self.count, self.rate, self.close_consumers);
        Ok(JobSpec { action, selection, max_messages, per_second, closes_consumers })
    }
}

/// The queue that a job takes its messages from, and who asks.
struct Source<'a> {
    management: &'a Management,
    caller: &'a Caller,
    vhost: String,
    name: String,
}

impl<'a> Source<'a> {
    fn new(management: &'a Management, caller: &'a Caller, vhost: String, name: String) -> Result<Self, Refusal> {
        caller.sees(&vhost)?;
        Ok(Self { management, caller, vhost, name })
    }

    async fn send(&self, request: JobRequest) -> Result<Option<JobId>, Refusal> {
        let (vhost, name, user) = (self.vhost.clone(), self.name.clone(), self.caller.identity.clone());
        self.management.ask(manage::Job { vhost, name, user, request: Box::new(request) }).await
    }

    async fn jobs(&self) -> Result<Vec<JobReport>, Refusal> {
        let (vhost, name, user) = (self.vhost.clone(), self.name.clone(), self.caller.identity.clone());
        self.management.ask(manage::Jobs { vhost, name, user }).await
    }

    async fn job(&self, id: &str) -> Result<JobReport, Refusal> {
        let jobs = self.jobs().await?;
        jobs.into_iter().find(|job| id.parse() == Ok(job.summary.id)).ok_or_else(Refusal::missing)
    }

    /// Fails as a start would. Declares the parked queue only once nothing else is in the way.
    async fn prepare(&self, spec: &JobSpec, accepts_unsafe_target: bool) -> Result<(), Refusal> {
        self.send(JobRequest::Check { spec: spec.clone(), accepts_unsafe_target }).await?;
        let name = parked_queue_name(&self.name);
        if spec.action != JobAction::Park
            || !self.management.queues(self.caller.sees(&self.vhost)?, Some(name.clone()), false).await?.is_empty()
        {
            return Ok(());
        }
        let arguments = parked_queue_arguments(&self.name);
        let what = ImportedObject::Queue { name, durable: true, auto_delete: false, arguments };
        self.management.change(ManagementAction::Declare { vhost: self.vhost.clone(), what }).await
    }

    async fn warnings(&self, spec: &JobSpec, original: &str) -> Result<Vec<&'static str>, Refusal> {
        let found = self.management.queues(self.caller.sees(&self.vhost)?, Some(original.to_owned()), false).await?;
        let has_groups = found.iter().any(|queue| queue.info.arguments.get(Grouping::BY).is_some());
        let all = [
            (
                has_groups && spec.action != JobAction::Delete,
                "The queue has message groups. Messages that leave a group are overtaken by the rest of it.",
            ),
            (
                spec.closes_consumers,
                "A consumer that holds a match is closed. Its other messages are delivered again, so work may be repeated.",
            ),
        ];
        Ok(all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect())
    }

    fn json(&self, report: &JobReport) -> Json {
        let JobSummary { id, spec, grant, state, started_ms, ended_ms, counts } = &report.summary;
        let to_queue = match &spec.action {
            JobAction::Move { to } => Some(to.clone()),
            JobAction::Park => Some(parked_queue_name(&self.name)),
            JobAction::Unpark => self.name.rsplit_once('.').map(|(original, _)| original.to_owned()),
            JobAction::Delete | JobAction::Retry => None,
        };
        json!({
            "id": id.to_string(),
            "vhost": self.vhost,
            "queue": self.name,
            "action": spec.action.name(),
            "to_queue": to_queue,
            "selector": spec.selection.selector,
            "body_contains": spec.selection.body_text,
            "count": spec.max_messages,
            "rate": spec.per_second,
            "close_consumers": spec.closes_consumers,
            "user": grant.user,
            "state": state.name(),
            "reason": state.reason(),
            "waits_for": report.wait.map(JobWait::text),
            "started_ms": started_ms,
            "ended_ms": ended_ms,
            "total": counts.total,
            "examined": counts.examined,
            "matched": counts.matched,
            "done": counts.done,
            "kept": counts.kept,
            "consumed": counts.consumed,
            "held_by_consumers": report.marked,
            "under_way": report.taken,
        })
    }
}

async fn start(
    State(management): Shared,
    caller: Caller,
    Path((vhost, original)): Path<(String, String)>,
    audit: Option<Extension<AuditedRequest>>,
    body: Bytes,
) -> ApiResult {
    let wanted: StartBody = parse(&body)?;
    let (spec, accepts_unsafe_target) = (wanted.spec()?, wanted.allow_unsafe_target);
    let name = if spec.action == JobAction::Unpark { parked_queue_name(&original) } else { original.clone() };
    let source = Source::new(&management, &caller, vhost, name)?;
    // The selector may hold personal data.
    let record = |last: String| {
        let detail = [spec.action.name().to_owned()].into_iter().chain(wanted.to_queue.clone()).chain([last]);
        audit.as_ref().inspect(|Extension(audit)| audit.concerns(&Vec::from_iter(detail)));
    };
    record("not started".into());
    source.prepare(&spec, accepts_unsafe_target).await?;
    if spec.action == JobAction::Delete && !wanted.execute {
        let request = FindRequest {
            selection: spec.selection.clone(),
            shown: SAMPLE,
            counts_all: true,
            ..FindRequest::default()
        };
        return answer(json!({ "found": search(&management, &caller, (&source.vhost, &source.name), request).await? }));
    }
    let warnings = source.warnings(&spec, &original).await?;
    let id = source.send(JobRequest::Start { spec: spec.clone(), accepts_unsafe_target }).await?;
    let id = id.ok_or_else(Refusal::unexpected_reply)?.to_string();
    record(id.clone());
    answer(json!({ "id": id, "queue": source.name, "warnings": warnings }))
}

async fn list(State(management): Shared, caller: Caller, Path((vhost, name)): Path<(String, String)>) -> ApiResult {
    let source = Source::new(&management, &caller, vhost, name)?;
    answer(source.jobs().await?.iter().map(|job| source.json(job)).collect())
}

async fn show(State(management): Shared, caller: Caller, Path((vhost, name, id)): JobPath) -> ApiResult {
    let source = Source::new(&management, &caller, vhost, name)?;
    answer(source.json(&source.job(&id).await?))
}

async fn cancel(State(management): Shared, caller: Caller, Path((vhost, name, id)): JobPath) -> ApiResult {
    let source = Source::new(&management, &caller, vhost, name)?;
    let JobSummary { id: job, grant, .. } = source.job(&id).await?.summary;
    source.send(JobRequest::Cancel { job, owner: grant.user }).await?;
    done()
}

async fn resume(State(management): Shared, caller: Caller, Path((vhost, name, id)): JobPath, body: Bytes) -> ApiResult {
    let source = Source::new(&management, &caller, vhost, name)?;
    let ResumeBody { allow_unsafe_target } = parse(&body)?;
    let JobSummary { id: job, spec, grant, ended_ms, .. } = source.job(&id).await?.summary;
    if ended_ms.is_some() {
        return Err(Refusal::bad("the job has ended"));
    }
    let accepts_unsafe_target = allow_unsafe_target || grant.accepts_unsafe_target;
    source.prepare(&spec, accepts_unsafe_target).await?;
    source.send(JobRequest::Resume { job, spec, accepts_unsafe_target }).await?;
    done()
}
