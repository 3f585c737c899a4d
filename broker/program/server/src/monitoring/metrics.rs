//! Exports the metrics of the engine and of this process, in Prometheus' text format. A metric that RabbitMQ also has
//! is named as in RabbitMQ. The names of all others begin with `holdfast_`.

use std::fmt::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Instant;

use crate::config::RabbitmqCompatibility;
use crate::monitoring::lossy_stderr_writer::DROPPED_LINES;
use crate::security::providers::status::ProviderStatus;
use crate::storage::disk_metrics::DiskMeter;
use holdfast_engine::admin::LoginCounts;
use holdfast_engine::{Availability, ClientProtocol, MessageSizeHistogram, Metrics, PeerTraffic, Rankings};
use holdfast_journal::Usage;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, text::encode, text::encode_registry};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};

/// Metrics of this process. They can be updated from any thread.
pub struct NodeMetrics {
    pub started: Instant,
    pub connections_opened: Counter,
    pub connections_closed: Counter,
    /// Requests to the management API that named a user.
    pub http_logins: Logins,
    pub providers: ProviderStatus,
    /// Time of one write with its `fdatasync`, in seconds.
    pub sync_seconds: Histogram,
    /// The count and the sum of `sync_seconds`, which a histogram does not give back.
    pub journal_writes: Counter,
    pub journal_write_us: Counter,
    /// Batches made durable by one sync.
    pub sync_batches: Histogram,
    /// Time from when the core hands over a batch until its write begins, in seconds.
    pub journal_wait_seconds: Histogram,
    /// Time that the journal's thread needs between two writes, in seconds.
    pub journal_maintenance_seconds: Histogram,
    /// Time from the end of a write until the core handles the report, in seconds.
    pub journal_report_seconds: Histogram,
    /// Disk operations of the journal, on all of its threads.
    pub disk: DiskMeter,
    /// Time of one round of the core, in seconds.
    pub round_seconds: Histogram,
    /// Rounds in which several threads worked on Raft groups.
    pub worker_rounds: Counter,
    /// Bytes sent to the journal's thread and not durable yet.
    pub journal_backlog_bytes: AtomicU64,
    /// `None` until the journal's thread runs.
    pub journal_usage: Mutex<Option<Usage>>,
    /// When the core thread last finished a round, in milliseconds of its clock.
    pub last_round_ms: AtomicU64,
    /// Publishers are blocked while the disk has less free space than this.
    pub disk_free_limit_bytes: AtomicU64,
    /// Expiry of the certificate for new connections, in seconds since 1970; 0 if unknown.
    pub certificate_expires_s: AtomicU64,
    /// The same for the certificate that clients see; 0 if they see the member's own.
    pub client_certificate_expires_s: AtomicU64,
    /// The fingerprint of the certificate that new clients see.
    pub served_certificate: tokio::sync::watch::Sender<Option<String>>,
    pub ready: AtomicBool,
    /// The time of the point that a standby has, in milliseconds since 1970; 0 on all other members.
    pub standby_point_ms: AtomicU64,
    /// The engine's metrics, as last copied.
    pub engine: Mutex<Metrics>,
    pub peer_traffic: Mutex<Vec<PeerTraffic>>,
    pub availability: Mutex<Option<Availability>>,
    pub rankings: Mutex<Rankings>,
    pub findings: Mutex<Vec<holdfast_engine::admin::Finding>>,
    pub member: OnceLock<String>,
    /// Set if the member runs a canary.
    pub canary: OnceLock<crate::canary::Results>,
    pub cluster: OnceLock<String>,
    /// The name that was set for the cluster, or else its id, which is in `cluster`.
    pub cluster_name: Mutex<String>,
    pub rabbitmq_compatibility: CurrentCompatibility,
}

/// The value of `rabbitmqCompatibility` that is in effect. The core thread sets it in each round.
#[derive(Debug, Default)]
pub struct CurrentCompatibility(Mutex<RabbitmqCompatibility>);

impl CurrentCompatibility {
    pub fn get(&self) -> RabbitmqCompatibility {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set(&self, value: RabbitmqCompatibility) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = value;
    }
}

