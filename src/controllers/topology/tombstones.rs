//! Remembers deleted topology resources, such as a `Queue`, whose objects still exist in the broker.
//!
//! Such an object either has yet to be deleted, or was kept with messages that may need other objects.
//!
//! These tombstones outlast the resource's finalizer. They are stored in a ConfigMap of the cluster, so that they
//! survive a restart of the operator. The ConfigMap exists only while there are any.
//!
//! A pass sees a tombstone as an object that is being deleted. It has the finalizer while its deletion is pending.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex},
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::{api::core::v1::ConfigMap, apimachinery::pkg::apis::meta::v1::OwnerReference};
use kube::{
    Api, Resource,
    api::{ApiResource, DeleteParams, DynamicObject},
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    compact_resource::{ClusterName, FINALIZER, KINDS, TopologyResource},
    locked,
};
use crate::{
    api::v1alpha1::{APP_NAME, MessageQueueCluster},
    formats::digest::hex_digest,
    reconciler::{Context, Error, ErrorContext, elapsed},
    resources::{
        ownership::{self, Basis, controller_of},
        rendered_object::Object,
    },
};

/// A tombstone of something kept is dropped after this time, once no deletion is under way.
const KEPT_FOR: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Purpose {
    /// The broker object is still to be deleted.
    Pending,
    /// The broker object stays. Its messages may need objects that are deleted next.
    Kept,
}

#[derive(Serialize, Deserialize)]
struct Tombstone {
    purpose: Purpose,
    since: Timestamp,
    #[serde(default, rename = "argoCD")]
    is_of_argo_cd: bool,
    object: DynamicObject,
}

/// Whether this is a tombstone of [`Tombstones::record_former_user`]. The UIDs of Kubernetes have no dots.
pub(super) fn is_of_former_user(object: &TopologyResource) -> bool {
    object.gone.is_some() && object.uid.contains('.')
}

pub(super) struct Tombstones {
    cluster: ClusterName,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Empty until the ConfigMap was read.
    cluster_uid: String,
    /// Each tombstone as JSON, by its object's UID.
    data: BTreeMap<String, String>,
    is_stored: bool,
    has_changed: bool,
}

impl Tombstones {
    pub fn new(cluster: ClusterName) -> Self {
        Self { cluster, state: Mutex::default() }
    }

    fn name(&self) -> String {
        format!("{}-topology-deletions", self.cluster.name)
    }

    fn api(&self, ctx: &Context) -> Api<ConfigMap> {
        Api::namespaced(ctx.client.clone(), &self.cluster.namespace)
    }

    pub fn is_empty(&self) -> bool {
        locked(&self.state).data.is_empty()
    }

    /// Reads the ConfigMap, once for each cluster. `uid` is None if this operator has no such cluster.
    pub async fn load(&self, ctx: &Context, uid: Option<&str>) -> Result<(), Error> {
        if uid == Some(locked(&self.state).cluster_uid.as_str()) {
            return Ok(());
        }
        let mut state = State::default();
        if let Some(uid) = uid {
            let name = self.name();
            let found = self.api(ctx).get_opt(&name).await.doing(|| format!("cannot read ConfigMap {name}"))?;
            let own = found.filter(|it| controller_of(&it.metadata).is_some_and(|owner| owner.uid == uid));
            (state.cluster_uid, state.is_stored) = (uid.to_owned(), own.is_some());
            state.data = own.and_then(|it| it.data).unwrap_or_default();
        }
        *locked(&self.state) = state;
        Ok(())
    }

    /// `objects`, and then the tombstones. An object that still has its finalizer hides its own tombstone.
    pub fn added_to(
        &self,
        objects: &[Arc<TopologyResource>],
        argo_cd_grace: Duration,
        now: Timestamp,
    ) -> Vec<Arc<TopologyResource>> {
        let deleting = objects.iter().filter(|it| it.is_deleting());
        let deleting: HashMap<&str, &TopologyResource> = deleting.map(|it| (it.uid.as_str(), &**it)).collect();
        let mut state = locked(&self.state);
        let mut tombstones: Vec<TopologyResource> = state.data.values().filter_map(|text| parsed(text)).collect();
        let is_busy = deleting.values().copied().chain(&tombstones).any(TopologyResource::has_finalizer);
        let kept_for = |it: &TopologyResource| if it.is_of_argo_cd { KEPT_FOR + argo_cd_grace } else { KEPT_FOR };
        tombstones.retain(|it| match it.has_finalizer() {
            true => !deleting.get(it.uid.as_str()).is_some_and(|object| object.retains()),
            false => is_busy || it.gone.is_some_and(|since| elapsed(since, now) < kept_for(it)),
        });
        if tombstones.len() < state.data.len() {
            let left = tombstones.iter().filter_map(|it| state.data.remove_entry(&it.uid)).collect();
            (state.data, state.has_changed) = (left, true);
        }
        tombstones.retain(|it| !deleting.get(it.uid.as_str()).is_some_and(|object| object.has_finalizer()));
        objects.iter().cloned().chain(tombstones.into_iter().map(Arc::new)).collect()
    }

