//! Members that a test starts, stops, recovers and queries one by one.

use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use holdfast_admin::{AdminClient, CallError};
use holdfast_server::config::TlsFiles;
use holdfast_server::security::tls::Certificates;
use holdfast_support::broker_launcher::{self, Description, Dev, DevMember};
use http::Method;
use lapin::options::{BasicGetOptions, BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions};
use lapin::types::FieldTable;
use lapin::{BasicProperties, Channel, Connection, ConnectionProperties};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::Value;

use crate::cluster_fixture::{CALL_TIMEOUT, TIMEOUT, eventually, program, uri};

pub(crate) const QUEUE: &str = "orders";
/// How long a test waits to see that something does not happen. Several elections fit into this time.
pub(crate) const LONG_ENOUGH: Duration = Duration::from_secs(3);

pub(crate) struct DiskOf {
    pub(crate) name: String,
    pub(crate) config: PathBuf,
    pub(crate) dir: PathBuf,
    pub(crate) amqp: SocketAddr,
    pub(crate) admin: SocketAddr,
    /// The address of probes and metrics.
    pub(crate) http: SocketAddr,
    running: Option<Running>,
}

enum Running {
    /// Started by `dev`, which bootstrapped the cluster.
    OfDev(i32),
    Own(Child),
}

/// Members that are started and stopped one by one. Dropping this value ends them all.
pub(crate) struct Members {
    dev: Dev,
    /// Held once `dev` has ended.
    port_reservation: Option<UdpSocket>,
    pub(crate) members: Vec<DiskOf>,
    pub(crate) admin: TlsFiles,
    pub(crate) dir: tempfile::TempDir,
}

impl Drop for Members {
    fn drop(&mut self) {
        for member in 0..self.members.len() {
            self.kill(member);
        }
    }
}

fn wait_for_end(process: &str, mut has_ended: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !has_ended() {
        assert!(Instant::now() < deadline, "{process} does not end");
        std::thread::sleep(Duration::from_millis(10));
    }
}

impl Members {
    pub(crate) async fn bootstrap(count: usize) -> Self {
        Self::bootstrap_with(&["--members", &count.to_string()]).await
    }

    /// With these options of `dev`.
    pub(crate) async fn bootstrap_with(options: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut dev = Dev::spawn(program().stdout(Stdio::null()), dir.path(), options).unwrap();
        let Description { members, tls } = dev.ready().await.unwrap();
        let disk_of = |member: DevMember| DiskOf {
            name: member.name,
            config: member.config,
            dir: member.data_dir,
            amqp: member.amqp,
            admin: member.admin,
            http: member.http,
            running: Some(Running::OfDev(member.pid.unwrap())),
        };
        let admin = TlsFiles { ca: tls.ca, cert: tls.cert, key: tls.key };
        Self { dev, port_reservation: None, admin, members: members.into_iter().map(disk_of).collect(), dir }
    }

    /// Four members, of which 0 and 1 are a quorum of the metadata's voters. Members 2 and 3 each have a queue with 20
    /// messages that is nowhere else.
    pub(crate) async fn with_queues_outside_the_quorum() -> Self {
        let mut members = Self::bootstrap(4).await;
        let three_voters = || async {
            let answer = members.get(0, "/v1/groups").await?;
            let metadata = answer["groups"].as_array()?.iter().find(|group| group["id"] == 0)?;
            let voters = metadata["replicas"].as_array()?.iter().filter(|it| it["voter"] == true);
            Some(Vec::from_iter(voters.map(|it| it["name"].clone()))).filter(|names| names.len() == 3)
        };
        let voters = eventually("three voters", three_voters).await;
        members.members.sort_by_key(|member| !voters.contains(&member.name.as_str().into()));
        for (member, queue) in [(2, "on-2"), (3, "on-3")] {
            members.declare(member, queue, 1).await;
            members.publish(member, queue, 0..20).await;
        }
        members
    }

    /// Kills a member as in a crash, and returns when the process is gone.
    pub(crate) fn kill(&mut self, member: usize) {
        self.end(member, Signal::KILL);
    }

    /// Stops a member in an orderly way, as at the shutdown of a machine.
    pub(crate) fn stop(&mut self, member: usize) {
        self.end(member, Signal::TERM);
    }

    fn end(&mut self, member: usize, signal: Signal) {
        let name = format!("member {member}");
        match self.members[member].running.take() {
            Some(Running::OfDev(pid)) => {
                let pid = Pid::from_raw(pid).expect("a pid");
                let _ = kill_process(pid, signal);
                wait_for_end(&name, || test_kill_process(pid).is_err());
            }
            Some(Running::Own(mut child)) => {
                let _ = kill_process(Pid::from_raw(child.id() as i32).expect("a pid"), signal);
                wait_for_end(&name, || child.try_wait().unwrap().is_some());
            }
            None => {}
        }
        self.keep_ports_reserved();
    }

