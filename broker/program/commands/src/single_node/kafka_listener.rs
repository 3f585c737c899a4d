//! Configures the Kafka listener of a single-node broker from its command-line options.

use std::net::{SocketAddr, TcpListener};
use std::num::NonZero;

use clap::Args;
use holdfast_engine::Address;
use holdfast_server::config::listeners::{KAFKA, ListenerConfig};
use holdfast_server::config::{Config, Listen, host_and_port, without_scheme};

use super::rabbitmq_conf_mapping::Account;

#[derive(Clone, Debug, Args)]
pub(super) struct KafkaArgs {
    /// Port for Kafka clients; 0 turns it off. Default: 9092, if it is free and AMQP is on 5672.
    #[arg(long, value_name = "PORT", env = "HOLDFAST_KAFKA_PORT")]
    kafka_port: Option<u16>,
    /// Where Kafka clients reach this member, such as localhost:9092. Default: the address on which each arrives.
    #[arg(long, value_name = "HOST:PORT", env = "HOLDFAST_KAFKA_ADVERTISED", value_parser = address)]
    kafka_advertised: Option<Address>,
}

fn address(text: &str) -> Result<Address, &'static str> {
    let (host, port) =
        host_and_port(without_scheme(text)).filter(|it| !it.0.contains(',')).ok_or("write one HOST:PORT")?;
    Ok(Address { host: host.to_owned(), port })
}

impl KafkaArgs {
    /// Clients without credentials get in only while `guest` has the password that everybody knows.
    pub(super) fn add_to(&self, config: &mut Config, account: &Account) {
        let Some(amqp) = config.listeners.amqp.address() else { return };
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
            listen: Some(Listen::At(at(port))),
            advertised_address: self.kafka_advertised.as_ref().map(|it| it.host.clone()),
            advertised_port: self.kafka_advertised.as_ref().and_then(|it| NonZero::new(it.port)),
            default_vhost: Some(account.vhost.clone()),
            anonymous_user: account.is_guest().then(|| account.user.clone()),
            anonymous_password: account.is_guest().then(|| account.password.clone()),
            ..ListenerConfig::default()
        };
        config.set_listener(&KAFKA, listener);
    }
}
