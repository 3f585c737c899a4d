//! Routes that list the connections, channels and consumers of all members, and close connections. Users without the
//! tag `monitoring` see only their own connections.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::routing::get;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{
    ChannelPlace, ChannelReport, ClientReport, ClientsReport, ConsumerActivity, ConsumerReport, ManagementAction,
    PathEnd,
};
use holdfast_server::threads::runtimes::long_work;
use serde_json::{Value as Json, json};

use crate::request_guards::authentication::Caller;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::{Fields, whole};
use crate::responses::node_names::NodeNames;
use crate::responses::pagination::{Listing, QueryParams, list, long_list, long_list_permit, one};
use crate::topology::queues::rates_json;
use crate::{ApiResult, Management, Shared, done};

pub(crate) fn router() -> Router<Arc<Management>> {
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
type MemberClient = (String, ClientReport);
type Channel<'a> = (&'a MemberClient, &'a ChannelReport);
type Consumer<'a> = (&'a MemberClient, &'a ChannelReport, &'a ConsumerReport);

#[derive(Clone, Copy)]
enum Parts {
    Channels,
    Consumers,
}

impl Management {
    pub(crate) async fn clients(&self) -> Result<ClientsReport, Refusal> {
        self.ask(manage::Clients {}).await
    }

    async fn seen_by(&self, caller: &Caller) -> Result<Vec<MemberClient>, Refusal> {
        let mut clients = self.clients().await?.clients;
        clients.retain(|(_, client)| caller.is_monitor() || client.user == caller.identity.name);
        Ok(clients)
    }

    /// Lists the connections that the caller sees and that are wanted.
    async fn list_connections(
        &self,
        caller: &Caller,
        query: &QueryParams,
        is_wanted: impl Fn(&ClientReport) -> bool,
    ) -> ApiResult {
        let wanted = async { Ok(self.seen_by(caller).await?.into_iter().filter(|(_, it)| is_wanted(it)).collect()) };
        long_list(query, wanted, |known, out| write_connection(known, caller.node_names(), out)).await
    }

    /// Lists parts of the connections that the caller sees: of those to this virtual host, or of all.
    async fn list_parts(&self, caller: &Caller, query: &QueryParams, vhost: Option<&str>, parts: Parts) -> ApiResult {
        let (listing, names) = (Listing::of(&query.0)?, caller.node_names());
        let _permit = long_list_permit().await;
        let mut clients = self.seen_by(caller).await?;
        clients.retain(|(_, client)| vhost.is_none_or(|vhost| client.vhost == vhost));
        long_work(|| match parts {
            Parts::Channels => {
                listing.respond(&channels_among(&clients).collect::<Vec<_>>(), |it, out| write_channel(it, names, out))
            }
            Parts::Consumers => listing
                .respond(&consumers_among(&clients).collect::<Vec<_>>(), |it, out| write_consumer(it, names, out)),
        })
        .await
    }

    /// The consumers of a queue that the caller sees.
    pub(crate) async fn consumers_of(&self, caller: &Caller, vhost: &str, queue: &str) -> Result<Vec<Json>, Refusal> {
        let action = manage::Consumers { vhost: vhost.to_owned(), name: queue.to_owned() };
        let ClientsReport { mut clients, .. } = self.ask(action).await?;
        clients.retain(|(_, client)| {
            client.vhost == vhost && (caller.is_monitor() || client.user == caller.identity.name)
        });
        let consumers = consumers_among(&clients).filter(|(_, _, consumer)| consumer.queue == queue);
        Ok(consumers.map(|consumer| whole(|out| write_consumer(&consumer, caller.node_names(), out))).collect())
    }

    async fn named(&self, caller: &Caller, name: &str) -> Result<MemberClient, Refusal> {
        let mut clients = self.seen_by(caller).await?.into_iter();
        clients.find(|client| name_of(client) == name).ok_or_else(Refusal::missing)
    }