impl NodeMetrics {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            started: Instant::now(),
            connections_opened: Counter::default(),
            connections_closed: Counter::default(),
            http_logins: Logins::default(),
            providers: ProviderStatus::default(),
            sync_seconds: Histogram::new(exponential_buckets(0.000_05, 2.0, 17)),
            sync_batches: Histogram::new(exponential_buckets(1.0, 2.0, 8)),
            journal_wait_seconds: Histogram::new(exponential_buckets(0.000_05, 2.0, 17)),
            journal_maintenance_seconds: Histogram::new(exponential_buckets(0.000_05, 2.0, 17)),
            journal_report_seconds: Histogram::new(exponential_buckets(0.000_05, 2.0, 17)),
            disk: DiskMeter::default(),
            round_seconds: Histogram::new(exponential_buckets(0.000_01, 4.0, 10)),
            worker_rounds: Counter::default(),
            journal_writes: Counter::default(),
            journal_write_us: Counter::default(),
            journal_backlog_bytes: AtomicU64::new(0),
            journal_usage: Mutex::default(),
            last_round_ms: AtomicU64::new(0),
            disk_free_limit_bytes: AtomicU64::new(0),
            certificate_expires_s: AtomicU64::new(0),
            client_certificate_expires_s: AtomicU64::new(0),
            served_certificate: Default::default(),
            ready: AtomicBool::new(false),
            standby_point_ms: AtomicU64::new(0),
            engine: Mutex::default(),
            peer_traffic: Mutex::default(),
            availability: Mutex::default(),
            rankings: Mutex::default(),
            findings: Mutex::default(),
            member: OnceLock::new(),
            canary: OnceLock::new(),
            cluster: OnceLock::new(),
            cluster_name: Mutex::default(),
            rabbitmq_compatibility: CurrentCompatibility::default(),
        })
    }

    /// [`Self::standby_point_ms`], unless the member has joined a cluster since.
    pub fn standby_point(&self) -> Option<u64> {
        Some(self.standby_point_ms.load(Ordering::Relaxed)).filter(|ms| *ms > 0 && self.cluster.get().is_none())
    }

    pub fn engine(&self) -> Metrics {
        *self.engine.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How detailed the metrics are. Each level of detail has a path of its own. RabbitMQ's dashboards choose between these
/// paths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// One sum for all queues.
    Aggregated,
    /// Each queue has series of its own.
    PerObject,
    /// The same, but only the families that are asked for.
    Detailed,
}

/// How many logins with one protocol were accepted and refused.
#[derive(Debug, Default)]
pub struct Logins {
    accepted: AtomicU64,
    refused: AtomicU64,
}

impl Logins {
    pub fn counts(&self) -> LoginCounts {
        LoginCounts { accepted: self.accepted.load(Ordering::Relaxed), refused: self.refused.load(Ordering::Relaxed) }
    }

    pub fn count(&self, is_accepted: bool) {
        (if is_accepted { &self.accepted } else { &self.refused }).fetch_add(1, Ordering::Relaxed);
    }
}

/// The metrics that name the member and cluster, without the last line of the format. RabbitMQ's Grafana dashboards
/// join every other metric with them.
pub fn render_identity(metrics: &NodeMetrics, endpoint: Endpoint) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Identity::of(metrics, endpoint)));
    let mut out = String::new();
    encode_registry(&mut out, &registry)?;
    Ok(out)
}

fn register_journal_usage(registry: &mut Registry, usage: Usage) {
    for (name, help, bytes) in [
        ("holdfast_journal_live", "Journal bytes of log entries and messages that are still needed", usage.live_bytes),
        (
            "holdfast_journal_reclaimable",
            "Journal bytes that are no longer needed and can be reclaimed",
            usage.reclaimable_bytes,
        ),
    ] {
        registry.register_with_unit(name, help, Unit::Bytes, ConstGauge::new(bytes as i64));
    }
    let relocated = ConstCounter::new(usage.relocated_bytes);
    registry.register_with_unit(
        "holdfast_journal_relocated",
        "Journal bytes rewritten to free old segments",
        Unit::Bytes,
        relocated,
    );
}

