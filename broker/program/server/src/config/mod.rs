//! The configuration file of `holdfast-broker run`, in YAML. Every key is checked, and every error names the file, the
//! key and a valid value.
//!
//! ```yaml
//! member: {name: demo-0-0, zone: zone-1}      # HOLDFAST_MEMBER and HOLDFAST_ZONE override these
//! dataDir: /var/lib/holdfast
//! listeners: {amqp: "[::]:5672", amqps: "[::]:5671", peer: "[::]:5680", admin: "[::]:5690", http: "[::]:15692"}
//! management: {listen: "[::]:15672", listenTls: "[::]:15671"}
//! clients: {tls: {cert: /etc/holdfast/clients/tls.crt, key: /etc/holdfast/clients/tls.key}}
//! advertise: {peer: "demo-0-0.demo-nodes.ns.svc:5680"}
//! tls: {ca: /etc/holdfast/tls/ca.crt, cert: /etc/holdfast/tls/tls.crt, key: /etc/holdfast/tls/tls.key}
//! ```

pub mod activemq_compatibility;
pub mod archive;
pub mod audit;
pub mod authentication;
pub mod canary;
pub mod container_networks;
pub mod kafka_topics;
pub mod listeners;
mod parse_yaml;
pub mod peer_compression_env;
pub mod proxy_protocol;
pub mod rabbitmq_compatibility;
pub(crate) mod reloadable;
pub mod shovel_allowlists;

pub use holdfast_store::utf8_utf16_decoding;

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use holdfast_admin::LiveLimits;
use holdfast_admin::authentication_config::Authentication;
use holdfast_engine::CertificateUsers;
use holdfast_engine::Compression;
use holdfast_engine::MAX_WORKERS;
pub use holdfast_machines::meta::RabbitmqCompatibility;
use serde::de::value::MapDeserializer;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::config::archive::{ArchiveConfig, SourceConfig};
use crate::config::canary::CanaryConfig;
use crate::config::parse_yaml::{ConfigError, Node};
use crate::config::shovel_allowlists::ShovelsConfig;
use crate::fatal_error::{ExitKind, Failure};
use crate::monitoring::logging::LogLevel;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Config {
    #[serde(default, deserialize_with = "section")]
    pub member: MemberConfig,
    /// Journal, checkpoints and identity. Only one process can use it at a time.
    pub data_dir: PathBuf,
    /// The cluster that the data directory must belong to, if known. A start on another cluster's directory is refused.
    /// An empty directory is always accepted.
    #[serde(default)]
    pub cluster_id: Option<String>,
    /// The lowest epoch that the data directory may have. If a forced recovery has continued the cluster without this
    /// directory, the directory has an earlier epoch, and the start is refused. An empty directory is always accepted.
    #[serde(default)]
    pub min_cluster_epoch: u64,
    /// Queues with `ha-promote-on-failure: always` continue by themselves from the remaining replicas after this many
    /// seconds without a majority. 0: never.
    #[serde(default = "recover_after_seconds")]
    pub recover_after_seconds: u64,
    /// Whether this member gives up its leaderships while it is much slower than its peers. Default: true. If this is
    /// `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub avoid_slow_members: Option<bool>,
    /// `RUST_LOG` overrides it. If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, deserialize_with = "any_case", skip_serializing_if = "Option::is_none")]
    pub log_level: Option<LogLevel>,
    #[serde(default, deserialize_with = "section")]
    pub listeners: Listeners,
    /// If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<CanaryConfig>,
    /// If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub management: Option<ManagementConfig>,
    /// If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<ClientsConfig>,
    /// If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<Authentication>,
    /// If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveConfig>,
    /// If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceConfig>,
    /// If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shovels: Option<ShovelsConfig>,
    #[serde(deserialize_with = "section")]
    pub advertise: Advertise,
    /// If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, deserialize_with = "any_case", skip_serializing_if = "Option::is_none")]
    pub peer_compression: Option<Compression>,
    /// If this is unset, the key is not written, since earlier releases refuse it.
    #[serde(default, with = "rabbitmq_compatibility", skip_serializing_if = "RabbitmqCompatibility::is_unset")]
    pub rabbitmq_compatibility: RabbitmqCompatibility,
    /// If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activemq_compatibility: Option<bool>,
    #[serde(deserialize_with = "section")]
    pub tls: TlsFiles,
    #[serde(default, deserialize_with = "section")]
    pub limits: Limits,
    /// If this is `None`, the key is not written, since earlier releases refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<audit::AuditConfig>,
}

/// Reads a key without a value as an empty section: all keys in the section may be commented out.
fn section<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<T, D::Error> {
    match Option::deserialize(deserializer)? {
        Some(section) => Ok(section),
        None => T::deserialize(MapDeserializer::new(std::iter::empty::<(&str, &str)>())),
    }
}

/// Reads a word such as `INFO` as the variant that has this name in lower case.
fn any_case<'de, D: Deserializer<'de>, T: DeserializeOwned>(deserializer: D) -> Result<T, D::Error> {
    let word = Option::<String>::deserialize(deserializer)?.map(|word| word.trim().to_ascii_lowercase());
    serde_json::from_value(word.into()).map_err(D::Error::custom)
}

/// The default of `recoverAfterSeconds`, and of `spec.health.recoverAfterSeconds` in a `MessageQueueCluster`.
pub(crate) fn recover_after_seconds() -> u64 {
    600
}

/// The name and place of this member.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct MemberConfig {
    /// Unique in the cluster. The bootstrap request uses this name.
    pub name: String,
    /// The failure domain. The replicas of a queue are spread over zones.
    pub zone: String,
}

/// The listening addresses. `[::]` accepts IPv4 too.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Listeners {
    /// AMQP without TLS.
    pub amqp: Listen,
    /// AMQP with TLS.
    pub amqps: Listen,
    /// Links from other members, with mutual TLS.
    pub peer: Listen,
    /// The admin API, with mutual TLS.
    pub admin: Listen,
    /// Probes and metrics, without TLS.
    pub http: Listen,
}

