//! Stores the settings of Kafka topics in the cluster's metadata.
//!
//! A topic is a super stream (a partitioned stream) or a single stream. The metadata also has the internal queue that
//! stores consumer groups.
//!
//! Each partition has its own copy of the settings. Binding a stream to a super stream therefore changes nothing in it.

use crate::codec::{codec_enum, codec_struct};
use crate::field_table::{Arguments, Value};
use crate::ids::{BootId, MemberId, QueueId};
use crate::in_place_restore_types::RestoreTarget;
use crate::machine::ApplyMeta;
use crate::meta::backup_recovery::stream_restore::StreamRestoreCommand;
use crate::meta::command::Destination;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::queue_names::CONSUMER_GROUPS_QUEUE;
use crate::meta::record_types::{Owner, Placement, QueueInfo};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use crate::meta::settings::policies::PolicyKind;
use crate::meta::settings::streams::{StreamRules, interval_ms};
use crate::meta::topology::memory_accounting::Cost;
use crate::meta::topology::queues::Declarer;
use crate::meta::topology::super_streams::NewSuperStream;
use std::collections::BTreeMap;

/// The argument with which the partitions of a topic that a Kafka client created name that topic.
pub const KAFKA_TOPIC: &str = "x-kafka-topic";
/// The argument with the replication factor that Kafka clients see. It has no effect on the stream's replicas.
pub const KAFKA_REPLICAS: &str = "x-kafka-replicas";
/// Responses list each replica of each partition.
pub const MAX_SHOWN_REPLICAS: u8 = 16;
/// The code of the refusal to create a topic or partition that exists.
pub const EXISTS: u16 = 409;
const DEFAULT_RETENTION_MS: u64 = 7 * 24 * 3600 * 1000;

/// A default that the cluster had when a topic was created. It is an argument of the partitions, and not a setting, since
/// tools report and remove the settings that they have not made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicDefault {
    RetentionMs,
    RetentionBytes,
    MaxMessageBytes,
}

impl TopicDefault {
    pub fn argument(self) -> &'static str {
        match self {
            TopicDefault::RetentionMs => "x-kafka-default-retention-ms",
            TopicDefault::RetentionBytes => "x-kafka-default-retention-bytes",
            TopicDefault::MaxMessageBytes => "x-kafka-default-max-message-bytes",
        }
    }
}

/// The explicit settings of a topic, by Kafka's names. Gateways have checked and normalised the values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicSettings {
    pub values: BTreeMap<String, String>,
}

codec_struct! { TopicSettings { values } }

impl TopicSettings {
    pub fn number(&self, name: &str) -> Option<i64> {
        self.values.get(name)?.parse().ok()
    }

    pub fn compacts(&self) -> bool {
        self.values.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }

