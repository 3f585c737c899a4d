//! Dry-runs the permission checks of a client's request, to find which decisions must first be fetched from the
//! external HTTP authorization server.
//!
//! This module names no permission itself: it calls the same functions as the request's handler. A check that is
//! missing here is denied to the users of that server.

use holdfast_access::Gate;
use holdfast_session::{Call, ChannelId, Publish, Request};

use crate::clients::Clients;
use crate::clients::adapters::amqp1_metadata_requests;
use crate::clients::adapters::jms;
use crate::clients::gate::required_permissions::PermissionCheck;
use crate::clients::gate::{ClientGate, http_authorization};
use crate::clients::topology::{exchanges_and_bindings, queue_declare_and_purge};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;

/// Whether the gate has all that it needs for this request. If not, the request must be held.
pub(super) fn is_decided(
    conn: ConnId,
    request: &Request,
    clients: &mut Clients,
    cluster: &Cluster,
    cx: &mut Cx,
) -> bool {
    let delegation = clients.connections.endpoint(conn).and_then(|it| it.identity.delegation());
    let (Some(delegation), Some(checked)) = (delegation.cloned(), CheckedRequest::of(request)) else { return true };
    if delegation.is_about_to_forget() && has_checks_ahead(conn, clients) {
        return false;
    }
    if let Request::Call { channel, call: Call::DeclareQueue { name, .. } } = request
        && let Some(open) = clients.connections.channel_mut(conn, *channel).filter(|_| name.is_empty())
    {
        open.next_queue_name.get_or_insert_with(|| queue_declare_and_purge::generated_name(cx).into());
    }
    delegation
        .set_subscription_qos(clients.connections.connected.get(&conn).and_then(|it| it.session.subscription_qos()));
    http_authorization::preflight(conn, &delegation, cx, |cx| {
        if let Ok(gate) = clients.connections.gate(conn, cluster, cx) {
            Preflight { gate: gate.unrecorded(), clients, cluster }.request(checked);
        }
    })
}

/// Whether earlier requests wait for something else, and pass the gate after that.
fn has_checks_ahead(conn: ConnId, Clients { connections, publishers, mqtt, .. }: &Clients) -> bool {
    let client = connections.connected.get(&conn);
    client.is_some_and(|it| !it.wait_queue.is_empty() || !it.gets_waiting.is_empty() || !it.delayed.is_empty())
        || publishers.is_committing(conn)
        || mqtt.has_deferred_call(conn)
}

/// A request that has to pass the gate.
enum CheckedRequest<'a> {
    OpenVhost(&'a str),
    Publish(&'a Publish),
    Call(ChannelId, &'a Call),
}

impl<'a> CheckedRequest<'a> {
    fn of(request: &'a Request) -> Option<Self> {
        match request {
            Request::OpenVhost { vhost } => Some(Self::OpenVhost(vhost.as_str())),
            Request::Publish(publish) => Some(Self::Publish(publish)),
            Request::Call { channel, call } => Some(Self::Call(*channel, call)),
            Request::Authenticate(_)
            | Request::UpdateSecret { .. }
            | Request::CloseConnection
            | Request::ConnectionLost { .. }
            | Request::OpenChannel { .. }
            | Request::CloseChannel { .. }
            | Request::StopConsuming { .. }
            | Request::ChannelLost { .. }
            | Request::Settle(_)
            | Request::Credit { .. } => None,
        }
    }
}

struct Preflight<'a> {
    gate: ClientGate<'a>,
    clients: &'a Clients,
    cluster: &'a Cluster,
}

impl Preflight<'_> {
    fn request(&self, request: CheckedRequest<'_>) {
        match request {
            CheckedRequest::OpenVhost(vhost) => {
                drop(Gate::new(self.gate.meta, &self.gate.client.endpoint.identity, vhost).enter())
            }
            CheckedRequest::Publish(publish) => self.publish(publish),
            CheckedRequest::Call(channel, call) => self.call(
                channel,
                amqp1_metadata_requests::declare_if_missing(call.clone(), self.gate.vhost(), self.cluster),
            ),
        }
    }

    fn publish(&self, publish: &Publish) {
        let Clients { publishers, connections, .. } = self.clients;
        let _ = publishers.route(self.gate, publish, None, &mut Vec::new(), connections, self.cluster);
    }

    fn call(&self, channel: ChannelId, call: Call) {
        let gate = self.gate;
        match PermissionCheck::of(&call) {
            PermissionCheck::Nothing | PermissionCheck::DirectReplies => {}
            PermissionCheck::Queue(..) => drop(gate.queue_of(&call)),
            PermissionCheck::DeclareQueue { name, arguments } => {
                let generated = gate.client.channels.get(&channel).and_then(|open| open.next_queue_name.as_deref());
                drop(queue_declare_and_purge::admit(
                    generated.filter(|_| name.is_empty()).unwrap_or(name),
                    arguments,
                    gate,
                ));
            }
            PermissionCheck::ExchangeOrBinding => drop(exchanges_and_bindings::admit(call, gate)),
            PermissionCheck::Publishes(publishes) => publishes.iter().for_each(|publish| self.publish(publish)),
            PermissionCheck::Link(call) => drop(amqp1_metadata_requests::reply_to(call.clone(), gate, self.cluster)),
            PermissionCheck::Jms(call) => drop(jms::permitted_command(call, gate, self.cluster)),
            PermissionCheck::Mqtt(call) => self.clients.mqtt.preflight_call(call, gate),
        }
    }
}
