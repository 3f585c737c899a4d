//! `holdfast-broker standby status|promote|cancel`: shows the status of a standby cluster, promotes that cluster to
//! primary, or cancels the promotion.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use holdfast_admin::{
    ApplySourceRequest, Bootstrap, Credentials, ExpectedMember, Promotion, SourceOrder, SourceProblem, SourceProgress,
    SourceStage, Until, calls,
};
use holdfast_archive::time_text;
use holdfast_machines::meta;
use holdfast_recovery::pluralize::counted;
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{print, queues_text, reported_point_text};
use crate::backup::restore::{Format, parse_member};
use crate::backup::restore_push::AccessArgs;
use crate::cluster_client::{ClusterClient, small_runtime};
use crate::offset_gap_option::OffsetGapArgs;

/// A promoted member answers only for a moment before its process ends.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The subcommands of `standby`.
#[derive(Debug, Subcommand)]
pub enum StandbyCommand {
    /// Show which point of the archive a standby has reached, and what blocks it.
    Status(StatusArgs),
    /// Make a standby the primary permanently. Without a failover it waits for `archive hand-over` at the primary, and
    /// loses nothing.
    Promote(PromoteArgs),
    /// Cancel a pending promotion, such as one that waits for a hand-over. The standby keeps following.
    Cancel(StatusArgs),
}

/// How to reach the standby.
#[derive(Debug, Args)]
struct StandbyArgs {
    /// The admin API of the member that follows the archive.
    #[arg(long, value_name = "https://HOST:PORT")]
    to: String,
    #[command(flatten)]
    access: AccessArgs,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

/// `standby status` and `standby cancel`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    #[command(flatten)]
    standby: StandbyArgs,
}

/// `standby promote`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("lossy").args(["failover", "forced_failover"]))]
#[command(mut_arg("offset_gap", |arg| arg.requires("lossy")))]
pub struct PromoteArgs {
    /// Do not wait for the primary: continue from the last archived point. The last seconds are lost, and the primary
    /// rejects clients once it reaches the bucket.
    #[arg(long)]
    failover: bool,
    /// As --failover, if the bucket cannot be reached either: continue from what the standby has. Until the bucket is
    /// back, nothing stops the former primary from serving.
    #[arg(long, conflicts_with = "failover")]
    forced_failover: bool,
    /// Accept a failover to a point at which queues are behind.
    #[arg(long)]
    allow_partial: bool,
    #[command(flatten)]
    gap: OffsetGapArgs,
    /// The id of the new cluster: a unique string, and `clusterId` if its configuration has one.
    #[arg(long, value_name = "ID")]
    cluster_id: String,
    /// Each member of the new cluster with its peer address, including the standby. The others must start empty.
    #[arg(long = "member", value_name = "NAME=HOST:PORT[,ZONE]", value_parser = parse_member, required = true)]
    members: Vec<meta::ExpectedMember>,
    #[command(flatten)]
    standby: StandbyArgs,
}

/// Runs the command.
///
/// # Errors
/// See [`ExitKind`].
pub fn standby(command: &StandbyCommand) -> Result<(), Failure> {
    let standby = match command {
        StandbyCommand::Status(args) | StandbyCommand::Cancel(args) => &args.standby,
        StandbyCommand::Promote(args) => &args.standby,
    };
    let mut member = ClusterClient::new(std::slice::from_ref(&standby.to), &standby.access)?;
    let progress = small_runtime()?.block_on(async {
        let progress = member.call(|| calls::GetSource {}).await?;
        let follows = progress.order.as_ref().is_some_and(|order| order.until == Until::Promoted);
        if !follows && progress.promotion.is_none() {
            let remedy = "give the member with `source.standby: true` in its configuration and an empty directory";
            return Err(Failure::new(ExitKind::Config, format!("{} is not a standby", standby.to), remedy));
        }
        match command {
            StandbyCommand::Status(_) => Ok(progress),
            StandbyCommand::Promote(args) => promote(args, &mut member).await,
            StandbyCommand::Cancel(_) => match cancel(&mut member).await? {
                progress if progress.stage != SourceStage::Done => Ok(progress),
                _ => Err(Failure::new(ExitKind::Config, "the standby is promoted", "nothing: that cannot be undone")),
            },
        }
    })?;
    match standby.output {
        Format::Json => print([json!(progress)]),
        Format::Text => print(as_text(&progress)),
    }
    Ok(())
}

