//! Parses and evaluates permissions in RabbitMQ's scope syntax: `configure|write|read:VHOST/NAME[/ROUTING-KEY]` and
//! `tag:TAG`.

use std::collections::BTreeSet;

use holdfast_machines::meta::{CANARY_VHOST, Permission, Spelling, has_wildcard_word};

use crate::IdentityError;
use crate::scope_pattern::{Variables, Wildcard};

/// Limits for one login. The core thread may visit every scope for each publish.
pub(crate) const MAX_SCOPES: usize = 2048;
pub(crate) const MAX_BYTES: usize = 512 << 10;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Scopes {
    grants: Vec<Grant>,
    tags: Vec<String>,
}

#[derive(Debug, PartialEq, Eq)]
struct Grant {
    permission: Permission,
    vhost: Wildcard,
    name: Wildcard,
    routing_key: Option<Wildcard>,
}

const PERMISSIONS: [(&str, Permission); 3] =
    [("configure", Permission::Configure), ("write", Permission::Write), ("read", Permission::Read)];

impl Grant {
    fn parse(scope: &str, variables: Variables) -> Option<Self> {
        let (word, patterns) = scope.split_once(':')?;
        let (_, permission) = PERMISSIONS.into_iter().find(|(name, _)| *name == word)?;
        let mut patterns = patterns.split('/');
        let vhost = Wildcard::parse(patterns.next()?, variables);
        let name = Wildcard::parse(patterns.next()?, variables);
        let is_literal = |value: &&str| !has_wildcard_word(value);
        let routing_key =
            patterns.next().map(|text| Wildcard::parse(text, &|claim| variables(claim).filter(is_literal)));
        patterns.next().is_none().then_some(Self { permission, vhost, name, routing_key })
    }

    fn covers(&self, vhost: &str) -> bool {
        vhost != CANARY_VHOST && self.vhost.matches(vhost.as_bytes(), vhost)
    }

    fn patterns(&self) -> impl Iterator<Item = &Wildcard> {
        [&self.vhost, &self.name].into_iter().chain(&self.routing_key)
    }
}

impl Scopes {
    /// Parses scopes without their prefix, and ignores those of any other form.
    pub fn parse<'a>(texts: impl IntoIterator<Item = &'a str>, variables: Variables) -> Result<Self, IdentityError> {
        let (mut scopes, mut bytes) = (Self::default(), 0);
        for text in BTreeSet::from_iter(texts) {
            if let Some(tag) = text.strip_prefix("tag:").filter(|tag| !tag.is_empty()) {
                scopes.tags.push(tag.to_owned());
            } else if let Some(grant) = Grant::parse(text, variables) {
                bytes += grant.patterns().map(Wildcard::bytes).sum::<usize>();
                scopes.grants.push(grant);
            }
            if scopes.grants.len() + scopes.tags.len() > MAX_SCOPES || bytes > MAX_BYTES {
                return Err(IdentityError::TooManyScopes);
            }
        }
        Ok(scopes)
    }

    pub fn is_empty(&self) -> bool {
        self.grants.is_empty() && self.tags.is_empty()
    }

    pub fn tags(&self) -> &[String] {
        &self.tags
    }

    /// The permissions, with claims filled in.
    pub fn texts(&self) -> Vec<String> {
        let of_permission = |(word, permission): (&'static str, Permission)| {
            self.grants.iter().filter(move |grant| grant.permission == permission).map(move |grant| {
                format!("{word}:{}", Vec::from_iter(grant.patterns().map(Wildcard::to_string)).join("/"))
            })
        };
        PERMISSIONS.into_iter().flat_map(of_permission).collect()
    }

    pub fn may_enter(&self, vhost: &str) -> bool {
        self.grants.iter().any(|grant| grant.covers(vhost))
    }

    pub fn may(&self, vhost: &str, permission: Permission, name: &str) -> bool {
        self.naming(vhost, permission, name).next().is_some()
    }

    /// As in RabbitMQ, only a scope with three parts allows a routing key of a topic exchange.
    pub fn may_use_topic(
        &self,
        vhost: &str,
        permission: Permission,
        exchange: &str,
        key: &[u8],
        spelling: Spelling,
    ) -> bool {
        self.naming(vhost, permission, exchange)
            .flat_map(|grant| &grant.routing_key)
            .any(|it| it.matches_key(key, vhost, spelling))
    }

    pub fn may_use_all_topics(&self, vhost: &str, permission: Permission, exchange: &str) -> bool {
        self.naming(vhost, permission, exchange).flat_map(|grant| &grant.routing_key).any(Wildcard::is_any)
    }

    fn naming(&self, vhost: &str, permission: Permission, name: &str) -> impl Iterator<Item = &Grant> {
        let name = if name.is_empty() { "amq.default" } else { name };
        self.within(vhost, permission).filter(move |grant| grant.name.matches(name.as_bytes(), vhost))
    }

    /// The permitted names as a regular expression, as a stored user would have them.
    pub fn as_regex(&self, vhost: &str, permission: Permission) -> String {
        Vec::from_iter(self.within(vhost, permission).map(|grant| grant.name.as_regex(vhost))).join("|")
    }

    fn within(&self, vhost: &str, permission: Permission) -> impl Iterator<Item = &Grant> {
        self.grants.iter().filter(move |it| it.permission == permission && it.covers(vhost))
    }
}
