//! Leaders and members fail while client sessions go on.

use crate::test_cluster::{Cluster, consume, declare, short};
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::Input;
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_journal::{Corruption, Recovered};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);

/// The two members that do not lead the queue, and then its leader.
fn others(cluster: &Cluster) -> (usize, usize, usize) {
    let leader = cluster.leader_of(QUEUE).expect("led");
    ((leader + 1) % 3, (leader + 2) % 3, leader)
}

#[test]
fn a_leadership_transfer_neither_loses_nor_redelivers_messages() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    let (here, there, leader) = others(&cluster);
    let mut consumer = cluster.client(here);
    consumer.qos(&mut cluster, 5);
    consumer.consume(&mut cluster, "q", "c", false);
    for number in 1..=10 {
        publisher.publish(&mut cluster, "q", &number.to_string());
    }
    let first: Vec<_> = (1..=5).map(|_| consumer.receive(&mut cluster)).collect();
    let transfer = AdminAction::Transfer { group: QUEUE, to: format!("m{there}") };
    assert_eq!(cluster.admin(leader, transfer), Ok(AdminReply::Done));
    cluster.wait("the other member leads", |cluster| cluster.leader_of(QUEUE) == Some(there));
    publisher.publish(&mut cluster, "q", "11");
    publisher.wait_confirmed(&mut cluster, 11);
    consumer.expect_silence(&mut cluster);
    for (number, received) in (1..).zip(&first) {
        assert_eq!(received.body, number.to_string());
        consumer.ack(&mut cluster, received.tag, false);
    }
    for number in 6..=11 {
        let received = consumer.receive(&mut cluster);
        assert_eq!((received.body.as_str(), received.redelivered), (number.to_string().as_str(), false));
        consumer.ack(&mut cluster, received.tag, false);
    }
    assert_eq!(publisher.declare(&mut cluster, "q"), (0, 1));
}

#[test]
fn failover_takes_less_than_1500_ms_for_clients_of_other_members() {
    let mut cluster = Cluster::ready(3);
    let mut setup = cluster.client(0);
    setup.declare(&mut cluster, "q");
    let (here, there, leader) = others(&cluster);
    let mut publisher = cluster.client(here);
    publisher.confirm_select(&mut cluster);
    let mut consumer = cluster.client(there);
    consumer.consume(&mut cluster, "q", "c", false);
    for number in 1..=20 {
        publisher.publish(&mut cluster, "q", &number.to_string());
    }
    publisher.wait_confirmed(&mut cluster, 20);
    let mut received = Vec::new();
    for _ in 1..=20 {
        received.push(consumer.receive(&mut cluster));
    }
    cluster.kill(leader);
    let killed_at = cluster.now;
    for number in 21..=40 {
        publisher.publish(&mut cluster, "q", &number.to_string());
    }
    publisher.wait_confirmed(&mut cluster, 40);
    let gap = cluster.now.since(killed_at);
    assert!(gap < Duration::from_millis(1_500), "{gap:?}");
    for _ in 21..=40 {
        received.push(consumer.receive(&mut cluster));
    }
    for (number, message) in (1..).zip(&received) {
        assert_eq!((message.body.as_str(), message.redelivered), (number.to_string().as_str(), false));
    }
    consumer.ack(&mut cluster, received[39].tag, true);
    cluster.run(Duration::from_secs(1));
    assert_eq!(publisher.declare(&mut cluster, "q"), (0, 1));
    let health = cluster.member(cluster.leader_of(QUEUE).expect("led")).health();
    assert!(health.last_failover.is_some());
    assert!(!health.zone_fault_tolerant);
}

#[test]
fn unacked_messages_return_when_the_boot_of_a_dead_member_ends() {
    let mut cluster = Cluster::ready(3);
    let mut setup = cluster.client(0);
    setup.declare(&mut cluster, "q");
    let (here, there, _) = others(&cluster);
    let mut publisher = cluster.client(here);
    publisher.confirm_select(&mut cluster);
    publisher.publish(&mut cluster, "q", "kept");
    publisher.wait_confirmed(&mut cluster, 1);
    let mut dying = cluster.client(there);
    dying.consume(&mut cluster, "q", "c", false);
    assert_eq!(dying.receive(&mut cluster).body, "kept");
    assert!(matches!(dying.call(&mut cluster, 1, declare("mine", false, true)), Method::QueueDeclareOk { .. }));
    cluster.kill(there);
    assert_eq!(publisher.get(&mut cluster, "q"), None);
    cluster.run(Duration::from_secs(13));
    let back = publisher.get(&mut cluster, "q").expect("returned");
    assert_eq!((back.body.as_str(), back.redelivered), ("kept", true));
    let answer = publisher.call(&mut cluster, 1, declare("mine", false, true));
    assert!(matches!(answer, Method::QueueDeclareOk { .. }), "the exclusive queue went with its member: {answer:?}");
}