    /// Adds to channels of one client where they publish to and consume from.
    async fn add_paths(
        &self,
        caller: &Caller,
        query: &QueryParams,
        (member, client): &MemberClient,
        channels: &mut [Json],
    ) -> Result<(), Refusal> {
        let end = PathEnd::Connection { conn: client.conn };
        let Some(paths) = self.paths(caller, query, &["publishes", "fills", "deliveries"], end).await? else {
            return Ok(());
        };
        for json in channels {
            let number = json["number"].as_u64().and_then(|number| u16::try_from(number).ok()).unwrap_or_default();
            paths.add_to_channel(member, client.conn, number, json);
        }
        Ok(())
    }
}

/// The name of a connection: the client's address, and the member that serves it.
pub(crate) fn connection_name(member: &str, peer: &str) -> String {
    format!("{peer} -> {member}")
}

pub(crate) fn name_of((member, client): &MemberClient) -> String {
    connection_name(member, &client.peer)
}

/// Host and port of a client's address.
pub(crate) fn host_and_port(peer: &str) -> (&str, u16) {
    let (host, port) = peer.rsplit_once(':').unwrap_or((peer, ""));
    (host.trim_matches(['[', ']']), port.parse().unwrap_or(0))
}

/// How a channel or an exclusive queue names its connection.
pub(crate) fn connection_details(member: &str, peer: &str) -> Json {
    let (peer_host, peer_port) = host_and_port(peer);
    json!({ "name": connection_name(member, peer), "peer_host": peer_host, "peer_port": peer_port })
}

/// The name that a client has given its connection; empty if it has given none.
fn own_name(client: &ClientReport) -> &str {
    client.properties.get("connection_name").and_then(|value| value.as_text()).unwrap_or_default()
}

/// Describes the channel of a consumer or a publisher. RabbitMQ has no `user_provided_name` here.
pub(crate) fn channel_details(member: &str, place: &ChannelPlace, names: NodeNames) -> Json {
    let ChannelPlace { channel, peer, user, own_name, .. } = place;
    let (peer_host, peer_port) = host_and_port(peer);
    let name = connection_name(member, peer);
    let mut json = json!({
        "name": format!("{name} ({channel})"),
        "number": channel,
        "connection_name": name,
        "node": names.of(member),
        "peer_host": peer_host,
        "peer_port": peer_port,
        "user": user,
    });
    if !own_name.is_empty() {
        json["user_provided_name"] = json!(own_name);
    }
    json
}

fn write_connection(known: &MemberClient, names: NodeNames, out: &mut Fields) {
    let (member, client) = known;
    out.add("name", || name_of(known));
    out.add("node", || names.of(member));
    out.add("user", || &client.user);
    out.add("vhost", || &client.vhost);
    out.add("user_who_performed_action", || &client.user);
    out.add("peer_host", || host_and_port(&client.peer).0);
    out.add("peer_port", || host_and_port(&client.peer).1);
    out.add("ssl", || client.tls);
    out.add("protocol", || client.protocol());
    out.add("type", || "network");
    out.add("state", || if client.blocked { "blocked" } else { "running" });
    out.add_some("hold_reason", || client.hold_reason());
    out.add("channels", || client.channels.len());
    out.add_json("client_properties", || amqp_table_json::to_json(&client.properties));
    out.add("connected_at", || client.connected_ms);
    out.add_json("message_stats", || {
        rates_json([
            ("publish", client.published),
            ("deliver_get", client.delivered),
            ("deliver", client.delivered),
            ("ack", client.acknowledged),
        ])
    });
    out.add_rate("recv_oct", client.received_bytes);
    out.add_rate("send_oct", client.sent_bytes);
    out.add_some("user_provided_name", || Some(own_name(client)).filter(|name| !name.is_empty()));
    let Some(details) = &client.details else { return };
    out.add("auth_mechanism", || &details.mechanism);
    out.add("timeout", || details.heartbeat_s);
    out.add("frame_max", || details.frame_max);
    out.add("channel_max", || details.channel_max);
    let Some(socket) = &details.socket else { return };
    out.add("host", || host_and_port(&socket.local).0);
    out.add("port", || host_and_port(&socket.local).1);
    // As in RabbitMQ, these are null without TLS, or without a certificate.
    let tls = socket.tls.as_ref();
    let certificate = tls.and_then(|tls| tls.certificate.as_ref());
    out.add("ssl_protocol", || tls.map(|it| &it.protocol));
    out.add("ssl_cipher", || tls.map(|it| &it.cipher));
    out.add("peer_cert_subject", || certificate.map(|it| &it.subject));
    out.add("peer_cert_issuer", || certificate.map(|it| &it.issuer));
    out.add("peer_cert_validity", || certificate.map(|it| &it.validity));
}

