//! The management API's health checks, for load balancers and monitoring.
//!
//! They return 200 with `{"status": "ok"}`, or 503 with the reason.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::get;
use holdfast_amqp_codec::{FieldTable, Method, Properties};
use holdfast_engine::admin::HandOverStage;
use holdfast_engine::admin::{Alarm, Vhosts, request_reply_pairs};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::QueueInfo;
use holdfast_server::network::listen::listener_protocol;
use serde_json::{Value as Json, json};

use crate::messages::amqp_session::{AmqpSession, Content, short};
use crate::monitoring::certificate_expiry;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::node_names::NodeNames;
use crate::{ApiResult, Management, Shared, json as answer};

/// The queue of the aliveness test. As in RabbitMQ, it is not deleted after the test.
const TEST_QUEUE: &str = "aliveness-test";

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/aliveness-test/{vhost}", get(aliveness))
        .route("/healthchecks/node", get(is_in_service))
        .route("/healthchecks/node/{name}", get(member_is_in_service))
        .route("/health/checks/alarms", get(alarms))
        .route("/health/checks/local-alarms", get(local_alarms))
        .route("/health/checks/is-in-service", get(is_in_service))
        .route("/health/checks/ready-to-serve-clients", get(serves_clients))
        .route("/health/checks/node-is-quorum-critical", get(is_quorum_critical))
        // Mirrored queues do not exist. Classic queues count in the check above.
        .route("/health/checks/node-is-mirror-sync-critical", get(|_: Caller| async { ok() }))
        .route("/health/checks/below-node-connection-limit", get(is_below_connection_limit))
        .route("/health/checks/reached-target-cluster-size", get(has_target_size))
        .route("/health/checks/metadata-store/initialized", get(has_metadata))
        .route("/health/checks/metadata-store/initialized/with-data", get(has_metadata))
        .route("/health/checks/virtual-hosts", get(virtual_hosts))
        .route("/health/checks/protocol-listener/{protocol}", get(protocol_listener))
        .route("/health/checks/port-listener/{port}", get(port_listener))
        .route("/health/checks/certificate-expiration/{within}/{unit}", get(certificate_expiry::check))
}

pub(crate) fn ok() -> ApiResult {
    answer(json!({ "status": "ok" }))
}

pub(crate) fn failed(reason: &str, field: &str, value: Json) -> ApiResult {
    let mut body = json!({ "status": "failed", "reason": reason });
    body[field] = value;
    Ok((StatusCode::SERVICE_UNAVAILABLE, axum::Json(body)).into_response())
}

fn judge_alarms(alarms: Vec<Alarm>, names: NodeNames) -> ApiResult {
    let mut found = Vec::new();
    for alarm in alarms {
        let resources = [("memory", alarm.memory), ("disk", alarm.disk)];
        let on = resources.into_iter().filter(|(_, is_on)| *is_on);
        found.extend(on.map(|(resource, _)| json!({ "node": names.of(&alarm.member), "resource": resource })));
    }
    if found.is_empty() { ok() } else { failed("There are alarms in effect", "alarms", json!(found)) }
}

async fn alarms(State(management): Shared, caller: Caller) -> ApiResult {
    judge_alarms(management.health().await?.alarms, caller.node_names())
}

async fn local_alarms(State(management): Shared, caller: Caller) -> ApiResult {
    let mut alarms = management.health().await?.alarms;
    alarms.retain(|alarm| alarm.member == management.member);
    judge_alarms(alarms, caller.node_names())
}

async fn is_in_service(State(management): Shared, caller: Caller) -> ApiResult {
    let health = management.health().await?;
    match health.ready && health.quorum {
        true => ok(),
        false => {
            failed("this member does not serve clients now", "node", json!(caller.node_names().of(&management.member)))
        }
    }
}

