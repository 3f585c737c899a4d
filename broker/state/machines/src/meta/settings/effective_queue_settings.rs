//! Computes a queue's effective settings, such as limits and dead-lettering, from its arguments and matching policies.
//!
//! If both set a limit, the smaller one applies. For every other setting, the argument takes precedence. As in
//! RabbitMQ, policies cannot set priorities or the single active consumer.

use crate::field_table::{Arguments, Value};
use crate::ids::QueueId;
use crate::meta::cluster::rabbitmq_compatibility::RabbitmqBehaviour;
use crate::meta::machine::MetaMachine;
use crate::meta::protocols::mqtt_sessions::MAX_RETAINED;
use crate::meta::record_types::QueueInfo;
use crate::meta::settings::default_dead_letter_queue::DEFAULT_DLQ;
use crate::meta::topology::internal_queues::{LimitRule, QueueKindRules};
use crate::meta::topology::queue_types::QueueType;
use crate::meta::topology::queues::queue_settings;
use crate::queue::{Overflow, QueueLimits, QueueSettings, Retry, RetryType};
use crate::version::MachineVersion;

/// Where the dead letters of a queue go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadLetterTarget<'a> {
    pub exchange: &'a str,
    /// The new routing key of the dead letters. `None` = they keep their own.
    pub routing_key: Option<&'a str>,
    /// True if unroutable dead letters are kept until they are routable (`at-least-once`).
    pub keeps_unroutable: bool,
    /// True if dead letters do not wait for a target queue that is full (`at-most-once`, if it is set).
    pub drops_refused: bool,
    /// True for [`DEFAULT_DLQ`], which no dead-letter exchange has replaced.
    pub is_default: bool,
}

/// A queue's arguments and its merged policies.
pub(super) struct Rules<'a> {
    pub(super) arguments: &'a Arguments,
    pub(super) policy: Option<&'a Arguments>,
}

impl<'a> Rules<'a> {
    /// The argument `x-…` with this name, or else the policy key with this name.
    fn first(&self, name: &str) -> Option<&'a Value> {
        self.arguments.get(&format!("x-{name}")).or_else(|| self.policy?.get(name))
    }

    /// The values of the argument and the policy key. A negative number means no limit, and is left out.
    fn both(&self, name: &str) -> impl Iterator<Item = u64> {
        let both = [self.arguments.get(&format!("x-{name}")), self.policy.and_then(|policy| policy.get(name))];
        both.into_iter().flatten().filter_map(Value::as_integer).filter_map(|limit| u64::try_from(limit).ok())
    }

    /// The smaller value of the argument and the policy key.
    pub(super) fn smallest(&self, name: &str) -> Option<u64> {
        self.both(name).min()
    }

    fn overflow(&self) -> Overflow {
        match self.first("overflow").and_then(Value::as_text) {
            Some("reject-publish") => Overflow::Reject,
            Some("reject-publish-dlx") => Overflow::RejectAndDeadLetter,
            _ => Overflow::DropHead,
        }
    }

    fn delivery_limit(&self, behaviour: RabbitmqBehaviour) -> Option<u32> {
        let has_policy =
            behaviour.policies_limit_classic_deliveries || QueueType::of(self.arguments) != QueueType::Classic;
        let rules = Rules { arguments: self.arguments, policy: self.policy.filter(|_| has_policy) };
        rules.smallest("delivery-limit").map(|limit| u32::try_from(limit).unwrap_or(u32::MAX))
    }

    /// As in RabbitMQ 4.3, the policy's type overrides the argument, and the smaller of each two times applies.
    fn rabbitmq_retry(&self) -> Option<Retry> {
        let name = self.policy.and_then(|policy| policy.get("delayed-retry-type"));
        let delays = match name.or_else(|| self.first("delayed-retry-type"))?.as_text()? {
            "all" => RetryType::All,
            "failed" => RetryType::Failed,
            "returned" => RetryType::Returned,
            _ => return None,
        };
        let min_ms = self.smallest("delayed-retry-min").filter(|min_ms| *min_ms > 0)?;
        let multiplier = self.both("delayed-retry-multiplier").find(|multiplier| *multiplier > 0);
        // RabbitMQ has no multiplier, and a constant delay would make it useless.
        let default_max_ms = if multiplier.is_some() { u64::MAX } else { min_ms };
        let max_ms = self.smallest("delayed-retry-max").filter(|max_ms| *max_ms > 0).unwrap_or(default_max_ms);
        Some(Retry { min_ms, max_ms, multiplier, delays })
    }

    /// The pause before a returned message is delivered again. All types are equivalent here.
    fn retry(&self, version: MachineVersion) -> Option<Retry> {
        let kind = self.first("delayed-retry-type").and_then(Value::as_text).filter(|kind| *kind != "disabled");
        let number = |name| self.first(name).and_then(Value::as_integer).and_then(|number| u64::try_from(number).ok());
        let min_ms = kind.and_then(|_| number("delayed-retry-min")).filter(|min_ms| *min_ms > 0)?;
        // Earlier versions have stored the argument without a look at it.
        let is_honoured = |multiplier: &u64| *multiplier > 0 && version >= MachineVersion::RETRY_MULTIPLIER;
        let multiplier = number("delayed-retry-multiplier").filter(is_honoured);
        let max_ms = number("delayed-retry-max").unwrap_or(u64::MAX).max(min_ms);
        Some(Retry { min_ms, max_ms, multiplier, delays: RetryType::All })
    }

    fn max_priority(&self) -> u8 {
        match self.arguments.get("x-max-priority").and_then(Value::as_integer) {
            Some(max) => u8::try_from(max).unwrap_or(u8::MAX),
            None => QueueType::of(self.arguments).capabilities().max_priority,
        }
    }
}

