//! `kubectl holdfast restore`: restores a backup by creating a `MessageQueueRestore`, or a new cluster with
//! `bootstrap.recovery`.

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::{ArgGroup, Args};
use holdfast::api::v1alpha1::{
    BackupPhase, ConditionType, MessageQueueBackup, MessageQueueCluster, MessageQueueClusterSpec, MessageQueueRestore,
    QueueLoss, Reason, RestorePhase,
};
use holdfast_admin::OffsetGap;
use jiff::Timestamp;
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{
    ChangeOptions,
    apply_or_print_manifest::{Manifest, Writer, precisely_timestamped_name, pruned},
    bucket_options::BucketOptions,
    condition_text, deadline_seconds,
    promote::{cluster_stage, is_standby},
    restored_cluster_spec,
    wait::Stage,
};
use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output, note, warn},
};

#[derive(Args)]
#[command(group = ArgGroup::new("from").required(true).args(["backup", "time", "point", "latest", "after_failover"]))]
#[command(group = ArgGroup::new("to").required(true).multiple(true).args(["new_name", "new_cluster", "after_failover"]))]
#[command(group = ArgGroup::new("what").multiple(true).args(["queue", "topic", "vhost"]))]
#[command(group = ArgGroup::new("one").args(["queue", "topic"]))]
pub struct Arguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// From this MessageQueueBackup; with --archive, from the backup of this name in that archive
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    backup: Option<String>,
    /// Point-in-time recovery from the archive to this time, such as 2026-12-24T09:41:07Z
    #[arg(long)]
    time: Option<Timestamp>,
    /// From the archive, as of the point with this number
    #[arg(long, value_name = "NUMBER")]
    point: Option<u64>,
    /// From the archive, as of its latest point
    #[arg(long)]
    latest: bool,
    /// Only the messages that a failover has lost, from the former primary's archive. Without --new-name, they are
    /// appended to their queues, streams and delayed exchanges
    #[arg(long, conflicts_with = "new_cluster")]
    after_failover: bool,
    /// List the lost messages, and append nothing
    #[arg(long, conflicts_with_all = ["new_name", "new_cluster"])]
    list_only: bool,
    /// Succeed even if the cluster lacks the queues of some lost messages
    #[arg(long, conflicts_with_all = ["new_name", "new_cluster"])]
    skip_missing: bool,
    /// Also append the lost records of Kafka transactions, which applications may have written again
    #[arg(long, conflicts_with_all = ["new_name", "new_cluster"])]
    include_transactions: bool,
    /// Restore this queue
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
    /// Restore this Kafka topic, super stream or stream, with its consumers' offsets
    #[arg(long, value_name = "NAME", conflicts_with_all = ["after_failover", "new_cluster"])]
    topic: Option<String>,
    /// The queue's or topic's virtual host (default: /). Without --queue and --topic, restore this whole virtual host
    #[arg(long, value_name = "NAME")]
    vhost: Option<String>,
    /// The new name, which must not be in use
    #[arg(long, value_name = "NAME", requires = "what")]
    new_name: Option<String>,
    /// Put the queue or topic into this other virtual host
    #[arg(long, value_name = "NAME", requires = "one", requires = "new_name")]
    new_vhost: Option<String>,
    /// Restore everything into a new cluster of this name, with the original's spec
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    #[arg(conflicts_with_all = ["queue", "vhost", "new_name", "new_vhost", "name", "scratch_size", "deadline"])]
    new_cluster: Option<String>,
    /// The number of members of the new cluster
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["new_name", "after_failover"])]
    members: Option<u8>,
    /// The size of each of its volumes
    #[arg(long, value_name = "SIZE", conflicts_with_all = ["new_name", "after_failover"])]
    storage_size: Option<String>,
    /// Accept a point at which some queues are behind, or one more than 5 s before --time
    #[arg(long, conflicts_with = "backup")]
    allow_partial: bool,
    /// Skip exactly this many offsets in each stream and topic; 0 leaves no gap. Running readers and external checkpoints
    /// must then be reset. Default: skip all offsets that may have been used
    #[arg(long, value_name = "NUMBER", conflicts_with = "after_failover")]
    offset_gap: Option<OffsetGap>,
    /// The name of the MessageQueueRestore. Default: a name with the current time
    #[arg(long, value_parser = object_name)]
    name: Option<String>,
    /// The storage class of volumes that are made for the restore
    #[arg(long, value_name = "NAME")]
    storage_class: Option<String>,
    /// Rebuild queues from an archive on a volume of this size, instead of the node's disk
    #[arg(long, value_name = "SIZE")]
    scratch_size: Option<String>,
    /// Fail the restore if it takes longer than this
    #[arg(long, value_name = "TIME", value_parser = deadline_seconds)]
    deadline: Option<u64>,
    #[command(flatten)]
    bucket: BucketOptions,
    #[command(flatten)]
    manner: ChangeOptions,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let writer = Writer { connection, output, options: arguments.manner };
    let backup: Option<MessageQueueBackup> = match arguments.backup_object() {
        Some(name) => Some(connection.get(name).await?),
        None => None,
    };
    let has_failed = backup.as_ref().is_some_and(|backup| backup.status_or_default().phase == BackupPhase::Failed);
    ensure!(
        !has_failed,
        "that backup has failed; choose a completed one of `kubectl get mqb -n {}`",
        connection.namespace
    );
    if let Some(verification) = backup.as_ref().and_then(|backup| backup.status.as_ref()?.failed_verification()) {
        warn(&format!("that backup is complete, but {}", verification.describe_failure()));
    }
    arguments.offset_gap.into_iter().for_each(|gap| warn(&gap.warning()));
    let Some(new_name) = &arguments.new_cluster else {
        let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
        warn_of_class(&arguments, backup.as_ref(), &cluster);
        let manifest = in_place(&arguments, &cluster, Timestamp::now())?;
        return writer.wait_and_report(writer.create(&manifest).await?, stage).await;
    };
    let of_backup =
        |backup: &&MessageQueueBackup| arguments.cluster.as_ref().is_none_or(|it| *it == backup.spec.cluster.name);
    let like_it = |original: MessageQueueCluster| {
        warn_of_class(&arguments, backup.as_ref(), &original);
        spec_like_original(&arguments, &original)
    };
    let spec = match backup.as_ref().filter(of_backup) {
        // The original may be gone, which is why a new cluster is needed.
        Some(backup) => match connection.find(&backup.spec.cluster.name).await? {
            Some(original) => like_it(original)?,
            None => spec_from_backup(&arguments, backup)?,
        },
        // The only cluster of the namespace may have nothing to do with that archive.
        None if arguments.bucket.archive.is_some() => match &arguments.cluster {
            Some(name) if let Some(original) = connection.find(name).await? => like_it(original)?,
            _ => from_bucket(&arguments),
        },
        None => like_it(connection.cluster(arguments.cluster.as_deref()).await?)?,
    };
    let manifest = Manifest::of::<MessageQueueCluster>(&connection.namespace, new_name, sized(&arguments, spec));
    writer.wait_and_report(writer.create(&manifest).await?, new_cluster_stage).await
}

