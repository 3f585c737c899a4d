//! What a failover has lost is found in the archive, and appended to the successor's queues once.

use holdfast_admin_types::LostProgress;
use holdfast_archive::Plan;
use holdfast_engine::admin::{AdminAction, AdminErrorKind, AdminReply};
use holdfast_journal::JournalReader;
use holdfast_machines::MachineVersion;
use holdfast_machines::queue::{LostBatch, QueueMachine};
use holdfast_recovery::restore::{Failover, LostKind, LostQueue, OpenQueue};

use super::*;
use crate::delays_and_ack_timeouts;
use crate::repacking::{expect_repacked, leave_survivors};
use crate::test_cluster::bind;
use crate::test_cluster::streams::{Arguments, from};
use crate::ttl_and_max_length::{count, expect_declared};

type Lost = LostQueue<JournalReader<Files>>;

/// The progress that a restore assumes if it knows nothing of earlier ones, or of limits.
const BLIND: LostProgress = LostProgress { exists: true, position: 0, room_messages: u64::MAX, room_bytes: u64::MAX };

fn primary_with(arguments: Arguments<'_>) -> Primary {
    let mut primary = Primary::new(&[]);
    expect_declared(&mut primary.client, &mut primary.cluster, "a", true, arguments);
    primary
}

fn point(primary: &mut Primary) -> Plan {
    primary.page();
    primary.archive.plan(&primary.head, &Target::Latest, false).unwrap()
}

fn fail_over(primary: &mut Primary, members: usize) -> (Plan, Cluster) {
    let promoted = point(primary);
    let (files, standby) = following(primary);
    standby.restore.finish(&new_cluster(members), Some(Promotion::ForcedFailover)).unwrap();
    let mut cluster = start(&files, members);
    (1..members).for_each(|at| cluster.restart(at, |_| {}));
    let voters = |cluster: &Cluster, group| cluster.member(0).host().unwrap().status(group).unwrap().voters.len();
    cluster
        .wait("all members have replicas", |it| [RaftGroupId::META, A].map(|group| voters(it, group)) == [members; 2]);
    cluster.wait("all are ready", |cluster| (0..members).all(|at| cluster.member(at).ready()));
    (promoted, cluster)
}

fn lost(primary: &mut Primary, promoted: &Plan) -> Vec<Lost> {
    let (last, archive) = (&point(primary), &primary.archive);
    let failover = Failover { archive, promoted, last, meta: &metadata_at(archive, last).unwrap() };
    failover.lost([(); 2].map(|()| journal(&Files::default()).0), |_| true).unwrap()
}

fn send(cluster: &mut Cluster, at: usize, batch: LostBatch) -> LostProgress {
    match cluster.admin(at, AdminAction::AppendLost { batch }) {
        Ok(AdminReply::LostProgress(progress)) => *progress,
        other => panic!("{other:?}"),
    }
}

fn send_all(cluster: &mut Cluster, lost: &Lost) -> LostProgress {
    send(cluster, 0, lost.batch(&BLIND, usize::MAX).unwrap())
}

