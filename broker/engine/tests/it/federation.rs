//! Federation between test clusters. Each region has the topic exchange `x`, and the queue `q` that is bound to it.

use std::collections::BTreeSet;

use holdfast_amqp_codec::{FieldTable, Method};
use holdfast_engine::Budgets;
use holdfast_engine::admin::{AdminAction, AdminReply, LinkReport};
use holdfast_machines::MachineVersion;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, Component, LinkCommand, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;
use holdfast_shovel::link_config::LinkKind;
use holdfast_shovel::status::State;
use serde_json::json;

use crate::shovels::{refusing, wait_for_state};
use crate::test_cluster::{Cluster, Regions, bind, declare, exchange, parameter_name, short};

/// Long enough for all that is under way to arrive.
const A_WHILE: Duration = Duration::from_millis(500);

fn call(cluster: &mut Cluster, methods: impl IntoIterator<Item = Method>) {
    let mut client = cluster.client(cluster.first_alive());
    for method in methods {
        let answer = client.call(cluster, 1, method);
        assert!(!matches!(answer, Method::ChannelClose { .. }), "{answer:?}");
    }
    client.drop_connection(cluster);
}

fn regions(sizes: &[usize]) -> Regions {
    let mut regions = Regions::ready(sizes);
    for region in 0..sizes.len() {
        call(
            &mut regions[region],
            [exchange("x", "topic", false, true), declare("q", true, false), bind("q", "x", "k")],
        );
    }
    regions
}

fn set_policy(cluster: &mut Cluster, pattern: &str, key: &str, value: &str) {
    let definition = Arguments::from([(key, Value::string(value))]);
    let policy = NewPolicy { pattern: pattern.into(), apply_to: ApplyTo::All, priority: 0, definition };
    let put = AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "p".into(), policy };
    assert_eq!(cluster.admin(cluster.first_alive(), put), Ok(AdminReply::Done));
}

/// Federates `name` in the region `down` from the region `up`, and waits until the link runs.
fn federate(regions: &mut Regions, name: &str, (down, up): (usize, usize), max_hops: u16) {
    let upstream = json!({"uri": Regions::uri(up), "max-hops": max_hops, "reconnect-delay": 1, "prefetch-count": 10});
    regions[down].put_link(Component::Upstream, "up", upstream);
    set_policy(&mut regions[down], &format!("^{name}$"), "federation-upstream", "up");
    regions.wait("the link runs", |it| it[down].link_reports().iter().any(|link| link.status.state == State::Running));
    regions.run(A_WHILE);
}

fn link(regions: &mut Regions, region: usize) -> LinkReport {
    regions[region].link_reports().pop().expect("a link")
}

/// Publishes confirmed messages.
fn publish(cluster: &mut Cluster, (exchange, key): (&str, &str), bodies: &[impl AsRef<str>]) {
    let mut client = cluster.client(cluster.first_alive());
    client.confirm_select(cluster);
    for body in bodies {
        client.publish_to(cluster, exchange, key, false, body.as_ref());
    }
    client.wait_confirmed(cluster, bodies.len() as u64);
    client.drop_connection(cluster);
}

/// Waits for `count` messages in `q`, and for any that should not come.
fn arrived(regions: &mut Regions, region: usize, count: usize) -> Vec<String> {
    regions.wait("the messages arrive", |it| it[region].queue_counts("q").is_some_and(|it| it.0 as usize >= count));
    regions.run(A_WHILE);
    let mut bodies = regions[region].take_all("q");
    bodies.sort();
    bodies
}

#[test]
fn two_regions_get_each_others_messages_once_and_catch_up_after_a_cut() {
    let mut regions = regions(&[1, 1]);
    // With two hops, only the name of the cluster keeps a message from coming back.
    federate(&mut regions, "x", (0, 1), 2);
    federate(&mut regions, "x", (1, 0), 2);
    publish(&mut regions[0], ("x", "k"), &["a"]);
    publish(&mut regions[1], ("x", "k"), &["b"]);
    publish(&mut regions[1], ("x", "nobody wants this"), &["c"]);
    assert_eq!([0, 1].map(|region| arrived(&mut regions, region, 2)), [["a", "b"]; 2]);

    regions.cut(0, 1);
    publish(&mut regions[0], ("x", "k"), &["d"]);
    publish(&mut regions[1], ("x", "k"), &["e"]);
    assert_eq!([0, 1].map(|region| arrived(&mut regions, region, 1)), [["d"], ["e"]]);
    assert_eq!(link(&mut regions, 0).status.state, State::Down);
    regions.repair();
    assert_eq!([0, 1].map(|region| arrived(&mut regions, region, 1)), [["e"], ["d"]]);
    let counts = link(&mut regions, 0).status.counts;
    assert_eq!((counts.forwarded, counts.dropped), (2, 0), "the upstream keeps back what is not wanted");
}

