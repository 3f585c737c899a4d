//! Message groups, pauses and moves during an upgrade, and under another leader.

use holdfast_access::Identity;
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{AdminAction, AdminError, ImportedObject, ManagementAction, TypedRequest, Vhosts};
use holdfast_engine::{InProcessClient, Input, Move, Purpose};
use holdfast_machines::MachineVersion;
use holdfast_machines::codec::Message;
use holdfast_machines::field_table::Value;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::queue::{Grouping, UnackedPlace};
use holdfast_machines::time::Duration;

use crate::test_cluster::{Client, Cluster, declare};

const QUEUE: RaftGroupId = RaftGroupId(1);

fn ask<A: TypedRequest>(cluster: &mut Cluster, at: usize, ask: A) -> Result<A::Reply, AdminError> {
    cluster.admin(at, ask.into_action()).and_then(A::reply)
}

fn set_paused(is_paused: bool) -> AdminAction {
    let user = Identity::admin_certificate();
    AdminAction::Manage(ManagementAction::SetPaused { vhost: "/".into(), name: "q".into(), user, is_paused })
}

fn unacked() -> manage::Unacked {
    let (user, after) = (Identity::admin_certificate(), UnackedPlace::default());
    manage::Unacked { vhost: "/".into(), name: "q".into(), user, after, count: 9 }
}

fn declare_grouped() -> Method {
    let mut method = declare("q", true, false);
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        *arguments = FieldTable::from_entries([(Grouping::BY, FieldValue::text("routing-key"))]).expect("a short name");
    }
    method
}

#[test]
fn a_new_leader_has_the_pause_the_holder_of_a_group_and_the_age_of_its_delivery() {
    let cluster = &mut Cluster::ready(3);
    cluster.client(0).call(cluster, 1, declare_grouped());
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE).is_some());
    let leader = cluster.leader_of(QUEUE).expect("a leader");
    let others = [1, 2].map(|step| (leader + step) % 3);
    let [mut first, mut second] = others.map(|at| cluster.client(at));
    ["1", "2"].iter().for_each(|body| first.publish(cluster, "q", body));
    let held = first.get(cluster, "q").expect("a message");
    second.consume(cluster, "q", "second", false);
    ask(cluster, others[0], set_paused(true)).expect("paused");
    cluster.kill(leader);
    cluster.run(Duration::from_secs(5));

    for at in others {
        let queues =
            ask(cluster, at, manage::Queues { vhosts: Vhosts::All, name: None, counted: true }).expect("a list");
        assert!(queues[0].usage.as_ref().and_then(|usage| usage.paused_for_ms) > Some(4_000));
        let message = ask(cluster, at, unacked()).expect("a page").messages.remove(0);
        assert!(message.age_ms > Some(4_000), "{message:?}");
        let sessions = [message.place.consumer.channel.session].into();
        assert_eq!(ask(cluster, at, manage::Sessions { sessions }).expect("sessions").len(), 1);
    }
    assert_eq!(others.iter().map(|at| cluster.member(*at).metrics().queues_paused).sum::<u64>(), 1);
    ask(cluster, others[1], set_paused(false)).expect("resumed");
    second.expect_silence(cluster);
    first.ack(cluster, held.tag, false);
    assert_eq!(second.receive(cluster).body, "2");
}

#[test]
fn nothing_is_grouped_or_paused_before_all_members_are_upgraded() {
    let cluster = &mut Cluster::ready_of(vec![MachineVersion(10)]);
    let refusal = cluster.client(0).call(cluster, 1, declare_grouped());
    assert!(format!("{refusal:?}").contains("finish the upgrade"), "{refusal:?}");
    cluster.client(0).declare(cluster, "q");
    let arguments = [(Grouping::BY, Value::string("group-id"))].into();
    let what = ImportedObject::Queue { name: "new".into(), durable: true, auto_delete: false, arguments };
    let import = AdminAction::Manage(ManagementAction::Declare { vhost: "/".into(), what });
    for action in [set_paused(true), unacked().into_action(), import] {
        let refusal = cluster.admin(0, action);
        assert!(format!("{refusal:?}").contains("finish the upgrade"), "{refusal:?}");
    }
}

/// Declares `q` with a limit of one message, and fills it.
fn fill_short_queue(cluster: &mut Cluster, durable: bool) -> Client {
    let (mut client, mut method) = (cluster.client(0), declare("q", durable, false));
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        *arguments = FieldTable::from_entries([("x-max-length", FieldValue::I32(1))]).expect("a short name");
    }
    client.call(cluster, 1, method);
    client.confirm_select(cluster);
    client.publish(cluster, "q", "first");
    client.wait_confirmed(cluster, 1);
    client
}

#[test]
fn a_queue_that_would_drop_its_head_refuses_a_moved_message() {
    for (durable, into) in [(true, None), (false, None), (true, Some("q".to_owned()))] {
        let cluster = &mut Cluster::ready(3);
        let mut client = fill_short_queue(cluster, durable);
        let purpose = Purpose::Move(Move { takes_any_user_id: false, into });
        let inside = Box::new(InProcessClient { identity: Identity::stored("guest", &[]), purpose });
        let mut mover = cluster.connect_with(1, |conn, _| Input::InProcessConnected { conn, client: inside });
        mover.log_in(cluster, "guest", "guest", "/");
        mover.open_channel(cluster, 1);
        mover.confirm_select(cluster);
        mover.publish(cluster, "q", "moved");
        assert!(matches!(mover.method(cluster), (1, Method::BasicNack { .. })));
        assert_eq!(client.get(cluster, "q").expect("a message").body, "first");
    }
}

#[test]
fn during_an_upgrade_a_move_learns_that_a_queue_is_full_and_must_not_be_tried() {
    for (oldest, is_safe_to_try) in [(MachineVersion(13), false), (MachineVersion::NEWEST, true)] {
        let cluster = &mut Cluster::ready_of(vec![oldest, MachineVersion::NEWEST, MachineVersion::NEWEST]);
        fill_short_queue(cluster, true);
        let messages = vec![Message { routing_key: "q".into(), ..Message::default() }];
        let route = ask(cluster, 1, manage::MoveRoutes { vhost: "/".into(), messages }).expect("a route").remove(0);
        assert_eq!(route.is_safe_to_try, is_safe_to_try);
        assert_eq!(ask(cluster, 1, manage::Capacity { queue: route.limited[0] }).expect("a capacity").messages, 0);
    }
}
