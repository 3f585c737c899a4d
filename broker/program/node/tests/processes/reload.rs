//! Settings that change while a member runs.

use holdfast_admin::LIVE_SETTINGS_FILE;
use holdfast_server::config::Config;
use lapin::options::QueueDeclareOptions;
use lapin::{Connection, ConnectionProperties};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::cluster_fixture::{Cluster, DevMember, eventually, program, uri};
use crate::management_guards::Http;
use crate::scrubbing::metric;

async fn connect(member: &DevMember) -> lapin::Result<Connection> {
    Connection::connect(&uri(member.amqp), ConnectionProperties::default()).await
}

async fn declares(connection: &Connection, queue: &str) -> bool {
    let (channel, durable) = (connection.create_channel().await.unwrap(), true);
    channel
        .queue_declare(queue.into(), QueueDeclareOptions { durable, ..Default::default() }, Default::default())
        .await
        .is_ok()
}

/// Changes the file, and returns the exit code and the output of `reload`.
fn reload(member: &DevMember, change: impl FnOnce(&mut Config)) -> String {
    let mut config = Config::load(&member.config, &|_| None).unwrap();
    change(&mut config);
    std::fs::write(&member.config, config.to_yaml()).unwrap();
    let output = program().args(["reload", "--config"]).arg(&member.config).output().unwrap();
    format!("{} {}", output.status.code().unwrap(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_applies_live_keys_and_closes_no_connection() {
    let cluster = Cluster::start_with(&["--members", "1"]).await;
    let member = &cluster.members()[0];
    let (first, second) = (connect(member).await.unwrap(), connect(member).await.unwrap());
    assert!(declares(&first, "a").await);
    let printed = reload(member, |it| (it.limits.connections, it.limits.queues) = (1, Some(1)));
    assert_eq!(printed, "0 dev-0: applied limits.connections, limits.queues\n");
    assert!(connect(member).await.is_err() && !declares(&second, "b").await);

    for (limit, is_alarmed) in [(Some(1 << 60), true), (None, false)] {
        reload(member, |it| it.limits.disk_free_limit_bytes = limit);
        eventually("the disk alarm to follow its limit", || async {
            ((cluster.get(member, "/v1/health").await?["alarms"][0]["disk"] == true) == is_alarmed).then_some(())
        })
        .await;
    }
    let printed = reload(member, |it| (it.limits.queues, it.limits.workers) = (Some(2), Some(7)));
    assert_eq!(printed, "1 dev-0: applied limits.queues\ndev-0: restart the member to apply limits.workers\n");
    assert!(declares(&first, "b").await);

    let printed = reload(member, |it| (it.limits.queues, it.limits.connections) = (None, 0));
    assert!(printed.starts_with("78 ") && printed.contains("limits.connections"), "{printed}");
    let rejected = cluster.call(member, http::Method::POST, "/v1/reload", None, crate::cluster_fixture::TIMEOUT).await;
    assert!(rejected.unwrap_err().to_string().contains("limits.connections") && !declares(&second, "c").await);

    // Only the admin port has the route. An administrator's password is not enough.
    for port in [member.management, member.http] {
        let (mut stream, mut response) = (tokio::net::TcpStream::connect(port).await.unwrap(), String::new());
        let request = "POST /v1/reload HTTP/1.0\r\nauthorization: Basic Z3Vlc3Q6Z3Vlc3Q=\r\n\r\n";
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.read_to_string(&mut response).await.unwrap();
        assert!(["404", "405"].contains(&&response[9..12]), "{response}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_says_which_values_are_capped() {
    let cluster = Cluster::start_with(&["--members", "1"]).await;
    let member = &cluster.members()[0];
    let printed = reload(member, |it| it.limits.connections = 1 << 40);
    assert!(printed.starts_with("0 dev-0: limits.connections is capped at "), "{printed}");
    let printed =
        reload(member, |it| (it.limits.memory_high_watermark_bytes, it.limits.queues) = (Some(1 << 60), Some(9)));
    let bytes = metric(member.http, "rabbitmq_resident_memory_limit_bytes ").await.unwrap();
    let expected =
        format!("0 dev-0: applied limits.queues\ndev-0: limits.memoryHighWatermarkBytes is capped at {bytes},");
    assert!(printed.starts_with(&expected), "{printed}");
}

/// Writes the operator's file, and returns why the member rejects it, if it does.
async fn give(cluster: &Cluster, settings: &Value) -> Value {
    let member = &cluster.members()[0];
    std::fs::write(member.config.with_file_name(LIVE_SETTINGS_FILE), settings.to_string()).unwrap();
    eventually("the member to read its settings", || async {
        let status = cluster.get(member, "/v1/health").await?["settings"].take();
        (status["revision"] == settings["revision"]).then(|| status["rejected"].clone())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn live_settings_override_the_environment_even_after_a_restart() {
    let (mut command, log) = (program(), tempfile::NamedTempFile::new().unwrap());
    command.envs([("HOLDFAST_QUEUE_LIMIT", "1"), ("RUST_LOG", "error")]).stderr(log.reopen().unwrap());
    let cluster = Cluster::start_by(command, &["--members", "1"]).await;
    let member = &cluster.members()[0];
    let environment = json!({ "HOLDFAST_QUEUE_LIMIT": null, "RUST_LOG": "info", "HOLDFAST_AUDIT": "Changes" });
    let limits = json!({ "memoryHighWatermarkBytes": 500_000_000, "connections": 2 });
    let good = json!({ "revision": "good", "environment": environment, "limits": limits });
    assert_eq!(give(&cluster, &good).await, Value::Null);
    let rejected = give(&cluster, &json!({ "revision": "bad", "limits": { "connections": 0 } })).await;
    assert!(rejected.to_string().contains("limits.connections"), "{rejected}");
    Http::guest(member).expect(201, "PUT vhosts/audited", "{}").await;
    eventually("the new watermark, log level and audit level", || async {
        let output = std::fs::read_to_string(log.path()).unwrap() + &cluster.printed_addresses().await;
        let is_logged = output.contains("the configuration has changed") && output.contains("/api/vhosts/audited");
        metric(member.http, "rabbitmq_resident_memory_limit_bytes ").await.filter(|it| is_logged && *it == 500_000_000)
    })
    .await;

    assert_eq!(give(&cluster, &good).await, Value::Null);
    cluster.kill(member);
    eventually("a new process", || async { cluster.members()[0].pid.filter(|pid| Some(*pid) != member.pid) }).await;
    cluster.ready().await;
    let mut connections = vec![connect(member).await.unwrap()];
    assert!(declares(&connections[0], "a").await && declares(&connections[0], "b").await);

    // More than the listeners accepted at the start, including those that are only told of the limit.
    give(&cluster, &json!({ "revision": "raised" })).await;
    for _ in 0..70 {
        connections.push(connect(member).await.unwrap());
    }
}
