//! The permissions and memory limits of shovels and federation links.

use bytes::BytesMut;
use holdfast_amqp_codec::{ContentHeader, FieldTable, FieldValue, Method};
use holdfast_engine::Budgets;
use holdfast_engine::admin::{AdminAction, AdminReply, ManagementAction, PermissionRecord};
use holdfast_machines::meta::{Author, Component, Limits, NewUser};
use holdfast_machines::time::Duration;
use holdfast_shovel::egress_guard::AuthorRole;
use holdfast_shovel::status::State;
use serde_json::json;

use crate::shovels::{HERE, shovel, wait_for_link, wait_for_messages, wait_for_state};
use crate::test_cluster::{Cluster, Regions, declare, short};

fn manage(cluster: &mut Cluster, action: ManagementAction) {
    assert_eq!(cluster.admin(0, AdminAction::Manage(action)), Ok(AdminReply::Done));
}

fn tag_ann(cluster: &mut Cluster, tag: &str) {
    let user = NewUser { name: "ann".into(), hash: "hash of hers".into(), tags: vec![tag.into()] };
    manage(cluster, ManagementAction::PutUser(user));
}

fn permit_ann(cluster: &mut Cluster, write: &str, read: &str) {
    let (vhost, user, configure) = ("/".into(), "ann".into(), ".*".into());
    let record = PermissionRecord { vhost, user, configure, write: write.into(), read: read.into() };
    manage(cluster, ManagementAction::SetPermissions(record));
}

/// The policymaker `ann` has set a shovel from `a` in region 0 to `b` at this URI.
fn by_ann(destination: &str) -> Regions {
    let mut regions = Regions::ready(&[1, 1]);
    tag_ann(&mut regions[0], "policymaker");
    permit_ann(&mut regions[0], ".*", ".*");
    regions[0].put_link_as(Author::User("ann".into()), Component::Shovel, "s", shovel((HERE, "a"), (destination, "b")));
    wait_for_state(&mut regions, State::Running);
    regions
}

fn wait_for_problem(regions: &mut Regions, text: &str) {
    wait_for_link(regions, |link| {
        link.status.state != State::Running && link.status.problem.as_ref().is_some_and(|it| it.cause.contains(text))
    });
}

#[test]
fn a_link_has_the_present_permissions_of_its_author() {
    let mut regions = by_ann(HERE);
    for (write, read, refused) in [(".*", "^b$", "read access to queue 'a'"), ("^$", ".*", "write access to exchange")]
    {
        permit_ann(&mut regions[0], write, read);
        regions.run(Duration::from_millis(200));
        regions[0].fill(0, "a", 1);
        wait_for_problem(&mut regions, refused);
        assert_eq!(regions[0].queue_counts("b"), Some((0, 0)));
        permit_ann(&mut regions[0], ".*", ".*");
        wait_for_messages(&mut regions, 0, "b", 1);
        regions[0].take_all("b");
    }
    manage(&mut regions[0], ManagementAction::ClearPermissions { vhost: "/".into(), user: "ann".into() });
    wait_for_problem(&mut regions, "access to vhost '/' refused for user 'ann'");
}

#[test]
fn a_link_has_the_present_standing_of_its_author() {
    let mut regions = by_ann(&Regions::uri(1));
    assert_eq!(regions.dials.last().unwrap().3, AuthorRole::Policymaker);
    tag_ann(&mut regions[0], "administrator");
    regions.wait("it dials again", |it| it.dials.last().unwrap().3 == AuthorRole::Administrator);
    tag_ann(&mut regions[0], "monitoring");
    wait_for_problem(&mut regions, "user 'ann', who has set the link, is neither");
    regions.wait("it has disconnected", |it| it.open_connections() == 0);
    assert_eq!(regions[0].admin(0, AdminAction::DeleteUser { name: "ann".into() }), Ok(AdminReply::Done));
    wait_for_problem(&mut regions, "does not exist any more");
    assert_eq!(regions[0].logged("shovel 's' in vhost '/': user 'ann'"), 2);
}

#[test]
fn only_an_administrators_link_passes_the_user_id_of_another() {
    let mut regions = by_ann(HERE);
    let mut frames = BytesMut::new();
    let (exchange, routing_key) = (short(""), short("a"));
    Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut frames);
    ContentHeader::encode(1, 0, b"\x00\x10\x05guest", &mut frames);
    regions[0].client(0).send_bytes(&mut regions[0], frames.freeze());
    wait_for_problem(&mut regions, "user_id");
    assert_eq!(regions[0].queue_counts("b"), Some((0, 0)));
    tag_ann(&mut regions[0], "administrator");
    wait_for_messages(&mut regions, 0, "b", 1);
}

