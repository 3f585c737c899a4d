//! The points of an archive: their pace, their pause, and which groups are behind. The simulator checks their contents.

use holdfast_amqp_codec::Method;
use holdfast_archive::Point;
use holdfast_engine::Budgets;
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_engine::backup::BarrierRequest;
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

use crate::test_cluster::{Cluster, archive_settings, declare};

const QUEUE: RaftGroupId = RaftGroupId(1);
/// The test cluster's clock moves in steps of this size.
const STEP: Duration = Duration::from_millis(10);

/// The stored points that are later than `after_ms`.
fn points(cluster: &Cluster, after_ms: u64) -> Vec<Point> {
    let archive = cluster.archive();
    let pages = (1..=archive.newest_page().unwrap()).map(|number| archive.page(number).unwrap());
    pages.flat_map(|page| page.points).filter(|point| point.time_ms > after_ms).collect()
}

fn now_ms(cluster: &Cluster) -> u64 {
    cluster.now.0 / 1000
}

/// Three members with a queue that member 1 leads. Member 0 coordinates.
fn archiving() -> Cluster {
    let budgets = Budgets { client_backlog_bytes: 60_000, ..Budgets::default() };
    let mut cluster =
        Cluster::blank_archiving(vec![MachineVersion::NEWEST; 3], budgets, Some(archive_settings())).bootstrapped();
    cluster.client(1).declare(&mut cluster, "q");
    cluster.run(Duration::from_secs(4));
    assert_eq!([RaftGroupId::META, QUEUE].map(|group| cluster.leader_of(group)), [Some(0), Some(1)]);
    cluster
}

/// Lets time pass until one step before the next attempt.
fn until_just_before_a_point(cluster: &mut Cluster) {
    let last_ms = points(cluster, 0).last().expect("a point").time_ms;
    cluster.wait("a point is nearly due", |cluster| (now_ms(cluster) - last_ms) % 1000 == 990);
}

/// Closes member 1's gate for an attempt that member 2 does not answer.
fn begin_a_long_pause(cluster: &mut Cluster) {
    until_just_before_a_point(cluster);
    cluster.stand_still(2);
    cluster.run(STEP);
}

#[test]
fn there_is_an_exact_point_each_second_and_it_wakes_no_queue() {
    for size in [1, 3] {
        let mut cluster = Cluster::archiving(size, archive_settings());
        let mut client = cluster.client(size - 1);
        for number in 0..12 {
            client.declare(&mut cluster, &format!("q{number}"));
        }
        let is_awake = |cluster: &Cluster, at| cluster.member(at).host().unwrap().awake_groups().any(|it| it.0 > 0);
        cluster.wait("all queues are idle", |cluster| !(0..size).any(|at| is_awake(cluster, at)));
        cluster.run(Duration::from_secs(2));
        let woken = |cluster: &Cluster| (0..size).map(|at| cluster.member(at).metrics().queues_woken).sum::<u64>();
        let (since_ms, before) = (now_ms(&cluster), woken(&cluster));
        cluster.run(Duration::from_secs(8));
        let points = points(&cluster, since_ms);
        assert!(
            points.len() >= 6 && points.windows(2).all(|pair| pair[1].time_ms - pair[0].time_ms == 1000),
            "{points:?}"
        );
        assert!(points.iter().all(|point| point.behind.is_empty() && point.moved.is_empty()), "{points:?}");
        assert_eq!((woken(&cluster), cluster.archive().head().unwrap().places.len()), (before, 13));
    }
}

#[test]
fn points_are_exact_soon_after_a_member_has_died() {
    for victim in 0..3 {
        let mut cluster = archiving();
        let died_ms = now_ms(&cluster);
        cluster.lose_power(victim);
        cluster.run(Duration::from_secs(10));
        let exact = points(&cluster, died_ms).into_iter().find(|point| point.behind.is_empty());
        assert!(
            exact.as_ref().is_some_and(|point| point.time_ms <= died_ms + 3_000),
            "m{victim} at {died_ms}: {exact:?}"
        );
    }
}

#[test]
fn a_queue_is_behind_while_its_only_member_is_silent() {
    let mut cluster = archiving();
    cluster.client(2).declare_with_one_replica(&mut cluster, "lone");
    cluster.run(Duration::from_secs(3));
    cluster.kill(2);
    cluster.run(Duration::from_secs(4));
    assert_eq!(cluster.archive().head().unwrap().behind, [RaftGroupId(2)].into());
    cluster.restart(2, |_| {});
    cluster.wait("a point is exact", |cluster| cluster.archive().head().unwrap().behind.is_empty());
}

/// The publisher's member has never spoken to the queue, so it must attach during the pause.
#[test]
fn a_pause_ends_at_its_limit_and_keeps_the_requests_of_gateways() {
    let mut cluster = archiving();
    let mut client = cluster.client(0);
    client.confirm_select(&mut cluster);
    begin_a_long_pause(&mut cluster);
    let began_ms = now_ms(&cluster);
    client.publish(&mut cluster, "q", "1");
    assert_eq!(client.method_within(&mut cluster, 2 * STEP), None);
    assert!(matches!(client.method_within(&mut cluster, STEP), Some(Method::BasicAck { .. })));
    assert_eq!(cluster.member(1).metrics().archive_pause_us, 30_000);
    cluster.go_on(2);
    cluster.run(Duration::from_secs(3));
    let next = points(&cluster, began_ms - 1).first().map(|point| point.time_ms - began_ms);
    assert_eq!(next, Some(500), "the late answer does not count, and the next attempt is 20 limits later");
}