/// A member of a cluster that is handed over or superseded is in service, but refuses clients.
async fn serves_clients(State(management): Shared, caller: Caller) -> ApiResult {
    let is_closed = management.health().await?.archive.is_some_and(|archive| {
        let is_over = |stage| matches!(stage, HandOverStage::TakenBack | HandOverStage::GivenUp);
        archive.superseded.is_some() || archive.hand_over.is_some_and(|last| !is_over(last.stage))
    });
    match is_closed {
        true => failed(
            "this cluster is handed over or superseded",
            "node",
            json!(caller.node_names().of(&management.member)),
        ),
        false => is_in_service(State(management), caller).await,
    }
}

/// As [`is_in_service`] for any member, as far as this one knows it from heartbeats.
async fn member_is_in_service(State(management): Shared, caller: Caller, Path(name): Path<String>) -> ApiResult {
    let name = if name == management.member { name } else { management.member_named(&name).await? };
    if name == management.member {
        return is_in_service(State(management), caller).await;
    }
    let mut named = management.members().await?;
    named.retain(|member| member.name == name);
    match named.iter().any(|member| member.live && member.ready) {
        true => ok(),
        false => failed(
            "that member does not answer, or does not serve clients now",
            "node",
            json!(caller.node_names().of(&name)),
        ),
    }
}

async fn is_below_connection_limit(State(management): Shared, _: Caller) -> ApiResult {
    let (report, counters) = tokio::try_join!(management.members_report(), management.counters())?;
    let used = report.members.iter().find(|it| it.name == management.member).map(|it| it.stats.connections);
    let resources = counters.iter().find(|(name, _)| *name == management.member).and_then(|(_, it)| it.resources);
    match used.zip(resources) {
        Some((used, resources)) if used < resources.max_connections => ok(),
        Some((used, _)) => failed("node connection limit is reached", "connections", json!(used)),
        None => Err(Refusal::unavailable("this member's connections are not known now: try again")),
    }
}

/// The target is the number of members that the cluster expects.
async fn has_target_size(State(management): Shared, _: Caller) -> ApiResult {
    let members = management.members().await?;
    let (online, target) = (members.iter().filter(|member| member.live).count(), members.len());
    let reason = format!("target cluster size not reached: {online} of {target} nodes are online");
    if online >= target { ok() } else { failed(&reason, "online", json!(online)) }
}

async fn has_metadata(State(management): Shared, caller: Caller) -> ApiResult {
    match management.health().await?.machine_version {
        Some(_) => ok(),
        None => failed("this member has no metadata yet", "node", json!(caller.node_names().of(&management.member))),
    }
}

/// How a failed check names a queue.
pub(crate) fn queue_in_check(QueueInfo { vhost, name, .. }: &QueueInfo) -> Json {
    let readable_name = format!("queue '{name}' in vhost '{vhost}'");
    json!({ "name": name, "readable_name": readable_name, "virtual_host": vhost, "type": "quorum" })
}

/// All virtual hosts are available while the metadata have a majority, since they are part of the metadata.
async fn virtual_hosts(State(management): Shared, _: Caller) -> ApiResult {
    match management.health().await?.quorum {
        true => ok(),
        false => failed("the metadata group has no quorum", "virtual-hosts", json!([])),
    }
}

/// Tells whether a group with these voters would lose its majority without this member. Groups with a single voter
/// never count, because RabbitMQ ignores its classic queues here.
fn needs<'a>(member: &str, voters: impl Iterator<Item = &'a str>, live: &BTreeSet<String>) -> bool {
    let voters: Vec<&str> = voters.collect();
    let others = voters.iter().filter(|name| **name != member && live.contains(**name)).count();
    voters.len() > 1 && voters.contains(&member) && others <= voters.len() / 2
}

/// The members that answer, and on which no leader sees a voter lag. Only a group's leader knows that.
async fn caught_up_members(management: &Management) -> Result<BTreeSet<String>, Refusal> {
    let (report, live) = (management.members_report().await?, management.reachable_members().await?);
    let leaders = report.members.into_iter().filter(|member| live.contains(&member.name));
    let behind: BTreeSet<String> = leaders.flat_map(|leader| leader.stats.behind).map(|(name, _)| name).collect();
    Ok(&live - &behind)
}

