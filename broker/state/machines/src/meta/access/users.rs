//! Stores the broker's users and their permissions in the cluster's replicated metadata.

use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::meta::command::NewUser;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::pattern::{Pattern, PatternError};
use crate::meta::record_types::{UserInfo, Vhost};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use crate::version::MachineVersion;

/// The permission that an operation on a queue or exchange needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Permission {
    /// To declare or delete the queue or exchange.
    Configure,
    /// To publish or bind to it.
    Write,
    /// To consume, get or purge messages, or to bind from it.
    Read,
}

impl Permission {
    /// The word in RabbitMQ's error texts.
    pub fn name(self) -> &'static str {
        match self {
            Permission::Configure => "configure",
            Permission::Write => "write",
            Permission::Read => "read",
        }
    }
}

/// A user's permissions in a virtual host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::meta) struct Grant {
    configure: Pattern,
    write: Pattern,
    read: Pattern,
}

impl Grant {
    /// # Errors
    /// Says which pattern is not a regular expression, and why.
    pub(in crate::meta) fn new(configure: &str, write: &str, read: &str) -> Result<Grant, PatternError> {
        let pattern = Pattern::of_permission;
        Ok(Grant { configure: pattern(configure)?, write: pattern(write)?, read: pattern(read)? })
    }

    pub(in crate::meta) fn full() -> Grant {
        let all = Pattern::everything;
        Grant { configure: all(), write: all(), read: all() }
    }

    fn pattern(&self, permission: Permission) -> &Pattern {
        match permission {
            Permission::Configure => &self.configure,
            Permission::Write => &self.write,
            Permission::Read => &self.read,
        }
    }
}

impl Codec for Grant {
    fn encode(&self, out: &mut Writer) {
        for pattern in [&self.configure, &self.write, &self.read] {
            pattern.text().to_owned().encode(out);
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut pattern = || -> Result<Pattern, DecodeError> {
            Pattern::of_permission(&String::decode(input)?)
                .map_err(|_| DecodeError::Invalid("a permission is no regular expression"))
        };
        Ok(Grant { configure: pattern()?, write: pattern()?, read: pattern()? })
    }
}

impl Vhost {
    pub fn remove_permissions_of(&mut self, user: &str) {
        self.grants.remove(user);
    }
}

impl MetaMachine {
    pub fn user(&self, name: &str) -> Option<&UserInfo> {
        self.users.get(name)
    }

    pub fn users(&self) -> impl Iterator<Item = (&str, &UserInfo)> {
        self.users.iter().map(|(name, user)| (name.as_str(), user))
    }

    /// The virtual hosts in which a user has permissions, ordered by name.
    pub fn vhosts_of<'a>(&'a self, user: &'a str) -> impl Iterator<Item = &'a str> {
        let vhosts = self.vhosts.iter().filter(move |(_, vhost)| vhost.grants.contains_key(user));
        vhosts.map(|(name, _)| name.as_str())
    }

    /// True if a user may open connections to a virtual host, which needs any permission there.
    pub fn may_enter(&self, user: &str, vhost: &str) -> bool {
        self.vhost(vhost).is_some_and(|vhost| vhost.grants.contains_key(user))
    }

    /// True if a user has a permission for a queue or exchange. The default exchange counts as `amq.default`.
    pub fn may(&self, user: &str, vhost: &str, permission: Permission, resource: &str) -> bool {
        let Some(grant) = self.vhost(vhost).and_then(|vhost| vhost.grants.get(user)) else { return false };
        grant.pattern(permission).matches(if resource.is_empty() { "amq.default" } else { resource })
    }

    /// The patterns of a user's permissions in a virtual host: configure, write, read.
    pub fn permissions(&self, user: &str, vhost: &str) -> Option<[&str; 3]> {
        let grant = self.vhost(vhost)?.grants.get(user)?;
        Some([grant.configure.text(), grant.write.text(), grant.read.text()])
    }

    /// All permissions: virtual host, user, and the patterns to configure, write and read.
    pub fn all_permissions(&self) -> impl Iterator<Item = (&str, &str, [&str; 3])> {
        self.vhosts.iter().flat_map(|(vhost, info)| {
            info.grants.iter().map(move |(user, grant)| {
                let patterns = [&grant.configure, &grant.write, &grant.read].map(|pattern| pattern.text());
                (vhost.as_str(), user.as_str(), patterns)
            })
        })
    }

    pub(in crate::meta) fn put_user(&mut self, user: NewUser, changes: &mut Vec<Change>) -> Outcome {
        if !self.users.contains_key(&user.name) {
            self.creation_eras.user_created(&user.name);
        }
        self.users.insert(user.name, UserInfo { hash: user.hash, tags: user.tags });
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn delete_user(&mut self, name: &str, changes: &mut Vec<Change>) -> Outcome {
        if self.users.remove(name).is_some() {
            self.creation_eras.user_deleted(name, self.version);
        }
        self.tenants.user_deleted(name);
        self.kafka_access.user_deleted(name);
        self.free_mqtt_sessions_of_user(name);
        for vhost in self.vhosts.values_mut() {
            vhost.remove_permissions_of(name);
        }
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn grant(
        &mut self,
        vhost: &str,
        user: &str,
        grant: Grant,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if !self.users.contains_key(user) {
            return Err(Refusal { code: 404, text: format!("no user '{user}'") });
        }
        self.vhost_mut(vhost)?.grants.insert(user.to_owned(), grant);
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn set_permissions(
        &mut self,
        vhost: &str,
        user: &str,
        patterns: [&str; 3],
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let [configure, write, read] = patterns;
        let grant = Grant::new(configure, write, read)?;
        for pattern in [&grant.configure, &grant.write, &grant.read] {
            self.check_pattern(pattern)?;
        }
        self.grant(vhost, user, grant, changes)
    }

    /// Refuses patterns that members of an earlier release cannot read, while the cluster may still have such members.
    pub(in crate::meta) fn check_pattern(&self, pattern: &Pattern) -> Result<(), Refusal> {
        let what = if self.version < MachineVersion::MANAGEMENT && !pattern.is_plain() {
            "look-around"
        } else if self.version < MachineVersion::COUNTED_CLASSES && pattern.needs_ascii_classes() {
            "this use of \\w, \\d or \\s"
        } else {
            return Ok(());
        };
        let text = format!("'{}': {what} is supported once all members run this release", pattern.text());
        Err(Refusal { code: 406, text })
    }

    pub(in crate::meta) fn clear_permissions(&mut self, vhost: &str, user: &str, changes: &mut Vec<Change>) -> Outcome {
        self.vhost_mut(vhost)?.grants.remove(user);
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }
}
