//! Parked queues, in which jobs set the messages of another queue aside.
//!
//! Such a queue is an ordinary one with an argument that names its original. Users' policies set none of its limits, since a pattern that
//! matches the original nearly always matches it too.

use super::queue_types::QueueType;
use crate::field_table::{Arguments, Value};
use crate::meta::record_types::QueueInfo;

const SUFFIX: &str = ".parked";
/// Its value is the name of the original.
const ARGUMENT: &str = "x-holdfast-parked-from";

pub fn parked_queue_name(original: &str) -> String {
    format!("{original}{SUFFIX}")
}

/// The type is named, since a virtual host's default may be a stream.
pub fn parked_queue_arguments(original: &str) -> Arguments {
    Arguments::from([
        (ARGUMENT, Value::string(original)),
        (QueueType::ARGUMENT, Value::string(QueueType::Classic.name())),
    ])
}

impl QueueInfo {
    /// The original, if this is its parked queue. A queue with any setting of its own is somebody else's.
    pub fn parked_from(&self) -> Option<&str> {
        let original = self.arguments.get(ARGUMENT)?.as_text()?;
        let is_plain = |name: &str| name == ARGUMENT || name == QueueType::ARGUMENT;
        let is_kept = self.durable && !self.auto_delete && self.exclusive.is_none() && !self.is_stream();
        let is_named = self.name.strip_suffix(SUFFIX) == Some(original);
        (is_named && is_kept && self.arguments.iter().all(|(name, _)| is_plain(name))).then_some(original)
    }
}
