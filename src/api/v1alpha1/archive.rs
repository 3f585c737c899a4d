//! The spec and status types of a `MessageQueueCluster` for its continuous backup (the archive), and for standby
//! clusters that follow such a backup.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where an archive is kept: S3, Google Cloud Storage, Azure Blob Storage, or a folder of a volume.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.claimName) == self.url.startsWith('file:')")
        .message("a url with file:/// needs claimName, the volume that has the folder; any other url has no claimName"),
    validation = Rule::new("!has(self.claimName) || !(has(self.region) || has(self.endpoint) || has(self.secretName) || has(self.caSecretName) || has(self.credentials))")
        .message("region, endpoint, secretName, caSecretName and credentials are for object storage: remove them, or claimName"),
    validation = Rule::new("has(self.claimName) || self.url.startsWith('s3:') || !(has(self.region) || has(self.addressingStyle))")
        .message("region and addressingStyle are only for S3: remove them"),
    validation = Rule::new("!self.url.startsWith('s3:') || has(self.region) || has(self.endpoint)")
        .message("set region, or endpoint for object storage other than Amazon S3"),
    validation = Rule::new("has(self.claimName) || has(self.secretName) != (has(self.credentials) && self.credentials == 'Ambient')")
        .message("set either secretName, a Secret with the keys for object storage, or 'credentials: Ambient' for the pod's own identity"),
    validation = Rule::new("!has(self.caSecretName) || !has(self.endpoint) || self.endpoint.startsWith('https://')")
        .message("caSecretName needs an endpoint with https"),
    validation = Rule::new("!has(self.claimName) || !(has(self.addressingStyle) || has(self.proxy))")
        .message("addressingStyle and proxy are for object storage: remove them, or claimName"),
    validation = Rule::new("!has(self.proxy) || !has(self.endpoint) || self.endpoint.startsWith('https://')")
        .message("proxy needs an endpoint with https"),
    validation = Rule::new("!has(self.addressingStyle) || self.addressingStyle == 'Path' || !has(self.endpoint) || !self.endpoint.matches('://([[]|[0-9.]+(:|/|$))')")
        .message("'addressingStyle: VirtualHosted' needs an endpoint with a host name, not an IP address")
)]
pub struct ArchiveStore {
    /// `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `az://ACCOUNT/CONTAINER/PREFIX`, or with `claimName` `file:///FOLDER`.
    /// Each cluster needs a URL of its own. A folder is created if its parent exists.
    #[schemars(length(min = 1, max = 500))]
    #[x_kube(validation = Rule::new("self.matches('^((s3|gs)://[A-Za-z0-9][-A-Za-z0-9._]*|az://[a-z0-9]{3,24}/[a-z0-9][-a-z0-9]{2,62}|file:///[-A-Za-z0-9._=]+)(/[-A-Za-z0-9._=]+)*/?$') && !self.matches('/[.][.]?(/|$)')").message("url must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://ACCOUNT/CONTAINER/PREFIX or file:///FOLDER, with scheme, account and container in lower case, and names of letters, digits, '-', '.', '_' and '='; the address of a server goes into endpoint"))]
    pub url: String,
    /// The region of an S3 bucket. Required for Amazon S3. With an `endpoint` the default is `us-east-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[-A-Za-z0-9_]+$"))]
    pub region: Option<String>,
    /// `https://HOST[:PORT]` or `http://HOST[:PORT]`, instead of the cloud's public endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 300))]
    #[x_kube(validation = Rule::new("self.matches('^https?://([-A-Za-z0-9._]+|[[][0-9A-Fa-f:.]+[]])(:[0-9]{1,5})?/?$')").message("endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without credentials, bucket or path"))]
    pub endpoint: Option<String>,
    /// `Path` or `VirtualHosted`: whether S3 requests name the bucket in the path or in the host name. Default: `Path` with
    /// an `endpoint`; for Amazon S3, `VirtualHosted` if the bucket's name allows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addressing_style: Option<AddressingStyle>,
    /// `http://HOST[:PORT]` of a proxy without authentication, through which all HTTPS requests are tunnelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 300))]
    #[x_kube(validation = Rule::new("self.matches('^http://([-A-Za-z0-9._]+|[[][0-9A-Fa-f:.]+[]])(:[0-9]{1,5})?/?$')").message("proxy must be http://HOST[:PORT], without credentials"))]
    pub proxy: Option<String>,
    /// A Secret with the keys. S3: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, and optionally `AWS_SESSION_TOKEN`.
    /// Google: `GOOGLE_SERVICE_ACCOUNT_KEY`. Azure: `AZURE_STORAGE_KEY`. New values apply without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: Option<String>,
    /// A Secret whose `ca.crt` is trusted instead of the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub ca_secret_name: Option<String>,
    /// A PersistentVolumeClaim that all members can mount, instead of object storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub claim_name: Option<String>,
    /// `Keys`, the default: those of `secretName`. `Ambient`: the workload identity of the pods' service account, or else
    /// of the node. Give the service account its role with `inheritedMetadata.annotations`, or name another account in
    /// `pod.spec.serviceAccountName`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<StoreCredentials>,
}

