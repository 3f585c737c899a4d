//! Requests of the admin API.

use crate::test_cluster::{Cluster, declare, short};
use holdfast_amqp_codec::Method;
use holdfast_engine::admin::{AdminAction, AdminErrorKind, AdminReply, ExpectedMember, UserCredentials, UserReport};
use holdfast_engine::member_identity::{Identity, MemberUuid, Membership};
use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId};
use holdfast_machines::time::Duration;

fn user(name: &str, password: &str) -> AdminAction {
    AdminAction::PutUser(UserCredentials { name: name.into(), password_hash: format!("hash of {password}") })
}

fn users(cluster: &mut Cluster, at: usize) -> Vec<UserReport> {
    match cluster.admin(at, AdminAction::Users) {
        Ok(AdminReply::Users(users)) => users,
        other => panic!("{other:?} instead of users"),
    }
}

#[test]
fn a_new_password_replaces_the_old_one_and_keeps_permissions() {
    let mut cluster = Cluster::ready(3);
    assert_eq!(cluster.admin(1, user("app", "first")), Ok(AdminReply::Done));
    for at in 0..3 {
        let mut client = cluster.connect(at);
        client.log_in(&mut cluster, "app", "first", "/");
    }
    assert_eq!(cluster.admin(2, user("app", "second")), Ok(AdminReply::Done));
    let mut old = cluster.connect(0);
    let refused = old.try_log_in(&mut cluster, "app", "first", "/");
    assert!(matches!(refused, Method::ConnectionClose { reply_code: 403, .. }), "{refused:?}");
    let mut new = cluster.connect(0);
    new.log_in(&mut cluster, "app", "second", "/");
    let app = UserReport { name: "app".into(), tags: vec!["administrator".into()], vhosts: vec!["/".into()] };
    let guest = UserReport { name: "guest".into(), ..app.clone() };
    assert_eq!(users(&mut cluster, 1), [app, guest]);
}

#[test]
fn deleting_a_user_closes_its_connections_and_refuses_logins() {
    let mut cluster = Cluster::ready(3);
    assert_eq!(cluster.admin(0, user("app", "pw")), Ok(AdminReply::Done));
    let mut client = cluster.connect(2);
    client.log_in(&mut cluster, "app", "pw", "/");
    let delete = || AdminAction::DeleteUser { name: "app".into() };
    assert_eq!(cluster.admin(0, delete()), Ok(AdminReply::Done));
    let closed = client.method(&mut cluster).1;
    let Method::ConnectionClose { reply_code: 320, reply_text, .. } = closed else { panic!("{closed:?}") };
    assert_eq!(reply_text, short("CONNECTION_FORCED - the user was deleted"));
    let mut again = cluster.connect(1);
    let refused = again.try_log_in(&mut cluster, "app", "pw", "/");
    assert!(matches!(refused, Method::ConnectionClose { reply_code: 403, .. }), "{refused:?}");
    assert_eq!(users(&mut cluster, 1).len(), 1);
    let missing = cluster.admin(0, delete()).expect_err("it is gone");
    assert_eq!(missing.kind, AdminErrorKind::NotFound);
}

#[test]
fn the_member_list_includes_expected_members_that_are_missing() {
    let mut cluster = Cluster::ready(2);
    let expected = |at: usize| ExpectedMember {
        name: format!("m{at}"),
        address: format!("m{at}:5680"),
        zone: format!("zone-{at}"),
    };
    let put = AdminAction::PutMembers { members: (0..3).map(expected).collect() };
    assert_eq!(cluster.admin(1, put), Ok(AdminReply::Done));
    let Ok(AdminReply::Members(members)) = cluster.admin(0, AdminAction::Members) else { panic!("no members") };
    let seen: Vec<_> = members.iter().map(|it| (it.name.as_str(), it.id.is_some(), it.live)).collect();
    assert_eq!(seen, [("m0", true, true), ("m1", true, true), ("m2", false, false)]);
}

