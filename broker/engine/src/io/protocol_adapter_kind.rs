//! An enum of the client protocols that the broker translates internally to AMQP 0-9-1: MQTT and STOMP.

pub(crate) use holdfast_session::adapter::ListenerSettings;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AdapterKind {
    Stomp,
    Mqtt(holdfast_mqtt::Limits),
}
