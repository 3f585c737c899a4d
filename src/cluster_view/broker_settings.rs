//! Translates settings in a cluster's spec, such as `limits` and `logLevel`, into the brokers' configuration file and
//! environment variables.

use std::collections::BTreeMap;

use holdfast_admin::LiveLimits;
use k8s_openapi::api::core::v1::EnvVar;
use serde::Serialize;
use serde_json::{Value, json};

use super::validate::invalid;
use crate::{
    api::v1alpha1::{
        AuditLevel, BROKER_CONTAINER, KafkaTopicsSpec, LimitsSpec, LogLevel, MessageQueueClusterSpec, PeerCompression,
        RabbitmqCompatibility,
    },
    formats::quantity::quantity_bytes,
    pods::env_and_volumes::env_var,
    reconciler::blocked_reason::Blocker,
};

const LOG_VARIABLE: &str = "RUST_LOG";
const AUDIT_VARIABLE: &str = "HOLDFAST_AUDIT";
const COMPRESSION_VARIABLE: &str = "HOLDFAST_PEER_COMPRESSION";
pub const TOPICS_VARIABLE: &str = "HOLDFAST_KAFKA_TOPICS";
const SLOW_MEMBERS_VARIABLE: &str = "HOLDFAST_AVOID_SLOW_MEMBERS";
const COMPATIBILITY_VARIABLE: &str = "HOLDFAST_RABBITMQ_COMPATIBILITY";
const ACTIVEMQ_VARIABLE: &str = "HOLDFAST_ACTIVEMQ_COMPATIBILITY";
const PROXIES_VARIABLE: &str = "HOLDFAST_PROXY_PROTOCOL";
/// The limits that a broker reads only at its start.
const RESTART_LIMITS: [&str; 2] = ["journalSegmentMib", "workers"];
/// No broker runs in less memory, so it would block publishers for ever.
const MIN_WATERMARK_MIB: u64 = 16;
/// A broker keeps two segments of its volume in reserve, and by default wants four more to be free.
const RESERVED_SEGMENTS: u64 = 2;
const FREE_SEGMENTS: u64 = 4;
const DEFAULT_SEGMENT_MIB: u64 = 64;

/// The settings, as an input of the pod template.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct BrokerSettings {
    /// The section `limits` of the configuration file. Every released broker knows these keys.
    limits: BTreeMap<&'static str, u64>,
    /// Not in the file, since the first release refuses the key.
    pub(super) queue_limit: Option<i32>,
    log_level: Option<LogLevel>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) audit: Option<AuditLevel>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) proxies: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) compression: Option<PeerCompression>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    lets_slow_members_lead: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) kafka_topics: Option<KafkaTopicsSpec>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rabbitmq_compatibility: Option<RabbitmqCompatibility>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) imitates_activemq: bool,
}

