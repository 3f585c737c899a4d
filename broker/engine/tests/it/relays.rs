//! Members that reach each other only through a third member, the failure of that member, and leaders that learn late
//! that they were replaced.

use crate::test_cluster::{Client, Cluster};
use holdfast_engine::admin::AdminAction;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);
/// After this time, lost messages between members have been sent again.
const TOLD_AGAIN: Duration = Duration::from_secs(8);

/// Five members: also returns the leader of queue `q`, the gateway, and the relay between them. The leader and the
/// gateway cannot reach each other or, if `one_way`, the gateway cannot hear the leader.
fn cut_in_part(one_way: bool) -> (Cluster, usize, usize, usize) {
    let mut cluster = Cluster::ready(5);
    let mut setup = cluster.client(0);
    setup.declare(&mut cluster, "q");
    cluster.run(Duration::from_secs(1));
    // The first member that reaches both of them is the relay.
    let (relay, gateway, leader) = (0, 1, 4);
    cluster.lead(QUEUE, leader);
    cluster.lead(RaftGroupId::META, 2);
    match one_way {
        true => cluster.losses.push((leader, gateway, 0)),
        false => cluster.cut(leader, gateway),
    }
    cluster.run(Duration::from_secs(2));
    (cluster, leader, gateway, relay)
}

/// The relay dies before it has passed a delivery on to the gateway. Regression: the consumer got the message only
/// after another one was published, or once the leader could reach the gateway directly again.
#[test]
fn a_delivery_is_repeated_when_its_relay_dies() {
    for one_way in [false, true] {
        let (mut cluster, leader, gateway, relay) = cut_in_part(one_way);
        let mut consumer = cluster.client(gateway);
        consumer.qos(&mut cluster, 1);
        consumer.consume(&mut cluster, "q", "c", false);
        cluster.run(Duration::from_secs(1));
        cluster.stopped.push((relay, gateway));
        let mut publisher = cluster.client(leader);
        publisher.publish(&mut cluster, "q", "only");
        cluster.settle();
        cluster.kill(relay);
        cluster.stopped.clear();
        cluster.run(TOLD_AGAIN);
        assert_eq!(consumer.receive(&mut cluster).body, "only", "one way: {one_way}");
    }
}

/// Regression: a member was chosen as relay although the gateway could not hear it, and no other member was tried.
#[test]
fn only_a_member_that_the_gateway_can_hear_is_used_as_a_relay() {
    let (mut cluster, _, gateway, relay) = cut_in_part(true);
    cluster.losses.push((relay, gateway, 0));
    cluster.run(Duration::from_secs(2));
    let mut client = cluster.client(gateway);
    client.confirm_select(&mut cluster);
    for number in 1..=5 {
        client.publish(&mut cluster, "q", "x");
        let sent = cluster.now;
        client.wait_confirmed(&mut cluster, number);
        let took = cluster.now.since(sent);
        assert!(took < Duration::from_secs(1), "{took:?}");
    }
}

/// The queue `q` after a change of leader, with a consumer on its former leader.
struct Deposed {
    cluster: Cluster,
    publisher: Client,
    consumer: Client,
    next: usize,
    third: usize,
    deposed: usize,
}

fn leads(cluster: &Cluster, at: usize) -> bool {
    cluster.member(at).host().is_some_and(|host| host.is_leading(QUEUE))
}

/// Replaces the queue's leader. `mute` must stop the given links to the old leader, so that it does not notice this.
fn depose(mute: impl FnOnce(&mut Cluster, [(usize, usize); 2])) -> Deposed {
    let mut cluster = Cluster::ready(3);
    let mut setup = cluster.client(0);
    setup.declare(&mut cluster, "q");
    let deposed = cluster.leader_of(QUEUE).expect("led");
    let (third, next) = ((deposed + 1) % 3, (deposed + 2) % 3);
    let mut publisher = cluster.client(third);
    publisher.confirm_select(&mut cluster);
    let mut consumer = cluster.client(deposed);
    consumer.consume(&mut cluster, "q", "c", false);
    mute(&mut cluster, [(next, deposed), (third, deposed)]);
    let transfer = AdminAction::Transfer { group: QUEUE, to: format!("m{next}") };
    let _ = cluster.admin(deposed, transfer);
    cluster.wait("the next leader leads", |cluster| leads(cluster, next));
    Deposed { cluster, publisher, consumer, next, third, deposed }
}

/// The link from the new leader to the old one is up but carries nothing. Deliveries to the old leader therefore go
/// through a third member. When the link works again, the same deliveries arrive a second time, and must be ignored.
#[test]
fn a_consumer_at_a_deposed_leader_gets_each_message_once() {
    let Deposed { mut cluster, mut publisher, mut consumer, next, third, deposed } =
        depose(|cluster, ways| cluster.stopped = ways.to_vec());
    assert!(leads(&cluster, deposed), "nothing tells it");
    cluster.let_through(third, deposed);
    for number in 1..=6 {
        publisher.publish(&mut cluster, "q", &number.to_string());
        publisher.wait_confirmed(&mut cluster, number);
        cluster.run(Duration::from_millis(300));
    }
    cluster.let_through(next, deposed);
    for number in 1..=6 {
        let received = consumer.receive(&mut cluster);
        assert_eq!((received.body.as_str(), received.redelivered), (number.to_string().as_str(), false));
    }
}

/// Regression: the old leader missed a delivery, and asked the queue's leader for it. It still believed that it was the
/// leader itself, so it asked itself until the stack overflowed.
#[test]
fn a_deposed_leader_does_not_ask_itself_for_missed_deliveries() {
    let Deposed { mut cluster, mut publisher, mut consumer, deposed, .. } =
        depose(|cluster, ways| cluster.losses = ways.map(|(from, to)| (from, to, 0)).to_vec());
    publisher.publish(&mut cluster, "q", "1");
    publisher.wait_confirmed(&mut cluster, 1);
    cluster.losses.clear();
    assert!(leads(&cluster, deposed), "nothing tells it");
    for number in 2..=3 {
        publisher.publish(&mut cluster, "q", &number.to_string());
        publisher.wait_confirmed(&mut cluster, number);
    }
    for number in 1..=3 {
        assert_eq!(consumer.receive(&mut cluster).body, number.to_string());
    }
}
