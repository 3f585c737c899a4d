//! `holdfast-broker single`, which the image runs. `tests/single-member` tries the image itself.

use std::fs::File;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use lapin::{Connection, ConnectionProperties};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::cluster::{eventually, program};
use crate::management_guards::Http;
use crate::members::Members;
use crate::newcomers::ports;

const STARTED: &str = "Server startup complete";
const SHOP: [(&str, &str); 3] =
    [("RABBITMQ_DEFAULT_USER", "app"), ("RABBITMQ_DEFAULT_PASS", "secret"), ("RABBITMQ_DEFAULT_VHOST", "my shop/1")];
const SHOP_IN_PATH: &str = "my%20shop%2F1";

/// One process, on ports that are new for each start. Dropping it ends the process.
struct Single {
    child: Child,
    amqp: SocketAddr,
    management: SocketAddr,
    data: PathBuf,
    files: tempfile::TempDir,
}

impl Single {
    fn spawn(data: &Path, variables: &[(&str, &str)]) -> Self {
        let (files, ports) = (tempfile::tempdir().unwrap(), ports(4));
        let mut command = program();
        command.args(["single", "--listen", "127.0.0.1", "--data-dir"]).arg(data).env_clear();
        command.env("RABBITMQ_NODE_PORT", ports[0].port().to_string()).envs(variables.iter().copied());
        for (option, address) in ["--management-port", "--metrics-port", "--admin-port"].iter().zip(&ports[1..]) {
            command.args([option, address.port().to_string().as_str()]);
        }
        let file = |name| File::create(files.path().join(name)).unwrap();
        let child = command.stdin(Stdio::null()).stdout(file("output")).stderr(file("log")).spawn().unwrap();
        Self { child, amqp: ports[0], management: ports[1], data: data.into(), files }
    }

    async fn start(data: &Path, variables: &[(&str, &str)]) -> Self {
        let mut single = Self::spawn(data, variables);
        eventually(STARTED, || {
            assert!(single.child.try_wait().unwrap().is_none(), "{}", single.written("log"));
            std::future::ready(single.written("output").contains(STARTED).then_some(()))
        })
        .await;
        single
    }

    fn written(&self, file: &str) -> String {
        std::fs::read_to_string(self.files.path().join(file)).unwrap()
    }

    async fn log_in(&self, login: &str, vhost: &str) -> lapin::Result<Connection> {
        Connection::connect(&format!("amqp://{login}@{}/{vhost}", self.amqp), ConnectionProperties::default()).await
    }

    /// Runs a line such as `rabbitmqctl list_queues`, which must succeed, and returns what it printed.
    fn tool(&self, line: &str) -> String {
        let mut words = line.split(' ');
        let mut command = Command::new(program().get_program());
        command.arg0(words.next().unwrap());
        let done = command.args(words).env("HOLDFAST_CONFIG", self.data.join("run/config.yaml")).output().unwrap();
        assert!(done.status.success(), "{line}: {done:?}");
        String::from_utf8(done.stdout).unwrap()
    }

    async fn exit_code(&mut self) -> Option<i32> {
        eventually("the end", || std::future::ready(self.child.try_wait().unwrap())).await.code()
    }

    async fn stop(&mut self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
        assert_eq!(self.exit_code().await, Some(0), "{}", self.written("log"));
    }
}

