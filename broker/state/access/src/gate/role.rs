//! Defines the management roles, and which user tags grant each.
//!
//! A role authorizes cluster-wide requests, not access to a queue or exchange.

use crate::Identity;

/// As in RabbitMQ's management API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Uses the API and the console at all.
    Management,
    /// Changes policies and parameters.
    Policymaker,
    /// Sees all virtual hosts and connections.
    Monitor,
    Administrator,
}

impl Role {
    fn tags(self) -> &'static [&'static str] {
        match self {
            Self::Management => &["administrator", "monitoring", "policymaker", "management"],
            Self::Policymaker => &["administrator", "policymaker"],
            Self::Monitor => &["administrator", "monitoring"],
            Self::Administrator => &["administrator"],
        }
    }

    /// By the tags that the identity had at its login.
    pub fn is_held_by(self, identity: &Identity) -> bool {
        identity.tags.iter().any(|tag| self.tags().contains(&tag.as_str()))
    }
}
