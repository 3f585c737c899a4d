//! Keeps the recent stats of the groups and named consumers that read streams.

use std::collections::BTreeMap;

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::queue::{Overtaken, Stream};
use holdfast_machines::time::Instant;

use super::collector::{Collector, Object};
use super::rules::readers::{GroupStats, ReaderStats, StreamStats};
use super::rules::{Stats, judge};
use super::trend::{Filling, History};
use crate::admin::stream_disk_and_lag::lag_ms;
use crate::cx::Cx;
use crate::kafka::{GroupPosition, Kafka};
use crate::stats::ObjectType;

/// The whole retention, in the unit of [`Reader::retention`].
const WHOLE: f64 = 1e9;

struct Reader {
    offset: u64,
    lag: u64,
    lag_s: u64,
    is_active: bool,
    /// See [`ReaderStats::gone_s`].
    gone_s: Option<u64>,
    /// When it last advanced, had caught up, or was not active.
    still_since: Instant,
    /// When a named consumer was last active, or advanced.
    seen_at: Option<Instant>,
    /// The part of the retention that its lag takes.
    retention: History,
}

pub(super) struct StreamWatch {
    removed_end: History,
    readers: BTreeMap<(ObjectType, String), Reader>,
    is_new: bool,
    /// About how much of the stream all its readers have consumed. It is 0 without readers, or without a retention
    /// limit, since such a stream may be meant to keep everything.
    pub(super) consumed_bytes: u64,
}

fn has_retention(stream: &Stream) -> bool {
    stream.rules().max_age_ms.or(stream.rules().max_bytes).is_some()
}

impl StreamWatch {
    pub(super) fn new() -> Self {
        Self { removed_end: History::new(0), readers: BTreeMap::new(), is_new: true, consumed_bytes: 0 }
    }

    pub(super) fn sample<'a>(
        &mut self,
        stream: &Stream,
        groups: impl Iterator<Item = GroupPosition<'a>>,
        now_ms: u64,
        cx: &Cx,
    ) {
        self.removed_end.push(stream.removed_end());
        let (mut before, now) = (std::mem::take(&mut self.readers), cx.now);
        let was_watched = !std::mem::take(&mut self.is_new);
        let groups = groups
            .map(|it| ((ObjectType::Group, it.group.to_owned()), it.offset, it.has_members, Some(it.committed_ms)));
        let named =
            stream.named_consumers().map(|it| ((ObjectType::Consumer, it.name), it.offset, it.active.is_some(), None));
        for (key, offset, is_active, committed_ms) in groups.chain(named) {
            let (lag, lag_ms, rules) = (stream.lag_from(offset), lag_ms(stream, offset, now_ms), stream.rules());
            let lag_bytes = stream.bytes() as f64 * lag as f64 / stream.messages().max(1) as f64;
            let shares = [
                rules.max_age_ms.map(|max| lag_ms as f64 / max as f64),
                rules.max_bytes.map(|max| lag_bytes / max as f64),
            ];
            let share = (shares.into_iter().flatten().fold(0.0, f64::max).min(1.0) * WHOLE) as u64;
            let before = before.remove(&key);
            let has_advanced = before.as_ref().map_or(was_watched, |it| it.offset != offset);
            let seen_at = (is_active || has_advanced).then_some(now).or(before.as_ref().and_then(|it| it.seen_at));
            let gone_s = match committed_ms {
                Some(at_ms) if !is_active => Some(cx.wall_ms.saturating_sub(at_ms) / 1_000),
                _ => seen_at.map(|at| now.since(at).as_secs()),
            };
            let is_still = is_active && lag > 0 && !has_advanced;
            let still_since = before.as_ref().filter(|_| is_still).map_or(now, |it| it.still_since);
            let mut retention = before.map_or(History::new(share), |it| it.retention);
            retention.push(share);
            let lag_s = lag_ms / 1_000;
            self.readers.insert(key, Reader { offset, lag, lag_s, is_active, gone_s, still_since, seen_at, retention });
        }
        let max_lag = self.readers.values().map(|it| it.lag).max().filter(|_| has_retention(stream));
        let consumed = max_lag.map_or(0, |lag| stream.messages().saturating_sub(lag));
        self.consumed_bytes = consumed * (stream.bytes() / stream.messages().max(1));
    }

    pub(super) fn judge(
        &self,
        stream: &Stream,
        queue: QueueId,
        meta: &MetaMachine,
        now: Instant,
        out: &mut Collector<'_>,
    ) {
        let Some(info) = meta.queue(queue) else { return };
        let has_retention = has_retention(stream);
        let is_compacted = meta.topic_settings(queue).compacts();
        let has_no_limit = !has_retention && !is_compacted;
        judge(&Stats::Stream(StreamStats { object: Object::of_queue(info), bytes: stream.bytes(), has_no_limit }), out);
        for ((type_, name), reader) in &self.readers {
            // Readers store their offsets only every few seconds, so they may have got what was removed just now.
            let is_overtaken = has_retention && reader.offset < self.removed_end.trend().middle;
            let overtaken = if is_overtaken { stream.overtaken_from(reader.offset) } else { Overtaken::default() };
            let used = reader.retention.trend();
            let stats = ReaderStats {
                object: Object { type_: *type_, vhost: &info.vhost, name },
                stream: &info.name,
                topic: info.kafka_topic(),
                offset: reader.offset,
                lag: reader.lag,
                lag_s: reader.lag_s,
                is_active: reader.is_active,
                gone_s: reader.gone_s,
                still_s: now.since(reader.still_since).as_secs(),
                overtaken: Overtaken { is_exact: overtaken.is_exact && !is_compacted, ..overtaken },
                retention: Filling { used, free: (WHOLE as u64).saturating_sub(used.now) },
            };
            judge(&Stats::Reader(stats), out);
        }
    }
}

/// The rebalances of the groups that are coordinated here, by virtual host and group.
#[derive(Default)]
pub(super) struct RebalanceWatch(BTreeMap<(String, String), History>);

impl RebalanceWatch {
    pub(super) fn judge(&mut self, kafka: &Kafka, out: &mut Collector<'_>) {
        let mut before = std::mem::take(&mut self.0);
        for (vhost, it) in kafka.rebalances() {
            let key = (vhost.to_owned(), it.group.to_owned());
            let mut counts = before.remove(&key).unwrap_or(History::new(it.count));
            counts.push(it.count);
            let object = Object { type_: ObjectType::Group, vhost, name: it.group };
            judge(&Stats::Group(GroupStats { object, rebalances: counts.trend(), last_joined: it.last_joined }), out);
            self.0.insert(key, counts);
        }
        // A group whose only member keeps crashing is empty half of the time.
        for (key, mut counts) in before.into_iter().filter(|(_, counts)| counts.trend().growth() > 0) {
            counts.push(counts.trend().now);
            self.0.insert(key, counts);
        }
    }
}
