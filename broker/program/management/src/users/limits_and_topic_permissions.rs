//! Management API routes for RabbitMQ-style topic permissions, user limits and virtual host limits.
//!
//! A virtual host's description, tags and default queue type are also handled here.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::{get, put};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{ManagementAction, NameSelector, Tenant, VhostReport};
use holdfast_machines::meta::{Limits, QueueType, Quotas, TopicPermission, VhostDetails};
use serde::Deserialize;
use serde_json::{Map, Value as Json, json};

use crate::request_guards::authentication::{Administrator, Caller, LoggedIn};
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::responses::pagination::{QueryParams, list};
use crate::users::deletion_protection;
use crate::{ApiResult, Management, Shared, done, parse, put as answer_put};

const CONNECTIONS: &str = "max-connections";
const QUEUES: &str = "max-queues";
const CHANNELS: &str = "max-channels";

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/topic-permissions", get(topic_permissions))
        .route("/topic-permissions/{vhost}/{user}", get(topics_of).put(put_topic).delete(delete_topics))
        .route("/topic-permissions/{vhost}/{user}/{exchange}", get(topic).delete(delete_topic))
        .route("/vhosts/{vhost}/topic-permissions", get(topics_in_vhost))
        .route("/users/{user}/topic-permissions", get(topics_of_user))
        .route("/vhost-limits", get(vhost_limits))
        .route("/vhost-limits/{vhost}", get(limits_of_vhost))
        .route("/vhost-limits/{vhost}/{name}", put(put_vhost_limit).delete(delete_vhost_limit))
        .route("/user-limits", get(user_limits))
        .route("/user-limits/{user}", get(limits_of_user))
        .route("/user-limits/{user}/{name}", put(put_user_limit).delete(delete_user_limit))
        .route("/holdfast/quotas", get(quotas))
}

pub(crate) fn topic_json(permission: &TopicPermission) -> Json {
    let TopicPermission { vhost, user, exchange, write, read } = permission;
    json!({ "vhost": vhost, "user": user, "exchange": exchange, "write": write, "read": read })
}

fn list_topics(permissions: &[TopicPermission], query: &QueryParams) -> ApiResult {
    list(permissions.iter().map(topic_json).collect(), query)
}

impl Management {
    /// The topic permissions of a user in a virtual host. Fails if there are none.
    async fn topics(&self, vhost: &str, user: &str) -> Result<Vec<TopicPermission>, Refusal> {
        let found = self.access_of(NameSelector::named(user), NameSelector::named(vhost)).await?.topic_permissions;
        Some(found).filter(|found| !found.is_empty()).ok_or_else(Refusal::missing)
    }
}

async fn topic_permissions(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    caller.need_administrator()?;
    list_topics(&management.access().await?.topic_permissions, &query)
}

async fn topics_in_vhost(
    State(management): Shared,
    _: Administrator,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    list_topics(&management.access_to_vhost(NameSelector::All, &vhost).await?.topic_permissions, &query)
}

async fn topics_of_user(
    State(management): Shared,
    _: Administrator,
    Path(user): Path<String>,
    query: QueryParams,
) -> ApiResult {
    list_topics(&management.access_of_user(&user, NameSelector::All).await?.topic_permissions, &query)
}

async fn topics_of(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    list_topics(&management.topics(&vhost, &user).await?, &query)
}

async fn topic(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user, exchange)): Path<(String, String, String)>,
    query: QueryParams,
) -> ApiResult {
    let mut found = management.topics(&vhost, &user).await?;
    found.retain(|permission| permission.exchange == exchange);
    if found.is_empty() { Err(Refusal::missing()) } else { list_topics(&found, &query) }
}

#[derive(Deserialize)]
struct TopicBody {
    exchange: String,
    write: String,
    read: String,
}

async fn put_topic(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    let TopicBody { exchange, write, read } = parse(&body)?;
    let known = management.access_in(&vhost, &user).await?.topic_permissions;
    let was_there = known.iter().any(|known| known.exchange == exchange);
    let permission = TopicPermission { vhost, user, exchange, write, read };
    management.change(ManagementAction::SetTopicPermission(permission)).await?;
    answer_put(was_there)
}

