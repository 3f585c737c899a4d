//! Handles the requests that MQTT sessions make to the broker's engine.
//!
//! A request that needs a change of the metadata is made again once this member has applied the change.
//!
//! | file | holds |
//! |---|---|
//! | `client_id_claims` | client ids, and the permissions to take one |
//! | `earlier_wills` | the will of a device that returns under another client id |
//! | `http_auth_preflight` | what the HTTP back end must decide before a call |
//! | `state_machine_conversions` | between the session's types and those of the machines |
//! | `session_expiry_and_wills` | the wills and the expiry of sessions, on the leader of the metadata |
//! | `retained_writes` | batches of retained messages |
//! | `retained_read_budget` | retained messages on their way to subscribers |
//! | `slow_subscribers` | clean sessions whose clients fall behind |
//! | `offline_qos0` | absent sessions that keep no QoS 0 |
//! | `replica_memory_limits` | the limits for retained topics and the state of QoS 2 |
//! | `client_counts` | the number of connected clients |

mod client_counts;
mod client_id_claims;
mod earlier_wills;
mod http_auth_preflight;
pub(in crate::clients) mod offline_qos0;
pub(crate) mod replica_memory_limits;
mod retained_read_budget;
mod retained_writes;
mod session_expiry_and_wills;
mod slow_subscribers;
mod state_machine_conversions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{Incarnation, QueueId, SessionId};
use holdfast_machines::meta::mqtt_sessions::RETAINED_QUEUE;
use holdfast_machines::meta::{MetaCommand, MetaMachine};
use holdfast_machines::queue::mqtt_state::{MqttRequest, Search};
use holdfast_machines::queue::{QueueCommand, QueueReply};
use holdfast_machines::time::Instant;
use holdfast_session::mqtt_engine_calls::{MqttCall, MqttReply, Storage, SysValues};
use holdfast_session::{Refusal, Reply};

use crate::amqp::routing_headers::OVERHEAD_BYTES;
use crate::clients::connections::ClientChannel;
use crate::clients::connections::session_state::Client;
use crate::clients::consumers::BACKLOG_BYTES;
use crate::clients::gate::ClientGate;
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::cluster::disk_alarm_scope::Destination;
use crate::command_waiters::{Continuation, MqttContinuation, Tracked, TrackedRequest, Waiter};
use crate::cx::Cx;
use crate::peer_protocol::raft_group_ids::group_of;
pub(in crate::clients) use state_machine_conversions::stored_mark;
use state_machine_conversions::{reply_of, stored_steps};

#[derive(Default)]
pub(crate) struct MqttSessions {
    claims: BTreeMap<SessionId, client_id_claims::ClientIdClaim>,
    /// The connections that have not got their client ids, for lack of permissions.
    withheld: BTreeSet<SessionId>,
    next_look_at_withheld: Instant,
    retaining: BTreeMap<SessionId, retained_writes::RetainResults>,
    retained_reads: retained_read_budget::RetainedReadBudget,
    client_counts: client_counts::ClientCounts,
    pub(crate) memory: replica_memory_limits::ReplicaMemory,
    /// Calls that are made again at the next tick.
    deferred: Vec<(ClientChannel, MqttCall)>,
    pub(in crate::clients) expiry_scan: session_expiry_and_wills::SessionExpiryScan,
}

/// What a call needs next.
enum NextStep {
    Reply(MqttReply),
    Metadata(Box<MetaCommand>),
    Queue(QueueId, Vec<QueueCall>),
    Wait,
}

/// A request to a queue.
struct QueueCall {
    command: QueueCommand,
    bytes: usize,
    copies: u8,
    then: MqttContinuation,
}

fn queue_is_gone() -> Refusal {
    Refusal::new(ReplyCode::ConnectionForced, "the session's queue was deleted or taken over")
}

/// Live messages wait for the retained ones. If those waited for them in turn, neither would ever be sent.
fn must_read_first(client: &Client, connections: &Connections) -> bool {
    let unread = client.endpoint.backlog() + client.session.queued_bytes() as u64;
    let has_live_messages = client.backlog() > unread;
    unread >= BACKLOG_BYTES || (!has_live_messages && connections.charges.has_too_much_output(&client.endpoint))
}

fn declare_retained(client: &Client, cluster: &Cluster) -> NextStep {
    NextStep::Metadata(Box::new(MetaCommand::DeclareQueueElsewhere {
        silent: cluster.member_view().silent_members(),
        vhost: client.endpoint.vhost.clone(),
        name: RETAINED_QUEUE.to_owned(),
        auto_delete: false,
        arguments: Default::default(),
        session: client.id,
    }))
}

pub(in crate::clients) fn copies_for(queue: QueueId, meta: &MetaMachine) -> u8 {
    u8::try_from(meta.copies_to_confirm(queue)).unwrap_or(u8::MAX)
}

