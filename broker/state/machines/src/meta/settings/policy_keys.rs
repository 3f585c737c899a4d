//! Defines the keys that a RabbitMQ-style policy may set, and their permitted values.
//!
//! Also defines how the values of the replication keys are combined.

use crate::field_table::{Arguments, Value};
use crate::meta::links::resolve_federation_policies::{UPSTREAM, UPSTREAM_PATTERN, UPSTREAM_SET};
use crate::meta::placement::replication_factor::MAX_REPLICAS;
use crate::meta::settings::policy_error::PolicyError;
use crate::meta::settings::streams::{MAX_SEGMENT_BYTES, MIN_FILTER_BYTES, interval_ms};
use crate::version::MachineVersion;

/// Which value applies if both a user policy and an operator policy set a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::meta) enum Merge {
    /// The smaller one, for limits, as in RabbitMQ. A negative one means no limit, and does not lift the other.
    Smaller,
    /// The smaller one, for limits of which 0 means no limit. A 0 does not lift the limit of the other policy.
    SmallerButZero,
    /// The larger one, for guarantees.
    Larger,
    /// The value of the operator policy.
    Operator,
    /// Operator policies cannot set this key.
    UserOnly,
}

/// The permitted values of a key.
#[derive(Clone, Copy, Debug)]
enum Kind {
    Number {
        min: i64,
        max: i64,
    },
    Text,
    /// A text such as `7D`.
    Interval,
    OneOf(&'static [&'static str]),
    /// A number or a list of names, depending on `ha-mode`.
    HaParams,
    /// A list of at least one string.
    Names,
}

/// A policy key.
#[derive(Debug)]
pub(in crate::meta) struct Key {
    pub(in crate::meta) name: &'static str,
    kind: Kind,
    pub(in crate::meta) merge: Merge,
    /// The machine version from which on the key takes effect. Until the cluster has this version, members refuse the
    /// key, because some of them would ignore it.
    pub(in crate::meta) since: MachineVersion,
}

const fn key(name: &'static str, kind: Kind, merge: Merge, since: MachineVersion) -> Key {
    Key { name, kind, merge, since }
}

const FIRST: MachineVersion = MachineVersion::OLDEST;
/// The keys that the first release lacked all take effect from the same version on.
const SECOND: MachineVersion = MachineVersion::QUEUE_LIMITS;
const THIRD: MachineVersion = MachineVersion::MORE_POLICY_KEYS;

const NOT_NEGATIVE: Kind = Kind::Number { min: 0, max: i64::MAX };
const POSITIVE: Kind = Kind::Number { min: 1, max: i64::MAX };
const FILTER_BYTES: Kind = Kind::Number { min: MIN_FILTER_BYTES as i64, max: u8::MAX as i64 };
const PROMOTE: Kind = Kind::OneOf(&["when-synced", "always"]);

