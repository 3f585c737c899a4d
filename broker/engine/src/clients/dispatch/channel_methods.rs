//! Dispatches the synchronous AMQP methods of a channel, such as `queue.declare`.
//!
//! Each is checked against this member's copy of the metadata, and then sent to the metadata Raft group or to the
//! queue's Raft group.

use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{RaftGroupId, SessionId};
use holdfast_machines::meta::{MetaCommand, MetaReply};
use holdfast_machines::queue::QueueReply;
use holdfast_session::adapter::amqp1_links::LinkCall;
use holdfast_session::jms::JmsCall;
use holdfast_session::{Call, ChannelId, Refusal, Reply};

use crate::amqp::convert_arguments_and_errors::refusal_of;
use crate::clients::Clients;
use crate::clients::adapters::amqp1_metadata_requests;
use crate::clients::adapters::jms;
use crate::clients::commands::queue_counts::CountRequest;
use crate::clients::connections::ClientChannel;
use crate::clients::connections::flow_control::next_get;
use crate::clients::consumers::{link_credit, queue_browser, session_delivery};
use crate::clients::quotas::reads::{Reader, admit_get, charge_read};
use crate::clients::topology::queue_declare_and_purge::{ask_to_declare, declared};
use crate::clients::topology::queue_deletion::delete_from_metadata;
use crate::clients::topology::{exchanges_and_bindings, queue_declare_and_purge};
use crate::cluster::Cluster;
use crate::cluster::metadata::requests::command_without_effect;
use crate::command_waiters::{Continuation, PendingDelete, Waiter};
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::raft_group_ids::group_of;

impl Clients {
    pub(crate) fn call(&mut self, conn: ConnId, channel: ChannelId, call: Call, cluster: &mut Cluster, cx: &mut Cx) {
        self.streams.store_offsets(conn, channel, &mut self.connections, &mut self.commands, cluster);
        // Messages that were rejected earlier must reach the dead-letter exchange before the queue is deleted. A cancel
        // may also delete the queue, if it ends the last consumer.
        let ends_something = matches!(call, Call::Cancel { .. } | Call::DeleteQueue { .. });
        self.deleter().watch_deletion(conn, channel, &call, cluster, cx);
        if ends_something && self.connections.delay_call(conn, channel, &call) {
            return;
        }
        let Some(client) = self.connections.connected.get(&conn) else { return };
        let call = amqp1_metadata_requests::declare_if_missing(call, &client.endpoint.vhost, cluster);
        self.connections.audit.call_began(ClientChannel { conn, channel }, &call, &client.endpoint, cluster, cx);
        if let Err(refusal) = self.execute_call(conn, channel, call, cluster, cx) {
            self.connections.reply(conn, channel, Reply::Failed(refusal), cx);
        }
    }

    /// Answers a `basic.get` in its turn. The request waits while too many others are being answered, or while the
    /// client has not read its earlier messages.
    pub(crate) fn schedule_get(
        &mut self,
        conn: ConnId,
        group: RaftGroupId,
        channel: ChannelId,
        call: Call,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if let Some(client) = self.connections.connected.get_mut(&conn) {
            client.gets_waiting.push_back((group, channel, call));
            self.resume_gets(conn, cluster, cx);
        }
    }

    /// Continues with waiting `basic.get`s, as far as the limits allow.
    pub(crate) fn resume_gets(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        while cluster.lease_fresh(cx) && cluster.registered() && self.connections.wants_deliveries(conn, cx) {
            let Some(at) = next_get(conn, &self.connections, &self.commands, cluster) else { return };
            if !admit_get(conn, &mut self.connections) {
                return;
            }
            let next = self.connections.connected.get_mut(&conn).and_then(|client| client.gets_waiting.remove(at));
            let Some((_, channel, call)) = next else { return };
            self.call(conn, channel, call, cluster, cx);
        }
    }

