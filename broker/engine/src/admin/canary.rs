//! Gives this member's canary a replicated queue that the member leads.
//!
//! A new queue is led by the member that declares it. So a member that has lost the leadership, a replica or the
//! queue's quorum deletes the queue and declares it again.

use holdfast_queue::arguments::{Arguments, Value};
use holdfast_queue::ids::{QueueId, SessionId};
use holdfast_queue::meta::{CANARY_VHOST, MetaCommand, MetaMachine, Standing};
use holdfast_queue::{Machine, MachineVersion};

use crate::api::{AdminError, CanaryReadiness};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::protocol::groups::group_of;

/// Removes the queue once the canary is turned off, also after a return to a release without canaries.
const EXPIRES_MS: i64 = 300_000;

pub(super) fn canary_readiness(cluster: &Cluster, cx: &Cx) -> CanaryReadiness {
    let Some(meta) = cluster.metadata().filter(|_| cluster.readiness.was_ready()) else {
        return CanaryReadiness::Idle("the member is not ready");
    };
    if cluster.is_at_rest(cx) {
        CanaryReadiness::Idle("the cluster serves no clients")
    } else if meta.member(cluster.me()).is_none_or(|own| own.standing != Standing::Present) {
        CanaryReadiness::Idle("the member is leaving the cluster")
    } else if cluster.replicas.hosts().is_some_and(|host| host.is_draining()) {
        CanaryReadiness::Idle("the member is transferring its leaders")
    } else if cluster.alarms.cluster.any() {
        CanaryReadiness::Blocked(if cluster.alarms.cluster.disk { "a disk alarm" } else { "a memory alarm" })
    } else if canary_commands(meta, cluster, cx).is_empty() {
        CanaryReadiness::Ready
    } else {
        CanaryReadiness::Unprepared
    }
}

/// The commands that prepare the canary, if they may be sent now.
pub(super) fn canary_preparation(cluster: &Cluster, cx: &Cx) -> Result<Vec<MetaCommand>, AdminError> {
    cluster.need_service(cx)?;
    // Without quorum, the commands of each probe would pile up.
    let meta = cluster.metadata().filter(|_| cluster.lease_fresh(cx));
    Ok(meta.map(|meta| canary_commands(meta, cluster, cx)).unwrap_or_default())
}

/// Also deletes the queues of members that are down or leaving. Such a queue may have lost quorum, and would hold up
/// backups and the member's removal.
fn canary_commands(meta: &MetaMachine, cluster: &Cluster, cx: &Cx) -> Vec<MetaCommand> {
    let (own, vhost) = (&cx.config.name, meta.vhost(CANARY_VHOST));
    let leads = |queue: &QueueId| group_of(meta, *queue).is_some_and(|group| cluster.leaders.leads(group));
    let runs = |name: &String| {
        meta.members().any(|(_, it)| it.name == *name && it.standing == Standing::Present && it.boot.is_some())
    };
    let queues = vhost.into_iter().flat_map(|vhost| &vhost.queues);
    let useless = queues.filter(|(name, queue)| if *name == own { !leads(queue) } else { !runs(name) });
    let mut commands: Vec<_> = useless.map(|(_, queue)| MetaCommand::DeleteQueue { queue: *queue }).collect();
    if !vhost.and_then(|vhost| vhost.queues.get(own)).is_some_and(leads) {
        commands.push(MetaCommand::PutVhost { name: CANARY_VHOST.into() });
        commands.push(MetaCommand::DeclareQueueElsewhere {
            silent: cluster.roster().silent_members(),
            vhost: CANARY_VHOST.into(),
            name: own.clone(),
            auto_delete: false,
            arguments: match meta.version() >= MachineVersion::QUEUE_LIMITS {
                true => Arguments::from([("x-expires", Value::I64(EXPIRES_MS))]),
                false => Arguments::default(),
            },
            session: SessionId { boot: cluster.local.boot(), conn: 0 },
        });
    }
    commands
}