/// All keys: those of RabbitMQ, `min-in-sync-replicas` and `queue-leader-zones`.
static KEYS: [Key; 38] = [
    key("alternate-exchange", Kind::Text, Merge::UserOnly, SECOND),
    key("consumer-disconnected-timeout", NOT_NEGATIVE, Merge::UserOnly, MachineVersion::RABBITMQ_COMPATIBILITY),
    key("consumer-timeout", NOT_NEGATIVE, Merge::SmallerButZero, SECOND),
    key("dead-letter-exchange", Kind::Text, Merge::UserOnly, SECOND),
    key("dead-letter-routing-key", Kind::Text, Merge::UserOnly, SECOND),
    key("dead-letter-strategy", Kind::OneOf(&["at-most-once", "at-least-once"]), Merge::UserOnly, SECOND),
    key("delayed-retry-max", POSITIVE, Merge::Operator, SECOND),
    key("delayed-retry-min", POSITIVE, Merge::Operator, SECOND),
    key("delayed-retry-multiplier", POSITIVE, Merge::Operator, MachineVersion::RETRY_MULTIPLIER),
    key("delayed-retry-type", Kind::OneOf(&["disabled", "all", "failed", "returned"]), Merge::Operator, SECOND),
    key("delivery-limit", NOT_NEGATIVE, Merge::Smaller, SECOND),
    key("expires", POSITIVE, Merge::Smaller, SECOND),
    key(UPSTREAM, Kind::Text, Merge::UserOnly, MachineVersion::LINKS),
    key(UPSTREAM_PATTERN, Kind::Text, Merge::UserOnly, MachineVersion::LINKS),
    key(UPSTREAM_SET, Kind::Text, Merge::UserOnly, MachineVersion::LINKS),
    key("ha-mode", Kind::OneOf(&["all", "exactly", "nodes"]), Merge::Operator, FIRST),
    key("ha-params", Kind::HaParams, Merge::Operator, FIRST),
    key("ha-promote-on-failure", PROMOTE, Merge::Operator, FIRST),
    key("ha-promote-on-shutdown", PROMOTE, Merge::Operator, FIRST),
    key("ha-sync-batch-size", POSITIVE, Merge::UserOnly, THIRD),
    key("ha-sync-mode", Kind::OneOf(&["automatic", "manual"]), Merge::Operator, FIRST),
    key("initial-cluster-size", NOT_NEGATIVE, Merge::UserOnly, THIRD),
    key("max-age", Kind::Interval, Merge::UserOnly, THIRD),
    key("max-in-memory-bytes", NOT_NEGATIVE, Merge::Smaller, THIRD),
    key("max-in-memory-length", NOT_NEGATIVE, Merge::Smaller, THIRD),
    key("max-length", NOT_NEGATIVE, Merge::Smaller, SECOND),
    key("max-length-bytes", NOT_NEGATIVE, Merge::Smaller, SECOND),
    key("message-ttl", NOT_NEGATIVE, Merge::Smaller, SECOND),
    key("min-in-sync-replicas", Kind::Number { min: 1, max: MAX_REPLICAS as i64 }, Merge::Larger, FIRST),
    key("overflow", Kind::OneOf(&["drop-head", "reject-publish", "reject-publish-dlx"]), Merge::Operator, SECOND),
    key("queue-leader-locator", Kind::OneOf(&["client-local", "balanced"]), Merge::Operator, FIRST),
    key("queue-leader-zones", Kind::Names, Merge::Operator, FIRST),
    key("queue-master-locator", Kind::OneOf(&["client-local", "min-masters", "random"]), Merge::Operator, FIRST),
    key("queue-mode", Kind::OneOf(&["default", "lazy"]), Merge::UserOnly, FIRST),
    key("queue-version", Kind::Number { min: 1, max: 2 }, Merge::UserOnly, FIRST),
    key("stream-filter-size-bytes", FILTER_BYTES, Merge::UserOnly, THIRD),
    key("stream-max-segment-size-bytes", Kind::Number { min: 0, max: MAX_SEGMENT_BYTES }, Merge::UserOnly, THIRD),
    key("target-group-size", POSITIVE, Merge::Larger, THIRD),
];

/// Keys of [`KEYS`] that permit more from a later version on.
static WIDENED: [Key; 2] = [
    key("delivery-limit", Kind::Number { min: i64::MIN, max: i64::MAX }, Merge::Smaller, THIRD),
    key("queue-version", Kind::Number { min: 1, max: 2 }, Merge::Operator, THIRD),
];

/// The keys that a machine of this version stores. The first release stored those of the second without an effect.
fn keys_of(version: MachineVersion) -> impl Iterator<Item = &'static Key> {
    let widened = move |key: &'static Key| WIDENED.iter().find(|it| it.name == key.name && it.since <= version);
    KEYS.iter().filter(move |key| key.since <= version.max(SECOND)).map(move |key| widened(key).unwrap_or(key))
}

/// True if only a later machine version honours this key, or this value of it.
pub(in crate::meta) fn is_too_new(name: &str, value: &Value, version: MachineVersion) -> bool {
    let permits = |key: &Key| key.name == name && key.kind.broken_by(value).is_none();
    KEYS.iter().any(|key| key.name == name && key.since > version)
        || WIDENED.iter().any(permits) && !keys_of(version).any(permits)
}

/// The keys that only streams have. As in RabbitMQ, a policy with one of them applies to no other queue: its limits
/// would drop their messages.
pub(in crate::meta) const STREAM_KEYS: &[&str] = &["initial-cluster-size", "max-age", "stream-max-segment-size-bytes"];

/// The keys that streams lack. As in RabbitMQ, a policy with one of them applies to no stream.
pub(in crate::meta) const QUEUE_KEYS: &[&str] = &[
    "dead-letter-exchange",
    "dead-letter-routing-key",
    "dead-letter-strategy",
    "delivery-limit",
    "expires",
    "max-in-memory-bytes",
    "max-in-memory-length",
    "max-length",
    "message-ttl",
    "overflow",
    "queue-master-locator",
    "queue-mode",
];

/// Keys about replicas that RabbitMQ's streams lack. A policy with one of them applies to streams only if it has
/// `apply-to: streams`.
pub(in crate::meta) const REPLICA_KEYS: &[&str] =
    &["ha-mode", "ha-params", "ha-promote-on-failure", "ha-promote-on-shutdown", "ha-sync-mode", "target-group-size"];

