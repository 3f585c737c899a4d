//! Restricts the network addresses that a user's shovel or federation link may connect to, and the local files that its
//! URI may name.
//!
//! Policymakers may name local ends and what `shovels.allow` lists. Administrators may also name any ordinary address.
//! What is not ordinary (see `Kind`), and the ports at which members serve something other than AMQP, are allowed only
//! by an entry that names just that. A name proves nothing, since its owner decides what it resolves to: each dial asks
//! [`Guard::check_address`] about the address that it then connects to.

mod addresses;
mod allow_rule;
#[cfg(test)]
mod tests;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use self::addresses::{Host, Kind};
pub use self::allow_rule::{BadRule, Rule};
use crate::status::Problem;
use crate::uri::Uri;

/// The present permissions of the user who has set a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthorRole {
    Administrator,
    Policymaker,
}

#[derive(Clone, Debug, Default)]
pub struct Guard {
    pub allow: Vec<Rule>,
    /// `localhost` with this port is a local end.
    pub amqp_port: u16,
    /// The ports of this member's other listeners. Members have the same ports and changing addresses, so these are
    /// guarded on every host.
    pub member_ports: Vec<u16>,
    /// The folder that holds a folder for each of `secret_names`.
    pub secrets_path: String,
    pub secret_names: Vec<String>,
}

impl Guard {
    /// Refuses a URI that no dial could pass, whatever its name resolves to.
    pub fn check_uri(&self, uri: &Uri, role: AuthorRole) -> Result<(), Problem> {
        self.check_files(uri, role)?;
        if uri.is_local(self.amqp_port) {
            return Ok(());
        }
        let (host, port) = (host_of(uri)?, uri.port());
        let check = |address| self.check(&host, address, port, role);
        match host {
            Host::Address(address) => check(Some(address)),
            _ if host.is_localhost() => {
                check(Some(Ipv6Addr::LOCALHOST.into())).or_else(|_| check(Some(Ipv4Addr::LOCALHOST.into())))
            }
            Host::Name(_) => check(None),
        }
    }

    /// Refuses an address that the host of `uri` has resolved to.
    pub fn check_address(&self, uri: &Uri, address: SocketAddr, role: AuthorRole) -> Result<(), Problem> {
        self.check(&host_of(uri)?, Some(address.ip().to_canonical()), address.port(), role)
    }

    /// The path of a file that a URI names as `SECRET/KEY`, or by that path.
    pub fn path_of(&self, written: &str) -> Result<String, Problem> {
        let folder = self.secrets_path.trim_end_matches('/');
        let relative = written.strip_prefix(folder).and_then(|rest| rest.strip_prefix('/')).unwrap_or(written);
        let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        let is_key = |key: &str| !matches!(key, "" | ".") && !key.starts_with("..") && key.chars().all(is_plain);
        match relative.split_once('/') {
            Some((secret, key)) if is_key(key) && self.secret_names.iter().any(|name| name == secret) => {
                Ok(format!("{folder}/{secret}/{key}"))
            }
            _ => Err(Problem {
                cause: format!("{written:?} is not a file of a Secret in shovels.secretNames"),
                advice: "add the Secret to shovels.secretNames, and name the file as SECRET/KEY".into(),
            }),
        }
    }

    fn check_files(&self, uri: &Uri, role: AuthorRole) -> Result<(), Problem> {
        let tls = uri.tls.iter();
        let tls =
            tls.flat_map(|it| [("cacertfile", &it.cacertfile), ("certfile", &it.certfile), ("keyfile", &it.keyfile)]);
        for (option, file) in tls.chain([("password_file", &uri.password_file)]) {
            let Some(file) = file else { continue };
            if role != AuthorRole::Administrator {
                return Err(Problem {
                    cause: format!("only administrators may use {option} in a URI"),
                    advice: format!("have an administrator set this link, or leave {option} out"),
                });
            }
            if uri.is_local(self.amqp_port) {
                return Err(Problem {
                    cause: format!("{option} has no use in a URI of this cluster"),
                    advice: "write amqp:///VHOST, which needs no password".into(),
                });
            }
            self.path_of(file).map_err(|it| Problem { cause: format!("{option}: {}", it.cause), ..it })?;
        }
        Ok(())
    }

    /// `address` is `None` for a name that has not been resolved.
    fn check(&self, host: &Host, address: Option<IpAddr>, port: u16, role: AuthorRole) -> Result<(), Problem> {
        let kind = address.map_or(Kind::Ordinary, Kind::of);
        let is_member_port = self.member_ports.contains(&port);
        let lists_it = |rule: &Rule| rule.has_port(port, is_member_port) && rule.has_host(host, address, kind);
        let needs_no_entry = role == AuthorRole::Administrator && kind == Kind::Ordinary && !is_member_port;
        if needs_no_entry || (kind.can_be_listed() && self.allow.iter().any(lists_it)) {
            return Ok(());
        }
        let add = |host: &Host| format!("add \"{host}:{port}\" to shovels.allow");
        let (cause, advice) = match address.filter(|_| kind != Kind::Ordinary).map(Host::Address) {
            Some(address) => {
                let cause = match *host == address {
                    true => format!("{host} is {kind}"),
                    false => format!("{host} resolves to {address}, which is {kind}"),
                };
                let advice = match kind {
                    Kind::Loopback => {
                        format!("for this cluster write amqp:///VHOST; for another broker, {}", add(&address))
                    }
                    _ if kind.can_be_listed() => format!("if a broker listens there, {}", add(&address)),
                    _ => "name the address of a broker".into(),
                };
                (cause, advice)
            }
            None if is_member_port => (
                format!("{host}:{port} has a port at which members serve something other than AMQP"),
                format!("name the AMQP port (usually 5672, or 5671 with TLS); if this is one, {}", add(host)),
            ),
            None => (
                format!("shovels.allow does not list {host}:{port}, and the link's author is not an administrator"),
                format!("{}, or have an administrator set this link", add(host)),
            ),
        };
        Err(Problem { cause, advice })
    }
}

fn host_of(uri: &Uri) -> Result<Host, Problem> {
    let text = uri.host.as_deref().unwrap_or_default();
    Host::parse(text).ok_or_else(|| Problem {
        cause: format!("{text:?} is neither a host name nor an IP address in its usual form"),
        advice: "write a name, four decimal numbers such as 10.8.0.7, or an IPv6 address in brackets".into(),
    })
}
