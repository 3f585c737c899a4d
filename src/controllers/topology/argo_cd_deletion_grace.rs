//! Extends the grace period between the deletion of a Kubernetes resource, such as a `Queue`, and the deletion of its
//! counterpart in the broker. Applies only to resources managed by Argo CD.
//!
//! Argo CD prunes before it applies, so a renamed resource has no successor for most of a sync.

use std::{collections::HashMap, time::Duration};

use jiff::Timestamp;
use kube::api::ObjectMeta;

use super::compact_resource::TopologyResource;
use crate::{api::v1alpha1::MessageQueueCluster, reconciler::elapsed};

pub(super) const DEFAULT_GRACE: Duration = Duration::from_secs(120);
/// Further deletions extend an object's wait up to this many grace periods.
const MAX_PERIODS: u32 = 3;
const MARKS: [&str; 2] = ["argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance"];

/// Argo CD 2 tracks by a label that Helm charts set too. Only the field manager tells it from them.
pub(super) fn tracks(object: &ObjectMeta) -> bool {
    let mut keys = object.labels.iter().chain(&object.annotations).flat_map(|map| map.keys());
    let mut managers = object.managed_fields.iter().flatten().filter_map(|it| it.manager.as_ref());
    keys.any(|key| MARKS.contains(&key.as_str())) || managers.any(|name| name.starts_with("argocd"))
}

pub(super) fn grace(cluster: &MessageQueueCluster) -> Duration {
    let seconds = cluster.spec.topology.as_ref().and_then(|it| u64::try_from(it.argo_cd_grace_seconds?).ok());
    seconds.map_or(DEFAULT_GRACE, Duration::from_secs)
}

/// The deletions of tracked objects in one virtual host. Those of a namespace end together.
pub(super) struct Prunings<'a> {
    grace: Duration,
    /// By namespace.
    latest: HashMap<&'a str, Timestamp>,
}

impl<'a> Prunings<'a> {
    pub fn among(objects: &[&'a TopologyResource], grace: Duration) -> Self {
        let mut latest = HashMap::new();
        for object in objects.iter().filter(|it| it.is_of_argo_cd) {
            let Some(deleted) = object.deleted else { continue };
            let known = latest.entry(object.namespace.as_str()).or_insert(deleted);
            *known = deleted.max(*known);
        }
        Self { grace, latest }
    }

    /// The time from an object's deletion to the end of its wait. Zero if Argo CD does not track it.
    pub fn wait_of(&self, object: &TopologyResource) -> Duration {
        match (object.deleted, self.latest.get(object.namespace.as_str())) {
            (Some(deleted), Some(latest)) if object.is_of_argo_cd => {
                (elapsed(deleted, *latest) + self.grace).min(self.grace * MAX_PERIODS)
            }
            _ => Duration::ZERO,
        }
    }
}
