//! Keeps MQTT client ids unique across the cluster. Each connection claims its id in the cluster's metadata, and
//! releases the id on disconnect.

use holdfast_access::{Identity, Operation, Resource};
use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_machines::ids::{QueueId, SessionId};
use holdfast_machines::meta::mqtt_sessions::{ClientId, MqttSession, MqttSessionOptions, SessionCommand, Will};
use holdfast_machines::meta::{Binding, ClientIdInKeys, Cost, Destination, MetaCommand, MetaMachine};
use holdfast_machines::queue::mqtt_state::{MqttRequest, OfflineLimit};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::mqtt_engine_calls::{Connect, EXCHANGE, MqttReply, TAKEN_OVER, without_share};
use holdfast_session::{Call, Refusal};

use super::earlier_wills::step_before_claim;
use super::state_machine_conversions::stored_message;
use super::{MqttSessions, NextStep, declare_retained, queue_is_gone};
use crate::amqp::convert_arguments_and_errors::{refusal_of, table_of};
use crate::clients::Connections;
use crate::clients::connections::session_state::Client;
use crate::clients::gate::ClientGate;
use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::ConnId;

/// How long a claim waits for the will of its predecessor, which a queue without quorum can hold up.
const WILL_WITHIN: Duration = Duration::from_secs(5);
const LOOK_AT_WITHHELD_EVERY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Asked,
    Granted,
    Released,
}

pub(super) struct ClientIdClaim {
    pub id: ClientId,
    pub max_backlog_bytes: u64,
    /// See [`super::retained_writes`].
    pub idle_deletions: u32,
    offline_limit: OfflineLimit,
    since: Instant,
    /// Who had the id at `since`.
    predecessor: Option<SessionId>,
    stage: Stage,
    /// The client had hung up before this connection resumed its session. It may have used a later connection since.
    is_abandoned: bool,
    /// See [`Entitlement::Unproven`].
    awaits_proof: bool,
}

impl ClientIdClaim {
    fn new(id: ClientId, connect: &Connect, stage: Stage, meta: &MetaMachine, since: Instant) -> Self {
        let predecessor = meta.mqtt_session(&id).map(|session| session.holder);
        let offline_limit = OfflineLimit { messages: connect.offline.max_messages, bytes: connect.offline.max_bytes };
        let max_backlog_bytes = connect.max_backlog_bytes;
        Self {
            id,
            max_backlog_bytes,
            idle_deletions: 0,
            offline_limit,
            since,
            predecessor,
            stage,
            is_abandoned: false,
            awaits_proof: false,
        }
    }

    /// Frees the id for the client's next connection. This one was told that there is no session, so none is kept.
    fn end_predecessor(&mut self, user: String) -> SessionCommand {
        (self.awaits_proof, self.stage) = (false, Stage::Asked);
        SessionCommand::ClaimWith {
            options: MqttSessionOptions { user, skips_qos_0: false },
            clean_start: true,
            expiry_s: 0,
            will: None,
            is_forced: false,
            predecessor: self.predecessor,
        }
    }
}

/// Makes an identity that of an MQTT client.
pub(super) fn name_client(identity: &mut Identity, client_id: &str) {
    identity.client_id = Some(ClientIdInKeys::new(&holdfast_mqtt::swap(client_id)).into());
}

/// Whether the user may publish or subscribe to any topic under this client id.
fn has_any_topic_permission(id: &ClientId, gate: ClientGate<'_>) -> bool {
    let may_have_queue = || {
        let needed = [Operation::Declare, Operation::BindTo, Operation::Consume];
        needed.into_iter().all(|operation| gate.allows(operation, Resource::Queue(&id.queue_name())))
    };
    // The HTTP back end is asked about subscribing only if it denies publishing.
    let is_undecided = || gate.client.endpoint.identity.delegation().is_some_and(|it| it.was_undecided());
    gate.allows(Operation::Publish, Resource::SomeTopic)
        || (!is_undecided() && gate.allows(Operation::RouteFrom, Resource::SomeTopic) && may_have_queue())
}

