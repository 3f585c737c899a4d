//! Admin API routes that set, list and delete policies, and that list, delete, close and reopen queues.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, RawQuery, State};
use axum::http::HeaderMap;
use holdfast_admin::{Call, Done, ListedPolicy, Policies, Policy, Queue, Queues, calls};
use holdfast_engine::admin::{
    AdminAction, AdminErrorKind, ManagementAction, PolicyReport as Listed, QueueAction, QueueReport,
    request_reply_pairs,
};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::{ApplyTo, ClosedQueues, NewPolicy, PolicyKind};
use serde_json::{Map, Value as Json, json};

use super::routes::{Admin, Shared, limit_of, parse};
use super::typed_handlers::{CallResult, Refusal, Serve, done, reply};

/// Default number of queues in an answer.
const QUEUES_LIMIT: usize = 1000;

/// The calls for one kind of policy.
trait PolicyCalls: 'static {
    const KIND: PolicyKind;
    type Get: Call<Reply = Policies>;
    type Put: Call<Reply = Done>;
    type Delete: Call<Reply = Done>;
}

struct UserPolicyCalls;
struct OperatorPolicyCalls;

impl PolicyCalls for UserPolicyCalls {
    const KIND: PolicyKind = PolicyKind::User;
    type Get = calls::GetPolicies;
    type Put = calls::PutPolicy;
    type Delete = calls::DeletePolicy;
}

impl PolicyCalls for OperatorPolicyCalls {
    const KIND: PolicyKind = PolicyKind::Operator;
    type Get = calls::GetOperatorPolicies;
    type Put = calls::PutOperatorPolicy;
    type Delete = calls::DeleteOperatorPolicy;
}

pub(super) fn router() -> Router<Arc<Admin>> {
    fn policies<P: PolicyCalls>() -> Router<Arc<Admin>> {
        Router::new().serve(get_policies::<P>).serve(put_policy::<P>).serve(delete_policy::<P>)
    }
    policies::<UserPolicyCalls>()
        .merge(policies::<OperatorPolicyCalls>())
        .serve(get_queues)
        .serve(delete_queue)
        .serve(act_on_queue)
        .serve(close_queues)
        .serve(reopen_queues)
}

