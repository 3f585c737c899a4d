//! Checks management API requests that create or configure Kafka topics, or that create or delete super streams
//! (RabbitMQ's partitioned streams).
//!
//! For a super stream, a user needs the permissions with which a client could declare, bind or delete the exchange and
//! each partition.

use std::collections::BTreeMap;

use holdfast_access::{Gate, Identity, Operation, Resource};
use holdfast_kafka::topics::{Catalog, RequestedTopic, View, config_keys};
use holdfast_machines::codec::Codec;
use holdfast_machines::ids::MemberId;
use holdfast_machines::meta::{MetaCommand, MetaMachine, NewSuperStream, TopicCommand, TopicSettings};
use holdfast_machines::{Machine, MachineVersion};

use crate::admin::management_requests::{MAX_ARGUMENTS_BYTES, bad, missing, streams_too_new};
use crate::admin::requests::refusal_of_metadata;
use crate::admin::{AdminError, AdminErrorKind};
use crate::api::{DesiredTopic, refused};
use crate::clients::topology::declare_limits::{charged, check_capacity_for_queue};
use crate::cluster::Cluster;
use crate::cluster::alarms::AlarmState;
use crate::cx::Cx;

pub(super) fn set_topic_config(
    meta: Option<&MetaMachine>,
    vhost: &str,
    name: &str,
    values: BTreeMap<String, String>,
) -> Result<MetaCommand, AdminError> {
    let meta = metadata_with_topics(meta)?;
    let stream = meta.vhost(vhost).and_then(|vhost| vhost.queues.get(name)).filter(|queue| meta.is_stream(**queue));
    let stream = *stream.ok_or_else(|| missing(format!("there is no stream '{name}' in vhost '{vhost}'")))?;
    let command = TopicCommand::replacing(vec![stream], checked_settings(values, meta)?);
    Ok(MetaCommand::Topics { command, silent: Vec::new() })
}

fn checked_settings(mut values: BTreeMap<String, String>, meta: &MetaMachine) -> Result<TopicSettings, AdminError> {
    for (key, value) in &mut values {
        *value = config_keys::checked_in(meta.version(), key, value).map_err(|error| bad(error.to_string()))?;
    }
    Ok(TopicSettings { values })
}

/// As for a Kafka client, the permission on the topic's name covers its parts.
pub(super) fn put_topic(
    user: &Identity,
    DesiredTopic { vhost, name, defaults, partitions, replicas, config }: DesiredTopic,
    cluster: &mut Cluster,
    cx: &mut Cx,
) -> Result<MetaCommand, AdminError> {
    let meta = metadata_with_topics(cluster.replicas.metadata())?;
    let gate = Gate::new(meta, user, &vhost);
    gate.admit(Operation::Declare, Resource::Name(&name))?;
    let defaults = &defaults.unwrap_or(cx.config.topic_defaults);
    let view = View { meta, vhost: &vhost, catalog: &Catalog::default(), checked: &Default::default(), gate, defaults };
    let shape = RequestedTopic { partitions, replicas, settings: checked_settings(config, meta)? };
    let planned = view.creation_or_change(&name, shape).map_err(|failure| {
        bad(failure.text.unwrap_or_else(|| format!("the user may not configure the partitions of topic '{name}'")))
    })?;
    let mut change = planned.into_inner();
    if let MetaCommand::Topics { command, silent } = &mut change {
        *silent = cluster.member_view().silent_members();
        if let Some(topic) = command.resulting_topic() {
            check_capacity(topic, meta, &mut cluster.alarms, cx)?;
        }
    }
    charged(change, Some(user), Some(meta), &mut cluster.alarms, cx).map_err(|refusal| bad(refusal.text))
}

/// Checks that the cluster has capacity for the partitions that do not exist yet.
fn check_capacity(
    new: &NewSuperStream,
    meta: &MetaMachine,
    alarms: &mut AlarmState,
    cx: &mut Cx,
) -> Result<(), AdminError> {
    let missing = meta.missing_partitions(new);
    let added = missing.len();
    if added > 0
        && let Some(why) = cx.config.budgets.queues.reached_after(meta, added as u64 - 1)
    {
        return Err(refused(AdminErrorKind::BadRequest, format!("there is no room for {added} partitions"), &why));
    }
    for name in missing {
        check_capacity_for_queue(&new.vhost, &name, true, Some(meta), alarms, cx)
            .map_err(|refusal| bad(refusal.text))?;
    }
    Ok(())
}

fn metadata_with_topics(metadata: Option<&MetaMachine>) -> Result<&MetaMachine, AdminError> {
    metadata.filter(|meta| meta.version() >= MachineVersion::KAFKA).ok_or_else(|| {
        let error = "topics and topic settings can be used once all members run this release";
        refused(AdminErrorKind::Unavailable, error, "finish the upgrade first")
    })
}

fn metadata_with_streams(metadata: Option<&MetaMachine>) -> Result<&MetaMachine, AdminError> {
    metadata.filter(|meta| meta.version() >= MachineVersion::STREAMS).ok_or_else(streams_too_new)
}

pub(super) fn create_super_stream(
    user: &Identity,
    new: NewSuperStream,
    silent: Vec<MemberId>,
    metadata: Option<&MetaMachine>,
    alarms: &mut AlarmState,
    cx: &mut Cx,
) -> Result<MetaCommand, AdminError> {
    let meta = metadata_with_streams(metadata)?;
    let gate = Gate::new(meta, user, &new.vhost);
    // First, so that the answer tells others nothing about what exists.
    gate.admit(Operation::Declare, Resource::Exchange(&new.name))?;
    meta.check_super_stream(&new).map_err(refusal_of_metadata)?;
    // Each partition gets a copy of the arguments.
    if new.arguments.to_bytes().len() * new.count() > MAX_ARGUMENTS_BYTES * 8 {
        return Err(bad(format!("the arguments of all partitions have more than {} bytes", MAX_ARGUMENTS_BYTES * 8)));
    }
    for (name, _) in new.exchanges() {
        gate.admit(Operation::Declare, Resource::Exchange(&name))?;
        gate.admit(Operation::RouteFrom, Resource::Exchange(&name))?;
    }
    for (_, name) in new.streams() {
        gate.admit(Operation::Declare, Resource::Name(&name))?;
        gate.admit(Operation::BindTo, Resource::Name(&name))?;
    }
    check_capacity(&new, meta, alarms, cx)?;
    charged(MetaCommand::CreateSuperStream { new, silent }, Some(user), metadata, alarms, cx)
        .map_err(|refusal| bad(refusal.text))
}

pub(super) fn delete_super_stream(
    user: &Identity,
    vhost: String,
    name: &str,
    metadata: Option<&MetaMachine>,
) -> Result<MetaCommand, AdminError> {
    let meta = metadata_with_streams(metadata)?;
    let gate = Gate::new(meta, user, &vhost);
    gate.admit(Operation::Delete, Resource::Exchange(name))?;
    if !meta.is_super_stream(&vhost, name) {
        return Err(missing(format!("there is no super stream '{name}' in vhost '{vhost}'")));
    }
    let (exchanges, partitions) = (meta.exchanges_of_super_stream(&vhost, name), meta.partitions_of(&vhost, name));
    let streams = partitions.iter().filter_map(|id| Some(&meta.queue(*id)?.name));
    exchanges
        .iter()
        .map(|name| Resource::Exchange(name))
        .chain(streams.map(|name| Resource::Name(name)))
        .try_for_each(|part| gate.admit(Operation::Delete, part).map(drop))?;
    Ok(MetaCommand::DeleteSuperStream { vhost, exchanges, partitions })
}
