//! Parses the address of a broker as users write it: `amqp[s]://user:password@host:port/vhost?options`.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::parameters::InvalidParameter;

/// What must be percent-encoded in a part of a URI.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// The limit of AMQP's short strings, and of host names.
const MAX_NAME_BYTES: usize = 255;
/// AMQP 0-9-1 §1.2, `frame-min-size`.
const MIN_FRAME_MAX: u32 = 4096;
const OPTIONS: [&str; 7] = [
    "heartbeat",
    "connection_timeout",
    "channel_max",
    "frame_max",
    "password_file",
    "auth_mechanism",
    "fail_if_no_peer_cert",
];
const TLS_OPTIONS: [&str; 6] = ["cacertfile", "certfile", "keyfile", "server_name_indication", "verify", "versions"];
/// A warning names no more options than this.
pub(crate) const MAX_IGNORED: usize = 8;
const ENCODE: &str = "percent-encode `@`, `/`, `?` and `#` in the user, the password and the virtual host";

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
    /// The names of options that have no effect.
    pub ignored: Vec<String>,
    /// Whether some of them would have one with `amqps`.
    pub ignores_tls: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    pub cacertfile: Option<String>,
    pub certfile: Option<String>,
    pub keyfile: Option<String>,
    pub server_name: Option<String>,
    /// `verify=verify_none`.
    pub trusts_anybody: bool,
    /// `server_name_indication=disable`. The certificate is still checked against the host.
    pub omits_server_name: bool,
    /// Empty for all.
    pub versions: Vec<TlsVersion>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    V1_2,
    V1_3,
}

impl Tls {
    /// Returns whether the option has an effect. The error says what the value must be.
    fn read_option(&mut self, key: &str, value: String) -> Result<bool, &'static str> {
        match (key, value.as_str()) {
            ("cacertfile", _) => self.cacertfile = Some(value),
            ("certfile", _) => self.certfile = Some(value),
            ("keyfile", _) => self.keyfile = Some(value),
            ("server_name_indication", "disable") => self.omits_server_name = true,
            ("server_name_indication", _) => self.server_name = Some(value),
            ("verify", "verify_peer" | "verify_none") => self.trusts_anybody = value == "verify_none",
            ("verify", _) => return Err("verify_peer or verify_none"),
            ("versions", list) => {
                let known = [("1.2", TlsVersion::V1_2), ("1.3", TlsVersion::V1_3)];
                self.versions.extend(known.into_iter().filter(|(name, _)| list.contains(name)).map(|(_, it)| it));
                return Ok(!self.versions.is_empty());
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

impl Uri {
    /// # Errors
    /// The text is no such URI, or has an option with a wrong value. The error quotes no part of the text except the
    /// name of an option, since any part of a wrong URI may be a password.
    pub fn parse(text: &str) -> Result<Uri, InvalidParameter> {
        let mut uri = Uri::default();
        let rest = match text.trim_start_matches('\u{feff}').trim().split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("amqp") => rest,
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("amqps") => {
                uri.tls = Some(Tls::default());
                rest
            }
            _ => return Err(InvalidParameter::new("a URI must begin with amqp:// or amqps://")),
        };
        let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        // A password with `/` or `?` would otherwise be taken for port and virtual host, and be shown.
        if rest.contains(['@', '#']) {
            return Err(InvalidParameter::new(format!("the URI has `@` or `#` after its host: {ENCODE}")));
        }
        let (login, address) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = login.split_once(':').map_or((login, None), |(user, password)| (user, Some(password)));
        uri.user = name("user", user)?;
        uri.password = password.map(|password| Password(percent_decode_str(password).collect()));
        uri.read_address(address)?;
        let (path, options) = rest.split_once('?').unwrap_or((rest, ""));
        let vhost = path.strip_prefix('/').unwrap_or(path);
        if vhost.contains('/') {
            return Err(InvalidParameter::new(format!("the URI's virtual host has a `/`: {ENCODE}")));
        }
        uri.vhost = name("virtual host", vhost)?;
        for option in options.split('&').filter(|option| !option.is_empty()) {
            let missing = || InvalidParameter::new("each option of a URI must have the form NAME=VALUE");
            let (key, value) = option.split_once('=').ok_or_else(missing)?;
            match is_known(key) {
                true => uri.read_option(key, name("option", value)?.ok_or_else(missing)?)?,
                false => uri.ignore(key),
            }
        }
        uri.check().map(|()| uri).map_err(InvalidParameter::new)
    }

    fn read_address(&mut self, address: &str) -> Result<(), InvalidParameter> {
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !address.ends_with(']') => (host, port),
            _ => (address, ""),
        };
        if !port.is_empty() {
            let wrong = || InvalidParameter::new(format!("the URI's port is not a number from 1 to 65535: {ENCODE}"));
            self.port = Some(port.parse().ok().filter(|port| *port > 0).ok_or_else(wrong)?);
        }
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
        self.host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')?.parse::<Ipv6Addr>().ok()) {
            Some(address) => Some(address.to_string()),
            // As in RabbitMQ, a port without a host is one of `localhost`.
            None if host.is_empty() => self.port.map(|_| "localhost".to_owned()),
            None if host.len() <= MAX_NAME_BYTES && host.chars().all(is_plain) => Some(host.to_ascii_lowercase()),
            None => {
                return Err(InvalidParameter::new(
                    "the URI's host is neither a name nor an address (IPv6 needs brackets)",
                ));
            }
        };
        Ok(())
    }

