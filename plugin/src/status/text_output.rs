//! Renders the status report as text that fits on one screen. Problems that need attention come last, next to the
//! prompt.

use holdfast::{
    api::v1alpha1::{ConditionType, Reason, VerificationResult},
    formats::pluralize::counted,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{
    queues_at_risk::METADATA,
    report::{Finding, Member, Report},
};
use crate::{
    operator_liveness::Operator,
    output::{printable, table},
};

/// So many lines of a list are shown. The JSON has all.
const LINES: usize = 5;

pub fn of(report: &Report, now: Timestamp) -> String {
    let verdict = match &report.moving {
        _ if !report.well => "NOT WELL".to_owned(),
        Some(member) => format!("well, and a move is under way: the replicas of {member} go to other members"),
        None => "well".to_owned(),
    };
    let summary = [
        ("Clients", Some(clients(report))),
        ("Canary", canary(report)),
        ("Queues", queues(report)),
        ("Moves", report.bytes_to_move.filter(|bytes| *bytes > 0).map(|bytes| format!("about {} left", size(bytes)))),
        ("Zones", zones(report)),
        ("Standby", standby(report, now)),
        ("Archive", Some(archive(report, now))),
        ("Backups", Some(backups(report, now))),
        ("Operator", Some(operator(report).into())),
    ];
    let summary = summary.into_iter().filter_map(|(title, text)| Some(vec![title.to_owned(), text?]));
    let header = ["ZONE", "MEMBER", "STATE", "LEADS", "REPLICAS", "DATA", "DISK", "VERSION", "NODE"];
    let at_risk = report
        .queues_at_risk
        .iter()
        .map(|queue| format!("{}: {}{}", queue.name, if queue.stopped { "STOPPED, " } else { "" }, queue.why));
    let said = |finding: &Finding| format!("{}: {}", finding.reason, finding.message);
    let parts = [
        Some(format!("{} in {} is {verdict}", report.name, report.namespace)),
        Some(table(&[], summary)),
        (!report.members.is_empty()).then(|| table(&header, report.members.iter().map(member))),
        list("Queues at risk", at_risk),
        list("Links that are down", report.links_down.as_deref().unwrap_or_default().iter().map(ToString::to_string)),
        list(
            "Findings (`kubectl holdfast findings` has the next steps)",
            report.findings.as_deref().unwrap_or_default().iter().map(crate::findings::headline),
        ),
        list("Problems", report.problems.iter().map(said)),
        list("The operator waits for", report.waits_for.iter().map(said)),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join("\n\n")
}

fn list(title: &str, lines: impl ExactSizeIterator<Item = String>) -> Option<String> {
    let count = lines.len();
    let more = (count > LINES).then(|| format!("and {} more, which -o json lists", count - LINES));
    let lines: Vec<String> = lines.take(LINES).chain(more).map(|line| printable(&line)).collect();
    (count > 0).then(|| format!("{title}:\n  {}", lines.join("\n  ")))
}

fn member(Member { status, answers, replica_bytes, .. }: &Member) -> Vec<String> {
    let known = |text: Option<String>| text.unwrap_or("-".into());
    // The stats of a member that is away are those of an earlier time.
    let stat = |text: Option<String>| known(text.filter(|_| answers.unwrap_or(status.ready)));
    vec![
        known(status.zone.clone()),
        status.name.clone(),
        known(status.state.clone()),
        stat(Some(status.leaders.to_string())),
        stat(Some(status.replicas.to_string())),
        stat(replica_bytes.map(size)),
        stat(status.disk_used_percent.map(|percent| format!("{percent}%"))),
        known(status.version.clone()),
        known(status.node.clone()),
    ]
}

fn condition(report: &Report, type_: ConditionType) -> Option<&Condition> {
    report.conditions.iter().find(|condition| condition.type_ == type_.to_string())
}

fn clients(report: &Report) -> String {
    // The members know it before the operator does.
    let has_no_majority = report.queues_at_risk.iter().any(|queue| queue.stopped && queue.name == METADATA);
    match condition(report, ConditionType::Available) {
        _ if has_no_majority => "are NOT served (QuorumLost)".into(),
        None => "unknown".into(),
        Some(it) if it.status == "True" && report.operator == Operator::Absent => {
            "were served when the operator last looked".into()
        }
        Some(it) if it.status == "True" && it.reason == Reason::CertificateExpired.to_string() => {
            format!("are served only without TLS ({})", it.reason)
        }
        Some(it) if it.status == "True" => "are served".into(),
        Some(it) if it.status == "Unknown" => format!("unknown ({})", it.reason),
        Some(it) => format!("are NOT served ({})", it.reason),
    }
}

fn canary(report: &Report) -> Option<String> {
    super::canary::line(&report.members)
        .or_else(|| Some(condition(report, ConditionType::CanaryHealthy)?.reason.clone()))
}

fn queues(report: &Report) -> Option<String> {
    if let Some(why) = &report.not_asked {
        return Some(format!("unknown, because {why}"));
    }
    let Some(count) = report.queues else { return Some("unknown, because no member could be asked".into()) };
    if report.standby.as_ref().is_some_and(|standby| standby.promoted_at.is_none()) {
        return None;
    }
    let at_risk = || report.queues_at_risk.iter().filter(|queue| queue.name != METADATA);
    Some(match (at_risk().count(), at_risk().filter(|queue| queue.stopped).count()) {
        (0, _) => format!("{count} replicated, none at risk"),
        (some, 0) => format!("{count} replicated, {some} at risk"),
        (some, stopped) => format!("{count} replicated, {some} at risk, of which {stopped} STOPPED"),
    })
}

fn zones(report: &Report) -> Option<String> {
    let found = condition(report, ConditionType::ZoneFaultTolerant)?;
    match found.status.as_str() {
        "True" => Some("any one may fail".into()),
        "False" => Some(format!("the loss of one may stop queues ({})", found.reason)),
        _ => None,
    }
}

fn standby(report: &Report, now: Timestamp) -> Option<String> {
    let standby = report.standby.as_ref()?;
    if let Some(at) = &standby.promoted_at {
        return Some(format!("promoted {}", from(now, at)));
    }
    let state = condition(report, ConditionType::Following).map_or("unknown", |it| &it.reason);
    Some(standby.lag_seconds.map_or(state.into(), |lag| format!("{state}, {} behind", span(lag))))
}

fn archive(report: &Report, now: Timestamp) -> String {
    let Some(healthy) = condition(report, ConditionType::ArchiveHealthy) else {
        return if report.archive.is_some() { "not written now" } else { "none" }.into();
    };
    let mut parts = vec![healthy.reason.clone()];
    if let Some(archive) = &report.archive {
        parts.extend(archive.first_point.as_ref().map(|at| format!("first point {}", from(now, at))));
        parts.extend(archive.last_point.as_ref().map(|at| format!("last point {}", from(now, at))));
        parts.extend((!archive.gaps.is_empty()).then(|| counted(archive.gaps.len(), "gap")));
    }
    parts.join(", ")
}

fn backups(report: &Report, now: Timestamp) -> String {
    let last = report.last_backup.as_ref().map_or("none".into(), |backup| {
        let proof = match backup.verification {
            None | Some(VerificationResult::Failed) => "not verified",
            Some(VerificationResult::Running) => "being verified",
            Some(VerificationResult::Verified) => "verified",
            Some(VerificationResult::Damaged) => "DAMAGED",
        };
        format!("last {} ({}, {proof})", from(now, &backup.completed_at), backup.name)
    });
    let next = report.next_backup.as_ref().map_or("none scheduled".into(), |at| format!("next {}", from(now, at)));
    format!("{last}; {next}")
}

fn operator(report: &Report) -> &'static str {
    match report.operator {
        Operator::Running => "runs",
        Operator::Absent => "DOES NOT RUN, so conditions, archive and backups are as it last saw them",
        Operator::Unknown => "unknown, because the Leases of all namespaces cannot be listed",
    }
}

fn size(bytes: u64) -> String {
    match bytes.div_ceil(1 << 20) {
        mib @ ..10_240 => format!("{mib}Mi"),
        mib => format!("{}Gi", mib >> 10),
    }
}

/// `5m ago` or `in 3h`.
fn from(now: Timestamp, time: &str) -> String {
    match time.parse().map(|time| now.duration_since(time).as_secs()) {
        Ok(seconds @ 0..) => format!("{} ago", span(seconds)),
        Ok(seconds) => format!("in {}", span(-seconds)),
        Err(_) => format!("at {time}"),
    }
}

pub fn span(seconds: i64) -> String {
    match seconds {
        ..120 => format!("{seconds}s"),
        120..7200 => format!("{}m", seconds / 60),
        7200..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}