#[test]
fn a_ring_of_three_delivers_each_message_once_to_each() {
    let mut regions = regions(&[1, 1, 1]);
    for down in 0..3 {
        federate(&mut regions, "x", (down, (down + 2) % 3), 2);
    }
    for (region, body) in ["a", "b", "c"].into_iter().enumerate() {
        publish(&mut regions[region], ("x", "k"), &[body]);
    }
    assert_eq!([0, 1, 2].map(|region| arrived(&mut regions, region, 3)), [["a", "b", "c"]; 3]);

    // A binding travels too: this message passes a region where no queue wants it.
    call(&mut regions[2], [bind("q", "x", "far")]);
    regions.run(A_WHILE);
    publish(&mut regions[0], ("x", "far"), &["d"]);
    assert_eq!(arrived(&mut regions, 2, 1), ["d"]);
    assert_eq!([0, 1].map(|region| regions[region].queue_counts("q")), [Some((0, 0)); 2]);
}

#[test]
fn what_no_queue_wants_any_more_is_acknowledged_and_counted() {
    let mut regions = regions(&[1, 1]);
    federate(&mut regions, "x", (0, 1), 1);
    regions.cut(0, 1);
    publish(&mut regions[1], ("x", "k"), &["a", "b"]);
    let (queue, exchange, routing_key) = (short("q"), short("x"), short("k"));
    call(&mut regions[0], [Method::QueueUnbind { queue, exchange, routing_key, arguments: FieldTable::default() }]);
    regions.repair();
    regions.wait("both are dropped", |it| link(it, 0).status.counts.dropped == 2);
    regions.run(A_WHILE);
    regions.cut(0, 1);
    publish(&mut regions[1], ("x", "k"), &["the stale binding is gone"]);
    assert_eq!(regions[1].queue_counts("federation: x -> r0"), Some((0, 0)));
}

#[test]
fn no_message_is_lost_or_doubled_while_a_link_restarts_moves_and_fails_over() {
    let mut regions = regions(&[3, 1]);
    federate(&mut regions, "x", (0, 1), 1);
    let mut sent = Vec::new();
    for round in 0..4 {
        let leader = regions[0].leader_of(RaftGroupId::META).unwrap();
        match round {
            0 => {
                drop(regions[0].change_links(LinkCommand::Restart { name: parameter_name(Component::Upstream, "up") }))
            }
            1 => regions[0].lead(RaftGroupId::META, (leader + 1) % 3),
            2 => {
                // The runner will die with messages that have arrived, and whose acknowledgements have not.
                regions.stalled.push((0, 1));
            }
            _ => {
                regions[0].kill(leader);
                regions.repair();
            }
        }
        for step in 0..15 {
            sent.push(format!("{round}.{step:02}"));
            publish(&mut regions[1], ("x", "k"), &sent[sent.len() - 1..]);
            regions.run(Duration::from_millis(20));
        }
    }
    assert_eq!(arrived(&mut regions, 0, sent.len()), sent);
    assert!(link(&mut regions, 0).status.counts.duplicates > 0, "the upstream has delivered some twice");
}

#[test]
fn a_link_that_is_deleted_removes_its_queue_and_one_that_is_paused_does_not() {
    let mut regions = regions(&[1, 1]);
    federate(&mut regions, "x", (0, 1), 1);
    let only = Some(parameter_name(Component::Upstream, "up"));
    regions[0].change_links(LinkCommand::Pause { only: only.clone() }).unwrap();
    regions.wait("the link has gone", |it| it.open_connections() == 0);
    publish(&mut regions[1], ("x", "k"), &["waits"]);
    regions[0].change_links(LinkCommand::Resume { only }).unwrap();
    assert_eq!(arrived(&mut regions, 0, 1), ["waits"]);

    set_policy(&mut regions[0], "^x$", "federation-upstream", "another");
    regions.wait("the link has gone", |it| it.open_connections() == 0);
    assert_eq!((regions[1].queue_counts("federation: x -> r0"), regions[0].link_reports().len()), (None, 0));
}

#[test]
fn an_upstream_that_replaces_one_for_the_same_cluster_gets_its_backlog() {
    let mut regions = regions(&[1, 1]);
    // The local queue takes one message at a time, so that a backlog stays at the upstream.
    call(&mut regions[0], [refusing("full", "reject-publish"), bind("full", "x", "k")]);
    federate(&mut regions, "x", (0, 1), 1);
    let bodies: Vec<String> = (10..40).map(|number| number.to_string()).collect();
    publish(&mut regions[1], ("x", "k"), &bodies);
    regions[0].put_link(Component::Upstream, "new", json!({"uri": Regions::uri(1)}));
    set_policy(&mut regions[0], "^x$", "federation-upstream", "new");
    regions.run(Duration::from_secs(5));
    let delete = Method::QueueDelete { queue: short("full"), if_unused: false, if_empty: false, no_wait: false };
    call(&mut regions[0], [delete]);
    let mut found = arrived(&mut regions, 0, bodies.len());
    regions.run(Duration::from_secs(5));
    found.extend(regions[0].take_all("q"));
    assert_eq!(found.into_iter().collect::<BTreeSet<_>>(), bodies.into_iter().collect());
}