async fn delete_topics(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Named {
        exchange: String,
    }
    clear_topics(&management, vhost, user, parse::<Named>(&body)?.exchange).await
}

async fn delete_topic(
    State(management): Shared,
    _: Administrator,
    Path((vhost, user, exchange)): Path<(String, String, String)>,
) -> ApiResult {
    // An empty name would remove the permissions for all exchanges.
    if exchange.is_empty() {
        return Err(Refusal::missing());
    }
    clear_topics(&management, vhost, user, exchange).await
}

async fn clear_topics(management: &Management, vhost: String, user: String, exchange: String) -> ApiResult {
    management.topics(&vhost, &user).await?;
    management.change(ManagementAction::ClearTopicPermissions { vhost, user, exchange }).await?;
    done()
}

/// Limits under RabbitMQ's names. Limits that are not set are left out.
pub(crate) fn limits_json(limits: &Limits) -> Json {
    let all = [
        (CONNECTIONS, limits.connections),
        (QUEUES, limits.queues),
        (CHANNELS, limits.channels),
        (Limits::PRODUCER_RATE, limits.new_producers_per_second),
        (Quotas::STORED_BYTES, limits.quotas.stored_bytes),
        (Quotas::BYTE_RATE, limits.quotas.bytes_per_second),
        (Quotas::MESSAGE_RATE, limits.quotas.messages_per_second),
        (Quotas::READ_RATE, limits.quotas.read_bytes_per_second),
    ];
    Json::Object(all.into_iter().filter_map(|(name, limit)| Some((name.to_owned(), json!(limit?)))).collect())
}

/// Sets a limit by RabbitMQ's name. A negative number removes the limit, as in RabbitMQ.
fn set_limit(limits: &mut Limits, known: &[&str], name: &str, value: &Json) -> Result<(), Refusal> {
    let number = value.as_i64().ok_or_else(|| Refusal::bad(format!("the value of {name} must be a whole number")))?;
    let limit = match name {
        _ if !known.contains(&name) => {
            return Err(Refusal::bad(format!("there is no limit `{name}`; there are: {}", known.join(", "))));
        }
        CONNECTIONS => &mut limits.connections,
        QUEUES => &mut limits.queues,
        Limits::PRODUCER_RATE => &mut limits.new_producers_per_second,
        Quotas::STORED_BYTES => &mut limits.quotas.stored_bytes,
        Quotas::BYTE_RATE => &mut limits.quotas.bytes_per_second,
        Quotas::MESSAGE_RATE => &mut limits.quotas.messages_per_second,
        Quotas::READ_RATE => &mut limits.quotas.read_bytes_per_second,
        _ => &mut limits.channels,
    };
    *limit = u64::try_from(number).ok();
    Ok(())
}

const OF_VHOSTS: [&str; 6] =
    [CONNECTIONS, QUEUES, Quotas::STORED_BYTES, Quotas::BYTE_RATE, Quotas::MESSAGE_RATE, Quotas::READ_RATE];
const OF_USERS: [&str; 6] =
    [CONNECTIONS, CHANNELS, Quotas::BYTE_RATE, Quotas::MESSAGE_RATE, Quotas::READ_RATE, Limits::PRODUCER_RATE];

/// Reads all limits of a virtual host from definitions.
pub(crate) fn vhost_limits_from(fields: &Map<String, Json>) -> Result<Limits, Refusal> {
    let mut limits = Limits::default();
    fields.iter().try_for_each(|(name, value)| set_limit(&mut limits, &OF_VHOSTS, name, value))?;
    Ok(limits)
}

/// Reads all limits of a user from definitions.
pub(crate) fn user_limits_from(fields: &Map<String, Json>) -> Result<Limits, Refusal> {
    let mut limits = Limits::default();
    fields.iter().try_for_each(|(name, value)| set_limit(&mut limits, &OF_USERS, name, value))?;
    Ok(limits)
}

impl Management {
    async fn limited_vhosts(&self, vhosts: NameSelector, caller: &Caller) -> Result<Vec<Json>, Refusal> {
        let all = self.access_of(NameSelector::None, vhosts).await?.vhosts;
        let limited = all.iter().filter(|vhost| vhost.limits != Limits::default() && caller.sees(&vhost.name).is_ok());
        Ok(limited.map(|vhost| json!({ "vhost": vhost.name, "value": limits_json(&vhost.limits) })).collect())
    }

