//! Keeps the recent stats of the queues and streams that have a replica here.
//!
//! A queue is watched from its next log entry until it is empty and quiet, so idle queues cost nothing.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::field_table::Value;
use holdfast_machines::ids::{ConsumerId, QueueId, RaftGroupId};
use holdfast_machines::meta::{CANARY_VHOST, Destination, MetaMachine, QueueInfo};
use holdfast_machines::queue::{DropCounts, JobState, LimitUse, QueueMachine};
use holdfast_machines::time::{Duration, Instant};

use super::collector::{Collector, Object};
use super::rules::queues::{Drops, IdleConsumer, LengthLimit, QueueStats, Returns};
use super::rules::{Stats, judge};
use super::trend::{Filling, History, LOOK_EVERY, Trend};
use super::watch_readers::StreamWatch;
use crate::admin::rankings::is_for_consumers;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::kafka::Kafka;
use crate::leaders::Leaders;

/// Drops after a longer pause are counted from 0.
const DROPS_END_AFTER: Duration = Duration::from_secs(60);

struct Progress {
    settled: u64,
    since: Instant,
}

pub(super) struct Watched {
    pub(super) group: RaftGroupId,
    pub(super) bytes: History,
    /// How much more it can store before its own limits stop its growth.
    pub(super) headroom: u64,
    ready: History,
    published: History,
    delivered: History,
    acknowledged: History,
    /// The log index of the oldest message, and since when it is that. A restart forgets its true age.
    oldest: Option<(u64, Instant)>,
    /// Since the queue began to drop messages, and when it last did.
    drops: Option<(DropCounts, Instant)>,
    /// Of the consumers that have held a message since the last look.
    holders: BTreeMap<ConsumerId, Progress>,
    pub(super) idlest: Option<IdleConsumer>,
    stream: Option<Box<StreamWatch>>,
}

#[derive(Default)]
pub(super) struct QueueWatch {
    /// The groups that have applied an entry since the last look.
    pub(super) changed: BTreeSet<RaftGroupId>,
    group_count: usize,
    pub(super) watched: BTreeMap<QueueId, Watched>,
    /// The drops of each queue that are in the metrics, or were before this member served.
    counted_drops: BTreeMap<QueueId, DropCounts>,
    pub(super) was_ready: bool,
    /// As of an index of the metadata.
    dead_letter_queues: (u64, BTreeSet<QueueId>),
}

impl Watched {
    fn new(group: RaftGroupId, machine: &QueueMachine, queue: QueueId) -> Self {
        let activity = machine.activity(queue).unwrap_or_default();
        Self {
            group,
            bytes: History::new(machine.stored_bytes(queue).unwrap_or(0)),
            headroom: u64::MAX,
            ready: History::new(machine.stats(queue).map_or(0, |it| it.ready)),
            published: History::new(
                machine.stream(queue).map_or(activity.published.total, |stream| stream.next_offset()),
            ),
            delivered: History::new(activity.delivered.total),
            acknowledged: History::new(activity.acknowledged.total),
            oldest: None,
            drops: None,
            holders: BTreeMap::new(),
            idlest: None,
            stream: machine.stream(queue).map(|_| Box::new(StreamWatch::new())),
        }
    }

    /// See [`StreamWatch::consumed_bytes`].
    pub(super) fn consumed_bytes(&self) -> u64 {
        self.stream.as_ref().map_or(0, |stream| stream.consumed_bytes)
    }

    /// Returns false once there is nothing to watch.
    fn sample(&mut self, machine: &QueueMachine, queue: QueueId, now_ms: u64, now: Instant) -> bool {
        let (Some(stats), Some(activity)) = (machine.stats(queue), machine.activity(queue)) else { return false };
        let bytes = machine.stored_bytes(queue).unwrap_or(0);
        self.bytes.push(bytes);
        self.ready.push(stats.ready);
        self.published.push(machine.stream(queue).map_or(activity.published.total, |stream| stream.next_offset()));
        self.delivered.push(activity.delivered.total);
        self.acknowledged.push(activity.acknowledged.total);
        self.oldest =
            machine.oldest_index(queue).map(|index| self.oldest.filter(|it| it.0 == index).unwrap_or((index, now)));
        self.drops.take_if(|(_, at)| now.since(*at) > DROPS_END_AFTER);
        self.sample_holders(machine, queue, now_ms, now);
        self.headroom = headroom(machine, queue, self.bytes.trend(), stats.ready);
        let is_quiet = self.published.trend().growth() == 0 && self.drops.is_none();
        bytes > 0
            || stats.ready + stats.unacked > 0
            || !is_quiet
            || self.stream.is_some()
            || machine.paused_since_ms(queue).is_some()
            || machine.delivery_rate(queue).is_some()
    }

