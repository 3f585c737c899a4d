//! The primary's side of a switchover and of a failover: hand-over, fencing and the tail.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_archive::{ArchiveOwnership, Commit, Fault, FencingRecord, Promotion, Salt, Target};
use holdfast_engine::admin::{AdminAction, AdminErrorKind, AdminReply, ArchiveState, HandOverStage, ManagementAction};
use holdfast_engine::{ArchiveLane, ArchiveSettings};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

use crate::test_cluster::recovery::QUEUE;
use crate::test_cluster::{Client, Cluster, archive_settings, short};

fn primary(settings: ArchiveSettings, messages: u64) -> Cluster {
    let mut cluster = Cluster::archiving(3, settings);
    cluster.fill(0, "q", messages);
    cluster.run_s(3);
    cluster.wait_for_state(ArchiveState::Healthy);
    cluster
}

fn hand_over(cluster: &mut Cluster, id: Option<&str>) -> Result<AdminReply, AdminErrorKind> {
    let at = (0..3).rev().find(|at| cluster.is_alive(*at)).unwrap();
    cluster.admin(at, AdminAction::HandOver { id: id.map(String::from) }).map_err(|error| error.kind)
}

fn wait_for_stage(cluster: &mut Cluster, stage: HandOverStage) {
    cluster.wait_for_archive(&format!("{stage:?}"), |it| it.hand_over.as_ref().is_some_and(|it| it.stage == stage));
}

fn wait_for_tail(cluster: &mut Cluster) {
    cluster.wait_for_archive("the tail", |it| it.superseded.as_ref().is_some_and(|it| it.tail_archived));
    assert!(matches!(cluster.head().ownership, ArchiveOwnership::Claimed { tail_archived: true, .. }));
}

fn claim(cluster: &Cluster, promotion: Promotion) {
    let mut head = cluster.head();
    let claim = FencingRecord { successor: "c2".into(), name: "eu2".into(), promotion, point: head.newest.unwrap() };
    assert_eq!(cluster.archive().claim(&mut head, claim, Salt([9; 32])), Ok(Commit::Stored));
}

fn text_of_close(method: Method) -> String {
    match method {
        Method::ConnectionClose { reply_code: 320, reply_text, .. } => reply_text.as_str().to_owned(),
        other => panic!("{other:?} instead of CONNECTION_FORCED"),
    }
}

fn assert_refused(cluster: &mut Cluster, says: &str) {
    for at in (0..3).filter(|at| cluster.is_alive(*at)).collect::<Vec<_>>() {
        let text = text_of_close(cluster.connect(at).try_log_in(cluster, "guest", "guest", "/"));
        assert!(text.contains(says), "{text}");
        crate::openwire::assert_refused_before_handshake(cluster, at);
        let changes = [
            AdminAction::Manage(ManagementAction::PutVhost { name: "new".into() }),
            AdminAction::Manage(ManagementAction::Purge { vhost: "/".into(), name: "q".into() }),
            AdminAction::DeleteQueue { vhost: "/".into(), name: "q".into() },
        ];
        for change in changes {
            assert_eq!(cluster.admin(at, change).unwrap_err().kind, AdminErrorKind::Conflict);
        }
        assert!(cluster.admin(at, AdminAction::Manage(ManagementAction::Access)).is_ok());
        cluster.wait("it is ready all the same", |cluster| cluster.member(at).ready());
    }
}

fn declare_with(
    cluster: &mut Cluster,
    client: &mut Client,
    queue: &str,
    auto_delete: bool,
    arguments: &[(&str, FieldValue)],
) {
    let (queue, arguments) = (short(queue), FieldTable::from_entries(arguments.iter().cloned()).unwrap());
    let (passive, durable, exclusive, no_wait) = (false, true, false, false);
    let declare = Method::QueueDeclare { queue, passive, durable, exclusive, auto_delete, no_wait, arguments };
    assert!(matches!(client.call(cluster, 1, declare), Method::QueueDeclareOk { .. }));
}

