//! Reads and writes the objects of the backup archive in an object storage bucket.

use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use holdfast_archive::{Creation, Store, StoreError};
use object_store::list::PaginatedListOptions;
use object_store::path::Path;
use object_store::{GetOptions, PutMode};
use tokio::runtime::Runtime;

use crate::cloud_client_trait::{Client, not_set_up};
use crate::request_error::Failure;
use crate::settings::{BucketUrl, Service};
use crate::transport::{FAILURE, Transport};
use crate::{Settings, SettingsError, azure, google, s3};

/// The pauses of a patient reader between two series of attempts.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(8);
const MAX_LISTED: usize = 1000;
const READS_AT_ONCE: usize = 16;
/// Google deletes one object with each request, and no page is written meanwhile.
const DELETIONS_AT_ONCE: usize = 64;

/// For a reader that cannot try again itself: how long each read is repeated while the bucket is unavailable or throttles.
#[derive(Clone, Copy, Debug)]
pub struct ReadRetry {
    pub limit: Duration,
    /// Called once for each read that is repeated.
    pub report: fn(&StoreError),
}

pub(crate) struct Bucket {
    read_retry: Option<ReadRetry>,
    /// An address that has never accepted a connection is probably wrong, and is not waited for.
    was_reached: AtomicBool,
    client: Box<dyn Client>,
    service: Service,
    /// Without the prefix.
    url: String,
    /// Empty, or ends with a slash.
    prefix: String,
    /// The calling threads drive it. `None` only while the store is dropped.
    runtime: Option<Runtime>,
}

/// A request that has failed after all its attempts.
struct Failed {
    /// `None` if there was no attempt, or its answer was of no use.
    failure: Option<Failure>,
    error: StoreError,
}

impl Bucket {
    pub fn new(settings: &Settings, url: BucketUrl<'_>, timeout: Option<ReadRetry>) -> Result<Bucket, SettingsError> {
        let (BucketUrl { service, account, bucket, prefix }, transport) = (url, Transport::new(settings)?);
        let (client, url): (Box<dyn Client>, String) = match service {
            Service::S3 => (Box::new(s3::client(settings, bucket, transport)?), format!("s3://{bucket}")),
            Service::Google => (Box::new(google::client(settings, bucket, transport)?), format!("gs://{bucket}")),
            Service::Azure => {
                (Box::new(azure::client(settings, account, bucket, transport)?), format!("az://{account}/{bucket}"))
            }
        };
        let runtime = Some(tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(not_set_up)?);
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        Ok(Bucket { read_retry: timeout, was_reached: AtomicBool::new(false), client, service, url, prefix, runtime })
    }

    fn path(&self, name: &str) -> object_store::Result<Path> {
        Ok(Path::parse(format!("{}{name}", self.prefix))?)
    }

