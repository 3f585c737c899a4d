//! Handles the metadata requests of AMQP 1.0 links, such as looking up a queue or declaring a missing one.

use holdfast_access::{Operation, Resource};
use holdfast_amqp_codec::{FieldTable, ReplyCode, ShortStr};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{Destination, QueueType};
use holdfast_session::adapter::amqp1_links::{Declaration, LinkCall, ListedBinding, QueueAttributes};
use holdfast_session::{Call, Refusal, Reply};

use crate::amqp::convert_arguments_and_errors::{refusal_of, table_of};
use crate::clients::gate::ClientGate;
use crate::cluster::Cluster;
use crate::peer_protocol::raft_group_ids::group_of;

/// In the units of a [`holdfast_session::Turn`].
const LISTED_BINDING_WORK: usize = 8;

fn queue_named(vhost: &str, name: &ShortStr, cluster: &Cluster) -> Option<QueueId> {
    cluster.metadata()?.vhost(vhost)?.queues.get(name.as_str()).copied()
}

/// Turns [`LinkCall::EnsureQueue`] into a declare if the queue is missing, and other conditional calls likewise.
pub(in crate::clients) fn declare_if_missing(call: Call, vhost: &str, cluster: &Cluster) -> Call {
    match call {
        Call::Link(LinkCall::EnsureQueue(name)) if queue_named(vhost, &name, cluster).is_none() => {
            let arguments = FieldTable::default();
            Call::DeclareQueue { name, passive: false, durable: true, exclusive: false, auto_delete: false, arguments }
        }
        Call::Link(LinkCall::EnsureDeclared(queue)) if queue_named(vhost, &queue.name, cluster).is_none() => {
            let Declaration { name, exclusive, auto_delete, arguments } = *queue;
            Call::DeclareQueue { name, passive: false, durable: true, exclusive, auto_delete, arguments }
        }
        Call::Link(LinkCall::Jms(ref asked)) => {
            cluster.metadata().and_then(|meta| super::jms::needed_change(asked, vhost, meta)).unwrap_or(call)
        }
        other => other,
    }
}

pub(in crate::clients) fn reply_to(call: LinkCall, gate: ClientGate<'_>, cluster: &Cluster) -> Result<Reply, Refusal> {
    let (vhost, meta) = (gate.vhost(), gate.meta);
    Ok(match call {
        LinkCall::EnsureQueue(_) | LinkCall::EnsureDeclared(_) | LinkCall::Jms(_) => Reply::Done,
        LinkCall::Browse(_) => return Err(Refusal::new(ReplyCode::InternalError, "only a queue has messages")),
        LinkCall::CheckExchange(name) => {
            gate.admit(Operation::Publish, Resource::Exchange(name.as_str()))?;
            if !name.is_empty() {
                meta.exchange(vhost, name.as_str()).map_err(refusal_of)?;
            }
            Reply::Done
        }
        LinkCall::WatchTemporaryQueues => Reply::Done,
        LinkCall::Describe(name) => {
            Reply::Queue(queue_named(vhost, &name, cluster).and_then(|it| facts_of(it, cluster)))
        }
        LinkCall::Bindings { destination, is_queue } => {
            let name = destination.to_string();
            let destination = if is_queue { Destination::Queue { name } } else { Destination::Exchange { name } };
            let all = meta.vhost(vhost).and_then(|it| it.bindings.get(&destination)).into_iter().flatten();
            let all = all.inspect(|_| gate.client.session.turn().spend(LISTED_BINDING_WORK));
            let visible = all.filter(|it| gate.allows(Operation::Browse, Resource::Exchange(&it.source)));
            let bound = visible.filter_map(|it| {
                let (source, key) = (ShortStr::truncated(&it.source), ShortStr::new(it.routing_key.clone()).ok()?);
                Some(ListedBinding { source, key, arguments: table_of(&it.arguments) })
            });
            Reply::Bindings(bound.collect())
        }
    })
}

fn facts_of(queue: QueueId, cluster: &Cluster) -> Option<Box<QueueAttributes>> {
    let meta = cluster.metadata()?;
    let (info, group) = (meta.queue(queue)?, group_of(meta, queue)?);
    let (owner, replicated) = (cluster.replicas.transient_owner(group), meta.group(group));
    let announced = cluster.leaders.leader_of(group);
    let voters = replicated.into_iter().flat_map(|it| &it.voters).map(|voter| voter.member);
    Some(Box::new(QueueAttributes {
        durable: info.durable,
        exclusive: info.exclusive.is_some(),
        auto_delete: info.auto_delete,
        kind: QueueType::of(&info.arguments).name(),
        arguments: table_of(&info.arguments),
        leader: owner
            .or(announced)
            .or(replicated.map(|it| it.first_leader))
            .and_then(|it| cluster.member_view().name_of(it)),
        replicas: voters.chain(owner).filter_map(|member| cluster.member_view().name_of(member)).collect(),
    }))
}