async fn put_policy<P: PolicyCalls>(
    State(admin): Shared,
    headers: HeaderMap,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> CallResult<P::Put> {
    let body: Policy = parse(&body)?;
    let bad = |error: String| Refusal::new(AdminErrorKind::BadRequest, error, "correct the policy and send it again");
    let apply_to = ApplyTo::from_name(&body.apply_to).map_err(|error| bad(error.to_string()))?;
    let definition = definition_of(&body.definition).map_err(|error| bad(error.to_string()))?;
    let policy = NewPolicy { pattern: body.pattern, apply_to, priority: body.priority, definition };
    admin.ask(&headers, AdminAction::PutPolicy { kind: P::KIND, vhost, name, policy }).await?;
    done()
}

async fn delete_policy<P: PolicyCalls>(
    State(admin): Shared,
    headers: HeaderMap,
    Path((vhost, name)): Path<(String, String)>,
) -> CallResult<P::Delete> {
    admin.ask(&headers, AdminAction::DeletePolicy { kind: P::KIND, vhost, name }).await?;
    done()
}

async fn get_policies<P: PolicyCalls>(State(admin): Shared, headers: HeaderMap) -> CallResult<P::Get> {
    let policies = admin.ask(&headers, request_reply_pairs::Policies { kind: P::KIND }).await?;
    reply(Policies { policies: policies.iter().map(listed).collect() })
}

async fn get_queues(
    State(admin): Shared,
    headers: HeaderMap,
    RawQuery(query): RawQuery,
) -> CallResult<calls::GetQueues> {
    let limit = limit_of(query.as_deref(), QUEUES_LIMIT)?;
    // Requests one queue more than it returns, to find out whether there are more.
    let queues = admin.ask(&headers, request_reply_pairs::Queues { limit: limit.saturating_add(1) }).await?;
    reply(Queues { truncated: queues.len() > limit, queues: queues.into_iter().take(limit).map(queue).collect() })
}

/// Deletes a queue with its messages, whether or not its replicas answer. With a condition they must answer.
async fn delete_queue(
    State(admin): Shared,
    headers: HeaderMap,
    Path((vhost, name)): Path<(String, String)>,
    RawQuery(query): RawQuery,
) -> CallResult<calls::DeleteQueue> {
    let (mut if_unused, mut if_empty, mut is_forced) = (false, false, false);
    for condition in query.iter().flat_map(|query| query.split('&')) {
        match condition {
            "if-unused=true" => if_unused = true,
            "if-empty=true" => if_empty = true,
            "force=true" => is_forced = true,
            "" | "force=false" | "if-unused=false" | "if-empty=false" => {}
            other => {
                let (error, hint) = (format!("cannot read the query `{other}`"), "write ?if-empty=true&if-unused=true");
                return Err(Refusal::new(AdminErrorKind::BadRequest, error, hint));
            }
        }
    }
    let action = match if_unused || if_empty {
        true if is_forced => {
            let (error, hint) = ("a forced deletion cannot have a condition", "leave out `force`, or the condition");
            return Err(Refusal::new(AdminErrorKind::BadRequest, error, hint));
        }
        true => AdminAction::Manage(ManagementAction::DeleteQueueIf { vhost, name, if_unused, if_empty }),
        false if is_forced => AdminAction::Manage(ManagementAction::ForceDeleteQueue { vhost, name }),
        false => AdminAction::DeleteQueue { vhost, name },
    };
    admin.ask(&headers, action).await?;
    done()
}

async fn close_queues(
    State(admin): Shared,
    headers: HeaderMap,
    Path(vhost): Path<String>,
    body: Bytes,
) -> CallResult<calls::CloseQueues> {
    let holdfast_admin::ClosedQueues { all, queues } = parse(&body)?;
    let order = ClosedQueues { vhost, all, names: queues.into_iter().collect() };
    admin.ask(&headers, AdminAction::Manage(ManagementAction::CloseQueues(order))).await?;
    done()
}

async fn reopen_queues(
    State(admin): Shared,
    headers: HeaderMap,
    Path(vhost): Path<String>,
) -> CallResult<calls::ReopenQueues> {
    let order = ClosedQueues { vhost, ..ClosedQueues::default() };
    admin.ask(&headers, AdminAction::Manage(ManagementAction::CloseQueues(order))).await?;
    done()
}

async fn act_on_queue(
    State(admin): Shared,
    headers: HeaderMap,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> CallResult<calls::ActOnQueue> {
    let holdfast_admin::QueueAction { action } = parse(&body)?;
    let action = match action.as_str() {
        "sync" => QueueAction::Sync,
        "cancel_sync" => QueueAction::CancelSync,
        other => {
            let error = format!("there is no action '{other}' on queues");
            return Err(Refusal::new(AdminErrorKind::BadRequest, error, "the actions are sync and cancel_sync"));
        }
    };
    admin.ask(&headers, AdminAction::QueueAction { vhost, name, action }).await?;
    done()
}

/// A value that no policy can have, with its name in the definition.
#[derive(Debug, thiserror::Error)]
pub enum InvalidValue {
    #[error("{name} must be a whole number, not {number}")]
    NotWhole { name: String, number: serde_json::Number },
    #[error("{name} must be a list of strings")]
    NotTexts { name: String },
    #[error("{name} must be a number, a string or a list of strings")]
    UnsupportedType { name: String },
}

/// Values in policies are numbers, strings, booleans and lists of strings.
pub fn definition_of(body: &Map<String, Json>) -> Result<Arguments, InvalidValue> {
    let value = |name: &str, value: &Json| match value {
        Json::Bool(flag) => Ok(Value::Bool(*flag)),
        Json::String(text) => Ok(Value::string(text.as_str())),
        Json::Number(number) => number
            .as_i64()
            .map(Value::I64)
            .ok_or_else(|| InvalidValue::NotWhole { name: name.to_owned(), number: number.clone() }),
        Json::Array(items) => {
            let texts = items.iter().map(|item| item.as_str().map(Value::string));
            let texts: Option<Vec<Value>> = texts.collect();
            texts.map(Value::Array).ok_or_else(|| InvalidValue::NotTexts { name: name.to_owned() })
        }
        Json::Null | Json::Object(_) => Err(InvalidValue::UnsupportedType { name: name.to_owned() }),
    };
    body.iter().map(|(name, json)| Ok((name.clone(), value(name, json)?))).collect::<Result<_, _>>().map(Arguments)
}

fn definition(arguments: &Arguments) -> Map<String, Json> {
    let value = |value: &Value| match (value, value.as_integer()) {
        (_, Some(number)) => json!(number),
        (Value::Bool(flag), _) => json!(flag),
        (Value::Array(items), _) => json!(items.iter().map(ToString::to_string).collect::<Vec<_>>()),
        (other, _) => json!(other.to_string()),
    };
    arguments.iter().map(|(name, it)| (name.to_owned(), value(it))).collect()
}

/// A policy as both APIs list it.
pub fn policy(policy: &Listed) -> Json {
    json!(listed(policy))
}

fn listed(listed: &Listed) -> ListedPolicy {
    let NewPolicy { pattern, apply_to, priority, definition: of } = &listed.policy;
    ListedPolicy {
        vhost: listed.vhost.clone(),
        name: listed.name.clone(),
        pattern: pattern.clone(),
        apply_to: apply_to.name().to_owned(),
        priority: *priority,
        definition: definition(of),
    }
}

fn queue(queue: QueueReport) -> Queue {
    let policy = queue.policy.as_ref();
    Queue {
        vhost: queue.vhost,
        name: queue.name,
        group: queue.group.map(|group| group.0),
        policy: policy.and_then(|policy| policy.user.clone()),
        operator_policy: policy.and_then(|policy| policy.operator.clone()),
        effective_policy: policy.map(|policy| definition(&policy.definition).into()),
        leader: queue.leader,
        replicas_wanted: queue.replicas_wanted,
        min_in_sync_replicas: queue.min_in_sync_replicas,
        replicas: queue.replicas,
        moving_to: queue.moving_to,
        unsynchronised: queue.unsynchronised,
    }
}

#[cfg(test)]
mod tests {
    use holdfast_engine::admin::AdminReply;

    use super::*;
    use crate::admin::routes::tests::call;

    #[tokio::test]
    async fn policies_are_accepted_and_listed_in_rabbitmqs_form() {
        let body = r#"{"pattern":"^a","apply-to":"queues","priority":3,
            "definition":{"ha-mode":"nodes","ha-params":["m1","m2"],"ha-promote-on-failure":"always"}}"#;
        let path = "/v1/policies/%2F/two%20words";
        let (status, answer, asked) = call("PUT", path, None, body, Ok(AdminReply::Done)).await;
        assert_eq!((status, answer), (200, json!({})));
        let definition = Arguments(vec![
            ("ha-mode".into(), Value::string("nodes")),
            ("ha-params".into(), Value::Array(vec![Value::string("m1"), Value::string("m2")])),
            ("ha-promote-on-failure".into(), Value::string("always")),
        ]);
        let policy = NewPolicy { pattern: "^a".into(), apply_to: ApplyTo::Queues, priority: 3, definition };
        let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "two words".to_owned());
        assert_eq!(asked.unwrap().action, AdminAction::PutPolicy { kind, vhost, name, policy: policy.clone() });
        let listed = Listed { vhost: "/".into(), name: "p".into(), policy };
        let (_, list, asked) =
            call("GET", "/v1/operator-policies", None, "", Ok(AdminReply::Policies(vec![listed]))).await;
        assert_eq!(asked.unwrap().action, AdminAction::Policies { kind: PolicyKind::Operator });
        let expected = json!({"ha-mode": "nodes", "ha-params": ["m1", "m2"], "ha-promote-on-failure": "always"});
        assert_eq!(list["policies"][0]["definition"], expected);
        let (_, _, asked) = call("DELETE", "/v1/operator-policies/%2F/p", None, "", Ok(AdminReply::Done)).await;
        let (kind, vhost, name) = (PolicyKind::Operator, "/".to_owned(), "p".to_owned());
        assert_eq!(asked.unwrap().action, AdminAction::DeletePolicy { kind, vhost, name });
    }

    #[tokio::test]
    async fn only_sync_and_cancel_sync_are_accepted_as_queue_actions() {
        for (word, action) in [("sync", QueueAction::Sync), ("cancel_sync", QueueAction::CancelSync)] {
            let (path, body) = ("/v1/queues/%2F/two%20words/actions", json!({ "action": word }).to_string());
            let (status, _, asked) = call("POST", path, None, &body, Ok(AdminReply::Done)).await;
            let (vhost, name) = ("/".to_owned(), "two words".to_owned());
            assert_eq!((status, asked.unwrap().action), (200, AdminAction::QueueAction { vhost, name, action }));
        }
        let path = "/v1/queues/%2F/q/actions";
        let (status, answer, asked) = call("POST", path, None, r#"{"action":"purge"}"#, Ok(AdminReply::Done)).await;
        assert_eq!((status, asked), (400, None));
        assert!(answer["hint"].as_str().is_some_and(|hint| hint.contains("cancel_sync")));
    }

    #[tokio::test]
    async fn a_queue_is_deleted_by_its_name() {
        let (status, _, asked) = call("DELETE", "/v1/queues/%2F/two%20words", None, "", Ok(AdminReply::Done)).await;
        let (vhost, name) = ("/".to_owned(), "two words".to_owned());
        assert_eq!((status, asked.unwrap().action), (200, AdminAction::DeleteQueue { vhost, name }));
    }

    #[tokio::test]
    async fn invalid_policies_are_refused() {
        for body in [
            r#"{"pattern":"a"}"#,
            r#"{"pattern":"a","definition":{},"apply-to":"topics"}"#,
            r#"{"pattern":"a","definition":{"max-length":1.5}}"#,
            r#"{"pattern":"a","definition":{"ha-params":[1]}}"#,
            r#"{"pattern":"a","definition":{"ha-mode":null}}"#,
            r#"{"pattern":"a","definition":{},"applyTo":"all"}"#,
        ] {
            let (status, answer, asked) = call("PUT", "/v1/policies/%2F/p", None, body, Ok(AdminReply::Done)).await;
            assert_eq!((status, asked), (400, None), "{body}: {answer}");
            assert!(answer["hint"].is_string());
        }
    }
}