    fn wait<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.as_ref().expect("the store is not being dropped").block_on(future)
    }

    async fn request<T>(
        &self,
        verb: &str,
        name: &str,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, Failed> {
        let what: String = format!("{verb} {}/{}{name}", self.url, self.prefix);
        let credentials = observe(self.client.secrets(), &format!("{what}: no credentials"), None).await;
        // Whatever another service has responded says nothing about the object.
        let credentials = credentials.map_err(|failed| Failed {
            failure: failed.failure.filter(|it| matches!(it, Failure::Connecting(_))),
            ..failed
        })?;
        observe(request, &what, Some(&credentials)).await
    }

    /// Repeats a request that only reads, for as long as the caller's [`ReadRetry`] allows.
    async fn with_retries<T, F: Future<Output = object_store::Result<T>>>(
        &self,
        verb: &str,
        name: &str,
        request: impl Fn() -> F,
    ) -> Result<T, Failed> {
        let (began, mut pause) = (Instant::now(), FIRST_PAUSE);
        loop {
            let outcome: Result<T, Failed> = self.request(verb, name, request()).await;
            if !matches!(outcome, Err(Failed { failure: Some(Failure::Connecting(_)), .. })) {
                self.was_reached.store(true, Ordering::Relaxed);
            }
            let timeout =
                self.read_retry.filter(|it| self.was_reached.load(Ordering::Relaxed) && began.elapsed() < it.limit);
            let (Err(Failed { error: error @ StoreError::Unreachable(_), .. }), Some(timeout)) = (&outcome, timeout)
            else {
                return outcome;
            };
            if pause == FIRST_PAUSE {
                (timeout.report)(error);
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    async fn read(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        let request = || async { self.client.get_opts(&self.path(name)?, GetOptions::default()).await?.bytes().await };
        match self.with_retries("reading", name, request).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(Failed { failure: Some(failure), .. }) if failure.is_missing_object() => Ok(None),
            Err(failed) => Err(failed.error),
        }
    }

    /// Deletes as many objects as one request takes.
    async fn remove(&self, names: &[String]) -> Result<(), StoreError> {
        let paths: Vec<_> = names.iter().map(|name| self.path(name)).collect();
        let outcomes = self.client.delete_stream(futures::stream::iter(paths).boxed()).map(|outcome| match outcome {
            // The response to a batch has a status for each blob.
            Err(object_store::Error::NotFound { .. }) if self.service == Service::Azure => Ok(()),
            outcome => outcome.map(drop),
        });
        match self.request("deleting from", &names[0], outcomes.try_collect::<()>()).await {
            Err(Failed { failure: Some(failure), .. }) if names.len() == 1 && failure.is_missing_object() => Ok(()),
            outcome => outcome.map_err(|failed| failed.error),
        }
    }
}

/// Runs a request, and explains an error by the failure of its last attempt.
async fn observe<T>(
    request: impl Future<Output = object_store::Result<T>>,
    what: &str,
    signed_with: Option<&[String]>,
) -> Result<T, Failed> {
    let noted = FAILURE.scope(RefCell::new(None), async { (request.await, FAILURE.with(RefCell::take)) });
    let (outcome, failure) = noted.await;
    outcome.map_err(|error| {
        let why: String = failure.as_ref().map_or_else(|| error.to_string(), |it| it.describe(signed_with));
        let kind = if failure.as_ref().is_some_and(Failure::is_transient) {
            StoreError::Unreachable
        } else {
            StoreError::Refused
        };
        Failed { failure, error: kind(format!("{what}: {why}")) }
    })
}

impl Store for Bucket {
    fn get(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        self.wait(self.read(name))
    }

    fn get_all(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.wait(futures::stream::iter(names).map(|name| self.read(name)).buffered(READS_AT_ONCE).try_collect())
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<Creation, StoreError> {
        let request = async { self.client.put_opts(&self.path(name)?, bytes.into(), PutMode::Create.into()).await };
        let Err(Failed { failure, error }) = self.wait(self.request("writing", name, request)) else {
            return Ok(Creation::Created);
        };
        match (failure, error) {
            (Some(failure), _) if failure.is_existing_object() => Ok(Creation::Exists),
            (Some(Failure::Response { .. } | Failure::NoResponse(_)), StoreError::Unreachable(why)) => {
                Ok(Creation::Unknown(why))
            }
            (_, error) => Err(error),
        }
    }

    fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<String>, StoreError> {
        let prefix = format!("{}{folder}", self.prefix);
        let offset = (!after.is_empty()).then(|| format!("{}{after}", self.prefix));
        let (mut names, mut page_token) = (Vec::<String>::new(), None);
        let mut has_skipped = false;
        // An answer may have fewer names than were asked for, even none, although there are more.
        while names.len() < limit {
            let max_keys = Some(if has_skipped { MAX_LISTED } else { (limit - names.len()).min(MAX_LISTED) });
            let options = PaginatedListOptions {
                offset: offset.clone(),
                max_keys,
                page_token: page_token.clone(),
                ..Default::default()
            };
            let request = || self.client.list_paginated(Some(&prefix), options.clone());
            let page = self.wait(self.with_retries("listing", folder, request));
            let page = page.map_err(|failed| failed.error)?;
            let found = page.result.objects.iter().filter_map(|it| it.location.as_ref().strip_prefix(&self.prefix));
            for name in found.filter(|name| name.starts_with(folder)) {
                // Azure's emulator ignores where a listing should start.
                if self.service == Service::Azure && names.is_empty() && name <= after {
                    has_skipped = true;
                    continue;
                }
                if name <= names.last().map_or(after, String::as_str) {
                    return Err(StoreError::Refused(format!("{} does not list objects in order", self.url)));
                }
                names.push(name.to_owned());
            }
            let next = page.page_token.filter(|token| !token.is_empty());
            if next.is_some() && next == page_token {
                return Err(StoreError::Refused(format!("{} lists the same page again", self.url)));
            }
            page_token = next;
            if page_token.is_none() {
                break;
            }
        }
        names.truncate(limit);
        Ok(names)
    }

    fn delete(&self, names: &[String]) -> Result<(), StoreError> {
        let requests = names.chunks(match self.service {
            Service::S3 => 1000,
            Service::Azure => 256,
            Service::Google => 1,
        });
        let mut outcomes = futures::stream::iter(requests).map(|names| self.remove(names)).buffered(DELETIONS_AT_ONCE);
        self.wait(async {
            let mut all = Ok(());
            while let Some(outcome) = outcomes.next().await {
                if matches!(outcome, Err(StoreError::Unreachable(_))) {
                    return outcome;
                }
                all = all.and(outcome);
            }
            all
        })
    }
}

impl Drop for Bucket {
    /// Does not wait, so that the store can also be dropped in an asynchronous task.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