/// All metrics in Prometheus' text format. Those of single queues are added by the caller.
pub fn render(metrics: &Arc<NodeMetrics>, disk_free_bytes: u64, endpoint: Endpoint) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    let m = metrics;
    registry.register("rabbitmq_connections_opened", "Connections opened", m.connections_opened.clone());
    registry.register("rabbitmq_connections_closed", "Connections closed", m.connections_closed.clone());
    registry.register(
        "holdfast_worker_rounds",
        "Rounds in which several threads worked on Raft groups",
        m.worker_rounds.clone(),
    );
    registry.register("holdfast_log_lines_dropped", "Log lines that could not be written", DROPPED_LINES.clone());
    registry.register(
        "holdfast_audit_lines_dropped",
        "Audit log lines that could not be written",
        super::audit::DROPPED_LINES.clone(),
    );
    registry.register(
        "holdfast_invariant_violations",
        "Assertions that failed, which only a bug can cause",
        ConstCounter::new(holdfast_machines::invariant::violations()),
    );
    let times = [
        (
            "holdfast_journal_wait",
            "Time from submitting a journal batch until its write begins",
            &m.journal_wait_seconds,
        ),
        ("holdfast_journal_sync", "Duration of one journal write and its fdatasync", &m.sync_seconds),
        (
            "holdfast_journal_report",
            "Time from the end of a journal write until the core thread is notified",
            &m.journal_report_seconds,
        ),
        (
            "holdfast_journal_upkeep",
            "Duration of journal maintenance between two writes",
            &m.journal_maintenance_seconds,
        ),
        ("holdfast_core_round", "Duration of one iteration of the core event loop", &m.round_seconds),
        ("holdfast_disk_sync", "Duration of each fdatasync, of the log and all other files", &m.disk.sync_seconds),
        (
            "holdfast_disk_directory_sync",
            "Duration of each fsync of the data directory",
            &m.disk.directory_sync_seconds,
        ),
    ];
    for (name, help, histogram) in times {
        registry.register_with_unit(name, help, Unit::Seconds, histogram.clone());
    }
    registry.register("holdfast_journal_sync_batches", "Batches made durable by one sync", m.sync_batches.clone());
    registry.register_with_unit(
        "holdfast_disk_written",
        "Bytes written to journal files",
        Unit::Bytes,
        m.disk.written_bytes.clone(),
    );
    if let Some(usage) = *m.journal_usage.lock().unwrap_or_else(PoisonError::into_inner) {
        register_journal_usage(&mut registry, usage);
    }
    m.providers.register(&mut registry);
    if let Some(point_ms) = m.standby_point() {
        let lag = ConstGauge::new(crate::clock_and_randomness::wall_ms().saturating_sub(point_ms) as f64 / 1000.0);
        registry.register_with_unit(
            "holdfast_standby_lag",
            "Age of the newest recovery point that this standby has read",
            Unit::Seconds,
            lag,
        );
    }
    if let Some(canary) = m.canary.get() {
        canary.register(&mut registry);
    }
    super::archive_metrics::register(&mut registry, &m.engine());
    let journal_backlog_bytes = m.journal_backlog_bytes.load(Ordering::Relaxed);
    let ready = m.ready.load(Ordering::Relaxed);
    registry.register_collector(Box::new(Identity::of(m, endpoint)));
    registry.register_collector(Box::new(Snapshot {
        endpoint,
        open_files: open_files(),
        uptime_s: m.started.elapsed().as_secs(),
        engine: m.engine(),
        journal_backlog_bytes,
        disk_free_bytes,
        disk_free_limit_bytes: m.disk_free_limit_bytes.load(Ordering::Relaxed),
        certificate_expires_s: m.certificate_expires_s.load(Ordering::Relaxed),
        client_certificate_expires_s: m.client_certificate_expires_s.load(Ordering::Relaxed),
        ready,
        http_logins: [&m.http_logins.accepted, &m.http_logins.refused].map(|count| count.load(Ordering::Relaxed)),
    }));
    let mut out = String::new();
    encode(&mut out, &registry)?;
    out.truncate(out.trim_end().trim_end_matches(END).len());
    write_sizes(&mut out, &m.engine().sizes)?;
    let peers = m.peer_traffic.lock().unwrap_or_else(PoisonError::into_inner).clone();
    super::peer_metrics::write(&mut out, &peers, &m.engine().savings)?;
    super::shovel_federation_metrics::write_sums(&mut out, &m.engine().links)?;
    super::stream_metrics::write_sums(&mut out, &m.engine())?;
    super::protocol_metrics::write(&mut out, &m.engine())?;
    let availability = m.availability.lock().unwrap_or_else(PoisonError::into_inner).clone();
    availability.iter().try_for_each(|it| super::incident_metrics::write_availability(&mut out, it))?;
    let rankings = m.rankings.lock().unwrap_or_else(PoisonError::into_inner).clone();
    super::incident_metrics::write_rankings(&mut out, &rankings)?;
    let findings = m.findings.lock().unwrap_or_else(PoisonError::into_inner).clone();
    super::incident_metrics::write_findings(&mut out, &findings)?;
    super::incident_metrics::write_held_connections(&mut out, &m.engine())?;
    super::incident_metrics::write_dead_letters(&mut out, &m.engine())?;
    out.push_str(END);
    out.push('\n');
    Ok(out)
}

/// The last line of the format.
pub const END: &str = "# EOF";

fn write_sizes(out: &mut String, sizes: &MessageSizeHistogram) -> fmt::Result {
    let name = "rabbitmq_message_size_bytes";
    writeln!(out, "# HELP {name} Size of messages received from publishers.\n# TYPE {name} histogram")?;
    let mut sum = 0;
    for (place, count) in sizes.counts.iter().enumerate() {
        sum += count;
        let limit =
            MessageSizeHistogram::LIMITS.get(place).map_or_else(|| "+Inf".to_owned(), |limit| bucket_end(*limit));
        writeln!(out, "{name}_bucket{{le=\"{limit}\"}} {sum}")?;
    }
    writeln!(out, "{name}_count {sum}\n{name}_sum {}", sizes.bytes)
}

/// A bucket's upper end as OpenMetrics writes it, and as RabbitMQ's dashboards ask for it: `100000.0`, then `1e+06`.
fn bucket_end(limit: u64) -> String {
    let short = format!("{limit:e}");
    match short.split_once('e') {
        Some((digits, power)) if limit >= 1_000_000 => format!("{digits}e+{power:0>2}"),
        _ => format!("{limit}.0"),
    }
}

type Series = (&'static str, &'static str, u64);

