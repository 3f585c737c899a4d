//! `kubectl holdfast promote`: makes a standby cluster the primary, by setting `spec.standby.promote`.

use anyhow::{Context as _, Result, bail, ensure};
use clap::{ArgGroup, Args};
use holdfast::api::v1alpha1::{ConditionType, MessageQueueCluster, Promote, Reason};
use holdfast::broker_admin;
use holdfast_admin::OffsetGap;
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{ChangeOptions, apply_or_print_manifest::Writer, condition_text, wait::Stage};
use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output, confirm, note, warn},
    promotion_check,
};

#[derive(Args)]
#[command(group = ArgGroup::new("how").required(true).args(["switchover", "failover", "forced_failover", "check"]))]
pub struct Arguments {
    /// The standby. Default: the only MessageQueueCluster in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// Wait for the primary's hand-over. Nothing is lost
    #[arg(long)]
    switchover: bool,
    /// Continue from the last archived point. The last seconds are lost
    #[arg(long)]
    failover: bool,
    /// Fail over without access to object storage. The former primary may still serve clients
    #[arg(long)]
    forced_failover: bool,
    /// Change nothing, and report what would go wrong for clients after a promotion
    #[arg(long, conflicts_with_all = ["allow_partial", "dry_run"])]
    check: bool,
    /// Accept a failover to a point at which some queues are behind
    #[arg(long, conflicts_with = "switchover")]
    allow_partial: bool,
    /// Skip exactly this many offsets in each stream and topic; 0 leaves no gap. Running readers and external checkpoints
    /// must then be reset. Default: skip all offsets that may have been used
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["switchover", "check"])]
    offset_gap: Option<OffsetGap>,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    manner: ChangeOptions,
}

impl Arguments {
    pub(super) fn mode(&self) -> Promote {
        match (self.switchover, self.failover) {
            (true, _) => Promote::Switchover,
            (_, true) => Promote::Failover,
            _ => Promote::ForcedFailover,
        }
    }
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let (writer, how) = (Writer { connection, output, options: arguments.manner }, arguments.mode());
    let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
    let name = cluster.name_any();
    if arguments.check {
        ensure!(is_standby(&cluster), "'{name}' is not a standby: run the check on the standby");
        return promotion_check::run(connection, output, &cluster).await;
    }
    let written = match fields(&arguments, &cluster)? {
        None if writer.is_dry() => {
            note(&format!("There is nothing to change for '{name}'."));
            None
        }
        None => Some(cluster),
        Some(fields) => {
            writer.warn_of_git_ops(&cluster, &["spec", "standby", "promote"]);
            note(&consequences(how, &cluster));
            let in_spec = broker_admin::offset_gap(cluster.spec.standby.as_ref().and_then(|it| it.offset_gap));
            let gap = arguments.offset_gap.or(in_spec).filter(|_| how != Promote::Switchover);
            gap.into_iter().for_each(|gap| warn(&gap.warning()));
            if !arguments.yes && !writer.is_dry() {
                let place = format!("namespace '{}' of {}", connection.namespace, connection.server);
                confirm(&format!("Make '{name}' in the {place} the primary, permanently?"), "--yes").await?;
            }
            writer.set(&cluster, fields).await?
        }
    };
    writer.wait_and_report(written, |cluster| stage(how, cluster)).await
}

pub fn is_standby(cluster: &MessageQueueCluster) -> bool {
    cluster.spec.standby.is_some() && !is_promoted(cluster)
}

fn is_promoted(cluster: &MessageQueueCluster) -> bool {
    cluster.status.as_ref().and_then(|status| status.standby.as_ref()).is_some_and(|it| it.promoted_at.is_some())
}

/// Fails if the operator would leave a change of the spec alone.
pub(super) fn ensure_accepts_changes(cluster: &MessageQueueCluster) -> Result<()> {
    ensure!(!cluster.spec.paused, "'{}' is paused: set spec.paused to false first", cluster.name_any());
    ensure!(!cluster.spec.hibernate, "'{}' is hibernated: set spec.hibernate to false first", cluster.name_any());
    Ok(())
}

/// What has to be set. None if it is set already, or the standby is promoted.
pub(super) fn fields(arguments: &Arguments, cluster: &MessageQueueCluster) -> Result<Option<Value>> {
    fields_for(arguments.mode(), arguments.allow_partial, arguments.offset_gap, cluster)
}