    /// Adds or renews a tombstone. Call [`Self::store`] before the object's finalizer is removed.
    pub fn record(&self, object: &TopologyResource, purpose: Purpose, now: Timestamp) {
        self.insert(object, object.uid.clone(), object.deleted, purpose, now);
    }

    /// Adds a pending deletion for the user in the status of a permission, which itself lives on.
    pub fn record_former_user(&self, object: &TopologyResource, now: Timestamp) {
        let uid = format!("{}.{}", object.uid, hex_digest(&object.status().username.unwrap_or_default()));
        self.insert(object, uid, Some(now), Purpose::Pending, now);
    }

    fn insert(
        &self,
        object: &TopologyResource,
        uid: String,
        deleted: Option<Timestamp>,
        purpose: Purpose,
        now: Timestamp,
    ) {
        let (about, status) = (object.reference(), object.status());
        let copy = json!({
            "apiVersion": about.api_version,
            "kind": about.kind,
            "metadata": {
                "namespace": object.namespace, "name": object.name, "uid": uid,
                "deletionTimestamp": deleted,
            },
            "spec": object.broker_object.to_json(),
            "status": { "clusterUid": status.cluster_uid, "username": status.username },
        });
        let mut state = locked(&self.state);
        let tombstone = json!({ "purpose": purpose, "since": now, "argoCD": object.is_of_argo_cd, "object": copy });
        state.data.insert(uid, tombstone.to_string());
        state.has_changed = true;
    }

    /// Restarts the time of the tombstone with this UID, unless it was dropped.
    pub fn renew(&self, uid: &str, now: Timestamp) {
        let mut state = locked(&self.state);
        let found: Option<Tombstone> = state.data.get(uid).and_then(|text| serde_json::from_str(text).ok());
        if let Some(mut tombstone) = found {
            tombstone.since = now;
            state.data.insert(uid.to_owned(), json!(tombstone).to_string());
            state.has_changed = true;
        }
    }

    /// Drops the object's pending deletion, if it has one.
    pub fn clear_pending(&self, object: &TopologyResource) {
        let mut state = locked(&self.state);
        if state.data.get(&object.uid).and_then(|text| parsed(text)).is_some_and(|it| it.has_finalizer()) {
            state.data.remove(&object.uid);
            state.has_changed = true;
        }
    }

    /// If the API server rejects the ConfigMap, for its size or a quota, the tombstones are kept only in memory:
    /// finalizers must still go.
    pub async fn store(&self, ctx: &Context) -> Result<(), Error> {
        let (data, uid, is_stored) = match &*locked(&self.state) {
            State { has_changed: false, .. } => return Ok(()),
            state => (state.data.clone(), state.cluster_uid.clone(), state.is_stored),
        };
        let (name, is_wanted) = (self.name(), !data.is_empty());
        let written = if is_wanted {
            self.write(ctx, uid, data).await
        } else if is_stored {
            let deleted = self.api(ctx).delete(&name, &DeleteParams::default()).await;
            deleted.map(drop).doing(|| format!("cannot delete ConfigMap {name}"))
        } else {
            Ok(())
        };
        let mut state = locked(&self.state);
        match written {
            Ok(()) => state.is_stored = is_wanted,
            Err(error) if is_final(&error) => tracing::warn!("{error}; a restart would forget pending deletions"),
            Err(error) => return Err(error),
        }
        state.has_changed = false;
        Ok(())
    }

    async fn write(&self, ctx: &Context, uid: String, data: BTreeMap<String, String>) -> Result<(), Error> {
        let (name, namespace) = (self.name(), &self.cluster.namespace);
        let owner = OwnerReference {
            api_version: MessageQueueCluster::api_version(&()).into(),
            kind: MessageQueueCluster::kind(&()).into(),
            name: self.cluster.name.clone(),
            uid,
            controller: Some(true),
            block_owner_deletion: None,
        };
        let labels = json!({ "app.kubernetes.io/name": APP_NAME, "app.kubernetes.io/component": "topology-deletions" });
        let metadata = json!({ "name": name, "namespace": namespace, "labels": labels, "ownerReferences": [owner] });
        let body = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data });
        let rendered = Object { resource: ApiResource::erase::<ConfigMap>(&()), name, body, basis: Basis::Rendered };
        ownership::write(ctx, namespace, &rendered, &owner).await.map(drop)
    }
}

fn parsed(text: &str) -> Option<TopologyResource> {
    let Tombstone { purpose, since, is_of_argo_cd, mut object } = serde_json::from_str(text).ok()?;
    let name = &object.types.as_ref()?.kind;
    let kind = KINDS.iter().find(|kind| (kind.resource)().kind == *name)?;
    object.metadata.finalizers = (purpose == Purpose::Pending).then(|| vec![FINALIZER.to_owned()]);
    Some(TopologyResource { gone: Some(since), is_of_argo_cd, ..TopologyResource::new(kind, object).ok()? })
        .filter(TopologyResource::is_deleting)
}

fn is_final(error: &Error) -> bool {
    match error {
        Error::Api { source, .. } => {
            matches!(&**source, kube::Error::Api(status) if matches!(status.code, 403 | 404 | 413 | 422))
        }
        _ => true,
    }
}
