//! Tells the other containers of a container's networks from clients that come through a published port.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::Ipv4Net;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerNetworks {
    attached: Vec<Ipv4Net>,
    gateways: Vec<Ipv4Addr>,
}

impl ContainerNetworks {
    /// Empty on other systems than Linux.
    pub fn detect() -> Self {
        let table = std::fs::read_to_string("/proc/net/route").unwrap_or_default();
        let address = |hex: &str| u32::from_str_radix(hex, 16).ok().map(|it| Ipv4Addr::from(it.to_ne_bytes()));
        let mut found = Self::default();
        for line in table.lines() {
            let columns: Vec<_> = line.split_whitespace().map(address).collect();
            let [_, Some(destination), Some(gateway), _, _, _, _, Some(mask), ..] = columns[..] else { continue };
            match gateway.is_unspecified() {
                true => found.attached.extend(Ipv4Net::with_netmask(destination, mask)),
                false => found.gateways.push(gateway),
            }
        }
        found
    }

    /// A published port's clients seem to come from a gateway, from beyond it, or, under rootless Podman, from the
    /// container's own address.
    pub(super) fn is_neighbour(&self, peer: IpAddr, own: IpAddr) -> bool {
        let IpAddr::V4(peer) = peer.to_canonical() else { return false };
        peer != own.to_canonical()
            && !self.gateways.contains(&peer)
            && self.attached.iter().any(|it| it.contains(&peer))
    }
}
