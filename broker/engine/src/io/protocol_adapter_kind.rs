//! An enum of the client protocols that the broker serves by translating them to its AMQP 0-9-1 session.

pub(crate) use holdfast_session::adapter::ListenerSettings;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AdapterKind {
    Stomp,
    Mqtt(holdfast_mqtt::Limits),
}
