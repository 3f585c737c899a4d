//! The coordinator of an archive: pages, their points, backups, retention and the status.

use std::collections::BTreeSet;

use holdfast_archive::{Author, Commit, Fault, PageDraft, Salt, Target, object_names};
use holdfast_engine::admin::{AdminAction, AdminError, AdminErrorKind, AdminReply, ArchiveBackup, ArchiveState};
use holdfast_engine::{ArchiveLane, ArchiveSettings, Budgets};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

use crate::test_cluster::recovery::{self, QUEUE};
use crate::test_cluster::{Cluster, archive_settings};

fn healthy(settings: ArchiveSettings, messages: u64) -> Cluster {
    let mut cluster = Cluster::archiving(3, settings);
    cluster.fill(0, "q", messages);
    cluster.run_s(3);
    cluster.wait_for_state(ArchiveState::Healthy);
    cluster
}

fn every_five_seconds() -> ArchiveSettings {
    ArchiveSettings { interval_ms: 5_000, ..archive_settings() }
}

pub fn ask_for_backup(cluster: &mut Cluster, name: &str, allow_partial: bool) -> Result<ArchiveBackup, AdminError> {
    match cluster.admin(cluster.coordinator(), AdminAction::ArchiveBackup { name: name.into(), allow_partial })? {
        AdminReply::ArchiveBackup(backup) => Ok(*backup),
        other => panic!("{other:?}"),
    }
}

fn back_up(cluster: &mut Cluster, name: &str, allow_partial: bool) -> ArchiveBackup {
    for _ in 0..100 {
        let backup = ask_for_backup(cluster, name, allow_partial).unwrap();
        if backup.point.is_some() {
            return backup;
        }
        cluster.run(Duration::from_millis(100));
    }
    panic!("{:?} {:#?}", ask_for_backup(cluster, name, allow_partial), cluster.events);
}

fn release(cluster: &mut Cluster, name: &str) -> Result<AdminReply, AdminErrorKind> {
    let action = AdminAction::ReleaseArchiveBackup { name: name.into() };
    cluster.admin(cluster.coordinator(), action).map_err(|error| error.kind)
}

fn has_page(cluster: &Cluster, page: u64) -> bool {
    cluster.archive.store.with_objects(|objects| objects.contains_key(&object_names::page(page)))
}

/// Writes the next page as somebody else.
fn write_as(cluster: &Cluster, cluster_id: &str, epoch: u64) {
    let author = Author { cluster_id: cluster_id.into(), epoch, token: 7, machine_version: 9 };
    let next = cluster.head().next(PageDraft { author, ..PageDraft::default() }).unwrap();
    assert_eq!(cluster.archive().commit(&next.page, Salt([7; 32])), Ok(Commit::Stored));
}

#[test]
fn the_newest_point_is_young_and_idle_queues_cost_one_page_an_interval() {
    let mut cluster = healthy(every_five_seconds(), 0);
    let mut client = cluster.fill(1, "q", 0);
    for second in 1..=20 {
        client.publish(&mut cluster, "q", "m");
        client.wait_confirmed(&mut cluster, second);
        cluster.run_s(1);
        let age_ms = cluster.member(2).metrics().archive_point_age_ms;
        assert!(age_ms.is_some_and(|age_ms| age_ms <= 6_000), "{age_ms:?}");
    }
    cluster.run_s(11);
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(20));
    let (head, requests) = (cluster.head(), cluster.archive.store.requests());
    cluster.run_s(20);
    assert_eq!(cluster.archive.store.requests() - requests, 8, "a look at the last page, and the next one");
    let later = cluster.head();
    assert_eq!((later.page - head.page, later.newest.unwrap().point - head.newest.unwrap().point), (4, 20));
    assert_eq!((&later.places, later.author.token), (&head.places, head.author.token));
    for at in 0..3 {
        let status = cluster.archive_status(at);
        assert_eq!(status.coordinator, at == cluster.coordinator());
        assert_eq!(status.last_exact_point.map(|it| it.point), later.newest.map(|it| it.point));
        assert_eq!((status.first_point.map(|it| it.point), status.gaps), (Some(1), Vec::new()));
    }
    let pages = (1..=later.page).map(|page| cluster.archive().page(page).unwrap());
    let with_messages =
        pages.filter(|page| page.shipments.iter().flat_map(|it| &it.ranges).any(|it| it.group == QUEUE));
    let tokens: Vec<u64> = with_messages.map(|page| page.author.token).collect();
    assert!(tokens.len() >= 4 && BTreeSet::from_iter(&tokens).len() == tokens.len(), "a token for each: {tokens:?}");
}

