//! Runs scripts that publish and consume with pika, the most common AMQP client for Python.

use std::path::PathBuf;

use anyhow::{Context as _, Result};

use crate::kubernetes::{cached_program, run as run_program};

/// Declares a durable queue, publishes persistent messages, and closes. Instead of using confirms, it relies on the
/// close, which waits until the messages are durable.
const PUBLISH: &str = r#"
import sys, pika
uri, queue, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
connection = pika.BlockingConnection(pika.URLParameters(uri))
channel = connection.channel()
channel.queue_declare(queue=queue, durable=True)
for number in range(count):
    channel.basic_publish(exchange="", routing_key=queue, body=b"message %d" % number,
                          properties=pika.BasicProperties(delivery_mode=2))
connection.close()
"#;

const PUBLISH_WITH_CONFIRMS: &str = r#"
import sys, pika
uri, queue, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
connection = pika.BlockingConnection(pika.URLParameters(uri))
channel = connection.channel()
channel.queue_declare(queue=queue, durable=True)
channel.confirm_delivery()
for number in range(count):
    channel.basic_publish("", queue, b"message %d" % number, pika.BasicProperties(delivery_mode=2))
connection.close()
"#;

const PUBLISH_MARKED: &str = r#"
import sys, pika
uri, queue, count, mark = sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4]
connection = pika.BlockingConnection(pika.URLParameters(uri))
channel = connection.channel()
channel.queue_declare(queue=queue, durable=True)
channel.queue_bind(queue, "amq.topic", '#')
channel.confirm_delivery()
properties = pika.BasicProperties(delivery_mode=2, headers={"mark": mark})
for number in range(count):
    channel.basic_publish("amq.topic", mark, b"message %d" % number, properties)
connection.close()
"#;

/// Consumes and acknowledges `count` messages, which must arrive in order. Prints their number plus that of all further
/// messages.
const CONSUME: &str = r#"
import sys, pika
uri, queue, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
connection = pika.BlockingConnection(pika.URLParameters(uri))
channel = connection.channel()
received = 0
for method, properties, body in channel.consume(queue, inactivity_timeout=10):
    if method is None:
        break
    assert body == b"message %d" % received, (body, received)
    channel.basic_ack(method.delivery_tag)
    received += 1
    if received == count:
        break
ready = channel.queue_declare(queue, passive=True).method.message_count
waiting = channel.get_waiting_message_count()
channel.cancel()
connection.close()
print(received + ready + waiting)
"#;

/// Prints the body of a queue's first message, and leaves the message there.
const PEEK: &str = r#"
import sys, pika
connection = pika.BlockingConnection(pika.URLParameters(sys.argv[1]))
print((connection.channel().basic_get(sys.argv[2])[2] or b"").decode(), end="")
connection.close()
"#;

/// Declares a stream, and publishes `count` MiB with confirms. Each body follows from its number.
const FILL_STREAM: &str = r#"
import random, sys, pika
uri, stream, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
connection = pika.BlockingConnection(pika.URLParameters(uri))
channel = connection.channel()
channel.queue_declare(queue=stream, durable=True, arguments={"x-queue-type": "stream"})
channel.confirm_delivery()
for number in range(4 * count):
    channel.basic_publish("", stream, random.Random(f"{stream} {number}").randbytes(1 << 18))
connection.close()
"#;

const CHECK_STREAM: &str = r#"
import random, sys, pika
uri, stream, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
connection = pika.BlockingConnection(pika.URLParameters(uri))
channel = connection.channel()
channel.basic_qos(prefetch_count=16)
messages = channel.consume(stream, arguments={"x-stream-offset": "first"}, inactivity_timeout=30)
for number in range(4 * count):
    method, _, body = next(messages)
    assert body == random.Random(f"{stream} {number}").randbytes(1 << 18), f"message {number} is missing or wrong"
    channel.basic_ack(method.delivery_tag)
connection.close()
"#;

/// The Python of the project's own environment, which has pika.
#[must_use]
pub fn python() -> PathBuf {
    cached_program("python/bin/python3")
}

async fn script(text: &str, uri: &str, queue: &str, count: u32) -> Result<String> {
    script_with(text, &[uri, queue, &count.to_string()]).await
}

async fn script_with(text: &str, args: &[&str]) -> Result<String> {
    let python = python();
    let python = python.to_str().context("the path of Python")?;
    run_program(python, &[&["-c", text], args].concat(), None).await.context("run .ci/install when pika is missing")
}

/// Declares a durable queue, publishes `count` persistent messages without confirms, and closes.
///
/// # Errors
/// If pika is not installed or the script fails. The error contains its output.
pub async fn publish(uri: &str, queue: &str, count: u32) -> Result<()> {
    script(PUBLISH, uri, queue, count).await.map(|_| ())
}

/// As [`publish`], but waits for the confirm of each message.
///
/// # Errors
/// If pika is not installed or the script fails. The error contains its output.
pub async fn publish_with_confirms(uri: &str, queue: &str, count: u32) -> Result<()> {
    script(PUBLISH_WITH_CONFIRMS, uri, queue, count).await.map(drop)
}

/// As [`publish_with_confirms`], with `mark` as the routing key and as the value of the header `mark`.
///
/// # Errors
/// If pika is not installed or the script fails. The error contains its output.
pub async fn publish_marked(uri: &str, queue: &str, count: u32, mark: &str) -> Result<()> {
    script_with(PUBLISH_MARKED, &[uri, queue, &count.to_string(), mark]).await.map(drop)
}

/// Consumes and acknowledges up to `count` messages, which must arrive in the order of publishing. Returns their
/// number, which exceeds `count` if the queue has more.
///
/// # Errors
/// If pika is not installed or the script fails. Contains its output.
pub async fn consume(uri: &str, queue: &str, count: u32) -> Result<u32> {
    Ok(script(CONSUME, uri, queue, count).await?.trim().parse()?)
}

/// Returns the body of a queue's first message, which stays there. It is empty if there is none.
///
/// # Errors
/// If pika is not installed or the script fails. Contains its output.
pub async fn peek(uri: &str, queue: &str) -> Result<String> {
    script(PEEK, uri, queue, 1).await
}

/// Declares a stream, and fills it.
///
/// # Errors
/// If pika is not installed or the script fails. Contains its output.
pub async fn fill_stream(uri: &str, stream: &str, mib: u32) -> Result<()> {
    script(FILL_STREAM, uri, stream, mib).await.map(drop)
}

/// Reads what [`fill_stream`] has published.
///
/// # Errors
/// If a message is missing or wrong.
pub async fn check_stream(uri: &str, stream: &str, mib: u32) -> Result<()> {
    script(CHECK_STREAM, uri, stream, mib).await.map(drop)
}
