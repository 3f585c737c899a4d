//! Defines how the operator manages each kind of custom resource that describes a broker object, such as `Queue` or
//! `User`.
//!
//! The objects are declared, compared and deleted through the brokers' management API.
//!
//! Also defines what a team (another namespace that uses the cluster) may not declare. Nothing here does I/O.

use std::fmt::Debug;

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Resource,
    core::{
        NamespaceResourceScope,
        object::{HasSpec, HasStatus},
    },
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::api::v1alpha1::topology::{DeclaredQueue, Ownership, SecretTemplate, TopologyStatus, VhostLimits};

mod bindings;
mod broker_object_lists;
mod check_restrictions_applied;
mod comparison;
mod exchanges;
mod invalid_spec;
mod kafka_acls;
pub(super) mod limits_conversion;
mod management_request;
mod passwords;
mod permissions;
mod policies;
mod queues;
mod routes_still_in_use;
mod shovel_federation;
mod super_streams;
#[cfg(test)]
mod tests;
mod topics;
mod users;
mod vhosts;

pub use broker_object_lists::{Key, Listed, Listing};
pub use check_restrictions_applied::Restriction;
pub use comparison::Comparison;
pub use invalid_spec::{AclProblem, InvalidSpec, UriProblem};
pub use kafka_acls::WITH_ACLS;
pub use management_request::{Request, path};
pub use passwords::{Imported, Password};
pub use routes_still_in_use::Routes;

/// An object of one of the kinds.
pub trait TopologyKind:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + HasSpec<Spec: BrokerObject>
    + HasStatus<Status = TopologyStatus>
    + Clone
    + Debug
    + Serialize
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
}

impl<K> TopologyKind for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + HasSpec<Spec: BrokerObject>
        + HasStatus<Status = TopologyStatus>
        + Clone
        + Debug
        + Serialize
        + DeserializeOwned
        + Send
        + Sync
        + 'static
{
}

/// [`Serialize`] for trait objects.
pub trait ToJson {
    fn to_json(&self) -> Value;
}

impl<T: Serialize> ToJson for T {
    fn to_json(&self) -> Value {
        serde_json::to_value(self).unwrap_or_default()
    }
}

/// The broker object in a cluster that a spec describes.
///
/// `user` is the name in the cluster that [`BrokerObject::source`] leads to. Only users and permissions have one; other kinds
/// ignore it. Keys and deletions need no Secret, since that is often deleted first.
pub trait BrokerObject: ToJson + Send + Sync {
    fn ownership(&self) -> &Ownership;

