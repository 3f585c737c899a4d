//! The rules for members: their alarms, and the queues that lack them.

use crate::api::alarm_types::Alarms;
use crate::findings::collector::{Collector, Details, Object};
use crate::findings::next_steps::rabbitmqctl;
use crate::findings::wording::{counted, list};
use crate::stats::FindingKind as Kind;
use crate::stats::FindingSeverity::{Critical, Notice, Warning};

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct AlarmStats<'a> {
    pub member: &'a str,
    pub alarms: Alarms,
    pub blocked_connections: u64,
}

/// Members that cannot be reached, and the queues that lack exactly these.
#[derive(Clone, Default)]
pub(in crate::findings) struct OutageStats {
    pub members: Vec<String>,
    pub queues: u64,
    /// How many of the members must return before the queues have quorum.
    pub needed: usize,
}

pub(super) fn judge_alarms(stats: &AlarmStats<'_>, out: &mut Collector<'_>) {
    let (severity, cause, advice) = match stats.alarms {
        Alarms { disk: true, .. } => (Critical, "has a disk alarm", "Consume or purge messages, or grow the volumes."),
        Alarms { memory: true, .. } => {
            (Critical, "has a memory alarm", "Free memory on the console's page Memory, or add some.")
        }
        Alarms { transient: true, .. } => (Warning, "has full transient queues", "Consume from them, or delete them."),
        Alarms { .. } => return,
    };
    out.add(Kind::PublishersBlocked, severity, Object::member(stats.member), || Details {
        summary: format!("{cause}, which blocks publishers"),
        advice: advice.into(),
        next_step: rabbitmqctl("status", None, &[]),
        figures: vec![("blocked_connections", stats.blocked_connections)],
        ..Details::default()
    });
}

pub(super) fn judge_outage(outage: &OutageStats, out: &mut Collector<'_>) {
    let OutageStats { members, queues, needed } = outage;
    let (name, queues_text) = (list(members, "and"), counted(*queues, "queue"));
    // A rolling restart takes members away too.
    let (kind, severity, summary, advice) = match *needed {
        0 => (
            Kind::MemberUnreachable,
            Notice,
            format!("cannot be reached, with replicas of {queues_text}"),
            format!("Start {name}, or replace it."),
        ),
        needed => {
            let enough = match needed {
                _ if needed >= members.len() => name.clone(),
                1 => list(members, "or"),
                _ => format!("{needed} of {}", list(members, "or")),
            };
            let summary =
                format!("cannot be reached: nobody can publish to {queues_text} or consume, since quorum is lost");
            (Kind::QuorumLost, Critical, summary, format!("Start {enough}."))
        }
    };
    out.add(kind, severity, Object::member(&name), || Details {
        summary,
        advice,
        next_step: rabbitmqctl("cluster_status", None, &[]),
        figures: vec![("queues", *queues)],
        ..Details::default()
    });
}

pub(super) fn judge_leaderless(queue: Object<'_>, out: &mut Collector<'_>) {
    out.add(Kind::NoLeader, Notice, queue, || Details {
        summary: "has no leader: nobody can publish or consume".into(),
        advice: "Wait a few seconds for a new leader. If none is elected, check its members.".into(),
        next_step: rabbitmqctl("list_queues", Some(queue.vhost), &["name", "leader", "members", "online"]),
        ..Details::default()
    });
}
