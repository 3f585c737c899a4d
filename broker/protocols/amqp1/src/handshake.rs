//! Handles the AMQP 1.0 connection handshake, from the first protocol header through SASL to `open` (§2.2, §2.4, §5.3),
//! and the errors that close a connection.
//!
//! ```text
//!  client:  SASL header             sasl-init           AMQP header, open
//!  broker:     SASL header, mechanisms       sasl-outcome     AMQP header, open
//! ```

use holdfast_amqp_codec::{FieldValue, ReplyCode};
use holdfast_session::adapter::Session;
use holdfast_session::jms::CLIENT_ID_IDLE_MS;
use holdfast_session::{Mechanism, Refusal};

use crate::address::short;
use crate::codec::{AMQP_HEADER, Kind, OutValue, SASL_HEADER, Value};
use crate::connection::{Amqp1, Phase};
use crate::error::{Amqp1Error, invalid, required, unexpected};
use crate::message_conversion::table_of;
use crate::session_flow_control::max_channels;

/// Links without a target address, paired links for management, and the shared subscriptions and delays of JMS. Clients
/// use these only if the broker offers them.
const CAPABILITIES: [&str; 4] = ["ANONYMOUS-RELAY", "LINK_PAIR_V1_0", "SHARED-SUBS", "DELAYED_DELIVERY"];
/// With this capability, a JMS client asks that its client id be unique.
const SOLE_CONNECTION: &str = "sole-connection-for-container";
/// Every peer must accept frames of this size (§2.4.1).
const MIN_FRAME_BYTES: u32 = 512;
/// The broker's `max-frame-size`. Larger messages take several frames.
pub(crate) const MAX_FRAME_BYTES: u32 = 128 << 10;
/// A peer may refuse an idle timeout that it finds too short (§2.4.5).
const MIN_IDLE_MS: u32 = 200;

/// Whether the client gets into its virtual host.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    Granted,
    Refused,
}

impl Amqp1 {
    /// Takes either of the client's two protocol headers.
    pub(crate) fn header(&mut self, header: &[u8], session: &mut Session) -> Result<(), Refusal> {
        if self.phase == Phase::SaslHeader && header == AMQP_HEADER && session.config().anonymous_user.is_some() {
            // Several clients skip SASL if they have no credentials.
            self.phase = Phase::Header;
            session.authenticate(Mechanism::Anonymous.name(), &[])?;
        }
        let (expected, next) =
            if self.phase == Phase::SaslHeader { (SASL_HEADER, Phase::Sasl) } else { (AMQP_HEADER, Phase::Opening) };
        // Even a wrong header gets a response, which tells the client what is supported (§2.2).
        session.write(expected);
        if header != expected {
            return Err(unexpected(
                "AMQP 1.0 needs SASL, and the protocol version 1.0.0: give the client a user and a password",
            ));
        }
        self.phase = next;
        if next == Phase::Sasl {
            // AMQPLAIN carries a table of AMQP 0-9-1.
            let offered = session.config().mechanisms.iter().filter(|it| **it != Mechanism::AmqPlain);
            let names: Vec<_> = offered.map(|it| OutValue::Symbol(it.name())).collect();
            self.transport.send(0, Kind::SaslMechanisms, &[OutValue::Array(&names)], session);
        }
        Ok(())
    }

    /// A client that has skipped SASL expects no outcome.
    pub(crate) fn authenticated(&mut self, session: &mut Session) {
        if self.phase == Phase::Sasl {
            self.phase = Phase::Header;
            self.transport.send(0, Kind::SaslOutcome, &[OutValue::Ubyte(0)], session);
        }
    }

