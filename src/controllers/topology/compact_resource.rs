//! The compact in-memory form of a topology resource of any kind, such as `Queue` or `User`. Only the fields needed to
//! reconcile are kept, so that thousands fit into little memory.

use std::{fmt, sync::Mutex};

use jiff::Timestamp;
use k8s_openapi::{api::core::v1::ObjectReference, apimachinery::pkg::apis::meta::v1::Condition};
use kube::api::{ApiResource, DynamicObject};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use super::{
    argo_cd_deletion_grace,
    kinds::{BrokerObject, TopologyKind},
    locked,
};
use crate::api::v1alpha1::{
    ConditionType, Reason,
    topology::{self, DeletionPolicy, TopologyStatus},
};

pub(super) const FINALIZER: &str = "holdfast.dev/topology";

/// The most JSON in a table of a spec, such as `arguments`. Larger ones are not kept in memory.
pub(super) const MAX_TABLE_BYTES: usize = 16 << 10;

/// A broker object needs only broker objects of earlier stages. Policies come before queues, which then begin with the
/// right replicas. Topic permissions restrict what permissions grant, and so come before them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Vhosts,
    Users,
    TopicPermissions,
    Permissions,
    Policies,
    Exchanges,
    Queues,
    Bindings,
    Links,
}

impl Stage {
    pub const ALL: [Self; 9] = [
        Self::Vhosts,
        Self::Users,
        Self::TopicPermissions,
        Self::Permissions,
        Self::Policies,
        Self::Exchanges,
        Self::Queues,
        Self::Bindings,
        Self::Links,
    ];

    /// Whether its broker objects route or hold messages.
    pub fn carries_messages(self) -> bool {
        !matches!(self, Self::Users | Self::TopicPermissions | Self::Permissions | Self::Links)
    }
}

pub struct ResourceKind {
    pub resource: fn() -> ApiResource,
    pub(super) stage: Stage,
    parse: fn(Value) -> serde_json::Result<Box<dyn BrokerObject>>,
}

const fn kind<K: TopologyKind<Spec: DeserializeOwned + 'static>>(stage: Stage) -> ResourceKind {
    ResourceKind {
        resource: || ApiResource::erase::<K>(&()),
        stage,
        parse: |spec| Ok(Box::new(serde_json::from_value::<K::Spec>(spec)?)),
    }
}

pub static KINDS: [ResourceKind; 13] = [
    kind::<topology::Vhost>(Stage::Vhosts),
    kind::<topology::User>(Stage::Users),
    kind::<topology::Permission>(Stage::Permissions),
    kind::<topology::TopicPermission>(Stage::TopicPermissions),
    kind::<topology::Policy>(Stage::Policies),
    kind::<topology::OperatorPolicy>(Stage::Policies),
    kind::<topology::Exchange>(Stage::Exchanges),
    kind::<topology::SuperStream>(Stage::Exchanges),
    kind::<topology::Topic>(Stage::Exchanges),
    kind::<topology::Queue>(Stage::Queues),
    kind::<topology::Binding>(Stage::Bindings),
    kind::<topology::Shovel>(Stage::Links),
    kind::<topology::Federation>(Stage::Links),
];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterName {
    pub namespace: String,
    pub name: String,
}

pub struct TopologyResource {
    pub(super) kind: &'static ResourceKind,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) generation: Option<i64>,
    pub(super) created: Option<Timestamp>,
    pub(super) deleted: Option<Timestamp>,
    /// Only a tombstone has it: when its object went, or the last wave of deletions after that.
    pub(super) gone: Option<Timestamp>,
    pub(super) is_of_argo_cd: bool,
    /// The fields that were emptied for their size.
    pub(super) oversized: Vec<String>,
    pub(super) broker_object: Box<dyn BrokerObject>,
    pub(super) stored: Mutex<Stored>,
}

/// What the operator writes. Each write updates it, so later steps of a pass see what earlier ones did.
pub(super) struct Stored {
    pub version: Option<String>,
    pub finalizers: Vec<String>,
    pub status: TopologyStatus,
    /// Whether the resource was deleted and its broker object kept. Only in memory.
    pub was_kept: bool,
}

impl TopologyResource {
    pub fn new(kind: &'static ResourceKind, object: DynamicObject) -> serde_json::Result<Self> {
        let DynamicObject { metadata, mut data, .. } = object;
        let status = TopologyStatus::deserialize(&data["status"]).unwrap_or_default();
        let is_of_argo_cd = argo_cd_deletion_grace::tracks(&metadata);
        let finalizers = metadata.finalizers.unwrap_or_default();
        let mut spec = data.get_mut("spec").map(Value::take).unwrap_or_default();
        let mut oversized = Vec::new();
        for (field, table) in spec.as_object_mut().into_iter().flatten() {
            // The schema limits the patterns of permissions.
            if table.is_object() && field != "permissions" && table.to_string().len() > MAX_TABLE_BYTES {
                *table = Value::Object(Default::default());
                oversized.push(field.clone());
            }
        }
        let object = Self {
            kind,
            namespace: metadata.namespace.unwrap_or_default(),
            name: metadata.name.unwrap_or_default(),
            uid: metadata.uid.unwrap_or_default(),
            generation: metadata.generation,
            created: metadata.creation_timestamp.map(|time| time.0),
            deleted: metadata.deletion_timestamp.map(|time| time.0),
            gone: None,
            is_of_argo_cd,
            oversized,
            broker_object: (kind.parse)(spec)?,
            stored: Mutex::new(Stored { version: metadata.resource_version, finalizers, status, was_kept: false }),
        };
        object.complete_former_status();
        Ok(object)
    }

