//! Management API routes that report the status of shovels and federation links.
//!
//! Besides RabbitMQ's formats, they offer one combined list with all details.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{LinkReport, Vhosts};
use holdfast_machines::meta::{Component, ParameterName, Pause};
use holdfast_server::clock_and_randomness::utc;
use holdfast_shovel::link_config::{BrokerObject, End, LinkKind, LinkName, Plan};
use holdfast_shovel::parameters::masked;
use holdfast_shovel::status::{Problem, Side, State as LinkState};
use serde_json::{Value as Json, json};
use sha2::{Digest, Sha256};

use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::node_names::NodeNames;
use crate::responses::pagination::{QueryParams, long_list, one};
use crate::shovels_and_federation::parameters::parameter_json;
use crate::{ApiResult, Management, Shared};

/// RabbitMQ's tag for the consumer of a queue's link is this and the upstream's name.
const CONSUMER_TAG: &str = "federation-link-";

pub(crate) fn router() -> Router<Arc<Management>> {
    let is_shovel = |link: &LinkReport| link.name.kind == LinkKind::Shovel;
    let is_federation = |link: &LinkReport| link.name.kind != LinkKind::Shovel;
    let listing = |is_listed: fn(&LinkReport) -> bool, describe: fn(&LinkReport, NodeNames) -> Option<Json>| {
        get(
            move |State(management): Shared, caller: Caller, vhost: Option<Path<String>>, query: QueryParams| async move {
                let vhosts = vhost.map_or_else(|| Ok(caller.visible()), |Path(vhost)| caller.sees(&vhost))?;
                let listed = async { Ok(management.links(vhosts).await?.into_iter().filter(is_listed).collect()) };
                long_list(&query, listed, |link: &LinkReport, out| {
                    out.add_all(&describe(link, caller.node_names()).unwrap_or_default())
                })
                .await
            },
        )
    };
    Router::new()
        .route("/links", listing(|_| true, |link, _| Some(link_json(link))))
        .route("/links/{vhost}", listing(|_| true, |link, _| Some(link_json(link))))
        .route("/shovels", listing(is_shovel, shovel_json))
        .route("/shovels/{vhost}", listing(is_shovel, shovel_json))
        .route("/shovels/vhost/{vhost}/{name}", get(shovel))
        .route("/federation-links", listing(is_federation, federation_json))
        .route("/federation-links/{vhost}", listing(is_federation, federation_json))
        .route("/federation-links/state/down", listing(is_federation_down, federation_json))
        .route("/federation-links/{vhost}/state/down", listing(is_federation_down, federation_json))
}

impl Management {
    pub(super) async fn links(&self, vhosts: Vhosts) -> Result<Vec<LinkReport>, Refusal> {
        self.ask(manage::Links { vhosts }).await
    }
}

/// Gives the parameter, as RabbitMQ does, and also the status.
async fn shovel(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    let vhosts = caller.sees(&vhost)?;
    let name = ParameterName { vhost, component: Component::Shovel, name };
    let parameter = management.link_parameter(&name).await?.ok_or_else(Refusal::missing)?;
    let links = management.links(vhosts).await?;
    let mut named = links.iter().filter(|link| link.name.name == name.name);
    let status = named.find_map(|link| shovel_json(link, caller.node_names()));
    one(joined([parameter_json(&name, &masked(&parameter.json)), status.unwrap_or_default()]), &query)
}

/// The fields of all objects, except those that are null.
fn joined<const N: usize>(objects: [Json; N]) -> Json {
    let fields = objects.into_iter().filter_map(|it| if let Json::Object(fields) = it { Some(fields) } else { None });
    Json::Object(fields.flatten().filter(|(_, value)| !value.is_null()).collect())
}

/// The kind of a link and, for federation, the names of the local and the upstream's exchange or queue.
fn kind_of(name: &LinkName) -> (&'static str, Option<&str>, Option<&str>) {
    match &name.kind {
        LinkKind::Shovel => ("shovel", None, None),
        LinkKind::Exchange { local, upstream } => ("exchange", Some(local), Some(upstream)),
        LinkKind::Queue { local, upstream } => ("queue", Some(local), Some(upstream)),
    }
}

