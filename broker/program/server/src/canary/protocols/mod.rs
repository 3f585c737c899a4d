//! The probes with which a member tests its own listeners, for every protocol except AMQP 0-9-1. Each probe logs in,
//! publishes a message, and waits until the message is confirmed and delivered.
//!
//! The caller sets the timeout.

mod amqp1;
mod kafka;
mod mqtt;
mod openwire;
mod stomp;
mod transport;

use holdfast_engine::Protocol;
use holdfast_machines::MachineVersion;

use self::transport::Transport;
use super::probe::ProbeError;
use super::{CanaryLogin, Listener};
use crate::clock_and_randomness::wall_ms;
use crate::config::Config;

/// A protocol on a listener.
pub(crate) struct Target {
    pub(super) name: &'static str,
    listener: Listener,
    /// None for AMQP 1.0, which has no listener of its own.
    protocol: Option<Protocol>,
}

/// What each protocol's probe works with.
struct Probe<'a> {
    transport: Transport,
    login: &'a CanaryLogin,
    /// Tells this probe's message from those of failed ones.
    body: String,
    /// Whether the cluster has [`MachineVersion::CANARY_TOPICS`]. Until then, Kafka and MQTT deliver nothing.
    has_topics: bool,
    awaited: &'a mut &'static str,
}

/// A confirm and a delivery may come in either order.
#[derive(Default)]
struct Progress {
    is_confirmed: bool,
    is_delivered: bool,
}

impl Progress {
    fn missing(&self) -> Option<&'static str> {
        if self.is_confirmed { (!self.is_delivered).then_some("delivery") } else { Some("confirm") }
    }
}

impl Target {
    pub(crate) fn all(config: &Config, amqp: &Listener) -> Vec<Self> {
        let has_socket = !matches!(amqp, Listener::Inside(_));
        let amqp1 = has_socket.then(|| Self { name: "AMQP 1.0", listener: amqp.clone(), protocol: None });
        let others = config.extra_listeners().filter_map(|it| {
            Some(Self { name: it.kind.key, listener: Listener::of(&it, config)?, protocol: Some(it.kind.protocol) })
        });
        amqp1.into_iter().chain(others).collect()
    }

    pub(super) fn is_kafka(&self) -> bool {
        self.protocol == Some(Protocol::Kafka)
    }

    pub(super) async fn probe(
        &self,
        login: &CanaryLogin,
        version: MachineVersion,
        awaited: &mut &'static str,
    ) -> Result<(), ProbeError> {
        // An update holds the version back until the canary has passed.
        let needed =
            if self.protocol == Some(Protocol::OpenWire) { MachineVersion::OPENWIRE } else { MachineVersion::KAFKA };
        if version < needed {
            return Ok(());
        }
        let mut transport = Transport::new(self.listener.connect(login).await?);
        match self.protocol {
            Some(Protocol::WebMqtt) => transport.upgrade("mqtt").await?,
            Some(Protocol::WebStomp) => transport.upgrade("v12.stomp").await?,
            _ => {}
        }
        *awaited = "login";
        let (body, has_topics) = (format!("{} {}", self.name, wall_ms()), version >= MachineVersion::CANARY_TOPICS);
        let mut probe = Probe { transport, login, body, has_topics, awaited };
        match self.protocol {
            None => amqp1::run(&mut probe).await?,
            Some(Protocol::OpenWire) => openwire::run(&mut probe).await?,
            Some(Protocol::Kafka) => kafka::run(&mut probe).await?,
            Some(Protocol::Mqtt | Protocol::WebMqtt) => mqtt::run(&mut probe).await?,
            Some(Protocol::Stomp | Protocol::WebStomp) => stomp::run(&mut probe).await?,
        }
        *probe.awaited = "end of the connection";
        probe.transport.close().await;
        Ok(())
    }
}
