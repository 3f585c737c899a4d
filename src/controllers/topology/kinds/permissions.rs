//! Defines how the permissions of `Permission` and `TopicPermission` resources are declared in the broker, compared
//! with the spec, and deleted.

use serde_json::{Value, json};

use super::{
    BrokerObject, Comparison, Deletion, Inputs, InvalidSpec, Key, Listed, Listing, Request, Restriction, Source,
    WITH_ACLS, kafka_acls, management_request::path,
};
use crate::api::v1alpha1::topology::{Grantee, Ownership, PermissionSpec, TopicPermissionSpec, TopicPermissions};

/// Matches nothing. An empty pattern would allow the empty routing key.
const NO_KEY: &str = r"[^\s\S]";

fn source_of(grantee: &Grantee) -> Source<'_> {
    match &grantee.user_reference {
        Some(object) => Source::UserObject(&object.name),
        None => Source::UserNamed(grantee.user.as_deref().unwrap_or_default()),
    }
}

impl BrokerObject for PermissionSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn source(&self) -> Source<'_> {
        source_of(&self.grantee)
    }

    fn key(&self, user: &str) -> Key {
        Key::new(Listing::Permissions, &self.grantee.vhost, &[user])
    }

    fn needs(&self, user: &str) -> Vec<Key> {
        vec![Key::of_vhost(&self.grantee.vhost), Key::of_user(user)]
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Permissions]
    }

    fn unsupported_field(&self, machine_version: u32) -> Option<&'static str> {
        (self.acls.is_some() && machine_version < WITH_ACLS).then_some("acls")
    }

    /// Patterns cannot be compared in general, so only a change from everything or to nothing counts as a revocation.
    fn may_grant_more(&self, user: &str, listed: &Listed) -> bool {
        let Some(row) = listed.row(&self.key(user)) else { return true };
        let wanted = json!(self.permissions);
        let mut patterns = wanted.as_object().into_iter().flatten();
        patterns.any(|(name, new)| row[name] != *new && row[name] != ".*" && new != "" && new != "^$")
            || kafka_acls::rows(self.acls.as_deref().unwrap_or_default())
                .is_ok_and(|acls| !acls.is_subset(&kafka_acls::managed(&row).unwrap_or_default()))
    }

    fn compare(&self, inputs: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        let (vhost, user, wanted) = (&self.grantee.vhost, inputs.user, json!(self.permissions));
        let patterns = Request::put(path(&["permissions", vhost, user]), wanted.clone());
        let (row, acls) = (listed.row(&self.key(user)), self.acls.as_deref().map(kafka_acls::rows).transpose()?);
        if row.as_ref().and_then(kafka_acls::managed) == acls {
            return Ok(Comparison::of_mutable(row.as_ref(), &wanted, patterns));
        }
        // Access that moves between patterns and ACLs is granted before it is revoked.
        Ok(match acls.map(|rows| kafka_acls::replacement(vhost, user, &rows)) {
            Some(acls) if row.is_none() => Comparison::Missing(vec![patterns, acls]),
            Some(acls) => Comparison::of_differences(vec!["acls"], vec![acls, patterns]),
            None => Comparison::of_differences(vec!["acls"], vec![patterns, kafka_acls::deletion(vhost, user)]),
        })
    }

    fn deletion(&self, user: &str, _: &Value) -> Deletion {
        let vhost = &self.grantee.vhost;
        Deletion::By(vec![Request::delete(path(&["permissions", vhost, user])), kafka_acls::deletion(vhost, user)])
    }
}

impl BrokerObject for TopicPermissionSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn source(&self) -> Source<'_> {
        source_of(&self.grantee)
    }

    fn key(&self, user: &str) -> Key {
        Key::new(Listing::TopicPermissions, &self.grantee.vhost, &[user, &self.permissions.exchange])
    }

    fn needs(&self, user: &str) -> Vec<Key> {
        vec![Key::of_vhost(&self.grantee.vhost), Key::of_user(user)]
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::TopicPermissions]
    }

    fn restriction(&self, inputs: &Inputs) -> Option<Restriction> {
        Some(Restriction::of_topics(self.key(inputs.user), json!(self.permissions)))
    }

    fn fallback(&self) -> Option<Box<dyn BrokerObject>> {
        let permissions =
            TopicPermissions { exchange: self.permissions.exchange.clone(), write: NO_KEY.into(), read: NO_KEY.into() };
        Some(Box::new(Self { permissions, ..self.clone() }))
    }

    fn compare(&self, inputs: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        let wanted = json!(self.permissions);
        let request = Request::put(path(&["topic-permissions", &self.grantee.vhost, inputs.user]), wanted.clone());
        Ok(Comparison::of_mutable(listed.row(&self.key(inputs.user)).as_ref(), &wanted, request))
    }

    fn deletion(&self, user: &str, _: &Value) -> Deletion {
        let path = path(&["topic-permissions", &self.grantee.vhost, user, &self.permissions.exchange]);
        Deletion::By(vec![Request::delete(path)])
    }
}
