//! `holdfast-broker single`: runs a one-node cluster with the web console, as a replacement for RabbitMQ's Docker
//! image.
//!
//! The member bootstraps its own cluster. Holdfast's image runs this command when it gets no arguments.
//!
//! - `env_vars`: what the variables of RabbitMQ's image mean here.
//! - `conf_files`, `rabbitmq_conf_mapping`: its configuration files, and what their keys mean here.
//! - `import_definitions`: what each start imports.
//! - `kafka_listener`, `kafka_settings`: the listener for Kafka clients, and what the variables of Kafka's images mean.
//! - `choose_data_dir`: where the data directory is.
//! - `drop_root`: how the image for Compose gets a data directory that it can write.
//! - `openwire_listener`: the listener for ActiveMQ's clients.
//! - `plugin_listeners`: the listeners for STOMP and MQTT.
//! - `prepare_data_dir`: the files that this command adds to the data directory.
//! - `bootstrap_and_readiness`: what happens between the member's start and its first client.

mod bootstrap_and_readiness;
mod choose_data_dir;
mod conf_files;
mod drop_root;
mod env_vars;
mod import_definitions;
mod kafka_listener;
pub(crate) mod kafka_settings;
mod openwire_listener;
mod plugin_listeners;
mod prepare_data_dir;
mod rabbitmq_conf_mapping;

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

use clap::{Args, value_parser};
use holdfast_server::config::audit::AuditConfig;
use holdfast_server::config::listeners::ListenerConfig;
use holdfast_server::config::shovel_allowlists::ShovelsConfig;
use holdfast_server::config::{
    Advertise, Config, Limits, Listen, Listeners, ManagementConfig, MemberConfig, RabbitmqCompatibility,
    activemq_compatibility, authentication, rabbitmq_compatibility,
};
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::monitoring::memory_limit_bytes;
use holdfast_server::run::{self, StartManagement};

pub(crate) use bootstrap_and_readiness::wait_for_first_start;
pub use choose_data_dir::config_in_image;
use choose_data_dir::{Choice, IMAGE_VOLUME};
use conf_files::Conf;
use env_vars::Variables;
use import_definitions::Definitions;
use kafka_settings::KafkaSettings;
use prepare_data_dir::Volume;
use rabbitmq_conf_mapping::{Listener, Settings};

/// Where Compose files for RabbitMQ mount its configuration.
const RABBITMQ_FOLDER: &str = "/etc/rabbitmq";

/// The data holds this name and address, so neither depends on the host. No other member exists to dial the address.
const MEMBER: &str = "holdfast";
const PEER_ADDRESS: &str = "localhost:5680";

/// Small, so that reserved segments do not fill the disks of small machines and test suites.
const SEGMENT_MIB: u64 = 16;
/// The journal needs this much to go on while publishers are blocked.
const MIN_DISK_FREE_BYTES: u64 = run::LOW_SPACE_SEGMENTS * (SEGMENT_MIB << 20);
const LOCK_WAIT_SECONDS: u64 = 15;
/// `docker stop` kills the process after ten seconds.
const SHUTDOWN_SECONDS: u64 = 5;

/// The options of `single`.
#[derive(Clone, Debug, Args)]
pub struct SingleArgs {
    /// Where the member keeps its data. Default: a mount for RabbitMQ's or Kafka's data, or else /var/lib/holdfast.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// If started as root, make this user the owner of the data directory, and then run as that user and group.
    #[arg(long, value_name = "ID", env = "HOLDFAST_RUN_AS")]
    run_as: Option<u32>,
    /// Definitions to import at each start: a file, or a directory of them. Default: load_definitions of rabbitmq.conf.
    #[arg(long, value_name = "PATH", env = "HOLDFAST_DEFINITIONS")]
    definitions: Option<OsString>,
    /// Address to listen on. Default: that of rabbitmq.conf, or every address.
    #[arg(long, value_name = "IP")]
    listen: Option<IpAddr>,
    /// Port of AMQP. Default: RABBITMQ_NODE_PORT, that of rabbitmq.conf, or 5672.
    #[arg(long, value_parser = value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Port of the console and the management API. Default: that of rabbitmq.conf, or 15672.
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..))]
    management_port: Option<u16>,
    /// Port of metrics and probes. Default: that of rabbitmq.conf, or 15692.
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..))]
    metrics_port: Option<u16>,
    /// Port of the admin API, which rabbitmqctl uses. It is only on 127.0.0.1.
    #[arg(long, value_name = "PORT", default_value_t = 5690, value_parser = value_parser!(u16).range(1..))]
    admin_port: u16,
    /// The RabbitMQ version to imitate: 3.13 or 4.3.
    #[arg(long, value_name = "VERSION", env = rabbitmq_compatibility::VARIABLE)]
    rabbitmq_compatibility: Option<RabbitmqCompatibility>,
    /// Apply ActiveMQ's conventions, such as ActiveMQ.DLQ and virtual topics, to AMQP 1.0 and STOMP clients.
    #[arg(long, env = activemq_compatibility::VARIABLE)]
    activemq_compatibility: bool,
    #[command(flatten)]
    kafka: kafka_listener::KafkaArgs,
    #[command(flatten)]
    openwire: openwire_listener::OpenWireArgs,
}

