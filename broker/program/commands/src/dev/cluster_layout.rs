//! Chooses the ports, files and configuration of each member of a local development cluster (`holdfast-broker dev`).

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};

use holdfast_server::clock_and_randomness::random_u64;
use holdfast_server::config::listeners::{KAFKA, ListenerConfig, ListenerKind, OPENWIRE};
use holdfast_server::config::shovel_allowlists::ShovelsConfig;
use holdfast_server::config::{Advertise, Config, Limits, Listen, Listeners, ManagementConfig, MemberConfig, TlsFiles};
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::network::fd_budget::max_clients;
use holdfast_server::network::listen::{MANAGEMENT, port_in_use};
use holdfast_server::security::local_ca::LocalCa;
use holdfast_server::storage::data_dir::DEV_CLUSTER_ID;
use serde_json::{Value, json};

use super::DevArgs;
use super::archive_options::Archives;
use super::protocol_listeners;

/// Distance from the AMQP ports to those of links, admin API and probes. There are fewer than ten members, so the
/// ranges do not overlap.
const PEER_OFFSET: u16 = 100;
const ADMIN_OFFSET: u16 = 110;
const HTTP_OFFSET: u16 = 120;
/// Unless the first AMQP port is RabbitMQ's: Kafka's own ports are then used if they are free.
const KAFKA_OFFSET: u16 = 10;
/// Distance to the ports of the management API. If the first AMQP port is RabbitMQ's, RabbitMQ's management port is
/// used instead.
const MANAGEMENT_OFFSET: u16 = 130;
pub(super) const RABBITMQ_PORTS: (u16, u16) = (5672, 15672);
/// Number of ports that a cluster uses, from its first one on.
const BLOCK_PORTS: u16 = 160;
/// Where `--port 0` looks for free ports. Systems use higher ports for outgoing connections, and such a connection
/// could take a port before the member starts.
const FREE_PORTS: std::ops::Range<u16> = 10_000..32_000;
/// Small, so that reserved segments do not fill the disks of small machines and test suites.
const SEGMENT_MIB: u64 = 16;
/// Shovels and federation links may reach other brokers on this machine.
const LOOPBACK: [&str; 2] = ["127.0.0.0/8:*", "[::1]:*"];

/// One planned member.
#[derive(Clone, Debug)]
pub struct MemberPlan {
    pub name: String,
    pub zone: String,
    pub amqp: SocketAddr,
    /// `None` if its port is in use.
    pub kafka: Option<SocketAddr>,
    pub peer: SocketAddr,
    pub admin: SocketAddr,
    pub http: SocketAddr,
    /// RabbitMQ's management API.
    pub management: SocketAddr,
    pub listeners: protocol_listeners::PlannedListeners,
    pub config_file: PathBuf,
    pub data_dir: PathBuf,
}

/// The planned cluster. Its certificates and configuration files are already on the disk.
#[derive(Debug)]
pub struct Layout {
    pub dir: PathBuf,
    pub cluster_id: String,
    pub members: Vec<MemberPlan>,
    /// The certificate and key for the admin API.
    pub admin: TlsFiles,
    pub archives: Archives,
}

impl Layout {
    /// Chooses free ports, and writes certificates and configurations to `dir`.
    pub fn plan(args: &DevArgs, archives: Archives, dir: &Path) -> Result<Self, Failure> {
        refuse_other_count(args.members, dir)?;
        let members = plan_members(args, dir)?;
        let cluster_id = cluster_id(dir)?;
        let ca = LocalCa::load_or_create(&dir.join("certificates"))?;
        let ip = args.listen.to_string();
        let hosts = ["localhost", "127.0.0.1", "::1", &ip];
        // One member loads the definitions for the whole cluster.
        let mut definitions = args.definitions.as_ref().map(|file| std::path::absolute(file).unwrap_or(file.clone()));
        let mut source = archives.source.clone();
        // The data has the addresses of an earlier run, which may have had other ports.
        let has_data = members.iter().any(|member| member.data_dir.exists());
        for member in &members {
            let tls = ca.issue(&member.name, &hosts)?;
            let mut config = member.config(tls, &cluster_id, args.workers, definitions.take());
            config.rabbitmq_compatibility = args.rabbitmq_compatibility.unwrap_or_default();
            config.activemq_compatibility = args.activemq_compatibility.then_some(true);
            protocol_listeners::add_to(&mut config, &member.listeners);
            (config.archive, config.source) = (archives.own.clone(), source.take());
            let anonymous_user = args.listen.is_loopback().then(|| "guest".to_owned());
            config.clients.get_or_insert_default().anonymous_user.clone_from(&anonymous_user);
            if let Some(address) = member.kafka {
                config.set_listener(
                    &KAFKA,
                    ListenerConfig { listen: Some(Listen::At(address)), anonymous_user, ..Default::default() },
                );
            }
            if has_data {
                let others = members.iter().filter(|other| other.name != member.name);
                config.advertise.others = others.map(|other| (other.name.clone(), other.peer.to_string())).collect();
            }
            write(&member.config_file, &config.to_yaml())?;
        }
        let admin = ca.issue("admin", &["admin.localhost"])?;
        Ok(Self { dir: dir.into(), cluster_id, members, admin, archives })
    }

