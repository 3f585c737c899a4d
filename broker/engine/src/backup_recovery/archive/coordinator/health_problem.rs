//! Describes the problem that makes the backup archive unhealthy.

use holdfast_archive::{Error, StoreError};
use holdfast_machines::time::Duration;

use crate::peer_protocol::archive_shipping::{ShipError, ShipErrorKind};
use crate::stats::ArchiveState;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ArchiveProblem {
    pub(super) state: ArchiveState,
    pub(super) text: String,
}

impl ArchiveProblem {
    pub(super) fn new(state: ArchiveState, text: impl Into<String>) -> Self {
        Self { state, text: text.into() }
    }

    pub(super) fn of_member(name: &str, error: &ShipError) -> Self {
        let state = match error.kind {
            ShipErrorKind::Unreachable => ArchiveState::StoreUnreachable,
            ShipErrorKind::Refuses => ArchiveState::StoreRefuses,
            ShipErrorKind::Keys => ArchiveState::WrongKey,
            ShipErrorKind::NotConfigured => ArchiveState::WaitingForMembers,
        };
        Self::new(state, format!("member {name} cannot store its parts: {}", error.text))
    }

    pub(super) fn retry_after(&self) -> Duration {
        Duration::from_secs(if self.state == ArchiveState::StoreUnreachable { 1 } else { 5 })
    }
}

impl From<&Error> for ArchiveProblem {
    fn from(error: &Error) -> Self {
        let (state, advice) = match error {
            Error::Store(StoreError::Unreachable(_)) => (ArchiveState::StoreUnreachable, ""),
            Error::Store(StoreError::Refused(_)) => (ArchiveState::StoreRefuses, ""),
            Error::NoKey { .. } | Error::WrongKey { .. } | Error::NotEncrypted { .. } | Error::Keys(_) => {
                (ArchiveState::WrongKey, "")
            }
            Error::Taken { .. } => (ArchiveState::ArchiveTaken, ". Give this cluster another URL"),
            Error::NewerFormat { .. } => (ArchiveState::ArchiveDamaged, ""),
            _ => (ArchiveState::ArchiveDamaged, ". Put the object back, or give the cluster a new URL"),
        };
        Self::new(state, format!("{error}{advice}"))
    }
}