    fn execute_call(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        call: Call,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        let gate = self.connections.gate(conn, cluster, cx);
        if let Ok(gate) = gate {
            self.mqtt.check_call(&call, gate)?;
        }
        match call {
            Call::DeclareExchange { name, passive: true, .. } => {
                exchanges_and_bindings::check_exists(name.as_str(), gate?)?;
                self.connections.reply(conn, channel, Reply::Done, cx);
                Ok(())
            }
            Call::DeclareExchange { .. }
            | Call::DeleteExchange { .. }
            | Call::BindExchange { .. }
            | Call::UnbindExchange { .. }
            | Call::BindQueue { .. }
            | Call::UnbindQueue { .. } => {
                exchanges_and_bindings::admit(call, gate?)?.propose(conn, channel, &mut self.connections, cluster, cx)
            }
            Call::DeclareQueue { ref name, .. } => {
                if self.publishers.declare_replies(conn, channel, name.as_str(), &mut self.connections, cluster, cx) {
                    return Ok(());
                }
                queue_declare_and_purge::declare(
                    conn,
                    channel,
                    call,
                    &mut self.connections,
                    &mut self.commands,
                    cluster,
                    cx,
                )
            }
            Call::PurgeQueue { .. } => {
                let queue = gate?.queue_of(&call)?;
                queue_declare_and_purge::purge(conn, channel, queue, &mut self.commands, cluster)
            }
            Call::DeleteQueue { if_unused, if_empty, .. } => {
                let gate = gate?;
                match gate.queue_of(&call) {
                    Ok(queue) => {
                        gate.meta.check_queue_deletion(gate.vhost(), queue.name).map_err(refusal_of)?;
                        let pending = PendingDelete { if_unused, if_empty, ..PendingDelete::of(queue, cluster, cx) };
                        self.deleter().delete_once_stored(conn, channel, pending.into(), cluster);
                    }
                    // As in RabbitMQ, it is no error to delete a queue that does not exist.
                    Err(Refusal { code: ReplyCode::NotFound, .. }) => {
                        self.connections.reply(conn, channel, Reply::Messages(0), cx)
                    }
                    Err(refusal) => return Err(refusal),
                }
                Ok(())
            }
            Call::Consume { .. } => self.consumer_context().consume(conn, channel, call, cluster, cx),
            Call::Cancel { consumer, .. } => self.consumer_context().cancel(conn, channel, consumer, cluster, cx),
            Call::Get { consumer, .. } => {
                let queue = gate?.queue_of(&call)?;
                self.consumer_context().get(conn, channel, queue, consumer, cluster)
            }
            Call::Mqtt(call) => {
                self.mqtt.call(
                    ClientChannel { conn, channel },
                    *call,
                    &mut self.connections,
                    &mut self.commands,
                    cluster,
                    cx,
                );
                Ok(())
            }
            Call::Link(LinkCall::WatchTemporaryQueues) => {
                self.temporary_queues.add(conn, &mut self.connections, cluster);
                self.connections.reply(conn, channel, Reply::Done, cx);
                Ok(())
            }
            Call::Link(LinkCall::Browse(ref browse)) => {
                let queue = gate?.queue_of(&call)?;
                self.consumer_context().browse(conn, channel, queue, browse, cluster)
            }
            Call::Link(LinkCall::Jms(call)) => self.jms_call(ClientChannel { conn, channel }, *call, cluster, cx),
            Call::Link(call) => amqp1_metadata_requests::reply_to(call, gate?, cluster)
                .map(|reply| self.connections.reply(conn, channel, reply, cx)),
            Call::Sync => {
                // A `basic.qos` may have changed the channel's prefetch.
                self.consumers.raise_credits_of_limited(
                    conn,
                    channel,
                    &mut self.connections,
                    &mut self.commands,
                    cluster,
                    cx,
                );
                self.connections.reply(conn, channel, Reply::Done, cx);
                Ok(())
            }
            Call::SelectTx => {
                self.connections.reply(conn, channel, Reply::Done, cx);
                Ok(())
            }
            Call::CommitTx { publishes, settles } => {
                self.committer().commit(conn, channel, publishes, settles, cluster, cx);
                Ok(())
            }
        }
    }

