//! A backup's barrier while clients publish, and when members die or lose contact during it.

use crate::test_cluster::timing::Timing;
use crate::test_cluster::{Cluster, declare};
use holdfast_engine::admin::{AdminAction, AdminError, AdminErrorKind, AdminReply};
use holdfast_engine::backup::{BarrierReport, BarrierRequest, HoldCommand};
use holdfast_engine::{AdminRequestId, Input};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);

fn barrier(id: &str, allow_partial: bool) -> AdminAction {
    AdminAction::Barrier(BarrierRequest { id: id.into(), hold_seconds: 60, allow_partial })
}

fn ask(cluster: &mut Cluster, member: usize, id: &str, allow_partial: bool) -> Result<BarrierReport, AdminError> {
    match cluster.admin(member, barrier(id, allow_partial)) {
        Ok(AdminReply::Barrier(report)) => Ok(*report),
        Err(error) => Err(error),
        other => panic!("{other:?} instead of a barrier"),
    }
}

/// Requests a barrier without waiting for the answer.
fn begin(cluster: &mut Cluster, member: usize, id: &str) -> AdminRequestId {
    let request = AdminRequestId(1 << 40);
    let body = holdfast_engine::admin::AdminRequest { token: None, action: barrier(id, false) };
    cluster.input(member, Input::Admin { request, body });
    cluster.settle();
    request
}

/// Three members with a queue that member 0 leads, and a client of member 1 with one confirmed message.
fn loaded() -> (Cluster, crate::test_cluster::Client) {
    let mut cluster = Cluster::ready(3);
    cluster.client(0).declare(&mut cluster, "q");
    assert_eq!(cluster.leader_of(QUEUE), Some(0));
    let mut client = cluster.client(1);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "1");
    client.wait_confirmed(&mut cluster, 1);
    (cluster, client)
}

#[test]
fn a_barrier_covers_all_confirmed_messages() {
    let (mut cluster, mut client) = loaded();
    let confirmed = cluster.member(0).host().expect("started").applied(QUEUE);
    let report = ask(&mut cluster, 2, "b1", false).expect("all are here");
    let groups: Vec<u64> = report.places.iter().map(|place| place.group.0).collect();
    assert_eq!((groups.as_slice(), report.manifest.missing.len()), ([0, 1].as_slice(), 0));
    assert!(report.places[1].index >= confirmed, "{report:?}");
    client.publish(&mut cluster, "q", "2");
    client.wait_confirmed(&mut cluster, 2);
}

#[test]
fn a_barrier_right_after_a_declaration_covers_the_queue() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    cluster.timing = Some(Timing::new(Duration::ZERO, 1));
    client.send(&mut cluster, 1, declare("q", true, false));
    let is_led = |cluster: &Cluster| cluster.member(0).host().is_some_and(|host| host.is_leading(QUEUE));
    while !is_led(&cluster) {
        cluster.run(Duration::from_millis(1));
    }
    let host = cluster.member(0).host().expect("started");
    let (before, machine) = (host.commit(QUEUE), host.machine(QUEUE).and_then(|it| it.queue()).expect("a replica"));
    assert_eq!(machine.queues().count(), 0, "the group has yet to create the queue");
    let report = ask(&mut cluster, 0, "b1", false).expect("all are here");
    assert!(report.places[1].index > before, "{report:?}");
}

#[test]
fn a_barrier_includes_quiesced_groups_without_waking_them() {
    let (mut cluster, _client) = loaded();
    cluster.run(Duration::from_secs(20));
    let host = cluster.member(0).host().expect("started");
    assert!(host.status(QUEUE).is_some_and(|status| status.quiesced), "asleep");
    let report = ask(&mut cluster, 1, "b1", false).expect("its replicas are in one term");
    let host = cluster.member(0).host().expect("started");
    assert_eq!((report.places.len(), report.places[1].index), (2, host.applied(QUEUE)));
    assert!(host.status(QUEUE).is_some_and(|status| status.quiesced), "still asleep");
}

#[test]
fn confirms_and_deliveries_wait_until_the_barrier_gate_opens() {
    let (mut cluster, mut client) = loaded();
    let mut consumer = cluster.client(2);
    consumer.consume(&mut cluster, "q", "c", true);
    assert_eq!(consumer.receive(&mut cluster).body, "1");
    gate_leader(&mut cluster);
    let mut near = Vec::new();
    for number in 2..=3 {
        client.publish(&mut cluster, "q", &number.to_string());
        near.extend(client.method_within(&mut cluster, Duration::from_millis(100)));
    }
    assert_eq!(near, [], "confirms wait behind the gate");
    assert_eq!(consumer.method_within(&mut cluster, Duration::from_millis(100)), None, "deliveries too");
    cluster.let_through(0, 2);
    client.wait_confirmed(&mut cluster, 3);
    assert_eq!([consumer.receive(&mut cluster).body, consumer.receive(&mut cluster).body], ["2", "3"]);
}