impl Arguments {
    /// The name of the MessageQueueBackup.
    fn backup_object(&self) -> Option<&String> {
        self.backup.as_ref().filter(|_| self.bucket.archive.is_none())
    }

    /// `spec.from` of a restore, or `bootstrap.recovery`. It has a store only with `--archive`.
    fn source(&self) -> Value {
        let set = |flag: bool| flag.then_some(true);
        let archive = json!({
            "store": self.bucket.store(),
            "encryption": self.bucket.encryption(),
            "backup": self.backup,
            "time": self.time,
            "point": self.point,
            "afterFailover": set(self.after_failover),
            "allowPartial": set(self.allow_partial),
        });
        json!({
            "backup": self.backup_object().map(|name| json!({ "name": name })),
            "archive": self.backup_object().is_none().then_some(archive),
            "storageClassName": self.storage_class,
            "scratchSize": self.scratch_size,
            "offsetGap": self.offset_gap.filter(|_| self.new_cluster.is_some()),
        })
    }
}

/// Only the driver that has taken a snapshot can make a volume of it.
fn warn_of_class(arguments: &Arguments, backup: Option<&MessageQueueBackup>, cluster: &MessageQueueCluster) {
    let status = backup.and_then(|backup| backup.status.as_ref()).filter(|status| !status.snapshots.is_empty());
    let former = status.and_then(|status| status.cluster.as_ref()?.storage_class_name.as_ref());
    if let (Some(former), Some(class), None) =
        (former, &cluster.spec.storage.storage_class_name, &arguments.storage_class)
        && former != class
    {
        warn(&format!(
            "the snapshots are of the storage class '{former}', and the cluster has '{class}'. If their drivers \
             differ, the restore never starts, and needs --storage-class {former}"
        ));
    }
}

