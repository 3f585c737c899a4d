//! The deterministic core of a broker member, without I/O: client sessions, message routing, Raft replicas, confirms
//! and deliveries.
//!
//! The driver of a [`Member`] is either the node, with real sockets and files, or the simulator, with fakes. [`io`]
//! is the interface between them.
//!
//! | part | holds |
//! |---|---|
//! | `io`, `member` | inputs and outputs; a round: handle many inputs, flush once, poll; which part handles what |
//! | `cx` | what any handler may use: time, configuration, outputs, counters, random numbers |
//! | `cluster` | this member among the others: identity, replicas, links, the metadata and their leases |
//! | `clients` | AMQP sessions: calls, routes, confirms, deliveries; commands to groups and their answers |
//! | `leaders` | what the leader of a queue does: entries, effects, copies, dead letters, reads |
//! | `placement` | where replicas and leaders are: moves, repair |
//! | `backup_recovery` | backups, the archive, restores and forced recovery |
//! | `shovels` | shovels and federation links: which run here, their connections and status |
//! | `kafka` | Kafka clients, and the coordinators of their groups |
//! | `admin` | carries out the requests of the admin API, and makes the reports |
//! | `findings` | names the queues, groups and clients that are in trouble |
//! | `api` | the types of the admin API's requests, replies and errors |
//! | `command_waiters`, `peer_protocol` | who waits for a command to a group; what members tell each other |
//! | `amqp`, `stats`, `log_subject` | what gateways and leaders know of messages; what reports and log events carry |
//!
//! Each folder's `mod.rs` lists its files. `Clients`, `Leaders` and `Placer` never see each other's state. Code that
//! needs the state of several of them is in methods of `Member`. `tests/it/module_layering.rs` has the table of who may use whom.
//!
//! Invariants:
//! - Messages between members may be lost, arrive twice, or overtake each other. A gateway therefore numbers its
//!   commands to each group, and repeats them until the group has them. The numbers begin with 1 in each boot.
//! - A client gets a confirm or reply only after the group has committed the change. A change to routing must also be
//!   applied by every member with a valid lease.
//! - A member routes and confirms only while it has a fresh lease and its boot is registered in group 0.
//! - A synchronous reply is sent only after the channel's earlier acknowledgements are durable. The answer to a close
//!   also waits for the channel's publishes.
//! - Deliveries are numbered by the group. A gateway drops repeated deliveries and requests missing ones.
//! - An identity is durable before other members hear of it.

pub mod admin;
mod amqp;
mod api;
mod backup_recovery;
mod clients;
mod cluster;
mod command_waiters;
mod cx;
mod findings;
pub mod io;
mod kafka;
mod leaders;
mod log_subject;
pub mod member;
mod peer_protocol;
mod placement;
mod shovels;
mod stats;

pub use admin::availability::Availability;
pub use admin::rankings::{Ranked, Rankings};
pub use amqp::convert_arguments_and_errors::{arguments_of, field_of};
pub use api::alarm_types::Alarms;
pub use backup_recovery::{backup, queue_recovery};
pub use clients::adapters::amqp1_text_bodies::PLAIN_TEXT_PARAMETER;
pub use clients::adapters::shovel_deduplication::SINGLE_CLUSTER_ID;
pub use clients::logins::refusal_log::RefusedLogins;
pub use cluster::member_identity;
pub use cluster::network::frame_compression::wire_format::expanded_bytes;
pub use cluster::network::peer_message::is_sent_again;
pub use cluster::replicas::worker_sharding::{Hosts, MAX_WORKERS};
pub use cluster::replicas::workers::{SequentialPool, Worker, WorkerPool};
pub use cx::config::{ArchiveSettings, Compression, LiveConfig, MaxBacklog, MemberConfig, RepackSettings};
pub use cx::latencies::LatencyHistogram;
pub use cx::memory_budgets::{Budgets, QueueLimit};
pub use cx::metrics::{MessageSizeHistogram, Metrics, TrafficSavings};
pub use holdfast_kafka::topics::{Address, TopicDefaults};
pub use holdfast_replica::{Encoded, Encoding, ReplayProgress, disk_error_of_panic, is_guarded};
pub use holdfast_session::TaggedPosition;
pub use holdfast_session::amqp1_preserved_fields::ORIGIN_HEADER;
pub use io::archive_index_jobs::{PageJob, PageJobResult};
pub use io::archive_jobs::{ArchiveJob, ArchiveJobResult, ArchiveLane};
pub use io::archive_upload::{ShipJob, ShipJobResult};
pub use io::audit::{AuditLevel, AuditOutcome, AuditRecord, UnknownAuditLevel};
pub use io::certificate_login_policy::{CertificateUsers, CertifiedUser};
pub use io::in_process_clients::{InProcessClient, Move, Purpose};
pub use io::kafka_background_jobs::{ClientJob, KafkaJob, KafkaJobResult};
pub use io::kafka_job_scheduler::KafkaJobScheduler;
pub use io::listener_settings::{ClientIdRule, Listener, ListenerClient, OfflineRules, Protocol, SaslRules};
pub use io::outbound_connection_types::{RemoteCommand, RemoteEvent, RemoteId};
pub use io::payload_reads::{PayloadReadJob, PayloadsRead};
pub use io::resource_usage_types::ResourceUsage;
pub use io::{
    AWAITED_FOR, AdminRequestId, ConnId, Event, FRAME_OVERHEAD_BYTES, Input, LinkId, LinkOrigin, Memory, Output,
    PasswordToken, Severity,
};
pub use log_subject::{Subject, SubjectNames};
pub use member::bytes_sent_to_peers::PeerTraffic;
pub use member::lease_test_hooks::{LeaseMessage, ObservedLeaseMessage, observe_lease_messages};
pub use member::{Member, Start};
pub use stats::{ClientProtocol, PerProtocol};
