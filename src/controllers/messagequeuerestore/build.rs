//! Builds the Kubernetes Jobs that carry out a `MessageQueueRestore`.
//!
//! This is step 4 of the reconcile, and does no I/O.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Resource, ResourceExt};

use super::{
    history_and_replay_args,
    plan::{loader_name, read_together},
};
use crate::{
    api::v1alpha1::{
        ArchiveReading, BROKER_CONTAINER, MessageQueueRestore, Names, RESTORE_UID_LABEL, SnapshotReading, object_labels,
    },
    backup_recovery::restore_jobs::{
        BrokerJob, admin_args,
        archive::{self, Scratch},
        backup_args, job,
    },
    cluster_view::validate::ValidatedCluster,
    pods::archive_mounts::{Access, MountedArchive},
    resources::{rendered_object::Object, volume_snapshot_checks::Source},
};

/// `app.kubernetes.io/component` of the Jobs.
const COMPONENT: &str = "restore-in-place";
/// Kubernetes copies this file into the pod's status.
const RESULT_PATH: &str = "/dev/termination-log";

/// The Job that sends the data of one snapshot; None if the snapshot is gone.
pub fn loader(
    restore: &MessageQueueRestore,
    cluster: &ValidatedCluster,
    source: &Source,
    readings: &[SnapshotReading],
    reading: &SnapshotReading,
) -> Option<Object> {
    let snapshot = source.snapshots.iter().find(|snapshot| snapshot.name == reading.name)?;
    let mut args = restore_args(restore);
    args.push(format!("--result={RESULT_PATH}"));
    args.extend(backup_args(source));
    args.extend(admin_args(&cluster.names, &cluster.members));
    let copies = read_together(readings);
    if !copies.is_empty() {
        args.push(format!("--copies={}", copies.join(",")));
    }
    let name = loader_name(restore, readings, reading);
    let defaults = broker_job(restore, cluster, name, restore.controller_owner_ref(&()), args);
    Some(job(cluster, BrokerJob { reads: Some((source, snapshot)), expires: false, ..defaults }))
}

/// The Job that reads an archive. The brokers remember the point of the restore's first run under its id, so a repeated
/// Job continues there, also if the archive has grown.
pub fn archive_reader(
    restore: &MessageQueueRestore,
    cluster: &ValidatedCluster,
    reading: &ArchiveReading,
    name: &str,
) -> Object {
    let from = &restore.spec.from;
    let asked = from.archive.clone().unwrap_or_default();
    let source = MountedArchive::new(&reading.store, reading.encryption.as_ref(), Access::Read);
    let mut args = match (&restore.spec.replay, &restore.spec.history) {
        (Some(replay), _) => history_and_replay_args::replay(replay, &reading.store.url),
        (None, Some(history)) => history_and_replay_args::history(history),
        (None, None) => restore_args(restore),
    };
    args.push(format!("--result={RESULT_PATH}"));
    args.extend(archive::args(&source));
    args.extend(asked.time.map(|time| format!("--time={time}")));
    args.extend(asked.point.map(|point| format!("--point={point}")));
    args.extend(reading.backup.as_ref().map(|backup| format!("--backup={backup}")));
    let is_copy = restore.spec.lost_messages.is_none();
    args.extend((asked.after_failover && is_copy).then(|| "--after-failover".to_owned()));
    let serves_once = restore.spec.history.is_some();
    if !serves_once {
        // A MessageQueueBackup has queues behind only if its own `allowPartial` accepted that.
        args.extend((asked.allow_partial || from.backup.is_some()).then(|| "--allow-partial".to_owned()));
        args.extend(admin_args(&cluster.names, &cluster.members));
    }
    let defaults = broker_job(restore, cluster, name.to_owned(), restore.controller_owner_ref(&()), args);
    let scratch = Scratch { size: from.scratch_size.as_deref(), storage_class: from.storage_class_name.as_deref() };
    archive::job(cluster, BrokerJob { expires: false, serves_once, ..defaults }, &source, scratch)
}