    /// The contents of `dev.json`. `pids` are those of the members' processes, in order.
    pub fn describe(&self, pids: &[Option<u32>]) -> Value {
        let members: Vec<Value> = self.members.iter().zip(pids).map(|(member, pid)| member.describe(*pid)).collect();
        json!({
            "clusterId": self.cluster_id,
            "pid": std::process::id(),
            "user": "guest",
            "password": "guest",
            "tls": { "ca": self.admin.ca, "cert": self.admin.cert, "key": self.admin.key },
            "members": members,
        })
    }

    /// Writes `dev.json` atomically.
    pub fn write_description(&self, pids: &[Option<u32>]) -> Result<(), Failure> {
        let (target, fresh) = (self.dir.join("dev.json"), self.dir.join("dev.json.new"));
        write(&fresh, &format!("{:#}\n", self.describe(pids)))?;
        std::fs::rename(&fresh, &target).map_err(|error| cannot_write(&target, &error))
    }

    /// Removes `dev.json`, which exists only while the cluster runs.
    pub fn remove_description(&self) {
        let _ = std::fs::remove_file(self.dir.join("dev.json"));
    }
}

impl MemberPlan {
    fn config(&self, tls: TlsFiles, cluster_id: &str, workers: Option<usize>, definitions: Option<PathBuf>) -> Config {
        let management = ManagementConfig {
            listen: Listen::At(self.management),
            definitions_user: definitions.is_some().then(|| "guest".to_owned()),
            definitions,
            allow_remote_guest: true,
            ..Default::default()
        };
        Config {
            member: MemberConfig { name: self.name.clone(), zone: self.zone.clone() },
            data_dir: self.data_dir.clone(),
            cluster_id: Some(cluster_id.to_owned()),
            audit: None,
            canary: None,
            min_cluster_epoch: 0,
            authentication: None,
            recover_after_seconds: 600,
            avoid_slow_members: None,
            log_level: None,
            listeners: Listeners {
                amqp: Listen::At(self.amqp),
                amqps: Listen::Off,
                peer: Listen::At(self.peer),
                admin: Listen::At(self.admin),
                http: Listen::At(self.http),
            },
            management: Some(management),
            clients: None,
            archive: None,
            source: None,
            shovels: Some(ShovelsConfig { allow: LOOPBACK.map(Into::into).into(), ..ShovelsConfig::default() }),
            peer_compression: None,
            rabbitmq_compatibility: Default::default(),
            activemq_compatibility: None,
            advertise: Advertise { peer: self.peer.to_string(), ..Advertise::default() },
            tls,
            limits: Limits {
                // The members inherit the limit on open files, and would warn that it is too low for the default.
                connections: max_clients(Limits::default().connections),
                journal_segment_mib: SEGMENT_MIB,
                workers,
                ..Limits::default()
            },
        }
    }

    fn describe(&self, pid: Option<u32>) -> Value {
        json!({
            "name": self.name,
            "zone": self.zone,
            "pid": pid,
            "amqp": self.amqp,
            "kafka": self.kafka,
            "peer": self.peer,
            "admin": self.admin,
            "http": self.http,
            "listeners": self.listeners.iter().map(|(kind, address)| (kind.key, address)).collect::<BTreeMap<_, _>>(),
            "management": self.management,
            "config": self.config_file,
            "dataDir": self.data_dir,
        })
    }
}

fn plan_members(args: &DevArgs, dir: &Path) -> Result<Vec<MemberPlan>, Failure> {
    let at = |first: u16| (0..args.members).map(|number| plan_member(args, first, dir, number)).collect();
    if args.port != 0 {
        return at(args.port);
    }
    let start = random_u64().map_err(|error| cannot_write(dir, &error))?;
    let blocks = u64::from((FREE_PORTS.end - FREE_PORTS.start) / BLOCK_PORTS);
    let mut last = None;
    for step in 0..blocks {
        let first = FREE_PORTS.start + BLOCK_PORTS * (start.wrapping_add(step) % blocks) as u16;
        // The members bind their ports later. A UDP port keeps other `dev` processes from this block until this one ends.
        let Ok(reservation) = UdpSocket::bind((Ipv4Addr::LOCALHOST, first)) else { continue };
        match at(first) {
            Err(failure) if failure.kind == ExitKind::Unavailable => last = Some(failure),
            planned => {
                std::mem::forget(reservation);
                return planned;
            }
        }
    }
    Err(last.unwrap_or_else(|| Failure::new(ExitKind::Unavailable, "there are no free ports", "give one with --port")))
}

