//! Exports Prometheus metrics of shovels and federation links.
//!
//! Each member reports only the ones assigned to it, so that each is counted once in the cluster.

use std::fmt::{self, Write};

use holdfast_engine::admin::{LinkTotals, OwnLink};
use holdfast_shovel::link_config::{LinkKind, LinkName};
use holdfast_shovel::status::{State, Status};

use crate::monitoring::queue_metrics::escaped;

/// The family by which `/metrics/detailed` selects the series of single links.
pub const FAMILY: &str = "link_metrics";

/// One of RabbitMQ's states, and those that it stands for.
type RabbitmqState = (&'static str, &'static [State]);

const CONNECTED: &[State] = &[State::Running, State::Blocked];
const OF_SHOVELS: &[RabbitmqState] = &[
    ("starting", &[State::Starting]),
    ("running", CONNECTED),
    ("terminated", &[State::Down, State::Paused, State::Ended]),
];
const OF_FEDERATION: &[RabbitmqState] = &[
    ("starting", &[State::Starting]),
    ("running", CONNECTED),
    ("error", &[State::Down]),
    ("shutdown", &[State::Paused, State::Ended]),
];

pub(super) fn describe(out: &mut String, name: &str, kind: &str, help: &str) -> fmt::Result {
    writeln!(out, "# HELP {name} {help}.\n# TYPE {name} {kind}")
}

pub fn write_sums(out: &mut String, sums: &LinkTotals) -> fmt::Result {
    describe(out, "holdfast_links", "gauge", "Shovels and federation links assigned to this member")?;
    for (kind, counts) in LinkTotals::KINDS.iter().zip(sums.by_state) {
        for ((_, state), count) in LinkTotals::STATES.iter().zip(counts) {
            writeln!(out, "holdfast_links{{kind=\"{kind}\",state=\"{state}\"}} {count}")?;
        }
    }
    describe(
        out,
        "holdfast_link_held_bytes",
        "gauge",
        "Memory used by messages that shovels and federation links still hold",
    )?;
    writeln!(out, "holdfast_link_held_bytes {}", sums.held_bytes)?;
    for (name, help, count) in [
        (
            "holdfast_shovel_forwarded",
            "Messages that shovels and federation links have forwarded",
            sums.counts.forwarded,
        ),
        (
            "holdfast_shovel_duplicates",
            "Messages of shovels and federation links that were duplicates at the destination",
            sums.counts.duplicates,
        ),
        (
            "holdfast_shovel_dropped",
            "Unroutable messages that shovels and federation links have dropped",
            sums.counts.dropped,
        ),
    ] {
        describe(out, name, "counter", help)?;
        writeln!(out, "{name}_total {count}")?;
    }
    let (shovels, federation) = sums.by_state.split_at(1);
    for (name, help, kinds, theirs) in [
        ("rabbitmq_shovel_dynamic", "Shovels", shovels, OF_SHOVELS),
        ("rabbitmq_federation_links", "Federation links", federation, OF_FEDERATION),
    ] {
        describe(out, name, "gauge", help)?;
        for (status, states) in theirs {
            let counts = kinds.iter().flat_map(|kind| states.iter().map(|it| kind[LinkTotals::place_of_state(*it)]));
            writeln!(out, "{name}{{status=\"{status}\"}} {}", counts.sum::<u64>())?;
        }
    }
    Ok(())
}

fn labels(LinkName { vhost, name, kind }: &LinkName) -> String {
    let (local, upstream) = match kind {
        LinkKind::Shovel => Default::default(),
        LinkKind::Exchange { local, upstream } | LinkKind::Queue { local, upstream } => {
            (escaped(local), escaped(upstream))
        }
    };
    let (vhost, name, kind) = (escaped(vhost), escaped(name), LinkTotals::KINDS[LinkTotals::place_of_kind(kind)]);
    format!("vhost=\"{vhost}\",name=\"{name}\",kind=\"{kind}\",resource=\"{local}\",upstream_resource=\"{upstream}\"")
}

/// A paused link is neither up nor down.
fn is_up(status: &Status) -> Option<u64> {
    (status.state != State::Paused).then_some(u64::from(status.state == State::Running))
}

pub fn write_each(out: &mut String, links: &[OwnLink]) -> fmt::Result {
    type Value = fn(&Status) -> Option<u64>;
    let series: [(&str, &str, &str, Value); 4] = [
        ("holdfast_link_up", "gauge", "", is_up),
        ("holdfast_link_pending_messages", "gauge", "", |status| Some(status.pending)),
        ("holdfast_link_backlog_messages", "gauge", "", |status| status.backlog),
        ("holdfast_link_forwarded", "counter", "_total", |status| Some(status.counts.forwarded)),
    ];
    let labels: Vec<String> = links.iter().map(|link| labels(&link.name)).collect();
    for (name, kind, suffix, value) in series.into_iter().filter(|_| !links.is_empty()) {
        writeln!(out, "# TYPE {name} {kind}")?;
        for (link, labels) in links.iter().zip(&labels) {
            if let Some(value) = value(&link.status) {
                writeln!(out, "{name}{suffix}{{{labels}}} {value}")?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue(local: &str) -> LinkKind {
        LinkKind::Queue { local: local.into(), upstream: "far".into() }
    }

    #[test]
    fn links_are_counted_by_our_states_and_by_rabbitmqs() {
        let mut sums = LinkTotals::default();
        [State::Running, State::Blocked, State::Down].into_iter().for_each(|state| sums.add(&LinkKind::Shovel, state));
        sums.add(&queue("q"), State::Down);
        sums.counts.duplicates = 7;
        let mut text = String::new();
        write_sums(&mut text, &sums).unwrap();
        let shown: Vec<_> = text.lines().filter(|line| !line.starts_with('#') && !line.ends_with(" 0")).collect();
        let expected = [
            r#"holdfast_links{kind="shovel",state="running"} 1"#,
            r#"holdfast_links{kind="shovel",state="blocked"} 1"#,
            r#"holdfast_links{kind="shovel",state="down"} 1"#,
            r#"holdfast_links{kind="queue",state="down"} 1"#,
            "holdfast_shovel_duplicates_total 7",
            r#"rabbitmq_shovel_dynamic{status="running"} 2"#,
            r#"rabbitmq_shovel_dynamic{status="terminated"} 1"#,
            r#"rabbitmq_federation_links{status="error"} 1"#,
        ];
        assert_eq!(shown, expected);
    }

    #[test]
    fn the_names_of_a_link_are_escaped() {
        let name = LinkName { vhost: "/".into(), name: "a\"b".into(), kind: queue("c\nd") };
        let link = OwnLink { name, status: Status::default(), forwarded: Default::default(), since_ms: 0 };
        let mut text = String::new();
        write_each(&mut text, &[link]).unwrap();
        let line = r#"holdfast_link_up{vhost="/",name="a\"b",kind="queue",resource="c\nd",upstream_resource="far"} 0"#;
        assert_eq!(text.lines().nth(1), Some(line));
    }
}
