//! The rules for backlogs that fill a volume or a quota.

use std::collections::BTreeMap;

use holdfast_machines::ids::SessionId;
use holdfast_machines::meta::{Limits, Quotas};

use super::queues::list_backlogs;
use crate::findings::collector::{Collector, Details, Object};
use crate::findings::next_steps::rabbitmqctl;
use crate::findings::trend::{Filling, Trend};
use crate::findings::wording::{duration, size};
use crate::stats::FindingKind as Kind;
use crate::stats::FindingSeverity::{Critical, Warning};
use crate::stats::ObjectType;

/// Whatever has this part (1/4) of the growth, or of what is stored, is named.
const NAMED_PART: u64 = 4;
/// Unless messages take this part (1/10) of a full volume, something else has filled it.
const FILLING_PART: u64 = 10;
/// A volume is nearly full once only this part (1/10) of what its messages take is free.
const LAST_PART: u64 = 10;

/// A queue, a stream, or all partitions of a topic that have a replica on the volume.
#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct Backlog<'a> {
    pub object: Object<'a>,
    pub bytes: Trend,
    /// How much more it can store before its own limits stop its growth.
    pub headroom: u64,
    /// What `trim_consumed` would free, long before retention does.
    pub consumed_bytes: u64,
    /// Whether it was named as the volume filled. It is not the largest for that.
    pub was_named: bool,
    pub stuck_consumer: Option<SessionId>,
    /// Those of its virtual host, if other virtual hosts have queues too.
    pub tenant: Option<Limits>,
}

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct VolumeStats<'a> {
    pub member: &'a str,
    pub total_bytes: u64,
    /// Until the alarm.
    pub free_bytes: u64,
    pub has_alarm: bool,
    pub backlogs: &'a [Backlog<'a>],
}

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct QuotaStats<'a> {
    pub vhost: &'a str,
    pub filling: Filling,
    /// The largest backlog of the virtual host, and its size.
    pub largest: Option<(Object<'a>, u64)>,
}

/// `set_vhost_limits` replaces all limits, so the command repeats the others.
fn set_quota(vhost: &str, limits: Limits, bytes: u64) -> String {
    let all = [
        ("max-connections", limits.connections),
        ("max-queues", limits.queues),
        (Quotas::BYTE_RATE, limits.quotas.bytes_per_second),
        (Quotas::MESSAGE_RATE, limits.quotas.messages_per_second),
        (Quotas::READ_RATE, limits.quotas.read_bytes_per_second),
        (Quotas::STORED_BYTES, Some(bytes)),
    ];
    let fields: Vec<String> =
        all.iter().filter_map(|(name, value)| Some(format!("\"{name}\":{}", (*value)?))).collect();
    rabbitmqctl("set_vhost_limits", Some(vhost), &[&format!("{{{}}}", fields.join(","))])
}

/// The backlogs that no limit stops in time, and the space that the others leave them at their limits.
fn beyond_limits<'a>(volume: &VolumeStats<'a>) -> (Vec<Backlog<'a>>, Filling) {
    let mut backlogs = volume.backlogs.to_vec();
    backlogs.sort_by_key(|it| it.headroom);
    let mut free = volume.free_bytes;
    backlogs.retain(|it| {
        let will_take = if it.bytes.recent_growth() > 0 { it.headroom } else { 0 };
        let is_stopped = it.headroom < free;
        free -= if is_stopped { will_take } else { 0 };
        !is_stopped
    });
    let used = backlogs.iter().fold(Trend::default(), |sum, it| sum.plus(it.bytes));
    (backlogs, Filling { used, free })
}

/// The backlogs that stand out, or else the virtual host with most.
fn culprits<'a>(backlogs: &[Backlog<'a>], is_full: bool) -> Vec<Backlog<'a>> {
    let weight = |it: &Backlog<'_>| if is_full { it.bytes.now } else { it.bytes.recent_growth() };
    let total: u64 = backlogs.iter().map(weight).sum();
    let stands_out =
        |it: &&Backlog<'a>| weight(it) > 0 && (weight(it) >= total / NAMED_PART || is_full && it.was_named);
    let named: Vec<Backlog<'a>> = backlogs.iter().filter(stands_out).copied().collect();
    if !named.is_empty() {
        return named;
    }
    let mut vhosts: BTreeMap<&str, Backlog<'a>> = BTreeMap::new();
    for backlog in backlogs {
        let object = Object { type_: ObjectType::Vhost, name: backlog.object.vhost, ..backlog.object };
        let sum =
            vhosts.entry(object.vhost).or_insert(Backlog { object, tenant: backlog.tenant, ..Backlog::default() });
        sum.bytes = sum.bytes.plus(backlog.bytes);
    }
    vhosts.into_values().max_by_key(weight).into_iter().collect()
}

