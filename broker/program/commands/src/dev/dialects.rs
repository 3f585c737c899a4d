//! The listeners of `--listeners`.

use std::net::SocketAddr;

use clap::builder::PossibleValuesParser;
use holdfast_server::config::listeners::{KAFKA, KINDS, ListenerConfig, ListenerKind};
use holdfast_server::config::{Config, Listen};
use holdfast_server::failure::Failure;

use super::DevArgs;

pub type Planned = Vec<(&'static ListenerKind, SocketAddr)>;

/// Each with the distance of its ports from those of AMQP.
fn kinds() -> impl Iterator<Item = (&'static ListenerKind, u16)> {
    KINDS.iter().filter(|kind| kind.protocol != KAFKA.protocol).zip((20..100).step_by(10))
}

pub(super) fn names() -> PossibleValuesParser {
    PossibleValuesParser::new(kinds().map(|(kind, _)| kind.key))
}

pub(super) fn plan(
    args: &DevArgs,
    port: impl Fn(u16, &'static str) -> Result<SocketAddr, Failure>,
) -> Result<Planned, Failure> {
    let wanted = kinds().filter(|(kind, _)| args.listeners.iter().any(|name| name == kind.key));
    wanted.map(|(kind, offset)| Ok((kind, port(offset, kind.key)?))).collect()
}

pub(super) fn add_to(config: &mut Config, planned: &Planned) {
    for (kind, address) in planned {
        let anonymous_user = address.ip().is_loopback().then(|| "guest".to_owned());
        config.set_listener(
            kind,
            ListenerConfig { listen: Some(Listen::At(*address)), anonymous_user, ..Default::default() },
        );
    }
}
