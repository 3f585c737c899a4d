//! How many members vote in the metadata group, and which.

use holdfast_engine::admin::{AdminAction, AdminReply, ExpectedMember};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

use crate::test_cluster::Cluster;

/// The members `m0`, `m1` and so on, with a letter for the zone of each.
fn in_zones(zones: &str) -> Vec<ExpectedMember> {
    let member = |(at, zone): (usize, char)| ExpectedMember {
        name: format!("m{at}"),
        address: format!("m{at}:5680"),
        zone: zone.into(),
    };
    zones.chars().enumerate().map(member).collect()
}

/// A cluster of these members. Further processes, up to five in all, wait with blank disks.
fn cluster_in(zones: &str) -> Cluster {
    let mut cluster = Cluster::blank(5);
    assert_eq!(cluster.bootstrap_of("c1", in_zones(zones)), Ok(AdminReply::Done));
    cluster.wait("they are ready", |cluster| (0..zones.len()).all(|at| cluster.member(at).ready()));
    cluster.run(Duration::from_secs(2));
    cluster
}

fn grow_to(cluster: &mut Cluster, zones: &str) {
    assert_eq!(cluster.admin(0, AdminAction::PutMembers { members: in_zones(zones) }), Ok(AdminReply::Done));
    cluster.wait("the last one is ready", |cluster| cluster.member(zones.len() - 1).ready());
    cluster.run(Duration::from_secs(5));
}

/// The names of the voters, as the first member knows them.
fn voters(cluster: &Cluster) -> Vec<String> {
    let host = cluster.member(0).host().expect("it has joined");
    let (meta, status) = (host.machine(RaftGroupId::META).and_then(|it| it.meta()), host.status(RaftGroupId::META));
    let name = |member| meta.and_then(|meta| meta.member(member)).expect("a member").name.clone();
    let mut names: Vec<String> = status.expect("a replica").voters.iter().map(|voter| name(voter.member)).collect();
    names.sort();
    names
}

fn expect_confirms(cluster: &mut Cluster) {
    cluster.run(Duration::from_secs(5));
    assert!(cluster.member(0).has_lease(), "the voters are {:?}", voters(cluster));
    let mut client = cluster.client(0);
    client.confirm_select(cluster);
    client.append(cluster, "q", 0..1);
}

/// Regression: the metadata had four voters, of which two were too few. In the second case, the successor would spread
/// the voters better if it took the vote of a healthy member.
#[test]
fn two_healthy_members_go_on_if_the_successor_of_a_dead_third_fails_too() {
    for zones in ["abcc", "aabc"] {
        let mut cluster = cluster_in(&zones[..3]);
        cluster.client(0).declare(&mut cluster, "q");
        cluster.kill(2);
        cluster.run(Duration::from_secs(12));
        grow_to(&mut cluster, zones);
        cluster.kill(3);
        expect_confirms(&mut cluster);
    }
}

#[test]
fn two_healthy_members_go_on_if_a_second_successor_fails_too() {
    let mut cluster = cluster_in("abc");
    cluster.client(0).declare(&mut cluster, "q");
    cluster.kill(2);
    for zones in ["abcc", "abccc"] {
        cluster.run(Duration::from_secs(12));
        grow_to(&mut cluster, zones);
        cluster.kill(zones.len() - 1);
    }
    expect_confirms(&mut cluster);
}

#[test]
fn a_successor_is_a_learner_until_it_takes_the_vote_of_the_member_that_leaves() {
    let mut cluster = cluster_in("abc");
    cluster.kill(2);
    grow_to(&mut cluster, "abcc");
    assert_eq!(voters(&cluster), ["m0", "m1", "m2"]);
    assert_eq!(cluster.admin(0, AdminAction::RemoveMember { name: "m2".into() }), Ok(AdminReply::Done));
    cluster.wait("the successor votes", |cluster| voters(cluster) == ["m0", "m1", "m3"]);
}

#[test]
fn four_members_have_three_voters_in_three_zones_and_five_have_five() {
    let mut cluster = cluster_in("aab");
    grow_to(&mut cluster, "aabc");
    assert_eq!(voters(&cluster), ["m0", "m2", "m3"]);
    assert!(
        (0..4)
            .map(|at| cluster.member(at).health())
            .all(|it| it.zone_fault_tolerant && it.groups.under_replicated == 0)
    );
    grow_to(&mut cluster, "aabcb");
    assert_eq!(voters(&cluster).len(), 5);
}

#[test]
fn the_voters_that_stay_of_five_are_those_that_run() {
    let mut cluster = cluster_in("abcaa");
    cluster.kill(1);
    cluster.run(Duration::from_secs(12));
    assert_eq!(cluster.admin(0, AdminAction::RemoveMember { name: "m4".into() }), Ok(AdminReply::Done));
    cluster.wait("three vote", |cluster| voters(cluster) == ["m0", "m2", "m3"]);
    cluster.restart(1, |_| ());
    cluster.wait("they are in three zones", |cluster| voters(cluster) == ["m0", "m1", "m2"]);
}

#[test]
fn four_voters_become_three_after_an_upgrade() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion(13); 4]);
    cluster.wait("all four vote", |cluster| voters(cluster).len() == 4);
    for at in 0..4 {
        assert_eq!(voters(&cluster).len(), 4);
        cluster.restart_as(at, MachineVersion::NEWEST);
        cluster.wait("it is back", |cluster| cluster.member(at).ready());
    }
    cluster.run(Duration::from_secs(30));
    cluster.wait("three vote", |cluster| voters(cluster).len() == 3);
}
