//! Queues that lose the majority of their replicas, and their recovery.

use holdfast_engine::admin::{AdminAction, AdminError, AdminReply};
use holdfast_engine::queue_recovery::{QueuePlan, QueueScope};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

use super::{Client, Cluster};

pub const QUEUE: RaftGroupId = RaftGroupId(1);

pub fn set_policy(cluster: &mut Cluster, replicas: i64, promote: &str) {
    let definition = Arguments::from([
        ("ha-mode", Value::string("exactly")),
        ("ha-params", Value::I64(replicas)),
        ("ha-promote-on-failure", Value::string(promote)),
        ("ha-promote-on-shutdown", Value::string(promote)),
    ]);
    let policy = NewPolicy { pattern: "q".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    let put = AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "p".into(), policy };
    assert_eq!(cluster.admin(0, put), Ok(AdminReply::Done));
}

/// A cluster with a queue that has `count` confirmed messages and this number of replicas.
pub fn on_some(members: usize, replicas: i64, promote: &str, count: u64) -> Cluster {
    let mut cluster = Cluster::ready(members);
    set_policy(&mut cluster, replicas, promote);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    for number in 1..=count {
        client.publish(&mut cluster, "q", &number.to_string());
    }
    client.wait_confirmed(&mut cluster, count);
    cluster
}

pub fn recover(
    cluster: &mut Cluster,
    at: usize,
    even_if_away: bool,
    plan_hash: Option<String>,
) -> Result<AdminReply, AdminError> {
    let scope = QueueScope { even_if_away, queue: None, offset_gap: None };
    cluster.admin(at, AdminAction::RecoverQueues { scope, plan_hash })
}

pub fn plan(cluster: &mut Cluster, at: usize, even_if_away: bool) -> QueuePlan {
    match recover(cluster, at, even_if_away, None) {
        Ok(AdminReply::QueuePlan(plan)) => *plan,
        other => panic!("{other:?} instead of a plan"),
    }
}

pub fn expect_messages(cluster: &mut Cluster, client: &mut Client, numbers: std::ops::RangeInclusive<u32>) {
    for number in numbers {
        let message = client.get(cluster, "q").unwrap_or_else(|| panic!("message {number} is lost"));
        assert_eq!(message.body, number.to_string());
    }
}

/// Five members, three of which have replicas of a queue with ten confirmed messages. The two members in `away` are
/// down, and `left` is up. The other two have no replica, and `coordinator` leads the metadata.
pub struct TwoAway {
    pub cluster: Cluster,
    pub away: [usize; 2],
    pub left: usize,
    pub coordinator: usize,
    pub bystander: usize,
}

/// As [`TwoAway`], but all members are up, and any of them may lead the metadata. `away` are the queue's leader and
/// another member with a replica.
pub fn three_of_five(promote: &str) -> TwoAway {
    let mut cluster = on_some(5, 3, promote, 10);
    cluster.run(Duration::from_secs(1));
    let leader = cluster.leader_of(QUEUE).expect("led");
    let holds = |at: &usize| cluster.member(*at).host().is_some_and(|host| host.is_present(QUEUE));
    let (others, without): (Vec<usize>, Vec<usize>) = (0..5).filter(|at| *at != leader).partition(holds);
    let (&[other, left], &[coordinator, bystander]) = (&others[..], &without[..]) else { panic!("{others:?}") };
    TwoAway { cluster, away: [leader, other], left, coordinator, bystander }
}

pub fn two_of_three_away(promote: &str) -> TwoAway {
    let mut state = three_of_five(promote);
    let cluster = &mut state.cluster;
    for at in state.away {
        cluster.kill(at);
    }
    cluster.wait("the metadata are led", |cluster| cluster.leader_of(RaftGroupId::META).is_some());
    cluster.run(Duration::from_secs(2));
    cluster.lead(RaftGroupId::META, state.coordinator);
    cluster.run(Duration::from_secs(1));
    state
}
