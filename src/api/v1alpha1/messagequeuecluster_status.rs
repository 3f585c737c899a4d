//! The types for the status of a `MessageQueueCluster`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    ClusterArchiveStatus, EarlierArchive, StandbyStatus, bootstrap::RestoreStatus, definitions::DefinitionsStatus,
    progress_status::ProgressStatus,
};

/// The state of the cluster. Only the operator writes it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessageQueueClusterStatus {
    /// The spec generation that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// The id that the brokers were given once, at bootstrap. Recorded before any broker is told.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,

    /// The one member that was asked to bootstrap the cluster. It is asked again only while it has the same disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founder: Option<BootstrapMember>,

    /// The backup that the cluster began with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreStatus>,

    /// The state of the archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ClusterArchiveStatus>,

    /// The archives of earlier terms as primary, oldest first. Holdfast never deletes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_archives: Vec<EarlierArchive>,

    /// The state of a standby, and when it was promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyStatus>,

    /// The image that members should run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,

    /// The last image with which all members were Ready. A cluster whose spec sets no image runs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_image: Option<String>,

    /// The default of `spec.podIDs`, if the operator has detected OpenShift for this cluster.
    #[serde(default, rename = "podIDs", skip_serializing_if = "Option::is_none")]
    pub pod_ids: Option<super::PodIds>,

    /// Members that exist.
    #[serde(default)]
    pub member_count: i32,

    /// Ready members and all members, such as `3/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_members: Option<String>,

    /// Label selector of the pods, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,

    /// The conditions of the cluster, such as Ready, Available and Degraded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,

    /// The state of each member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub members: Vec<MemberStatus>,

    /// The replication settings that the brokers were given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication: Option<ReplicationStatus>,

    /// The metadata group. Declarations need its quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum: Option<QuorumStatus>,

    /// Automatic leader failovers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failovers: Option<FailoverStatus>,

    /// What the operator did, and what it is holding back; at most 20, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub decisions: Vec<Decision>,

    /// A digest of the last spec, without `paused`, that was completely in effect. If the current spec has another one,
    /// changes are not in effect yet. It is `none` during a rolling update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_spec: Option<String>,

    /// The progress of a change of the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<ProgressStatus>,

    /// The last good pod template, and the update that `rollout.canary` is checking.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<super::RolloutStatus>,

    /// The pod that is waiting for `rollout.smallQueueWaitSeconds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub small_queue_wait: Option<SmallQueueWait>,

    /// The zones of `placement.drainZones` that have no member any more.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drained_zones: Vec<String>,

    /// By zone, the moves of `placement.rebalanceAfterSeconds` that were given up.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub rebalance_failures: BTreeMap<String, RebalanceFailure>,

    /// Members that had diverged replicas when they last responded. If such a member is removed, its claim is kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diverged_members: Vec<String>,

    /// The definitions that were imported last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definitions: Option<DefinitionsStatus>,

    /// The member that is being removed: `spec.members` is lower than the number of members, or it is replaced.
    /// Recorded before the brokers are asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leaving: Option<LeavingStatus>,

    /// The last ten values of each of the annotations `holdfast.dev/restart`, `holdfast.dev/restart-member` and
    /// `holdfast.dev/replace-member` and of the plugin's own, and what became of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<super::RequestStatus>,

    /// The connection Secret for clients (servicebinding.io).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binding: Option<Binding>,
}

/// A pod that is held back because queues have too few replicas to continue without it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SmallQueueWait {
    /// The UID of the pod.
    #[serde(rename = "podUID")]
    pub pod_uid: String,
    /// When it was first held back, RFC 3339.
    pub since: String,
}

/// A member that is being removed.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct LeavingStatus {
    /// The name of its pod.
    pub name: String,
    /// RFC 3339.
    pub since: String,
    /// Replicas that are still on it, with the one of the metadata.
    #[serde(default)]
    pub replicas: i64,
    /// Bytes of messages in the replicas that are still on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_left: Option<i64>,
    /// The highest value of `bytesLeft` since the removal began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_at_first: Option<i64>,
    /// How many seconds it will take to move its replicas, at the average rate so far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds_left: Option<i64>,
    /// True once the brokers have removed it. Its pod and other objects are then deleted.
    #[serde(default)]
    pub left: bool,
    /// Why the member is replaced. Absent when scaling down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_because: Option<String>,
    /// The name of the new member's pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<String>,
    /// The zones of `placement.drainZones` when the replacement began. A successor that runs in one of them is not
    /// replaced in turn.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub avoided_zones: Vec<String>,
    /// The successor's zone, if the member is replaced because of `placement.rebalanceAfterSeconds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_zone: Option<String>,
}

/// Moves to one zone that were given up.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RebalanceFailure {
    /// How many in a row.
    pub count: i32,
    /// Why the last one was given up.
    pub message: String,
    /// The earliest time of the next attempt, in RFC 3339.
    pub retry_at: String,
}

/// The member that was asked to bootstrap the cluster.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapMember {
    /// The name of the member.
    pub member: String,
    /// UUID of its data directory at that time.
    pub uuid: String,
}

/// One broker.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// The name of its pod.
    pub name: String,
    /// The node of its pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The zone in which it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The version of its broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// UUID of its last data directory that belonged to this cluster, even while the member is silent or blank.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uuid: Option<String>,
    /// Whether the broker has started and its pod is Ready.
    #[serde(default)]
    pub ready: bool,
    /// The member's state, or what it waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// Groups that it leads.
    #[serde(default)]
    pub leaders: i64,
    /// Groups of which it has a replica.
    #[serde(default)]
    pub replicas: i64,
    /// Groups that it leads and that have a voter far behind.
    #[serde(default)]
    pub lagging: i64,
    /// How full its volume is, in percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_used_percent: Option<i32>,
}

/// The replication settings that the brokers were given.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ReplicationStatus {
    /// Replicas of a queue without a policy; absent if the cluster was bootstrapped for an earlier object, since
    /// deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub factor: Option<i32>,
    /// Replicas that confirms wait for; 0 is a majority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_in_sync_replicas: Option<i32>,
}

/// The metadata group.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct QuorumStatus {
    /// The member that leads the metadata group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_leader: Option<String>,
    /// Whether it has quorum.
    #[serde(default)]
    pub present: bool,
    /// Brokers that respond to the operator.
    #[serde(default)]
    pub live: i32,
}

/// Leader changes after a failure.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct FailoverStatus {
    /// The number of leader changes after a failure. It is a lower bound, since each broker counts from its own start.
    #[serde(default)]
    pub count: i64,
    /// RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_at: Option<String>,
    /// From the last sign of the old leader until the new one served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_duration_ms: Option<i64>,
}

/// Something that the operator did, or is holding back.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Decision {
    /// `Done` or `Held`.
    pub outcome: DecisionOutcome,
    /// A reason as in conditions.
    pub reason: String,
    /// What the operator did or is holding back, and why.
    pub message: String,
    /// When it was done, or since when it has been held back, RFC 3339.
    pub since: String,
}

/// Whether a decision was carried out.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecisionOutcome {
    Done,
    Held,
}

/// The connection Secret for clients.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Binding {
    /// The name of the Secret.
    pub name: String,
    /// The version of the Secret whose password is in effect, and `+scram` if it has SCRAM verifiers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_version: Option<String>,
    /// The default user's name in that version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// Former default users that are still to be removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_usernames: Vec<String>,
}
