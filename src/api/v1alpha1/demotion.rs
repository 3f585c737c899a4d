//! Types for `spec.demote`, which turns a former primary cluster into a standby.
//!
//! Also defines the list of the continuous backups (archives) that the cluster wrote while it was the primary.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ArchiveSpec, MessageQueueCluster};

/// On a volume claim: `status.earlierArchives` as JSON, since volumes outlive the status.
pub const EARLIER_ARCHIVES_ANNOTATION: &str = "holdfast.dev/earlier-archives";
/// On a volume claim: the id of the demoted cluster, until the member has dropped that cluster's data.
pub const DEMOTED_ANNOTATION: &str = "holdfast.dev/demoted-cluster";

/// Makes a superseded primary the standby of its successor.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct DemoteSpec {
    /// The successor's `status.standby.fencingRecord`. It counts only while that is the current record of this
    /// cluster's archive.
    #[schemars(length(max = 41), regex(pattern = r"^[0-9]+-[0-9]+$"))]
    pub fencing_record: String,
    /// The same record again, to accept the loss of messages that this cluster has not archived. Any other record has
    /// no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 41), regex(pattern = r"^[0-9]+-[0-9]+$"))]
    pub accept_loss_after: Option<String>,
}

/// The archive of a term as primary that has ended.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct EarlierArchive {
    /// The `store.url` with which a restore reads it.
    pub url: String,
    /// The cluster's id during that term.
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    /// The fencing record that ended the term.
    pub fencing_record: String,
}

impl DemoteSpec {
    pub fn accepts_loss(&self) -> bool {
        self.accept_loss_after.as_ref() == Some(&self.fencing_record)
    }
}

impl MessageQueueCluster {
    pub fn earlier_archives(&self) -> &[EarlierArchive] {
        self.status.as_ref().map_or(&[], |status| &status.earlier_archives)
    }

    /// `spec.archive` with the URL of the current term: the first of `URL`, `URL/term-2`, … that no earlier term has used.
    pub fn own_archive(&self) -> Option<ArchiveSpec> {
        let mut archive = self.spec.archive.clone()?;
        let base = archive.store.url.trim_end_matches('/').to_owned();
        let is_free = |url: &String| self.earlier_archives().iter().all(|earlier| earlier.url != *url);
        if !is_free(&base) {
            archive.store.url = (2..).map(|term| format!("{base}/term-{term}")).find(is_free)?;
        }
        Some(archive)
    }

    /// `spec.demote`, unless that demotion is done.
    pub fn pending_demotion(&self) -> Option<&DemoteSpec> {
        let demote = self.spec.demote.as_ref()?;
        self.earlier_archives().iter().all(|it| it.fencing_record != demote.fencing_record).then_some(demote)
    }

    /// Says so if the manifest may be from before the last demotion. Its `promote` and `handOver` were then meant for
    /// another term.
    pub fn outdated_manifest(&self) -> Option<String> {
        let last = &self.earlier_archives().last()?.fencing_record;
        self.spec.demote.as_ref().is_none_or(|demote| demote.fencing_record != *last).then(|| format!(
            "this manifest does not name the last demotion, so it neither promotes nor hands over: apply the current one, which has demote.fencingRecord: {last}"
        ))
    }
}
