//! The object storage interface that the archive uses.

use bytes::Bytes;

/// Objects under one URL. Calls block, and may come from several threads. A read or a listing shows every write that
/// has ended before it.
pub trait Store: Send + Sync {
    /// Returns `None` if there is no such object.
    fn get(&self, name: &str) -> Result<Option<Bytes>, StoreError>;

    /// As [`Store::get`] for a few objects. A store that is far away asks for them at the same time.
    fn get_all(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        names.iter().map(|name| self.get(name)).collect()
    }

    /// Writes an object, whole or not at all, unless one of this name exists.
    fn create(&self, name: &str, bytes: Bytes) -> Result<Creation, StoreError>;

    /// Returns the first `limit` names in `folder` that sort after `after`, ascending; fewer only if there are no more.
    /// `folder` ends with a slash. `after` and the results include it, but `after` may also be empty.
    fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<String>, StoreError>;

    /// Deletes objects. It is no error if some do not exist. If some are refused, the others are still deleted.
    fn delete(&self, names: &[String]) -> Result<(), StoreError>;
}

/// The outcome of [`Store::create`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Creation {
    /// The object is durable.
    Created,
    /// An object of this name exists. An earlier attempt of the same call may have written it.
    Exists,
    /// The object may have been written, or may still be. The text says what went wrong.
    Unknown(String),
}

/// The texts name the request and its object, and never contain a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// No answer, or one that says to try later.
    #[error("the store cannot be reached: {0}")]
    Unreachable(String),
    /// It will not work until somebody changes something: credentials, permissions, the bucket, free space.
    #[error("the store refuses: {0}")]
    Refused(String),
}
