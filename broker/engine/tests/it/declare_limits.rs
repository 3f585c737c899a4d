//! A program that declares new queue names without end is refused before it uses up a member's memory. Other clients
//! are not affected.

use crate::test_cluster::{Client, Cluster, bind, declare, exchange, short};
use holdfast_amqp_codec::Method;
use holdfast_engine::{Budgets, Input, Memory, QueueLimit};
use holdfast_machines::time::Duration;

fn ready_with(count: usize, queues: QueueLimit) -> Cluster {
    Cluster::ready_with(count, Budgets { queues, ..Budgets::default() })
}

fn auto_delete(name: &str) -> Method {
    let mut method = declare(name, true, false);
    if let Method::QueueDeclare { auto_delete, .. } = &mut method {
        *auto_delete = true;
    }
    method
}

/// The error with which a call closed its channel, if any. Opens the channel again.
fn refusal(cluster: &mut Cluster, client: &mut Client, method: Method) -> Option<String> {
    let Method::ChannelClose { reply_code, reply_text, .. } = client.call(cluster, 1, method) else { return None };
    client.send(cluster, 1, Method::ChannelCloseOk {});
    client.open_channel(cluster, 1);
    Some(format!("{reply_code} {}", reply_text.as_str()))
}

fn memory(cluster: &mut Cluster, at: usize, used_mib: u64) {
    let memory = Memory { used_bytes: used_mib << 20, high_watermark_bytes: 60 << 20, limit_bytes: 100 << 20 };
    cluster.input(at, Input::Memory(memory));
    cluster.run(Duration::from_millis(500));
}

#[test]
fn the_queue_limit_refuses_only_new_durable_queues() {
    let mut cluster = ready_with(3, QueueLimit::Queues(2));
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "a");
    client.declare(&mut cluster, "b");
    for at in 0..3 {
        let mut client = cluster.client(at);
        let why = refusal(&mut cluster, &mut client, declare("c", true, false)).expect("refused");
        let text = "406 PRECONDITION_FAILED - the cluster has 2 durable queues, and limits.queues allows 2: delete \
                    unused ones, or raise it; queue 'c' is refused";
        assert_eq!(why, text);
        let own = format!("own-{at}");
        for allowed in [declare("a", true, false), declare(&own, true, true), declare("", false, false)] {
            assert_eq!(refusal(&mut cluster, &mut client, allowed), None);
        }
    }
    assert_eq!(refusal(&mut cluster, &mut client, auto_delete("goes")), None);
    let said = |event: &&String| event.contains("a client's queue 'c' is refused: the cluster has 2 durable queues");
    assert_eq!(cluster.events.iter().filter(said).count(), 3, "once by each member");
    for name in ["a", "goes"] {
        let delete = Method::QueueDelete { queue: short(name), if_unused: false, if_empty: false, no_wait: false };
        assert!(matches!(client.call(&mut cluster, 1, delete), Method::QueueDeleteOk { .. }));
    }
    assert_eq!(refusal(&mut cluster, &mut client, declare("c", true, false)), None, "there is room again");
}

#[test]
fn without_a_queue_limit_the_fullest_member_sets_it() {
    let mut cluster = ready_with(3, QueueLimit::Replicas(2));
    let mut client = cluster.client(0);
    // Each queue has one replica, on the member where it is declared.
    client.declare_with_one_replica(&mut cluster, "a");
    let mut other = cluster.client(1);
    other.declare_with_one_replica(&mut cluster, "b");
    client.declare_with_one_replica(&mut cluster, "c");
    let why = refusal(&mut cluster, &mut other, declare("d", true, false)).expect("refused");
    let text =
        "406 PRECONDITION_FAILED - the cluster has 3 durable queues, and a member has memory for 2 replicas: delete";
    assert!(why.starts_with(text), "{why}");
}

