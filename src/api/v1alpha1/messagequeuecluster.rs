//! The types for the custom resource `MessageQueueCluster` (`mqc`), which describes one replicated broker cluster.
//!
//! Its status is in `messagequeuecluster_status`, and methods are in `messagequeuecluster_ext`.
//!
//! Every list and string has a maximum length, which bounds the cost of the CEL rules. The rules check single fields
//! and immutability. Fields that contradict each other, and changes that cannot be made at the moment, are reported as
//! conditions.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::LocalObjectReference;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    ArchiveSpec, BootstrapSpec, DefaultUserSpec, DefinitionsSpec, DemoteSpec, InheritedMetadata, LimitsSpec,
    MessageQueueClusterStatus, ServiceSpec, ShovelsSpec, StandbySpec, TopologySpec, custom_schemas,
};

/// A replicated message broker for AMQP, Kafka, MQTT and STOMP: members spread over zones, each on a volume of its own.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "holdfast.dev",
    version = "v1alpha1",
    kind = "MessageQueueCluster",
    plural = "messagequeueclusters",
    shortname = "mqc",
    category = "messagequeue",
    namespaced,
    doc = "A replicated message broker for AMQP, Kafka, MQTT and STOMP: members spread over zones, each on a volume of its own.",
    status = "MessageQueueClusterStatus",
    derive = "PartialEq",
    scale(
        spec_replicas_path = ".spec.members",
        status_replicas_path = ".status.memberCount",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Members", type_ = "string", json_path = ".status.readyMembers"),
    printcolumn(
        name = "Zone-Fault-Tolerant",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"ZoneFaultTolerant\")].status"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.quorum.metadataLeader", priority = 1),
    printcolumn(name = "Failovers", type_ = "integer", json_path = ".status.failovers.count", priority = 1),
    printcolumn(name = "Last-Failover-Ms", type_ = "integer", json_path = ".status.failovers.lastDurationMs", priority = 1),
    printcolumn(
        name = "Backups-Healthy",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"BackupHealthy\")].status",
        priority = 1
    ),
    printcolumn(
        name = "Archive-Healthy",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"ArchiveHealthy\")].status",
        priority = 1
    ),
    printcolumn(name = "Image", type_ = "string", json_path = ".status.image", priority = 1),
    printcolumn(name = "Cluster-ID", type_ = "string", json_path = ".status.clusterID", priority = 1),
    validation = Rule::new("size(self.metadata.name) <= 40")
        .message("metadata.name has more than 40 characters: names of pods, Services and Secrets are made from it; use a shorter one"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')")
        .message("metadata.name names Services: start with a letter, then lower-case letters, digits and '-', such as 'orders-1'")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("!(has(self.image) && has(self.version))")
        .message("set either image (a full reference) or version (a tag of the operator's default image), not both"),
    validation = Rule::new("!(has(self.standby) && has(self.bootstrap) && has(self.bootstrap.recovery))")
        .message("set either standby or bootstrap.recovery, not both: a standby begins with its primary's archive"),
    validation = Rule::new("!has(self.demote) || has(self.archive)")
        .message("demote needs archive, which holds the fencing record")
)]
pub struct MessageQueueClusterSpec {
    /// Number of brokers. Three members in three zones survive the loss of any one of them; two members survive no
    /// loss. If the number is lowered, members are removed one at a time, once their replicas have moved to the others.
    /// To stop the cluster and keep its data, set `hibernate`.
    #[serde(default = "defaults::members")]
    #[schemars(range(max = 9))]
    #[x_kube(validation = Rule::new("self >= 1").message("members must be at least 1; to stop every broker and keep the data, set hibernate: true"))]
    pub members: i32,

    /// Full reference of the broker image. Default: a new cluster gets the operator's default image, and later keeps
    /// the last image with which all members were Ready. So removing this field undoes a failed change, and changes
    /// nothing else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 500))]
    pub image: Option<String>,

    /// Tag of the operator's default broker image, instead of the default tag. Removing it works as for `image`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128), regex(pattern = r"^[A-Za-z0-9_][A-Za-z0-9._-]*$"))]
    pub version: Option<String>,

    /// When the image is pulled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_pull_policy: Option<ImagePullPolicy>,

    /// Secrets for pulling the image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub image_pull_secrets: Vec<LocalObjectReference>,

    /// The volume of each member.
    #[serde(default)]
    pub storage: StorageSpec,

    /// Where members run.
    #[serde(default)]
    pub placement: PlacementSpec,

    /// Replicas of each queue, for queues without a policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication: Option<ReplicationSpec>,

    /// CPU and memory of each broker. A change resizes the pods in place where Kubernetes can, and restarts them
    /// otherwise.
    #[serde(default)]
    pub resources: ResourcesSpec,

    /// Limits of each broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<LimitsSpec>,

    /// The RabbitMQ version that the cluster imitates: `"3.13"` or `"4.3"`, in quotes. It decides the reported version,
    /// delivery counts, retries and consumer timeouts. Default: none, or in a restored cluster that of its source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rabbitmq_compatibility: Option<super::RabbitmqCompatibility>,

    /// If true, new AMQP 1.0 and STOMP connections follow ActiveMQ's conventions, such as `ActiveMQ.DLQ`, virtual topics
    /// and unique client ids. OpenWire always does. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activemq_compatibility: Option<bool>,

    /// Defaults for new Kafka topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka_topics: Option<super::KafkaTopicsSpec>,

    /// The brokers' log level. Default: `info`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_level: Option<LogLevel>,

    /// The audit log, which brokers write to standard output as JSON lines. Default: off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<super::AuditSpec>,

    /// Who sets the user and group of the pods. `Image`: the image sets the user, and files on the volumes belong to
    /// group 65532. `Platform`: pods set neither, so the platform assigns both, as OpenShift's restricted policies
    /// require. Default: `Platform` for a new cluster on OpenShift, otherwise `Image`.
    #[serde(default, rename = "podIDs", skip_serializing_if = "Option::is_none")]
    pub pod_ids: Option<PodIds>,

    /// A partial pod template (`metadata` and `spec`), merged over the operator's: objects by key, lists whose items
    /// have a `name` by that name, other lists as a whole. `{$patch: delete}` removes a field. The broker's
    /// container is named `broker`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "custom_schemas::free_object")]
    pub pod: Option<Value>,

    /// Labels and annotations for all objects of the cluster, with its pods and volume claims.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_metadata: Option<InheritedMetadata>,

    /// Whether the cluster has a PodDisruptionBudget. Without one, drains of nodes can evict a majority of the members
    /// at once. Default: true.
    #[serde(default, rename = "enablePDB", skip_serializing_if = "Option::is_none")]
    pub enable_pdb: Option<bool>,

    /// How clients reach the brokers.
    #[serde(default)]
    pub listeners: ListenersSpec,

    /// How the operator checks the brokers.
    #[serde(default)]
    pub health: HealthSpec,

    /// Rolling restarts after a template change, always one member at a time.
    #[serde(default)]
    pub rollout: RolloutSpec,

    /// Maintenance windows. Rolling restarts, changes of the storage class and moves between zones begin only in one.
    /// Repairs and rollbacks do not wait. A change restarts no pod. Default: nothing waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<super::MaintenanceSpec>,

    /// How a new cluster is bootstrapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapSpec>,

    /// An archive in object storage or on a shared volume, for backups, point-in-time recovery (PITR) and standbys. A
    /// change causes a rolling restart. Removing it deletes no archived data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveSpec>,

    /// Makes a new cluster a standby for disaster recovery: it follows the archive of another one, and serves no
    /// clients until it is promoted. Its own `archive` begins then. The field can stay in the spec afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbySpec>,

    /// Failback in place: a superseded primary drops its data, and follows the successor's archive that `standby` names.
    /// It acts only when it is changed on an existing cluster. Keep it afterwards: a manifest without the last
    /// demotion's record neither promotes nor hands over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub demote: Option<DemoteSpec>,

    /// Where shovels and federation links may connect, and with which Secrets. The links themselves are defined as in
    /// RabbitMQ, for example in `definitions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shovels: Option<ShovelsSpec>,

    /// Logins with tokens, LDAP, an HTTP service and SCRAM. A change causes a rolling restart; a change of a Secret
    /// that it names does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<super::AuthenticationSpec>,

    /// The default user's name and password, from a Secret of your own. Default: the operator generates them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_user: Option<DefaultUserSpec>,

    /// A file of definitions, as RabbitMQ exports them: users, permissions, policies, queues, exchanges and bindings.
    /// It is imported when it changes. Objects of the cluster that are not in the file are kept. The cluster is not
    /// Ready until all of it is imported. Its entry for the default user is ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definitions: Option<DefinitionsSpec>,

    /// Other namespaces that may manage queues, users and other topology in this cluster. Its own namespace always may.
    /// A change restarts no pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topology: Option<TopologySpec>,

    /// While true, the operator reports, but changes nothing that belongs to this cluster. Brokers keep serving and
    /// failing over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,

    /// While true, no broker runs. Volumes and their messages are kept.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hibernate: bool,

    /// The operator that manages this cluster, by its `--controller-name`, if several share a Kubernetes cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100))]
    pub controller_name: Option<String>,
}

/// When an image is pulled, as in a container.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImagePullPolicy {
    Always,
    IfNotPresent,
    Never,
}

