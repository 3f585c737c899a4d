//! Keeps the recent stats of the clients of this member.

use std::collections::BTreeMap;

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use super::collector::Collector;
use super::rules::clients::{ClientStats, ExchangeStats, HEAVY_FACTOR, Reading, UserLimits};
use super::rules::{Stats, judge};
use super::trend::{Filling, History, LOOK_EVERY};
use crate::clients::Clients;
use crate::clients::connections::client_activity::{self, Activity, ClientKey};
use crate::clients::connections::hold_reasons;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::cx::memory_budgets::QueueLimit;
use crate::stats::HoldReason;

/// Beyond this number, the clients that have done least are forgotten.
const MAX_CLIENTS: usize = 1_000;
const MAX_QUEUES_OF_CLIENT: usize = 10_000;
/// A client that opens and creates nothing for this long is forgotten.
const KEPT_FOR: Duration = Duration::from_secs(120);
const SHOWN_BINDINGS: usize = 5;
/// A throttled client retries within this time.
const THROTTLED_FOR: Duration = Duration::from_secs(30);

struct Watched {
    /// Since it was first seen.
    total: Activity,
    active_at: Instant,
    throttled_at: Option<Instant>,
    connects: History,
    producers: History,
    connections: History,
    channels: History,
    queues: History,
}

#[derive(Default)]
pub(super) struct ClientWatch {
    watched: BTreeMap<ClientKey, Watched>,
    /// The member's deliveries until the last look, and their rate.
    delivered: u64,
    delivered_per_s: f64,
}

fn limits_of(user: &str, meta: &MetaMachine) -> UserLimits {
    match meta.user(user).filter(|_| meta.version() >= MachineVersion::CLIENT_QUOTAS) {
        None => UserLimits::Unavailable,
        Some(_) if meta.is_managed_user(user) => UserLimits::Managed,
        Some(_) => UserLimits::Settable(meta.user_limits(user)),
    }
}

impl Watched {
    fn new(now: Instant) -> Self {
        let [connects, producers, connections, channels, queues] = [History::new(0); 5];
        Self {
            total: Activity::default(),
            active_at: now,
            throttled_at: None,
            connects,
            producers,
            connections,
            channels,
            queues,
        }
    }

    fn add(&mut self, more: Activity, now: Instant) {
        let total = &mut self.total;
        total.connects += more.connects;
        total.producers += more.producers;
        total.connections = (total.connections + more.connections).max(0);
        total.channels = (total.channels + more.channels).max(0);
        total.queues.extend(more.queues.into_iter().take(MAX_QUEUES_OF_CLIENT - total.queues.len()));
        total.client_id = more.client_id.or(total.client_id.take());
        self.active_at = now;
        self.throttled_at = more.is_throttled_leak.then_some(now).or(self.throttled_at);
    }

    fn sample(&mut self, exists: impl Fn(&QueueId) -> bool) {
        self.total.queues.retain(exists);
        self.connects.push(self.total.connects);
        self.producers.push(self.total.producers);
        self.connections.push(self.total.connections.unsigned_abs());
        self.channels.push(self.total.channels.unsigned_abs());
        self.queues.push(self.total.queues.len() as u64);
    }

    fn weight(&self) -> u64 {
        self.total.connects + self.total.producers + self.total.channels.unsigned_abs() + self.total.queues.len() as u64
    }

    fn stats<'a>(&'a self, key: &'a ClientKey, connected: u64, meta: &MetaMachine, cx: &Cx) -> ClientStats<'a> {
        let (of_user, of_vhost, budgets) =
            (meta.user_limits(&key.user), meta.vhost_limits(&key.vhost), &cx.config.budgets);
        let left = |limit: Option<u64>, used: u64| limit.map_or(u64::MAX, |limit| limit.saturating_sub(used));
        let (connections, channels) = (self.connections.trend(), self.channels.trend());
        let connections_left = (left(of_user.connections, connections.now)
            .min(left(of_vhost.connections, connections.now)))
        .min(left(Some(budgets.connections as u64), connected));
        let queues_left = match budgets.queues {
            QueueLimit::Queues(max) => left(Some(max), meta.replicated_queues()),
            QueueLimit::Replicas(max) => left(Some(max), meta.max_replicas()),
        };
        let in_vhost = meta.vhost(&key.vhost).map_or(0, |vhost| vhost.queues.len() as u64);
        ClientStats {
            key: Some(key),
            client_id: self.total.client_id.as_deref(),
            connects: self.connects.trend(),
            producers: self.producers.trend(),
            is_throttled_leak: self.throttled_at.is_some_and(|at| cx.now.since(at) < THROTTLED_FOR),
            user_limits: limits_of(&key.user, meta),
            connections: Filling { used: connections, free: connections_left },
            channels: Filling { used: channels, free: left(of_user.channels, channels.now) },
            queues: Filling { used: self.queues.trend(), free: queues_left.min(left(of_vhost.queues, in_vhost)) },
            ..ClientStats::default()
        }
    }
}

