//! What members ship to the archive, and what they keep until it is there.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_amqp_codec::Method;
use holdfast_archive::{Kind, Piece, Plan, Range, Reader, Target};
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_engine::{ArchiveLane, ArchiveSettings, Input, MaxBacklog};
use holdfast_journal::{MaintenanceReport, Space};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;
use holdfast_machines::{AnyMachine, ApplyMeta, Machine};

use crate::test_cluster::{Client, Cluster, archive_settings, short};

const QUEUE: RaftGroupId = RaftGroupId(1);

/// A cluster whose archive has the empty queue `q`, and a publisher with confirms.
fn with_queue(settings: ArchiveSettings) -> (Cluster, Client) {
    let mut cluster = Cluster::archiving(3, settings);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    (cluster, client)
}

/// Publishes each message in an entry of its own. No time passes, so no confirm can wait for the store.
fn publish(cluster: &mut Cluster, client: &mut Client, name: &str, count: u64, bytes: usize) {
    let began = cluster.now;
    for number in 0..count {
        client.publish(cluster, "q", &format!("{name}-{number}-{}", "x".repeat(bytes)));
        client.wait_confirmed(cluster, client.confirmed + 1);
    }
    assert_eq!(cluster.now, began);
}

fn run_s(cluster: &mut Cluster, seconds: u64) {
    cluster.run(Duration::from_secs(seconds));
}

fn plan(cluster: &Cluster, target: &Target) -> Result<Plan, holdfast_archive::Error> {
    cluster.archive().plan(&cluster.archive().head()?, target, false)
}

/// Reads the queue's machine, and the payloads of its messages.
fn read(cluster: &Cluster, plan: &Plan) -> (AnyMachine, BTreeMap<u64, Bytes>) {
    let (mut machine, mut payloads) = (None, BTreeMap::new());
    let read = Reader::only([QUEUE]).advance(&cluster.archive(), plan, |item| {
        match item.piece {
            Piece::Payload { index, payload } => drop(payloads.insert(index, payload)),
            Piece::Machine { snapshot, .. } => machine = Some(AnyMachine::restore(&snapshot).unwrap()),
            Piece::Entry { index, term, payload } => {
                let _ = machine.as_mut().unwrap().apply(&ApplyMeta { index, term }, &payload, &mut Vec::new());
                payloads.insert(index, payload);
            }
        }
        Ok::<_, holdfast_archive::Error>(())
    });
    read.unwrap();
    let machine = machine.expect("the archive has the queue");
    let live = machine.live_indexes().into_iter().map(|index| (index, payloads[&index].clone())).collect();
    (machine, live)
}

/// Checks that the queue at `target` is as it is now, with this many messages.
fn assert_archived(cluster: &Cluster, target: &Target, messages: usize) {
    let (machine, payloads) = read(cluster, &plan(cluster, target).unwrap());
    let host = cluster.member(cluster.leader_of(QUEUE).unwrap()).host().unwrap();
    assert_eq!((machine.digest(), payloads.len()), (host.machine(QUEUE).unwrap().digest(), messages));
    assert!(payloads.iter().all(|(index, payload)| host.payload(QUEUE, *index).unwrap() == payload));
    assert_eq!(cluster.archive().verify(&cluster.archive().head().unwrap()).unwrap().problems, []);
}

/// The ranges of the queue in all pages, but for entries.
fn states(cluster: &Cluster) -> Vec<Range> {
    let pages = (1..=cluster.archive().newest_page().unwrap()).map(|page| cluster.archive().page(page).unwrap());
    let ranges = pages.flat_map(|page| page.shipments).flat_map(|shipment| shipment.ranges);
    ranges.filter(|range| range.group == QUEUE && range.kind != Kind::Entries).collect()
}

fn compacted(cluster: &Cluster) -> Vec<u64> {
    (0..3).map(|at| cluster.member(at).host().unwrap().status(QUEUE).unwrap().compacted).collect()
}

