//! The member answers each typed request with the reply that its type names.

use holdfast_access::{Identity, Operation};
use holdfast_engine::admin::request_reply_pairs::{self, manage};
use holdfast_engine::admin::{AdminReply, NameSelector, PathEnd, TypedRequest, Vhosts};
use holdfast_engine::backup::BarrierRequest;
use holdfast_engine::queue_recovery::QueueScope;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::PolicyKind;

use crate::test_cluster::Cluster;

#[track_caller]
fn reply<A: TypedRequest>(cluster: &mut Cluster, ask: A) -> A::Reply {
    let leader = cluster.leader_of(RaftGroupId::META).expect("a leader");
    cluster.admin(leader, ask.into_action()).and_then(A::reply).expect("the reply that the type names")
}

fn cluster_with_a_message() -> Cluster {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.confirm_select(&mut cluster);
    client.declare(&mut cluster, "q");
    client.publish(&mut cluster, "q", "m");
    client.wait_confirmed(&mut cluster, 1);
    cluster
}

#[test]
fn requests_of_the_admin_api_get_their_replies() {
    let cluster = &mut cluster_with_a_message();
    assert!(reply(cluster, request_reply_pairs::Health {}).quorum);
    assert_eq!(reply(cluster, request_reply_pairs::Groups { limit: 1 }).len(), 1);
    assert_eq!(reply(cluster, request_reply_pairs::Users {}).len(), 1);
    assert_eq!(reply(cluster, request_reply_pairs::Members {}).len(), 3);
    assert_eq!(reply(cluster, request_reply_pairs::Policies { kind: PolicyKind::User }), []);
    assert_eq!(reply(cluster, request_reply_pairs::Queues { limit: 9 })[0].name, "q");
    assert!(reply(cluster, request_reply_pairs::Rebalance {}).leaving.is_empty());
    let scope = QueueScope { even_if_away: false, queue: None, offset_gap: None };
    assert!(reply(cluster, request_reply_pairs::PlanQueueRecovery { scope }).groups.is_empty());
    let request = BarrierRequest { id: "monday".into(), hold_seconds: 60, allow_partial: false };
    assert_eq!(reply(cluster, request_reply_pairs::Barrier { request }).manifest.id, "monday");
    assert_eq!(reply(cluster, request_reply_pairs::DrainLeaders { deadline_ms: 5000 }), 0);
}

#[test]
fn requests_of_the_management_api_get_their_replies() {
    let cluster = &mut cluster_with_a_message();
    let guest = reply(cluster, request_reply_pairs::Users {}).remove(0).name;
    let (vhost, name, user) = (|| "/".to_owned(), || "q".to_owned(), || guest.clone());
    reply(cluster, manage::Caller { user: Identity::stored(&user(), &[]), vhosts: NameSelector::All });
    let access = reply(cluster, manage::Access {});
    assert_eq!(reply(cluster, manage::AccessOf { users: NameSelector::All, vhosts: NameSelector::All }), access);
    assert!(reply(
        cluster,
        manage::May {
            kind: holdfast_access::ObjectKind::Queue,
            user: Identity::stored(&user(), &[]),
            vhost: vhost(),
            operation: Operation::Consume,
            name: name()
        }
    ));
    reply(cluster, manage::GlobalParameters {});
    assert_eq!(reply(cluster, manage::Bindings { vhosts: Vhosts::All, destination: None }).len(), 1);
    reply(cluster, manage::OwnQueues {});
    let queue = reply(cluster, manage::QueueNames { vhosts: Vhosts::All })[0].queue;
    // Counted replies come later, and are built in another place.
    for counted in [false, true] {
        reply(cluster, manage::Exchanges { vhosts: Vhosts::All, counted });
        assert_eq!(reply(cluster, manage::Queues { vhosts: Vhosts::All, name: None, counted }).len(), 1);
        assert_eq!(reply(cluster, manage::SomeQueues { queues: vec![queue], counted }).len(), 1);
        assert_eq!(reply(cluster, manage::Totals { vhosts: Vhosts::All, counted }).len(), 1);
    }
    reply(cluster, manage::History { queue: None });
    assert_eq!(reply(cluster, manage::Members {}).members.len(), 3);
    let waiting =
        manage::Messages { vhost: vhost(), name: name(), user: Identity::stored(&user(), &[]), skip: 0, count: 9 };
    assert_eq!(reply(cluster, waiting).len(), 1);
    assert_eq!(
        reply(
            cluster,
            manage::Reach { vhost: vhost(), name: name(), user: Identity::stored(&user(), &[]), messages: Vec::new() }
        ),
        0
    );
    let route =
        manage::Route { vhost: vhost(), exchange: String::new(), routing_key: name(), headers: Default::default() };
    assert_eq!(reply(cluster, route), ["q"]);
    assert_eq!(reply(cluster, manage::Clients {}).clients.len(), 1);
    reply(cluster, manage::Consumers { vhost: vhost(), name: name() });
    reply(cluster, manage::Counters {});
    reply(cluster, manage::Paths { end: PathEnd::Queue { vhost: vhost(), name: name() } });
}

#[test]
fn a_reply_of_another_kind_is_an_error() {
    assert!(request_reply_pairs::Health::reply(AdminReply::Done).is_err());
    assert!(manage::Members::reply(AdminReply::Members(Vec::new())).is_err());
}
