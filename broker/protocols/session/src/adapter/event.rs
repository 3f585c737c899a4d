//! The events, such as deliveries and confirms, that the broker passes to its adapters for protocols like MQTT and
//! STOMP.
//!
//! They take the place of AMQP 0-9-1 frames.

use holdfast_amqp_codec::{Method, ReplyCode, ShortStr};

use super::Message;
use super::amqp1_links::LinkEvent;
use crate::mqtt_engine_calls::MqttReply;
use crate::{QueuePosition, Refusal};

#[derive(Debug)]
pub enum Event {
    /// The client is authenticated, and in its virtual host.
    LoggedIn,
    /// For [`super::Publisher::resolve`].
    Confirmed {
        tag: u64,
        multiple: bool,
        is_stored: bool,
    },
    Delivered {
        channel: u16,
        tag: u64,
        redelivered: bool,
        message: Message,
        /// Present with [`crate::Needs::positions`].
        position: Option<QueuePosition>,
    },
    Declared {
        channel: u16,
        queue: ShortStr,
    },
    Mqtt {
        channel: u16,
        reply: MqttReply,
    },
    /// Only for an adapter with links, or for a mandatory publish.
    Link {
        channel: u16,
        event: LinkEvent,
    },
    /// The broker has ended the channel's consumer.
    Cancelled {
        channel: u16,
    },
    /// The channel is gone, with the methods that waited in it.
    ChannelFailed {
        channel: u16,
        refusal: Refusal,
    },
    /// It is time to send a heartbeat.
    Heartbeat,
    /// The last event after [`super::Session::close`]: all publishes and settlements are durable.
    Closed,
    /// The last event after an error.
    Failed(Refusal),
}

impl Event {
    /// Most responses need no event: [`super::Session::is_waiting`] tells when a call has ended.
    pub(crate) fn of(channel: u16, method: &Method) -> Option<Self> {
        Some(match *method {
            Method::ConnectionOpenOk {} => Self::LoggedIn,
            Method::BasicAck { delivery_tag: tag, multiple } => Self::Confirmed { tag, multiple, is_stored: true },
            Method::BasicNack { delivery_tag: tag, multiple, .. } => {
                Self::Confirmed { tag, multiple, is_stored: false }
            }
            Method::QueueDeclareOk { ref queue, .. } => Self::Declared { channel, queue: queue.clone() },
            Method::BasicCancel { .. } => Self::Cancelled { channel },
            Method::ChannelClose { reply_code, ref reply_text, .. } => {
                Self::ChannelFailed { channel, refusal: refusal(reply_code, reply_text) }
            }
            Method::ConnectionClose { reply_code, ref reply_text, .. } => Self::Failed(refusal(reply_code, reply_text)),
            Method::ConnectionCloseOk {} => Self::Closed,
            _ => return None,
        })
    }
}

fn refusal(code: u16, text: &ShortStr) -> Refusal {
    let text = text.as_str().split_once(" - ").map_or(text.as_str(), |(_name_of_code, rest)| rest);
    Refusal::new(ReplyCode::from_number(code).unwrap_or(ReplyCode::InternalError), text)
}