async fn promote(args: &PromoteArgs, member: &mut ClusterClient) -> Result<SourceProgress, Failure> {
    let body = request(args);
    let mut progress = member.call(|| calls::ApplySource { body: body.clone() }).await?;
    let (mut since, mut bytes_read) = (Instant::now(), progress.bytes_read);
    while progress.stage != SourceStage::Done {
        let why = progress.message.clone().unwrap_or("it is bootstrapping the cluster".into());
        let refused = |remedy| Failure::new(ExitKind::Data, format!("the standby is not promoted: {why}"), remedy);
        if progress.trouble == Some(SourceProblem::NeedsAllowPartial) {
            cancel(member).await?;
            return Err(refused("add --allow-partial to accept that"));
        }
        if progress.stage != SourceStage::Founding {
            return Err(refused("see `standby status`"));
        }
        if progress.trouble.is_some() {
            member.attempts.failed(&why);
        } else if progress.bytes_read != bytes_read {
            (since, bytes_read) = (Instant::now(), progress.bytes_read);
        }
        if since.elapsed() >= member.attempts.timeout {
            let remedy = "it keeps trying until `standby cancel`; run the command again to wait longer";
            return Err(Failure::new(ExitKind::Temporary, format!("the standby is not promoted yet: {why}"), remedy));
        }
        sleep(POLL_INTERVAL).await;
        progress = member.call(|| calls::GetSource {}).await?;
    }
    Ok(progress)
}

async fn cancel(member: &mut ClusterClient) -> Result<SourceProgress, Failure> {
    let body = SourceOrder { until: Until::Promoted, allow_partial: false, cancel_promotion: true };
    member.call(|| calls::ReadSource { body: body.clone() }).await
}

fn request(args: &PromoteArgs) -> ApplySourceRequest {
    let member = |it: &meta::ExpectedMember| ExpectedMember {
        name: it.name.clone(),
        address: it.address.clone(),
        zone: Some(it.zone.clone()).filter(|zone| !zone.is_empty()),
    };
    let promotion = match (args.failover, args.forced_failover) {
        (true, _) => Promotion::Failover,
        (_, true) => Promotion::ForcedFailover,
        _ => Promotion::Switchover,
    };
    // Without a user and a number of replicas, both stay as the archive has them.
    let bootstrap = Bootstrap {
        cluster_id: args.cluster_id.clone(),
        members: args.members.iter().map(member).collect(),
        user: Credentials { name: String::new(), password: String::new() },
        default_replication_factor: 0,
        default_min_in_sync_replicas: 0,
        offset_gap: args.gap.with_warning(),
    };
    let (name, allow_partial) = (args.cluster_id.clone(), args.allow_partial);
    ApplySourceRequest { bootstrap, promotion: Some(promotion), name, allow_partial }
}

fn as_text(progress: &SourceProgress) -> Vec<String> {
    let point = reported_point_text(progress.point);
    let source = progress.source_cluster_id.as_deref().unwrap_or("the archive");
    let mut lines = match progress.stage {
        SourceStage::Done => {
            let (cluster, at) =
                (progress.cluster_id.as_deref().unwrap_or_default(), progress.founded_at_ms.map(time_text));
            let lost = match progress.promotion {
                Some(Promotion::Switchover) => "nothing durable was lost",
                _ => "later messages are missing here; `restore lost-messages` restores them once they are archived",
            };
            vec![
                format!("promoted to cluster {cluster} at {}, from {point} of {source}", at.unwrap_or_default()),
                lost.into(),
            ]
        }
        _ if progress.point.is_none() => vec![format!("reading {source}: {} bytes so far", progress.bytes_read)],
        stage => {
            let doing = if stage == SourceStage::Founding { "being promoted to succeed" } else { "following" };
            vec![format!("{doing} {source}: it has {point}, {:.1} s old", progress.lag_ms as f64 / 1000.0)]
        }
    };
    if progress.point.is_some() {
        lines.push(format!(
            "{} with {} at that point",
            counted(progress.queues, "queue"),
            counted(progress.messages, "message")
        ));
    }
    if progress.queues_behind.count > 0 {
        lines.push(format!(
            "behind: {} (Kafka transactions, if any, may be torn)",
            queues_text(&progress.queues_behind)
        ));
    }
    if progress.handed_over && progress.stage == SourceStage::Following {
        lines.push("the primary has handed over: `standby promote` loses nothing".into());
    }
    if progress.unfenced {
        lines.push("the bucket has no fencing record, so the former primary may still serve".into());
    }
    lines.extend(progress.message.clone());
    lines
}
