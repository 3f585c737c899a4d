//! The settings of a queue whose present policies are not known. They discard no message that any policy could keep.
//!
//! A policy can only lower the limit of an argument, so the limits of arguments stay.

use crate::field_table::Arguments;
use crate::meta::settings::effective_queue_settings::Rules;
use crate::meta::settings::streams::StreamRules;
use crate::meta::topology::internal_queues::{LimitRule, QueueKindRules};
use crate::queue::{Overflow, QueueLimits, QueueSettings};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LenientSettings {
    pub settings: QueueSettings,
    pub limits: QueueLimits,
    /// Whether the TTL of messages may come from a policy. A message gets its TTL for good when it arrives, so there is
    /// no lenient value: new messages have to wait.
    pub has_doubtful_ttl: bool,
}

impl LenientSettings {
    /// Loosens the last known `settings` and `limits` of a queue. Without its `arguments`, every limit may be a policy's.
    pub fn of(name: &str, arguments: Option<&Arguments>, settings: QueueSettings, limits: QueueLimits) -> Self {
        match QueueKindRules::of(name).limits {
            LimitRule::Configured | LimitRule::ConfiguredWithoutExpiry => {}
            LimitRule::Unlimited | LimitRule::UntilDue | LimitRule::OnePerTopic => {
                return Self { settings, limits, has_doubtful_ttl: false };
            }
        }
        let argument = |name| arguments.and_then(|arguments| Rules { arguments, policy: None }.smallest(name));
        let delivery_limit = argument("delivery-limit").map(|limit| u32::try_from(limit).unwrap_or(u32::MAX));
        let mut lenient = QueueLimits { expires_ms: limits.expires_ms.and(argument("expires")), ..limits };
        // A limit that refuses messages loses none.
        if limits.overflow == Overflow::DropHead {
            lenient.max_length = limits.max_length.and(argument("max-length"));
            // Only a queue with this limit records how much of each message counts towards it.
            lenient.max_bytes = limits.max_bytes.map(|_| argument("max-length-bytes").unwrap_or(u64::MAX));
        }
        Self {
            // Dead letters wait for the metadata, and are dropped then if the queue has no exchange for them.
            settings: QueueSettings { delivery_limit, dead_letters: true, ..settings },
            limits: lenient,
            has_doubtful_ttl: limits.message_ttl_ms.is_some() && limits.message_ttl_ms != argument("message-ttl"),
        }
    }
}

impl StreamRules {
    /// The policy of a stream overrides its arguments, so no retention is certain.
    #[must_use]
    pub fn lenient(self) -> Self {
        Self { max_age_ms: None, max_bytes: None, ..self }
    }
}