/// Values read at the moment of the request.
#[derive(Debug)]
struct Snapshot {
    endpoint: Endpoint,
    /// Open files of this process, and how many it may have.
    open_files: (u64, u64),
    uptime_s: u64,
    engine: Metrics,
    journal_backlog_bytes: u64,
    disk_free_bytes: u64,
    disk_free_limit_bytes: u64,
    certificate_expires_s: u64,
    client_certificate_expires_s: u64,
    ready: bool,
    /// Accepted and refused ones.
    http_logins: [u64; 2],
}

#[derive(Debug)]
struct Identity {
    endpoint: Endpoint,
    member: String,
    cluster: String,
    cluster_name: String,
    rabbitmq_version: &'static str,
}

impl Identity {
    fn of(metrics: &NodeMetrics, endpoint: Endpoint) -> Self {
        Self {
            endpoint,
            member: metrics.member.get().cloned().unwrap_or_default(),
            cluster: metrics.cluster.get().cloned().unwrap_or_default(),
            rabbitmq_version: metrics.rabbitmq_compatibility.get().behaviour().version,
            cluster_name: metrics.cluster_name.lock().unwrap_or_else(PoisonError::into_inner).clone(),
        }
    }
}

impl Collector for Identity {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), fmt::Error> {
        let encoder = &mut encoder;
        let endpoint = match self.endpoint {
            Endpoint::Aggregated => "aggregated",
            Endpoint::PerObject => "per-object",
            Endpoint::Detailed => "detailed",
        };
        let labels = [
            ("rabbitmq_node", self.member.as_str()),
            ("rabbitmq_cluster", &self.cluster_name),
            ("rabbitmq_cluster_permanent_id", &self.cluster),
            ("rabbitmq_endpoint", endpoint),
        ];
        let help = "Identity of this member and its cluster";
        encode_one(encoder, "rabbitmq_identity_info", help, &labels)?;
        let versions = [
            ("rabbitmq_version", self.rabbitmq_version),
            ("holdfast_version", env!("CARGO_PKG_VERSION")),
            ("erlang_version", "none"),
        ];
        encode_one(
            encoder,
            "rabbitmq_build_info",
            "The RabbitMQ version that this member is compatible with",
            &versions,
        )
    }
}

impl Snapshot {
    fn encode_logins(&self, encoder: &mut DescriptorEncoder) -> Result<(), fmt::Error> {
        let clients = || self.engine.logins.labelled().map(|(protocol, it)| (protocol, [it.accepted, it.refused]));
        let kinds = [
            ("rabbitmq_auth_attempts", "Authentication attempts", 0..2),
            ("rabbitmq_auth_attempts_succeeded", "Successful authentication attempts", 0..1),
            ("rabbitmq_auth_attempts_failed", "Failed authentication attempts", 1..2),
        ];
        for (name, help, counted) in kinds {
            let mut descriptor = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            for (protocol, counts) in clients().chain([("http", self.http_logins)]) {
                let counter = ConstCounter::new(counts[counted.clone()].iter().sum::<u64>());
                counter.encode(descriptor.encode_family(&[("protocol", protocol)])?)?;
            }
        }
        Ok(())
    }

    /// Sums over the queues whose leader is this member. [`Endpoint::PerObject`] leaves them out: its series of single
    /// queues have the same names, so the messages would count twice.
    fn queue_sums(&self) -> [Series; 8] {
        let e = &self.engine;
        let messages = e.messages_ready + e.messages_unacked + e.dead_letters_waiting;
        [
            ("rabbitmq_queue_messages_ready", "Messages ready for delivery", e.messages_ready),
            ("rabbitmq_queue_messages_unacked", "Messages delivered but not yet acknowledged", e.messages_unacked),
            ("rabbitmq_queue_messages_dlx", "Dead letters waiting for a target queue", e.dead_letters_waiting),
            ("rabbitmq_queue_messages", "Ready and unacknowledged messages, and waiting dead letters", messages),
            ("rabbitmq_queue_messages_ready_bytes", "Body size of ready messages in bytes", e.ready_body_bytes),
            (
                "rabbitmq_queue_messages_unacked_bytes",
                "Body size of unacknowledged messages in bytes",
                e.unacked_body_bytes,
            ),
            (
                "rabbitmq_queue_messages_bytes",
                "Body size of all queued messages in bytes",
                e.ready_body_bytes + e.unacked_body_bytes,
            ),
            ("rabbitmq_queue_consumers", "Consumers subscribed to queues", e.queue_consumers),
        ]
    }

