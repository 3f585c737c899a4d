//! Patterns of policies and permissions that would cost too much.

use crate::test_cluster::Cluster;
use holdfast_engine::admin::{AdminAction, AdminReply, ManagementAction, PermissionRecord};
use holdfast_machines::MachineVersion;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind, TopicPermission};

/// Each way to set a pattern.
fn settings(pattern: &str) -> Vec<AdminAction> {
    let (vhost, user) = (|| "/".to_owned(), || "guest".to_owned());
    let one_of = |at: usize, own: usize| if at == own { pattern } else { ".*" }.to_owned();
    let policies = [PolicyKind::User, PolicyKind::Operator].map(|kind| {
        let definition = Arguments::from([("max-length", Value::I64(1))]);
        let policy = NewPolicy { pattern: pattern.into(), apply_to: ApplyTo::Queues, priority: 0, definition };
        AdminAction::PutPolicy { kind, vhost: vhost(), name: "p".into(), policy }
    });
    let permissions = (0..3).map(|at| {
        let (configure, write, read) = (one_of(at, 0), one_of(at, 1), one_of(at, 2));
        ManagementAction::SetPermissions(PermissionRecord { vhost: vhost(), user: user(), configure, write, read })
    });
    let topics = (0..2).map(|at| {
        let (exchange, write, read) = ("amq.topic".to_owned(), one_of(at, 0), one_of(at, 1));
        ManagementAction::SetTopicPermission(TopicPermission { vhost: vhost(), user: user(), exchange, write, read })
    });
    policies.into_iter().chain(permissions.chain(topics).map(AdminAction::Manage)).collect()
}

#[test]
fn a_pattern_that_is_too_large_is_refused_wherever_it_is_set() {
    let mut cluster = Cluster::ready(3);
    for action in ["(.?){9000}x", "(?=(.?){9000}x)"].into_iter().flat_map(settings) {
        let refusal = format!("{:?}", cluster.admin(1, action).expect_err("refused"));
        assert!(refusal.contains("is too large"), "{refusal}");
    }
    for action in [r"^(?!amq\.)\w+", r"^(?!amq\.)\w{1,255}$"].into_iter().flat_map(settings) {
        assert_eq!(cluster.admin(1, action), Ok(AdminReply::Done));
    }
}

#[test]
fn a_pattern_that_older_members_cannot_compile_waits_for_the_upgrade() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion(8)]);
    for action in settings(r"^(?!amq\.)[\w-.]+") {
        let refusal = format!("{:?}", cluster.admin(0, action).expect_err("refused"));
        assert!(refusal.contains("once all members run this release"), "{refusal}");
    }
    for action in settings(r"^(?!amq\.)\w+") {
        assert_eq!(cluster.admin(0, action), Ok(AdminReply::Done));
    }
}