impl ClientWatch {
    pub(super) fn sample(&mut self, clients: &mut Clients, meta: &MetaMachine, cx: &Cx) {
        let now = cx.now;
        clients.publishers.unroutable.forget_old(now);
        for (key, more) in client_activity::take(&mut clients.connections) {
            self.watched.entry(key).or_insert_with(|| Watched::new(now)).add(more, now);
        }
        self.watched.retain(|_, it| now.since(it.active_at) < KEPT_FOR);
        if self.watched.len() > MAX_CLIENTS {
            let mut weights: Vec<u64> = self.watched.values().map(Watched::weight).collect();
            let forgotten = *weights.select_nth_unstable(self.watched.len() - MAX_CLIENTS).1;
            self.watched.retain(|_, it| it.weight() > forgotten);
        }
        self.watched.values_mut().for_each(|it| it.sample(|queue| meta.queue(*queue).is_some()));
        let before = std::mem::replace(&mut self.delivered, cx.metrics.delivered);
        self.delivered_per_s = (self.delivered - before) as f64 / LOOK_EVERY.as_secs_f64();
    }

    pub(super) fn judge(
        &self,
        clients: &Clients,
        published_per_s: f64,
        cluster: &Cluster,
        cx: &Cx,
        out: &mut Collector<'_>,
    ) {
        let Some(meta) = cluster.metadata() else { return };
        let connected = cx.metrics.connections_opened.saturating_sub(cx.metrics.connections_closed);
        for (key, it) in &self.watched {
            judge(&Stats::Client(it.stats(key, connected, meta, cx)), out);
        }
        // An alarm holds all publishers, and has its own finding.
        let is_of_alarm =
            |reason| matches!(reason, HoldReason::MemoryAlarm | HoldReason::DiskSpace) && cluster.alarms.cluster.any();
        let held = hold_reasons::all(clients, cluster, cx.now).filter(|(_, reason)| !is_of_alarm(*reason));
        let held: BTreeMap<ClientKey, HoldReason> =
            held.take(MAX_CLIENTS).map(|(it, reason)| (ClientKey::of(it), reason)).collect();
        for (key, reason) in &held {
            judge(&Stats::Client(ClientStats { key: Some(key), held: Some(*reason), ..ClientStats::default() }), out);
        }
        // Only then are all connections visited.
        if self.delivered_per_s > HEAVY_FACTOR * published_per_s {
            judge_busiest_reader(clients, published_per_s, meta, cx, out);
        }
        judge_exchanges(clients, meta, out);
    }
}

fn judge_busiest_reader(clients: &Clients, published_per_s: f64, meta: &MetaMachine, cx: &Cx, out: &mut Collector<'_>) {
    let mut readers: BTreeMap<ClientKey, (Reading, Option<&str>)> = BTreeMap::new();
    for (conn, endpoint) in clients.connections.endpoints().filter(|(_, it)| it.caller.is_limited()) {
        let per_1000_s @ 1.. = endpoint.traffic.delivered.per_1000_s(cx.wall_ms) else { continue };
        let (reading, client_id) = readers.entry(ClientKey::of(endpoint)).or_default();
        reading.messages_per_s += per_1000_s as f64 / 1e3;
        reading.bytes_per_s += endpoint.traffic.sent_bytes.per_1000_s(cx.wall_ms) / 1_000;
        *client_id = clients.connections.raw.get(conn).map(|raw| raw.stats.client_id.as_str());
    }
    let all_per_s: f64 = readers.values().map(|(reading, _)| reading.messages_per_s).sum();
    let Some((key, (reading, client_id))) = readers.iter().max_by_key(|(_, (it, _))| it.bytes_per_s) else { return };
    let of_user = readers.iter().filter(|(other, _)| *other != key && other.user == key.user);
    let reading = Reading {
        others_per_s: all_per_s - reading.messages_per_s,
        published_per_s,
        bytes_of_users_others_per_s: of_user.map(|(_, (it, _))| it.bytes_per_s).sum::<u64>()
            * meta.members().count() as u64,
        ..*reading
    };
    let user_limits = limits_of(&key.user, meta);
    judge(
        &Stats::Client(ClientStats {
            key: Some(key),
            client_id: *client_id,
            reading,
            user_limits,
            ..ClientStats::default()
        }),
        out,
    );
}

fn judge_exchanges(clients: &Clients, meta: &MetaMachine, out: &mut Collector<'_>) {
    for (name, drops) in clients.publishers.unroutable.all() {
        let vhost = drops.example.publisher.vhost.as_str();
        let Some(info) = meta.vhost(vhost).and_then(|it| it.exchanges.get(name)) else { continue };
        let mut keys = meta.bindings_from(vhost, name).map(|it| String::from_utf8_lossy(&it.routing_key).into_owned());
        let stats = ExchangeStats {
            name,
            dropped: drops.messages,
            routing_key: &drops.example.routing_key,
            publisher: &drops.example.publisher,
            binding_keys: &keys.by_ref().take(SHOWN_BINDINGS).collect::<Vec<_>>(),
            has_more_bindings: keys.next().is_some(),
            takes_policy: meta.policy_of_exchange(vhost, name).is_none()
                && info.arguments.get("alternate-exchange").is_none(),
        };
        judge(&Stats::Exchange(stats), out);
    }
}
