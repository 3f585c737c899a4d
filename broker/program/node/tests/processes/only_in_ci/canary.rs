//! Members that probe themselves.

use std::process::Command;

use lapin::{Connection, ConnectionProperties};
use serde_json::{Value, json};

use crate::cluster_fixture::{eventually, program};
use crate::member_fixture::Members;
use crate::monitoring::scrape;
use crate::new_member_fixture::ports;

fn restart(members: &mut Members, member: usize, mut command: Command) {
    members.kill(member);
    command.env("HOLDFAST_CANARY", r#"{"intervalSeconds": 1, "timeoutSeconds": 2, "holdMachineVersion": true}"#);
    members.start_by(command, member);
}

/// A broker that sends nothing that has these bytes.
fn muted(members: &Members, bytes: &[u8]) -> Command {
    let bytes = Vec::from_iter(bytes.iter().map(u8::to_string)).join(",");
    let (library, mut mute) = (members.dir.path().join(format!("mute-{bytes}.so")), program());
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/cluster/bad_broker.c");
    let flags = ["-shared", "-fPIC", "-DBAD_mute", &format!("-DMUTED={bytes}"), source, "-o"];
    assert!(Command::new("cc").args(flags).arg(&library).status().unwrap().success());
    mute.env("LD_PRELOAD", library);
    mute
}

/// Returns the member's health.
async fn reports(members: &Members, member: usize, state: &str, message: &str) -> Value {
    eventually(&format!("the canary of member {member} is {state}: {message}"), || async {
        let health = members.get(member, "/v1/health").await?;
        (health["canary"]["state"] == state && health["canary"]["message"] == message).then_some(health)
    })
    .await
}

async fn has_metric(members: &Members, member: usize, line: &str) {
    eventually(line, || async { scrape(members.members[member].http, "/metrics").await.contains(line).then_some(()) })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_canary_tells_a_member_that_does_not_confirm_from_an_alarm() {
    let mut members = Members::bootstrap(3).await;
    let definitions = members.get(0, "/api/definitions").await.unwrap();
    assert_eq!(members.get(0, "/v1/health").await.unwrap()["canary"], Value::Null);
    let mute = muted(&members, &[0, 0, 0, 13, 0, 60, 0, 80]);
    // Member 1 has only TLS.
    for (key, other) in [(" amqps:", " swapped:"), (" amqp:", " amqps:"), (" swapped:", " amqp:")] {
        members.configure(1, key, other);
    }
    for (member, command) in [program(), program(), mute].into_iter().enumerate() {
        restart(&mut members, member, command);
    }

    assert_eq!(reports(&members, 2, "failing", "no confirm within 2 s").await["ready"], true);
    has_metric(&members, 2, "holdfast_canary_success 0").await;
    for member in 0..2 {
        let health = reports(&members, member, "passing", "").await;
        assert!(health["canary"]["latencyUs"].as_u64() > Some(0) && health["holdsMachineVersion"] == true, "{health}");
        has_metric(&members, member, "holdfast_canary_success 1").await;
    }
    has_metric(&members, 0, "holdfast_canary_latency_seconds_bucket").await;
    assert_eq!(members.get(0, "/api/definitions").await.unwrap(), definitions);
    assert_eq!(members.get(0, "/api/queues").await.unwrap(), json!([]));
    assert_eq!(members.get(0, "/api/definitions/amq.canary").await, None);
    for user in ["amq.canary:guess", "guest:guest"] {
        let uri = format!("amqp://{user}@{}/amq.canary", members.members[0].amqp);
        assert!(Connection::connect(&uri, ConnectionProperties::default()).await.is_err(), "{user}");
    }

    members.post(0, "/v1/machine-version/release", &json!({})).await.unwrap();
    members.put(1, "/v1/memory-watermark", &json!({ "bytes": 1 })).await;
    assert_eq!(reports(&members, 0, "blocked", "a memory alarm").await["holdsMachineVersion"], Value::Null);
    members.put(1, "/v1/memory-watermark", &json!({ "bytes": 1u64 << 40 })).await;
    reports(&members, 0, "passing", "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_canary_passes_whether_or_not_its_own_address_is_that_of_a_proxy() {
    let mut members = Members::bootstrap(3).await;
    // Member 1 has only TLS.
    for (key, other) in [(" amqps:", " swapped:"), (" amqp:", " amqps:"), (" swapped:", " amqp:")] {
        members.configure(1, key, other);
    }
    for (member, network) in ["0.0.0.0/0", "0.0.0.0/0", "192.0.2.0/24"].into_iter().enumerate() {
        let mut command = program();
        command.env("HOLDFAST_PROXY_PROTOCOL", json!({ "from": [network] }).to_string());
        restart(&mut members, member, command);
        reports(&members, member, "passing", "").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_canary_probes_each_listener_and_leaves_nothing_behind() {
    let mut members = Members::bootstrap(3).await;
    let keys = holdfast_server::config::listeners::KINDS.iter().map(|kind| kind.key);
    let listening = |mut command: Command| {
        let all: Value = keys.clone().zip(ports(keys.len())).map(|(key, at)| (key, json!({ "listen": at }))).collect();
        command.env("HOLDFAST_LISTENERS", all.to_string());
        command
    };
    let has_topics = async |members: &Members, count: usize| {
        let is_it = || async {
            let queues = members.get(0, "/v1/queues").await?.to_string();
            (queues.matches("kafka-of.").count() == count).then_some(())
        };
        eventually(&format!("{count} streams of canaries"), is_it).await;
    };
    restart(&mut members, 1, listening(program()));
    reports(&members, 1, "passing", "").await;
    let table: [(&[u8], &str); 6] = [
        (b"\x00\x53\x24", "AMQP 1.0"),
        // The response to Produce for the first partition ends with no errors, no text and no throttling.
        (b"\0\0\0\0\xff\xff\0\0\0\0", "kafka"),
        (b"RECEIPT", "stomp"),
        (b"\x40\x02\x00\x01", "mqtt"),
        (b"Sec-WebSocket-Accept", "webStomp"),
        (b"\x1e\0\0\0\0\0\0\0\0\x02", "openwire"),
    ];
    for (bytes, listener) in table {
        let command = listening(muted(&members, bytes));
        restart(&mut members, 2, command);
        eventually(&format!("the probe of {listener} fails"), || async {
            let health = members.get(2, "/v1/health").await?;
            health["canary"]["message"].as_str()?.ends_with(&format!(" over {listener} within 2 s")).then_some(())
        })
        .await;
    }
    restart(&mut members, 2, listening(program()));
    reports(&members, 2, "passing", "").await;
    has_topics(&members, 2).await;
    for member in [1, 2] {
        members.kill(member);
        members.start_by(program(), member);
    }
    has_topics(&members, 0).await;
}

/// The members of a standby are blank.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blank_member_runs_no_probe_and_bad_settings_are_rejected() {
    let mut members = Members::bootstrap(1).await;
    members.lose(0);
    restart(&mut members, 0, program());
    reports(&members, 0, "idle", "the member is not ready").await;
    members.kill(0);
    members.configure(0, "dataDir:", "canary: {intervalSeconds: 0}\ndataDir:");
    let (_, error) = members.ends_by_itself(0).await;
    assert!(error.contains("canary.intervalSeconds") && error.contains("from 1 to 60"), "{error}");
}
