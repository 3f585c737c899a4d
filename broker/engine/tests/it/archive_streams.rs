//! What the daily bases of a stream cost in the archive. The members' clocks jump a day at a time.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_amqp_codec::FieldValue;
use holdfast_archive::{Piece, Reader, Target, object_names};
use holdfast_engine::admin::ArchiveState;
use holdfast_engine::{ArchiveSettings, Budgets};
use holdfast_machines::{AnyMachine, Machine, MachineVersion};

use crate::archive_coordinator::ask_for_backup;
use crate::test_cluster::recovery::QUEUE;
use crate::test_cluster::{Cluster, archive_settings};

const DAY_MS: u64 = 24 * 3_600_000;
/// Small enough to be packed, which puts each message into the log twice.
const BODY_BYTES: u64 = 16 << 10;

/// Appends messages that all compress equally badly, each in an entry of its own.
fn append(cluster: &mut Cluster, count: u64) {
    let (mut client, mut random) = (cluster.client(0), cluster.now.0);
    client.confirm_select(cluster);
    for number in 1..=count {
        let mut body = Vec::new();
        for _ in 0..BODY_BYTES / 8 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            body.extend_from_slice(&((random ^ (random >> 32)) & 0x7f7f_7f7f_7f7f_7f7f).to_le_bytes());
        }
        client.publish_in_frames(cluster, "s", std::str::from_utf8(&body).unwrap());
        client.wait_confirmed(cluster, number);
    }
}

/// The cluster's time follows its clocks after five seconds.
fn pass_half_a_day(cluster: &mut Cluster) {
    cluster.clocks.iter_mut().for_each(|clock| *clock += DAY_MS as i64 / 2);
    cluster.run_s(7);
}

/// Ends with the day's base. The last message closes the chunk of the others, as the next hour's would.
fn pass_day(cluster: &mut Cluster, messages: u64) {
    let page = cluster.head().page;
    append(cluster, messages - 1);
    pass_half_a_day(cluster);
    append(cluster, 1);
    pass_half_a_day(cluster);
    cluster.run_s(5);
    assert!(cluster.head().bases.last().unwrap().first_page > page, "no base: {:#?}", cluster.events);
}

fn stored_bytes(cluster: &Cluster) -> f64 {
    cluster.archive.store.with_objects(|all| all.values().map(|object| object.len()).sum::<usize>()) as f64
}

/// Their names, and their sizes in KiB.
fn large_objects(cluster: &Cluster) -> Vec<(String, usize)> {
    let all = cluster.archive.store.with_objects(|all| all.clone());
    all.into_iter().map(|(name, object)| (name, object.len() >> 10)).filter(|(_, size)| *size > 1).collect()
}

#[test]
fn a_week_of_a_stream_takes_at_most_one_and_a_half_times_its_size() {
    const MESSAGES: u64 = 1000;
    for (what, limit) in [("grows", 2 * MESSAGES), ("stays at its limit", MESSAGES + 10)] {
        let mut cluster = Cluster::ready(1);
        cluster.stream("s", &[("x-max-length-bytes", FieldValue::I64((limit * BODY_BYTES) as i64))]);
        // An open chunk is stored twice more when it is packed. That is up to 2 MiB for a stream of any size, but a tenth
        // of this one. So the week begins with the chunk closed.
        append(&mut cluster, MESSAGES - 1);
        pass_half_a_day(&mut cluster);
        append(&mut cluster, 1);
        cluster.run_s(5);
        cluster.archive.settings = Some(ArchiveSettings { retention_ms: 7 * DAY_MS, ..archive_settings() });
        cluster.restart_all();
        cluster.wait_for_state(ArchiveState::Healthy);
        let compressed = stored_bytes(&cluster) / MESSAGES as f64;
        assert!(compressed < BODY_BYTES as f64, "the first base has each message once");
        (0..7).for_each(|_| pass_day(&mut cluster, MESSAGES / 50));
        let kept = cluster.archived_messages(QUEUE, &Target::Latest).unwrap();
        let ratio = stored_bytes(&cluster) / (compressed * kept as f64);
        println!("a stream that {what}: {ratio:.2} times its {kept} messages, in {} bases", cluster.head().bases.len());
        assert!(ratio <= 1.5 && cluster.head().bases.len() == 8, "{what}: {ratio}, in {:?}", large_objects(&cluster));
    }
}

