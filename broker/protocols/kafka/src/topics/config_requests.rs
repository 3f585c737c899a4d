//! Handles DescribeConfigs, AlterConfigs and IncrementalAlterConfigs, which read and change the settings of Kafka
//! topics.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_access::{Operation, Permitted};
use holdfast_machines::meta::{AclOperation, TopicCommand, TopicSettings};
use holdfast_machines::{Machine, MachineVersion};

use super::config_keys::{self, KEYS, Key, Kind, SettingError, key};
use super::lifecycle::wrapped;
use super::reported_replicas::BROKER_IDS;
use super::{Changes, Topic, View};
use crate::messages::*;
use crate::{Code, Failure};

/// Kinds of resources.
const TOPIC: i8 = 2;
pub(crate) const BROKER: i8 = 4;
/// Sources of values. A limit from a policy or an argument counts as the broker's.
const OF_TOPIC: i8 = 1;
const OF_BROKER: i8 = 4;
const DEFAULT: i8 = 5;
/// Operations on a value.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// What tools ask a broker before they create their topics.
const BROKER_KEYS: &[Key] = &[
    key("auto.create.topics.enable", Kind::Boolean, "true"),
    key("default.replication.factor", Kind::Int(1), "1"),
    key("delete.topic.enable", Kind::Boolean, "true"),
    key("log.cleanup.policy", Kind::List(&[]), "delete"),
    key("log.retention.bytes", Kind::Long(-1), "-1"),
    key("log.retention.ms", Kind::Long(-1), "604800000"),
    key("message.max.bytes", Kind::Int(0), "1048588"),
    key("min.insync.replicas", Kind::Int(1), "1"),
    key("num.partitions", Kind::Int(1), "1"),
    key("offsets.retention.minutes", Kind::Int(1), "10080"),
    // Health checks, such as Micronaut's, want to see this many brokers, and clients see one.
    key("offsets.topic.replication.factor", Kind::Int(1), "1"),
];

/// New values by name. `None` returns a setting to its default.
type Edits = BTreeMap<String, Option<String>>;

fn default_of(key: &Key) -> Config {
    let (name, value) = (key.name.to_owned(), key.default.map(str::to_owned));
    Config { name, value, source: DEFAULT, kind: key.kind.number(), ..Default::default() }
}

/// The value after an edit; `None` if it is removed.
fn edited(
    Edit { name, operation, value }: &Edit,
    present: &TopicSettings,
    version: MachineVersion,
) -> Result<Option<String>, SettingError> {
    if *operation == DELETE {
        return Ok(None);
    }
    let (kind, old) = (config_keys::key_named(name)?.kind, config_keys::value_of::<String>(present, name));
    let new = match (*operation, value, kind) {
        (SET, Some(value), _) => value.clone(),
        (APPEND, Some(value), Kind::List(_)) => format!("{old},{value}"),
        (SUBTRACT, Some(value), Kind::List(_)) => {
            let gone = config_keys::checked(name, value)?;
            old.split(',').filter(|item| !gone.contains(item)).collect::<Vec<_>>().join(",")
        }
        _ => return Err(SettingError::BadEdit { name: name.clone() }),
    };
    config_keys::checked_in(version, name, &new).map(Some)
}