#[test]
fn interruptions_and_leader_changes_add_nothing_twice() {
    for kind in ["quorum", "stream"] {
        let mut primary = primary_with(&[("x-queue-type", FieldValue::text(kind))]);
        let bodies: Vec<String> = (0..14).map(|number| number.to_string()).collect();
        primary.publish("a", &bodies[..2]);
        let (promoted, mut cluster) = fail_over(&mut primary, 3);
        primary.publish("a", &bodies[2..]);
        let lost = lost(&mut primary, &promoted).remove(0);
        assert_eq!(lost.count(), 12);

        let mut overtaking = lost.batch(&BLIND, usize::MAX).unwrap();
        overtaking.messages.remove(0);
        let mut progress = send(&mut cluster, 0, overtaking);
        assert_eq!(lost.pending(&progress), 12);
        // The leader dies with a batch of two in flight, which came through itself or through another member.
        for round in 0..4 {
            let batch = lost.batch(&LostProgress { room_messages: 2, ..progress }, usize::MAX).unwrap();
            let leader = cluster.leader_of(A).unwrap();
            let others = [(leader + 1) % 3, (leader + 2) % 3];
            others.iter().for_each(|at| cluster.stall_disk(*at));
            let request = cluster.ask([leader, others[0]][round % 2], AdminAction::AppendLost { batch: batch.clone() });
            cluster.run(Duration::from_millis(20));
            assert!(!cluster.answered(request));
            cluster.kill(leader);
            others.iter().for_each(|at| cluster.resume_disk(*at));
            cluster.run_s(3);
            progress = send(&mut cluster, others[1], batch);
            assert_eq!(lost.pending(&progress), 10 - 2 * round);
            cluster.restart(leader, |_| {});
            cluster.run_s(3);
        }
        cluster.restart_all();
        cluster.run_s(3);
        assert_eq!(lost.pending(&send_all(&mut cluster, &lost)), 0);
        let machine = cluster.member(0).host().unwrap().machine(A).unwrap().queue().unwrap();
        assert_eq!(machine.check_invariants(), Ok(()));
        assert_eq!(QueueMachine::restore(&machine.snapshot()).unwrap().snapshot(), machine.snapshot());
        if kind == "stream" {
            let mut reader = cluster.reader(1, ("a", "r"), 100, &[from("first")]);
            bodies.iter().for_each(|body| assert_eq!(reader.read(&mut cluster).body, *body));
            reader.expect_silence(&mut cluster);
        } else {
            assert_eq!(drain(&mut cluster, "a"), bodies);
        }
    }
}

#[test]
fn a_later_point_adds_only_the_rest_even_after_another_promotion() {
    let mut primary = Primary::new(&["a", "unchanged"]);
    let promoted = point(&mut primary);
    let mut successor = Primary::new(&["a"]);
    primary.publish("a", ["acknowledged", "1", "2"]);
    primary.take("a", 1);
    send_all(&mut successor.cluster, &lost(&mut primary, &promoted)[0]);
    successor.take("a", 1);
    let (_, mut third) = fail_over(&mut successor, 1);
    primary.take("a", 1);
    primary.publish("a", ["3", "4"]);
    (0..2).for_each(|_| drop(primary.client.get(&mut primary.cluster, "a")));
    primary.client.declare(&mut primary.cluster, "new");
    primary.publish("new", ["x"]);
    let all = lost(&mut primary, &promoted);
    assert_eq!(Vec::from_iter(all.iter().map(|it| send_all(&mut third, it).exists)), [true, false]);
    assert_eq!(drain(&mut third, "a"), ["2", "3*", "4"]);
}

#[test]
fn it_waits_at_every_kind_of_length_limit_and_keeps_the_order() {
    let limits = [
        ("x-max-length", 2, "drop-head"),
        ("x-max-length-bytes", 9, "drop-head"),
        ("x-max-length", 2, "reject-publish"),
        ("x-max-length-bytes", 9, "reject-publish-dlx"),
    ];
    for (limit, max, overflow) in limits {
        let mut primary = primary_with(&[]);
        let promoted = point(&mut primary);
        primary.publish("a", ["one", "longer", "3"]);
        let lost = lost(&mut primary, &promoted).remove(0);
        let mut successor = primary_with(&[(limit, FieldValue::I32(max)), ("x-overflow", FieldValue::text(overflow))]);
        successor.publish("a", ["live"]);
        let cluster = &mut successor.cluster;
        let progress = send_all(cluster, &lost);
        assert_eq!(lost.batch(&progress, usize::MAX).unwrap().messages.len(), 0, "{limit} {overflow}");
        assert_eq!(drain(cluster, "a"), ["live", "one"]);
        send_all(cluster, &lost);
        assert_eq!(drain(cluster, "a"), ["longer", "3"]);
    }
}