#[test]
fn a_new_coordinator_lists_the_cuts_of_the_last_one() {
    let mut cluster = healthy(every_five_seconds(), 5);
    cluster.run_s(5);
    cluster.archive.is_away = true;
    cluster.run_s(70);
    cluster.wait_for_state(ArchiveState::StoreUnreachable);
    let first = cluster.coordinator();
    cluster.fill((first + 1) % 3, "q", 2);
    cluster.run_s(2);
    let time_ms = cluster.now.0 / 1000;
    cluster.fill((first + 1) % 3, "q", 1);
    cluster.kill(first);
    cluster.run_s(5);
    assert!(cluster.archive_status(cluster.coordinator()).last_point.is_some(), "the alert needs it");
    cluster.resume_archive();
    cluster.wait_for_state(ArchiveState::Healthy);
    cluster.run_s(6);
    assert_eq!(cluster.head().catalogue().gaps, []);
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Time(time_ms)), Some(7));
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(8));
    assert_eq!(cluster.logged("archive: the store cannot be reached"), 2, "once by each coordinator");
}

#[test]
fn a_new_replica_is_not_asked_for_entries_from_before_it() {
    let mut cluster = Cluster::archiving(3, archive_settings());
    recovery::set_policy(&mut cluster, 1, "when-synced");
    for queue in ["q1", "q2", "q3", "q4"] {
        cluster.fill(0, queue, 1);
    }
    cluster.run_s(3);
    cluster.archive.is_away = true;
    for queue in ["q1", "q2", "q3", "q4"] {
        cluster.fill(0, queue, 1);
    }
    cluster.run_s(1);
    recovery::set_policy(&mut cluster, 3, "when-synced");
    cluster.run_s(10);
    assert!((0..3).all(|at| cluster.member(at).health().groups.total == 5));
    cluster.resume_archive();
    cluster.run_s(5);
    assert_eq!(cluster.archived_messages(RaftGroupId(4), &Target::Latest), Some(2));
    assert_eq!(cluster.head().catalogue().gaps, []);
}

#[test]
fn pages_survive_lost_requests_and_answers() {
    let mut cluster = healthy(archive_settings(), 0);
    let mut client = cluster.fill(0, "q", 0);
    let faults = [Fault::ResponseLost, Fault::Unreachable, Fault::RequestLost, Fault::Refused];
    cluster.archive.store.fail((0..60).map(|request| (request % 3 < 2).then_some(faults[request % 7 % 4])));
    for number in 1..=60 {
        client.publish(&mut cluster, "q", "m");
        client.wait_confirmed(&mut cluster, number);
        cluster.run_s(1);
    }
    cluster.archive.store.fail([]);
    cluster.run_s(10);
    cluster.wait_for_state(ArchiveState::Healthy);
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(60));
    assert_eq!(cluster.archive().verify(&cluster.head()).unwrap().problems, []);
}

