//! The trait and the retry settings that the S3, Google Cloud Storage and Azure clients share.

use std::time::Duration;

use object_store::list::PaginatedListStore;
use object_store::{ObjectStore, RetryConfig};

use crate::SettingsError;

/// Few, so that the caller soon learns of a store that is away. It tries again itself.
const RETRIES: usize = 3;

#[async_trait::async_trait]
pub(crate) trait Client: ObjectStore + PaginatedListStore {
    /// Gets the credentials for the next request, and returns what no error may show of them.
    async fn secrets(&self) -> object_store::Result<Vec<String>>;
}

/// The transport limits each attempt.
pub(crate) fn retry() -> RetryConfig {
    RetryConfig { max_retries: RETRIES, retry_timeout: Duration::MAX, ..RetryConfig::default() }
}

pub(crate) fn not_set_up(why: impl std::fmt::Display) -> SettingsError {
    SettingsError(format!("the client for object storage cannot be set up: {why}"))
}

pub(crate) fn no_key(error: SettingsError) -> object_store::Error {
    object_store::Error::Generic { store: "credentials", source: error.into() }
}
