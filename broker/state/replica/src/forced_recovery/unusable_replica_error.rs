//! The error type that says why a replica on disk cannot be used to recover a Raft group that has lost quorum.

use holdfast_journal::ReadError;
use holdfast_machines::codec::DecodeError;

use crate::repair::quarantine_too_new_data::QuarantineCause;

/// The texts follow the name of the group or its copy.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The journal has found damage.
    #[error("{why}")]
    Corrupt { why: String },
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("its hard state or its first checkpoint is not on disk")]
    NoFirstRecords,
    #[error("it has no checkpoint")]
    NoCheckpoint,
    #[error("its checkpoint cannot be read: {0}")]
    UnreadableCheckpoint(DecodeError),
    #[error("its membership cannot be read")]
    UnreadableMembership,
    /// The text has a remedy if a newer build wrote the part.
    #[error("{}", QuarantineCause::unreadable(.part, .error).why)]
    Undecodable { part: String, error: DecodeError },
    #[error("its log does not reach its checkpoint at index {index}")]
    LogMissesCheckpoint { index: u64 },
    #[error("its log is not whole at index {index}")]
    Gap { index: u64 },
    #[error("its term {term} is older than its log's {last_term}")]
    TermBehindLog { term: u64, last_term: u64 },
    #[error("its log ends at {last} although {commit} was committed")]
    EndsBeforeCommit { last: u64, commit: u64 },
    #[error("its log ends at {last}, below {cut}")]
    EndsBeforeCut { last: u64, cut: u64 },
    #[error("its checkpoint is of index {index}, above {cut}")]
    CheckpointAfterCut { index: u64, cut: u64 },
    #[error("it waits to be synchronised: it has no messages from before it came")]
    Unsynchronised,
    #[error("it was catching up, and has freed messages that its leader had removed or rewritten")]
    AwaitsSnapshot,
    #[error("the contents of entry {index} are not on disk")]
    MissingPayload { index: u64 },
    /// `damage` is why the copy is not whole, and the other field why no part of it can be used either.
    #[error("{damage}; {blocker}")]
    BeyondSalvage { damage: String, blocker: Box<CopyError> },
}

impl From<CopyError> for QuarantineCause {
    fn from(error: CopyError) -> Self {
        match error {
            CopyError::Undecodable { part, error } => QuarantineCause::unreadable(&part, &error),
            other => other.to_string().into(),
        }
    }
}
