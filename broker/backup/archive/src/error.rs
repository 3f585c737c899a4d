//! The errors of reading and writing an archive.

use crate::{Plan, StoreError};

/// `name` is always the name of an object, below the archive's URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{name} is missing from the archive")]
    Missing { name: String },
    #[error("{name} is damaged: {why}")]
    Damaged { name: String, why: String },
    #[error("{name} is encrypted with the key '{key}', and there is no key of this name: add it to the keys")]
    NoKey { name: String, key: String },
    #[error("{name} cannot be decrypted: the key '{key}' is not the one that it was written with, or it was forged")]
    WrongKey { name: String, key: String },
    #[error(
        "{name} is not encrypted, although there are keys: if it was written before encryption began, add a key with \
         the value 'none'"
    )]
    NotEncrypted { name: String },
    #[error("{name} has the format {format}, and this version reads up to {}: use a newer one", crate::FORMAT)]
    NewerFormat { name: String, format: u8 },
    /// The keys cannot be used. The text contains no key.
    #[error("{0}")]
    Keys(String),
    #[error("another cluster, or a copy of this one, writes to the archive: {name} is of the cluster {cluster_id}")]
    Taken { name: String, cluster_id: String },
    /// The archive does not have the time, point or backup.
    #[error("{0}")]
    NotThere(String),
    /// The target needs `allowPartial`. With the plan, the caller can read the metadata and name the queues.
    #[error("{}", .0.shortfall())]
    Partial(Box<Plan>),
    /// A [`crate::Reader`] cannot go on. A new one can begin from nothing.
    #[error("the source cluster was recovered by force, and its archive starts from scratch in epoch {epoch}")]
    NewEpoch { epoch: u64 },
    /// The caller has broken a rule of this crate, or one of [`crate::ArchiveOwnership`].
    #[error("{0}")]
    NotAllowed(String),
}

impl Error {
    pub(crate) fn damaged(name: &str, why: impl ToString) -> Error {
        Error::Damaged { name: name.to_owned(), why: why.to_string() }
    }
}
