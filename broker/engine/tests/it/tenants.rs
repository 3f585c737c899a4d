//! Limits of users and virtual hosts, and topic permissions.

use crate::test_cluster::{Client, Cluster, bind, declare};
use holdfast_amqp_codec::Method;
use holdfast_engine::admin::{AdminAction, AdminReply, ManagementAction};
use holdfast_machines::meta::{Limits, QueueType, TopicPermission, VhostDetails};

fn manage(cluster: &mut Cluster, action: ManagementAction) {
    assert_eq!(cluster.admin(0, AdminAction::Manage(action)), Ok(AdminReply::Done));
}

fn reason(answer: Method) -> String {
    match answer {
        Method::ConnectionClose { reply_code, reply_text, .. }
        | Method::ChannelClose { reply_code, reply_text, .. } => {
            format!("{reply_code} {reply_text}")
        }
        other => panic!("{other:?} instead of a close"),
    }
}

fn try_connect(cluster: &mut Cluster, at: usize) -> (Client, Method) {
    let mut client = cluster.connect(at);
    let answer = client.try_log_in(cluster, "guest", "guest", "/");
    (client, answer)
}

#[test]
fn connection_limits_apply_across_all_members() {
    let mut cluster = Cluster::ready(3);
    let limits = Limits { connections: Some(2), ..Limits::default() };
    manage(&mut cluster, ManagementAction::SetVhostLimits { vhost: "/".into(), limits });
    let first = try_connect(&mut cluster, 0);
    let second = try_connect(&mut cluster, 1);
    assert_eq!((first.1, second.1), (Method::ConnectionOpenOk {}, Method::ConnectionOpenOk {}));
    let third = reason(try_connect(&mut cluster, 2).1);
    assert_eq!(
        third,
        "530 NOT_ALLOWED - access to vhost '/' refused for user 'guest': connection limit (2) is reached"
    );
    manage(&mut cluster, ManagementAction::SetVhostLimits { vhost: "/".into(), limits: Limits::default() });
    manage(&mut cluster, ManagementAction::SetUserLimits { user: "guest".into(), limits });
    let third = reason(try_connect(&mut cluster, 2).1);
    assert_eq!(third, "530 NOT_ALLOWED - connection refused for user 'guest': user connection limit (2) is reached");
    let mut leaving = second.0;
    leaving.drop_connection(&mut cluster);
    assert_eq!(try_connect(&mut cluster, 2).1, Method::ConnectionOpenOk {}, "there is room again");
}

#[test]
fn a_channel_beyond_the_user_limit_closes_the_connection() {
    let mut cluster = Cluster::ready(2);
    let limits = Limits { channels: Some(2), ..Limits::default() };
    manage(&mut cluster, ManagementAction::SetUserLimits { user: "guest".into(), limits });
    let (mut one, mut other) = (cluster.client(0), cluster.client(1));
    one.expect_silence(&mut cluster);
    other.open_channel(&mut cluster, 2);
    let closed = reason(other.method(&mut cluster).1);
    let text = "530 NOT_ALLOWED - number of channels opened for user 'guest' has reached the maximum allowed user limit of (2)";
    assert_eq!(closed, text);
    one.expect_silence(&mut cluster);
}

#[test]
fn topic_permissions_apply_to_publishes_and_bindings() {
    let mut cluster = Cluster::ready(1);
    let permission = TopicPermission {
        vhost: "/".into(),
        user: "guest".into(),
        exchange: "amq.topic".into(),
        write: "^{username}\\.".into(),
        read: "^public\\.".into(),
    };
    manage(&mut cluster, ManagementAction::SetTopicPermission(permission));
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    assert_eq!(client.call(&mut cluster, 1, bind("q", "amq.topic", "public.#")), Method::QueueBindOk {});
    assert_eq!(client.call(&mut cluster, 1, bind("q", "amq.direct", "private")), Method::QueueBindOk {});
    client.publish_to(&mut cluster, "amq.topic", "guest.1", false, "m");
    client.expect_silence(&mut cluster);
    let refused = reason(client.call(&mut cluster, 1, bind("q", "amq.topic", "private.#")));
    let text = "403 ACCESS_REFUSED - read access to topic 'private.#' in exchange 'amq.topic' in vhost '/' refused for user 'guest'";
    assert_eq!(refused, text);
    client.send(&mut cluster, 1, Method::ChannelCloseOk {});
    client.open_channel(&mut cluster, 1);
    client.publish_to(&mut cluster, "amq.topic", "ann.1", false, "m");
    assert!(reason(client.method(&mut cluster).1).starts_with("403 ACCESS_REFUSED - write access to topic 'ann.1'"));
}

#[test]
fn a_queue_without_a_type_gets_the_default_of_its_vhost() {
    let mut cluster = Cluster::ready(1);
    let details = VhostDetails { default_queue_type: Some(QueueType::Quorum), ..VhostDetails::default() };
    manage(&mut cluster, ManagementAction::SetVhostDetails { vhost: "/".into(), details });
    let mut client = cluster.client(0);
    for _ in 0..2 {
        assert!(matches!(client.call(&mut cluster, 1, declare("q", true, false)), Method::QueueDeclareOk { .. }));
    }
    let meta = cluster.member(0).host().and_then(|host| host.machine(holdfast_machines::ids::RaftGroupId::META));
    let meta = meta.and_then(|machine| machine.meta()).expect("metadata");
    let queue = meta.queues().next().expect("a queue").1;
    assert_eq!(queue.arguments.get("x-queue-type").and_then(|kind| kind.as_text()), Some("quorum"));
    assert!(matches!(client.call(&mut cluster, 1, declare("", false, true)), Method::QueueDeclareOk { .. }));
}

#[test]
fn the_operators_user_is_made_although_the_default_virtual_host_is_gone() {
    let mut cluster = Cluster::ready(1);
    manage(&mut cluster, ManagementAction::DeleteVhost { name: "/".into() });
    let user = holdfast_engine::admin::UserCredentials { name: "app".into(), password_hash: "hash".into() };
    assert_eq!(cluster.admin(0, AdminAction::PutUser(user)), Ok(AdminReply::Done));
}

#[test]
fn a_lagging_member_closes_the_connections_of_a_user_who_was_created_again() {
    let mut cluster = Cluster::ready(3);
    cluster.lead(holdfast_machines::ids::RaftGroupId::META, 0);
    let mut old = cluster.client(2);
    cluster.cut(0, 2);
    cluster.cut(1, 2);
    let user = holdfast_engine::admin::UserCredentials { name: "guest".into(), password_hash: "hash of new".into() };
    for action in [AdminAction::DeleteUser { name: "guest".into() }, AdminAction::PutUser(user)] {
        assert_eq!(cluster.admin(0, action), Ok(AdminReply::Done));
    }
    cluster.repair();
    assert!(reason(old.method(&mut cluster).1).ends_with("the user was created again"));
    assert_eq!(cluster.connect(2).try_log_in(&mut cluster, "guest", "new", "/"), Method::ConnectionOpenOk {});
}