/// The brokers' log level.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
#[schemars(extend("enum" = [
    "error", "warning", "info", "debug", "Error", "Warning", "Info", "Debug", "ERROR", "WARNING", "INFO", "DEBUG",
]))]
pub enum LogLevel {
    #[serde(alias = "Error", alias = "ERROR")]
    Error,
    #[serde(alias = "Warning", alias = "WARNING")]
    Warning,
    #[serde(alias = "Info", alias = "INFO")]
    Info,
    #[serde(alias = "Debug", alias = "DEBUG")]
    Debug,
}

/// Who sets the user and group of the pods.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PodIds {
    #[default]
    Image,
    Platform,
}

/// The volume of each member.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct StorageSpec {
    /// Size of each volume. It can grow if the storage class allows it, but never shrink.
    #[serde(default = "defaults::storage_size")]
    #[schemars(length(min = 1, max = 20))]
    #[x_kube(validation = Rule::new("self.matches('^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')").message("size must be a quantity such as 10Gi or 500Mi"))]
    pub size: String,

    /// Expand each volume automatically before it is full. `size` is then the minimum, and the operator never changes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_grow: Option<super::AutoGrowSpec>,

    /// Storage class. Default: the Kubernetes cluster's default class. If it is changed, the members are replaced one
    /// at a time by new ones with volumes of that class. If it is removed, existing volumes stay, and new members get
    /// the default class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,

    /// What happens to the volumes when this object is deleted. With `Retain`, applying the object again restores the
    /// same cluster with the same messages. The volume of a member that is removed is deleted or kept in the same way.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

