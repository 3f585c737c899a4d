//! Queues that the operator closes before it counts and deletes them.

use crate::test_cluster::{Client, Cluster, declare};
use holdfast_amqp_codec::Method;
use holdfast_engine::admin::{AdminAction, AdminError, AdminReply, ManagementAction};
use holdfast_machines::MachineVersion;
use holdfast_machines::meta::ClosedQueues;
use holdfast_machines::time::Duration;

fn close(cluster: &mut Cluster, all: bool, names: &[&str]) -> Result<AdminReply, AdminError> {
    let order = ClosedQueues { vhost: "/".into(), all, names: names.iter().map(|it| it.to_string()).collect() };
    cluster.admin(0, AdminAction::Manage(ManagementAction::CloseQueues(order)))
}

fn is_confirmed(client: &mut Client, cluster: &mut Cluster, queue: &str) -> bool {
    client.publish(cluster, queue, "m");
    match client.method(cluster).1 {
        Method::BasicAck { .. } => true,
        Method::BasicNack { .. } => false,
        other => panic!("{other:?} instead of a confirm"),
    }
}

#[test]
fn closed_queues_confirm_nothing_until_they_are_reopened_or_a_minute_has_passed() {
    let cluster = &mut Cluster::ready(3);
    cluster.stream("stream", &[]);
    let mut client = cluster.client(1);
    client.declare(cluster, "q");
    client.declare(cluster, "open");
    client.call(cluster, 1, declare("transient", false, false));
    client.confirm_select(cluster);
    let names = ["q", "stream", "transient"];
    close(cluster, false, &names).expect("closed");
    assert!(names.iter().all(|name| !is_confirmed(&mut client, cluster, name)));
    assert!(is_confirmed(&mut client, cluster, "open"));
    close(cluster, false, &[]).expect("reopened");
    assert!(names.iter().all(|name| is_confirmed(&mut client, cluster, name)));

    close(cluster, true, &[]).expect("closed");
    client.declare(cluster, "new");
    assert!(!is_confirmed(&mut client, cluster, "new"));
    cluster.run(Duration::from_secs(60));
    assert!(is_confirmed(&mut client, cluster, "new"));
}

#[test]
fn a_publish_or_commit_that_is_under_way_is_not_confirmed_after_the_deletion() {
    let cluster = &mut Cluster::ready(3);
    cluster.client(2).declare_with_one_replica(cluster, "q");
    let (mut client, mut committer) = (cluster.client(1), cluster.client(1));
    client.confirm_select(cluster);
    committer.call(cluster, 1, Method::TxSelect {});
    cluster.stall_disk(2);
    client.publish(cluster, "q", "late");
    committer.publish(cluster, "q", "late");
    committer.send(cluster, 1, Method::TxCommit {});
    client.expect_silence(cluster);
    close(cluster, false, &["q"]).expect("closed");
    cluster.admin(0, AdminAction::DeleteQueue { vhost: "/".into(), name: "q".into() }).expect("deleted");
    assert!(matches!(client.method(cluster).1, Method::BasicNack { .. }));
    assert!(matches!(committer.method(cluster).1, Method::ChannelClose { .. }));
}

#[test]
fn nothing_is_closed_before_all_members_are_upgraded() {
    let cluster = &mut Cluster::ready_of(vec![MachineVersion(9)]);
    assert!(close(cluster, true, &[]).is_err());
}
