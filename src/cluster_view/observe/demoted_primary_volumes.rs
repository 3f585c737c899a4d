//! Reads which volume claims are marked to have their data discarded, because a former primary cluster is being demoted
//! to a standby.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;

use super::MemberFacts;
use crate::api::v1alpha1::{DEMOTED_ANNOTATION, EARLIER_ARCHIVES_ANNOTATION, EarlierArchive};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Demotions {
    pub earlier: Vec<EarlierArchive>,
    /// The id of the cluster whose data is to be dropped.
    dropping: Option<String>,
}

impl Demotions {
    pub(super) fn of(volume: &PersistentVolumeClaim) -> Self {
        let listed = volume.annotations().get(EARLIER_ARCHIVES_ANNOTATION);
        let earlier: Vec<EarlierArchive> = listed.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        let is_last = |id: &&String| earlier.last().is_some_and(|last| last.cluster_id == **id);
        Self { dropping: volume.annotations().get(DEMOTED_ANNOTATION).filter(is_last).cloned(), earlier }
    }
}

impl MemberFacts {
    /// The cluster whose data the member's volume is marked to lose.
    pub fn demoted_cluster(&self) -> Option<&str> {
        self.volume.as_ref()?.demotions.dropping.as_deref()
    }

    /// Is the volume still marked, although its broker runs without that data?
    pub fn has_dropped_data(&self) -> bool {
        self.demoted_cluster().zip(self.health()).is_some_and(|(id, health)| health.cluster_id.as_deref() != Some(id))
    }
}