#[test]
fn a_pause_keeps_the_request_of_a_consumer_for_its_backlog() {
    let mut cluster = archiving();
    let (mut publisher, mut consumer) = (cluster.client(1), cluster.client(0));
    consumer.consume(&mut cluster, "q", "c", false);
    cluster.stalled.push(consumer.conn);
    for _ in 0..100 {
        publisher.publish(&mut cluster, "q", &"x".repeat(1_000));
    }
    cluster.run(Duration::from_secs(1));
    let early = consumer.bodies_by_consumer(&mut cluster).len();
    assert!(early < 100, "the others wait at the leader");
    begin_a_long_pause(&mut cluster);
    cluster.unstall(&consumer);
    cluster.run(2 * STEP);
    assert_eq!(consumer.bodies_by_consumer(&mut cluster).len(), 0);
    cluster.run(2 * STEP);
    assert_eq!(early + consumer.bodies_by_consumer(&mut cluster).len(), 100);
}

#[test]
fn a_queue_that_is_being_created_is_not_behind() {
    let mut cluster = archiving();
    let mut client = cluster.client(2);
    until_just_before_a_point(&mut cluster);
    let since_ms = now_ms(&cluster);
    cluster.stall_disk(2);
    client.send(&mut cluster, 1, declare("new", true, false));
    cluster.run(2 * STEP);
    assert_eq!(cluster.leader_of(RaftGroupId(2)), None);
    cluster.resume_disk(2);
    cluster.run(Duration::from_secs(3));
    let point = &points(&cluster, since_ms)[0];
    let place = point.moved.iter().find(|(group, _)| *group == RaftGroupId(2)).map(|(_, place)| place.index);
    assert_eq!((point.time_ms - since_ms, place, point.behind.len()), (10, Some(1), 0));
}

#[test]
fn a_barrier_that_begins_during_a_pause_succeeds_and_so_does_the_point() {
    let mut cluster = archiving();
    begin_a_long_pause(&mut cluster);
    let began_ms = now_ms(&cluster);
    let barrier = BarrierRequest { id: "b".into(), hold_seconds: 60, allow_partial: false };
    let request = cluster.ask(1, AdminAction::Barrier(barrier));
    cluster.run(STEP);
    cluster.go_on(2);
    cluster.run(Duration::from_secs(3));
    assert!(matches!(cluster.answer(request), Ok(AdminReply::Barrier(_))));
    let point = &points(&cluster, began_ms - 1)[0];
    assert_eq!((point.time_ms - began_ms, point.behind.len()), (10, 0));
}

/// The points of 20 s in which all that a member sends or receives is delayed.
fn points_with_delay(cluster: &mut Cluster, slow: usize, delay_ms: usize) -> Vec<Point> {
    let since_ms = now_ms(cluster);
    cluster.lines.delay_ms.insert(slow, delay_ms);
    cluster.run_s(20);
    points(cluster, since_ms)
}

#[test]
fn a_slow_member_that_leads_nothing_causes_no_gap() {
    for delay_ms in [80, 150, 300, 1_000] {
        let mut cluster = archiving();
        let points = points_with_delay(&mut cluster, 2, delay_ms);
        assert!(points.len() >= 14 && points.iter().all(|point| point.behind.is_empty()), "{delay_ms}: {points:?}");
        assert_eq!((cluster.head().catalogue().gaps, cluster.logged("slow members (m2)")), (Vec::new(), 1));
    }
}

#[test]
fn only_the_queues_of_a_slow_member_are_behind_and_only_while_it_is_very_slow() {
    let mut cluster = archiving();
    cluster.client(2).declare_with_one_replica(&mut cluster, "lone");
    cluster.run_s(3);
    let points = points_with_delay(&mut cluster, 2, 300);
    assert!(points.len() >= 14 && points.iter().all(|point| point.behind == [RaftGroupId(2)].into()), "{points:?}");
    let points = points_with_delay(&mut cluster, 2, 60);
    assert!(points.len() >= 6 && points[2..].iter().all(|point| point.behind.is_empty()), "{points:?}");
}

#[test]
fn a_slow_member_is_waited_for_if_the_metadata_group_needs_it() {
    let mut cluster = archiving();
    cluster.kill(2);
    points_with_delay(&mut cluster, 1, 150);
    assert!(points_with_delay(&mut cluster, 1, 150).len() >= 2);
}

#[test]
fn a_slow_coordinator_hands_over() {
    for delay_ms in [210, 300] {
        let mut cluster = archiving();
        // Soon after a start, the leadership would be given back.
        cluster.run_s(10);
        let points = points_with_delay(&mut cluster, 0, delay_ms);
        assert!(
            points.iter().filter(|point| point.behind.is_empty()).count() >= 10,
            "{points:?} {:#?}",
            cluster.events
        );
    }
}
