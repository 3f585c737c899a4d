//! Configures the Kafka listener of a single-node broker from its command-line options.

use std::net::{IpAddr, Ipv6Addr, SocketAddr, TcpListener};
use std::num::NonZero;

use clap::Args;
use holdfast_engine::Address;
use holdfast_server::config::container_networks::ContainerNetworks;
use holdfast_server::config::listeners::{KAFKA, ListenerConfig};
use holdfast_server::config::{Config, Listen, host_and_port, without_scheme};

use super::rabbitmq_conf_mapping::Account;

#[derive(Clone, Debug, Args)]
pub(super) struct KafkaArgs {
    /// Port for Kafka clients; 0 turns it off. Default: 9092, if it is free and AMQP is on 5672.
    #[arg(long, value_name = "PORT", env = "HOLDFAST_KAFKA_PORT")]
    kafka_port: Option<u16>,
    /// Where Kafka clients reach this member, such as localhost:9092. Default: the address that each connected to.
    #[arg(long, value_name = "HOST:PORT", env = "HOLDFAST_KAFKA_ADVERTISED", value_parser = address)]
    kafka_advertised: Option<Address>,
}

fn address(text: &str) -> Result<Address, &'static str> {
    let (host, port) =
        host_and_port(without_scheme(text)).filter(|it| !it.0.contains(',')).ok_or("write one HOST:PORT")?;
    Ok(Address { host: host.to_owned(), port })
}

/// What Holdfast's own options and variables say about Kafka. Listeners of `KAFKA_*` inherit its login requirement.
pub(super) struct OwnListener {
    pub(super) config: ListenerConfig,
    /// For listeners that name no host.
    pub(super) ip: IpAddr,
    /// Its port, unless its addresses are just the defaults.
    pub(super) chosen_port: Option<u16>,
    pub(super) is_turned_off: bool,
}

pub(super) fn amqp_address(config: &Config) -> SocketAddr {
    config.listeners.amqp.address().unwrap_or((Ipv6Addr::UNSPECIFIED, 0).into())
}

/// Clients without credentials get in only while `guest` has the password that everybody knows.
pub(super) fn listener_for(account: &Account, listen: Listen) -> ListenerConfig {
    ListenerConfig {
        listen: Some(listen),
        default_vhost: Some(account.vhost.clone()),
        anonymous_user: account.is_guest().then(|| account.user.clone()),
        anonymous_password: account.is_guest().then(|| account.password.clone()),
        ..ListenerConfig::default()
    }
}

impl KafkaArgs {
    pub(super) fn add_to(&self, config: &mut Config, account: &Account) {
        let amqp = amqp_address(config);
        let at = |port: u16| SocketAddr::new(amqp.ip(), port);
        let is_taken = || TcpListener::bind(at(KAFKA.port)).is_err_and(|it| it.kind() == std::io::ErrorKind::AddrInUse);
        let port = match self.kafka_port {
            None if self.kafka_advertised.is_some() || (amqp.port() == 5672 && !is_taken()) => KAFKA.port,
            None if amqp.port() == 5672 => {
                tracing::warn!("Kafka is off, since port {} is in use: choose another with --kafka-port", KAFKA.port);
                return;
            }
            None | Some(0) => return,
            Some(port) => port,
        };
        let listener = ListenerConfig {
            advertised_address: self.kafka_advertised.as_ref().map(|it| it.host.clone()),
            advertised_port: self.kafka_advertised.as_ref().and_then(|it| NonZero::new(it.port)),
            ..listener_for(account, Listen::At(at(port)))
        };
        config.set_listener(&KAFKA, listener);
    }

    /// Takes the listener out again, after `HOLDFAST_LISTENERS` has been applied to it.
    pub(super) fn take_from(&self, config: &mut Config, account: &Account) -> OwnListener {
        let address = config.extra_listeners().find(|it| it.kind.key == KAFKA.key).map(|it| it.address);
        let listener = config.clients.as_mut().and_then(|it| it.listeners.remove(KAFKA.key));
        let is_turned_off = address.is_none() && (listener.is_some() || self.kafka_port == Some(0));
        let mut listener = listener.unwrap_or_else(|| listener_for(account, Listen::Off));
        // In another container, such an address would lead to that container itself.
        let is_local = |host: &str| {
            host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
        };
        if self.kafka_advertised.as_ref().is_some_and(|it| is_local(&it.host)) {
            listener.direct_networks = ContainerNetworks::detect();
        }
        let default = SocketAddr::new(amqp_address(config).ip(), KAFKA.port);
        let is_chosen =
            self.kafka_port.is_some() || listener.advertised_address.is_some() || listener.advertised_port.is_some();
        OwnListener {
            config: listener,
            ip: address.filter(|it| !it.ip().is_unspecified()).unwrap_or(default).ip(),
            chosen_port: address.filter(|it| is_chosen || *it != default).map(|it| it.port()),
            is_turned_off,
        }
    }
}