impl Default for Listeners {
    fn default() -> Self {
        let any = Listen::on_every_address;
        Self { amqp: any(5672), amqps: any(5671), peer: any(5680), admin: any(5690), http: any(15692) }
    }
}

/// RabbitMQ's management API, and the console.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ManagementConfig {
    /// Where it listens, without TLS. RabbitMQ's port is 15672.
    pub listen: Listen,
    /// Where it listens with TLS, with the certificate that AMQP clients see. RabbitMQ's port is 15671.
    pub listen_tls: Listen,
    /// A file of definitions that the member imports whenever it starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub definitions: Option<PathBuf>,
    /// The user who gets all permissions in the virtual hosts that this file creates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub definitions_user: Option<String>,
    /// Imports do not restrict `guest` with the password `guest` to localhost.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_remote_guest: bool,
    /// What a single member has found wrong at its start. It is no key of the file.
    #[serde(skip)]
    pub console_warnings: Vec<String>,
}

/// How clients log in.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ClientsConfig {
    /// The certificate for listeners with TLS. Default: that of the member.
    pub tls: Option<ClientTls>,
    /// The user of clients that log in without a name (SASL ANONYMOUS). By default they cannot.
    pub anonymous_user: Option<String>,
    /// If it is set, they get in only while that user has this password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anonymous_password: Option<String>,
    /// By the keys of [`listeners::KINDS`]. If there are none, the key is not written, since earlier releases refuse it.
    #[serde(deserialize_with = "section", skip_serializing_if = "BTreeMap::is_empty")]
    pub listeners: BTreeMap<String, listeners::ListenerConfig>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy_protocol: Option<proxy_protocol::Proxies>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kafka_topics: Option<kafka_topics::KafkaTopics>,
    /// Those of a single member besides `listeners.kafka`. It is no key of the file.
    #[serde(skip)]
    pub further_kafka_listeners: Vec<listeners::ListenerConfig>,
}

/// The certificate that clients see, and the CAs that sign clients' own certificates. All files are PEM files.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClientTls {
    /// The certificate, followed by intermediate certificates.
    pub cert: PathBuf,
    pub key: PathBuf,
    /// The CAs of the clients' certificates. With them, clients can log in without a password (SASL EXTERNAL).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
    /// The part of a client's certificate that names its user.
    #[serde(default, deserialize_with = "any_case")]
    pub login_from: LoginFrom,
    /// Whether clients log in with a certificate. By default they may, but only as users without a password.
    #[serde(default, deserialize_with = "any_case", skip_serializing_if = "Option::is_none")]
    pub login: Option<CertificateLogin>,
    /// The user with whom the cluster was bootstrapped, and whom no certificate may name. `login` needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_user: Option<String>,
}

impl ClientTls {
    pub fn new(cert: PathBuf, key: PathBuf) -> Self {
        Self { cert, key, ca: None, login_from: LoginFrom::default(), login: None, default_user: None }
    }

    /// The file of the CAs, unless clients are not asked for a certificate.
    pub fn ca_path(&self) -> Option<&Path> {
        self.ca.as_deref().filter(|_| self.login != Some(CertificateLogin::Off))
    }

    /// Who can log in with a certificate.
    pub fn users(&self) -> CertificateUsers {
        self.login.and(self.default_user.clone()).map(CertificateUsers::AllBut).unwrap_or_default()
    }
}

/// Whether AMQP clients log in with a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CertificateLogin {
    Off,
    Optional,
    /// A client without a certificate cannot connect over TLS.
    Required,
}

/// The part of a client's certificate that names its user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LoginFrom {
    /// The common name of its subject.
    #[default]
    #[serde(alias = "commonname")]
    CommonName,
    /// The whole subject, such as `CN=orders,O=Shop`.
    #[serde(alias = "distinguishedname")]
    DistinguishedName,
    /// A subject alternative name of this kind.
    Dns,
    Email,
    Uri,
}

impl Config {
    /// The file of definitions to import at the start.
    pub fn definitions(&self) -> Option<&Path> {
        self.management.as_ref()?.definitions.as_deref()
    }

    pub fn management(&self) -> Listen {
        self.management.as_ref().map_or(Listen::Off, |management| management.listen)
    }

    pub fn management_tls(&self) -> Listen {
        self.management.as_ref().map_or(Listen::Off, |management| management.listen_tls)
    }

    /// The certificate that clients see, if it is not that of the member.
    pub fn client_tls(&self) -> Option<&ClientTls> {
        self.clients.as_ref()?.tls.as_ref()
    }
}

impl Default for ManagementConfig {
    fn default() -> Self {
        Self {
            listen: Listen::Off,
            listen_tls: Listen::Off,
            definitions: None,
            definitions_user: None,
            allow_remote_guest: false,
            console_warnings: Vec::new(),
        }
    }
}

/// One listener: an address, or `off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Listen {
    Off,
    At(SocketAddr),
}

impl Listen {
    fn on_every_address(port: u16) -> Self {
        Self::At(SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), port))
    }

    pub fn address(self) -> Option<SocketAddr> {
        match self {
            Self::Off => None,
            Self::At(address) => Some(address),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("`{text}` is not an address to listen on; write an IP address and a port such as \"[::]:5672\", or off")]
pub struct InvalidListen {
    text: String,
}

impl TryFrom<String> for Listen {
    type Error = InvalidListen;

    fn try_from(text: String) -> Result<Self, InvalidListen> {
        let address = without_scheme(&text);
        // Without quotes, YAML 1.1 reads `off` as `false`.
        if ["off", "no", "false"].iter().any(|word| address.eq_ignore_ascii_case(word)) {
            return Ok(Self::Off);
        }
        let port = address.strip_prefix("*:").or(address.strip_prefix(':')).unwrap_or(address);
        match port.parse() {
            Ok(port) => Ok(Self::on_every_address(port)),
            Err(_) => SocketAddr::from_str(address).map(Self::At).map_err(|_| InvalidListen { text }),
        }
    }
}

impl From<Listen> for String {
    fn from(listen: Listen) -> Self {
        match listen {
            Listen::Off => "off".into(),
            Listen::At(address) => address.to_string(),
        }
    }
}

/// The address at which other members reach this one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Advertise {
    /// `host:port` of the peer listener. The certificate must be valid for the host.
    pub peer: String,
    /// The `peer` of the other members by their names, for a cluster whose addresses have all changed. If it is empty,
    /// the key is not written, since earlier releases refuse it.
    #[serde(default, deserialize_with = "section", skip_serializing_if = "BTreeMap::is_empty")]
    pub others: BTreeMap<String, String>,
}