/// The leader is suspended when it is about to deliver a message to its own client. Its boot ends, and another client
/// gets and acknowledges the message. Regression: the resumed leader still delivered it.
#[test]
fn a_leader_resumed_within_a_round_delivers_no_settled_message() {
    let mut cluster = Cluster::ready(3);
    cluster.client(0).declare(&mut cluster, "q");
    let (here, _, leader) = others(&cluster);
    let mut late = cluster.client(leader);
    late.consume(&mut cluster, "q", "late", false);
    let mut publisher = cluster.client(here);
    publisher.confirm_select(&mut cluster);
    cluster.stops_in_round = Some(leader);
    publisher.publish(&mut cluster, "q", "once");
    publisher.wait_confirmed(&mut cluster, 1);
    assert!(!cluster.is_alive(leader) && publisher.get(&mut cluster, "q").is_none(), "it is with the other client");
    publisher.take_over(&mut cluster, "q");
    cluster.go_on(leader);
    cluster.run(Duration::from_secs(5));
    assert_eq!(late.methods(&mut cluster), []);
    assert!(late.is_closed(&cluster));
}

/// Regression: the other members had not heard this member for almost three seconds when it was suspended. They
/// declared its boot ended three seconds earlier than it expected, and it still delivered a message.
#[test]
fn an_unheard_member_delivers_no_settled_message_when_resumed() {
    let mut cluster = Cluster::ready(3);
    cluster.client(0).declare(&mut cluster, "q");
    let leads =
        |cluster: &Cluster, at: usize| [QUEUE, RaftGroupId::META].iter().any(|it| cluster.leader_of(*it) == Some(at));
    let unheard = (0..3).find(|at| !leads(&cluster, *at)).expect("two of three lead at most");
    let others: Vec<usize> = (0..3).filter(|at| *at != unheard).collect();
    let mut late = cluster.client(unheard);
    late.consume(&mut cluster, "q", "late", false);
    let mut publisher = cluster.client(others[0]);
    publisher.confirm_select(&mut cluster);
    cluster.run(Duration::from_secs(1));
    cluster.stopped.extend(others.iter().map(|other| (unheard, *other)));
    cluster.run(Duration::from_millis(2_300));
    cluster.stops_in_round = Some(unheard);
    publisher.publish(&mut cluster, "q", "once");
    publisher.wait_confirmed(&mut cluster, 1);
    assert!(!cluster.is_alive(unheard) && publisher.get(&mut cluster, "q").is_none(), "it is with the other client");
    cluster.run(Duration::from_millis(8_600));
    let message = publisher.get(&mut cluster, "q").expect("the run is over");
    publisher.ack(&mut cluster, message.tag, false);
    cluster.run(Duration::from_millis(100));
    cluster.stopped.clear();
    cluster.go_on(unheard);
    cluster.run(Duration::from_secs(5));
    assert_eq!(late.methods(&mut cluster), []);
    assert!(late.is_closed(&cluster));
}

/// A single member, as on a laptop that was closed for a while. No other member can have declared its boot ended, so
/// the delivery is still valid.
#[test]
fn a_single_member_still_delivers_after_a_long_suspension() {
    let mut cluster = Cluster::ready(1);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    let mut consumer = cluster.client(0);
    consumer.consume(&mut cluster, "q", "c", true);
    cluster.stops_in_round = Some(0);
    publisher.publish(&mut cluster, "q", "once");
    cluster.run(Duration::from_secs(60));
    assert!(!cluster.is_alive(0));
    cluster.go_on(0);
    assert_eq!(consumer.receive(&mut cluster).body, "once");
}

