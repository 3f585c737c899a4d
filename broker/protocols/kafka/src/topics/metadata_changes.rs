//! Turns the topic changes in one Kafka request into commands for the metadata Raft group, and records each command's
//! outcome.
//!
//! The request's handler runs twice: first to collect the commands, and then to respond with their outcomes.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_access::Permitted;
use holdfast_machines::meta::{EXISTS, MetaCommand, MetaReply};

use crate::{Code, Failure};

/// The most topics that one request changes.
const MAX_CHANGES: usize = 1000;

/// A change to a topic, which has passed the gate.
pub type Plan = Result<Permitted<MetaCommand>, Failure>;

/// A command for the metadata group. Its result goes to [`Changes::replied`].
pub struct Pending {
    /// The position in the request of what the command is for.
    pub item: usize,
    pub command: MetaCommand,
}

#[derive(Default)]
pub struct Changes {
    pub pending: Vec<Pending>,
    /// The missing topics that a Metadata request may not create. Its response calls them unknown.
    pub denied_creations: BTreeSet<String>,
    /// By item. One with a command counts as a success until it is refused.
    outcomes: BTreeMap<usize, Failure>,
    /// The partitions of the topics that were planned in this run of the handler, and their limit.
    planned: usize,
    max_planned: Option<usize>,
    is_incomplete: bool,
}

impl Changes {
    /// Makes the next run of the handler stop planning after topics with so many partitions together.
    pub fn begin_run(&mut self, max_partitions: usize) {
        (self.planned, self.max_planned, self.is_incomplete) = (0, Some(max_partitions), false);
    }

    pub fn planned_partitions(&self) -> usize {
        self.planned
    }

    /// If so, the response of the last run is void, and the handler must run again.
    pub fn is_incomplete(&self) -> bool {
        self.is_incomplete
    }

    /// The outcome for an item. `plan` is called only the first time.
    pub(super) fn make(&mut self, item: usize, validate_only: bool, plan: &dyn Fn() -> Plan) -> Failure {
        if !self.outcomes.contains_key(&item) && self.outcomes.len() >= MAX_CHANGES {
            return Code::POLICY_VIOLATION.because(format!("one request may change {MAX_CHANGES} topics at most"));
        }
        if !self.outcomes.contains_key(&item) && self.max_planned.is_some_and(|max| self.planned >= max) {
            self.is_incomplete = true;
            return Code::REQUEST_TIMED_OUT.into();
        }
        let collect = |command| {
            if let MetaCommand::Topics { command, .. } = &command {
                self.planned += command.resulting_topic().map_or(0, |topic| topic.count());
            }
            self.pending.extend((!validate_only).then_some(Pending { item, command }));
        };
        self.outcomes
            .entry(item)
            .or_insert_with(|| plan().map(Permitted::into_inner).map(collect).err().unwrap_or_default())
            .clone()
    }

    pub fn code_of(&self, item: usize) -> Code {
        self.outcomes.get(&item).map_or(Code::NONE, |it| it.code)
    }

    /// For a command that the gateway does not propose at all.
    pub fn refuse(&mut self, item: usize, why: String) {
        self.outcomes.insert(item, Code::POLICY_VIOLATION.because(why));
    }

    /// The metadata may refuse what the plan allowed, since another client's change can come first.
    pub fn replied(&mut self, item: usize, reply: MetaReply) {
        let MetaReply::Refused { refusal } = reply else { return };
        let code = match refusal.code {
            EXISTS | 405 => Code::TOPIC_ALREADY_EXISTS,
            404 => Code::UNKNOWN_TOPIC_OR_PARTITION,
            _ => Code::POLICY_VIOLATION,
        };
        self.outcomes.insert(item, code.because(refusal.text));
    }
}
