//! `kubectl holdfast backup`: starts a backup by creating a `MessageQueueBackup`.

use anyhow::{Result, bail, ensure};
use clap::{Args, ValueEnum};
use holdfast::api::v1alpha1::{
    BackupMethod, BackupPhase, ConditionType, HoldUntil, MessageQueueBackup, MessageQueueBackupSchedule,
    MessageQueueBackupTemplate, MessageQueueCluster, VerificationResult,
};
use holdfast::controllers::messagequeuebackup::snapshot_classes::Classes;
use jiff::Timestamp;
use kube::{ResourceExt, api::ListParams};
use serde_json::json;

use super::{
    ChangeOptions,
    apply_or_print_manifest::{Manifest, Writer, pruned, timestamped_name},
    condition_text, deadline_seconds,
    promote::is_standby,
    wait::Stage,
};
use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output, note, warn},
};

#[derive(Args)]
pub struct Arguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// The name of the MessageQueueBackup. Default: the cluster's name and the time
    #[arg(long, value_parser = object_name)]
    name: Option<String>,
    /// The backup method. Default: that of the cluster's schedule, or else its archive if it has one
    #[arg(long, value_enum, ignore_case = true)]
    method: Option<Method>,
    /// The VolumeSnapshotClass
    #[arg(long, value_name = "NAME")]
    snapshot_class: Option<String>,
    /// For a class that copies the live volume after the snapshot's creationTime
    #[arg(long)]
    hold_until_ready: bool,
    /// Leave out queues without quorum, instead of failing
    #[arg(long)]
    allow_partial: bool,
    /// Verify the backup by a test restore into a cluster of one member
    #[arg(long)]
    verify: bool,
    /// Fail the backup if it takes longer than this
    #[arg(long, value_name = "TIME", value_parser = deadline_seconds)]
    deadline: Option<u64>,
    #[command(flatten)]
    manner: ChangeOptions,
}

#[derive(ValueEnum, Clone, Copy)]
enum Method {
    Archive,
    #[value(alias = "VolumeSnapshot")]
    Snapshot,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let writer = Writer { connection, output, options: arguments.manner };
    let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
    let schedules = connection.list(&ListParams::default()).await?;
    let manifest = manifest(&arguments, &cluster, &schedules, Timestamp::now())?;
    let backup = MessageQueueBackup::new(manifest.name(), serde_json::from_value(manifest.spec.clone())?);
    // A user who may not read the volumes can still ask for a backup.
    if backup.spec.template.method == BackupMethod::VolumeSnapshot
        && let Ok(classes) = Classes::read(&connection.client, &cluster.names()).await
        && let Some(warning) = classes.likely_failure(&backup)
    {
        warn(&format!("this backup will probably fail: {warning}"));
    }
    writer.wait_and_report(writer.create(&manifest).await?, stage).await
}

pub(super) fn manifest(
    arguments: &Arguments,
    cluster: &MessageQueueCluster,
    schedules: &[MessageQueueBackupSchedule],
    now: Timestamp,
) -> Result<Manifest> {
    let name = cluster.name_any();
    ensure!(
        !cluster.spec.hibernate,
        "'{name}' is hibernated, and a backup needs its brokers: set spec.hibernate to false"
    );
    ensure!(!is_standby(cluster), "'{name}' is a standby: back up its primary");
    let is_for_snapshots = arguments.snapshot_class.is_some() || arguments.hold_until_ready;
    let asked = match (arguments.method, is_for_snapshots) {
        (Some(Method::Archive), true) => bail!("--snapshot-class and --hold-until-ready are not for --method archive"),
        (Some(Method::Archive), false) => Some(BackupMethod::Archive),
        (Some(Method::Snapshot), _) | (None, true) => Some(BackupMethod::VolumeSnapshot),
        (None, false) => None,
    };
    // A schedule knows what the storage needs, such as how long the brokers must hold their files.
    let mut own = schedules.iter().filter(|schedule| schedule.spec.cluster.name == name);
    let mut how = match own.find(|schedule| asked.is_none_or(|asked| asked == schedule.spec.backup.method)) {
        Some(schedule) => {
            note(&format!("Using the settings of the schedule '{}'.", schedule.name_any()));
            schedule.spec.backup.clone()
        }
        None => {
            let method = asked.or(cluster.spec.archive.as_ref().map(|_| BackupMethod::Archive)).unwrap_or_default();
            MessageQueueBackupTemplate { method, ..MessageQueueBackupTemplate::default() }
        }
    };
    let lacks_archive = how.method == BackupMethod::Archive && cluster.spec.archive.is_none();
    ensure!(!lacks_archive, "'{name}' has no spec.archive: use --method snapshot");
    how.allow_partial = arguments.allow_partial;
    how.deadline_seconds = arguments.deadline.map_or(how.deadline_seconds, |seconds| seconds as i32);
    how.volume_snapshot.class_name = arguments.snapshot_class.clone().or(how.volume_snapshot.class_name);
    if arguments.hold_until_ready {
        how.volume_snapshot.hold_until = HoldUntil::ReadyToUse;
    }
    let mut spec = pruned(json!(how), &json!(MessageQueueBackupTemplate::default()));
    (spec["cluster"], spec["method"]) = (json!({ "name": name }), json!(how.method));
    if arguments.verify {
        spec["verification"] = json!({});
    }
    let own_name = arguments.name.clone().unwrap_or_else(|| timestamped_name(&name, now));
    Ok(Manifest::of::<MessageQueueBackup>(&cluster.namespace_or_default(), &own_name, spec))
}

pub(super) fn stage(backup: &MessageQueueBackup) -> Stage {
    let Some(status) = backup.status.as_ref().filter(|status| status.observed_generation.is_some()) else {
        return Stage::Unseen;
    };
    let (name, said) = (backup.name_any(), condition_text(&status.conditions, ConditionType::Ready));
    let words = said.split_once(": ").map_or("", |(_, message)| message);
    let verification = status.verification.clone().unwrap_or_default();
    let found = verification.message.unwrap_or_default();
    match (status.phase, verification.result) {
        (BackupPhase::Failed, _) => Stage::Ended(Exit::Bad, format!("The backup '{name}' has failed: {words}")),
        (BackupPhase::Completed, _) if backup.spec.verification.is_none() => {
            Stage::Ended(Exit::Done, format!("The backup '{name}' is complete: {words}"))
        }
        (BackupPhase::Completed, VerificationResult::Running) => {
            Stage::Going(format!("Verifying: {}", if found.is_empty() { "begun" } else { &found }))
        }
        (BackupPhase::Completed, VerificationResult::Verified) => {
            Stage::Ended(Exit::Done, format!("The backup '{name}' is complete and verified: {words}"))
        }
        (BackupPhase::Completed, VerificationResult::Damaged) => {
            Stage::Ended(Exit::Bad, format!("The backup '{name}' is damaged: {found}"))
        }
        (BackupPhase::Completed, VerificationResult::Failed) => {
            Stage::Ended(Exit::Bad, format!("The backup '{name}' is complete, but could not be verified: {found}"))
        }
        _ => Stage::Going(said),
    }
}
