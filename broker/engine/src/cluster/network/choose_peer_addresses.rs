//! Chooses the peer addresses to which this member connects.

use std::collections::BTreeSet;

use holdfast_machines::ids::MemberId;
use holdfast_machines::meta::MetaMachine;

use crate::cluster::Cluster;
use crate::cluster::membership::local_identity::AfterIdentity;
use crate::cluster::network::handshake::Hello;
use crate::cluster::network::peers::Peers;
use crate::cx::Cx;
use crate::io::Output;

impl Cx {
    fn is_elsewhere(&self, address: &str) -> bool {
        !address.is_empty() && address != self.config.advertise_peer
    }
}

impl Cluster {
    /// Dials all present and expected members. Until all present ones are linked, the addresses that were dialled
    /// before are dialled too, because those in the metadata may be wrong.
    pub(crate) fn dial_members(&mut self, cx: &mut Cx) {
        let known = self.local.identity().membership.as_ref().map(|own| own.peers.clone()).unwrap_or_default();
        let mut addresses = addresses_listed(self.metadata(), cx);
        addresses.extend(addresses_linked(self.metadata(), &self.network.peers));
        if !has_linked_all(self.me(), self.metadata(), &self.network.peers) {
            match &cx.config.advertise_others {
                told if told.is_empty() || self.local.identity().membership.is_none() => {
                    addresses.extend(known.iter().cloned())
                }
                told => addresses.extend(told.values().cloned()),
            }
        }
        let addresses: BTreeSet<String> = addresses.into_iter().filter(|address| cx.is_elsewhere(address)).collect();
        let outputs: Vec<Output> = self.network.peers.dial_exactly(addresses.clone());
        cx.outputs.extend(outputs);
        self.network.expect_members(self.replicas.metadata(), cx);
        let dialled: Vec<String> = addresses.into_iter().collect();
        if self.metadata().is_some()
            && dialled != known
            && let Some(membership) = self.local.identity_mut().membership.as_mut()
        {
            membership.peers = dialled;
            self.write_identity(AfterIdentity::Nothing, cx);
        }
    }
}

fn has_linked_all(me: MemberId, metadata: Option<&MetaMachine>, peers: &Peers) -> bool {
    let linked: BTreeSet<MemberId> = peers.greeted().filter_map(|(_, hello)| hello.member).collect();
    let is_linked = |member: MemberId| member == me || linked.contains(&member);
    metadata.is_some_and(|meta| meta.members().all(|(member, _)| is_linked(member)))
}

/// The addresses of present and expected members in the metadata, unless the configuration has others.
fn addresses_listed(metadata: Option<&MetaMachine>, cx: &Cx) -> Vec<String> {
    let Some(meta) = metadata else { return Vec::new() };
    let members = meta.members().map(|(_, member)| (&member.name, &member.address));
    let expected = meta.cluster().into_iter().flat_map(|cluster| &cluster.expected);
    let all = members.chain(expected.map(|member| (&member.name, &member.address)));
    let told = &cx.config.advertise_others;
    // The old address of this member itself is not dialled either.
    let all = all.filter(|(name, _)| told.is_empty() || **name != cx.config.name);
    all.map(|(name, address)| told.get(name).unwrap_or(address).clone()).collect()
}

/// The addresses in the hellos of linked members. They are right even if the addresses in the metadata are wrong.
fn addresses_linked(metadata: Option<&MetaMachine>, peers: &Peers) -> Vec<String> {
    let Some(meta) = metadata else { return Vec::new() };
    let is_member = |hello: &&Hello| hello.member.is_some_and(|member| meta.member(member).is_some());
    let linked = peers.greeted().map(|(_, hello)| hello).filter(is_member);
    linked.map(|hello| hello.address.clone()).collect()
}
