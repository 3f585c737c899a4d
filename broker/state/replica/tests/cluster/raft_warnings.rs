//! The warnings of raft-rs in the member's log.

use std::io::{Read, Seek};
use std::sync::Arc;

use holdfast_machines::ids::{Incarnation, RaftGroupId};
use holdfast_replica::{RaftGroupSpec, group_key};
use tracing::Level;

use crate::harness::{Cluster, GROUP};
use crate::ledger::put;

/// Returns the lines of raft-rs that `run` logs, at any level.
fn raft_lines(run: impl FnOnce()) -> Vec<String> {
    let file = Arc::new(tempfile::tempfile().unwrap());
    let log = tracing_subscriber::fmt().with_max_level(Level::TRACE).with_ansi(false).with_target(false).without_time();
    // With a single subscriber, tracing would remember a line as unwanted when another test's thread logs it first.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    tracing::subscriber::with_default(log.with_writer(file.clone()).finish(), run);
    let mut text = String::new();
    (&*file).rewind().unwrap();
    (&*file).read_to_string(&mut text).unwrap();
    text.lines().filter(|line| line.contains("raft: ")).map(|line| line.trim().to_owned()).collect()
}

const STEPPED_DOWN: &str = "WARN raft: stepped down to follower since quorum is not active";

#[test]
fn a_warning_of_raft_is_logged_with_its_group_and_nothing_else_is() {
    let lines = raft_lines(|| {
        let mut cluster = Cluster::settled(1);
        cluster.put(1, 0..10);
        cluster.isolate(1);
        cluster.run_until(10_000, |cluster| !cluster.host(1).is_leading(GROUP));
        cluster.heal();
        cluster.run_ms(5_000);
    });
    assert_eq!(lines, [format!("{STEPPED_DOWN} group={GROUP}")]);
}

#[test]
fn the_same_warning_of_many_groups_is_counted() {
    let lines = raft_lines(|| {
        let mut cluster = Cluster::new(3, 2);
        for groups in [10..50, 50..51] {
            for group in groups.clone() {
                let key = group_key(RaftGroupId(group), Incarnation { counter: 1, nonce: 77 });
                let spec = RaftGroupSpec { key, ..cluster.group_spec(&[1, 2, 3], Some(1)) };
                for member in 1..=3 {
                    cluster.with(member, |host, now| host.create_group(spec.clone(), now)).unwrap();
                }
            }
            cluster
                .run_until(1_000, |cluster| groups.clone().all(|group| cluster.host(1).is_leading(RaftGroupId(group))));
            cluster.isolate(1);
            for group in groups {
                cluster.with(1, |host, _| host.propose(RaftGroupId(group), put(1))).unwrap();
            }
            cluster.run_ms(31_000);
            cluster.heal();
        }
    });
    let written = |group| format!("{STEPPED_DOWN} group={}", RaftGroupId(group));
    let mut expected: Vec<String> = (10..15).map(written).collect();
    expected
        .push(format!("{STEPPED_DOWN} (the first of 35 such lines that were suppressed) group={}", RaftGroupId(15)));
    expected.push(written(50));
    assert_eq!(lines, expected);
}