#[test]
fn draining_moves_leaderships_to_other_members() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    let leader = cluster.leader_of(RaftGroupId(1)).expect("a leader");
    let drained = cluster.admin(leader, AdminAction::DrainLeaders { deadline_ms: 5_000 });
    assert_eq!(drained, Ok(AdminReply::Drained { remaining: 0 }));
    cluster.wait("another member leads", |cluster| cluster.leader_of(RaftGroupId(1)).is_some_and(|at| at != leader));
    let now = cluster.leader_of(RaftGroupId(1)).expect("a leader");
    let Ok(AdminReply::Groups(groups)) = cluster.admin(now, AdminAction::Groups { limit: 10 }) else {
        panic!("no groups");
    };
    let group = groups.iter().find(|group| group.id == 1).expect("the queue's group");
    assert_eq!((group.queues.clone(), group.leading), (vec!["//q".to_owned()], true));
    assert_eq!((group.leader.clone(), group.replicas.len()), (Some(format!("m{now}")), 3));
    let Ok(AdminReply::Groups(one)) = cluster.admin(now, AdminAction::Groups { limit: 1 }) else { panic!("no groups") };
    assert_eq!(one.len(), 1);
}

#[test]
fn an_outdated_admin_token_is_refused_even_after_a_restart() {
    let mut cluster = Cluster::ready(1);
    let ask = |cluster: &mut Cluster, token| cluster.admin_with(0, token, AdminAction::Users);
    assert!(ask(&mut cluster, Some(5)).is_ok());
    let stale = ask(&mut cluster, Some(4)).expect_err("overtaken");
    assert_eq!(stale.kind, AdminErrorKind::Conflict);
    assert!(ask(&mut cluster, None).is_ok(), "a person has no token");
    cluster.kill(0);
    cluster.restart(0, |_| {});
    cluster.run(Duration::from_secs(5));
    assert_eq!(ask(&mut cluster, Some(4)).expect_err("overtaken").kind, AdminErrorKind::Conflict);
    assert!(ask(&mut cluster, Some(5)).is_ok());
}

fn listed(at: usize, address: String) -> ExpectedMember {
    ExpectedMember { name: format!("m{at}"), address, zone: format!("zone-{at}") }
}

/// Regression: members stopped using a working address when the list of members had a wrong one. After a restart of all
/// members, none could reach another. The list could not be corrected without a majority.
#[test]
fn members_listed_with_wrong_addresses_still_reach_each_other() {
    let mut cluster = Cluster::ready(3);
    let wrong = AdminAction::PutMembers { members: (0..3).map(|at| listed(at, format!("typo-{at}:1"))).collect() };
    assert_eq!(cluster.admin(1, wrong), Ok(AdminReply::Done));
    cluster.run(Duration::from_secs(5));
    for at in 0..3 {
        cluster.kill(at);
    }
    for at in 0..3 {
        cluster.restart(at, |_| {});
    }
    cluster.wait("they have found each other again", |cluster| (0..3).all(|at| cluster.member(at).ready()));
    let right = AdminAction::PutMembers { members: (0..3).map(|at| listed(at, format!("m{at}:5680"))).collect() };
    assert_eq!(cluster.admin(1, right), Ok(AdminReply::Done));
}

/// Regression: two members could reach a third one, but not each other. They replaced each other's working address by
/// the wrong one in the list. When the third member died, they never found each other.
#[test]
fn two_members_listed_with_wrong_addresses_connect_after_a_cut() {
    let mut cluster = Cluster::ready(3);
    let wrong = AdminAction::PutMembers { members: (0..3).map(|at| listed(at, format!("typo-{at}:1"))).collect() };
    assert_eq!(cluster.admin(1, wrong), Ok(AdminReply::Done));
    cluster.run(Duration::from_secs(5));
    (0..3).for_each(|at| cluster.kill(at));
    cluster.cut(0, 2);
    (0..3).for_each(|at| cluster.restart(at, |_| {}));
    cluster.wait("they have found the third one", |cluster| (0..3).all(|at| cluster.member(at).ready()));
    cluster.run(Duration::from_secs(5));
    cluster.repair();
    cluster.run(Duration::from_secs(5));
    cluster.kill(1);
    cluster.run(Duration::from_secs(5));
    cluster.wait("they are a majority", |cluster| [0, 2].iter().all(|at| cluster.member(*at).ready()));
}

