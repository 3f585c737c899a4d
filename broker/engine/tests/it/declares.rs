//! Declares by AMQP clients.

use crate::test_cluster::{Client, Cluster, bind, declare, exchange};
use holdfast_amqp_codec::Method;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

/// The reply code with which the broker closed the channel.
fn refused(method: &Method) -> u16 {
    match method {
        Method::ChannelClose { reply_code, .. } => *reply_code,
        other => panic!("{other:?} instead of the end of the channel"),
    }
}

#[test]
fn the_default_exchange_and_reserved_names_cannot_be_declared() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    let Method::QueueDeclareOk { queue: made_up, .. } = client.call(&mut cluster, 1, declare("", false, true)) else {
        panic!("not declared")
    };
    let passive = |name: &str| {
        let mut method = declare(name, false, false);
        if let Method::QueueDeclare { passive, .. } = &mut method {
            *passive = true;
        }
        method
    };
    for again in [passive(made_up.as_str()), declare(made_up.as_str(), false, true)] {
        let found = client.call(&mut cluster, 1, again);
        assert!(
            matches!(found, Method::QueueDeclareOk { .. }),
            "a name that the broker made up can be used: {found:?}"
        );
    }
    let cases = [
        (exchange("", "fanout", false, true), 403),
        (exchange("", "fanout", false, false), 403),
        (exchange("", "fanout", true, false), 403),
        (declare("amq.gen-mine", true, false), 403),
        (declare("amq.mine", false, true), 403),
        (passive("amq.gen-mine"), 404),
    ];
    for (method, code) in cases {
        let answer = client.call(&mut cluster, 1, method.clone());
        assert_eq!(refused(&answer), code, "{method:?}: {answer:?}");
        client.send(&mut cluster, 1, Method::ChannelCloseOk {});
        client.open_channel(&mut cluster, 1);
    }
}

/// A cluster with a queue `q`, which is bound to a durable exchange and to one that is not durable.
fn with_exchanges(count: usize) -> Cluster {
    let mut cluster = Cluster::ready(count);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    for (name, durable) in [("brief", false), ("durable", true)] {
        assert_eq!(
            client.call(&mut cluster, 1, exchange(name, "fanout", false, durable)),
            Method::ExchangeDeclareOk {}
        );
        assert_eq!(client.call(&mut cluster, 1, bind("q", name, "")), Method::QueueBindOk {});
    }
    cluster
}

/// Tells whether a message to this exchange reaches the queue `q`. `None` if there is no such exchange.
fn leads_to_queue(cluster: &mut Cluster, client: &mut Client, name: &str) -> Option<bool> {
    let answer = client.call(cluster, 1, exchange(name, "fanout", true, false));
    if answer != (Method::ExchangeDeclareOk {}) {
        assert_eq!(refused(&answer), 404);
        client.send(cluster, 1, Method::ChannelCloseOk {});
        client.open_channel(cluster, 1);
        return None;
    }
    client.publish_to(cluster, name, "", false, name);
    let message = client.get(cluster, "q");
    if let Some(message) = &message {
        client.ack(cluster, message.tag, false);
    }
    Some(message.is_some_and(|message| message.body == name))
}

fn restart(cluster: &mut Cluster, at: usize) {
    cluster.restart(at, |_| ());
}

#[test]
fn a_transient_exchange_survives_a_rolling_restart() {
    let mut cluster = with_exchanges(3);
    let leader = cluster.leader_of(RaftGroupId::META).expect("led");
    for at in [leader, (leader + 1) % 3, (leader + 2) % 3, leader] {
        cluster.kill(at);
        restart(&mut cluster, at);
        cluster.wait("it is ready again", |cluster| cluster.member(at).ready());
        let mut client = cluster.client(at);
        assert_eq!(leads_to_queue(&mut cluster, &mut client, "brief"), Some(true), "m{at} was restarted");
    }
}

#[test]
fn a_transient_exchange_survives_while_one_member_stays_up() {
    let mut cluster = with_exchanges(3);
    cluster.kill(0);
    cluster.kill(1);
    restart(&mut cluster, 0);
    restart(&mut cluster, 1);
    cluster.wait("they are ready again", |cluster| (0..2).all(|at| cluster.member(at).ready()));
    let mut client = cluster.client(0);
    assert_eq!(leads_to_queue(&mut cluster, &mut client, "brief"), Some(true));
}

/// Regression: two of three members were restarted while they had no contact with the third. Since they could not know
/// that it still ran, they deleted the exchanges that are not durable, with their bindings. Consumers on the third
/// member were not told, and waited for messages that never came.
#[test]
fn clients_are_closed_when_their_transient_exchanges_are_gone() {
    let mut cluster = with_exchanges(3);
    let mut client = cluster.client(2);
    client.call(&mut cluster, 1, declare("own", false, true));
    assert_eq!(client.call(&mut cluster, 1, bind("own", "brief", "")), Method::QueueBindOk {});
    for at in 0..2 {
        cluster.cut(at, 2);
        cluster.kill(at);
    }
    (0..2).for_each(|at| restart(&mut cluster, at));
    cluster.wait("they are ready again", |cluster| (0..2).all(|at| cluster.member(at).ready()));
    let mut early = cluster.client(0);
    assert_eq!(leads_to_queue(&mut cluster, &mut early, "brief"), None);
    cluster.repair();
    let told = client.method_within(&mut cluster, Duration::from_secs(3));
    let Some(Method::ConnectionClose { reply_code: 320, reply_text, .. }) = told else { panic!("{told:?}") };
    assert!(reply_text.as_str().contains("exchanges that are not durable are gone"), "{reply_text}");
    assert_eq!(leads_to_queue(&mut cluster, &mut early, "durable"), Some(true), "a durable exchange is not affected");
    let mut again = cluster.client(2);
    assert_eq!(leads_to_queue(&mut cluster, &mut again, "brief"), None);
}

#[test]
fn a_transient_exchange_is_gone_after_all_members_were_down() {
    for count in [1, 3] {
        let mut cluster = with_exchanges(count);
        (0..count).for_each(|at| cluster.kill(at));
        let majority = count / 2 + 1;
        (0..majority).for_each(|at| restart(&mut cluster, at));
        cluster.wait("they are ready again", |cluster| (0..majority).all(|at| cluster.member(at).ready()));
        let mut client = cluster.client(0);
        assert_eq!(leads_to_queue(&mut cluster, &mut client, "brief"), None);
        assert_eq!(leads_to_queue(&mut cluster, &mut client, "durable"), Some(true));
        assert_eq!(
            client.call(&mut cluster, 1, exchange("brief", "fanout", false, false)),
            Method::ExchangeDeclareOk {}
        );
        assert_eq!(leads_to_queue(&mut cluster, &mut client, "brief"), Some(false), "its bindings went with it");
        assert_eq!(client.call(&mut cluster, 1, bind("q", "brief", "")), Method::QueueBindOk {});
        // Neither the later start of other members nor the end of their earlier boots removes the new exchange.
        cluster.run(Duration::from_secs(20));
        (majority..count).for_each(|at| restart(&mut cluster, at));
        cluster.run(Duration::from_secs(5));
        assert_eq!(leads_to_queue(&mut cluster, &mut client, "brief"), Some(true));
    }
}
