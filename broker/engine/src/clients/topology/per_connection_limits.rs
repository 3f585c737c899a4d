//! Limits how many short-lived objects one connection may have: consumers, temporary queues and exchanges, and their
//! bindings.
//!
//! Temporary means exclusive, `auto-delete` or not durable. [`crate::clients::topology::declare_limits`] always allows
//! these. Each connection has an allowance of its own, so that a consumer can connect and declare what it needs however
//! much the others have taken.
//!
//! An object counts for the connection that created it, for as long as it exists.

use std::collections::BTreeMap;

use holdfast_machines::codec::Codec;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::{Binding, ExchangeKind, MetaMachine};
use holdfast_machines::selector::parsed_bytes;
use holdfast_machines::time::Instant;
use holdfast_session::{ChannelId, Refusal};

use crate::clients::Connections;
use crate::clients::connections::session_state::Channel;
use crate::clients::topology::declare_limits;
use crate::clients::topology::declare_limits::{leads_to_lasting, refuse_new};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::cx::memory_budgets::QUEUE_BYTES;
use crate::io::ConnId;

/// What a consumer, an exchange or a transient queue takes, without its arguments.
const OBJECT_BYTES: usize = 2 << 10;
/// What a binding takes, without its names, key and arguments.
const BINDING_BYTES: usize = 512;
/// What a topic takes in the router, however many words it has.
const TOPIC_BYTES: usize = 416;
/// What each value in arguments takes, besides its own bytes.
const VALUE_BYTES: usize = 64;
/// The allowance while the member's memory is nearly used up.
const SCARCE_BYTES: usize = 4 << 20;
/// Below this size, a connection's objects are not searched for those that have ended.
const MIN_SEARCHED_BYTES: usize = 64 << 10;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::clients) enum Object {
    Consumer { channel: ChannelId, number: u32 },
    Queue { name: String, is_replicated: bool },
    Exchange { name: String },
    Binding(Box<Binding>),
}

impl Object {
    fn exists(&self, meta: &MetaMachine, vhost: &str, channels: &BTreeMap<ChannelId, Box<Channel>>) -> bool {
        match self {
            Object::Consumer { channel, number } => {
                channels.get(channel).is_some_and(|open| open.consumers.contains_key(number))
            }
            Object::Queue { name, .. } => meta.vhost(vhost).is_some_and(|vhost| vhost.queues.contains_key(name)),
            Object::Exchange { name } => meta.vhost(vhost).is_some_and(|vhost| vhost.exchanges.contains_key(name)),
            Object::Binding(binding) => meta.is_bound(vhost, binding),
        }
    }

    /// About how much memory the object takes on a member.
    fn bytes(&self, arguments: &Arguments, meta: &MetaMachine, vhost: &str) -> usize {
        let (selector, arguments) = (parsed_bytes(arguments), bytes_of(arguments));
        match self {
            Object::Queue { is_replicated: true, .. } => QUEUE_BYTES as usize + arguments,
            Object::Consumer { .. } => OBJECT_BYTES + arguments + selector,
            Object::Queue { .. } | Object::Exchange { .. } => OBJECT_BYTES + arguments,
            Object::Binding(binding) => {
                let kind = meta.exchange(vhost, &binding.source).map(|source| source.kind);
                let has_words = matches!(kind, Ok(ExchangeKind::Topic | ExchangeKind::Delayed));
                let in_tree = if has_words { TOPIC_BYTES } else { 0 };
                // The metadata and the router each have a copy.
                BINDING_BYTES + in_tree + selector + 2 * (binding.source.len() + binding.routing_key.len() + arguments)
            }
        }
    }

    fn describe(&self) -> String {
        match self {
            Object::Consumer { .. } => "consumer".to_owned(),
            Object::Queue { name, .. } => format!("queue '{name}'"),
            Object::Exchange { name } => format!("exchange '{name}'"),
            Object::Binding(binding) => format!("binding to '{}'", binding.source),
        }
    }
}

fn bytes_of(arguments: &Arguments) -> usize {
    arguments.0.iter().map(|(name, value)| name.len() + bytes_of_value(value)).sum()
}

fn bytes_of_value(value: &Value) -> usize {
    VALUE_BYTES
        + match value {
            Value::LongString(bytes) | Value::Binary(bytes) => bytes.len(),
            Value::Array(values) => values.iter().map(bytes_of_value).sum(),
            Value::Table(table) => bytes_of(table),
            _ => 0,
        }
}