#[test]
fn the_first_link_beyond_the_limit_says_so_and_the_others_are_left_out() {
    let mut regions = regions(&[1]);
    let cluster = &mut regions[0];
    call(cluster, (0..21).map(|number| exchange(&format!("many-{number}"), "topic", false, true)));
    cluster.put_link(Component::Upstream, "u", json!({"uri": "amqp://far"}));
    cluster.change_links(LinkCommand::Pause { only: None }).unwrap();
    let items = (0..500).map(|number| json!({"upstream": "u", "exchange": number.to_string()}));
    cluster.put_link(Component::UpstreamSet, "s", items.collect());
    set_policy(cluster, "^many-", "federation-upstream-set", "s");
    regions.run(A_WHILE);
    let links = regions[0].link_reports();
    let problems: Vec<_> = links.iter().filter_map(|link| link.status.problem.as_ref()).collect();
    assert_eq!((links.len(), problems.len()), (10_001, 1));
    assert!(problems[0].cause.contains("10000 federation links"), "{problems:?}");
}

#[test]
fn policies_name_upstreams_by_themselves_by_sets_and_by_patterns() {
    let mut regions = regions(&[1]);
    let cluster = &mut regions[0];
    cluster.put_link(Component::Upstream, "eu", json!({"uri": "amqp://eu", "queue": "q-eu"}));
    cluster.put_link(Component::Upstream, "us", json!({"uri": "amqp://us"}));
    let set = json!([{"upstream": "us", "exchange": "y"}, {"upstream": "us"}, {"upstream": "missing"}]);
    cluster.put_link(Component::UpstreamSet, "s", set);
    let cases: [(&str, &str, &[&str]); 6] = [
        ("federation-upstream", "eu", &["eu: q from q-eu", "eu: x from x"]),
        ("federation-upstream", "missing", &[]),
        ("federation-upstream-pattern", "^u", &["us: q from q", "us: x from x"]),
        ("federation-upstream-set", "s", &["us: q from q", "us: x from x", "us: x from y"]),
        ("federation-upstream-set", "all", &["eu: q from q-eu", "eu: x from x", "us: q from q", "us: x from x"]),
        ("federation-upstream-set", "missing", &[]),
    ];
    for (key, value, expected) in cases {
        set_policy(cluster, "^[qx]$", key, value);
        cluster.run(A_WHILE);
        let shown = cluster.link_reports().into_iter().map(|link| match link.name.kind {
            LinkKind::Exchange { local, upstream } | LinkKind::Queue { local, upstream } => {
                format!("{}: {local} from {upstream}", link.name.name)
            }
            LinkKind::Shovel => panic!("a shovel"),
        });
        let mut shown: Vec<String> = shown.collect();
        shown.sort();
        assert_eq!(shown, expected, "{key}: {value}");
    }
}

#[test]
fn messages_of_a_queue_move_only_to_where_a_consumer_waits() {
    let mut regions = regions(&[3, 1]);
    federate(&mut regions, "q", (0, 1), 1);
    federate(&mut regions, "q", (1, 0), 1);
    publish(&mut regions[1], ("", "q"), &["a", "b"]);
    regions.run(A_WHILE);
    assert_eq!([0, 1].map(|region| regions[region].queue_counts("q")), [Some((0, 0)), Some((2, 0))]);

    let mut far = regions[0].client(1);
    far.consume(&mut regions[0], "q", "far", true);
    regions.run(A_WHILE);
    assert_eq!([(); 2].map(|()| far.receive(&mut regions[0]).body), ["a", "b"]);

    assert!(!link(&mut regions, 0).status.repeats_nothing);

    // The upstream's own consumers come first.
    let mut near = regions[1].client(0);
    near.qos(&mut regions[1], 1);
    near.consume(&mut regions[1], "q", "near", false);
    regions.run(A_WHILE);
    publish(&mut regions[1], ("", "q"), &["c", "d"]);
    regions.run(A_WHILE);
    assert_eq!([near.receive(&mut regions[1]).body, far.receive(&mut regions[0]).body], ["c", "d"]);

    far.drop_connection(&mut regions[0]);
    regions.run(A_WHILE);
    publish(&mut regions[1], ("", "q"), &["e"]);
    regions.run(A_WHILE);
    assert_eq!([0, 1].map(|region| regions[region].queue_counts("q")), [Some((0, 0)), Some((1, 1))]);
}

