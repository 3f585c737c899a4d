//! Plans and runs a backup that the brokers write to their archive in object storage (`method: Archive`), without
//! volume snapshots.
//!
//! All attempts ask for the same name, so a later one finds what an earlier one has achieved, and nothing is released
//! between them.

use jiff::Timestamp;

use super::{
    apply::{Found, is_there},
    plan::{BackupStep, abandon, time_left},
};
use crate::{
    api::v1alpha1::{ArchivedBackup, BackupTotals, LeftOut, MessageQueueBackup, MessageQueueBackupStatus, Reason},
    backup_recovery::find_archive_writer::{ArchiveWriter, Leader, LeaderLookup},
    broker_admin::{AdminError, ArchiveBackup, ArchiveBackupRequest, ArchiveState, ArchiveStatus},
    reconciler::{Context, Error, blocked_reason::Blocker},
};

/// Where the attempt that begins now will put the backup.
pub fn location(backup: &MessageQueueBackup, writer: &ArchiveWriter) -> Option<ArchivedBackup> {
    let archive = writer.archive.clone().ok()?;
    let name = backup.name_in_archive();
    Some(ArchivedBackup { store: archive.store, encryption: archive.encryption, name, ..ArchivedBackup::default() })
}

/// The step of an attempt that has begun. The brokers are asked once more after the deadline, since the store may have
/// got the backup in time while no operator ran. Pure.
pub fn step(backup: &MessageQueueBackup, writer: &ArchiveWriter, now: Timestamp) -> BackupStep {
    match writer.leader_for(backup) {
        LeaderLookup::Leader(_) => BackupStep::Keep,
        LeaderLookup::Unavailable(why) if time_left(backup, now).is_zero() => {
            abandon(backup, too_late(backup, &why), now)
        }
        LeaderLookup::Unavailable(why) => BackupStep::Await(why),
        LeaderLookup::Gone(why) => {
            let message = format!("{}; the bucket may keep the backup as {}", why.message, backup.name_in_archive());
            abandon(backup, Blocker { message, ..why }, now)
        }
    }
}

/// Asks the brokers to make the backup, or how far it is.
pub async fn request_backup(
    ctx: &Context,
    backup: &MessageQueueBackup,
    writer: Option<&ArchiveWriter>,
    now: Timestamp,
) -> Result<Found, Error> {
    let Some(LeaderLookup::Leader(Leader { endpoint, status })) = writer.map(|writer| writer.leader_for(backup)) else {
        return Ok(Found::Nothing);
    };
    let request = ArchiveBackupRequest { allow_partial: backup.spec.template.allow_partial };
    let why = match ctx.brokers.archive_backup(endpoint, &backup.name_in_archive(), &request).await {
        // A backup that was deleted meanwhile must not become complete, or nobody would release it.
        Ok(kept) if kept.point.is_some() => {
            return Ok(if is_there(ctx, backup).await? { Found::Kept(kept) } else { Found::Nothing });
        }
        Ok(begun) => waiting_for(status, begun.waits_for),
        Err(error @ (AdminError::NoAnswer { .. } | AdminError::Refused { status: 503, .. })) => {
            waiting_for(status, Some(error.to_string()))
        }
        Err(refusal) => {
            let reason = failure_reason(status).unwrap_or(Reason::BackupFailed);
            return Ok(Found::Failed(Blocker { reason, message: refusal.to_string() }));
        }
    };
    Ok(if time_left(backup, now).is_zero() { Found::Failed(too_late(backup, &why)) } else { Found::Waits(why) })
}

/// The reason for a state of the archive in which no backup gets complete.
fn failure_reason(archive: &ArchiveStatus) -> Option<Reason> {
    match archive.state {
        ArchiveState::WaitingForMembers => Some(Reason::WaitingForMembers),
        ArchiveState::StoreUnreachable => Some(Reason::StoreUnreachable),
        ArchiveState::StoreRefuses => Some(Reason::StoreRefuses),
        ArchiveState::ArchiveTaken => Some(Reason::ArchiveTaken),
        ArchiveState::WrongKey => Some(Reason::WrongKey),
        ArchiveState::ArchiveDamaged => Some(Reason::ArchiveDamaged),
        _ => None,
    }
}

/// What an unfinished backup waits for. `said` is the brokers' answer about the backup.
fn waiting_for(archive: &ArchiveStatus, said: Option<String>) -> Blocker {
    let reason = failure_reason(archive);
    let message = reason.and(archive.message.clone()).or(said);
    Blocker {
        reason: reason.unwrap_or(Reason::Archiving),
        message: message.unwrap_or_else(|| "the brokers write the backup to object storage".into()),
    }
}

fn too_late(backup: &MessageQueueBackup, why: &Blocker) -> Blocker {
    let message = format!("not complete after {} s: {}", backup.spec.template.deadline().as_secs(), why.message);
    Blocker { reason: Reason::DeadlineExceeded, message }
}

/// Records what the store keeps.
pub fn record(status: &mut MessageQueueBackupStatus, kept: &ArchiveBackup) {
    status.totals = kept.queues.map(|queues| BackupTotals { queues: queues as i64, ..BackupTotals::default() });
    let behind = &kept.queues_behind;
    status.left_out = LeftOut { count: behind.count as i64, ..LeftOut::of(behind.names.iter()) };
    if let (Some(archive), Some(point)) = (&mut status.archive, kept.point) {
        archive.point = Some(point.point as i64);
        archive.point_time = Timestamp::from_millisecond(point.time_ms as i64).ok().map(|at| at.to_string());
        archive.bytes = Some(kept.bytes as i64);
    }
}

/// Describes a complete backup.
pub fn described(archive: &ArchivedBackup, behind: &LeftOut) -> String {
    let (point, time) = (archive.point.unwrap_or_default(), archive.point_time.as_deref().unwrap_or_default());
    let kept = format!("{} keeps point {point} of {time} as backup {}", archive.store.url, archive.name);
    match behind.is_empty() {
        true => kept,
        false => format!("{kept}; these queues were behind, so it has an earlier state of them or none: {behind}"),
    }
}
