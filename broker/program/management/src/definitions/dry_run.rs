//! Previews an import of definitions by running the real import against a copy of the cluster's metadata.
//!
//! The dry run has its own route, since an older member would ignore an unknown option and really import.

use std::marker::PhantomData;
use std::sync::{Arc, Mutex, PoisonError};

use axum::body::Bytes;
use axum::extract::State;
use axum::http::HeaderMap;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{AdminAction, AdminError, AdminReply, DryRun, ManagementAction, TypedRequest};
use holdfast_machines::meta::MetaMachine;
use serde_json::{Value as Json, json};

use crate::definitions::files;
use crate::definitions::importer::Import;
use crate::request_guards::authentication::Caller;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::responses::pagination::QueryParams;
use crate::shovels_and_federation::shovel_preflight;
use crate::{ApiResult, Management, Shared, json as answer};

pub(super) async fn check(
    State(real): Shared,
    caller: Caller,
    query: QueryParams,
    headers: HeaderMap,
    body: Bytes,
) -> ApiResult {
    caller.need_administrator()?;
    let definitions = files::from_request(&headers, body).await?;
    let copy = Arc::new(Mutex::new(DryRun(*real.ask(manage::CopyMetadata {}).await?)));
    let management = Arc::new(Management { dry_run: Some(copy.clone()), ..Management::clone(&real) });
    let imported = Import::new(&management, &caller, &query, &headers)?.run(&definitions).await?;
    let mut copy = copy.lock().unwrap_or_else(PoisonError::into_inner);
    let (queues, warnings) =
        (queues(copy.metadata()), [shovel_preflight::warnings(&mut copy), imported.warnings].concat());
    answer(json!({
        "taken": imported.taken, "not_taken": imported.not_taken, "refused": imported.refused, "queues": queues,
        "warnings": warnings,
    }))
}

/// The queues with their policies, as `GET /api/queues` would list them.
fn queues(meta: &MetaMachine) -> Vec<Json> {
    let described =
        meta.queues().filter(|(_, queue)| queue.vhost != holdfast_machines::meta::CANARY_VHOST).map(|(id, queue)| {
            let policy = meta.policy_of(id);
            json!({
                "vhost": queue.vhost, "name": queue.name, "durable": queue.durable, "auto_delete": queue.auto_delete,
                "exclusive": queue.exclusive.is_some(), "arguments": amqp_table_json::to_json(&queue.arguments),
                "policy": policy.and_then(|policy| policy.user.as_ref()),
                "effective_policy_definition": policy.map_or_else(|| json!({}), |it| amqp_table_json::to_json(&it.definition)),
            })
        });
    described.collect()
}

/// The action of an `A`, which was looked at.
struct InspectedAction<A>(AdminAction, PhantomData<fn() -> A>);

impl<A: TypedRequest> TypedRequest for InspectedAction<A> {
    type Reply = A::Reply;

    fn into_action(self) -> AdminAction {
        self.0
    }

    fn reply(answer: AdminReply) -> Result<A::Reply, AdminError> {
        A::reply(answer)
    }
}

impl Management {
    /// Only requests that are known to change nothing reach the member.
    pub(crate) async fn ask_in_dry_run<A: TypedRequest>(
        &self,
        copy: &Mutex<DryRun>,
        ask: A,
    ) -> Result<A::Reply, Refusal> {
        match ask.into_action() {
            action @ AdminAction::Manage(
                ManagementAction::Access
                | ManagementAction::AccessOf { .. }
                | ManagementAction::Acls { .. }
                | ManagementAction::Exchanges { .. }
                | ManagementAction::Queues { .. }
                | ManagementAction::GlobalParameters
                | ManagementAction::LinkParameters { .. },
            ) => self.ask_member(InspectedAction::<A>(action, PhantomData)).await,
            action => {
                copy.lock().unwrap_or_else(PoisonError::into_inner).change(action)?;
                Ok(A::reply(AdminReply::Done)?)
            }
        }
    }
}
