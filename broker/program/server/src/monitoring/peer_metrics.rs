//! Exports Prometheus metrics of the traffic between members.

use std::fmt::{self, Write};

use holdfast_engine::{PeerTraffic, TrafficSavings};

use crate::monitoring::queue_metrics::escaped;
use crate::monitoring::shovel_federation_metrics::describe;

pub fn write(out: &mut String, peers: &[PeerTraffic], savings: &TrafficSavings) -> fmt::Result {
    let name = "holdfast_peer_sent_bytes";
    describe(out, name, "counter", "Bytes sent to another member, after compression")?;
    for PeerTraffic { peer, from_zone, to_zone, sent_bytes } in peers {
        // PromQL cannot compare two labels.
        let crosses = from_zone != to_zone;
        let (peer, from, to) = (escaped(peer), escaped(from_zone), escaped(to_zone));
        let labels = format!(r#"peer="{peer}",from_zone="{from}",to_zone="{to}",cross_zone="{crosses}""#);
        writeln!(out, "{name}_total{{{labels}}} {sent_bytes}")?;
    }
    let name = "holdfast_peer_saved_bytes";
    describe(out, name, "counter", "Bytes that did not have to be sent to other members")?;
    for (method, bytes) in [
        ("local_delivery", savings.local_delivery_bytes),
        ("local_pack", savings.pack_bytes),
        ("compression", savings.compression_bytes),
    ] {
        writeln!(out, r#"{name}_total{{method="{method}"}} {bytes}"#)?;
    }
    let name = "holdfast_local_delivery_misses";
    describe(out, name, "counter", "Deliveries that the local replica could not supply at once")?;
    writeln!(out, "{name}_total {}", savings.local_delivery_misses)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_is_labelled_by_peer_and_zones() {
        let to = |peer: &str, zone: &str| PeerTraffic {
            peer: peer.into(),
            from_zone: "a".into(),
            to_zone: zone.into(),
            sent_bytes: 5,
        };
        let savings =
            TrafficSavings { local_delivery_bytes: 1, pack_bytes: 2, compression_bytes: 3, local_delivery_misses: 4 };
        let mut text = String::new();
        write(&mut text, &[to("m1", "a"), to("m2", "b\"")], &savings).unwrap();
        let expected = [
            r#"holdfast_peer_sent_bytes_total{peer="m1",from_zone="a",to_zone="a",cross_zone="false"} 5"#,
            r#"holdfast_peer_sent_bytes_total{peer="m2",from_zone="a",to_zone="b\"",cross_zone="true"} 5"#,
            r#"holdfast_peer_saved_bytes_total{method="local_delivery"} 1"#,
            r#"holdfast_peer_saved_bytes_total{method="local_pack"} 2"#,
            r#"holdfast_peer_saved_bytes_total{method="compression"} 3"#,
            "holdfast_local_delivery_misses_total 4",
        ];
        assert_eq!(text.lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>(), expected);
    }
}
