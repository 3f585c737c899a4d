//! Handles `basic.consume`, `basic.cancel` and `basic.get`.

use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{MetaMachine, QueueType};
use holdfast_machines::queue::{Grouping, QueueCommand};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::{Call, ChannelId, Refusal, Reply};

use crate::amqp::convert_arguments_and_errors::arguments_of;
use crate::amqp::reply_address::REPLY_QUEUE;
use crate::clients::adapters::shovel_deduplication::ConsumerMarks;
use crate::clients::connections::ClientChannel;
use crate::clients::connections::session_state::Client;
use crate::clients::consumers::consumer_rules::{check_room, rules_of};
use crate::clients::consumers::credit_under_quota::ask_for_credit;
use crate::clients::consumers::{Consumer, ConsumerContext, initial_credit};
use crate::clients::gate::PermittedQueue;
use crate::clients::publishers::direct_reply_to::has_direct_replies;
use crate::clients::quotas::reads::Reader;
use crate::clients::streams::{Subscription, refuse_for_stream};
use crate::clients::topology::per_connection_limits::Object;
use crate::cluster::Cluster;
use crate::command_waiters::{Continuation, Waiter};
use crate::cx::Cx;
use crate::io::ConnId;

impl ConsumerContext<'_> {
    pub(in crate::clients) fn consume(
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
        let Call::Consume { queue: ref name, consumer, ref tag, no_ack, exclusive, prefetch, ref arguments, .. } = call
        else {
            return Err(Refusal::new(ReplyCode::InternalError, "not a consume"));
        };
        if name.as_str() == REPLY_QUEUE && has_direct_replies(cluster.metadata()) {
            return self.connections.consume_replies(conn, channel, consumer, no_ack, cx);
        }
        let gate = self.connections.gate(conn, cluster, cx)?;
        let PermittedQueue { queue, group, .. } = gate.queue_of(&call)?;
        let vhost = gate.vhost().to_owned();
        let rules = rules_of(arguments, queue, gate.meta)?;
        rules.as_deref().map_or(Ok(()), |rules| check_room(rules, group, cluster))?;
        if exclusive && has_single_active_consumer(queue, cluster.metadata()) {
            let text = format!("queue '{}' in vhost '{}' in exclusive use", name.as_str(), vhost);
            return Err(Refusal::new(ReplyCode::AccessRefused, text));
        }
        if cluster.metadata().is_some_and(|meta| meta.grouping_of(queue).is_some())
            && self.connections.connected.get(&conn).is_some_and(|client| client.is_federation_link())
        {
            let text = format!(
                "queue '{}' in vhost '{vhost}' has message groups, which federation would split: use a shovel",
                name.as_str()
            );
            return Err(Refusal::new(ReplyCode::PreconditionFailed, text));
        }
        let priority = priority_of(arguments, name.as_str(), &vhost)?;
        let object = Object::Consumer { channel, number: consumer };
        self.connections.count_short_lived(conn, channel, object, &arguments_of(arguments), cluster, cx)?;
        let Some(client) = self.connections.connected.get(&conn) else { return Ok(()) };
        let capacity = client.session.channel_capacity(channel);
        let is_stream = cluster.metadata().is_some_and(|meta| meta.is_stream(queue));
        let grant = client.session.needs().credit.then(Box::default);
        let id = client.consumer_id(channel, consumer);
        let has_quota = self.connections.reads.limit_of(Reader::QueueConsumer(id), &client.endpoint).is_some();
        let credit_to = match grant {
            _ if is_stream => u64::MAX,
            None if !has_quota => initial_credit(prefetch, no_ack, capacity),
            _ => 0,
        };
        let ends_with_leader = arguments.get("x-cancel-on-ha-failover") == Some(FieldValue::Bool(true));
        let mut new = Consumer::new(queue, group, credit_to, no_ack);
        new.grant = grant;
        new.keep_arguments(arguments);
        new.own_timeout_ms = timeout_of(arguments, name.as_str(), &vhost)?;
        if is_stream {
            let (queue, vhost) = (name.as_str(), vhost.as_str());
            let (is_shared, is_link) = (capacity.is_some(), client.forwarder.is_some());
            let subscription = Subscription { id, queue, vhost, tag, no_ack, prefetch, is_shared, is_link, arguments };
            return self.streams.read_stream(new, &subscription, self.connections, self.consumers, cluster, cx);
        }
        new.ends_with_leader = ends_with_leader;
        new.reserves_messages = rules.as_ref().is_some_and(|rules| rules.is_exclusive || rules.keeps_groups);
        new.prefetch = prefetch.try_into().ok().filter(|_| !no_ack);
        new.marking = ConsumerMarks::asked_by(arguments);
        let info = cluster.metadata().and_then(|meta| meta.queue(queue));
        new.notes_keys =
            client.forwarder.is_some() && info.is_some_and(|it| Grouping::is_by_routing_key(&it.arguments));
        let is_mover = is_mover(client, cluster);
        self.consumers.add_consumer(ClientChannel { conn, channel }, consumer, new, self.connections, cluster, cx);
        let (tag, prefetch) = (tag.clone().into_bytes(), if no_ack { 0 } else { u32::from(prefetch) });
        let command = match rules {
            _ if is_mover => QueueCommand::SubscribeToMove { queue, consumer: id, tag, prefetch, credit_to },
            Some(rules) => QueueCommand::SubscribeWith {
                queue,
                consumer: id,
                tag,
                no_ack,
                exclusive,
                prefetch,
                credit_to,
                priority,
                rules,
            },
            None => {
                QueueCommand::Subscribe { queue, consumer: id, tag, no_ack, exclusive, prefetch, credit_to, priority }
            }
        };
        let then = Continuation::Consume { name: name.as_str().to_owned(), consumer };
        self.commands.ask(group, command, Waiter::Call { conn, channel, continuation: then }, cluster);
        if has_quota {
            ask_for_credit(id, self.connections);
        }
        Ok(())
    }

    pub(in crate::clients) fn cancel(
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
        let waiter = Waiter::Call { conn, channel, continuation: Continuation::Cancel { consumer } };
        self.commands.ask(group, QueueCommand::Cancel { queue, consumer: id }, waiter, cluster);
        Ok(())
    }

    pub(in crate::clients) fn get(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        permitted: PermittedQueue<'_>,
        number: u32,
        cluster: &mut Cluster,
    ) -> Result<(), Refusal> {
        let PermittedQueue { name, queue, group, .. } = permitted;
        refuse_for_stream("basic.get", queue, cluster)?;
        let kind = type_of(queue, cluster.metadata());
        if !kind.capabilities().gets_with_single_active_consumer
            && has_single_active_consumer(queue, cluster.metadata())
        {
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
        let command = match is_mover(client, cluster) {
            true => QueueCommand::GetToMove { queue, consumer },
            false => QueueCommand::Get { queue, consumer },
        };
        if let Some(open) = client.channels.get_mut(&channel) {
            open.getting = Some((queue, group, number));
        }
        if let Some(client) = self.connections.connected.get_mut(&conn) {
            *client.gets_in_flight.entry(group).or_default() += 1;
        }
        self.connections.record_source_queue(conn, channel, queue, group, cluster);
        let then = Continuation::Get { name: name.to_owned(), group };
        self.commands.ask(group, command, Waiter::Call { conn, channel, continuation: then }, cluster);
        Ok(())
    }
}

/// Whether the client takes messages to move or delete them, and queues know that this differs from consuming.
fn is_mover(client: &Client, cluster: &Cluster) -> bool {
    client.endpoint.caller.moving().is_some()
        && cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::MESSAGE_OPERATIONS)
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

fn type_of(queue: QueueId, metadata: Option<&MetaMachine>) -> QueueType {
    let info = metadata.and_then(|meta| meta.queue(queue));
    info.map(|info| QueueType::of(&info.arguments)).unwrap_or_default()
}

fn has_single_active_consumer(queue: QueueId, metadata: Option<&MetaMachine>) -> bool {
    let rules = metadata.and_then(|meta| meta.settings_of(queue));
    rules.is_some_and(|(_, limits)| limits.single_active)
}
