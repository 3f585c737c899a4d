//! Clients that use several queues, some of which have no live replica.

use crate::test_cluster::{Cluster, bind, short};
use holdfast_amqp_codec::Method;
use holdfast_engine::Budgets;
use holdfast_machines::time::Duration;

#[test]
fn a_message_is_confirmed_only_when_each_of_its_queues_has_it() {
    let mut cluster = Cluster::ready(3);
    let (mut publisher, mut owner) = (cluster.client(0), cluster.client(1));
    publisher.declare(&mut cluster, "healthy");
    owner.declare_with_one_replica(&mut cluster, "stalled");
    for queue in ["healthy", "stalled"] {
        assert_eq!(publisher.call(&mut cluster, 1, bind(queue, "amq.fanout", "")), Method::QueueBindOk {});
    }
    publisher.confirm_select(&mut cluster);
    cluster.settle();
    cluster.stall_disk(1);
    publisher.publish_to(&mut cluster, "amq.fanout", "", false, "for both");
    cluster.run(Duration::from_secs(5));
    let mut reader = cluster.client(2);
    assert_eq!(reader.get(&mut cluster, "healthy").map(|it| it.body).as_deref(), Some("for both"));
    assert_eq!(publisher.methods(&mut cluster), []);
    cluster.resume_disk(1);
    publisher.wait_confirmed(&mut cluster, 1);
    assert_eq!(reader.get(&mut cluster, "stalled").map(|it| it.body).as_deref(), Some("for both"));
}

/// Regression: after 16 gets from an unavailable queue, each on a new channel, the client got nothing from any other
/// queue.
#[test]
fn gets_from_an_unavailable_queue_do_not_block_other_queues() {
    let mut cluster = Cluster::ready(3);
    let mut owner = cluster.client(1);
    owner.declare_with_one_replica(&mut cluster, "away");
    owner.publish(&mut cluster, "away", "late");
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.publish(&mut cluster, "q", "one");
    cluster.settle();
    cluster.kill(1);
    cluster.run(Duration::from_secs(2));
    for channel in 2..=40 {
        client.open_channel(&mut cluster, channel);
        client.send(&mut cluster, channel, Method::BasicGet { queue: short("away"), no_ack: false });
    }
    assert_eq!(client.get(&mut cluster, "q").map(|it| it.body).as_deref(), Some("one"));
    cluster.restart(1, |_| ());
    cluster.run(Duration::from_secs(3));
    let answers = client.methods(&mut cluster);
    let got = answers.iter().filter(|method| matches!(method, Method::BasicGetOk { .. })).count();
    assert_eq!((answers.len(), got), (39, 1), "all are answered");
}

/// Regression: deliveries that a client had no capacity for were requested again for only four consumers at a time.
/// Four consumers of unavailable queues kept all others waiting for ever.
#[test]
fn consumers_of_unavailable_queues_do_not_block_other_consumers() {
    let (body, budgets) = ("x".repeat(256 << 10), Budgets { client_backlog_bytes: 1 << 20, ..Budgets::default() });
    let mut cluster = Cluster::ready_with(3, budgets);
    let mut owner = cluster.client(1);
    let away = ["a", "b", "c", "d"];
    for queue in away {
        owner.declare_with_one_replica(&mut cluster, queue);
    }
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    let mut reader = cluster.client(0);
    cluster.stalled.push(reader.conn);
    for queue in away.into_iter().chain(["q"]) {
        reader.consume_unanswered(&mut cluster, queue, queue);
        for _ in 0..8 {
            publisher.publish_in_frames(&mut cluster, queue, &body);
            cluster.settle();
        }
    }
    publisher.wait_confirmed(&mut cluster, 40);
    cluster.run(Duration::from_secs(1));
    cluster.kill(1);
    cluster.run(Duration::from_secs(2));
    cluster.unstall(&reader);
    cluster.run(Duration::from_secs(3));
    let bodies = reader.bodies_by_consumer(&mut cluster);
    assert_eq!(bodies.iter().filter(|(tag, _)| tag == "q").count(), 8);
}

/// A message for a busy worker returns to its queue and is offered again. None may be lost or delivered twice, even
/// while a leader is replaced.
#[test]
fn a_channel_wide_prefetch_delivers_each_message_once() {
    // A session keeps only one large message in memory. The others stay in the journal.
    for body_bytes in [1, 600 << 10] {
        let mut cluster = Cluster::ready(3);
        let mut publisher = cluster.client(0);
        publisher.confirm_select(&mut cluster);
        let queues = ["a", "b", "c"];
        for queue in queues {
            publisher.declare(&mut cluster, queue);
        }
        let mut workers = [0, 2, 2].map(|at| cluster.client(at));
        for worker in &mut workers {
            let qos = Method::BasicQos { prefetch_size: 0, prefetch_count: 1, global: true };
            assert_eq!(worker.call(&mut cluster, 1, qos), Method::BasicQosOk {});
            for queue in queues {
                worker.consume(&mut cluster, queue, queue, false);
            }
        }
        let padding = "x".repeat(body_bytes);
        for number in 0..30 {
            let queue = queues[number % 3];
            publisher.publish_in_frames(&mut cluster, queue, &format!("{number:02}{padding}"));
            cluster.settle();
        }
        publisher.wait_confirmed(&mut cluster, 30);
        let mut tasks = workers.each_mut().map(|worker| worker.receive(&mut cluster));
        let mut done: Vec<String> = tasks.iter().map(|task| task.body[..2].to_owned()).collect();
        for step in 0..27 {
            match step {
                6 => cluster.kill(1),
                12 => cluster.restart(1, |_| ()),
                _ => {}
            }
            cluster.run(Duration::from_millis([20, 1_300, 200, 2_600, 990][step % 5]));
            let at = step * 7 % 4 % 3;
            workers[at].ack(&mut cluster, tasks[at].tag, false);
            tasks[at] = workers[at].receive(&mut cluster);
            done.push(tasks[at].body[..2].to_owned());
        }
        done.sort_unstable();
        assert_eq!(done, (0..30).map(|number| format!("{number:02}")).collect::<Vec<_>>());
        for (worker, task) in workers.iter_mut().zip(&tasks) {
            worker.ack(&mut cluster, task.tag, false);
        }
        workers.iter_mut().for_each(|worker| worker.expect_silence(&mut cluster));
    }
}
