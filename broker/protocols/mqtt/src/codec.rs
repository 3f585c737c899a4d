//! Encodes and decodes MQTT packets. Packets of versions 3.1 and 3.1.1 are converted, so that other modules deal only
//! with version 5.
//!
//! Sizes are checked first, because the decoding library allocates whatever size a packet announces.
//!
//! ```text
//! │ type (4 bits), flags (4 bits) │ remaining length (1 to 4 bytes) │ variable header │ payload │
//! ```

use bytes::BytesMut;
use holdfast_session::adapter::MAX_HEADER_BYTES;
use rmqtt_codec::error::DecodeError;
use rmqtt_codec::v3;
use rmqtt_codec::v5::{self, ConnectAckReason, Packet, PublishAck, PublishAck2, QoS, SubscriptionOptions};
use tokio_util::codec::{Decoder, Encoder};

use crate::packet_fixups::{fix_connect, fix_message};
use crate::reason_codes::{MqttError, Reason};

/// The limit for all packets but `PUBLISH`. A token and a will fit.
const MAX_CONTROL_BYTES: u64 = 128 << 10;
const CONNECT: u8 = 1;
pub(crate) const PUBLISH: u8 = 3;
const QOS_BITS: u8 = 0b110;
/// Mosquitto's bridges add this to the protocol levels 3 and 4.
const BRIDGE_BIT: u8 = 0x80;

/// Holds no input: an incomplete packet stays in the connection's buffer.
#[derive(Debug, Default)]
pub(crate) struct Codec {
    /// 3 for MQTT 3.1, 4 for 3.1.1, or 5. It is 0 before `CONNECT`.
    pub level: u8,
    /// A bridge gets none of its own messages back, and gets retain flags as they were published.
    pub is_bridge: bool,
}

/// A variable byte integer (§1.5.5): seven bits in each byte, the lowest first.
pub(crate) struct Varint {
    pub value: usize,
    /// The size of its encoding.
    pub bytes: usize,
}

/// `None` if it is incomplete.
pub(crate) fn varint(bytes: &[u8]) -> Result<Option<Varint>, MqttError> {
    match bytes.iter().take(4).position(|byte| byte & 0x80 == 0) {
        Some(last) => {
            let value = bytes[..=last].iter().rfold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f));
            Ok(Some(Varint { value, bytes: last + 1 }))
        }
        None if bytes.len() < 4 => Ok(None),
        None => Err(Reason::Malformed.because("a length has more than four bytes")),
    }
}

/// What follows a string at the start of `bytes`.
pub(crate) fn after_string(bytes: &[u8]) -> &[u8] {
    bytes
        .split_first_chunk()
        .and_then(|(length, rest)| rest.get(usize::from(u16::from_be_bytes(*length))..))
        .unwrap_or_default()
}

/// The properties and the payload of a `PUBLISH`.
pub(crate) fn after_topic_and_id(flags: u8, content: &[u8]) -> &[u8] {
    // Only QoS 1 and 2 have a packet id between the topic and the properties (§3.3.2.2).
    let id_bytes = if flags & QOS_BITS == 0 { 0 } else { 2 };
    after_string(content).get(id_bytes..).unwrap_or_default()
}

/// Checks the size of the properties of a `PUBLISH` in version 5, and makes them readable for the library.
fn prepare_publish(flags: u8, content: &mut [u8]) -> Result<(), MqttError> {
    let properties = after_topic_and_id(flags, content);
    if varint(properties)?.is_some_and(|length| length.value > MAX_HEADER_BYTES) {
        return Err(crate::message_conversion::large_properties());
    }
    let at = content.len() - properties.len();
    fix_message(&mut content[at..]);
    Ok(())
}

impl Codec {
    pub(crate) fn is_v5(&self) -> bool {
        self.level == 5
    }

    /// Learns the version from `CONNECT` (§3.1.2.2), and makes the packet readable for the library.
    fn prepare_connect(&mut self, content: &mut [u8]) -> Result<(), MqttError> {
        self.level = after_string(content).first().copied().unwrap_or_default();
        if matches!(self.level ^ BRIDGE_BIT, 3 | 4) {
            self.level ^= BRIDGE_BIT;
            self.is_bridge = true;
            let level_at = content.len() - after_string(content).len();
            content[level_at] = self.level;
        }
        if !(3..=5).contains(&self.level) {
            return Err(Reason::UnsupportedVersion.because("the supported versions are 3.1, 3.1.1 and 5"));
        }
        if self.is_v5() {
            fix_connect(content);
        }
        Ok(())
    }