impl View<'_> {
    /// Retention is shown as it applies, after policies.
    pub(super) fn configs_of(&self, topic: &Topic) -> Vec<Config> {
        let own = self.meta.topic_settings(topic.first);
        // Retention does not apply to a topic that is only compacted.
        let rules = self.meta.stream_rules(topic.first).filter(|_| own.deletes());
        let limit = |limit: Option<u64>| limit.and_then(|it| i64::try_from(it).ok()).unwrap_or(-1).to_string();
        let config = |key: &Key| {
            let set = own.values.get(key.name);
            let value = match (key.name, rules) {
                ("retention.ms", Some(rules)) => limit(rules.max_age_ms),
                ("retention.bytes", Some(rules)) => limit(rules.max_bytes),
                ("max.message.bytes", _) => config_keys::max_message_bytes(self.meta, topic.first).to_string(),
                _ => set.map(String::as_str).or(key.default)?.to_owned(),
            };
            let source = match set {
                Some(_) => OF_TOPIC,
                None if key.default == Some(&value) => DEFAULT,
                None => OF_BROKER,
            };
            Some(Config { value: Some(value), source, ..default_of(key) })
        };
        KEYS.iter().filter_map(config).collect()
    }

    fn broker_config(&self, key: &Key) -> Config {
        let default = Config { is_read_only: true, ..default_of(key) };
        let value = match key.name {
            "default.replication.factor" => Some(self.meta.factor().to_string()),
            name => self.defaults.value_of(name),
        };
        if value.is_none() || value == default.value { default } else { Config { value, source: OF_BROKER, ..default } }
    }

    fn configs(&self, Resource { kind, name, .. }: &Resource) -> Result<Vec<Config>, Failure> {
        match *kind {
            TOPIC if !self.sees_configs(name) => Err(Code::TOPIC_AUTHORIZATION_FAILED.into()),
            TOPIC => Ok(self.configs_of(&*self.topic(name).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?)),
            BROKER if !self.may_on_cluster(AclOperation::DescribeConfigs) => {
                Err(Code::CLUSTER_AUTHORIZATION_FAILED.into())
            }
            // The empty name asks for the cluster's dynamic defaults, of which there are none.
            BROKER if name.is_empty() => Ok(Vec::new()),
            BROKER if name.parse().is_ok_and(|id| BROKER_IDS.contains(&id)) => {
                Ok(BROKER_KEYS.iter().map(|key| self.broker_config(key)).collect())
            }
            _ => Err(Code::INVALID_REQUEST.because("only topics and broker 0 have settings")),
        }
    }

    pub(super) fn describe_configs(&self, request: &DescribeConfigsRequest) -> DescribeConfigsResponse {
        let describe = |resource: &Resource| {
            let found = self.configs(resource);
            let Failure { code, text } = found.as_ref().err().cloned().unwrap_or_default();
            let mut configs = found.unwrap_or_default();
            configs.retain(|it| resource.keys.as_ref().is_none_or(|keys| keys.is_empty() || keys.contains(&it.name)));
            for it in configs.iter_mut().filter(|_| request.with_synonyms) {
                it.synonyms = vec![Synonym { name: it.name.clone(), value: it.value.clone(), source: it.source }];
            }
            Described { code, text, kind: resource.kind, name: resource.name.clone(), configs }
        };
        // Repeating a resource must not multiply the size of the response.
        let mut seen = BTreeSet::new();
        let resources = request.resources.iter().filter(|it| seen.insert((it.kind, &it.name))).map(describe).collect();
        DescribeConfigsResponse { throttle_ms: 0, resources }
    }

    fn to_alter(&self, kind: i8, name: &str) -> Result<Permitted<std::sync::Arc<Topic>>, Failure> {
        match kind {
            TOPIC => Ok(self.changeable(Operation::AlterConfigs, name)?),
            _ => Err(Code::INVALID_REQUEST.because("only the settings of topics can be changed")),
        }
    }

    /// AlterConfigs. Each partition's stream has its own copy of the settings, and one command changes them all.
    pub(super) fn replace_configs(&self, request: &AlterConfigsRequest, changes: &mut Changes) -> AlterConfigsResponse {
        let alter = |(item, Replacement { kind, name, configs }): (usize, &Replacement)| {
            let Failure { code, text } = changes.make(item, request.validate_only, &|| {
                self.to_alter(*kind, name)?.and_then(|topic| {
                    let streams = topic.streams().collect();
                    Ok(wrapped(TopicCommand::replacing(
                        streams,
                        config_keys::of_request(configs, self.meta.version())?,
                    )))
                })
            });
            Altered { code, text, kind: *kind, name: name.clone() }
        };
        AlterConfigsResponse { throttle_ms: 0, resources: request.resources.iter().enumerate().map(alter).collect() }
    }

    /// IncrementalAlterConfigs. The command has only the edited settings, so concurrent edits of others are kept.
    pub(super) fn edit_configs(
        &self,
        request: &IncrementalAlterConfigsRequest,
        changes: &mut Changes,
    ) -> AlterConfigsResponse {
        let alter = |(item, Alteration { kind, name, edits }): (usize, &Alteration)| {
            // After a reassignment, Kafka's tool removes the brokers' throttles, of which there are none.
            if *kind == BROKER && edits.iter().all(|edit| edit.operation == DELETE) {
                return Altered { kind: *kind, name: name.clone(), ..Default::default() };
            }
            let Failure { code, text } = changes.make(item, request.validate_only, &|| {
                self.to_alter(*kind, name)?.and_then(|topic| {
                    let change = |edit: &Edit| {
                        Ok((
                            edit.name.clone(),
                            edited(edit, self.meta.topic_settings(topic.first), self.meta.version())?,
                        ))
                    };
                    // MirrorMaker removes each setting that has its default at the source, also those of a later Kafka.
                    let matters = |edit: &&Edit| edit.operation != DELETE || config_keys::key_named(&edit.name).is_ok();
                    let changes = edits.iter().filter(matters).map(change).collect::<Result<Edits, SettingError>>()?;
                    Ok(wrapped(TopicCommand::Configure {
                        streams: topic.streams().collect(),
                        replaces: false,
                        changes,
                    }))
                })
            });
            Altered { code, text, kind: *kind, name: name.clone() }
        };
        AlterConfigsResponse { throttle_ms: 0, resources: request.resources.iter().enumerate().map(alter).collect() }
    }
}
