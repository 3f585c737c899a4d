//! Handles `CONNECT` and `DISCONNECT`, and reports the errors that end a connection.

use std::num::NonZeroU16;

use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode, ShortStr};
use holdfast_session::Refusal;
use holdfast_session::adapter::{Login, MqttLogin, Session, vhost_and_user};
use holdfast_session::mqtt_engine_calls::{self, MqttCall, Will};
use rmqtt_codec::types::Publish;
use rmqtt_codec::v5::{
    Connect, ConnectAck, ConnectAckReason, Disconnect, DisconnectReasonCode, LastWill, PublishProperties,
};
use sha2::{Digest, Sha256};

use crate::connection::{Mqtt, Stage, Task};
use crate::delivery::MAX_IN_FLIGHT;
use crate::message_conversion::to_message;
use crate::publish::{MAX_ALIASES, RECEIVE_MAXIMUM};
use crate::reason_codes::{MqttError, Reason};
use crate::topics_to_routing_keys::is_clean;

/// With it, the name of the session's queue has 255 bytes.
const MAX_CLIENT_ID_BYTES: usize = 233;
const MAX_WILL_BYTES: usize = 8 << 10;
/// A client that takes only smaller packets gets no reason strings.
const REASON_PACKET_BYTES: usize = 300;

/// What `CONNECT` has settled.
#[derive(Debug, Default)]
pub(crate) struct Negotiated {
    /// The id for a client that has sent none, until `CONNACK` tells it (§3.1.3.1).
    assigned_id: Option<String>,
    /// Marks the client's own messages for No Local, without showing its id to other consumers.
    pub id_digest: i64,
    /// The Session Expiry Interval, within the listener's limit. With 0, the session ends with the connection.
    pub expiry_s: u32,
    /// How many messages with QoS 1 or 2 the client takes at a time.
    pub window: u16,
    /// The client's Maximum Packet Size.
    pub max_packet_bytes: usize,
    /// One and a half times its Keep Alive (§3.1.2.10), or 0 for no limit.
    pub lost_after_us: u64,
}

/// A will is checked and converted now, since the engine publishes it when this connection is gone.
fn will_of(will: LastWill) -> Result<Will, MqttError> {
    let LastWill { qos, retain, topic, message: payload, .. } = will;
    let properties = PublishProperties {
        correlation_data: will.correlation_data,
        message_expiry_interval: will.message_expiry_interval,
        content_type: will.content_type,
        user_properties: will.user_properties,
        is_utf8_payload: will.is_utf8_payload.unwrap_or(false),
        response_topic: will.response_topic,
        ..PublishProperties::default()
    };
    let publish = Publish { dup: false, retain, qos, topic, packet_id: None, payload, properties: Some(properties) };
    let message = to_message(publish, None, None)?;
    if message.properties.as_bytes().len() + message.body.len() > MAX_WILL_BYTES {
        return Err(Reason::TooLarge.because(format!("a will may have {MAX_WILL_BYTES} bytes")));
    }
    Ok(Will { message, retain, delay_s: will.will_delay_interval_sec.unwrap_or(0) })
}