/// Member 2 begins a barrier. Member 0 closes its gate: it holds back all confirms and deliveries. Its answer about
/// this does not reach member 2.
pub(crate) fn gate_leader(cluster: &mut Cluster) {
    cluster.settle();
    cluster.stopped.push((0, 2));
    begin(cluster, 2, "gated");
    // Member 0's first answer arrives. The next one, after it has closed the gate, does not.
    cluster.let_through(0, 2);
    cluster.stopped.push((0, 2));
    cluster.settle();
}

#[test]
fn the_barrier_gate_opens_when_the_coordinator_dies() {
    let (mut cluster, mut client) = loaded();
    gate_leader(&mut cluster);
    cluster.kill(2);
    client.publish(&mut cluster, "q", "2");
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(500)), None);
    let busy = ask(&mut cluster, 1, "b2", false).expect_err("the members are engaged");
    assert_eq!(busy.kind, AdminErrorKind::Conflict, "{busy:?}");
    client.wait_confirmed(&mut cluster, 2);
    cluster.run(Duration::from_secs(10));
    let report = ask(&mut cluster, 1, "b3", false).expect("two of three are a quorum");
    assert_eq!(report.places.len(), 2);
}

#[test]
fn a_barrier_completes_although_a_queue_leader_dies() {
    let (mut cluster, mut client) = loaded();
    gate_leader(&mut cluster);
    client.publish(&mut cluster, "q", "2");
    cluster.settle();
    cluster.kill(0);
    client.wait_confirmed(&mut cluster, 2);
    cluster.wait("the barrier is done", |cluster| cluster.answered(AdminRequestId(1 << 40)));
    let done = cluster.answer(AdminRequestId(1 << 40));
    let Ok(AdminReply::Barrier(report)) = done else { panic!("{done:?}") };
    let applied = cluster.member(1).host().expect("started").applied(QUEUE);
    assert!(report.places.len() == 2 && report.places[1].index <= applied, "{report:?}");
    assert_eq!(client.declare(&mut cluster, "q"), (2, 0));
}

#[test]
fn a_barrier_completes_although_a_leadership_is_transferred() {
    let (mut cluster, mut client) = loaded();
    gate_leader(&mut cluster);
    let transfer = AdminAction::Transfer { group: QUEUE, to: "m1".into() };
    assert_eq!(cluster.admin(0, transfer), Ok(AdminReply::Done));
    client.publish(&mut cluster, "q", "2");
    cluster.let_through(0, 2);
    cluster.wait("the barrier is done", |cluster| cluster.answered(AdminRequestId(1 << 40)));
    assert!(cluster.answer(AdminRequestId(1 << 40)).is_ok());
    client.wait_confirmed(&mut cluster, 2);
    assert_eq!(client.declare(&mut cluster, "q"), (2, 0));
}

#[test]
fn a_barrier_fails_without_a_quorum_unless_it_may_be_partial() {
    let mut cluster = Cluster::ready(3);
    let one = Arguments::from([("ha-mode", Value::string("exactly")), ("ha-params", Value::I64(1))]);
    let policy = NewPolicy { pattern: "^lone$".into(), apply_to: ApplyTo::Queues, priority: 0, definition: one };
    let put = AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "p".into(), policy };
    assert_eq!(cluster.admin(0, put), Ok(AdminReply::Done));
    cluster.client(0).declare(&mut cluster, "lone");
    cluster.client(1).declare(&mut cluster, "q");
    cluster.kill(0);
    cluster.run(Duration::from_secs(5));
    let error = ask(&mut cluster, 1, "b1", false).expect_err("a queue is away");
    assert!(error.kind == AdminErrorKind::Unavailable && error.error.contains("//lone"), "{error:?}");
    let report = ask(&mut cluster, 1, "b2", true).expect("it may be left out");
    assert_eq!(report.manifest.missing.len(), 1);
    assert_eq!(report.manifest.missing[0].queues, ["//lone"]);
    assert_eq!(report.places.iter().map(|place| place.group.0).collect::<Vec<_>>(), [0, 2]);
}

