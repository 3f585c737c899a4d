//! Admin API routes that force queues back into service after they have permanently lost quorum. The metadata Raft
//! group must still have its own quorum.
//!
//! | path | does |
//! |---|---|
//! | `POST /v1/recovery/queues/plan` | `{}`, or some of `{"vhost": "/", "queue": "orders", "evenIfAway": true}`: what would become of the queues without a majority, and the hash of this plan. `evenIfAway` includes queues that may regain their majority when members that do not answer now come back |
//! | `POST /v1/recovery/queues/apply` | the same with `"planHash"`: carries out the plan, unless it has changed since |

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::HeaderMap;
use holdfast_admin::{OffsetGap, QueueRecovery, QueueRecoveryPlan, calls};
use holdfast_engine::admin::{AdminAction, AdminErrorKind, request_reply_pairs};
use holdfast_engine::queue_recovery::{QueueScope, RaftGroupRecoveryPlan};
use serde_json::json;

use super::routes::{Admin, Shared, parse};
use super::typed_handlers::{CallResult, Refusal, Serve, done, reply};

fn scope(body: &QueueRecovery) -> Result<QueueScope, Refusal> {
    let queue = match (&body.vhost, &body.queue) {
        (None, None) => None,
        (vhost, Some(queue)) => Some((vhost.clone().unwrap_or_else(|| "/".into()), queue.clone())),
        (Some(_), None) => {
            let hint = "add the queue's name, or leave the virtual host out";
            return Err(Refusal::new(AdminErrorKind::BadRequest, "a virtual host alone names no queue", hint));
        }
    };
    Ok(QueueScope { even_if_away: body.even_if_away, queue, offset_gap: body.offset_gap.map(OffsetGap::size) })
}

pub(super) fn router() -> Router<Arc<Admin>> {
    Router::new().serve(plan).serve(apply)
}

async fn plan(State(admin): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::PlanQueueRecovery> {
    let body = if body.is_empty() { QueueRecovery::default() } else { parse(&body)? };
    let plan = admin.ask(&headers, request_reply_pairs::PlanQueueRecovery { scope: scope(&body)? }).await?;
    reply(QueueRecoveryPlan {
        plan_hash: plan.hash(),
        needed: !plan.groups.is_empty() || !plan.damaged.is_empty(),
        may_lose: plan.groups.iter().any(RaftGroupRecoveryPlan::may_lose),
        plan: json!(plan),
    })
}

async fn apply(State(admin): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::ApplyQueueRecovery> {
    let body: QueueRecovery = parse(&body)?;
    if body.plan_hash.is_none() {
        let hint = "read what /v1/recovery/queues/plan says, and give its planHash";
        return Err(Refusal::new(AdminErrorKind::BadRequest, "the hash of a plan is needed", hint));
    }
    admin.ask(&headers, AdminAction::RecoverQueues { scope: scope(&body)?, plan_hash: body.plan_hash }).await?;
    done()
}

#[cfg(test)]
mod tests {
    use holdfast_engine::admin::AdminReply;
    use holdfast_engine::queue_recovery::QueuePlan;

    use super::super::routes::tests::call;
    use super::*;

    #[tokio::test]
    async fn a_queue_recovery_is_planned_by_name_and_applied_by_hash() {
        let answer = Ok(AdminReply::QueuePlan(Box::default()));
        let (status, body, asked) =
            call("POST", "/v1/recovery/queues/plan", None, r#"{"queue":"orders"}"#, answer.clone()).await;
        let hash = QueuePlan::default().hash();
        assert_eq!((status, &body["planHash"], &body["needed"]), (200, &json!(hash), &json!(false)));
        let scope = QueueScope { even_if_away: false, queue: Some(("/".into(), "orders".into())), offset_gap: None };
        assert_eq!(asked.unwrap().action, AdminAction::RecoverQueues { scope, plan_hash: None });
        let apply = r#"{"evenIfAway":true,"planHash":"abc"}"#;
        let (status, _, asked) = call("POST", "/v1/recovery/queues/apply", None, apply, Ok(AdminReply::Done)).await;
        assert_eq!(status, 200);
        let scope = QueueScope { even_if_away: true, queue: None, offset_gap: None };
        assert_eq!(asked.unwrap().action, AdminAction::RecoverQueues { scope, plan_hash: Some("abc".into()) });
        for (path, body) in [("plan", r#"{"vhost":"/"}"#), ("apply", "{}")] {
            let (status, ..) = call("POST", &format!("/v1/recovery/queues/{path}"), None, body, answer.clone()).await;
            assert_eq!(status, 400, "{path}: {body}");
        }
    }
}