/// Whether a user may have a client id.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Entitlement {
    Granted,
    /// The user may neither publish nor subscribe.
    Denied,
    /// Another user has the id, and the HTTP back end, which decides only on single topics, has allowed this one
    /// none yet. A refusal would let anybody lock a device out by connecting first. So the client connects without the
    /// id, and takes it over after its first permitted topic.
    Unproven,
}

fn entitlement(id: &ClientId, gate: ClientGate<'_>) -> Entitlement {
    if !has_any_topic_permission(id, gate) {
        return Entitlement::Denied;
    }
    let (meta, identity) = (gate.meta, &gate.client.endpoint.identity);
    let is_of_another = |it: &&MqttSession| !it.options.user.is_empty() && it.options.user != identity.name;
    let is_in_use =
        |it: &&MqttSession| meta.is_mqtt_client_connected(it) || it.will.is_some() || meta.mqtt_queue(id).is_some();
    let contested = meta.mqtt_session(id).filter(is_of_another).filter(is_in_use);
    let Some((session, delegation)) = contested.zip(identity.delegation()) else { return Entitlement::Granted };
    // A device that has only changed its user is allowed the topics of its session.
    let written = session.will.as_ref().map_or(&b"#"[..], |will| &will.message.routing_key);
    let read = subscriptions(id, meta).next().map_or(&b"#"[..], |it| without_share(&it.routing_key));
    let is_proven = delegation.has_allowed_a_topic()
        || gate.allows(Operation::Publish, Resource::Topic(written))
        || gate.allows(Operation::RouteFrom, Resource::Topic(read));
    if is_proven { Entitlement::Granted } else { Entitlement::Unproven }
}

fn abandoned() -> Refusal {
    Refusal::new(
        ReplyCode::ConnectionForced,
        "the client has disconnected before CONNACK, so its stored session is kept as it is",
    )
}

/// Whoever has a client id can read and delete its queue.
fn check_queue(queue: QueueId, gate: ClientGate<'_>) -> Result<(), Refusal> {
    let name = gate.meta.queue(queue).map_or("", |queue| &queue.name);
    gate.admit(Operation::TakeOver, Resource::Queue(name)).map(drop)
}

fn subscriptions<'a>(id: &ClientId, meta: &'a MetaMachine) -> impl Iterator<Item = &'a Binding> {
    let all = meta.vhost(&id.vhost).and_then(|vhost| vhost.bindings.get(&Destination::Queue { name: id.queue_name() }));
    all.into_iter().flatten().filter(|binding| binding.source == EXCHANGE)
}

/// A client id whose will, queue and subscriptions the user is permitted.
pub(super) struct AdmittedClaim {
    id: ClientId,
    entitlement: Entitlement,
}

/// Checks the permissions for a claim.
pub(super) fn admit(connect: &Connect, gate: ClientGate<'_>) -> Result<AdmittedClaim, Refusal> {
    let id = ClientId { vhost: gate.vhost().to_owned(), name: connect.client_id.as_str().to_owned() };
    check(connect, &id, gate)?;
    Ok(AdmittedClaim { entitlement: entitlement(&id, gate), id })
}

fn check(connect: &Connect, id: &ClientId, gate: ClientGate<'_>) -> Result<(), Refusal> {
    let meta = gate.meta;
    if meta.version() < MachineVersion::MQTT {
        return Err(Refusal::new(ReplyCode::ConnectionForced, "MQTT is available once all members run this release"));
    }
    if let Some(will) = &connect.will {
        gate.admit(Operation::Publish, Resource::Topic(will.message.routing_key.as_bytes()))?;
    }
    meta.mqtt_queue(id).map_or(Ok(()), |queue| check_queue(queue, gate))?;
    let resumes = !connect.clean_start && meta.is_mqtt_session_kept(id);
    subscriptions(id, meta)
        .filter(|_| resumes)
        .try_for_each(|it| gate.admit(Operation::RouteFrom, Resource::Topic(without_share(&it.routing_key))).map(drop))
}

