//! Checks whether the broker has applied the topic permissions, user limits and virtual host limits declared in
//! Kubernetes resources.
//!
//! It also determines which permissions each of them restricts.

use serde_json::{Value, json};

use super::{Key, Listed, Listing};

pub struct Restriction {
    /// The row that shows it.
    pub key: Key,
    /// A JSON pointer to the object in that row which must have the fields of `wanted`.
    at: &'static str,
    wanted: Value,
}

impl Restriction {
    pub(super) fn of_topics(key: Key, patterns: Value) -> Self {
        Self { key, at: "", wanted: patterns }
    }

    /// None without limits.
    pub(super) fn of_user(user: &str, limits: Value) -> Option<Self> {
        (limits != json!({})).then(|| Self { key: Key::of_user(user), at: "/limits", wanted: limits })
    }

    /// None without limits.
    pub fn of_vhost(vhost: &str, limits: Value) -> Option<Self> {
        (limits != json!({})).then(|| Self {
            key: Key::new(Listing::VhostLimits, vhost, &[]),
            at: "/value",
            wanted: limits,
        })
    }

    pub fn is_in_effect(&self, listed: &Listed) -> bool {
        let row = listed.row(&self.key).unwrap_or_default();
        let mut wanted = self.wanted.as_object().into_iter().flatten();
        row.pointer(self.at).is_some_and(|present| wanted.all(|(name, value)| present[name] == *value))
    }

    pub fn concerns(&self, permission: &Key) -> bool {
        (self.key.listing == Listing::Users || self.key.vhost == permission.vhost)
            && (self.key.listing == Listing::VhostLimits || self.key.name() == permission.name())
    }
}