    /// Takes the next packet from `input`, or returns `None` until it is complete.
    pub(crate) fn decode(&mut self, input: &mut BytesMut, max_publish_bytes: u64) -> Result<Option<Packet>, MqttError> {
        let Some(&first) = input.first() else { return Ok(None) };
        let kind = first >> 4;
        // §3.1. The first byte is enough to turn away a client of another protocol.
        if (kind == CONNECT) != (self.level == 0) {
            return Err(Reason::ProtocolError.because("an MQTT connection begins with exactly one CONNECT"));
        }
        let Some(Varint { value: length, bytes: length_bytes }) = varint(&input[1..])? else { return Ok(None) };
        let max_bytes = if kind == PUBLISH { max_publish_bytes } else { MAX_CONTROL_BYTES };
        if length as u64 > max_bytes {
            return Err(Reason::TooLarge.because(format!("a packet has {length} bytes, and the limit is {max_bytes}")));
        }
        let Some(content) = input[1 + length_bytes..].get_mut(..length) else { return Ok(None) };
        if kind == CONNECT {
            self.prepare_connect(content)?;
        } else if kind == PUBLISH && self.is_v5() {
            prepare_publish(first, content)?;
        }
        let mut whole = input.split_to(1 + length_bytes + length);
        let decoded = match self.is_v5() {
            true => v5::Codec::default().decode(&mut whole).map(|found| Some(found?.0)),
            false => v3::Codec::default().decode(&mut whole).map(|found| from_v3(found?.0)),
        };
        match decoded {
            Ok(Some(packet)) => Ok(Some(packet)),
            Ok(None) => Err(Reason::ProtocolError.because("only servers send this packet")),
            Err(DecodeError::InvalidClientId) => {
                Err(Reason::InvalidClientId.because("a persistent session needs a client id"))
            }
            Err(error) => Err(Reason::Malformed.because(format!("a packet of type {kind} is malformed: {error}"))),
        }
    }

    /// `None` if the client's version cannot express the packet.
    pub(crate) fn encode(&self, packet: Packet) -> Option<BytesMut> {
        let mut out = BytesMut::new();
        match self.is_v5() {
            true => v5::Codec::default().encode(packet, &mut out).ok()?,
            false => v3::Codec::default().encode(to_v3(packet)?, &mut out).ok()?,
        }
        Some(out)
    }
}

/// `None` for a packet that only servers send.
fn from_v3(packet: v3::Packet) -> Option<Packet> {
    Some(match packet {
        v3::Packet::Connect(connect) => connect_from_v3(*connect).into(),
        v3::Packet::Publish(publish) => Packet::Publish(publish),
        v3::Packet::PublishAck { packet_id } => Packet::PublishAck(PublishAck { packet_id, ..Default::default() }),
        v3::Packet::PublishReceived { packet_id } => {
            Packet::PublishReceived(PublishAck { packet_id, ..Default::default() })
        }
        v3::Packet::PublishRelease { packet_id } => {
            Packet::PublishRelease(PublishAck2 { packet_id, ..Default::default() })
        }
        v3::Packet::PublishComplete { packet_id } => {
            Packet::PublishComplete(PublishAck2 { packet_id, ..Default::default() })
        }
        v3::Packet::Subscribe { packet_id, topic_filters } => {
            let filters = topic_filters
                .into_iter()
                .map(|(filter, qos)| (filter, SubscriptionOptions { qos, ..Default::default() }));
            v5::Subscribe { packet_id, id: None, user_properties: Vec::new(), topic_filters: filters.collect() }.into()
        }
        v3::Packet::Unsubscribe { packet_id, topic_filters } => {
            v5::Unsubscribe { packet_id, user_properties: Vec::new(), topic_filters }.into()
        }
        v3::Packet::PingRequest => Packet::PingRequest,
        v3::Packet::Disconnect => v5::Disconnect::default().into(),
        _ => return None,
    })
}

fn connect_from_v3(connect: v3::Connect) -> v5::Connect {
    let will = |v3::LastWill { qos, retain, topic, message }| v5::LastWill {
        qos,
        retain,
        topic,
        message,
        will_delay_interval_sec: None,
        correlation_data: None,
        message_expiry_interval: None,
        content_type: None,
        user_properties: Vec::new(),
        is_utf8_payload: None,
        response_topic: None,
    };
    v5::Connect {
        clean_start: connect.clean_session,
        // Version 5 splits Clean Session into two fields. The highest interval means "never" (§3.1.2.11.2).
        session_expiry_interval_secs: if connect.clean_session { 0 } else { u32::MAX },
        keep_alive: connect.keep_alive,
        last_will: connect.last_will.map(will),
        client_id: connect.client_id,
        username: connect.username,
        password: connect.password,
        ..Default::default()
    }
}

