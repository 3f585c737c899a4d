//! The credentials with which a member's built-in test client (the canary) logs in.
//!
//! The password exists only in this process, and the canary is not in the cluster's list of users.

use holdfast_access::{Identity, LoginAttempt, PermissionSource, Source};
use holdfast_shovel::client::Credentials;
use holdfast_shovel::uri::Password;
use sha2::{Digest, Sha256};

pub(super) const USER: &str = "amq.canary";

pub struct CanaryLogin {
    pub(super) queue: String,
    pub(super) secret: String,
}

impl CanaryLogin {
    pub(crate) fn new(member: &str, random: u128) -> Self {
        Self { queue: member.into(), secret: format!("{random:032x}") }
    }

    pub(super) fn credentials(&self) -> Credentials {
        Credentials::Plain { user: USER.into(), password: Password(self.secret.clone().into_bytes()) }
    }

    pub(super) fn identity(&self) -> Identity {
        let permissions = PermissionSource::Canary { member: self.queue.clone() };
        Identity { name: USER.into(), source: Source::Broker, permissions, ..Identity::default() }
    }

    /// Digests are compared, so that the time reveals nothing about the secret.
    pub(crate) fn accept(&self, attempt: &LoginAttempt) -> Option<Identity> {
        let password = attempt.password.as_ref().filter(|_| attempt.name == USER)?;
        (Sha256::digest(password) == Sha256::digest(&self.secret)).then(|| self.identity())
    }
}