    /// Name, help text and value of each gauge.
    fn gauges(&self) -> Vec<Series> {
        let e = &self.engine;
        vec![
            ("rabbitmq_connections", "Connections currently open", e.connections),
            ("rabbitmq_channels", "Channels currently open", e.channels),
            ("rabbitmq_consumers", "Consumers currently connected", e.consumers),
            ("rabbitmq_queues", "Queues that this member leads, or that exist only on it", e.queues),
            ("rabbitmq_global_consumers", "Consumers connected to this member", e.consumers),
            (
                "rabbitmq_global_publishers",
                "Publishers, estimated as channels minus consumers",
                e.channels.saturating_sub(e.consumers),
            ),
            ("rabbitmq_process_open_fds", "Open file descriptors", self.open_files.0),
            ("rabbitmq_process_max_fds", "Open file descriptors limit", self.open_files.1),
            ("rabbitmq_erlang_uptime_seconds", "Time since this member's start", self.uptime_s),
            ("rabbitmq_raft_term", "Sum of the terms of the Raft groups on this member", e.raft.term),
            (
                "rabbitmq_raft_commit_index",
                "Sum of the commit indexes of the Raft groups on this member",
                e.raft.commit,
            ),
            (
                "rabbitmq_raft_last_written_index",
                "Sum of the last log indexes of the Raft groups on this member",
                e.raft.last,
            ),
            (
                "rabbitmq_raft_snapshot_index",
                "Sum of the indexes up to which the Raft logs on this member are compacted",
                e.raft.snapshot,
            ),
            ("rabbitmq_raft_log_commit_index", "Former name of rabbitmq_raft_commit_index", e.raft.commit),
            ("rabbitmq_raft_log_last_written_index", "Former name of rabbitmq_raft_last_written_index", e.raft.last),
            ("rabbitmq_raft_log_snapshot_index", "Former name of rabbitmq_raft_snapshot_index", e.raft.snapshot),
            ("rabbitmq_process_resident_memory_bytes", "Memory used in bytes", resident_bytes()),
            ("rabbitmq_disk_space_available_bytes", "Disk space available in bytes", self.disk_free_bytes),
            (
                "rabbitmq_resident_memory_limit_bytes",
                "Memory high watermark in bytes, 0 for none",
                e.memory_high_watermark_bytes,
            ),
            (
                "rabbitmq_disk_space_available_limit_bytes",
                "Free disk space low watermark in bytes",
                self.disk_free_limit_bytes,
            ),
            (
                "rabbitmq_alarms_memory_used_watermark",
                "1 while this member uses more memory than the high watermark",
                u64::from(e.memory_alarm),
            ),
            (
                "rabbitmq_alarms_free_disk_space_watermark",
                "1 while less disk space is free than the limit",
                u64::from(e.disk_alarm),
            ),
            (
                "holdfast_cluster_alarm",
                "1 while any member has an alarm, which can block publishers on this member too",
                u64::from(e.cluster_alarm),
            ),
            ("holdfast_connections_waiting", "New connections that wait for earlier logins", e.waiting_connections),
            ("holdfast_connections_blocked", "Connections that an alarm has blocked", e.blocked_connections),
            (
                "holdfast_unconfirmed_bytes",
                "Bytes published on this member that their queues have not accepted yet",
                e.unconfirmed_bytes,
            ),
            ("holdfast_assembling_bytes", "Bytes of partially received messages", e.assembling_bytes),
            ("holdfast_delivery_backlog_bytes", "Bytes of deliveries that clients have not read yet", e.backlog_bytes),
            ("holdfast_queues_paused", "Queues led by this member whose deliveries are paused", e.queues_paused),
            (
                "holdfast_queues_rate_limited",
                "Queues led by this member that have a delivery rate",
                e.queues_rate_limited,
            ),
            (
                "holdfast_transient_bytes",
                "Bytes of messages and commands held for transient queues on this member",
                e.transient_bytes,
            ),
            (
                "holdfast_dead_letters_waiting",
                "Dead letters of queues led by this member that no queue has accepted yet",
                e.dead_letters_waiting,
            ),
            (
                "holdfast_messages_without_consumer",
                "Messages waiting in queues that are led by this member and have no consumer",
                e.messages_without_consumer,
            ),
            (
                "holdfast_queues_lacking_replicas",
                "Under-replicated queues of the cluster, counting replicas on members that this one can reach",
                e.queues_lacking_replicas,
            ),
            (
                "holdfast_replicas_diverged",
                "Replicas on this member that have committed entries which the cluster lacks",
                e.replicas_diverged,
            ),
            (
                "holdfast_replicas_stuck",
                "Replicas that are behind and make no progress, of groups led by this member",
                e.replicas_stuck,
            ),
            ("holdfast_groups", "Replicas of Raft groups on this member", e.groups),
            ("holdfast_groups_leading", "Raft groups led by this member", e.groups_leading),
            (
                "holdfast_journal_backlog_bytes",
                "Bytes handed to the journal and not yet durable",
                self.journal_backlog_bytes,
            ),
            (
                "holdfast_certificate_expiration_timestamp_seconds",
                "When the certificate in use expires, seconds since 1970",
                self.certificate_expires_s,
            ),
            (
                "holdfast_client_certificate_expiration_timestamp_seconds",
                "When the certificate that clients see expires, seconds since 1970; 0 if they see the member's own",
                self.client_certificate_expires_s,
            ),
            (
                "holdfast_time_agreed",
                "1 if this member knows the time that the members agree on",
                u64::from(e.has_agreed_time),
            ),
            ("holdfast_ready", "1 once this member has been ready", u64::from(self.ready)),
            ("process_resident_memory_bytes", "Resident memory size in bytes", resident_bytes()),
        ]
    }

