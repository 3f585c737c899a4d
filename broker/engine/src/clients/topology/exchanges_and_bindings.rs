//! Declares and deletes exchanges and bindings for clients. Each change becomes one command to the metadata Raft group.

use holdfast_access::{Operation, Resource};
use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode, ShortStr};
use holdfast_machines::meta::{Binding, Destination, MetaCommand};
use holdfast_session::{Call, ChannelId, Refusal};

use crate::amqp::convert_arguments_and_errors::{arguments_of, refusal_of};
use crate::clients::Connections;
use crate::clients::gate::ClientGate;
use crate::clients::topology::declare_limits::{charged, check_capacity_for_exchange};
use crate::clients::topology::per_connection_limits::Object;
use crate::cluster::Cluster;
use crate::cluster::metadata::repeated_declarations::ask_unless_repeated;
use crate::command_waiters::{Continuation, Waiter};
use crate::cx::Cx;
use crate::io::ConnId;

/// A change that has passed the gate.
pub(in crate::clients) struct PermittedChange(MetaCommand);

/// For a passive declare, which needs no permission.
pub(in crate::clients) fn check_exists(name: &str, gate: ClientGate<'_>) -> Result<(), Refusal> {
    if name.is_empty() {
        return Err(Refusal::new(ReplyCode::AccessRefused, "operation not permitted on the default exchange"));
    }
    gate.meta.exchange(gate.vhost(), name).map(drop).map_err(refusal_of)
}

pub(in crate::clients) fn admit(call: Call, gate: ClientGate<'_>) -> Result<PermittedChange, Refusal> {
    let (vhost, session) = (gate.vhost().to_owned(), gate.client.id);
    let to_queue = |name: ShortStr| Destination::Queue { name: name.as_str().to_owned() };
    let to_exchange = |name: ShortStr| Destination::Exchange { name: name.as_str().to_owned() };
    Ok(PermittedChange(match call {
        Call::DeclareExchange { name, kind, durable, auto_delete, internal, arguments, .. } => {
            gate.admit(Operation::Declare, Resource::Exchange(name.as_str()))?;
            if let Some(other) = arguments.get("alternate-exchange").as_ref().and_then(FieldValue::as_text) {
                // Check these permissions now, because the exchange will forward messages without a check.
                gate.admit(Operation::RouteFrom, Resource::Exchange(name.as_str()))?;
                gate.admit(Operation::Publish, Resource::Exchange(other))?;
            }
            let (name, kind, arguments) =
                (name.as_str().to_owned(), kind.as_str().to_owned(), arguments_of(&arguments));
            MetaCommand::DeclareExchange { vhost, name, kind, durable, auto_delete, internal, arguments }
        }
        Call::DeleteExchange { name, if_unused } => {
            gate.admit(Operation::Delete, Resource::Exchange(name.as_str()))?;
            MetaCommand::DeleteExchange { vhost, name: name.as_str().to_owned(), if_unused }
        }
        Call::BindExchange { destination, source, routing_key, arguments } => {
            let binding = binding(&source, to_exchange(destination), routing_key, &arguments, gate)?;
            gate.meta.check_binding_filter(&vhost, &binding).map_err(refusal_of)?;
            MetaCommand::Bind { vhost, binding, session }
        }
        Call::UnbindExchange { destination, source, routing_key, arguments } => {
            let binding = binding(&source, to_exchange(destination), routing_key, &arguments, gate)?;
            MetaCommand::Unbind { vhost, binding, session }
        }
        Call::BindQueue { queue, exchange, routing_key, arguments } => {
            let binding = binding(&exchange, to_queue(queue), routing_key, &arguments, gate)?;
            gate.meta.check_binding(&vhost, &binding).map_err(refusal_of)?;
            gate.meta.check_binding_filter(&vhost, &binding).map_err(refusal_of)?;
            MetaCommand::Bind { vhost, binding, session }
        }
        Call::UnbindQueue { queue, exchange, routing_key, arguments } => {
            let binding = binding(&exchange, to_queue(queue), routing_key, &arguments, gate)?;
            gate.meta.check_unbinding(&vhost, &binding).map_err(refusal_of)?;
            MetaCommand::Unbind { vhost, binding, session }
        }
        _ => return Err(Refusal::new(ReplyCode::InternalError, "not a topology call")),
    }))
}

fn binding(
    source: &ShortStr,
    destination: Destination,
    routing_key: ShortStr,
    arguments: &FieldTable,
    gate: ClientGate<'_>,
) -> Result<Binding, Refusal> {
    let resource = match &destination {
        Destination::Queue { name } => Resource::Queue(name),
        Destination::Exchange { name } => Resource::Exchange(name),
    };
    gate.admit(Operation::BindTo, resource)?;
    let (exchange, key) = (source.as_str(), &routing_key.as_bytes()[..]);
    let topic = gate.client.session.adapter().map_or(key, |adapter| adapter.topic_of_binding(key));
    gate.admit(Operation::RouteFrom, Resource::BindingKey { exchange, key, topic })?;
    let (source, arguments) = (exchange.to_owned(), gate.client.resolve_no_local(arguments_of(arguments)));
    Ok(Binding { source, destination, routing_key: routing_key.into_bytes(), arguments })
}

impl PermittedChange {
    /// Sends the command to the metadata, if there is capacity for what it adds.
    pub(in crate::clients) fn propose(
        self,
        conn: ConnId,
        channel: ChannelId,
        connections: &mut Connections,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        match &self.0 {
            MetaCommand::DeclareExchange { vhost, name, durable, auto_delete, arguments, .. } => {
                let is_lasting = *durable && !auto_delete;
                check_capacity_for_exchange(
                    vhost,
                    name,
                    is_lasting,
                    cluster.replicas.metadata(),
                    &mut cluster.alarms,
                    cx,
                )?;
                if !is_lasting {
                    let object = Object::Exchange { name: name.clone() };
                    connections.count_short_lived(conn, channel, object, arguments, cluster, cx)?;
                }
            }
            MetaCommand::Bind { vhost, binding, .. } => {
                connections.check_capacity_for_binding(conn, channel, vhost, binding, cluster, cx)?
            }
            _ => {}
        }
        let user = connections.endpoint(conn).map(|endpoint| &*endpoint.identity);
        let command = charged(self.0, user, cluster.replicas.metadata(), &mut cluster.alarms, cx)?;
        ask_unless_repeated(command, Waiter::Call { conn, channel, continuation: Continuation::Done }, cluster, cx);
        Ok(())
    }
}
