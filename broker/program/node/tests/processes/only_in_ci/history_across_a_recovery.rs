//! A forced recovery uses places in the log again, and gives some records of a stream new offsets.

use lapin::options::QueueDeclareOptions;
use lapin::types::{AMQPValue, FieldTable};
use serde_json::Value;

use crate::cluster_fixture::program;
use crate::member_fixture::{Members, QUEUE, numbers, text};

const STREAM: &str = "events";

fn history(members: &Members, queue: &str) -> Value {
    let mut command = program();
    command.env("HOLDFAST_CONFIG", &members.members[0].config);
    let output = command.args(["history", "--bodies", "--output=json", "--queue", queue]).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// The bodies of the messages with this fate, or of all.
fn bodies(history: &Value, fate: Option<&str>) -> Vec<u32> {
    let messages = history["messages"].as_array().unwrap().iter();
    let chosen = messages.filter(|it| fate.is_none_or(|fate| it["fate"] == fate));
    chosen.map(|it| it["body"].as_str().unwrap().parse().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_message_is_listed_once_and_the_hole_is_named() {
    let archive = tempfile::tempdir().unwrap();
    let options = ["--members", "3", "--archive", &format!("{}/archive", archive.path().display())];
    let mut members = Members::bootstrap_with(&options).await;
    members.declare(0, QUEUE, 3).await;
    let (_connection, channel) = members.channel(0).await;
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("stream".into()));
    channel.queue_declare(STREAM.into(), QueueDeclareOptions::durable(), arguments).await.unwrap();
    members.publish(0, QUEUE, 0..3).await;
    assert_eq!(members.drain(0, QUEUE).await, numbers(0..3));
    members.publish(0, QUEUE, 3..5).await;
    members.publish(0, STREAM, 0..5).await;
    // A history waits until the archive has all that is confirmed.
    assert_eq!(bodies(&history(&members, STREAM), None), numbers(0..5));

    members.kill(0);
    members.lose(1);
    members.lose(2);
    members.apply(&[0], &members.plan(&[0]));
    members.start(0);
    members.publish(0, QUEUE, 5..7).await;
    members.publish(0, STREAM, 5..7).await;

    let (queue, stream) = (history(&members, QUEUE), history(&members, STREAM));
    assert_eq!(bodies(&queue, None), numbers(0..7), "{queue:#}");
    assert_eq!(bodies(&queue, Some("sent")), numbers(0..3), "{queue:#}");
    assert_eq!(bodies(&stream, None), numbers(0..7), "{stream:#}");
    for history in [queue, stream] {
        assert!(history["holes"].to_string().contains("recovered by force"), "{history:#}");
    }
}
