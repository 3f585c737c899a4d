//! The output and behaviour of `holdfast-broker dev`, as a new user sees them.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use crate::cluster_fixture::{Cluster, TIMEOUT, program};

/// The rest of the one line that `dev` has printed for a protocol.
fn line_of<'a>(printed: &'a str, protocol: &str) -> &'a str {
    let lines: Vec<&str> = printed.lines().filter_map(|line| line.trim().strip_prefix(protocol)).collect();
    assert_eq!(lines.len(), 1, "{protocol} in: {printed}");
    lines[0].trim().trim_start_matches("bootstrap.servers=")
}

#[tokio::test]
async fn dev_serves_each_protocol_where_it_says_and_stops_without_warnings() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", r#"ulimit -n 1024 && exec "$0" "$@""#]).arg(program().get_program());
    command.env_remove("RUST_LOG").stderr(log.reopen().unwrap());
    let mut cluster = Cluster::start_by(command, &[]).await;
    let printed = cluster.printed_addresses().await;
    let greetings: [(&str, &[u8], &[u8]); 6] = [
        ("AMQP 0-9-1", b"AMQP\0\0\x09\x01", b"\x01\0\0"),
        ("AMQP 1.0", b"AMQP\x03\x01\0\0", b"AMQP\x03\x01\0\0"),
        ("Kafka", b"\0\0\0\x0a\0\x12\0\0\0\0\0\x07\0\0", b"\0\0"),
        ("MQTT", b"\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0", b"\x20\x02\0\0"),
        ("STOMP", b"CONNECT\naccept-version:1.2\n\n\0", b"CONNECTED"),
        ("OpenWire", b"\0\0\0\x0e\x01ActiveMQ\0\0\0\x0c\0", b"\0\0"),
    ];
    // These clients do not respond when they are closed, so their member outlives the others.
    let _clients = greetings.map(|(protocol, greeting, expected)| {
        let addresses: Vec<&str> = line_of(&printed, protocol).split(',').collect();
        assert_eq!(addresses.len(), 3, "{printed}");
        let (mut client, mut response) = (TcpStream::connect(addresses[0]).unwrap(), vec![0; expected.len()]);
        client.set_read_timeout(Some(TIMEOUT)).unwrap();
        client.write_all(greeting).unwrap();
        client.read_exact(&mut response).unwrap();
        assert_eq!(response, expected, "{protocol}");
        client
    });

    // A slow machine may cause other warnings.
    let before = std::fs::read_to_string(log.path()).unwrap();
    assert!(!before.contains("file descriptors"), "{before}");
    assert_eq!(cluster.stop().await, Some(0));
    assert_eq!(std::fs::read_to_string(log.path()).unwrap(), before);
}

#[tokio::test]
async fn a_taken_port_turns_a_protocol_off_unless_it_was_asked_for() {
    // Below the ports of `--port 0` and of outgoing connections, so no other test takes them meanwhile.
    let bind = |port: u16| TcpListener::bind(("127.0.0.1", port));
    let first =
        (7000..9000u16).step_by(160).find(|&first| (first..first + 160).all(|port| bind(port).is_ok())).unwrap();
    let _taken = [first + 10, first + 60].map(|port| bind(port).unwrap());
    let port = first.to_string();
    let args = ["--members", "1", "--port", port.as_str()];

    let asked = program().args(["dev", "--listeners", "mqtt"]).args(args).output().unwrap();
    assert!(String::from_utf8_lossy(&asked.stderr).contains("(mqtt) is in use"), "{asked:?}");

    let printed = Cluster::start_with(&args).await.printed_addresses().await;
    assert!(["Kafka", "MQTT"].iter().all(|protocol| line_of(&printed, protocol).starts_with("off")), "{printed}");
    assert_eq!(line_of(&printed, "STOMP"), format!("127.0.0.1:{}", first + 20));
}

#[tokio::test]
async fn a_listener_of_the_environment_gets_no_anonymous_user() {
    let mut command = program();
    command.env("HOLDFAST_LISTENERS", r#"{"mqtt": {"listen": "127.0.0.1:0"}}"#);
    let cluster = Cluster::start_by(command, &["--members", "1"]).await;
    let config = std::fs::read_to_string(&cluster.members()[0].config).unwrap();
    assert!(config.contains("stomp:") && !config.contains("mqtt:"), "{config}");
}