#[test]
fn cuts_whose_ranges_do_not_come_are_listed_with_their_queues_behind() {
    let mut cluster = healthy(archive_settings(), 1);
    cluster.archive.hanging = vec![ArchiveLane::Entries];
    cluster.fill(0, "q", 3);
    cluster.run_s(20);
    cluster.wait_for_state(ArchiveState::Lagging);
    assert_eq!(cluster.head().behind, BTreeSet::new());
    cluster.run_s(10);
    cluster.wait_for_state(ArchiveState::QueuesBehind);
    let status = cluster.archive_status((cluster.coordinator() + 1) % 3);
    assert!(status.queues_behind.names.contains(&"//q".into()) && status.message.unwrap().contains("//q"));
    assert_eq!(status.gaps.iter().map(|gap| gap.to_ms).collect::<Vec<_>>(), [None]);
    cluster.resume_archive();
    cluster.wait_for_archive("the gap ends", |it| it.state == ArchiveState::Healthy && it.gaps[0].to_ms.is_some());
    assert_eq!((cluster.logged("a gap has begun"), cluster.logged("there is a gap")), (1, 1));
    assert_eq!((0..3).map(|at| cluster.member(at).metrics().archive_gaps).sum::<u64>(), 1);
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(4));
}

#[test]
fn an_archive_of_another_cluster_or_of_a_copy_is_taken_but_not_one_of_an_earlier_epoch() {
    for (cluster_id, epoch, is_taken) in [("other", 1, true), ("c1", 1, true), ("c1", 2, true), ("c1", 0, false)] {
        let cluster =
            Cluster::blank_archiving(vec![MachineVersion::NEWEST], Budgets::default(), Some(archive_settings()));
        write_as(&cluster, cluster_id, epoch);
        let mut cluster = cluster.bootstrapped();
        cluster.fill(0, "q", 2);
        cluster.run_s(3);
        if !is_taken {
            assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(2));
            write_as(&cluster, "c1", 1);
        }
        let page = cluster.head().page;
        cluster.wait_for_state(ArchiveState::ArchiveTaken);
        assert_eq!(ask_for_backup(&mut cluster, "b", false).unwrap_err().kind, AdminErrorKind::Conflict);
        cluster.fill(0, "q", 1);
        cluster.run_s(12);
        assert_eq!((cluster.head().page, cluster.archive_status(0).last_point), (page, None));
        assert_eq!(cluster.logged("writes to the archive"), 1);
        cluster.archive.store.with_objects(|objects| objects.clear());
        cluster.wait_for_state(ArchiveState::Healthy);
        assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(3));
    }
}

#[test]
fn an_archive_that_is_emptied_is_reported_and_begins_anew() {
    let mut cluster = healthy(archive_settings(), 5);
    back_up(&mut cluster, "monday", false);
    cluster.archive.store.with_objects(|objects| objects.clear());
    cluster.fill(0, "q", 2);
    cluster.run_s(6);
    let at = cluster.coordinator();
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(7));
    assert_eq!((cluster.archive_status(at).backups, cluster.member(at).metrics().archive_gaps), (Vec::new(), 1));
}

#[test]
fn a_store_that_overwrites_gets_no_page() {
    let cluster = Cluster::blank_archiving(vec![MachineVersion::NEWEST], Budgets::default(), Some(archive_settings()));
    cluster.archive.store.fail([Some(Fault::Overwrites); 100]);
    let mut cluster = cluster.bootstrapped();
    cluster.run_s(12);
    let status = cluster.archive_status(0);
    assert!(status.state == ArchiveState::StoreRefuses && status.message.unwrap().contains("conditional writes"));
    assert_eq!((has_page(&cluster, 1), cluster.logged("conditional writes")), (false, 1));
}