/// Checks the capacity here too, so that a refused will is not written to the log.
fn command_to_claim(
    &ClientIdClaim { ref id, predecessor, .. }: &ClientIdClaim,
    connect: &Connect,
    is_forced: bool,
    ClientGate { client, meta, .. }: ClientGate<'_>,
    cx: &Cx,
) -> Result<SessionCommand, Refusal> {
    let (identity, &Connect { clean_start, expiry_s, .. }) = (&client.endpoint.identity, connect);
    let user = identity.stored_name().filter(|_| meta.version() >= MachineVersion::WILL_USERS);
    let will = connect.will.as_ref().map(|it| {
        let message = stored_message(&it.message);
        Box::new(Will { message, retain: it.retain, delay_s: it.delay_s, user: user.map(str::to_owned) })
    });
    if meta.version() < MachineVersion::OWNED_TOPOLOGY {
        return Ok(SessionCommand::Claim { clean_start, expiry_s, will, is_forced });
    }
    let terms =
        MqttSessionOptions { user: identity.name.clone(), skips_qos_0: connect.offline.skips_qos_0 && expiry_s > 0 };
    let new = MqttSession { holder: client.id, is_released: false, is_resumed: false, expiry_s, will, options: terms };
    let bytes = meta.check_session_budget(id, &new).map_err(refusal_of)?;
    // The client of a queue must get in, since it can empty the queue and unsubscribe.
    if let Err(refusal) = meta.check_cost(new.owner(id), Cost { bytes, groups: 0 }, cx.config.budgets.topology())
        && meta.mqtt_queue(id).is_none()
    {
        return Err(refusal_of(refusal));
    }
    Ok(SessionCommand::ClaimWith {
        options: new.options,
        clean_start,
        expiry_s,
        will: new.will,
        is_forced,
        predecessor,
    })
}

impl MqttSessions {
    pub(super) fn claim(
        &mut self,
        connect: &Connect,
        gate: ClientGate<'_>,
        cluster: &Cluster,
        cx: &Cx,
    ) -> Result<NextStep, Refusal> {
        let ClientGate { client, meta, .. } = gate;
        let AdmittedClaim { id, entitlement } = admit(connect, gate)?;
        if entitlement != Entitlement::Granted {
            return self.withhold(AdmittedClaim { id, entitlement }, connect, client, meta, cx);
        }
        if connect.will.as_ref().is_some_and(|will| will.retain) && meta.retained_queue(&id.vhost).is_none() {
            return Ok(declare_retained(client, cluster));
        }
        let claim = self
            .claims
            .entry(client.id)
            .or_insert_with(|| ClientIdClaim::new(id.clone(), connect, Stage::Asked, meta, cx.now));
        let is_forced = cx.now.since(claim.since) >= WILL_WITHIN;
        Ok(match meta.mqtt_session(&id) {
            Some(own) if own.holder == client.id => {
                claim.stage = Stage::Granted;
                claim.is_abandoned = own.is_resumed && client.session.has_hung_up();
                let bindings = subscriptions(&id, meta)
                    .filter_map(|it| Some((ShortStr::new(it.routing_key.clone()).ok()?, table_of(&it.arguments))));
                let bindings = meta.mqtt_queue(&id).filter(|_| own.is_resumed).map(|_| bindings.collect());
                NextStep::Reply(MqttReply::Claimed {
                    is_resumed: own.is_resumed,
                    queue: ShortStr::truncated(&id.queue_name()),
                    bindings,
                })
            }
            Some(old) if !is_forced && old.is_released && old.will.as_ref().is_some_and(|will| will.delay_s == 0) => {
                NextStep::Wait
            }
            // The stored session may be that of a later connection.
            Some(old) if connect.clean_start && old.expiry_s > 0 && client.session.has_hung_up() => {
                return Err(abandoned());
            }
            _ => {
                let command = command_to_claim(claim, connect, is_forced, gate, cx)?;
                if let SessionCommand::ClaimWith { options, will: Some(will), is_forced: false, .. } = &command
                    && let Some(step) = step_before_claim(&id, &options.user, will, meta, cluster)
                {
                    return Ok(step);
                }
                NextStep::Metadata(Box::new(MetaCommand::Mqtt { id, holder: client.id, command }))
            }
        })
    }

