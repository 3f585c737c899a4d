//! `holdfast-broker dev`: runs a development cluster on one machine, with a process for each member.

mod archive_options;
mod client_addresses;
mod cluster_layout;
mod example_commands;
mod member_logs;
mod protocol_listeners;
mod supervisor;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use holdfast_server::config::shovel_allowlists::ShovelsConfig;
use holdfast_server::config::{RabbitmqCompatibility, activemq_compatibility, rabbitmq_compatibility};
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::storage::data_dir::DataDir;

use archive_options::ArchiveArgs;
use cluster_layout::Layout;
use supervisor::Supervisor;

/// The options of `dev`.
#[derive(Clone, Debug, Args)]
pub struct DevArgs {
    /// Where the members keep their data. Default: a temporary directory, which is removed at the end.
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Number of members.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=7))]
    pub members: u16,
    /// AMQP port of the first member. The other listeners take ports up to 160 above it. 0 chooses free ports.
    #[arg(long, default_value_t = 5672)]
    pub port: u16,
    /// Address to listen on.
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    pub listen: IpAddr,
    /// A file of definitions to import, for example one that RabbitMQ has exported.
    #[arg(long, value_name = "FILE")]
    pub definitions: Option<PathBuf>,
    /// Worker threads for the Raft groups of each member. Default: one for every two cores, at most four.
    #[arg(long)]
    pub workers: Option<usize>,
    /// Restart a member whose process exits unexpectedly.
    #[arg(long)]
    pub respawn: bool,
    /// Listeners that must start, separated by commas, on ports counted from --port. MQTT, STOMP and OpenWire also
    /// start without it, if their ports are free. Without a login, their clients on loopback are `guest`.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = protocol_listeners::names())]
    pub listeners: Vec<String>,
    /// The RabbitMQ version to imitate: 3.13 or 4.3.
    #[arg(long, value_name = "VERSION", env = rabbitmq_compatibility::VARIABLE)]
    pub rabbitmq_compatibility: Option<RabbitmqCompatibility>,
    /// Apply ActiveMQ's conventions, such as ActiveMQ.DLQ and virtual topics, to AMQP 1.0 and STOMP clients.
    #[arg(long, env = activemq_compatibility::VARIABLE)]
    pub activemq_compatibility: bool,
    #[command(flatten)]
    archives: ArchiveArgs,
}

/// How long to wait for another `dev` to release the data directory.
const LOCK_WAIT: Duration = Duration::from_secs(15);

fn unreadable(definitions: &Path, error: &std::io::Error) -> Failure {
    let problem = format!("cannot read the definitions {}: {error}", definitions.display());
    Failure::new(ExitKind::Config, problem, "check the path given with --definitions")
}

/// Starts the cluster, and stops it at the end.
pub fn dev(args: DevArgs) -> Result<(), Failure> {
    holdfast_server::monitoring::logging::start("warn");
    if let Some(file) = &args.definitions {
        std::fs::read(file).map_err(|error| unreadable(file, &error))?;
    }
    // The members inherit the variable. An error in it is reported once, and before they start.
    holdfast_server::config::audit::AuditConfig::of_environment(&|name| std::env::var(name).ok())?;
    holdfast_server::config::authentication::of_environment(&|name| std::env::var(name).ok())?;
    holdfast_server::config::peer_compression_env::of_environment(&|name| std::env::var(name).ok())?;
    ShovelsConfig::of_environment(&|name| std::env::var(name).ok())?;
    let archives = args.archives.prepare()?;
    // A member ends when the *thread* that has started it ends. This thread starts all members, since it lasts as long
    // as the process.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(ExitKind::Internal, format!("cannot start: {error}"), "try again"))?;
    let temporary = match args.data_dir {
        Some(_) => None,
        None => Some(tempfile::Builder::new().prefix("holdfast-dev-").tempdir().map_err(no_temporary)?),
    };
    let dir = match (&args.data_dir, &temporary) {
        (Some(dir), _) => std::path::absolute(dir).unwrap_or_else(|_| dir.clone()),
        (None, Some(temporary)) => temporary.path().to_path_buf(),
        (None, None) => unreachable!("one of them is there"),
    };
    let lock = DataDir::open_for_dev(&dir, LOCK_WAIT)?;
    let result = runtime.block_on(async {
        let layout = Layout::plan(&args, archives, lock.path())?;
        Supervisor::new(layout, args.respawn)?.supervise().await
    });
    drop(temporary);
    result
}

fn no_temporary(error: std::io::Error) -> Failure {
    Failure::new(ExitKind::Io, format!("cannot make a temporary directory: {error}"), "give one with --data-dir")
}