    fn jms_call(
        &mut self,
        from: ClientChannel,
        call: JmsCall,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        let ClientChannel { conn, channel } = from;
        if let JmsCall::ClaimClientId(claim) = call {
            return self.jms_client_ids.claim(from, claim, &mut self.connections, cluster, cx);
        }
        if call == JmsCall::ReleaseClientId {
            self.jms_client_ids.release(from, &mut self.connections, cluster, cx);
            return Ok(());
        }
        let gate = self.connections.gate(conn, cluster, cx)?;
        let command = jms::permitted_command(&call, gate, cluster)?;
        let barrier = jms::must_wait_for_members(&call, gate, cluster).then(|| command_without_effect(&cluster.local));
        if let JmsCall::UseDefaultDlq(queue) = &call {
            match command {
                Some(_) => self.connections.audit_default_dlq(from, queue, cx),
                None => self.missing_dlq_warnings.check(queue.as_str(), gate, cx),
            }
        }
        match command.or(barrier) {
            Some(command) => {
                cluster.ask_metadata(command, Waiter::Call { conn, channel, continuation: Continuation::Done })
            }
            None => self.connections.reply(conn, channel, Reply::Done, cx),
        }
        Ok(())
    }

    /// Called when a queue's group has answered a call.
    pub(crate) fn call_answered(
        &mut self,
        from: ClientChannel,
        continuation: Continuation,
        reply: QueueReply,
        content: Option<Message>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let ClientChannel { conn, channel } = from;
        if let Continuation::Mqtt(continuation) = continuation {
            return self.mqtt.answered(from, continuation, reply, content, &mut self.connections, cx);
        }
        if let Continuation::Drain { consumer } = continuation {
            let Some(client) = self.connections.connected.get(&conn) else { return };
            let id = client.consumer_id(channel, consumer);
            return link_credit::drain_answered(self.consumer_context(), id, &reply, cluster, cx);
        }
        if let Continuation::Get { group, .. } = &continuation {
            self.connections.get_ended(conn, *group);
        }
        if let Continuation::DeleteOnceStored(pending) = continuation {
            return self.deleter().queue_counted(from, pending, reply, content, cluster, cx);
        }
        let vhost =
            self.connections.connected.get(&conn).map(|client| client.endpoint.vhost.clone()).unwrap_or_default();
        if let (Continuation::Delete { queue, .. }, QueueReply::Deleted { .. } | QueueReply::NoSuchQueue) =
            (&continuation, &reply)
        {
            let messages = if let QueueReply::Deleted { messages } = reply { messages } else { 0 };
            return delete_from_metadata(conn, channel, *queue, messages, cluster);
        }
        if let Continuation::Consume { consumer, .. } = &continuation {
            match reply {
                QueueReply::Subscribed => self.connections.consumer_subscribed(conn, channel, *consumer),
                _ => self.consumer_context().remove_consumer(conn, channel, *consumer, cx),
            }
        }
        if let (Continuation::Present { declaration, queue }, QueueReply::Gone | QueueReply::NoSuchQueue) =
            (&continuation, &reply)
        {
            let gone = (reply == QueueReply::Gone).then_some(*queue);
            return queue_declare_and_purge::declare_again(
                conn,
                channel,
                declaration.clone(),
                gone,
                &mut self.connections,
                cluster,
                cx,
            );
        }
        if let Continuation::Cancel { consumer } = &continuation {
            if let QueueReply::Cancelled { last } = reply {
                self.commands.requeue_missed(conn, channel, *consumer, last, &self.connections, cluster);
            }
            self.consumer_context().remove_consumer(conn, channel, *consumer, cx);
            return self.connections.reply(conn, channel, Reply::Done, cx);
        }
        if let Some(refusal) = reply.refusal(&vhost, continuation.queue_name()) {
            return self.connections.reply(conn, channel, Reply::Failed(refusal_of(refusal)), cx);
        }
        let answer = match (continuation, reply) {
            (Continuation::Consume { .. }, _) => return self.connections.reply_now(conn, channel, Reply::Done, cx),
            (Continuation::Counts { name }, QueueReply::Stats { stats }) => {
                let unread = self.streams.unread_by_link(conn, &name, &self.connections, cluster).unwrap_or(u64::MAX);
                declared(&name, count(stats.ready.min(unread)), count(stats.consumers))
            }
            (Continuation::Present { declaration, .. }, QueueReply::Stats { stats }) => {
                declared(&declaration.name, count(stats.ready), count(stats.consumers))
            }
            (_, QueueReply::Purged { messages }) => Reply::Messages(count(messages)),
            (_, QueueReply::Page { .. }) => content
                .as_ref()
                .inspect(|page| charge_read(Reader::Gets(conn), page.body.len() as u64, &mut self.connections))
                .and_then(queue_browser::reply_with)
                .unwrap_or_else(|| internal("the messages cannot be read")),
            (_, QueueReply::Empty) => {
                self.connections.count_got(conn, channel, None, cx);
                Reply::Empty
            }
            (_, QueueReply::Got { delivery, remaining }) => match content {
                Some(content) => {
                    self.connections.count_got(conn, channel, Some(&delivery), cx);
                    charge_read(Reader::Gets(conn), delivery.size.into(), &mut self.connections);
                    self.commands.trace_delivery(from, &delivery, &content, &self.connections, cluster, cx);
                    self.consumers.time_got(&delivery, cluster, cx);
                    let Some(client) = self.connections.connected.get_mut(&conn) else { return };
                    client.count_delivered(channel, &delivery);
                    Reply::Got {
                        delivery: session_delivery(&delivery, content, client, cluster),
                        remaining: count(remaining),
                    }
                }
                None => internal("the message cannot be read"),
            },
            _ => internal("the queue returned an unexpected response"),
        };
        self.connections.reply(conn, channel, answer, cx);
    }