    async fn change_vhost_limit(&self, vhost: String, name: &str, value: &Json) -> ApiResult {
        let mut limits = self.vhost(&vhost).await?.ok_or_else(Refusal::missing)?.limits;
        set_limit(&mut limits, &OF_VHOSTS, name, value)?;
        self.change(ManagementAction::SetVhostLimits { vhost, limits }).await?;
        done()
    }

    async fn change_user_limit(&self, user: String, name: &str, value: &Json) -> ApiResult {
        let known = self.access_of_user(&user, NameSelector::None).await?.user_limits.pop();
        let mut limits = known.map(|(_, limits)| limits).unwrap_or_default();
        set_limit(&mut limits, &OF_USERS, name, value)?;
        self.change(ManagementAction::SetUserLimits { user, limits }).await?;
        done()
    }
}

#[derive(Deserialize)]
struct LimitBody {
    value: Json,
}

async fn vhost_limits(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    list(management.limited_vhosts(NameSelector::All, &caller).await?, &query)
}

async fn limits_of_vhost(
    State(management): Shared,
    user: LoggedIn,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    let caller = user.in_vhost(&management, &vhost).await?;
    caller.sees(&vhost)?;
    list(management.limited_vhosts(NameSelector::Named(vhost), &caller).await?, &query)
}

async fn put_vhost_limit(
    State(management): Shared,
    _: Administrator,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    management.change_vhost_limit(vhost, &name, &parse::<LimitBody>(&body)?.value).await
}

async fn delete_vhost_limit(
    State(management): Shared,
    _: Administrator,
    Path((vhost, name)): Path<(String, String)>,
) -> ApiResult {
    management.change_vhost_limit(vhost, &name, &json!(-1)).await
}

fn list_user_limits(limited: &[(String, Limits)], query: &QueryParams) -> ApiResult {
    list(limited.iter().map(|(user, limits)| json!({ "user": user, "value": limits_json(limits) })).collect(), query)
}

async fn user_limits(State(management): Shared, _: LoggedIn, query: QueryParams) -> ApiResult {
    list_user_limits(&management.access_of(NameSelector::All, NameSelector::None).await?.user_limits, &query)
}

async fn limits_of_user(
    State(management): Shared,
    _: LoggedIn,
    Path(user): Path<String>,
    query: QueryParams,
) -> ApiResult {
    list_user_limits(&management.access_of_user(&user, NameSelector::None).await?.user_limits, &query)
}

