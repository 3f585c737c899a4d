//! Connections, channels and consumers of all members. Users without the tag `monitoring` see only their own
//! connections.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::routing::get;
use holdfast_engine::admin::{
    ChannelPlace, ChannelReport, ClientReport, ClientsReport, ConsumerReport, ManagementAction, ManagementReply,
    PathEnd,
};
use serde_json::{Value as Json, json};

use super::caller::Caller;
use super::lists::{Asked, list, one};
use super::queues::rates_json;
use super::refusal::Refusal;
use super::{Answer, Management, Shared, done, tables};

pub(super) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/connections", get(connections))
        .route("/connections/{name}", get(connection).delete(close))
        .route("/connections/{name}/channels", get(channels_of))
        .route("/connections/username/{user}", get(connections_of).delete(close_all_of))
        .route("/vhosts/{vhost}/connections", get(connections_in))
        .route("/channels", get(channels))
        .route("/channels/{name}", get(channel))
        .route("/vhosts/{vhost}/channels", get(channels_in))
        .route("/consumers", get(consumers))
        .route("/consumers/{vhost}", get(consumers_in))
}

/// A client, with the name of the member that serves it.
type Known = (String, ClientReport);

impl Management {
    pub(super) async fn clients(&self) -> Result<ClientsReport, Refusal> {
        match self.manage(ManagementAction::Clients).await? {
            ManagementReply::Clients(report) => Ok(report),
            _ => Err(Refusal::surprise()),
        }
    }

    async fn seen_by(&self, caller: &Caller) -> Result<Vec<Known>, Refusal> {
        let mut clients = self.clients().await?.clients;
        clients.retain(|(_, client)| caller.is_monitor() || client.user == caller.name);
        Ok(clients)
    }

    async fn named(&self, caller: &Caller, name: &str) -> Result<Known, Refusal> {
        let mut clients = self.seen_by(caller).await?.into_iter();
        clients.find(|client| name_of(client) == name).ok_or_else(Refusal::missing)
    }

    /// Adds to channels of one client where they publish to and consume from.
    async fn add_paths(
        &self,
        asked: (&Caller, &Asked),
        (member, client): &Known,
        channels: &mut [Json],
    ) -> Result<(), Refusal> {
        let end = PathEnd::Connection { conn: client.conn };
        let Some(paths) = self.paths(asked, &["publishes", "fills", "deliveries"], end).await? else { return Ok(()) };
        for json in channels {
            let number = json["number"].as_u64().and_then(|number| u16::try_from(number).ok()).unwrap_or_default();
            paths.add_to_channel((member, client.conn, number), json);
        }
        Ok(())
    }
}

/// The name of a connection: the client's address, and the member that serves it.
fn connection_name(member: &str, peer: &str) -> String {
    format!("{peer} -> {member}")
}

pub(super) fn name_of((member, client): &Known) -> String {
    connection_name(member, &client.peer)
}

/// Host and port of a client's address.
fn host_and_port(peer: &str) -> (&str, u16) {
    let (host, port) = peer.rsplit_once(':').unwrap_or((peer, ""));
    (host.trim_matches(['[', ']']), port.parse().unwrap_or(0))
}

/// The name that a client has given its connection; empty if it has given none.
fn own_name(client: &ClientReport) -> &str {
    client.properties.get("connection_name").and_then(|value| value.as_text()).unwrap_or_default()
}

/// Describes the channel of a consumer or a publisher. RabbitMQ has no `user_provided_name` here.
pub(super) fn channel_details(member: &str, place: &ChannelPlace) -> Json {
    let ChannelPlace { channel, peer, user, own_name, .. } = place;
    let (peer_host, peer_port) = host_and_port(peer);
    let name = connection_name(member, peer);
    let mut json = json!({
        "name": format!("{name} ({channel})"),
        "number": channel,
        "connection_name": name,
        "node": member,
        "peer_host": peer_host,
        "peer_port": peer_port,
        "user": user,
    });
    if !own_name.is_empty() {
        json["user_provided_name"] = json!(own_name);
    }
    json
}

