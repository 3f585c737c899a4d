//! Which members lead groups and hold replicas, where no policy decides this.

use std::collections::BTreeMap;

use crate::test_cluster::{Client, Cluster};
use holdfast_engine::admin::{AdminAction, AdminReply, ExpectedMember, MoveState, RebalanceReport};
use holdfast_journal::Corruption;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

fn report(cluster: &mut Cluster) -> RebalanceReport {
    let coordinator = cluster.leader_of(RaftGroupId::META).expect("led");
    match cluster.admin(coordinator, AdminAction::Rebalance) {
        Ok(AdminReply::Rebalance(report)) => *report,
        other => panic!("{other:?} instead of a report"),
    }
}

/// For each member: how many queues have a voter on it, and how many it leads.
fn shares(cluster: &Cluster, queues: u64) -> (Vec<usize>, Vec<usize>) {
    let (mut voters, mut leaders) = (vec![0; 4], vec![0; 4]);
    for group in (1..=queues).map(RaftGroupId) {
        let Some(leader) = cluster.leader_of(group) else { continue };
        let status = cluster.member(leader).host().and_then(|host| host.status(group)).expect("it leads");
        leaders[leader] += 1;
        status.voters.iter().for_each(|voter| voters[voter.member.0 as usize - 1] += 1);
    }
    (voters, leaders)
}

fn expected(members: usize) -> Vec<ExpectedMember> {
    let expected = |at| ExpectedMember { name: format!("m{at}"), address: format!("m{at}:5680"), zone: String::new() };
    (0..members).map(expected).collect()
}

/// Publishes a message to each of the queues, through the first three members in turn.
fn publish(cluster: &mut Cluster, clients: &mut [Client], queues: u64, text: &str) {
    for queue in 0..queues as usize {
        clients[queue % 3].publish(cluster, &format!("q{queue}"), text);
    }
}

/// Three members with `queues` queues of one message each, to which a fourth member was just added. Also returns a
/// client on each of the three.
fn joined_by_a_fourth(queues: u64, text: &str) -> (Cluster, Vec<Client>) {
    let mut cluster = Cluster::blank(4);
    assert_eq!(cluster.bootstrap_of("c1", expected(3)), Ok(AdminReply::Done));
    cluster.wait("three are ready", |cluster| (0..3).all(|at| cluster.member(at).ready()));
    let mut clients: Vec<Client> = (0..3).map(|at| cluster.client(at)).collect();
    for queue in 0..queues as usize {
        clients[queue % 3].declare(&mut cluster, &format!("q{queue}"));
    }
    publish(&mut cluster, &mut clients, queues, text);
    cluster.run(Duration::from_secs(1));
    let members = expected(4);
    assert!(matches!(cluster.admin(0, AdminAction::PutMembers { members }), Ok(AdminReply::Done)));
    cluster.wait("the fourth is ready", |cluster| cluster.member(3).ready());
    cluster.run(Duration::from_secs(1));
    (cluster, clients)
}

#[test]
fn a_fourth_member_gets_its_share_of_replicas_and_leaders() {
    const QUEUES: u64 = 8;
    let (mut cluster, mut clients) = joined_by_a_fourth(QUEUES, "early");
    let waits = report(&mut cluster).replicas;
    assert!(waits.contains("not all members were up for 30 s"), "{waits}");
    let (mut planned, mut rounds) = (BTreeMap::new(), 0);
    while shares(&cluster, QUEUES) != (vec![6; 4], vec![2; 4]) || report(&mut cluster).unsettled > 0 {
        publish(&mut cluster, &mut clients, QUEUES, "meanwhile");
        cluster.run(Duration::from_secs(1));
        let moves = report(&mut cluster).moves;
        let next = moves.iter().filter(|one| one.state == MoveState::Next).count();
        assert!(next <= 1, "{next} at a time");
        planned.extend(moves.into_iter().filter(|one| one.state == MoveState::Next).map(|one| (one.group, one)));
        rounds += 1;
        assert!(rounds < 120, "{:?}: {:#?}", shares(&cluster, QUEUES), report(&mut cluster));
    }
    assert!(planned.values().all(|one| one.to.contains(&"m3".into()) && one.why.contains("evens")), "{planned:?}");
    cluster.run(Duration::from_secs(60));
    let rests = report(&mut cluster);
    assert_eq!((rests.replicas.as_str(), rests.unsettled), ("replicas are spread evenly", 0));
    for queue in 0..QUEUES as usize {
        assert_eq!(clients[0].declare(&mut cluster, &format!("q{queue}")).0, 1 + rounds, "nothing is lost of q{queue}");
    }
}

