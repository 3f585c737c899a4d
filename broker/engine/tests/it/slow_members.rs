//! Where leaders go while a member reports a slow disk. The simulator has members that really are slow.

use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_engine::{Input, ResourceUsage};
use holdfast_machines::MachineVersion;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

use crate::test_cluster::Cluster;

fn run(cluster: &mut Cluster, seconds: u64, slow: &[usize]) {
    for _ in 0..seconds {
        for at in 0..cluster.size() {
            let write_us = if slow.contains(&at) { 50_000 } else { 400 };
            cluster.input(at, Input::Usage(ResourceUsage { writes: 20, write_us, ..ResourceUsage::default() }));
        }
        cluster.run(Duration::from_secs(1));
    }
}

/// Member 0 leads them, and the metadata.
fn with_queues(mut cluster: Cluster, queues: u64) -> Cluster {
    let mut client = cluster.client(0);
    for queue in 0..queues {
        client.declare(&mut cluster, &format!("q{queue}"));
    }
    cluster
}

/// How many queues each member leads.
fn shares(cluster: &Cluster) -> Vec<usize> {
    let leaders: Vec<usize> = (1..).map_while(|group| cluster.leader_of(RaftGroupId(group))).collect();
    (0..cluster.size()).map(|at| leaders.iter().filter(|leader| **leader == at).count()).collect()
}

fn named_by(cluster: &Cluster, at: usize) -> Vec<String> {
    cluster.member(at).health().slow_members.into_iter().map(|slow| slow.member).collect()
}

#[test]
fn a_slow_member_spreads_its_leaderships_and_is_named_until_it_is_down() {
    let mut cluster = with_queues(Cluster::ready(3), 150);
    run(&mut cluster, 7, &[0]);
    assert_eq!(shares(&cluster), [0, 75, 75]);
    assert_ne!(cluster.leader_of(RaftGroupId::META), Some(0));
    assert_eq!([0, 1, 2].map(|at| named_by(&cluster, at)), [["m0"]; 3]);
    assert_eq!([0, 1].map(|at| cluster.member(at).metrics().slow.map(|it| it.name())), [Some("disk"), None]);
    let warning = "slow (disk) and transfers its leaderships: a write takes 50.0 ms, compared with 0.4 ms";
    assert_eq!(cluster.events.iter().filter(|event| event.contains(warning)).count(), 1);
    cluster.kill(0);
    run(&mut cluster, 12, &[]);
    assert!(named_by(&cluster, 1).is_empty());
}

#[test]
fn a_preferred_zone_gets_its_leaders_back_only_after_the_recovery_and_slowly() {
    let mut cluster = with_queues(Cluster::ready(3), 8);
    let zones = Value::Array(vec![Value::string("zone-0"), Value::string("zone-2")]);
    let definition = Arguments::from([("queue-leader-zones", zones)]);
    let policy = NewPolicy { pattern: ".*".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "p".to_owned());
    assert_eq!(cluster.admin(0, AdminAction::PutPolicy { kind, vhost, name, policy }), Ok(AdminReply::Done));
    run(&mut cluster, 15, &[]);
    run(&mut cluster, 50, &[0]);
    run(&mut cluster, 28, &[]);
    assert_eq!(shares(&cluster), [0, 0, 8]);
    assert_eq!(cluster.member(2).host().map(|host| host.term(RaftGroupId(1))), Some(2));
    run(&mut cluster, 10, &[]);
    assert!((1..=5).contains(&shares(&cluster)[0]), "{:?}", shares(&cluster));
    run(&mut cluster, 30, &[]);
    assert_eq!(shares(&cluster), [8, 0, 0]);
}

#[test]
fn a_slow_member_gets_no_leader_by_a_declaration_a_transfer_or_a_drain() {
    let mut cluster = Cluster::ready(3);
    run(&mut cluster, 7, &[0]);
    let mut cluster = with_queues(cluster, 8);
    run(&mut cluster, 2, &[0]);
    assert_eq!(shares(&cluster), [0, 4, 4]);
    (1..=8).for_each(|group| cluster.lead(RaftGroupId(group), 1));
    let rejected = cluster.admin(1, AdminAction::Transfer { group: RaftGroupId(1), to: "m0".into() });
    assert!(rejected.is_err_and(|it| it.error.contains("'m0' is slow")));
    assert!(cluster.admin(1, AdminAction::DrainLeaders { deadline_ms: 5_000 }).is_ok());
    assert_eq!(shares(&cluster), [0, 0, 8]);
}

#[test]
fn a_slow_member_still_votes() {
    let mut cluster = with_queues(Cluster::ready(3), 1);
    run(&mut cluster, 7, &[0]);
    cluster.kill(2);
    run(&mut cluster, 15, &[0]);
    let mut client = cluster.client(1);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q0", "needs the slow disk");
    client.wait_confirmed(&mut cluster, 1);
    assert_eq!(shares(&cluster), [0, 1, 0]);
}

#[test]
fn leaders_leave_members_that_turn_slow_in_turn_or_together() {
    let mut cluster = with_queues(Cluster::ready(3), 4);
    for slow in 0..3 {
        run(&mut cluster, 10, &[slow]);
        assert_eq!(shares(&cluster)[slow], 0);
    }
    let mut cluster = with_queues(Cluster::ready(5), 6);
    run(&mut cluster, 2, &[0]);
    run(&mut cluster, 8, &[0, 1]);
    assert_eq!(shares(&cluster)[..2], [0, 0]);
}

#[test]
fn leaders_stay_if_the_setting_is_off_or_a_member_is_too_old() {
    let mut off = Cluster::blank(3);
    off.avoids_slow_members = false;
    off.settle();
    off.kill(0);
    off.restart(0, |_| {});
    let mut mixed = Cluster::ready_of(vec![MachineVersion(10); 3]);
    mixed.restart_as(0, MachineVersion::NEWEST);
    mixed.wait("it is back", |cluster| cluster.member(0).ready());
    for cluster in [off.bootstrapped(), mixed] {
        let mut cluster = with_queues(cluster, 1);
        run(&mut cluster, 15, &[0]);
        assert_eq!((shares(&cluster), named_by(&cluster, 0)), (vec![1, 0, 0], vec![]));
    }
}

#[test]
fn turning_the_detection_off_live_clears_a_finding() {
    let mut cluster = with_queues(Cluster::ready(3), 1);
    for is_on in [true, false, true] {
        cluster.reconfigure(|live| live.avoids_slow_members = is_on);
        run(&mut cluster, 7, &[0]);
        assert_eq!(named_by(&cluster, 1).len(), usize::from(is_on));
    }
}