fn connection_json(known: &Known) -> Json {
    let (member, client) = known;
    let (peer_host, peer_port) = host_and_port(&client.peer);
    let properties = tables::to_json(&client.properties);
    let mut json = json!({
        "name": name_of(known),
        "node": member,
        "user": client.user,
        "vhost": client.vhost,
        "peer_host": peer_host,
        "peer_port": peer_port,
        "ssl": client.tls,
        "protocol": "AMQP 0-9-1",
        "type": "network",
        "state": if client.blocked { "blocked" } else { "running" },
        "channels": client.channels.len(),
        "client_properties": properties,
        "connected_at": client.connected_ms,
        "message_stats": rates_json([
            ("publish", client.published),
            ("deliver_get", client.delivered),
            ("deliver", client.delivered),
            ("ack", client.acknowledged),
        ]),
    });
    extend(&mut json, rates_json([("recv_oct", client.received_bytes), ("send_oct", client.sent_bytes)]));
    if !own_name(client).is_empty() {
        json["user_provided_name"] = json!(own_name(client));
    }
    json
}

/// Adds the fields of `more` to `json`.
pub(super) fn extend(json: &mut Json, more: Json) {
    if let (Json::Object(fields), Json::Object(more)) = (json, more) {
        fields.extend(more);
    }
}

fn channel_name(known: &Known, channel: &ChannelReport) -> String {
    format!("{} ({})", name_of(known), channel.number)
}

fn channel_json(known: &Known, channel: &ChannelReport) -> Json {
    let (member, client) = known;
    let (peer_host, peer_port) = host_and_port(&client.peer);
    let mut json = json!({
        "name": channel_name(known, channel),
        "number": channel.number,
        "node": member,
        "user": client.user,
        "vhost": client.vhost,
        "state": "running",
        "confirm": channel.confirms,
        "transactional": channel.transactional,
        "prefetch_count": channel.prefetch.0,
        "global_prefetch_count": channel.prefetch.1,
        "messages_unacknowledged": channel.unacked,
        "messages_unconfirmed": channel.unconfirmed,
        "consumer_count": channel.consumers.len(),
        "connection_details": { "name": name_of(known), "peer_host": peer_host, "peer_port": peer_port },
    });
    if !own_name(client).is_empty() {
        json["connection_details"]["user_provided_name"] = json!(own_name(client));
    }
    let stats = channel_stats(channel);
    if stats != json!({}) {
        json["message_stats"] = stats;
    }
    json
}

/// The messages of a channel. As in RabbitMQ, a channel that has published nothing has no counts of publishes, and one
/// that has never asked for messages has no counts of deliveries.
fn channel_stats(channel: &ChannelReport) -> Json {
    let mut stats = json!({});
    if let Some(it) = channel.publishes {
        let publishes = rates_json([
            ("publish", it.published),
            ("confirm", it.confirmed),
            ("return_unroutable", it.returned),
            ("drop_unroutable", it.dropped),
        ]);
        extend(&mut stats, publishes);
    }
    if let Some(it) = channel.deliveries {
        let deliveries = rates_json([
            ("deliver_get", it.consumed_acked + it.consumed_unacked + it.got_acked + it.got_unacked),
            ("deliver", it.consumed_acked),
            ("deliver_no_ack", it.consumed_unacked),
            ("get", it.got_acked),
            ("get_no_ack", it.got_unacked),
            ("get_empty", it.got_empty),
            ("redeliver", it.redelivered),
            ("ack", it.acknowledged),
        ]);
        extend(&mut stats, deliveries);
    }
    stats
}

fn consumer_json(known: &Known, channel: &ChannelReport, consumer: &ConsumerReport) -> Json {
    let (member, client) = known;
    let place = ChannelPlace {
        conn: client.conn,
        channel: channel.number,
        peer: client.peer.clone(),
        user: client.user.clone(),
        own_name: own_name(client).to_owned(),
    };
    json!({
        "consumer_tag": consumer.tag,
        "ack_required": !consumer.no_ack,
        "active": true,
        "activity_status": "up",
        "arguments": {},
        "exclusive": consumer.exclusive,
        "prefetch_count": consumer.prefetch,
        "messages_unacknowledged": consumer.unacked,
        "consumer_timeout": consumer.timeout_ms,
        "queue": { "name": consumer.queue, "vhost": client.vhost },
        "channel_details": channel_details(member, &place),
    })
}

fn all_channels(clients: &[Known]) -> Vec<Json> {
    let of = |known: &Known| known.1.channels.iter().map(|channel| channel_json(known, channel)).collect::<Vec<_>>();
    clients.iter().flat_map(of).collect()
}

fn all_consumers(clients: &[Known]) -> Vec<Json> {
    let mut all = Vec::new();
    for known in clients {
        for channel in &known.1.channels {
            all.extend(channel.consumers.iter().map(|consumer| consumer_json(known, channel, consumer)));
        }
    }
    all
}

