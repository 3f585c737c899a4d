//! The commands of jobs, and their replies.

use super::summary::{JobAction, JobGrant, JobId, JobSpec, PauseReason};
use crate::codec::{codec_enum, codec_struct};
use crate::ids::{MessageRef, QueueId};
use crate::queue::QueueCapacity;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobCommand {
    /// Request. The job covers the messages that were stored before this command.
    Start { job: JobId, spec: JobSpec, grant: JobGrant },
    /// Request. `action` is the one for which `grant` was checked.
    Resume { job: JobId, action: JobAction, grant: JobGrant },
    /// Request. What no target has stored returns to its place.
    Cancel { job: JobId },
    /// The queue's leader proposes it, without a command number.
    Advance { job: JobId, step: JobStep },
    /// Request to a target. It stores no more messages of this round, or of an earlier one.
    CloseRound { round: RoundId },
}

/// A step that does not follow from the job's present state is ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobStep {
    /// Takes or marks the matches among the messages from `from` to before `to`. Without `to`, the search is over.
    Take { from: MessageRef, to: Option<MessageRef>, examined: u64, kept: u64, picks: Vec<Pick> },
    /// `kept` are taken messages that have lost their target, and return to their places.
    BeginRound { number: u64, parts: Vec<RoundPart>, kept: Vec<MessageRef> },
    /// How many messages each part's target has stored; `None` if that queue is gone.
    EndRound { number: u64, stored: Vec<Option<u32>> },
    /// `resumes` is [`super::Job::resumes`], so that a late pause does not undo a resume.
    Pause { reason: PauseReason, resumes: u64 },
    /// The target has had a forced recovery.
    Abort,
}

/// A message, and where the leader has seen it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pick {
    pub(super) at: MessageRef,
    pub(super) priority: u8,
    pub(super) ready_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundId {
    pub job: JobId,
    /// From 1.
    pub number: u64,
}

/// The messages of a round for one target, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoundPart {
    pub target: QueueId,
    pub messages: Vec<MessageRef>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobReply {
    Accepted {
        job: JobId,
    },
    /// To `Start`: the queue has this unfinished job.
    Busy {
        job: JobId,
    },
    /// The job has ended, or is being cancelled.
    NoSuchJob,
    /// To `CloseRound`: the first `stored` messages are here.
    RoundClosed {
        stored: u32,
        capacity: QueueCapacity,
    },
}

codec_struct! {
    Pick { at, priority, ready_ms }
    RoundId { job, number }
    RoundPart { target, messages }
}
codec_enum!(JobCommand, "command of a job" {
    1 => Start { job, spec, grant },
    2 => Resume { job, action, grant },
    3 => Cancel { job },
    4 => Advance { job, step },
    5 => CloseRound { round },
});
codec_enum!(JobStep, "step of a job" {
    1 => Take { from, to, examined, kept, picks },
    2 => BeginRound { number, parts, kept },
    3 => EndRound { number, stored },
    4 => Pause { reason, resumes },
    5 => Abort,
});
codec_enum!(JobReply, "reply of a job" {
    1 => Accepted { job },
    2 => Busy { job },
    3 => NoSuchJob,
    4 => RoundClosed { stored, capacity },
});

impl JobCommand {
    /// About the size of its encoding.
    pub(crate) fn estimated_bytes(&self) -> usize {
        128 + match self {
            Self::Start { spec, .. } => spec.selection.bytes(),
            Self::Advance { step: JobStep::Take { picks, .. }, .. } => 12 * picks.len(),
            Self::Advance { step: JobStep::BeginRound { parts, .. }, .. } => {
                parts.iter().map(|part| 8 * part.messages.len()).sum()
            }
            Self::Resume { .. } | Self::Cancel { .. } | Self::Advance { .. } | Self::CloseRound { .. } => 0,
        }
    }
}
