//! Where replicas are and should be, while members join and leave.

use crate::support::*;
use holdfast_machines::field_table::Arguments;
use holdfast_machines::ids::{BootId, MemberId, RaftGroupId, ReplicaId, SessionId};
use holdfast_machines::meta::{
    ExpectedMember, MemberLifecycle, MetaCommand, MetaEffect, MetaMachine, MetaReply, NewMember, Placement,
    RaftGroupMetadata,
};
use holdfast_machines::{Machine, MachineVersion};
use std::collections::BTreeMap;

/// A cluster whose members are in the zones a, b, c, a, b. The boot id of member n is n * 100.
fn cluster(members: u64) -> Group<MetaMachine> {
    bootstrapped(members, 0, member)
}

fn member(n: u64) -> NewMember {
    let zone = ["a", "b", "c"][(n as usize - 1) % 3].to_owned();
    NewMember {
        uuid: format!("uuid-{n}"),
        name: format!("m{n}"),
        zone,
        address: format!("m{n}:5680"),
        boot: Some(BootId(n * 100)),
    }
}

fn ask(group: &mut Group<MetaMachine>, command: MetaCommand) -> MetaReply {
    let effects = group.send(BootId(100), vec![command]);
    let reply = effects.into_iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply, .. } => Some(reply),
        _ => None,
    });
    reply.expect("a reply")
}

fn refusal(group: &mut Group<MetaMachine>, command: MetaCommand) -> String {
    match ask(group, command) {
        MetaReply::Refused { refusal } => refusal.to_string(),
        other => panic!("not refused: {other:?}"),
    }
}

/// Declares a queue from member `near`, and returns its group.
fn declare(group: &mut Group<MetaMachine>, name: &str, near: u64) -> RaftGroupId {
    let session = SessionId { boot: BootId(near * 100), conn: 1 };
    let (vhost, name, arguments) = ("/".to_owned(), name.to_owned(), Arguments::default());
    let (durable, exclusive, auto_delete) = (true, false, false);
    let declare = MetaCommand::DeclareQueue { vhost, name, durable, exclusive, auto_delete, arguments, session };
    let MetaReply::QueueDeclared { queue, .. } = ask(group, declare) else { panic!("not declared") };
    match group.machine.queue(queue).expect("a queue").placement {
        Placement::Replicated { group } => group,
        Placement::Transient { .. } => panic!("transient"),
    }
}

fn info(group: &Group<MetaMachine>, id: RaftGroupId) -> &RaftGroupMetadata {
    group.machine.group(id).expect("a group")
}

fn replica(member: u64, generation: u32) -> ReplicaId {
    ReplicaId { member: MemberId(member), generation }
}

fn initial_voters(members: &[u64]) -> Vec<ReplicaId> {
    members.iter().map(|member| replica(*member, 0)).collect()
}

fn target(group: RaftGroupId, voters: &[u64], learners: &[u64]) -> MetaCommand {
    let ids = |list: &[u64]| list.iter().copied().map(MemberId).collect::<Vec<_>>();
    let preferred_leader = MemberId(voters.first().copied().unwrap_or(0));
    MetaCommand::SetTarget { group, voters: ids(voters), learners: ids(learners), preferred_leader }
}

fn record(group: RaftGroupId, voters: &[ReplicaId], learners: &[ReplicaId], changed_at: u64) -> MetaCommand {
    MetaCommand::SetReplicas { group, voters: voters.to_vec(), learners: learners.to_vec(), changed_at }
}

#[test]
fn only_new_replicas_get_new_generations() {
    let mut group = cluster(5);
    let id = declare(&mut group, "q", 1);
    assert_eq!(info(&group, id).voters, initial_voters(&[1, 2, 3]));
    assert!(info(&group, id).is_settled());
    assert_eq!(ask(&mut group, target(id, &[1, 2, 5], &[4])), MetaReply::Done);
    let wanted = info(&group, id).target.clone();
    assert_eq!(wanted.voters, [replica(1, 0), replica(2, 0), replica(5, 1)]);
    assert_eq!(wanted.learners, [replica(4, 2)]);
    assert_eq!(info(&group, id).voters, initial_voters(&[1, 2, 3]), "the group still has its old replicas");
    assert!(group.machine.unsettled().any(|unsettled| unsettled == id));
    let digest = group.machine.digest();
    group.lead(target(id, &[1, 2, 5], &[4]));
    assert_eq!(group.machine.digest(), digest, "the same target again changes nothing");
    ask(&mut group, record(id, &wanted.voters, &wanted.learners, 9));
    assert!(group.machine.unsettled().all(|unsettled| unsettled != id));
    group.reload();
}

