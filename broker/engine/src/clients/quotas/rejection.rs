//! Rejects a request in a virtual host that has used up its storage quota.
//!
//! A client that gets no nack may acknowledge the job whose result is rejected, or has done so already. If it holds any
//! deliveries, its connection is closed. They then return to their queues, without counting towards a delivery limit.

use holdfast_amqp_codec::ReplyCode;
use holdfast_session::mqtt_engine_calls::{MqttCall, MqttReply};
use holdfast_session::{Call, Publish, Refusal, Reply, Request};

use super::admission::{QuotaAdmission, is_deletion};
use crate::clients::connections::session_state::Client;
use crate::clients::publishers::refuse;

impl Client {
    /// Whether the client would learn that this very request was rejected.
    pub(super) fn gets_nack(&self, request: &Request) -> bool {
        let (channel, publish) = match request {
            Request::Publish(publish) if publish.confirm => (publish.channel, Some(publish.seq)),
            Request::Call { channel, .. } => (*channel, None),
            _ => return false,
        };
        // After its close, a client ignores nacks as it does deliveries.
        self.session.takes_deliveries(channel)
            && self.session.adapter().is_none_or(|adapter| adapter.nacks(channel.number, publish))
    }
}

impl QuotaAdmission<'_> {
    pub(super) fn reject(&mut self, request: Request) {
        let Self { conn, publishers, connections, cx, .. } = self;
        let Some(client) = connections.connected.get(conn) else { return };
        let why = publishers.quotas.rejection(&client.endpoint.vhost, cx).unwrap_or_default();
        let may_lose_job = client.holds_deliveries() && !client.gets_nack(&request);
        match request {
            // The error of its channel would not say why, or the protocol has none.
            _ if may_lose_job && !client.session.has_own_channels() => cx.metrics.refused += 1,
            Request::Publish(publish) => self.reject_publish(&publish, &why),
            Request::Call { channel, call: Call::Mqtt(call) } => {
                let MqttCall::Retain(batch) = *call else { return };
                let results = vec![false; batch.iter().take_while(|it| !is_deletion(it)).count()];
                cx.metrics.refused += results.len() as u64;
                connections.reply(*conn, channel, Reply::Mqtt(MqttReply::Kept(results)), cx);
            }
            Request::Call { channel, .. } => {
                cx.metrics.refused += 1;
                let refusal = Refusal::new(ReplyCode::PreconditionFailed, &why);
                connections.reply(*conn, channel, Reply::Failed(refusal), cx);
            }
            _ => {}
        }
        if may_lose_job {
            self.abandon(&why);
        }
    }

    /// A client that is closing cannot be told of one publish. It gets an error instead of the close-ok, which would say
    /// that everything is stored.
    fn reject_publish(&mut self, publish: &Publish, why: &str) {
        let Self { conn, connections, cx, .. } = self;
        let is_heard = connections.connected.get(conn).is_some_and(|client| client.session.is_open());
        if is_heard && refuse(*conn, publish, why.to_owned(), connections, cx) {
            return;
        }
        cx.metrics.refused += 1;
        connections.fail_publish(*conn, publish, Refusal::new(ReplyCode::ResourceError, why), cx);
        self.abandon(why);
    }

    /// Closes the connection, and drops all that it has sent after the rejected request.
    fn abandon(&mut self, why: &str) {
        let Some(client) = self.connections.connected.get_mut(&self.conn) else { return };
        (client.wait_queue.is_abandoned, client.closed_by_broker) = (true, true);
        client.wait_queue.take_all();
        client.held.clear();
        client.session.close(Refusal::new(ReplyCode::ResourceError, why), self.cx.now.0);
        self.connections.touch(self.conn);
    }
}
