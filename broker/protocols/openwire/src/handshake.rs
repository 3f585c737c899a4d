//! Negotiates the wire format, logs the client in, and claims its client id.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ReplyCode, ShortStr};
use holdfast_session::adapter::amqp1_links::LinkCall;
use holdfast_session::adapter::{Login, Session, vhost_and_user};
use holdfast_session::{Refusal, jms};

use crate::codec::typed_values::{MapWriter, read_map};
use crate::codec::{BrokerId, BrokerInfo, Command, ConnectionInfo, Header, MAGIC, OLDEST_VERSION, WireFormatInfo};
use crate::connection::{CONTROL_CHANNEL, Continuation, OpenWire, PUBLISH_CHANNEL, Phase, Progress};
use crate::error::{Class, JmsError};
use crate::frame_reader::Frame;
use crate::logout::LoginDigest;
use crate::message_conversion::TextEncodings;
use crate::replay::Replay;

/// The shorter of both sides' timeouts applies.
const INACTIVITY_MS: i64 = 30_000;
/// Bounds how often an idle connection wakes its member.
const MIN_INACTIVITY_MS: i64 = 300;
/// A client's first keep-alive comes only after its initial delay.
const GRACE_US: u64 = 15_000_000;
/// Clients connect at once, but log in only when their application first uses the connection.
const MAX_UNUSED_US: u64 = 3_600_000_000;
/// A client that fails over ignores a socket that ends while it finishes its replay, and then waits on it for ever. So
/// the socket of such a client stays open for this long after its handshake.
const REPLAY_SETTLES_US: u64 = 1_000_000;
const MAX_OPTIONS_BYTES: usize = 8 << 10;

/// What the client has said about itself.
#[derive(Debug, Default)]
pub(crate) struct Client {
    version: ShortStr,
    pub text_encodings: TextEncodings,
    pub login: LoginDigest,
    pub connection_id: ShortStr,
    pub client_id: ShortStr,
    /// Its application has chosen the client id, which is then claimed.
    pub has_own_id: bool,
    pub earliest_close_us: u64,
    connected_us: u64,
    has_failover: bool,
    /// It has replayed commands, and ignores the responses to those.
    pub is_reconnect: bool,
}

impl Client {
    pub fn jms_package(&self) -> &'static str {
        let major = self.version.as_str().split('.').next().and_then(|major| major.parse::<u32>().ok());
        if major >= Some(6) { "jakarta.jms" } else { "javax.jms" }
    }

    pub fn replays_sends(&self) -> bool {
        self.has_failover
    }
}

fn not_openwire() -> Refusal {
    let text = "this port is for OpenWire, which begins with WireFormatInfo and ConnectionInfo: check the client's \
                protocol, and whether it uses TLS";
    Refusal::new(ReplyCode::CommandInvalid, text)
}

/// An option is used only if both sides ask for it.
fn offer() -> WireFormatInfo {
    let mut options = MapWriter::default();
    for name in ["TightEncodingEnabled", "CacheEnabled", "StackTraceEnabled", "SizePrefixDisabled"] {
        options.add(name, &FieldValue::Bool(false));
    }
    options.add("TcpNoDelayEnabled", &FieldValue::Bool(true));
    options.add("MaxInactivityDuration", &FieldValue::I64(INACTIVITY_MS));
    // The protocol spells it so.
    options.add("MaxInactivityDurationInitalDelay", &FieldValue::I64(10_000));
    // Clients apply this limit to deliveries too.
    options.add("MaxFrameSize", &FieldValue::I64(i64::MAX));
    options.add("ProviderName", &FieldValue::text("Holdfast"));
    options.add("ProviderVersion", &FieldValue::text(env!("CARGO_PKG_VERSION")));
    WireFormatInfo { options: options.finish(), ..WireFormatInfo::plain() }
}

/// Clients make up an id such as `ID:host-40001-1700000000000-0:1`, which is unique already.
fn is_generated(client_id: &str) -> bool {
    let counter = client_id.strip_prefix("ID:").and_then(|rest| rest.rsplit_once(':'));
    client_id.is_empty() || counter.is_some_and(|(_, counter)| counter.parse::<u64>().is_ok())
}

impl OpenWire {
    /// Takes a frame of a client that has not logged in.
    pub(crate) fn greet(&mut self, frame: Frame, session: &mut Session) -> Result<(), Refusal> {
        let Frame::Whole(header, command) = frame else { return Err(not_openwire()) };
        match (self.phase, command) {
            (Phase::Negotiating, Command::WireFormat(format)) => self.negotiate(&format, session),
            (Phase::Negotiated, Command::Connection(info)) => self.log_in(info, session),
            (Phase::Negotiated, Command::KeepAlive(_)) => {
                self.await_login(session);
                session.write(&Command::KeepAlive(Default::default()).encode());
                Ok(())
            }
            (Phase::Negotiated, Command::ConnectionControl(_)) => {
                self.respond(header, Ok(()), session);
                Ok(())
            }
            (Phase::Negotiated, Command::Shutdown(_)) => {
                session.close();
                Ok(())
            }
            _ => Err(not_openwire()),
        }
    }

    fn await_login(&self, session: &mut Session) {
        let silent_us = session.now_us() + INACTIVITY_MS.cast_unsigned() * 1000 + GRACE_US;
        session.set_login_deadline(silent_us.min(self.client.connected_us + MAX_UNUSED_US));
    }