/// What happens to the volumes when the cluster object is deleted.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeletionPolicy {
    #[default]
    Retain,
    Delete,
}

/// Where members run.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PlacementSpec {
    /// The node label whose values are the zones.
    #[serde(default = "defaults::topology_key")]
    #[schemars(length(min = 1, max = 317))]
    pub topology_key: String,

    /// The zones to use. Each new member is pinned to the zone with the fewest members, and among several to the first
    /// one in this list. A successor goes to its predecessor's zone, unless that is drained or its nodes are out of
    /// service. A member with a volume stays in its zone even if the list changes; one without is placed again after
    /// `health.replaceAfterSeconds` without a node. Default: the scheduler spreads members over the existing zones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 9), inner(length(min = 1, max = 63)))]
    #[x_kube(validation = Rule::new("self.all(z, self.exists_one(other, other == z))").message("zones lists a zone twice: name each zone once"))]
    pub zones: Vec<String>,

    /// Zones to empty. Each member there is replaced by a new one in another zone, one at a time: the new one gets
    /// copies of all replicas before the old one leaves. `status.drainedZones` lists those that are empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 9), inner(length(min = 1, max = 63)))]
    pub drain_zones: Vec<String>,

    /// Move a member to a zone that has at least two members fewer than another, once that zone has had a Ready,
    /// schedulable node for this many seconds. The member is replaced, and only while the cluster is healthy. No effect
    /// if the operator may not list nodes. Default: members stay where they are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 604800))]
    pub rebalance_after_seconds: Option<i32>,

    /// What happens when a new member cannot be placed evenly over the zones. A member with a volume runs in its
    /// volume's zone, and if no node has the label, members run anywhere. Ignored if `zones` is set.
    #[serde(default)]
    pub when_unsatisfiable: WhenUnsatisfiable,

    /// While fewer zones than this have nodes, a new member waits instead of sharing a zone, so that a node autoscaler
    /// adds a node in another. A change restarts no member. Ignored with `zones`, `drainZones` or `ScheduleAnyway`.
    /// Default: only zones with nodes count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 9))]
    pub min_domains: Option<i32>,
}

