//! The checks of each request of a session, without its effects. A check that is missing here is denied to the users of
//! the HTTP back end, which their rows in the table of guards show.

use holdfast_access::{Gate, Operation, Resource};
use holdfast_session::dialect::links::LinkCall;
use holdfast_session::{Call, ChannelId, Publish, Request};

use crate::amqp::reply_address::REPLY_QUEUE;
use crate::clients::Clients;
use crate::clients::adapters::link_calls;
use crate::clients::gate::{ClientGate, inquiries};
use crate::clients::topology::{exchanges, queues};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::seam::ConnId;

/// Whether the gate has all that it needs for this request. If not, the request must be held.
pub(super) fn is_decided(
    conn: ConnId,
    request: &Request,
    clients: &mut Clients,
    cluster: &Cluster,
    cx: &mut Cx,
) -> bool {
    let delegation = clients.connections.endpoint(conn).and_then(|it| it.identity.delegation());
    let is_checked = matches!(request, Request::OpenVhost { .. } | Request::Publish(_) | Request::Call { .. });
    let Some(delegation) = delegation.filter(|_| is_checked).cloned() else { return true };
    if delegation.is_about_to_forget() && has_checks_ahead(conn, clients) {
        return false;
    }
    if let Request::Call { channel, call: Call::DeclareQueue { name, .. } } = request
        && let Some(open) = clients.connections.channel_mut(conn, *channel).filter(|_| name.is_empty())
    {
        open.next_queue_name.get_or_insert_with(|| queues::generated_name(cx).into());
    }
    delegation
        .set_subscription_qos(clients.connections.connected.get(&conn).and_then(|it| it.session.subscription_qos()));
    inquiries::rehearse(conn, &delegation, cx, |cx| {
        if let Ok(gate) = clients.connections.gate(conn, cluster, cx) {
            Rehearsal { gate: gate.unrecorded(), clients, cluster }.request(request);
        }
    })
}

/// Whether earlier requests wait for something else, and pass the gate after that.
fn has_checks_ahead(conn: ConnId, Clients { connections, publishers, mqtt, .. }: &Clients) -> bool {
    let client = connections.connected.get(&conn);
    client.is_some_and(|it| !it.line.is_empty() || !it.gets_waiting.is_empty() || !it.delayed.is_empty())
        || publishers.is_committing(conn)
        || mqtt.has_deferred_call(conn)
}

struct Rehearsal<'a> {
    gate: ClientGate<'a>,
    clients: &'a Clients,
    cluster: &'a Cluster,
}

impl Rehearsal<'_> {
    fn request(&self, request: &Request) {
        match request {
            Request::OpenVhost { vhost } => {
                let gate = Gate::new(self.gate.meta, &self.gate.client.endpoint.identity, vhost.as_str());
                gate.allows(Operation::Enter, Resource::Vhost);
            }
            Request::Publish(publish) => self.publish(publish),
            Request::Call { channel, call } => {
                self.call(*channel, link_calls::declare_if_missing(call.clone(), self.gate.vhost(), self.cluster))
            }
            _ => {}
        }
    }

    fn publish(&self, publish: &Publish) {
        let Clients { publishers, connections, .. } = self.clients;
        let _ = publishers.route(self.gate, publish, None, &mut Vec::new(), connections, self.cluster);
    }

    fn call(&self, channel: ChannelId, call: Call) {
        let gate = self.gate;
        match call {
            Call::DeclareExchange { passive: true, .. } | Call::DeclareQueue { passive: true, .. } => {}
            Call::Consume { queue, .. } if queue.as_str() == REPLY_QUEUE => {}
            Call::Cancel { .. } | Call::Sync | Call::SelectTx => {}
            Call::DeclareExchange { .. }
            | Call::DeleteExchange { .. }
            | Call::BindExchange { .. }
            | Call::UnbindExchange { .. }
            | Call::BindQueue { .. }
            | Call::UnbindQueue { .. } => drop(exchanges::admit(call, gate)),
            Call::DeclareQueue { name, arguments, .. } => {
                let generated = gate.client.channels.get(&channel).and_then(|open| open.next_queue_name.as_deref());
                drop(queues::admit(generated.filter(|_| name.is_empty()).unwrap_or(name.as_str()), &arguments, gate));
            }
            Call::PurgeQueue { queue } => drop(gate.queue(Operation::Purge, queue.as_str())),
            Call::DeleteQueue { queue, .. } => drop(gate.queue(Operation::Delete, queue.as_str())),
            Call::Consume { queue, .. } | Call::Get { queue, .. } => {
                drop(gate.queue(Operation::Consume, queue.as_str()))
            }
            Call::Mqtt(call) => self.clients.mqtt.rehearse_call(&call, gate),
            Call::Link(LinkCall::Browse(browse)) => drop(gate.queue(Operation::Browse, browse.queue.as_str())),
            Call::Link(call) => drop(link_calls::reply_to(call, gate, self.cluster)),
            Call::CommitTx { publishes, .. } => publishes.iter().for_each(|publish| self.publish(publish)),
        }
    }
}
