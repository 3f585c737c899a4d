//! Configures the OpenWire listener of a single-node broker from its command-line options.

use std::net::SocketAddr;

use clap::Args;
use holdfast_server::config::listeners::OPENWIRE;
use holdfast_server::config::{Config, Listen};

use super::kafka_listener::{amqp_address, listener_for};
use super::rabbitmq_conf_mapping::Account;

#[derive(Clone, Debug, Args)]
pub(super) struct OpenWireArgs {
    /// Port for ActiveMQ's clients; 0 turns it off. Default: 61616, if it is free and AMQP is on 5672.
    #[arg(long, value_name = "PORT", env = "HOLDFAST_OPENWIRE_PORT")]
    openwire_port: Option<u16>,
}

impl OpenWireArgs {
    /// Call it after the plugins' listeners were added, one of which may have been given the default port.
    pub(super) fn add_to(&self, config: &mut Config, account: &Account) {
        let amqp = amqp_address(config);
        let at = |port: u16| SocketAddr::new(amqp.ip(), port);
        let is_taken = || {
            config.extra_listeners().any(|other| other.address.port() == OPENWIRE.port)
                || holdfast_os::check_address_free(at(OPENWIRE.port))
                    .is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse)
        };
        let port = match self.openwire_port {
            None if amqp.port() != 5672 => return,
            None if is_taken() => {
                let port = OPENWIRE.port;
                return tracing::warn!(
                    "OpenWire is off, since port {port} is in use: choose another with --openwire-port"
                );
            }
            None => OPENWIRE.port,
            Some(0) => return,
            Some(port) => port,
        };
        config.set_listener(&OPENWIRE, listener_for(account, Listen::At(at(port))));
    }
}
