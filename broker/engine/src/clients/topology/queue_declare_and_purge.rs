//! Handles `queue.declare` and `queue.purge`.

use holdfast_access::{Operation, Resource};
use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode, ShortStr};
use holdfast_machines::field_table::Arguments;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{DEFAULT_DLQ, MetaCommand, MetaMachine, QueueType};
use holdfast_session::jms::DEFAULT_DLQ_ARGUMENT;
use holdfast_session::{Call, ChannelId, Refusal, Reply};

use crate::amqp::convert_arguments_and_errors::{arguments_of, refusal_of};
use crate::clients::adapters::jms;
use crate::clients::adapters::temporary_owners::record_creator;
use crate::clients::commands::queue_counts::CountRequest;
use crate::clients::gate::{ClientGate, PermittedQueue};
use crate::clients::streams::refuse_for_stream;
use crate::clients::topology::declare_limits::{charged, check_capacity_for_queue};
use crate::clients::topology::per_connection_limits::Object;
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::cluster::metadata::repeated_declarations::ask_unless_repeated;
use crate::command_waiters::{Continuation, Declaration, Waiter};
use crate::cx::Cx;
use crate::io::ConnId;

pub(in crate::clients) fn declare(
    conn: ConnId,
    channel: ChannelId,
    call: Call,
    connections: &mut Connections,
    commands: &mut Commands,
    cluster: &mut Cluster,
    cx: &mut Cx,
) -> Result<(), Refusal> {
    let Call::DeclareQueue { ref name, passive, durable, exclusive, auto_delete, ref arguments } = call else {
        return Err(Refusal::new(ReplyCode::InternalError, "not a declare"));
    };
    let foreseen = connections.channel_mut(conn, channel).and_then(|open| open.next_queue_name.take());
    let gate = connections.gate(conn, cluster, cx)?;
    let (vhost, session) = (gate.vhost().to_owned(), gate.client.id);
    let is_there = gate.meta.vhost(&vhost).is_some_and(|it| it.queues.contains_key(name.as_str()));
    let is_own = gate.client.endpoint.caller.own_queue() == Some(name.as_str());
    if name.as_str().starts_with("amq.") && !passive && !is_there && !is_own {
        let text = format!("queue name '{}' contains reserved prefix 'amq.*'", name.as_str());
        return Err(Refusal::new(ReplyCode::AccessRefused, text));
    }
    let name = if name.is_empty() && !passive {
        foreseen.map_or_else(|| generated_name(cx), String::from)
    } else {
        name.as_str().to_owned()
    };
    if passive {
        let PermittedQueue { queue, group, .. } = gate.queue_of(&call)?;
        commands.count(
            CountRequest { conn, channel, group, queue, continuation: Continuation::Counts { name } },
            cluster,
            cx,
        );
        return Ok(());
    }
    admit(&name, arguments, gate)?;
    check_capacity_for_queue(
        &vhost,
        &name,
        durable && !exclusive && !auto_delete,
        cluster.replicas.metadata(),
        &mut cluster.alarms,
        cx,
    )?;
    let mut arguments = arguments_of(arguments);
    QueueType::drop_undefined(&mut arguments);
    if exclusive {
        record_creator(&name, &mut arguments, connections.gate(conn, cluster, cx)?)?;
    }
    cluster.metadata().map_or(Ok(()), |meta| meta.check_streams_exist(&arguments)).map_err(refusal_of)?;
    cluster.metadata().map_or(Ok(()), |meta| meta.check_message_groups_exist(&arguments)).map_err(refusal_of)?;
    if !durable || exclusive || auto_delete {
        let object = Object::Queue { name: name.clone(), is_replicated: durable && !exclusive };
        connections.count_short_lived(conn, channel, object, &arguments, cluster, cx)?;
    }
    if durable && !exclusive {
        add_default_type(&vhost, &name, auto_delete, &mut arguments, cluster.metadata());
    }
    let silent = if durable && !exclusive { cluster.member_view().silent_members() } else { Vec::new() };
    let declared = name.clone();
    let command = if silent.is_empty() {
        MetaCommand::DeclareQueue { vhost, name, durable, exclusive, auto_delete, arguments, session }
    } else {
        MetaCommand::DeclareQueueElsewhere { silent, vhost, name, auto_delete, arguments, session }
    };
    let user = connections.endpoint(conn).map(|endpoint| &*endpoint.identity);
    let command = charged(command, user, cluster.replicas.metadata(), &mut cluster.alarms, cx)?;
    let declaration = Box::new(Declaration { name: declared, exclusive, command: command.clone(), repeats: 3 });
    ask_unless_repeated(
        command,
        Waiter::Call { conn, channel, continuation: Continuation::Declare(declaration) },
        cluster,
        cx,
    );
    Ok(())
}

