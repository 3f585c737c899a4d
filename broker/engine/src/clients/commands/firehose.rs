//! Message tracing (RabbitMQ's firehose): publishes a copy of each message of a traced virtual host to the trace
//! exchange.
//!
//! The member that the client is connected to publishes the copy, to [`TRACE_EXCHANGE`].
//!
//! Copies are not confirmed to anybody. They are dropped if their queues cannot take them, so that tracing never slows
//! down the traced clients.

use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldArray, FieldTable, FieldValue, Properties, ShortStr};
use holdfast_journal::SpaceUse;
use holdfast_machines::Publication;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::TRACE_EXCHANGE;
use holdfast_machines::queue::{Delivery, QueueCommand};

use crate::amqp::convert_arguments_and_errors::arguments_of;
use crate::amqp::routing_headers::{CcRoutingKeys, OVERHEAD_BYTES, detached};
use crate::clients::connections::ClientChannel;
use crate::clients::connections::flow_control::is_full_transient;
use crate::clients::publishers::COPIED_BYTES;
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::cluster::disk_alarm_scope::Destination;
use crate::cluster::disk_owner::{Disks, Room};
use crate::command_waiters::{Tracked, TrackedRequest, Waiter};
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::raft_group_ids::group_of;

/// The most bytes of copies that may wait for their queues. Members with little memory allow less.
const IN_FLIGHT_BYTES: usize = 16 << 20;

/// What happened to a traced message.
pub(crate) enum Event<'a> {
    /// A client has published it, and it was routed to these queues.
    Published { queues: &'a [QueueId] },
    /// A client gets it from this queue.
    Delivered { queue: QueueId, redelivered: bool },
}

impl Connections {
    /// Tells whether the client's virtual host is traced.
    pub(crate) fn is_traced(&self, conn: ConnId, cluster: &Cluster) -> bool {
        // This is asked for each message, and mostly nothing is traced.
        let Some(meta) = cluster.metadata().filter(|meta| meta.traces_any()) else { return false };
        self.connected.get(&conn).is_some_and(|client| meta.is_traced(&client.endpoint.vhost))
    }
}

impl Commands {
    pub(in crate::clients) fn trace_delivery(
        &mut self,
        to: ClientChannel,
        delivery: &Delivery,
        content: &Message,
        connections: &Connections,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        if connections.is_traced(to.conn, cluster) {
            let event = Event::Delivered { queue: delivery.queue, redelivered: delivery.redelivered() };
            self.trace(to, &event, content, connections, cluster, cx);
        }
    }

    /// Publishes the copy of a message that a client has published or gets, on this channel.
    pub(crate) fn trace(
        &mut self,
        ClientChannel { conn, channel }: ClientChannel,
        event: &Event<'_>,
        message: &Message,
        connections: &Connections,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        // A copy must not cause further copies. During an alarm, copies would use up the capacity that consumers free.
        if message.exchange == TRACE_EXCHANGE.as_bytes() || cluster.alarms.cluster.memory {
            return;
        }
        let (Some(client), Some(meta)) = (connections.connected.get(&conn), cluster.metadata()) else { return };
        let queue_name = |queue: &QueueId| meta.queue(*queue).map(|info| info.name.clone()).unwrap_or_default();
        let (mut key, more) = match event {
            Event::Published { queues } => {
                let names = FieldArray::from_values(queues.iter().map(|queue| text(queue_name(queue))));
                let key = [b"publish.", &message.exchange[..]].concat();
                (key, ("routed_queues", FieldValue::Array(names)))
            }
            Event::Delivered { queue, redelivered } => {
                let key = format!("deliver.{}", queue_name(queue)).into_bytes();
                (key, ("redelivered", FieldValue::I32(i32::from(*redelivered))))
            }
        };
        key.truncate(usize::from(u8::MAX));
        let connection = format!("{} -> {}", client.endpoint.peer, cx.config.name);
        let mut entries = description(message);
        entries.extend([
            ("node", text(cx.config.name.clone())),
            ("vhost", text(client.endpoint.vhost.clone())),
            ("connection", text(connection)),
            ("channel", FieldValue::I32(i32::from(channel.number))),
            ("user", text(client.endpoint.identity.name.clone())),
            more,
        ]);
        let Ok(headers) = FieldTable::from_entries(entries) else { return };
        let properties = Properties::default().with_headers(Some(&headers));
        let publication = Publication {
            vhost: &client.endpoint.vhost,
            exchange: TRACE_EXCHANGE,
            routing_keys: &[&key],
            headers: &|| arguments_of(&headers),
            property: &|_| None,
            candidate: holdfast_machines::Candidate::of(&properties),
            draw: cx.now.0,
            by_broker: true,
        };
        let properties = properties.as_bytes().clone();
        // The copy has more headers than the original, and nests them more deeply. No client could receive it if they
        // exceed the limits.
        let is_too_large = ContentHeader::frame_bytes(properties.len()) > cx.config.frame_max as usize;
        if is_too_large || Properties::parse(properties.clone()).is_err() {
            return;
        }
        let mut queues = Vec::new();
        if meta.router().route(&publication, &mut queues).is_err() || queues.is_empty() {
            return;
        }
        let copy = Message {
            exchange: TRACE_EXCHANGE.into(),
            routing_key: key.into(),
            properties,
            body: message.body.clone(),
        };
        for queue in queues {
            self.send_copy(queue, copy.clone(), cluster, cx);
        }
    }