    fn negotiate(&mut self, format: &WireFormatInfo, session: &mut Session) -> Result<(), Refusal> {
        if format.magic != MAGIC || format.options.as_ref().is_some_and(|it| it.len() > MAX_OPTIONS_BYTES) {
            return Err(not_openwire());
        }
        let options = read_map(format.options.as_ref()).ok_or_else(not_openwire)?;
        let option = |name: &str| options.iter().find(|it| it.name == name)?.value.as_ref();
        session.write(&Command::WireFormat(offer()).encode());
        (self.phase, self.client.connected_us) = (Phase::Negotiated, session.now_us());
        self.await_login(session);
        if format.version < OLDEST_VERSION {
            let text = format!("OpenWire {} is too old: use a client with {OLDEST_VERSION} or later", format.version);
            return Err(Refusal::new(ReplyCode::NotImplemented, text));
        }
        self.client.version = ShortStr::truncated(option("ProviderVersion").and_then(|it| it.as_text()).unwrap_or(""));
        self.client.text_encodings = TextEncodings::of_platform(option("PlatformDetails").and_then(|it| it.as_text()));
        self.client.earliest_close_us = session.now_us() + REPLAY_SETTLES_US;
        if let Some(timeout_ms @ 1..) = option("MaxInactivityDuration").and_then(FieldValue::as_i64) {
            let timeout_us = timeout_ms.clamp(MIN_INACTIVITY_MS, INACTIVITY_MS).cast_unsigned() * 1000;
            session.set_heartbeats(timeout_us / 3, timeout_us + GRACE_US);
        } else {
            // Such a client sends no keep-alives.
            session.set_login_deadline(self.client.connected_us + MAX_UNUSED_US);
        }
        let name = Some(session.config().cluster_name.clone());
        let broker = BrokerInfo { id: Some(BrokerId { value: name.clone() }), name, ..BrokerInfo::default() };
        session.write(&Command::Broker(broker).encode());
        Ok(())
    }

    fn log_in(&mut self, mut info: ConnectionInfo, session: &mut Session) -> Result<(), Refusal> {
        (self.client.has_failover, self.client.is_reconnect) = (info.has_failover, info.is_reconnect);
        self.client.login = LoginDigest::of(&info, session);
        self.client.earliest_close_us = if info.is_reconnect { session.now_us() + REPLAY_SETTLES_US } else { 0 };
        self.replay = info.is_reconnect.then(|| Replay::new(session.now_us()));
        let (name, password) = (info.user.take().unwrap_or_default(), info.password.take());
        let client_id = ShortStr::truncated(info.client_id.as_deref().unwrap_or_default());
        let properties = [
            ("product", FieldValue::text("OpenWire client")),
            ("version", FieldValue::text(self.client.version.as_str())),
            ("connection_name", FieldValue::text(client_id.as_str())),
        ];
        self.current = info.header.clone();
        self.continuation = Some(Continuation::Claim(info));
        let (vhost, user) = vhost_and_user(&name);
        session.set_login_deadline(session.now_us() + session.config().handshake_timeout_us);
        session.log_in(Login {
            user: Some(user),
            password: password.as_deref().map(str::as_bytes),
            vhost,
            properties: FieldTable::from_entries(properties).unwrap_or_default(),
            device: None,
        })
    }

    pub(crate) fn logged_in(&mut self, session: &mut Session) {
        self.phase = Phase::LoggedIn;
        session.send(PUBLISH_CHANNEL, Method::ConfirmSelect { no_wait: true });
        session.call(CONTROL_CHANNEL, LinkCall::WatchTemporaryQueues);
        self.awaited.extend([PUBLISH_CHANNEL, CONTROL_CHANNEL]);
    }

    /// A client whose id is taken may try again on the same connection.
    pub(crate) fn claim(&mut self, info: &ConnectionInfo, session: &mut Session) -> Result<Progress, JmsError> {
        let client_id = info.client_id.as_deref().unwrap_or_default();
        let instance = info.id.as_ref().and_then(|id| id.value.as_deref());
        self.client.connection_id = ShortStr::truncated(instance.unwrap_or_default());
        self.client.has_own_id = !is_generated(client_id);
        if self.client.has_own_id {
            jms::claim_client_id(client_id, instance, CONTROL_CHANNEL, session)
                .map_err(|refusal| Class::InvalidClientId.error(refusal.text))?;
        }
        self.client.client_id = ShortStr::truncated(client_id);
        Ok(self.wait_for(CONTROL_CHANNEL, Continuation::Open))
    }

    /// Tells the client why its connection ends.
    pub(crate) fn failed(&mut self, refusal: Refusal, session: &mut Session) {
        // Such a client moves to another member, and its application need not notice.
        let is_silent = self.client.has_failover && refusal.code == ReplyCode::ConnectionForced;
        if is_silent || self.phase == Phase::Negotiating {
            return;
        }
        let (error, is_login) = (JmsError::from(refusal), self.phase == Phase::Negotiated);
        // An application also waits for a replayed login, if the first address has refused it.
        if is_login {
            self.respond(self.current.clone(), Err(error.clone()), session);
        }
        if !is_login || (self.client.is_reconnect && self.current.wants_response) {
            self.respond(Header::default(), Err(error), session);
        }
    }
}