/// A message is on its way to a suspended member, and another client acknowledges it meanwhile. Regression: the resumed
/// member passed the message to its client.
#[test]
fn a_member_resumed_after_its_boot_ended_drops_late_deliveries() {
    for gets in [false, true] {
        let mut cluster = Cluster::ready(3);
        cluster.client(0).declare(&mut cluster, "q");
        let (here, there, leader) = others(&cluster);
        let mut publisher = cluster.client(there);
        publisher.confirm_select(&mut cluster);
        let mut late = cluster.client(here);
        if !gets {
            late.consume(&mut cluster, "q", "late", false);
        }
        cluster.stopped.push((leader, here));
        publisher.publish(&mut cluster, "q", "once");
        publisher.wait_confirmed(&mut cluster, 1);
        if gets {
            late.send(&mut cluster, 1, Method::BasicGet { queue: short("q"), no_ack: false });
            cluster.settle();
        }
        cluster.stand_still(here);
        cluster.let_through(leader, here);
        assert_eq!(publisher.get(&mut cluster, "q"), None, "it is on its way to the other client");
        publisher.take_over(&mut cluster, "q");
        cluster.go_on(here);
        cluster.run(Duration::from_secs(5));
        let methods = late.methods(&mut cluster);
        assert!(matches!(methods[..], [Method::ConnectionClose { .. }]), "gets: {gets}, {methods:?}");
    }
}

#[test]
fn without_a_majority_nothing_is_confirmed() {
    let mut cluster = Cluster::ready(3);
    let mut setup = cluster.client(0);
    setup.declare(&mut cluster, "q");
    let (here, there, leader) = others(&cluster);
    let mut publisher = cluster.client(leader);
    publisher.confirm_select(&mut cluster);
    cluster.kill(here);
    cluster.kill(there);
    publisher.publish(&mut cluster, "q", "x");
    assert_eq!(publisher.method_within(&mut cluster, Duration::from_secs(8)), None);
    publisher.publish_to(&mut cluster, "", "nowhere", true, "y");
    assert_eq!(publisher.method_within(&mut cluster, Duration::from_secs(8)), None, "the lease has run out");
    assert!(!cluster.member(leader).health().quorum);
}

/// The link between the gateway and the leader is up but carries no messages. Regression: both used it until it broke,
/// or requested lost messages only after two seconds.
#[test]
fn a_silent_link_between_gateway_and_leader_is_bypassed() {
    for (to_gateway, to_leader) in [(true, false), (false, true), (true, true)] {
        let mut cluster = Cluster::ready(3);
        cluster.client(0).declare(&mut cluster, "q");
        let (here, _, leader) = others(&cluster);
        let mut client = cluster.client(here);
        client.confirm_select(&mut cluster);
        cluster.losses.extend(to_gateway.then_some((leader, here, 0)));
        cluster.losses.extend(to_leader.then_some((here, leader, 0)));
        for number in 1..=20 {
            let sent = cluster.now;
            client.publish(&mut cluster, "q", &number.to_string());
            client.wait_confirmed(&mut cluster, number);
            let (took, max) = (cluster.now.since(sent), if number == 1 { 1_000 } else { 100 });
            assert!(took < Duration::from_millis(max), "{took:?} for message {number}, {to_gateway}, {to_leader}");
            cluster.run(Duration::from_millis(500));
        }
        cluster.losses.clear();
        assert_eq!(client.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("1"));
    }
}

#[test]
fn a_gateway_reaches_the_leader_through_a_third_member() {
    let mut cluster = Cluster::ready(3);
    let mut setup = cluster.client(0);
    setup.declare(&mut cluster, "q");
    let (here, _, leader) = others(&cluster);
    let mut client = cluster.client(here);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "before");
    client.wait_confirmed(&mut cluster, 1);
    cluster.cut(here, leader);
    client.publish(&mut cluster, "q", "after");
    client.wait_confirmed(&mut cluster, 2);
    assert_eq!(client.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("before"));
    cluster.run(Duration::from_secs(15));
    assert_eq!(client.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("after"));
    let term = |cluster: &Cluster| cluster.member(leader).host().expect("started").term(QUEUE);
    let before = term(&cluster);
    cluster.run(Duration::from_secs(15));
    assert_eq!(term(&cluster), before, "terms do not climb");
    client.declare(&mut cluster, "another");
}