/// Finds queues that would lose their majority without this member. The metadata count, too: without them, nobody can
/// log in or declare anything.
async fn is_quorum_critical(State(management): Shared, _: Caller) -> ApiResult {
    let (member, live) = (management.member.as_str(), caught_up_members(&management).await?);
    let mut critical = Vec::new();
    // The first group is that of the metadata.
    let groups = management.ask(request_reply_pairs::Groups { limit: 1 }).await?;
    let metadata = groups.iter().filter(|group| group.id == RaftGroupId::META.0).flat_map(|group| &group.replicas);
    if needs(member, metadata.filter(|it| it.voter).map(|it| it.name.as_str()), &live) {
        let name = "metadata of the cluster";
        critical.push(json!({ "name": name, "readable_name": name, "virtual_host": null, "type": "metadata" }));
    }
    for queue in management.queues(Vhosts::All, None, false).await? {
        let voters = queue.report.replicas.iter().filter(|it| it.voter);
        if needs(member, voters.map(|it| it.name.as_str()), &live) {
            critical.push(queue_in_check(&queue.info));
        }
    }
    let reason = "There are queues that would lose their quorum if the target node is shut down";
    if critical.is_empty() { ok() } else { failed(reason, "queues", json!(critical)) }
}

/// Checks one protocol, or several with commas between them.
async fn protocol_listener(State(management): Shared, _: Caller, Path(protocol): Path<String>) -> ApiResult {
    let active: Vec<&str> = management.listeners.iter().map(|(known, _)| *known).collect();
    let is_active = |asked: &str| active.contains(&listener_protocol(&asked.to_ascii_lowercase()));
    let missing: Vec<&str> = protocol.split(',').map(str::trim).filter(|asked| !is_active(asked)).collect();
    if missing.is_empty() {
        return answer(json!({ "status": "ok", "protocol": protocol, "protocols": active }));
    }
    // `rabbitmqadmin` cannot read the response without `protocols`.
    let body = json!({
        "status": "failed", "reason": "No active listener", "missing": missing.join(","), "protocols": active,
    });
    Ok((StatusCode::SERVICE_UNAVAILABLE, axum::Json(body)).into_response())
}

async fn port_listener(State(management): Shared, _: Caller, Path(port): Path<String>) -> ApiResult {
    let port: u16 = port.parse().map_err(|_| Refusal::bad("Invalid port number"))?;
    if management.listeners.iter().any(|(_, address)| address.port() == port) {
        return answer(json!({ "status": "ok", "port": port }));
    }
    failed("No active listener", "missing", json!(port))
}

/// Publishes a message and gets it back.
async fn aliveness(State(management): Shared, caller: Caller, Path(vhost): Path<String>) -> ApiResult {
    caller.sees(&vhost)?;
    let mut session = AmqpSession::open(&management, &caller, &vhost).await?;
    let declare = Method::QueueDeclare {
        queue: short(TEST_QUEUE)?,
        passive: false,
        durable: false,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::default(),
    };
    session.call(declare).await?;
    let content = Content { properties: Properties::default(), body: "test_message".into() };
    session.publish_confirmed("", TEST_QUEUE, content).await?;
    let got = session.call(Method::BasicGet { queue: short(TEST_QUEUE)?, no_ack: true }).await?;
    let is_there = matches!(got, Method::BasicGetOk { .. });
    session.close().await?;
    if is_there { ok() } else { failed("the message did not come back", "queue", json!(TEST_QUEUE)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_needed_if_the_others_are_no_majority_without_it() {
        // The voters, the members that answer, and whether `a` is needed.
        let cases = [
            ("abc", "abc", false),
            ("abc", "ab", true),
            ("abc", "bc", false),
            ("bcd", "abc", false),
            ("ab", "ab", true),
            ("a", "a", false),
            ("abcde", "abcd", false),
            ("abcde", "abc", true),
        ];
        for (voters, live, expected) in cases {
            let answer = live.chars().map(String::from).collect();
            let needed = needs("a", voters.split("").filter(|name| !name.is_empty()), &answer);
            assert_eq!(needed, expected, "{voters} {live}");
        }
    }
}