    /// Fences a connection whose client id another one has taken. If its client has hung up, it lives on to finish its
    /// publishes, but must leave the session alone: it would open QoS 2 exchanges that the client has completed since, or
    /// remove a subscription that the client has renewed.
    pub(super) fn check_holder(&self, ClientGate { client, meta, .. }: ClientGate<'_>) -> Result<(), Refusal> {
        let claim = self.claims.get(&client.id).filter(|_| !self.withheld.contains(&client.id));
        if claim.is_some_and(|claim| meta.mqtt_session(&claim.id).is_none_or(|session| session.holder != client.id)) {
            return Err(Refusal::new(ReplyCode::ConnectionForced, TAKEN_OVER));
        }
        Ok(())
    }

    /// Whether a connection may change the session's subscriptions or exchanges.
    pub(super) fn check_change(&self, gate: ClientGate<'_>) -> Result<(), Refusal> {
        if self.claims.get(&gate.client.id).is_some_and(|claim| claim.is_abandoned) {
            return Err(abandoned());
        }
        self.check_holder(gate)
    }

    /// [`Self::check_change`] for the methods of AMQP that an MQTT connection uses.
    pub(in crate::clients) fn check_call(&self, call: &Call, gate: ClientGate<'_>) -> Result<(), Refusal> {
        match call {
            Call::DeclareQueue { .. } | Call::BindQueue { .. } | Call::UnbindQueue { .. } => self.check_change(gate),
            _ => Ok(()),
        }
    }

    pub(super) fn session_queue(&self, gate: ClientGate<'_>) -> Result<QueueId, Refusal> {
        self.claims.get(&gate.client.id).and_then(|claim| gate.meta.mqtt_queue(&claim.id)).ok_or_else(queue_is_gone)
    }

    /// Checks the permissions to resume a session, and returns its queue.
    pub(super) fn admit_resume(&self, gate: ClientGate<'_>) -> Result<QueueId, Refusal> {
        let queue = self.session_queue(gate)?;
        check_queue(queue, gate)?;
        Ok(queue)
    }

    pub(super) fn request_to_resume(&self, holder: SessionId, meta: &MetaMachine) -> MqttRequest {
        let limit = self.claims.get(&holder).map(|claim| claim.offline_limit).unwrap_or_default();
        match limit != OfflineLimit::default() && meta.version() >= MachineVersion::OWNED_TOPOLOGY {
            true => MqttRequest::ResumeWithin { holder, limit },
            false => MqttRequest::Resume { holder },
        }
    }

    /// A client that has lost its id, or the permission to delete the queue, counts as disconnected.
    pub(super) fn unsubscribe(&self, queue: &str, gate: ClientGate<'_>) -> NextStep {
        let (ClientGate { client, meta, .. }, holder) = (gate, gate.client.id);
        if let Some(ClientIdClaim { id, .. }) = self.claims.get(&holder)
            && let Some(subscriber) = client.endpoint.identity.client_id.as_ref().map(|id| id.digest)
            && meta.mqtt_session(id).is_some_and(|session| session.holder == holder)
            && meta.is_shared_subscriber(&id.vhost, queue, subscriber)
            && gate.allows(Operation::Delete, Resource::Queue(queue))
        {
            let command = SessionCommand::Unsubscribe { queue: queue.to_owned(), subscriber };
            return NextStep::Metadata(Box::new(MetaCommand::Mqtt { id: id.clone(), holder, command }));
        }
        NextStep::Reply(MqttReply::Done)
    }

