//! `holdfast-broker archive list|verify`: lists or verifies an archive directly in object storage, without a cluster.

use clap::Args;
use holdfast_archive::{ArchiveOwnership, Backup, Gap, Head, PointRef, Promotion, Salvaged, time_text};
use holdfast_recovery::pluralize::counted;
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::{Value, json};

use super::options::{StoreArgs, TIMEOUT, ends_early, failure};
use super::{point_text, print};
use crate::backup::restore::Format;
use crate::printing::say;

/// Arguments of both commands.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// The archive: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://ACCOUNT/CONTAINER/PREFIX, or a directory.
    url: String,
    #[command(flatten)]
    store: StoreArgs,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

pub fn list(args: &ListArgs) -> Result<(), Failure> {
    let (_, Salvaged { head, damage }) = args.store.salvage(&args.url, None)?;
    match args.output {
        Format::Json => print([as_json(&head)]),
        Format::Text => print(as_text(&head).iter().map(|(label, text)| format!("{label:<12}{text}"))),
    }
    damage.map_or(Ok(()), |damage| Err(ends_early(damage, head.last())))
}

pub fn verify(args: &ListArgs) -> Result<(), Failure> {
    let (archive, Salvaged { head, damage }) = args.store.salvage(&args.url, Some(TIMEOUT))?;
    let mut found = archive.verify(&head).map_err(failure)?;
    found.problems.extend(damage);
    let problems: Vec<String> = found.problems.iter().map(ToString::to_string).collect();
    match args.output {
        Format::Json => say!("{:#}", json!({ "pages": found.pages, "bytes": found.bytes, "problems": problems })),
        Format::Text if problems.is_empty() => {
            say!("{} and all parts are intact: {} bytes before compression", counted(found.pages, "page"), found.bytes);
        }
        Format::Text => print(&problems),
    }
    let Some(first) = found.problems.into_iter().next() else { return Ok(()) };
    let Failure { problem, remedy, .. } = failure(first);
    Err(Failure::new(
        ExitKind::Data,
        format!("the archive has {}; the first: {problem}", counted(problems.len(), "problem")),
        remedy,
    ))
}

fn promotion_name(promotion: Promotion) -> &'static str {
    match promotion {
        Promotion::Switchover => "switchover",
        Promotion::Failover => "failover",
        Promotion::ForcedFailover => "forcedFailover",
    }
}

fn as_text(head: &Head) -> Vec<(&'static str, String)> {
    let (catalogue, text) = (head.catalogue(), |mark: PointRef| point_text(mark.point, mark.time_ms));
    let mut lines = vec![("cluster", head.author.cluster_id.clone())];
    match catalogue.first.zip(catalogue.last) {
        Some((first, last)) => {
            lines.extend([("restore", format!("from {}", text(first))), ("", format!("to   {}", text(last)))])
        }
        None => lines.push(("restore", "not yet: the archive has no point".into())),
    }
    if !head.behind.is_empty() {
        let exact = catalogue.last_exact.map_or("none".into(), text);
        lines.push((
            "behind",
            format!("{} in the newest point; the last exact one is {exact}", counted(head.behind.len(), "queue")),
        ));
    }
    for Gap { from_ms, to_ms } in catalogue.gaps {
        let to = to_ms.map_or("the newest point".into(), time_text);
        lines.push(("gap", format!("from {} to {to}", time_text(from_ms))));
    }
    for Backup { name, base, point } in catalogue.backups {
        lines.push(("backup", format!("{name:?} at {}, {} bytes", text(point), base.bytes)));
    }
    match &head.ownership {
        ArchiveOwnership::Open => {}
        ArchiveOwnership::HandedOver => {
            lines.push(("handed over", "at the last point: a standby may switch over".into()))
        }
        ArchiveOwnership::Claimed { claim, tail_archived } => {
            let how = promotion_name(claim.promotion);
            lines.push(("superseded", format!("by {:?} ({how}), from {}", claim.name, text(claim.point))));
            lines.push(("fenced by", format!("record {}", super::check_safe_to_demote::record_name(claim))));
            let tail = head.newest.filter(|newest| newest.point > claim.point.point);
            let tail = match (tail, tail_archived) {
                _ if claim.promotion == Promotion::Switchover => "none: nothing durable was lost".into(),
                (Some(tail), true) => format!("archived, to {}: `restore lost-messages` restores it", text(tail)),
                (None, true) => "archived, and empty".into(),
                (Some(tail), false) => format!("archived in part, to {}", text(tail)),
                (None, false) => "not archived yet: the former primary does that when it reaches object storage".into(),
            };
            lines.push(("tail", tail));
        }
    }
    lines
}

fn as_json(head: &Head) -> Value {
    let catalogue = head.catalogue();
    let point = |mark: PointRef| json!({ "point": mark.point, "time": time_text(mark.time_ms) });
    let gap = |gap: &Gap| json!({ "from": time_text(gap.from_ms), "to": gap.to_ms.map(time_text) });
    let backup = |it: &Backup| json!({ "name": it.name, "point": point(it.point), "bytes": it.base.bytes });
    let superseded = match &head.ownership {
        ArchiveOwnership::Claimed { claim, tail_archived } => json!({
            "by": claim.name,
            "fencingRecord": super::check_safe_to_demote::record_name(claim),
            "promotion": promotion_name(claim.promotion),
            "point": point(claim.point),
            "tailArchived": tail_archived,
        }),
        ArchiveOwnership::Open | ArchiveOwnership::HandedOver => Value::Null,
    };
    json!({
        "clusterId": head.author.cluster_id,
        "firstPoint": catalogue.first.map(point),
        "lastPoint": catalogue.last.map(point),
        "lastExactPoint": catalogue.last_exact.map(point),
        "queuesBehindCount": head.behind.len(),
        "gaps": catalogue.gaps.iter().map(gap).collect::<Vec<_>>(),
        "backups": catalogue.backups.iter().map(backup).collect::<Vec<_>>(),
        "handedOver": head.ownership == ArchiveOwnership::HandedOver,
        "superseded": superseded,
    })
}
