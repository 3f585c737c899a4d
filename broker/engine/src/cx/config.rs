//! The types for the configuration of a member, including the part that can change while it runs.

use holdfast_machines::MachineVersion;
use holdfast_manifests::member_identity::MemberUuid;
use std::collections::BTreeMap;

use holdfast_machines::meta::RabbitmqCompatibility;
use holdfast_machines::time::Duration;
use holdfast_replica::HostConfig;
use serde::{Deserialize, Serialize};

use crate::cx::memory_budgets::Budgets;
use crate::io::audit::AuditLevel;
use crate::io::certificate_login_policy::CertificateUsers;

#[derive(Clone, Debug)]
pub struct MemberConfig {
    /// The member's name in the cluster, for example `demo-0-0`.
    pub name: String,
    pub zone: String,
    /// The `host:port` at which other members reach this one's peer listener.
    pub advertise_peer: String,
    /// The addresses of other members by their names, if they may differ from those in the metadata. The latter are
    /// then not dialled: the cluster of which this one is a copy may run there.
    pub advertise_others: BTreeMap<String, String>,
    pub compression: Compression,
    /// See [`holdfast_manifests::member_identity::LastBoot::site`].
    pub site: u32,
    /// The port of AMQP without TLS. A link whose URI names `localhost` with this port needs no socket.
    pub amqp_port: u16,
    /// The newest machine version that this member supports. Tests set an older one to imitate an older build.
    pub supports: MachineVersion,
    /// While this member leads the metadata, the cluster's machine version does not rise.
    pub holds_version: bool,
    /// Whether this member gives up its leaderships while it is much slower than its peers.
    pub avoids_slow_members: bool,
    /// What this member's configuration says. The metadata has the value that is in effect.
    pub rabbitmq_compatibility: RabbitmqCompatibility,
    /// Whether new AMQP 1.0 and STOMP connections follow ActiveMQ's conventions.
    pub activemq_compatibility: bool,
    /// The server version that clients see.
    pub version: String,
    /// The largest accepted message body, in bytes.
    pub max_message_bytes: u64,
    /// The largest frame that is offered to clients, in bytes.
    pub frame_max: u32,
    /// The largest number of channels per connection that is offered to clients.
    pub channel_max: u16,
    /// The heartbeat that is offered to clients, in seconds.
    pub heartbeat_s: u16,
    /// The user of clients that log in with SASL ANONYMOUS. If `None`, such logins are refused.
    pub anonymous_user: Option<String>,
    /// If it is set, they get in only while that user has this password.
    pub anonymous_password: Option<String>,
    pub topic_defaults: holdfast_kafka::topics::TopicDefaults,
    pub certificate_users: CertificateUsers,
    /// Whether an issuer of tokens is configured.
    pub accepts_tokens: bool,
    /// Whether LDAP or the HTTP back end checks the passwords of users who have none here.
    pub has_password_provider: bool,
    /// How long a client may take to log in and enter its virtual host.
    pub login_timeout: Duration,
    pub offers_scram: bool,
    /// The memory budgets of all connections together.
    pub budgets: Budgets,
    /// The number of workers that share the groups, from 1 to [`crate::MAX_WORKERS`].
    pub workers: usize,
    pub audit: AuditLevel,
    /// How long a queue with the policy `ha-promote-on-failure: always` waits for its lost majority before it continues
    /// without it. If `None`, an administrator must decide.
    pub recover_after: Option<Duration>,
    /// Limits and times of replication. The engine fills in [`HostConfig::cluster`].
    pub replication: HostConfig,
    pub repacking: RepackSettings,
    /// The size of a job's rounds on a fast disk. Smaller ones would spend most of their time on commits.
    pub min_job_round_bytes: usize,
    /// The disks that the last forced recovery of this member's data directory relied on. Empty if there was no
    /// recovery.
    pub recovered_with: Vec<MemberUuid>,
    pub archive: Option<ArchiveSettings>,
}

