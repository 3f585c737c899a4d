//! State machines of several versions: the meaning of their commands, and the format of their snapshots.

use crate::support::*;
use bytes::Bytes;
use holdfast_machines::codec::{Batch, Codec, DecodeError, EntryBuilder};
use holdfast_machines::ids::{BootId, RaftGroupId};
use holdfast_machines::meta::{Change, MetaCommand, MetaEffect, MetaMachine, NewMember};
use holdfast_machines::queue::{QueueCommand, QueueMachine, QueueSettings};
use holdfast_machines::{Machine, MachineVersion};

const RAISE: QueueCommand = QueueCommand::RaiseVersion { version: MachineVersion::NEWEST };

fn limited(version: MachineVersion) -> Group<QueueMachine> {
    let mut group = Group::new(QueueMachine::new().of_version(version));
    let settings = QueueSettings { delivery_limit: Some(1), ..QueueSettings::default() };
    group.lead(QueueCommand::CreateQueue { queue: QUEUE, vhost: "/".into(), name: "q".into(), settings });
    group.send(HOME, vec![publish("a")]);
    group
}

#[test]
fn a_machine_version_is_never_lowered() {
    let mut group = limited(MachineVersion::NEWEST);
    group.lead(QueueCommand::RaiseVersion { version: MachineVersion::OLDEST });
    assert_eq!(group.machine.version(), MachineVersion::NEWEST);
}

fn hex(bytes: &Bytes) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The first release wrote these snapshots, and can read no other format.
#[test]
fn an_oldest_version_snapshot_has_the_format_of_the_first_release() {
    let mut group = limited(MachineVersion::OLDEST);
    group.send(HOME, vec![subscribe(consumer(1), 1), publish("b")]);
    assert_eq!(hex(&group.machine.snapshot()), include_str!("snapshots/queue-7.hex").trim_end());
    group.reload();
    assert_eq!(group.machine.version(), MachineVersion::OLDEST);
    group.lead(RAISE);
    group.reload();
    assert_eq!(group.machine.version(), MachineVersion::NEWEST);
}

#[test]
fn a_machine_version_before_the_first_release_is_refused() {
    let raise = |version| QueueCommand::RaiseVersion { version: MachineVersion(version) }.to_bytes();
    assert!(matches!(QueueCommand::from_bytes(&raise(MachineVersion::OLDEST.0 - 1)), Err(DecodeError::Invalid(_))));
    assert!(QueueCommand::from_bytes(&raise(MachineVersion::OLDEST.0)).is_ok());
}

#[test]
fn an_entry_with_a_newer_machine_version_is_refused() {
    let newer = MachineVersion(MachineVersion::NEWEST.0 + 1);
    let mut group = limited(MachineVersion::NEWEST);
    let before = group.machine.digest();
    let mut entry = EntryBuilder::new();
    entry.push(&Batch { origin: None, commands: vec![publish("b"), QueueCommand::RaiseVersion { version: newer }] });
    let refused = group.machine.apply(&Default::default(), &entry.finish(0), &mut Vec::new());
    assert_eq!((refused.clone(), group.machine.digest()), (Err(DecodeError::NewerMachine { version: newer }), before));
    assert!(refused.is_err_and(|error| error.is_of_newer_build()));
}

/// A member whose encoding is the same in all versions.
fn member(n: u64) -> NewMember {
    NewMember { uuid: n.to_string(), name: format!("m{n}"), boot: Some(BootId(n)), ..NewMember::default() }
}

#[test]
fn a_new_group_gets_the_clusters_machine_version() {
    let mut group = Group::new(MetaMachine::new().of_version(MachineVersion::OLDEST));
    let declare =
        |group: &mut Group<MetaMachine>, name: &str| group.lead(declare_queue(name, channel(BootId(1), 1, 1).session));
    group.lead(MetaCommand::Init {
        cluster_id: "c".into(),
        epoch: 1,
        expected: Vec::new(),
        replication_factor: 1,
        default_min_in_sync_replicas: 0,
        user: None,
        first: member(1),
    });
    declare(&mut group, "early");
    assert_eq!(hex(&group.machine.snapshot()), include_str!("snapshots/metadata-7.hex").trim_end());
    group.reload();
    let raise = MetaCommand::RaiseVersion { version: MachineVersion::NEWEST };
    assert_eq!(group.lead(raise.clone()), [MetaEffect::Changed { change: Change::Version }]);
    assert_eq!(group.lead(raise), []);
    declare(&mut group, "late");
    group.reload();
    let initial_versions = [1, 2].map(|id| group.machine.initial_version(RaftGroupId(id)));
    assert_eq!(initial_versions, [MachineVersion::OLDEST, MachineVersion::NEWEST]);
    assert_eq!(group.machine.version(), MachineVersion::NEWEST);
}