#[test]
fn a_shutdown_hands_over_leaderships_and_closes_clients() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    let leader = cluster.leader_of(QUEUE).expect("led");
    let mut told = cluster.client(leader);
    cluster.input(leader, Input::Shutdown);
    match told.method(&mut cluster).1 {
        Method::ConnectionClose { reply_code, reply_text, .. } => {
            assert_eq!((reply_code, reply_text.as_str()), (320, "CONNECTION_FORCED - broker shutting down"));
        }
        other => panic!("{other:?} instead of a close"),
    }
    assert_ne!(cluster.leader_of(QUEUE), Some(leader));
    cluster.wait("it exits", |cluster| !cluster.exits.is_empty());
    assert!(cluster.exits[0].1);
}

/// Marks all groups as damaged, as if a file of the journal were missing.
fn lose_records(recovered: &mut Recovered) {
    for group in &mut recovered.groups {
        group.corruption = Some(Corruption { unknown: true, why: "planted".into(), ..Corruption::default() });
    }
}

#[test]
fn a_member_with_damaged_metadata_does_not_delay_declares() {
    let mut cluster = Cluster::ready(3);
    let mut setup = cluster.client(0);
    setup.declare(&mut cluster, "q");
    let broken = 2;
    let mut publisher = cluster.client(0);
    publisher.confirm_select(&mut cluster);
    publisher.publish(&mut cluster, "q", "held");
    publisher.wait_confirmed(&mut cluster, 1);
    let mut dying = cluster.client(broken);
    dying.consume(&mut cluster, "q", "c", false);
    assert_eq!(dying.receive(&mut cluster).body, "held");
    cluster.kill(broken);
    cluster.restart(broken, lose_records);
    for number in 0..8 {
        let asked = cluster.now;
        setup.declare(&mut cluster, &format!("q{number}"));
        let took = cluster.now.since(asked);
        assert!(took < Duration::from_secs(4), "declare {number} took {took:?}");
    }
    cluster.run(Duration::from_secs(14));
    let back = publisher.get(&mut cluster, "q").expect("what the last run held comes back");
    assert_eq!((back.body.as_str(), back.redelivered), ("held", true));
}

/// Regression: the leader restarted before any other member suspected it, and the others followed it as before. Its
/// replica was damaged and could not lead, so no client could log in any more.
#[test]
fn a_metadata_leader_that_restarts_damaged_is_replaced() {
    let mut cluster = Cluster::ready(3);
    let broken = cluster.leader_of(RaftGroupId::META).expect("led");
    cluster.run(Duration::from_secs(3));
    cluster.kill(broken);
    cluster.restart(broken, lose_records);
    let asked = cluster.now;
    let mut client = cluster.client((broken + 1) % 3);
    client.declare(&mut cluster, "q");
    let took = cluster.now.since(asked);
    assert!(took < Duration::from_secs(4), "{took:?}");
}

/// Regression: the leader still counted the entries that the replica had acknowledged before it was damaged. It
/// reported three replicas in sync, so `make drill` damaged the next replica too early.
#[test]
fn a_damaged_replica_does_not_count_as_in_sync() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "kept");
    client.wait_confirmed(&mut cluster, 1);
    let (broken, _, leader) = others(&cluster);
    let in_sync = |cluster: &mut Cluster| match cluster.admin(leader, AdminAction::Groups { limit: 10 }) {
        Ok(AdminReply::Groups(groups)) => {
            groups.into_iter().find(|one| one.id == QUEUE.0).expect("it").in_sync_replicas
        }
        other => panic!("{other:?}"),
    };
    cluster.run(Duration::from_secs(3));
    assert_eq!(in_sync(&mut cluster), Some(3));
    cluster.kill(broken);
    cluster.restart(broken, lose_records);
    assert_eq!(in_sync(&mut cluster), Some(2));
    cluster.run(Duration::from_millis(200));
    assert_eq!(in_sync(&mut cluster), Some(2));
    cluster.run(Duration::from_secs(20));
    assert_eq!(in_sync(&mut cluster), Some(3), "{:#?}", cluster.events);
}

fn metadata_generation(cluster: &Cluster, at: usize) -> Option<u32> {
    cluster.member(at).host().and_then(|host| host.generation(RaftGroupId::META)).flatten()
}