#[test]
fn an_invalid_replica_target_is_refused() {
    let mut group = cluster(3);
    let id = declare(&mut group, "q", 1);
    let cases = [
        (target(id, &[], &[]), "needs a voter"),
        (target(id, &[1, 1], &[]), "named twice"),
        (target(id, &[1, 2], &[2]), "named twice"),
        (target(id, &[1, 9], &[]), "no member 9"),
        (target(RaftGroupId(77), &[1], &[]), "no group 77"),
    ];
    for (command, words) in cases {
        let text = refusal(&mut group, command);
        assert!(text.contains(words), "{text}");
    }
    let voters = vec![MemberId(1)];
    let foreign = MetaCommand::SetTarget { group: id, voters, learners: vec![], preferred_leader: MemberId(2) };
    assert!(refusal(&mut group, foreign).contains("cannot lead"));
}

#[test]
fn a_late_record_of_an_earlier_membership_is_ignored() {
    let mut group = cluster(4);
    let id = declare(&mut group, "q", 1);
    ask(&mut group, record(id, &initial_voters(&[1, 2]), &[], 20));
    ask(&mut group, record(id, &initial_voters(&[1, 2, 3]), &[], 10));
    assert_eq!(info(&group, id).voters, initial_voters(&[1, 2]));
}

#[test]
fn a_recorded_membership_may_skip_intermediate_steps() {
    let mut group = cluster(6);
    let id = declare(&mut group, "q", 1);
    assert_eq!(info(&group, id).voters, initial_voters(&[1, 2, 3]));
    ask(&mut group, target(id, &[4, 5, 6], &[]));
    let wanted = info(&group, id).target.voters.clone();
    ask(&mut group, record(id, &wanted, &[], 30));
    assert_eq!((&info(&group, id).voters, info(&group, id).changed_at), (&wanted, 30));
    assert!(group.machine.unsettled().all(|unsettled| unsettled != id), "there is nothing left to move");
}

#[test]
fn a_removed_replica_returns_only_with_a_new_generation() {
    let mut group = cluster(4);
    let id = declare(&mut group, "q", 1);
    ask(&mut group, target(id, &[1, 2, 4], &[]));
    // The target changes back after the group has removed member 3, but before the removal is recorded.
    ask(&mut group, target(id, &[1, 2, 3], &[]));
    assert_eq!(info(&group, id).target.voters, initial_voters(&[1, 2, 3]));
    ask(&mut group, record(id, &initial_voters(&[1, 2]), &[], 12));
    assert_eq!(info(&group, id).target.voters, [replica(1, 0), replica(2, 0), replica(3, 2)]);
}

#[test]
fn a_damaged_replica_is_renewed_once() {
    let mut group = cluster(3);
    let id = declare(&mut group, "q", 1);
    for _ in 0..2 {
        ask(&mut group, MetaCommand::RenewReplica { group: id, replica: replica(2, 0) });
    }
    assert_eq!(info(&group, id).target.voters, [replica(1, 0), replica(2, 1), replica(3, 0)]);
    assert_eq!(info(&group, id).voters, initial_voters(&[1, 2, 3]));
}

#[test]
fn all_members_follow_group_0_and_up_to_five_vote_in_it() {
    let group = cluster(7);
    let wanted = &info(&group, RaftGroupId::META).target;
    assert_eq!((wanted.voters.len(), wanted.learners.len()), (5, 2));
    assert_eq!(wanted.voters[0], replica(1, 0));
}

