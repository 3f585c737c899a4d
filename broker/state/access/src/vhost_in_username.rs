//! Parses login names of the form `VHOST:USER`, which MQTT and Kafka clients use because their protocols have no
//! virtual hosts.
//!
//! `VHOST` and `USER` may themselves contain colons.

use holdfast_machines::meta::MetaMachine;

/// No virtual host has a longer name.
const MAX_NAME_BYTES: usize = 255;

/// One way to read what a client has sent as its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoginName<'a> {
    pub vhost: &'a str,
    pub user: &'a str,
}

/// Whom a login can be for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Candidates {
    StoredUsers,
    /// LDAP or the HTTP back end may know any name, also one with colons.
    AnyName,
    /// A token names its own user.
    AlsoExternal,
    /// The client sees the choice before it is authenticated, so that must not depend on which users exist.
    Undisclosed,
}

impl<'a> LoginName<'a> {
    /// `self` is the protocol's usual reading of `sent`. If that cannot log in, returns the first one that can: a split
    /// at any colon, or else the whole name in the default virtual host.
    #[must_use]
    pub fn or_other(self, sent: &'a str, default_vhost: &'a str, candidates: Candidates, meta: &MetaMachine) -> Self {
        let splits = sent.match_indices(':').map(|(at, _)| at).take_while(|at| *at <= MAX_NAME_BYTES);
        let splits =
            splits.map(|at| Self { vhost: if at == 0 { default_vhost } else { &sent[..at] }, user: &sent[at + 1..] });
        let whole = Self { vhost: default_vhost, user: sent };
        let has_vhost = |name: &Self| meta.vhost(name.vhost).is_some();
        let is_stored =
            |name: &Self| meta.may_enter(name.user, name.vhost) || meta.acls_in_effect(name.user, name.vhost).is_some();
        let mut readings = [self].into_iter().chain(splits);
        let found = match candidates {
            Candidates::StoredUsers => readings.chain([whole]).find(is_stored),
            // A token is valid with any name, and a mistyped virtual host must not become the default one.
            Candidates::AlsoExternal => readings.find(has_vhost).or(Some(whole).filter(is_stored)),
            Candidates::AnyName | Candidates::Undisclosed => readings.chain([whole]).find(has_vhost),
        };
        found.unwrap_or(self)
    }
}
