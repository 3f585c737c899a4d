//! `holdfast-broker recover queues plan|apply`: recovers queues that have permanently lost quorum, in a running
//! cluster.
//!
//! For the plan see [`holdfast_engine::queue_recovery`].

use std::fmt::Write;
use std::time::Duration;

use clap::{Args, Subcommand};
use holdfast_admin::{AdminClient, Call, CallError, QueueRecovery, QueueRecoveryPlan, calls};
use holdfast_engine::queue_recovery::{DamagedQueue, QueuePlan, RaftGroupRecoveryPlan};
use holdfast_recovery::forced_recovery::Outcome;
use holdfast_server::clock_and_randomness::utc;
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::json;

use crate::backup::restore_push::{AccessArgs, admin_address};
use crate::offset_gap_option::OffsetGapArgs;
use crate::printing::{self, say};
use crate::recovery::cluster::Format;

/// How long the command waits for an answer. A member answers within ten seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The subcommands of `recover queues`.
#[derive(Debug, Subcommand)]
pub enum RecoverQueuesCommand {
    /// Print which queues have no quorum, which replicas remain, and what would be lost. Changes nothing. Exits with
    /// code 1 if there is something to recover.
    Plan(QueuesArgs),
    /// Apply a plan: each queue continues from the replica in the plan, and its other replicas are created again.
    Apply {
        #[command(flatten)]
        args: QueuesArgs,
        /// The hash that `plan` has printed with the same options. If they lead to another plan now, nothing is
        /// changed.
        #[arg(long, value_name = "HASH")]
        plan_hash: String,
        #[command(flatten)]
        gap: OffsetGapArgs,
    },
}

/// The cluster and the queues.
#[derive(Debug, Args)]
pub struct QueuesArgs {
    /// The admin API of any member that is connected to a majority.
    #[arg(long, value_name = "https://HOST:PORT")]
    to: String,
    #[command(flatten)]
    access: AccessArgs,
    /// Only recover this queue.
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
    /// Its virtual host.
    #[arg(long, value_name = "NAME", default_value = "/", requires = "queue")]
    vhost: String,
    /// Also recover queues that would regain quorum when unavailable members return.
    #[arg(long)]
    even_if_away: bool,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

/// Runs the command. Returns false if a plan says that there is something to recover.
///
/// # Errors
/// The cluster cannot be reached (69), or refuses (78).
pub fn recover_queues(command: &RecoverQueuesCommand) -> Result<bool, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime =
        runtime.map_err(|error| Failure::new(ExitKind::Internal, format!("cannot start: {error}"), "try again"))?;
    match command {
        RecoverQueuesCommand::Plan(args) => {
            let answer = runtime.block_on(args.ask(calls::PlanQueueRecovery { body: args.body() }))?;
            match args.output {
                Format::Json => say!("{:#}", json!(answer)),
                Format::Text => printing::print(as_text(&answer)?),
            }
            Ok(!answer.needed)
        }
        RecoverQueuesCommand::Apply { args, plan_hash, gap } => {
            let body =
                QueueRecovery { plan_hash: Some(plan_hash.clone()), offset_gap: gap.with_warning(), ..args.body() };
            runtime.block_on(args.ask(calls::ApplyQueueRecovery { body }))?;
            match args.output {
                Format::Json => say!("{:#}", json!({ "planHash": plan_hash })),
                Format::Text => say!("done: the queues serve as soon as their replicas are rewritten"),
            }
            Ok(true)
        }
    }
}

impl QueuesArgs {
    fn body(&self) -> QueueRecovery {
        let (queue, even_if_away) = (self.queue.clone(), self.even_if_away);
        QueueRecovery {
            vhost: queue.as_ref().map(|_| self.vhost.clone()),
            queue,
            even_if_away,
            ..QueueRecovery::default()
        }
    }