    fn send_copy(&mut self, queue: QueueId, message: Message, cluster: &mut Cluster, cx: &Cx) {
        let Some(meta) = cluster.metadata() else { return };
        let (may_refuse, Some(group)) = (meta.refuses_publishes(queue), group_of(meta, queue)) else { return };
        let size = message.body.len() + message.properties.len() + OVERHEAD_BYTES;
        let max = IN_FLIGHT_BYTES.min(cx.config.budgets.unconfirmed_bytes / 4);
        let is_full = is_full_transient(group, cluster) || cluster.full_disks().block(Destination::Queue(queue));
        let has_room = Disks(cluster).room_in(group, size as u64, SpaceUse::FirstMessage) == Room::Now;
        if self.traces_bytes + size > max || is_full || !has_room {
            return;
        }
        self.traces_bytes += size;
        let message = if size <= COPIED_BYTES { detached(message) } else { message };
        let tracked = Tracked::Trace { size };
        if may_refuse {
            let command = QueueCommand::Offer { queue, message };
            self.track_request(group, command, size, TrackedRequest { tracked, waiter: Waiter::Nobody }, 0, cluster);
        } else {
            self.track(group, QueueCommand::Publish { queue, message }, size, tracked, 0, cluster);
        }
    }
}

fn text(text: impl Into<bytes::Bytes>) -> FieldValue {
    FieldValue::LongStr(text.into())
}

/// Describes the original message as RabbitMQ does.
fn description(message: &Message) -> Vec<(&'static str, FieldValue)> {
    let properties = Properties::parse(message.properties.clone()).unwrap_or_default();
    let view = properties.view().unwrap_or_default();
    let copies = view.headers.as_ref().and_then(|headers| CcRoutingKeys::of(headers).ok()).unwrap_or_default();
    let keys = FieldArray::from_values([message.routing_key.clone()].into_iter().chain(copies.keys).map(text));
    let properties = FieldTable::from_entries(table_of(view)).unwrap_or_default();
    vec![
        ("exchange_name", text(message.exchange.clone())),
        ("routing_keys", FieldValue::Array(keys)),
        ("properties", FieldValue::Table(properties)),
    ]
}

/// The properties that are set, by the names of the protocol.
fn table_of(view: BasicProperties) -> Vec<(&'static str, FieldValue)> {
    let short = |value: Option<ShortStr>| value.map(|value| text(value.into_bytes()));
    let octet = |value: Option<u8>| value.map(|value| FieldValue::I32(i32::from(value)));
    let all = [
        ("content_type", short(view.content_type)),
        ("content_encoding", short(view.content_encoding)),
        ("headers", view.headers.map(FieldValue::Table)),
        ("delivery_mode", octet(view.delivery_mode)),
        ("priority", octet(view.priority)),
        ("correlation_id", short(view.correlation_id)),
        ("reply_to", short(view.reply_to)),
        ("expiration", short(view.expiration)),
        ("message_id", short(view.message_id)),
        ("timestamp", view.timestamp.map(|seconds| FieldValue::I64(i64::try_from(seconds).unwrap_or(i64::MAX)))),
        ("type", short(view.kind)),
        ("user_id", short(view.user_id)),
        ("app_id", short(view.app_id)),
        ("cluster_id", short(view.cluster_id)),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}