/// Adds the fields of `more` to `json`.
pub(crate) fn extend(json: &mut Json, more: Json) {
    if let (Json::Object(fields), Json::Object(more)) = (json, more) {
        fields.extend(more);
    }
}

fn channel_name(known: &MemberClient, channel: &ChannelReport) -> String {
    format!("{} ({})", name_of(known), channel.number)
}

fn write_channel(&(known, channel): &Channel, names: NodeNames, out: &mut Fields) {
    let (member, client) = known;
    out.add("name", || channel_name(known, channel));
    out.add("number", || channel.number);
    out.add("node", || names.of(member));
    out.add("user", || &client.user);
    out.add("vhost", || &client.vhost);
    out.add("user_who_performed_action", || &client.user);
    out.add("state", || "running");
    out.add("confirm", || channel.confirms);
    out.add("transactional", || channel.transactional);
    out.add("prefetch_count", || channel.prefetch.0);
    out.add("global_prefetch_count", || channel.prefetch.1);
    out.add("messages_unacknowledged", || channel.unacked);
    out.add("messages_unconfirmed", || channel.unconfirmed);
    out.add_some("messages_uncommitted", || channel.uncommitted.map(|it| it.messages));
    out.add_some("acks_uncommitted", || channel.uncommitted.map(|it| it.acks));
    out.add("consumer_count", || channel.consumers.len());
    out.add_json("connection_details", || {
        let mut json = connection_details(member, &client.peer);
        if !own_name(client).is_empty() {
            json["user_provided_name"] = json!(own_name(client));
        }
        json
    });
    out.add_json("message_stats", || Some(channel_stats(channel)).filter(|stats| *stats != json!({})));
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

fn write_consumer(&((member, client), channel, consumer): &Consumer, names: NodeNames, out: &mut Fields) {
    out.add("consumer_tag", || &consumer.tag);
    out.add("ack_required", || !consumer.no_ack);
    out.add_some("active", || consumer.activity.map(|activity| activity != ConsumerActivity::Waiting));
    out.add_some("activity_status", || {
        consumer.activity.map(|activity| match activity {
            ConsumerActivity::Up => "up",
            ConsumerActivity::SingleActive => "single_active",
            ConsumerActivity::Waiting => "waiting",
        })
    });
    out.add_json("arguments", || {
        consumer.details.as_ref().and_then(|it| it.arguments.as_ref()).map(amqp_table_json::to_json)
    });
    out.add_some("offset", || consumer.details.as_ref()?.place?.offset);
    out.add_some("offset_lag", || consumer.details.as_ref()?.place?.lag);
    out.add("exclusive", || consumer.exclusive);
    out.add("prefetch_count", || consumer.prefetch);
    out.add("messages_unacknowledged", || consumer.unacked);
    out.add("consumer_timeout", || consumer.timeout_ms);
    out.add_json("queue", || json!({ "name": consumer.queue, "vhost": client.vhost }));
    out.add_json("channel_details", || {
        let place = ChannelPlace {
            conn: client.conn,
            channel: channel.number,
            peer: client.peer.clone(),
            user: client.user.clone(),
            own_name: own_name(client).to_owned(),
        };
        channel_details(member, &place, names)
    });
}

fn channels_among(clients: &[MemberClient]) -> impl Iterator<Item = Channel<'_>> {
    clients.iter().flat_map(|known| known.1.channels.iter().map(move |channel| (known, channel)))
}