    /// Such a user may connect, as health checks do, but leaves nothing in the way of the id's real owner.
    fn withhold(
        &mut self,
        AdmittedClaim { id, entitlement }: AdmittedClaim,
        connect: &Connect,
        client: &Client,
        meta: &MetaMachine,
        cx: &Cx,
    ) -> Result<NextStep, Refusal> {
        let is_in_use = meta.mqtt_session(&id).is_some_and(|session| meta.is_mqtt_client_connected(session));
        let awaits_proof = entitlement == Entitlement::Unproven;
        if !awaits_proof && (is_in_use || meta.mqtt_queue(&id).is_some()) {
            let (user, name) = (&client.endpoint.identity.name, &id.name);
            let text = format!("user '{user}' may neither publish nor subscribe, and cannot take client id '{name}'");
            return Err(Refusal::new(ReplyCode::AccessRefused, text));
        }
        let private = ClientId { name: format!("auto-{:x}-{}", client.id.boot.0, client.id.conn), ..id.clone() };
        if let Some(delegation) = client.endpoint.identity.delegation() {
            delegation.set_queue_alias(private.queue_name(), id.queue_name());
        }
        let claim = ClientIdClaim { awaits_proof, ..ClientIdClaim::new(id, connect, Stage::Released, meta, cx.now) };
        self.claims.insert(client.id, claim);
        self.withheld.insert(client.id);
        Ok(NextStep::Reply(MqttReply::Withheld { queue: ShortStr::truncated(&private.queue_name()) }))
    }

    /// A client that has got permissions since its `CONNECT` must not go on without the session that it has asked for.
    pub(super) fn close_newly_permitted(&mut self, connections: &mut Connections, cluster: &mut Cluster, cx: &Cx) {
        if cluster.metadata().is_none() || cx.now < self.next_look_at_withheld {
            return;
        }
        self.next_look_at_withheld = cx.now + LOOK_AT_WITHHELD_EVERY;
        for holder in &self.withheld {
            let conn = ConnId(holder.conn);
            let Some((claim, gate)) = self.claims.get_mut(holder).zip(connections.gate(conn, cluster, cx).ok()) else {
                continue;
            };
            let identity = &gate.client.endpoint.identity;
            if claim.awaits_proof {
                if identity.delegation().is_some_and(|it| it.has_allowed_a_topic()) {
                    let command = claim.end_predecessor(identity.name.clone());
                    cluster.ask_metadata(
                        MetaCommand::Mqtt { id: claim.id.clone(), holder: *holder, command },
                        Waiter::Nobody,
                    );
                    connections.close_client(conn, "the client id is taken over from another user: connect again", cx);
                }
            } else if has_any_topic_permission(&claim.id, gate) {
                connections.close_client(conn, "the user's permissions have changed: connect again", cx);
            }
        }
    }

    pub(super) fn release(&mut self, client: &Client, keeps_will: bool, expiry_s: Option<u32>, cluster: &mut Cluster) {
        let holder = client.id;
        // The metadata do not know the user of every will.
        let keeps_will = keeps_will && !cluster.metadata().is_some_and(|meta| client.endpoint.has_lost_user(meta));
        let Some(claim) = self.claims.get_mut(&holder).filter(|claim| claim.stage != Stage::Released) else { return };
        let command = SessionCommand::Release { keeps_will: keeps_will && claim.stage == Stage::Granted, expiry_s };
        claim.stage = Stage::Released;
        cluster.ask_metadata(MetaCommand::Mqtt { id: claim.id.clone(), holder, command }, Waiter::Nobody);
    }

    pub(in crate::clients) fn connection_ended(&mut self, client: &Client, cluster: &mut Cluster) {
        self.release(client, true, None, cluster);
        self.claims.remove(&client.id);
        self.withheld.remove(&client.id);
        self.retaining.remove(&client.id);
    }

    /// Catches up with the take-overs in a snapshot of the metadata.
    pub(crate) fn close_displaced(&self, connections: &mut Connections, cluster: &Cluster, cx: &Cx) {
        let Some(meta) = cluster.metadata() else { return };
        for (holder, claim) in self.claims.iter().filter(|(_, claim)| claim.stage == Stage::Granted) {
            if meta.mqtt_session(&claim.id).is_none_or(|session| session.holder != *holder || session.is_released) {
                connections.lose_client_id(ConnId(holder.conn), cx);
            }
        }
    }
}