    fn sample_holders(&mut self, machine: &QueueMachine, queue: QueueId, now_ms: u64, now: Instant) {
        let before = std::mem::take(&mut self.holders);
        self.idlest = None;
        for holder in
            machine.holders(queue).filter(|it| now_ms.saturating_sub(it.oldest_ms) >= LOOK_EVERY.as_millis() as u64)
        {
            let since =
                before.get(&holder.consumer).filter(|it| it.settled == holder.settled).map_or(now, |it| it.since);
            self.holders.insert(holder.consumer, Progress { settled: holder.settled, since });
            let idle_s = now.since(since).as_secs();
            if self.idlest.is_none_or(|other| (other.idle_s, other.unacked) < (idle_s, holder.unacked)) {
                self.idlest =
                    Some(IdleConsumer { session: holder.consumer.channel.session, unacked: holder.unacked, idle_s });
            }
        }
    }

    fn length_limit(&self, machine: &QueueMachine, queue: QueueId, info: &QueueInfo) -> Option<LengthLimit> {
        let LimitUse { limits, left } = machine.limit_use(queue)?;
        let (ready, bytes) = (self.ready.trend(), self.bytes.trend());
        let limit = |name: &'static str, max: Option<u64>, filling: Filling, is_reached| {
            let max = max?;
            let argument = info.arguments.get(&format!("x-{name}")).and_then(Value::as_integer);
            let is_argument = argument.is_some_and(|it| u64::try_from(it) == Ok(max));
            Some(LengthLimit { name, filling, is_reached, rejects: limits.refuses_publishes(), is_argument })
        };
        let usual_bytes = machine.body_bytes(queue).0 / ready.now.max(1);
        let by_count =
            limit("max-length", limits.max_length, Filling { used: ready, free: left.messages }, left.messages == 0);
        let by_size = limit(
            "max-length-bytes",
            limits.max_bytes,
            Filling { used: bytes, free: left.bytes },
            left.bytes < usual_bytes,
        );
        let is_count_nearer = left.messages <= left.bytes / usual_bytes.max(1);
        if is_count_nearer { by_count.or(by_size) } else { by_size.or(by_count) }
    }
}

/// A length limit, a TTL or a retention ends the growth of a backlog.
fn headroom(machine: &QueueMachine, queue: QueueId, bytes: Trend, messages: u64) -> u64 {
    let (max_bytes, max_length, max_age_ms) = match (machine.stream(queue), machine.limit_use(queue)) {
        (Some(stream), _) => (stream.rules().max_bytes, None, stream.rules().max_age_ms),
        // Unacknowledged messages count for no limit.
        (None, Some(LimitUse { limits, .. })) if machine.stats(queue).is_some_and(|it| it.unacked <= it.ready) => {
            (limits.max_bytes, limits.max_length, limits.message_ttl_ms)
        }
        _ => return u64::MAX,
    };
    let by_length = max_length.map(|max| max.saturating_mul(bytes.now / messages.max(1)));
    let by_age = max_age_ms.map(|age_ms| (bytes.per_s() * age_ms as f64 / 1e3) as u64);
    [max_bytes, by_length, by_age].into_iter().flatten().min().map_or(u64::MAX, |max| max.saturating_sub(bytes.now))
}

/// The queues that get the dead letters of others. Those that pass them on after a TTL only delay retries.
fn dead_letter_queues(meta: &MetaMachine) -> BTreeSet<QueueId> {
    let (mut found, mut exchanges) = (Vec::new(), BTreeSet::new());
    for (queue, info) in meta.queues() {
        let Some(target) = meta.dead_letter_target(queue) else { continue };
        match target.exchange {
            "" => found
                .extend(meta.vhost(&info.vhost).and_then(|it| it.queues.get(target.routing_key.unwrap_or(&info.name)))),
            exchange => drop(exchanges.insert((info.vhost.as_str(), exchange))),
        }
    }
    for (vhost, exchange) in exchanges {
        for binding in meta.bindings_from(vhost, exchange) {
            let Destination::Queue { name } = &binding.destination else { continue };
            found.extend(meta.vhost(vhost).and_then(|it| it.queues.get(name)));
        }
    }
    let is_for_retries = |queue: QueueId| {
        meta.settings_of(queue)
            .is_some_and(|(settings, limits)| settings.dead_letters && limits.message_ttl_ms.is_some())
    };
    found.into_iter().filter(|queue: &QueueId| !is_for_retries(*queue)).collect()
}

