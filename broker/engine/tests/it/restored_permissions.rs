//! A restore in place grants no permissions without their topic permissions.

use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget};
use holdfast_machines::meta::{TopicPermission, Vhost};

use crate::test_cluster::Cluster;

#[test]
fn the_loader_learns_that_a_topic_permission_has_no_user() {
    let mut cluster = Cluster::ready(1);
    let mut step = |step| cluster.admin(0, AdminAction::RestoreStep(Box::new(step))).unwrap();
    let target = RestoreTarget { vhost: "copy".into(), name: String::new(), id: "job".into() };
    step(RestoreStep::BeginVhost { target: target.clone(), content: Vhost::default() });
    let permission = TopicPermission { user: "created-later".into(), ..TopicPermission::default() };
    assert_eq!(
        step(RestoreStep::TopicPermission { target, permission }),
        AdminReply::InPlace { messages: 0, complete: false }
    );
}
