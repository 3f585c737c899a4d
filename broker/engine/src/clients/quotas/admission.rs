//! Decides whether a session's request goes on, waits in its line, or is rejected.
//!
//! In a full virtual host, a publish is rejected if its client can be told so and go on. Other publishes are blocked,
//! unless they are in the way of what could make room.

use holdfast_amqp_codec::ReplyCode;
use holdfast_queue::holdings::Owner;
use holdfast_session::mqtt::{MqttCall, MqttReply, Retain};
use holdfast_session::{Call, Publish, Refusal, Reply, Request};

use super::line::{bytes_of, message_bytes};
use super::{Turn, Verdict};
use crate::clients::connections::sessions::Client;
use crate::clients::publishers::refuse;
use crate::clients::{Connections, Publishers};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::protocol::quotas::Amount;
use crate::seam::ConnId;

enum Decision {
    Pass,
    Wait,
    Block,
    Reject,
}

/// One connection before the quotas.
pub(in crate::clients) struct Admission<'a> {
    pub(in crate::clients) conn: ConnId,
    pub(in crate::clients) publishers: &'a mut Publishers,
    pub(in crate::clients) connections: &'a mut Connections,
    pub(in crate::clients) cluster: &'a Cluster,
    pub(in crate::clients) cx: &'a mut Cx,
}

