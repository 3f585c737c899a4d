//! Expires the sessions of disconnected MQTT clients, and publishes their last-will messages.
//!
//! The leader of the metadata Raft group scans the sessions, and measures how long each client has been gone. A will is
//! published first and removed afterwards, so a new leader may publish it again. A new leader also restarts all timers.

use std::collections::BTreeMap;

use holdfast_access::{Gate, Identity, Operation, Permit, Resource};
use holdfast_amqp_codec::Properties;
use holdfast_journal::SpaceUse;
use holdfast_machines::DiskEffect;
use holdfast_machines::Publication;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{QueueId, RaftGroupId, SessionId};
use holdfast_machines::meta::mqtt_sessions::{ClientId, MqttSession, SessionCommand, Will};
use holdfast_machines::meta::{MetaCommand, MetaMachine};
use holdfast_machines::queue::QueueCommand;
use holdfast_machines::time::Instant;
use holdfast_session::mqtt_engine_calls::EXCHANGE;

use super::client_id_claims::name_client;
use super::replica_memory_limits::ReplicaMemory;
use crate::amqp::convert_arguments_and_errors::arguments_of;
use crate::amqp::routing_headers::{OVERHEAD_BYTES, property_of};
use crate::clients::Commands;
use crate::clients::connections::flow_control::is_full_transient;
use crate::clients::gate::audit::Audit;
use crate::clients::gate::route;
use crate::cluster::disk_owner::{DiskDemand, Disks, Room};
use crate::cluster::{Cluster, stop_serving_on_takeover};
use crate::command_waiters::{Tracked, TrackedRequest, Waiter};
use crate::cx::Cx;
use crate::io::audit::{AuditLevel, AuditOutcome, AuditRecord};
use crate::peer_protocol::raft_group_ids::group_of;

/// The work of a tick. A session that is looked at counts 1, and a command [`COMMAND_WORK`].
const TICK_WORK: usize = 4096;
const COMMAND_WORK: usize = 8;

/// What was begun last for a session without a client.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Nothing,
    Retain,
    Route,
    RemoveWill,
    Expire,
}

struct OfflineSession {
    since: Instant,
    step: Step,
    /// The copies of the will that are not stored yet.
    unstored: usize,
}

#[derive(Default)]
pub(in crate::clients) struct SessionExpiryScan {
    cursor: ClientId,
    /// The metadata index at the start of the last walk. While no client is absent, the next walk waits for a new one.
    walked_at: Option<u64>,
    /// By the last holder. What a walk does not move from `earlier` to `seen` is forgotten.
    seen: BTreeMap<SessionId, OfflineSession>,
    earlier: BTreeMap<SessionId, OfflineSession>,
}

impl OfflineSession {
    fn next_step(&self, session: &MqttSession, now: Instant) -> Option<Step> {
        let has_lasted = |seconds: u32| now.since(self.since).as_secs() >= u64::from(seconds);
        match (&session.will, self.step) {
            _ if self.unstored > 0 => None,
            (Some(will), Step::Nothing) if has_lasted(will.delay_s.min(session.expiry_s)) => {
                Some(if will.retain { Step::Retain } else { Step::Route })
            }
            (Some(_), Step::Retain) => Some(Step::Route),
            (Some(_), Step::Route) => Some(Step::RemoveWill),
            (None, step) if step != Step::Expire && has_lasted(session.expiry_s) => Some(Step::Expire),
            _ => None,
        }
    }
}

/// The error is the audit record of a will whose user has lost the permission to publish it. A will without a stored
/// user was checked when its client connected.
fn admit<'a>(will: &'a Will, id: &ClientId, meta: &MetaMachine) -> Result<Permit<'a>, Box<AuditRecord>> {
    let mut identity = will.user.as_ref().map_or_else(Identity::broker, |user| Identity::stored(user, &[]));
    name_client(&mut identity, &id.name);
    let topic = Resource::Topic(&will.message.routing_key);
    Gate::new(meta, &identity, &id.vhost).admit(Operation::Publish, topic).map_err(|_| {
        Box::new(AuditRecord {
            source: identity.source.name().to_owned(),
            user: identity.name,
            protocol: "MQTT",
            action: "publish",
            vhost: id.vhost.clone(),
            object: EXCHANGE.to_owned(),
            ..AuditRecord::default()
        })
    })
}

fn routes_of(permit: Permit<'_>, will: &Message, vhost: &str, meta: &MetaMachine, cx: &Cx) -> Vec<QueueId> {
    let (properties, mut queues) = (Properties::parse(will.properties.clone()).unwrap_or_default(), Vec::new());
    let publication = Publication {
        vhost,
        exchange: EXCHANGE,
        routing_keys: &[&will.routing_key],
        headers: &|| arguments_of(&properties.headers().ok().flatten().unwrap_or_default()),
        property: &|name| property_of(&properties, name),
        candidate: holdfast_machines::Candidate::of(&properties),
        draw: cx.now.0,
        by_broker: false,
    };
    route(permit, &publication, meta, &mut queues).map(|_| queues).unwrap_or_default()
}