    /// Name, help text and value of each counter.
    fn counters(&self) -> Vec<Series> {
        let e = &self.engine;
        // Kafka's consumers acknowledge no single records.
        let consumed_unacked = e.deliveries.consumed_unacked + e.delivered_by_protocol[ClientProtocol::Kafka];
        vec![
            ("rabbitmq_global_messages_received", "Messages published by clients", e.published),
            ("rabbitmq_global_messages_confirmed", "Publisher confirms sent", e.confirmed),
            ("rabbitmq_global_messages_received_confirm", "Messages that need a confirm", e.published_with_confirm),
            ("rabbitmq_global_messages_routed", "Messages routed, once for each queue", e.routed),
            ("rabbitmq_global_messages_unroutable_dropped", "Unroutable messages dropped", e.dropped),
            (
                "rabbitmq_global_messages_delivered_consume_manual_ack",
                "Messages delivered to consumers that acknowledge",
                e.deliveries.consumed_acked,
            ),
            (
                "rabbitmq_global_messages_delivered_consume_auto_ack",
                "Messages delivered to consumers that do not acknowledge",
                consumed_unacked,
            ),
            (
                "rabbitmq_global_messages_delivered_get_manual_ack",
                "Messages fetched with basic.get, to be acknowledged",
                e.deliveries.got_acked,
            ),
            (
                "rabbitmq_global_messages_delivered_get_auto_ack",
                "Messages fetched with basic.get, without acknowledgement",
                e.deliveries.got_unacked,
            ),
            ("rabbitmq_global_messages_get_empty", "Calls of basic.get on an empty queue", e.deliveries.got_empty),
            ("rabbitmq_global_messages_redelivered", "Messages delivered again", e.deliveries.redelivered),
            ("rabbitmq_channel_messages_published", "Messages published by clients", e.published),
            ("rabbitmq_channel_messages_confirmed", "Publisher confirms sent", e.confirmed),
            ("rabbitmq_channel_messages_unroutable_returned", "Unroutable messages returned", e.returned),
            ("rabbitmq_channel_messages_unroutable_dropped", "Unroutable messages dropped", e.dropped),
            ("rabbitmq_channel_messages_delivered_ack", "Deliveries to be acknowledged", e.deliveries.consumed_acked),
            (
                "rabbitmq_channel_messages_delivered",
                "Deliveries to consumers with automatic acknowledgement",
                consumed_unacked,
            ),
            ("rabbitmq_channel_messages_redelivered", "Messages delivered again", e.deliveries.redelivered),
            ("rabbitmq_channel_messages_acked", "Messages acknowledged by clients", e.acknowledged),
            ("rabbitmq_channel_get_ack", "Messages fetched with basic.get, to be acknowledged", e.deliveries.got_acked),
            (
                "rabbitmq_channel_get",
                "Messages fetched with basic.get and automatic acknowledgement",
                e.deliveries.got_unacked,
            ),
            ("rabbitmq_channel_get_empty", "Calls of basic.get on an empty queue", e.deliveries.got_empty),
            ("rabbitmq_channels_opened", "Channels opened", e.channels_opened),
            ("rabbitmq_channels_closed", "Channels closed", e.channels_closed),
            ("rabbitmq_queues_declared", "Queues declared by clients of this member", e.queues_declared),
            ("rabbitmq_queues_created", "Queues created by clients of this member", e.queues_created),
            ("rabbitmq_queues_deleted", "Queues deleted by clients of this member", e.queues_deleted),
            ("rabbitmq_global_messages_unroutable_returned", "Unroutable messages returned", e.returned),
            ("rabbitmq_global_messages_delivered", "Messages delivered to clients", e.delivered),
            ("rabbitmq_global_messages_acknowledged", "Messages acknowledged by clients", e.acknowledged),
            (
                "holdfast_publishes_refused",
                "Publishes rejected because a queue was full or had too few in-sync replicas",
                e.refused,
            ),
            (
                "holdfast_connections_closed_waiting",
                "New connections that were closed while they waited for earlier logins",
                e.closed_waiting_connections,
            ),
            (
                "holdfast_commands_resent",
                "Times that this member resent commands or requested a missing response",
                e.resent,
            ),
            ("holdfast_raft_proposals", "Raft entries proposed", e.proposals),
            ("holdfast_raft_commands", "Commands sent to the leaders of Raft groups, including repeats", e.commands),
            (
                "holdfast_journal_damaged_replicas",
                "Running replicas in which damaged records were found",
                e.journal_damages,
            ),
            ("holdfast_journal_mended", "Lost log entries that were restored from peers", e.journal_repaired),
            ("holdfast_repacked_bytes", "Bytes of old messages rewritten to free their log entries", e.repacked_bytes),
            ("holdfast_replicas_mended", "Damaged replicas that were repaired from peers", e.replicas_repaired),
            ("holdfast_replicas_panicked", "Replicas that panicked and restarted from disk", e.replicas_panicked),
            (
                "holdfast_replicas_quarantined",
                "Replicas that were quarantined and need a full copy from a peer",
                e.replicas_quarantined,
            ),
            ("holdfast_failovers", "Failovers in which a replica on this member became the leader", e.failovers),
            ("holdfast_queues_woken", "Times that a replica of an idle queue became active again", e.queues_woken),
        ]
    }
}

