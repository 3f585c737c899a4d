//! The synchronous methods of a channel. They are checked against the local metadata, and then sent to group 0 or to
//! the queue's group.

use std::sync::Arc;

use holdfast_access::Identity;
use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode, ShortStr};
use holdfast_queue::arguments::Arguments;
use holdfast_queue::codec::Message;
use holdfast_queue::ids::{GroupId, MemberId, QueueId, SessionId};
use holdfast_queue::meta::{
    Binding, Destination, MetaCommand, MetaMachine, MetaReply, Permission, QueueOperation, QueueType,
};
use holdfast_queue::queue::{QueueCommand, QueueReply};
use holdfast_session::mqtt::without_share;
use holdfast_session::{Call, ChannelId, Refusal, Reply};

use crate::amqp::arguments::{arguments_of, refusal_of};
use crate::amqp::reply_address::REPLY_QUEUE;
use crate::clients::consuming::{Consumer, initial_credit, session_delivery};
use crate::clients::forwarding::Marking;
use crate::clients::publishing::topic_refused;
use crate::clients::short_lived::Object;
use crate::clients::streams::{Subscription, refuse_for_stream};
use crate::clients::{Clients, grants, link_calls};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::protocol::groups::group_of;
use crate::seam::ConnId;
use crate::waiting::{Declaration, PendingDelete, Then, Waiter};

pub(super) struct Caller {
    pub(super) identity: Arc<Identity>,
    pub(super) vhost: String,
    session: SessionId,
    is_mqtt: bool,
    backlog_queue: Option<String>,
}

impl Caller {
    /// Whether it is the shovel whose backlog this queue holds.
    fn owns(&self, queue: &str) -> bool {
        self.backlog_queue.as_deref() == Some(queue)
    }
}

type Checked<T> = Result<T, Refusal>;

impl Cluster {
    pub(super) fn check(&self, caller: &Caller, permission: Permission, kind: &str, name: &str) -> Checked<()> {
        let may = |meta: &MetaMachine| caller.identity.may(meta, &caller.vhost, permission, name);
        if self.metadata().is_some_and(may) {
            return Ok(());
        }
        let wish = permission.name();
        let text = format!(
            "{wish} access to {kind} '{name}' in vhost '{}' refused for user '{}'",
            caller.vhost, caller.identity.name
        );
        Err(Refusal::new(ReplyCode::AccessRefused, text))
    }

    fn find_queue(&self, caller: &Caller, name: &str) -> Checked<(QueueId, GroupId)> {
        let absent = || Refusal::new(ReplyCode::InternalError, "the metadata is not here");
        let meta = self.metadata().ok_or_else(absent)?;
        let (queue, _) = meta.queue_named(&caller.vhost, name, caller.session).map_err(refusal_of)?;
        Ok((queue, group_of(meta, queue).ok_or_else(absent)?))
    }

    fn check_internal_queue(&self, caller: &Caller, operation: QueueOperation, name: &str) -> Checked<()> {
        if caller.owns(name) {
            return Ok(());
        }
        let meta = self.metadata().ok_or_else(|| Refusal::new(ReplyCode::InternalError, "the metadata is not here"))?;
        caller.identity.check_internal_queue(meta, &caller.vhost, operation, name).map_err(refusal_of)
    }

    fn binding(
        &self,
        caller: &Caller,
        source: &ShortStr,
        destination: Destination,
        routing_key: ShortStr,
        arguments: &FieldTable,
    ) -> Checked<Binding> {
        let (kind, name) = match &destination {
            Destination::Queue { name } => ("queue", name),
            Destination::Exchange { name } => ("exchange", name),
        };
        self.check(caller, Permission::Write, kind, name)?;
        if let Destination::Queue { name } = &destination {
            self.check_internal_queue(caller, QueueOperation::Bind, name)?;
        }
        self.check(caller, Permission::Read, "exchange", source.as_str())?;
        let (user, vhost) = (&caller.identity, &caller.vhost);
        let key = if caller.is_mqtt { without_share(routing_key.as_bytes()) } else { routing_key.as_bytes() };
        let may_bind = |meta: &MetaMachine| user.may_use_topic(meta, vhost, Permission::Read, source.as_str(), key);
        if !self.metadata().is_none_or(may_bind) {
            return Err(topic_refused("read", &routing_key, source.as_str(), vhost, &user.name));
        }
        let (source, arguments) = (source.as_str().to_owned(), arguments_of(arguments));
        Ok(Binding { source, destination, routing_key: routing_key.into_bytes(), arguments })
    }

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