fn no_archive(cluster: &MessageQueueCluster) -> String {
    let (name, namespace) = (cluster.name_any(), cluster.namespace_or_default());
    format!(
        "'{name}' has no spec.archive: name one of `kubectl get mqb -n {namespace}` with --backup, or a bucket with --archive"
    )
}

pub(super) fn in_place(arguments: &Arguments, cluster: &MessageQueueCluster, now: Timestamp) -> Result<Manifest> {
    let name = cluster.name_any();
    ensure!(!is_standby(cluster), "'{name}' is a standby: promote it first, or use --new-cluster");
    ensure!(!cluster.spec.hibernate, "'{name}' is hibernated: set spec.hibernate to false, or use --new-cluster");
    let has_store = arguments.bucket.archive.is_some();
    if arguments.after_failover {
        let why = "so the former primary's store is unknown; name it with --archive";
        ensure!(has_store || cluster.spec.standby.is_some(), "'{name}' has no spec.standby, {why}");
    } else {
        ensure!(has_store || arguments.backup.is_some() || cluster.spec.archive.is_some(), no_archive(cluster));
    }
    let Arguments { queue, topic, vhost, new_name, new_vhost, .. } = arguments;
    let mut spec =
        json!({ "cluster": { "name": name }, "from": arguments.source(), "deadlineSeconds": arguments.deadline });
    spec["offsetGap"] = json!(arguments.offset_gap);
    match (new_name, queue) {
        (None, _) => {
            let [list, skip] = [arguments.list_only, arguments.skip_missing].map(|flag| flag.then_some(true));
            spec["lostMessages"] = json!({ "vhost": vhost, "queue": queue, "listOnly": list, "skipMissing": skip });
            spec["lostMessages"]["includeTransactions"] = arguments.include_transactions.then_some(true).into();
        }
        _ if topic.is_some() => {
            spec["topic"] = json!({ "vhost": vhost, "name": topic, "newVhost": new_vhost, "newName": new_name });
        }
        (_, None) => spec["vhost"] = json!({ "name": vhost, "newName": new_name }),
        _ => spec["queue"] = json!({ "vhost": vhost, "name": queue, "newVhost": new_vhost, "newName": new_name }),
    }
    let own_name = precisely_timestamped_name("restore", now);
    let own_name = arguments.name.as_ref().unwrap_or(&own_name);
    Ok(Manifest::of::<MessageQueueRestore>(&cluster.namespace_or_default(), own_name, pruned(spec, &Value::Null)))
}

/// The spec of a new cluster that is like the original.
pub(super) fn spec_like_original(arguments: &Arguments, original: &MessageQueueCluster) -> Result<Value> {
    let mut source = arguments.source();
    if arguments.backup.is_none() && arguments.bucket.archive.is_none() {
        let followed = original.spec.standby.as_ref().filter(|_| is_standby(original));
        let own = original.own_archive();
        let own = own.as_ref().map(|it| (&it.store, &it.encryption));
        let (store, keys) =
            followed.map(|it| (&it.store, &it.encryption)).or(own).with_context(|| no_archive(original))?;
        (source["archive"]["store"], source["archive"]["encryption"]) = (json!(store), json!(keys));
    }
    let defaults: MessageQueueClusterSpec = serde_json::from_value(json!({}))?;
    let mut spec = pruned(json!(original.spec), &json!(defaults));
    let left_out = restored_cluster_spec::detach(&mut spec);
    if !left_out.is_empty() {
        note(&format!("Left out of the spec of '{}': {}.", original.name_any(), left_out.join(", ")));
    }
    if original.spec.image.is_none() && original.spec.version.is_none() {
        spec["image"] = json!(original.status.as_ref().map(|status| &status.image));
    }
    spec["bootstrap"] = json!({ "recovery": source });
    Ok(pruned(spec, &Value::Null))
}

