//! The address of a broker as users write it: `amqp[s]://user:password@host:port/vhost?options`.

use std::fmt;

/// A password. It is never shown.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Password(pub Vec<u8>);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Uri {
    /// `None` for the cluster that runs the link, as in `amqp://` or `amqp:///vhost`.
    pub host: Option<String>,
    pub port: Option<u16>,
    /// Present for `amqps`.
    pub tls: Option<Tls>,
    pub user: Option<String>,
    pub password: Option<Password>,
    /// The name of a file that holds the password.
    pub password_file: Option<String>,
    /// `None` means `/`.
    pub vhost: Option<String>,
    pub heartbeat_s: Option<u16>,
    pub connection_timeout_ms: Option<u64>,
    pub frame_max: Option<u32>,
    pub channel_max: Option<u16>,
    /// Whether the client's certificate names the user (`auth_mechanism=external`).
    pub external: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    pub cacertfile: Option<String>,
    pub certfile: Option<String>,
    pub keyfile: Option<String>,
    pub server_name: Option<String>,
    /// `verify=verify_none`.
    pub trusts_anybody: bool,
}