impl Kind {
    /// Says what is wrong with a value, as the end of a sentence. `None` if it is permitted.
    fn broken_by(self, value: &Value) -> Option<String> {
        match self {
            Kind::Number { min, max } => match value.as_integer() {
                Some(number) if (min..=max).contains(&number) => None,
                _ if min == i64::MIN => Some("must be a whole number".to_owned()),
                _ if max == i64::MAX => Some(format!("must be a number of at least {min}")),
                _ => Some(format!("must be a number from {min} to {max}")),
            },
            Kind::Text => value.as_text().is_none().then(|| "must be a text".to_owned()),
            Kind::Interval => {
                let is_interval = value.as_text().and_then(interval_ms).is_some();
                (!is_interval).then(|| "must be a number above 0 and Y, M, D, h, m or s, as in 7D".to_owned())
            }
            Kind::OneOf(choices) => {
                let known = value.as_text().is_some_and(|text| choices.contains(&text));
                (!known).then(|| format!("must be one of: {}", choices.join(", ")))
            }
            Kind::Names => match value {
                Value::Array(names) if !names.is_empty() && names.iter().all(|name| name.as_text().is_some()) => None,
                _ => Some("must be a list of names, one at least".to_owned()),
            },
            Kind::HaParams => match value {
                Value::Array(names) if names.iter().all(|name| name.as_text().is_some()) => None,
                _ if value.as_integer().is_some() => None,
                _ => Some("must be a number (ha-mode exactly) or a list of member names (ha-mode nodes)".to_owned()),
            },
        }
    }
}

/// Checks the definition of a policy.
///
/// # Errors
/// Says what is wrong and what is permitted.
pub(in crate::meta) fn check(
    definition: &Arguments,
    is_operator: bool,
    version: MachineVersion,
) -> Result<(), PolicyError> {
    for (at, (name, value)) in definition.iter().enumerate() {
        let known = |key: &&Key| !is_operator || key.merge != Merge::UserOnly;
        let Some(key) = keys_of(version).filter(known).find(|key| key.name == name) else {
            let kind = if is_operator { "an operator policy" } else { "a policy" };
            let names: Vec<&str> = keys_of(version).filter(known).map(|key| key.name).collect();
            return Err(PolicyError::UnknownKey { key: name.to_owned(), kind, known: names });
        };
        if definition.0[..at].iter().any(|(earlier, _)| earlier == name) {
            return Err(PolicyError::RepeatedKey { key: key.name });
        }
        if let Some(rule) = key.kind.broken_by(value) {
            return Err(PolicyError::InvalidValue { key: key.name, rule, value: value.to_string() });
        }
    }
    check_replicas(definition)
}

/// The number of replicas that a definition without `ha-mode` asks for.
fn group_size(definition: &Arguments) -> Option<i64> {
    let size = definition.get("target-group-size").or_else(|| definition.get("initial-cluster-size"));
    size.and_then(Value::as_integer).filter(|size| *size > 0)
}

fn check_replicas(definition: &Arguments) -> Result<(), PolicyError> {
    let mode = definition.get("ha-mode").and_then(Value::as_text);
    let params = definition.get("ha-params");
    let in_range = |count: i64| (1..=i64::from(MAX_REPLICAS)).contains(&count);
    let replicas = match (mode, params) {
        (None, Some(_)) => return Err(PolicyError::ParamsWithoutMode),
        (Some("all"), Some(_)) => return Err(PolicyError::ParamsWithModeAll),
        (None, None) => group_size(definition),
        (Some("all"), None) => None,
        (Some("exactly"), _) => match params.and_then(Value::as_integer).filter(|count| in_range(*count)) {
            Some(count) => Some(count),
            None => return Err(PolicyError::NoReplicaCount),
        },
        _ => match params {
            Some(Value::Array(names)) if in_range(names.len() as i64) => Some(names.len() as i64),
            _ => return Err(PolicyError::NoMemberNames),
        },
    };
    let min_in_sync = definition.get("min-in-sync-replicas").and_then(Value::as_integer);
    if let (Some(replicas), Some(min_in_sync)) = (replicas, min_in_sync)
        && min_in_sync > replicas
    {
        return Err(PolicyError::TooFewReplicas { min_in_sync, replicas });
    }
    Ok(())
}

/// The members that should hold a queue, according to `ha-mode` and `ha-params`, or else `target-group-size`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::meta) enum HaMode {
    All,
    Exactly(usize),
    Nodes(Vec<String>),
}

