//! The synchronous methods of a channel. They are checked against the local metadata, and then sent to group 0 or to
//! the queue's group.

use holdfast_access::Operation;
use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode};
use holdfast_queue::arguments::Arguments;
use holdfast_queue::codec::Message;
use holdfast_queue::ids::{MemberId, QueueId, SessionId};
use holdfast_queue::meta::{MetaCommand, MetaReply, QueueType};
use holdfast_queue::queue::{QueueCommand, QueueReply};
use holdfast_session::{Call, ChannelId, Refusal, Reply};

use crate::amqp::arguments::{arguments_of, refusal_of};
use crate::amqp::reply_address::REPLY_QUEUE;
use crate::clients::consuming::{Consumer, initial_credit, session_delivery};
use crate::clients::forwarding::Marking;
use crate::clients::gate::PermittedQueue;
use crate::clients::queues::{ask_to_declare, declared};
use crate::clients::short_lived::Object;
use crate::clients::streams::{Subscription, refuse_for_stream};
use crate::clients::{Clients, exchanges, grants, link_calls, queues};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::protocol::groups::group_of;
use crate::seam::ConnId;
use crate::waiting::{PendingDelete, Then, Waiter};

impl Cluster {
    /// Adds the virtual host's default queue type to a declare without a type.
    pub(crate) fn add_default_type(&self, vhost: &str, name: &str, auto_delete: bool, arguments: &mut Arguments) {
        let default = self.metadata().and_then(|meta| meta.vhost_details(vhost).default_queue_type);
        if let Some(kind) = default.filter(|kind| kind.fits(name, auto_delete)) {
            kind.add_as_default(arguments);
        }
    }

    fn type_of(&self, queue: QueueId) -> QueueType {
        let info = self.metadata().and_then(|meta| meta.queue(queue));
        info.map(|info| QueueType::of(&info.arguments)).unwrap_or_default()
    }

    fn has_single_active_consumer(&self, queue: QueueId) -> bool {
        let rules = self.metadata().and_then(|meta| meta.settings_of(queue));
        rules.is_some_and(|(_, limits)| limits.single_active)
    }

    /// Members that do not answer, although they are running according to the metadata. They get no new queues.
    pub(crate) fn silent_members(&self) -> Vec<MemberId> {
        let Some(meta) = self.metadata() else { return Vec::new() };
        let is_silent = |member: &MemberId| self.peers.get(*member).is_some_and(|peer| peer.suspected);
        meta.members().filter(|(_, info)| info.boot.is_some()).map(|(member, _)| member).filter(is_silent).collect()
    }
}

impl Clients {
    pub(crate) fn call(&mut self, conn: ConnId, channel: ChannelId, call: Call, cluster: &mut Cluster, cx: &mut Cx) {
        self.streams.store_offsets(conn, channel, &mut self.connections, &mut self.commands, cluster);
        // Messages that were rejected earlier must reach the dead-letter exchange before the queue is deleted. A cancel
        // may also delete the queue, if it ends the last consumer.
        let ends_something = matches!(call, Call::Cancel { .. } | Call::DeleteQueue { .. });
        self.watch_deletion(conn, channel, &call, cluster, cx);
        if ends_something && self.connections.delay_call(conn, channel, &call) {
            return;
        }
        let Some(client) = self.connections.connected.get(&conn) else { return };
        let call = link_calls::declare_if_missing(call, &client.endpoint.vhost, cluster);
        self.connections.audit.call_began((conn, channel), &call, &client.endpoint, cluster, cx);
        if let Err(refusal) = self.carry_out(conn, channel, call, cluster, cx) {
            self.connections.reply(conn, channel, Reply::Failed(refusal), cx);
        }
    }