impl Collector for Snapshot {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), fmt::Error> {
        self.encode_logins(&mut encoder)?;
        if self.endpoint == Endpoint::Aggregated {
            for (name, help, value) in self.queue_sums() {
                let gauge = ConstGauge::new(value as i64);
                gauge.encode(encoder.encode_descriptor(name, help, None, gauge.metric_type())?)?;
            }
            // Counted where the clients are: a sum over the queues that are led here would fall when a leader moves.
            let (name, help) =
                ("rabbitmq_queue_messages_published", "Messages that clients of this member published to queues");
            let published = ConstCounter::new(self.engine.routed);
            published.encode(encoder.encode_descriptor(name, help, None, published.metric_type())?)?;
        }
        let (name, help) = ("rabbitmq_raft_commit_latency_seconds", "Recent commit latency of Raft log entries");
        let latency = ConstGauge::new(self.engine.commit_us.unwrap_or(self.engine.write_us) as f64 / 1e6);
        latency.encode(encoder.encode_descriptor(name, help, None, latency.metric_type())?)?;
        let (name, help) =
            ("holdfast_clock_offset_seconds", "How far this member's clock is ahead of the other members' clocks");
        let offset = ConstGauge::new(self.engine.clock_offset_ms as f64 / 1e3);
        offset.encode(encoder.encode_descriptor(name, help, None, offset.metric_type())?)?;
        let (name, help) = ("holdfast_member_slow", "Whether this member is much slower than its peers");
        let mut descriptor = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for cause in holdfast_admin::SlowCause::KNOWN {
            let gauge = ConstGauge::new(i64::from(self.engine.slow == Some(cause)));
            gauge.encode(descriptor.encode_family(&[("cause", cause.name())])?)?;
        }
        for (name, help, value) in self.gauges() {
            let gauge = ConstGauge::new(value as i64);
            gauge.encode(encoder.encode_descriptor(name, help, None, gauge.metric_type())?)?;
        }
        for (name, help, value) in self.counters() {
            let counter = ConstCounter::new(value);
            counter.encode(encoder.encode_descriptor(name, help, None, counter.metric_type())?)?;
        }
        let used = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
        let cpu = ConstCounter::new(used.tv_sec as f64 + used.tv_nsec as f64 / 1e9);
        cpu.encode(encoder.encode_descriptor("process_cpu_seconds", "CPU time used", None, cpu.metric_type())?)
    }
}