/// Members in these zones, one letter for each. As in a real cluster, each joins before it runs.
fn joined(version: MachineVersion, zones: &str) -> Group<MetaMachine> {
    let joining = |n: u64| NewMember {
        zone: zones[n as usize - 1..][..1].to_owned(),
        boot: member(n).boot.filter(|_| n == 1),
        ..member(n)
    };
    bootstrapped_in(MetaMachine::new().of_version(version), zones.len() as u64, 0, joining)
}

fn start_all(group: &mut Group<MetaMachine>, boot: u64) {
    for n in 2..=group.machine.members().count() as u64 {
        group.lead(MetaCommand::BootStarted { member: MemberId(n), boot: BootId(n * 100 + boot) });
    }
}

/// How many voters of group 0 each zone has, the most first.
fn voters_by_zone(group: &Group<MetaMachine>) -> Vec<usize> {
    let mut counts = BTreeMap::new();
    for voter in &info(group, RaftGroupId::META).target.voters {
        *counts.entry(&group.machine.member(voter.member).expect("a member").zone).or_default() += 1;
    }
    let mut counts: Vec<usize> = counts.into_values().collect();
    counts.sort_unstable_by(|a, b| b.cmp(a));
    counts
}

#[test]
fn no_zone_keeps_a_quorum_of_group_0_in_whatever_order_members_join() {
    for zones in ["abcaabbcc", "aaabbbccc", "abcaab", "aaabbc", "abccccab"] {
        let mut group = joined(MachineVersion::NEWEST, zones);
        start_all(&mut group, 0);
        assert_eq!(voters_by_zone(&group), [2, 2, 1], "{zones}");
        let spread = info(&group, RaftGroupId::META).target.clone();
        assert_eq!(spread.replicas().count(), zones.len(), "{zones}");
        start_all(&mut group, 1);
        assert_eq!(info(&group, RaftGroupId::META).target, spread, "{zones}: restarts move no vote");
    }
}

#[test]
fn the_voters_of_group_0_spread_when_zones_become_known() {
    let mut group = joined(MachineVersion::NEWEST, "???????");
    start_all(&mut group, 0);
    let labelled = |(n, zone): (u64, char)| ExpectedMember {
        name: member(n).name,
        address: member(n).address,
        zone: zone.to_string(),
    };
    group.lead(MetaCommand::SetExpected { expected: (1..).zip("aaabbcc".chars()).map(labelled).collect() });
    assert_eq!(voters_by_zone(&group), [2, 2, 1]);
}

#[test]
fn the_voters_of_group_0_spread_once_an_older_cluster_is_upgraded() {
    let mut group = joined(MachineVersion(12), "abcaabbcc");
    start_all(&mut group, 0);
    assert_eq!(voters_by_zone(&group), [3, 1, 1], "as older members choose");
    group.lead(MetaCommand::RaiseVersion { version: MachineVersion::METADATA_OVER_ZONES });
    assert_eq!(voters_by_zone(&group), [2, 2, 1]);
}

#[test]
fn a_member_with_replicas_cannot_be_removed() {
    let mut group = cluster(3);
    let id = declare(&mut group, "q", 1);
    let remove = MetaCommand::RemoveMember { member: MemberId(3) };
    assert!(refusal(&mut group, remove.clone()).contains("still holds a replica"));
    ask(&mut group, target(RaftGroupId::META, &[1, 2], &[]));
    ask(&mut group, target(id, &[1, 2], &[]));
    assert!(refusal(&mut group, remove.clone()).contains("still holds a replica"));
    ask(&mut group, record(id, &initial_voters(&[1, 2]), &[], 7));
    assert_eq!(ask(&mut group, remove), MetaReply::Done);
    assert_eq!(group.machine.members().count(), 2);
}

#[test]
fn a_retired_member_loses_its_replicas_and_gets_no_new_ones() {
    let mut group = cluster(5);
    let groups: Vec<RaftGroupId> = (1..=5).map(|near| declare(&mut group, &format!("q{near}"), near)).collect();
    assert_eq!(ask(&mut group, MetaCommand::RetireMember { member: MemberId(3) }), MetaReply::Done);
    for id in groups {
        let wanted = &info(&group, id).target;
        assert!(wanted.replica_on(MemberId(3)).is_none(), "group {id}");
        assert!(wanted.preferred_leader != MemberId(3) && wanted.voters.len() >= 3, "group {id}");
    }
    let late = declare(&mut group, "late", 3);
    assert!(!info(&group, late).concerns(MemberId(3)));
    assert!(group.machine.cluster().expect("a cluster").expected.iter().all(|expected| expected.name != "m3"));
}

