//! Sets and deletes single SCRAM credentials of users, as Kafka's AlterUserScramCredentials does.

use super::password::StoredPassword;
use crate::codec::codec_struct;
use crate::meta::machine::MetaMachine;
use crate::meta::record_types::UserInfo;
use crate::meta::replies_and_changes::Refusal;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialChange {
    pub user: String,
    /// Such as `SCRAM-SHA-256`. A verifier's text begins with it.
    pub mechanism: String,
    /// `None` deletes it.
    pub verifier: Option<String>,
}

codec_struct! {
    CredentialChange { user, mechanism, verifier }
}

impl CredentialChange {
    /// A new credential replaces a password that was set in another way, with all its verifiers. Otherwise a leaked
    /// password would survive its rotation.
    fn applied_to(&self, stored: &str) -> String {
        let mut password = StoredPassword::parse(stored);
        password.verifiers.retain(|it| !it.starts_with(&self.mechanism));
        if password.verifier_as_hash().is_none() {
            if self.verifier.is_none() {
                return password.to_string();
            }
            password.verifiers.clear();
        }
        password.verifiers.extend(self.verifier.as_deref());
        let hash =
            password.verifiers.last().map(|last| [StoredPassword::SCRAM_PREFIX, last].concat()).unwrap_or_default();
        StoredPassword { hash: &hash, verifiers: password.verifiers }.to_string()
    }
}

impl MetaMachine {
    /// # Errors
    /// Kafka's requests may not change this user. Administrators include the operator's default user.
    pub fn check_credentials_alterable(&self, user: &str) -> Result<(), Refusal> {
        let text = if self.is_managed_user(user) {
            format!("the operator manages user '{user}': change the Secret of its User")
        } else if self.user(user).is_some_and(|it| it.tags.iter().any(|tag| tag == "administrator")) {
            format!("user '{user}' is an administrator: change its password in its Secret, or with the management API")
        } else {
            return Ok(());
        };
        Err(Refusal { code: 403, text })
    }

    pub(super) fn alter_credential(&mut self, change: CredentialChange) {
        if let Some(user) = self.users.get_mut(&change.user) {
            user.hash = change.applied_to(&user.hash);
        } else if change.verifier.is_some() {
            self.creation_eras.user_created(&change.user);
            let hash = change.applied_to("");
            self.users.insert(change.user, UserInfo { hash, tags: Vec::new() });
        }
    }
}
