//! `kubectl holdfast recover`: forces a recovery after a permanent loss of quorum. The command creates a
//! `MessageQueueRecovery`, shows its plan, and sets `spec.approve`.

use std::io::{IsTerminal, stdin};

use anyhow::{Result, bail, ensure};
use clap::Args;
use holdfast::{
    api::v1alpha1::{
        ConditionType, MessageQueueCluster, MessageQueueRecovery, Reason, RecoveryForecast, RecoveryPhase,
    },
    formats::pluralize::counted,
};
use holdfast_admin::OffsetGap;
use jiff::Timestamp;
use kube::{
    ResourceExt,
    api::{DeleteParams, ListParams},
};
use serde_json::{Value, json};

use super::{
    ChangeOptions,
    apply_or_print_manifest::{Manifest, Writer, pruned, timestamped_name},
    condition_text,
    wait::{Outcome, Stage},
};
use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output, confirm, note, printable, warn},
};

/// So many queues that may lose messages are named.
const NAMED: usize = 15;

#[derive(Args)]
pub struct Arguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// Approve the plan without a prompt if it has this hash
    #[arg(long, value_name = "HASH")]
    approve: Option<String>,
    /// Skip exactly this many offsets in each stream and topic; 0 leaves no gap. Running readers and external checkpoints
    /// must then be reset. Default: skip all offsets that may have been used
    #[arg(long, value_name = "NUMBER")]
    offset_gap: Option<OffsetGap>,
    #[command(flatten)]
    manner: ChangeOptions,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let writer = Writer { connection, output, options: arguments.manner };
    let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
    if let Some(warning) = has_quorum_warning(&cluster).filter(|_| writer.is_dry()) {
        warn(&warning);
    }
    let cluster = cluster.name_any();
    let open = unfinished(connection.list(&ListParams::default()).await?, &cluster);
    let is_new = open.is_none();
    let recovery = match open {
        Some(recovery) => recovery,
        None => {
            let (name, spec) =
                (timestamped_name(&cluster, Timestamp::now()), json!({ "cluster": { "name": cluster } }));
            let manifest = Manifest::of::<MessageQueueRecovery>(&connection.namespace, &name, spec);
            let Some(created) = writer.create(&manifest).await? else { return Ok(Exit::Done) };
            created
        }
    };
    let planned = writer.follow(recovery, planning).await;
    let (recovery, status) = (&planned.object, planned.object.status_or_default());
    if planned.exit == Exit::Error {
        if is_new {
            // It would do no harm, but wait for ever.
            let _ =
                connection.api::<MessageQueueRecovery>().delete(&recovery.name_any(), &DeleteParams::default()).await;
        }
        bail!("{}", planned.message);
    }
    let (Exit::Done, Some(hash), Some(forecast)) = (planned.exit, &status.plan_hash, &status.forecast) else {
        return writer.report(planned);
    };
    if let Some(given) = &arguments.approve {
        ensure!(given == hash, "the plan has the hash {hash}, not {given}; run without --approve to read it");
    }
    let plan = described(forecast, &recovery.name_any(), &connection.namespace);
    let is_approved = recovery.spec.approve.as_ref() == Some(hash) || status.phase != RecoveryPhase::WaitingForApproval;
    let in_spec = holdfast::broker_admin::offset_gap(recovery.spec.offset_gap);
    let gap = arguments.offset_gap.or(in_spec);
    ensure!(!is_approved || gap == in_spec, "the recovery is approved already, so its offset gap cannot change");
    gap.into_iter().for_each(|gap| warn(&gap.warning()));
    let must_ask = !is_approved && arguments.approve.is_none() && !writer.is_dry();
    if must_ask && (!stdin().is_terminal() || output != Output::Text) {
        let message = format!("{plan}\nNothing is changed yet. To continue, add --approve {hash}");
        return writer.report(Outcome { exit: Exit::Unfinished, message, ..planned });
    }
    note(&plan);
    writer.warn_of_git_ops(recovery, &["spec", "approve"]);
    if must_ask {
        let place = format!("namespace '{}' of {}", connection.namespace, connection.server);
        confirm(&format!("Recover '{cluster}' in the {place} with this plan?"), "--approve").await?;
    }
    let written = match is_approved && !writer.is_dry() {
        true => Some(recovery.clone()),
        false => writer.set(recovery, pruned(json!({ "approve": hash, "offsetGap": gap }), &Value::Null)).await?,
    };
    writer.wait_and_report(written, |recovery| recovering(hash, recovery)).await
}