    fn carry_out(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        call: Call,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        let gate = self.connections.gate(conn, cluster, cx);
        match call {
            Call::DeclareExchange { name, passive: true, .. } => {
                exchanges::check_exists(name.as_str(), gate?)?;
                self.connections.reply(conn, channel, Reply::Done, cx);
                Ok(())
            }
            Call::DeclareExchange { .. }
            | Call::DeleteExchange { .. }
            | Call::BindExchange { .. }
            | Call::UnbindExchange { .. }
            | Call::BindQueue { .. }
            | Call::UnbindQueue { .. } => {
                exchanges::admit(call, gate?)?.propose(conn, channel, &mut self.connections, cluster, cx)
            }
            Call::DeclareQueue { ref name, .. } => {
                if self.publishers.declare_replies((conn, channel), name.as_str(), &mut self.connections, cluster, cx) {
                    return Ok(());
                }
                queues::declare(conn, channel, call, &mut self.connections, &mut self.commands, cluster, cx)
            }
            Call::PurgeQueue { queue } => {
                let queue = gate?.queue(Operation::Purge, queue.as_str())?;
                queues::purge(conn, channel, queue, &mut self.commands, cluster)
            }
            Call::DeleteQueue { queue, if_unused, if_empty } => {
                match gate?.queue(Operation::Delete, queue.as_str()) {
                    Ok(queue) => {
                        let pending = PendingDelete { if_unused, if_empty, ..PendingDelete::of(queue, cluster, cx) };
                        self.delete_once_stored(conn, channel, pending.into(), cluster, cx);
                    }
                    // As in RabbitMQ, it is no error to delete a queue that does not exist.
                    Err(Refusal { code: ReplyCode::NotFound, .. }) => {
                        self.connections.reply(conn, channel, Reply::Messages(0), cx)
                    }
                    Err(refusal) => return Err(refusal),
                }
                Ok(())
            }
            Call::Consume { .. } => self.consume(conn, channel, call, cluster, cx),
            Call::Cancel { consumer, .. } => self.cancel(conn, channel, consumer, cluster, cx),
            Call::Get { queue, consumer, .. } => {
                let queue = gate?.queue(Operation::Consume, queue.as_str())?;
                self.get(conn, channel, queue, consumer, cluster)
            }
            Call::Mqtt(call) => {
                self.mqtt.call((conn, channel), *call, &mut self.connections, &mut self.commands, cluster, cx);
                Ok(())
            }
            Call::Link(call) => {
                link_calls::reply_to(call, gate?, cluster).map(|reply| self.connections.reply(conn, channel, reply, cx))
            }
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
                self.commit((conn, channel), publishes, settles, cluster, cx);
                Ok(())
            }
        }
    }

    fn consume(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        call: Call,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        if self.connections.delay_call(conn, channel, &call) {
            return Ok(());
        }
        let Call::Consume { queue: name, consumer, tag, no_ack, exclusive, prefetch, arguments, .. } = call else {
            return Err(Refusal::new(ReplyCode::InternalError, "not a consume"));
        };
        if name.as_str() == REPLY_QUEUE && cluster.has_direct_replies() {
            return self.connections.consume_replies((conn, channel), consumer, no_ack, cx);
        }
        let gate = self.connections.gate(conn, cluster, cx)?;
        let PermittedQueue { queue, group, .. } = gate.queue(Operation::Consume, name.as_str())?;
        let vhost = gate.vhost().to_owned();
        if exclusive && cluster.has_single_active_consumer(queue) {
            let text = format!("queue '{}' in vhost '{}' in exclusive use", name.as_str(), vhost);
            return Err(Refusal::new(ReplyCode::AccessRefused, text));
        }
        let priority = priority_of(&arguments, name.as_str(), &vhost)?;
        let object = Object::Consumer { channel, number: consumer };
        self.connections.count_short_lived((conn, channel), object, &arguments_of(&arguments), cluster, cx)?;
        let Some(client) = self.connections.connected.get(&conn) else { return Ok(()) };
        let room = client.session.channel_room(channel);
        let is_stream = cluster.metadata().is_some_and(|meta| meta.is_stream(queue));
        let grant = client.session.needs().credit.then(Box::default);
        let credit_to = match grant {
            _ if is_stream => u64::MAX,
            Some(_) => 0,
            None => initial_credit(prefetch, no_ack, room),
        };
        let id = client.consumer_id(channel, consumer);
        let ends_with_leader = arguments.get("x-cancel-on-ha-failover") == Some(FieldValue::Bool(true));
        let mut new = Consumer::new(queue, group, credit_to, no_ack);
        new.grant = grant;
        new.keep_arguments(&arguments);
        new.own_timeout_ms = timeout_of(&arguments, name.as_str(), &vhost)?;
        if is_stream {
            let (queue, vhost, tag, arguments) = (name.as_str(), vhost.as_str(), &tag, &arguments);
            let (is_shared, is_link) = (room.is_some(), client.forwarder.is_some());
            let subscription = Subscription { queue, vhost, tag, no_ack, prefetch, is_shared, is_link, arguments };
            return self.streams.read_stream(
                (id, new),
                &subscription,
                &mut self.connections,
                &mut self.consumers,
                cluster,
                cx,
            );
        }
        new.ends_with_leader = ends_with_leader;
        new.marking = Marking::asked_by(&arguments);
        self.consumers.add_consumer((conn, channel), consumer, new, &mut self.connections, cluster, cx);
        let command = QueueCommand::Subscribe {
            queue,
            consumer: id,
            tag: tag.into_bytes(),
            no_ack,
            exclusive,
            prefetch: if no_ack { 0 } else { u32::from(prefetch) },
            credit_to,
            priority,
        };
        let then = Then::Consume { name: name.as_str().to_owned(), consumer };
        self.commands.ask(group, command, Waiter::Call { conn, channel, then }, cluster);
        Ok(())
    }

    fn cancel(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        consumer: u32,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        let client = self.connections.connected.get(&conn);
        let known = client.and_then(|client| {
            let known = client.channels.get(&channel)?.consumers.get(&consumer)?;
            Some((known.group, known.queue, client.consumer_id(channel, consumer)))
        });
        let Some((group, queue, id)) = known else {
            self.connections.cancel_replies(conn, channel, consumer);
            self.connections.reply(conn, channel, Reply::Done, cx);
            return Ok(());
        };
        if self.streams.has(&id) {
            self.remove_consumer(conn, channel, consumer, cx);
            self.connections.reply(conn, channel, Reply::Done, cx);
            return Ok(());
        }
        let waiter = Waiter::Call { conn, channel, then: Then::Cancel { consumer } };
        self.commands.ask(group, QueueCommand::Cancel { queue, consumer: id }, waiter, cluster);
        Ok(())
    }

    fn get(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        permitted: PermittedQueue<'_>,
        number: u32,
        cluster: &mut Cluster,
    ) -> Result<(), Refusal> {
        let PermittedQueue { name, queue, group, .. } = permitted;
        refuse_for_stream("basic.get", queue, cluster)?;
        let kind = cluster.type_of(queue);
        if !kind.capabilities().gets_with_single_active_consumer && cluster.has_single_active_consumer(queue) {
            let text = format!(
                "cannot obtain access to locked queue '{name}' in vhost '{}': basic.get is not offered by {} queues with a \
                 single active consumer",
                self.connections.endpoint(conn).map_or("", |endpoint| &endpoint.vhost),
                kind.name()
            );
            return Err(Refusal::new(ReplyCode::ResourceLocked, text));
        }
        let Some(client) = self.connections.connected.get_mut(&conn) else { return Ok(()) };
        let consumer = client.consumer_id(channel, number);
        if let Some(open) = client.channels.get_mut(&channel) {
            open.getting = Some((queue, group, number));
        }
        if let Some(client) = self.connections.connected.get_mut(&conn) {
            *client.gets_under_way.entry(group).or_default() += 1;
        }
        self.connections.takes_from(conn, channel, queue, group, cluster);
        let then = Then::Get { name: name.to_owned(), group };
        self.commands.ask(group, QueueCommand::Get { queue, consumer }, Waiter::Call { conn, channel, then }, cluster);
        Ok(())
    }

    /// Called when a queue's group has answered a call.
    pub(crate) fn call_answered(
        &mut self,
        (conn, channel): (ConnId, ChannelId),
        then: Then,
        reply: QueueReply,
        content: Option<Message>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if let Then::Mqtt(then) = then {
            return self.mqtt.answered((conn, channel), then, reply, content, &mut self.connections, cx);
        }
        if let Then::Drain { consumer } = then {
            let Some(client) = self.connections.connected.get(&conn) else { return };
            return grants::drain_answered(self, client.consumer_id(channel, consumer), &reply, cluster, cx);
        }
        if let Then::Get { group, .. } = &then {
            self.connections.get_ended(conn, *group);
        }
        if let Then::DeleteOnceStored(pending) = then {
            return self.queue_counted((conn, channel), pending, reply, content, cluster, cx);
        }
        let vhost =
            self.connections.connected.get(&conn).map(|client| client.endpoint.vhost.clone()).unwrap_or_default();
        if let (Then::Delete { queue, .. }, QueueReply::Deleted { .. } | QueueReply::NoSuchQueue) = (&then, &reply) {
            let messages = if let QueueReply::Deleted { messages } = reply { messages } else { 0 };
            let waiter = Waiter::Call { conn, channel, then: Then::Deleted { messages } };
            return cluster.ask_metadata(MetaCommand::DeleteQueue { queue: *queue }, waiter);
        }
        if let Then::Consume { consumer, .. } = &then {
            match reply {
                QueueReply::Subscribed => self.connections.consumer_subscribed(conn, channel, *consumer),
                _ => self.remove_consumer(conn, channel, *consumer, cx),
            }
        }
        if let (Then::Present { declaration, queue }, QueueReply::Gone | QueueReply::NoSuchQueue) = (&then, &reply) {
            let gone = (reply == QueueReply::Gone).then_some(*queue);
            return queues::declare_again(conn, channel, declaration.clone(), gone, &mut self.connections, cluster, cx);
        }
        if let Then::Cancel { consumer } = &then {
            if let QueueReply::Cancelled { last } = reply {
                self.commands.give_back_missed(conn, channel, *consumer, last, &self.connections, cluster);
            }
            self.remove_consumer(conn, channel, *consumer, cx);
            return self.connections.reply(conn, channel, Reply::Done, cx);
        }
        if let Some(refusal) = reply.refusal(&vhost, then.queue_name()) {
            return self.connections.reply(conn, channel, Reply::Failed(refusal_of(refusal)), cx);
        }
        let answer = match (then, reply) {
            (Then::Consume { .. }, _) => return self.connections.reply_now(conn, channel, Reply::Done, cx),
            (Then::Counts { name }, QueueReply::Stats { stats }) => {
                let unread = self.streams.unread_by_link(conn, &name, &self.connections, cluster).unwrap_or(u64::MAX);
                declared(&name, count(stats.ready.min(unread)), count(stats.consumers))
            }
            (Then::Present { declaration, .. }, QueueReply::Stats { stats }) => {
                declared(&declaration.name, count(stats.ready), count(stats.consumers))
            }
            (_, QueueReply::Purged { messages }) => Reply::Messages(count(messages)),
            (_, QueueReply::Empty) => {
                self.connections.count_got(conn, channel, None, cx);
                Reply::Empty
            }
            (_, QueueReply::Got { delivery, remaining }) => match content {
                Some(content) => {
                    self.connections.count_got(conn, channel, Some(&delivery), cx);
                    self.commands.trace_delivery((conn, channel), &delivery, &content, &self.connections, cluster, cx);
                    self.consumers.time_got(&delivery, cluster, cx);
                    let Some(client) = self.connections.connected.get(&conn) else { return };

                    Reply::Got {
                        delivery: session_delivery(&delivery, content, client, cluster),
                        remaining: count(remaining),
                    }
                }
                None => internal("the message cannot be read"),
            },
            _ => internal("the queue gave an answer that does not fit"),
        };
        self.connections.reply(conn, channel, answer, cx);
    }

    /// Called when group 0 has answered a call. Every member with a lease has applied the change by now.
    pub(crate) fn metadata_call_answered(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        then: Then,
        reply: MetaReply,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if let Some(client) = self.connections.connected.get_mut(&conn) {
            client.short_lived.answered(channel);
        }
        let answer = match (then, reply) {
            (Then::Again(declaration), _) => return ask_to_declare(conn, channel, declaration, cluster),
            (_, MetaReply::Refused { refusal }) => Reply::Failed(refusal_of(refusal)),
            (Then::Declare(declaration), MetaReply::QueueDeclared { queue, created }) => {
                let exclusive = declaration.exclusive;
                cx.metrics.queues_declared += 1;
                cx.metrics.queues_created += u64::from(created);
                match self.connections.connected.get_mut(&conn).filter(|client| !client.has_ended()) {
                    Some(client) => client.has_exclusive_queues |= exclusive,
                    None if exclusive => {
                        // The connection was closed during the declare. End its session again, so that the new
                        // exclusive queue is deleted.
                        let session = SessionId { boot: cluster.boot, conn: conn.0 };
                        return cluster.ask_metadata(MetaCommand::SessionEnded { session }, Waiter::Nobody);
                    }
                    None => return,
                }
                if !created {
                    let Some(group) = cluster.metadata().and_then(|meta| group_of(meta, queue)) else {
                        return queues::declare_again(
                            conn,
                            channel,
                            declaration,
                            None,
                            &mut self.connections,
                            cluster,
                            cx,
                        );
                    };
                    let waiter = Waiter::Call { conn, channel, then: Then::Present { declaration, queue } };
                    return self.commands.ask(group, QueueCommand::Stat { queue }, waiter, cluster);
                }
                declared(&declaration.name, 0, 0)
            }
            (Then::Deleted { messages }, _) => {
                cx.metrics.queues_deleted += 1;
                Reply::Messages(count(messages))
            }
            (Then::Done, _) => Reply::Done,
            (Then::MqttAgain(call), _) => {
                return self.mqtt.call((conn, channel), *call, &mut self.connections, &mut self.commands, cluster, cx);
            }
            _ => internal("the metadata gave an answer that does not fit"),
        };
        self.connections.reply(conn, channel, answer, cx);
    }
}