#[test]
fn a_ttl_starts_again_and_a_delay_does_not() {
    let mut primary = primary_with(&[("x-message-ttl", FieldValue::I32(10_000))]);
    let mut client = primary.cluster.client(0);
    delays_and_ack_timeouts::declare_exchange(&mut client, &mut primary.cluster, "later", "fanout");
    client.declare(&mut primary.cluster, "due");
    client.call(&mut primary.cluster, 1, bind("due", "later", ""));
    let (promoted, mut cluster) = fail_over(&mut primary, 1);
    for delay_ms in [10_000, 40_000] {
        delays_and_ack_timeouts::publish(
            &mut client,
            &mut primary.cluster,
            "",
            &[("x-delay", FieldValue::I32(delay_ms))],
        );
    }
    primary.publish("a", ["1"]);
    primary.cluster.run_s(1);
    let all = lost(&mut primary, &promoted);
    let listed = Vec::from_iter(all.iter().map(|it| (it.kind, it.name.as_str(), it.count())));
    assert_eq!(listed, [(LostKind::Queue, "a", 1), (LostKind::DelayedExchange, "later", 2)]);
    cluster.run_s(25);
    all.iter().for_each(|it| assert_eq!(it.pending(&send_all(&mut cluster, it)), 0));
    let mut client = cluster.client(0);
    for (seconds, expected) in [(2, [1, 1]), (25, [0, 2])] {
        cluster.run_s(seconds);
        assert_eq!(["a", "due"].map(|queue| count(&mut client, &mut cluster, queue)), expected);
    }
}

#[test]
fn a_new_epoch_of_the_former_primary_repeats_nothing() {
    let mut primary = Primary::new(&["a"]);
    primary.cluster.stream("s", &[]);
    ["a", "s"].iter().for_each(|queue| primary.publish(queue, ["kept"]));
    let promoted = point(&mut primary);
    ["a", "s"].iter().for_each(|queue| primary.publish(queue, ["1", "2"]));
    primary.author.epoch = 2;
    assert_eq!(Vec::from_iter(lost(&mut primary, &promoted).iter().map(Lost::count)), [2, 2]);
}

#[test]
fn a_cluster_with_an_older_member_refuses() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion(9); 3]);
    let error = cluster.admin(0, AdminAction::AppendLost { batch: LostBatch::default() }).unwrap_err();
    assert_eq!((error.kind, error.hint.as_str()), (AdminErrorKind::Conflict, "finish the upgrade first"));
}

#[test]
fn repacked_messages_are_restored_and_only_new_ones_count_as_lost() {
    for was_recovered in [false, true] {
        let mut primary = Primary::new(&["a"]);
        primary.compacted.push(A);
        let inherited = leave_survivors(&mut primary.cluster, 0..2);
        let promoted = point(&mut primary);
        let later = leave_survivors(&mut primary.cluster, 2..4);
        expect_repacked(&mut primary.cluster, 4);
        primary.author.epoch += u64::from(was_recovered);
        let batch = lost(&mut primary, &promoted)[0].batch(&BLIND, usize::MAX).unwrap();
        assert_eq!(Vec::from_iter(batch.messages.into_iter().map(|(_, it)| it.body)), later);

        let (all, last) = ([inherited, later].concat(), point(&mut primary));
        let (mut groups, reader) = read_groups(journal(&Files::default()).0, &primary.archive, &last, [A]).unwrap();
        let in_place = OpenQueue::archived(groups.get_mut(&A), QueueId(1), reader).read(0, usize::MAX).unwrap();
        assert_eq!(Vec::from_iter(in_place.into_iter().map(|it| it.message.body)), all);
        let (_, mut successor) = fail_over(&mut primary, 3);
        successor.lead(A, 2);
        assert_eq!(drain(&mut successor, "a"), Vec::from_iter(all.iter().map(|body| format!("{body}*"))));
    }
}
