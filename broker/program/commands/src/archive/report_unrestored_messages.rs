//! Tells the user which of the messages lost in a failover are skipped by the command `restore lost-messages`.
//!
//! By default the command skips messages of compacted topics, retained messages, and records of Kafka transactions. The
//! report says why, and how to restore them anyway.

use std::collections::BTreeMap;

use holdfast_recovery::restore::listed;
use serde_json::{Value, json};

use super::check_recovery_point::named_within;
use super::queues_text;

/// The result of a pod has little space.
const NAMES_BYTES: usize = 600;

#[derive(Default)]
pub(super) struct SkippedMessages {
    /// Partitions of compacted topics, and queues of retained messages.
    pub compacted: Vec<String>,
    /// By stream, how many records of Kafka's transactions it lacks.
    pub transactional: BTreeMap<String, usize>,
}

impl SkippedMessages {
    /// Adds them to both forms of a result.
    pub(super) fn add_to(&self, result: &mut Value, in_words: &mut String) {
        if !self.compacted.is_empty() {
            result["streamsLeftOut"] = listed(&self.compacted).into();
            *in_words += &format!(
                "\nthese compacted streams and retained messages are left out, since lost values would replace newer \
                 ones: {}\nto append to one anyway, name it with --queue",
                self.compacted.join(", ")
            );
        }
        if !self.transactional.is_empty() {
            let each = Vec::from_iter(self.transactional.iter().map(|(name, count)| format!("{count} of {name}")));
            *in_words += &format!(
                "\nthese records of Kafka transactions are left out, since the offsets that they committed do not \
                 return, and applications that process their input again would write them twice: {}\n\
                 if nothing writes them again, repeat with --include-transactions",
                each.join(", ")
            );
            let (records, streams) = (self.transactional.values().sum::<usize>(), named_within(each, NAMES_BYTES));
            result["lostMessages"]["transactionsLeftOut"] =
                json!({ "records": records, "streams": queues_text(&streams) });
        }
    }
}