/// Where a request names the bucket.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressingStyle {
    Path,
    VirtualHosted,
}

/// How pods authenticate to object storage.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreCredentials {
    Keys,
    Ambient,
}

/// The keys of an encrypted archive. Without them, nobody can read it.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveEncryption {
    /// A Secret in which each entry is a key of 32 bytes, as `openssl rand -base64 32` prints one. Keep a former key in
    /// it for as long as the archive has objects that were written with it. Never change an entry's value.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
    /// The entry that new objects are written with. Required for writing if the Secret has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[-A-Za-z0-9._]+$"))]
    pub active_key: Option<String>,
}

/// The archive that a cluster writes.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.handOver) || !self.handOver || !has(self.continuous) || self.continuous").message("handOver needs a continuous archive, which a standby follows"))]
pub struct ArchiveSpec {
    pub store: ArchiveStore,
    /// Default: objects are compressed and have checksums, but are not encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<ArchiveEncryption>,
    /// The recovery window in days. Backups are kept longer. Default: 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 3650))]
    pub retention_days: Option<i32>,
    /// If false, only backups are written: no point-in-time recovery, and no standby. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuous: Option<bool>,
    /// Seconds between uploads, which is about the RPO of a failover. Default: 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 30))]
    pub interval_seconds: Option<i32>,
    /// How much each member keeps for a store that is slow or down: a percentage of its volume, or a quantity. Beyond
    /// that, the archive gets a gap. Default: `20%`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20))]
    #[x_kube(validation = Rule::new("self.matches('^([1-9][0-9]?%|[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?)$')").message("maxBacklog must be a part of the volume from 1% to 99%, or a quantity such as 2Gi"))]
    pub max_backlog: Option<String>,
    /// Changing this to true begins a switchover: the cluster closes its clients, and stores a last point for a standby.
    /// Changing it back lets the cluster serve again, unless a standby has been promoted. It restarts no pod. It has no
    /// effect if it is true from the cluster's beginning.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hand_over: bool,
}

/// The archive that bootstraps a new cluster. It is only read. Default: its latest exact point.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("(has(self.time) ? 1 : 0) + (has(self.point) ? 1 : 0) + (has(self.backup) ? 1 : 0) <= 1").message("name only one of time, point and backup"))]
pub struct ArchiveRecovery {
    pub store: ArchiveStore,
    /// Required if the archive is encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<ArchiveEncryption>,
    /// Restore the last exact point at or before this time, RFC 3339, such as `2026-12-24T09:41:07Z`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 40), extend("format" = "date-time"))]
    pub time: Option<String>,
    /// Restore the point that has this number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 9_007_199_254_740_991_i64))]
    pub point: Option<i64>,
    /// Restore the backup that has this name in the archive, as `holdfast-broker archive list` shows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub backup: Option<String>,
    /// Accept a point with queues behind, or one more than 5 s before `time`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_partial: bool,
}

