//! `kubectl holdfast hand-over`: makes a primary cluster stop serving clients, so that its standby cluster can take
//! over.
//!
//! It sets `spec.archive.handOver`, the primary's half of a switchover.

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use holdfast::api::v1alpha1::{ConditionType, MessageQueueCluster, Reason};
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{
    ChangeOptions,
    apply_or_print_manifest::Writer,
    condition_text,
    promote::{cluster_stage, ensure_accepts_changes, is_standby},
    wait::Stage,
};
use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output, confirm},
};

#[derive(Args)]
pub struct Arguments {
    /// The primary. Default: the only MessageQueueCluster in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// Serve again, which is possible until a standby is promoted
    #[arg(long)]
    take_back: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    manner: ChangeOptions,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let (writer, wanted) = (Writer { connection, output, options: arguments.manner }, !arguments.take_back);
    let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
    let fields = fields(wanted, &cluster)?;
    writer.warn_of_git_ops(&cluster, &["spec", "archive", "handOver"]);
    if wanted && !arguments.yes && !writer.is_dry() {
        let place = format!("namespace '{}' of {}", connection.namespace, connection.server);
        confirm(&format!("Close all clients of '{}' in the {place}?", cluster.name_any()), "--yes").await?;
    }
    writer.wait_and_report(writer.set(&cluster, fields).await?, |cluster| stage(wanted, cluster)).await
}

pub(super) fn fields(wanted: bool, cluster: &MessageQueueCluster) -> Result<Value> {
    let (name, status) = (cluster.name_any(), cluster.status_or_default());
    ensure!(!is_standby(cluster), "'{name}' is a standby: hand over at its primary, and promote this one");
    let archive = cluster.spec.archive.as_ref();
    let archive = archive.with_context(|| format!("'{name}' has no spec.archive, so no standby can follow it"))?;
    ensure_accepts_changes(cluster)?;
    if wanted {
        if let Some(why) = cluster.outdated_manifest() {
            bail!(why);
        }
        let is_armed = archive.hand_over || status.archive.is_some_and(|archive| archive.armed.is_some());
        let namespace = cluster.namespace_or_default();
        ensure!(
            is_armed,
            "the archive of '{name}' has not begun; `kubectl holdfast status {name} -n {namespace}` says why"
        );
    } else {
        ensure!(
            !status.is(ConditionType::Superseded),
            "{}",
            condition_text(&status.conditions, ConditionType::Superseded)
        );
    }
    Ok(json!({ "archive": { "handOver": wanted } }))
}

pub(super) fn stage(wanted: bool, cluster: &MessageQueueCluster) -> Stage {
    let (name, status) = (cluster.name_any(), cluster.status_or_default());
    let hand_over = status.archive.as_ref().and_then(|archive| archive.hand_over.as_ref());
    let is_handed_over = hand_over.is_some_and(|it| it.stage == "HandedOver");
    let superseded = || condition_text(&status.conditions, ConditionType::Superseded);
    if cluster.spec.archive.as_ref().is_some_and(|archive| archive.hand_over) != wanted {
        return Stage::Ended(
            Exit::Bad,
            "Somebody has set spec.archive.handOver back; if Git did, change it there.".into(),
        );
    }
    match cluster_stage(cluster, &[Reason::HandOverFailed]) {
        Stage::Unseen => Stage::Unseen,
        // Without a hand-over, the standby has taken over by a failover.
        _ if status.is(ConditionType::Superseded) => {
            // A waiting standby may take over before the primary has recorded its hand-over.
            let is_switchover = is_handed_over || superseded().contains("(Switchover)");
            Stage::Ended(if wanted && is_switchover { Exit::Done } else { Exit::Bad }, superseded())
        }
        _ if wanted && is_handed_over => Stage::Ended(
            Exit::Done,
            format!("'{name}' has handed over. A standby with `promote --switchover` now takes over."),
        ),
        _ if !wanted && status.is(ConditionType::Available) => Stage::Ended(Exit::Done, format!("'{name}' serves.")),
        other => other,
    }
}
