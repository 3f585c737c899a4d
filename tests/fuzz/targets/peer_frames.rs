//! The frames that members send each other. They are decoded, but not obeyed: Raft trusts its peers.
#![no_main]

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_engine::{Compression, LeaseMessage, expanded_bytes, observe_lease_messages};
use holdfast_fuzz::test_cluster::Cluster;
use holdfast_fuzz::{jobs, member, seeds};
use holdfast_machines::ids::MemberId;
use holdfast_machines::time::Duration;
use holdfast_replica::Envelope;

libfuzzer_sys::fuzz_target!(init: seeds::write(traffic), |input: &[u8]| check(Bytes::copy_from_slice(input)));

/// The frames of three members with clients, a job and a restart: one for each first byte and length.
fn traffic() -> Vec<Bytes> {
    let mut cluster = Cluster::blank(3);
    cluster.sent_frames = Some(Vec::new());
    let mut cluster = cluster.bootstrapped();
    cluster.compression = Compression::Zstd;
    cluster.kill(0);
    cluster.run(Duration::from_secs(3));
    cluster.restart(0, |_| {});
    cluster.wait("the member is ready", |cluster| cluster.member(0).ready());
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "large");
    client.publish(&mut cluster, "large", &"compressible ".repeat(1000));
    jobs::play(&mut cluster, |_| {});
    for script in member::kafka_seeds().iter().chain(&member::mixed_seeds()).step_by(4) {
        member::play_in(&mut cluster, script);
    }
    let frames = cluster.sent_frames.into_iter().flatten();
    BTreeMap::from_iter(frames.map(|frame| ((frame.first().copied(), frame.len()), frame))).into_values().collect()
}

fn check(frame: Bytes) {
    expanded_bytes(&frame);
    // This hook of the simulator expands the frame, and decodes all its messages.
    for observed in observe_lease_messages(MemberId(1), MemberId(2), frame) {
        let LeaseMessage::Envelope(bytes) = observed.message else { continue };
        let Ok(envelope) = Envelope::decode(bytes.clone()) else { continue };
        assert_eq!(Envelope::group_of(&bytes).ok(), Some(envelope.group()));
        assert_eq!(Envelope::decode(envelope.encode()).ok(), Some(envelope));
    }
}
