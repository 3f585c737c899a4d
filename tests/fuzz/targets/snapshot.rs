//! Snapshots, commands and effects of the state machines. Peer frames, the journal and the archive carry them.
#![no_main]

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_fuzz::test_cluster::Cluster;
use holdfast_fuzz::{jobs, round_trip, seeds};
use holdfast_machines::codec::{Entry, message_at};
use holdfast_machines::meta::{MetaCommand, MetaEffect, MetaMachine};
use holdfast_machines::queue::{QueueCommand, QueueEffect, QueueMachine};
use holdfast_machines::{AnyMachine, Machine};

const RECORDED: [&str; 4] = [
    include_str!("../../../broker/state/machines/tests/it/snapshots/metadata-7.hex"),
    include_str!("../../../broker/state/machines/tests/it/snapshots/mqtt-10.hex"),
    include_str!("../../../broker/state/machines/tests/it/snapshots/mqtt-11.hex"),
    include_str!("../../../broker/state/machines/tests/it/snapshots/queue-7.hex"),
];

libfuzzer_sys::fuzz_target!(init: seeds::write(recorded), |input: &[u8]| check(&Bytes::copy_from_slice(input)));

fn recorded() -> Vec<Vec<u8>> {
    RECORDED.into_iter().flat_map(str::lines).map(seeds::from_hex).chain(of_a_job()).collect()
}

/// Each state and log entry of the queues while a job runs.
fn of_a_job() -> BTreeSet<Vec<u8>> {
    let mut found = BTreeSet::new();
    jobs::play(&mut Cluster::ready(3), |cluster| {
        let host = cluster.member(0).host().expect("a running member");
        for group in host.groups() {
            let Some(machine) = host.machine(group).and_then(AnyMachine::queue) else { continue };
            let last_entry = host.payload(group, host.applied(group)).ok();
            found.extend(last_entry.into_iter().chain([machine.snapshot()]).map(|bytes| bytes.to_vec()));
        }
    });
    found
}

fn check(bytes: &Bytes) {
    round_trip::check::<QueueCommand>(bytes);
    round_trip::check::<QueueEffect>(bytes);
    round_trip::check::<MetaCommand>(bytes);
    round_trip::check::<MetaEffect>(bytes);
    let _ = Entry::<QueueCommand>::from_bytes(bytes);
    let _ = message_at(bytes, 1);
    check_snapshot::<QueueMachine>(bytes);
    check_snapshot::<MetaMachine>(bytes);
}

fn check_snapshot<M: Machine>(bytes: &Bytes) {
    let Ok(machine) = M::restore(bytes) else { return };
    let snapshot = machine.snapshot();
    assert_eq!(M::restore(&snapshot).expect("a machine's own snapshot").snapshot(), snapshot);
}