#[test]
fn a_switchover_has_all_that_was_confirmed_and_nothing_that_was_acknowledged() {
    for continuous in [true, false] {
        let mut cluster = primary(ArchiveSettings { continuous, ..archive_settings() }, 10);
        let leader = cluster.leader_of(QUEUE).unwrap();
        let gateway = (0..3).find(|at| *at != leader && *at != cluster.coordinator()).unwrap();
        let (mut publisher, mut consumer) = (cluster.fill(gateway, "q", 0), cluster.client(gateway));
        consumer.qos(&mut cluster, 3);
        consumer.consume(&mut cluster, "q", "c", false);
        let tags = [(); 3].map(|()| consumer.receive(&mut cluster).tag);
        assert_eq!(hand_over(&mut cluster, Some("1")), Ok(AdminReply::Done));
        cluster.run_s(1);
        // The consumer finishes its work, for which it publishes, and gets no more.
        publisher.publish(&mut cluster, "q", "result");
        publisher.wait_confirmed(&mut cluster, 1);
        consumer.ack(&mut cluster, tags[1], true);
        consumer.expect_silence(&mut cluster);
        // Its last acknowledgement reaches the queue only after both clients are gone.
        let others: Vec<usize> = (0..3).filter(|at| *at != gateway).collect();
        cluster.stopped.extend(others.iter().map(|other| (gateway, *other)));
        consumer.ack(&mut cluster, tags[2], false);
        for client in [&mut consumer, &mut publisher] {
            assert!(text_of_close(client.method(&mut cluster).1).contains("handed over"));
        }
        cluster.run_s(6);
        assert_eq!(cluster.head().ownership, ArchiveOwnership::Open);
        others.iter().for_each(|other| cluster.let_through(gateway, *other));
        wait_for_stage(&mut cluster, HandOverStage::HandedOver);
        assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(8));
        assert_refused(&mut cluster, "handed over");

        cluster.restart_all();
        assert_refused(&mut cluster, "handed over");
        claim(&cluster, Promotion::Switchover);
        wait_for_tail(&mut cluster);
        assert_eq!(hand_over(&mut cluster, None), Ok(AdminReply::Done));
        assert_eq!(hand_over(&mut cluster, Some("2")), Err(AdminErrorKind::Conflict));
        cluster.archive.settings = None;
        cluster.restart_all();
        assert_refused(&mut cluster, "superseded by 'eu2'");
        wait_for_tail(&mut cluster);
    }
}

#[test]
fn nothing_expires_or_is_auto_deleted_while_the_cluster_is_handed_over() {
    let mut cluster = primary(archive_settings(), 0);
    let mut client = cluster.fill(1, "q", 0);
    let to_q = [
        ("x-message-ttl", FieldValue::I32(5_000)),
        ("x-dead-letter-exchange", FieldValue::text("")),
        ("x-dead-letter-routing-key", FieldValue::text("q")),
    ];
    declare_with(&mut cluster, &mut client, "ttl", false, &to_q);
    declare_with(&mut cluster, &mut client, "unused", false, &[("x-expires", FieldValue::I32(5_000))]);
    declare_with(&mut cluster, &mut client, "auto", true, &[]);
    ["ttl", "unused", "auto"].iter().for_each(|queue| client.publish(&mut cluster, queue, "m"));
    client.wait_confirmed(&mut cluster, 3);
    // This consumer never acknowledges.
    client.consume(&mut cluster, "auto", "c", false);
    hand_over(&mut cluster, Some("1")).unwrap();
    wait_for_stage(&mut cluster, HandOverStage::HandedOver);
    let messages = [1, 2, 3, 4].map(|group| cluster.archived_messages(RaftGroupId(group), &Target::Latest));
    assert_eq!(messages, [Some(0), Some(1), Some(1), Some(1)]);

    hand_over(&mut cluster, None).unwrap();
    wait_for_stage(&mut cluster, HandOverStage::TakenBack);
    cluster.run_s(3);
    let messages = [1, 2, 3, 4].map(|group| cluster.archived_messages(RaftGroupId(group), &Target::Latest));
    assert_eq!(messages, [Some(1), Some(0), Some(1), None]);
}