/// The member crashes after its new replica of the metadata is on disk, and before its identity has the generation of
/// this replica. The next replica must still get a higher generation.
#[test]
fn a_metadata_replica_is_not_created_twice_with_one_generation() {
    let mut cluster = Cluster::ready(3);
    let at = 2;
    let first = metadata_generation(&cluster, at).expect("a replica");
    cluster.kill(at);
    let identity = cluster.stored_identity(at);
    cluster.restart(at, lose_records);
    let renewed = |cluster: &Cluster, above: u32| {
        cluster.member(at).ready() && metadata_generation(cluster, at).is_some_and(|generation| generation > above)
    };
    cluster.wait("another replica", |cluster| renewed(cluster, first));
    let second = metadata_generation(&cluster, at).expect("a replica");
    cluster.kill(at);
    cluster.store_identity(at, identity);
    cluster.restart(at, |_| ());
    cluster.wait("it goes on with that", |cluster| cluster.member(at).ready());
    assert_eq!(metadata_generation(&cluster, at), Some(second));
    cluster.run(Duration::from_secs(11));
    cluster.kill(at);
    cluster.events.clear();
    cluster.restart(at, lose_records);
    cluster.wait("a third one", |cluster| renewed(cluster, second));
    let fetched = |text: &&String| text.contains("it is fetched again");
    let fetched: Vec<&String> = cluster.events.iter().filter(fetched).collect();
    assert!(fetched.len() == 1 && fetched[0].ends_with(&format!("({})", second + 1)), "{fetched:?}");
}

/// The member's disk was unreadable for a moment, and its replica was replaced while the member was down.
#[test]
fn a_member_accepts_a_metadata_replica_replaced_while_it_was_down() {
    let mut cluster = Cluster::ready(3);
    let leader = cluster.leader_of(RaftGroupId::META).expect("a leader");
    let at = (leader + 1) % 3;
    let first = metadata_generation(&cluster, at).expect("a replica");
    cluster.kill(at);
    cluster.restart(at, lose_records);
    cluster.wait("another replica is wanted, and the first one let go", |cluster| {
        let status = cluster.member(leader).host().and_then(|host| host.status(RaftGroupId::META)).expect("it leads");
        let here = status.peers.iter().filter(|peer| peer.replica.member.0 == at as u64 + 1);
        here.map(|peer| peer.replica.generation).min() > Some(first)
    });
    assert_eq!(metadata_generation(&cluster, at), Some(first), "it has not heard of that");
    cluster.kill(at);
    cluster.restart(at, |_| ());
    cluster.wait("it serves again, with the new one", |cluster| {
        cluster.member(at).ready() && metadata_generation(cluster, at) > Some(first)
    });
}

#[test]
fn a_stalled_member_delays_declares_by_at_most_one_lease() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "before");
    let stuck = (0..3).find(|at| cluster.leader_of(RaftGroupId::META) != Some(*at) && *at != 0).expect("three members");
    cluster.stall_disk(stuck);
    let asked = cluster.now;
    for number in 0..8 {
        client.declare(&mut cluster, &format!("q{number}"));
    }
    let took = cluster.now.since(asked);
    assert!(took < Duration::from_secs(6), "eight declares took {took:?}");
    cluster.resume_disk(stuck);
    let mut there = cluster.client(stuck);
    there.declare(&mut cluster, "after");
}

/// A cluster, a consumer of its queue, the consumer's member, and the publisher's member. 64 messages of 100 kB are
/// confirmed, but the leader dies before any of them reaches the consumer.
fn with_missed_deliveries() -> (Cluster, crate::test_cluster::Client, usize, usize) {
    let mut cluster = Cluster::ready(3);
    cluster.largest_body = 100_000;
    let mut setup = cluster.client(0);
    setup.declare(&mut cluster, "q");
    let (here, there, leader) = others(&cluster);
    let mut publisher = cluster.client(there);
    publisher.confirm_select(&mut cluster);
    let mut consumer = cluster.client(here);
    consumer.consume(&mut cluster, "q", "c", false);
    cluster.losses.push((leader, here, 10_000));
    let body = "x".repeat(100_000);
    for number in 1..=64 {
        publisher.publish_in_frames(&mut cluster, "q", &body);
        publisher.wait_confirmed(&mut cluster, number);
    }
    cluster.kill(leader);
    (cluster, consumer, here, there)
}