/// It depends only on the name, and so stays when the link moves.
pub(super) fn id_of(name: &LinkName) -> String {
    let digest = Sha256::digest(json!([name.vhost, name.name, kind_of(name)]).to_string());
    digest[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

fn end_of(link: &LinkReport, side: Side) -> Option<&End> {
    let Some(Plan::Shovel(shovel)) = &link.plan else { return None };
    Some(if side == Side::Source { &shovel.source } else { &shovel.destination })
}

/// The URI in use or, if the link does not run, its first.
fn uri_of(link: &LinkReport, side: Side) -> String {
    let used = if side == Side::Source { &link.status.source_uri } else { &link.status.destination_uri };
    let uris = match &link.plan {
        _ if !used.is_empty() => return used.clone(),
        Some(Plan::Federation(_)) if side == Side::Destination => return "amqp://".to_owned(),
        Some(Plan::Federation(upstream)) => Some(&upstream.uris[..]),
        _ => end_of(link, side).map(|end| &end.uris[..]),
    };
    uris.and_then(|uris| uris.first()).map(ToString::to_string).unwrap_or_default()
}

/// Where the messages come from or go to, in words.
fn place_of(link: &LinkReport, side: Side) -> Option<String> {
    let (kind, local, upstream) = kind_of(&link.name);
    if let Some(name) = if side == Side::Source { upstream } else { local } {
        return Some(format!("{kind} '{name}'"));
    }
    Some(match &end_of(link, side)?.object {
        BrokerObject::Queue { name, .. } => format!("queue '{name}'"),
        BrokerObject::Exchange { name, key } => {
            let exchange = name.as_ref().map_or("each message's exchange".into(), |name| format!("exchange '{name}'"));
            key.iter().fold(exchange, |exchange, key| format!("{exchange} with key '{key}'"))
        }
    })
}

/// The present problem, or the last one of a link that runs.
fn problem_of(link: &LinkReport) -> Option<Problem> {
    let cause = match link.paused {
        None => return link.status.problem.clone(),
        Some(Pause::Restore) => "it is paused since a restore, so that it takes no messages from its original",
        Some(Pause::Import) => "it was imported as paused, or restored with its vhost",
        Some(Pause::Hand) => "it was paused by a user",
    };
    let advice = "resume it when it should run, in the console or with `rabbitmqctl resume_links -p VHOST NAME`";
    Some(Problem { cause: cause.into(), advice: advice.into() })
}

/// Why the link moves no messages now.
fn reason_of(link: &LinkReport) -> Option<String> {
    let problem = problem_of(link).filter(|_| link.status.state != LinkState::Running)?;
    Some(format!("{}: {}", problem.cause, problem.advice))
}

/// RabbitMQ's lists have this field only if there is something to say.
fn warnings_of(link: &LinkReport) -> Option<&[String]> {
    (!link.warnings.is_empty()).then_some(&link.warnings)
}

fn timestamp_of(link: &LinkReport) -> Option<String> {
    (link.since_ms > 0).then(|| utc(link.since_ms).replace('Z', ""))
}

fn link_json(link: &LinkReport) -> Json {
    let (name, status) = (&link.name, &link.status);
    let (kind, resource, upstream_resource) = kind_of(name);
    let (error, advice) = problem_of(link).map(|it| (it.cause, it.advice)).unzip();
    let state = match status.state {
        LinkState::Starting => "starting",
        LinkState::Running => "running",
        LinkState::Blocked => "blocked",
        LinkState::Down => "down",
        LinkState::Paused => "paused",
        LinkState::Ended => "ended",
    };
    json!({
        "vhost": name.vhost, "name": name.name, "kind": kind, "id": id_of(name),
        "resource": resource, "upstream_resource": upstream_resource,
        "member": link.member, "state": state, "paused": link.paused.map(Pause::name),
        "source_uri": uri_of(link, Side::Source), "source": place_of(link, Side::Source),
        "destination_uri": uri_of(link, Side::Destination), "destination": place_of(link, Side::Destination),
        "forwarded": status.counts.forwarded, "duplicates": status.counts.duplicates, "dropped": status.counts.dropped,
        "rate": link.forwarded.per_1000_s as f64 / 1000.0,
        "pending": status.pending, "backlog": status.backlog, "remaining": status.remaining,
        "repeats_nothing": status.repeats_nothing, "error": error, "advice": advice,
        "warnings": link.warnings,
        "since": Some(link.since_ms).filter(|ms| *ms > 0),
    })
}

fn shovel_json(link: &LinkReport, names: NodeNames) -> Option<Json> {
    if link.name.kind != LinkKind::Shovel {
        return None;
    }
    let status = &link.status;
    let state = match status.state {
        LinkState::Starting => "starting",
        LinkState::Running => "running",
        LinkState::Blocked => "blocked",
        LinkState::Down | LinkState::Ended => "terminated",
        LinkState::Paused => "paused",
    };
    let end = |side, prefix: &str| {
        let (queue, exchange, key) = match end_of(link, side).map(|end| &end.object) {
            Some(BrokerObject::Queue { name, .. }) => (Some(name), None, None),
            Some(BrokerObject::Exchange { name, key }) => (None, name.as_ref(), key.as_ref()),
            None => (None, None, None),
        };
        let of = |name: &str| format!("{prefix}_{name}");
        json!({
            of("uri"): uri_of(link, side), of("protocol"): "amqp091",
            of("queue"): queue, of("exchange"): exchange, of("exchange_key"): key,
        })
    };
    let or_unlimited = |count: Option<u64>| count.map_or(json!("unlimited"), |count| json!(count));
    let whole = json!({
        "node": link.member.as_ref().map(|member| names.of(member)), "timestamp": timestamp_of(link), "name": link.name.name, "vhost": link.name.vhost,
        "type": "dynamic", "state": state, "reason": reason_of(link),
        "blocked_status": matches!(status.state, LinkState::Running | LinkState::Blocked).then_some(state),
        "forwarded": status.counts.forwarded, "pending": status.pending, "remaining": or_unlimited(status.remaining),
        "remaining_unacked": or_unlimited(status.remaining), "dropped": status.counts.dropped,
        "warnings": warnings_of(link),
    });
    Some(joined([whole, end(Side::Source, "src"), end(Side::Destination, "dest")]))
}

fn federation_json(link: &LinkReport, names: NodeNames) -> Option<Json> {
    let (kind, local, upstream) = kind_of(&link.name);
    let status = match link.status.state {
        LinkState::Starting => "starting",
        // RabbitMQ has no status for a blocked link. `error` has the cause.
        LinkState::Running | LinkState::Blocked => "running",
        LinkState::Down => "error",
        LinkState::Paused | LinkState::Ended => "shutdown",
    };
    let consumer_tag = match (&link.name.kind, &link.plan) {
        (LinkKind::Queue { .. }, Some(Plan::Federation(upstream))) => {
            Some(upstream.consumer_tag.clone().unwrap_or_else(|| format!("{CONSUMER_TAG}{}", link.name.name)))
        }
        _ => None,
    };
    Some(joined([json!({
        "node": link.member.as_ref().map(|member| names.of(member)), kind: local?, format!("upstream_{kind}"): upstream, "consumer_tag": consumer_tag,
        "type": kind, "vhost": link.name.vhost, "upstream": link.name.name, "id": id_of(&link.name),
        "status": status, "error": reason_of(link), "uri": uri_of(link, Side::Source), "timestamp": timestamp_of(link),
        "warnings": warnings_of(link),
    })]))
}

fn is_federation_down(link: &LinkReport) -> bool {
    link.name.kind != LinkKind::Shovel
        && matches!(link.status.state, LinkState::Down | LinkState::Paused | LinkState::Ended)
}