/// What happens when members cannot be spread evenly.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WhenUnsatisfiable {
    /// The member is not started; the condition Degraded says why.
    #[default]
    DoNotSchedule,
    /// The member starts wherever there is room; the condition ZoneFaultTolerant may be False.
    ScheduleAnyway,
}

/// Replicas of each queue.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.minInSyncReplicas) || !has(self.factor) || self.minInSyncReplicas <= self.factor").message("minInSyncReplicas is above factor, so nothing could ever be confirmed: lower it to factor or less"))]
pub struct ReplicationSpec {
    /// Replicas of each queue: 1, 3, 5 or 7. A greater number counts as 7. With fewer members than that, queues get the
    /// greatest odd number that the members allow, until there are enough again. Default: 1 for one or two members,
    /// else 3. The default grows with the cluster, but never decreases automatically. Replicas are copied or removed
    /// when the number changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 9))]
    #[x_kube(validation = Rule::new("self >= 1 && self % 2 == 1").message("factor must be odd (1, 3, 5 or 7): an even number of replicas outlives no more losses than one less"))]
    pub factor: Option<i32>,

    /// Replicas that must have a message on disk before it is confirmed, for queues without a policy. Default: a
    /// majority; while there is none, publishes wait. If this number is 2 or more, publishes are rejected instead while
    /// fewer replicas respond: with basic.nack, or without confirms by closing the channel. A majority is always
    /// required, even if the number is lower. If the number equals that of all replicas, publishes are rejected while a
    /// member restarts. No pod is removed while a queue would be left with fewer replicas than this. The number can be
    /// changed at any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 7))]
    #[x_kube(validation = Rule::new("self >= 1").message("minInSyncReplicas must be at least 1; leave it out for a majority"))]
    pub min_in_sync_replicas: Option<i32>,

    /// Compresses messages between members, which saves cross-zone traffic and costs CPU. Default: `none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<PeerCompression>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum PeerCompression {
    None,
    Zstd,
}

/// CPU and memory of each broker, as in a container's `resources`.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ResourcesSpec {
    /// The resources that each broker requests, such as `cpu: 500m`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "custom_schemas::quantities")]
    pub requests: BTreeMap<String, Value>,
    /// The most that each broker may use, such as `memory: 1Gi`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "custom_schemas::quantities")]
    pub limits: BTreeMap<String, Value>,
}

