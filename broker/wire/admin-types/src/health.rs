//! Admin API types for a broker's health report (`GET /v1/health`).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{ArchiveStatus, NamedQueues, SourceProgress};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MemberState {
    /// Its disk belongs to no cluster.
    #[default]
    Blank,
    Joining,
    Started,
}

/// What a member has yet to receive from the leaders of its replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CatchingUp {
    /// Those that are receiving a long log or a Raft snapshot. Others may still wait for their turn.
    pub replicas: u64,
    pub entries: u64,
}

impl std::fmt::Display for CatchingUp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let plural = if self.replicas == 1 { "" } else { "s" };
        write!(f, "catching up: {} log entries left in {} replica{plural}", self.entries, self.replicas)
    }
}

/// `GET /v1/health`. Fields that an older broker does not send have their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Health {
    pub member_uuid: String,
    pub member_id: Option<u64>,
    pub name: String,
    pub zone: String,
    pub version: String,
    /// Settings that the broker knows, and that older ones ignore.
    pub features: Vec<String>,
    /// Differs for each boot of the member.
    pub boot_id: String,
    pub cluster_id: Option<String>,
    pub cluster_epoch: u64,
    /// The ids of the clusters that this one continues, by promotions or restores. The oldest comes first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ancestors: Vec<String>,
    /// None if the member has no metadata yet.
    pub machine_version: Option<u32>,
    /// Whether the member keeps the machine version from rising; see `POST /v1/machine-version/release`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub holds_machine_version: bool,
    /// The RabbitMQ version that the cluster imitates, such as `4.3`. None while `rabbitmqCompatibility` is not in effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rabbitmq_compatibility: Option<String>,
    /// None unless the member follows a file with [`crate::LiveSettings`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings: Option<crate::SettingsStatus>,
    /// None unless the member runs a canary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canary: Option<crate::Canary>,
    /// The SHA-256 fingerprint, in hex, of the certificate that new clients see.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub served_certificate: Option<String>,
    pub state: MemberState,
    pub ready: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub catching_up: Option<CatchingUp>,
    pub metadata_leader: Option<String>,
    /// Whether the metadata lease is fresh, which proves that a majority was heard recently.
    pub quorum: bool,
    pub groups: RaftGroupCounts,
    /// By member, the number of groups led by this broker in which that member is silent or far behind.
    pub behind: BTreeMap<String, u64>,
    /// The broker's replicas that have committed entries which the cluster lacks; see the call `DiscardDiverged`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverged: Option<NamedQueues>,
    /// Those of them that cannot be discarded, because the other replicas have no quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverged_without_quorum: Option<NamedQueues>,
    /// By member, the groups led by this broker whose replicas make no progress there.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub stuck: BTreeMap<String, NamedQueues>,
    pub disk_bytes_used: u64,
    pub disk_bytes_free: u64,
    /// The members with a fresh report. Empty while the cluster has members of a release that does not report.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<crate::MemberData>,
    /// An estimate of what the cluster still has to copy between its members. None if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_to_move: Option<u64>,
    pub last_failover: Option<Failover>,
    pub failovers: u64,
    pub members: Vec<KnownMember>,
    pub alarms: Vec<Alarm>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub slow_members: Vec<crate::SlowMember>,
    /// Connections to the broker that wait because of an alarm.
    pub blocked_connections: u64,
    /// Whether every group led here would keep a quorum of caught-up voters if any one zone failed.
    pub zone_fault_tolerant: bool,
    pub zone_fault_blocker: Option<String>,
    /// What `zone_fault_blocker` describes in a text. Empty if an older broker does not send it.
    pub zone_faults: Vec<ZoneFault>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub identity_providers: Vec<ProviderHealth>,
    /// Whether a password that is set now gets SCRAM verifiers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stores_verifiers: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceProgress>,
    /// After a restore from an archive or a promotion: the cluster's queues that have not had a majority of their
    /// intended copies yet. None if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lacking_copies: Option<NamedQueues>,
    /// Whether a shovel or an upstream is paused because of a restore; see the call `ResumeLinks`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub links_paused_by_restore: bool,
}

/// Groups led by the broker that would stop if one of these zones failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ZoneFault {
    pub zones: Vec<String>,
    pub why: String,
    /// Their names: `the metadata`, `queue 'orders' in vhost '/'`, ….
    pub stops: Vec<String>,
    /// How many others would stop, too.
    pub more: u64,
}

/// Counts of the groups that have a replica on the broker. `lagging` and `under_replicated` count only groups that it
/// leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RaftGroupCounts {
    pub total: u64,
    pub leading: u64,
    pub without_leader: u64,
    pub quarantined: u64,
    pub lagging: u64,
    pub under_replicated: u64,
    /// Bytes of messages that a leaving member still has to copy to other members.
    pub leaving_bytes: u64,
}

/// An issuer, the ServiceAccounts' keys, or the directory, as one broker sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProviderHealth {
    pub name: String,
    /// Why the last attempt to use it failed.
    pub problem: Option<String>,
}

/// A leader change after a failure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Failover {
    /// Milliseconds since 1970.
    pub at_ms: u64,
    pub duration_ms: u64,
}

/// A member in the cluster's metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct KnownMember {
    pub name: String,
    /// None if the member has not joined yet.
    pub id: Option<u64>,
    /// `host:port` of its peer listener.
    pub address: String,
    pub zone: String,
    pub live: bool,
    pub ready: bool,
}

/// A member's alarms, as reported by itself or by a member that heard of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Alarm {
    pub member: String,
    /// The member's memory is above the watermark: no client of any member can publish.
    pub memory: bool,
    /// The member's disk is nearly full: messages for queues and partitions with a replica on it have to wait.
    pub disk: bool,
    /// The member's transient queues use too much memory: clients that publish to them have to wait.
    pub transient_queues: bool,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn broker_alarms_are_parsed_and_default_to_none() {
        let alarm = json!({ "member": "demo-1-0", "memory": true, "disk": false, "transientQueues": true });
        let health: Health = serde_json::from_value(json!({ "alarms": [alarm] })).expect("an answer");
        let expected = Alarm { member: "demo-1-0".into(), memory: true, disk: false, transient_queues: true };
        assert_eq!(health.alarms, [expected]);
        assert_eq!(serde_json::from_value::<Health>(json!({})).expect("an answer").alarms, []);
    }
}