impl MetaMachine {
    fn rules_of<'a>(&'a self, id: QueueId, info: &'a QueueInfo) -> Rules<'a> {
        let has_limits = self.version >= MachineVersion::QUEUE_LIMITS;
        let policy = self.policy_of(id).filter(|_| has_limits).and_then(|policy| {
            match self.version >= MachineVersion::JOBS && info.sets_aside() {
                true => self.operator_definition(&info.vhost, policy.operator.as_deref()?),
                false => Some(&policy.definition),
            }
        });
        Rules { arguments: &info.arguments, policy }
    }

    /// The settings and limits that a queue's own machine needs. `None` for a queue that a forced recovery found
    /// although the metadata did not have it, until a client declares it again: only its own machine knows its
    /// settings.
    pub fn settings_of(&self, id: QueueId) -> Option<(QueueSettings, QueueLimits)> {
        let info = self.queue(id).filter(|_| !self.undeclared.contains_key(&id))?;
        let settings = queue_settings(info);
        // The limits of a stream are in `stream_rules`.
        if self.version < MachineVersion::QUEUE_LIMITS || info.is_stream() {
            return Some((settings, QueueLimits::default()));
        }
        let none = QueueLimits::default();
        let may_expire = match QueueKindRules::of(&info.name).limits {
            LimitRule::Configured => true,
            LimitRule::ConfiguredWithoutExpiry => false,
            LimitRule::Unlimited => return Some((settings, none)),
            LimitRule::UntilDue => return Some((settings, QueueLimits { delays: true, ..none })),
            LimitRule::OnePerTopic => {
                let (max_length, overflow) = (Some(MAX_RETAINED), Overflow::Reject);
                return Some((settings, QueueLimits { max_length, overflow, deduplicates: true, ..none }));
            }
        };
        let rules = self.rules_of(id, info);
        if self.version >= MachineVersion::REPLAYS && info.is_replay() {
            let (max_length, max_bytes) = (rules.smallest("max-length"), rules.smallest("max-length-bytes"));
            return Some((settings, QueueLimits { max_length, max_bytes, overflow: Overflow::Reject, ..none }));
        }
        let behaviour = self.rabbitmq_compatibility().behaviour();
        let delivery_limit = rules.delivery_limit(behaviour);
        let dead_letters = rules.first("dead-letter-exchange").is_some() || self.has_default_dlq(info);
        let limits = QueueLimits {
            message_ttl_ms: rules.smallest("message-ttl"),
            expires_ms: rules.smallest("expires").filter(|_| may_expire),
            max_length: rules.smallest("max-length"),
            max_bytes: rules.smallest("max-length-bytes"),
            overflow: rules.overflow(),
            max_priority: rules.max_priority(),
            single_active: rules.arguments.get("x-single-active-consumer") == Some(&Value::Bool(true)),
            retry: if behaviour.has_rabbitmq_retries { rules.rabbitmq_retry() } else { rules.retry(self.version) },
            deduplicates: rules.arguments.get("x-message-deduplication") == Some(&Value::Bool(true)),
            delays: false,
        };
        Some((QueueSettings { delivery_limit, dead_letters, ..settings }, limits))
    }

    /// True for a queue that a forced recovery found although the metadata did not have it, until a client declares it
    /// again.
    pub fn is_undeclared(&self, id: QueueId) -> bool {
        self.undeclared.contains_key(&id)
    }

    /// Where a queue's dead letters go, if it has a dead-letter exchange.
    pub fn dead_letter_target(&self, id: QueueId) -> Option<DeadLetterTarget<'_>> {
        let info = self.queue(id)?;
        let rules = self.rules_of(id, info);
        let text = |name: &str| rules.first(name).and_then(Value::as_text);
        let is_default = text("dead-letter-exchange").is_none() && self.has_default_dlq(info);
        Some(DeadLetterTarget {
            is_default,
            exchange: if is_default { "" } else { text("dead-letter-exchange")? },
            routing_key: if is_default { Some(DEFAULT_DLQ) } else { text("dead-letter-routing-key") },
            keeps_unroutable: text("dead-letter-strategy") == Some("at-least-once"),
            drops_refused: text("dead-letter-strategy") == Some("at-most-once"),
        })
    }

    /// How long a consumer of this queue may keep a message without acknowledging it, in milliseconds. `None` = for
    /// ever.
    pub fn consumer_timeout_ms(&self, id: QueueId) -> Option<u64> {
        let has_timeouts = self.version >= MachineVersion::QUEUE_LIMITS && self.has_consumer_timeouts(id);
        let info = self.queue(id).filter(|_| has_timeouts)?;
        // Here, 0 means no limit, too. If the argument is 0, the policy's limit still applies, and vice versa.
        self.rules_of(id, info).both("consumer-timeout").filter(|timeout_ms| *timeout_ms > 0).min()
    }

    /// Whether any consumer timeout applies to this queue, even a consumer's own.
    pub fn has_consumer_timeouts(&self, id: QueueId) -> bool {
        !self.rabbitmq_compatibility().behaviour().timeouts_cancel_consumers
            || self.queue(id).is_some_and(|info| QueueType::of(&info.arguments) == QueueType::Quorum)
    }

    /// Whether a publish to this queue may be refused because the queue is full.
    pub fn refuses_publishes(&self, id: QueueId) -> bool {
        let Some(info) = self.queue(id) else { return false };
        // A short cut for most queues, which do not say what happens when they are full. This method is called for each
        // publish.
        let by_policy = self.policy_of(id).and_then(|policy| policy.definition.get("overflow"));
        if info.arguments.get("x-overflow").is_none() && by_policy.is_none() {
            return false;
        }
        self.settings_of(id).is_some_and(|(_, limits)| limits.refuses_publishes())
    }
}
