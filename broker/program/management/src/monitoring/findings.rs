//! The route that lists findings: the queues, groups and clients that are in trouble.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{
    Finding, FindingClient, FindingKind, ObjectType, SessionReport, close_connection_command,
};
use holdfast_machines::ids::SessionId;
use serde_json::{Map, Value as Json, json};

use crate::clients::connections::{connection_name, host_and_port};
use crate::kafka::hidden_groups::HiddenGroups;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::pagination::{QueryParams, ranked_list};
use crate::{ApiResult, Management, Shared};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/holdfast/findings", get(of_all)).route("/holdfast/findings/{vhost}", get(of_vhost))
}

async fn of_all(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    listed(&management, &caller, None, &query).await
}

async fn of_vhost(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    listed(&management, &caller, Some(&vhost), &query).await
}

async fn listed(management: &Management, caller: &Caller, only: Option<&str>, query: &QueryParams) -> ApiResult {
    let with_muted = match query.get("muted").map(String::as_str) {
        None | Some("false") => false,
        Some("true") => true,
        Some(_) => return Err(Refusal::bad("`muted` must be true or false")),
    };
    let mut all = management.ask(manage::Findings {}).await?;
    all.retain(|it| {
        (with_muted || !it.is_muted) && only.is_none_or(|vhost| it.object.vhost == vhost) && may_see(caller, it)
    });
    let groups = all.iter().filter(|it| it.object.type_ == ObjectType::Group);
    let names = groups.map(|it| (it.object.vhost.clone(), it.object.name.clone())).collect();
    let hidden = HiddenGroups::of(names, management, caller).await?;
    all.retain(|it| it.object.type_ != ObjectType::Group || !hidden.has_group(&it.object.vhost, &it.object.name));
    let sessions: BTreeSet<SessionId> = all.iter().filter_map(|it| it.consumer).collect();
    let sessions = match sessions.is_empty() {
        true => BTreeMap::new(),
        false => management.ask(manage::Sessions { sessions }).await.unwrap_or_default(),
    };
    let row = |finding: Finding| {
        let session = finding.consumer.and_then(|id| sessions.get(&id)).filter(|it| knows_user(caller, &it.user));
        finding_json(Finding { client: finding.client.filter(|it| knows_user(caller, &it.user)), ..finding }, session)
    };
    ranked_list(all.into_iter().map(row).collect(), query)
}

/// As in the list of connections.
fn knows_user(caller: &Caller, user: &str) -> bool {
    caller.is_monitor() || user == caller.identity.name
}

fn may_see(caller: &Caller, finding: &Finding) -> bool {
    let is_own = || finding.client.as_ref().is_some_and(|client| knows_user(caller, &client.user));
    caller.is_monitor()
        || caller.may_enter(&finding.object.vhost) && (finding.object.type_ != ObjectType::Client || is_own())
}

/// A sentence about the client, so that every tool says the same.
fn describe(client: &FindingClient, connection: Option<&str>) -> String {
    let FindingClient { user, host, name, routing_key } = client;
    let parts = [
        name.as_ref().map(|name| format!("'{name}'")),
        (!user.is_empty()).then(|| format!("of user '{user}'")),
        Some(connection.map_or_else(|| format!("at {host}"), |name| format!("on the connection {name}"))),
        routing_key.as_ref().map(|key| format!("and has used the routing key '{key}'")),
    ];
    format!("The client is {}.", parts.into_iter().flatten().collect::<Vec<_>>().join(" ").trim_start_matches("of "))
}

fn finding_json(finding: Finding, session: Option<&SessionReport>) -> Json {
    let connection = session.map(|it| connection_name(&it.member, &it.peer));
    let of_session = |it: &SessionReport| FindingClient {
        user: it.user.clone(),
        host: host_and_port(&it.peer).0.to_owned(),
        name: it.own_name.clone(),
        routing_key: None,
    };
    let client = session.map(of_session).or(finding.client).map(|it| {
        json!({
            "user": Some(&it.user).filter(|user| !user.is_empty()), "host": it.host, "name": it.name, "connection": connection,
            "routing_key": it.routing_key, "description": describe(&it, connection.as_deref()),
        })
    });
    let is_of_kind = |kind: FindingKind| finding.kind == kind.name();
    let is_stuck = [FindingKind::StuckConsumer, FindingKind::DiskFilling].into_iter().any(is_of_kind);
    let stuck = connection.as_deref().filter(|_| is_stuck);
    json!({
        "kind": finding.kind,
        "severity": finding.severity.name(),
        "type": finding.object.type_.name(),
        "vhost": Some(&finding.object.vhost).filter(|_| finding.object.type_ != ObjectType::Member),
        "name": finding.object.name,
        "stream": finding.stream,
        "topic": finding.topic,
        "since_ms": finding.since_ms,
        "summary": finding.summary,
        "figures": finding.figures.into_iter().map(|(name, value)| (name, json!(value))).collect::<Map<_, _>>(),
        "client": client,
        "advice": finding.advice,
        "next_step": stuck.map_or(finding.next_step, close_connection_command),
        "muted": finding.is_muted,
    })
}
