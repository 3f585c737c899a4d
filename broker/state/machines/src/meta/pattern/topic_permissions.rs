//! Matches routing keys against the regular expressions of RabbitMQ-style topic permissions.
//!
//! The expressions may contain variables.

use super::interpreted::{self, Variables};
use super::name_variables::{Spelling, has_wildcard_word};
use super::{ClientIdInKeys, Pattern};
use crate::meta::TopicPermission;

/// One pattern of a [`TopicPermission`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::meta) struct KeyPattern {
    /// As it was set.
    pub text: Box<str>,
    /// Only if the text cannot be interpreted.
    compiled: Option<Box<Compiled>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Compiled {
    with_names: Pattern,
    /// Only if MQTT spells the names differently.
    for_mqtt: Option<Pattern>,
}

impl Compiled {
    /// A stored pattern that was valid only while names were a part of its syntax allows nothing.
    fn new(permission: &TopicPermission, text: &str) -> Self {
        let [usual, mqtt] = [Spelling::Unchanged, Spelling::Mqtt].map(|spelling| permission.with_names(text, spelling));
        let compiled = |text: &str| Pattern::of_permission(text).unwrap_or_else(|_| Pattern::nothing());
        Self { with_names: compiled(&usual), for_mqtt: (mqtt != usual).then(|| compiled(&mqtt)) }
    }
}

impl KeyPattern {
    pub fn new(permission: &TopicPermission, text: &str) -> Self {
        Self {
            text: text.into(),
            compiled: (!interpreted::supports(text)).then(|| Compiled::new(permission, text).into()),
        }
    }

    /// `user` and `vhost` are those of its permission.
    pub fn matches(&self, key: &str, user: &str, vhost: &str, client_id: Option<&ClientIdInKeys>) -> bool {
        match (&self.compiled, client_id) {
            (Some(compiled), Some(id)) => id.matches(compiled.for_mqtt.as_ref().unwrap_or(&compiled.with_names), key),
            (Some(compiled), None) => compiled.with_names.matches(key),
            (None, _) if self.text.is_empty() => key.is_empty(),
            (None, _) if !self.text.contains('{') => interpreted::matches(&self.text, Variables::UNEXPANDED, key),
            (None, _) => {
                let spelling = if client_id.is_some() { Spelling::Mqtt } else { Spelling::Unchanged };
                let [user, vhost] = [user, vhost].map(|name| (!has_wildcard_word(name)).then(|| spelling.of(name)));
                let client_id = client_id.map_or(Variables::UNEXPANDED.client_id, ClientIdInKeys::literal);
                interpreted::matches(
                    &self.text,
                    Variables { username: user.as_deref(), vhost: vhost.as_deref(), client_id },
                    key,
                )
            }
        }
    }
}
