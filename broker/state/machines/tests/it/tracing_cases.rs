//! Message tracing in the metadata: the exchange for the copies, and which virtual hosts are traced.

use crate::support::*;
use holdfast_machines::meta::{MetaCommand, MetaMachine, NewMember, TRACE_EXCHANGE};
use holdfast_machines::{Machine, MachineVersion};

fn cluster(version: MachineVersion) -> Group<MetaMachine> {
    let machine = MetaMachine::new().of_version(version);
    bootstrapped_in(machine, 1, 1, |n| NewMember { name: format!("m{n}"), ..NewMember::default() })
}

#[test]
fn every_vhost_has_the_exchange_once_all_members_support_tracing() {
    let mut group = cluster(MachineVersion::OLDEST);
    group.lead(MetaCommand::PutVhost { name: "shop".into() });
    let internal = |group: &Group<MetaMachine>, vhost| {
        group.machine.exchange(vhost, TRACE_EXCHANGE).ok().map(|info| info.internal)
    };
    assert_eq!(["/", "shop"].map(|vhost| internal(&group, vhost)), [None; 2]);
    group.lead(MetaCommand::RaiseVersion { version: MachineVersion::NEWEST });
    group.lead(MetaCommand::PutVhost { name: "later".into() });
    group.reload();
    assert_eq!(["/", "shop", "later"].map(|vhost| internal(&group, vhost)), [Some(true); 3]);
}

#[test]
fn snapshots_keep_which_vhosts_are_traced() {
    // Later versions also record the deletion of a virtual host, in a newer format.
    let mut group = cluster(MachineVersion(10));
    let format = |group: &Group<MetaMachine>| group.machine.snapshot()[0];
    let without = format(&group);
    group.lead(MetaCommand::PutVhost { name: "shop".into() });
    for vhost in ["/", "shop", "none"] {
        group.lead(MetaCommand::SetTracing { vhost: vhost.into(), is_on: true });
    }
    group.reload();
    assert_eq!(["/", "shop", "none"].map(|vhost| group.machine.is_traced(vhost)), [true, true, false]);
    assert!(format(&group) > without);
    group.lead(MetaCommand::SetTracing { vhost: "/".into(), is_on: false });
    group.lead(MetaCommand::DeleteVhost { name: "shop".into() });
    group.lead(MetaCommand::PutVhost { name: "shop".into() });
    group.reload();
    assert_eq!(["/", "shop"].map(|vhost| group.machine.is_traced(vhost)), [false; 2]);
    assert_eq!(format(&group), without);
}