struct Remedy {
    advice: String,
    next_step: String,
}

/// No next step deletes a message that a known reader still needs.
fn remedy(backlog: &Backlog<'_>, volume: &VolumeStats<'_>) -> Remedy {
    let Backlog { object, bytes, consumed_bytes, stuck_consumer, tenant, .. } = *backlog;
    if consumed_bytes > bytes.now / NAMED_PART {
        return Remedy {
            advice: "Lower its retention, or grow the volumes. Until then, delete what all its groups and named \
                     consumers have read, unless an application reads it without storing offsets."
                .into(),
            next_step: rabbitmqctl("trim_consumed --execute", Some(object.vhost), &[object.name]),
        };
    }
    let advice = match object.type_ {
        ObjectType::Topic | ObjectType::Stream => "Lower its retention, or grow the volumes.",
        _ if stuck_consumer.is_some() => "Close the consumer that acknowledges nothing, or grow the volumes.",
        _ => "Consume or purge its messages, or grow the volumes.",
    };
    // In whole mebibytes, so that all members suggest the same.
    let quota = (volume.total_bytes / 2) >> 20 << 20;
    match tenant.filter(|it| it.quotas.stored_bytes.is_none_or(|present| present > quota)) {
        Some(limits) => Remedy {
            advice: format!("{advice} A quota for its virtual host spares the others."),
            next_step: set_quota(object.vhost, limits, quota),
        },
        None => Remedy { advice: advice.into(), next_step: list_backlogs(object.vhost) },
    }
}

pub(super) fn judge_volume(volume: &VolumeStats<'_>, out: &mut Collector<'_>) {
    let used = volume.backlogs.iter().fold(Trend::default(), |sum, it| sum.plus(it.bytes));
    let (unlimited, filling) = beyond_limits(volume);
    let is_of_messages = used.now >= volume.total_bytes / FILLING_PART;
    let (severity, seconds_left) = match filling.forecast() {
        _ if volume.has_alarm && is_of_messages => (Critical, Some(0)),
        Some(forecast) if !volume.has_alarm => (forecast.severity, Some(forecast.seconds_left)),
        _ if is_of_messages && volume.free_bytes <= used.now / LAST_PART => (Warning, None),
        _ => return,
    };
    let is_full = volume.has_alarm || seconds_left.is_none();
    let suspects = if is_full { volume.backlogs } else { &unlimited };
    for backlog in culprits(suspects, is_full) {
        let Backlog { object, bytes, stuck_consumer, .. } = backlog;
        out.add(Kind::DiskFilling, severity, object, || {
            let (member, stored, rate) = (volume.member, size(bytes.now), bytes.per_s() as u64);
            let summary = match seconds_left {
                _ if volume.has_alarm => {
                    format!("takes {stored} of the volume of {member}, which is full: publishers are blocked")
                }
                Some(left) => format!(
                    "takes {stored} and grows by {}/s: the volume of {member} is full in about {}",
                    size(rate),
                    duration(left)
                ),
                None => {
                    format!("takes {stored} of the volume of {member}, which has only {} left", size(volume.free_bytes))
                }
            };
            let figures = [("bytes", bytes.now), ("bytes_per_second", rate)];
            let Remedy { advice, next_step } = remedy(&backlog, volume);
            Details {
                summary,
                advice,
                next_step,
                figures: figures.into_iter().chain(seconds_left.map(|left| ("seconds_left", left))).collect(),
                consumer: stuck_consumer,
                ..Details::default()
            }
        });
    }
}

pub(super) fn judge_quota(quota: &QuotaStats<'_>, out: &mut Collector<'_>) {
    let QuotaStats { vhost, filling, largest } = *quota;
    let (severity, seconds_left) = match filling.forecast() {
        _ if filling.free == 0 => (Warning, 0),
        Some(forecast) => (forecast.severity, forecast.seconds_left),
        None => return,
    };
    let whole = (Object { type_: ObjectType::Vhost, vhost, name: vhost }, filling.used.now);
    let (object, bytes) = largest.filter(|(_, bytes)| *bytes >= filling.used.now / NAMED_PART).unwrap_or(whole);
    out.add(Kind::QuotaFilling, severity, object, || Details {
        summary: match filling.free {
            0 => format!("takes {} of the virtual host's storage quota, which is used up", size(bytes)),
            _ => format!(
                "takes {}: the virtual host reaches its storage quota in about {}",
                size(bytes),
                duration(seconds_left)
            ),
        },
        advice: "Consume or purge its messages, or raise the quota. Publishers wait at the quota.".into(),
        next_step: list_backlogs(vhost),
        figures: vec![("bytes", bytes), ("seconds_left", seconds_left)],
        ..Details::default()
    });
}