#[test]
fn leaderships_return_after_a_failover_despite_a_slow_move() {
    const QUEUES: u64 = 8;
    let (mut cluster, _clients) = joined_by_a_fourth(QUEUES, &"x".repeat(20_000));
    // Messages of this size never arrive at the fourth member.
    cluster.losses.extend((0..3).map(|from| (from, 3, 20_000)));
    cluster.run(Duration::from_secs(35));
    let before = shares(&cluster, QUEUES).1;
    let under_way = |cluster: &mut Cluster| report(cluster).moves.iter().any(|one| one.state == MoveState::Running);
    assert!(under_way(&mut cluster), "{:#?}", report(&mut cluster));
    cluster.kill(1);
    cluster.run(Duration::from_secs(2));
    cluster.restart(1, |_| {});
    cluster.wait("it is back", |cluster| cluster.member(1).ready());
    cluster.run(Duration::from_secs(15));
    let waits = report(&mut cluster).leaders;
    assert!(waits.contains("leaders stay until group"), "{waits}");
    assert_eq!(shares(&cluster, QUEUES).1[1], 0);
    cluster.run(Duration::from_secs(60));
    assert_eq!(shares(&cluster, QUEUES).1, before);
    assert!(under_way(&mut cluster), "{:#?}", report(&mut cluster));
}

const QUEUE: RaftGroupId = RaftGroupId(1);

#[test]
fn a_leader_with_a_stalled_disk_gets_no_lead_back_for_ten_minutes() {
    // Member 0 also leads group 0, and so coordinates the rebalancing.
    for sick in [0, 1] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(sick);
        client.declare(&mut cluster, "q");
        client.confirm_select(&mut cluster);
        cluster.run(Duration::from_secs(15));
        assert_eq!(cluster.leader_of(QUEUE), Some(sick));
        cluster.stall_disk(sick);
        client.publish(&mut cluster, "q", "kept");
        cluster.wait("another one leads", |cluster| cluster.leader_of(QUEUE).is_some_and(|leader| leader != sick));
        cluster.resume_disk(sick);
        client.wait_confirmed(&mut cluster, 1);
        cluster.run(Duration::from_secs(60));
        assert_ne!(cluster.leader_of(QUEUE), Some(sick));
        if sick == 0 {
            cluster.run(Duration::from_secs(570));
            assert_eq!(cluster.leader_of(QUEUE), Some(sick), "it has had time to get well");
        }
    }
}

#[test]
fn a_policy_can_move_a_leadership_right_after_a_stalled_disk() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    cluster.run(Duration::from_secs(15));
    cluster.stall_disk(1);
    client.publish(&mut cluster, "q", "kept");
    cluster.wait("another one leads", |cluster| cluster.leader_of(QUEUE).is_some_and(|leader| leader != 1));
    cluster.resume_disk(1);
    client.wait_confirmed(&mut cluster, 1);
    let other = if cluster.leader_of(QUEUE) == Some(0) { 2 } else { 0 };
    let zones = Value::Array(vec![Value::string(format!("zone-{other}"))]);
    let definition = Arguments::from([("queue-leader-zones", zones)]);
    let policy = NewPolicy { pattern: ".*".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "p".to_owned());
    assert_eq!(cluster.admin(0, AdminAction::PutPolicy { kind, vhost, name, policy }), Ok(AdminReply::Done));
    cluster.run(Duration::from_secs(20));
    assert_eq!(cluster.leader_of(QUEUE), Some(other));
}