/// PEM files.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TlsFiles {
    /// The CAs that sign the certificates of members and administrators.
    pub ca: PathBuf,
    /// This member's certificate, followed by intermediate certificates.
    pub cert: PathBuf,
    pub key: PathBuf,
}

const LONGEST_SCRUB_INTERVAL_SECONDS: u64 = 365 * 24 * 3600;

/// Limits. The defaults suit most clusters.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Limits {
    /// Maximum number of client connections. More are refused.
    pub connections: usize,
    /// Once the cluster has this many durable queues, clients of this member can only declare new queues that are
    /// exclusive, `auto-delete` or not durable. Default: what the members' memory allows.
    pub queues: Option<u64>,
    /// How long a start waits for the lock of the data directory, in seconds.
    pub lock_wait_seconds: u64,
    /// After this many seconds an orderly stop is cut short.
    pub shutdown_seconds: u64,
    /// Size of a journal segment in MiB.
    pub journal_segment_mib: u64,
    /// Publishers are blocked while this process uses more than this number of bytes of memory. Default: 0.6 of the
    /// limit of its control group, or of the machine's memory.
    pub memory_high_watermark_bytes: Option<u64>,
    /// Publishers are blocked while the disk of the data directory has less than this number of bytes free. Default:
    /// four segments.
    pub disk_free_limit_bytes: Option<u64>,
    /// Interval in seconds at which all sealed segments and checkpoints are read again. This finds damage while there
    /// are still other replicas to repair it from. Default: a day. The first check is after an hour at the latest, so
    /// that members that restart daily are checked too.
    pub scrub_interval_seconds: u64,
    /// Maximum rate, in MiB per second, at which this member updates replicas on other members. The limit keeps clients
    /// from being slowed down. Workers that copy at the same time share this rate equally.
    pub copy_mib_per_second: u64,
    /// Worker threads that share the Raft groups. Default: one for every two cores, at most four.
    pub workers: Option<usize>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 30_000,
            queues: None,
            lock_wait_seconds: 60,
            shutdown_seconds: 10,
            journal_segment_mib: 64,
            memory_high_watermark_bytes: None,
            disk_free_limit_bytes: None,
            scrub_interval_seconds: 24 * 3600,
            copy_mib_per_second: 100,
            workers: None,
        }
    }
}

/// Environment variables that override the file. A function, so that tests need not change the environment.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

impl Config {
    /// Reads and checks the file at `path`, and applies the overrides of `environment`.
    pub fn load(path: &Path, environment: Environment) -> Result<Self, Failure> {
        Self::load_with(path, environment, None)
    }

    fn load_with(path: &Path, environment: Environment, limits: Option<LiveLimits>) -> Result<Self, Failure> {
        let bytes = std::fs::read(path).map_err(|error| {
            Failure::new(
                ExitKind::Config,
                format!("cannot read the configuration file {}: {error}", path.display()),
                "check the path given with --config, and that this user may read the file",
            )
        })?;
        let text = utf8_utf16_decoding::decode(&bytes)
            .map_err(|problem| ConfigError::new(problem.to_string(), "save the file as UTF-8"));
        text.and_then(|text| Self::parse_with(&text, environment, limits)).map_err(|complaint| complaint.of_file(path))
    }

    #[cfg(test)]
    fn parse(text: &str, environment: Environment) -> Result<Self, ConfigError> {
        Self::parse_with(text, environment, None)
    }

    fn parse_with(text: &str, environment: Environment, limits: Option<LiveLimits>) -> Result<Self, ConfigError> {
        let known = every_key();
        let keys = Node::of(text, &known)?;
        let mut config: Self = keys.read(text, &known)?;
        config.advertise.peer = without_scheme(&config.advertise.peer).to_owned();
        let mut name_from = "member.name";
        if let Some(name) = environment("HOLDFAST_MEMBER") {
            (config.member.name, name_from) = (name, "HOLDFAST_MEMBER");
        }
        if let Some(zone) = environment("HOLDFAST_ZONE") {
            config.member.zone = zone;
        }
        if let Some(text) = environment("HOLDFAST_AVOID_SLOW_MEMBERS") {
            let problem = format!("HOLDFAST_AVOID_SLOW_MEMBERS: `{text}` is not a boolean");
            config.avoid_slow_members =
                Some(text.parse().map_err(|_| ConfigError::new(problem, "write true or false"))?);
        }
        config.add_listeners_of(environment)?;
        config.add_extra_listeners_of(environment)?;
        config.peer_compression = peer_compression_env::of_variable(environment)?.or(config.peer_compression);
        config.rabbitmq_compatibility =
            rabbitmq_compatibility::of_variable(environment)?.unwrap_or(config.rabbitmq_compatibility);
        config.activemq_compatibility =
            activemq_compatibility::of_variable(environment)?.or(config.activemq_compatibility);
        config.add_kafka_topics_of(environment)?;
        config.add_proxies_of(environment)?;
        config.add_queue_limit_of(environment)?;
        config.audit = audit::AuditConfig::of_variable(environment)?.or(config.audit);
        config.canary = archive::section_of("HOLDFAST_CANARY", environment)?.or(config.canary);
        config.authentication = authentication::checked(config.authentication, &keys, environment)?;
        config.archive = archive::section_of("HOLDFAST_ARCHIVE", environment)?.or(config.archive);
        config.source = archive::section_of("HOLDFAST_SOURCE", environment)?.or(config.source);
        config.shovels = ShovelsConfig::with_variable(config.shovels, environment)?;
        if let Some(limits) = limits {
            config.limits.set_live(limits);
        }
        config.check(&keys, name_from)?;
        Ok(config)
    }