async fn connections(State(management): Shared, caller: Caller, asked: Asked) -> Answer {
    list(management.seen_by(&caller).await?.iter().map(connection_json).collect(), &asked)
}

async fn connections_in(State(management): Shared, caller: Caller, Path(vhost): Path<String>, asked: Asked) -> Answer {
    caller.sees(&vhost)?;
    let clients = management.seen_by(&caller).await?;
    list(clients.iter().filter(|(_, client)| client.vhost == vhost).map(connection_json).collect(), &asked)
}

async fn connection(State(management): Shared, caller: Caller, Path(name): Path<String>, asked: Asked) -> Answer {
    one(connection_json(&management.named(&caller, &name).await?), &asked)
}

async fn connections_of(State(management): Shared, caller: Caller, Path(user): Path<String>, asked: Asked) -> Answer {
    let clients = management.seen_by(&caller).await?;
    list(clients.iter().filter(|(_, client)| client.user == user).map(connection_json).collect(), &asked)
}

/// Refuses users who want to close other users' connections, unless they are administrators.
fn may_close(caller: &Caller, user: &str) -> Result<(), Refusal> {
    match caller.is_administrator() || user == caller.name {
        true => Ok(()),
        false => Err(Refusal::not_authorised("User not authorised to access object")),
    }
}

/// The reason that a client is given when its connection is closed: the header `X-Reason` of the request.
fn reason_of(headers: &HeaderMap) -> String {
    let reason = headers.get("x-reason").and_then(|value| value.to_str().ok());
    reason.unwrap_or("Closed via management plugin").to_owned()
}

async fn close(State(management): Shared, caller: Caller, Path(name): Path<String>, headers: HeaderMap) -> Answer {
    let (member, client) = management.named(&caller, &name).await?;
    may_close(&caller, &client.user)?;
    let (conn, reason) = (client.conn, reason_of(&headers));
    management.change(ManagementAction::CloseClient { member, conn, reason }).await?;
    done()
}

/// Closes all connections of a user.
async fn close_all_of(
    State(management): Shared,
    caller: Caller,
    Path(user): Path<String>,
    headers: HeaderMap,
) -> Answer {
    may_close(&caller, &user)?;
    for (member, client) in management.seen_by(&caller).await?.into_iter().filter(|(_, client)| client.user == user) {
        let (conn, reason) = (client.conn, reason_of(&headers));
        // An error is ignored, since the connection may have ended in the meantime.
        let _ = management.change(ManagementAction::CloseClient { member, conn, reason }).await;
    }
    done()
}

async fn channels(State(management): Shared, caller: Caller, asked: Asked) -> Answer {
    list(all_channels(&management.seen_by(&caller).await?), &asked)
}

async fn channels_in(State(management): Shared, caller: Caller, Path(vhost): Path<String>, asked: Asked) -> Answer {
    caller.sees(&vhost)?;
    let mut clients = management.seen_by(&caller).await?;
    clients.retain(|(_, client)| client.vhost == vhost);
    list(all_channels(&clients), &asked)
}

async fn channels_of(State(management): Shared, caller: Caller, Path(name): Path<String>, asked: Asked) -> Answer {
    let known = management.named(&caller, &name).await?;
    let mut channels = all_channels(std::slice::from_ref(&known));
    management.add_paths((&caller, &asked), &known, &mut channels).await?;
    list(channels, &asked)
}

async fn channel(State(management): Shared, caller: Caller, Path(name): Path<String>, asked: Asked) -> Answer {
    let (connection, _) = name.rsplit_once(" (").ok_or_else(Refusal::missing)?;
    let known = management.named(&caller, connection).await?;
    let found = known.1.channels.iter().find(|channel| channel_name(&known, channel) == name);
    let found = found.ok_or_else(Refusal::missing)?;
    let mut json = channel_json(&known, found);
    let consumers = found.consumers.iter().map(|consumer| consumer_json(&known, found, consumer));
    json["consumer_details"] = consumers.collect();
    management.add_paths((&caller, &asked), &known, std::slice::from_mut(&mut json)).await?;
    one(json, &asked)
}

async fn consumers(State(management): Shared, caller: Caller, asked: Asked) -> Answer {
    list(all_consumers(&management.seen_by(&caller).await?), &asked)
}

async fn consumers_in(State(management): Shared, caller: Caller, Path(vhost): Path<String>, asked: Asked) -> Answer {
    caller.sees(&vhost)?;
    let mut clients = management.seen_by(&caller).await?;
    clients.retain(|(_, client)| client.vhost == vhost);
    list(all_consumers(&clients), &asked)
}