fn consumers_among(clients: &[MemberClient]) -> impl Iterator<Item = Consumer<'_>> {
    channels_among(clients).flat_map(|(known, channel)| channel.consumers.iter().map(move |it| (known, channel, it)))
}

async fn connections(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    management.list_connections(&caller, &query, |_| true).await
}

async fn connections_in(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    management.list_connections(&caller, &query, |client| client.vhost == vhost).await
}

async fn connection(
    State(management): Shared,
    caller: Caller,
    Path(name): Path<String>,
    query: QueryParams,
) -> ApiResult {
    let known = management.named(&caller, &name).await?;
    let mut json = whole(|out| write_connection(&known, caller.node_names(), out));
    let (member, client) = &known;
    let end = PathEnd::Connection { conn: client.conn };
    if client.protocol() == "Kafka"
        && let Some(paths) = management.paths(&caller, &query, &["produces", "fetches"], end).await?
    {
        paths.add_to_kafka_connection(member, &mut json);
    }
    one(json, &query)
}

async fn connections_of(
    State(management): Shared,
    caller: Caller,
    Path(user): Path<String>,
    query: QueryParams,
) -> ApiResult {
    management.list_connections(&caller, &query, |client| client.user == user).await
}

/// Refuses users who want to close other users' connections, unless they are administrators.
fn may_close(caller: &Caller, user: &str) -> Result<(), Refusal> {
    match caller.is_administrator() || user == caller.identity.name {
        true => Ok(()),
        false => Err(Refusal::not_authorised("User not authorised to access object")),
    }
}

/// The reason that a client is given when its connection is closed: the header `X-Reason` of the request.
fn reason_of(headers: &HeaderMap) -> String {
    let reason = headers.get("x-reason").and_then(|value| value.to_str().ok());
    reason.unwrap_or("Closed via management plugin").to_owned()
}

async fn close(State(management): Shared, caller: Caller, Path(name): Path<String>, headers: HeaderMap) -> ApiResult {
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
) -> ApiResult {
    may_close(&caller, &user)?;
    for (member, client) in management.seen_by(&caller).await?.into_iter().filter(|(_, client)| client.user == user) {
        let (conn, reason) = (client.conn, reason_of(&headers));
        // An error is ignored, since the connection may have ended in the meantime.
        let _ = management.change(ManagementAction::CloseClient { member, conn, reason }).await;
    }
    done()
}

async fn channels(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    management.list_parts(&caller, &query, None, Parts::Channels).await
}

async fn channels_in(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    management.list_parts(&caller, &query, Some(&vhost), Parts::Channels).await
}

async fn channels_of(
    State(management): Shared,
    caller: Caller,
    Path(name): Path<String>,
    query: QueryParams,
) -> ApiResult {
    let known = management.named(&caller, &name).await?;
    let channels = channels_among(std::slice::from_ref(&known));
    let mut channels: Vec<Json> =
        channels.map(|channel| whole(|out| write_channel(&channel, caller.node_names(), out))).collect();
    management.add_paths(&caller, &query, &known, &mut channels).await?;
    list(channels, &query)
}

async fn channel(State(management): Shared, caller: Caller, Path(name): Path<String>, query: QueryParams) -> ApiResult {
    let (connection, _) = name.rsplit_once(" (").ok_or_else(Refusal::missing)?;
    let known = management.named(&caller, connection).await?;
    let found = known.1.channels.iter().find(|channel| channel_name(&known, channel) == name);
    let found = found.ok_or_else(Refusal::missing)?;
    let mut json = whole(|out| write_channel(&(&known, found), caller.node_names(), out));
    let consumers = found
        .consumers
        .iter()
        .map(|consumer| whole(|out| write_consumer(&(&known, found, consumer), caller.node_names(), out)));
    json["consumer_details"] = consumers.collect();
    management.add_paths(&caller, &query, &known, std::slice::from_mut(&mut json)).await?;
    one(json, &query)
}

async fn consumers(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    management.list_parts(&caller, &query, None, Parts::Consumers).await
}

async fn consumers_in(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    management.list_parts(&caller, &query, Some(&vhost), Parts::Consumers).await
}
