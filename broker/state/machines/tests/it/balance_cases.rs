//! Which replicas and which leaderships of existing queues move to other members.

use crate::support::*;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, MemberId, RaftGroupId, ReplicaId, SessionId};
use holdfast_machines::meta::{
    ApplyTo, DiskUsage, MetaCommand, MetaMachine, NewMember, NewPolicy, PolicyKind, RaftGroupMetadata, Relocation,
};
use proptest::prelude::*;
use std::collections::BTreeMap;

/// Member `n`, which runs in this zone.
fn member(n: u64, zone: char) -> NewMember {
    let (uuid, name, address) = (format!("uuid-{n}"), format!("m{n}"), format!("m{n}:5680"));
    NewMember { uuid, name, zone: zone.to_string(), address, boot: Some(BootId(n * 100)) }
}

/// A cluster with members 1, 2, … in these zones.
pub fn cluster(zones: &str) -> Group<MetaMachine> {
    let zone = |n: u64| zones.chars().nth(n as usize - 1).expect("a zone");
    bootstrapped(zones.len() as u64, 3, |n| member(n, zone(n)))
}

pub fn join(group: &mut Group<MetaMachine>, n: u64, zone: char) {
    group.lead(MetaCommand::AddMember { member: member(n, zone) });
    settle(group);
}

pub fn declare(group: &mut Group<MetaMachine>, name: &str, near: u64, replicas: i64) {
    group.send(
        BootId(near * 100),
        vec![MetaCommand::DeclareQueue {
            vhost: "/".into(),
            name: name.into(),
            durable: true,
            exclusive: false,
            auto_delete: false,
            arguments: Arguments::from([("x-quorum-initial-group-size", Value::I64(replicas))]),
            session: SessionId { boot: BootId(near * 100), conn: 1 },
        }],
    );
}

/// Sets a policy that wants all queues to be led in these zones, in order of preference.
fn lead_in_zones(group: &mut Group<MetaMachine>, zones: &str) {
    let zones = Value::Array(zones.chars().map(|zone| Value::string(zone.to_string())).collect());
    let definition = Arguments::from([("queue-leader-zones", zones)]);
    let policy = NewPolicy { pattern: ".*".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    group.lead(MetaCommand::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "p".into(), policy });
}

pub fn queue_groups(group: &Group<MetaMachine>) -> Vec<(RaftGroupId, RaftGroupMetadata)> {
    group.machine.groups().filter(|(id, _)| *id != RaftGroupId::META).map(|(id, info)| (id, info.clone())).collect()
}

/// Records that every group has the replicas that it should have.
pub fn settle(group: &mut Group<MetaMachine>) {
    for id in group.machine.unsettled().collect::<Vec<_>>() {
        let info = group.machine.group(id).expect("it is not settled");
        let (voters, learners) = (info.target.voters.clone(), info.target.learners.clone());
        let changed_at = info.changed_at + 1;
        group.lead(MetaCommand::SetReplicas { group: id, voters, learners, changed_at });
    }
}

pub fn relocate(group: &mut Group<MetaMachine>, Relocation { group: id, from, to, .. }: &Relocation) {
    group.lead(MetaCommand::Relocate { group: *id, from: *from, to: *to });
}

/// Moves one replica at a time until none is left to move, and returns all moves.
fn rest(group: &mut Group<MetaMachine>) -> Vec<Relocation> {
    let mut all = Vec::new();
    loop {
        let next = group
            .machine
            .next_relocation(&DiskUsage::default())
            .expect("every member is there and every group settled");
        let Some(next) = next else { return all };
        relocate(group, &next);
        assert_eq!(group.machine.unsettled().count(), 1, "it was not refused: {next:?}");
        settle(group);
        all.push(next);
        assert!(all.len() < 10_000, "it comes to rest");
    }
}

/// Moves one leadership at a time until none is left to move, and returns all moves.
fn even_leaders_out(
    group: &mut Group<MetaMachine>,
    may_lead: &dyn Fn(RaftGroupId, MemberId) -> bool,
) -> Vec<Relocation> {
    let squares = |group: &Group<MetaMachine>| leaders(group).values().map(|led| led * led).sum::<usize>();
    let mut all = Vec::new();
    while let Some(next) = group
        .machine
        .next_leader_move(may_lead, &DiskUsage::default())
        .expect("every member is there and every group settled")
    {
        let before = squares(group);
        relocate(group, &next);
        assert!(squares(group) < before, "each brings members closer together, so it ends: {next:?}");
        relocate(group, &next);
        assert_eq!(group.machine.group(next.group).expect("it stays").target.preferred_leader, next.to, "a repeat");
        all.push(next);
    }
    all
}

