//! The beginning and the end of a connection.

use std::num::NonZeroU16;

use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode, ShortStr};
use holdfast_session::Refusal;
use holdfast_session::dialect::{Login, Session};
use holdfast_session::mqtt::{self, MqttCall, Will};
use rmqtt_codec::types::Publish;
use rmqtt_codec::v5::{
    Connect, ConnectAck, ConnectAckReason, Disconnect, DisconnectReasonCode, LastWill, PublishProperties,
};
use sha2::{Digest, Sha256};

use crate::connection::{Mqtt, Stage, Task};
use crate::delivering::MOST_IN_FLIGHT;
use crate::message::to_message;
use crate::publishing::{MOST_ALIASES, RECEIVE_MAXIMUM};
use crate::reason::{Fault, Reason};
use crate::topic::is_clean;

/// With it, the name of the session's queue has 255 bytes.
const MOST_CLIENT_ID_BYTES: usize = 233;
const MOST_WILL_BYTES: usize = 8 << 10;
/// A client that takes only smaller packets gets no reason strings.
const REASON_PACKET_BYTES: usize = 300;

/// What `CONNECT` has settled.
#[derive(Debug, Default)]
pub(crate) struct Terms {
    assigned_id: Option<String>,
    pub id_digest: i64,
    pub expiry_s: u32,
    /// How many messages with QoS 1 or 2 the client takes at a time.
    pub window: u16,
    pub most_packet_bytes: usize,
    pub lost_after_us: u64,
}

fn will_of(will: LastWill) -> Result<Will, Fault> {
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
    if message.properties.as_bytes().len() + message.body.len() > MOST_WILL_BYTES {
        return Err(Reason::TooLarge.because(format!("a will may have {MOST_WILL_BYTES} bytes")));
    }
    Ok(Will { message, retain, delay_s: will.will_delay_interval_sec.unwrap_or(0) })
}

/// Splits `vhost:user`. The names of ServiceAccounts have colons of their own.
fn vhost_and_user(name: &str) -> (Option<&str>, &str) {
    let at = name.find("system:serviceaccount:").map_or(name.rfind(':'), |at| name[..at].rfind(':'));
    at.map_or((None, name), |at| (Some(&name[..at]), &name[at + 1..]))
}

impl Mqtt {
    pub(crate) fn connect(&mut self, connect: Connect, session: &mut Session) -> Result<(), Fault> {
        let assigned_id = connect.client_id.is_empty().then(|| format!("auto-{:016x}", session.config().tag_seed));
        let id = assigned_id.clone().unwrap_or_else(|| connect.client_id.to_string());
        self.terms = Terms {
            assigned_id,
            id_digest: Sha256::digest(&id).iter().take(8).fold(0, |digest, byte| digest << 8 | i64::from(*byte)),
            expiry_s: connect.session_expiry_interval_secs.min(self.limits.most_expiry_s),
            window: connect.receive_max.map_or(u16::MAX, NonZeroU16::get).min(MOST_IN_FLIGHT),
            most_packet_bytes: connect.max_packet_size.map_or(usize::MAX, |bytes| bytes.get() as usize),
            lost_after_us: u64::from(connect.keep_alive) * 1_500_000,
        };
        if connect.auth_method.is_some() {
            return Err(
                Reason::BadAuthenticationMethod.because("enhanced authentication is not supported: send a password")
            );
        }
        if id.len() > MOST_CLIENT_ID_BYTES || !is_clean(&id) {
            return Err(Reason::InvalidClientId
                .because(format!("a client id has at most {MOST_CLIENT_ID_BYTES} bytes, without control characters")));
        }
        self.tasks.push_back(Task::Ask(MqttCall::Claim(mqtt::Connect {
            client_id: ShortStr::truncated(&id),
            clean_start: connect.clean_start,
            expiry_s: self.terms.expiry_s,
            will: connect.last_will.map(will_of).transpose()?,
            most_backlog_bytes: self.limits.most_backlog_bytes,
        })));
        session.set_heartbeats(0, self.terms.lost_after_us);
        self.publishes.exchanges.run = session.config().tag_seed;
        self.subscriptions.uses_no_local = self.codec.is_bridge;
        let (vhost, user) = vhost_and_user(connect.username.as_deref().unwrap_or_default());
        let properties = [("product", "MQTT client"), ("client_id", id.as_str()), ("connection_name", id.as_str())];
        let properties =
            FieldTable::from_entries(properties.map(|(name, text)| (name, FieldValue::text(text)))).unwrap_or_default();
        Ok(session.log_in(Login { user: Some(user), password: connect.password.as_deref(), vhost, properties })?)
    }

    pub(crate) fn accept(&mut self, is_resumed: bool, session: &mut Session) {
        let ack = ConnectAck {
            session_present: is_resumed && self.codec.level > 3,
            session_expiry_interval_secs: Some(self.terms.expiry_s),
            receive_max: RECEIVE_MAXIMUM,
            max_packet_size: u32::try_from(session.config().message_max_bytes).ok(),
            assigned_client_id: self.terms.assigned_id.take().map(Into::into),
            topic_alias_max: MOST_ALIASES,
            ..ConnectAck::default()
        };
        self.stage = Stage::Connected;
        self.write(ack.into(), session);
        self.repeat_releases(session);
    }

    pub(crate) fn disconnect(&mut self, disconnect: &Disconnect) -> Result<(), Fault> {
        let expiry_s = disconnect.session_expiry_interval_secs.map(|seconds| seconds.min(self.limits.most_expiry_s));
        if self.terms.expiry_s == 0 && expiry_s > Some(0) {
            return Err(Reason::ProtocolError.because("DISCONNECT cannot make a session persistent"));
        }
        let keeps_will = disconnect.reason_code != DisconnectReasonCode::NormalDisconnection;
        self.stage = Stage::Leaving;
        self.tasks.extend([Task::Ask(MqttCall::Release { keeps_will, expiry_s }), Task::Drain, Task::Close]);
        Ok(())
    }

    pub(crate) fn write_error(&self, reason: Reason, refusal: Refusal, session: &mut Session) {
        let has_room = self.terms.most_packet_bytes >= REASON_PACKET_BYTES;
        let reason_string = Some(refusal.text).filter(|text| has_room && is_clean(text)).map(Into::into);
        let reason = match (self.stage, refusal.code) {
            (Stage::Leaving, _) => return,
            (Stage::Connected, _) => {
                let reason_code = (reason as u8).try_into().unwrap_or(DisconnectReasonCode::UnspecifiedError);
                return self.write(Disconnect { reason_code, reason_string, ..Disconnect::default() }.into(), session);
            }
            (Stage::LoggingIn, ReplyCode::AccessRefused) => Reason::BadCredentials,
            (_, ReplyCode::ConnectionForced) => Reason::Unavailable,
            _ => reason,
        };
        let reason_code = (reason as u8).try_into().unwrap_or(ConnectAckReason::UnspecifiedError);
        self.write(ConnectAck { reason_code, reason_string, ..ConnectAck::default() }.into(), session);
    }
}
