//! The types for a queue's limits and delivery settings, such as maximum length, overflow behaviour, message TTL and
//! priorities.
//!
//! They come from queue arguments and policies.

use crate::codec::{Codec, DecodeError, Reader, Writer, codec_enum, codec_struct};

/// What happens to a message that a full queue has no capacity for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Overflow {
    /// The queue takes it, and drops its oldest messages of the lowest priority: `drop-head`.
    #[default]
    DropHead,
    /// The queue refuses it, and its publisher gets a nack: `reject-publish`.
    Reject,
    /// As `Reject`, and the message goes to the dead-letter exchange: `reject-publish-dlx`.
    RejectAndDeadLetter,
}

codec_enum!(Overflow, "overflow" { 0 => DropHead, 1 => Reject, 2 => RejectAndDeadLetter });

/// Further settings of a queue, besides [`super::QueueSettings`]. They exist from machine version
/// [`crate::MachineVersion::QUEUE_LIMITS`] on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueLimits {
    /// How long a message may wait: `x-message-ttl`.
    pub message_ttl_ms: Option<u64>,
    /// How long the queue stays while nobody uses it: `x-expires`.
    pub expires_ms: Option<u64>,
    /// Maximum number of ready messages: `x-max-length`.
    pub max_length: Option<u64>,
    /// Maximum size of the bodies of ready messages, in bytes: `x-max-length-bytes`.
    pub max_bytes: Option<u64>,
    /// What happens to messages beyond `max_length` or `max_bytes`: `x-overflow`.
    pub overflow: Overflow,
    /// The highest priority of a message: `x-max-priority`. Higher ones count as this one. 0 = the queue has no
    /// priorities.
    pub max_priority: u8,
    /// Messages go to one consumer at a time: `x-single-active-consumer`.
    pub single_active: bool,
    /// How long a returned message waits before it can be delivered again: `x-delayed-retry-min` and `-max`.
    pub retry: Option<Retry>,
    /// The queue takes no second message with the same `x-deduplication-header`: `x-message-deduplication`.
    pub deduplicates: bool,
    /// The queue holds the messages of an `x-delayed-message` exchange until they are due: each waits for as long as
    /// its `x-delay` header says.
    pub delays: bool,
}

/// Which returns a retry delays: `x-delayed-retry-type`. [`super::Outcome::Return`] is never delayed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RetryType {
    #[default]
    All,
    /// Those that count towards the delivery limit.
    Failed,
    /// Releases, which do not count.
    Returned,
}

codec_enum!(RetryType, "retry type" { 0 => All, 1 => Failed, 2 => Returned });

/// A pause that grows with each return.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retry {
    /// The pause after the first return, in milliseconds.
    pub min_ms: u64,
    /// The longest pause.
    pub max_ms: u64,
    /// Each pause is this many times as long as the one before. `None` = it is longer by `min_ms`. Needs
    /// [`crate::MachineVersion::RETRY_MULTIPLIER`].
    pub multiplier: Option<u64>,
    /// Any other type than `All` needs [`crate::MachineVersion::RABBITMQ_COMPATIBILITY`].
    pub delays: RetryType,
}

impl Retry {
    pub(super) fn applies_to(&self, has_failed: bool) -> bool {
        self.delays != if has_failed { RetryType::Returned } else { RetryType::Failed }
    }

    /// The pause after this number of returns.
    pub(super) fn pause_ms(&self, returns: u32) -> u64 {
        let returns = returns.max(1);
        let factor = self.multiplier.map_or(u64::from(returns), |multiplier| multiplier.saturating_pow(returns - 1));
        self.min_ms.saturating_mul(factor).min(self.max_ms)
    }
}

/// A multiplier comes first, after a 0. Released versions have the shortest pause there, which is never 0. A type
/// comes first too, after a multiplier of 0, which no release has written.
impl Codec for Retry {
    fn encode(&self, out: &mut Writer) {
        if self.delays != RetryType::All {
            ((0u64, Some(0u64)), (self.delays, self.multiplier)).encode(out);
        } else if self.multiplier.is_some() || self.min_ms == 0 {
            (0u64, self.multiplier).encode(out);
        }
        (self.min_ms, self.max_ms).encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let ((delays, multiplier), min_ms) = match input.varint()? {
            0 => match Codec::decode(input)? {
                Some(0u64) => Codec::decode(input)?,
                multiplier => ((RetryType::All, multiplier), input.varint()?),
            },
            min_ms => ((RetryType::All, None), min_ms),
        };
        Ok(Retry { min_ms, max_ms: input.varint()?, multiplier, delays })
    }
}

codec_struct! {
    QueueLimits {
        message_ttl_ms, expires_ms, max_length, max_bytes, overflow, max_priority, single_active, retry, deduplicates, delays
    }
}

impl QueueLimits {
    /// True if the queue may not hold this number of ready messages, or this number of bytes in their bodies.
    pub(super) fn exceeded_by(&self, messages: u64, bytes: u64) -> bool {
        self.max_length.is_some_and(|max| messages > max) || self.max_bytes.is_some_and(|max| bytes > max)
    }

    /// Whether the queue refuses messages while it is full.
    pub fn refuses_publishes(&self) -> bool {
        self.overflow != Overflow::DropHead && (self.max_length.is_some() || self.max_bytes.is_some())
    }
}