/// The spec of a new cluster, from what a backup has noted of the original.
pub(super) fn spec_from_backup(arguments: &Arguments, backup: &MessageQueueBackup) -> Result<Value> {
    let noted = backup.status.as_ref().and_then(|status| status.cluster.as_ref());
    let noted = noted.with_context(|| format!("the backup '{}' has never begun", backup.name_any()))?;
    note(&format!("'{}' is gone, so the spec has only what the backup has recorded.", backup.spec.cluster.name));
    let spec = json!({
        "members": noted.members,
        "image": noted.image,
        "storage": { "size": noted.storage_size, "storageClassName": noted.storage_class_name },
        "replication": noted.replication_factor.map(|factor| json!({ "factor": factor })),
        "bootstrap": { "recovery": arguments.source() },
    });
    Ok(pruned(spec, &Value::Null))
}

/// The spec of a new cluster of which only the archive is left.
pub(super) fn from_bucket(arguments: &Arguments) -> Value {
    note("An archive has no spec, so the new cluster has the defaults: see --members, --storage-size and --dry-run.");
    let mut source = arguments.source();
    let storage = source["storageClassName"].take().as_str().map(|class| json!({ "storageClassName": class }));
    pruned(json!({ "storage": storage, "bootstrap": { "recovery": source } }), &Value::Null)
}

pub(super) fn sized(arguments: &Arguments, mut spec: Value) -> Value {
    if let Some(members) = arguments.members {
        spec["members"] = json!(members);
    }
    if let Some(size) = &arguments.storage_size {
        spec["storage"]["size"] = json!(size);
    }
    spec
}

/// The CRD of 0.6.0 drops `replay` and `history`, and then complains that the restore names nothing.
pub(super) fn explain_outdated_crd(error: anyhow::Error) -> anyhow::Error {
    match format!("{error:#}").contains("or lostMessages, not several") {
        true => anyhow!("the installed CRDs are too old for this command: upgrade the operator and its CRDs"),
        false => error,
    }
}

fn loss_line(QueueLoss { kind, vhost, name, lost, missing, .. }: &QueueLoss) -> String {
    let missing = if *missing { ", and missing in this cluster" } else { "" };
    format!("\n  {kind} '{}' in vhost '{}': {lost} lost{missing}", name.escape_debug(), vhost.escape_debug())
}

pub(super) fn stage(restore: &MessageQueueRestore) -> Stage {
    let Some(status) = restore.status.as_ref().filter(|status| status.observed_generation.is_some()) else {
        return Stage::Unseen;
    };
    let mut said = condition_text(&status.conditions, ConditionType::Ready);
    if let Some(list) = &status.lost_messages {
        said.extend(list.queues.iter().map(loss_line));
        let more = list.queue_count - list.queues.len() as i64;
        said.extend((more > 0).then(|| format!("\n  and {more} more; --vhost or --queue narrows the list")));
    }
    match status.phase {
        RestorePhase::Completed => Stage::Ended(Exit::Done, said),
        RestorePhase::Failed => Stage::Ended(Exit::Bad, format!("The restore has failed: {said}")),
        _ => Stage::Going(said),
    }
}

pub(super) fn new_cluster_stage(cluster: &MessageQueueCluster) -> Stage {
    let status = cluster.status_or_default();
    if let Some(skipped) = status.condition(ConditionType::RecoverySkipped) {
        return Stage::Ended(Exit::Bad, format!("Nothing was restored: {}", skipped.message));
    }
    let Some(restore) =
        status.restore.as_ref().filter(|it| it.completed_at.is_some() && status.is(ConditionType::Ready))
    else {
        use Reason::{ArchiveDamaged, BackupDamaged, NotInArchive, WrongKey};
        return cluster_stage(cluster, &[BackupDamaged, ArchiveDamaged, NotInArchive, WrongKey]);
    };
    let mut lines = vec![format!("The cluster '{}' is restored, and serves.", cluster.name_any())];
    lines.extend(restore.point_time.as_ref().map(|time| format!("Its recovery point is {time}.")));
    if !restore.left_out.is_empty() {
        lines.push(format!("These queues were not in the backup, and are empty: {}", restore.left_out));
    }
    if !restore.queues_behind.is_empty() {
        lines.push(format!("These queues have an earlier state: {}", restore.queues_behind.join(", ")));
        lines.push("Kafka transactions, if any, may be torn.".to_owned());
    }
    lines.push(format!("Clients find it with the Secret '{}'.", cluster.connection_secret()));
    Stage::Ended(Exit::Done, lines.join("\n"))
}