/// How clients reach the brokers.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("self.amqp.enabled || self.amqps.enabled")
        .message("no client could connect: leave at least one of listeners.amqp and listeners.amqps enabled"),
    validation = Rule::new("!has(self.service.nodePorts) || ((self.amqp.enabled || !has(self.service.nodePorts.amqp)) && (self.amqps.enabled || !has(self.service.nodePorts.amqps)) && (!has(self.service.nodePorts.kafka) || (has(self.kafka) && self.kafka.enabled)) && (!has(self.service.nodePorts.kafkaTLS) || (has(self.kafkaTLS) && self.kafkaTLS.enabled)) && (!has(self.service.nodePorts.stomp) || (has(self.stomp) && self.stomp.enabled)) && (!has(self.service.nodePorts.stomps) || (has(self.stomps) && self.stomps.enabled)) && (!has(self.service.nodePorts.webStomp) || (has(self.webStomp) && self.webStomp.enabled)) && (!has(self.service.nodePorts.webStompTLS) || (has(self.webStompTLS) && self.webStompTLS.enabled)) && (!has(self.service.nodePorts.mqtt) || (has(self.mqtt) && self.mqtt.enabled)) && (!has(self.service.nodePorts.mqtts) || (has(self.mqtts) && self.mqtts.enabled)) && (!has(self.service.nodePorts.webMqtt) || (has(self.webMqtt) && self.webMqtt.enabled)) && (!has(self.service.nodePorts.webMqttTLS) || (has(self.webMqttTLS) && self.webMqttTLS.enabled)) && (!has(self.service.nodePorts.openwire) || (has(self.openwire) && self.openwire.enabled)) && (!has(self.service.nodePorts.openwireTLS) || (has(self.openwireTLS) && self.openwireTLS.enabled)) && (!has(self.management) || self.management.enabled || !(has(self.service.nodePorts.management) || has(self.service.nodePorts.managementTLS))))")
        .message("service.nodePorts names a listener that is not enabled: enable the listener, or remove its node port"),
    validation = super::additional_services::only_enabled_listeners()
)]
pub struct ListenersSpec {
    /// AMQP without TLS, port 5672.
    #[serde(default)]
    pub amqp: ListenerSpec,
    /// AMQP over TLS, port 5671.
    #[serde(default)]
    pub amqps: ListenerSpec,
    /// Kafka's protocol without TLS, port 9092. Default: off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka: Option<super::KafkaListenerSpec>,
    /// Kafka's protocol over TLS, port 9093. Default: off.
    #[serde(default, rename = "kafkaTLS", skip_serializing_if = "Option::is_none")]
    pub kafka_tls: Option<super::KafkaListenerSpec>,
    /// STOMP without TLS, port 61613. Default: off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stomp: Option<super::StompListenerSpec>,
    /// STOMP over TLS, port 61614. Default: off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stomps: Option<super::StompListenerSpec>,
    /// STOMP over WebSocket, port 15674. Default: off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_stomp: Option<super::StompListenerSpec>,
    /// STOMP over WebSocket and TLS, port 15673. Default: off.
    #[serde(default, rename = "webStompTLS", skip_serializing_if = "Option::is_none")]
    pub web_stomp_tls: Option<super::StompListenerSpec>,
    /// MQTT without TLS, port 1883. Default: off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mqtt: Option<super::MqttListenerSpec>,
    /// MQTT over TLS, port 8883. Default: off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mqtts: Option<super::MqttListenerSpec>,
    /// MQTT over WebSocket, port 15675. Default: off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_mqtt: Option<super::MqttListenerSpec>,
    /// MQTT over WebSocket and TLS, port 15676. Default: off.
    #[serde(default, rename = "webMqttTLS", skip_serializing_if = "Option::is_none")]
    pub web_mqtt_tls: Option<super::MqttListenerSpec>,
    /// ActiveMQ's protocol OpenWire without TLS, port 61616. Default: off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub openwire: Option<super::OpenWireListenerSpec>,
    /// OpenWire over TLS, port 61617. Default: off.
    #[serde(default, rename = "openwireTLS", skip_serializing_if = "Option::is_none")]
    pub openwire_tls: Option<super::OpenWireListenerSpec>,
    /// The PROXY protocol, on all listeners except those of the management API. Default: off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy_protocol: Option<super::ProxyProtocolSpec>,
    /// RabbitMQ's management API and the console, port 15672, and 15671 with TLS. A running member begins to serve them
    /// at its next restart.
    #[serde(default, skip_serializing_if = "ListenerSpec::is_default")]
    pub management: ListenerSpec,
    /// A certificate for the TLS listeners, instead of one from the cluster's private CA.
    #[serde(default, rename = "clientTLS", skip_serializing_if = "Option::is_none")]
    pub client_tls: Option<ClientTlsSpec>,
    /// Client certificate authentication. Default: only users without a password can, and only if the Secret of
    /// `clientTLS` has a `ca.crt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_login: Option<super::CertificateLoginSpec>,
    /// The Service that clients connect to.
    #[serde(default)]
    pub service: ServiceSpec,
    /// Further Services, each with only some listeners, such as a load balancer for those with TLS.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub additional_services: Vec<super::AdditionalService>,
    /// The address that external clients use. It goes into the connection Secret and the certificate. Default: the
    /// Service's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub advertised_address: Option<String>,
    /// More names and IP addresses for the brokers' certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20), inner(length(min = 1, max = 253)))]
    pub extra_sans: Vec<String>,
}

/// One listener.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct ListenerSpec {
    /// Whether the listener is open.
    #[serde(default = "defaults::yes")]
    pub enabled: bool,
}

/// The certificate that clients see.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ClientTlsSpec {
    /// A Secret with `tls.crt` and `tls.key`, as cert-manager makes it. A renewed certificate applies without a
    /// restart. Its `ca.crt`, if it has one, is added to that of the connection Secret.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
}