    /// Adds listeners and certificates from environment variables, unless the file has them. The operator sets them as
    /// variables, since members of an earlier version refuse a file with unknown keys.
    fn add_listeners_of(&mut self, environment: Environment) -> Result<(), ConfigError> {
        let listen = |name: &str| match environment(name) {
            None => Ok(Listen::Off),
            Some(address) => match address.parse() {
                Ok(address) => Ok(Listen::At(address)),
                Err(_) => Err(ConfigError::new(
                    format!("{name}: `{address}` is not an address with a port"),
                    "write an address such as [::]:15672",
                )),
            },
        };
        let (plain, tls) = (listen("HOLDFAST_MANAGEMENT")?, listen("HOLDFAST_MANAGEMENT_TLS")?);
        if self.management.is_none() && (plain, tls) != (Listen::Off, Listen::Off) {
            self.management = Some(ManagementConfig { listen: plain, listen_tls: tls, ..ManagementConfig::default() });
        }
        if let Some(folder) = environment("HOLDFAST_CLIENT_TLS").map(PathBuf::from) {
            let ca = folder.join("ca.crt");
            let ca = ca.exists().then_some(ca);
            let (cert, key) = (folder.join("tls.crt"), folder.join("tls.key"));
            let clients = self.clients.get_or_insert_default();
            clients.tls.get_or_insert(ClientTls { ca, ..ClientTls::new(cert, key) });
        }
        if let Some(login) = environment("HOLDFAST_CERTIFICATE_LOGIN") {
            let login = serde_json::from_value(Value::String(login.to_lowercase())).map_err(|_| {
                let problem = format!("HOLDFAST_CERTIFICATE_LOGIN: `{login}` is not known");
                ConfigError::new(problem, "write off, optional or required")
            })?;
            let of_member = ClientTls::new(self.tls.cert.clone(), self.tls.key.clone());
            let tls = self.clients.get_or_insert_default().tls.get_or_insert(of_member);
            tls.login = Some(login);
            if let Some(part) = environment("HOLDFAST_CERTIFICATE_LOGIN_FROM") {
                tls.login_from = serde_json::from_value(Value::String(part)).map_err(|error| {
                    ConfigError::new(format!("HOLDFAST_CERTIFICATE_LOGIN_FROM: {error}"), "write one of those")
                })?;
            }
            tls.ca = environment("HOLDFAST_CLIENT_AUTHORITIES").map(PathBuf::from).or(tls.ca.take());
            tls.default_user = environment("HOLDFAST_DEFAULT_USER").or(tls.default_user.take());
        }
        Ok(())
    }

    /// Takes `limits.queues` from a variable, unless the file has it. The reason is the same as for listeners.
    fn add_queue_limit_of(&mut self, environment: Environment) -> Result<(), ConfigError> {
        let Some(text) = environment("HOLDFAST_QUEUE_LIMIT") else { return Ok(()) };
        let max = text.trim().parse().ok().filter(|max| *max > 0).ok_or_else(|| {
            ConfigError::new(
                format!("HOLDFAST_QUEUE_LIMIT: `{text}` is not a number of queues"),
                "write a number above 0",
            )
        })?;
        self.limits.queues.get_or_insert(max);
        Ok(())
    }

    fn check(&self, keys: &Node, name_from: &str) -> Result<(), ConfigError> {
        let need = |ok: bool, key: &str, problem: &str, remedy: &str| match ok {
            true => Ok(()),
            false => Err(keys.error_at(key, problem, remedy)),
        };
        let name = &self.member.name;
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        need(!name.is_empty(), name_from, "missing", "write the member's name there, or set HOLDFAST_MEMBER")?;
        need(
            name.len() <= 63 && name.chars().all(plain),
            name_from,
            &format!("`{name}` cannot name a member"),
            "use at most 63 letters, digits, '-', '_' and '.'",
        )?;
        need(
            self.data_dir.is_absolute(),
            "dataDir",
            &format!("`{}` is not an absolute path", self.data_dir.display()),
            "write where the volume is mounted, such as /var/lib/holdfast",
        )?;
        need(
            host_and_port(&self.advertise.peer).is_some(),
            "advertise.peer",
            &format!("`{}` is not host:port", self.advertise.peer),
            "write the name and port under which other members reach this one, such as \"demo-0-0.demo-nodes:5680\"",
        )?;
        for (name, address) in &self.advertise.others {
            need(
                host_and_port(address).is_some(),
                &format!("advertise.others.{name}"),
                &format!("`{address}` is not host:port"),
                "write what that member has as advertise.peer",
            )?;
        }
        need(self.listeners.peer != Listen::Off, "listeners.peer", "cannot be off", "write \"[::]:5680\"")?;
        if let Some(tls) = self.client_tls().filter(|tls| tls.login.is_some_and(|it| it != CertificateLogin::Off)) {
            let problem = "missing, and `clients.tls.login` needs it";
            let cas = "name the file with the CAs that sign the clients' certificates";
            need(tls.ca.is_some(), "clients.tls.ca", problem, cas)?;
            let user = "name the user with whom the cluster was bootstrapped; no certificate can log in as that user";
            need(tls.default_user.is_some(), "clients.tls.defaultUser", problem, user)?;
        }
        self.canary.map(|canary| canary.check(&self.listeners, keys)).transpose()?;
        self.archive.as_ref().map(|archive| archive.check(keys)).transpose()?;
        self.source.as_ref().map(|source| source.check(keys)).transpose()?;
        self.shovels.as_ref().map(|shovels| shovels.check(keys)).transpose()?;
        self.check_extra_listeners(keys)?;
        need(self.limits.connections > 0, "limits.connections", "is 0", "write a number above 0")?;
        need(
            self.limits.queues != Some(0),
            "limits.queues",
            "is 0, so nobody could ever declare a durable queue",
            "write a number above 0, or leave the key out",
        )?;
        let watermark = self.limits.memory_high_watermark_bytes;
        need(
            watermark.is_none_or(|bytes| bytes > 0),
            "limits.memoryHighWatermarkBytes",
            "is 0, so nobody could ever publish",
            "write a number of bytes, or leave the key out",
        )?;
        need(
            self.limits.workers.is_none_or(|workers| (1..=MAX_WORKERS).contains(&workers)),
            "limits.workers",
            "is out of range",
            &format!("write a number from 1 to {MAX_WORKERS}, or leave the key out"),
        )?;
        need(
            (1..=1 << 20).contains(&self.limits.copy_mib_per_second),
            "limits.copyMibPerSecond",
            &format!("{} is out of range", self.limits.copy_mib_per_second),
            "write a number from 1 to 1048576; the default is 100",
        )?;
        need(
            (1..=LONGEST_SCRUB_INTERVAL_SECONDS).contains(&self.limits.scrub_interval_seconds),
            "limits.scrubIntervalSeconds",
            &format!("{} is out of range", self.limits.scrub_interval_seconds),
            &format!("write a number from 1 to {LONGEST_SCRUB_INTERVAL_SECONDS}; the default is 86400, a day"),
        )?;
        need(
            (1..=1024).contains(&self.limits.journal_segment_mib),
            "limits.journalSegmentMib",
            &format!("{} is out of range", self.limits.journal_segment_mib),
            "write a number from 1 to 1024",
        )
    }

