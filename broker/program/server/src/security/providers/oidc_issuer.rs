//! Fetches and caches the signing keys (JWKS) of one OpenID Connect issuer, and verifies login tokens with them.
//!
//! While the issuer is unavailable, the cached keys stay in use. A copy on disk survives a restart.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_access::{Identity, KeySet, KeySetError, ScopeRules, Source, Token, TokenError, TokenRules, excerpt};
use holdfast_admin::authentication_config::{
    self as settings, AudienceClaim, OnExpiry, PermissionsFrom, ServiceAccounts,
};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{sleep, timeout};

use super::status::ProviderStatus;
use super::{LoginError, RETRY_AFTER, TIME_LIMIT, https_client, secret_files};
use crate::clock_and_randomness::wall_ms;

const FETCH_EVERY: Duration = Duration::from_secs(600);
/// Logins that may wait for new keys at a time.
const MAX_WAITING: usize = 256;
/// Requests of the console to the token endpoint at a time.
const MAX_EXCHANGES: usize = 8;

pub(super) struct Issuer {
    pub settings: settings::Issuer,
    pub discovery: watch::Sender<Option<Discovery>>,
    pub exchanges: Semaphore,
    rules: TokenRules,
    keys: watch::Sender<Arc<KeySet>>,
    /// The file with the last keys: the configured one, or the copy of those that were fetched.
    file: PathBuf,
    /// Asks for a refresh.
    wanted: Notify,
    /// Set after each refresh: whether further ones are refused for now.
    is_throttled: watch::Sender<bool>,
    waiting: Semaphore,
    status: ProviderStatus,
}

/// `/.well-known/openid-configuration`.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Discovery {
    issuer: String,
    jwks_uri: String,
    pub authorization_endpoint: String,
    pub token_endpoint: String,
}

