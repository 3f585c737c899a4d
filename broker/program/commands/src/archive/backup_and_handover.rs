//! `holdfast-broker archive backup|release|hand-over`: commands that take a named backup, let a named backup expire, or
//! hand the backup archive over to a standby cluster.
//!
//! Each sends a request to the primary cluster, and is safe to repeat.

use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use holdfast_admin::{ArchiveBackupRequest, HandOver, HandOverRequest, HandOverStage, Superseded, calls};
use holdfast_server::clock_and_randomness::wall_ms;
use holdfast_server::fatal_error::{ExitKind, Failure};
use tokio::time::{Instant, sleep};

use super::{queues_text, reported_point_text};
use crate::cluster_client::ClusterArgs;
use crate::printing::{note, say};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// `archive backup`.
#[derive(Debug, Args)]
#[command(after_help = "Only the metadata leader responds, so give --to for each member.")]
pub struct BackupArgs {
    /// The name of the backup. An existing backup of this name is left unchanged.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// Accept a point at which some queues are behind, instead of waiting for them.
    #[arg(long)]
    allow_partial: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// `archive release`.
#[derive(Debug, Args)]
#[command(after_help = "Only the metadata leader responds, so give --to for each member.")]
pub struct ReleaseArgs {
    /// The name of the backup.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// `archive hand-over`.
#[derive(Debug, Args)]
pub struct HandOverArgs {
    /// Serve clients again, unless a standby has taken over.
    #[arg(long)]
    take_back: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub async fn backup(args: &BackupArgs) -> Result<(), Failure> {
    let mut members = args.cluster.members()?;
    let (name, body) = (&args.name, ArchiveBackupRequest { allow_partial: args.allow_partial });
    let kept = members.call(|| calls::GetArchive {}).await?.backups;
    if kept.iter().any(|backup| backup.name == *name && backup.point.is_some()) {
        note!("backup {name:?} exists already, and stays as it is; for a new one, release it or use another name");
    }
    let (mut since, mut waits_for) = (Instant::now(), None);
    loop {
        let backup = members.call(|| calls::PutArchiveBackup { name: name.clone(), body: body.clone() }).await?;
        if backup.point.is_some() {
            say!("backup {name:?} is in the archive: {}, {} bytes", reported_point_text(backup.point), backup.bytes);
            if backup.queues_behind.count > 0 {
                say!("queues that are behind: {}", queues_text(&backup.queues_behind));
            }
            return Ok(());
        }
        if backup.waits_for != waits_for {
            (since, waits_for) = (Instant::now(), backup.waits_for);
            waits_for.iter().for_each(|what| note!("waiting for {what}"));
        }
        if since.elapsed() >= members.attempts.timeout {
            let problem = format!("backup {name:?} still waits for {}", waits_for.as_deref().unwrap_or("its point"));
            return Err(Failure::new(
                ExitKind::Temporary,
                problem,
                "the backup continues in the cluster; run the command again to wait longer",
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
}

pub async fn release(args: &ReleaseArgs) -> Result<(), Failure> {
    let (mut members, name) = (args.cluster.members()?, &args.name);
    let was_kept = members.call(|| calls::GetArchive {}).await?.backups.iter().any(|backup| backup.name == *name);
    members.call(|| calls::ReleaseArchiveBackup { name: name.clone() }).await?;
    match was_kept {
        true => say!("backup {name:?} is released: retention removes what nothing else needs"),
        false => say!("the archive keeps no backup {name:?}"),
    }
    Ok(())
}

pub async fn hand_over(args: &HandOverArgs) -> Result<(), Failure> {
    use HandOverStage::{Closing, GivenUp, HandedOver, TakenBack};
    let mut members = args.cluster.members()?;
    let before = members.call(|| calls::GetArchive {}).await?;
    refuse_superseded(before.superseded)?;
    let under_way = before.hand_over.filter(|it| matches!(it.stage, Closing | HandedOver)).map(|it| it.id);
    let id = (!args.take_back).then(|| under_way.unwrap_or_else(|| format!("command-{}", wall_ms())));
    members.call(|| calls::PutHandOver { body: HandOverRequest { id: id.clone() } }).await?;
    let until = Instant::now() + members.attempts.timeout;
    loop {
        let status = members.call(|| calls::GetArchive {}).await?;
        let ours = status.hand_over.filter(|it| id.as_ref().is_none_or(|id| it.id == *id));
        match (&ours, args.take_back) {
            (Some(HandOver { stage: HandedOver, .. }), false) => {
                say!("handed over at {}; clients are refused", reported_point_text(status.last_point));
                say!("continue with `standby promote` at the standby, or undo it with `archive hand-over --take-back`");
                return Ok(());
            }
            (Some(HandOver { stage: GivenUp | TakenBack, message, .. }), false) => {
                let problem =
                    format!("the cluster serves again: {}", message.as_deref().unwrap_or("it was taken back"));
                return Err(Failure::new(ExitKind::Temporary, problem, "check that the archive is healthy, and retry"));
            }
            (None | Some(HandOver { stage: GivenUp | TakenBack, .. }), true) if status.superseded.is_none() => {
                say!("the cluster serves clients");
                return Ok(());
            }
            _ => refuse_superseded(status.superseded)?,
        }
        if Instant::now() >= until {
            let why = ours
                .and_then(|it| it.message)
                .or(status.message)
                .unwrap_or("its index page is not in the bucket yet".into());
            let problem = format!("clients are refused, and the cluster has not finished: {why}");
            return Err(Failure::new(ExitKind::Temporary, problem, "run the command again, to wait longer"));
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn refuse_superseded(superseded: Option<Superseded>) -> Result<(), Failure> {
    let Some(Superseded { by, point, .. }) = superseded else { return Ok(()) };
    let problem =
        format!("{by:?} has taken over at {}: this cluster never serves again", reported_point_text(Some(point)));
    Err(Failure::new(ExitKind::Config, problem, "to come back, make a new standby of the successor's archive"))
}