    /// Called when group 0 has answered a call. Every member with a lease has applied the change by now.
    pub(crate) fn metadata_call_answered(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        continuation: Continuation,
        reply: MetaReply,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if let Some(client) = self.connections.connected.get_mut(&conn) {
            client.short_lived.answered(channel);
        }
        let answer = match (continuation, reply) {
            (Continuation::Again(declaration), _) => return ask_to_declare(conn, channel, declaration, cluster),
            (Continuation::JmsClientId, reply) => {
                return self.jms_client_ids.answered(conn, reply, &mut self.connections, cluster, cx);
            }
            (_, MetaReply::Refused { refusal }) => Reply::Failed(refusal_of(refusal)),
            (Continuation::Declare(declaration), MetaReply::QueueDeclared { queue, created }) => {
                let exclusive = declaration.exclusive;
                cx.metrics.queues_declared += 1;
                if created {
                    cx.metrics.queues_created += 1;
                    crate::clients::connections::client_activity::count_queue(conn, queue, &mut self.connections);
                }
                match self.connections.connected.get_mut(&conn).filter(|client| !client.has_ended()) {
                    Some(client) => client.has_exclusive_queues |= exclusive,
                    None if exclusive => {
                        // The connection was closed during the declare. End its session again, so that the new
                        // exclusive queue is deleted.
                        let session = SessionId { boot: cluster.local.boot(), conn: conn.0 };
                        return cluster.ask_metadata(MetaCommand::SessionEnded { session }, Waiter::Nobody);
                    }
                    None => return,
                }
                if !created {
                    let Some(group) = cluster.metadata().and_then(|meta| group_of(meta, queue)) else {
                        return queue_declare_and_purge::declare_again(
                            conn,
                            channel,
                            declaration,
                            None,
                            &mut self.connections,
                            cluster,
                            cx,
                        );
                    };
                    let continuation = Continuation::Present { declaration, queue };
                    return self.commands.count(
                        CountRequest { conn, channel, group, queue, continuation },
                        cluster,
                        cx,
                    );
                }
                declared(&declaration.name, 0, 0)
            }
            (Continuation::Deleted { messages }, _) => {
                cx.metrics.queues_deleted += 1;
                Reply::Messages(count(messages))
            }
            (Continuation::Done, _) => Reply::Done,
            (Continuation::MqttAgain(call), _) => {
                return self.mqtt.call(
                    ClientChannel { conn, channel },
                    *call,
                    &mut self.connections,
                    &mut self.commands,
                    cluster,
                    cx,
                );
            }
            _ => internal("the metadata group returned an unexpected response"),
        };
        self.connections.reply(conn, channel, answer, cx);
    }
}

fn count(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

fn internal(text: &str) -> Reply {
    Reply::Failed(Refusal::new(ReplyCode::InternalError, text))
}