/// Drops properties and reason codes. Before version 5 a server sends no `DISCONNECT`, and just closes the socket.
fn to_v3(packet: Packet) -> Option<v3::Packet> {
    Some(match packet {
        Packet::ConnectAck(ack) => {
            let return_code = match ack.reason_code {
                ConnectAckReason::Success => v3::ConnectAckReason::ConnectionAccepted,
                ConnectAckReason::UnsupportedProtocolVersion => v3::ConnectAckReason::UnacceptableProtocolVersion,
                ConnectAckReason::ClientIdentifierNotValid => v3::ConnectAckReason::IdentifierRejected,
                ConnectAckReason::BadUserNameOrPassword => v3::ConnectAckReason::BadUserNameOrPassword,
                ConnectAckReason::NotAuthorized => v3::ConnectAckReason::NotAuthorized,
                // These close the connection without a `CONNACK` (MQTT 3.1.1, section 3.1.4).
                ConnectAckReason::MalformedPacket | ConnectAckReason::ProtocolError => return None,
                _ => v3::ConnectAckReason::ServiceUnavailable,
            };
            v3::Packet::ConnectAck(v3::ConnectAck { return_code, session_present: ack.session_present })
        }
        Packet::Publish(publish) => v3::Packet::Publish(publish),
        Packet::PublishAck(ack) => v3::Packet::PublishAck { packet_id: ack.packet_id },
        Packet::PublishReceived(ack) => v3::Packet::PublishReceived { packet_id: ack.packet_id },
        Packet::PublishRelease(ack) => v3::Packet::PublishRelease { packet_id: ack.packet_id },
        Packet::PublishComplete(ack) => v3::Packet::PublishComplete { packet_id: ack.packet_id },
        Packet::SubscribeAck(ack) => {
            // The codes 0 to 2 are the granted QoS. All failures share one code.
            let granted = ack.status.into_iter().map(|status| QoS::try_from(status as u8));
            let status =
                granted.map(|qos| qos.map_or(v3::SubscribeReturnCode::Failure, v3::SubscribeReturnCode::Success));
            v3::Packet::SubscribeAck { packet_id: ack.packet_id, status: status.collect() }
        }
        Packet::UnsubscribeAck(ack) => v3::Packet::UnsubscribeAck { packet_id: ack.packet_id },
        Packet::PingResponse => v3::Packet::PingResponse,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_damaged_packet_causes_a_panic() {
        let packets: [(u8, u8, &[u8]); 12] = [
            (0, 0x10, b"\0\x04MQTT\x05\xc4\0\0\x03\x21\0\x05\0\0\x07\x01\x01\x02\0\0\0\0\0\x01w\0\x01x\0\x01u\0\x01p"),
            (0, 0x10, b"\0\x04MQTT\x04\xc6\0\0\0\x01c\0\x01w\0\x01x\0\x01u\0\x01p"),
            (0, 0x10, b"\0\x06MQIsdp\x03\x02\0\0\0\x01c"),
            (4, 0x32, b"\0\x01t\0\x01x"),
            (4, 0x82, b"\0\x01\0\x01t\x01"),
            (4, 0xa2, b"\0\x01\0\x01t"),
            (5, 0x35, b"\0\x01t\0\x02\x0f\x23\0\x01\x26\0\x01a\0\x01b\x02\0\0\0\0x"),
            (5, 0x50, b"\0\x01\x80\x04\x1f\0\x01r"),
            (5, 0x82, b"\0\x01\x02\x0b\x01\0\x03t/#\x02"),
            (5, 0xa2, b"\0\x03\0\0\x03t/#"),
            (5, 0xe0, b"\x04\x05\x11\0\0\0\x01"),
            (5, 0xf0, b"\x18\x04\x15\0\x01m"),
        ];
        for (level, first, content) in packets {
            let decode = |bytes: &[u8]| Codec { level, is_bridge: false }.decode(&mut bytes.into(), 1 << 20);
            let cut = |length: usize| [&[first, length as u8], &content[..length]].concat();
            assert!(matches!(decode(&cut(content.len())), Ok(Some(_))), "{content:?}");
            for short in (0..=content.len()).map(cut) {
                for (at, byte) in (0..short.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
                    let mut damaged = short.clone();
                    damaged[at] = byte;
                    let _ = decode(&damaged);
                }
            }
        }
    }
}
