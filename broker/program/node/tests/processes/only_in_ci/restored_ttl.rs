//! Messages with a time to live keep the time at which they expire when a backup is restored.

use std::time::{Duration, Instant};

use lapin::options::{BasicGetOptions, BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel, Connection, ConnectionProperties};

use super::restore::{CLUSTER, build, keep_only_copies, take_backup};
use crate::cluster_fixture::{Cluster, eventually, uri};
use crate::new_member_fixture::NewMembers;

/// Long enough for the backup to be taken before the messages expire. If a slow machine needs longer, they are already
/// dead-lettered in the backup, and the test shows less.
const LIFETIME: Duration = Duration::from_secs(20);

async fn channel(uri: &str) -> (Connection, Channel) {
    let connection = Connection::connect(uri, ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    channel.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
    (connection, channel)
}

/// Declares a queue whose dead letters go to the queue `expired`.
async fn declare(channel: &Channel, queue: &str, ttl: Option<Duration>) {
    let mut arguments = FieldTable::default();
    arguments.insert("x-dead-letter-exchange".into(), AMQPValue::LongString("".into()));
    arguments.insert("x-dead-letter-routing-key".into(), AMQPValue::LongString("expired".into()));
    if let Some(ttl) = ttl {
        arguments.insert("x-message-ttl".into(), AMQPValue::LongLongInt(ttl.as_millis() as i64));
    }
    let options = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    channel.queue_declare(queue.into(), options, arguments).await.unwrap();
}

async fn publish(channel: &Channel, queue: &str, body: &str, expiration: Option<Duration>) {
    let properties = BasicProperties::default().with_delivery_mode(2);
    let properties = match expiration {
        Some(after) => properties.with_expiration(after.as_millis().to_string().into()),
        None => properties,
    };
    let options = BasicPublishOptions::default();
    let sent = channel.basic_publish("".into(), queue.into(), options, body.as_bytes(), properties).await;
    assert!(sent.unwrap().await.unwrap().is_ack());
}

async fn take(channel: &Channel, queue: &str) -> Option<String> {
    let got = channel.basic_get(queue.into(), BasicGetOptions { no_ack: true }).await.unwrap();
    got.map(|message| String::from_utf8(message.data.clone()).unwrap())
}

/// Two messages expire while there is no cluster at all. In the restored cluster no client gets them from their queues.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_that_expired_before_a_restore_are_dead_lettered() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let members = cluster.members();
    let (connection, old) = channel(&uri(members[0].amqp)).await;
    declare(&old, "by-property", None).await;
    declare(&old, "by-argument", Some(LIFETIME)).await;
    declare(&old, "expired", None).await;
    publish(&old, "by-property", "stays", Some(Duration::from_secs(3600))).await;
    publish(&old, "by-property", "short", Some(LIFETIME)).await;
    publish(&old, "by-argument", "queue", None).await;
    let expired_at = Instant::now() + LIFETIME;
    let answer = take_backup(&cluster, &members[1]).await;
    drop(connection);
    let left = keep_only_copies(cluster, &answer).await;

    let mut new = NewMembers::prepare(CLUSTER, 1);
    let built = build(&left, &new.members[0].dir, &[&left.copies[0].1, &left.copies[1].1], &[]);
    assert_eq!(built.status.code(), Some(0), "{}", String::from_utf8_lossy(&built.stderr));
    // Wait until the messages have expired. Without a running member, there is nothing to poll.
    tokio::time::sleep_until(expired_at.into()).await;
    new.start(0);
    new.ready(1).await;
    let (_connection, restored) = channel(&new.uri(0)).await;
    assert_eq!(take(&restored, "by-argument").await, None);
    assert_eq!(take(&restored, "by-property").await.as_deref(), Some("stays"));
    assert_eq!(take(&restored, "by-property").await, None);
    let mut expired = Vec::new();
    for _ in 0..2 {
        expired.push(eventually("a dead letter", || take(&restored, "expired")).await);
    }
    expired.sort();
    assert_eq!(expired, ["queue", "short"]);
    assert_eq!(take(&restored, "expired").await, None, "a dead letter was doubled");
}