    /// Returns the time after which queues recover by themselves, or `None` if this is turned off.
    pub(crate) fn recover_after(&self) -> Option<Duration> {
        (self.recover_after_seconds > 0).then(|| Duration::from_secs(self.recover_after_seconds))
    }

    /// The configuration as YAML, for the files that `dev` writes.
    pub fn to_yaml(&self) -> String {
        serde_saphyr::to_string(self).expect("a configuration is plain data")
    }
}

/// Splits `host:port` and `[v6]:port`.
pub fn host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
    let port = port.parse().ok().filter(|port| *port != 0)?;
    let is_host = !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || "/@?#".contains(c));
    is_host.then_some((host, port))
}

/// Removes the scheme of a URL, in case the user gave a URL instead of `host:port`.
pub fn without_scheme(address: &str) -> &str {
    let address = address.trim();
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    rest.strip_suffix('/').unwrap_or(rest)
}

/// A document with every known key, which the keys of a file are compared with. Each value is an example that shows the
/// type of its key.
fn every_key() -> Value {
    let config = Config {
        peer_compression: Some(Compression::None),
        rabbitmq_compatibility: RabbitmqCompatibility::V4_3,
        activemq_compatibility: Some(true),
        member: MemberConfig::default(),
        data_dir: PathBuf::new(),
        cluster_id: None,
        min_cluster_epoch: 0,
        audit: Some(audit::AuditConfig::default()),
        recover_after_seconds: recover_after_seconds(),
        avoid_slow_members: Some(true),
        log_level: Some(LogLevel::Info),
        listeners: Listeners::default(),
        canary: Some(CanaryConfig::default()),
        management: Some(ManagementConfig {
            definitions: Some(PathBuf::new()),
            definitions_user: Some(String::new()),
            allow_remote_guest: true,
            ..ManagementConfig::default()
        }),
        clients: Some(ClientsConfig {
            tls: Some(ClientTls {
                ca: Some(PathBuf::new()),
                login: Some(CertificateLogin::Off),
                default_user: Some(String::new()),
                ..ClientTls::new(PathBuf::new(), PathBuf::new())
            }),
            anonymous_user: Some(String::new()),
            anonymous_password: Some(String::new()),
            listeners: listeners::with_every_key(),
            further_kafka_listeners: Vec::new(),
            kafka_topics: Some(kafka_topics::KafkaTopics::with_every_key()),
            proxy_protocol: Some(proxy_protocol::Proxies::default()),
        }),
        authentication: Some(authentication::with_every_key()),
        archive: Some(ArchiveConfig::with_every_key()),
        source: Some(SourceConfig::with_every_key()),
        shovels: Some(ShovelsConfig::with_every_key()),
        advertise: Advertise::default(),
        tls: TlsFiles { ca: PathBuf::new(), cert: PathBuf::new(), key: PathBuf::new() },
        limits: Limits {
            memory_high_watermark_bytes: Some(0),
            disk_free_limit_bytes: Some(0),
            workers: Some(0),
            ..Limits::default()
        },
    };
    let mut keys = serde_json::to_value(config).expect("a configuration is plain data");
    // The keys below these are names of members and of groups.
    keys["advertise"]["others"] = Value::Null;
    keys["authentication"]["ldap"]["groups"] = Value::Null;
    keys
}

#[cfg(test)]
mod tests {
    use holdfast_engine::{ArchiveSettings, MaxBacklog};

    use super::*;

    pub(super) const GOOD: &str = r#"
member: {name: demo-0-0, zone: zone-1}
dataDir: /var/lib/holdfast
listeners: {amqp: "[::]:5672", amqps: "off"}
advertise: {peer: "demo-0-0.demo-nodes.ns.svc:5680"}
tls: {ca: /tls/ca.crt, cert: /tls/tls.crt, key: /tls/tls.key}
"#;

    fn nothing(_: &str) -> Option<String> {
        None
    }

    #[test]
    fn defaults_apply_and_the_environment_overrides_name_and_zone() {
        let config = Config::parse(GOOD, &nothing).unwrap();
        assert_eq!(config.listeners.amqps, Listen::Off);
        assert_eq!(config.listeners.peer, Listen::At("[::]:5680".parse().unwrap()));
        assert_eq!(config.limits.shutdown_seconds, 10);
        let environment = |key: &str| (key == "HOLDFAST_ZONE").then(|| "zone-9".to_string());
        let config = Config::parse(GOOD, &environment).unwrap();
        assert_eq!((config.member.name.as_str(), config.member.zone.as_str()), ("demo-0-0", "zone-9"));
    }

