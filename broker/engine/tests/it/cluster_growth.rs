//! Queues that are declared before all members have joined.

use crate::test_cluster::{Client, Cluster};
use holdfast_engine::admin::{AdminAction, AdminReply, GroupReport};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);

/// A cluster of three that the first member has bootstrapped alone, with a queue and one confirmed message.
fn bootstrapped_alone() -> (Cluster, Client) {
    let mut cluster = Cluster::blank(3);
    cluster.kill(1);
    cluster.kill(2);
    assert_eq!(cluster.bootstrap("c1"), Ok(AdminReply::Done));
    cluster.wait("the founder serves", |cluster| cluster.member(0).ready());
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "orders");
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "orders", "early");
    client.wait_confirmed(&mut cluster, 1);
    (cluster, client)
}

fn report(cluster: &mut Cluster, member: usize) -> GroupReport {
    let reply = cluster.admin(member, AdminAction::Groups { limit: 10 });
    let Ok(AdminReply::Groups(groups)) = reply else { panic!("{reply:?} instead of groups") };
    groups.into_iter().find(|group| group.id == QUEUE.0).expect("the queue's group")
}

fn voters(cluster: &Cluster) -> usize {
    let status =
        |at: usize| cluster.member(at).host()?.status(QUEUE).filter(|status| status.me_leading && !status.joint);
    (0..3).filter(|at| cluster.is_alive(*at)).find_map(status).map_or(0, |status| status.voters.len())
}

#[test]
fn a_queue_gets_its_missing_replicas_when_members_join() {
    let (mut cluster, _client) = bootstrapped_alone();
    assert_eq!(voters(&cluster), 1);
    assert_eq!(cluster.member(0).health().groups.under_replicated, 2, "group 0 and the queue's");
    assert_eq!(report(&mut cluster, 0).voters_expected, 3);
    cluster.restart(1, |_| ());
    cluster.wait("the second member has a copy", |cluster| voters(cluster) == 2);
    assert!(cluster.member(0).health().groups.under_replicated > 0, "it should have three");
    cluster.restart(2, |_| ());
    cluster.wait("the third member has a copy", |cluster| voters(cluster) == 3);
    let lacking =
        |cluster: &Cluster| -> u64 { (0..3).map(|at| cluster.member(at).health().groups.under_replicated).sum() };
    cluster.wait("nothing is lacking any more", |cluster| lacking(cluster) == 0);
    let leader = cluster.leader_of(QUEUE).expect("led");
    assert_eq!(report(&mut cluster, leader).replicas.iter().filter(|replica| replica.voter).count(), 3);
    // Only member 0 had a copy when the message was confirmed. The message now survives the loss of member 0.
    cluster.kill(0);
    let is_named = |cluster: &Cluster| (1..3).any(|at| cluster.member(at).health().behind.contains_key("m0"));
    cluster.wait("the member that does not answer is named", is_named);
    let mut reader = cluster.client(1);
    assert_eq!(reader.get(&mut cluster, "orders").map(|message| message.body).as_deref(), Some("early"));
}

/// Regression: the leader of group 0 waited up to three seconds before it let the queue's new leader add the missing
/// replica, although the replica's member was back.
#[test]
fn a_new_leader_adds_a_waiting_replica_at_once() {
    (0..3_000).step_by(300).for_each(|ms| grows_under_a_new_leader(Duration::from_millis(ms)));
}

fn set_copies(cluster: &mut Cluster, count: i64) {
    let definition = Arguments::from([("ha-mode", Value::string("exactly")), ("ha-params", Value::I64(count))]);
    let policy = NewPolicy { pattern: ".*".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "copies".to_owned());
    assert_eq!(cluster.admin(0, AdminAction::PutPolicy { kind, vhost, name, policy }), Ok(AdminReply::Done));
}

fn grows_under_a_new_leader(waits: Duration) {
    let mut cluster = Cluster::ready(3);
    set_copies(&mut cluster, 2);
    cluster.client(0).declare(&mut cluster, "orders");
    let holds = |cluster: &Cluster, at: usize| cluster.member(at).host().is_some_and(|host| host.key(QUEUE).is_some());
    let (holder, third) = if holds(&cluster, 1) { (1, 2) } else { (2, 1) };
    cluster.lead(QUEUE, holder);
    cluster.kill(third);
    cluster.run(Duration::from_secs(1));
    set_copies(&mut cluster, 3);
    cluster.run(waits);
    cluster.restart(third, |_| ());
    cluster.run(Duration::from_millis(100));
    cluster.kill(holder);
    cluster.restart(holder, |_| ());
    cluster.wait("it has a new leader", |cluster| cluster.leader_of(QUEUE) == Some(0));
    let led = cluster.now;
    cluster.wait("it has three copies", |cluster| voters(cluster) == 3);
    let took = cluster.now.since(led);
    assert!(took < Duration::from_secs(1), "{took:?}");
}

#[test]
fn a_queue_counts_as_lacking_replicas_until_it_has_them_all() {
    let (mut cluster, _client) = bootstrapped_alone();
    let lacking = |cluster: &Cluster, at: usize| cluster.member(at).metrics().queues_lacking_replicas;
    assert_eq!(lacking(&cluster, 0), 1);
    cluster.restart(1, |_| ());
    cluster.restart(2, |_| ());
    cluster.wait("it has three copies", |cluster| voters(cluster) == 3 && (0..3).all(|at| lacking(cluster, at) == 0));
    cluster.kill(0);
    cluster.wait("both others count it", |cluster| (1..3).all(|at| lacking(cluster, at) == 1));
    cluster.kill(1);
    cluster.wait("it has no leader", |cluster| !cluster.member(2).health().quorum);
    assert_eq!(lacking(&cluster, 2), 1);
}
