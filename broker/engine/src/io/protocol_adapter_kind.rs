//! Names the protocols that run as adapters on top of the AMQP session.

pub(crate) use holdfast_session::adapter::ListenerSettings;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AdapterKind {
    Stomp,
    Mqtt(holdfast_mqtt::Limits),
}