    /// `dev` reserves its ports with a UDP socket, and ends when its last member does. This takes the reservation over,
    /// so that no other test gets the ports while members are down.
    fn keep_ports_reserved(&mut self) {
        let dev_has_members = self.members.iter().any(|member| matches!(member.running, Some(Running::OfDev(_))));
        if dev_has_members || self.port_reservation.is_some() {
            return;
        }
        wait_for_end("dev", || self.dev.process.try_wait().unwrap().is_some());
        self.port_reservation = UdpSocket::bind(self.members[0].amqp).ok();
    }

    /// Sets the member's segment size to 1 MiB, from its next start on.
    pub(crate) fn shrink_segments(&self, member: usize) {
        self.configure(member, "journalSegmentMib: 16", "journalSegmentMib: 1");
    }

    /// Replaces a line of the member's configuration, from its next start on.
    pub(crate) fn configure(&self, member: usize, line: &str, other: &str) {
        let path = &self.members[member].config;
        let config = std::fs::read_to_string(path).unwrap();
        let changed = config.replace(line, other);
        assert_ne!(config, changed);
        std::fs::write(path, changed).unwrap();
    }

    /// Gives the member another name, from its next start on.
    pub(crate) fn rename(&mut self, member: usize, name: &str) {
        let member = &mut self.members[member];
        let config = std::fs::read_to_string(&member.config).unwrap();
        let renamed = config.replace(&format!("name: {}\n", member.name), &format!("name: {name}\n"));
        assert_ne!(config, renamed);
        std::fs::write(&member.config, renamed).unwrap();
        member.name = name.into();
    }

    pub(crate) fn start(&mut self, member: usize) {
        self.start_by(program(), member);
    }

    /// Starts a member with this command, which has to run the program.
    pub(crate) fn start_by(&mut self, command: Command, member: usize) {
        let mut command = broker_launcher::member(command, &self.members[member].config);
        let child = command.stdout(Stdio::null()).spawn().unwrap();
        self.members[member].running = Some(Running::Own(child));
    }

    /// Kills a member and takes its disk away. Returns where the data is now, so that a test can bring it back.
    pub(crate) fn lose(&mut self, member: usize) -> PathBuf {
        self.kill(member);
        let lost = self.dir.path().join(format!("lost-{}", self.members[member].name));
        std::fs::rename(&self.members[member].dir, &lost).unwrap();
        lost
    }

    pub(crate) fn recover(&self, what: &str, members: &[usize], more: &[&str]) -> Output {
        let mut command = program();
        command.args(["recover", what]);
        for member in members {
            command.arg("--data-dir").arg(&self.members[*member].dir);
        }
        command.args(more).stdin(Stdio::null()).output().unwrap()
    }

    /// The recovery plan for the disks of these members.
    pub(crate) fn plan(&self, members: &[usize]) -> Value {
        println!("{}", text(&self.recover("plan", members, &[])));
        let output = self.recover("plan", members, &["--output", "json"]);
        let plan: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        assert_eq!(output.status.code(), Some(i32::from(plan["needed"] == true)), "{plan:#}");
        plan
    }

    pub(crate) fn apply(&self, members: &[usize], plan: &Value) {
        let hash = plan["planHash"].as_str().unwrap();
        let output = self.recover("apply", members, &["--plan-hash", hash]);
        println!("{}", text(&output));
        assert!(output.status.success(), "{output:?}");
    }

    pub(crate) fn admin(&self, member: usize) -> AdminClient {
        let address = self.members[member].admin;
        let tls = Certificates::load(&self.admin).unwrap().client().unwrap();
        AdminClient::at(address, address.ip().to_string(), tls)
    }

    pub(crate) async fn get(&self, member: usize, path: &str) -> Option<Value> {
        self.admin(member).call(Method::GET, path, None, CALL_TIMEOUT).await.ok()
    }

    pub(crate) async fn post(&self, member: usize, path: &str, body: &Value) -> Result<Value, CallError> {
        self.admin(member).call(Method::POST, path, Some(body), TIMEOUT).await
    }

    pub(crate) async fn put(&self, member: usize, path: &str, body: &Value) {
        self.admin(member).call(Method::PUT, path, Some(body), TIMEOUT).await.unwrap();
    }

    /// Waits for the process to end by itself.
    pub(crate) async fn gone(&mut self, member: usize) {
        match self.members[member].running.take().expect("it runs") {
            Running::OfDev(pid) => {
                let pid = Pid::from_raw(pid).expect("a pid");
                eventually("the process to end", || async { test_kill_process(pid).is_err().then_some(()) }).await;
            }
            Running::Own(mut child) => {
                eventually("the process to end", || std::future::ready(child.try_wait().unwrap())).await;
            }
        }
        self.keep_ports_reserved();
    }

    /// Waits until these members are ready, and every group has all its replicas.
    pub(crate) async fn ready(&self, members: &[usize]) {
        eventually("every member ready, every replica in place", || async {
            for member in members {
                let health = self.get(*member, "/v1/health").await?;
                if health["ready"] != true || health["quorum"] != true {
                    return None;
                }
            }
            self.in_place(members.len()).await
        })
        .await;
    }

