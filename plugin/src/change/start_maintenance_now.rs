//! `kubectl holdfast maintain`: immediately starts the changes that are waiting for a maintenance window.

use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;
use holdfast::api::v1alpha1::{ConditionType, MessageQueueCluster, Reason, START_MAINTENANCE_ANNOTATION};
use kube::ResourceExt;

use super::{
    ChangeOptions,
    apply_or_print_manifest::Writer,
    condition_text,
    promote::ensure_accepts_changes,
    wait::{Outcome, Stage},
};
use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output},
};

#[derive(Args)]
pub struct Arguments {
    /// The cluster. Default: the only MessageQueueCluster in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    #[command(flatten)]
    manner: ChangeOptions,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let writer = Writer { connection, output, options: arguments.manner };
    let cluster = observed(connection, arguments.cluster.as_deref()).await?;
    ensure_accepts_changes(&cluster)?;
    let Some(ticket) = cluster.maintenance_ticket() else {
        let message = format!("Nothing of '{}' waits for a maintenance window.", cluster.name_any());
        return writer.report(Outcome { exit: Exit::Done, message, object: cluster });
    };
    let key = writer.options.annotation_key(&cluster, START_MAINTENANCE_ANNOTATION);
    writer.wait_and_report(writer.annotate(&cluster, &key, &ticket).await?, stage).await
}

fn is_observed(cluster: &MessageQueueCluster) -> bool {
    cluster.status_or_default().observed_generation >= cluster.metadata.generation
}

/// The command often follows a change at once, before the status says that it waits.
async fn observed(connection: &Connection, name: Option<&str>) -> Result<MessageQueueCluster> {
    for _ in 0..60 {
        let cluster = connection.cluster(name).await?;
        if is_observed(&cluster) {
            return Ok(cluster);
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    bail!("no operator has observed the current spec, so nothing was started; one must run, and watch this namespace")
}

pub(super) fn stage(cluster: &MessageQueueCluster) -> Stage {
    let status = cluster.status_or_default();
    let pending = status.condition(ConditionType::MaintenancePending);
    let waits = pending.is_some_and(|it| it.reason == Reason::WaitingForMaintenance.to_string());
    if !is_observed(cluster) || (waits && cluster.is_maintenance_started()) {
        Stage::Unseen
    } else if status.is(ConditionType::Stalled) {
        Stage::Stuck(Exit::Bad, condition_text(&status.conditions, ConditionType::Stalled))
    } else if waits {
        Stage::Ended(Exit::Unfinished, "newer work waits for a window: run the command again to start it too".into())
    } else if pending.is_none() && status.is(ConditionType::Ready) {
        Stage::Ended(Exit::Done, format!("The maintenance of '{}' is done.", cluster.name_any()))
    } else {
        Stage::Going(condition_text(&status.conditions, ConditionType::Progressing))
    }
}
