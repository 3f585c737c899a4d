//! An enum of the client protocols that the broker translates internally to AMQP 0-9-1: MQTT, OpenWire and STOMP.

pub(crate) use holdfast_session::adapter::ListenerSettings;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AdapterKind {
    Stomp,
    OpenWire,
    Mqtt(holdfast_mqtt::Limits),
}