/// Whether the disks have room for the copies of a will. If so, they are added to `demand`, which has the earlier ones of
/// this tick. A will without room stays in its session.
fn has_room(
    copies: &[(SessionId, QueueId, Message)],
    demand: &mut DiskDemand,
    meta: &MetaMachine,
    cluster: &Cluster,
) -> bool {
    let stored = copies.iter().filter_map(|(_, queue, will)| Some((group_of(meta, *queue)?, will)));
    let (mut with_these, mut has_room) = (None, true);
    for (group, will) in stored {
        if cluster.replicas.transient_owner(group).is_none() {
            with_these.get_or_insert_with(|| demand.clone()).add(group, DiskEffect::bytes_of(will), cluster);
        } else if cluster.transient_overdraft.is_used_up() {
            has_room &= !is_full_transient(group, cluster);
        }
    }
    let Some(with_these) = with_these.filter(|_| has_room) else { return has_room };
    has_room = Disks(cluster).room_for(&with_these, SpaceUse::FirstMessage) == Room::Now;
    if has_room {
        *demand = with_these;
    }
    has_room
}

impl SessionExpiryScan {
    pub(in crate::clients) fn will_stored(&mut self, of: SessionId) {
        if let Some(absence) = self.seen.get_mut(&of).or(self.earlier.get_mut(&of)) {
            absence.unstored = absence.unstored.saturating_sub(1);
        }
    }

    pub(super) fn tick(
        &mut self,
        audit: &mut Audit,
        memory: &mut ReplicaMemory,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        if !cluster.leaders.leads(RaftGroupId::META) {
            *self = Self::default();
            return;
        }
        let serves = cluster.lease_fresh(cx)
            && cluster.registered()
            && stop_serving_on_takeover::why_closed(cluster.metadata()).is_none();
        let Some(meta) = cluster.metadata().filter(|_| serves) else { return };
        let index = cluster.freshness.applied();
        if self.cursor == ClientId::default() && self.walked_at.replace(index) == Some(index) && self.earlier.is_empty()
        {
            return;
        }
        let (mut work, mut changes, mut copies) = (0, Vec::new(), Vec::new());
        let mut demand = DiskDemand::default();
        for (id, session) in meta.mqtt_sessions_after(&std::mem::take(&mut self.cursor)) {
            let holder = session.holder;
            if !meta.is_mqtt_client_connected(session) {
                let known = self.earlier.remove(&holder).unwrap_or(OfflineSession {
                    since: cx.now,
                    step: Step::Nothing,
                    unstored: 0,
                });
                let absence = self.seen.entry(holder).or_insert(known);
                let change = |command| MetaCommand::Mqtt { id: id.clone(), holder, command };
                let mut step = absence.next_step(session, cx.now);
                let due = session.will.as_ref().filter(|_| matches!(step, Some(Step::Retain | Step::Route)));
                let permit = due.map(|will| admit(will, id, meta)).transpose().unwrap_or_else(|denial| {
                    let record = (cx.config.audit >= AuditLevel::Changes).then_some(*denial);
                    audit.record(record, AuditOutcome::Denied, &format!("the will of client id '{}'", id.name));
                    step = Some(Step::RemoveWill);
                    None
                });
                let (step_before, copies_before) = (absence.step, copies.len());
                match (step.inspect(|step| absence.step = *step), due.zip(permit)) {
                    (Some(Step::RemoveWill), _) => changes.push(change(SessionCommand::WillSent)),
                    (Some(Step::Expire), _) => changes.push(change(SessionCommand::Expire)),
                    (Some(Step::Retain), Some((will, _))) => {
                        let Message { routing_key, body, .. } = &will.message;
                        let queue = meta.retained_queue(&id.vhost).filter(|queue| {
                            body.is_empty() || memory.admits_retained(*queue, routing_key, &mut 0, cluster, cx)
                        });
                        copies.extend(queue.map(|queue| (holder, queue, will.message.clone())))
                    }
                    (Some(Step::Route), Some((will, permit))) => copies.extend(
                        routes_of(permit, &will.message, &id.vhost, meta, cx)
                            .into_iter()
                            .map(|queue| (holder, queue, will.message.clone())),
                    ),
                    _ => {}
                }
                if !has_room(&copies[copies_before..], &mut demand, meta, cluster) {
                    work += copies.len() - copies_before;
                    copies.truncate(copies_before);
                    absence.step = step_before;
                }
            }
            work += 1;
            if work + (changes.len() + copies.len()) * COMMAND_WORK >= TICK_WORK {
                self.cursor = id.clone();
                break;
            }
        }
        for command in changes {
            cluster.ask_metadata(command, Waiter::Nobody);
        }
        for (of, queue, message) in copies {
            self.send_copy(of, queue, message, commands, cluster);
        }
        if self.cursor == ClientId::default() {
            self.earlier = std::mem::take(&mut self.seen);
        }
    }

    /// As for a `PUBACK`, only durable queues are waited for.
    fn send_copy(
        &mut self,
        of: SessionId,
        queue: QueueId,
        message: Message,
        commands: &mut Commands,
        cluster: &mut Cluster,
    ) {
        let target = cluster.metadata().and_then(|meta| Some((group_of(meta, queue)?, super::copies_for(queue, meta))));
        let (Some((group, copies)), Some(absence)) = (target, self.seen.get_mut(&of)) else { return };
        let is_durable = cluster.replicas.transient_owner(group).is_none();
        absence.unstored += usize::from(is_durable);
        let awaited =
            TrackedRequest { tracked: Tracked::Will { of: is_durable.then_some(of) }, waiter: Waiter::Nobody };
        let size = OVERHEAD_BYTES + message.properties.len() + message.body.len();
        commands.track_request(group, QueueCommand::Offer { queue, message }, size, awaited, copies, cluster);
    }
}
