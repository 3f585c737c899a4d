//! The errors reported when a custom resource such as a `Queue` or `User` has an invalid spec, or refers to an invalid
//! Secret.
//!
//! The error texts never reveal a Secret's values.

use super::queues::TYPE;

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
