//! The metadata machine, the state machine of group 0: cluster, members, users, virtual hosts, exchanges, queues,
//! policies.
//!
//! `machine` applies a `command` to the `state`, and returns an `effect`. The folders hold what the commands do.
//!
//! | folder | holds |
//! |---|---|
//! | `cluster` | What belongs to the cluster as a whole. |
//! | `access` | Users, and what they may do. |
//! | `topology` | Virtual hosts, exchanges, queues and bindings. |
//! | `settings` | Policies, and the settings that follow from them and from arguments. |
//! | `groups` | Where the replicas and leaders of Raft groups are, and where they should be. |
//! | `links` | Shovels and federation. |
//! | `protocols` | What single protocols keep in the metadata. |
//! | `safekeeping` | The archive, restores and forced recovery. |

mod access;
mod cluster;
mod command;
mod effect;
mod groups;
mod invariants;
mod links;
mod machine;
mod pattern;
mod protocols;
mod safekeeping;
mod settings;
mod state;
mod topology;

pub use access::namesakes::AccessEra;
pub use access::password::StoredPassword;
pub use access::quotas::Quotas;
pub use access::tenants::{Limits, TopicPermission, VhostDetails};
pub use access::users::Permission;
pub use cluster::canary::{CANARY_TOPIC_PREFIX, CANARY_VHOST};
pub use cluster::global_parameters::CLUSTER_NAME;
pub use command::{Binding, Destination, ExpectedMember, MetaCommand, NewMember, NewUser};
pub use effect::{Change, MetaEffect, MetaReply, Refusal};
pub use groups::balance::{RebalanceBlocked, Relocation};
pub use groups::capacity::{CopyPlan, Fit};
pub use groups::disk_usage::{DiskUsage, SMALL_REPLICA_BYTES, Volume};
pub use groups::placement::{Chosen, Load, Wish, place};
pub use groups::replication::MAX_REPLICAS;
pub use links::federation::Upstreams;
pub use links::parameters::{Author, Component, Creation, LinkCommand, LinkParameter, ParameterName, Pause};
pub use machine::MetaMachine;
pub use pattern::names::{Spelling, has_wildcard_word};
pub use pattern::{ClientIdInKeys, Pattern, PatternError};
pub use protocols::mqtt;
pub use protocols::topics::{
    EXISTS, KAFKA_REPLICAS, KAFKA_TOPIC, MOST_SHOWN_REPLICAS, TopicCommand, TopicDefault, TopicSettings,
};
pub use safekeeping::archiving::{ArchiveCommand, ArchiveRecord, HandOver, HandOverStage, Promotion, Superseded};
pub use safekeeping::in_place::Restoring;
pub use safekeeping::next_incarnation::{FROM_A_COPY, FROM_NOTHING, NextIncarnation, first_term_of};
pub use safekeeping::recovery::{Adopted, Reborn, Recovery, SEEDED_GENERATION, SOURCE_GENERATION};
pub use safekeeping::restore::{Refounded, Restoration, restored_incarnation};
pub use safekeeping::stream_layouts::{RestoredStream, StreamLayout};
pub use safekeeping::streams_in_place::{StreamRestore, StreamRestoreCommand};
pub use settings::policies::{ApplyTo, EffectivePolicy, NewPolicy, Policy, PolicyKind, keys_not_honoured};
pub use settings::policy_error::PolicyError;
pub use settings::policy_keys::Promote;
pub use settings::queue_limits::DeadLetterTarget;
pub use settings::streams::{PARTITION_ORDER, StreamRules, interval_ms};
pub use state::{
    ClusterInfo, ExchangeInfo, ExchangeKind, GroupInfo, MemberInfo, Owner, Placement, QueueInfo, Standing, Target,
    UserInfo, Vhost,
};
pub use topology::accounts::Cost;
pub use topology::budget::{Charged, TopologyBudget};
pub use topology::closed_queues::ClosedQueues;
pub use topology::freeing::MetaHolding;
pub(crate) use topology::internal_queues::names as queue_names;
pub use topology::internal_queues::names::qos_0_queue_name;
pub use topology::internal_queues::names::{GROUPS_QUEUE, name_in_restored_vhost};
pub use topology::internal_queues::{
    InternalQueue, QueueOperation, QueueRule, RestoreRule, TOPICS_EXCHANGE, Treatment,
};
pub use topology::queue_types::{Capabilities, QueueType, UnknownDefaultType};
pub use topology::queues::{ArgumentType, queue_settings};
pub use topology::super_streams::{MOST_PARTITIONS, NewSuperStream, Partitions, exchange_by_key};
pub use topology::tracing::TRACE_EXCHANGE;
