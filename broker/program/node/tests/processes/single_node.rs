//! `holdfast-broker single`, which the image runs. `tests/packaging/test_image.py` tries the image itself.

use std::fs::{File, Permissions};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use lapin::{Connection, ConnectionProperties};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::cluster_fixture::{eventually, program};
use crate::management_guards::Http;
use crate::member_fixture::Members;
use crate::new_member_fixture::ports;
use crate::prerequisites::{Prerequisite, lacks};

const STARTED: &str = "Server startup complete";
const SHOP: [(&str, &str); 3] =
    [("RABBITMQ_DEFAULT_USER", "app"), ("RABBITMQ_DEFAULT_PASS", "secret"), ("RABBITMQ_DEFAULT_VHOST", "my shop/1")];
const SHOP_IN_PATH: &str = "my%20shop%2F1";

/// One process, on ports that are new for each start. Dropping it ends the process.
pub(crate) struct Single {
    child: Child,
    amqp: SocketAddr,
    pub(crate) management: SocketAddr,
    metrics: SocketAddr,
    data: PathBuf,
    files: tempfile::TempDir,
}

impl Single {
    fn spawn(data: &Path, variables: &[(&str, &str)]) -> Self {
        Self::spawn_with(program(), None, data, variables)
    }

    fn spawn_with(mut command: Command, log: Option<Stdio>, data: &Path, variables: &[(&str, &str)]) -> Self {
        let (files, ports) = (tempfile::tempdir().unwrap(), ports(4));
        command.args(["single", "--listen", "127.0.0.1", "--data-dir"]).arg(data).env_clear();
        command.env("RABBITMQ_NODE_PORT", ports[0].port().to_string()).envs(variables.iter().copied());
        for (option, address) in ["--management-port", "--metrics-port", "--admin-port"].iter().zip(&ports[1..]) {
            command.args([option, address.port().to_string().as_str()]);
        }
        let file = |name| File::create(files.path().join(name)).unwrap();
        let child = command
            .stdin(Stdio::null())
            .stdout(file("output"))
            .stderr(log.unwrap_or(file("log").into()))
            .spawn()
            .unwrap();
        Self { child, amqp: ports[0], management: ports[1], metrics: ports[2], data: data.into(), files }
    }

    pub(crate) async fn start(data: &Path, variables: &[(&str, &str)]) -> Self {
        Self::spawn(data, variables).started().await
    }

    async fn started(mut self) -> Self {
        eventually(STARTED, || {
            assert!(self.child.try_wait().unwrap().is_none(), "{}", self.written("log"));
            std::future::ready(self.written("output").contains(STARTED).then_some(()))
        })
        .await;
        self
    }

    pub(crate) fn written(&self, file: &str) -> String {
        std::fs::read_to_string(self.files.path().join(file)).unwrap()
    }

    pub(crate) async fn log_in(&self, login: &str, vhost: &str) -> lapin::Result<Connection> {
        Connection::connect(&format!("amqp://{login}@{}/{vhost}", self.amqp), ConnectionProperties::default()).await
    }

    /// Runs a line such as `rabbitmqctl list_queues`, which must succeed, and returns what it printed.
    pub(crate) fn tool(&self, line: &str) -> String {
        tool(&self.data, line)
    }

    async fn exit_code(&mut self) -> Option<i32> {
        eventually("the end", || std::future::ready(self.child.try_wait().unwrap())).await.code()
    }

    pub(crate) async fn stop(&mut self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
        assert_eq!(self.exit_code().await, Some(0), "{}", self.written("log"));
    }
}

fn try_tool(data: &Path, line: &str) -> Output {
    let (mut words, mut command) = (line.split(' '), program());
    command.arg0(words.next().unwrap());
    command.args(words).env("HOLDFAST_CONFIG", data.join("run/config.yaml")).output().unwrap()
}