/// Where the leader of a new queue should be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::meta) enum LeaderLocator {
    /// On the member to which the declaring client is connected.
    ClientLocal,
    /// On the member that leads the fewest queues.
    Balanced,
}

impl LeaderLocator {
    /// Parses the value of a policy or an argument, including the names for classic queues.
    pub(in crate::meta) fn of(value: &Value) -> Option<LeaderLocator> {
        match value.as_text()? {
            "client-local" => Some(LeaderLocator::ClientLocal),
            "balanced" | "min-masters" | "random" | "least-leaders" => Some(LeaderLocator::Balanced),
            _ => None,
        }
    }
}

/// The replication settings of a validated definition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::meta) struct Replication {
    pub(in crate::meta) mode: Option<HaMode>,
    pub(in crate::meta) min_in_sync: Option<u32>,
    pub(in crate::meta) leader_locator: Option<LeaderLocator>,
    /// `queue-leader-zones`: the zones where the leader should be, the preferred one first.
    pub(in crate::meta) leader_zones: Vec<String>,
    /// True for `ha-sync-mode: manual`.
    pub(in crate::meta) manual_sync: bool,
    pub(in crate::meta) promote: Promote,
}

/// Whether the Kubernetes operator may start a forced recovery of a queue by itself. This happens after the queue has
/// been without a majority for a configured time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Promote {
    /// `ha-promote-on-failure: always`: applies if the missing members have failed.
    pub on_failure: bool,
    /// `ha-promote-on-shutdown: always`: applies if the missing members were stopped on purpose.
    pub on_shutdown: bool,
}

impl Replication {
    pub(in crate::meta) fn of(definition: &Arguments) -> Replication {
        let params = definition.get("ha-params");
        let mode = definition.get("ha-mode").and_then(Value::as_text).and_then(|mode| match (mode, params) {
            ("all", _) => Some(HaMode::All),
            ("exactly", Some(count)) => Some(HaMode::Exactly(usize::try_from(count.as_integer()?).ok()?)),
            ("nodes", Some(names)) => Some(HaMode::Nodes(texts(names))),
            _ => None,
        });
        let size = group_size(definition).and_then(|size| usize::try_from(size.min(i64::from(MAX_REPLICAS))).ok());
        let min_in_sync = definition.get("min-in-sync-replicas").and_then(Value::as_integer);
        let always = |key: &str| definition.get(key).and_then(Value::as_text) == Some("always");
        let locator = definition.get("queue-leader-locator").or_else(|| definition.get("queue-master-locator"));
        Replication {
            mode: mode.or(size.map(HaMode::Exactly)),
            min_in_sync: min_in_sync.and_then(|count| u32::try_from(count).ok()),
            leader_locator: locator.and_then(LeaderLocator::of),
            leader_zones: definition.get("queue-leader-zones").map(texts).unwrap_or_default(),
            promote: Promote {
                on_failure: always("ha-promote-on-failure"),
                on_shutdown: always("ha-promote-on-shutdown"),
            },
            manual_sync: definition.get("ha-sync-mode").and_then(Value::as_text) == Some("manual"),
        }
    }
}

fn texts(list: &Value) -> Vec<String> {
    let Value::Array(all) = list else { return Vec::new() };
    all.iter().filter_map(Value::as_text).map(str::to_owned).collect()
}

/// Merges the definitions of a user policy and an operator policy, sorted by key. If the operator policy has `ha-mode`
/// or `target-group-size`, `ha-mode` and `ha-params` of the user policy are ignored.
pub(in crate::meta) fn merge(user: &Arguments, operator: &Arguments) -> Arguments {
    let operator_places = operator.get("ha-mode").or(operator.get("target-group-size")).is_some();
    let size = |value: &Value| value.as_integer().and_then(|it| u64::try_from(it).ok()).unwrap_or(u64::MAX);
    let limit = |value: &Value| value.as_integer().filter(|limit| *limit > 0).unwrap_or(i64::MAX);
    let merged = KEYS.iter().filter_map(|key| {
        let is_place = key.name == "ha-mode" || key.name == "ha-params";
        let of_user = user.get(key.name).filter(|_| !(is_place && operator_places));
        let value = match (of_user, operator.get(key.name)) {
            (Some(user), Some(operator)) => match key.merge {
                Merge::Smaller if size(user) <= size(operator) => user,
                Merge::SmallerButZero if limit(user) < limit(operator) => user,
                Merge::Larger if user.as_integer() >= operator.as_integer() => user,
                _ => operator,
            },
            (one, other) => one.or(other)?,
        };
        Some((key.name.to_owned(), value.clone()))
    });
    Arguments(merged.collect())
}