    fn read_option(&mut self, key: &str, value: String) -> Result<(), InvalidParameter> {
        let wrong = |expected: &str| InvalidParameter::new(format!("the URI's option `{key}` must be {expected}"));
        match key {
            "heartbeat" => self.heartbeat_s = Some(number(key, &value)?),
            "connection_timeout" => {
                self.connection_timeout_ms = Some(number::<u32>(key, &value)?.into()).filter(|ms| *ms > 0);
            }
            "channel_max" => self.channel_max = Some(number(key, &value)?),
            "frame_max" => match number(key, &value)? {
                1..MIN_FRAME_MAX => return Err(wrong("0, or at least 4096")),
                bytes => self.frame_max = Some(bytes),
            },
            "password_file" => self.password_file = Some(value),
            "auth_mechanism" => match value.to_ascii_lowercase().as_str() {
                "external" => self.external = true,
                // Both send user and password.
                "plain" | "amqplain" => {}
                _ => return Err(wrong("plain, amqplain or external")),
            },
            // It concerns only servers, but many URIs have it.
            "fail_if_no_peer_cert" => {}
            _ => {
                if !self.tls.as_mut().map_or(Ok(false), |tls| tls.read_option(key, value)).map_err(wrong)? {
                    self.ignore(key);
                }
            }
        }
        Ok(())
    }

    fn ignore(&mut self, key: &str) {
        self.ignores_tls |= self.tls.is_none() && TLS_OPTIONS.contains(&key);
        if self.ignored.len() < MAX_IGNORED {
            self.ignored.push(key.escape_debug().take(32).collect());
        }
    }

    fn check(&self) -> Result<(), &'static str> {
        let (has_certificate, has_key) =
            self.tls.as_ref().map_or((false, false), |tls| (tls.certfile.is_some(), tls.keyfile.is_some()));
        if self.host.is_none() && self.tls.is_some() {
            Err("a URI with amqps:// needs a host")
        } else if self.password.is_some() && self.password_file.is_some() {
            Err("a URI cannot have both a password and `password_file`")
        } else if has_key && !has_certificate {
            Err("the URI's option `keyfile` needs `certfile`")
        } else if self.external && !has_certificate {
            Err("auth_mechanism=external needs amqps:// and `certfile`")
        } else {
            Ok(())
        }
    }

    pub fn port(&self) -> u16 {
        self.port.unwrap_or(if self.tls.is_some() { 5671 } else { 5672 })
    }

    pub fn vhost(&self) -> &str {
        self.vhost.as_deref().unwrap_or("/")
    }

    /// Whether it names the cluster that runs the link: by no host, or by `localhost` with the port for plain AMQP.
    pub fn is_local(&self, own_amqp_port: u16) -> bool {
        self.host.as_ref().is_none_or(|host| host == "localhost" && self.tls.is_none() && self.port() == own_amqp_port)
    }
}

/// Shows neither user, password nor options, as RabbitMQ does in status and headers.
impl fmt::Display for Uri {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.tls.is_some() { "amqps://" } else { "amqp://" })?;
        match self.host.as_deref().unwrap_or_default() {
            host if host.contains(':') => write!(f, "[{host}]")?,
            host => f.write_str(host)?,
        }
        if let Some(port) = self.port {
            write!(f, ":{port}")?;
        }
        self.vhost.as_ref().map_or(Ok(()), |vhost| write!(f, "/{}", utf8_percent_encode(vhost, RESERVED)))
    }
}

fn is_known(option: &str) -> bool {
    OPTIONS.contains(&option) || TLS_OPTIONS.contains(&option)
}

/// A URI as it was written, but without its password and the values of unknown options, such as the `password` of a key.
/// Gives an empty text for what is no URI.
pub(crate) fn without_password(text: &str) -> String {
    let Some((scheme, rest)) = text.split_once("://") else { return String::new() };
    let user = |login: &str| format!("{}@", login.split_once(':').map_or(login, |(user, _)| user));
    let (user, rest) = rest.rsplit_once('@').map_or((String::new(), rest), |(login, rest)| (user(login), rest));
    let Some((place, options)) = rest.split_once('?') else { return format!("{scheme}://{user}{rest}") };
    let options = options.split('&').map(|option| match option.split_once('=') {
        Some((key, _)) if !is_known(key) => &option[..=key.len()],
        _ => option,
    });
    format!("{scheme}://{user}{place}?{}", options.collect::<Vec<_>>().join("&"))
}

/// Decodes a part of a URI. `None` if it is empty.
fn name(what: &str, encoded: &str) -> Result<Option<String>, InvalidParameter> {
    match percent_decode_str(encoded).decode_utf8() {
        Ok(text) if text.len() <= MAX_NAME_BYTES => Ok(Some(text.into_owned()).filter(|text| !text.is_empty())),
        _ => Err(InvalidParameter::new(format!("the URI's {what} must be UTF-8 of at most {MAX_NAME_BYTES} bytes"))),
    }
}

fn number<T: FromStr>(key: &str, value: &str) -> Result<T, InvalidParameter> {
    value
        .parse()
        .map_err(|_| InvalidParameter::new(format!("the URI's option `{key}` is not a whole number, or is too large")))
}