#[test]
fn low_memory_refuses_new_durable_queues_but_not_temporary_ones() {
    let mut cluster = ready_with(3, QueueLimit::default());
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    assert_eq!(client.call(&mut cluster, 1, exchange("e", "fanout", false, true)), Method::ExchangeDeclareOk {});
    assert_eq!(client.call(&mut cluster, 1, bind("q", "e", "")), Method::QueueBindOk {});
    memory(&mut cluster, 0, 79);
    assert_eq!(
        refusal(&mut cluster, &mut client, declare("r", true, false)),
        None,
        "the memory alarm alone refuses nothing"
    );

    memory(&mut cluster, 0, 81);
    let again = [
        declare("q", true, false),
        exchange("e", "fanout", false, true),
        bind("q", "e", ""),
        declare("r", true, false),
    ];
    let passing = [
        declare("", false, true),
        declare("own", true, true),
        bind("own", "e", ""),
        declare("in-memory", false, false),
        bind("in-memory", "e", ""),
        auto_delete("goes"),
        bind("goes", "e", ""),
        exchange("own", "fanout", false, false),
    ];
    for taken in again.into_iter().chain(passing) {
        assert_eq!(refusal(&mut cluster, &mut client, taken.clone()), None, "{taken:?}");
    }
    let new = [declare("s", true, false), exchange("f", "fanout", false, true), bind("r", "e", "")];
    for new in new {
        let why = refusal(&mut cluster, &mut client, new.clone()).unwrap_or_else(|| panic!("{new:?} is taken"));
        assert!(why.starts_with("406 PRECONDITION_FAILED - this member has 81 of 100 MiB of memory in use"), "{why}");
    }
    let mut elsewhere = cluster.client(1);
    assert_eq!(refusal(&mut cluster, &mut elsewhere, declare("s", true, false)), None, "another member has room");

    memory(&mut cluster, 0, 50);
    assert_eq!(refusal(&mut cluster, &mut client, declare("t", true, false)), None);
}

/// The process measures its memory only once a second, so the memory of new queues must be estimated.
#[test]
fn queues_declared_between_memory_checks_are_estimated() {
    let mut cluster = ready_with(1, QueueLimit::default());
    memory(&mut cluster, 0, 79);
    let mut client = cluster.client(0);
    let taken =
        (0..1_000).take_while(|n| refusal(&mut cluster, &mut client, declare(&format!("r{n}"), true, false)).is_none());
    let taken = taken.count();
    assert!((50..500).contains(&taken), "{taken} queues were taken for a MiB");
}

#[test]
fn the_memory_for_topology_limits_queues_unless_their_number_is_set() {
    for (queues, expected) in [(QueueLimit::Replicas(1000), 7), (QueueLimit::Queues(20), 20)] {
        let mut cluster = Cluster::ready_with(1, Budgets { queues, topology_bytes: 100_000, ..Budgets::default() });
        let mut client = cluster.client(0);
        let taken =
            (0..30).filter(|n| refusal(&mut cluster, &mut client, declare(&format!("q{n}"), true, false)).is_none());
        assert_eq!((taken.count(), cluster.logged("is refused")), (expected, 1));
    }
}

#[test]
fn what_outlives_its_connection_stays_charged() {
    let mut cluster = Cluster::ready_with(1, Budgets { topology_bytes: 10_000, ..Budgets::default() });
    let taken = (0..10).filter(|n| {
        let mut client = cluster.client(0);
        let why = refusal(&mut cluster, &mut client, declare(&format!("q{n}"), false, false));
        client.drop_connection(&mut cluster);
        why.inspect(|why| assert!(why.contains("guest"), "{why}")).is_none()
    });
    assert_eq!(taken.count(), 4);
}

#[test]
fn limits_that_are_lowered_live_close_and_delete_nothing() {
    let mut cluster = Cluster::ready(3);
    let mut clients = [("a", cluster.client(0)), ("b", cluster.client(0))];
    for (queue, client) in &mut clients {
        client.declare(&mut cluster, queue);
    }
    cluster.reconfigure(|live| (live.budgets.queues, live.budgets.connections) = (QueueLimit::Queues(1), 1));
    cluster.run(Duration::from_secs(3));
    for (queue, client) in &mut clients {
        assert!(
            refusal(&mut cluster, client, declare("c", true, false)).is_some_and(|it| it.contains("has 2 durable"))
        );
        assert_eq!(refusal(&mut cluster, client, declare(queue, true, false)), None);
    }
    cluster.reconfigure(|live| live.budgets.queues = QueueLimit::Queues(3));
    assert_eq!(refusal(&mut cluster, &mut clients[0].1, declare("c", true, false)), None);
}