impl MqttSessions {
    pub(in crate::clients) fn call(
        &mut self,
        from: ClientChannel,
        call: MqttCall,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        let ClientChannel { conn, channel } = from;
        let Some(client) = connections.connected.get_mut(&conn).filter(|client| !client.has_ended()) else { return };
        if let MqttCall::Claim(connect) = &call {
            client_id_claims::name_client(Arc::make_mut(&mut client.endpoint.identity), connect.client_id.as_str());
        }
        if let MqttCall::Release { keeps_will, expiry_s } = call {
            self.release(client, keeps_will, expiry_s, cluster);
        }
        let Some(meta) = cluster.metadata().filter(|_| cluster.lease_fresh(cx)) else {
            return self.deferred.push((from, call));
        };
        match connections
            .gate(conn, cluster, cx)
            .and_then(|gate| self.next(from, &call, gate, connections, cluster, cx))
        {
            Err(refusal) => connections.reply(conn, channel, Reply::Failed(refusal), cx),
            Ok(NextStep::Reply(reply)) => connections.reply(conn, channel, Reply::Mqtt(reply), cx),
            Ok(NextStep::Wait) => self.deferred.push((from, call)),
            Ok(NextStep::Metadata(command)) => cluster.ask_metadata(
                *command,
                Waiter::Call { conn, channel, continuation: Continuation::MqttAgain(call.into()) },
            ),
            Ok(NextStep::Queue(queue, orders)) => {
                // The subscribers' queues may be on other disks than the retained messages.
                if matches!(call, MqttCall::Retain(_)) && cluster.full_disks().block(Destination::Queue(queue)) {
                    connections.block_publisher(conn, [Destination::Queue(queue)], cluster);
                }
                let (Some(group), Some(open)) = (group_of(meta, queue), connections.channel_mut(conn, channel)) else {
                    return;
                };
                for QueueCall { command, bytes, copies, then } in orders {
                    // As for a settlement, the reply waits until the command is on enough disks.
                    let awaited = TrackedRequest {
                        tracked: Tracked::Settle { conn, channel, number: open.settles.begin(1) },
                        waiter: Waiter::Call { conn, channel, continuation: Continuation::Mqtt(then) },
                    };
                    commands.track_request(group, command, OVERHEAD_BYTES + bytes, awaited, copies, cluster);
                }
            }
        }
    }

    pub(in crate::clients) fn answered(
        &mut self,
        ClientChannel { conn, channel }: ClientChannel,
        then: MqttContinuation,
        reply: QueueReply,
        content: Option<Message>,
        connections: &mut Connections,
        cx: &Cx,
    ) {
        if matches!(then, MqttContinuation::Find) {
            self.retained_reads.end(ClientChannel { conn, channel });
        }
        let Some(client) = connections.connected.get(&conn).filter(|client| !client.has_ended()) else { return };
        let reply = match then {
            MqttContinuation::Retain { position, count } => {
                self.retaining.entry(client.id).or_default().add(position, count, &reply)
            }
            _ => Some(reply_of(then, reply, content)),
        };
        if let Some(reply) = reply {
            connections.reply(conn, channel, reply, cx);
        }
    }

    fn next(
        &mut self,
        from: ClientChannel,
        call: &MqttCall,
        gate: ClientGate<'_>,
        connections: &Connections,
        cluster: &Cluster,
        cx: &Cx,
    ) -> Result<NextStep, Refusal> {
        let ClientGate { client, meta, .. } = gate;
        let (holder, retained) = (client.id, meta.retained_queue(&client.endpoint.vhost));
        let ask = |queue, request, bytes, then| {
            NextStep::Queue(
                queue,
                vec![QueueCall { command: QueueCommand::Mqtt { queue, request }, bytes, copies: 0, then }],
            )
        };
        Ok(match call {
            MqttCall::Claim(connect) => self.claim(connect, gate, cluster, cx)?,
            MqttCall::Release { .. } => NextStep::Reply(MqttReply::Done),
            MqttCall::Resume => {
                self.check_holder(gate)?;
                let queue = self.admit_resume(gate)?;
                let group = group_of(meta, queue).and_then(|group| meta.group(group));
                let Incarnation { counter, nonce } = group.map(|group| group.incarnation).unwrap_or_default();
                let is_restored_in_place =
                    meta.queue(queue).is_some_and(|it| meta.restoring(&it.vhost, &it.name).is_some());
                let storage = Storage { queue: queue.0, incarnation: counter, nonce, is_restored_in_place };
                ask(queue, self.request_to_resume(holder, meta), 0, MqttContinuation::Resume(storage))
            }
            MqttCall::Store(steps) => {
                self.check_change(gate)?;
                let request = MqttRequest::Store { holder, steps: stored_steps(steps, meta) };
                let queue = self.session_queue(gate)?;
                self.memory.admit_steps(queue, steps, cluster, cx)?;
                ask(queue, request, size_of_val(&steps[..]), MqttContinuation::Store)
            }
            MqttCall::Retain(batch) => self.retain(batch, gate, cluster, cx)?,
            MqttCall::Unsubscribe { queue } => self.unsubscribe(queue.as_str(), gate),
            MqttCall::SysValues => NextStep::Reply(MqttReply::SysValues(SysValues {
                uptime_s: cx.now.since(cx.started).as_secs(),
                clients: self.client_counts.connected(&client.endpoint.vhost, meta, cx.now),
            })),
            // The subscription's binding has just passed the permission check.
            MqttCall::FindRetained { pattern, after } => match retained {
                None => NextStep::Reply(MqttReply::Retained { messages: Vec::new(), more_after: ShortStr::EMPTY }),
                Some(_) if must_read_first(client, connections) => NextStep::Wait,
                Some(queue) => {
                    let search = Box::new(Search {
                        queue,
                        pattern: pattern.as_str().to_owned(),
                        after: after.as_str().to_owned(),
                    });
                    match self.retained_reads.begin(from, gate.vhost(), &search, cluster, cx) {
                        true => ask(queue, MqttRequest::Find { search }, 0, MqttContinuation::Find),
                        false => NextStep::Wait,
                    }
                }
            },
        })
    }

    pub(crate) fn tick(
        &mut self,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        self.retained_reads.tick(cx.now);
        for (place, call) in std::mem::take(&mut self.deferred) {
            self.call(place, call, connections, commands, cluster, cx);
        }
        self.close_newly_permitted(connections, cluster, cx);
        self.expiry_scan.tick(&mut connections.audit, &mut self.memory, commands, cluster, cx);
    }
}
