//! The checks of MQTT's calls without their effects, for the users of the HTTP back end.

use holdfast_access::{Operation, Resource};
use holdfast_queue::meta::mqtt::ClientId;
use holdfast_session::mqtt::MqttCall;

use super::{MqttSessions, claims};
use crate::clients::gate::ClientGate;
use crate::seam::ConnId;

impl MqttSessions {
    pub(in crate::clients) fn rehearse_call(&self, call: &MqttCall, gate: ClientGate<'_>) {
        match call {
            MqttCall::Claim(wish) => {
                let id = ClientId { vhost: gate.vhost().to_owned(), name: wish.client_id.as_str().to_owned() };
                if claims::check(wish, &id, gate).is_ok() {
                    claims::has_use_for(&id, gate);
                }
            }
            MqttCall::Resume => {
                if let Some(queue) = self.claims.get(&gate.client.id).and_then(|it| gate.meta.mqtt_queue(&it.id)) {
                    drop(claims::check_queue(queue, gate));
                }
            }
            MqttCall::Retain(batch) => {
                for retain in batch {
                    gate.allows(Operation::Publish, Resource::Topic(retain.message.routing_key.as_bytes()));
                }
            }
            MqttCall::Unsubscribe { queue } => drop(self.unsubscribe(queue.as_str(), gate)),
            MqttCall::Release { .. } | MqttCall::Store(_) | MqttCall::Facts | MqttCall::FindRetained { .. } => {}
        }
    }

    pub(in crate::clients) fn has_deferred_call(&self, conn: ConnId) -> bool {
        self.deferred.iter().any(|((of, _), _)| *of == conn)
    }
}
