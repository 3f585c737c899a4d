//! Shovels between two real clusters.

use std::collections::BTreeSet;

use futures::StreamExt;
use lapin::options::{BasicConsumeOptions, BasicPublishOptions, ConfirmSelectOptions};
use lapin::types::FieldTable;
use lapin::{BasicProperties, Channel, Connection, ConnectionProperties};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use crate::cluster_fixture::{Cluster, DevMember, TIMEOUT, eventually, uri};
use crate::management::{User, guest};
use crate::monitoring::scrape;

const PASSWORD: &str = "s3cr3t-of-the-link";
const MESSAGES: u32 = 2_000;

async fn channel_to(member: &DevMember) -> (Connection, Channel) {
    let connection = Connection::connect(&uri(member.amqp), ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    channel.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
    (connection, channel)
}

async fn put_shovel(root: &User<'_>, name: &str, source: String) {
    let value = json!({"src-uri": source, "src-queue": "far", "dest-uri": "amqp://", "dest-queue": "near"});
    root.steps(&[("PUT", &format!("parameters/shovel/%2F/{name}"), json!({"value": value}), 201)]).await;
}

async fn link_once(root: &User<'_>, name: &str, is_it: impl Fn(&Value) -> bool) -> Value {
    eventually(&format!("the state of link {name}"), || async {
        let links = root.get("links").await;
        links.as_array()?.iter().find(|link| link["name"] == name && is_it(link)).cloned()
    })
    .await
}

/// Publishes numbers upstream, kills the member that runs the shovel while they flow, and reads them downstream.
async fn survive_a_kill(near: &Cluster, upstream: &DevMember) {
    let runner = near.leader_of("near").await;
    let other = near.members().into_iter().find(|member| member.name != runner.name).unwrap();
    link_once(&guest(other.management), "pull", |it| it["state"] == "running" && it["member"] == runner.name).await;
    let (_far, publisher) = channel_to(upstream).await;
    let mut confirms = Vec::new();
    for number in 0..MESSAGES {
        let (options, properties) = (BasicPublishOptions::default(), BasicProperties::default().with_delivery_mode(2));
        let body = number.to_be_bytes();
        confirms.push(publisher.basic_publish("".into(), "far".into(), options, &body, properties).await.unwrap());
        if number % 100 == 99 {
            for confirm in confirms.drain(..) {
                assert!(confirm.await.unwrap().is_ack());
            }
        }
        if number == MESSAGES / 2 - 1 {
            near.kill(&runner);
        }
    }
    let is_empty = || async { (guest(upstream.management).get("queues/%2F/far").await["messages"] == 0).then_some(()) };
    eventually("the upstream queue is empty", is_empty).await;
    let stored = || async { guest(other.management).get("queues/%2F/near").await["messages"].as_u64() };
    let stored = eventually("the length of the queue", stored).await;
    let (_near, reader) = channel_to(&other).await;
    let options = BasicConsumeOptions { no_ack: true, ..BasicConsumeOptions::default() };
    let consumer = reader.basic_consume("near".into(), "".into(), options, FieldTable::default()).await.unwrap();
    let bodies = consumer.take(stored as usize).map(|delivery| delivery.unwrap().data).collect::<BTreeSet<_>>();
    let bodies = tokio::time::timeout(TIMEOUT, bodies).await.unwrap();
    assert_eq!((bodies.len(), stored), (MESSAGES as usize, u64::from(MESSAGES)), "each once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shovel_survives_its_member_and_shows_neither_its_password_nor_a_strangers_bytes() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let (near, far) = tokio::join!(Cluster::start_logging_to(log.path()), Cluster::start_with(&["--members", "1"]));
    tokio::join!(near.ready(), far.ready());
    let upstream = far.members().remove(0);
    let all = json!({"configure": ".*", "write": ".*", "read": ".*"});
    let user = json!({"password": PASSWORD, "tags": ""});
    let steps = [("PUT", "users/link", user, 201), ("PUT", "permissions/%2F/link", all, 201)];
    guest(upstream.management).steps(&steps).await;
    let root = guest(near.members()[0].management);
    put_shovel(&root, "pull", format!("amqp://link:{PASSWORD}@{}", upstream.amqp)).await;
    survive_a_kill(&near, &upstream).await;
    near.ready().await;

    let other_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    put_shovel(&root, "stranger", format!("amqp://link:{PASSWORD}@{}", other_listener.local_addr().unwrap())).await;
    put_shovel(&root, "refused", format!("amqp://nobody:{PASSWORD}@{}", upstream.amqp)).await;
    let greeting = tokio::spawn(async move {
        let mut open = Vec::new();
        while let Ok((mut socket, _)) = other_listener.accept().await {
            let _ = socket.write_all(b"220 private-banner ready\r\n").await;
            open.push(socket);
        }
    });
    let has_error = |text| move |link: &Value| link["error"].as_str().is_some_and(|error| error.contains(text));
    link_once(&root, "stranger", has_error("AMQP")).await;
    link_once(&root, "refused", has_error("ACCESS_REFUSED")).await;
    greeting.abort();

    let mut shown = std::fs::read_to_string(log.path()).unwrap();
    for path in ["links", "shovels", "connections", "consumers"] {
        shown += &root.get(path).await.to_string();
    }
    for member in near.members() {
        shown += &scrape(member.http, "/metrics/per-object").await;
    }
    for text in ["shovel 'stranger' in vhost '/'", r#"holdfast_link_up{vhost="/",name="refused",kind="shovel""#] {
        assert!(shown.contains(text), "{text} is missing in {shown}");
    }
    for secret in [PASSWORD, "private-banner"] {
        assert_eq!(shown.lines().find(|line| line.contains(secret)), None);
    }
}