impl Admission<'_> {
    /// Returns a new request if it is to be carried out now.
    pub(in crate::clients) fn arrive(&mut self, request: Request) -> Option<Request> {
        // A burst may have come together with the login.
        if let Request::OpenVhost { vhost } = &request
            && let Some(client) = self.connections.connected.get_mut(&self.conn)
            && self.publishers.quotas.applies_to(Owner { vhost: vhost.as_str(), user: &client.endpoint.identity.name })
        {
            client.session.decode_lazily();
        }
        let client = self.connections.connected.get(&self.conn)?;
        match if client.line.holds_back(&request) { Decision::Wait } else { self.decide(&request, client) } {
            Decision::Pass => return self.pass(request),
            Decision::Reject => self.reject(request),
            Decision::Wait | Decision::Block => self.line_up(request),
        }
        None
    }

    /// Returns a request of the line that is to be carried out now, or else how the turn ends.
    pub(in crate::clients) fn take_turn(&mut self) -> Result<Request, Turn> {
        let client = self.connections.connected.get(&self.conn).filter(|it| !it.has_ended()).ok_or(Turn::Last)?;
        let first = client.line.first().ok_or(Turn::Last)?;
        let decision = if client.has_too_many_copies() { Decision::Wait } else { self.decide(first, client) };
        let Client { line, endpoint, .. } = self.connections.connected.get_mut(&self.conn).ok_or(Turn::Last)?;
        let was_blocked = std::mem::replace(&mut line.is_blocked, matches!(decision, Decision::Block));
        if was_blocked != line.is_blocked {
            self.publishers.quotas.storage.warn(&endpoint.vhost, self.cx);
            self.connections.touched.insert(self.conn);
        }
        match decision {
            Decision::Wait => Err(Turn::Missed),
            Decision::Block => line.take_settlement().ok_or(Turn::Missed),
            Decision::Pass => line.pop().and_then(|request| self.pass(request)).ok_or(Turn::Last),
            Decision::Reject => {
                line.pop().into_iter().for_each(|request| self.reject(request));
                Err(Turn::Taken)
            }
        }
    }

    fn decide(&self, request: &Request, client: &Client) -> Decision {
        if message_bytes(request) == 0 {
            return Decision::Pass;
        }
        let (quotas, owner) = (&self.publishers.quotas, client.endpoint.owner());
        let verdict = match quotas.verdict(owner) {
            Verdict::Full if !self.needs_room(request, client) => quotas.verdict_with(u64::MAX, owner),
            verdict => verdict,
        };
        match (verdict, request) {
            (Verdict::Allowed(_), _) => Decision::Pass,
            (Verdict::Wait, _) => Decision::Wait,
            // A link may have acknowledged the message at its source already.
            (Verdict::Full, _) if client.endpoint.caller.is_link() => Decision::Block,
            (Verdict::Full, Request::Publish(publish)) => {
                let session = &client.session;
                let takes_nack = publish.confirm && (session.has_own_channels() || session.needs().individual_results);
                if takes_nack || client.is_hindered_by_line() { Decision::Reject } else { Decision::Block }
            }
            (Verdict::Full, _) => Decision::Reject,
        }
    }

    fn needs_room(&self, request: &Request, client: &Client) -> bool {
        match request {
            Request::Publish(publish) => {
                let mut targets = Vec::new();
                if let Ok(gate) = self.connections.gate(self.conn, self.cluster, self.cx) {
                    // A publish that fails here does so again when it is carried out.
                    let _ = self.publishers.route(
                        gate.unrecorded(),
                        publish,
                        None,
                        &mut targets,
                        self.connections,
                        self.cluster,
                    );
                }
                !targets.is_empty()
            }
            Request::Call { call: Call::Mqtt(call), .. } => {
                matches!(&**call, MqttCall::Retain(batch) if !batch.first().is_some_and(is_deletion))
            }
            _ => client.line.spared_bytes == 0,
        }
    }

    fn pass(&mut self, mut request: Request) -> Option<Request> {
        let Request::Call { call, .. } = &mut request else { return Some(request) };
        let Client { line, endpoint, .. } = self.connections.connected.get_mut(&self.conn)?;
        if let Call::CommitTx { publishes, .. } = call {
            line.spared_bytes = line.spared_bytes.saturating_sub(publishes.iter().map(bytes_of).sum());
        } else if let Call::Mqtt(call) = call
            && let MqttCall::Retain(batch) = &mut **call
        {
            // The session asks again for the rest. Rates are charged when it routes these messages, which it does next.
            batch.truncate(match self.publishers.quotas.verdict(endpoint.owner()) {
                Verdict::Allowed(allowed) => fitting(batch, allowed),
                Verdict::Wait | Verdict::Full => batch.iter().take_while(|it| is_deletion(it)).count(),
            });
            let bytes = batch.iter().map(|it| it.message.size_bytes() as u64).sum();
            self.publishers.quotas.storage.charge(&endpoint.vhost, bytes);
        }
        Some(request)
    }

    fn line_up(&mut self, request: Request) {
        let Some(client) = self.connections.connected.get_mut(&self.conn) else { return };
        client.line.push(request);
        client.session.decode_lazily();
        if !std::mem::replace(&mut client.line.is_enqueued, true) {
            self.publishers.quotas.enqueue(self.conn, client.endpoint.owner(), self.cx);
        }
        if client.has_full_line() && !std::mem::replace(&mut client.paused, true) {
            client.session.set_reading_paused(true, self.cx.now.0);
        }
    }

    fn reject(&mut self, request: Request) {
        let Self { conn, publishers, connections, cx, .. } = self;
        let Some(endpoint) = connections.endpoint(*conn) else { return };
        let why = publishers.quotas.rejection(&endpoint.vhost, cx).unwrap_or_default();
        match request {
            Request::Publish(publish) => self.reject_publish(&publish, why),
            Request::Call { channel, call: Call::Mqtt(call) } => {
                let MqttCall::Retain(batch) = *call else { return };
                let results = vec![false; batch.iter().take_while(|it| !is_deletion(it)).count()];
                cx.metrics.refused += results.len() as u64;
                connections.reply(*conn, channel, Reply::Mqtt(MqttReply::Kept(results)), cx);
            }
            Request::Call { channel, .. } => {
                cx.metrics.refused += 1;
                connections.reply(*conn, channel, Reply::Failed(Refusal::new(ReplyCode::PreconditionFailed, why)), cx);
            }
            _ => {}
        }
    }

    /// A client that is closing cannot be told of one publish. It gets an error instead of the close-ok, which would say
    /// that everything is stored.
    fn reject_publish(&mut self, publish: &Publish, why: String) {
        let Self { conn, connections, cx, .. } = self;
        let is_heard = connections.connected.get(conn).is_some_and(|client| client.session.is_open());
        if is_heard && refuse(*conn, publish, why.clone(), connections, cx) {
            return;
        }
        let refusal = Refusal::new(ReplyCode::ResourceError, why);
        cx.metrics.refused += 1;
        connections.fail_publish(*conn, publish, refusal.clone(), cx);
        if let Some(client) = connections.connected.get_mut(conn) {
            client.session.close(refusal, cx.now.0);
        }
    }
}

fn is_deletion(retain: &Retain) -> bool {
    retain.message.body.is_empty()
}

/// How many messages of the batch begin within the allowance.
fn fitting(batch: &[Retain], allowed: Amount) -> usize {
    let mut used = Amount::default();
    let begins_within = |retain: &&Retain| {
        let is_within = used.messages < allowed.messages && used.bytes < allowed.bytes;
        used = used.plus(Amount { messages: 1, bytes: retain.message.body.len() as u64 });
        is_within
    };
    batch.iter().take_while(begins_within).count()
}
