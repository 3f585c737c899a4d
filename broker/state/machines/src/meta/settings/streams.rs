//! Computes a stream's effective settings, such as retention, from its arguments, policies and bindings.
//!
//! Unlike in other queues, a policy overrides an argument, as in RabbitMQ: the retention of a stream can then be
//! changed in both directions.

use crate::field_table::{Arguments, Value};
use crate::ids::QueueId;
use crate::meta::command::{Binding, Destination};
use crate::meta::machine::MetaMachine;
use crate::meta::record_types::QueueInfo;
use crate::meta::replies_and_changes::Refusal;
use crate::meta::topology::queue_types::QueueType;
use crate::version::MachineVersion;

/// The argument of a binding that makes a stream a partition of a super stream. Its value is the partition's number.
pub const PARTITION_ORDER: &str = "x-stream-partition-order";

pub(in crate::meta) const MIN_FILTER_BYTES: u8 = 16;
/// The largest `x-stream-max-segment-size-bytes` that RabbitMQ takes.
pub(in crate::meta) const MAX_SEGMENT_BYTES: i64 = 3_000_000_000;

/// What a stream's own machine needs to know of the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamRules {
    /// How long messages are kept: `x-max-age`.
    pub max_age_ms: Option<u64>,
    /// How many bytes are kept: `x-max-length-bytes`.
    pub max_bytes: Option<u64>,
    /// The size of a chunk's summary of filter values: `x-stream-filter-size-bytes`.
    pub filter_bytes: u8,
    /// The stream's number in its super stream.
    pub partition: Option<u32>,
}

/// Reads an interval such as `7D`, in milliseconds: a number above 0 and one of the units `Y` (365 days), `M` (30 days),
/// `D`, `h`, `m` and `s`. An interval that is too long for the result counts as the longest one.
pub fn interval_ms(text: &str) -> Option<u64> {
    const DAY: u64 = 24 * 60 * 60;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let seconds = match unit {
        "Y" => 365 * DAY,
        "M" => 30 * DAY,
        "D" => DAY,
        "h" => 60 * 60,
        "m" => 60,
        "s" => 1,
        _ => return None,
    };
    let add = |sum: u64, digit: char| Some(sum.saturating_mul(10).saturating_add(digit.to_digit(10)?.into()));
    let count = digits.chars().try_fold(0, add).filter(|count| *count > 0)?;
    Some(count.saturating_mul(seconds * 1000))
}

impl QueueInfo {
    pub fn is_stream(&self) -> bool {
        QueueType::of(&self.arguments) == QueueType::Stream
    }
}

impl Binding {
    /// The number that this binding gives to its destination as a partition.
    pub fn partition(&self) -> Option<u32> {
        u32::try_from(self.arguments.get(PARTITION_ORDER)?.as_integer()?).ok()
    }
}

impl MetaMachine {
    pub fn is_stream(&self, id: QueueId) -> bool {
        self.queue(id).is_some_and(QueueInfo::is_stream)
    }

    /// Checks a declaration before it is sent.
    ///
    /// # Errors
    /// 406 for a stream, while members of a release without streams belong to the cluster.
    pub fn check_streams_exist(&self, arguments: &Arguments) -> Result<(), Refusal> {
        if self.version >= MachineVersion::STREAMS || QueueType::of(arguments) != QueueType::Stream {
            return Ok(());
        }
        let text = "invalid arg 'x-queue-type': streams can be used once all members run this release".to_owned();
        Err(Refusal { code: 406, text })
    }

    /// `None` for other queues. Also for a stream that a forced recovery found although the metadata did not have it,
    /// until a client declares it again: only its own machine knows its settings.
    pub fn stream_rules(&self, id: QueueId) -> Option<StreamRules> {
        let info = self.queue(id).filter(|info| info.is_stream() && !self.is_undeclared(id))?;
        let policy = self.policy_of(id).map(|policy| &policy.definition);
        let setting = |name: &str| {
            policy.and_then(|policy| policy.get(name)).or_else(|| info.arguments.get(&format!("x-{name}")))
        };
        let number = |name: &str| u64::try_from(setting(name)?.as_integer()?).ok();
        let bindings = self.vhost(&info.vhost)?.bindings.get(&Destination::Queue { name: info.name.clone() });
        let rules = StreamRules {
            max_age_ms: setting("max-age").and_then(Value::as_text).and_then(interval_ms),
            max_bytes: number("max-length-bytes"),
            filter_bytes: number("stream-filter-size-bytes")
                .and_then(|bytes| u8::try_from(bytes).ok())
                .unwrap_or(MIN_FILTER_BYTES),
            partition: bindings.into_iter().flatten().find_map(Binding::partition),
        };
        Some(self.with_topic_settings(id, info, rules))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interval_is_a_positive_number_and_one_unit() {
        let good = [("1s", 1000), ("90m", 5_400_000), ("01h", 3_600_000), ("1M", 2_592_000_000)];
        for (text, ms) in good.into_iter().chain([("1Y", 31_536_000_000), ("99999999999999999999999D", u64::MAX)]) {
            assert_eq!(interval_ms(text), Some(ms), "{text}");
        }
        for bad in ["", "s", "7", "0s", "-1s", "+1s", "1d", "1 s", "1h30m", "1.5h", "1é", "٣s"] {
            assert_eq!(interval_ms(bad), None, "{bad}");
        }
    }
}
