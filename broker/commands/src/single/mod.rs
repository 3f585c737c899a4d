//! `holdfast-broker single`: one member with its console, which founds its own cluster. The image runs it when it gets
//! no arguments, and then stands in for RabbitMQ's image.
//!
//! - `variables`: what the variables of RabbitMQ's image mean here.
//! - `volume`: the files that this command adds to the data directory.
//! - `opening`: what happens between the member's start and its first client.

mod opening;
mod variables;
mod volume;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use clap::{Args, value_parser};
use holdfast_member::config::shovels::ShovelsConfig;
use holdfast_member::config::{Advertise, Config, Limits, Listen, Listeners, ManagementConfig, MemberConfig};
use holdfast_member::failure::{ExitKind, Failure};
use holdfast_member::run::{self, StartManagement};

pub(crate) use opening::wait_for_first_start;
use variables::Variables;
use volume::Volume;

/// The volume of the image.
const IMAGE_VOLUME: &str = "/var/lib/holdfast";
/// Where Compose files for RabbitMQ mount things, and what becomes of those here.
const RABBITMQ_FOLDERS: [(&str, &str); 2] = [
    ("/var/lib/rabbitmq", "the data is in /var/lib/holdfast, so mount the volume there"),
    ("/etc/rabbitmq", "configuration, plugins and definitions in it have no effect"),
];

/// The data holds this name, id and address, so none depends on the host. No other member exists to dial the address.
const MEMBER: &str = "holdfast";
const CLUSTER_ID: &str = holdfast_engine::SINGLE_CLUSTER_ID;
const PEER_ADDRESS: &str = "localhost:5680";

/// Small, so that reserved segments do not fill the disks of small machines and test suites.
const SEGMENT_MIB: u64 = 16;
const LOCK_WAIT_SECONDS: u64 = 15;
/// `docker stop` kills the process after ten seconds.
const SHUTDOWN_SECONDS: u64 = 5;

/// The options of `single`.
#[derive(Clone, Debug, Args)]
pub struct SingleArgs {
    /// Where the member keeps its data.
    #[arg(long, value_name = "DIR", default_value = IMAGE_VOLUME)]
    data_dir: PathBuf,
    /// Address to listen on; `::` is every address.
    #[arg(long, value_name = "IP", default_value = "::")]
    listen: IpAddr,
    /// Port of AMQP. Default: RABBITMQ_NODE_PORT, or 5672.
    #[arg(long, value_parser = value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Port of the console and the management API.
    #[arg(long, value_name = "PORT", default_value_t = 15672, value_parser = value_parser!(u16).range(1..))]
    management_port: u16,
    /// Port of metrics and probes.
    #[arg(long, value_name = "PORT", default_value_t = 15692, value_parser = value_parser!(u16).range(1..))]
    metrics_port: u16,
    /// Port of the admin API, which rabbitmqctl uses. It is only on 127.0.0.1.
    #[arg(long, value_name = "PORT", default_value_t = 5690, value_parser = value_parser!(u16).range(1..))]
    admin_port: u16,
}

/// Runs the member until the process is told to stop.
pub fn single(args: &SingleArgs, management: StartManagement) -> Result<(), Failure> {
    let variables = Variables::read(std::env::vars_os())?;
    for warning in &variables.warnings {
        tracing::warn!("{warning}");
    }
    if args.data_dir == Path::new(IMAGE_VOLUME) {
        for (folder, consequence) in RABBITMQ_FOLDERS.iter().filter(|(folder, _)| Path::new(folder).exists()) {
            tracing::warn!("{folder} is not used: {consequence}");
        }
    }
    let volume = Volume::check(&args.data_dir)?;
    let shovels = ShovelsConfig::of_environment(&|name| std::env::var(name).ok())?;
    let config = Config { shovels, ..config(args, args.port.unwrap_or(variables.port), &volume) };
    let prepare = || {
        volume.prepare(&config)?;
        Ok(opening::open(config.clone(), volume.clone(), variables.account))
    };
    run::run_prepared(&config, management, prepare).map_err(|failure| match failure.kind {
        // The usual remedy names keys of a configuration file.
        ExitKind::Unavailable => {
            let remedy =
                "free the port, or choose with --listen, --port, --management-port, --metrics-port and --admin-port";
            Failure { remedy: remedy.into(), ..failure }
        }
        _ => failure,
    })
}

/// The configuration of the single member in this container, if one has been started.
pub fn config_in_image() -> Option<PathBuf> {
    Some(volume::config_file(Path::new(IMAGE_VOLUME))).filter(|file| file.exists())
}

fn config(args: &SingleArgs, amqp_port: u16, volume: &Volume) -> Config {
    let public = |port| Listen::At(SocketAddr::new(args.listen, port));
    let local = |port| Listen::At(SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port));
    Config {
        member: MemberConfig { name: MEMBER.into(), zone: String::new() },
        data_dir: volume.path().into(),
        cluster_id: Some(CLUSTER_ID.into()),
        min_cluster_epoch: 0,
        recover_after_seconds: 0,
        listeners: Listeners {
            amqp: public(amqp_port),
            amqps: Listen::Off,
            // It cannot be off, so it takes any free port.
            peer: local(0),
            admin: local(args.admin_port),
            http: public(args.metrics_port),
        },
        management: Some(ManagementConfig { listen: public(args.management_port), ..ManagementConfig::default() }),
        clients: None,
        archive: None,
        source: None,
        shovels: None,
        advertise: Advertise { peer: PEER_ADDRESS.into(), ..Advertise::default() },
        tls: volume.tls_files(),
        limits: Limits {
            journal_segment_mib: SEGMENT_MIB,
            lock_wait_seconds: LOCK_WAIT_SECONDS,
            shutdown_seconds: SHUTDOWN_SECONDS,
            ..Limits::default()
        },
    }
}