/// Plans a member. Its ports are counted from `first`, and must be free.
fn plan_member(args: &DevArgs, first: u16, dir: &Path, number: u16) -> Result<MemberPlan, Failure> {
    let name = member_name(number);
    let config_file = config_file(dir, number);
    let port = |offset: u16, purpose: &str| {
        let wanted = first.checked_add(offset + number).ok_or_else(|| {
            let problem = format!("--port {first} leaves no room for the other ports above it");
            Failure::new(ExitKind::Config, problem, "choose a port below 65000")
        })?;
        free(SocketAddr::new(args.listen, wanted), purpose)
    };
    let optional_port = |offset: u16, kind: &ListenerKind| {
        // From the fourth member on, STOMP's usual ports are those of OpenWire.
        let is_taken = kind.key == OPENWIRE.key && args.members > 3;
        let usual =
            (first == RABBITMQ_PORTS.0 && !is_taken).then_some(SocketAddr::new(args.listen, kind.port + number));
        usual.and_then(|address| free(address, kind.key).ok()).or_else(|| port(offset, kind.key).ok())
    };
    Ok(MemberPlan {
        amqp: port(0, "amqp")?,
        kafka: optional_port(KAFKA_OFFSET, &KAFKA),
        peer: port(PEER_OFFSET, "peer")?,
        admin: port(ADMIN_OFFSET, "admin")?,
        http: port(HTTP_OFFSET, "http")?,
        listeners: protocol_listeners::plan(args, port, optional_port)?,
        management: match RABBITMQ_PORTS {
            (amqp, management) if amqp == first => free(SocketAddr::new(args.listen, management + number), MANAGEMENT)?,
            _ => port(MANAGEMENT_OFFSET, MANAGEMENT)?,
        },
        zone: format!("zone-{}", number + 1),
        config_file,
        data_dir: dir.join(&name),
        name,
    })
}

fn member_name(number: u16) -> String {
    format!("dev-{number}")
}

fn config_file(dir: &Path, number: u16) -> PathBuf {
    dir.join(format!("{}.yaml", member_name(number)))
}

/// The number of members cannot be changed later.
fn refuse_other_count(wanted: u16, dir: &Path) -> Result<(), Failure> {
    let configured = (0..u16::MAX).take_while(|number| config_file(dir, *number).exists()).count();
    let with_data = (0..u16::MAX).take_while(|number| dir.join(member_name(*number)).exists()).count();
    // Without the configurations, a member that has no data may have lost it.
    let there = if configured > 0 { configured } else { with_data.max(wanted.into()) };
    if there == usize::from(wanted) {
        return Ok(());
    }
    let problem = format!("the cluster in {} has {there} members, not {wanted}", dir.display());
    Err(Failure::new(ExitKind::Config, problem, format!("write --members {there}, or give another --data-dir")))
}

/// Returns the address if no process listens on it.
fn free(address: SocketAddr, purpose: &str) -> Result<SocketAddr, Failure> {
    match holdfast_os::check_address_free(address) {
        Ok(()) => Ok(address),
        Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {
            Err(port_in_use(address, purpose, "with --port (0 takes free ones)"))
        }
        Err(error) => Err(Failure::new(
            ExitKind::Unavailable,
            format!("cannot listen on {address} ({purpose}): {error}"),
            "choose another --port or --listen",
        )),
    }
}

/// The cluster id in this directory, or a new one.
fn cluster_id(dir: &Path) -> Result<String, Failure> {
    let path = dir.join(DEV_CLUSTER_ID);
    if let Ok(id) = std::fs::read_to_string(&path) {
        return Ok(id.trim().to_string());
    }
    let random = random_u64().map_err(|error| cannot_write(&path, &error))?;
    let id = format!("dev-{random:016x}");
    write(&path, &format!("{id}\n"))?;
    Ok(id)
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    std::fs::write(path, text).map_err(|error| cannot_write(path, &error))
}

fn cannot_write(path: &Path, error: &std::io::Error) -> Failure {
    let problem = format!("cannot write {}: {error}", path.display());
    Failure::new(ExitKind::Io, problem, "check the directory given with --data-dir")
}