#[test]
fn invalid_barrier_requests_are_refused() {
    let mut cluster = Cluster::ready(1);
    for (id, hold_seconds) in [("", 60), ("../b", 60), (".b", 60), ("b c", 60), ("b", 0), ("b", 86_401)] {
        let wanted = BarrierRequest { id: id.into(), hold_seconds, allow_partial: false };
        let error = cluster.admin(0, AdminAction::Barrier(wanted)).expect_err("no sense");
        assert_eq!(error.kind, AdminErrorKind::BadRequest, "{id:?} {hold_seconds}: {error:?}");
    }
    assert!(ask(&mut cluster, 0, "b", false).is_ok(), "one member is a cluster too");
    // A hold may last a day: reading a large disk takes hours, and nobody renews the hold meanwhile.
    let day = BarrierRequest { id: "c".into(), hold_seconds: 86_400, allow_partial: false };
    assert!(cluster.admin(0, AdminAction::Barrier(day)).is_ok());
}

/// The member of each order that `wanted` selects.
fn orders(cluster: &Cluster, wanted: impl Fn(&HoldCommand) -> bool) -> Vec<usize> {
    cluster.holds.iter().filter(|(_, order)| wanted(order)).map(|(at, _)| *at).collect()
}

#[test]
fn all_members_hold_files_and_store_the_manifest_of_a_barrier() {
    let (mut cluster, _client) = loaded();
    let report = ask(&mut cluster, 1, "b1", false).expect("all are here");
    let makes = orders(&cluster, |order| matches!(order, HoldCommand::Make { hold, .. } if hold == "b1"));
    assert_eq!(makes.len(), 3);
    let file = report.manifest.to_file();
    assert_eq!(file.1, report.manifest_sha256);
    let stores = orders(&cluster, |order| matches!(order, HoldCommand::Store { manifest, .. } if *manifest == file.0));
    assert_eq!(stores.len(), 3);
    assert!(report.manifest.groups.iter().all(|group| group.holders == ["m0", "m1", "m2"]), "{report:?}");
}

#[test]
fn a_barrier_needs_a_majority_of_members_that_can_hold_files() {
    let (mut cluster, mut client) = loaded();
    cluster.unable_to_hold.push(0);
    let report = ask(&mut cluster, 1, "b1", false).expect("two members are enough");
    assert!(report.manifest.groups.iter().all(|group| group.holders == ["m1", "m2"]), "{report:?}");
    cluster.unable_to_hold.push(2);
    let error = ask(&mut cluster, 1, "b2", false).expect_err("one is not");
    assert!(error.error.contains("1 member holds all of it, and 2 should"), "{error:?}");
    cluster.settle();
    let releases = orders(&cluster, |order| matches!(order, HoldCommand::Release { hold, .. } if hold == "b2"));
    assert_eq!(releases.len(), 3);
    client.publish(&mut cluster, "q", "2");
    client.wait_confirmed(&mut cluster, 2);
}

#[test]
fn a_barrier_does_not_wait_for_a_member_that_lags_behind() {
    let (mut cluster, mut client) = loaded();
    cluster.stall_disk(2);
    for number in 2..5 {
        client.publish(&mut cluster, "q", &number.to_string());
        client.wait_confirmed(&mut cluster, number);
    }
    let report = ask(&mut cluster, 1, "b1", false).expect("two have all of it");
    let queue = report.manifest.groups.iter().find(|group| group.place.group == QUEUE.0).expect("it is there");
    assert_eq!(queue.holders, ["m0", "m1"]);
}

#[test]
fn a_second_barrier_can_run_while_members_read_their_holds() {
    let (mut cluster, _client) = loaded();
    cluster.held_unread = Some(Vec::new());
    let first = begin(&mut cluster, 2, "b1");
    cluster.run(Duration::from_secs(5));
    let first_parts = std::mem::take(&mut cluster.held_unread).expect("they are still reading");
    assert_eq!(first_parts.len(), 3, "each member was asked once");
    ask(&mut cluster, 1, "b2", false).expect("another one may come meanwhile");
    cluster.run(Duration::from_secs(5));
    assert!(!cluster.answered(first));
    cluster.held_unread = Some(first_parts);
    cluster.read_holds();
    cluster.wait("the first one is done", |cluster| cluster.answered(first));
    let report = cluster.answer(first);
    assert!(report.is_ok(), "{report:?}");
    assert_eq!(orders(&cluster, |order| matches!(order, HoldCommand::Release { .. })), [0; 0]);
}