    fn ask_to_declare(&mut self, conn: ConnId, channel: ChannelId, declaration: Box<Declaration>) {
        let command = declaration.command.clone();
        self.ask_metadata(command, Waiter::Call { conn, channel, then: Then::Declare(declaration) });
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
        let caller = Caller {
            identity: client.endpoint.identity.clone(),
            vhost: client.endpoint.vhost.clone(),
            session: client.id,
            is_mqtt: client.is_mqtt,
            backlog_queue: client.backlog_queue.clone(),
        };
        let outcome = match call {
            Call::DeclareExchange { .. }
            | Call::DeleteExchange { .. }
            | Call::BindExchange { .. }
            | Call::UnbindExchange { .. }
            | Call::BindQueue { .. }
            | Call::UnbindQueue { .. } => self.call_topology(conn, channel, &caller, call, cluster, cx),
            Call::DeclareQueue { .. } => self.declare_queue(conn, channel, &caller, call, cluster, cx),
            Call::PurgeQueue { queue } => self.purge_queue(conn, channel, &caller, queue.as_str(), cluster),
            Call::DeleteQueue { queue, if_unused, if_empty } => {
                self.delete_queue((conn, channel), &caller, queue.as_str(), (if_unused, if_empty), cluster, cx)
            }
            Call::Consume { .. } => self.consume(conn, channel, &caller, call, cluster, cx),
            Call::Cancel { consumer, .. } => self.cancel(conn, channel, consumer, cluster, cx),
            Call::Get { queue, consumer, .. } => self.get(conn, channel, &caller, queue.as_str(), consumer, cluster),
            Call::Mqtt(call) => {
                self.mqtt.call((conn, channel), *call, &mut self.connections, &mut self.commands, cluster, cx);
                Ok(())
            }
            Call::Link(call) => link_calls::reply_to(call, &caller, cluster)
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
                self.commit((conn, channel), publishes, settles, cluster, cx);
                Ok(())
            }
        };
        if let Err(refusal) = outcome {
            self.connections.reply(conn, channel, Reply::Failed(refusal), cx);
        }
    }

    fn call_topology(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        caller: &Caller,
        call: Call,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Checked<()> {
        let vhost = caller.vhost.clone();
        let command = match call {
            Call::DeclareExchange { name, passive: true, .. } => {
                if name.is_empty() {
                    let text = "operation not permitted on the default exchange";
                    return Err(Refusal::new(ReplyCode::AccessRefused, text));
                }
                if let Some(meta) = cluster.metadata() {
                    meta.exchange(&vhost, name.as_str()).map_err(refusal_of)?;
                }
                self.connections.reply(conn, channel, Reply::Done, cx);
                return Ok(());
            }
            Call::DeclareExchange { name, kind, durable, auto_delete, internal, arguments, .. } => {
                cluster.check(caller, Permission::Configure, "exchange", name.as_str())?;
                if let Some(other) = arguments.get("alternate-exchange").as_ref().and_then(FieldValue::as_text) {
                    // Check these permissions now, because the exchange will forward messages without a check.
                    cluster.check(caller, Permission::Read, "exchange", name.as_str())?;
                    cluster.check(caller, Permission::Write, "exchange", other)?;
                }
                cluster.check_room_for_exchange(&vhost, name.as_str(), durable && !auto_delete, cx)?;
                let (name, kind) = (name.as_str().to_owned(), kind.as_str().to_owned());
                let arguments = arguments_of(&arguments);
                if !durable || auto_delete {
                    let object = Object::Exchange { name: name.clone() };
                    self.connections.count_short_lived((conn, channel), object, &arguments, cluster, cx)?;
                }
                MetaCommand::DeclareExchange { vhost, name, kind, durable, auto_delete, internal, arguments }
            }
            Call::DeleteExchange { name, if_unused } => {
                cluster.check(caller, Permission::Configure, "exchange", name.as_str())?;
                MetaCommand::DeleteExchange { vhost, name: name.as_str().to_owned(), if_unused }
            }
            Call::BindExchange { destination, source, routing_key, arguments } => {
                let destination = Destination::Exchange { name: destination.as_str().to_owned() };
                let binding = cluster.binding(caller, &source, destination, routing_key, &arguments)?;
                self.connections.check_room_for_binding((conn, channel), &vhost, &binding, cluster, cx)?;
                MetaCommand::Bind { vhost, binding, session: caller.session }
            }
            Call::UnbindExchange { destination, source, routing_key, arguments } => {
                let destination = Destination::Exchange { name: destination.as_str().to_owned() };
                let binding = cluster.binding(caller, &source, destination, routing_key, &arguments)?;
                MetaCommand::Unbind { vhost, binding, session: caller.session }
            }
            Call::BindQueue { queue, exchange, routing_key, arguments } => {
                let destination = Destination::Queue { name: queue.as_str().to_owned() };
                let binding = cluster.binding(caller, &exchange, destination, routing_key, &arguments)?;
                self.connections.check_room_for_binding((conn, channel), &vhost, &binding, cluster, cx)?;
                MetaCommand::Bind { vhost, binding, session: caller.session }
            }
            Call::UnbindQueue { queue, exchange, routing_key, arguments } => {
                let destination = Destination::Queue { name: queue.as_str().to_owned() };
                let binding = cluster.binding(caller, &exchange, destination, routing_key, &arguments)?;
                MetaCommand::Unbind { vhost, binding, session: caller.session }
            }
            _ => return Err(Refusal::new(ReplyCode::InternalError, "not a topology call")),
        };
        cluster.ask_metadata(command, Waiter::Call { conn, channel, then: Then::Done });
        Ok(())
    }

    fn declare_queue(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        caller: &Caller,
        call: Call,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Checked<()> {
        let Call::DeclareQueue { name, passive, durable, exclusive, auto_delete, arguments } = call else {
            return Err(Refusal::new(ReplyCode::InternalError, "not a declare"));
        };
        if self.publishers.declare_replies((conn, channel), name.as_str(), &mut self.connections, cluster, cx) {
            return Ok(());
        }
        let is_there =
            || cluster.metadata().and_then(|meta| meta.vhost(&caller.vhost)?.queues.get(name.as_str())).is_some();
        if name.as_str().starts_with("amq.") && !passive && !is_there() && !caller.owns(name.as_str()) {
            let text = format!("queue name '{}' contains reserved prefix 'amq.*'", name.as_str());
            return Err(Refusal::new(ReplyCode::AccessRefused, text));
        }
        let name = if name.is_empty() && !passive { cx.rng.name("amq.gen-") } else { name.as_str().to_owned() };
        if passive {
            let (queue, group) = cluster.find_queue(caller, &name)?;
            let waiter = Waiter::Call { conn, channel, then: Then::Counts { name } };
            self.commands.ask(group, QueueCommand::Stat { queue }, waiter, cluster);
            return Ok(());
        }
        cluster.check(caller, Permission::Configure, "queue", &name)?;
        let dead_letters = if is_there() { None } else { arguments.get("x-dead-letter-exchange") };
        if let Some(exchange) = dead_letters.as_ref().and_then(FieldValue::as_text) {
            // Check these permissions now, because dead letters are published without a check.
            cluster.check(caller, Permission::Read, "queue", &name)?;
            cluster.check(caller, Permission::Write, "exchange", exchange)?;
        }
        cluster.check_room_for_queue(&caller.vhost, &name, durable && !exclusive && !auto_delete, cx)?;
        let (vhost, mut arguments, session) = (caller.vhost.clone(), arguments_of(&arguments), caller.session);
        QueueType::drop_undefined(&mut arguments);
        cluster.metadata().map_or(Ok(()), |meta| meta.check_streams_exist(&arguments)).map_err(refusal_of)?;
        if !durable || exclusive || auto_delete {
            let object = Object::Queue { name: name.clone(), is_replicated: durable && !exclusive };
            self.connections.count_short_lived((conn, channel), object, &arguments, cluster, cx)?;
        }
        if durable && !exclusive {
            cluster.add_default_type(&vhost, &name, auto_delete, &mut arguments);
        }
        let silent = if durable && !exclusive { cluster.silent_members() } else { Vec::new() };
        let declared = name.clone();
        let command = if silent.is_empty() {
            MetaCommand::DeclareQueue { vhost, name, durable, exclusive, auto_delete, arguments, session }
        } else {
            MetaCommand::DeclareQueueElsewhere { silent, vhost, name, auto_delete, arguments, session }
        };
        let name = declared;
        cluster.ask_to_declare(conn, channel, Box::new(Declaration { name, exclusive, command, repeats: 3 }));
        Ok(())
    }

    /// Repeats a declare of a queue that is in the metadata but not in its group. If `gone` is set, the group has
    /// deleted the queue, and the metadata must delete it too. Otherwise, the group has not created the queue yet.
    fn declare_again(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        mut declaration: Box<Declaration>,
        gone: Option<QueueId>,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        let Some(repeats) = declaration.repeats.checked_sub(1) else {
            return self.connections.reply(conn, channel, declared(&declaration.name, 0, 0), cx);
        };
        declaration.repeats = repeats;
        match gone {
            None => cluster.ask_to_declare(conn, channel, declaration),
            Some(queue) => {
                let waiter = Waiter::Call { conn, channel, then: Then::Again(declaration) };
                cluster.ask_metadata(MetaCommand::DeleteQueue { queue }, waiter);
            }
        }
    }

    fn purge_queue(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        caller: &Caller,
        name: &str,
        cluster: &mut Cluster,
    ) -> Checked<()> {
        cluster.check(caller, Permission::Read, "queue", name)?;
        cluster.check_internal_queue(caller, QueueOperation::Purge, name)?;
        let (queue, group) = cluster.find_queue(caller, name)?;
        refuse_for_stream("queue.purge", queue, cluster)?;
        let then = Then::Purge { name: name.to_owned() };
        self.commands.ask(group, QueueCommand::Purge { queue }, Waiter::Call { conn, channel, then }, cluster);
        Ok(())
    }

    fn delete_queue(
        &mut self,
        (conn, channel): (ConnId, ChannelId),
        caller: &Caller,
        name: &str,
        (if_unused, if_empty): (bool, bool),
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Checked<()> {
        cluster.check(caller, Permission::Configure, "queue", name)?;
        cluster.check_internal_queue(caller, QueueOperation::Delete, name)?;
        let (queue, group) = match cluster.find_queue(caller, name) {
            Ok(found) => found,
            // As in RabbitMQ, it is no error to delete a queue that does not exist.
            Err(refusal) if refusal.code == ReplyCode::NotFound => {
                self.connections.reply(conn, channel, Reply::Messages(0), cx);
                return Ok(());
            }
            Err(refusal) => return Err(refusal),
        };
        let since = (cluster.meta_applied, cx.now);
        self.delete_once_stored(
            conn,
            channel,
            PendingDelete::new(name, queue, group, if_unused, if_empty, since),
            cluster,
            cx,
        );
        Ok(())
    }

    fn consume(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        caller: &Caller,
        call: Call,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Checked<()> {
        if self.connections.delay_call(conn, channel, &call) {
            return Ok(());
        }
        let Call::Consume { queue: name, consumer, tag, no_ack, exclusive, prefetch, arguments, .. } = call else {
            return Err(Refusal::new(ReplyCode::InternalError, "not a consume"));
        };
        if name.as_str() == REPLY_QUEUE && cluster.has_direct_replies() {
            return self.connections.consume_replies((conn, channel), consumer, no_ack, cx);
        }
        cluster.check(caller, Permission::Read, "queue", name.as_str())?;
        cluster.check_internal_queue(caller, QueueOperation::Consume, name.as_str())?;
        let (queue, group) = cluster.find_queue(caller, name.as_str())?;
        if exclusive && cluster.has_single_active_consumer(queue) {
            let text = format!("queue '{}' in vhost '{}' in exclusive use", name.as_str(), caller.vhost);
            return Err(Refusal::new(ReplyCode::AccessRefused, text));
        }
        let priority = priority_of(&arguments, name.as_str(), &caller.vhost)?;
        let object = Object::Consumer { channel, number: consumer };
        self.connections.count_short_lived((conn, channel), object, &arguments_of(&arguments), cluster, cx)?;
        let Some(client) = self.connections.connected.get(&conn) else { return Ok(()) };
        let room = client.session.channel_room(channel);
        let is_stream = cluster.metadata().is_some_and(|meta| meta.is_stream(queue));
        let grant = client.session.has_links().then(Box::default);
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
        new.own_timeout_ms = timeout_of(&arguments, name.as_str(), &caller.vhost)?;
        if is_stream {
            let (queue, vhost, tag, arguments) = (name.as_str(), caller.vhost.as_str(), &tag, &arguments);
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
    ) -> Checked<()> {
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
        caller: &Caller,
        name: &str,
        number: u32,
        cluster: &mut Cluster,
    ) -> Checked<()> {
        cluster.check(caller, Permission::Read, "queue", name)?;
        cluster.check_internal_queue(caller, QueueOperation::Consume, name)?;
        let (queue, group) = cluster.find_queue(caller, name)?;
        refuse_for_stream("basic.get", queue, cluster)?;
        let kind = cluster.type_of(queue);
        if !kind.capabilities().gets_with_single_active_consumer && cluster.has_single_active_consumer(queue) {
            let text = format!(
                "cannot obtain access to locked queue '{name}' in vhost '{}': basic.get is not offered by {} queues with a \
                 single active consumer",
                caller.vhost,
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
            return self.declare_again(conn, channel, declaration.clone(), gone, cluster, cx);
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
                    let content = client.with_place(content, delivery.message);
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
            (Then::Again(declaration), _) => return cluster.ask_to_declare(conn, channel, declaration),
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
                        return self.declare_again(conn, channel, declaration, None, cluster, cx);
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

fn priority_of(arguments: &FieldTable, queue: &str, vhost: &str) -> Checked<i32> {
    let Some(value) = arguments.get("x-priority") else { return Ok(0) };
    let Some(priority) = value.as_i64() else {
        let reason = format!("{{unacceptable_type,{}}}", value.type_name());
        let text = format!("invalid arg 'x-priority' for queue '{queue}' in vhost '{vhost}': {reason}");
        return Err(Refusal::new(ReplyCode::PreconditionFailed, text));
    };
    Ok(i32::try_from(priority).unwrap_or(if priority < 0 { i32::MIN } else { i32::MAX }))
}

/// Returns the consumer's own `x-consumer-timeout`, in milliseconds.
fn timeout_of(arguments: &FieldTable, queue: &str, vhost: &str) -> Checked<Option<u64>> {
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

fn declared(name: &str, messages: u32, consumers: u32) -> Reply {
    Reply::Declared { queue: ShortStr::truncated(name), messages, consumers }
}

fn internal(text: &str) -> Reply {
    Reply::Failed(Refusal::new(ReplyCode::InternalError, text))
}