/// The number of groups that each member should lead.
fn leaders(group: &Group<MetaMachine>) -> BTreeMap<u64, usize> {
    counts(group, |info| vec![info.target.preferred_leader])
}

fn counts(group: &Group<MetaMachine>, of: impl Fn(&RaftGroupMetadata) -> Vec<MemberId>) -> BTreeMap<u64, usize> {
    let mut counts: BTreeMap<u64, usize> = group.machine.members().map(|(id, _)| (id.0, 0)).collect();
    for (_, info) in queue_groups(group) {
        of(&info).into_iter().for_each(|member| *counts.entry(member.0).or_default() += 1);
    }
    counts
}

pub fn voters(info: &RaftGroupMetadata) -> Vec<MemberId> {
    info.voters.iter().map(|voter: &ReplicaId| voter.member).collect()
}

#[test]
fn a_joining_member_gets_its_share_of_replicas_and_leaders() {
    let mut group = cluster("aaa");
    for number in 0..24 {
        declare(&mut group, &format!("q{number}"), 1 + number % 3, 3);
    }
    join(&mut group, 4, 'a');
    assert_eq!(counts(&group, voters)[&4], 0);
    let moved = rest(&mut group);
    assert_eq!(counts(&group, voters), [(1, 18), (2, 18), (3, 18), (4, 18)].into());
    assert_eq!(moved.len(), 18, "none moves twice");
    assert!(moved[0].why.contains("'m4' 0"), "{}", moved[0].why);
    let leaders = counts(&group, |info| vec![info.target.preferred_leader]);
    assert!(leaders.values().all(|led| (5..=7).contains(led)), "{leaders:?}");
}

#[test]
fn replicas_spread_to_a_new_zone_before_members_are_balanced() {
    let mut group = cluster("aab");
    for number in 0..4 {
        declare(&mut group, &format!("q{number}"), 1, 3);
    }
    join(&mut group, 4, 'c');
    let moved = rest(&mut group);
    assert!(moved[..4].iter().all(|one| one.to == MemberId(4) && one.why.contains("zones")), "{moved:?}");
    for (id, info) in queue_groups(&group) {
        let members = voters(&info);
        assert!(members.contains(&MemberId(3)) && members.contains(&MemberId(4)), "group {id}: {members:?}");
    }
}

#[test]
fn rebalancing_respects_policies_and_waits_for_missing_members() {
    let mut group = cluster("aaa");
    for number in 0..12 {
        declare(&mut group, &format!("q{number}"), 1, 3);
    }
    let names = ["m1", "m2", "m3"].map(Value::string).to_vec();
    let definition = Arguments::from([("ha-mode", Value::string("nodes")), ("ha-params", Value::Array(names))]);
    let policy = NewPolicy { pattern: ".*".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "p".to_owned());
    group.lead(MetaCommand::PutPolicy { kind, vhost: vhost.clone(), name: name.clone(), policy });
    join(&mut group, 4, 'a');
    assert_eq!(rest(&mut group), []);
    group.lead(MetaCommand::DeletePolicy { kind, vhost, name });
    group.lead(MetaCommand::BootEnded { boot: BootId(200) });
    let why = group.machine.next_relocation(&DiskUsage::default()).expect_err("a member is missing").to_string();
    assert!(why.contains("'m2'"), "{why}");
    group.lead(MetaCommand::BootStarted { member: MemberId(2), boot: BootId(201) });
    let next = group.machine.next_relocation(&DiskUsage::default()).expect("all are there").expect("a move");
    relocate(&mut group, &next);
    let why = group.machine.next_relocation(&DiskUsage::default()).expect_err("one is on its way").to_string();
    assert!(why.contains("on their way"), "{why}");
    let before = group.machine.group(next.group).cloned();
    relocate(&mut group, &next);
    assert_eq!(group.machine.group(next.group).cloned(), before, "a repeat is refused");
}

