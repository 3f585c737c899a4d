//! Accepts or refuses logins with a password or a token. All protocols and the management API use this one check.
//!
//! | the client sends | who decides |
//! |---|---|
//! | a JWT of a configured issuer | that issuer's keys; the user name is ignored |
//! | the name of a stored user with a password | the hash |
//! | anything else | LDAP, and then the HTTP back end, as far as they are configured |

use std::sync::Arc;

use holdfast_access::{Identity, LoginAttempt, LoginRefusal};
use holdfast_engine::admin::NameSelector;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_machines::meta::UserInfo;
use tokio::time::{Instant, sleep_until};

use crate::canary::CanaryLogin;
use crate::security::passwords::{LoginPort, Passwords, REFUSED_AFTER};
use crate::security::providers::{LoginError, Providers, Verdict};
use crate::threads::event_loop_inbox::Inbox;

/// Clones share everything.
#[derive(Clone)]
pub struct Authenticator {
    passwords: Passwords,
    pub providers: Arc<Providers>,
    inbox: Inbox,
    canary: Option<Arc<CanaryLogin>>,
}

impl Authenticator {
    pub fn new(passwords: Passwords, providers: Arc<Providers>, inbox: Inbox) -> Self {
        Self { passwords, providers, inbox, canary: None }
    }

    #[must_use]
    pub(crate) fn with_canary(self, login: Arc<CanaryLogin>) -> Self {
        Self { canary: Some(login), ..self }
    }

    /// `refused` is called as soon as a refusal is certain. The result follows after a fixed delay.
    pub async fn authenticate(
        &self,
        port: LoginPort,
        attempt: LoginAttempt,
        refused: impl FnOnce(&LoginRefusal),
    ) -> Result<Identity, LoginRefusal> {
        if let Some(canary) =
            self.canary.as_ref().filter(|_| port == LoginPort::Amqp).and_then(|it| it.accept(&attempt))
        {
            return Ok(canary);
        }
        let refusal_at = Instant::now() + REFUSED_AFTER;
        let outcome = match self.providers.decide(&attempt).await {
            Verdict::Decided(Ok(identity)) => self.admit(identity).await,
            Verdict::Decided(Err(reason)) => Err(reason),
            Verdict::NotTheirs { hint } => {
                return self
                    .check_hash(port, attempt, LoginRefusal { reason: hint, is_temporary: false }, refused)
                    .await;
            }
        };
        drop(attempt);
        let outcome = outcome
            .map_err(|reason| LoginRefusal { is_temporary: reason.is_temporary(), ..LoginRefusal::because(reason) })
            .inspect_err(refused);
        if outcome.is_err() {
            sleep_until(refusal_at).await;
        }
        outcome
    }

    async fn check_hash(
        &self,
        port: LoginPort,
        attempt: LoginAttempt,
        refusal: LoginRefusal,
        refused: impl FnOnce(&LoginRefusal),
    ) -> Result<Identity, LoginRefusal> {
        // No password matches an empty hash.
        let known = attempt.stored.zip(attempt.password);
        let (user, password) = known.map(|(user, password)| (user, password.to_vec())).unwrap_or_default();
        let is_right = self.passwords.check(port, user.hash, password, || refused(&refusal)).await;
        is_right.then(|| Identity::stored(&attempt.name, &user.tags)).ok_or(refusal)
    }

    /// The name is the provider's, so the attempt's stored user may be somebody else.
    async fn admit(&self, identity: Identity) -> Result<Identity, LoginError> {
        let ask = manage::AccessOf { users: NameSelector::named(&identity.name), vhosts: NameSelector::None };
        let Ok(Ok(mut found)) = self.inbox.ask(None, ask).await else {
            return Err(LoginError::UsersUnavailable);
        };
        identity
            .admitted(found.users.pop().map(|user| UserInfo { hash: user.hash, tags: user.tags }))
            .map_err(LoginError::NotAdmitted)
    }
}