fn encode_one(
    encoder: &mut DescriptorEncoder,
    name: &str,
    help: &str,
    labels: &[(&'static str, &str)],
) -> Result<(), fmt::Error> {
    let one = ConstGauge::new(1i64);
    let mut descriptor = encoder.encode_descriptor(name, help, None, one.metric_type())?;
    one.encode(descriptor.encode_family(&labels)?)
}

/// How many files this process has open, and may have.
pub(crate) fn open_files() -> (u64, u64) {
    let open = std::fs::read_dir(holdfast_os::OPEN_FILES).map_or(0, |files| files.count() as u64);
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    (open, limit.unwrap_or(u64::MAX >> 1))
}

/// Resident memory of this process; 0 if the system does not say.
pub fn resident_bytes() -> u64 {
    holdfast_os::process_memory().resident_bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_have_the_names_that_rabbitmq_dashboards_use() {
        let metrics = NodeMetrics::new();
        metrics.connections_opened.inc();
        metrics.engine.lock().unwrap().confirmed = 7;
        metrics.engine.lock().unwrap().memory_alarm = true;
        metrics.engine.lock().unwrap().blocked_connections = 3;
        metrics.engine.lock().unwrap().slow = Some(holdfast_admin::SlowCause::Disk);
        metrics.sync_seconds.observe(0.001);
        metrics.member.set("orders-0-0".into()).unwrap();
        metrics.cluster.set("8b1c".into()).unwrap();
        *metrics.cluster_name.lock().unwrap() = "orders".into();
        metrics.engine.lock().unwrap().sizes.count(2_000);
        let text = render(&metrics, 5, Endpoint::Aggregated).unwrap();
        for line in [
            "rabbitmq_connections_opened_total 1",
            "rabbitmq_global_messages_confirmed_total 7",
            "rabbitmq_disk_space_available_bytes 5",
            "rabbitmq_alarms_memory_used_watermark 1",
            "rabbitmq_alarms_free_disk_space_watermark 0",
            "rabbitmq_resident_memory_limit_bytes 0",
            "holdfast_connections_blocked 3",
            "rabbitmq_identity_info{rabbitmq_node=\"orders-0-0\",rabbitmq_cluster=\"orders\",\
             rabbitmq_cluster_permanent_id=\"8b1c\",rabbitmq_endpoint=\"aggregated\"} 1",
            "holdfast_journal_sync_seconds_count 1",
            "holdfast_member_slow{cause=\"disk\"} 1",
            "holdfast_member_slow{cause=\"cpu\"} 0",
        ] {
            assert!(text.lines().any(|l| l == line), "{line} in\n{text}");
        }
    }

    #[test]
    fn sums_of_queues_and_log_ins_are_counted_once() {
        let metrics = NodeMetrics::new();
        *metrics.engine.lock().unwrap() =
            Metrics { messages_ready: 3, messages_unacked: 1, queue_consumers: 2, routed: 9, ..Metrics::default() };
        metrics.engine.lock().unwrap().logins[ClientProtocol::Amqp091] = LoginCounts { accepted: 5, refused: 2 };
        metrics.http_logins.count(false);
        *metrics.cluster_name.lock().unwrap() = "a\"b".into();
        let text = render(&metrics, 5, Endpoint::Aggregated).unwrap();
        let sums =
            ["rabbitmq_queue_messages 4", "rabbitmq_queue_consumers 2", "rabbitmq_queue_messages_published_total 9"];
        let logins = [
            "rabbitmq_auth_attempts_total{protocol=\"amqp091\"} 7",
            "rabbitmq_auth_attempts_succeeded_total{protocol=\"amqp091\"} 5",
            "rabbitmq_auth_attempts_failed_total{protocol=\"amqp091\"} 2",
            "rabbitmq_auth_attempts_failed_total{protocol=\"http\"} 1",
        ];
        for line in sums.iter().chain(&logins) {
            assert!(text.lines().any(|l| l == *line), "{line} in\n{text}");
        }
        assert!(!render(&metrics, 5, Endpoint::PerObject).unwrap().contains("rabbitmq_queue_"));
        let identity = render_identity(&metrics, Endpoint::Detailed).unwrap();
        assert!(identity.contains(r#"rabbitmq_cluster="a\"b","#) && identity.contains("\"detailed\"} 1"), "{identity}");
    }

    /// Checks the series that RabbitMQ's dashboards "Overview" and "Quorum-Queues-Raft" use. A panel without its series
    /// is empty.
    #[test]
    fn no_metric_of_rabbitmqs_dashboards_is_missing() {
        let text = render(&NodeMetrics::new(), 5, Endpoint::Aggregated).unwrap();
        let global = [
            "acknowledged",
            "confirmed",
            "delivered",
            "delivered_consume_auto_ack",
            "delivered_consume_manual_ack",
            "delivered_get_auto_ack",
            "delivered_get_manual_ack",
            "get_empty",
            "received",
            "received_confirm",
            "redelivered",
            "routed",
            "unroutable_dropped",
            "unroutable_returned",
        ];
        let counters = ["channels_closed", "channels_opened", "connections_closed", "connections_opened"];
        let queues = ["queues_created", "queues_declared", "queues_deleted"];
        let gauges = [
            "channels",
            "connections",
            "disk_space_available_bytes",
            "disk_space_available_limit_bytes",
            "erlang_uptime_seconds",
            "global_consumers",
            "global_publishers",
            "message_size_bytes_count",
            "message_size_bytes_sum",
            "process_max_fds",
            "process_open_fds",
            "process_resident_memory_bytes",
            "queue_messages_ready",
            "queue_messages_unacked",
            "queues",
            "raft_commit_index",
            "raft_commit_latency_seconds",
            "raft_last_written_index",
            "raft_log_commit_index",
            "raft_log_last_written_index",
            "raft_log_snapshot_index",
            "raft_snapshot_index",
            "raft_term",
            "resident_memory_limit_bytes",
        ];
        let names = global.iter().map(|name| format!("global_messages_{name}_total"));
        let names = names.chain(counters.iter().chain(&queues).map(|name| format!("{name}_total")));
        let names = names.chain(gauges.iter().map(ToString::to_string));
        let missing: Vec<String> = names.filter(|name| !text.contains(&format!("\nrabbitmq_{name} "))).collect();
        assert_eq!(missing, Vec::<String>::new(), "{text}");
        for end in ["100.0", "1000.0", "10000.0", "100000.0", "1e+06", "1e+07", "5e+07", "1e+08", "+Inf"] {
            assert!(
                text.contains(&format!("\nrabbitmq_message_size_bytes_bucket{{le=\"{end}\"}} 0\n")),
                "{end} in {text}"
            );
        }
        assert!(text.ends_with("# EOF\n"));
        for name in ["rabbitmq_identity_info{", "rabbitmq_build_info{rabbitmq_version="] {
            assert!(text.contains(name), "{name}");
        }
    }
}
