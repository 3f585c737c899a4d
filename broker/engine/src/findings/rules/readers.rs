//! The rules for streams, their named consumers, and Kafka's groups.

use holdfast_kafka::groups::Joiner;
use holdfast_machines::queue::{Fate, Overtaken};

use super::exceeds;
use crate::findings::collector::{Collector, Details, Object};
use crate::findings::next_steps::{rabbitmqctl, replay, replay_advice};
use crate::findings::settings::Limit;
use crate::findings::trend::{Filling, HALF_S, Trend};
use crate::findings::wording::{counted, duration, number};
use crate::stats::FindingKind as Kind;
use crate::stats::FindingSeverity::{Critical, Notice};
use crate::stats::{FindingClient, ObjectType};

/// A reader that has been gone for longer may have been abandoned.
const ABANDONED_AFTER_S: u64 = 3_600;

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct StreamStats<'a> {
    pub object: Object<'a>,
    pub bytes: u64,
    pub has_no_limit: bool,
}

/// A group or a named consumer, in one partition or stream.
#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct ReaderStats<'a> {
    pub object: Object<'a>,
    pub stream: &'a str,
    pub topic: Option<&'a str>,
    pub offset: u64,
    pub lag: u64,
    /// The age of the next message that it will read.
    pub lag_s: u64,
    pub is_active: bool,
    /// Since it was last active or stored an offset; `None` if that is not known.
    pub gone_s: Option<u64>,
    /// How long it has been active and behind without advancing.
    pub still_s: u64,
    pub overtaken: Overtaken,
    /// How much of the retention its lag takes.
    pub retention: Filling,
}

#[derive(Clone, Copy)]
pub(in crate::findings) struct GroupStats<'a> {
    pub object: Object<'a>,
    pub rebalances: Trend,
    pub last_joined: &'a Joiner,
}

fn list_offsets(vhost: &str) -> String {
    rabbitmqctl("list_stream_offsets", Some(vhost), &[])
}

pub(super) fn judge_stream(stream: &StreamStats<'_>, out: &mut Collector<'_>) {
    if stream.has_no_limit {
        out.add(Kind::UnlimitedStream, Notice, stream.object, || Details {
            summary: "keeps everything, until the disk is full and publishers wait".into(),
            advice: match stream.object.type_ {
                ObjectType::Topic => "Set the topic's retention.ms or retention.bytes.".into(),
                _ => "Set max-age or max-length-bytes in its policy.".into(),
            },
            next_step: rabbitmqctl("list_streams", Some(stream.object.vhost), &["name", "message_bytes", "policy"]),
            figures: vec![("bytes", stream.bytes)],
            ..Details::default()
        });
    }
}

pub(super) fn judge_reader(reader: &ReaderStats<'_>, out: &mut Collector<'_>) {
    let ReaderStats { object, stream, offset, lag, .. } = *reader;
    let details = |summary: String, advice: &str, figures: &[(&'static str, u64)]| Details {
        summary,
        advice: advice.into(),
        next_step: list_offsets(object.vhost),
        figures: [figures, &[("lag", lag), ("offset", offset)]].concat(),
        stream: Some(stream.into()),
        topic: reader.topic.map(Into::into),
        ..Details::default()
    };
    let catch_up = match reader.is_active {
        true => "Add consumers, or see whether they are stuck.",
        false => "Start its consumers. If nobody uses it any more, delete it.",
    };
    let is_in_use = reader.gone_s.is_some_and(|gone_s| gone_s < ABANDONED_AFTER_S);
    if let Overtaken { messages: lost @ 1.., is_exact } = reader.overtaken {
        let has_archive = out.has_archive;
        return out.add(Kind::RetentionLoss, if is_in_use { Critical } else { Notice }, object, || {
            let lost_text = format!("{}{}", if is_exact { "" } else { "up to " }, counted(lost, "message"));
            let summary = format!("has lost {lost_text} of {stream}, which retention removed before they were read");
            let advice = format!("Raise the retention. {catch_up} {}", replay_advice(has_archive));
            let mut details = details(summary, &advice, &[("lost", lost)]);
            if has_archive {
                details.next_step = replay(object.vhost, reader.topic.unwrap_or(stream), &[Fate::Retention]);
            }
            details
        });
    }
    if let Some(forecast) = reader.retention.forecast() {
        out.add(Kind::RetentionRisk, if is_in_use { forecast.severity } else { Notice }, object, || {
            let summary =
                format!("loses messages of {stream} to retention in about {}", duration(forecast.seconds_left));
            let figures = [("lag_seconds", reader.lag_s), ("seconds_left", forecast.seconds_left)];
            details(summary, &format!("Raise the retention. {catch_up}"), &figures)
        });
    }
    if let Some(severity) = exceeds(Limit::Idle, reader.still_s, object, out) {
        out.add(Kind::ConsumerStalled, severity, object, || {
            let (still, behind) = (duration(reader.still_s), counted(lag, "message"));
            let summary = format!(
                "has not advanced from offset {} of {stream} for {still}, and is {behind} behind",
                number(offset)
            );
            details(
                summary,
                "See whether its consumer fails on the message at that offset.",
                &[("idle_seconds", reader.still_s)],
            )
        });
    }
    if let Some(severity) = exceeds(Limit::Age, reader.lag_s, object, out) {
        out.add(Kind::ConsumerBehind, severity, object, || {
            let subject = match object.type_ {
                _ if reader.is_active => "is",
                ObjectType::Group => "has no members, and is",
                _ => "is not connected, and is",
            };
            let summary = format!("{subject} behind by {} in {stream}", duration(reader.lag_s));
            details(summary, catch_up, &[("lag_seconds", reader.lag_s)])
        });
    }
}

/// A rolling deployment rebalances just as often, so this is a notice.
pub(super) fn judge_group(group: &GroupStats<'_>, out: &mut Collector<'_>) {
    if group.rebalances.grows() {
        let Joiner { client, host } = group.last_joined;
        // Kafka writes a slash before the address.
        let host = host.trim_start_matches('/');
        out.add(Kind::GroupRebalancing, Notice, group.object, || Details {
            summary: format!("keeps rebalancing: {} times in {} s", number(group.rebalances.growth()), 2 * HALF_S),
            advice: "See whether the member that joined last crashes, or exceeds max.poll.interval.ms.".into(),
            next_step: list_offsets(group.object.vhost),
            figures: vec![("rebalances", group.rebalances.growth())],
            client: Some(FindingClient { host: host.into(), name: Some(client.clone()), ..FindingClient::default() })
                .filter(|_| !host.is_empty()),
            ..Details::default()
        });
    }
}
