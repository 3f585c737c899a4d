//! Identity providers: issuers of tokens, Kubernetes, and an LDAP directory. Their work has a runtime of its own, so
//! neither signatures nor a slow DNS lookup delay sockets or the hashes of stored users.
//!
//! - `issuer`: one issuer's keys, and their rotation.
//! - `single_sign_on`: the console's authorization code flow.
//! - `directory`: LDAP logins, with failover and a cache. `ldap` has the requests to one server.
//! - `https`, `files`: how providers are reached.
//! - `status`: whether each provider works.

mod bounded_socket;
mod directory;
mod files;
mod https;
mod issuer;
mod ldap;
pub mod single_sign_on;
pub mod status;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_access::{Identity, IdentityError, LoginAttempt, MAX_TOKEN_BYTES, Token};
use holdfast_admin::authentication::Authentication;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use directory::{Directory, DirectoryError};
use issuer::Issuer;
use status::ProviderStatus;

/// How long a login waits for a provider.
const TIME_LIMIT: Duration = Duration::from_secs(5);
/// How soon a provider that has failed is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// The memory for tokens that wait to be verified.
const BACKLOG_BYTES: usize = 32 << 20;

pub struct Providers {
    runtime: Handle,
    issuers: Vec<Arc<Issuer>>,
    directory: Option<Arc<Directory>>,
    backlog: Arc<Semaphore>,
}

pub(super) enum Verdict {
    Decided(Result<Identity, LoginError>),
    /// The stored user's hash decides. `hint` is for the log, in case that fails.
    NotTheirs {
        hint: Option<String>,
    },
}

/// Why a login through a provider has failed. The texts are for the log.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoginError {
    #[error("the token is larger than {} KiB", MAX_TOKEN_BYTES >> 10)]
    TokenTooLarge,
    #[error("too many tokens are waiting to be verified")]
    TooManyTokens,
    #[error("{why}")]
    InvalidToken { why: String },
    /// The token's key is unknown, and the issuer's status may explain that.
    #[error("{why}; {problem}")]
    StaleKeys { why: String, problem: String },
    #[error("LDAP: {0}")]
    Ldap(DirectoryError),
    #[error("this member cannot look up users now")]
    UsersUnavailable,
    #[error(transparent)]
    NotAdmitted(IdentityError),
    #[error(transparent)]
    Interrupted(#[from] Interrupted),
}

/// A task on the providers' runtime has panicked, or was cancelled.
#[derive(Debug, thiserror::Error)]
#[error("the check has failed: {0}")]
pub struct Interrupted(tokio::task::JoinError);

#[derive(Debug, thiserror::Error)]
#[error("no response within {} s", .limit.as_secs())]
pub struct TimedOut {
    limit: Duration,
}

impl Providers {
    /// Waits for no provider. `secret` must be random.
    pub fn start(
        settings: Authentication,
        data_dir: &Path,
        status: &ProviderStatus,
        secret: u128,
        runtime: Handle,
    ) -> Arc<Self> {
        let kubernetes = settings.service_accounts.map(|it| Issuer::of_service_accounts(it, status.clone()));
        let others = settings.issuers.into_iter().map(|it| Issuer::new(it, data_dir, status.clone()));
        let issuers: Vec<Arc<Issuer>> = kubernetes.into_iter().chain(others).map(Arc::new).collect();
        for issuer in &issuers {
            runtime.spawn(issuer.clone().watch());
        }
        let directory = settings.ldap.map(|it| Arc::new(Directory::new(it, secret, status.clone())));
        if let Some(directory) = &directory {
            runtime.spawn(directory.clone().watch());
        }
        Arc::new(Self { runtime, issuers, directory, backlog: Arc::new(Semaphore::new(BACKLOG_BYTES)) })
    }

    pub(super) async fn decide(self: &Arc<Self>, attempt: &LoginAttempt) -> Verdict {
        let Some(password) = attempt.password.clone() else { return Verdict::NotTheirs { hint: None } };
        // A token that was read from a file may begin with a byte order mark.
        let token = if password.starts_with(b"\xEF\xBB\xBF") { password.slice(3..) } else { password.clone() };
        if Token::resembles(&token) {
            match self.verify_in_turn(token).await {
                Ok(None) => {}
                Ok(Some(verdict)) => return verdict,
                Err(why) => return Verdict::NotTheirs { hint: Some(why.to_string()) },
            }
        }
        if attempt.name.is_empty() {
            let hint = "there is no user name, and the password is not a signed JWT";
            return Verdict::NotTheirs { hint: Some(hint.into()) };
        }
        let has_password = attempt.stored.as_ref().is_some_and(|user| !user.hash.is_empty());
        match self.directory.clone().filter(|_| !has_password) {
            Some(directory) => {
                let name = attempt.name.clone();
                let login = async move { directory.log_in(name, password).await.map_err(LoginError::Ldap) };
                Verdict::Decided(self.run(login).await)
            }
            None if !has_password && !self.issuers.is_empty() => {
                let hint = "the password is not a signed JWT, and no stored user of this name has a password";
                Verdict::NotTheirs { hint: Some(hint.into()) }
            }
            None => Verdict::NotTheirs { hint: None },
        }
    }

    async fn verify_in_turn(self: &Arc<Self>, password: Bytes) -> Result<Option<Verdict>, LoginError> {
        if password.len() > MAX_TOKEN_BYTES {
            return Err(LoginError::TokenTooLarge);
        }
        let room = self.backlog.clone().try_acquire_many_owned(password.len().max(2048) as u32);
        let (room, providers) = (room.map_err(|_| LoginError::TooManyTokens)?, self.clone());
        let work = async move {
            let _room = room;
            Ok(providers.verify(&password).await)
        };
        self.run(work).await
    }

    /// `None` if the password is no token after all.
    async fn verify(&self, password: &[u8]) -> Option<Verdict> {
        let token = Token::parse(password)?;
        let known = || self.issuers.iter().filter_map(|issuer| Some((issuer, issuer.url()?)));
        let found = known().find(|(_, url)| token.is_from(url));
        let Some((issuer, url)) = found else {
            let urls: Vec<String> = known().map(|(_, url)| url).collect();
            let more = if urls.len() < self.issuers.len() { "; the API server's keys have not arrived" } else { "" };
            return Some(Verdict::NotTheirs { hint: Some(token.unknown_issuer(&urls) + more) });
        };
        Some(Verdict::Decided(issuer.verify(token, password, &url).await))
    }

    async fn run<T: Send + 'static, E: From<Interrupted> + Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, E>> + Send + 'static,
    ) -> Result<T, E> {
        self.runtime.spawn(work).await.map_err(Interrupted)?
    }
}

async fn within<T, E: From<TimedOut>>(limit: Duration, work: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    tokio::time::timeout(limit, work).await.map_err(|_| TimedOut { limit })?
}
