//! The state machine of the metadata Raft group, which stores the cluster's members, users, virtual hosts, exchanges,
//! queues and policies.
//!
//! This group is also called group 0.
//!
//! `machine` applies a `command` to the `record_types`, and returns `replies_and_changes`. The folders hold what the
//! commands do.
//!
//! | folder | holds |
//! |---|---|
//! | `cluster` | What belongs to the cluster as a whole. |
//! | `access` | Users, and what they may do. |
//! | `topology` | Virtual hosts, exchanges, queues and bindings. |
//! | `settings` | Policies, and the settings that follow from them and from arguments. |
//! | `pattern` | Regular expressions for permissions and policies. |
//! | `placement` | Where the replicas and leaders of Raft groups are, and where they should be. |
//! | `links` | Shovels and federation. |
//! | `protocols` | What single protocols keep in the metadata. |
//! | `backup_recovery` | The archive, restores and forced recovery. |

mod access;
mod backup_recovery;
mod cluster;
mod command;
mod invariants;
mod links;
mod machine;
mod pattern;
mod placement;
mod protocols;
mod record_types;
mod replies_and_changes;
mod settings;
mod topology;

pub use access::acl::{Acl, AclOperation, AclPattern, AclResource, InvalidAcl};
pub use access::acl_set::AclSet;
pub use access::kafka_access::{KafkaAccessCommand, UserAcls};
pub use access::kafka_quotas::{ByteRate, QuotaChange};
pub use access::password::StoredPassword;
pub use access::quotas::Quotas;
pub use access::recreated_names::AccessEra;
pub use access::scram_credentials::CredentialChange;
pub use access::users::Permission;
pub use access::vhost_and_user_settings::{Limits, TopicPermission, VhostDetails};
pub use backup_recovery::archive_writers_and_switchover::{
    ArchiveCommand, ArchiveRecord, HandOver, HandOverStage, Promotion, Superseded,
};
pub use backup_recovery::chosen_offset_gaps::{OffsetsCommand, Rewind};
pub use backup_recovery::deleted_stream_ends::{FinalState, History, StreamOrigin};
pub use backup_recovery::forced_cluster_recovery::{
    AdoptedQueue, RecoveredIncarnation, Recovery, SEEDED_GENERATION, SOURCE_GENERATION,
};
pub use backup_recovery::forced_queue_recovery::{FROM_A_COPY, FROM_NOTHING, NextIncarnation, first_term_of};
pub use backup_recovery::in_place_restore::InPlaceRestoreState;
pub use backup_recovery::metadata_from_backup::{Rebootstrapped, Restoration, restored_incarnation};
pub use backup_recovery::partitions_to_restore::{RestoredStream, StreamLayout};
pub use backup_recovery::stream_restore::{StreamRestore, StreamRestoreCommand};
pub use cluster::global_parameters::CLUSTER_NAME;
pub use cluster::health_check_queues::{CANARY_TOPIC_PREFIX, CANARY_VHOST};
pub use cluster::rabbitmq_compatibility::{RabbitmqBehaviour, RabbitmqCompatibility, UnknownRabbitmqVersion};
pub use command::{Binding, Destination, ExpectedMember, MetaCommand, NewMember, NewUser};
pub use links::parameters::{Author, Component, Creation, LinkCommand, LinkParameter, ParameterName, Pause};
pub use links::resolve_federation_policies::Upstreams;
pub use machine::MetaMachine;
pub use pattern::name_variables::{Spelling, has_wildcard_word};
pub use pattern::{ClientIdInKeys, Pattern, PatternError};
pub use placement::disk_usage::{DiskUsage, SMALL_REPLICA_BYTES, Volume};
pub use placement::fit_replicas_to_disks::{CopyPlan, Fit};
pub use placement::member_selection::{ChosenMembers, Load, PlacementConstraints, place};
pub use placement::replica_balance::{RebalanceBlocked, Relocation};
pub use placement::replication_factor::MAX_REPLICAS;
pub use protocols::kafka_topic_settings::{
    EXISTS, KAFKA_REPLICAS, KAFKA_TOPIC, MAX_SHOWN_REPLICAS, TopicCommand, TopicDefault, TopicSettings,
};
pub use protocols::{mqtt_sessions, temporary_destinations};
pub use record_types::{
    ClusterInfo, ExchangeInfo, ExchangeKind, MemberInfo, MemberLifecycle, Owner, Placement, QueueInfo,
    RaftGroupMetadata, Target, UserInfo, Vhost,
};
pub use replies_and_changes::{Change, MetaEffect, MetaReply, Refusal};
pub use settings::default_dead_letter_queue::DEFAULT_DLQ;
pub use settings::effective_queue_settings::DeadLetterTarget;
pub use settings::lenient_settings::LenientSettings;
pub use settings::policies::{ApplyTo, EffectivePolicy, NewPolicy, Policy, PolicyKind, keys_not_honoured};
pub use settings::policy_error::PolicyError;
pub use settings::policy_keys::Promote;
pub use settings::streams::{PARTITION_ORDER, StreamRules, interval_ms};
pub use topology::delete_tenant_objects::MetaMemoryKind;
pub(crate) use topology::internal_queues::names as queue_names;
pub use topology::internal_queues::names::qos_0_queue_name;
pub use topology::internal_queues::names::{
    CONSUMER_GROUPS_QUEUE, SCHEDULED_QUEUE, jms_client_id_queue, name_in_restored_vhost,
};
pub use topology::internal_queues::{
    InternalQueue, QueueKindRules, QueueOperation, QueueRule, RestoreRule, TOPICS_EXCHANGE,
};
pub use topology::memory_accounting::Cost;
pub use topology::memory_budget::{ChargedCommand, TopologyBudget};
pub use topology::message_tracing::TRACE_EXCHANGE;
pub use topology::parked_queues::{parked_queue_arguments, parked_queue_name};
pub use topology::queue_types::{Capabilities, QueueType, UnknownDefaultType};
pub use topology::queues::{ArgumentType, queue_settings};
pub use topology::refuse_publishes_before_delete::ClosedQueues;
pub use topology::repeated_declarations::RepeatedDeclaration;
pub use topology::replay_queues::replay_queue_arguments;
pub use topology::super_streams::{MAX_PARTITIONS, NewSuperStream, Partitions, exchange_by_key};
