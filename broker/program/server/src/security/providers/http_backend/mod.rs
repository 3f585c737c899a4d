//! Asks an external HTTP server to decide logins and permissions, as RabbitMQ's HTTP auth back end does.
//!
//! - `protocol`: its four requests, and their responses.
//! - `transport`: connections to it.
//! - `cache`: its recent responses.

mod cache;
mod protocol;
mod transport;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt;
use holdfast_access::{
    AccessDecision, AccessQuery, AccessSubject, AuthorizationRequest, Decision, Identity, IdentityError, LoginAttempt,
    MAX_TOKEN_BYTES, Source,
};
use holdfast_admin::authentication_config::HttpBackend as Settings;
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};

use super::status::ProviderStatus;
use super::{RETRY_AFTER, within};
use cache::{Cache, Cached};
use protocol::{Endpoint, Query, Response};
use transport::{Transport, TransportError};

const AT_A_TIME: usize = 64;
/// Users are spread over lanes, so that one for whom the service hangs leaves turns to the others.
const LANES: usize = 256;
const AT_A_TIME_IN_LANE: usize = 16;
const AT_A_TIME_FOR_CLIENT: usize = 4;
/// The memory for requests that wait, and what each counts besides its form.
const BACKLOG_BYTES: usize = 32 << 20;
const REQUEST_BYTES: usize = 4 << 10;
/// The pause before a failed request for a permission is repeated. It doubles each time.
const FIRST_BACKOFF: Duration = Duration::from_millis(100);
/// How long the status shows a failed request, unless a later one to its URL succeeds.
const FAILURE_SHOWN_FOR: Duration = Duration::from_secs(60);

pub(super) struct HttpBackend {
    settings: Settings,
    /// Made again for each probe, since its files may have changed.
    transport: Mutex<Option<Arc<Transport>>>,
    cache: Mutex<Cache>,
    backlog: Semaphore,
    lanes: Vec<Semaphore>,
    lane_hasher: RandomState,
    permits: Semaphore,
    failures: Mutex<BTreeMap<Endpoint, LastFailure>>,
    secret: u128,
    status: ProviderStatus,
}

struct LastFailure {
    at: Instant,
    text: String,
}

