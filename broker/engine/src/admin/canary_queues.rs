//! Sets up the queue and the Kafka stream to which this member's health probe (its canary) publishes test messages.
//!
//! Both are replicated, and led by this member.
//!
//! A new queue is led by the member that declares it. So a member that has lost the leadership, a replica or the
//! queue's quorum deletes the queue and declares it again.

use std::collections::BTreeMap;

use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{QueueId, SessionId};
use holdfast_machines::meta::{
    CANARY_TOPIC_PREFIX, CANARY_VHOST, MemberLifecycle, MetaCommand, MetaMachine, QueueType,
};
use holdfast_machines::{Machine, MachineVersion};

use crate::api::{AdminError, CanaryNeeds, CanaryReadiness};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::peer_protocol::raft_group_ids::group_of;

/// Removes the queue once the canary is turned off, also after a return to a release without canaries.
const EXPIRES_MS: i64 = 300_000;
/// Only its records expire. The stream is deleted when its member no longer needs it.
const TOPIC_MAX_AGE: &str = "5m";

pub(super) fn canary_readiness(needs: CanaryNeeds, cluster: &Cluster, cx: &Cx) -> CanaryReadiness {
    let Some(meta) = cluster.metadata().filter(|_| cluster.readiness.was_ready()) else {
        return CanaryReadiness::Idle("the member is not ready");
    };
    if cluster.is_frozen(cx) {
        CanaryReadiness::Idle("the cluster serves no clients")
    } else if meta.member(cluster.me()).is_none_or(|own| own.lifecycle != MemberLifecycle::Present) {
        CanaryReadiness::Idle("the member is leaving the cluster")
    } else if cluster.replicas.hosts().is_some_and(|host| host.is_draining()) {
        CanaryReadiness::Idle("the member is transferring its leaders")
    } else if cluster.alarms.cluster.any() {
        CanaryReadiness::Blocked(if cluster.alarms.cluster.disk { "a disk alarm" } else { "a memory alarm" })
    } else if canary_commands(needs, meta, cluster, cx).is_empty() {
        CanaryReadiness::Ready(meta.version())
    } else {
        CanaryReadiness::Unprepared
    }
}

/// The commands that prepare the canary, if they may be sent now.
pub(super) fn canary_preparation(
    needs: CanaryNeeds,
    cluster: &Cluster,
    cx: &Cx,
) -> Result<Vec<MetaCommand>, AdminError> {
    cluster.need_service(cx)?;
    // Without quorum, the commands of each probe would pile up.
    let meta = cluster.metadata().filter(|_| cluster.lease_fresh(cx));
    Ok(meta.map(|meta| canary_commands(needs, meta, cluster, cx)).unwrap_or_default())
}

/// Also deletes the queues of members that are down or leaving. Such a queue may have lost quorum, and would hold up
/// backups and the member's removal.
fn canary_commands(needs: CanaryNeeds, meta: &MetaMachine, cluster: &Cluster, cx: &Cx) -> Vec<MetaCommand> {
    let (own, vhost) = (&cx.config.name, meta.vhost(CANARY_VHOST));
    let leads = |queue: &QueueId| group_of(meta, *queue).is_some_and(|group| cluster.leaders.leads(group));
    let runs = |name: &str| {
        meta.members().any(|(_, it)| it.name == name && it.lifecycle == MemberLifecycle::Present && it.boot.is_some())
    };
    let wanted = wanted_queues(needs, own, meta.version());
    let is_useless = |name: &String, queue: &QueueId| match name.strip_prefix(CANARY_TOPIC_PREFIX).unwrap_or(name) {
        // That of an MQTT session ends with its probe.
        _ if meta.queue(*queue).is_some_and(|info| !info.durable) => false,
        member if member == own => !leads(queue) || !wanted.contains_key(name),
        member => !runs(member),
    };
    let useless = vhost.into_iter().flat_map(|vhost| &vhost.queues).filter(|(name, queue)| is_useless(name, queue));
    let mut commands: Vec<_> = useless.map(|(_, queue)| MetaCommand::DeleteQueue { queue: *queue }).collect();
    for (name, arguments) in wanted {
        if vhost.and_then(|vhost| vhost.queues.get(&name)).is_some_and(leads) {
            continue;
        }
        commands.push(MetaCommand::PutVhost { name: CANARY_VHOST.into() });
        commands.push(MetaCommand::DeclareQueueElsewhere {
            silent: cluster.member_view().silent_members(),
            vhost: CANARY_VHOST.into(),
            name,
            auto_delete: false,
            arguments,
            session: SessionId { boot: cluster.local.boot(), conn: 0 },
        });
    }
    commands
}

/// The arguments of a member's queues, by name.
fn wanted_queues(needs: CanaryNeeds, member: &str, version: MachineVersion) -> BTreeMap<String, Arguments> {
    let mut wanted = BTreeMap::new();
    if needs != CanaryNeeds::Nothing {
        let arguments = match version >= MachineVersion::QUEUE_LIMITS {
            true => Arguments::from([("x-expires", Value::I64(EXPIRES_MS))]),
            false => Arguments::default(),
        };
        wanted.insert(member.to_owned(), arguments);
    }
    if needs == CanaryNeeds::QueueAndTopic && version >= MachineVersion::CANARY_TOPICS {
        let arguments = [(QueueType::ARGUMENT, Value::string("stream")), ("x-max-age", Value::string(TOPIC_MAX_AGE))];
        wanted.insert(format!("{CANARY_TOPIC_PREFIX}{member}"), arguments.into());
    }
    wanted
}
