//! What a job is to do, for whom, and how far it is.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use crate::codec::{Codec, DecodeError, Reader, Writer, codec_enum, codec_struct};
use crate::ids::QueueId;
use crate::selector::Selection;

/// A random number, so that no recovery gives two jobs the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobId(pub u64);

impl fmt::Display for JobId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:016x}", self.0)
    }
}

impl FromStr for JobId {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        u64::from_str_radix(text, 16).map(Self)
    }
}

impl Codec for JobId {
    fn encode(&self, out: &mut Writer) {
        out.fixed64(self.0);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        input.fixed64().map(Self)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobAction {
    Delete,
    /// To the queue of this name.
    Move {
        to: String,
    },
    /// Each dead letter goes back to the queue in which it last died.
    Retry,
    /// To the queue's parked queue.
    Park,
    /// From a parked queue back to its original.
    Unpark,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobSpec {
    pub action: JobAction,
    pub selection: Selection,
    /// The search ends after this many matches.
    pub max_messages: Option<u64>,
    pub per_second: Option<u32>,
    /// Close the connection of a consumer that holds a match.
    pub closes_consumers: bool,
}

/// How a leader knows that the job's user still has the permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermissionCheck {
    /// The user is in the metadata.
    Stored,
    /// Only the member that had the request could check them. They count until this group time.
    Until { at_ms: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobTarget {
    pub queue: QueueId,
    /// The counter of its group's incarnation, which a forced recovery changes.
    pub incarnation: u32,
}

/// What was checked and agreed when a job was started or last resumed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobGrant {
    pub user: String,
    pub check: PermissionCheck,
    pub is_administrator: bool,
    /// The user accepts a target that may lose or drop the messages.
    pub accepts_unsafe_target: bool,
    /// `None` for a deletion, and if each message has its own target.
    pub target: Option<JobTarget>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PauseReason {
    TargetGone,
    TargetUnsafe,
    PermissionDenied,
    PermissionUnknown,
    Restored,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobState {
    Running,
    Paused {
        reason: PauseReason,
    },
    /// Its open round must end first.
    Cancelling,
    Done,
    Cancelled,
    /// Cancelled by the broker, because source and target may disagree.
    Aborted,
}

/// Numbers of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JobCounts {
    /// Those in the queue when the job began.
    pub total: u64,
    pub examined: u64,
    /// Those that were taken or marked.
    pub matched: u64,
    /// Those that were moved or deleted.
    pub done: u64,
    /// Matches that stay, because they have no target.
    pub kept: u64,
    /// Marked ones that their consumers have acknowledged or rejected.
    pub consumed: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobSummary {
    pub id: JobId,
    pub spec: JobSpec,
    pub grant: JobGrant,
    pub state: JobState,
    /// Group times.
    pub started_ms: u64,
    pub ended_ms: Option<u64>,
    pub counts: JobCounts,
}

codec_struct! {
    JobSpec { action, selection, max_messages, per_second, closes_consumers }
    JobTarget { queue, incarnation }
    JobGrant { user, check, is_administrator, accepts_unsafe_target, target }
    JobCounts { total, examined, matched, done, kept, consumed }
    JobSummary { id, spec, grant, state, started_ms, ended_ms, counts }
}
codec_enum!(JobAction, "action of a job" { 1 => Delete, 2 => Move { to }, 3 => Retry, 4 => Park, 5 => Unpark });
codec_enum!(PermissionCheck, "check of permissions" { 1 => Stored, 2 => Until { at_ms } });
codec_enum!(PauseReason, "reason of a pause" {
    1 => TargetGone, 2 => TargetUnsafe, 3 => PermissionDenied, 4 => PermissionUnknown, 5 => Restored
});
codec_enum!(JobState, "state of a job" {
    1 => Running, 2 => Paused { reason }, 3 => Cancelling, 4 => Done, 5 => Cancelled, 6 => Aborted
});

impl JobAction {
    pub fn name(&self) -> &'static str {
        match self {
            Self::Delete => "delete",
            Self::Move { .. } => "move",
            Self::Retry => "retry",
            Self::Park => "park",
            Self::Unpark => "unpark",
        }
    }
}

impl PauseReason {
    pub fn text(self) -> &'static str {
        match self {
            Self::TargetGone => "its target queue is gone",
            Self::TargetUnsafe => "its target queue may now drop messages",
            Self::PermissionDenied => "its user has lost a permission",
            Self::PermissionUnknown => "its user's permissions must be checked again",
            Self::Restored => "the cluster was restored or promoted",
        }
    }
}

impl JobState {
    pub fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Paused { .. } => "paused",
            Self::Cancelling => "cancelling",
            Self::Done => "done",
            Self::Cancelled | Self::Aborted => "cancelled",
        }
    }

    /// Why the broker has paused or cancelled the job.
    pub fn reason(self) -> Option<&'static str> {
        match self {
            Self::Paused { reason } => Some(reason.text()),
            Self::Aborted => Some("source and target may disagree after a recovery, so some messages may be in both"),
            Self::Running | Self::Cancelling | Self::Done | Self::Cancelled => None,
        }
    }
}

impl JobSummary {
    pub(super) fn new(id: JobId, spec: JobSpec, grant: JobGrant, started_ms: u64) -> Self {
        Self { id, spec, grant, state: JobState::Running, started_ms, ended_ms: None, counts: JobCounts::default() }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.spec.selection.bytes() + self.grant.user.len()
    }
}
