//! `kubectl holdfast`: the kubectl plugin that inspects clusters, and changes them through their custom resources.
//!
//! Each command is a module with its `Arguments` and a function `run`. No command needs the operator to end: every
//! request has a time limit, and so has every wait.

mod admin_client;
mod change;
mod chaos_drill;
mod completion;
mod console;
mod export_backup_manifests;
mod findings;
mod kafka_commands;
mod kube_client;
mod kubectl_flags;
mod message_jobs;
mod operator_liveness;
mod outbound_proxy;
mod output;
mod port_forward;
mod prepare_rollback;
mod promotion_check;
mod queue_incident_commands;
mod shovel_federation_status;
mod status;
mod support;

use std::{path::Path, process::ExitCode};

use anyhow::Result;
use clap::{Parser, Subcommand};

use crate::{
    change::{
        backup, demote, hand_over, history, promote, recover, replay, restart_replace, restore, start_maintenance_now,
        switchover,
    },
    kube_client::Connection,
    kubectl_flags::KubectlFlags,
    output::{Exit, Output, note},
};

/// Manage Holdfast clusters
#[derive(Parser)]
#[command(name = "kubectl-holdfast", bin_name = "kubectl holdfast", version, after_help = EXIT_CODES)]
struct Program {
    #[command(subcommand)]
    command: Command,
    /// The output format
    #[arg(short, long, global = true, value_enum, default_value_t, value_name = "FORM")]
    output: Output,
    #[command(flatten)]
    kubectl: KubectlFlags,
}

const EXIT_CODES: &str = "Exit codes: 0 success, 1 error, 2 wrong arguments, 3 failed or unhealthy, 4 written but not \
                          finished, 130 interrupted";

#[derive(Subcommand)]
enum Command {
    /// Show members, queues at risk, archive and backups, and what the operator waits for
    Status(status::Arguments),
    /// List the queues, groups and clients that are in trouble, each with its next step
    Findings(findings::Arguments),
    /// Forward the console's port, print its credentials, and open it
    Console(console::Arguments),
    /// Stop a queue's deliveries, while publishing goes on
    PauseQueue(queue_incident_commands::QueueArguments),
    /// Let a queue deliver again, at full speed or at a rate
    ResumeQueue(queue_incident_commands::ResumeArguments),
    #[command(flatten)]
    Messages(message_jobs::Command),
    /// List a queue's unacknowledged messages with their consumers, the oldest first
    Unacked(queue_incident_commands::ListArguments),
    /// Close a client's connection, or all of a user, which requeues their unacknowledged messages
    CloseConnection(queue_incident_commands::CloseArguments),
    /// List Kafka topics with their size, throughput and lag
    Topics(kafka_commands::TopicsArguments),
    /// List Kafka consumer groups with their state and lag, or show one
    Groups(kafka_commands::GroupsArguments),
    /// Preview a reset of a consumer group's offsets, or carry it out with --execute
    ResetOffsets(kafka_commands::ResetArguments),
    /// Start pending changes now, instead of in the next maintenance window
    Maintain(start_maintenance_now::Arguments),
    /// Restart all members one at a time, or only one, as safely as an upgrade
    Restart(restart_replace::RestartArguments),
    /// Move a member's replicas to a new member with a new volume, for a bad disk or node
    Replace(restart_replace::ReplaceArguments),
    /// Back up a cluster now
    Backup(backup::Arguments),
    /// Print backups as manifests that make them restorable in another Kubernetes cluster
    Export(export_backup_manifests::Arguments),
    /// Restore a queue, a virtual host or a whole cluster, under a new name
    Restore(restore::Arguments),
    /// Show from the archive what happened to the messages of a queue or a virtual host
    History(history::Arguments),
    /// Copy the messages of a time range from the archive into a new queue
    Replay(replay::Arguments),
    /// Make a standby the primary, or check what that would mean for clients
    Promote(promote::Arguments),
    /// Close a primary's client connections and archive its last point, for `promote --switchover`
    HandOver(hand_over::Arguments),
    /// Switch from a primary to its standby without a loss: `promote --switchover`, then `hand-over`
    Switchover(switchover::Arguments),
    /// Drop a superseded primary's data, and make it the standby of its successor; asks first
    Demote(demote::Arguments),
    /// Force a recovery after most disks are lost; shows the data loss, and asks first
    Recover(recover::Arguments),
    /// Run a failure drill: remove pods one at a time under load, and count lost messages; asks first
    Drill(chaos_drill::Arguments),
    /// Write a support bundle of objects, Events, logs and health, without secrets or messages
    Support(support::Arguments),
    /// Prepare the objects of all namespaces for a rollback to a release without v1beta1
    PrepareRollback,
    /// Print a shell completion script for `kubectl-holdfast`
    Completion { shell: clap_complete::Shell },
}