    pub fn deletes(&self) -> bool {
        self.values.get("cleanup.policy").is_none_or(|policy| policy.contains("delete"))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicCommand {
    Create {
        new: NewSuperStream,
        settings: TopicSettings,
    },
    /// Adds the partitions from number `from` on. They get the settings of the partition `like`.
    Grow {
        to: NewSuperStream,
        from: u32,
        like: QueueId,
    },
    /// Adds whatever the topic lacks. New partitions get `settings`. Needs [`crate::MachineVersion::WHOLE_TOPICS`].
    Repair {
        to: NewSuperStream,
        settings: TopicSettings,
    },
    /// Changes the settings of streams. `None` removes one. With `replaces`, all others are removed too.
    Configure {
        streams: Vec<QueueId>,
        replaces: bool,
        changes: BTreeMap<String, Option<String>>,
    },
    /// Creates [`CONSUMER_GROUPS_QUEUE`], unless it exists.
    DeclareGroups {
        vhost: String,
    },
    /// Sets [`KAFKA_REPLICAS`]. Needs [`crate::MachineVersion::KAFKA_TOOLS`].
    ShowReplicas {
        factors: BTreeMap<QueueId, u8>,
    },
    /// Needs [`crate::MachineVersion::RESTORED_STREAMS`].
    Restore {
        target: Box<RestoreTarget>,
        command: StreamRestoreCommand,
    },
}

codec_enum!(TopicCommand, "topic command" {
    1 => Create { new, settings },
    2 => Grow { to, from, like },
    3 => Configure { streams, replaces, changes },
    4 => DeclareGroups { vhost },
    5 => Repair { to, settings },
    10 => ShowReplicas { factors },
    11 => Restore { target, command },
});

impl TopicCommand {
    /// The topic as it will be, if the command creates partitions.
    pub fn resulting_topic(&self) -> Option<&NewSuperStream> {
        match self {
            Self::Create { new: to, .. } | Self::Grow { to, .. } | Self::Repair { to, .. } => Some(to),
            _ => None,
        }
    }

    /// Gives the streams these settings, and no others.
    pub fn replacing(streams: Vec<QueueId>, settings: TopicSettings) -> TopicCommand {
        let changes = settings.values.into_iter().map(|(name, value)| (name, Some(value))).collect();
        TopicCommand::Configure { streams, replaces: true, changes }
    }
}

impl QueueInfo {
    /// The topic whose partition this is, if a Kafka client created it.
    pub fn kafka_topic(&self) -> Option<&str> {
        self.arguments.get(KAFKA_TOPIC)?.as_text()
    }

    pub fn topic_default(&self, which: TopicDefault) -> Option<i64> {
        self.arguments.get(which.argument())?.as_integer()
    }

    /// The replication factor that Kafka clients see.
    pub fn shown_replicas(&self) -> u8 {
        let stored = self.arguments.get(KAFKA_REPLICAS).and_then(Value::as_integer);
        stored.map_or(1, |factor| factor.clamp(1, MAX_SHOWN_REPLICAS.into()) as u8)
    }
}

impl MetaMachine {
    /// The queue in which a virtual host keeps its consumer groups.
    pub fn consumer_groups_queue(&self, vhost: &str) -> Option<QueueId> {
        self.vhost(vhost)?.queues.get(CONSUMER_GROUPS_QUEUE).copied()
    }

    pub fn topic_settings(&self, stream: QueueId) -> &TopicSettings {
        static NONE: TopicSettings = TopicSettings { values: BTreeMap::new() };
        self.topic_settings.get(&stream).unwrap_or(&NONE)
    }

    pub fn compacted_streams(&self) -> impl Iterator<Item = QueueId> {
        self.topic_settings.iter().filter(|(_, settings)| settings.compacts()).map(|(stream, _)| *stream)
    }

    /// Applies a topic's settings to the rules that follow from policies and arguments. A setting wins, so that a broad
    /// policy does not delete a topic that must keep everything. Operator policies cap all but purely compacted topics.
    pub(in crate::meta) fn with_topic_settings(
        &self,
        id: QueueId,
        info: &QueueInfo,
        rules: StreamRules,
    ) -> StreamRules {
        let settings = self.topic_settings(id);
        if settings.compacts() && !settings.deletes() {
            return StreamRules { max_age_ms: None, max_bytes: None, ..rules };
        }
        if self.version >= crate::MachineVersion::REPLAYS && info.is_replay() {
            let set = |name: &str| u64::try_from(settings.number(name)?).ok();
            return StreamRules { max_age_ms: set("retention.ms"), max_bytes: set("retention.bytes"), ..rules };
        }
        let cap = |key: &str| {
            let policies = self.vhost(&info.vhost)?.policies_of(PolicyKind::Operator);
            policies.get(self.policy_of(id)?.operator.as_ref()?)?.asked().definition.get(key)
        };
        let limit = |name: &str, cap: Option<u64>, otherwise: Option<u64>| match settings.number(name) {
            _ if !settings.deletes() => cap,
            Some(set) => u64::try_from(set).ok().into_iter().chain(cap).min(),
            None => otherwise,
        };
        let age_cap = cap("max-age").and_then(|age| interval_ms(age.as_text()?));
        let bytes_cap = cap("max-length-bytes").and_then(|bytes| u64::try_from(bytes.as_integer()?).ok());
        let default = |which, otherwise| info.topic_default(which).map_or(otherwise, |set| u64::try_from(set).ok());
        let default_age = default(TopicDefault::RetentionMs, info.kafka_topic().map(|_| DEFAULT_RETENTION_MS));
        let (age, bytes) =
            (rules.max_age_ms.or(default_age), rules.max_bytes.or(default(TopicDefault::RetentionBytes, None)));
        StreamRules {
            max_age_ms: limit("retention.ms", age_cap, age),
            max_bytes: limit("retention.bytes", bytes_cap, bytes),
            ..rules
        }
    }

    pub(in crate::meta) fn run_topics(
        &mut self,
        meta: &ApplyMeta,
        command: TopicCommand,
        silent: &[MemberId],
        changes: &mut Vec<Change>,
    ) -> Outcome {
        match command {
            TopicCommand::Create { new, .. } if self.is_super_stream(&new.vhost, &new.name) => {
                return Err(Refusal { code: EXISTS, text: format!("Topic '{}' already exists.", new.name) });
            }
            TopicCommand::Create { new, settings } => {
                let added = self.missing_partitions(&new);
                self.create_super_stream(meta, &new, silent, changes)?;
                self.configure_partitions(&new.vhost, &added, &settings);
            }
            TopicCommand::Grow { to, from, like } => {
                if !self.partitions_of(&to.vhost, &to.name).contains(&like) {
                    return Err(Refusal { code: 404, text: format!("topic '{}' was deleted", to.name) });
                }
                self.check_partitions(&to, from as usize)?;
                let sources = self.exchanges_of_super_stream(&to.vhost, &to.name);
                let added = self.missing_partitions(&to);
                self.declare_partitions(meta, &to, silent, changes)?;
                sources.iter().try_for_each(|source| self.bind_partitions(&to, from as usize, source))?;
                self.configure_partitions(&to.vhost, &added, &self.topic_settings(like).clone());
            }
            TopicCommand::Repair { to, settings } => self.repair_topic(meta, &to, &settings, silent, changes)?,
            TopicCommand::Configure { streams, replaces, changes: edits } => {
                for stream in streams {
                    let mut values = self.topic_settings(stream).values.clone();
                    values.retain(|name, _| !replaces && !edits.contains_key(name));
                    values.extend(edits.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))));
                    self.set_topic_settings(stream, TopicSettings { values });
                }
                changes.push(Change::Replication);
            }
            TopicCommand::ShowReplicas { factors } => {
                factors.into_iter().for_each(|(stream, factor)| self.show_replicas(stream, factor));
            }
            TopicCommand::Restore { target, command } => {
                return self.run_stream_restore(meta, &target, command, silent, changes);
            }
            TopicCommand::DeclareGroups { vhost } => {
                let asked = QueueInfo {
                    vhost,
                    name: CONSUMER_GROUPS_QUEUE.to_owned(),
                    durable: true,
                    exclusive: None,
                    auto_delete: false,
                    arguments: Arguments::default(),
                    placement: Placement::Transient { owner: Owner { member: MemberId(0), boot: BootId(0) } },
                };
                self.declare_queue(meta, asked, Declarer { silent, ..Declarer::default() }, changes)?;
            }
        }
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn configure_partitions(&mut self, vhost: &str, streams: &[String], settings: &TopicSettings) {
        for name in streams {
            if let Some(&stream) = self.vhost(vhost).and_then(|vhost| vhost.queues.get(name)) {
                self.set_topic_settings(stream, settings.clone());
            }
        }
    }

    fn show_replicas(&mut self, stream: QueueId, factor: u8) {
        let Some(info) = self.queues.get_mut(&stream) else { return };
        let object = Destination::Queue { name: info.name.clone() };
        self.accounts.release(&info.vhost, &object, Cost::of_queue(info));
        info.arguments.set(KAFKA_REPLICAS, Some(Value::I64(factor.into())));
        self.accounts.charge(&info.vhost, &object, Cost::of_queue(info));
    }

    pub(in crate::meta) fn set_topic_settings(&mut self, stream: QueueId, settings: TopicSettings) {
        match self.is_stream(stream) && !settings.values.is_empty() {
            true => self.topic_settings.insert(stream, settings),
            false => self.topic_settings.remove(&stream),
        };
    }
}