#[test]
fn a_returning_member_leads_again_only_when_its_disk_writes() {
    let mut cluster = Cluster::ready(3);
    cluster.client(1).declare(&mut cluster, "q");
    cluster.client(2).declare(&mut cluster, "other");
    cluster.kill(1);
    cluster.wait("another one leads", |cluster| cluster.leader_of(QUEUE).is_some_and(|leader| leader != 1));
    cluster.restart(1, |_| {});
    cluster.wait("it is back", |cluster| cluster.member(1).ready());
    cluster.run(Duration::from_secs(1));
    cluster.stall_disk(1);
    cluster.client(2).publish(&mut cluster, "other", "a write that waits");
    let term = |cluster: &Cluster, at: usize| cluster.member(at).host().map(|host| host.term(QUEUE));
    let before = term(&cluster, 1);
    cluster.run(Duration::from_secs(30));
    // To lead, member 1 would first have to write its vote to the stopped disk.
    assert_eq!(term(&cluster, 1), before, "nobody asked it to lead");
    cluster.resume_disk(1);
    cluster.wait("it leads again", |cluster| cluster.leader_of(QUEUE) == Some(1));
}

/// Regression: a member whose disk had stopped was asked to lead. Its vote waited for the disk, and the group accepted
/// no messages until the next election.
#[test]
fn a_transfer_to_a_member_with_a_stalled_disk_is_refused() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    cluster.stall_disk(1);
    client.publish(&mut cluster, "q", "a write that waits");
    client.wait_confirmed(&mut cluster, 1);
    cluster.run(Duration::from_secs(1));
    let refused = cluster.admin(0, AdminAction::Transfer { group: QUEUE, to: "m1".into() });
    let asked = cluster.now;
    client.publish(&mut cluster, "q", "meanwhile");
    client.wait_confirmed(&mut cluster, 2);
    let took = cluster.now.since(asked);
    assert!(took < Duration::from_millis(100), "{took:?}, {refused:?}");
    assert!(refused.is_err_and(|error| error.error.contains("disk")));
    cluster.resume_disk(1);
    cluster.run(Duration::from_secs(1));
    cluster.lead(QUEUE, 1);
}

/// Regression: a member with a stopped disk was asked again and again to lead an idle queue, because it had all of that
/// queue's log.
#[test]
fn draining_skips_members_with_a_stalled_disk() {
    for sick in [1, 2] {
        let mut cluster = Cluster::ready(3);
        cluster.client(0).declare(&mut cluster, "quiet");
        cluster.client(0).declare(&mut cluster, "busy");
        cluster.run(Duration::from_secs(3));
        cluster.stall_disk(sick);
        cluster.client(0).publish(&mut cluster, "busy", "a write that waits");
        cluster.run(Duration::from_secs(1));
        let begun = cluster.now;
        cluster.ask(0, AdminAction::DrainLeaders { deadline_ms: 5_000 });
        cluster.wait("the other one leads", |cluster| cluster.leader_of(QUEUE) == Some(3 - sick));
        let took = cluster.now.since(begun);
        assert!(took < Duration::from_millis(300), "{took:?} with the disk of m{sick}");
    }
}

#[test]
fn leaders_of_queues_from_one_connection_are_spread_evenly() {
    const QUEUES: u64 = 9;
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    for queue in 0..QUEUES {
        client.declare(&mut cluster, &format!("q{queue}"));
    }
    client.confirm_select(&mut cluster);
    assert_eq!(shares(&cluster, QUEUES).1, [0, 9, 0, 0]);
    let (mut before, mut why) = (9, String::new());
    for round in 0..400 {
        client.publish(&mut cluster, &format!("q{}", round % QUEUES), "meanwhile");
        client.wait_confirmed(&mut cluster, 1 + round);
        cluster.run(Duration::from_millis(250));
        let said = report(&mut cluster).leaders;
        why = if said.contains("evens") { said } else { why };
        let led = shares(&cluster, QUEUES).1[1];
        assert!(led + 1 >= before, "one at a time: {led} after {before}");
        before = led;
    }
    assert_eq!(shares(&cluster, QUEUES).1, [3, 3, 3, 0]);
    assert!(why.contains("'m1' leads"), "{why}");
    let terms = |cluster: &Cluster| {
        (1..=QUEUES).map(|group| cluster.member(0).host().map(|host| host.term(RaftGroupId(group)))).collect::<Vec<_>>()
    };
    let rests = terms(&cluster);
    cluster.run(Duration::from_secs(300));
    assert_eq!(terms(&cluster), rests, "nobody has led anything else since");
}