fn expect_64(cluster: &mut Cluster, consumer: &mut crate::test_cluster::Client) {
    for number in 1..=64 {
        let received = consumer.receive(cluster);
        assert_eq!((received.tag, received.body.len(), received.redelivered), (number, 100_000, false));
    }
}

#[test]
fn missed_deliveries_may_be_sent_again_in_several_frames() {
    let (mut cluster, mut consumer, ..) = with_missed_deliveries();
    expect_64(&mut cluster, &mut consumer);
}

#[test]
fn missed_deliveries_are_requested_again_when_the_answer_is_lost() {
    let (mut cluster, mut consumer, here, there) = with_missed_deliveries();
    for leader in [here, there] {
        cluster.losses.push((leader, here, 50_000));
    }
    cluster.run(Duration::from_secs(5));
    cluster.losses.clear();
    expect_64(&mut cluster, &mut consumer);
}

#[test]
fn a_leader_with_old_metadata_does_not_end_a_running_boot() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    let (gateway, meta, behind) = (1, 0, 2);
    cluster.lead(RaftGroupId::META, meta);
    // Member `behind` receives nothing more from the leader of group 0, so its metadata fall behind. It can still lead
    // a queue with the vote of the third member.
    cluster.losses.push((meta, behind, 0));
    cluster.kill(gateway);
    cluster.restart(gateway, |_| {});
    cluster.wait("it is back", |cluster| cluster.member(gateway).ready());
    cluster.lead(QUEUE, gateway);
    let mut consumer = cluster.client(gateway);
    consumer.consume(&mut cluster, "q", "c", false);
    publisher.publish(&mut cluster, "q", "held");
    publisher.wait_confirmed(&mut cluster, 1);
    let held = consumer.receive(&mut cluster);
    cluster.lead(QUEUE, behind);
    cluster.run(Duration::from_secs(2));
    cluster.losses.clear();
    consumer.expect_silence(&mut cluster);
    assert!(!consumer.is_closed(&cluster), "its run lives: {:#?}", cluster.events);
    consumer.ack(&mut cluster, held.tag, false);
    publisher.publish(&mut cluster, "q", "next");
    publisher.wait_confirmed(&mut cluster, 2);
    let next = consumer.receive(&mut cluster);
    assert_eq!((next.body.as_str(), next.redelivered), ("next", false));
    assert_eq!(publisher.get(&mut cluster, "q"), None);
}

#[test]
fn a_pending_consume_of_an_ended_boot_leaves_no_consumer() {
    let mut cluster = Cluster::ready(3);
    let mut setup = cluster.client(0);
    setup.declare(&mut cluster, "q");
    let (leader, gateway, other) = (0, 1, 2);
    cluster.lead(QUEUE, leader);
    let mut client = cluster.client(gateway);
    // The queue's leader receives the first command of the gateway's boot, but cannot commit the command. Its large
    // messages to the other replicas are lost.
    cluster.losses.extend([(leader, gateway, 10_000), (leader, other, 10_000)]);
    client.publish_in_frames(&mut cluster, "q", &"x".repeat(20_000));
    client.send(&mut cluster, 1, crate::test_cluster::consume("q", "c", false));
    cluster.settle();
    cluster.kill(gateway);
    cluster.restart(gateway, |_| {});
    cluster.wait("its next run is registered", |cluster| cluster.member(gateway).ready());
    cluster.losses.clear();
    cluster.run(Duration::from_secs(5));
    let back = setup.get(&mut cluster, "q").expect("nobody holds it");
    assert_eq!(back.body.len(), 20_000);
}