#[test]
fn localhost_needs_the_password_of_its_user_and_no_socket() {
    let mut regions = Regions::ready(&[1]);
    regions[0].fill(0, "a", 1);
    regions[0].put_link(Component::Shovel, "s", shovel(("amqp://guest:wrong@localhost", "a"), (HERE, "b")));
    wait_for_state(&mut regions, State::Down);
    assert_eq!(regions[0].queue_counts("a"), Some((1, 0)));
    regions[0].put_link(Component::Shovel, "s", shovel(("amqp://guest:guest@localhost:5672", "a"), (HERE, "b")));
    wait_for_messages(&mut regions, 0, "b", 1);
    assert!(regions.dials.is_empty());
}

#[test]
fn local_ends_count_for_no_limit_of_connections() {
    let mut regions =
        Regions::bootstrapped(vec![Cluster::blank_with(1, Budgets { connections: 1, ..Budgets::default() })]);
    let limits = Limits { connections: Some(1), ..Limits::default() };
    manage(&mut regions[0], ManagementAction::SetVhostLimits { vhost: "/".into(), limits });
    let mut first = regions[0].client(0);
    regions[0].put_link(Component::Shovel, "s", shovel((HERE, "a"), (HERE, "b")));
    wait_for_state(&mut regions, State::Running);
    first.drop_connection(&mut regions[0]);
    regions[0].client(0);
}

fn declare_with(cluster: &mut Cluster, queue: &str, arguments: &[(&str, FieldValue)]) {
    let mut method = declare(queue, true, false);
    if let Method::QueueDeclare { arguments: own, .. } = &mut method {
        *own = FieldTable::from_entries(arguments.iter().cloned()).unwrap();
    }
    let answer = cluster.client(0).call(cluster, 1, method);
    assert!(matches!(answer, Method::QueueDeclareOk { .. }), "{answer:?}");
}

fn declare_full(cluster: &mut Cluster, queue: &str) {
    let arguments = [("x-max-length", FieldValue::I32(0)), ("x-overflow", FieldValue::text("reject-publish"))];
    declare_with(cluster, queue, &arguments);
}

fn put_between(cluster: &mut Cluster, from: &str, to: &str) {
    let mut value = shovel((HERE, from), (HERE, to));
    (value["src-predeclared"], value["dest-predeclared"]) = (json!(true), json!(true));
    cluster.put_link(Component::Shovel, from, value);
}

#[test]
fn a_blocked_link_keeps_its_messages_beyond_the_timeout_for_consumers() {
    let mut regions = Regions::ready(&[1]);
    let arguments = [("x-consumer-timeout", FieldValue::I32(1_000)), ("x-delivery-limit", FieldValue::I32(0))];
    declare_with(&mut regions[0], "a", &arguments);
    declare_full(&mut regions[0], "full");
    let mut client = regions[0].client(0);
    (0..3).for_each(|_| client.publish(&mut regions[0], "a", "kept"));
    put_between(&mut regions[0], "a", "full");
    wait_for_state(&mut regions, State::Blocked);
    regions.run(Duration::from_secs(10));
    let metrics = regions[0].member(0).metrics();
    assert_eq!((metrics.messages_ready + metrics.messages_unacked, metrics.deliveries.redelivered), (3, 0));
}

#[test]
fn blocked_links_hold_no_more_than_the_budget_and_stop_no_other_link() {
    const BUDGET: u64 = 200_000;
    let budgets = Budgets { link_bytes: BUDGET, client_backlog_bytes: 30_000, ..Budgets::default() };
    let mut regions = Regions::bootstrapped(vec![Cluster::blank_with(1, budgets)]);
    let cluster = &mut regions[0];
    declare_full(cluster, "full");
    let mut client = cluster.client(0);
    for queue in ["a", "b", "c", "free", "target"] {
        client.declare(cluster, queue);
    }
    for queue in ["a", "b", "c"] {
        (0..100).for_each(|_| client.publish(cluster, queue, &"x".repeat(10_000)));
        put_between(cluster, queue, "full");
    }
    cluster.run_s(3);
    let held = cluster.member(0).metrics().links.held_bytes;
    assert!((BUDGET..3 * BUDGET).contains(&held), "{held}");
    // These are larger than the link's share.
    cluster.largest_body = 400_000;
    (0..3).for_each(|_| client.publish_in_frames(cluster, "free", &"x".repeat(300_000)));
    put_between(cluster, "free", "target");
    wait_for_messages(&mut regions, 0, "target", 3);
}