/// Guards against this bug: a member that was to leave could not hand its queues over.
#[test]
fn a_retired_member_follows_group_0_until_its_replicas_are_gone() {
    let mut group = cluster(4);
    let id = declare(&mut group, "q", 3);
    assert!(info(&group, id).voters.contains(&replica(3, 0)));
    let retire = MetaCommand::RetireMember { member: MemberId(3) };
    ask(&mut group, retire.clone());
    let wanted = info(&group, RaftGroupId::META).target.clone();
    assert!(wanted.learners.iter().any(|learner| learner.member == MemberId(3)), "{wanted:?}");
    let settled = info(&group, id).target.voters.clone();
    ask(&mut group, record(id, &settled, &[], 9));
    ask(&mut group, retire);
    assert!(info(&group, RaftGroupId::META).target.replica_on(MemberId(3)).is_none());
}

#[test]
fn a_member_that_no_other_can_replace_cannot_be_retired() {
    let mut group = cluster(3);
    let id = declare(&mut group, "q", 1);
    let before = info(&group, id).clone();
    let text = refusal(&mut group, MetaCommand::RetireMember { member: MemberId(2) });
    assert!(text.contains("queue 'q' in vhost '/' would have 2 of the 3 replicas"), "{text}");
    assert_eq!(*info(&group, id), before);
    assert_eq!(group.machine.member(MemberId(2)).expect("a member").lifecycle, MemberLifecycle::Present);
    ask(&mut group, target(id, &[1, 2], &[]));
    assert_eq!(ask(&mut group, MetaCommand::RetireMember { member: MemberId(2) }), MetaReply::Done);
    assert_eq!(info(&group, id).target.voters, [replica(1, 0), replica(3, 0)]);
}

#[test]
fn a_member_whose_boot_was_declared_ended_is_not_added() {
    let mut group = cluster(3);
    group.lead(MetaCommand::BootEnded { boot: BootId(777) });
    let late = NewMember { uuid: "blank".into(), boot: Some(BootId(777)), ..member(2) };
    assert!(refusal(&mut group, MetaCommand::AddMember { member: late }).contains("declared over"));
    assert_eq!(group.machine.members().count(), 3, "a refusal changes nothing");
    assert_eq!(group.machine.member(MemberId(2)).expect("a member").lifecycle, MemberLifecycle::Present);
}

#[test]
fn a_blank_disk_takes_the_place_of_its_members_old_disk() {
    let mut group = cluster(3);
    let id = declare(&mut group, "q", 2);
    let blank = NewMember { uuid: "blank".into(), boot: None, ..member(2) };
    let admit = MetaCommand::AddMember { member: blank };
    assert_eq!(ask(&mut group, admit.clone()), MetaReply::MemberAdded { member: MemberId(4) });
    let digest = group.machine.digest();
    group.lead(admit);
    assert_eq!(group.machine.digest(), digest);
    let old = group.machine.member(MemberId(2)).expect("a member");
    assert_eq!((old.lifecycle, old.boot), (MemberLifecycle::Replaced { by: MemberId(4) }, None));
    let wanted = &info(&group, id).target;
    assert_eq!(wanted.voters, [replica(1, 0), replica(3, 0), replica(4, 1)]);
    assert_eq!(wanted.preferred_leader, MemberId(4));
    assert!(info(&group, RaftGroupId::META).target.replica_on(MemberId(2)).is_none());
    // The old disk comes back. Its member is recognised, and still counts as replaced.
    group.lead(MetaCommand::AddMember { member: member(2) });
    assert!(matches!(group.machine.member(MemberId(2)).expect("a member").lifecycle, MemberLifecycle::Replaced { .. }));
}