#[test]
fn a_gateway_keeps_its_sequence_to_a_member_without_transient_queues() {
    let mut cluster = Cluster::ready(3);
    let (owner, gateway) = (1, 2);
    cluster.lead(RaftGroupId::META, 0);
    let mut churner = cluster.client(0);
    let mut holder = cluster.client(owner);
    let mut publisher = cluster.client(gateway);
    publisher.confirm_select(&mut cluster);
    let transient = |cluster: &mut Cluster, client: &mut crate::test_cluster::Client, name: &str| {
        let answer = client.call(cluster, 1, declare(name, false, false));
        assert!(matches!(answer, Method::QueueDeclareOk { .. }), "{answer:?}");
    };
    transient(&mut cluster, &mut holder, "first");
    for number in 1..=5 {
        publisher.publish(&mut cluster, "first", &number.to_string());
        publisher.wait_confirmed(&mut cluster, number);
    }
    let delete = Method::QueueDelete {
        queue: crate::test_cluster::short("first"),
        if_unused: false,
        if_empty: false,
        no_wait: false,
    };
    assert!(matches!(holder.call(&mut cluster, 1, delete), Method::QueueDeleteOk { .. }));
    // The gateway is cut off until the log of group 0 is compacted. It then gets the metadata as a Raft snapshot.
    cluster.cut(gateway, 0);
    cluster.cut(gateway, owner);
    let applied = |cluster: &Cluster, at: usize| cluster.member(at).host().expect("started").applied(RaftGroupId::META);
    let (behind, cut_at) = (applied(&cluster, gateway), cluster.now);
    for number in 0..250 {
        transient(&mut cluster, &mut churner, &format!("churn{number}"));
    }
    let compacted = cluster.member(0).host().expect("started").status(RaftGroupId::META).expect("there").compacted;
    assert!(compacted > behind, "{compacted} is above {behind}");
    assert!(cluster.now.since(cut_at) < Duration::from_secs(9), "the gateway's run lives");
    cluster.repair();
    cluster.wait("it has caught up", |cluster| applied(cluster, gateway) == applied(cluster, 0));
    transient(&mut cluster, &mut holder, "second");
    publisher.publish(&mut cluster, "second", "kept");
    publisher.wait_confirmed(&mut cluster, 6);
    assert_eq!(holder.get(&mut cluster, "second").map(|message| message.body).as_deref(), Some("kept"));
}

#[test]
fn a_member_without_its_log_refuses_to_start() {
    let mut cluster = Cluster::ready(3);
    cluster.kill(2);
    let refusal = cluster.try_restart(2, |recovered| recovered.groups.clear()).expect_err("it could vote twice");
    let text = refusal.to_string();
    assert!(text.contains("member 3 of cluster c1") && text.contains("Replace the volume with an empty one"), "{text}");
    cluster.restart(2, |_| {});
    cluster.wait("nothing is missing", |cluster| cluster.member(2).ready());
}

#[test]
fn a_member_rejoins_after_a_power_loss_despite_stale_links() {
    let mut cluster = Cluster::ready(3);
    cluster.client(0).declare(&mut cluster, "q");
    let lost = others(&cluster).0;
    cluster.lose_power(lost);
    cluster.run(Duration::from_secs(2));
    cluster.restart(lost, |_| {});
    cluster.run(Duration::from_millis(400));
    cluster.reset_links();
    let begun = cluster.now;
    cluster.wait("it is ready", |cluster| cluster.member(lost).ready());
    assert!(cluster.now.since(begun) < Duration::from_secs(1));
}

#[test]
fn x_cancel_on_ha_failover_cancels_a_consumer_at_a_leader_change() {
    let mut cluster = Cluster::ready(3);
    let leader = {
        let mut client = cluster.client(0);
        client.declare(&mut cluster, "q");
        cluster.leader_of(QUEUE).expect("a leader")
    };
    let mut client = cluster.client((leader + 1) % 3);
    for (tag, hears) in [("hears", true), ("stays", false)] {
        let arguments = [("x-cancel-on-ha-failover", FieldValue::Bool(hears))];
        let Method::BasicConsume { queue, consumer_tag, no_local, no_ack, exclusive, no_wait, .. } =
            consume("q", tag, false)
        else {
            unreachable!("it makes a consume")
        };
        let arguments = FieldTable::from_entries(arguments).expect("short names");
        let consume = Method::BasicConsume { queue, consumer_tag, no_local, no_ack, exclusive, no_wait, arguments };
        assert!(matches!(client.call(&mut cluster, 1, consume), Method::BasicConsumeOk { .. }));
    }
    cluster.lead(QUEUE, (leader + 2) % 3);
    let cancelled = client.method(&mut cluster).1;
    assert!(
        matches!(&cancelled, Method::BasicCancel { consumer_tag, .. } if *consumer_tag == "hears"),
        "{cancelled:?}"
    );
    client.publish(&mut cluster, "q", "m");
    assert_eq!(client.receive(&mut cluster).body, "m");
}
