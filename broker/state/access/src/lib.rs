//! Authentication and authorization of clients, for all protocols.
//!
//! Every login, over any protocol, ends in an [`Identity`] or a [`LoginRefusal`]. Every operation then passes the
//! [`Gate`].

mod canary_permissions;
mod external_users;
mod gate;
mod http_authorization;
mod identity;
mod identity_mapping_error;
mod ineffective_revocation;
mod jwks;
mod jwt;
mod jwt_claims;
mod jwt_signatures;
mod ldap_groups;
mod login;
mod loopback_users;
mod scope_pattern;
mod scopes;
pub mod scram;
mod vhost_in_username;

pub use external_users::belongs_to_provider;
pub use gate::{AuditLog, Denial, DenialReason, Gate, KafkaLogin, Operation, Permit, Permitted, Resource, Role};
pub use http_authorization::{
    AccessDecision, AccessQuery, AccessSubject, AuthorizationRequest, AuthorizationResponse, Decision, Delegation,
    ObjectKind, RequestedAccess,
};
pub use identity::{Identity, PermissionSource, Source};
pub use identity_mapping_error::IdentityError;
pub use ineffective_revocation::IneffectiveRevocation;
pub use jwks::{KeySet, KeySetError};
pub use jwt::{MAX_TOKEN_BYTES, Token, TokenError};
pub use jwt_claims::{ScopeRules, TokenRules, excerpt};
pub use ldap_groups::LdapGroups;
pub use login::{LoginAttempt, LoginRefusal, MQTT_ONLY_TAG, Origin};
pub use loopback_users::LoopbackUsers;
pub use scopes::Scopes;
pub use vhost_in_username::{Candidates, LoginName};
