//! The commands that work with a cluster's archive, its continuous backup in object storage: `holdfast-broker archive`,
//! `standby_status_and_promote`, and restores from an archive.
//!
//! | file | holds |
//! |---|---|
//! | `options` | the options that name a store and a point |
//! | `check_recovery_point` | what a restore says about its point, and when it refuses one |
//! | `list_verify` | `archive list` and `archive verify`, which read only the store |
//! | `backup_and_handover` | `archive backup`, `release` and `hand-over`, which ask the cluster that writes the archive |
//! | `check_safe_to_demote` | `archive check-demotion`: may a former primary drop its data? |
//! | `standby_status_and_promote` | `standby status`, `promote` and `cancel` |
//! | `restore_into_running_cluster` | `restore queue` and `restore vhost` with `--archive` |
//! | `restore_lost_messages`, `report_unrestored_messages` | `restore lost-messages`; what it appends only on request |
//! | `work_dir` | where they keep what they have read |

mod backup_and_handover;
pub(crate) mod check_recovery_point;
mod check_safe_to_demote;
mod list_verify;
pub(crate) mod options;
mod report_unrestored_messages;
pub(crate) mod restore_into_running_cluster;
pub(crate) mod restore_lost_messages;
pub mod standby_status_and_promote;
mod work_dir;

use std::fmt::Display;

use clap::Subcommand;
use holdfast_admin::{ArchivePoint, NamedQueues};
use holdfast_archive::time_text;
use holdfast_server::fatal_error::Failure;

use crate::cluster_client::small_runtime;
use crate::printing::say;

/// The subcommands of `archive`.
#[derive(Debug, Subcommand)]
pub enum ArchiveCommand {
    /// Show the point-in-time recovery window, gaps and backups, and which standby has taken over.
    List(list_verify::ListArgs),
    /// Read every object that the archive keeps, and name those that are damaged or missing.
    Verify(list_verify::ListArgs),
    /// Back up a running cluster to its archive, and wait until that completes. The backup is kept until it is
    /// released.
    Backup(backup_and_handover::BackupArgs),
    /// Release a backup, so that the running cluster's retention can remove it from the archive.
    Release(backup_and_handover::ReleaseArgs),
    /// Close a primary's client connections and archive a last point, so that a standby takes over without data loss.
    HandOver(backup_and_handover::HandOverArgs),
    /// Check that a former primary can drop its data and follow its successor. It only reads the two archives.
    CheckDemotion(check_safe_to_demote::CheckArgs),
}

/// Runs the command.
///
/// # Errors
/// See [`holdfast_server::fatal_error::ExitKind`].
pub fn archive(command: &ArchiveCommand) -> Result<(), Failure> {
    match command {
        ArchiveCommand::List(args) => list_verify::list(args),
        ArchiveCommand::Verify(args) => list_verify::verify(args),
        ArchiveCommand::Backup(args) => small_runtime()?.block_on(backup_and_handover::backup(args)),
        ArchiveCommand::Release(args) => small_runtime()?.block_on(backup_and_handover::release(args)),
        ArchiveCommand::CheckDemotion(args) => check_safe_to_demote::check(args),
        ArchiveCommand::HandOver(args) => small_runtime()?.block_on(backup_and_handover::hand_over(args)),
    }
}

pub(crate) fn print(lines: impl IntoIterator<Item = impl Display>) {
    lines.into_iter().for_each(|line| say!("{line:#}"));
}

/// A point with its time, as `--time` and `--point` take them.
pub(crate) fn point_text(point: u64, time_ms: u64) -> String {
    format!("{} (point {point})", time_text(time_ms))
}

fn reported_point_text(point: Option<ArchivePoint>) -> String {
    point.map_or("no point".into(), |it| point_text(it.point, it.time_ms))
}

pub(crate) fn queues_text(queues: &NamedQueues) -> String {
    match queues.count.saturating_sub(queues.names.len() as u64) {
        0 => queues.names.join(", "),
        more => format!("{} and {more} more", queues.names.join(", ")),
    }
}
