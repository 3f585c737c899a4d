//! The types with which a queue's leader reports jobs, a delivery rate, and the messages that match a filter.
//!
//! They need [`holdfast_machines::MachineVersion::JOBS`].

use holdfast_machines::codec_enum;
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::{JobId, JobState, JobSummary};
use holdfast_machines::selector::Selection;

use super::WaitingMessage;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FindRequest {
    pub selection: Selection,
    /// The search begins at this place.
    pub from: MessageRef,
    /// How many matches come with their contents.
    pub shown: u16,
    /// Whether the search goes on after those.
    pub counts_all: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundMessage {
    pub message: WaitingMessage,
    pub is_unacked: bool,
    pub age_ms: Option<u64>,
}

/// What a search has found in about a second.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoundPage {
    pub examined: u64,
    pub matched: u64,
    /// The matches that consumers hold.
    pub unacked: u64,
    pub body_bytes: u64,
    pub messages: Vec<FoundMessage>,
    /// Where the search goes on; `None` at the end of the queue.
    pub next: Option<MessageRef>,
}

/// What holds a running job up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobWait {
    Consumers,
    FullTarget,
    ClosedTarget,
    DiskSpace,
    Repair,
}

codec_enum!(JobWait, "wait of a job" { 1 => Consumers, 2 => FullTarget, 3 => ClosedTarget, 4 => DiskSpace, 5 => Repair });

impl JobWait {
    /// Completes the sentence "it waits for …".
    pub fn text(self) -> &'static str {
        match self {
            Self::Consumers => "consumers that hold its messages",
            Self::FullTarget => "room in a target queue, which is at its length limit",
            Self::ClosedTarget => "a target queue that takes no messages now",
            Self::DiskSpace => "disk space",
            Self::Repair => "the repair of a damaged message",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobReport {
    pub summary: JobSummary,
    /// Matches that consumers hold.
    pub marked: u64,
    /// Matches that have left the line, and that no target is known to have.
    pub taken: u64,
    pub wait: Option<JobWait>,
}

/// A queue's unfinished job, for the list of queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnfinishedJob {
    pub id: JobId,
    pub state: JobState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimitedDelivery {
    pub per_second: u32,
    /// How long until the first ready message expires.
    pub first_expiry_ms: Option<u64>,
}
