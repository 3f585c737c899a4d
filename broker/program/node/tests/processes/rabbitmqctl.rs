//! The program under the names of RabbitMQ's tools, as scripts and probes call it.

use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};

use futures::StreamExt;
use lapin::options::{BasicConsumeOptions, BasicPublishOptions, ConfirmSelectOptions};
use lapin::types::FieldTable;
use lapin::{BasicProperties, Connection, ConnectionProperties};

use crate::cluster_fixture::{Cluster, TIMEOUT, eventually, uri};

pub struct Ctl<'a> {
    folder: &'a Path,
    config: std::path::PathBuf,
    name: &'static str,
}

impl<'a> Ctl<'a> {
    pub fn new(name: &'static str, folder: &'a Path, cluster: &Cluster) -> Self {
        symlink(env!("CARGO_BIN_EXE_holdfast-broker"), folder.join(name)).unwrap();
        Self { folder, config: cluster.members()[0].config.clone(), name }
    }

    /// The exit code, and what was printed.
    pub fn run(&self, words: &[&str]) -> (i32, String) {
        self.fed(words, b"")
    }

    /// The same with a standard input.
    fn fed(&self, words: &[&str], input: &[u8]) -> (i32, String) {
        let mut command = Command::new(self.folder.join(self.name));
        command.args(words).env("HOLDFAST_CONFIG", &self.config);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input).unwrap();
        let done = child.wait_with_output().unwrap();
        let text = [done.stdout, done.stderr].concat();
        (done.status.code().unwrap_or_default(), String::from_utf8(text).unwrap())
    }

    pub fn says(&self, words: &[&str], expected: &str) {
        assert_eq!(self.run(words), (0, expected.to_owned()), "{words:?}");
    }

    pub fn fails(&self, words: &[&str], expected_code: i32, expected: &str) {
        let (code, said) = self.run(words);
        assert!(code == expected_code && said.contains(expected), "{words:?}: {code} {said}");
    }

    pub async fn comes_to_say(&self, words: &[&str], expected: &str) {
        eventually(&format!("{words:?}: {expected}"), || async { (self.run(words).1 == expected).then_some(()) }).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rabbitmqctl_manages_users_vhosts_permissions_and_policies() {
    let cluster = Cluster::start().await;
    let folder = tempfile::tempdir().unwrap();
    let ctl = Ctl::new("rabbitmqctl", folder.path(), &cluster);

    ctl.says(&["-q", "add_vhost", "shop"], "");
    ctl.says(&["-q", "add_user", "orders", "secret"], "");
    let (code, said) = ctl.run(&["add_user", "orders", "other"]);
    assert!(code == 70 && said.contains("already exists"), "{said}");
    ctl.says(&["-q", "-p", "shop", "set_permissions", "orders", "^a", ".*", ""], "");
    ctl.says(&["-q", "set_user_tags", "orders", "monitoring", "policymaker"], "");
    ctl.says(&["authenticate_user", "orders", "secret"], "authenticate_user: done\n");
    assert_eq!(ctl.run(&["authenticate_user", "orders", "wrong"]).0, 70);
    ctl.says(&["-q", "list_users"], "user\ttags\nguest\t[administrator]\norders\t[monitoring, policymaker]\n");
    let rows = "[{\"configure\":\"^a\",\"read\":\"\",\"user\":\"orders\",\"write\":\".*\"}]\n";
    ctl.says(&["list_permissions", "-p", "shop", "--formatter", "json"], rows);
    ctl.says(&["-q", "set_policy", "-p", "shop", "--apply-to", "queues", "short", "^a", r#"{"max-length": 5}"#], "");
    let (_, said) = ctl.run(&["-s", "list_policies", "-p", "shop"]);
    assert_eq!(said, "shop\tshort\t^a\tqueues\t{\"max-length\":5}\t0\n");
    ctl.says(&["-q", "list_queues", "-p", "shop", "name", "messages"], "");
    let definitions = folder.path().join("definitions.json");
    std::fs::write(&definitions, "\u{feff}{\"queues\": [{\"name\": \"a\", \"vhost\": \"shop\", \"durable\": true}]}")
        .unwrap();
    ctl.says(&["-q", "import_definitions", definitions.to_str().unwrap()], "");
    ctl.says(&["-q", "-p", "shop", "purge_queue", "a"], "");
    let (code, said) = ctl.run(&["purge_queue", "none"]);
    assert!(code == 70 && said.contains("no queue 'none'"), "{said}");
    ctl.says(&["-q", "delete_user", "orders"], "");
    ctl.says(&["-q", "enable_vhost_protection_from_deletion", "shop"], "");
    ctl.fails(&["delete_vhost", "shop"], 70, "is protected from deletion");
    ctl.says(&["-q", "disable_vhost_protection_from_deletion", "shop"], "");
    ctl.says(&["-q", "delete_vhost", "shop"], "");
    ctl.says(&["-s", "list_vhosts"], "/\n");
    let (code, said) = ctl.run(&["help"]);
    assert!(code == 0 && said.contains("purge_queue"), "{said}");
    let (code, said) = ctl.run(&["eval", "1+1."]);
    assert!(code == 64 && said.contains("no Erlang"), "{said}");
    assert!(ctl.run(&["status"]).1.contains("\trunning\t"));
}

/// The commands that Ansible's modules run print their results as those of RabbitMQ 3.13 do.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rabbitmqctl_prints_what_ansible_modules_expect() {
    let cluster = Cluster::start().await;
    let folder = tempfile::tempdir().unwrap();
    let ctl = Ctl::new("rabbitmqctl", folder.path(), &cluster);
    let steps: &[(&[&str], &str)] = &[
        (&["list_vhost_limits"], "\n"),
        (&["set_vhost_limits", r#"{"max-connections": 9, "max-queues": -1}"#], ""),
        (&["list_vhost_limits"], "{\"max-connections\":9,\"max-queues\":-1}\n"),
        (&["list_vhost_limits", "--global"], "vhost\tlimits\n/\t{\"max-connections\":9}\n"),
        (&["set_parameter", "vhost-limits", "limits", r#"{"max-queues": 7}"#], ""),
        (&["list_parameters", "-p", "/"], "component\tname\tvalue\nvhost-limits\tlimits\t{\"max-queues\":7}\n"),
        (&["clear_parameter", "vhost-limits", "limits"], ""),
        (&["list_parameters"], ""),
        (&["add_user", "u", ""], ""),
        (&["list_user_limits", "--user", "u"], "{}\n"),
        (&["set_user_limits", "u", r#"{"max-connections": 3}"#], ""),
        (&["set_user_limits", "u", r#"{"max-channels": 4}"#], ""),
        (&["list_user_limits", "--user", "u"], "{\"max-channels\":4,\"max-connections\":3}\n"),
        (&["clear_user_limits", "u", "max-channels"], ""),
        (&["list_user_limits", "--global"], "user\tlimits\nu\t{\"max-connections\":3}\n"),
        (&["set_user_limits", "u", r#"{"max-publish-bytes-per-second": 5}"#], ""),
        (&["list_user_limits", "--user", "u"], "{\"max-connections\":3,\"max-publish-bytes-per-second\":5}\n"),
        (&["clear_user_limits", "u", "all"], ""),
        (&["list_user_limits", "--user", "u"], "{}\n"),
        (&["change_password", "u", "secret"], ""),
        (&["authenticate_user", "u", "secret"], ""),
        (&["change_password", "u", "newer", "--close-connections"], ""),
        (&["authenticate_user", "u", "newer"], ""),
        (&["clear_password", "u"], ""),
        (&["clear_permissions", "u"], ""),
        (&["clear_topic_permissions", "u"], ""),
        (&["delete_user", "u"], ""),
        (&["delete_user", "u"], ""),
        (&["trace_on"], ""),
        (&["list_vhosts", "name", "tracing"], "name\ttracing\n/\ttrue\n"),
        (&["trace_off"], ""),
        (&["enable_feature_flag", "quorum_queue"], ""),
        (&["enable_feature_flag", "all"], ""),
        (&["set_global_parameter", "region", r#"{"name": "eu"}"#], ""),
        (&["set_cluster_name", "orders"], ""),
        (&["list_global_parameters"], "name\tvalue\ncluster_name\t\"orders\"\nregion\t{\"name\":\"eu\"}\n"),
        (&["clear_global_parameter", "region"], ""),
        (&["clear_global_parameter", "cluster_name"], ""),
    ];
    for (words, expected) in steps {
        ctl.says(&[&["-q", "-n", "rabbit"], *words].concat(), expected);
    }
    let refused: &[(&[&str], &str)] = &[
        (&["authenticate_user", "u", ""], "the password is wrong"),
        (&["set_global_parameter", "internal_cluster_id", "1"], "`internal_cluster_id` is not supported"),
        (&["clear_global_parameter", "region"], "Not Found"),
        (&["set_parameter", "mqtt", "s", "{}"], "`mqtt` is not supported"),
        (&["enable_feature_flag", "khepri_db"], "`khepri_db` is not supported"),
        (&["clear_parameter", "vhost-limits", "limits"], "Not Found"),
    ];
    for (words, reason) in refused {
        let (code, said) = ctl.run(words);
        assert!(code == 70 && said.contains(reason), "{words:?}: {code} {said}");
    }
    let (_, said) = ctl.run(&["-s", "list_global_parameters"]);
    let name: Result<String, _> = serde_json::from_str(said.strip_prefix("cluster_name\t").unwrap());
    assert!(name.is_ok(), "{said}");
    assert!(ctl.run(&["-q", "status"]).1.contains("\nRabbitMQ version: 3.13"));
    let (_, said) = ctl.run(&["status", "--formatter", "json"]);
    let status: serde_json::Value = serde_json::from_str(&said).unwrap();
    assert_eq!(
        (&status["rabbitmq_version"], status["running_nodes"].as_array().map(Vec::len)),
        (&"3.13.0".into(), Some(3))
    );
}

/// Checks exit codes, which Kubernetes, monitoring and Ansible read, and texts, which people read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probes_and_upgrades_ask_the_member_as_they_ask_rabbitmq() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let folder = tempfile::tempdir().unwrap();
    let diagnostics = Ctl::new("rabbitmq-diagnostics", folder.path(), &cluster);
    let (name, port) = (cluster.members()[0].name.clone(), cluster.members()[0].amqp.port().to_string());
    let passes: &[(&[&str], &str)] = &[
        (&["ping"], "Ping succeeded"),
        (&["environment"], "\"dataDir\""),
        (&["memory_breakdown", "--unit", "MB"], " mb (100.0%)"),
        (&["check_running"], "is fully booted and running"),
        (&["is_running"], "is fully booted and running"),
        (&["is_booting"], "is fully booted"),
        (&["check_port_connectivity"], &port),
        (&["check_port_connectivity", "--address", "localhost"], &port),
        (&["check_port_listener", &port], &port),
        (&["check_protocol_listener", "amqp"], "protocol amqp is running"),
        (&["listeners"], "protocol: amqp"),
        (&["check_local_alarms"], "reported no local alarms"),
        (&["check_alarms"], "reported no alarms, local or clusterwide"),
        (&["alarms"], "reported no alarms, local or clusterwide"),
        (&["check_virtual_hosts"], "all vhosts as running"),
        (&["check_if_node_is_quorum_critical"], "no queues with minimum quorum"),
        (&["check_certificate_expiration", "--within", "1", "--unit", "days"], "within 1 days"),
        (&["server_version"], "3.13.0"),
        (&["status"], "RabbitMQ version: 3.13"),
        (&["list_queues"], ""),
    ];
    for (words, expected) in passes {
        let (code, said) = diagnostics.run(&[&["-q", "-n", "rabbit"], *words].concat());
        assert!(code == 0 && said.contains(expected), "{words:?}: {code} {said}");
    }
    let fails: &[(&[&str], i32, &str)] = &[
        (&["check_port_listener", "1"], 69, "No listener for port 1 is active"),
        (&["check_protocol_listener", "amqps"], 69, "No listener for protocol amqps is active"),
        (&["check_certificate_expiration", "--within", "9000", "--unit", "years"], 69, "Expiring at the listener for"),
        (&["check_certificate_expiration", "--unit", "hours"], 70, "Time unit not recognised"),
        (&["observer"], 64, "observer is unknown"),
        (&["delete_user", "guest"], 64, "belongs to rabbitmqctl"),
    ];
    for (words, expected_code, expected) in fails {
        let (code, said) = diagnostics.run(words);
        assert!(code == *expected_code && said.contains(expected), "{words:?}: {code} {said}");
    }
    let (_, said) = diagnostics.run(&["--formatter", "json", "check_local_alarms"]);
    let told: serde_json::Value = serde_json::from_str(&said).unwrap();
    assert_eq!(told["result"], "ok");

    let upgrade = Ctl::new("rabbitmq-upgrade", folder.path(), &cluster);
    for command in
        ["await_online_quorum_plus_one", "await_online_synchronized_mirror", "drain", "revive", "post_upgrade"]
    {
        upgrade.says(&["-q", command, "-n", &name], "");
    }
    assert_eq!(upgrade.run(&["status"]).0, 64);
}

#[tokio::test]
async fn rabbitmqctl_changes_the_memory_watermark_of_a_member() {
    let cluster = Cluster::start().await;
    let folder = tempfile::tempdir().unwrap();
    let ctl = Ctl::new("rabbitmqctl", folder.path(), &cluster);
    let diagnostics = Ctl::new("rabbitmq-diagnostics", folder.path(), &cluster);

    ctl.says(&["-q", "set_vm_memory_high_watermark", "0.0001"], "");
    assert_eq!(diagnostics.run(&["check_local_alarms"]).0, 69);
    ctl.says(&["-q", "set_vm_memory_high_watermark", "absolute", "4GB"], "");
    assert_eq!(diagnostics.run(&["check_local_alarms"]).0, 0);
    assert_eq!(ctl.run(&["set_vm_memory_high_watermark", "2"]).0, 70);
    assert_eq!(ctl.run(&["set_vm_memory_high_watermark", "much"]).0, 64);
}

#[tokio::test]
async fn rabbitmqctl_restarts_a_member() {
    let cluster = Cluster::start().await;
    let folder = tempfile::tempdir().unwrap();
    let ctl = Ctl::new("rabbitmqctl", folder.path(), &cluster);
    let before = cluster.members()[0].pid;

    ctl.says(&["-q", "stop_app"], "");
    ctl.says(&["-q", "start_app"], "");
    assert_ne!(cluster.members()[0].pid, before);
    ctl.says(&["-q", "list_vhosts"], "name\n/\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rabbitmqctl_closes_only_the_connections_that_it_is_asked_to() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let folder = tempfile::tempdir().unwrap();
    let ctl = Ctl::new("rabbitmqctl", folder.path(), &cluster);
    for vhost in ["a", "b"] {
        ctl.says(&["-q", "add_vhost", vhost], "");
        ctl.says(&["-q", "set_permissions", "-p", vhost, "guest", ".*", ".*", ".*"], "");
    }
    let members = cluster.members();
    let mut connections = Vec::new();
    for (at, vhost) in [(1, "a"), (0, "%2F"), (0, "b"), (1, "b"), (2, "b"), (2, "b"), (2, "b")] {
        let uri = format!("amqp://guest:guest@{}/{vhost}", members[at].amqp);
        connections.push(Connection::connect(&uri, ConnectionProperties::default()).await.unwrap());
    }
    let mut events = Box::pin(connections[0].events_listener());
    ctl.says(&["-s", "list_connections", "-p", "a", "vhost"], "a\n");

    ctl.says(&["close_all_connections", "-p", "a", "für heute"], "Closed 1 connections\n");
    let error = async {
        loop {
            if let lapin::Event::Error(error) = events.next().await.unwrap() {
                return error.to_string();
            }
        }
    };
    let error = tokio::time::timeout(TIMEOUT, error).await.unwrap();
    assert!(error.contains("für heute"), "{error}");
    let left = ["-s", "list_connections", "vhost"];
    ctl.says(&["close_all_connections", "why"], "Closed 1 connections\n");
    ctl.comes_to_say(&left, &"b\n".repeat(5)).await;
    ctl.says(&["close_all_connections", "--global", "why"], "Closed 1 connections\n");
    ctl.comes_to_say(&left, &"b\n".repeat(4)).await;
    ctl.says(&["-q", "close_all_connections", "-p", "b", "--limit", "2", "--per-connection-delay", "1", "why"], "");
    ctl.comes_to_say(&left, "b\nb\n").await;
    let (_, names) = ctl.run(&["-s", "list_connections", "pid"]);
    ctl.says(&["-q", "close_connection", names.lines().next().unwrap(), "why"], "");
    ctl.comes_to_say(&left, "b\n").await;
    ctl.says(&["close_all_user_connections", "guest", "why"], "Closed 1 connections\n");
    ctl.comes_to_say(&left, "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_options_and_arguments_of_rabbitmqctl_work() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let folder = tempfile::tempdir().unwrap();
    let ctl = Ctl::new("rabbitmqctl", folder.path(), &cluster);
    let members = cluster.members();

    assert_eq!(ctl.fed(&["-q", "add_user", "u"], "\u{feff}se cret\r\n".as_bytes()), (0, String::new()));
    ctl.says(&["-q", "authenticate_user", "u", "se cret"], "");
    assert_eq!(ctl.fed(&["change_password", "u"], b"other\n").0, 0);
    assert_eq!(ctl.fed(&["authenticate_user", "u"], b"other").0, 0);
    ctl.fails(&["add_user", "v"], 64, "the password is missing");
    ctl.says(&["-q", "add_user", "v", "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR", "--pre-hashed-password"], "");
    ctl.says(&["-q", "authenticate_user", "v", "test12"], "");
    ctl.fails(&["set_user_limits", "u", "5"], 64, "must be an object");
    ctl.says(&["-q", "set_user_limits", "u", r#"{"max-channels": 4}"#], "");
    ctl.says(&["list_user_limits", "--user", "v", "--formatter", "json"], "[]\n");
    ctl.says(&["-q", "add_vhost", "a"], "");
    ctl.says(&["-q", "set_vhost_limits", "-p", "a", r#"{"max-queues": 4}"#], "");
    ctl.says(&["-s", "list_vhost_limits", "--global"], "a\t{\"max-queues\":4}\n");

    let definitions =
        "\u{feff}{\"queues\": [\r\n{\"vhost\": \"/\", \"name\": \"q\"},\r\n{\"vhost\": \"no\", \"name\": \"r\"}]}\r\n";
    for words in [&["import_definitions"][..], &["import_definitions", "-", "--format", "json"]] {
        let (code, said) = ctl.fed(words, definitions.as_bytes());
        assert!(code == 70 && said.contains(r#"queues[1] vhost="no" name="r": there is no vhost 'no'"#), "{said}");
    }
    let connection = Connection::connect(&uri(members[1].amqp), ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    channel.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
    for _ in 0..2 {
        let (options, properties) = (BasicPublishOptions::default(), BasicProperties::default());
        channel.basic_publish("".into(), "q".into(), options, b"m", properties).await.unwrap().await.unwrap();
    }
    ctl.says(&["-q", "set_operator_policy", "--apply-to", "quorum_queues", "cap", ".*", r#"{"max-length":1}"#], "");
    ctl.says(&["-s", "list_operator_policies"], "/\tcap\t.*\tquorum_queues\t{\"max-length\":1}\t0\n");
    ctl.comes_to_say(
        &["list_queues", "name,messages", "operator_policy", "--formatter", "csv"],
        "name,messages,operator_policy\nq,2,\n",
    )
    .await;
    ctl.says(&["-q", "add_vhost", "=1+1"], "");
    ctl.says(&["-s", "list_vhosts", "--formatter", "csv", "--escape-formulas"], "/\n'=1+1\na\n");
    ctl.says(&["-s", "list_vhosts", "--formatter", "csv"], "/\n=1+1\na\n");
    ctl.says(&["-q", "delete_vhost", "=1+1"], "");
    ctl.fails(&["list_queues", "name", "mesages"], 64, "no column mesages");
    ctl.says(&["-s", "list_queues", "--offline"], "");
    ctl.says(&["-s", "list_queues", "--online"], "q\t2\n");
    eventually("both followers are synchronised", || async {
        let (_, said) = ctl.run(&["-s", "list_queues", "leader", "slave_pids", "synchronised_slave_pids"]);
        let cells: Vec<&str> = said.trim().split('\t').collect();
        let once = |name: &String| usize::from(cells[0] == name) + cells[1].matches(name.as_str()).count() == 1;
        (cells.len() == 3 && cells[1] == cells[2] && members.iter().all(|it| once(&it.name))).then_some(())
    })
    .await;
    ctl.says(&["sync_queue", "q"], "sync_queue: done\n");
    ctl.says(&["-q", "cancel_sync_queue", "q"], "");
    ctl.fails(&["sync_queue", "none"], 70, "no queue 'none'");

    ctl.fails(&["delete_queue", "q", "--if-empty"], 64, "Queue is not empty");
    ctl.says(&["-q", "purge_queue", "q"], "");
    let (options, arguments) = (BasicConsumeOptions::default(), FieldTable::default());
    let _consumer = channel.basic_consume("q".into(), "c".into(), options, arguments).await.unwrap();
    ctl.fails(&["delete_queue", "q", "-e", "-u"], 64, "Queue is in use");
    ctl.says(&["-q", "delete_queue", "q", "--if-empty"], "");
    ctl.says(&["-s", "list_queues"], "");

    ctl.says(&["-q", "await_online_nodes", "3"], "");
    ctl.fails(&["await_online_nodes", "9", "--timeout", "1"], 70, "of 9 members run");
    ctl.fails(&["-n", &format!("rabbit@{}", members[1].name), "stop_app"], 64, "run stop_app on");
    ctl.says(&["-s", "-n", &members[1].name, "list_vhosts"], "/\na\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rabbitmqctl_removes_a_member_unless_an_operator_manages_the_cluster() {
    let cluster = Cluster::start_with(&["--members", "4"]).await;
    cluster.ready().await;
    let folder = tempfile::tempdir().unwrap();
    let ctl = Ctl::new("rabbitmqctl", folder.path(), &cluster);
    let members = cluster.members();

    ctl.fails(&["forget_cluster_node", "none"], 70, "there is no member 'none'");
    ctl.says(&["-q", "forget_cluster_node", &format!("rabbit@{}", members[3].name)], "");
    let is_listed = |at: usize| ctl.run(&["cluster_status"]).1.contains(&format!("{}\t", members[at].name));
    eventually("the member has left", || async { (!is_listed(3) && is_listed(2)).then_some(()) }).await;

    let as_operator = cluster.admin(&members[0]).with_token(Some(7));
    as_operator.call(http::Method::GET, "/v1/health", None, TIMEOUT).await.unwrap();
    ctl.fails(&["forget_cluster_node", &members[2].name], 70, "spec.members");
    assert!(is_listed(2));
}