#[test]
fn rebalancing_keeps_a_queue_in_its_leaders_preferred_zone() {
    let mut group = cluster("abc");
    lead_in_zones(&mut group, "c");
    for number in 0..12 {
        declare(&mut group, &format!("q{number}"), 1, 2);
    }
    settle(&mut group);
    join(&mut group, 4, 'd');
    let moved = rest(&mut group);
    assert!(counts(&group, voters)[&4] > 0, "the new member gets replicas: {moved:?}");
    for (id, info) in queue_groups(&group) {
        assert_eq!(info.target.preferred_leader, MemberId(3), "group {id}: {:?}", info.target);
    }
    let (id, info) = queue_groups(&group).into_iter().next().expect("twelve queues");
    let to =
        group.machine.members().map(|(id, _)| id).find(|member| !info.concerns(*member)).expect("two replicas of four");
    relocate(&mut group, &Relocation { group: id, from: MemberId(3), to, why: String::new() });
    assert_eq!(group.machine.group(id).expect("it is there").target, info.target, "asked for by hand, it is refused");
}

#[test]
fn leaders_are_balanced_over_all_members_that_can_lead() {
    let anybody = |_, _| true;
    let mut group = cluster("aaa");
    for number in 0..30 {
        declare(&mut group, &format!("q{number}"), 1, 3);
    }
    settle(&mut group);
    assert_eq!(leaders(&group), [(1, 30), (2, 0), (3, 0)].into());
    let moved = even_leaders_out(&mut group, &|_, member| member != MemberId(3));
    assert_eq!((leaders(&group), moved.len()), ([(1, 15), (2, 15), (3, 0)].into(), 15), "member 3 cannot lead now");
    assert_eq!(moved[0].why, "evens leaders out: 'm1' leads 30 groups, 'm2' 0");
    assert_eq!(even_leaders_out(&mut group, &anybody).len(), 10);
    assert_eq!(leaders(&group), [(1, 10), (2, 10), (3, 10)].into());
    group.lead(MetaCommand::BootEnded { boot: BootId(200) });
    let why =
        group.machine.next_leader_move(&anybody, &DiskUsage::default()).expect_err("a member is missing").to_string();
    assert!(why.contains("'m2'"), "{why}");
}

#[test]
fn leaders_are_balanced_within_their_preferred_zones() {
    let mut group = cluster("abb");
    lead_in_zones(&mut group, "b");
    for number in 0..12 {
        declare(&mut group, &format!("q{number}"), 2, 3);
    }
    settle(&mut group);
    even_leaders_out(&mut group, &|_, _| true);
    assert_eq!(leaders(&group), [(1, 0), (2, 6), (3, 6)].into());
    let id = queue_groups(&group)[0].0;
    let from = group.machine.group(id).expect("it is there").target.preferred_leader;
    relocate(&mut group, &Relocation { group: id, from, to: MemberId(1), why: String::new() });
    assert_eq!(group.machine.group(id).expect("it is there").target.preferred_leader, from, "it is refused");
}

/// Regression: queues that were declared while the member of their preferred zone was down stayed with another leader
/// for ever.
#[test]
fn leaders_return_to_their_preferred_zone_with_its_member() {
    let mut group = cluster("abc");
    lead_in_zones(&mut group, "cb");
    for away in [2, 3] {
        group.lead(MetaCommand::BootEnded { boot: BootId(away * 100) });
    }
    for number in 0..3 {
        declare(&mut group, &format!("q{number}"), 1, 3);
    }
    settle(&mut group);
    for back in [2, 3] {
        group.lead(MetaCommand::BootStarted { member: MemberId(back), boot: BootId(back * 100 + 1) });
    }
    assert_eq!(leaders(&group), [(1, 3), (2, 0), (3, 0)].into());
    let give_all = |group: &mut Group<MetaMachine>, may_lead: &dyn Fn(RaftGroupId, MemberId) -> bool| {
        for _ in 0..3 {
            let next = group
                .machine
                .next_leader_move(may_lead, &DiskUsage::default())
                .expect("every member is there")
                .expect("one is misplaced");
            assert!(next.why.contains("zone"), "{next:?}");
            relocate(group, &next);
        }
        assert_eq!(group.machine.next_leader_move(may_lead, &DiskUsage::default()), Ok(None));
    };
    give_all(&mut group, &|_, member| member != MemberId(3));
    assert_eq!(leaders(&group), [(1, 0), (2, 3), (3, 0)].into(), "the second zone, while the first cannot lead");
    give_all(&mut group, &|_, _| true);
    assert_eq!(leaders(&group), [(1, 0), (2, 0), (3, 3)].into());
}