impl Drop for Single {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_variables_guest_logs_in_and_the_tools_answer() {
    let data = tempfile::tempdir().unwrap();
    let mut single = Single::start(data.path(), &[("RUST_LOG", "warn"), ("RABBITMQ_NODENAME", "rabbit")]).await;
    let _open = single.log_in("guest:guest", "%2f").await.unwrap();
    Http { at: single.management, login: "guest:guest" }.expect(201, "PUT queues/%2F/q", r#"{"durable": true}"#).await;
    for check in ["ping", "-q ping", "check_running", "check_port_connectivity", "check_local_alarms"] {
        single.tool(&format!("rabbitmq-diagnostics {check}"));
    }
    assert_eq!(single.tool("rabbitmqctl -s list_queues name"), "q\n");
    let log = single.written("log");
    assert!(log.contains("no effect: RABBITMQ_NODENAME"), "{log}");
    single.stop(Signal::INT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_variables_and_the_messages_outlive_other_ports_and_variables() {
    let data = tempfile::tempdir().unwrap();
    let mut single = Single::start(data.path(), &SHOP).await;
    assert!(single.log_in("guest:guest", SHOP_IN_PATH).await.is_err());
    assert_eq!(single.tool("rabbitmqctl -s list_vhosts"), "my shop/1\n");
    let app = |single: &Single| Http { at: single.management, login: "app:secret" };
    app(&single).expect(201, &format!("PUT queues/{SHOP_IN_PATH}/q"), r#"{"durable": true}"#).await;
    let message = json!({ "properties": {}, "routing_key": "q", "payload": "kept", "payload_encoding": "string" });
    app(&single).expect(200, &format!("POST exchanges/{SHOP_IN_PATH}/amq.default/publish"), &message.to_string()).await;
    single.stop(Signal::TERM).await;

    // Each of these starts ends with a kill.
    for (variables, is_warned) in [(&SHOP[..], false), (&[], false), (&[("RABBITMQ_DEFAULT_PASS", "other")], true)] {
        let single = Single::start(data.path(), variables).await;
        let get = r#"{"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}"#;
        let got = app(&single).expect(200, &format!("POST queues/{SHOP_IN_PATH}/q/get"), get).await;
        assert_eq!(got[0]["payload"], "kept");
        assert_eq!(single.tool("rabbitmqctl -s list_users"), "app\t[administrator]\n");
        let log = single.written("log");
        assert_eq!(log.contains("count only at the first start"), is_warned, "{log}");
    }
}

/// Testcontainers for Python does not wait for the log. It logs in, and gives up if that is refused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_and_tools_that_come_during_the_first_start_wait_for_it() {
    let data = tempfile::tempdir().unwrap();
    let single = Single::spawn(data.path(), &SHOP);
    eventually("an open port", || async { tokio::net::TcpStream::connect(single.amqp).await.ok() }).await;
    let (connection, vhosts) = tokio::join!(single.log_in("app:secret", SHOP_IN_PATH), async {
        tokio::task::block_in_place(|| single.tool("rabbitmqctl -s list_vhosts"))
    });
    connection.unwrap();
    assert_eq!(vhosts, "my shop/1\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_first_start_that_was_cut_short_is_finished_with_the_present_variables() {
    let data = tempfile::tempdir().unwrap();
    drop(Single::start(data.path(), &[]).await);
    std::fs::rename(data.path().join("SINGLE"), data.path().join("SINGLE.new")).unwrap();
    let single = Single::start(data.path(), &SHOP).await;
    single.log_in("app:secret", SHOP_IN_PATH).await.unwrap();
    assert_eq!(single.tool("rabbitmqctl -s list_users"), "app\t[administrator]\n");
    assert_eq!(single.tool("rabbitmqctl -s list_vhosts"), "my shop/1\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_data_of_a_cluster_is_refused_and_not_changed() {
    let mut members = Members::found(1).await;
    members.stop(0);
    let of_pod = tempfile::tempdir().unwrap();
    assert!(Command::new("cp").arg("-a").arg(&members.members[0].dir).arg(of_pod.path().join("data")).status().is_ok());
    for data in [&members.members[0].dir, of_pod.path()] {
        let listed = || Command::new("ls").args(["-lR", "--full-time"]).arg(data).output().unwrap().stdout;
        let (before, mut single) = (listed(), Single::spawn(data, &[]));
        assert_eq!(single.exit_code().await, Some(65));
        assert!(single.written("log").contains("holds data of a cluster"), "{}", single.written("log"));
        assert_eq!(listed(), before);
    }
}

#[tokio::test]
async fn a_taken_port_is_named_with_the_options() {
    let (data, taken) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let port = taken.local_addr().unwrap().port().to_string();
    let mut single = Single::spawn(data.path(), &[("RABBITMQ_NODE_PORT", &port)]);
    assert_eq!(single.exit_code().await, Some(69));
    let log = single.written("log");
    assert!(log.contains(&format!("port {port} (amqp) is in use")) && log.contains("--port"), "{log}");
    assert_eq!(single.written("output"), "");
}