#[test]
fn the_archive_waits_for_members_with_an_older_build_without_it_or_with_another_url() {
    let builds = vec![MachineVersion::NEWEST, MachineVersion::NEWEST, MachineVersion(8)];
    let mut cluster = Cluster::blank_archiving(builds, Budgets::default(), Some(archive_settings()));
    let mut cluster = {
        // The bootstrap member's build decides the version at which the cluster begins.
        cluster.restart_as(0, MachineVersion(8));
        cluster.bootstrapped()
    };
    cluster.fill(0, "q", 2);
    cluster.wait_for_state(ArchiveState::WaitingForMembers);
    assert_eq!(cluster.archive.store.requests(), 0);
    cluster.restart_as(0, MachineVersion::NEWEST);
    cluster.restart_as(2, MachineVersion::NEWEST);
    cluster.run_s(25);
    cluster.wait("the version is raised", |it| it.member(1).health().machine_version == Some(MachineVersion::NEWEST.0));
    cluster.wait_for_state(ArchiveState::Healthy);

    let elsewhere = ArchiveSettings { url: "elsewhere".into(), ..archive_settings() };
    for (settings, says) in [(None, "has no archive in its"), (Some(elsewhere), "elsewhere")] {
        let odd = (cluster.coordinator() + 1) % 3;
        cluster.archive.settings = settings;
        cluster.restart_as(odd, MachineVersion::NEWEST);
        cluster.run_s(3);
        let (page, other) = (cluster.head().page, (odd + 1) % 3);
        cluster.fill(other, "q", 1);
        for seconds in [3, 16] {
            cluster.run_s(seconds);
            let status = cluster.archive_status(other);
            assert_eq!((status.state, cluster.head().page), (ArchiveState::WaitingForMembers, page));
            assert!(status.message.as_ref().unwrap().contains(says), "{status:?}");
            cluster.lead(RaftGroupId::META, odd);
        }
        cluster.archive.settings = Some(archive_settings());
        cluster.restart_as(odd, MachineVersion::NEWEST);
        cluster.wait_for_state(ArchiveState::Healthy);
    }
    cluster.run_s(3);
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(4));
}

#[test]
fn a_new_url_begins_with_a_base_and_the_old_one_can_be_continued() {
    let mut cluster = healthy(archive_settings(), 3);
    let first = std::mem::take(&mut cluster.archive.store);
    cluster.archive.settings = Some(ArchiveSettings { url: "second".into(), ..archive_settings() });
    cluster.restart_all();
    cluster.wait_for_state(ArchiveState::Healthy);
    let first_point = cluster.archive_status(0).first_point.unwrap().point;
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Point(first_point)), Some(3));
    for _ in 0..40 {
        cluster.fill(0, "q", 1);
        cluster.run_s(1);
    }
    (cluster.archive.store, cluster.archive.settings) = (first, Some(archive_settings()));
    cluster.restart_all();
    cluster.wait_for_state(ArchiveState::Healthy);
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(43));
    assert_eq!((cluster.archive_status(0).gaps.len(), cluster.logged("there is a gap")), (1, 1));
}

#[test]
fn retention_keeps_backups_and_waits_while_a_clock_is_off() {
    let mut cluster = healthy(ArchiveSettings { retention_ms: 3_000, ..archive_settings() }, 1);
    let refused =
        cluster.admin((cluster.coordinator() + 1) % 3, AdminAction::ReleaseArchiveBackup { name: "a".into() });
    assert_eq!(refused.unwrap_err().hint, format!("ask member 'm{}'", cluster.coordinator()));
    assert_eq!(ask_for_backup(&mut cluster, "a\n", false).unwrap_err().kind, AdminErrorKind::BadRequest);
    cluster.clocks[2] = 3_600_000;
    cluster.run_s(1);
    for name in ["a", "b", "c", "d"] {
        cluster.fill(0, "q", 1);
        assert_eq!(back_up(&mut cluster, name, false).queues, Some(1));
    }
    cluster.run_s(5);
    assert!(has_page(&cluster, 1) && cluster.head().bases.len() == 5);
    cluster.clocks[2] = 0;
    cluster.run_s(5);
    assert!(!has_page(&cluster, 1) && cluster.head().bases.len() == 2);
    for (name, messages) in [("a", 2), ("b", 3), ("c", 4), ("d", 5)] {
        assert_eq!(cluster.archived_messages(QUEUE, &Target::Backup(name.into())), Some(messages));
    }
    let page = cluster.head().backup("a").unwrap().base.first_page;
    cluster.archive.is_away = true;
    assert_eq!(release(&mut cluster, "a"), Err(AdminErrorKind::Unavailable));
    assert!(ask_for_backup(&mut cluster, "e", false).unwrap().waits_for.unwrap().contains("cannot be reached"));
    assert_eq!([release(&mut cluster, "e"), release(&mut cluster, "none")], [const { Ok(AdminReply::Done) }; 2]);
    cluster.resume_archive();
    assert_eq!(release(&mut cluster, "a"), Ok(AdminReply::Done));
    assert_eq!(cluster.head().backup("a"), None);
    cluster.run_s(5);
    assert!(!has_page(&cluster, page));
    cluster.wait_for_archive("all list them", |it| it.backups.iter().map(|it| &it.name).eq(["b", "c", "d"]));
    assert_eq!(cluster.archive().verify(&cluster.head()).unwrap().problems, []);
}