/// The archive of another cluster that this one follows.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct StandbySpec {
    /// The primary's `archive.store`, with the URL in its `status.archive.store`, which ends in `/term-N` after a failback.
    pub store: ArchiveStore,
    /// Required if the archive is encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<ArchiveEncryption>,
    /// Changing this on a standby that follows makes it the primary permanently. `Switchover` waits for the primary's
    /// `archive.handOver`, and loses nothing. `Failover` continues from the last archived point. `ForcedFailover`
    /// continues without the bucket, so the former primary may still serve. It restarts no pod.
    #[serde(default)]
    pub promote: Promote,
    /// Accept a failover with queues behind.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_partial: bool,
    /// How many offsets each stream and topic skips before its next record; 0 leaves no gap. Running readers and
    /// external checkpoints must then be reset. Only a failover uses it. Default: offsets jump, so that
    /// none is used twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1_000_000_000_000_000_i64))]
    pub offset_gap: Option<i64>,
}

/// How a standby becomes the primary.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Promote {
    #[default]
    Never,
    Switchover,
    Failover,
    ForcedFailover,
}

/// The state of the archive. While nothing else changes, times and sizes are updated every 30 s.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ClusterArchiveStatus {
    /// The bucket in which the archive has begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// The start of the point-in-time recovery window, which ends at `lastPoint` and excludes the gaps. RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_point: Option<String>,
    /// RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_point: Option<String>,
    /// The last point with no queue behind, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_exact_point: Option<String>,
    /// The most that a member keeps only because the archive lacks it.
    #[serde(default)]
    pub backlog_bytes: i64,
    /// Times without an exact point: the newest 20, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<GapStatus>,
    /// The first 20 queues that are behind in the last point, as `vhost/name`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub queues_behind: Vec<String>,
    /// The backups that the bucket keeps, also those whose MessageQueueBackup is gone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<KeptBackup>,
    /// The last hand-over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hand_over: Option<HandOverStatus>,
    /// The id of the next hand-over. Without it, `archive.handOver` has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub armed: Option<String>,
    /// Names the object and the cluster id that were seen without a pending demotion. Without it, `demote` has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub demotion_armed: Option<String>,
}

/// A time without an exact point.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct GapStatus {
    /// RFC 3339.
    pub from: String,
    /// RFC 3339. Absent while the gap lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// A backup in the bucket.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct KeptBackup {
    /// The backup's name in the archive.
    pub name: String,
    /// The number of its point.
    pub point: i64,
    /// RFC 3339.
    pub point_time: String,
}

/// A hand-over to a standby.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct HandOverStatus {
    /// Names the attempt.
    pub id: String,
    /// `Closing`, `HandedOver`, `TakingBack`, `TakenBack` or `GivenUp`.
    pub stage: String,
}

/// The state of a standby. While nothing else changes, the point and the lag are updated every 30 s.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct StandbyStatus {
    /// The number of its last point. After a promotion: of the point from which the cluster continued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<i64>,
    /// The time of that point, RFC 3339. A failover has lost what the former primary confirmed later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point_time: Option<String>,
    /// Replication lag: the age of that point. Absent after a promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_seconds: Option<i64>,
    /// The first 20 queues that are behind in that point, as `vhost/name`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub queues_behind: Vec<String>,
    /// When it became the primary, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promoted_at: Option<String>,
    /// How it became the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promotion: Option<Promote>,
    /// The fencing record of its promotion, for the former primary's `demote.fencingRecord`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fencing_record: Option<String>,
    /// After a forced failover: the former primary's archive has no fencing record yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unfenced: bool,
    /// Names the object, the bucket and the disk that were seen following with `promote: Never`. Without it,
    /// `standby.promote` has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub armed: Option<String>,
}
