//! Channels and connections leave no state behind when they end.

use crate::test_cluster::{Cluster, consume, declare, short};
use holdfast_amqp_codec::Method;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

#[test]
fn deleted_queues_leave_no_sequences_behind() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "stays");
    client.consume(&mut cluster, "stays", "c", false);
    for round in 0..100 {
        // Three rounds in a row use the same name.
        let queue = format!("q{}", round / 3);
        client.open_channel(&mut cluster, 2);
        assert!(matches!(client.call(&mut cluster, 2, declare(&queue, true, false)), Method::QueueDeclareOk { .. }));
        let read = match round % 2 {
            0 => consume(&queue, "", false),
            _ => Method::BasicGet { queue: short(&queue), no_ack: false },
        };
        client.call(&mut cluster, 2, read);
        let mut other = cluster.client(1);
        let delete = Method::QueueDelete { queue: short(&queue), if_unused: false, if_empty: false, no_wait: false };
        assert_eq!(other.call(&mut cluster, 1, delete), Method::QueueDeleteOk { message_count: 0 });
        other.drop_connection(&mut cluster);
        let close = Method::ChannelClose { reply_code: 200, reply_text: short(""), class_id: 0, method_id: 0 };
        client.send(&mut cluster, 2, close);
        cluster.run(Duration::from_millis(20));
        assert_eq!(client.methods(&mut cluster).last(), Some(&Method::ChannelCloseOk {}));
    }
    for at in [0, 1] {
        let groups: Vec<_> = cluster.member(at).addressed_raft_groups().collect();
        assert_eq!(groups.len(), 1 - at, "m{at} speaks to {groups:?}");
    }
}

/// One channel creates, reads and deletes a queue for each request, as RPC clients do.
#[test]
fn a_channel_remembers_a_limited_number_of_queues() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    for round in 0..300 {
        let queue = format!("answers-{round}");
        client.declare(&mut cluster, &queue);
        assert!(client.get(&mut cluster, &queue).is_none());
        let delete = Method::QueueDelete { queue: short(&queue), if_unused: false, if_empty: false, no_wait: false };
        assert_eq!(client.call(&mut cluster, 1, delete), Method::QueueDeleteOk { message_count: 0 });
    }
    let remembered = cluster.member(0).queues_read_by_clients();
    assert!((1..=64).contains(&remembered), "{remembered}");
}

#[test]
fn lost_clients_leave_only_acks_for_an_unavailable_queue() {
    let mut cluster = Cluster::ready(3);
    let mut owner = cluster.client(2);
    owner.declare_with_one_replica(&mut cluster, "q");
    owner.publish(&mut cluster, "q", "acknowledged");
    owner.publish(&mut cluster, "q", "held");
    let mut reader = cluster.client(0);
    reader.consume(&mut cluster, "q", "c", false);
    let tags = [reader.receive(&mut cluster).tag, reader.receive(&mut cluster).tag];
    let mut stays = cluster.client(0);
    stays.confirm_select(&mut cluster);

    cluster.kill(2);
    cluster.run(Duration::from_secs(2));
    reader.ack(&mut cluster, tags[0], false);
    cluster.settle();
    reader.drop_connection(&mut cluster);
    stays.publish(&mut cluster, "q", "of one that stays");
    for _ in 0..20 {
        let mut client = cluster.client(0);
        client.open_channel(&mut cluster, 2);
        client.send(&mut cluster, 2, Method::BasicGet { queue: short("q"), no_ack: false });
        client.publish(&mut cluster, "q", &"x".repeat(10_000));
        client.consume_unanswered(&mut cluster, "q", "c");
        client.drop_connection(&mut cluster);
    }
    assert!(cluster.member(0).metrics().unconfirmed_bytes > 200_000, "it may be back at any moment");
    cluster.run(Duration::from_secs(10));
    let kept = cluster.member(0).metrics().unconfirmed_bytes;
    assert!(kept < 500, "{kept} bytes for one message, one acknowledgement and the end of one channel");

    cluster.restart(2, |_| {});
    stays.wait_confirmed(&mut cluster, 1);
    let mut reader = cluster.client(1);
    reader.consume(&mut cluster, "q", "c", false);
    let received = [reader.receive(&mut cluster), reader.receive(&mut cluster)].map(|one| (one.body, one.redelivered));
    assert_eq!(received, [("held".to_owned(), true), ("of one that stays".to_owned(), false)]);
    reader.expect_silence(&mut cluster);
}

