//! Finds this member's largest queues, oldest messages, lagging groups and busiest users.
//!
//! Metrics can thus name them with a bounded number of series.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use holdfast_machines::meta::{CANARY_VHOST, InternalQueue};

use super::stream_disk_and_lag::lag_ms;
use crate::leaders::oldest_message_age::OldMessage;
use crate::member::Member;

/// A queue has one leader, so the cluster's top ten are among those of the members.
const MAX_QUEUES: usize = 10;
/// The values of groups and users are spread over members, so the cluster's top ten need a margin.
const MAX_SPREAD: usize = 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ranked {
    /// `None` for a user.
    pub vhost: Option<String>,
    pub name: String,
    pub value: u64,
}

/// Of the queues and streams that a member leads, and of its clients. No list has a value of 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rankings {
    /// The sum of all that wait for a consumer, whether their queues are listed or not.
    pub messages_waiting: u64,
    pub queue_messages: Vec<Ranked>,
    pub queue_age_ms: Vec<Ranked>,
    pub group_lag_messages: Vec<Ranked>,
    pub group_lag_ms: Vec<Ranked>,
    pub user_messages_per_1000_s: Vec<Ranked>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Name<'a> {
    vhost: Option<&'a str>,
    name: &'a str,
}

#[derive(Default)]
struct Lag {
    messages: u64,
    ms: u64,
}

/// Names break ties, so that equal values do not make series come and go.
fn top<'a>(count: usize, values: impl IntoIterator<Item = (Name<'a>, u64)>) -> Vec<Ranked> {
    let mut all: Vec<_> = values.into_iter().filter(|(_, value)| *value > 0).collect();
    if all.len() > count {
        all.select_nth_unstable_by_key(count, |(name, value)| (Reverse(*value), *name));
    }
    let ranked = |(it, value): (Name, u64)| Ranked { vhost: it.vhost.map(Into::into), name: it.name.into(), value };
    all.into_iter().take(count).map(ranked).collect()
}

/// The broker keeps state in some queues, which nobody consumes.
pub(crate) fn is_for_consumers(queue: &str) -> bool {
    match InternalQueue::named(queue) {
        None | Some(InternalQueue::MqttSession | InternalQueue::ShovelBacklog) => true,
        Some(
            InternalQueue::Delays | InternalQueue::Retained | InternalQueue::KafkaGroups | InternalQueue::JmsClientId,
        ) => false,
    }
}

impl Member {
    /// The age of a message from before this member's start is looked up, and known only to later calls.
    pub fn rankings(&mut self) -> Rankings {
        let Some(meta) = self.cluster.metadata() else { return Rankings::default() };
        let (mut sizes, mut ages, mut old) = (Vec::new(), Vec::new(), Vec::new());
        let mut lags: BTreeMap<(&str, String), Lag> = BTreeMap::new();
        for (group, machine, queue) in self.led_queues(None) {
            let info = meta.queue(queue).filter(|it| it.vhost != CANARY_VHOST && is_for_consumers(&it.name));
            let Some(info) = info else { continue };
            let now_ms = self.leaders.time_of(group, &self.cluster, &self.cx);
            if let Some(stream) = machine.stream(queue) {
                for consumer in self.kafka.lags.consumers_of(queue, stream).filter(|it| it.lag > 0) {
                    let lag = lags.entry((&info.vhost, consumer.name)).or_default();
                    lag.messages += consumer.lag;
                    lag.ms = lag.ms.max(lag_ms(stream, consumer.offset, now_ms));
                }
                continue;
            }
            let name = Name { vhost: Some(&info.vhost), name: &info.name };
            sizes.extend(machine.stats(queue).map(|stats| (name, stats.ready)));
            let Some(index) = machine.oldest_index(queue) else { continue };
            let arrived_ms = machine.applied_ms(index).or_else(|| {
                old.push(OldMessage { group, queue, index });
                self.leaders.arrivals().of(queue)
            });
            ages.extend(arrived_ms.map(|at_ms| (name, now_ms.saturating_sub(at_ms))));
        }
        let groups = || lags.iter().map(|((vhost, name), lag)| (Name { vhost: Some(vhost), name }, lag));
        let users = self.cx.user_activity.rates(self.cx.now).map(|(name, rate)| (Name { vhost: None, name }, rate));
        let rankings = Rankings {
            messages_waiting: sizes.iter().map(|(_, ready)| ready).sum(),
            queue_messages: top(MAX_QUEUES, sizes),
            queue_age_ms: top(MAX_QUEUES, ages),
            group_lag_messages: top(MAX_SPREAD, groups().map(|(name, lag)| (name, lag.messages))),
            group_lag_ms: top(MAX_SPREAD, groups().map(|(name, lag)| (name, lag.ms))),
            user_messages_per_1000_s: top(MAX_SPREAD, users),
        };
        self.leaders.look_up_arrivals(&old, &mut self.cluster, &mut self.cx);
        rankings
    }
}
