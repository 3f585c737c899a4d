//! The errors that occur when a user has been authenticated by an external identity provider, but cannot be mapped to
//! an identity in the broker.

use crate::external_users::PROVIDER_TAG;
use crate::scopes::{MAX_BYTES, MAX_SCOPES};

/// The texts are for the log. Values that nobody has checked are held as an [`excerpt`](crate::excerpt).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    #[error("the token's `{claim}` is not a number")]
    InvalidTime { claim: &'static str },
    #[error("the token expired {seconds} s ago")]
    Expired { seconds: u64 },
    #[error("the token is not valid for another {seconds} s: check the clocks")]
    NotYetValid { seconds: u64 },
    #[error("the token is also for the audience {audience}: request one for Holdfast only")]
    ForeignAudience { audience: String },
    #[error("the token has no user name in {claims:?}")]
    NoName { claims: Vec<String> },
    #[error("the user name is in the claim `{claim}`, and `{claim}_verified` is false: verify it at the issuer")]
    UnverifiedName { claim: String },
    #[error("the name {name} {problem}")]
    InvalidName { name: String, problem: &'static str },
    #[error(
        "no scope of the token is an alias, or has a form such as `{prefix}read:VHOST/NAME` or `{prefix}tag:TAG`: the \
         claims {claims:?} have {given}"
    )]
    NoScopeInToken { prefix: String, claims: Vec<String>, given: String },
    #[error("none of the user's groups has scopes: its groups are {groups}")]
    NoScopeInGroups { groups: String },
    #[error("the scopes exceed {MAX_SCOPES} entries or {} KiB: combine some with `*`", MAX_BYTES >> 10)]
    TooManyScopes,
    #[error("{name:?} of {provider} has the name of a stored user: rename one of them")]
    NameOfStoredUser { name: String, provider: String },
    #[error("the stored user {name:?} has a password: clear it")]
    ServiceAccountWithPassword { name: String },
    #[error("there is no user {name:?}: create a User with that serviceAccountName")]
    UnknownServiceAccount { name: String },
    #[error("there is no stored user {name:?} with the tag {PROVIDER_TAG}{provider}")]
    NoUserForProvider { name: String, provider: String },
}