fn tool(data: &Path, line: &str) -> String {
    let done = try_tool(data, line);
    assert!(done.status.success(), "{line}: {done:?}");
    String::from_utf8(done.stdout).unwrap()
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
        assert_eq!(log.contains("apply only at the first start"), is_warned, "{log}");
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
    let mut members = Members::bootstrap(1).await;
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

#[tokio::test]
async fn each_new_member_has_its_own_cluster_name_and_keeps_it() {
    let [one, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut names = Vec::new();
    for data in [&one, &other, &one] {
        let single = Single::start(data.path(), &[]).await;
        names.push(Http { at: single.management, login: "guest:guest" }.expect(200, "GET cluster-name", "").await);
    }
    assert!(names[0] != names[1] && names[0] == names[2], "{names:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_is_full_closed_or_never_read_stops_nothing() {
    let (mut unread, _reader) = UnixStream::pair().unwrap();
    unread.set_nonblocking(true).unwrap();
    while unread.write(&[0; 4096]).is_ok() {}
    unread.set_nonblocking(false).unwrap();
    let (full, closed) = (File::options().write(true).open("/dev/full").unwrap(), std::io::pipe().unwrap().1);
    for (log, drops) in [(Stdio::from(full), true), (closed.into(), true), (OwnedFd::from(unread).into(), false)] {
        let data = tempfile::tempdir().unwrap();
        let mut single = Single::spawn_with(program(), Some(log), data.path(), &[]).started().await;
        single.log_in("guest:guest", "%2f").await.unwrap();
        let (mut socket, mut metrics) = (TcpStream::connect(single.metrics).unwrap(), String::new());
        socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        socket.read_to_string(&mut metrics).unwrap();
        let dropped = metrics.lines().find_map(|line| line.strip_prefix("holdfast_log_lines_dropped_total "));
        assert_eq!(dropped.map(|count| count != "0"), Some(drops));
        assert!(metrics.contains("\nholdfast_invariant_violations_total 0\n"), "{metrics}");
        single.stop(Signal::TERM).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_standard_output_stops_nothing() {
    let (data, mut command) = (tempfile::tempdir().unwrap(), Command::new("/bin/sh"));
    command.args(["-c", r#"exec "$0" "$@" >/dev/full"#]).arg(program().get_program());
    let mut single = Single::spawn_with(command, None, data.path(), &[]);
    eventually("the AMQP port", || std::future::ready(TcpStream::connect(single.amqp).ok())).await;
    single.log_in("guest:guest", "%2f").await.unwrap();
    single.stop(Signal::TERM).await;
}

#[tokio::test]
async fn another_user_of_the_group_continues_with_the_data() {
    if lacks(&[Prerequisite::Root]) {
        return;
    }
    let volume = tempfile::tempdir().unwrap();
    std::os::unix::fs::chown(volume.path(), None, Some(60_000)).unwrap();
    std::fs::set_permissions(volume.path(), Permissions::from_mode(0o2770)).unwrap();
    for (user, status) in [("60001", 201), ("60002", 204)] {
        let mut command = Command::new("/usr/bin/setpriv");
        command.args(["--reuid", user, "--regid", user, "--groups", "60000", "./holdfast-broker"]);
        // These users may not enter the folders above it.
        command.current_dir(Path::new(program().get_program()).parent().unwrap());
        let mut single = Single::spawn_with(command, None, &volume.path().join("data"), &[]).started().await;
        let guest = Http { at: single.management, login: "guest:guest" };
        guest.expect(status, "PUT queues/%2F/q", r#"{"durable": true}"#).await;
        single.stop(Signal::TERM).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_start_loads_the_definitions_of_rabbitmq_conf_and_their_users_replace_guest() {
    let [data, etc] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [conf, file] = ["rabbitmq.conf", "definitions.json"].map(|name| etc.path().join(name));
    let text = format!("load_definitions = {}\r\ncluster_name = shop\r\nheartbeat = 5\r\n", file.display());
    std::fs::write(&conf, text).unwrap();
    let variables = [("RABBITMQ_CONFIG_FILE", conf.to_str().unwrap())];
    let mut without_file = Single::spawn(data.path(), &variables);
    assert_eq!(without_file.exit_code().await, Some(78));
    assert!(without_file.written("log").contains("definitions.json"));

    let hash = tool(data.path(), "rabbitmqctl hash_password secret");
    for (queue, queues) in [("a", "a\n"), ("b", "a\nb\n")] {
        let definitions = json!({
            "users": [{ "name": "app", "password_hash": hash.trim(), "tags": [] }],
            "permissions": [{ "vhost": "/", "user": "app", "configure": "", "write": "", "read": "" }],
            "exchanges": [{ "vhost": "/", "name": "odd", "type": "x-unknown" }],
            "queues": [{ "vhost": "/", "name": queue, "durable": true }],
        });
        std::fs::write(&file, definitions.to_string()).unwrap();
        let single = Single::start(data.path(), &variables).await;
        single.log_in("app:secret", "%2f").await.unwrap();
        assert_eq!(single.tool("rabbitmqctl -s list_users"), "app\t[]\n");
        assert_eq!(single.tool("rabbitmqctl -s list_queues name"), queues);
        assert!(single.tool("rabbitmqctl status").starts_with("Cluster shop\n"));
        let log = single.written("log");
        assert!(log.contains("no effect: heartbeat\n") && log.contains(r#"name="odd""#), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_definitions_stop_a_first_start_and_are_a_warning_later() {
    let [data, etc] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let path = |name: &str| etc.path().join(name).display().to_string();
    std::fs::create_dir(path("missing")).unwrap();
    let users = r#"{"users": [{"name": "app", "password": "secret", "tags": "management"}]}"#;
    for (name, text) in [("empty.json", ""), ("blank", "\u{feff} \r\n"), ("users.json", users)] {
        std::fs::write(path(name), text).unwrap();
    }
    let cases = [("empty.json", "is empty"), ("blank", "is empty"), ("missing", "is a directory"), (".", "is empty")];
    for (name, cause) in cases {
        let mut single = Single::spawn(data.path(), &[("HOLDFAST_DEFINITIONS", &path(name))]);
        assert_eq!(single.exit_code().await, Some(78));
        assert!(single.written("log").contains(cause), "{}", single.written("log"));
    }
    drop(Single::start(data.path(), &[("HOLDFAST_DEFINITIONS", &path("users.json"))]).await);
    for (name, cause) in cases {
        let single = Single::start(data.path(), &[("HOLDFAST_DEFINITIONS", &path(name))]).await;
        assert_eq!(single.tool("rabbitmqctl -s list_users"), "app\t[management]\n");
        let about = Http { at: single.management, login: "app:secret" }.expect(200, "GET holdfast/about", "").await;
        assert!(about["warnings"].to_string().contains(cause) && single.written("log").contains(cause), "{about}");
    }
}

#[tokio::test]
async fn the_commands_of_start_scripts_work() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path();
    let error = |line| {
        let done = try_tool(data, line);
        assert!(!done.status.success(), "{line}");
        String::from_utf8(done.stderr).unwrap()
    };
    tool(data, "rabbitmq-plugins enable --offline rabbitmq_management rabbitmq_shovel");
    assert!(error("rabbitmq-plugins enable rabbitmq_shovel rabbitmq_top").contains("not have rabbitmq_top:"));
    assert_eq!(tool(data, "rabbitmq-plugins list -e -m shovel$"), "rabbitmq_shovel\n");

    let single = Single::spawn(data, &SHOP);
    let steps = [
        ("wait /no/pid --timeout 120", ""),
        ("node_health_check", ""),
        ("add_vhost v --description old --tags a,b", ""),
        ("update_vhost_metadata v --description new", ""),
        ("list_vhosts description tags", "\t[]\nnew\t[a, b]\n"),
        ("set_permissions_globally app c w r", ""),
        ("list_user_permissions app", "my shop/1\tc\tw\tr\nv\tc\tw\tr\n"),
    ];
    for (line, expected) in steps {
        assert_eq!(tool(data, &format!("rabbitmqctl -s {line}")), expected, "{line}");
    }
    Http { at: single.management, login: "app:secret" }.expect(201, "PUT queues/v/c", r#"{"durable": true}"#).await;
    assert_eq!(tool(data, "rabbitmqctl -s -s -p other -p v list_queues name"), "c\n");
    assert_eq!(tool(data, "rabbitmqctl -s list_unresponsive_queues -p v"), "");
    for line in ["rabbitmqctl list_queues", "rabbitmqctl update_vhost_metadata / --tags a"] {
        let said = error(line);
        assert!(said.contains("'/' does not exist") && said.contains("'my shop/1'"), "{said}");
    }
    drop(single);
    error("rabbitmqctl node_health_check");
}