async fn put_user_limit(
    State(management): Shared,
    _: Administrator,
    Path((user, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    management.change_user_limit(user, &name, &parse::<LimitBody>(&body)?.value).await
}

async fn delete_user_limit(
    State(management): Shared,
    _: Administrator,
    Path((user, name)): Path<(String, String)>,
) -> ApiResult {
    management.change_user_limit(user, &name, &json!(-1)).await
}

/// Use against quota. Only monitors see that of other users.
async fn quotas(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    let mut uses = management.ask(manage::Quotas {}).await?;
    uses.retain(|it| match &it.tenant {
        Tenant::Vhost { name } => caller.sees(name).is_ok(),
        Tenant::User { name } => caller.is_monitor() || *name == caller.identity.name,
    });
    let rows = uses
        .iter()
        .map(|it| json!({ it.tenant.kind(): it.tenant.name(), "name": it.quota, "limit": it.limit, "used": it.used }));
    list(rows.collect(), &query)
}

const DETAILS: [&str; 3] = ["description", "tags", "default_queue_type"];

/// A virtual host as RabbitMQ lists and exports it.
pub(crate) fn vhost_json(vhost: &VhostReport) -> Json {
    let VhostDetails { description, tags, default_queue_type } = &vhost.details;
    let kind = default_queue_type.map_or(QueueType::UNDEFINED, QueueType::name);
    let metadata = json!({ "description": description, "tags": tags, "default_queue_type": kind });
    let mut shown = json!({
        "name": vhost.name, "description": description, "tags": tags, "metadata": metadata, "tracing": vhost.is_traced,
        "default_queue_type": kind,
    });
    if vhost.is_protected_from_deletion {
        shown[deletion_protection::FIELD] = json!(true);
        shown["metadata"][deletion_protection::FIELD] = json!(true);
    }
    shown
}

/// Reads the description, tags and default queue type of a virtual host, from the body of a `PUT` or from definitions.
/// If only some of the three are given, the others become empty, as in RabbitMQ. Returns `None` if none is given.
pub(crate) fn details_from(object: &Json) -> Result<Option<VhostDetails>, Refusal> {
    let field = |name: &str| [&object[name], &object["metadata"][name]].into_iter().find(|value| !value.is_null());
    if DETAILS.iter().all(|name| field(name).is_none()) {
        return Ok(None);
    }
    let text = |name: &str| field(name).and_then(Json::as_str).unwrap_or_default().to_owned();
    let tags: Vec<String> = match field("tags") {
        Some(Json::String(tags)) => tags.split(',').map(|tag| tag.trim().to_owned()).collect(),
        Some(Json::Array(tags)) => tags.iter().filter_map(|tag| tag.as_str().map(str::to_owned)).collect(),
        _ => Vec::new(),
    };
    let default_queue_type =
        QueueType::from_default(&text("default_queue_type")).map_err(|error| Refusal::bad(error.to_string()))?;
    let tags = tags.into_iter().filter(|tag| !tag.is_empty()).collect();
    Ok(Some(VhostDetails { description: text("description"), tags, default_queue_type }))
}

impl Management {
    /// Sets the description, tags and default queue type of a virtual host, unless they already have these values.
    pub(crate) async fn describe_vhost(&self, vhost: String, details: Option<VhostDetails>) -> Result<(), Refusal> {
        let Some(details) = details else { return Ok(()) };
        match self.vhost(&vhost).await?.is_some_and(|known| known.details == details) {
            true => Ok(()),
            false => self.change(ManagementAction::SetVhostDetails { vhost, details }).await,
        }
    }
}

impl Management {
    /// Starts or stops the tracing of a virtual host, if `object` has the field `tracing`.
    pub(crate) async fn set_tracing(&self, vhost: String, object: &Json) -> Result<(), Refusal> {
        if object["tracing"].is_null() {
            return Ok(());
        }
        let is_on = amqp_table_json::boolean(object, "tracing")?;
        match self.vhost(&vhost).await?.is_some_and(|known| known.is_traced == is_on) {
            true => Ok(()),
            false => self.change(ManagementAction::SetTracing { vhost, is_on }).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_have_rabbitmqs_names_and_negative_ones_are_removed() {
        let fields = |text: &str| serde_json::from_str::<Map<String, Json>>(text).expect("an object");
        let limits = vhost_limits_from(&fields(r#"{"max-connections": 5, "max-queues": -1}"#)).expect("limits");
        assert_eq!(limits, Limits { connections: Some(5), ..Limits::default() });
        assert_eq!(limits_json(&limits), json!({ "max-connections": 5 }));
        assert!(vhost_limits_from(&fields(r#"{"max-channels": 5}"#)).is_err(), "only users have it");
        assert!(user_limits_from(&fields(r#"{"max-channels": "5"}"#)).is_err());
    }

    #[test]
    fn vhost_details_are_read_from_all_places_that_rabbitmq_uses() {
        let details = VhostDetails {
            description: "shop".into(),
            tags: vec!["a".into(), "b".into()],
            default_queue_type: Some(QueueType::Quorum),
        };
        for object in [
            json!({ "description": "shop", "tags": "a, b", "default_queue_type": "quorum" }),
            json!({ "metadata": { "description": "shop", "tags": ["a", "b"], "default_queue_type": "rabbit_quorum_queue" } }),
        ] {
            assert_eq!(details_from(&object).expect("details"), Some(details.clone()));
        }
        // Tools send this to remove a description.
        let emptied = json!({ "description": "", "tags": [], "tracing": false });
        assert_eq!(details_from(&emptied).expect("details"), Some(VhostDetails::default()));
        assert_eq!(details_from(&json!({ "tracing": false })).expect("details"), None);
        assert!(details_from(&json!({ "default_queue_type": "log" })).is_err());
    }
}
