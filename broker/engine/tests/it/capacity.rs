//! Placement by the sizes of replicas and volumes. Members 0 and 3 share a zone.

use crate::test_cluster::Cluster;
use holdfast_engine::admin::{AdminAction, AdminError, AdminErrorKind, AdminReply, ExpectedMember, RebalanceReport};
use holdfast_engine::{Input, ResourceUsage};
use holdfast_journal::{MaintenanceReport, Space};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::Duration;

fn expected(count: usize) -> Vec<ExpectedMember> {
    let zone = |at: usize| format!("zone-{}", if at < 3 { at } else { 0 });
    (0..count)
        .map(|at| ExpectedMember { name: format!("m{at}"), address: format!("m{at}:5680"), zone: zone(at) })
        .collect()
}

/// The member's volume has 20 MiB, and its alarm begins below 1 MiB.
fn set_free(cluster: &mut Cluster, at: usize, mib: u64) {
    let space =
        Space { total_bytes: 20 << 20, free_bytes: mib << 20, limit_bytes: 1 << 20, low: mib < 1, ..Space::default() };
    cluster.input(at, Input::Maintenance(MaintenanceReport { space: Some(space), ..MaintenanceReport::default() }));
}

fn run(cluster: &mut Cluster, seconds: u64) {
    cluster.run(Duration::from_secs(seconds));
}

enum Data {
    Streams,
    Backlogs,
    /// Instead of two groups of 2 MiB, eight of half a MiB.
    SmallBacklogs,
}

/// Three members with four empty queues, and then two groups of 2 MiB. Others have just joined, with this free space.
fn grown(data: Data, free_mib: &[Option<u64>]) -> Cluster {
    let mut cluster = Cluster::blank(3 + free_mib.len());
    assert_eq!(cluster.bootstrap_of("c1", expected(3)), Ok(AdminReply::Done));
    cluster.wait("three are ready", |cluster| (0..3).all(|at| cluster.member(at).ready()));
    let mut client = cluster.client(1);
    client.confirm_select(&mut cluster);
    (0..4).for_each(|number| _ = client.declare(&mut cluster, &format!("empty{number}")));
    let groups = if matches!(data, Data::SmallBacklogs) { 8 } else { 2 };
    for name in ["one", "two", "3", "4", "5", "6", "7", "8"].into_iter().take(groups) {
        match data {
            Data::Streams => _ = cluster.stream(name, &[]),
            Data::Backlogs | Data::SmallBacklogs => _ = cluster.client(0).declare(&mut cluster, name),
        }
        (0..64 / groups).for_each(|_| client.publish(&mut cluster, name, &"x".repeat(64 << 10)));
    }
    client.wait_confirmed(&mut cluster, 64);
    let members = expected(cluster.size());
    assert_eq!(cluster.admin(0, AdminAction::PutMembers { members }), Ok(AdminReply::Done));
    cluster.wait("all are ready", |cluster| (0..cluster.size()).all(|at| cluster.member(at).ready()));
    for (at, mib) in [Some(16); 3].iter().chain(free_mib).enumerate() {
        mib.iter().for_each(|mib| set_free(&mut cluster, at, *mib));
    }
    run(&mut cluster, 5);
    cluster
}

/// The MiB on a member, as member 1 knows them.
fn held(cluster: &Cluster, at: usize) -> Option<u64> {
    cluster.member(1).health().data.iter().find(|it| it.member == format!("m{at}")).map(|it| it.replica_bytes >> 20)
}

fn meta(cluster: &Cluster) -> &MetaMachine {
    cluster.member(1).host().and_then(|host| host.machine(RaftGroupId::META)?.meta()).expect("metadata")
}

fn ask_coordinator(cluster: &mut Cluster, action: AdminAction) -> Result<AdminReply, AdminError> {
    cluster.wait("the metadata has a leader", |cluster| cluster.leader_of(RaftGroupId::META).is_some());
    cluster.admin(cluster.leader_of(RaftGroupId::META).expect("led"), action)
}

fn report(cluster: &mut Cluster) -> RebalanceReport {
    let Ok(AdminReply::Rebalance(report)) = ask_coordinator(cluster, AdminAction::Rebalance) else {
        panic!("no report")
    };
    *report
}

fn remove_first(cluster: &mut Cluster) -> Result<AdminReply, AdminError> {
    ask_coordinator(cluster, AdminAction::RemoveMember { name: "m0".into() })
}

fn wait_until_removed(cluster: &mut Cluster) {
    cluster.wait("it is removed", |cluster| meta(cluster).member(MemberId(1)).is_none());
}

#[test]
fn a_new_member_gets_its_share_of_the_bytes() {
    let mut cluster = grown(Data::Streams, &[Some(20)]);
    cluster.wait("the move is announced", |cluster| cluster.member(2).health().bytes_to_move >= Some(2 << 20));
    run(&mut cluster, 90);
    assert_eq!((held(&cluster, 0), held(&cluster, 3)), (Some(2), Some(2)));
    assert_eq!(cluster.member(2).health().bytes_to_move, Some(0));
    assert_eq!(report(&mut cluster).replicas, "replicas are spread evenly");
}

#[test]
fn a_backlog_moves_only_once_it_has_lasted() {
    let mut cluster = grown(Data::Backlogs, &[Some(20)]);
    run(&mut cluster, 280);
    assert_eq!(held(&cluster, 3), Some(0));
    run(&mut cluster, 50);
    assert_eq!(held(&cluster, 3), Some(2));
}