pub(in crate::clients) fn generated_name(cx: &mut Cx) -> String {
    cx.rng.name("amq.gen-")
}

/// Checks the permissions for a declare.
pub(in crate::clients) fn admit(name: &str, arguments: &FieldTable, gate: ClientGate<'_>) -> Result<(), Refusal> {
    gate.admit(Operation::Declare, Resource::Queue(name))?;
    let is_there = gate.meta.vhost(gate.vhost()).is_some_and(|it| it.queues.contains_key(name));
    if !is_there && name != DEFAULT_DLQ && arguments.get(DEFAULT_DLQ_ARGUMENT) == Some(FieldValue::Bool(true)) {
        jms::default_dlq::admit(name, gate)?;
    }
    let dead_letters = if is_there { None } else { arguments.get("x-dead-letter-exchange") };
    if let Some(exchange) = dead_letters.as_ref().and_then(FieldValue::as_text) {
        // Check these permissions now, because dead letters are published without a check.
        gate.admit(Operation::RouteFrom, Resource::Queue(name))?;
        gate.admit(Operation::Publish, Resource::Exchange(exchange))?;
    }
    Ok(())
}

/// Repeats a declare of a queue that is in the metadata but not in its group. If `gone` is set, the group has
/// deleted the queue, and the metadata must delete it too. Otherwise, the group has not created the queue yet.
pub(in crate::clients) fn declare_again(
    conn: ConnId,
    channel: ChannelId,
    mut declaration: Box<Declaration>,
    gone: Option<QueueId>,
    connections: &mut Connections,
    cluster: &mut Cluster,
    cx: &Cx,
) {
    let Some(repeats) = declaration.repeats.checked_sub(1) else {
        return connections.reply(conn, channel, declared(&declaration.name, 0, 0), cx);
    };
    declaration.repeats = repeats;
    match gone {
        None => ask_to_declare(conn, channel, declaration, cluster),
        Some(queue) => {
            let waiter = Waiter::Call { conn, channel, continuation: Continuation::Again(declaration) };
            cluster.ask_metadata(MetaCommand::DeleteQueue { queue }, waiter);
        }
    }
}

pub(in crate::clients) fn ask_to_declare(
    conn: ConnId,
    channel: ChannelId,
    declaration: Box<Declaration>,
    cluster: &mut Cluster,
) {
    let command = declaration.command.clone();
    cluster.ask_metadata(command, Waiter::Call { conn, channel, continuation: Continuation::Declare(declaration) });
}

pub(in crate::clients) fn declared(name: &str, messages: u32, consumers: u32) -> Reply {
    Reply::Declared { queue: ShortStr::truncated(name), messages, consumers }
}

pub(in crate::clients) fn purge(
    conn: ConnId,
    channel: ChannelId,
    permitted: PermittedQueue<'_>,
    commands: &mut Commands,
    cluster: &mut Cluster,
) -> Result<(), Refusal> {
    let PermittedQueue { name, queue, group, .. } = permitted;
    refuse_for_stream("queue.purge", queue, cluster)?;
    let then = Continuation::Purge { name: name.to_owned() };
    let command = cluster.full_disks().purge_of(queue, group);
    commands.ask(group, command, Waiter::Call { conn, channel, continuation: then }, cluster);
    Ok(())
}

/// Adds the virtual host's default queue type to a declare without a type.
pub(crate) fn add_default_type(
    vhost: &str,
    name: &str,
    auto_delete: bool,
    arguments: &mut Arguments,
    metadata: Option<&MetaMachine>,
) {
    let default = metadata.and_then(|meta| meta.vhost_details(vhost).default_queue_type);
    if let Some(kind) = default.filter(|kind| kind.fits(name, auto_delete)) {
        kind.add_as_default(arguments);
    }
}
