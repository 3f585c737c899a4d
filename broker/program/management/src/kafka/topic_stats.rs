//! Joins the stats of streams into those of topics and consumer groups.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{KAFKA_GROUP_PREFIX, NamedConsumer, QueueDetail, TopicLayout, Vhosts};

use super::session::Subject;
use crate::Management;
use crate::responses::errors::Refusal;

pub(super) struct TopicStats {
    pub vhost: String,
    pub name: String,
    /// By number. `None` stands for a partition that was deleted.
    pub partitions: Vec<Option<QueueDetail>>,
}

/// A group in one partition, as of the coordinator's last report to the partition's leader.
pub(super) struct ReportedPosition<'a> {
    pub group: &'a str,
    pub consumer: &'a NamedConsumer,
    pub lag_ms: u64,
}

/// A group's lag in several partitions.
#[derive(Clone, Copy, Default)]
pub(super) struct Lag {
    pub records: u64,
    /// The age of the oldest of these records.
    pub ms: u64,
    pub has_members: bool,
}

impl Lag {
    pub(super) fn include(&mut self, other: Lag) {
        self.records += other.records;
        self.ms = self.ms.max(other.ms);
        self.has_members |= other.has_members;
    }
}

pub(super) fn positions_in(stream: &QueueDetail) -> impl Iterator<Item = ReportedPosition<'_>> {
    stream.usage.iter().flat_map(|usage| usage.named_consumers()).filter_map(|(consumer, lag_ms)| {
        Some(ReportedPosition { group: consumer.name.strip_prefix(KAFKA_GROUP_PREFIX)?, consumer, lag_ms })
    })
}

/// The numbers of the `wanted` partitions, or else of all that exist.
pub(super) fn partitions_of(topic: &TopicLayout, wanted: Option<&BTreeSet<i32>>) -> Result<Vec<i32>, Refusal> {
    let all: BTreeSet<i32> =
        (0..).zip(&topic.partitions).filter_map(|(index, it)| it.as_ref().map(|_| index)).collect();
    let wanted = wanted.unwrap_or(&all);
    match wanted.difference(&all).next() {
        Some(index) => Err(Subject::Partition(&topic.name, *index).missing()),
        None if wanted.is_empty() => Err(Refusal::bad("`partitions` is empty: leave it out for all partitions")),
        None => Ok(wanted.iter().copied().collect()),
    }
}

impl TopicStats {
    pub(super) fn streams(&self) -> impl Iterator<Item = &QueueDetail> + Clone {
        self.partitions.iter().flatten()
    }

    pub(super) fn group_lags(&self) -> BTreeMap<&str, Lag> {
        let mut lags = BTreeMap::<&str, Lag>::new();
        for ReportedPosition { group, consumer, lag_ms } in self.streams().flat_map(positions_in) {
            let lag = Lag { records: consumer.lag, ms: lag_ms, has_members: consumer.active.is_some() };
            lags.entry(group).or_default().include(lag);
        }
        lags
    }
}

impl Management {
    /// The caller has checked that the user sees the virtual host.
    pub(super) async fn topic(&self, vhost: &str, name: &str) -> Result<TopicLayout, Refusal> {
        let request = manage::Topics { vhosts: Vhosts::Named(vec![vhost.to_owned()]), name: Some(name.to_owned()) };
        self.ask(request).await?.pop().ok_or_else(|| Subject::Topic(name).missing())
    }

    /// Asks the leaders of all partitions of these topics.
    pub(super) async fn topic_stats(&self, topics: Vec<TopicLayout>) -> Result<Vec<TopicStats>, Refusal> {
        if topics.is_empty() {
            return Ok(Vec::new());
        }
        let queues: BTreeSet<_> = topics.iter().flat_map(|it| &it.partitions).flatten().map(|it| it.queue).collect();
        let details = self.ask(manage::SomeQueues { queues: Vec::from_iter(queues), counted: true }).await?;
        let by_name: BTreeMap<_, _> = details.iter().map(|it| ((&it.info.vhost, &it.info.name), it)).collect();
        let with_stats = |TopicLayout { vhost, name, partitions }| {
            // A stream can be bound to two super streams, so its stats are copied.
            let partitions =
                partitions.iter().map(|it| by_name.get(&(&vhost, &it.as_ref()?.name)).copied().cloned()).collect();
            TopicStats { vhost, name, partitions }
        };
        Ok(topics.into_iter().map(with_stats).collect())
    }
}