impl BrokerSettings {
    pub fn of(spec: &MessageQueueClusterSpec) -> Self {
        let given = spec.limits.clone().unwrap_or_default();
        let limits = [
            ("connections", number(given.connections)),
            ("memoryHighWatermarkBytes", given.memory_high_watermark.as_deref().and_then(bytes)),
            ("diskFreeLimitBytes", given.disk_free_limit.as_deref().and_then(bytes)),
            ("journalSegmentMib", number(given.journal_segment_mib)),
            ("scrubIntervalSeconds", number(given.scrub_interval_seconds)),
            ("copyMibPerSecond", number(given.copy_mib_per_second)),
            ("workers", number(given.workers)),
        ];
        let limits = limits.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
        let audit = spec.audit.map(|it| it.level).filter(|level| *level != AuditLevel::Off);
        let proxies = spec.listeners.proxy_protocol.as_ref().map(|it| json!(it).to_string());
        let compression = compression(spec).filter(|it| *it != PeerCompression::None);
        let lets_slow_members_lead = spec.health.avoid_slow_members == Some(false);
        Self {
            audit,
            proxies,
            compression,
            lets_slow_members_lead,
            limits,
            kafka_topics: spec.kafka_topics.filter(|it| *it != KafkaTopicsSpec::default()),
            queue_limit: given.queues,
            log_level: spec.log_level,
            rabbitmq_compatibility: spec.rabbitmq_compatibility,
            imitates_activemq: spec.activemq_compatibility == Some(true),
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Lines for the configuration file.
    pub fn config(&self) -> String {
        let lines: String = self.limits.iter().map(|(key, value)| format!("  {key}: {value}\n")).collect();
        if lines.is_empty() { lines } else { format!("limits:\n{lines}") }
    }

    /// Variables for the broker's container.
    pub fn environment(&self) -> impl Iterator<Item = EnvVar> {
        self.variables().map(|(name, value)| env_var(name, value))
    }

    pub(super) fn live_variables(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.variables().filter(|(name, _)| *name != PROXIES_VARIABLE)
    }

    pub(super) fn live_limits(&self) -> LiveLimits {
        let limit = |key: &str| self.limits.get(key).copied();
        LiveLimits {
            connections: limit("connections"),
            memory_high_watermark_bytes: limit("memoryHighWatermarkBytes"),
            disk_free_limit_bytes: limit("diskFreeLimitBytes"),
            scrub_interval_seconds: limit("scrubIntervalSeconds"),
            copy_mib_per_second: limit("copyMibPerSecond"),
        }
    }

    /// What an empty broker needs of its volume, with this `diskFreeLimit`.
    pub(super) fn min_volume_bytes(&self, disk_free_limit: Option<u64>) -> u64 {
        let segment = self.limits.get("journalSegmentMib").unwrap_or(&DEFAULT_SEGMENT_MIB) << 20;
        // One more segment is being written.
        disk_free_limit.unwrap_or(FREE_SEGMENTS * segment).saturating_add((RESERVED_SEGMENTS + 1) * segment)
    }

    /// Only the settings that need a restart.
    pub(super) fn without_live(&self) -> Self {
        let mut limits = self.limits.clone();
        limits.retain(|key, _| RESTART_LIMITS.contains(key));
        Self { limits, proxies: self.proxies.clone(), ..Self::default() }
    }

    fn variables(&self) -> impl Iterator<Item = (&'static str, String)> {
        let level = self.log_level.map(|level| match level {
            LogLevel::Error => "error",
            LogLevel::Warning => "warn",
            LogLevel::Info => "info",
            LogLevel::Debug => "debug",
        });
        let all = [
            (LOG_VARIABLE, json!(level)),
            ("HOLDFAST_QUEUE_LIMIT", json!(self.queue_limit)),
            (PROXIES_VARIABLE, json!(self.proxies)),
            (AUDIT_VARIABLE, json!(self.audit)),
            (COMPRESSION_VARIABLE, json!(self.compression)),
            (SLOW_MEMBERS_VARIABLE, json!(self.lets_slow_members_lead.then_some(false))),
            (TOPICS_VARIABLE, json!(self.kafka_topics)),
            (COMPATIBILITY_VARIABLE, json!(self.rabbitmq_compatibility)),
            (ACTIVEMQ_VARIABLE, json!(self.imitates_activemq.then_some(true))),
        ];
        all.into_iter().filter_map(|(name, value)| match value {
            Value::Null => None,
            Value::String(text) => Some((name, text)),
            other => Some((name, other.to_string())),
        })
    }
}

fn compression(spec: &MessageQueueClusterSpec) -> Option<PeerCompression> {
    spec.replication.as_ref()?.compression
}

fn number(given: Option<i32>) -> Option<u64> {
    u64::try_from(given?).ok()
}

fn bytes(quantity: &str) -> Option<u64> {
    quantity_bytes(quantity).map(|bytes| bytes as u64)
}

/// Refuses settings that other fields of the spec would defeat.
pub fn check(spec: &MessageQueueClusterSpec) -> Vec<Blocker> {
    let limits = spec.limits.iter().flat_map(|limits| [check_memory(limits, spec), check_disk(limits, spec)]);
    let log_level = spec.log_level.and_then(|_| check_variable(spec, "logLevel", LOG_VARIABLE));
    let audit = spec.audit.and_then(|_| check_variable(spec, "audit", AUDIT_VARIABLE));
    let compression =
        compression(spec).and_then(|_| check_variable(spec, "replication.compression", COMPRESSION_VARIABLE));
    let slow_members = spec
        .health
        .avoid_slow_members
        .and_then(|_| check_variable(spec, "health.avoidSlowMembers", SLOW_MEMBERS_VARIABLE));
    let topics = spec.kafka_topics.and_then(|_| check_variable(spec, "kafkaTopics", TOPICS_VARIABLE));
    let compatibility =
        spec.rabbitmq_compatibility.and_then(|_| check_variable(spec, "rabbitmqCompatibility", COMPATIBILITY_VARIABLE));
    let activemq =
        spec.activemq_compatibility.and_then(|_| check_variable(spec, "activemqCompatibility", ACTIVEMQ_VARIABLE));
    limits
        .chain([log_level, topics, compatibility, activemq, audit, compression, slow_members, check_proxies(spec)])
        .flatten()
        .map(invalid)
        .collect()
}

fn check_proxies(spec: &MessageQueueClusterSpec) -> Option<String> {
    let wrong = spec.listeners.proxy_protocol.as_ref()?.from.iter().find(|it| it.parse::<ipnet::IpNet>().is_err())?;
    Some(format!("listeners.proxyProtocol.from has `{wrong}`: write a network, such as 10.0.8.0/24 or 10.0.8.1/32"))
}

fn check_memory(limits: &LimitsSpec, spec: &MessageQueueClusterSpec) -> Option<String> {
    let given = limits.memory_high_watermark.as_ref()?;
    let Some(watermark) = bytes(given).filter(|bytes| *bytes >= MIN_WATERMARK_MIB << 20) else {
        return Some(format!(
            "limits.memoryHighWatermark is {given}, so nobody could ever publish: write a quantity of at least {MIN_WATERMARK_MIB}Mi, such as 3Gi"
        ));
    };
    let limit = spec.resources.limits.get("memory")?;
    let limit = limit.as_str().map_or_else(|| limit.to_string(), str::to_owned);
    (watermark >= bytes(&limit)?).then(|| {
        format!(
            "limits.memoryHighWatermark is {given}, but resources.limits.memory is {limit}, so brokers would be killed before they block publishers: set it lower, or leave it out"
        )
    })
}

fn segment_bytes(spec: &MessageQueueClusterSpec) -> u64 {
    number(spec.limits.as_ref().and_then(|it| it.journal_segment_mib)).unwrap_or(DEFAULT_SEGMENT_MIB) << 20
}

/// The free bytes below which a broker raises its disk alarm.
pub(super) fn disk_free_limit(spec: &MessageQueueClusterSpec) -> u64 {
    let given = spec.limits.as_ref().and_then(|it| it.disk_free_limit.as_deref());
    given.and_then(bytes).unwrap_or(FREE_SEGMENTS * segment_bytes(spec))
}

fn check_disk(limits: &LimitsSpec, spec: &MessageQueueClusterSpec) -> Option<String> {
    let field = match (&limits.disk_free_limit, limits.journal_segment_mib) {
        (None, None) => return None,
        (Some(_), None) => "limits.diskFreeLimit",
        (None, Some(_)) => "limits.journalSegmentMib",
        (Some(_), Some(_)) => "limits.diskFreeLimit or limits.journalSegmentMib",
    };
    let needed = BrokerSettings::of(spec).min_volume_bytes(Some(disk_free_limit(spec)));
    let size = &spec.storage.size;
    (needed >= bytes(size)?).then(|| {
        format!(
            "with these limits, an empty broker needs more than {}Mi, but storage.size is {size}, so nobody could ever publish: lower {field}, or raise storage.size",
            needed >> 20
        )
    })
}

fn check_variable(spec: &MessageQueueClusterSpec, field: &str, variable: &str) -> Option<String> {
    let is_overridden = sets_variable(spec.pod.as_ref(), variable);
    is_overridden.then(|| format!("{field} has no effect, since pod sets {variable}: remove one of them"))
}

/// The broker's container in `spec.pod`.
pub fn broker_overrides(pod: Option<&Value>) -> Option<&Value> {
    pod?["spec"]["containers"].as_array()?.iter().find(|it| it["name"] == BROKER_CONTAINER)
}

pub(super) fn sets_variable(pod: Option<&Value>, variable: &str) -> bool {
    let variables = broker_overrides(pod).and_then(|broker| broker["env"].as_array());
    variables.is_some_and(|all| all.iter().any(|it| it["name"] == variable))
}