/// How many pairs of a group's replicas share a zone; 0 is best.
fn crowd(group: &Group<MetaMachine>, info: &RaftGroupMetadata) -> usize {
    let zone = |member: MemberId| group.machine.member(member).map(|info| info.zone.clone());
    let zones: Vec<_> = voters(info).into_iter().map(zone).collect();
    zones.iter().enumerate().map(|(at, zone)| zones[..at].iter().filter(|other| *other == zone).count()).sum()
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn rebalancing_ends_from_any_state_without_crowding_a_zone(
        zones in "[abc]{3,6}",
        queues in prop::collection::vec((1..4u64, 1..6i64, prop::collection::vec(1..7u64, 1..5)), 1..30),
        late in prop::collection::vec("[abcd]", 0..3),
    ) {
        let mut group = cluster(&zones);
        for (number, (near, replicas, _)) in queues.iter().enumerate() {
            declare(&mut group, &format!("q{number}"), *near, *replicas);
        }
        // The replicas start on random members. Some queues start with fewer replicas than they should have.
        for ((id, _), (.., places)) in queue_groups(&group).into_iter().zip(&queues) {
            let mut voters: Vec<MemberId> = places.iter().map(|n| MemberId(1 + n % zones.len() as u64)).collect();
            voters.sort_unstable();
            voters.dedup();
            let preferred_leader = voters[0];
            group.lead(MetaCommand::SetTarget { group: id, voters, learners: vec![], preferred_leader });
        }
        settle(&mut group);
        for (number, zone) in late.iter().enumerate() {
            let n = (zones.len() + number) as u64 + 1;
            join(&mut group, n, zone.chars().next().expect("one"));
        }
        let members = group.machine.members().count();
        let lacks_voters = |info: &RaftGroupMetadata, declared: i64| info.voters.len() < (declared as usize).min(members);
        let before = queue_groups(&group);
        let lacking = before.iter().zip(&queues).filter(|((_, info), (_, declared, _))| lacks_voters(info, *declared));
        let short: Vec<RaftGroupId> = lacking.map(|((id, _), _)| *id).collect();
        let moved = rest(&mut group);
        let total: usize = before.iter().map(|(_, info)| info.voters.len()).sum();
        prop_assert!(moved.len() <= 2 * total, "{} moves of {total} replicas", moved.len());
        even_leaders_out(&mut group, &|_, _| true);
        let leaders = leaders(&group);
        for (id, info) in queue_groups(&group).into_iter().filter(|(id, _)| !short.contains(id)) {
            let leads = |member: MemberId| leaders[&member.0];
            let min = voters(&info).into_iter().map(leads).min().expect("it has voters");
            prop_assert!(leads(info.target.preferred_leader) < min + 2, "group {id} could be led elsewhere: {leaders:?}");
        }
        prop_assert_eq!(rest(&mut group), [], "new leaders give no reason to move replicas");
        for ((id, old), (_, declared, _)) in before.iter().zip(&queues) {
            let new = group.machine.group(*id).expect("it stays");
            prop_assert_eq!(old.voters.len(), new.voters.len());
            prop_assert!(crowd(&group, new) <= crowd(&group, old), "group {}", id);
            if lacks_voters(old, *declared) {
                prop_assert_eq!(old, new);
            }
        }
    }
}

/// Regression: replicas moved only to spread over zones, or to balance members. If the queue had no replica in its
/// preferred zone, it was led elsewhere for ever.
#[test]
fn a_queue_moves_to_its_leaders_preferred_zone_when_it_has_members() {
    let mut group = cluster("abc");
    lead_in_zones(&mut group, "d");
    for number in 0..3 {
        declare(&mut group, &format!("q{number}"), 1, 2);
    }
    settle(&mut group);
    group.lead(MetaCommand::AddMember { member: NewMember { boot: None, ..member(4, 'd') } });
    group.lead(MetaCommand::BootStarted { member: MemberId(4), boot: BootId(400) });
    settle(&mut group);
    let moved = rest(&mut group);
    assert!(moved[0].why.contains("a policy wants its leader"), "{moved:?}");
    while let Some(next) =
        group.machine.next_leader_move(&|_, _| true, &DiskUsage::default()).expect("every member is there")
    {
        relocate(&mut group, &next);
    }
    assert_eq!(leaders(&group), [(1, 0), (2, 0), (3, 0), (4, 3)].into());
}