impl QueueWatch {
    pub(super) fn sample(&mut self, leaders: &Leaders, kafka: &Kafka, cluster: &Cluster, cx: &mut Cx) {
        // Until then, replicas apply their logs again.
        let is_serving = std::mem::replace(&mut self.was_ready, cluster.readiness.was_ready());
        let (Some(meta), Some(hosts)) = (cluster.metadata(), cluster.replicas.hosts()) else { return };
        let (transient, now) = (cluster.local.transient_group(), cx.now);
        if std::mem::replace(&mut self.group_count, hosts.group_count()) == 0 {
            self.changed.extend(hosts.groups());
        }
        for group in std::mem::take(&mut self.changed).into_iter().chain([transient]) {
            let Some(machine) = leaders.queue_machine(group, cluster) else { continue };
            for (queue, stats) in machine.queues() {
                let has_dropped =
                    || machine.dropped(queue) != self.counted_drops.get(&queue).copied().unwrap_or_default();
                if group != transient
                    || stats.ready + stats.unacked + machine.dead_letters_of(queue) > 0
                    || has_dropped()
                {
                    self.watched.entry(queue).or_insert_with(|| Watched::new(group, machine, queue));
                }
            }
        }
        self.counted_drops.retain(|queue, _| meta.queue(*queue).is_some());
        self.watched.retain(|&queue, it| {
            let (Some(machine), Some(info)) = (leaders.queue_machine(it.group, cluster), meta.queue(queue)) else {
                return false;
            };
            let dropped = machine.dropped(queue);
            let before = if dropped.total() > 0 {
                self.counted_drops.insert(queue, dropped).unwrap_or_default()
            } else {
                dropped
            };
            for reason in DropCounts::REASONS.into_iter().filter(|it| is_serving && dropped.of(*it) > before.of(*it)) {
                let (more, (counts, at)) = (dropped.of(reason) - before.of(reason), it.drops.get_or_insert_default());
                counts.add(reason, more);
                *at = now;
                if (it.group == transient || cluster.leaders.leads(it.group)) && info.vhost != CANARY_VHOST {
                    cx.metrics.dropped_by_queues.add(reason, more);
                }
            }
            let now_ms = leaders.time_of(it.group, cluster, cx);
            if let Some((watch, stream)) = it.stream.as_mut().zip(machine.stream(queue)) {
                watch.sample(stream, kafka.lags.groups_of(queue), now_ms, cx);
            }
            it.sample(machine, queue, now_ms, now)
        });
        let index = cluster.freshness.applied();
        if self.dead_letter_queues.0 != index
            && self.watched.values().any(|it| it.stream.is_none() && it.ready.trend().now > 0)
        {
            self.dead_letter_queues = (index, dead_letter_queues(meta));
        }
    }

    /// To all queues and streams with a replica here.
    pub(super) fn published_per_s(&self) -> f64 {
        self.watched.values().map(|it| it.published.trend().per_s()).sum()
    }

    pub(super) fn judge(&self, leaders: &Leaders, cluster: &Cluster, cx: &Cx, out: &mut Collector<'_>) {
        let Some(meta) = cluster.metadata() else { return };
        for (&queue, it) in &self.watched {
            let (Some(machine), Some(info)) = (leaders.queue_machine(it.group, cluster), meta.queue(queue)) else {
                continue;
            };
            if !is_for_consumers(&info.name) {
                continue;
            }
            out.group = Some(it.group);
            if let Some((watch, stream)) = it.stream.as_ref().zip(machine.stream(queue)) {
                watch.judge(stream, queue, meta, cx.now, out);
                continue;
            }
            let (now_ms, stats) = (leaders.time_of(it.group, cluster, cx), machine.stats(queue).unwrap_or_default());
            let seconds_since = |at_ms: u64| now_ms.saturating_sub(at_ms) / 1_000;
            let oldest_s = it.oldest.map_or(0, |(index, since)| {
                let arrived_ms = machine.applied_ms(index).or_else(|| leaders.arrivals().of(queue));
                arrived_ms.map_or(cx.now.since(since).as_secs(), seconds_since)
            });
            let stats = QueueStats {
                object: Object::of_queue(info),
                ready: stats.ready,
                consumers: stats.consumers,
                dead_letters_waiting: machine.dead_letters_of(queue),
                published: it.published.trend(),
                delivered: it.delivered.trend(),
                acknowledged: it.acknowledged.trend(),
                oldest_s,
                paused_s: machine.paused_since_ms(queue).map(seconds_since),
                rate_limit: machine.delivery_rate(queue).map(|rate| rate.per_second),
                job_paused_by: machine.job(queue).and_then(|job| match job.summary().state {
                    JobState::Paused { reason } => Some(reason),
                    _ => None,
                }),
                limit: it.length_limit(machine, queue, info),
                holds_dead_letters: self.dead_letter_queues.1.contains(&queue),
                has_message_groups: info.arguments.get("x-message-group-by").is_some(),
                drops: it.drops.map(|(counts, at)| Drops { counts, last_s: cx.now.since(at).as_secs() }),
                returns: machine.return_streak(queue).filter(|_| stats.ready + stats.unacked > 0).map(|streak| {
                    Returns {
                        message: streak.message,
                        count: streak.returns,
                        by: streak.consumer.channel.session,
                        lasted_s: streak.last_ms.saturating_sub(streak.first_ms) / 1_000,
                        last_s: seconds_since(streak.last_ms),
                        is_first_in_queue: machine.ready(queue).next().is_some_and(|next| next.at == streak.message),
                    }
                }),
                idlest: it.idlest,
            };
            judge(&Stats::Queue(stats), out);
        }
        out.group = None;
    }
}
