//! Routes that list, set and delete RabbitMQ-style policies and operator policies.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_engine::admin::{AdminAction, PolicyReport, request_reply_pairs};
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_server::admin::policies_and_queues::{definition_of, policy as policy_json};
use serde::Deserialize;
use serde_json::{Map, Value as Json};

use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::pagination::{QueryParams, list, one};
use crate::{ApiResult, Management, Shared, done, parse, put};

pub(crate) fn router() -> Router<Arc<Management>> {
    let mut router = Router::new();
    for (path, kind) in [("/policies", PolicyKind::User), ("/operator-policies", PolicyKind::Operator)] {
        let all =
            move |management: Shared, caller: Caller, query: QueryParams| policies(kind, management, caller, query);
        let in_vhost = move |management: Shared, caller: Caller, path: Path<String>, query: QueryParams| {
            policies_in(kind, management, caller, path, query)
        };
        let read = move |management: Shared, caller: Caller, path: Path<(String, String)>, query: QueryParams| {
            policy(kind, management, caller, path, query)
        };
        let write = move |management: Shared, caller: Caller, path: Path<(String, String)>, body: Bytes| {
            put_policy(kind, management, caller, path, body)
        };
        let remove = move |management: Shared, caller: Caller, path: Path<(String, String)>| {
            delete_policy(kind, management, caller, path)
        };
        router = router
            .route(path, get(all))
            .route(&format!("{path}/{{vhost}}"), get(in_vhost))
            .route(&format!("{path}/{{vhost}}/{{name}}"), get(read).put(write).delete(remove));
    }
    router
}

/// A policy as RabbitMQ writes it.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct PolicyBody {
    pattern: String,
    definition: Map<String, Json>,
    #[serde(default)]
    priority: i64,
    #[serde(default, rename = "apply-to")]
    apply_to: Option<String>,
}

impl PolicyBody {
    pub(crate) fn into_policy(self) -> Result<NewPolicy, Refusal> {
        let apply_to = self
            .apply_to
            .as_deref()
            .map_or(Ok(ApplyTo::All), ApplyTo::from_name)
            .map_err(|error| Refusal::bad(error.to_string()))?;
        let definition = definition_of(&self.definition).map_err(|error| Refusal::bad(error.to_string()))?;
        Ok(NewPolicy { pattern: self.pattern, apply_to, priority: self.priority, definition })
    }
}

impl Management {
    pub(crate) async fn policies(&self, kind: PolicyKind) -> Result<Vec<PolicyReport>, Refusal> {
        self.ask(request_reply_pairs::Policies { kind }).await
    }
}

async fn policies(kind: PolicyKind, State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    let mut policies = management.policies(kind).await?;
    policies.retain(|policy| caller.is_monitor() || caller.may_enter(&policy.vhost));
    list(policies.iter().map(policy_json).collect(), &query)
}

async fn policies_in(
    kind: PolicyKind,
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    let policies = management.policies(kind).await?;
    list(policies.iter().filter(|policy| policy.vhost == vhost).map(policy_json).collect(), &query)
}

async fn policy(
    kind: PolicyKind,
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    let policies = management.policies(kind).await?;
    let found = policies.iter().find(|policy| policy.vhost == vhost && policy.name == name);
    one(policy_json(found.ok_or_else(Refusal::missing)?), &query)
}

/// Refuses callers who may not change policies of this kind. Only administrators may change operator policies.
fn may_change(kind: PolicyKind, caller: &Caller, vhost: &str) -> Result<(), Refusal> {
    caller.makes_policies_in(vhost)?;
    if kind == PolicyKind::Operator { caller.need_administrator() } else { Ok(()) }
}

async fn put_policy(
    kind: PolicyKind,
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    may_change(kind, &caller, &vhost)?;
    let policy = parse::<PolicyBody>(&body)?.into_policy()?;
    let policies = management.policies(kind).await?;
    let was_there = policies.iter().any(|known| known.vhost == vhost && known.name == name);
    management.ask(AdminAction::PutPolicy { kind, vhost, name, policy }).await?;
    put(was_there)
}

async fn delete_policy(
    kind: PolicyKind,
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
) -> ApiResult {
    may_change(kind, &caller, &vhost)?;
    management.ask(AdminAction::DeletePolicy { kind, vhost, name }).await?;
    done()
}