/// Sets a policy that places all queues with this prefix on these members.
fn place(cluster: &mut Cluster, prefix: &str, members: &[usize]) {
    let names = members.iter().map(|at| Value::string(format!("m{at}"))).collect();
    let definition = Arguments::from([("ha-mode", Value::string("nodes")), ("ha-params", Value::Array(names))]);
    let policy = NewPolicy { pattern: format!("^{prefix}"), apply_to: ApplyTo::Queues, priority: 0, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), prefix.to_owned());
    assert_eq!(cluster.admin(0, AdminAction::PutPolicy { kind, vhost, name, policy }), Ok(AdminReply::Done));
}

/// Four members. The first three have four queues `moved…`, which the test will move, and a fifth queue `other`.
fn with_four_to_move(text: &str) -> Cluster {
    let mut cluster = Cluster::ready(4);
    place(&mut cluster, "moved", &[0, 1, 2]);
    place(&mut cluster, "other", &[0, 1, 2]);
    let mut client = cluster.client(0);
    let queues = ["moved0", "moved1", "moved2", "moved3", "other"];
    for queue in queues {
        client.declare(&mut cluster, queue);
    }
    client.confirm_select(&mut cluster);
    for queue in queues {
        client.publish(&mut cluster, queue, if queue == "other" { "kept" } else { text });
    }
    client.wait_confirmed(&mut cluster, 5);
    cluster
}

const OTHER: RaftGroupId = RaftGroupId(5);

/// The members with voters of a group, and the generations of these replicas.
fn voters_of(cluster: &Cluster, group: RaftGroupId) -> Vec<(u64, u32)> {
    let Some(leader) = cluster.leader_of(group) else { return Vec::new() };
    let status = cluster.member(leader).host().and_then(|host| host.status(group)).expect("it leads");
    status.voters.iter().map(|voter| (voter.member.0 - 1, voter.generation)).collect()
}

/// Regression: at most four queues may move at a time. All four moves waited for a member that could not write, so the
/// replacement of a lost replica could not begin.
#[test]
fn a_lost_replica_is_replaced_while_four_moves_hang() {
    let mut cluster = with_four_to_move("short");
    cluster.stall_disk(3);
    place(&mut cluster, "moved", &[0, 1, 3]);
    cluster.run(Duration::from_secs(5));
    let before = voters_of(&cluster, OTHER);
    cluster.kill(2);
    cluster.restart(2, |recovered| {
        for group in recovered.groups.iter_mut().filter(|group| group.key.group == OTHER.0) {
            group.corruption = Some(Corruption { unknown: true, why: "a test".into(), ..Corruption::default() });
        }
    });
    cluster.run(Duration::from_secs(20));
    let after = voters_of(&cluster, OTHER);
    assert_eq!((before.len(), after.len()), (3, 3), "{:#?}", report(&mut cluster));
    assert_ne!(before, after, "another replica has taken its place: {:#?}", report(&mut cluster));
}

/// Regression: moves without progress never let other moves go first, so no policy could move any other queue.
#[test]
fn moves_without_progress_let_others_go_first() {
    let mut cluster = with_four_to_move(&"x".repeat(20_000));
    // Messages of this size never arrive at the fourth member.
    cluster.losses.extend((0..3).map(|from| (from, 3, 20_000)));
    place(&mut cluster, "moved", &[0, 1, 3]);
    cluster.run(Duration::from_secs(5));
    place(&mut cluster, "other", &[0, 1, 3]);
    cluster.run(Duration::from_secs(150));
    let members: Vec<u64> = voters_of(&cluster, OTHER).into_iter().map(|(member, _)| member).collect();
    assert_eq!(members, [0, 1, 3], "{:#?}", report(&mut cluster));
    let moves = report(&mut cluster).moves;
    let waits = moves.iter().find(|one| one.group == QUEUE.0).expect("it is on its way");
    assert!(waits.why.contains("other groups move first"), "{waits:?}");
    cluster.losses.clear();
    cluster.wait("all have moved", |cluster| {
        (1..=4).all(|group| voters_of(cluster, RaftGroupId(group)).iter().any(|(member, _)| *member == 3))
    });
}

fn generation_on_fourth(cluster: &Cluster) -> Option<u32> {
    cluster.member(3).host().and_then(|host| host.generation(QUEUE)).flatten()
}

