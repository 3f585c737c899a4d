//! Dry-runs the permission checks of an MQTT request, to find which decisions must first be fetched from the external
//! HTTP authorization server.

use holdfast_session::mqtt_engine_calls::MqttCall;

use super::{MqttSessions, client_id_claims, retained_writes};
use crate::clients::gate::ClientGate;
use crate::io::ConnId;

impl MqttSessions {
    pub(in crate::clients) fn preflight_call(&self, call: &MqttCall, gate: ClientGate<'_>) {
        match call {
            MqttCall::Claim(connect) => drop(client_id_claims::admit(connect, gate)),
            MqttCall::Resume => drop(self.admit_resume(gate)),
            MqttCall::Retain(batch) => batch.iter().for_each(|retain| drop(retained_writes::admit(retain, gate))),
            MqttCall::Unsubscribe { queue } => drop(self.unsubscribe(queue.as_str(), gate)),
            MqttCall::Release { .. } | MqttCall::Store(_) | MqttCall::SysValues | MqttCall::FindRetained { .. } => {}
        }
    }

    pub(in crate::clients) fn has_deferred_call(&self, conn: ConnId) -> bool {
        self.deferred.iter().any(|(from, _)| from.conn == conn)
    }
}