#[test]
fn no_checkpoint_passes_a_barrier_that_still_needs_its_files() {
    for is_cut in [true, false] {
        let (mut cluster, mut client) = loaded();
        cluster.unmade = Some(Vec::new());
        begin(&mut cluster, 1, "b1");
        cluster.run(Duration::from_secs(1));
        let first = cluster.unmade.replace(Vec::new()).expect("each member is to hold its files");
        let place = cluster.member(0).host().expect("started").applied(QUEUE);
        if is_cut {
            begin(&mut cluster, 2, "b2");
            cluster.run(Duration::from_secs(1));
        } else {
            gate_leader(&mut cluster);
        }
        let second = cluster.unmade.take().expect("the orders of the second barrier");
        assert_eq!((first.len(), second.len()), (3, if is_cut { 3 } else { 0 }));
        let hold = |cluster: &mut Cluster, orders: Vec<(usize, HoldCommand)>| {
            orders.into_iter().for_each(|(at, order)| cluster.hold(at, order));
            cluster.settle();
        };
        // Publishes enough messages for a new checkpoint. Returns the place of the leader's last checkpoint.
        let mut checkpoint_after_more = |cluster: &mut Cluster| {
            for _ in 0..200 {
                client.publish(cluster, "q", "more");
                cluster.settle();
            }
            cluster.member(0).host().and_then(|host| host.status(QUEUE)).expect("it leads").checkpoint
        };
        hold(&mut cluster, first);
        assert!(checkpoint_after_more(&mut cluster) <= place, "the second barrier needs its place, cut: {is_cut}");
        if is_cut {
            hold(&mut cluster, second);
            assert!(checkpoint_after_more(&mut cluster) > place, "nobody needs it any more");
        }
    }
}

#[test]
fn holds_are_released_when_the_barrier_coordinator_dies() {
    let released = |cluster: &Cluster| {
        let mut members = orders(cluster, |order| matches!(order, HoldCommand::Release { hold, .. } if hold == "b1"));
        members.sort_unstable();
        members
    };
    for comes_back in [false, true] {
        let (mut cluster, _client) = loaded();
        cluster.held_unread = Some(Vec::new());
        begin(&mut cluster, 2, "b1");
        cluster.run(Duration::from_secs(20));
        assert_eq!(released(&cluster), [0; 0], "it is there, and waits");
        cluster.kill(2);
        if comes_back {
            // After its restart, the coordinator knows nothing of the barrier.
            cluster.restart(2, |_| {});
            cluster.run(Duration::from_secs(2));
        } else {
            cluster.run(Duration::from_secs(11));
        }
        assert_eq!(released(&cluster), [0, 1], "comes back: {comes_back}");
        cluster.held_unread = None;
        ask(&mut cluster, 0, "b1", false).expect("it begins again");
    }
}

#[test]
fn a_member_left_out_of_a_backup_releases_its_hold() {
    let (mut cluster, _client) = loaded();
    cluster.held_unread = Some(Vec::new());
    let request = begin(&mut cluster, 2, "b1");
    cluster.run(Duration::from_secs(1));
    let parts = cluster.held_unread.take().expect("all of them hold something");
    let (late, parts): (Vec<_>, Vec<_>) = parts.into_iter().partition(|(member, _)| *member == 0);
    cluster.cut(0, 1);
    cluster.cut(0, 2);
    cluster.run(Duration::from_secs(2));
    parts.into_iter().for_each(|(member, part)| cluster.input(member, part));
    cluster.wait("the backup is made", |cluster| cluster.answered(request));
    assert!(cluster.answer(request).is_ok(), "two members are enough");
    // Member 0's first report is lost. It repeats the report when its links work again.
    late.into_iter().for_each(|(member, part)| cluster.input(member, part));
    cluster.settle();
    cluster.repair();
    cluster.run(Duration::from_secs(31));
    assert_eq!(orders(&cluster, |order| matches!(order, HoldCommand::Release { hold, .. } if hold == "b1")), [0]);
}

#[test]
fn a_barrier_fails_when_a_member_restarts_before_the_manifest() {
    let (mut cluster, _client) = loaded();
    cluster.held_unread = Some(Vec::new());
    let request = begin(&mut cluster, 2, "b1");
    cluster.run(Duration::from_secs(1));
    let mut parts = cluster.held_unread.take().expect("all of them hold something");
    cluster.held_unread = Some(Vec::new());
    let late = parts.iter().position(|(member, _)| *member == 1).map(|at| parts.remove(at)).expect("that of member 1");
    parts.into_iter().for_each(|(member, part)| cluster.input(member, part));
    cluster.settle();
    cluster.kill(0);
    cluster.restart(0, |_| {});
    cluster.run(Duration::from_secs(2));
    cluster.input(late.0, late.1);
    cluster.run(Duration::from_secs(2));
    assert!(cluster.answered(request), "nobody waits for what cannot come");
    let error = cluster.answer(request).expect_err("it holds nothing any more");
    assert!(error.error.contains("member 'm0' cannot store the manifest"), "{error:?}");
}