fn priority_of(arguments: &FieldTable, queue: &str, vhost: &str) -> Result<i32, Refusal> {
    let Some(value) = arguments.get("x-priority") else { return Ok(0) };
    let Some(priority) = value.as_i64() else {
        let reason = format!("{{unacceptable_type,{}}}", value.type_name());
        let text = format!("invalid arg 'x-priority' for queue '{queue}' in vhost '{vhost}': {reason}");
        return Err(Refusal::new(ReplyCode::PreconditionFailed, text));
    };
    Ok(i32::try_from(priority).unwrap_or(if priority < 0 { i32::MIN } else { i32::MAX }))
}

/// Returns the consumer's own `x-consumer-timeout`, in milliseconds.
fn timeout_of(arguments: &FieldTable, queue: &str, vhost: &str) -> Result<Option<u64>, Refusal> {
    let Some(value) = arguments.get("x-consumer-timeout") else { return Ok(None) };
    match value.as_i64().and_then(|timeout_ms| u64::try_from(timeout_ms).ok()) {
        Some(timeout_ms) => Ok(Some(timeout_ms)),
        None => {
            let text = format!(
                "invalid arg 'x-consumer-timeout' for queue '{queue}' in vhost '{vhost}': it must be a number of milliseconds"
            );
            Err(Refusal::new(ReplyCode::PreconditionFailed, text))
        }
    }
}

fn count(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

fn internal(text: &str) -> Reply {
    Reply::Failed(Refusal::new(ReplyCode::InternalError, text))
}