/// The part of [`MemberConfig`] that can change while the member runs.
#[derive(Clone, Debug)]
pub struct LiveConfig {
    pub activemq_compatibility: bool,
    pub audit: AuditLevel,
    pub avoids_slow_members: bool,
    pub budgets: Budgets,
    pub compression: Compression,
    pub rabbitmq_compatibility: RabbitmqCompatibility,
    pub topic_defaults: holdfast_kafka::topics::TopicDefaults,
    pub cache_bytes: usize,
    pub copy_bytes_per_second: u64,
}

impl MemberConfig {
    pub fn live(&self) -> LiveConfig {
        LiveConfig {
            audit: self.audit,
            avoids_slow_members: self.avoids_slow_members,
            budgets: self.budgets,
            compression: self.compression,
            rabbitmq_compatibility: self.rabbitmq_compatibility,
            activemq_compatibility: self.activemq_compatibility,
            topic_defaults: self.topic_defaults,
            cache_bytes: self.replication.cache_bytes,
            copy_bytes_per_second: self.replication.copy_bytes_per_second,
        }
    }

    pub fn set_live(&mut self, live: LiveConfig) {
        self.audit = live.audit;
        self.avoids_slow_members = live.avoids_slow_members;
        self.budgets = Budgets { topology_when_short: self.budgets.topology_when_short, ..live.budgets };
        self.compression = live.compression;
        self.rabbitmq_compatibility = live.rabbitmq_compatibility;
        self.activemq_compatibility = live.activemq_compatibility;
        self.topic_defaults = live.topic_defaults;
        self.replication.cache_bytes = live.cache_bytes;
        self.replication.copy_bytes_per_second = live.copy_bytes_per_second;
    }
}

/// When leaders repack the last live messages of old log entries.
#[derive(Clone, Copy, Debug)]
pub struct RepackSettings {
    /// The pause between two looks at a queue.
    pub interval: Duration,
    /// Repacks every sparse entry and a quarter of the others, however little their queue wastes. For the simulator,
    /// whose batches are small.
    pub is_eager: bool,
}

impl Default for RepackSettings {
    fn default() -> Self {
        Self { interval: Duration::from_secs(5), is_eager: false }
    }
}

/// How a member compresses the messages that it sends to the others. It reads theirs in any case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    #[default]
    None,
    Zstd,
}

/// The archive that the cluster writes. The driver has its store and its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveSettings {
    pub url: String,
    /// For how long each point can be restored.
    pub retention_ms: u64,
    /// If false, the archive is written only until a backup is complete.
    pub continuous: bool,
    /// The time between two pages.
    pub interval_ms: u64,
    pub max_backlog: MaxBacklog,
}

/// How much a member keeps only because the archive lacks it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaxBacklog {
    /// Of the member's disk.
    Percent(u32),
    Bytes(u64),
}

impl Default for MaxBacklog {
    fn default() -> Self {
        Self::Percent(20)
    }
}

impl Default for MemberConfig {
    fn default() -> Self {
        Self {
            name: String::new(),
            zone: String::new(),
            advertise_peer: String::new(),
            advertise_others: BTreeMap::new(),
            compression: Compression::None,
            site: 0,
            amqp_port: 5672,
            supports: MachineVersion::NEWEST,
            holds_version: false,
            avoids_slow_members: true,
            rabbitmq_compatibility: RabbitmqCompatibility::Unset,
            activemq_compatibility: false,
            version: env!("CARGO_PKG_VERSION").into(),
            max_message_bytes: 128 << 20,
            frame_max: 131_072,
            channel_max: 2047,
            heartbeat_s: 60,
            topic_defaults: Default::default(),
            anonymous_user: None,
            anonymous_password: None,
            certificate_users: CertificateUsers::default(),
            accepts_tokens: false,
            has_password_provider: false,
            login_timeout: Duration::from_secs(10),
            offers_scram: false,
            budgets: Budgets::default(),
            workers: 1,
            audit: AuditLevel::Off,
            recover_after: None,
            replication: HostConfig::default(),
            repacking: RepackSettings::default(),
            min_job_round_bytes: 96 << 10,
            recovered_with: Vec::new(),
            archive: None,
        }
    }
}