/// How the operator checks the brokers.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct HealthSpec {
    /// Seconds between two checks of each broker while all is well.
    #[serde(default = "defaults::interval_seconds")]
    #[schemars(range(min = 1, max = 300))]
    pub interval_seconds: i32,
    /// A broker that has not responded for this many intervals is removed from the client Service until it responds
    /// again. Before that, conditions use its last response if its pod is Ready.
    #[serde(default = "defaults::failure_threshold")]
    #[schemars(range(min = 1, max = 60))]
    pub failure_threshold: i32,
    /// Consecutive responses after which a removed broker returns to the client Service.
    #[serde(default = "defaults::success_threshold")]
    #[schemars(range(min = 1, max = 60))]
    pub success_threshold: i32,
    /// A member whose node has been unreachable for this many seconds counts as lost: the condition Degraded and an
    /// Event say so, and how to start its pod elsewhere. Unless `replaceMembers` is set, nothing is deleted.
    #[serde(default = "defaults::replace_after_seconds")]
    #[schemars(range(min = 60, max = 86400))]
    pub replace_after_seconds: i32,
    /// Replace members that cannot return: their volume is lost, or each node that it could be attached to is tainted
    /// `node.kubernetes.io/out-of-service`, or has been unreachable or gone for `replaceAfterSeconds`. A volume of a
    /// single host is given up as soon as that node is deleted. They are replaced one at a time, while the other
    /// members are up and have quorum. The new member joins first. The cluster rejects the old one's disk from then on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace_members: bool,
    /// Seconds without quorum after which the operator recovers the cluster by force, without a person, from the disks
    /// that are left. All other members must run on blank disks, so that their old disks cannot return. And every queue
    /// that may lose messages must have a policy with `ha-promote-on-failure: always`. If metadata may be lost, every
    /// queue must have such a policy.
    #[serde(default = "defaults::recover_after_seconds")]
    #[schemars(range(min = 60, max = 86400))]
    pub recover_after_seconds: i32,
    /// A member that is much slower than its peers gives up its leaderships. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub avoid_slow_members: Option<bool>,
}

/// How members are restarted.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RolloutSpec {
    /// Seconds for which a pod is kept because queues have too few replicas to continue without it. Then it is removed,
    /// and an Event says so.
    #[serde(default = "defaults::small_queue_wait_seconds")]
    #[schemars(range(min = 0, max = 3600))]
    pub small_queue_wait_seconds: i32,
    /// Seconds for a member to transfer its leaders before its pod is removed.
    #[serde(default = "defaults::drain_seconds")]
    #[schemars(range(min = 1, max = 20))]
    pub drain_seconds: i32,
    /// Runs a canary on each member, gates rolling updates by it, and rolls a failed update back. Off by default;
    /// `canary: {}` enables it, which causes a rolling restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<super::CanarySpec>,
}

/// Default values of fields, where the `Default` of the field's type is not the right one.
mod defaults {
    pub fn members() -> i32 {
        3
    }
    pub fn storage_size() -> String {
        "10Gi".into()
    }
    pub fn topology_key() -> String {
        "topology.kubernetes.io/zone".into()
    }
    pub fn yes() -> bool {
        true
    }
    pub fn interval_seconds() -> i32 {
        5
    }
    pub fn failure_threshold() -> i32 {
        3
    }
    pub fn success_threshold() -> i32 {
        1
    }
    pub fn replace_after_seconds() -> i32 {
        300
    }
    /// Twice `replace_after_seconds`. A person is alerted when a member counts as lost, and then has as long again to
    /// bring the member's volume back.
    pub fn recover_after_seconds() -> i32 {
        600
    }
    pub fn small_queue_wait_seconds() -> i32 {
        60
    }
    pub fn drain_seconds() -> i32 {
        5
    }
}

impl Default for StorageSpec {
    fn default() -> Self {
        Self {
            size: defaults::storage_size(),
            auto_grow: None,
            storage_class_name: None,
            deletion_policy: DeletionPolicy::Retain,
        }
    }
}

impl Default for PlacementSpec {
    fn default() -> Self {
        Self {
            topology_key: defaults::topology_key(),
            zones: Vec::new(),
            drain_zones: Vec::new(),
            rebalance_after_seconds: None,
            min_domains: None,
            when_unsatisfiable: WhenUnsatisfiable::DoNotSchedule,
        }
    }
}

impl Default for ListenerSpec {
    fn default() -> Self {
        Self { enabled: true }
    }
}

impl Default for HealthSpec {
    fn default() -> Self {
        Self {
            interval_seconds: defaults::interval_seconds(),
            failure_threshold: defaults::failure_threshold(),
            success_threshold: defaults::success_threshold(),
            replace_after_seconds: defaults::replace_after_seconds(),
            replace_members: false,
            avoid_slow_members: None,
            recover_after_seconds: defaults::recover_after_seconds(),
        }
    }
}

impl Default for RolloutSpec {
    fn default() -> Self {
        Self {
            small_queue_wait_seconds: defaults::small_queue_wait_seconds(),
            drain_seconds: defaults::drain_seconds(),
            canary: None,
        }
    }
}
