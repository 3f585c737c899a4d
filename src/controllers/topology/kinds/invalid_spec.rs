//! The errors reported when a custom resource such as a `Queue` or `User` has an invalid spec, or refers to an invalid
//! Secret.
//!
//! The error texts never reveal a Secret's values.

use super::queues::TYPE;
use crate::api::v1alpha1::topology::AclOperation;

#[derive(Debug, thiserror::Error)]
pub enum InvalidSpec {
    #[error("type and the argument {TYPE} differ: remove one of them")]
    TwoQueueTypes,
    #[error("routingKeys has a key twice: make another object, with keys that differ")]
    RepeatedRoutingKey,
    #[error("the user has no password yet")]
    NoPassword,
    #[error("the key {key} of Secret {secret} (uriSecret) {problem}")]
    Uris { secret: String, key: &'static str, problem: UriProblem },
    #[error("acls[{index}] {problem}. Until then, the previous permissions and ACLs stay in force")]
    Acl { index: usize, problem: AclProblem },
}

/// What is wrong with an ACL rule.
#[derive(Debug, thiserror::Error)]
pub enum AclProblem {
    #[error("denies access or names a host, which is not enforced: allow only what the user needs, from any host")]
    NotEnforced,
    #[error(
        "grants {0:?} on the cluster: use Create, Describe, DescribeConfigs or IdempotentWrite, or give the user the tag administrator"
    )]
    Administrative(AclOperation),
    #[error("needs a resource name of 1 to {max_bytes} bytes")]
    Name { max_bytes: usize },
}

/// What is wrong with a key of a link's Secret.
#[derive(Debug, thiserror::Error)]
pub enum UriProblem {
    #[error("is missing")]
    Missing,
    #[error("is not UTF-8")]
    NotUtf8,
    #[error("is empty")]
    Empty,
    #[error("must hold URIs with commas between them: write a comma within a URI as %2C")]
    NotUris,
    #[error("names localhost, which a team may not: write amqp:///VHOST for this cluster")]
    Localhost,
}