    #[test]
    fn archive_and_source_can_come_from_the_environment() {
        let with =
            |variable: &str, value: &str| Config::parse(GOOD, &|key| (key == variable).then(|| value.to_owned()));
        let archive = r#"{"store": {"url": "file:///a"}, "retentionDays": 2, "maxBacklog": 2097152}"#;
        assert_eq!(with("HOLDFAST_ARCHIVE", archive).unwrap().archive.map(|it| it.retention_days), Some(2));
        let source = with("HOLDFAST_SOURCE", r#"{"store": {"url": "file:///b"}}"#).unwrap().source;
        assert_eq!(source.map(|it| it.store.url).as_deref(), Some("file:///b"));
        assert!(with("HOLDFAST_SOURCE", archive).unwrap_err().problem.starts_with("HOLDFAST_SOURCE: unknown field"));
        let unchecked = with("HOLDFAST_ARCHIVE", r#"{"store": {"url": "s3://b/c"}}"#);
        assert!(unchecked.unwrap_err().problem.starts_with("archive.store: "));
    }

    #[test]
    fn the_defaults_of_topics_are_checked_in_the_file_and_in_their_variable() {
        let with = |keys: &str, variable: Option<&str>| {
            let environment = |key: &str| variable.filter(|_| key == "HOLDFAST_KAFKA_TOPICS").map(str::to_owned);
            let text = format!("{GOOD}clients: {{kafkaTopics: {{{keys}}}}}");
            Config::parse(&text, &environment).map(|config| config.topic_defaults())
        };
        assert_eq!(with("retentionMs: -1", None).unwrap().retention_ms, Some(-1));
        assert_eq!(with("partitions: 2", Some(r#"{"partitions": 3}"#)).unwrap().partitions, 3);
        assert_eq!(with("partitions: 0", None).unwrap_err().problem, "clients.kafkaTopics: partitions cannot be 0");
        assert!(with("", Some(r#"{"retentionMs": -2}"#)).unwrap_err().problem.starts_with("HOLDFAST_KAFKA_TOPICS"));
    }

    #[test]
    fn compression_is_set_by_its_key_or_its_variable() {
        let with = |line: &str, value: &str| {
            let environment = |key: &str| (key == peer_compression_env::VARIABLE).then(|| value.to_owned());
            Config::parse(&format!("{GOOD}{line}"), &environment).map(|config| config.peer_compression)
        };
        assert!(!Config::parse(GOOD, &nothing).unwrap().to_yaml().contains("peerCompression"));
        assert_eq!(with("peerCompression: zstd", "").unwrap(), Some(Compression::Zstd));
        assert_eq!(with("peerCompression: none", "Zstd").unwrap(), Some(Compression::Zstd));
        assert_eq!(with("peerCompression: zstd", "none").unwrap(), Some(Compression::None));
        assert!(with("peerCompression: lz4", "").unwrap_err().problem.contains("peerCompression"));
        assert!(with("", "lz4").unwrap_err().problem.starts_with(peer_compression_env::VARIABLE));
    }

    #[test]
    fn an_archive_has_defaults_and_is_written_only_if_it_is_set() {
        let written = Config::parse(GOOD, &nothing).unwrap().to_yaml();
        assert!(!written.contains("archive") && !written.contains("source"), "{written}");
        let fifth = MaxBacklog::Percent(20);
        for (more, max_backlog) in [
            ("", fifth),
            (", maxBacklog: 2Gi", MaxBacklog::Bytes(2 << 30)),
            (", maxBacklog: 1.1G", MaxBacklog::Bytes(1_100_000_000)),
            (", maxBacklog: 7%", MaxBacklog::Percent(7)),
            (", maxBacklog: 2000000", MaxBacklog::Bytes(2_000_000)),
            (", maxBacklog: '2000000'", MaxBacklog::Bytes(2_000_000)),
        ] {
            let text = format!("{GOOD}archive: {{store: {{url: /a}}{more}}}\nsource: {{store: {{url: /b}}}}\n");
            let config = Config::parse(&text, &nothing).unwrap();
            let (url, retention_ms) = ("/a".into(), 7 * 86_400_000);
            let expected = ArchiveSettings { url, retention_ms, continuous: true, interval_ms: 5_000, max_backlog };
            assert_eq!(config.archive.as_ref().unwrap().settings(), expected);
            let again = Config::parse(&config.to_yaml(), &nothing).unwrap();
            assert_eq!((again.archive, again.source), (config.archive, config.source));
        }
    }

    #[test]
    fn a_url_that_older_brokers_reject_comes_in_another_variable() {
        let environment = |key: &str| (key == "HOLDFAST_SOURCE_CLOUD").then(|| r#"{"store":{"url":"gs://b"}}"#.into());
        assert_eq!(Config::parse(GOOD, &environment).unwrap().source.unwrap().store.url, "gs://b");
    }

    #[test]
    fn newer_keys_of_a_store_come_from_a_second_variable() {
        let environment = |key: &str| match key {
            "HOLDFAST_SOURCE" => Some(r#"{"store": {"url": "s3://b/c", "region": "r"}}"#.to_owned()),
            "HOLDFAST_SOURCE_STORE" => Some(r#"{"proxy": "http://proxy.test:3128"}"#.to_owned()),
            _ => None,
        };
        let store = Config::parse(GOOD, &environment).unwrap().source.unwrap().store;
        assert_eq!((store.url.as_str(), store.proxy.as_deref()), ("s3://b/c", Some("http://proxy.test:3128")));
    }

    #[test]
    fn a_secret_in_a_wrong_field_of_an_archive_is_not_quoted() {
        let of_store = ["url", "region", "endpoint", "proxy", "addressingStyle", "credentials", "timeoutSeconds"];
        let others = ["store", "encryption", "continuous", "retentionDays", "maxBacklog"];
        for key in of_store.into_iter().chain(others) {
            let mut section = serde_json::json!({ "store": { "url": "/a" } });
            let parent = if others.contains(&key) { &mut section } else { &mut section["store"] };
            parent[key] = "hunter2".into();
            let by_file = Config::parse(&format!("{GOOD}archive: {section}\n"), &nothing);
            let by_variable = Config::parse(GOOD, &|name| (name == "HOLDFAST_ARCHIVE").then(|| section.to_string()));
            for complaint in [by_file.unwrap_err(), by_variable.unwrap_err()] {
                assert!(!complaint.to_string().contains("hunter2"), "{complaint}");
            }
        }
    }

    #[test]
    fn errors_in_an_archive_name_the_key() {
        let cases = [
            ("archive: {store: {url: /a}, retention: 3}", "unknown key `archive.retention`"),
            ("archive: {store: {url: /a, regoin: b}}", "unknown key `archive.store.regoin`"),
            ("archive: {retentionDays: 3}", "missing field `store`"),
            ("archive: {store: {url: a}}", "archive.store.url: is not an absolute path"),
            ("archive: {store: {url: 's3://a/b'}}", "archive.store: set region"),
            ("archive: {store: {url: /a}, retentionDays: 0}", "archive.retentionDays: 0 is out of range"),
            ("archive: {store: {url: /a}, intervalSeconds: 9999}", "archive.intervalSeconds: 9999 is out of range"),
            ("archive: {store: {url: /a}, maxBacklog: 101%}", "archive.maxBacklog: is out of range"),
            ("archive: {store: {url: /a}, maxBacklog: 20}", "archive.maxBacklog: is out of range"),
            ("archive: {store: {url: /a}, maxBacklog: 2Gx}", "archive.maxBacklog: is neither"),
            ("archive: {store: {url: /a}, maxBacklog: -1}", "archive.maxBacklog: is neither"),
            ("archive: {store: {url: /a}, encryption: {activeKey: k}}", "missing field `keysPath`"),
            ("source: {store: {url: 'ftp://a'}}", "source.store: url must be"),
        ];
        for (more, problem) in cases {
            let complaint = Config::parse(&format!("{GOOD}{more}\n"), &nothing).unwrap_err();
            assert!(complaint.problem.contains(problem) && complaint.line == Some(7), "{more}: {complaint}");
        }
    }

    #[test]
    fn the_limit_of_queues_comes_from_the_file_or_the_environment() {
        let queues = |more: &str, value: &str| {
            let environment = |key: &str| (key == "HOLDFAST_QUEUE_LIMIT").then(|| value.to_owned());
            Config::parse(&format!("{GOOD}{more}"), &environment).map(|config| config.limits.queues)
        };
        assert_eq!(queues("", "100").unwrap(), Some(100));
        assert_eq!(queues("limits: {queues: 7}", "100").unwrap(), Some(7));
        for bad in ["0", "many", ""] {
            assert!(queues("", bad).unwrap_err().problem.starts_with("HOLDFAST_QUEUE_LIMIT: "), "{bad}");
        }
    }

    #[test]
    fn the_log_in_by_certificate_comes_from_the_file_or_the_environment() {
        let with =
            |keys: &str| Config::parse(&format!("{GOOD}clients: {{tls: {{cert: c, key: k, {keys}}}}}"), &nothing);
        assert_eq!(with("ca: a").unwrap().client_tls().unwrap().users(), CertificateUsers::WithoutPassword);
        assert_eq!(with("ca: a, login: off").unwrap().client_tls().unwrap().ca_path(), None);
        assert!(with("login: optional, defaultUser: u").unwrap_err().problem.starts_with("clients.tls.ca: missing"));
        assert!(with("ca: a, login: required").unwrap_err().problem.starts_with("clients.tls.defaultUser: missing"));

        let environment = |key: &str| match key {
            "HOLDFAST_CERTIFICATE_LOGIN" => Some("Required".to_owned()),
            "HOLDFAST_CLIENT_AUTHORITIES" => Some("/logins/ca.crt".to_owned()),
            "HOLDFAST_DEFAULT_USER" => Some("holdfast".to_owned()),
            _ => None,
        };
        let config = Config::parse(GOOD, &environment).unwrap();
        let tls = config.client_tls().unwrap();
        assert_eq!((&tls.cert, tls.ca_path()), (&config.tls.cert, Some(Path::new("/logins/ca.crt"))));
        assert_eq!(tls.login, Some(CertificateLogin::Required));
        assert_eq!(tls.users(), CertificateUsers::AllBut("holdfast".into()));
    }

    #[test]
    fn a_choice_may_have_any_letter_case() {
        for (line, usual, others) in [
            ("logLevel: _", "info", ["INFO", "Info"]),
            ("logLevel: _", "warning", ["WARN", "Warning"]),
            ("peerCompression: _", "none", ["None", "NONE"]),
            ("clients: {tls: {cert: c, key: k, login: _}}", "off", ["Off", "OFF"]),
            (
                "clients: {tls: {cert: c, key: k, loginFrom: _}}",
                "distinguishedName",
                ["DistinguishedName", "DISTINGUISHEDNAME"],
            ),
        ] {
            let read = |word: &str| Config::parse(&format!("{GOOD}{}", line.replace('_', word)), &nothing);
            for word in others {
                assert_eq!(read(word).unwrap().to_yaml(), read(usual).unwrap().to_yaml());
            }
            let problem = read("secret").unwrap_err().problem;
            assert!(problem.contains(usual) && !problem.contains("secret"), "{problem}");
        }
    }

    #[test]
    fn a_written_configuration_reads_back_the_same() {
        let config = Config::parse(GOOD, &nothing).unwrap();
        let again = Config::parse(&config.to_yaml(), &nothing).unwrap();
        assert_eq!(serde_json::to_value(config).unwrap(), serde_json::to_value(again).unwrap());
    }

    #[test]
    fn configuration_errors_name_the_key_and_a_remedy() {
        let cases = [
            ("dataDir:", "data-dir:", "unknown key `data-dir`", "did you mean `dataDir`?"),
            ("zone:", "zoen:", "unknown key `member.zoen`", "did you mean `zone`?"),
            ("advertise:", "flurb:", "unknown key `flurb`", "keys known here"),
            ("{amqp:", "{ampq:", "unknown key `listeners.ampq`", "did you mean `amqp"),
            ("\"[::]:5672\"", "", "listeners.amqp: has no value", "leave the key out"),
            ("\"[::]:5672\"", "https://a/b", "listeners.amqp: `https://a/b` is not an address", "correct that key"),
            ("\"[::]:5672\"", "\"localhost\"", "listeners.amqp: `localhost` is not an address", "correct that key"),
            ("name: demo-0-0, ", "", "member.name: missing", "HOLDFAST_MEMBER"),
            ("demo-0-0,", "a b,", "member.name: `a b` cannot name a member", "at most 63"),
            (".svc:5680", "", "advertise.peer: ", "write the name and port"),
            ("dataDir: /var/lib/holdfast\n", "", "missing field `dataDir`", "correct"),
            ("/var/lib/holdfast", "\"\"", "dataDir: `` is not an absolute path", "volume is mounted"),
            (
                "demo-0-0.demo-nodes.ns.svc:5680",
                "https://a:1/b",
                "advertise.peer: `a:1/b` is not host:port",
                "write the",
            ),
            ("tls:", "limits: {connections: -1}\ntls:", "limits.connections: expected a number", "digits"),
            ("tls:", "limits: {connections: 20k}\ntls:", "limits.connections: expected a number", "digits"),
            ("tls:", "limits: {connections: }\ntls:", "limits.connections: has no value", "leave the key out"),
            ("zone: zone-1", "name: demo-1-0", "`name` is set twice", "keep one of them"),
            (
                "tls: {ca: /tls/ca.crt, cert: /tls/tls.crt, key: /tls/tls.key}",
                "tls:",
                "tls: missing field `ca`",
                "correct",
            ),
            ("tls:", "limits: {queues: 0}\ntls:", "limits.queues: is 0", "above 0, or leave the key out"),
            ("tls:", "limits: {workers: 0}\ntls:", "limits.workers: ", "from 1 to 64, or leave the key out"),
            ("key: /tls/tls.key}", "key: /tls/tls.key", "not valid YAML", "at the place shown"),
        ];
        for (from, to, problem, remedy) in cases {
            let text = GOOD.replacen(from, to, 1);
            assert_ne!(text, GOOD, "{from}");
            let complaint = Config::parse(&text, &nothing).unwrap_err();
            assert!(complaint.problem.contains(problem), "{from} -> {to}: {complaint}");
            assert!(complaint.remedy.contains(remedy), "{from} -> {to}: {complaint}");
        }
        assert!(Config::parse("", &nothing).unwrap_err().problem.contains("holds no keys"));
        assert!(Config::parse("- a\n", &nothing).unwrap_err().problem.contains("not a map"));
    }

    #[test]
    fn configuration_errors_name_the_line() {
        let cases = [
            ("limits:\n  conections: 5\n", Some(8)),
            ("limits:\n  connections: 0\n", Some(8)),
            ("limits:\n  connections: five\n", Some(8)),
            ("limits:\n  workers: 1\n  workers: 2\n", Some(9)),
            ("dataDir: /elsewhere\n", Some(7)),
            ("limits: ]\n", Some(7)),
        ];
        for (more, line) in cases {
            let complaint = Config::parse(&format!("{GOOD}{more}"), &nothing).unwrap_err();
            assert_eq!(complaint.line, line, "{more}: {complaint}");
        }
        let failure =
            ConfigError { line: Some(8), ..ConfigError::new("is 0", "write more") }.of_file(Path::new("/c.yaml"));
        assert_eq!(failure.problem, "/c.yaml, line 8: is 0");
    }

    /// People write `off` without quotes, which YAML can read as `false`, or write only a port.
    #[test]
    fn common_spellings_of_values_are_understood() {
        let any = Listen::on_every_address;
        let here = Listen::At("127.0.0.1:5671".parse().unwrap());
        let listens = [
            ("off", Listen::Off),
            ("Off", Listen::Off),
            ("false", Listen::Off),
            ("No", Listen::Off),
            ("5671", any(5671)),
            ("':5671'", any(5671)),
            ("'*:5671'", any(5671)),
            ("127.0.0.1:5671", here),
            ("amqps://127.0.0.1:5671/", here),
        ];
        for (text, expected) in listens {
            let config = Config::parse(&GOOD.replace("\"off\"", text), &nothing).unwrap();
            assert_eq!(config.listeners.amqps, expected, "{text}");
        }
        let more = "limits:\nlisteners:\nclusterId: 0012e400\nrecoverAfterSeconds: \"0\"\n";
        let text = GOOD.replace("listeners: {", "# {").replace("demo-0-0.demo", "https://demo-0-0.demo") + more;
        let config = Config::parse(&text, &nothing).unwrap();
        assert_eq!(config.limits.connections, Limits::default().connections);
        assert_eq!(config.listeners.amqps, Listeners::default().amqps);
        assert_eq!(config.cluster_id.as_deref(), Some("0012e400"));
        assert_eq!(config.recover_after(), None);
        assert_eq!(config.advertise.peer, "demo-0-0.demo-nodes.ns.svc:5680");
    }

    #[test]
    fn the_variable_for_slow_members_overrides_the_key() {
        let with = |value: Option<&str>| {
            let environment = |name: &str| value.filter(|_| name == "HOLDFAST_AVOID_SLOW_MEMBERS").map(String::from);
            Config::parse(&format!("{GOOD}avoidSlowMembers: false\n"), &environment).map(|it| it.avoid_slow_members)
        };
        assert_eq!([None, Some("true")].map(|value| with(value).unwrap()), [Some(false), Some(true)]);
        assert!(with(Some("never")).unwrap_err().problem.contains("HOLDFAST_AVOID_SLOW_MEMBERS"));
    }

    #[test]
    fn a_configuration_file_may_be_utf_8_or_utf_16() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = format!("\u{feff}{}", GOOD.replace('\n', "\r\n"));
        let utf_16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.into_bytes(), utf_16] {
            std::fs::write(file.path(), bytes).unwrap();
            assert_eq!(Config::load(file.path(), &nothing).unwrap().member.zone, "zone-1");
        }
        std::fs::write(file.path(), b"# Z\xfcrich\n").unwrap();
        let failure = Config::load(file.path(), &nothing).unwrap_err();
        assert!(failure.problem.contains("line 1") && failure.remedy.contains("UTF-8"), "{failure}");
    }

    #[test]
    fn hosts_and_ports_are_split_with_and_without_brackets() {
        assert_eq!(host_and_port("a.b:1"), Some(("a.b", 1)));
        assert_eq!(host_and_port("[::1]:5680"), Some(("::1", 5680)));
        for bad in ["a", ":1", "a:0", "a:b", "a b:1", "a:70000", "https://a:1", "a@b:1", "a/b:1"] {
            assert_eq!(host_and_port(bad), None, "{bad}");
        }
    }
}
