//! The framework for protocol adapters, which translate protocols such as MQTT and STOMP to operations on AMQP 0-9-1
//! channels.
//!
//! Because of this translation, the same confirms, permissions, limits and alarms apply to every protocol.
//!
//! A [`ProtocolAdapter`] exchanges typed methods with the session's channels. These methods are never encoded.
//!
//! | file | holds |
//! |---|---|
//! | `driver` | runs a connection's adapter |
//! | `amqp_session_handle`, `event` | what an adapter can do, and what it is told |
//! | `amqp1_links` | more of both, for AMQP 1.0 |
//! | `publisher` | publishes whose results are taken in order |
//! | `temporary_queues` | the temporary destinations of other connections, for OpenWire |
//! | `websocket` | the optional framing around an adapter's bytes |

pub mod amqp1_links;
mod amqp_session_handle;
pub(crate) mod driver;
mod event;
mod publisher;
pub mod temporary_queues;
mod websocket;

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{Properties, ShortStr};

use crate::{Needs, Refusal};
pub use amqp_session_handle::{Login, MqttLogin, Session, vhost_and_user};
pub use event::Event;
pub use publisher::Publisher;

/// The limit for a message's headers, so that they fit into a frame of an AMQP consumer.
pub const MAX_HEADER_BYTES: usize = 64 << 10;

/// An error closes the connection. The adapter then gets [`Event::Failed`], and can tell its client.
pub trait ProtocolAdapter: std::fmt::Debug + Send {
    /// The protocol and its version, with the prefix `Web ` that lists show for WebSocket.
    fn web_name(&self) -> &'static str;

    /// The WebSocket subprotocols, the preferred one first.
    fn subprotocols(&self) -> &'static [&'static str];

    /// Whether frames that are valid UTF-8 go out as WebSocket text.
    fn is_text(&self) -> bool {
        false
    }

    fn event(&mut self, event: Event, session: &mut Session) -> Result<(), Refusal>;

    /// Does the next piece of work, after all events were handled. `input` is `None` while nothing may be read.
    fn step(&mut self, input: Option<&mut BytesMut>, session: &mut Session) -> Result<Step, Refusal>;

    /// Whether work is left that must be finished even if the client hangs up.
    fn has_pending_writes(&self) -> bool;

    /// Bytes that are held until the client sends more, such as open transactions.
    fn assembling_bytes(&self) -> usize {
        0
    }

    /// Bytes of state that lasts, such as subscriptions.
    fn lasting_bytes(&self) -> usize {
        0
    }

    /// Bytes of deliveries that the client may not get yet.
    fn parked_bytes(&self) -> usize {
        0
    }

    /// When [`ProtocolAdapter::step`] has work even without input or events.
    fn deadline_us(&self) -> Option<u64> {
        None
    }

    /// Asked once, before the first bytes.
    fn needs(&self) -> Needs {
        Needs::default()
    }

    /// The part of a binding's key to which topic permissions apply.
    fn topic_of_binding<'a>(&self, key: &'a [u8]) -> &'a [u8] {
        key
    }

    /// The JMS client id, by which durable subscriptions with `noLocal` recognise this client's messages.
    fn no_local_id(&self) -> Option<&str> {
        None
    }

    /// The id that the client keeps through failovers, if its protocol has [`temporary_queues`].
    fn connection_id(&self) -> Option<&str> {
        None
    }

    /// The prefetch that lists show for a channel's consumers, if the adapter turns it into credit.
    fn prefetch(&self, _channel: u16) -> Option<u16> {
        None
    }

    /// After an error, the socket stays open until this time, because the client could miss an earlier end.
    fn earliest_close_us(&self) -> u64 {
        0
    }

    /// Whether it has stopped a blocked client's publishes by itself, so that the socket can still be read.
    fn restrains_publishers(&self) -> bool {
        false
    }

    /// Whether the client would get a negative acknowledgement, and could go on, if this publish of the channel were
    /// rejected. Without a number, that is asked of the messages in the channel's pending call.
    fn nacks(&self, _channel: u16, _publish: Option<u64>) -> bool {
        false
    }

    /// The response to a ping, if clients give up without one.
    fn pong(&self) -> Option<&'static [u8]> {
        None
    }

    /// Whether the client was promised nothing about this message, which waits in the session's own queue.
    fn may_drop(&self, _message: Message) -> bool {
        false
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Something was done, and there may be more.
    Again,
    NeedsInput,
    /// The input stays unread until the engine has responded, or reading is resumed.
    Waits,
}

/// What a publish asks for besides its routes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Routing {
    Plain,
    /// Without a route, the message causes [`amqp1_links::LinkEvent::Returned`].
    Mandatory,
    Once(crate::mqtt_engine_calls::Mark),
    MandatoryOnce(crate::mqtt_engine_calls::Mark),
}

/// The settings of the listener through which a client has come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenerSettings {
    pub default_vhost: String,
    /// The user of clients without credentials and without a certificate.
    pub anonymous_user: Option<String>,
    /// If it is set, they get in only while that user has this password.
    pub anonymous_password: Option<String>,
    pub is_websocket: bool,
    /// The web pages that may connect. If empty, any may, but only with a password.
    pub allowed_origins: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    pub exchange: ShortStr,
    pub routing_key: ShortStr,
    pub properties: Properties,
    pub body: Bytes,
}

impl Message {
    /// Approximate size in memory.
    pub fn size_bytes(&self) -> usize {
        let names = self.exchange.as_bytes().len() + self.routing_key.as_bytes().len();
        size_of::<Self>() + names + self.properties.as_bytes().len() + self.body.len()
    }
}
