//! Attaches the protocol adapter for STOMP, MQTT, OpenWire or AMQP 1.0 to a connection's session.

use holdfast_amqp1::Amqp1;
use holdfast_machines::MachineVersion;
use holdfast_mqtt::Mqtt;
use holdfast_openwire::OpenWire;
use holdfast_session::mqtt_engine_calls::TAKEN_OVER;
use holdfast_stomp::Stomp;

use crate::clients::Connections;
use crate::clients::connections::session_state::Client;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::io::protocol_adapter_kind::{AdapterKind, ListenerSettings};

/// The machine version that a protocol needs.
#[derive(Debug)]
pub(in crate::clients) struct VersionRequirement {
    pub(in crate::clients) version: MachineVersion,
    pub(in crate::clients) refusal: &'static str,
}

const OF_AMQP_1: VersionRequirement = VersionRequirement {
    version: MachineVersion::AMQP_1,
    refusal: "AMQP 1.0 is available once all members run this release",
};

const OF_OPENWIRE: VersionRequirement = VersionRequirement {
    version: MachineVersion::OPENWIRE,
    refusal: "OpenWire is available once all members run this release",
};

impl Client {
    /// The channels that count towards `max-channels`. Those of a protocol adapter are internal.
    pub(in crate::clients) fn own_channels(&self) -> u64 {
        if self.session.has_own_channels() { self.channels.len() as u64 } else { 0 }
    }

    /// Both versions of AMQP share their ports, and the first bytes tell them apart.
    pub(in crate::clients) fn detect_protocol(&mut self, bytes: &[u8], cx: &Cx) {
        if !self.session.begins_amqp1(bytes) {
            return;
        }
        self.requirement = Some(&OF_AMQP_1);
        let listener =
            ListenerSettings { anonymous_user: cx.config.anonymous_user.clone(), ..ListenerSettings::default() };
        self.session.set_adapter(Box::new(Amqp1::new(&cx.config.name, cx.wall_ms, cx.now.0)), listener);
    }
}

impl Connections {
    pub(crate) fn attach_adapter(&mut self, conn: ConnId, adapter: AdapterKind, listener: ListenerSettings, cx: &Cx) {
        let Some(client) = self.connected.get_mut(&conn) else { return };
        match adapter {
            AdapterKind::Stomp => client.session.set_adapter(Box::new(Stomp::new(cx.wall_ms, cx.now.0)), listener),
            AdapterKind::OpenWire => {
                client.requirement = Some(&OF_OPENWIRE);
                client.session.set_adapter(Box::new(OpenWire::new(cx.wall_ms, cx.now.0)), listener);
            }
            AdapterKind::Mqtt(limits) => {
                client.session.set_adapter(Box::new(Mqtt::new(limits, cx.wall_ms, cx.now.0)), listener);
            }
        }
    }

    /// A client that has hung up may finish its last publishes, but no longer changes the session.
    pub(crate) fn lose_client_id(&mut self, conn: ConnId, cx: &Cx) {
        if self.connected.get(&conn).is_some_and(|client| !client.session.has_hung_up()) {
            self.close_client(conn, TAKEN_OVER, cx);
        }
    }
}