/// A gateway has no link to the queue's member, and sends a client's subscription only when the link is back. The
/// cluster declares the gateway's boot ended meanwhile. Regression: the queue's member had never heard of that
/// boot, so it had ignored its end. The subscription created a consumer that took messages and was never removed.
#[test]
fn a_late_subscription_of_an_ended_boot_creates_no_consumer() {
    let mut cluster = Cluster::ready(3);
    let (leader, owner, gateway) = (0, 1, 2);
    assert_eq!(cluster.leader_of(RaftGroupId::META), Some(leader));
    let mut holder = cluster.client(owner);
    assert!(matches!(holder.call(&mut cluster, 1, declare("q", false, false)), Method::QueueDeclareOk { .. }));
    let (mut client, run) = (cluster.client(gateway), cluster.member(gateway).boot());
    cluster.cut(gateway, leader);
    cluster.cut(gateway, owner);
    client.consume_unanswered(&mut cluster, "q", "c");
    cluster.run(Duration::from_secs(15));
    // The gateway can reach the queue's member before it can reach the metadata's leader.
    cluster.repair();
    cluster.cut(gateway, leader);
    cluster.run(Duration::from_secs(5));
    assert_ne!(cluster.member(gateway).boot(), run, "it was declared over");
    holder.publish(&mut cluster, "q", "for whoever lives");
    cluster.run(Duration::from_millis(100));
    assert_eq!(holder.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("for whoever lives"));
}

/// A message for a `no_ack` consumer is settled as soon as it is sent. Regression: when the channel failed in the same
/// moment, the message also returned to the queue and was delivered again.
#[test]
fn a_no_ack_message_is_not_requeued_when_its_channel_fails() {
    let mut cluster = Cluster::ready(1);
    let mut reader = cluster.client(0);
    reader.declare(&mut cluster, "q");
    reader.consume(&mut cluster, "q", "c", true);
    let mut publisher = cluster.client(0);
    cluster.run(Duration::from_millis(100));
    cluster.stall_disk(0);
    publisher.publish(&mut cluster, "q", "once");
    cluster.settle();
    reader.publish_to(&mut cluster, "missing", "", false, "refused");
    cluster.resume_disk(0);
    assert_eq!(reader.receive(&mut cluster).body, "once", "the delivery comes first");
    assert!(matches!(reader.method(&mut cluster).1, Method::ChannelClose { reply_code: 404, .. }));
    cluster.run(Duration::from_secs(1));
    assert_eq!(publisher.get(&mut cluster, "q"), None);
}

/// The broker itself acknowledges a message that it has sent to a `no_ack` consumer. Regression: this acknowledgement
/// waited behind a publish, which waited for the lease. When the publish failed, the acknowledgement was lost, and the
/// message was delivered again.
#[test]
fn a_no_ack_message_is_not_requeued_when_a_waiting_publish_fails() {
    let mut cluster = Cluster::ready(3);
    let mut reader = cluster.client(0);
    reader.declare(&mut cluster, "q");
    cluster.lead(RaftGroupId(1), 1);
    reader.consume(&mut cluster, "q", "c", true);
    cluster.run(Duration::from_millis(100));
    cluster.cut(0, 1);
    cluster.cut(0, 2);
    cluster.run(Duration::from_secs(4));
    reader.publish_to(&mut cluster, "missing", "", false, "refused");
    cluster.repair();
    let mut publisher = cluster.client(1);
    // Publish continuously, so that one delivery comes after the lease is back and before the waiting publish fails.
    for number in 0..200 {
        publisher.publish(&mut cluster, "q", &number.to_string());
        cluster.run(Duration::from_millis(10));
    }
    let seen = reader.bodies_by_consumer(&mut cluster);
    assert!((1..200).contains(&seen.len()), "the channel has failed, and not at once: {seen:?}");
    cluster.run(Duration::from_secs(1));
    assert_eq!(publisher.get(&mut cluster, "q").map(|left| left.body), Some(seen.len().to_string()));
}

/// A message waits in the session for capacity in the prefetch while its member is suspended. Another client gets the
/// message and acknowledges it. Regression: the resumed member delivered it again.
#[test]
fn a_resumed_member_does_not_deliver_messages_acked_by_others() {
    let mut cluster = Cluster::ready(3);
    let mut worker = cluster.client(0);
    let mut other = cluster.client(1);
    let qos = Method::BasicQos { prefetch_size: 0, prefetch_count: 1, global: true };
    assert_eq!(worker.call(&mut cluster, 1, qos), Method::BasicQosOk {});
    for (group, queue) in (1..).zip(["a", "b"]) {
        worker.declare(&mut cluster, queue);
        cluster.lead(RaftGroupId(group), 1);
        worker.consume(&mut cluster, queue, queue, false);
    }
    cluster.run(Duration::from_millis(100));
    other.publish(&mut cluster, "a", "first");
    other.publish(&mut cluster, "b", "second");
    let first = worker.receive(&mut cluster);
    cluster.stand_still(0);
    worker.ack(&mut cluster, first.tag, false);
    let second = if first.body == "first" { "b" } else { "a" };
    other.take_over(&mut cluster, second);
    cluster.go_on(0);
    assert!(worker.bodies_by_consumer(&mut cluster).is_empty());
}
