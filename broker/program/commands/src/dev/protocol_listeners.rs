//! Plans the MQTT, OpenWire and STOMP listeners of a local development cluster (`holdfast-broker dev`).

use std::net::SocketAddr;

use clap::builder::PossibleValuesParser;
use holdfast_server::config::listeners::{KAFKA, KINDS, ListenerConfig, ListenerKind, VARIABLE};
use holdfast_server::config::{Config, Listen};
use holdfast_server::fatal_error::Failure;
use serde_json::Value;

use super::DevArgs;

pub type PlannedListeners = Vec<(&'static ListenerKind, SocketAddr)>;

/// Each with the distance of its ports from those of AMQP. The members' own ports are between the two ranges.
pub(super) fn kinds() -> impl Iterator<Item = (&'static ListenerKind, u16)> {
    KINDS.iter().filter(|kind| kind.protocol != KAFKA.protocol).zip((20..100).chain(140..).step_by(10))
}

pub(super) fn names() -> PossibleValuesParser {
    PossibleValuesParser::new(kinds().map(|(kind, _)| kind.key))
}

/// Whether the listener starts without `--listeners`. One that the environment configures is left to that: it may
/// listen on every address, where clients without a login must not become `guest`.
pub(super) fn is_default(kind: &ListenerKind) -> bool {
    let configured = std::env::var(VARIABLE).ok().and_then(|text| serde_json::from_str::<Value>(&text).ok());
    matches!(kind.key, "mqtt" | "stomp" | "openwire") && configured.is_none_or(|all| all.get(kind.key).is_none())
}

/// A listener that `--listeners` names needs its `port`. A default one stays off without an `optional_port`.
pub(super) fn plan(
    args: &DevArgs,
    port: impl Fn(u16, &'static str) -> Result<SocketAddr, Failure>,
    optional_port: impl Fn(u16, &ListenerKind) -> Option<SocketAddr>,
) -> Result<PlannedListeners, Failure> {
    let mut planned = PlannedListeners::new();
    for (kind, offset) in kinds() {
        if args.listeners.iter().any(|name| name == kind.key) {
            planned.push((kind, port(offset, kind.key)?));
        } else if is_default(kind) {
            planned.extend(optional_port(offset, kind).map(|address| (kind, address)));
        }
    }
    Ok(planned)
}

pub(super) fn add_to(config: &mut Config, planned: &PlannedListeners) {
    for (kind, address) in planned {
        let anonymous_user = address.ip().is_loopback().then(|| "guest".to_owned());
        config.set_listener(
            kind,
            ListenerConfig { listen: Some(Listen::At(*address)), anonymous_user, ..Default::default() },
        );
    }
}