#[test]
fn lost_messages_do_not_expire_while_the_former_primary_is_down() {
    let mut cluster = primary(archive_settings(), 0);
    let mut client = cluster.fill(1, "q", 0);
    declare_with(&mut cluster, &mut client, "ttl", false, &[("x-message-ttl", FieldValue::I32(10_000))]);
    cluster.run_s(3);
    client.publish(&mut cluster, "ttl", "m");
    client.wait_confirmed(&mut cluster, 1);
    for at in 0..3 {
        cluster.kill(at);
    }
    cluster.run_s(20);
    claim(&cluster, Promotion::Failover);
    for at in 0..3 {
        cluster.restart(at, |_| {});
    }
    cluster.wait("all are ready", |cluster| (0..3).all(|at| cluster.member(at).ready()));
    wait_for_tail(&mut cluster);
    let last = Target::Point(cluster.head().newest.unwrap().point);
    assert_eq!(cluster.archived_messages(RaftGroupId(2), &last), Some(1));
}

#[test]
fn a_hand_over_is_taken_back_only_by_winning_a_page() {
    for is_claimed in [false, true] {
        let mut cluster = primary(archive_settings(), 2);
        hand_over(&mut cluster, Some("1")).unwrap();
        // The hand-over goes on without its first coordinator.
        let first = cluster.coordinator();
        cluster.kill(first);
        wait_for_stage(&mut cluster, HandOverStage::HandedOver);
        cluster.restart(first, |_| {});
        cluster.wait("it is back", |cluster| cluster.member(first).ready());
        cluster.archive.is_away = true;
        hand_over(&mut cluster, None).unwrap();
        cluster.run_s(3);
        wait_for_stage(&mut cluster, HandOverStage::TakingBack);
        assert_eq!(hand_over(&mut cluster, Some("2")), Err(AdminErrorKind::Conflict));
        assert_refused(&mut cluster, "handed over");
        if is_claimed {
            claim(&cluster, Promotion::Switchover);
            cluster.resume_archive();
            wait_for_tail(&mut cluster);
            assert_refused(&mut cluster, "superseded");
            continue;
        }
        cluster.resume_archive();
        wait_for_stage(&mut cluster, HandOverStage::TakenBack);
        assert_eq!(cluster.head().ownership, ArchiveOwnership::Open);
        hand_over(&mut cluster, Some("1")).unwrap();
        cluster.fill(1, "q", 1);
        hand_over(&mut cluster, Some("2")).unwrap();
        wait_for_stage(&mut cluster, HandOverStage::HandedOver);
        assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(3));
    }
}

#[test]
fn a_cluster_that_has_handed_over_does_not_serve_by_itself_when_its_archive_is_gone() {
    let mut cluster = primary(archive_settings(), 2);
    hand_over(&mut cluster, Some("1")).unwrap();
    wait_for_stage(&mut cluster, HandOverStage::HandedOver);
    cluster.archive.store.with_objects(|objects| objects.clear());
    let first = cluster.coordinator();
    cluster.kill(first);
    cluster.wait_for_state(ArchiveState::ArchiveDamaged);
    cluster.run_s(70);
    assert_refused(&mut cluster, "handed over");
    hand_over(&mut cluster, None).unwrap();
    wait_for_stage(&mut cluster, HandOverStage::TakenBack);
}

#[test]
fn a_hand_over_is_given_up_after_a_minute_also_by_the_next_leader() {
    let mut cluster = primary(archive_settings(), 2);
    cluster.archive.is_away = true;
    hand_over(&mut cluster, Some("1")).unwrap();
    cluster.run_s(30);
    cluster.lead(RaftGroupId::META, (cluster.coordinator() + 1) % 3);
    cluster.run_s(28);
    assert_refused(&mut cluster, "handed over");
    cluster.run_s(3);
    let HandOverStage::GivenUp = cluster.archive_status(0).hand_over.unwrap().stage else { panic!("it still waits") };
    assert!(cluster.archive_status(0).hand_over.unwrap().message.unwrap().contains("cannot be reached"));
    hand_over(&mut cluster, Some("1")).unwrap();
    cluster.fill(0, "q", 1);
}