impl Mqtt {
    pub(crate) fn connect(&mut self, connect: Connect, session: &mut Session) -> Result<(), MqttError> {
        let assigned_id = connect.client_id.is_empty().then(|| format!("auto-{:016x}", session.config().tag_seed));
        let id = assigned_id.clone().unwrap_or_else(|| connect.client_id.to_string());
        // Before the checks, since a refusal must respect the client's Maximum Packet Size too.
        self.negotiated = Negotiated {
            assigned_id,
            id_digest: Sha256::digest(&id).iter().take(8).fold(0, |digest, byte| digest << 8 | i64::from(*byte)),
            expiry_s: connect.session_expiry_interval_secs.min(self.limits.max_expiry_s),
            window: connect.receive_max.map_or(u16::MAX, NonZeroU16::get).min(MAX_IN_FLIGHT),
            max_packet_bytes: connect.max_packet_size.map_or(usize::MAX, |bytes| bytes.get() as usize),
            lost_after_us: u64::from(connect.keep_alive) * 1_500_000,
        };
        if connect.auth_method.is_some() {
            return Err(
                Reason::BadAuthenticationMethod.because("enhanced authentication is not supported: send a password")
            );
        }
        if id.len() > MAX_CLIENT_ID_BYTES || !is_clean(&id) {
            return Err(Reason::InvalidClientId
                .because(format!("a client id has at most {MAX_CLIENT_ID_BYTES} bytes, without control characters")));
        }
        // No step runs during the login, so only an authenticated client gets to claim its id.
        self.tasks.push_back(Task::Ask(MqttCall::Claim(mqtt_engine_calls::Connect {
            client_id: ShortStr::truncated(&id),
            clean_start: connect.clean_start,
            expiry_s: self.negotiated.expiry_s,
            will: connect.last_will.map(will_of).transpose()?,
            max_backlog_bytes: self.limits.max_backlog_bytes,
            offline: self.limits.offline,
        })));
        session.set_heartbeats(0, self.negotiated.lost_after_us);
        self.publishes.exchanges.run = session.config().tag_seed;
        self.subscriptions.uses_no_local = self.codec.is_bridge;
        let name = connect.username.as_deref().unwrap_or_default();
        let (vhost, user) = vhost_and_user(name);
        let device = Some(MqttLogin { client_id: id.clone(), login_name: name.to_owned() });
        let properties = [("product", "MQTT client"), ("client_id", id.as_str()), ("connection_name", id.as_str())];
        let properties =
            FieldTable::from_entries(properties.map(|(name, text)| (name, FieldValue::text(text)))).unwrap_or_default();
        Ok(session.log_in(Login {
            user: Some(user),
            password: connect.password.as_deref(),
            vhost,
            properties,
            device,
        })?)
    }

    /// Sends `CONNACK` with the broker's limits (§3.2.2.3).
    pub(crate) fn accept(&mut self, is_resumed: bool, session: &mut Session) {
        let ack = ConnectAck {
            // MQTT 3.1 has no such flag.
            session_present: is_resumed && self.codec.level > 3,
            session_expiry_interval_secs: Some(self.negotiated.expiry_s),
            receive_max: RECEIVE_MAXIMUM,
            max_packet_size: u32::try_from(session.config().message_max_bytes).ok(),
            assigned_client_id: self.negotiated.assigned_id.take().map(Into::into),
            topic_alias_max: MAX_ALIASES,
            ..ConnectAck::default()
        };
        self.stage = Stage::Connected;
        self.write(ack.into(), session);
        self.repeat_releases(session);
    }

    pub(crate) fn disconnect(&mut self, disconnect: &Disconnect) -> Result<(), MqttError> {
        let expiry_s = disconnect.session_expiry_interval_secs.map(|seconds| seconds.min(self.limits.max_expiry_s));
        // §3.14.2.2.2.
        if self.negotiated.expiry_s == 0 && expiry_s > Some(0) {
            return Err(Reason::ProtocolError.because("DISCONNECT cannot make a session persistent"));
        }
        // Only reason code 0 discards the will (§3.14.4).
        let keeps_will = disconnect.reason_code != DisconnectReasonCode::NormalDisconnection;
        self.stage = Stage::Leaving;
        self.tasks.extend([Task::Ask(MqttCall::Release { keeps_will, expiry_s }), Task::Drain, Task::Close]);
        Ok(())
    }

    /// Reports an error in `CONNACK`, or in `DISCONNECT` once the connection is accepted (§4.13).
    pub(crate) fn write_error(&self, reason: Reason, refusal: Refusal, session: &mut Session) {
        let has_capacity = self.negotiated.max_packet_bytes >= REASON_PACKET_BYTES;
        let reason_string = Some(refusal.text).filter(|text| has_capacity && is_clean(text)).map(Into::into);
        let reason = match (self.stage, refusal.code) {
            (Stage::Leaving, _) => return,
            (Stage::Connected, _) => {
                let reason_code = (reason as u8).try_into().unwrap_or(DisconnectReasonCode::UnspecifiedError);
                return self.write(Disconnect { reason_code, reason_string, ..Disconnect::default() }.into(), session);
            }
            (Stage::LoggingIn, ReplyCode::AccessRefused) => Reason::BadCredentials,
            // The cause is temporary, such as a switchover. MQTT.js never reconnects after a refusal, even after "Server
            // unavailable", but it does after a closed socket.
            (_, ReplyCode::ConnectionForced) => return,
            _ => reason,
        };
        let reason_code = (reason as u8).try_into().unwrap_or(ConnectAckReason::UnspecifiedError);
        self.write(ConnectAck { reason_code, reason_string, ..ConnectAck::default() }.into(), session);
    }
}