#[test]
fn a_member_with_a_disk_alarm_loses_replicas_and_gets_no_new_one() {
    let mut cluster = grown(Data::Backlogs, &[Some(20)]);
    set_free(&mut cluster, 0, 0);
    run(&mut cluster, 5);
    cluster.client(0).declare(&mut cluster, "new");
    assert!(!meta(&cluster).group(RaftGroupId(7)).expect("the new group").concerns(MemberId(1)));
    run(&mut cluster, 60);
    assert_eq!((held(&cluster, 0), held(&cluster, 3)), (Some(0), Some(4)));
}

#[test]
fn a_removal_that_does_not_fit_is_rejected_with_the_missing_bytes() {
    let mut cluster = grown(Data::Streams, &[Some(4)]);
    let error = remove_first(&mut cluster).expect_err("no space");
    assert!(error.kind == AdminErrorKind::Conflict && error.error.contains("'m3' lacks 2 MiB"), "{error:?}");
    let rejected = report(&mut cluster);
    assert_eq!((rejected.leaving.len(), rejected.shortages[0].volume_bytes), (0, 20 << 20));
    set_free(&mut cluster, 3, 6);
    run(&mut cluster, 2);
    assert_eq!(remove_first(&mut cluster), Ok(AdminReply::Done));
    wait_until_removed(&mut cluster);
    assert_eq!((held(&cluster, 3), report(&mut cluster).shortages), (Some(4), vec![]));
}

#[test]
fn what_replicas_take_besides_their_messages_must_fit_too() {
    let mut cluster = grown(Data::Streams, &[Some(6)]);
    (0..3).for_each(|at| {
        cluster.input(at, Input::Usage(ResourceUsage { live_bytes: 8 << 20, ..ResourceUsage::default() }))
    });
    run(&mut cluster, 2);
    let error = remove_first(&mut cluster).expect_err("no space");
    assert!(error.error.contains("'m3' lacks 4 MiB"), "{error:?}");
}

#[test]
fn replicas_that_do_not_fit_go_to_another_member() {
    // Neither is preferred, since both are nearly full.
    let mut cluster = grown(Data::Streams, &[Some(2), Some(2)]);
    cluster.kill(0);
    run(&mut cluster, 7);
    assert_eq!((held(&cluster, 0), remove_first(&mut cluster)), (None, Ok(AdminReply::Done)));
    run(&mut cluster, 20);
    let waiting = report(&mut cluster);
    assert_eq!((waiting.unsettled, waiting.shortages.len()), (2, 2), "the empty queues are repaired: {waiting:#?}");
    assert!(waiting.moves[0].why.contains("lacks 2 MiB"), "{waiting:#?}");
    set_free(&mut cluster, 4, 10);
    wait_until_removed(&mut cluster);
    assert_eq!((held(&cluster, 3), held(&cluster, 4)), (Some(0), Some(4)));
    assert_eq!(report(&mut cluster).shortages, []);
}

#[test]
fn small_replicas_must_fit_together() {
    let mut cluster = grown(Data::SmallBacklogs, &[Some(1)]);
    cluster.kill(0);
    run(&mut cluster, 7);
    assert_eq!(remove_first(&mut cluster), Ok(AdminReply::Done));
    run(&mut cluster, 20);
    assert_eq!((held(&cluster, 3), report(&mut cluster).shortages.len()), (Some(0), 1));
    set_free(&mut cluster, 3, 10);
    wait_until_removed(&mut cluster);
}

#[test]
fn an_unknown_volume_stops_removals_and_balancing_but_only_delays_a_repair() {
    let mut cluster = grown(Data::Streams, &[None]);
    run(&mut cluster, 40);
    let error = remove_first(&mut cluster).expect_err("it may not fit");
    for said in [error.error, report(&mut cluster).replicas] {
        assert!(said.contains("'m3' has not reported"), "{said}");
    }
    cluster.kill(0);
    run(&mut cluster, 3);
    assert_eq!(remove_first(&mut cluster), Ok(AdminReply::Done));
    run(&mut cluster, 12);
    assert_eq!(held(&cluster, 3), Some(0));
    wait_until_removed(&mut cluster);
    assert_eq!(cluster.events.iter().filter(|event| event.contains("although it may not fit")).count(), 2);
}

#[test]
fn sizes_are_reported_page_by_page() {
    let mut cluster = Cluster::ready(2);
    let mut client = cluster.client(0);
    (0..1002).for_each(|number| client.declare_with_one_replica(&mut cluster, &format!("q{number}")));
    for name in ["q0", "q999", "q1000"] {
        (0..16).for_each(|_| client.publish(&mut cluster, name, &"x".repeat(64 << 10)));
    }
    for left in [3, 3, 2] {
        if left == 2 {
            let deletion = AdminAction::DeleteQueue { vhost: "/".into(), name: "q1000".into() };
            assert_eq!(cluster.admin(0, deletion), Ok(AdminReply::Done));
        }
        run(&mut cluster, 3);
        assert_eq!(held(&cluster, 0), Some(left));
    }
}

#[test]
fn nothing_is_reported_beside_an_earlier_release() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion(11), MachineVersion::NEWEST, MachineVersion::NEWEST]);
    (0..3).for_each(|at| set_free(&mut cluster, at, 8 * at as u64));
    run(&mut cluster, 5);
    assert!(cluster.member(0).health().data.is_empty() && meta(&cluster).full_members().is_empty());
}
