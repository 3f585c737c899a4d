//! The client's side of the AMQP handshake, from `connection.start` to `connection.open-ok`.

use holdfast_amqp_codec::{FieldTable, FieldValue, LongStr, Method, ShortStr};

use super::{Client, Failure, Incoming, Phase};
use crate::uri::Password;

/// The smallest `frame_max` that AMQP allows.
const MIN_FRAME_BYTES: u32 = 4096;
const CAPABILITIES: [&str; 5] = [
    "authentication_failure_close",
    "basic.nack",
    "connection.blocked",
    "consumer_cancel_notify",
    "publisher_confirms",
];

#[derive(Clone, Debug)]
pub enum Credentials {
    Plain {
        user: String,
        password: Password,
    },
    /// The client's certificate names the user.
    External,
}

#[derive(Clone, Debug)]
pub struct Login {
    pub credentials: Credentials,
    pub vhost: ShortStr,
    /// The client's properties. Unless they name `capabilities`, the client announces all that links use.
    pub properties: Vec<(&'static str, FieldValue)>,
    /// 0 for no heartbeats. It holds whatever the broker proposes.
    pub heartbeat_s: u16,
    /// The broker's limit holds if it is smaller, or if this is 0.
    pub frame_max: u32,
    /// As `frame_max`.
    pub channel_max: u16,
    /// The largest body that the client takes.
    pub max_message_bytes: u64,
}

/// The smaller of two limits, of which 0 means none.
fn agreed<T: Copy + Default + Ord>(ours: T, theirs: T) -> T {
    if ours == T::default() || theirs == T::default() { ours.max(theirs) } else { ours.min(theirs) }
}

impl Client {
    pub(super) fn shake_hands(&mut self, method: Method) -> Result<Option<Incoming>, Failure> {
        match (self.phase, method) {
            (Phase::AwaitsStart, Method::ConnectionStart { server_properties, mechanisms, .. }) => {
                self.phase = Phase::AwaitsTune;
                self.server_properties = server_properties;
                let start = self.start_ok(&mechanisms)?;
                self.send(0, &start);
            }
            (Phase::AwaitsTune, Method::ConnectionTune { channel_max, frame_max, .. }) => {
                self.phase = Phase::AwaitsOpen;
                self.frame_max = match agreed(self.login.frame_max, frame_max) {
                    0 => 0,
                    bytes => bytes.max(MIN_FRAME_BYTES),
                };
                let channel_max = agreed(self.login.channel_max, channel_max);
                let (frame_max, heartbeat_s) = (self.frame_max, self.login.heartbeat_s);
                self.send(0, &Method::ConnectionTuneOk { channel_max, frame_max, heartbeat_s });
                self.send(0, &Method::ConnectionOpen { virtual_host: self.login.vhost.clone() });
            }
            (Phase::AwaitsOpen, Method::ConnectionOpenOk {}) => {
                self.phase = Phase::Open;
                return Ok(Some(Incoming::Open));
            }
            (_, method) => return Err(Failure::Unexpected(method.name())),
        }
        Ok(None)
    }

    fn start_ok(&mut self, offered: &LongStr) -> Result<Method, Failure> {
        let (mechanism, response) = match &self.login.credentials {
            Credentials::Plain { user, password } => ("PLAIN", [&[][..], user.as_bytes(), &password.0].join(&0)),
            Credentials::External => ("EXTERNAL", Vec::new()),
        };
        if !offered.as_bytes().split(|byte| *byte == b' ').any(|name| name == mechanism.as_bytes()) {
            return Err(Failure::NoMechanism(mechanism));
        }
        let mut properties = std::mem::take(&mut self.login.properties);
        if !properties.iter().any(|(name, _)| *name == "capabilities") {
            let all = FieldTable::from_entries(CAPABILITIES.map(|name| (name, FieldValue::Bool(true))))?;
            properties.push(("capabilities", FieldValue::Table(all)));
        }
        Ok(Method::ConnectionStartOk {
            client_properties: FieldTable::from_entries(properties)?,
            mechanism: ShortStr::from_static(mechanism),
            response: LongStr::new(response),
            locale: ShortStr::from_static("en_US"),
        })
    }
}