#[test]
fn a_hand_over_whose_page_may_be_stored_is_not_given_up_without_the_store() {
    for is_stored in [false, true] {
        let mut cluster = primary(archive_settings(), 2);
        hand_over(&mut cluster, Some("1")).unwrap();
        let is_offered = |cluster: &Cluster| {
            let host = cluster.member(cluster.coordinator()).host().unwrap();
            let record = host.machine(RaftGroupId::META).unwrap().meta().unwrap().archive();
            record.handing_over().unwrap().stage == holdfast_machines::meta::HandOverStage::Offered
        };
        cluster.wait("the page is next", is_offered);
        let first = if is_stored { Fault::ResponseLost } else { Fault::RequestLost };
        cluster.archive.store.fail([None, Some(first)].into_iter().chain([Some(Fault::Unreachable); 1_000]));
        cluster.run_s(65);
        wait_for_stage(&mut cluster, HandOverStage::TakingBack);
        assert_refused(&mut cluster, "handed over");
        cluster.archive.store.fail([]);
        assert_eq!(cluster.head().ownership == ArchiveOwnership::HandedOver, is_stored);
        wait_for_stage(&mut cluster, HandOverStage::GivenUp);
        assert_eq!(cluster.head().ownership, ArchiveOwnership::Open);
        cluster.fill(0, "q", 1);
    }
}

#[test]
fn a_failover_fences_the_primary_whose_lost_messages_are_in_the_tail() {
    for continuous in [true, false] {
        let mut cluster = primary(ArchiveSettings { continuous, ..archive_settings() }, 2);
        let backup = AdminAction::ArchiveBackup { name: "b".into(), allow_partial: false };
        cluster.admin(cluster.coordinator(), backup).unwrap();
        cluster.wait_for_archive("the backup", |status| !status.backups.is_empty());
        cluster.archive.hanging = ArchiveLane::ALL.into();
        cluster.run_s(2);
        claim(&cluster, Promotion::Failover);
        let mut client = cluster.fill(1, "q", 3);
        cluster.resume_archive();
        let close = client.method_within(&mut cluster, Duration::from_secs(2)).expect("it is fenced at once");
        assert!(text_of_close(close).contains("superseded by 'eu2'"));
        wait_for_tail(&mut cluster);
        let head = cluster.head();
        assert_eq!(cluster.archived_messages(QUEUE, &Target::Latest), Some(2));
        assert_eq!(cluster.archived_messages(QUEUE, &Target::Point(head.newest.unwrap().point)), Some(5));
        assert_refused(&mut cluster, "superseded by 'eu2'");
        let requests = cluster.archive.store.requests();
        cluster.run_s(12);
        assert_eq!(cluster.archive.store.requests(), requests);
        assert_eq!((cluster.archive_status(0).backlog_bytes, cluster.logged("has taken over")), (0, 3));
    }
}

#[test]
fn a_long_interval_does_not_delay_the_fencing() {
    let mut cluster = primary(ArchiveSettings { interval_ms: 300_000, ..archive_settings() }, 2);
    claim(&cluster, Promotion::Failover);
    cluster.run_s(11);
    assert_refused(&mut cluster, "superseded");
    wait_for_tail(&mut cluster);
}

#[test]
fn a_primary_that_may_only_read_the_store_is_fenced() {
    let mut cluster = primary(archive_settings(), 0);
    cluster.archive.is_read_only = true;
    cluster.run_s(12);
    assert_eq!((cluster.archive_status(0).state, cluster.logged("refuses")), (ArchiveState::StoreRefuses, 1));
    claim(&cluster, Promotion::Failover);
    cluster.wait_for_archive("the claim is read", |status| status.superseded.is_some());
}

#[test]
fn a_cluster_that_starts_asks_the_store_first_but_for_at_most_ten_seconds() {
    let mut cluster = primary(archive_settings(), 2);
    let is_ready = |cluster: &Cluster| (0..3).all(|at| cluster.member(at).ready());
    cluster.archive.hanging = ArchiveLane::ALL.into();
    // One member that starts takes the word of the others.
    let other = (cluster.coordinator() + 1) % 3;
    cluster.kill(other);
    cluster.restart(other, |_| {});
    cluster.run_s(2);
    assert!(is_ready(&cluster));

    cluster.restart_all();
    cluster.run_s(9);
    assert!((0..3).all(|at| !cluster.member(at).ready()));
    cluster.run_s(4);
    assert!(is_ready(&cluster));
    cluster.fill(0, "q", 1);

    cluster.restart_all();
    claim(&cluster, Promotion::Failover);
    cluster.run_s(5);
    let change = AdminAction::Manage(ManagementAction::PutVhost { name: "new".into() });
    assert_eq!(cluster.admin(0, change).unwrap_err().kind, AdminErrorKind::Unavailable);
    cluster.resume_archive();
    assert_refused(&mut cluster, "superseded");
    wait_for_tail(&mut cluster);
}