/// No text has a part of a request or of a response's body, either of which can contain a password.
#[derive(Debug, thiserror::Error)]
pub enum BackendError {
    #[error("the service denies the login")]
    Denied,
    #[error("the service rejects the request with status {0}")]
    Rejected(http::StatusCode),
    #[error("the password is missing or empty")]
    NoPassword,
    #[error("the password is larger than {} KiB", MAX_TOKEN_BYTES >> 10)]
    PasswordTooLarge,
    #[error("too many requests are waiting")]
    Busy,
    #[error("{field}: {why}")]
    Failed { field: &'static str, why: TransportError },
    #[error(transparent)]
    NoIdentity(#[from] IdentityError),
}

impl BackendError {
    pub fn is_outage(&self) -> bool {
        matches!(self, Self::Busy | Self::Failed { .. })
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn undecided(access_query: AccessQuery) -> AccessDecision {
    AccessDecision { query: access_query, decision: Decision::Undecided, valid_for: Duration::ZERO }
}

impl HttpBackend {
    pub fn new(settings: Settings, secret: u128, status: ProviderStatus) -> Self {
        Self {
            settings,
            transport: Mutex::default(),
            cache: Mutex::default(),
            backlog: Semaphore::new(BACKLOG_BYTES),
            lanes: (0..LANES).map(|_| Semaphore::new(AT_A_TIME_IN_LANE)).collect(),
            lane_hasher: RandomState::new(),
            permits: Semaphore::new(AT_A_TIME),
            failures: Mutex::default(),
            secret,
            status,
        }
    }

    pub async fn watch(self: Arc<Self>) {
        loop {
            let unreachable = self.probe().await.err().map(|error| error.to_string());
            let is_recent = |failure: &&LastFailure| failure.at.elapsed() < FAILURE_SHOWN_FOR;
            let failed = locked(&self.failures).values().find(is_recent).map(|it| it.text.clone());
            self.status.report(Source::Http.name(), unreachable.or(failed));
            sleep(RETRY_AFTER).await;
            *locked(&self.transport) = None;
        }
    }

    /// It only connects. An invented login could lock somebody out, or raise an alarm.
    async fn probe(&self) -> Result<(), BackendError> {
        let connect = async { self.transport()?.connect(&self.settings.user_url).await };
        within(self.settings.timeout(), connect)
            .await
            .map_err(|why| BackendError::Failed { field: Endpoint::User.field(), why })
    }

    fn transport(&self) -> Result<Arc<Transport>, TransportError> {
        match &mut *locked(&self.transport) {
            Some(transport) => Ok(transport.clone()),
            missing => Ok(missing.insert(Transport::new(&self.settings)?.into()).clone()),
        }
    }

    pub async fn log_in(&self, attempt: LoginAttempt) -> Result<Identity, BackendError> {
        // The service is not asked about a name that it cannot have.
        let with_stored_permissions = Identity::external(&attempt.name, Source::Http, None)?;
        // Services take a request without a password for a login with a certificate.
        if !attempt.is_certified && attempt.password.as_ref().is_none_or(|password| password.is_empty()) {
            return Err(BackendError::NoPassword);
        }
        if attempt.password.as_ref().is_some_and(|password| password.len() > MAX_TOKEN_BYTES) {
            return Err(BackendError::PasswordTooLarge);
        }
        match self.ask(&attempt.name, Query::of_login(&attempt)).await?.response {
            Response::Deny => Err(BackendError::Denied),
            Response::Allow { .. } if self.settings.vhost_url.is_none() => Ok(with_stored_permissions),
            Response::Allow { tags } => {
                Ok(Identity::delegated(AccessSubject { user: attempt.name, tags, origin: attempt.origin })?)
            }
        }
    }

    /// After a timeout, the remaining questions are not asked.
    pub async fn authorize(&self, AuthorizationRequest { of, queries }: AuthorizationRequest) -> Vec<AccessDecision> {
        let has_timed_out = AtomicBool::new(false);
        let decisions =
            futures::stream::iter(queries).map(|access_query| self.decide(&of.subject, access_query, &has_timed_out));
        decisions.buffer_unordered(AT_A_TIME_FOR_CLIENT).collect().await
    }

    /// Retries with backoff, and gives up only once the timeout has passed. So the caller can ask again at once.
    async fn decide(
        &self,
        subject: &AccessSubject,
        access_query: AccessQuery,
        has_timed_out: &AtomicBool,
    ) -> AccessDecision {
        let (deadline, mut backoff) = (Instant::now() + self.settings.timeout(), FIRST_BACKOFF);
        while Instant::now() < deadline && !has_timed_out.load(Ordering::Relaxed) {
            match self.ask(&subject.user, Query::of_access_query(subject, &access_query)).await {
                Ok(Cached { response, until }) => {
                    let decision = if response == Response::Deny { Decision::Deny } else { Decision::Allow };
                    return AccessDecision {
                        query: access_query,
                        decision,
                        valid_for: until.saturating_duration_since(Instant::now()),
                    };
                }
                Err(error) if error.is_outage() => sleep_until(deadline.min(Instant::now() + backoff)).await,
                Err(_) => {
                    return AccessDecision { query: access_query, decision: Decision::Deny, valid_for: Duration::ZERO };
                }
            }
            backoff *= 2;
        }
        has_timed_out.store(true, Ordering::Relaxed);
        undecided(access_query)
    }

    async fn ask(&self, user: &str, query: Query) -> Result<Cached, BackendError> {
        let (endpoint, field) = (query.endpoint, query.endpoint.field());
        let key: cache::Key = Sha256::digest(format!("{} {field} {}", self.secret, query.form)).into();
        let recall = || locked(&self.cache).get(&key, Instant::now());
        if let Some(cached) = recall() {
            return Ok(cached);
        }
        let bytes = u32::try_from(REQUEST_BYTES + query.form.len()).unwrap_or(u32::MAX);
        let _reservation = self.backlog.try_acquire_many(bytes).map_err(|_| BackendError::Busy)?;
        let exchange = async {
            let _in_lane = self.lanes[self.lane_hasher.hash_one(user) as usize % LANES].acquire().await;
            let _permit = self.permits.acquire().await;
            if let Some(cached) = recall() {
                return Ok(cached);
            }
            let response = self.transport()?.send(endpoint.url(&self.settings), &query).await?;
            locked(&self.failures).remove(&endpoint);
            let cached = Cached { response, until: Instant::now() + self.settings.cached_for() };
            // Anybody can send wrong passwords, which would displace the rest.
            if endpoint != Endpoint::User || cached.response != Response::Deny {
                locked(&self.cache).insert(key, cached.clone(), Instant::now());
            }
            Ok(cached)
        };
        within(self.settings.timeout(), exchange).await.map_err(|why: TransportError| {
            if let Some(status) = why.rejection() {
                return BackendError::Rejected(status);
            }
            let error = BackendError::Failed { field, why };
            locked(&self.failures).insert(endpoint, LastFailure { at: Instant::now(), text: error.to_string() });
            error
        })
    }
}
