//! Applies reloaded settings to a running member: computes its new limits, and passes them to the components that
//! enforce them.
//!
//! The results also depend on how much memory the member may use.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_admin::CappedSetting;
use holdfast_engine::{Budgets, LiveConfig, MemberConfig};
use tokio::sync::Semaphore;

use crate::config::Config;
use crate::monitoring::memory_usage_and_limit::{self, Watermark};
use crate::network::clients::Clients;
use crate::network::fd_budget::{Budget, max_clients};
use crate::network::peers::{Peers, max_queued};
use crate::run::disk_free_limit_bytes;
use crate::security::passwords::Passwords;
use crate::storage::journal_thread::JournalLimits;
use crate::threads::event_loop_inbox::{Arrival, Inbox};

pub struct Targets {
    pub inbox: Inbox,
    pub watermark: Watermark,
    pub clients: Clients,
    pub peers: Peers,
    pub passwords: Passwords,
    pub journal: JournalLimits,
    pub source_scrub_seconds: Arc<AtomicU64>,
    /// How the file descriptors are divided, for the highest connection limit so far.
    pub descriptors: Budget,
    pub spare_descriptors: Arc<Semaphore>,
}

impl Targets {
    pub(super) async fn apply(&mut self, config: &Config, memory_limit: Option<u64>) {
        let (limits, disk_limit) = (&config.limits, disk_free_limit_bytes(config));
        self.admit_connections(limits.connections);
        self.passwords.set_connections(limits.connections);
        self.clients.set_memory_limit(memory_limit);
        self.clients.metrics().disk_free_limit_bytes.store(disk_limit, Ordering::Relaxed);
        self.journal.set(disk_limit, Duration::from_secs(limits.scrub_interval_seconds));
        self.source_scrub_seconds.store(limits.scrub_interval_seconds, Ordering::Relaxed);
        let configured = limits.memory_high_watermark_bytes;
        self.peers.set_max_queued(max_queued(memory_usage_and_limit::high_watermark_bytes(configured, memory_limit)));
        let live = Box::new(engine_config(config, memory_limit));
        // This fails only if the member has ended.
        let _ = self.inbox.control.send(Arrival::Reconfigure(live), 0).await;
        self.watermark.configure(configured, memory_limit).await;
    }

    /// The listeners' limit only grows. The engine enforces a lower one, and can tell clients the reason.
    fn admit_connections(&mut self, connections: usize) {
        let wanted = Budget::of_process(connections);
        if wanted.clients > self.descriptors.clients {
            self.spare_descriptors.forget_permits(self.descriptors.spare.saturating_sub(wanted.spare));
            self.clients.raise_limit(wanted.clients - self.descriptors.clients);
            self.descriptors = wanted;
        }
    }
}

/// The limits that are higher than this process can reach.
pub(super) fn capped(config: &Config, memory_limit: Option<u64>) -> Vec<CappedSetting> {
    let (limits, mut capped) = (&config.limits, Vec::new());
    let connections = max_clients(limits.connections);
    if connections < limits.connections {
        capped.push(CappedSetting {
            key: "limits.connections".into(),
            in_effect: connections as u64,
            reason: "the process has too few file descriptors; raise its limit (ulimit -n, LimitNOFILE)".into(),
        });
    }
    let watermark = memory_usage_and_limit::high_watermark_bytes(limits.memory_high_watermark_bytes, memory_limit);
    if limits.memory_high_watermark_bytes.is_some_and(|configured| watermark < configured) {
        capped.push(CappedSetting {
            key: "limits.memoryHighWatermarkBytes".into(),
            in_effect: watermark,
            reason: "the value is not below the memory limit; lower it, or give the member more memory".into(),
        });
    }
    capped
}

pub fn engine_config(config: &Config, memory_limit: Option<u64>) -> LiveConfig {
    let limits = &config.limits;
    let memory_bytes =
        match memory_usage_and_limit::high_watermark_bytes(limits.memory_high_watermark_bytes, memory_limit) {
            0 => u64::MAX,
            bytes => bytes,
        };
    let eighth = usize::try_from(memory_bytes / 8).unwrap_or(usize::MAX);
    let budgets =
        Budgets::within(memory_bytes).with_queues(limits.queues).with_disk_limit(disk_free_limit_bytes(config));
    LiveConfig {
        audit: config.audit_level(),
        avoids_slow_members: config.avoid_slow_members.unwrap_or(true),
        budgets: Budgets { connections: max_clients(limits.connections), ..budgets },
        compression: config.peer_compression.unwrap_or_default(),
        rabbitmq_compatibility: config.rabbitmq_compatibility,
        activemq_compatibility: config.activemq_compatibility.unwrap_or_default(),
        topic_defaults: config.topic_defaults(),
        cache_bytes: MemberConfig::default().replication.cache_bytes.min(eighth),
        copy_bytes_per_second: limits.copy_mib_per_second << 20,
    }
}
