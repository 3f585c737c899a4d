//! `kubectl holdfast replay`: copies past messages from the archive into a new queue, by creating a
//! `MessageQueueRestore`.

use anyhow::{Result, ensure};
use clap::Args;
use holdfast::api::v1alpha1::{Fate, MessageQueueCluster, MessageQueueRestore, Replay};
use jiff::Timestamp;
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{
    ChangeOptions,
    apply_or_print_manifest::{Manifest, Writer, precisely_timestamped_name, pruned},
    archive_query::{SelectionOptions, SourceOptions},
    deadline_seconds,
    promote::{ensure_accepts_changes, is_standby},
    restore::{explain_outdated_crd, stage},
};
use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output, note},
};

#[derive(Args)]
#[command(mut_arg("since", |since| since.required(true)))]
pub struct Arguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// The original queue, stream, super stream or Kafka topic
    #[arg(long, value_name = "NAME")]
    queue: String,
    /// Its virtual host
    #[arg(long, value_name = "NAME", default_value = "/")]
    vhost: String,
    /// The name of the new queue
    #[arg(long, value_name = "NAME")]
    new_name: String,
    /// Put the new queue into this other virtual host
    #[arg(long, value_name = "NAME")]
    new_vhost: Option<String>,
    #[command(flatten)]
    messages: SelectionOptions,
    /// Replay what there is, although the archive has holes in the queue's entries
    #[arg(long)]
    allow_partial: bool,
    /// The name of the MessageQueueRestore. Default: a name with the current time
    #[arg(long, value_parser = object_name)]
    name: Option<String>,
    /// Stop the replay if it takes longer than this, also while it waits for a full queue
    #[arg(long, value_name = "TIME", value_parser = deadline_seconds, default_value = "24h")]
    deadline: u64,
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    manner: ChangeOptions,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let writer = Writer { connection, output, options: arguments.manner };
    let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
    let manifest = manifest(&arguments, &cluster, Timestamp::now())?;
    let written = writer.create(&manifest).await.map_err(explain_outdated_crd)?;
    if written.is_some() && arguments.messages.is_relative() {
        let time = |field| Some(format!(" --{field} {}", manifest.spec["replay"][field].as_str()?));
        let range: String = ["since", "until"].into_iter().filter_map(time).collect();
        note(&format!("If this replay fails, continue it with the same range:{range}"));
    }
    writer.wait_and_report(written, stage).await
}

pub(super) fn manifest(arguments: &Arguments, cluster: &MessageQueueCluster, now: Timestamp) -> Result<Manifest> {
    let name = cluster.name_any();
    ensure!(!is_standby(cluster), "'{name}' is a standby: replay on its primary, or promote it first");
    ensure_accepts_changes(cluster)?;
    let mut source = arguments.source.source(cluster)?;
    source["archive"]["allowPartial"] = arguments.allow_partial.then_some(true).into();
    let replay = Replay {
        vhost: arguments.vhost.clone(),
        queue: arguments.queue.clone(),
        new_vhost: arguments.new_vhost.clone(),
        new_name: arguments.new_name.clone(),
        messages: arguments.messages.resolve(now)?,
    };
    ensure!(replay.new_name != replay.queue, "a replay never writes to the original: choose another --new-name");
    let has_aborted = replay.messages.fates.iter().any(|fate| matches!(fate, Fate::Aborted | Fate::Uncommitted));
    ensure!(!has_aborted, "aborted and uncommitted records cannot be replayed: remove them from --fate");
    let spec =
        json!({ "cluster": { "name": name }, "from": source, "replay": replay, "deadlineSeconds": arguments.deadline });
    let own_name = arguments.name.clone().unwrap_or_else(|| precisely_timestamped_name("replay", now));
    Ok(Manifest::of::<MessageQueueRestore>(&cluster.namespace_or_default(), &own_name, pruned(spec, &Value::Null)))
}