/// Begins a backup, or returns true if it is complete.
fn back_up(cluster: &mut Cluster) -> bool {
    let action = AdminAction::ArchiveBackup { name: "b".into(), allow_partial: false };
    match cluster.admin(cluster.leader_of(RaftGroupId::META).unwrap(), action) {
        Ok(AdminReply::ArchiveBackup(backup)) => backup.point.is_some(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn logs_wait_for_a_store_that_is_away_and_leave_no_gap() {
    let (mut cluster, mut client) = with_queue(archive_settings());
    run_s(&mut cluster, 3);
    cluster.archive.is_away = true;
    publish(&mut cluster, &mut client, "m", 250, 100);
    run_s(&mut cluster, 2);
    cluster.kill(1);
    cluster.restart(1, |_| {});
    run_s(&mut cluster, 6);
    assert!(compacted(&cluster).iter().all(|index| *index < 10), "{:?}", compacted(&cluster));
    assert!(cluster.member(2).metrics().archive_backlog.is_some_and(|(bytes, _)| bytes > 25_000));

    cluster.resume_archive();
    run_s(&mut cluster, 8);
    assert_archived(&cluster, &Target::Latest, 250);
    assert!(compacted(&cluster).iter().all(|index| *index >= 200), "{:?}", compacted(&cluster));
    assert_eq!(states(&cluster).iter().map(|state| state.to).collect::<Vec<_>>(), [1], "only the birth");
    assert_eq!(cluster.archive().head().unwrap().catalogue().gaps, []);
    assert!((0..3).all(|at| cluster.member(at).metrics().archive_backlog == Some((0, 1 << 30))));
}

#[test]
fn a_backlog_that_is_given_up_is_followed_by_a_state_with_only_the_missing_payloads() {
    for is_disk_short in [false, true] {
        let max_backlog = MaxBacklog::Bytes(if is_disk_short { 1 << 30 } else { 100_000 });
        let (mut cluster, mut client) = with_queue(ArchiveSettings { max_backlog, ..archive_settings() });
        publish(&mut cluster, &mut client, "old", 20, 2_000);
        run_s(&mut cluster, 3);
        cluster.archive.hanging = ArchiveLane::ALL.into();
        if is_disk_short {
            // The disk limits the backlog only once uploads are overdue.
            run_s(&mut cluster, 6);
        }
        for at in (0..3).filter(|_| is_disk_short) {
            let space = Space { total_bytes: 1 << 40, free_bytes: 2 << 20, limit_bytes: 1 << 20, ..Space::default() };
            cluster.input(
                at,
                Input::Maintenance(MaintenanceReport { space: Some(space), ..MaintenanceReport::default() }),
            );
        }
        publish(&mut cluster, &mut client, "new", 150, 1_000);
        run_s(&mut cluster, 7);
        assert!(compacted(&cluster).iter().all(|index| *index >= 100), "{:?}", compacted(&cluster));
        assert_eq!(cluster.events.iter().filter(|event| event.contains("drops the logs of 1 group")).count(), 3);

        cluster.resume_archive();
        run_s(&mut cluster, 8);
        assert_archived(&cluster, &Target::Latest, 170);
        let [_initial_state, state] = states(&cluster)[..] else { panic!("{:?}", states(&cluster)) };
        assert!(state.after > 20 && state.bytes < 180_000, "{state:?}");
    }
}

#[test]
fn the_last_seconds_of_a_deleted_queue_reach_the_archive() {
    let (mut cluster, mut client) = with_queue(archive_settings());
    cluster.archive.is_away = true;
    publish(&mut cluster, &mut client, "m", 5, 10);
    run_s(&mut cluster, 2);
    let before_ms = cluster.now.0 / 1000;
    run_s(&mut cluster, 1);
    let delete = Method::QueueDelete { queue: short("q"), if_unused: false, if_empty: false, no_wait: false };
    assert_eq!(client.call(&mut cluster, 1, delete), Method::QueueDeleteOk { message_count: 5 });
    run_s(&mut cluster, 2);
    cluster.kill(2);
    cluster.restart(2, |_| {});
    run_s(&mut cluster, 2);
    let groups_on_disk = |cluster: &Cluster| [0, 1, 2].map(|at| cluster.disk(at).recover().groups.len());
    assert_eq!(groups_on_disk(&cluster), [2; 3]);
    assert!((0..3).all(|at| cluster.member(at).metrics().groups == 1), "they take no part any more");

    cluster.resume_archive();
    cluster.wait("the replicas are destroyed", |cluster| groups_on_disk(cluster) == [1; 3]);
    assert_eq!(read(&cluster, &plan(&cluster, &Target::Time(before_ms)).unwrap()).1.len(), 5);
}

#[test]
fn a_large_base_goes_on_after_faults_and_delays_no_entries() {
    let (mut cluster, mut client) = with_queue(archive_settings());
    // More than two jobs, and more than one part.
    publish(&mut cluster, &mut client, "m", 160, 60_000);
    run_s(&mut cluster, 3);
    cluster.archive.hanging = vec![ArchiveLane::Base];
    assert!(!back_up(&mut cluster));
    run_s(&mut cluster, 2);
    let purge = Method::QueuePurge { queue: short("q"), no_wait: false };
    assert_eq!(client.call(&mut cluster, 1, purge), Method::QueuePurgeOk { message_count: 160 });
    publish(&mut cluster, &mut client, "later", 110, 10);
    run_s(&mut cluster, 8);
    assert_archived(&cluster, &Target::Latest, 110);
    let bodies = |cluster: &Cluster| (0..3).map(|at| cluster.disk(at).recover().groups[1].bodies.len()).max().unwrap();
    assert!(bodies(&cluster) > 160 && !back_up(&mut cluster), "one member keeps the purged messages");

    // As if the journal had just moved a payload.
    (0..3).for_each(|at| cluster.disk(at).fail_reads(2));
    cluster.resume_archive();
    (0..3).for_each(|at| cluster.disk(at).fail_reads(0));
    run_s(&mut cluster, 4);
    assert!(back_up(&mut cluster) && bodies(&cluster) <= 110);
    assert_archived(&cluster, &Target::Backup("b".into()), 110);
    let [_initial_state, state] = states(&cluster)[..] else { panic!("{:?}", states(&cluster)) };
    assert!(state.kind == Kind::BaseState && state.bytes > 160 * 60_000, "{state:?}");
}

#[test]
fn a_payload_that_a_member_cannot_read_is_repaired_and_still_archived() {
    // The coordinator may ask the member with the intact payload first, but not in both rounds.
    let repaired = [0, 1].map(|intact| {
        let (mut cluster, mut client) = with_queue(ArchiveSettings { continuous: false, ..archive_settings() });
        publish(&mut cluster, &mut client, "m", 120, 10);
        run_s(&mut cluster, 2);
        assert!(compacted(&cluster).iter().all(|index| *index >= 100), "nothing is kept between backups");
        (0..3).filter(|at| *at != intact).for_each(|at| drop(cluster.rot(at, "m-7-")));
        while !back_up(&mut cluster) {
            assert!(cluster.now.0 < 40_000_000, "{:#?}", cluster.events);
            run_s(&mut cluster, 1);
        }
        assert_eq!(read(&cluster, &plan(&cluster, &Target::Backup("b".into())).unwrap()).1.len(), 120);
        (0..3).any(|at| cluster.member(at).metrics().replicas_repaired == 1)
    });
    assert!(repaired.contains(&true));
}

#[test]
fn a_base_of_many_idle_queues_wakes_none_and_takes_few_objects() {
    let (mut cluster, mut client) = with_queue(archive_settings());
    for number in 0..100 {
        client.declare(&mut cluster, &format!("idle-{number}"));
    }
    run_s(&mut cluster, 4);
    let woken = |cluster: &Cluster| [0, 1, 2].map(|at| cluster.member(at).metrics().queues_woken);
    let parts = |cluster: &Cluster| {
        cluster.archive.store.with_objects(|all| all.keys().filter(|name| name.starts_with("parts/")).count())
    };
    let before = (woken(&cluster), parts(&cluster));
    assert!(!back_up(&mut cluster));
    run_s(&mut cluster, 4);
    assert!(back_up(&mut cluster));
    assert_eq!(plan(&cluster, &Target::Backup("b".into())).unwrap().places.len(), 102);
    assert_eq!(woken(&cluster), before.0);
    assert!((1..=4).contains(&(parts(&cluster) - before.1)), "{} after {before:?}", parts(&cluster));
}

fn report_space(cluster: &mut Cluster, free_mib: u64, collectable_bytes: u64) {
    let (free_bytes, limit_bytes) = (free_mib << 20, 4 << 20);
    let space = Space {
        total_bytes: 1 << 30,
        free_bytes,
        limit_bytes,
        reserve_bytes: 2 << 20,
        low: free_bytes < limit_bytes,
        ..Space::default()
    };
    let report = MaintenanceReport { space: Some(space), collectable_bytes, ..MaintenanceReport::default() };
    (0..3).for_each(|at| cluster.input(at, Input::Maintenance(report.clone())));
}

fn assert_nothing_given_up(cluster: &Cluster, messages: usize) {
    assert_eq!(cluster.events.iter().find(|event| event.contains("It drops the")), None);
    assert_archived(cluster, &Target::Latest, messages);
}

#[test]
fn a_nearly_full_disk_gives_a_working_archive_no_gap() {
    for free_mib in [6, 3] {
        let (mut cluster, mut client) = with_queue(archive_settings());
        run_s(&mut cluster, 3);
        publish(&mut cluster, &mut client, "m", 150, 1_000);
        report_space(&mut cluster, free_mib, 0);
        run_s(&mut cluster, 5);
        assert_nothing_given_up(&cluster, 150);
    }
}

#[test]
fn during_an_outage_the_backlog_may_take_the_space_of_garbage() {
    let (mut cluster, mut client) = with_queue(archive_settings());
    run_s(&mut cluster, 3);
    cluster.archive.hanging = ArchiveLane::ALL.into();
    report_space(&mut cluster, 8, 1 << 20);
    publish(&mut cluster, &mut client, "m", 150, 1_000);
    run_s(&mut cluster, 7);
    cluster.resume_archive();
    run_s(&mut cluster, 8);
    assert_nothing_given_up(&cluster, 150);
}