    /// Takes the client's limits (§2.7.1), and asks for its virtual host. The broker's `open` waits for the result.
    pub(crate) fn open(&mut self, open: Value, session: &mut Session) -> Result<(), Refusal> {
        let [container, host, frame_bytes, _, idle, _, _, _, desired, properties] = open.fields();
        let (frame_bytes, idle_ms) = (frame_bytes.uint().unwrap_or(u32::MAX), idle.uint().unwrap_or(0));
        if frame_bytes < MIN_FRAME_BYTES || (1..MIN_IDLE_MS).contains(&idle_ms) {
            return Err(invalid(format!(
                "max-frame-size is at least {MIN_FRAME_BYTES}, and idle-time-out {MIN_IDLE_MS}"
            )));
        }
        self.container = required("container-id", container.text())?.to_owned();
        // An id that Qpid JMS has generated is unique anyway.
        self.is_sole =
            session.config().follows_activemq && desired.has(SOLE_CONNECTION) && !self.container.starts_with("ID:");
        self.transport.max_frame_bytes = frame_bytes.min(MAX_FRAME_BYTES) as usize;
        // Each side has its own idle timeout. A factor of two allows for delays in the network.
        session.set_heartbeats(u64::from(idle_ms) * 1000 / 2, u64::from(session.config().heartbeat_s) * 2_000_000);
        let mut properties = table_of(properties);
        if properties.get("connection_name").is_none() {
            properties = properties.with("connection_name", FieldValue::text(&self.container)).unwrap_or_default();
        }
        // RabbitMQ's convention. Most clients put a DNS name into `hostname`, which chooses nothing.
        session.open_vhost(short(host.text().and_then(|it| it.strip_prefix("vhost:")).unwrap_or("/"))?, properties);
        Ok(())
    }

    /// A refused connection is opened too, because only `close` can tell why.
    pub(crate) fn send_open(&mut self, admission: Admission, session: &mut Session) {
        self.phase = Phase::Open;
        let cluster = session.config().cluster_name.clone();
        let properties = [
            ("broker", "Holdfast"),
            ("broker_version", env!("CARGO_PKG_VERSION")),
            ("cluster_name", &cluster),
            ("node", &self.member),
            ("product", "RabbitMQ"),
            ("version", session.config().versions.amqp1),
        ]
        .map(|(name, value)| [OutValue::Symbol(name), OutValue::Text(value)]);
        // Tells the client to wait for the `close` before it reports success.
        let refused = [OutValue::Symbol("amqp:connection-establishment-failed"), OutValue::Bool(true)];
        let capabilities: Vec<_> =
            CAPABILITIES.into_iter().chain(self.is_sole.then_some(SOLE_CONNECTION)).map(OutValue::Symbol).collect();
        // Frequent heartbeats tell a second client from a failover. They do not shorten the broker's own timeout.
        let idle_ms = match u32::from(session.config().heartbeat_s) * 1000 {
            usual if self.is_sole && !(1..CLIENT_ID_IDLE_MS).contains(&usual) => CLIENT_ID_IDLE_MS,
            usual => usual,
        };
        // `container-id`, `hostname`, `max-frame-size`, `channel-max`, `idle-time-out`, two lists of locales, the
        // offered and the desired capabilities, `properties`.
        let fields = [
            OutValue::Text(&self.member),
            OutValue::Null,
            OutValue::Uint(MAX_FRAME_BYTES),
            OutValue::Ushort(max_channels(session)),
            OutValue::Uint(idle_ms),
            OutValue::Null,
            OutValue::Null,
            OutValue::Array(&capabilities),
            OutValue::Null,
            OutValue::Map(if admission == Admission::Refused { &refused } else { properties.as_flattened() }),
        ];
        self.transport.send(0, Kind::Open, &fields, session);
    }

    /// Reports an error in the frame that the phase allows. Before a protocol header there is none.
    pub(crate) fn failed(&mut self, refusal: Refusal, session: &mut Session) {
        let is_id_in_use = self.phase == Phase::Claiming && refusal.code == ReplyCode::ResourceLocked;
        if matches!(self.phase, Phase::Opening | Phase::Claiming) {
            self.send_open(Admission::Refused, session);
        }
        match std::mem::replace(&mut self.phase, Phase::Closed) {
            Phase::Sasl => {
                // After `auth`, clients do not try again. After `sys-temp` they do.
                let code = if refusal.code == ReplyCode::ConnectionForced { 4 } else { 1 };
                self.transport.send(0, Kind::SaslOutcome, &[OutValue::Ubyte(code)], session);
            }
            Phase::Open => {
                let error = Amqp1Error::from(refusal);
                let error = if is_id_in_use { error.of_container_id() } else { error.encode() };
                self.transport.send(0, Kind::Close, &[OutValue::Raw(&error)], session)
            }
            _ => {}
        }
    }
}
