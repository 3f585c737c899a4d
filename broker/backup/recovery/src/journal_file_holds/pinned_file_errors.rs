//! The errors that can occur when reading write-ahead log (journal) files that are pinned for a backup.
//!
//! A set of pinned files is a *hold*. The errors concern either the files or a Raft group's data in them.

use std::io;

use holdfast_journal::{JournalError, ReadError};
use holdfast_machines::codec::DecodeError;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::queue::StreamDamage;
use holdfast_manifests::manifest::InvalidNonce;
use holdfast_manifests::member_identity::IdentityError;
use holdfast_replica::CopyError;

#[derive(Debug, thiserror::Error)]
pub enum HoldError {
    #[error("{file} has {bytes} bytes instead of {expected}")]
    Truncated { file: String, bytes: u64, expected: u64 },
    #[error("{file} cannot be read: {error}")]
    Unreadable { file: String, error: io::Error },
    #[error("the log cannot be read: {0}")]
    Journal(JournalError),
    #[error("there is no identity")]
    NoIdentity,
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Nonce(#[from] InvalidNonce),
    #[error("group {0} is not there")]
    MissingGroup(RaftGroupId),
    #[error("group {group}: {why}")]
    Group { group: RaftGroupId, why: StateError },
}

/// Why a group's state cannot be computed from its copy.
#[derive(Debug, thiserror::Error)]
pub enum StateError {
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error("message {index} is not there")]
    MissingMessage { index: u64 },
    #[error(transparent)]
    UnreadableMessage(#[from] ReadError),
    #[error("message {index}: {error}")]
    MalformedMessage { index: u64, error: DecodeError },
    #[error("stream '{name}' in vhost '{vhost}': {why}")]
    Stream { vhost: String, name: String, why: StreamDamage },
}
