//! Readers of a stream while its leader is killed.

use futures::StreamExt;
use lapin::options::{
    BasicAckOptions, BasicConsumeOptions, BasicPublishOptions, BasicQosOptions, ConfirmSelectOptions,
    QueueDeclareOptions,
};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel, Consumer};

use crate::cluster_fixture::{Cluster, TIMEOUT};
use crate::crash_durability::channel;

const STREAM: &str = "events";
const MESSAGES: i64 = 600;

fn text(name: &str, value: &str) -> FieldTable {
    let mut table = FieldTable::default();
    table.insert(name.into(), AMQPValue::LongString(value.into()));
    table
}

async fn read_from_first(channel: &Channel, is_named: bool) -> Consumer {
    channel.basic_qos(50, BasicQosOptions::default()).await.unwrap();
    let mut arguments = text("x-stream-offset", "first");
    arguments.insert("x-stream-automatic-offset-tracking".into(), AMQPValue::Boolean(is_named));
    channel.basic_consume(STREAM.into(), "reader".into(), BasicConsumeOptions::default(), arguments).await.unwrap()
}

/// Each message's body is its offset.
async fn expect(consumer: &mut Consumer, offsets: std::ops::Range<i64>) {
    for offset in offsets {
        let delivery = tokio::time::timeout(TIMEOUT, consumer.next()).await.unwrap().unwrap().unwrap();
        let header = delivery.properties.headers().as_ref().and_then(|it| it.inner().get("x-stream-offset"));
        assert_eq!((header, &delivery.data), (Some(&AMQPValue::LongLongInt(offset)), &offset.to_string().into_bytes()));
        delivery.ack(BasicAckOptions::default()).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_get_each_message_once_although_the_leader_is_killed() {
    let cluster = Cluster::start().await;
    let (_declarer, first) = channel(&cluster, 0).await;
    let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    first.queue_declare(STREAM.into(), durable, text("x-queue-type", "stream")).await.unwrap();
    let leader = cluster.leader_of(STREAM).await;
    let at = cluster.members().iter().position(|member| member.name == leader.name).unwrap();
    let (_publisher, publishing) = channel(&cluster, (at + 1) % 3).await;
    let (worker, working) = channel(&cluster, (at + 2) % 3).await;
    publishing.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
    let mut named = read_from_first(&working, true).await;
    #[allow(clippy::async_yields_async, reason = "the confirms are awaited later")]
    let publish = async |number: i64| {
        let (body, options) = (number.to_string(), BasicPublishOptions::default());
        let publish =
            publishing.basic_publish("".into(), STREAM.into(), options, body.as_bytes(), BasicProperties::default());
        publish.await.unwrap()
    };
    let mut confirms = Vec::new();
    for number in 0..MESSAGES {
        confirms.push(publish(number).await);
        if number == MESSAGES / 2 {
            expect(&mut named, 0..100).await;
            cluster.kill(&leader);
        }
    }
    for confirm in confirms {
        assert!(tokio::time::timeout(TIMEOUT, confirm).await.unwrap().unwrap().is_ack());
    }
    expect(&mut named, 100..MESSAGES).await;
    worker.close(200, "done".into()).await.unwrap();
    publish(MESSAGES).await;
    // The killed member is started again, and has its messages only on its disk.
    cluster.ready().await;
    for (is_named, first) in [(true, MESSAGES), (false, 0)] {
        let (_reader, reading) = channel(&cluster, at).await;
        expect(&mut read_from_first(&reading, is_named).await, first..MESSAGES + 1).await;
    }
}