#[derive(Debug)]
struct Counted {
    bytes: usize,
    /// The channel that asked for the object, and the number of that request.
    asked: (ChannelId, u64),
}

/// The short-lived objects of one connection. Others can delete them, so they are looked up again from time to time.
#[derive(Debug, Default)]
pub(in crate::clients) struct ShortLivedObjects {
    objects: BTreeMap<Object, Counted>,
    bytes: usize,
    requests: u64,
    /// The request of each channel that group 0 has not answered. Its object counts although it does not exist yet.
    unanswered: BTreeMap<ChannelId, u64>,
    /// Above this size, the objects are searched for those that have ended.
    search_at: usize,
    /// The time and the applied index of the metadata at the last search. A round needs only one.
    searched: (Instant, u64),
}

impl ShortLivedObjects {
    pub(in crate::clients) fn bytes(&self) -> usize {
        self.bytes
    }

    fn forget_ended(&mut self, exists: impl Fn(&Object) -> bool) {
        let is_unanswered = |(channel, request): (ChannelId, u64)| self.unanswered.get(&channel) == Some(&request);
        self.objects.retain(|object, counted| is_unanswered(counted.asked) || exists(object));
        self.bytes = self.objects.values().map(|counted| counted.bytes).sum();
    }

    fn add(&mut self, object: Object, bytes: usize, channel: ChannelId) {
        self.requests += 1;
        if !matches!(object, Object::Consumer { .. }) {
            self.unanswered.insert(channel, self.requests);
        }
        let before = self.objects.insert(object, Counted { bytes, asked: (channel, self.requests) });
        self.bytes = self.bytes + bytes - before.map_or(0, |before| before.bytes);
    }

    /// Called when group 0 has answered a call of the channel.
    pub(in crate::clients) fn answered(&mut self, channel: ChannelId) {
        self.unanswered.remove(&channel);
    }
}

impl Connections {
    /// Counts an object that a channel is about to create, or refuses it. One that exists already is always allowed.
    pub(in crate::clients) fn count_short_lived(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        object: Object,
        arguments: &Arguments,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        let (Some(client), Some(meta)) = (self.connected.get_mut(&conn), cluster.metadata()) else { return Ok(()) };
        let exists = |object: &Object| object.exists(meta, &client.endpoint.vhost, &client.channels);
        if exists(&object) {
            return Ok(());
        }
        let (own, bytes) = (&mut client.short_lived, object.bytes(arguments, meta, &client.endpoint.vhost));
        let (usual, is_scarce) = (cx.config.budgets.short_lived_bytes, cluster.alarms.memory_runs_out().is_some());
        let max = if is_scarce { usual.min(SCARCE_BYTES) } else { usual };
        // A search that finds capacity is followed by the next one only after a sixteenth of the allowance, so that a
        // client that stays near its limit does not cause a search with each request.
        if own.bytes + bytes > own.search_at.min(max + max / 16) {
            let now = (cx.now, cluster.freshness.applied());
            if std::mem::replace(&mut own.searched, now) != now {
                own.forget_ended(exists);
            }
            let needed = own.bytes + bytes;
            if needed > max {
                let why = format!(
                    "the consumers and temporary queues, exchanges and bindings of a connection may take {} MiB{}: delete \
                     some, or use several connections",
                    max >> 20,
                    if is_scarce { " while memory is low" } else { "" }
                );
                return refuse_new(Some(why), &object.describe(), &mut cluster.alarms, cx);
            }
            let was_near = own.search_at >= max;
            let latest = if was_near { max.max(needed + max / 16) } else { max };
            own.search_at = (2 * needed).max(MIN_SEARCHED_BYTES).min(latest);
        }
        own.add(object, bytes, channel);
        Ok(())
    }

    /// Refuses a new binding if the member or the connection has no capacity for it.
    pub(super) fn check_capacity_for_binding(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        vhost: &str,
        binding: &Binding,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        if cluster.metadata().is_some_and(|meta| leads_to_lasting(meta, vhost, binding)) {
            return declare_limits::check_capacity_for_binding(
                vhost,
                binding,
                cluster.replicas.metadata(),
                &mut cluster.alarms,
                cx,
            );
        }
        // This copy does not keep the client's receive buffer in memory.
        let copy = Binding::from_bytes(&binding.to_bytes()).unwrap_or_else(|_| binding.clone());
        self.count_short_lived(conn, channel, Object::Binding(Box::new(copy)), &binding.arguments, cluster, cx)
    }
}