fn declare_hashed(cluster: &mut Cluster) {
    call(cluster, [exchange("h", "x-modulus-hash", false, true), declare("q", true, false), bind("q", "h", "1")]);
}

/// Publishes to `h` with ten keys, which are also the bodies.
fn publish_hashed(cluster: &mut Cluster, prefix: &str) -> Vec<String> {
    let keys: Vec<String> = (0..10).map(|number| format!("{prefix}{number}")).collect();
    keys.iter().for_each(|key| publish(cluster, ("h", key), &[key]));
    keys
}

#[test]
fn both_regions_get_every_message_of_a_hash_exchange() {
    let mut regions = Regions::ready(&[1, 1]);
    (0..2).for_each(|region| declare_hashed(&mut regions[region]));
    federate(&mut regions, "h", (0, 1), 1);
    federate(&mut regions, "h", (1, 0), 1);
    let sent = [publish_hashed(&mut regions[0], "a"), publish_hashed(&mut regions[1], "b")].concat();
    (0..2).for_each(|region| assert_eq!(arrived(&mut regions, region, 20), sent));
}

#[test]
fn a_link_of_a_hash_exchange_drains_its_queue_and_waits_for_the_upgrade_of_its_upstream() {
    let mut regions =
        Regions::bootstrapped(vec![Cluster::blank(1), Cluster::blank_of(vec![MachineVersion::LINKS], <_>::default())]);
    (0..2).for_each(|region| declare_hashed(&mut regions[region]));
    // What a link of the previous release has left.
    let (queue, collector) = ("federation: h -> r0", "federation: h -> r0 B");
    let (destination, source, routing_key) = (short(collector), short("h"), short("1"));
    let mirrored = Method::ExchangeBind { destination, source, routing_key, no_wait: false, arguments: <_>::default() };
    let left =
        [exchange(collector, "fanout", false, true), declare(queue, true, false), bind(queue, collector, ""), mirrored];
    call(&mut regions[1], left);
    publish_hashed(&mut regions[1], "a");
    let taken = 10 - regions[1].take_all("q").len();
    assert!(taken > 0);

    federate(&mut regions, "h", (0, 1), 1);
    let cause = wait_for_state(&mut regions, State::Down).status.problem.unwrap().cause;
    assert!(cause.contains("cannot federate the exchange 'h' of type x-modulus-hash"), "{cause}");
    assert_eq!((regions[0].take_all("q").len(), regions[1].queue_counts(queue)), (taken, Some((0, 0))));
    assert_eq!(publish_hashed(&mut regions[1], "b"), arrived(&mut regions, 1, 10));

    regions[1].restart_as(0, MachineVersion::NEWEST);
    regions.wait("the version is raised", |it| link(it, 0).status.state == State::Running);
    regions.run(A_WHILE);
    let sent = publish_hashed(&mut regions[1], "c");
    (0..2).for_each(|region| assert_eq!(arrived(&mut regions, region, 10), sent));
}

#[test]
fn links_that_do_not_fit_into_memory_with_their_bindings_are_down() {
    let budgets = Budgets { link_state_bytes: 110 << 10, ..Budgets::default() };
    let mut regions = Regions::bootstrapped(vec![Cluster::blank_with(1, budgets), Cluster::blank(1)]);
    let running = |regions: &mut Regions| {
        regions.run(Duration::from_secs(2));
        let runs = |link: LinkReport| {
            let runs = link.status.state == State::Running;
            assert!(runs || link.status.problem.unwrap().cause.contains("memory for links"));
            runs
        };
        regions[0].link_reports().into_iter().map(runs).collect::<Vec<_>>()
    };
    call(&mut regions[0], ["b", "c"].map(|name| exchange(name, "topic", false, true)));
    federate(&mut regions, "[abc]", (0, 1), 1);
    call(&mut regions[0], [exchange("a", "topic", false, true), declare("q", true, false)]);
    assert_eq!(running(&mut regions), [false, true, true]);
    call(&mut regions[0], (0..20).map(|key| bind("q", "c", &key.to_string())));
    assert_eq!(running(&mut regions), [true, true, false]);
    assert!(regions[1].queue_counts("federation: c -> r0").is_some(), "its messages wait at the upstream");

    call(&mut regions[0], (0..20).map(|number| exchange(&format!("d{number}"), "topic", false, true)));
    set_policy(&mut regions[0], "^d", "federation-upstream", "up");
    regions.run(A_WHILE);
    assert_eq!(regions[0].link_reports().len(), 9);
    assert!(link(&mut regions, 0).status.problem.unwrap().cause.contains("has 8 federation links"));
}