/// Makes a backup, and checks its stream against the checksums. Returns the bytes that it has read from the disks.
fn read_for_backup(cluster: &mut Cluster, name: &str) -> u64 {
    let before = cluster.archive.read_bytes;
    // The request is repeated, since the balancer may move the coordinator.
    let is_kept = (0..60).any(|_| {
        cluster.run_s(1);
        ask_for_backup(cluster, name, false).is_ok_and(|backup| backup.point.is_some())
    });
    assert!(is_kept, "{name}: {:?} {:#?}", ask_for_backup(cluster, name, false), cluster.events);
    let (archive, mut payloads, mut machine) = (cluster.archive(), BTreeMap::new(), None);
    let plan = archive.plan(&cluster.head(), &Target::Backup(name.into()), false).unwrap();
    let read = Reader::only([QUEUE]).advance(&archive, &plan, |item| {
        match item.piece {
            Piece::Payload { index, payload } => drop(payloads.insert(index, payload)),
            Piece::Machine { snapshot, .. } => machine = AnyMachine::restore(&snapshot).ok(),
            Piece::Entry { .. } => {}
        }
        Ok::<_, holdfast_archive::Error>(())
    });
    read.unwrap();
    let (_, stream) = machine.as_ref().and_then(|it| it.queue()?.streams().next()).unwrap();
    stream.check(|index| payloads.get(&index).cloned().ok_or("it is missing".into())).unwrap();
    cluster.archive.read_bytes - before
}

#[test]
fn a_later_backup_reads_only_what_has_changed_on_any_member() {
    const LARGE_BYTES: u64 = 100_000;
    for messages in [30, 300] {
        let cluster = &mut Cluster::archiving(3, ArchiveSettings { continuous: false, ..archive_settings() });
        cluster.stream("s", &[("x-max-length-bytes", FieldValue::I64((messages * LARGE_BYTES) as i64))]);
        // The restart empties the caches.
        let append_and_restart = |cluster: &mut Cluster, count: u64| {
            let mut client = cluster.client(0);
            client.confirm_select(cluster);
            for number in 1..=count {
                client.publish_in_frames(cluster, "s", &"x".repeat(LARGE_BYTES as usize));
                client.wait_confirmed(cluster, number);
            }
            cluster.restart_all();
            cluster.run_s(10);
        };
        append_and_restart(cluster, messages);
        assert!(read_for_backup(cluster, "first") > messages * LARGE_BYTES / 2);
        for leader in 0..3 {
            cluster.lead(QUEUE, leader);
            assert_eq!(read_for_backup(cluster, &format!("unchanged-{leader}")), 0);
        }
        // As many expire.
        append_and_restart(cluster, 11);
        let read = read_for_backup(cluster, "changed");
        assert!(read < 25 * LARGE_BYTES, "{read} bytes, with {messages} messages");
    }
}

#[test]
fn format_2_begins_with_machine_version_10_and_its_parts_go_with_their_stream() {
    let (builds, settings) =
        (vec![MachineVersion(9), MachineVersion::NEWEST, MachineVersion::NEWEST], archive_settings());
    let mut cluster = Cluster::blank_archiving(builds, Budgets::default(), Some(settings)).bootstrapped();
    let of_format_2 = |cluster: &Cluster, folder: &str| -> BTreeSet<String> {
        let all = cluster.archive.store.with_objects(|all| all.clone());
        all.into_iter()
            .filter(|(name, object)| name.starts_with(folder) && object[8] == 2)
            .map(|(name, _)| name)
            .collect()
    };
    cluster.stream("s", &[]);
    cluster.wait_for_state(ArchiveState::Healthy);
    pass_day(&mut cluster, 10);
    assert_eq!(of_format_2(&cluster, ""), BTreeSet::new());

    cluster.restart_as(0, MachineVersion::NEWEST);
    cluster.run_s(25);
    cluster.wait("the version is raised", |it| it.member(1).health().machine_version == Some(MachineVersion::NEWEST.0));
    pass_day(&mut cluster, 30);
    let (first, page) = (of_format_2(&cluster, object_names::SHARED), cluster.head().page);
    for day in 0..3 {
        cluster.lead(QUEUE, day);
        pass_day(&mut cluster, 3);
    }
    assert!(!cluster.archive().has_page(page).unwrap() && !of_format_2(&cluster, object_names::PAGES).is_empty());
    let left = of_format_2(&cluster, object_names::SHARED).intersection(&first).count();
    assert!(left > 0, "{first:?}");
    assert_eq!(cluster.archive().verify(&cluster.head()).unwrap().problems, []);
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(49));

    let queue = crate::test_cluster::short("s");
    let delete = holdfast_amqp_codec::Method::QueueDelete { queue, if_unused: false, if_empty: false, no_wait: false };
    cluster.client(0).call(&mut cluster, 1, delete);
    (0..2).for_each(|_| pass_day(&mut cluster, 1));
    assert_eq!(of_format_2(&cluster, object_names::SHARED), BTreeSet::new());
}
