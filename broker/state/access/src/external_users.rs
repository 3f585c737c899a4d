//! Builds the identity of a user who logs in through an external provider, such as a token issuer, Kubernetes or LDAP.
//! Checks for a conflict if the cluster has its own user of the same name.

use holdfast_machines::meta::UserInfo;

use crate::jwt_claims::excerpt;
use crate::{AccessSubject, Delegation, Identity, IdentityError, PermissionSource, Scopes, Source};

const SERVICE_ACCOUNT_PREFIX: &str = "system:serviceaccount:";
/// A stored user accepts a provider with this tag, followed by `ldap`, `http` or an issuer's URL.
pub(crate) const PROVIDER_TAG: &str = "auth:";

/// Whether a stored user is meant for a provider's logins. No client certificate may name such a user.
pub fn belongs_to_provider(name: &str, user: &UserInfo) -> bool {
    name.starts_with(SERVICE_ACCOUNT_PREFIX) || user.tags.iter().any(|tag| tag.starts_with(PROVIDER_TAG))
}

impl Identity {
    /// Without scopes, it has a stored user's permissions. Either way it still has to be [`Identity::admitted`].
    pub fn external(name: &str, source: Source, scopes: Option<Scopes>) -> Result<Self, IdentityError> {
        let problem = match (name.starts_with(SERVICE_ACCOUNT_PREFIX), source == Source::ServiceAccount) {
            _ if !(1..=255).contains(&name.len()) => "is empty, or longer than 255 bytes",
            _ if name.contains(char::is_control) => "has a control character",
            _ if name == Self::broker().name => "is reserved for the broker",
            (true, false) => "is reserved for the ServiceAccounts of authentication.serviceAccounts",
            (false, true) => "is not that of a ServiceAccount",
            _ => {
                let tags = scopes.as_ref().map(|scopes| scopes.tags().to_vec()).unwrap_or_default();
                let permissions =
                    scopes.map_or(PermissionSource::Stored, |scopes| PermissionSource::Scopes(scopes.into()));
                return Ok(Self { name: name.to_owned(), source, tags, permissions, ..Self::default() });
            }
        };
        Err(IdentityError::InvalidName { name: excerpt(&name.into()), problem })
    }

    /// A user of the HTTP back end, which also decides its permissions.
    pub fn delegated(subject: AccessSubject) -> Result<Self, IdentityError> {
        let named = Self::external(&subject.user, Source::Http, None)?;
        Ok(Self {
            tags: subject.tags.clone(),
            permissions: PermissionSource::Delegated(Delegation::new(subject)),
            ..named
        })
    }

    /// Completes an external login. `stored` is the cluster's user with the same name.
    pub fn admitted(self, stored: Option<UserInfo>) -> Result<Self, IdentityError> {
        match self.conflict_with(stored.as_ref()) {
            Some(conflict) => Err(conflict),
            None => Ok(Self { tags: stored.map_or(self.tags, |user| user.tags), ..self }),
        }
    }

    pub(crate) fn conflict_with(&self, stored: Option<&UserInfo>) -> Option<IdentityError> {
        let (name, provider) = (&self.name, self.source.name());
        if self.permissions != PermissionSource::Stored {
            return stored
                .map(|_| IdentityError::NameOfStoredUser { name: name.clone(), provider: provider.to_owned() });
        }
        let accepts = |user: &UserInfo| user.tags.iter().any(|tag| tag.strip_prefix(PROVIDER_TAG) == Some(provider));
        match (&self.source, stored) {
            (Source::ServiceAccount, Some(user)) if user.hash.is_empty() => None,
            (Source::ServiceAccount, Some(_)) => Some(IdentityError::ServiceAccountWithPassword { name: name.clone() }),
            (Source::ServiceAccount, None) => Some(IdentityError::UnknownServiceAccount { name: name.clone() }),
            (_, Some(user)) if accepts(user) => None,
            _ => Some(IdentityError::NoUserForProvider { name: name.clone(), provider: provider.to_owned() }),
        }
    }
}
