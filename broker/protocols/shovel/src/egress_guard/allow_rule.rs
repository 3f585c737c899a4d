//! Parses and matches one entry of the setting `shovels.allow`, which lists where shovels and federation links may
//! connect. An entry has the form `HOSTS[:PORTS]`.

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::str::FromStr;

use ipnet::IpNet;

use super::addresses::{Host, Kind};

/// What an entry without ports allows.
const AMQP_PORTS: RangeInclusive<u16> = 5671..=5672;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    hosts: Hosts,
    ports: RangeInclusive<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Hosts {
    /// `*`
    All,
    /// `*.example.com`, kept as `.example.com`.
    Below(String),
    Name(String),
    /// `10.8.0.0/16`, `[fd00::/8]`, or one address.
    Network(IpNet),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} {problem}")]
pub struct BadRule {
    text: String,
    problem: &'static str,
}

impl BadRule {
    pub const ADVICE: &str = "write a name, an address or a network with its ports, such as \"*.mq.example.com:5671\", \
                              \"10.8.0.0/16:5672-5680\" or \"[fd00::/8]:*\"";
}

impl FromStr for Rule {
    type Err = BadRule;

    fn from_str(text: &str) -> Result<Self, BadRule> {
        let bad = |problem| BadRule { text: text.into(), problem };
        let (hosts, ports) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((hosts, _)) if hosts.contains(':') && !hosts.ends_with(']') => {
                return Err(bad("has a scheme, or an IPv6 address that is not in brackets"));
            }
            Some((hosts, ports)) => {
                (hosts, parse_ports(ports).ok_or_else(|| bad("has no valid port after its colon"))?)
            }
            None => (text, AMQP_PORTS),
        };
        let hosts = Hosts::parse(hosts).ok_or_else(|| bad("has no valid name, address or network"))?;
        Ok(Self { hosts, ports })
    }
}

fn parse_ports(text: &str) -> Option<RangeInclusive<u16>> {
    if text == "*" {
        return Some(1..=u16::MAX);
    }
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let ports = first.parse().ok()?..=last.parse().ok()?;
    (!ports.is_empty() && *ports.start() > 0).then_some(ports)
}

impl Hosts {
    fn parse(text: &str) -> Option<Self> {
        let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
        if let Some((address, length)) = bare.split_once('/') {
            return IpNet::new(address.parse().ok()?, length.parse().ok()?).ok().map(Self::Network);
        }
        match text.strip_prefix("*.").map(Host::parse) {
            _ if text == "*" => Some(Self::All),
            Some(Some(Host::Name(name))) => Some(Self::Below(format!(".{name}"))),
            Some(_) => None,
            None => Host::parse(text).map(|host| match host {
                Host::Name(name) => Self::Name(name),
                Host::Address(address) => Self::Network(address.into()),
            }),
        }
    }
}

impl Rule {
    pub(super) fn has_port(&self, port: u16, must_be_its_only: bool) -> bool {
        self.ports.contains(&port) && (!must_be_its_only || self.ports == (port..=port))
    }

    /// An address of another kind than the ordinary one is only in a network that begins and ends with that kind, and
    /// in no name but `localhost`. A name that is not resolved yet may be in any network.
    pub(super) fn has_host(&self, host: &Host, address: Option<IpAddr>, kind: Kind) -> bool {
        let by_name = kind == Kind::Ordinary || (kind == Kind::Loopback && host.is_localhost());
        match (&self.hosts, host) {
            (Hosts::Network(network), _) => {
                let is_of_that_kind = [network.network(), network.broadcast()].map(Kind::of) == [kind; 2];
                address.is_none_or(|it| network.contains(&it) && (kind == Kind::Ordinary || is_of_that_kind))
            }
            (Hosts::All, _) => kind == Kind::Ordinary,
            (Hosts::Below(end), Host::Name(name)) => by_name && name.ends_with(end),
            (Hosts::Name(listed), Host::Name(name)) => by_name && name == listed,
            (_, Host::Address(_)) => false,
        }
    }
}
