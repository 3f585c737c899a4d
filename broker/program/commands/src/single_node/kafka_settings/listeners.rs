//! Reads Kafka's `listeners` and `advertised.listeners`.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::num::NonZero;

use holdfast_server::config::listeners::KAFKA;

use super::Unusable;
use super::properties::{Properties, Property, items};

const MAX_LISTENERS: usize = 16;

#[derive(Clone)]
pub(super) struct Endpoint {
    /// In upper case.
    pub(super) name: String,
    /// `None` for every address.
    pub(super) host: Option<String>,
    pub(super) port: NonZero<u16>,
}

pub(super) struct DeclaredListener {
    pub(super) bound: Endpoint,
    pub(super) advertised: Endpoint,
}

impl Endpoint {
    fn parse(text: &str) -> Option<Self> {
        let (name, address) = text.split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        let host = host.trim_matches(['[', ']']);
        let is_name = |it: &str| it.len() <= 255 && it.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        let ip = host.parse::<IpAddr>().ok();
        let is_wildcard = host.is_empty() || ip.is_some_and(|ip| ip.is_unspecified());
        (is_name(name) && (is_name(host) || ip.is_some())).then_some(Self {
            name: name.to_ascii_uppercase(),
            host: (!is_wildcard).then(|| host.into()),
            port: port.parse().ok()?,
        })
    }

    /// Where to listen. A host's name confines the listener to one network, as in Kafka, unless `default` does.
    pub(super) fn resolve(&self, default: IpAddr) -> Result<SocketAddr, Unusable> {
        let at_default = SocketAddr::new(default, self.port.get());
        let Some(host) = self.host.as_deref().filter(|_| !default.is_loopback()) else { return Ok(at_default) };
        let found = (host, self.port.get()).to_socket_addrs().ok().and_then(|all| all.min_by_key(SocketAddr::is_ipv6));
        let found = found.ok_or_else(|| Unusable(format!("its host `{host}` is unknown: leave the host out")))?;
        Ok(if default.is_unspecified() || found.ip().is_loopback() { found } else { at_default })
    }
}

fn endpoints(property: Option<Property>) -> Result<Vec<Endpoint>, Unusable> {
    let Some(Property { name, value, .. }) = property else { return Ok(Vec::new()) };
    if items(&value).count() > MAX_LISTENERS {
        return Err(Unusable(format!("{name} has too many listeners: write at most {MAX_LISTENERS}")));
    }
    let wrong = |item| Unusable(format!("{name} has {item:?}: write NAME://HOST:PORT"));
    items(&value).map(|item| Endpoint::parse(item).ok_or_else(|| wrong(item))).collect()
}

/// The listeners for clients. `None` if the settings say nothing about them.
pub(super) fn declared(properties: &mut Properties) -> Result<Option<Vec<DeclaredListener>>, Unusable> {
    let advertised = endpoints(properties.get("advertised.listeners"))?;
    let mut bound = endpoints(properties.get("listeners"))?;
    if bound.is_empty() {
        // As in the images of Apache and Confluent.
        bound.extend(advertised.iter().map(|it| Endpoint { host: None, ..it.clone() }));
    }
    if bound.is_empty() {
        return Ok(of_host_name(properties)?.map(|listener| vec![listener]));
    }
    let controllers = properties.value("controller.listener.names").unwrap_or_default();
    bound.retain(|it| !items(&controllers).any(|name| name.eq_ignore_ascii_case(&it.name)));
    let listener = |bound: Endpoint| DeclaredListener {
        advertised: advertised.iter().find(|it| it.name == bound.name).unwrap_or(&bound).clone(),
        bound,
    };
    Ok(Some(bound.into_iter().map(listener).collect()))
}

/// The settings from before Kafka 3.
fn of_host_name(properties: &mut Properties) -> Result<Option<DeclaredListener>, Unusable> {
    let Some(host) = properties.get("advertised.host.name") else { return Ok(None) };
    // Kubernetes sets KAFKA_PORT to a URL if a Service is named kafka.
    let port = properties.value("port").and_then(|it| it.parse().ok()).unwrap_or(KAFKA.port);
    let advertised_port = properties.value("advertised.port").unwrap_or(port.to_string());
    let endpoint = |address: String| {
        Endpoint::parse(&format!("PLAINTEXT://{address}"))
            .ok_or_else(|| Unusable(format!("{address:?} is not an address: correct {} or its port", host.name)))
    };
    let advertised = endpoint(format!("{}:{advertised_port}", host.value))?;
    Ok(Some(DeclaredListener { bound: endpoint(format!(":{port}"))?, advertised }))
}