/// The client is told that its request failed, and may no longer want it when there is a majority again.
#[test]
fn a_request_refused_without_a_majority_is_not_carried_out_later() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    cluster.kill(0);
    cluster.kill(2);
    cluster.run(Duration::from_secs(5));
    let delete = AdminAction::DeleteQueue { vhost: "/".into(), name: "q".into() };
    let refused = cluster.admin(1, delete).expect_err("there is no majority");
    assert_eq!(refused.kind, AdminErrorKind::Unavailable);
    cluster.restart(0, |_| {});
    cluster.wait("there is one again", |cluster| {
        cluster.leader_of(RaftGroupId::META).is_some() && cluster.member(1).ready()
    });
    cluster.run(Duration::from_secs(5));
    assert_eq!(cluster.client(0).declare(&mut cluster, "q"), (0, 0));
    assert!(cluster.member(1).host().expect("in a cluster").key(RaftGroupId(1)).is_some(), "it is the queue of before");
}

/// Regression: after a forced recovery, a member without the metadata was asked to bootstrap, and bootstrapped a
/// cluster of its own. That cluster had no queues, so the member destroyed its copies of them.
#[test]
fn bootstrap_is_refused_while_metadata_exist_on_other_members() {
    let mut cluster = Cluster::blank(2);
    let membership = Membership {
        cluster_id: "c1".into(),
        cluster_epoch: 2,
        meta_incarnation: Incarnation { counter: 2, nonce: 7 },
        member: MemberId(1),
        joining: true,
        meta_generation: 2,
        peers: vec!["m1:5680".into()],
    };
    let own = Identity { membership: Some(membership), ..Identity::blank(MemberUuid(5)) };
    cluster.kill(0);
    cluster.store_identity(0, own.encode().into());
    cluster.restart(0, |_| {});
    let refused = cluster.bootstrap("c1").expect_err("the metadata are elsewhere");
    assert_eq!(refused.kind, AdminErrorKind::Unavailable);
    assert!(cluster.member(0).host().is_some_and(|host| host.key(RaftGroupId::META).is_none()));
}

/// Regression: after the answer "no quorum answered in time", a part of the request was still carried out when the
/// majority returned. The user was created without the requested permissions, or even with all permissions.
#[test]
fn a_user_request_refused_without_a_majority_creates_no_user() {
    for (asked, other) in [(1, 0), (0, 1)] {
        let mut cluster = Cluster::ready(3);
        assert_eq!(cluster.leader_of(RaftGroupId::META), Some(0));
        cluster.kill(other);
        cluster.kill(2);
        cluster.run(Duration::from_secs(5));
        let refused = cluster.admin(asked, user("app", "pw")).expect_err("there is no majority");
        assert_eq!(refused.error, "no quorum answered in time");
        cluster.restart(other, |_| {});
        cluster.wait("there is one again", |cluster| {
            cluster.leader_of(RaftGroupId::META).is_some() && cluster.member(asked).ready()
        });
        cluster.run(Duration::from_secs(5));
        assert_eq!(users(&mut cluster, asked).len(), 1);
    }
}

/// Regression: each member counted the queues of the whole cluster, so the sum over three members was three times too
/// high.
#[test]
fn metrics_count_each_queue_on_one_member_only() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    client.confirm_select(&mut cluster);
    for number in 1..=5 {
        let queue = format!("q{number}");
        client.call(&mut cluster, 1, declare(&queue, number > 2, number == 1));
        client.publish(&mut cluster, &queue, "m");
        client.wait_confirmed(&mut cluster, number);
    }
    client.get(&mut cluster, "q5").expect("a message");
    let mut busy = cluster.client(2);
    let qos = Method::BasicQos { prefetch_size: 0, prefetch_count: 1, global: false };
    assert_eq!(busy.call(&mut cluster, 1, qos), Method::BasicQosOk {});
    busy.consume(&mut cluster, "q4", "c", false);
    busy.receive(&mut cluster);
    client.publish(&mut cluster, "q4", "m");
    client.wait_confirmed(&mut cluster, 6);
    let counts = (0..3).map(|at| cluster.member(at).metrics());
    let counts = counts.map(|it| [it.queues, it.messages_ready, it.messages_without_consumer, it.messages_unacked]);
    assert_eq!(counts.reduce(|sum, one| [0, 1, 2, 3].map(|at| sum[at] + one[at])), Some([5, 4, 3, 2]));
}