pub(super) fn fields_for(
    how: Promote,
    allow_partial: bool,
    offset_gap: Option<OffsetGap>,
    cluster: &MessageQueueCluster,
) -> Result<Option<Value>> {
    if is_promoted(cluster) {
        return Ok(None);
    }
    let (name, status) = (cluster.name_any(), cluster.status_or_default());
    let standby =
        cluster.spec.standby.as_ref().with_context(|| format!("'{name}' is not a standby: it has no spec.standby"))?;
    ensure_accepts_changes(cluster)?;
    if let Some(why) = cluster.outdated_manifest() {
        bail!(why);
    }
    let has_gap = offset_gap.is_none() || offset_gap == broker_admin::offset_gap(standby.offset_gap);
    if standby.promote == how && (standby.allow_partial || !allow_partial) && has_gap {
        return Ok(None);
    }
    ensure!(
        status.standby.is_some_and(|standby| standby.armed.is_some()),
        "'{name}' cannot be promoted before the operator has seen it follow with 'promote: Never'; \
         `kubectl holdfast status {name} -n {}` says what it waits for",
        cluster.namespace_or_default()
    );
    let mut fields = json!({ "standby": { "promote": how } });
    if allow_partial {
        fields["standby"]["allowPartial"] = true.into();
    }
    if let Some(gap) = offset_gap {
        fields["standby"]["offsetGap"] = json!(gap);
    }
    Ok(Some(fields))
}

pub(super) fn consequences(how: Promote, cluster: &MessageQueueCluster) -> String {
    let standby = cluster.status_or_default().standby.unwrap_or_default();
    let time = standby.point_time.as_deref().unwrap_or("an unknown time");
    let mut lines = vec![match how {
        Promote::Never | Promote::Switchover => {
            "A switchover loses nothing. It waits for `kubectl holdfast hand-over` at the primary.".to_owned()
        }
        Promote::Failover => format!(
            "A failover loses what the primary has not stored. The standby has read at least up to {time}.\nA primary \
             that cannot reach object storage keeps serving: keep clients away from it."
        ),
        Promote::ForcedFailover => format!(
            "A forced failover loses what the standby has not read. It has read at least up to {time}.\nThe primary \
             is not told, and may keep serving: keep clients away from it."
        ),
    }];
    if !standby.queues_behind.is_empty() {
        lines.push(format!("These queues are behind: {}", standby.queues_behind.join(", ")));
        lines.push("Kafka transactions, if any, may be torn.".to_owned());
    }
    lines.join("\n")
}

pub(super) fn stage(how: Promote, cluster: &MessageQueueCluster) -> Stage {
    let (name, status) = (cluster.name_any(), cluster.status_or_default());
    if !is_promoted(cluster) {
        let asked = cluster.spec.standby.as_ref().map(|standby| standby.promote).unwrap_or_default();
        if asked != how {
            // The claim may have been stored before.
            let message = format!("Somebody has set spec.standby.promote to {asked:?}; if Git did, change it there.");
            return Stage::Stuck(Exit::Bad, message);
        }
    }
    if status.is(ConditionType::Superseded) {
        return Stage::Ended(Exit::Bad, condition_text(&status.conditions, ConditionType::Superseded));
    }
    let Some(standby) = status.standby.as_ref().filter(|_| is_promoted(cluster) && status.is(ConditionType::Available))
    else {
        return cluster_stage(cluster, &[Reason::ClaimedByAnother, Reason::PromotionRefused]);
    };
    let mut lines = vec![format!("'{name}' is the primary, and serves. Move the clients.")];
    if let (Some(Promote::Failover | Promote::ForcedFailover), Some(time)) = (standby.promotion, &standby.point_time) {
        lines.push(format!(
            "What the former primary confirmed after {time} is missing: see `restore --after-failover`."
        ));
    }
    if !status.is(ConditionType::Ready) {
        lines.push(format!("It is not Ready yet: {}", condition_text(&status.conditions, ConditionType::Ready)));
    }
    Stage::Ended(Exit::Done, lines.join("\n"))
}

/// The stage of a cluster that has not reached its goal. If it is stalled for one of the `final_reasons`, it never will.
pub(super) fn cluster_stage(cluster: &MessageQueueCluster, final_reasons: &[Reason]) -> Stage {
    let status = cluster.status_or_default();
    if cluster.status.is_none() || status.observed_generation < cluster.metadata.generation {
        return Stage::Unseen;
    }
    match status.stalled_apart_from_pods() {
        Some(stalled) => {
            let is_final = final_reasons.iter().any(|reason| reason.to_string() == stalled.reason);
            let exit = if is_final { Exit::Bad } else { Exit::Unfinished };
            Stage::Stuck(exit, condition_text(&status.conditions, ConditionType::Stalled))
        }
        None => Stage::Going(condition_text(&status.conditions, ConditionType::Ready)),
    }
}