    /// Waits until every replica has all entries.
    pub(crate) async fn wait_for_copies(&self) {
        eventually("every copy", || self.in_place(self.members.len())).await;
    }

    async fn in_place(&self, replicas: usize) -> Option<()> {
        let mut led = 0;
        for member in 0..self.members.len() {
            let answer = self.get(member, "/v1/groups").await?;
            for group in answer["groups"]
                .as_array()?
                .iter()
                .filter(|group| group["leader"] == self.members[member].name.as_str())
            {
                led += 1;
                let voters = group["replicas"].as_array()?.iter().filter(|it| it["voter"] == true && it["lag"] == 0);
                if voters.count() != replicas {
                    return None;
                }
            }
        }
        (led == 2).then_some(())
    }

    pub(crate) async fn channel(&self, member: usize) -> (Connection, Channel) {
        let address = uri(self.members[member].amqp);
        let connection = eventually("a connection", || async {
            tokio::time::timeout(Duration::from_secs(5), Connection::connect(&address, ConnectionProperties::default()))
                .await
                .ok()?
                .ok()
        })
        .await;
        let channel = connection.create_channel().await.unwrap();
        channel.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
        (connection, channel)
    }

    pub(crate) async fn declare(&self, member: usize, queue: &str, replicas: i32) {
        let (connection, channel) = self.channel(member).await;
        let mut arguments = FieldTable::default();
        arguments.insert("x-quorum-initial-group-size".into(), replicas.into());
        channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), arguments).await.unwrap();
        connection.close(200, "done".into()).await.unwrap();
    }

    /// Publishes these numbers, and waits for every confirm.
    pub(crate) async fn publish(&self, member: usize, queue: &str, numbers: std::ops::Range<u32>) {
        self.publish_wide(member, queue, numbers, 0).await;
    }

    /// As [`Members::publish`], but pads each number with zeros to `digits` digits.
    pub(crate) async fn publish_wide(&self, member: usize, queue: &str, numbers: std::ops::Range<u32>, digits: usize) {
        let (connection, channel) = self.channel(member).await;
        for number in numbers {
            let number = number.to_string();
            let zeros = "0".repeat(digits.saturating_sub(number.len()));
            let confirm = send(&channel, queue, &(zeros + &number)).await;
            let confirmed = tokio::time::timeout(TIMEOUT, confirm).await.expect("a confirm in time").unwrap();
            assert!(confirmed.is_ack(), "{confirmed:?}");
        }
        connection.close(200, "done".into()).await.unwrap();
    }

    /// Takes all messages from a queue, in order.
    pub(crate) async fn drain(&self, member: usize, queue: &str) -> Vec<u32> {
        let (connection, channel) = self.channel(member).await;
        let mut found = Vec::new();
        loop {
            let get = channel.basic_get(queue.into(), BasicGetOptions { no_ack: true });
            match tokio::time::timeout(TIMEOUT, get).await.expect("an answer in time").unwrap() {
                Some(message) => found.push(String::from_utf8(message.delivery.data).unwrap().parse().unwrap()),
                None => break,
            }
        }
        connection.close(200, "done".into()).await.unwrap();
        found
    }

    /// Starts a member that is expected to end by itself. Returns its exit code and its error output.
    pub(crate) async fn ends_by_itself(&mut self, member: usize) -> (Option<i32>, String) {
        let mut command = broker_launcher::member(program(), &self.members[member].config);
        let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let pid = child.id() as i32;
        let ended = tokio::task::spawn_blocking(move || child.wait_with_output());
        let output = match tokio::time::timeout(TIMEOUT, ended).await {
            Ok(output) => output.unwrap().unwrap(),
            Err(_) => {
                let _ = kill_process(Pid::from_raw(pid).expect("a pid"), Signal::KILL);
                panic!("the stale member goes on");
            }
        };
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

pub(crate) async fn send(channel: &Channel, queue: &str, body: &str) -> lapin::PublisherConfirm {
    let properties = BasicProperties::default().with_delivery_mode(2);
    let options = BasicPublishOptions::default();
    channel.basic_publish("".into(), queue.into(), options, body.as_bytes(), properties).await.unwrap()
}

pub(crate) fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// The part of the plan that concerns the queue's group.
pub(crate) fn group_of<'a>(plan: &'a Value, queue: &str) -> &'a Value {
    let groups = plan["plan"]["groups"].as_array().unwrap();
    let holds = |group: &&Value| group["queues"].as_array().unwrap().iter().any(|it| it["name"] == queue);
    groups.iter().find(holds).unwrap_or_else(|| panic!("{plan:#}"))
}

pub(crate) fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        match entry.file_type().unwrap().is_dir() {
            true => copy_dir(&entry.path(), &target),
            false => drop(std::fs::copy(entry.path(), target).unwrap()),
        }
    }
}

pub(crate) fn numbers(range: std::ops::Range<u32>) -> Vec<u32> {
    range.collect()
}
