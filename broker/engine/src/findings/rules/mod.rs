//! Decides what is a finding, and how severe. [`judge`] depends only on the stats and the users' settings.
//!
//! Whatever a healthy application can cause too is a notice, and so does not alert.

pub(super) mod clients;
pub(super) mod members;
pub(super) mod queues;
pub(super) mod readers;
pub(super) mod space;
#[cfg(test)]
mod tests;

use super::collector::{Collector, Object};
use super::settings::Limit;
use crate::stats::FindingSeverity;

pub(super) enum Stats<'a> {
    Queue(queues::QueueStats<'a>),
    Stream(readers::StreamStats<'a>),
    Reader(readers::ReaderStats<'a>),
    Group(readers::GroupStats<'a>),
    Volume(space::VolumeStats<'a>),
    Quota(space::QuotaStats<'a>),
    Exchange(clients::ExchangeStats<'a>),
    Client(clients::ClientStats<'a>),
    Alarms(members::AlarmStats<'a>),
    Outage(members::OutageStats),
    Leaderless(Object<'a>),
}

pub(super) fn judge(stats: &Stats<'_>, out: &mut Collector<'_>) {
    match stats {
        Stats::Queue(queue) => queues::judge(queue, out),
        Stats::Stream(stream) => readers::judge_stream(stream, out),
        Stats::Reader(reader) => readers::judge_reader(reader, out),
        Stats::Group(group) => readers::judge_group(group, out),
        Stats::Volume(volume) => space::judge_volume(volume, out),
        Stats::Quota(quota) => space::judge_quota(quota, out),
        Stats::Exchange(exchange) => clients::judge_exchange(exchange, out),
        Stats::Client(client) => clients::judge_client(client, out),
        Stats::Alarms(alarms) => members::judge_alarms(alarms, out),
        Stats::Outage(outage) => members::judge_outage(outage, out),
        Stats::Leaderless(queue) => members::judge_leaderless(*queue, out),
    }
}

/// A user's own limit replaces the default one, and alerts.
fn exceeds(limit: Limit, seconds: u64, object: Object<'_>, out: &Collector<'_>) -> Option<FindingSeverity> {
    let default_s = match limit {
        Limit::Age => 600,
        Limit::Idle => 60,
    };
    match (seconds > 0).then(|| out.settings.limit(limit, object))? {
        Some(own_s) => (seconds > own_s).then_some(FindingSeverity::Warning),
        None => (seconds > default_s).then_some(FindingSeverity::Notice),
    }
}
