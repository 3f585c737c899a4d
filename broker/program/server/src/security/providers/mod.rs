//! Authenticates users through external identity providers: token issuers, Kubernetes, an LDAP directory, or an HTTP
//! server.
//!
//! This work has its own runtime, so that signature checks and slow DNS lookups do not delay socket I/O or the password
//! checks of the broker's own users.
//!
//! - `oidc_issuer`: one issuer's keys, and their rotation.
//! - `single_sign_on`: the console's authorization code flow.
//! - `ldap_authentication`: LDAP logins, with failover and a cache. `ldap_client` has the requests to one server.
//! - `ldap_bind_name`: Active Directory's names of users.
//! - `ldap_response_limit`: limits what an LDAP server can send.
//! - `http_backend`: RabbitMQ's HTTP back end.
//! - `https_client`, `secret_files`: how providers are reached.
//! - `status`: whether each provider works.

mod http_backend;
mod https_client;
mod ldap_authentication;
mod ldap_bind_name;
mod ldap_client;
mod ldap_response_limit;
mod oidc_issuer;
mod secret_files;
pub mod single_sign_on;
pub mod status;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_access::{
    AuthorizationRequest, AuthorizationResponse, Identity, IdentityError, LoginAttempt, LoginRefusal, MAX_TOKEN_BYTES,
    Token,
};
use holdfast_admin::authentication_config::Authentication;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use http_backend::{BackendError, HttpBackend};
use ldap_authentication::{Directory, DirectoryError};
use oidc_issuer::Issuer;
use status::ProviderStatus;

/// How long a login waits for an issuer or a directory.
const TIME_LIMIT: Duration = Duration::from_secs(5);
/// How soon a provider that has failed is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// The memory for tokens that wait to be verified.
const BACKLOG_BYTES: usize = 32 << 20;

pub struct Providers {
    runtime: Handle,
    issuers: Vec<Arc<Issuer>>,
    directory: Option<Arc<Directory>>,
    http: Option<Arc<HttpBackend>>,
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
    #[error("HTTP back end: {0}")]
    Http(BackendError),
    #[error("{earlier}; {last}")]
    Several { earlier: String, last: Box<LoginError> },
    /// The directory might have accepted the user whom the HTTP back end has not.
    #[error("LDAP: {outage}; {last}")]
    AfterLdapOutage { outage: DirectoryError, last: Box<LoginError> },
    #[error("this member cannot look up users now")]
    UsersUnavailable,
    #[error(transparent)]
    NotAdmitted(IdentityError),
    #[error(transparent)]
    Interrupted(#[from] Interrupted),
}

impl LoginError {
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Http(error) => error.is_outage(),
            Self::Several { last, .. } => last.is_temporary(),
            Self::Ldap(error) => error.is_outage(),
            Self::AfterLdapOutage { .. } | Self::UsersUnavailable | Self::Interrupted(_) => true,
            _ => false,
        }
    }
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
        let http = settings.http.map(|it| Arc::new(HttpBackend::new(it, secret, status.clone())));
        if let Some(http) = &http {
            runtime.spawn(http.clone().watch());
        }
        Arc::new(Self { runtime, issuers, directory, http, backlog: Arc::new(Semaphore::new(BACKLOG_BYTES)) })
    }

    /// Asks the HTTP back end.
    pub async fn authorize(&self, request: AuthorizationRequest) -> AuthorizationResponse {
        let (of, queries) = (request.of.clone(), request.queries.clone());
        let decided = match self.http.clone() {
            Some(http) => self.runtime.spawn(async move { http.authorize(request).await }).await.ok(),
            None => None,
        };
        AuthorizationResponse {
            of,
            all: decided.unwrap_or_else(|| queries.into_iter().map(http_backend::undecided).collect()),
        }
    }

    /// The HTTP back end comes last. It also gets tokens of unknown issuers, which many such services verify.
    pub(super) async fn decide(self: &Arc<Self>, attempt: &LoginAttempt) -> Verdict {
        let verdict = self.decide_without_http(attempt).await;
        let is_for_service = (attempt.password.is_some() || attempt.is_certified)
            && !attempt.name.is_empty()
            && attempt.stored.as_ref().is_none_or(|user| user.hash.is_empty());
        let Some(http) = self.http.clone().filter(|_| is_for_service) else { return verdict };
        if !matches!(verdict, Verdict::NotTheirs { .. } | Verdict::Decided(Err(LoginError::Ldap(_)))) {
            return verdict;
        }
        let attempt = attempt.clone();
        let outcome = self.run(async move { http.log_in(attempt).await.map_err(LoginError::Http) }).await;
        Verdict::Decided(outcome.map_err(|last| match verdict {
            Verdict::Decided(Err(LoginError::Ldap(outage))) if outage.is_outage() => {
                LoginError::AfterLdapOutage { outage, last: last.into() }
            }
            Verdict::Decided(Err(earlier)) => LoginError::Several { earlier: earlier.to_string(), last: last.into() },
            Verdict::NotTheirs { hint: Some(earlier) } if !self.issuers.is_empty() => {
                LoginError::Several { earlier, last: last.into() }
            }
            _ => last,
        }))
    }

    async fn decide_without_http(self: &Arc<Self>, attempt: &LoginAttempt) -> Verdict {
        let Some(password) = attempt.password.clone() else {
            return Verdict::NotTheirs { hint: attempt.is_certified.then(|| LoginRefusal::UNKNOWN_CERTIFICATE.into()) };
        };
        // A token that was read from a file may begin with a byte order mark.
        let token = if password.starts_with(b"\xEF\xBB\xBF") { password.slice(3..) } else { password.clone() };
        if Token::resembles(&token) {
            match self.verify_with_permit(token).await {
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

    async fn verify_with_permit(self: &Arc<Self>, password: Bytes) -> Result<Option<Verdict>, LoginError> {
        if password.len() > MAX_TOKEN_BYTES {
            return Err(LoginError::TokenTooLarge);
        }
        let reservation = self.backlog.clone().try_acquire_many_owned(password.len().max(2048) as u32);
        let (reservation, providers) = (reservation.map_err(|_| LoginError::TooManyTokens)?, self.clone());
        let work = async move {
            let _reservation = reservation;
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
