//! The configuration section `clients.proxyProtocol`, for load balancers that use the PROXY protocol.
//!
//! The environment variable `HOLDFAST_PROXY_PROTOCOL` replaces the whole section.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::config::archive::section_of;
use crate::config::parse_yaml::ConfigError;
use crate::config::{Config, Environment};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Proxies {
    /// Connections from these networks must begin with a PROXY header. No others may.
    from: Vec<Network>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct Network(IpNet);

impl TryFrom<String> for Network {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(Self).map_err(|_| "not a network such as 10.0.0.0/24")
    }
}

impl From<Network> for String {
    fn from(network: Network) -> Self {
        network.0.to_string()
    }
}

impl Proxies {
    pub(crate) fn contains(&self, ip: IpAddr) -> bool {
        self.from.iter().any(|network| network.0.contains(&ip.to_canonical()))
    }
}

impl Config {
    pub(crate) fn proxies(&self) -> Proxies {
        self.clients.as_ref().and_then(|clients| clients.proxy_protocol.clone()).unwrap_or_default()
    }

    pub(super) fn add_proxies_of(&mut self, environment: Environment) -> Result<(), ConfigError> {
        if let Some(proxies) = section_of("HOLDFAST_PROXY_PROTOCOL", environment)? {
            self.clients.get_or_insert_default().proxy_protocol = Some(proxies);
        }
        Ok(())
    }
}
