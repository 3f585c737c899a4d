//! Formats the addresses at which clients can reach a local development cluster (`holdfast-broker dev`), one line for
//! each protocol.

use std::io::ErrorKind;
use std::net::SocketAddr;

use holdfast_server::config::listeners::{KAFKA, ListenerKind};

use super::cluster_layout::{MemberPlan, RABBITMQ_PORTS};
use super::protocol_listeners;

pub(super) fn lines(members: &[MemberPlan]) -> Vec<String> {
    let mut lines = vec![
        line("AMQP 0-9-1", "", members.iter().map(|member| member.amqp)),
        line("AMQP 1.0", "", members.iter().map(|member| member.amqp)),
        line("Kafka", "bootstrap.servers=", members.iter().filter_map(|member| member.kafka)),
    ];
    for (kind, _) in protocol_listeners::kinds() {
        let all = members.iter().flat_map(|member| &member.listeners);
        let addresses: Vec<SocketAddr> = all.filter(|(it, _)| it.key == kind.key).map(|(_, at)| *at).collect();
        let name = match kind.key {
            "mqtt" => "MQTT",
            "stomp" => "STOMP",
            "openwire" => "OpenWire",
            other => other,
        };
        if !addresses.is_empty() || protocol_listeners::is_default(kind) {
            lines.push(line(name, "", addresses.into_iter()));
        }
    }
    if let Some(first) = members.first().filter(|first| first.amqp.port() == RABBITMQ_PORTS.0) {
        let listeners = first.kafka.map(|at| (&KAFKA, at)).into_iter().chain(first.listeners.iter().copied());
        lines.extend(listeners.filter_map(|(kind, at)| note_on_usual_port(kind, at)));
    }
    lines
}

/// A client with default settings would reach the other program, such as a local Mosquitto.
fn note_on_usual_port(kind: &ListenerKind, own: SocketAddr) -> Option<String> {
    let usual = SocketAddr::new(own.ip(), kind.port);
    (own != usual && holdfast_os::check_address_free(usual).is_err_and(|error| error.kind() == ErrorKind::AddrInUse))
        .then(|| format!("note: another program has port {}, so use port {} for {}", kind.port, own.port(), kind.key))
}

fn line(name: &str, prefix: &str, addresses: impl Iterator<Item = SocketAddr>) -> String {
    let addresses: Vec<String> = addresses.map(|address| address.to_string()).collect();
    match addresses.is_empty() {
        true => format!("{name:11} off, since its ports are in use: choose another --port"),
        false => format!("{name:11} {prefix}{}", addresses.join(",")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_usual_port_is_named_if_another_program_has_it() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let usual = listener.local_addr().unwrap();
        let kind = ListenerKind { port: usual.port(), ..KAFKA };
        let expected = format!("note: another program has port {}, so use port 5682 for kafka", usual.port());
        assert_eq!(note_on_usual_port(&kind, SocketAddr::new(usual.ip(), 5682)), Some(expected));
        assert_eq!(note_on_usual_port(&kind, usual), None);
    }
}