/// Why an issuer's keys or endpoints are not up to date.
#[derive(Debug, thiserror::Error)]
enum RefreshError {
    #[error(transparent)]
    File(#[from] secret_files::FileError),
    #[error(transparent)]
    Request(#[from] https_client::RequestError),
    #[error("{url} is not an OpenID configuration")]
    NotOpenId { url: String },
    #[error("{url} names the issuer {named}: `url` must be the same")]
    WrongIssuer { url: String, named: String },
    #[error("{origin} {why}")]
    NoKeySet { origin: String, why: KeySetError },
    #[error("its key set has no signing key with {}", KeySet::SUPPORTED)]
    NoSigningKey,
    #[error("{file} has no field `issuer`")]
    NoIssuer { file: PathBuf },
}

impl Issuer {
    pub fn new(settings: settings::Issuer, data_dir: &Path, status: ProviderStatus) -> Self {
        let scopes = (settings.rights == PermissionsFrom::Scopes).then(|| ScopeRules {
            prefix: settings.scope_prefix(),
            claims: settings.scope_claims.clone(),
            aliases: settings.scope_aliases.clone(),
        });
        let rules = TokenRules {
            source: Source::Issuer(settings.url.as_str().into()),
            audience: settings.audience.clone(),
            additional_audiences: settings.additional_audiences.clone(),
            audience_claim: (settings.audience_claim == AudienceClaim::ClientId).then_some("client_id"),
            username_claims: settings.username_claims.clone(),
            scopes,
            closes_on_expiry: settings.on_expiry == OnExpiry::Close,
        };
        let keys_from = settings.jwks_url.as_deref().or(settings.discovery_url.as_deref()).unwrap_or_default();
        let origin = Sha256::digest(format!("{} {keys_from}", settings.url));
        let file = settings.keys_file.clone().unwrap_or_else(|| data_dir.join(format!("issuer-{origin:.32x}.json")));
        Self::with(settings, rules, file, status)
    }

    pub fn of_service_accounts(accounts: ServiceAccounts, status: ProviderStatus) -> Self {
        let rules = TokenRules { source: Source::ServiceAccount, audience: accounts.audience, ..TokenRules::default() };
        let settings = settings::Issuer { keys_file: Some(accounts.keys_file.clone()), ..Default::default() };
        Self::with(settings, rules, accounts.keys_file, status)
    }

    fn with(settings: settings::Issuer, rules: TokenRules, file: PathBuf, status: ProviderStatus) -> Self {
        let known = secret_files::text(&file).ok().and_then(|text| KeySet::parse(&text).ok()).unwrap_or_default();
        Self {
            settings,
            discovery: watch::Sender::new(None),
            exchanges: Semaphore::new(MAX_EXCHANGES),
            rules,
            keys: watch::Sender::new(Arc::new(known)),
            file,
            wanted: Notify::new(),
            is_throttled: watch::Sender::new(false),
            waiting: Semaphore::new(MAX_WAITING),
            status,
        }
    }

    /// The claim `iss` of its tokens. That of Kubernetes comes with the keys.
    pub fn url(&self) -> Option<String> {
        match self.rules.source {
            Source::ServiceAccount => self.keys.borrow().issuer.clone(),
            _ => Some(self.settings.url.clone()),
        }
    }

    /// `token` was parsed from `password`.
    pub async fn verify(&self, token: Token<'_>, password: &[u8], url: &str) -> Result<Identity, LoginError> {
        // A parsed token can be much larger than its text, so it is not kept while the login waits.
        let verify = |token: Token<'_>| token.verify(url, &self.keys.borrow(), &self.rules, wall_ms());
        let mut outcome = verify(token);
        if matches!(outcome, Err(TokenError::UnknownKey(_))) && self.refreshed().await {
            outcome = Token::parse(password).map_or(outcome, verify);
        }
        outcome.map_err(|error| match (error, self.status.problem_of(self.rules.source.name())) {
            (TokenError::UnknownKey(why), Some(problem)) => LoginError::StaleKeys { why, problem },
            (error, _) => LoginError::InvalidToken { why: error.into_reason() },
        })
    }

    /// Asks for a refresh, and returns whether one has ended in time.
    pub async fn refreshed(&self) -> bool {
        let mut is_throttled = self.is_throttled.subscribe();
        let Some(_place) = self.waiting.try_acquire().ok().filter(|_| !*is_throttled.borrow()) else { return false };
        self.wanted.notify_waiters();
        timeout(TIME_LIMIT, is_throttled.changed()).await.is_ok()
    }

    pub async fn watch(self: Arc<Self>) {
        let mut was_wanted = false;
        loop {
            let problem = self.refresh().await.err().map(|why| match self.keys.borrow().is_empty() {
                true => format!("{why}; no key is known, so its tokens are refused"),
                false => format!("{why}; the known keys stay in use"),
            });
            let pause = if problem.is_some() || self.settings.keys_file.is_some() { RETRY_AFTER } else { FETCH_EVERY };
            self.status.report(self.rules.source.name(), problem);
            let due = sleep(pause);
            // Anybody can send a token with an unknown key.
            if was_wanted {
                self.is_throttled.send_replace(true);
                sleep(RETRY_AFTER).await;
            }
            let wanted = self.wanted.notified();
            self.is_throttled.send_replace(false);
            was_wanted = tokio::select! {
                () = wanted => true,
                () = due => false,
            };
        }
    }

    async fn refresh(&self) -> Result<(), RefreshError> {
        match (&self.settings.keys_file, &self.settings.jwks_url) {
            (Some(path), _) => self.adopt(&secret_files::text(path)?, &path.display().to_string())?,
            (None, Some(url)) => self.fetch(url).await?,
            (None, None) => self.fetch(&self.discover().await?.jwks_uri).await?,
        }
        if self.keys.borrow().is_empty() {
            return Err(RefreshError::NoSigningKey);
        }
        if self.settings.needs_discovery() && self.discovery.borrow().is_none() {
            self.discover().await?;
        }
        self.url().map(drop).ok_or_else(|| RefreshError::NoIssuer { file: self.file.clone() })
    }

    async fn discover(&self) -> Result<Discovery, RefreshError> {
        let usual = || format!("{}/.well-known/openid-configuration", self.settings.url.trim_end_matches('/'));
        let url = self.settings.discovery_url.clone().unwrap_or_else(usual);
        let text = https_client::get(&url, self.settings.ca_file.as_deref()).await?;
        let found: Discovery = serde_json::from_str(&text).map_err(|_| RefreshError::NotOpenId { url: url.clone() })?;
        if found.issuer != self.settings.url {
            return Err(RefreshError::WrongIssuer { url, named: excerpt(&found.issuer.into()) });
        }
        self.discovery.send_replace(Some(found.clone()));
        Ok(found)
    }

    async fn fetch(&self, url: &str) -> Result<(), RefreshError> {
        let (text, file) = (https_client::get(url, self.settings.ca_file.as_deref()).await?, self.file.clone());
        self.adopt(&text, url)?;
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || save(&file, &text)).await {
            tracing::warn!("cannot save the keys of {url} in {}: {error}", self.file.display());
        }
        Ok(())
    }

    fn adopt(&self, text: &str, origin: &str) -> Result<(), RefreshError> {
        let keys = KeySet::parse(text).map_err(|why| RefreshError::NoKeySet { origin: origin.to_owned(), why })?;
        self.keys.send_replace(Arc::new(keys));
        Ok(())
    }
}

fn save(path: &Path, text: &str) -> io::Result<()> {
    if std::fs::read_to_string(path).is_ok_and(|saved| saved == text) {
        return Ok(());
    }
    let draft = path.with_extension("new");
    let mut file = File::create(&draft)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(draft, path)
}