    async fn ask<C: Call>(&self, call: C) -> Result<C::Reply, Failure> {
        let (host, port) = admin_address(&self.to)?;
        let unreachable = |why: String| {
            Failure::new(ExitKind::Unavailable, format!("{}: {why}", self.to), "ask another member, or try again")
        };
        let client = AdminClient::of_host(host, port, self.access.tls()?).with_token(self.access.token);
        client.request(call, RESPONSE_TIMEOUT).await.map_err(|error| match error {
            CallError::Refused { status, error, hint } if status < 500 => {
                Failure::new(ExitKind::Config, format!("the cluster refuses: {error}"), hint)
            }
            other => unreachable(other.to_string()),
        })
    }
}

fn as_text(answer: &QueueRecoveryPlan) -> Result<String, Failure> {
    let plan: QueuePlan = serde_json::from_value(answer.plan.clone()).map_err(|error| {
        let problem = format!("cannot parse the response: {error}");
        Failure::new(ExitKind::Data, problem, "use the binary of the cluster's version")
    })?;
    let mut out = String::new();
    plan.groups.iter().for_each(|group| out.push_str(&group_in_words(group)));
    for queue in &plan.waiting {
        let _ = writeln!(out, "{} in {}: WAITS for {}", queue.name, queue.vhost, queue.away.join(", "));
        let _ = writeln!(
            out,
            "   with them it may have its majority again, or a copy; add --even-if-away if they never come back"
        );
    }
    for queue in &plan.damaged {
        let _ = writeln!(out, "{}\n   it is left as it is; {}", queue.describe(), DamagedQueue::REMEDY);
    }
    if plan.groups.iter().any(RaftGroupRecoveryPlan::may_lose) {
        out.push_str("Kafka transactions, if any, may be torn.\n");
    }
    if plan.groups.is_empty() {
        let else_here = if plan.damaged.is_empty() { "" } else { " in this way" };
        let _ = writeln!(out, "Nothing to recover{else_here}.");
    } else {
        let _ = writeln!(
            out,
            "\nTo apply this plan, run `holdfast-broker recover queues apply` with the same options and\n \
             --plan-hash {}",
            plan.hash()
        );
    }
    Ok(out)
}

fn group_in_words(group: &RaftGroupRecoveryPlan) -> String {
    let queues: Vec<String> = group.queues.iter().map(|queue| format!("{} in {}", queue.name, queue.vhost)).collect();
    let mut out = format!("{}:\n", queues.join(", "));
    let mut line = |text: String| {
        let _ = writeln!(out, "   {text}");
    };
    if !group.lost.is_empty() {
        line(format!("replicas that are lost: {}", group.lost.join(", ")));
    }
    if !group.away.is_empty() {
        line(format!("replicas that do not answer: {}", group.away.join(", ")));
    }
    for copy in &group.copies {
        let at = copy.position;
        line(match &copy.damage {
            Some(why) => format!("the copy of {} cannot be used: {why}", copy.member),
            None => format!(
                "the copy of {} has {} messages{}, and ends with entry {} of term {}, of {}",
                copy.member,
                copy.messages,
                match copy.lacks {
                    0 => String::new(),
                    lacks => format!(" (it waits to be synchronised, and lacks {lacks} older messages)"),
                },
                at.index,
                at.term,
                utc(at.stamped_ms)
            ),
        });
    }
    let source = &group.source_name;
    line(match &group.outcome {
        Outcome::Whole => format!("continues from the copy of {source}; nothing that was confirmed is lost"),
        Outcome::Behind { committed } => {
            format!("continues from the copy of {source}; LOST: what was committed after it, up to entry {committed}")
        }
        Outcome::Damaged => {
            let lost: u64 = group.queues.iter().map(|queue| queue.unreadable).max().unwrap_or(0);
            format!(
                "continues from the copy of {source}; LOST: {lost} older messages that it lacks; MAY BE LOST: what \
                 was confirmed after its end"
            )
        }
        Outcome::NoCopy => format!("LOST: no copy that can be used is left; restarts on {source}, empty"),
        _ => format!("continues from the copy of {source}; MAY BE LOST: what was confirmed after its end"),
    });
    if group.may_return {
        line("it would regain quorum and lose nothing if the unavailable replicas returned".into());
    }
    out
}
