//! LDAP authentication: fails over between servers, limits concurrent logins, and caches their results.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use holdfast_access::{Identity, IdentityError, LdapGroups, Source};
use holdfast_admin::authentication_config::Ldap as Settings;
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::ldap_client::{Failure, Outage, Rejection, Server, guarded};
use super::status::ProviderStatus;
use super::{RETRY_AFTER, TIME_LIMIT, TimedOut, within};

const AT_A_TIME: usize = 8;
const MAX_WAITING: usize = 1024;
const MAX_CREDENTIAL_BYTES: usize = 1024;
const MAX_REMEMBERED: usize = 1024;
const REMEMBERED_FOR: Duration = Duration::from_secs(60);
const PROBE_EVERY: Duration = Duration::from_secs(60);
/// How long one of several servers may take to respond, before the next one is tried.
const FAILOVER_AFTER: Duration = Duration::from_secs(2);

pub(super) struct Directory {
    settings: Settings,
    groups: LdapGroups,
    /// The position in `urls` of the server that is tried first.
    preferred: AtomicUsize,
    waiting: Semaphore,
    permits: Semaphore,
    /// Successful logins, by a keyed digest of name and password.
    remembered: Mutex<HashMap<[u8; 32], CachedLogin>>,
    secret: u128,
    status: ProviderStatus,
}

struct CachedLogin {
    identity: Identity,
    until: Instant,
}

/// Why a login or a probe has failed.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error("the password is not UTF-8")]
    PasswordNotUtf8,
    #[error("the password is empty, or contains a NUL")]
    PasswordEmptyOrNul,
    #[error("the name or the password has more than {MAX_CREDENTIAL_BYTES} bytes")]
    CredentialsTooLong,
    #[error("too many logins are waiting")]
    Busy,
    #[error(transparent)]
    TimedOut(#[from] TimedOut),
    #[error("{}", listed(.0))]
    AllDown(Vec<ServerDown>),
    /// The server has failed after its first response.
    #[error(transparent)]
    Down(#[from] ServerDown),
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    NoIdentity(IdentityError),
}

impl DirectoryError {
    /// Whether the user's credentials could not be checked.
    pub fn is_outage(&self) -> bool {
        match self {
            Self::Busy | Self::TimedOut(_) | Self::AllDown(_) => true,
            Self::Down(server) => server.why.is_temporary(),
            Self::Rejected(why) => matches!(why, Rejection::File(_) | Rejection::Reader(_)),
            Self::PasswordNotUtf8 | Self::PasswordEmptyOrNul | Self::CredentialsTooLong | Self::NoIdentity(_) => false,
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{url}: {why}")]
pub struct ServerDown {
    url: String,
    why: Outage,
}

/// Sorted, so that the text does not depend on which server was tried first.
fn listed(servers: &[ServerDown]) -> String {
    let mut texts: Vec<String> = servers.iter().map(ToString::to_string).collect();
    texts.sort();
    texts.join("; ")
}

impl Directory {
    pub fn new(settings: Settings, secret: u128, status: ProviderStatus) -> Self {
        Self {
            groups: LdapGroups::new(&settings.groups),
            settings,
            preferred: AtomicUsize::new(0),
            waiting: Semaphore::new(MAX_WAITING),
            permits: Semaphore::new(AT_A_TIME),
            remembered: Mutex::default(),
            secret,
            status,
        }
    }

    pub async fn watch(self: Arc<Self>) {
        loop {
            let problem = self.probe().await.err().map(|error| error.to_string());
            let pause = if problem.is_some() { RETRY_AFTER } else { PROBE_EVERY };
            self.status.report(Source::Ldap.name(), problem);
            sleep(pause).await;
        }
    }

    async fn probe(&self) -> Result<(), DirectoryError> {
        let (at, mut server) = self.connect().await?;
        Ok(self.ask(at, TIME_LIMIT, server.probe()).await??)
    }

    pub async fn log_in(self: Arc<Self>, name: String, password: Bytes) -> Result<Identity, DirectoryError> {
        let password = str::from_utf8(&password).map_err(|_| DirectoryError::PasswordNotUtf8)?;
        // Some servers end a password at its first NUL.
        if password.is_empty() || password.contains('\0') {
            return Err(DirectoryError::PasswordEmptyOrNul);
        }
        if name.len().max(password.len()) > MAX_CREDENTIAL_BYTES {
            return Err(DirectoryError::CredentialsTooLong);
        }
        let key: [u8; 32] = Sha256::digest(format!("{}\0{password}\0{name}", self.secret)).into();
        let recall =
            || self.remembered().get(&key).filter(|it| it.until > Instant::now()).map(|it| it.identity.clone());
        if let Some(identity) = recall() {
            return Ok(identity);
        }
        let _place = self.waiting.try_acquire().map_err(|_| DirectoryError::Busy)?;
        let check = async {
            let _permit = self.permits.acquire().await;
            match recall() {
                Some(identity) => Ok(identity),
                None => self.check(&name, password).await.inspect(|identity| self.remember(key, identity.clone())),
            }
        };
        within(TIME_LIMIT, check).await
    }

    /// The password goes to one server only, since each wrong attempt counts towards a lockout.
    async fn check(&self, name: &str, password: &str) -> Result<Identity, DirectoryError> {
        let (at, mut server) = self.connect().await?;
        let account = self.ask(at, FAILOVER_AFTER * 2, server.log_in(name, password)).await??;
        self.groups.identity(&account.name, &account.groups).map_err(DirectoryError::NoIdentity)
    }

    async fn connect(&self) -> Result<(usize, Server<'_>), DirectoryError> {
        let (urls, first) = (&self.settings.urls, self.preferred.load(Ordering::Relaxed));
        let limit = if urls.len() > 1 { FAILOVER_AFTER } else { TIME_LIMIT };
        let mut problems = Vec::new();
        for step in 0..urls.len() {
            let at = (first + step) % urls.len();
            match self.ask(at, limit, Server::connect(&self.settings, &urls[at])).await {
                Ok(server) => return Ok((at, server?)),
                Err(problem) => problems.push(problem),
            }
        }
        Err(DirectoryError::AllDown(problems))
    }

    /// The outer error is the server's failure, after which the next one is preferred. The inner one is its refusal.
    async fn ask<T>(
        &self,
        at: usize,
        limit: Duration,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<Result<T, Rejection>, ServerDown> {
        let judged = async {
            match guarded(work).await {
                Ok(result) => Ok(Ok(result)),
                Err(Failure::Refused(why)) => Ok(Err(why)),
                Err(Failure::Unavailable(why)) => Err(why),
            }
        };
        within(limit, Box::pin(judged)).await.map_err(|why| {
            self.preferred.store(at + 1, Ordering::Relaxed);
            ServerDown { url: self.settings.urls[at].clone(), why }
        })
    }

    fn remembered(&self) -> MutexGuard<'_, HashMap<[u8; 32], CachedLogin>> {
        self.remembered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn remember(&self, key: [u8; 32], identity: Identity) {
        let (now, mut all) = (Instant::now(), self.remembered());
        all.retain(|_, it| it.until > now);
        if all.len() < MAX_REMEMBERED {
            all.insert(key, CachedLogin { identity, until: now + REMEMBERED_FOR });
        }
    }
}