    /// Earlier releases recorded these facts only in a condition, which the next write replaces.
    fn complete_former_status(&self) {
        let Some(stalled) = self.condition(ConditionType::Stalled) else { return };
        let winner = stalled.message.split_once(" is older").and_then(|(object, _)| object.split([' ', '/']).nth(1));
        let lost_to_team = self.cluster().namespace == self.namespace && winner.is_some_and(|it| it != self.namespace);
        let (has_lost, was_refused) =
            (self.has_ready_reason(Reason::OlderObject), self.has_ready_reason(Reason::BrokerRefuses));
        let status = &mut locked(&self.stored).status;
        if has_lost && lost_to_team {
            status.yielding_generation = status.observed_generation;
        }
        if was_refused && status.observed_generation == Some(1) {
            status.rejected.get_or_insert(true);
        }
    }

    pub(super) fn is_deleting(&self) -> bool {
        self.deleted.is_some()
    }

    pub(super) fn was_kept(&self) -> bool {
        locked(&self.stored).was_kept
    }

    /// Whether its declaration is expected to take effect shortly.
    pub(super) fn is_arriving(&self) -> bool {
        let passing = [Reason::Declaring, Reason::ClusterNotAvailable, Reason::BrokerRefuses, Reason::NotInEffect];
        let needs_person =
            || self.condition(ConditionType::Stalled).is_some() && !self.has_ready_reason(Reason::ClusterNotAvailable);
        let is_retried = || passing.into_iter().any(|reason| self.has_ready_reason(reason)) && !needs_person();
        !self.is_deleting() && (!self.is_observed() || is_retried() || self.condition(ConditionType::Dormant).is_some())
    }

    pub(super) fn condition(&self, type_: ConditionType) -> Option<Condition> {
        let name = type_.to_string();
        locked(&self.stored).status.conditions.iter().find(|it| it.type_ == name).cloned()
    }

    pub fn cluster(&self) -> ClusterName {
        let named = &self.broker_object.ownership().cluster;
        let namespace = named.namespace.as_ref().filter(|it| !it.is_empty()).unwrap_or(&self.namespace);
        ClusterName { namespace: namespace.clone(), name: named.name.clone() }
    }

    pub(super) fn status(&self) -> TopologyStatus {
        locked(&self.stored).status.clone()
    }

    pub(super) fn has_finalizer(&self) -> bool {
        locked(&self.stored).finalizers.iter().any(|name| name == FINALIZER)
    }

    pub(super) fn is_released(&self) -> bool {
        self.is_deleting() && !self.has_finalizer()
    }

    pub(super) fn is_observed(&self) -> bool {
        locked(&self.stored).status.observed_generation == self.generation
    }

    pub(super) fn retains(&self) -> bool {
        self.broker_object.ownership().deletion_policy == DeletionPolicy::Retain
    }

    /// Whether the resource has declared or adopted its broker object in the cluster with this UID.
    pub(super) fn owns_object_in(&self, cluster: &str) -> bool {
        self.has_finalizer() && self.names(cluster)
    }

    /// Whether the status records the cluster with this UID.
    pub(super) fn names(&self, cluster: &str) -> bool {
        locked(&self.stored).status.cluster_uid.as_deref() == Some(cluster)
    }

    /// Whether the cluster has rejected every declaration so far. A broker object of its name is then somebody else's.
    pub(super) fn is_rejected(&self) -> bool {
        locked(&self.stored).status.rejected == Some(true)
    }

    pub(super) fn would_delete_in(&self, cluster: &str) -> bool {
        self.owns_object_in(cluster) && !self.retains() && !self.is_rejected()
    }

    /// Whether the present spec was in effect when a pass last looked.
    pub(super) fn is_ready_in(&self, cluster: &str) -> bool {
        self.owns_object_in(cluster) && self.is_observed() && self.has_ready_reason(Reason::Declared)
    }

    /// Whether this is the reason of the condition Ready.
    pub(super) fn has_ready_reason(&self, reason: Reason) -> bool {
        let is_it = |it: &Condition| it.type_ == ConditionType::Ready.to_string() && it.reason == reason.to_string();
        locked(&self.stored).status.conditions.iter().any(is_it)
    }

    pub(super) fn reference(&self) -> ObjectReference {
        let ApiResource { api_version, kind, .. } = (self.kind.resource)();
        ObjectReference {
            api_version: Some(api_version),
            kind: Some(kind),
            namespace: Some(self.namespace.clone()),
            name: Some(self.name.clone()),
            uid: Some(self.uid.clone()),
            ..ObjectReference::default()
        }
    }
}

/// Such as `Queue shop/orders`.
impl fmt::Display for TopologyResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", (self.kind.resource)().kind, self.namespace, self.name)
    }
}

/// Whether an object can have this name. Any other text must not get into the path of a request.
pub(super) fn is_object_name(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    name.len() <= 253
        && name.bytes().next().is_some_and(is_plain)
        && name.bytes().all(|byte| is_plain(byte) || b"-.".contains(&byte))
}