fn main() -> ExitCode {
    for name in ["NO_PROXY", "no_proxy"] {
        if let Ok(value) = std::env::var(name) {
            // SAFETY: no other thread has started yet.
            #[expect(unsafe_code, reason = "kube reads this variable whenever it loads a kubeconfig")]
            unsafe {
                std::env::set_var(name, outbound_proxy::well_formed(&value));
            }
        }
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ended = runtime.map_err(anyhow::Error::new).and_then(|runtime| {
        let ended = runtime.block_on(start());
        // The look-up of a host name cannot be cancelled, and must not keep the program.
        runtime.shutdown_background();
        ended
    });
    ExitCode::from(ended.unwrap_or_else(|error| {
        note(&format!("error: {error:#}"));
        Exit::Error as u8
    }))
}

/// Returns the exit code.
async fn start() -> Result<u8> {
    let mut words = std::env::args_os();
    match words.next().is_some_and(|own| Path::new(&own).file_stem() == Some(completion::PROGRAM.as_ref())) {
        true => Ok(completion::complete(words.map(|word| word.to_string_lossy().into_owned()).collect()).await? as u8),
        false => run(Program::parse()).await,
    }
}

async fn run(Program { command, output, kubectl }: Program) -> Result<u8> {
    // It needs no kubeconfig.
    if let Command::Completion { shell } = command {
        return Ok(completion::print_script(shell)? as u8);
    }
    let connection = &Connection::open(&kubectl).await?;
    let exit = match command {
        Command::Status(arguments) => interruptible(status::run(connection, output, arguments)).await,
        Command::Findings(arguments) => interruptible(findings::run(connection, output, arguments)).await,
        Command::Console(arguments) => interruptible(console::run(connection, output, arguments)).await,
        Command::PauseQueue(arguments) => {
            interruptible(queue_incident_commands::pause(connection, output, arguments)).await
        }
        Command::ResumeQueue(arguments) => {
            interruptible(queue_incident_commands::resume(connection, output, arguments)).await
        }
        Command::Messages(command) => interruptible(message_jobs::run(connection, output, command)).await,
        Command::Unacked(arguments) => {
            interruptible(queue_incident_commands::unacked(connection, output, arguments)).await
        }
        Command::CloseConnection(arguments) => {
            interruptible(queue_incident_commands::close(connection, output, arguments)).await
        }
        Command::Topics(arguments) => interruptible(kafka_commands::topics(connection, output, arguments)).await,
        Command::Groups(arguments) => interruptible(kafka_commands::groups(connection, output, arguments)).await,
        Command::ResetOffsets(arguments) => {
            interruptible(kafka_commands::reset_offsets(connection, output, arguments)).await
        }
        Command::Maintain(arguments) => interruptible(start_maintenance_now::run(connection, output, arguments)).await,
        Command::Restart(arguments) => interruptible(restart_replace::restart(connection, output, arguments)).await,
        Command::Replace(arguments) => interruptible(restart_replace::replace(connection, output, arguments)).await,
        Command::Backup(arguments) => interruptible(backup::run(connection, output, arguments)).await,
        Command::Export(arguments) => interruptible(export_backup_manifests::run(connection, output, arguments)).await,
        Command::Restore(arguments) => interruptible(restore::run(connection, output, arguments)).await,
        Command::History(arguments) => return history::run(connection, output, arguments).await,
        Command::Replay(arguments) => interruptible(replay::run(connection, output, arguments)).await,
        Command::Promote(arguments) => interruptible(promote::run(connection, output, arguments)).await,
        Command::HandOver(arguments) => interruptible(hand_over::run(connection, output, arguments)).await,
        Command::Switchover(arguments) => interruptible(switchover::run(connection, output, arguments)).await,
        Command::Demote(arguments) => interruptible(demote::run(connection, output, arguments)).await,
        Command::Recover(arguments) => interruptible(recover::run(connection, output, arguments)).await,
        Command::Drill(arguments) => chaos_drill::run(connection, output, arguments).await,
        Command::Support(arguments) => interruptible(support::run(connection, output, arguments)).await,
        Command::PrepareRollback => interruptible(prepare_rollback::run(connection, output)).await,
        Command::Completion { shell } => completion::print_script(shell),
    };
    Ok(exit? as u8)
}

/// Drops the work at a signal, which also ends its child processes. Work that waits for the signal itself comes first.
async fn interruptible(work: impl Future<Output = Result<Exit>>) -> Result<Exit> {
    tokio::select! {
        biased;
        exit = work => exit,
        () = interrupted() => Ok(Exit::Interrupted),
    }
}

/// Waits for Ctrl-C, SIGTERM or SIGHUP. From its first poll on, these no longer end the program by themselves.
async fn interrupted() {
    #[cfg(unix)]
    {
        use tokio::signal::unix::{SignalKind, signal};
        if let (Ok(mut terminate), Ok(mut hang_up)) = (signal(SignalKind::terminate()), signal(SignalKind::hangup())) {
            return tokio::select! {
                _ = terminate.recv() => {}
                _ = hang_up.recv() => {}
                _ = tokio::signal::ctrl_c() => {}
            };
        }
    }
    let _ = tokio::signal::ctrl_c().await;
}