/// A dry run does not reach the operator, which would say this.
pub(super) fn has_quorum_warning(cluster: &MessageQueueCluster) -> Option<String> {
    let name = cluster.name_any();
    let warning = format!("'{name}' has quorum, so there is nothing to recover; this manifest would stay Pending");
    let status = cluster.status_or_default();
    (status.is(ConditionType::Available) && status.diverged_members.is_empty()).then_some(warning)
}

/// The cluster's recovery that has not ended, whoever has created it. One that has begun comes first.
pub(super) fn unfinished(all: Vec<MessageQueueRecovery>, cluster: &str) -> Option<MessageQueueRecovery> {
    let own = all.into_iter().filter(|it| it.spec.cluster.name == cluster && it.metadata.deletion_timestamp.is_none());
    let open =
        own.filter(|it| !matches!(it.status_or_default().phase, RecoveryPhase::Completed | RecoveryPhase::Failed));
    open.max_by_key(|it| (it.status_or_default().phase == RecoveryPhase::Recovering, it.creation_timestamp()))
}

pub(super) fn described(forecast: &RecoveryForecast, recovery: &str, namespace: &str) -> String {
    let missing = forecast.missing.join(", ");
    let queues = counted(forecast.queues, "queue");
    let mut lines = vec![format!("The cluster can continue from the disks of {}.", forecast.from.join(", "))];
    lines.push(match forecast.losing {
        0 => format!("Of {queues}, none loses a confirmed message."),
        losing => format!("{losing} of {queues} MAY LOSE confirmed messages:"),
    });
    lines.extend(forecast.losses.iter().take(NAMED).map(|loss| format!("  {}", printable(loss))));
    let more = forecast.losing - forecast.losses.len().min(NAMED) as i64;
    if more > 0 {
        lines.push(format!("  and {more} more: kubectl get mqrec {recovery} -n {namespace} -o yaml"));
    }
    if forecast.losing > 0 {
        lines.push("Kafka transactions, if any, may be torn.".into());
    }
    if forecast.loses_metadata {
        lines.push("The last changes of queues, bindings, policies and users may be lost.".into());
    }
    if !missing.is_empty() {
        lines.push(format!("Make sure first that {missing} can never start again on the old disks."));
    }
    lines.join("\n")
}

fn has_nothing_to_recover(recovery: &MessageQueueRecovery) -> bool {
    recovery.status_or_default().conditions.iter().any(|it| it.reason == Reason::NothingToRecover.to_string())
}

/// The stage until there is a plan.
pub(super) fn planning(recovery: &MessageQueueRecovery) -> Stage {
    let Some(status) = recovery.status.as_ref().filter(|status| status.observed_generation.is_some()) else {
        return Stage::Unseen;
    };
    let said = condition_text(&status.conditions, ConditionType::Ready);
    match status.phase {
        RecoveryPhase::Pending if has_nothing_to_recover(recovery) => Stage::Stuck(Exit::Error, said),
        RecoveryPhase::Pending => Stage::Going(said),
        RecoveryPhase::Failed => Stage::Ended(Exit::Bad, format!("The recovery has failed: {said}")),
        _ => Stage::Ended(Exit::Done, said),
    }
}

/// The stage after the plan with this hash was approved.
pub(super) fn recovering(hash: &str, recovery: &MessageQueueRecovery) -> Stage {
    let status = recovery.status_or_default();
    let (cluster, said) = (&recovery.spec.cluster.name, condition_text(&status.conditions, ConditionType::Ready));
    let bad = |message: &str| Stage::Ended(Exit::Bad, message.into());
    match status.phase {
        RecoveryPhase::Completed => {
            let look = format!("kubectl holdfast status {cluster} -n {}", recovery.namespace().unwrap_or_default());
            let mut lines = vec![format!("'{cluster}' has quorum again. `{look}` shows the rest.")];
            if status.forecast.is_some_and(|forecast| forecast.loses_metadata) {
                lines.push(
                    "Check the queues, bindings, policies and users that were changed shortly before the loss.".into(),
                );
            }
            Stage::Ended(Exit::Done, lines.join("\n"))
        }
        RecoveryPhase::Failed => bad(&format!("The recovery has failed: {said}")),
        RecoveryPhase::Recovering => Stage::Going(said),
        _ if status.observed_generation < recovery.metadata.generation => Stage::Unseen,
        _ if status.plan_hash.as_deref() != Some(hash) => {
            bad("The disks have changed, and so has the plan. Run the command again to read the new one.")
        }
        _ if recovery.spec.approve.as_deref() != Some(hash) => {
            bad("Somebody has changed spec.approve; if Git did, set it there.")
        }
        // The approval would still count if the majority is lost again.
        _ if has_nothing_to_recover(recovery) => Stage::Stuck(Exit::Unfinished, said),
        _ => Stage::Going(said),
    }
}