/// Runs the member until the process is told to stop.
pub fn single(args: &SingleArgs, management: StartManagement) -> Result<(), Failure> {
    let Choice { folder: data_dir, mut warnings } = choose_data_dir::choose(args.data_dir.as_deref());
    if let Some(user) = args.run_as.filter(|user| *user != 0 && rustix::process::geteuid().is_root()) {
        return Err(drop_root::continue_as(user, &data_dir));
    }
    let environment = |name: &str| std::env::var(name).ok();
    // Outside the image, that folder belongs to a real RabbitMQ.
    let is_in_image = args.data_dir.as_deref().is_none_or(|dir| dir == Path::new(IMAGE_VOLUME));
    let folder = is_in_image.then_some(Path::new(RABBITMQ_FOLDER));
    let (variables, conf) = (Variables::read(std::env::vars_os())?, Conf::read(folder, &environment)?);
    let settings = Settings::of(variables, conf, memory_limit_bytes())?;
    for warning in &settings.warnings {
        tracing::warn!("{warning}");
    }
    let volume = Volume::check(&data_dir)?;
    let definitions = definitions(args, &settings, folder, &volume)?;
    warnings.extend(definitions.warnings());
    for warning in &warnings {
        tracing::warn!("{warning}");
    }
    let mut config = Config {
        audit: AuditConfig::of_environment(&environment)?,
        authentication: authentication::of_environment(&environment)?,
        shovels: ShovelsConfig::of_environment(&environment)?,
        ..config(args, &settings, &volume, warnings)
    };
    args.kafka.add_to(&mut config, &settings.account);
    if let Some(login) = settings.anonymous.clone() {
        let clients = config.clients.get_or_insert_default();
        (clients.anonymous_user, clients.anonymous_password) = (Some(login.user), Some(login.password));
    }
    for plugin in &settings.plugins {
        let ip = args.listen.or(plugin.at.ip).or(settings.amqp.ip).unwrap_or(Ipv6Addr::UNSPECIFIED.into());
        let listen = Some(Listen::At(SocketAddr::new(ip, plugin.at.port)));
        config.set_listener(plugin.kind, ListenerConfig { listen, ..plugin.config.clone() });
    }
    args.openwire.add_to(&mut config, &settings.account);
    config.add_clients_of(&environment)?;
    let kafka = KafkaSettings::apply(args.kafka.take_from(&mut config, &settings.account), is_in_image, &mut config);
    let prepare = || {
        volume.prepare(&config)?;
        Ok(bootstrap_and_readiness::open(config.clone(), volume.clone(), settings, definitions.files, kafka))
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

/// A first start needs all definitions, or it would create `guest` in place of their users.
fn definitions(
    args: &SingleArgs,
    settings: &Settings,
    folder: Option<&Path>,
    volume: &Volume,
) -> Result<Definitions, Failure> {
    let named = match args.definitions.as_ref().filter(|path| !path.is_empty()) {
        Some(path) => vec![path.into()],
        None => settings.definitions.clone(),
    };
    // Older images of RabbitMQ load this file without a setting. Since nothing names it, it stops only a start that
    // would create `guest`.
    let implied = folder.map(|folder| folder.join("definitions.json")).filter(|file| named.is_empty() && file.exists());
    let are_needed = !volume.is_bootstrapped() && (implied.is_none() || settings.account.is_guest());
    let found = match implied {
        Some(file) => {
            Definitions::read(&[file]).unwrap_or_else(|why| Definitions { files: Vec::new(), skipped: vec![why] })
        }
        None => Definitions::read(&named)?,
    };
    if are_needed { found.complete() } else { Ok(found) }
}

fn config(args: &SingleArgs, settings: &Settings, volume: &Volume, console_warnings: Vec<String>) -> Config {
    let public = |port: Option<u16>, listener: Listener| {
        let ip = args.listen.or(listener.ip).unwrap_or(Ipv6Addr::UNSPECIFIED.into());
        Listen::At(SocketAddr::new(ip, port.unwrap_or(listener.port)))
    };
    let local = |port| Listen::At(SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port));
    Config {
        member: MemberConfig { name: MEMBER.into(), zone: String::new() },
        data_dir: volume.path().into(),
        // The first start draws it.
        cluster_id: None,
        audit: None,
        canary: None,
        min_cluster_epoch: 0,
        authentication: None,
        recover_after_seconds: 0,
        avoid_slow_members: None,
        log_level: None,
        listeners: Listeners {
            amqp: public(args.port, settings.amqp),
            amqps: Listen::Off,
            // It cannot be off, so it takes any free port.
            peer: local(0),
            admin: local(args.admin_port),
            http: public(args.metrics_port, settings.metrics),
        },
        management: Some(ManagementConfig {
            listen: public(args.management_port, settings.management),
            allow_remote_guest: true,
            console_warnings,
            ..ManagementConfig::default()
        }),
        clients: None,
        archive: None,
        source: None,
        shovels: None,
        peer_compression: None,
        rabbitmq_compatibility: args.rabbitmq_compatibility.unwrap_or_default(),
        activemq_compatibility: args.activemq_compatibility.then_some(true),
        advertise: Advertise { peer: PEER_ADDRESS.into(), ..Advertise::default() },
        tls: volume.tls_files(),
        limits: Limits {
            journal_segment_mib: SEGMENT_MIB,
            lock_wait_seconds: LOCK_WAIT_SECONDS,
            shutdown_seconds: SHUTDOWN_SECONDS,
            memory_high_watermark_bytes: settings.memory_high_watermark_bytes,
            disk_free_limit_bytes: settings.disk_free_limit_bytes.map(|bytes| bytes.max(MIN_DISK_FREE_BYTES)),
            ..Limits::default()
        },
    }
}