#[test]
fn an_archive_that_is_not_continuous_is_written_only_for_backups() {
    let mut cluster = healthy(ArchiveSettings { continuous: false, ..archive_settings() }, 0);
    assert!(!has_page(&cluster, 1));
    cluster.fill(0, "idle", 1);
    for (name, messages) in [("a", 150), ("b", 300)] {
        for _ in 0..150 {
            cluster.fill(0, "q", 1).drop_connection(&mut cluster);
        }
        cluster.run_s(8);
        let backup = back_up(&mut cluster, name, false);
        assert_eq!(cluster.archived_messages(QUEUE, &Target::Backup(name.into())), Some(messages));
        assert_eq!(cluster.archived_messages(RaftGroupId(2), &Target::Backup(name.into())), Some(1));
        let head = cluster.head();
        let pages = (head.bases.last().unwrap().first_page..=head.page).map(|it| cluster.archive().page(it).unwrap());
        let ranges = pages.flat_map(|page| page.shipments).flat_map(|shipment| shipment.ranges);
        let states = ranges.filter(|range| range.group == QUEUE && range.kind != holdfast_archive::Kind::Entries);
        assert_eq!(states.count(), 1, "the messages are shipped once");
        cluster.run_s(8);
        let status = cluster.archive_status(1);
        assert_eq!((cluster.head().page, status.backups.last()), (head.page, Some(&backup)));
        assert_eq!((status.state, status.gaps, status.backlog_bytes), (ArchiveState::Healthy, Vec::new(), 0));
        assert_eq!(cluster.member(1).metrics().archive_point_age_ms, None);
    }
    assert_eq!(release(&mut cluster, "a"), Ok(AdminReply::Done));
    assert_eq!((cluster.head().backups.len(), cluster.logged("gap")), (1, 0));
}

#[test]
fn a_queue_without_a_majority_is_behind_until_it_is_recovered() {
    let mut cluster = Cluster::archiving(5, archive_settings());
    recovery::set_policy(&mut cluster, 3, "when-synced");
    cluster.fill(0, "q", 4);
    cluster.run_s(3);
    let holders: Vec<usize> = (0..5).filter(|at| cluster.member(*at).host().unwrap().key(QUEUE).is_some()).collect();
    let other = (0..5).find(|at| !holders.contains(at)).unwrap();
    cluster.lead(RaftGroupId::META, other);
    holders[..2].iter().for_each(|at| cluster.kill(*at));
    cluster.wait_for_state(ArchiveState::QueuesBehind);
    ask_for_backup(&mut cluster, "b", false).unwrap();
    cluster.run_s(8);
    assert!(ask_for_backup(&mut cluster, "b", false).unwrap().waits_for.unwrap().contains("are behind: //q"));
    assert_eq!(back_up(&mut cluster, "b", true).queues_behind.names, ["//q"]);
    let plan = recovery::plan(&mut cluster, other, true);
    assert_eq!(recovery::recover(&mut cluster, other, true, Some(plan.hash())), Ok(AdminReply::Done));
    cluster.fill(other, "q", 1);
    cluster.wait_for_state(ArchiveState::Healthy);
    cluster.run_s(3);
    assert!(cluster.head().places[&QUEUE].incarnation.counter > 0);
    assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(5));
}