    /// What has to be read besides the spec.
    fn source(&self) -> Source<'_> {
        Source::Nothing
    }

    /// Two resources with the same key and cluster describe the same broker object.
    fn key(&self, user: &str) -> Key;

    /// The broker object in messages.
    fn title(&self, user: &str) -> String {
        self.key(user).to_string()
    }

    /// What a user's connection Secret gets besides its data.
    fn secret_template(&self) -> Option<&SecretTemplate> {
        None
    }

    /// What must exist before the broker object can be declared.
    fn needs(&self, user: &str) -> Vec<Key> {
        self.key(user).vhost.iter().map(|vhost| Key::of_vhost(vhost)).collect()
    }

    fn feature(&self) -> Option<Feature> {
        None
    }

    /// A field that is set, and that a cluster of this machine version does not have.
    fn unsupported_field(&self, _machine_version: u32) -> Option<&'static str> {
        None
    }

    /// The queues of this cluster that a link declares if they are missing. `is_own` knows the cluster's host names.
    fn declared_queues(&self, _inputs: &Inputs, _is_own: &dyn Fn(&str) -> bool) -> Vec<DeclaredQueue> {
        Vec::new()
    }

    /// What the broker object consists of, for [`Routes`].
    fn parts(&self, _routes: &Routes) -> Vec<Key> {
        vec![self.key("")]
    }

    /// Says which parts the broker object has beyond its spec, and what to do. Such a broker object is neither changed
    /// nor deleted.
    fn undescribed_parts(&self, _listed: &Listed) -> Option<String> {
        None
    }

    /// The part of the spec that must be in effect before a permission grants more.
    fn restriction(&self, _inputs: &Inputs) -> Option<Restriction> {
        None
    }

    /// Whether it is a permission that may allow something that the listed one does not.
    fn may_grant_more(&self, _user: &str, _listed: &Listed) -> bool {
        false
    }

    /// What is declared instead if the cluster rejects the broker object, and its absence would allow everything.
    fn fallback(&self) -> Option<Box<dyn BrokerObject>> {
        None
    }

    /// Whether it is a topic or a super stream. An object of either kind can take over from the other.
    fn is_partitioned(&self) -> bool {
        false
    }

    /// Whether the broker object outlives its resource while it holds messages.
    fn keeps_messages(&self) -> bool {
        false
    }

    /// The listings that [`BrokerObject::compare`] reads.
    fn listings(&self) -> &'static [Listing];

    /// # Errors
    /// The spec or its Secret cannot be used. The text says why, and shows nothing of the Secret.
    fn compare(&self, inputs: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec>;

    /// The path to get just before a deletion. If the answer is 404, there is nothing to delete.
    fn before_deletion(&self) -> Option<String> {
        None
    }

    /// `found` is the answer to [`BrokerObject::before_deletion`], or null. The caller looks at `deletionPolicy`.
    fn deletion(&self, user: &str, found: &Value) -> Deletion;

    /// The same for what routes or holds messages.
    fn deletion_among(&self, _routes: &Routes, found: &Value) -> Deletion {
        self.deletion("", found)
    }

    /// Why a team may not have this in any virtual host.
    fn forbidden_for_teams(&self) -> Option<String> {
        None
    }
}

/// Why a team with these virtual hosts may not have the broker object. Whose a user is, and where a link may connect,
/// cannot be told from a spec.
pub fn refusal_for_team(broker_object: &dyn BrokerObject, vhosts: &[String]) -> Option<String> {
    broker_object.forbidden_for_teams().or_else(|| {
        let vhost = broker_object.key("").vhost.filter(|vhost| !vhosts.contains(vhost))?;
        Some(format!(
            "the cluster's spec.topology does not give this namespace the virtual host {vhost:?}, only {vhosts:?}"
        ))
    })
}

/// What a spec refers to. Objects and Secrets are those of its own namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source<'a> {
    Nothing,
    /// A link's Secret, for [`Inputs::uris`]. A link has the permissions of the user who declares it.
    Uris {
        secret: &'a str,
    },
    /// The name and password of a user: from this Secret, as [`Imported`], or else generated.
    Login {
        secret: Option<&'a str>,
        /// A user that is this ServiceAccount has no password.
        service_account: Option<&'a str>,
    },
    /// A user, by its name in the cluster.
    UserNamed(&'a str),
    /// A user, by the name of its `User` object.
    UserObject(&'a str),
}

/// What a [`Source`] has given.
#[derive(Clone, Copy, Default)]
pub struct Inputs<'a> {
    pub user: &'a str,
    /// For each object of a team: the tag that marks its users.
    pub mark: Option<&'a str>,
    /// A team that is selected by label has that tag on its virtual host too.
    pub marks_vhost: bool,
    /// For a virtual host: what the cluster's spec gives its team.
    pub team_limits: Option<&'a VhostLimits>,
    pub password: Option<&'a Password>,
    /// Whether the cluster offers SCRAM.
    pub needs_verifiers: bool,
    pub machine_version: u32,
    pub uris: Option<&'a Secret>,
}

/// What brokers of earlier releases do not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    Links,
    Streams,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Deletion {
    /// An answer of 404 means that this part is gone already. A request with a condition in its query is refused if the
    /// condition no longer holds.
    By(Vec<Request>),
    /// The broker object is kept for this reason, and the resource may go.
    Stays(String),
    /// It is not known at the moment whether the broker object may be deleted.
    Unknown(String),
}
