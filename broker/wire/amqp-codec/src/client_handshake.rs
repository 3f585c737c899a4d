//! A minimal client side of the AMQP 0-9-1 connection handshake, for tests, load generators and probes.
//!
//! These clients know in advance which broker they talk to.

use crate::{FieldTable, LongStr, Method, ShortStr};

/// A login with the mechanism PLAIN. It has a password, and so no `Debug`.
#[derive(Clone)]
pub struct PlainLogin<'a> {
    pub user: &'a str,
    pub password: &'a str,
    pub vhost: &'a str,
    pub client_properties: FieldTable,
    pub channel_max: u16,
    pub frame_max: u32,
    pub heartbeat_s: u16,
}

impl PlainLogin<'_> {
    /// The default user in the default virtual host, with a broker's default limits and no heartbeats.
    pub fn guest() -> Self {
        Self {
            user: "guest",
            password: "guest",
            vhost: "/",
            client_properties: FieldTable::default(),
            channel_max: 2047,
            frame_max: 131_072,
            heartbeat_s: 0,
        }
    }

    /// `start-ok`, `tune-ok` and `open`, which follow the protocol header on channel 0.
    pub fn methods(self) -> [Method; 3] {
        let Self { user, password, vhost, client_properties, channel_max, frame_max, heartbeat_s } = self;
        let (mechanism, locale) = (ShortStr::from_static("PLAIN"), ShortStr::from_static("en_US"));
        let response = LongStr::new(format!("\0{user}\0{password}"));
        [
            Method::ConnectionStartOk { client_properties, mechanism, response, locale },
            Method::ConnectionTuneOk { channel_max, frame_max, heartbeat_s },
            Method::ConnectionOpen { virtual_host: ShortStr::truncated(vhost) },
        ]
    }
}