/// The command, with the arguments that are the same for snapshots and archives.
fn restore_args(restore: &MessageQueueRestore) -> Vec<String> {
    let mut args = vec!["restore".to_owned()];
    if let Some(lost) = &restore.spec.lost_messages {
        args.push("lost-messages".into());
        args.extend(lost.vhost.as_ref().map(|vhost| format!("--vhost={vhost}")));
        args.extend(lost.queue.as_ref().map(|queue| format!("--queue={queue}")));
        args.extend((lost.list_only || restore.is_listing()).then(|| "--list-only".to_owned()));
        args.extend(lost.skip_missing.then(|| "--skip-missing".to_owned()));
        args.extend(lost.include_transactions.then(|| "--include-transactions".to_owned()));
    } else {
        args.extend(what(restore));
        args.extend(restore.spec.offset_gap.map(|size| format!("--offset-gap={size}")));
        args.push(format!("--id={}", restore.id()));
    }
    args
}

/// The Job that removes partial data. Its owner is the cluster, because the Job must outlive a deleted restore.
pub fn cleanup_job(restore: &MessageQueueRestore, cluster: &ValidatedCluster, name: &str) -> Object {
    let args = abandon_args(restore, &cluster.names, &cluster.members);
    job(cluster, broker_job(restore, cluster, name.to_owned(), cluster.owner.clone(), args))
}

/// The command with which a person can remove partial data. It runs in a broker's pod, which has the program and its
/// certificates.
pub fn abandon_command(restore: &MessageQueueRestore) -> String {
    let namespace = restore.namespace().unwrap_or_default();
    let names = Names { cluster: restore.spec.cluster.name.clone(), namespace };
    let args: Vec<String> = abandon_args(restore, &names, &[0]).iter().map(|arg| quoted(arg)).collect();
    format!(
        "kubectl exec --namespace {} {} --container {BROKER_CONTAINER} -- holdfast-broker {}",
        names.namespace,
        names.pod(0),
        args.join(" ")
    )
}

fn abandon_args(restore: &MessageQueueRestore, names: &Names, members: &[u32]) -> Vec<String> {
    let (vhost, queue) = restore.spec.target();
    let mut args = vec!["restore".to_owned(), "abandon".to_owned(), format!("--vhost={vhost}")];
    args.extend(queue.map(|queue| format!("--queue={queue}")));
    args.push(format!("--id={}", restore.id()));
    args.extend(admin_args(names, members));
    args
}

/// Quotes text as one word for a shell.
fn quoted(text: &str) -> String {
    match text.chars().all(|c| c.is_ascii_alphanumeric() || "-./:=_".contains(c)) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

/// Arguments that name the data to restore. Option and value are one argument, since names may begin with a dash.
fn what(restore: &MessageQueueRestore) -> Vec<String> {
    let kind = if restore.spec.topic.is_some() { "topic" } else { "queue" };
    let queue = restore.spec.queue.as_ref().or(restore.spec.topic.as_ref()).map(|queue| {
        let new_vhost = queue.new_vhost.as_ref().unwrap_or(&queue.vhost);
        vec![
            kind.to_owned(),
            format!("--vhost={}", queue.vhost),
            format!("--{kind}={}", queue.name),
            format!("--new-vhost={new_vhost}"),
            format!("--new-name={}", queue.new_name),
        ]
    });
    let vhost = restore.spec.vhost.as_ref().map(|vhost| {
        vec!["vhost".to_owned(), format!("--vhost={}", vhost.name), format!("--new-name={}", vhost.new_name)]
    });
    queue.or(vhost).unwrap_or_default()
}

fn broker_job<'a>(
    restore: &MessageQueueRestore,
    cluster: &ValidatedCluster,
    name: String,
    owner: Option<OwnerReference>,
    args: Vec<String>,
) -> BrokerJob<'a> {
    let mut labels = object_labels(&cluster.names.cluster, COMPONENT);
    labels.insert(RESTORE_UID_LABEL.into(), restore.id());
    BrokerJob { name, owner, labels, reads: None, first: None, args, expires: true, serves_once: false }
}
