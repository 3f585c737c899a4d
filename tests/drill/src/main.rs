//! `holdfast-drill`: runs the fault list against real `holdfast-broker` processes on this machine. The three members
//! have their own networks and file systems. The drill breaks them while clients load them, and judges by what those
//! clients were told ([`holdfast_e2e::ledger`]).
//!
//! Everything happens in namespaces that the kernel removes with the program, however it ends ([`linux_namespaces`]).

mod amqp_client;
mod broker_process;
mod cluster;
mod faults;
mod journal_corruption;
mod lightweight_client;
mod linux_namespaces;
mod network;
mod network_latency;
mod report;
mod run;
mod volume;
mod workload;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, ensure};
use clap::Parser;

use crate::faults::FAULTS;
use crate::report::Row;
use crate::run::Settings;

#[derive(Parser)]
#[command(about = "The fault list against real broker processes, judged by the outside ledger")]
struct Arguments {
    /// The broker under test.
    #[arg(long)]
    broker: PathBuf,
    /// The broker of another commit, for the faults that begin with it (`make previous`).
    #[arg(long)]
    previous: Option<PathBuf>,
    /// The broker under test, dynamically linked, for the fault that changes clocks: that needs a library, which a
    /// static program cannot load.
    #[arg(long)]
    dynamic: Option<PathBuf>,
    /// Numbers or names of the faults to run; default: all.
    faults: Vec<String>,
    /// Number of runs of each.
    #[arg(long, default_value_t = 1)]
    runs: u32,
    /// Strikes in one run, for faults that strike several times; each fault has its own default.
    #[arg(long)]
    strikes: Option<u32>,
    /// Messages in the long queue of the drills that restart members; each drill has its own default.
    #[arg(long)]
    messages: Option<u64>,
    /// Seed of everything random; each further run adds one.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Folder for disks and logs. Those of failed runs stay there.
    #[arg(long, default_value = "target/drill")]
    work: PathBuf,
    /// List the faults.
    #[arg(long)]
    list: bool,
    /// Set by the program itself when it runs in its own namespaces.
    #[arg(long, hide = true)]
    secluded: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match carry_out(arguments) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("holdfast-drill: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Runs the faults. True if all runs passed.
fn carry_out(arguments: Arguments) -> Result<bool> {
    if arguments.list {
        for fault in FAULTS {
            println!("{:14} {}", fault.name, fault.title);
        }
        return Ok(true);
    }
    let settings = Settings {
        broker: std::path::absolute(&arguments.broker)?,
        previous: arguments.previous.as_deref().map(std::path::absolute).transpose()?,
        dynamic: arguments.dynamic.as_deref().map(std::path::absolute).transpose()?,
        work: std::path::absolute(&arguments.work)?,
        fault_count: arguments.strikes,
        messages: arguments.messages,
    };
    let chosen = faults::choose(&arguments.faults, |program| settings.program(program).is_some())?;
    ensure!(settings.broker.is_file(), "there is no broker at {}; `make build` builds it", settings.broker.display());
    if !arguments.secluded {
        return linux_namespaces::enter();
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(async {
        // Handle both signals here, because the first process of a PID namespace ignores signals without a handler.
        let mut interrupt = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::interrupt())?;
        let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
        tokio::select! {
            done = drill(&settings, &chosen, arguments.runs, arguments.seed) => done,
            _ = interrupt.recv() => anyhow::bail!("interrupted"),
            _ = terminate.recv() => anyhow::bail!("told to end"),
        }
    })
}

async fn drill(settings: &Settings, chosen: &[&'static faults::Fault], runs: u32, seed: u64) -> Result<bool> {
    std::fs::create_dir_all(&settings.work)?;
    let network = std::sync::Arc::new(network::Network::build().await?);
    for kind in [volume::FileSystem::Ext4, volume::FileSystem::Xfs] {
        if chosen.iter().any(|fault| fault.shape.file_system == kind) {
            println!("power loss on this machine, {kind:?}: {}", volume::prove_power_loss(&settings.work, kind).await?);
        }
    }
    let mut rows: Vec<Row> = Vec::new();
    for fault in chosen {
        let mut row = Row::new(fault);
        println!("\n{} {}: {}", fault.name, fault.title, fault.how);
        for number in 0..runs {
            let outcome = run::run_once(settings, &network, fault, seed + u64::from(number)).await;
            println!("   run {}: {}", number + 1, outcome.summary());
            row.add(outcome);
        }
        println!("   {}", row.summary());
        rows.push(row);
        report::write(&rows)?;
    }
    println!("\n{}", report::table(&rows));
    Ok(rows.iter().all(Row::passed))
}
