//! Exports the metrics that name the cause of an incident: a member, a queue, a consumer group or a user.

use std::fmt::{self, Write};

use holdfast_engine::admin::{Finding, HoldReason};
use holdfast_engine::{Availability, Metrics, Ranked, Rankings};
use holdfast_machines::queue::DeathReason;

use super::queue_metrics::escaped;

fn describe(out: &mut String, name: &str, help: &str) -> fmt::Result {
    writeln!(out, "# HELP {name} {help}.\n# TYPE {name} gauge")
}

fn gauge(out: &mut String, name: &str, help: &str, value: u64) -> fmt::Result {
    describe(out, name, help)?;
    writeln!(out, "{name} {value}")
}

pub(super) fn write_availability(out: &mut String, availability: &Availability) -> fmt::Result {
    let name = "holdfast_member_reachable";
    describe(out, name, "1 while this member can reach the named member")?;
    for (member, is_reachable) in &availability.members {
        writeln!(out, "{name}{{member=\"{}\"}} {}", escaped(member), u8::from(*is_reachable))?;
    }
    let help = "1 while this member can reach a quorum of the metadata group";
    gauge(out, "holdfast_member_has_quorum", help, availability.has_quorum.into())?;
    let help = "Queues of the cluster without quorum among the members that this one can reach";
    gauge(out, "holdfast_queues_without_quorum", help, availability.queues_without_quorum)
}

struct Ranking {
    name: &'static str,
    help: &'static str,
    label: &'static str,
    list: fn(&Rankings) -> &[Ranked],
    divisor: f64,
}

const RANKINGS: [Ranking; 5] = [
    Ranking {
        name: "holdfast_top_queue_messages_waiting",
        help: "Waiting messages of the longest queues led by this member",
        label: "queue",
        list: |it| &it.queue_messages,
        divisor: 1.0,
    },
    Ranking {
        name: "holdfast_top_queue_oldest_message_age_seconds",
        help: "Age of the oldest message, for the queues led by this member where it is highest",
        label: "queue",
        list: |it| &it.queue_age_ms,
        divisor: 1000.0,
    },
    Ranking {
        name: "holdfast_top_consumer_lag_messages",
        help: "Lag in messages of the groups and named consumers furthest behind in streams led by this member",
        label: "consumer",
        list: |it| &it.group_lag_messages,
        divisor: 1.0,
    },
    Ranking {
        name: "holdfast_top_consumer_lag_seconds",
        help: "Lag in seconds of the groups and named consumers furthest behind in streams led by this member",
        label: "consumer",
        list: |it| &it.group_lag_ms,
        divisor: 1000.0,
    },
    Ranking {
        name: "holdfast_top_user_messages_per_second",
        help: "Messages published and received per second by the busiest users on this member",
        label: "user",
        list: |it| &it.user_messages_per_1000_s,
        divisor: 1000.0,
    },
];

pub(super) fn write_rankings(out: &mut String, rankings: &Rankings) -> fmt::Result {
    let help = "Messages that wait for a consumer in the queues led by this member, excluding streams";
    gauge(out, "holdfast_messages_waiting", help, rankings.messages_waiting)?;
    for Ranking { name, help, label, list, divisor } in RANKINGS {
        describe(out, name, help)?;
        for entry in list(rankings) {
            let vhost = entry.vhost.as_ref().map(|it| format!("vhost=\"{}\",", escaped(it))).unwrap_or_default();
            writeln!(out, "{name}{{{vhost}{label}=\"{}\"}} {}", escaped(&entry.name), entry.value as f64 / divisor)?;
        }
    }
    Ok(())
}

/// The summaries stay out: they change with each scrape, and may have routing keys.
pub(super) fn write_findings(out: &mut String, findings: &[Finding]) -> fmt::Result {
    let name = "holdfast_finding";
    describe(out, name, "1 for each of the worst findings of this member and of the queues that it leads")?;
    for Finding { kind, severity, object, next_step, .. } in findings {
        let labels = [
            ("kind", kind.as_str()),
            ("severity", severity.name()),
            ("type", object.type_.name()),
            ("vhost", &object.vhost),
            ("name", &object.name),
            ("next_step", next_step),
        ];
        let labels = labels.map(|(label, value)| format!("{label}=\"{}\"", escaped(value)));
        writeln!(out, "{name}{{{}}} 1", labels.join(","))?;
    }
    Ok(())
}

pub(super) fn write_held_connections(out: &mut String, metrics: &Metrics) -> fmt::Result {
    let name = "holdfast_connections_held";
    describe(out, name, "Client connections that are slowed or blocked")?;
    let mut counts = HoldReason::ALL.iter().zip(metrics.held_connections);
    counts.try_for_each(|(reason, count)| writeln!(out, "{name}{{reason=\"{}\"}} {count}", reason.name()))
}

fn dead_letter_counter(reason: DeathReason) -> &'static str {
    match reason {
        DeathReason::Rejected => "rabbitmq_global_messages_dead_lettered_rejected",
        DeathReason::DeliveryLimit => "rabbitmq_global_messages_dead_lettered_delivery_limit",
        DeathReason::Expired => "rabbitmq_global_messages_dead_lettered_expired",
        DeathReason::MaxLength => "rabbitmq_global_messages_dead_lettered_maxlen",
    }
}

/// As in RabbitMQ, the strategy `disabled` counts what was dropped for want of a dead-letter exchange.
pub(super) fn write_dead_letters(out: &mut String, metrics: &Metrics) -> fmt::Result {
    for (reason, cause, dead_lettered) in [
        (DeathReason::Rejected, "a consumer rejected them", metrics.dead_lettered_rejected),
        (DeathReason::DeliveryLimit, "they exceeded the delivery limit", metrics.dead_lettered_delivery_limit),
        (DeathReason::Expired, "their TTL expired", metrics.dead_lettered_expired),
        (DeathReason::MaxLength, "their queue was full", metrics.dead_lettered_maxlen),
    ] {
        let name = dead_letter_counter(reason);
        writeln!(out, "# HELP {name} Messages dead-lettered or dropped since {cause}.\n# TYPE {name} counter")?;
        writeln!(out, "{name}_total {dead_lettered}")?;
        writeln!(out, "{name}_total{{dead_letter_strategy=\"disabled\"}} {}", metrics.dropped_by_queues.of(reason))?;
    }
    Ok(())
}