/// Regression: a replica was destroyed before the metadata recorded that the group had added it. It was then created
/// again, empty, with the same generation. The group still relied on the entries that the first one had acknowledged.
#[test]
fn a_destroyed_replica_is_not_created_again_with_its_generation() {
    let mut cluster = Cluster::ready(4);
    place(&mut cluster, "q", &[0, 1, 2]);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    for tag in 1..=5 {
        client.publish(&mut cluster, "q", "kept");
        client.wait_confirmed(&mut cluster, tag);
    }
    assert_eq!((cluster.leader_of(RaftGroupId::META), cluster.leader_of(QUEUE)), (Some(0), Some(1)));
    // Member 1 leads the queue. When it reports to the metadata that a replica was added, the report is lost because of
    // its size. Heartbeats are smaller and arrive, so member 1 does not send its reports through a third member.
    cluster.losses.push((1, 0, 30));
    place(&mut cluster, "q", &[0, 1, 2, 3]);
    cluster.wait("the fourth has something", |cluster| {
        let status = cluster.member(3).host().and_then(|host| host.status(QUEUE));
        status.is_some_and(|status| status.last > 0)
    });
    let first = generation_on_fourth(&cluster).expect("it is there");
    place(&mut cluster, "q", &[0, 1, 2]);
    cluster.wait("it is destroyed", |cluster| generation_on_fourth(cluster).is_none());
    cluster.kill(1);
    cluster.kill(3);
    cluster.restart(3, |_| {});
    cluster.wait("the next leader has it recorded", |cluster| {
        let meta = cluster.member(0).host().and_then(|host| host.machine(RaftGroupId::META)?.meta()).expect("metadata");
        meta.group(QUEUE).is_some_and(|info| info.learners.iter().any(|learner| learner.generation == first))
    });
    place(&mut cluster, "q", &[0, 1, 2, 3]);
    cluster.restart(1, |_| {});
    for _ in 0..1_000 {
        cluster.run(Duration::from_millis(10));
        assert_ne!(generation_on_fourth(&cluster), Some(first), "it knows nothing of what it has acknowledged");
    }
    assert_eq!(voters_of(&cluster, QUEUE).len(), 4, "{:#?}", report(&mut cluster));
}

/// Regression: each suspicion paused the balancing for 30 s, so it never ran on a network that loses packets.
#[test]
fn only_a_long_absence_of_a_member_pauses_the_balancing() {
    for (absence_ms, is_paused) in [(1_000, false), (5_000, true)] {
        let mut cluster = Cluster::ready(3);
        cluster.run(Duration::from_secs(35));
        let absent = (cluster.leader_of(RaftGroupId::META).expect("led") + 1) % 3;
        cluster.stand_still(absent);
        cluster.run(Duration::from_millis(absence_ms));
        assert!(report(&mut cluster).replicas.contains("is not up and ready"));
        cluster.go_on(absent);
        cluster.run(Duration::from_secs(4));
        let replicas = report(&mut cluster).replicas;
        assert_eq!(replicas != "replicas are spread evenly", is_paused, "after {absence_ms} ms: {replicas}");
    }
}

/// Regression: the old and the new voters of a joint membership counted as one set of four, with two in one zone.
#[test]
fn a_queue_survives_the_loss_of_a_zone_while_a_replica_moves_within_it() {
    let mut cluster = Cluster::blank(4);
    let zoned = |(member, zone): (ExpectedMember, &str)| ExpectedMember { zone: zone.into(), ..member };
    let members = expected(4).into_iter().zip(["a", "b", "c", "c"]).map(zoned).collect();
    assert_eq!(cluster.bootstrap_of("c1", members), Ok(AdminReply::Done));
    cluster.wait("all are ready", |cluster| (0..4).all(|at| cluster.member(at).ready()));
    place(&mut cluster, "q", &[0, 1, 2]);
    cluster.client(0).declare(&mut cluster, "q");
    cluster.run(Duration::from_secs(2));
    place(&mut cluster, "q", &[0, 1, 3]);
    let is_joint = |cluster: &Cluster| {
        cluster.member(0).host().and_then(|host| host.status(RaftGroupId(1))).is_some_and(|it| it.joint)
    };
    cluster.wait("the voters are being exchanged", is_joint);
    assert_eq!(cluster.member(0).health().zone_fault_blocker, None);
}
