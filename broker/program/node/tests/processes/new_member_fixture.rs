//! Members with their own configurations and certificates, which start with empty directories or with those that a
//! restore has built.

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use holdfast_admin::{AdminClient, CallError};
use holdfast_server::config::{Advertise, Config, Limits, Listen, Listeners, MemberConfig, TlsFiles};
use holdfast_server::security::local_ca::LocalCa;
use holdfast_server::security::tls::Certificates;
use http::Method;
use serde_json::{Value, json};

use crate::cluster_fixture::{TIMEOUT, eventually, program, uri};

/// One member, and its process if it runs.
pub struct NewMember {
    pub name: String,
    pub dir: PathBuf,
    pub amqp: SocketAddr,
    pub peer: SocketAddr,
    pub admin: SocketAddr,
    config: PathBuf,
    child: Option<Child>,
}

/// The members of one future cluster. Dropping this value ends them all.
pub struct NewMembers {
    pub members: Vec<NewMember>,
    pub tls: TlsFiles,
    _dir: tempfile::TempDir,
}

impl Drop for NewMembers {
    fn drop(&mut self) {
        for member in 0..self.members.len() {
            self.kill(member);
        }
    }
}

/// Above the ports of `dev --port 0`, and below those that the system gives to other sockets.
const PORTS: std::ops::Range<u16> = 32_000..32_768;

/// Returns free ports. They are handed out in turn, so no other test takes one before its member listens.
pub fn ports(count: usize) -> Vec<SocketAddr> {
    static NEXT_PORT: AtomicUsize = AtomicUsize::new(0);
    let next = || (std::process::id() as usize + NEXT_PORT.fetch_add(1, Ordering::Relaxed)) % PORTS.len();
    let addresses = PORTS.map(|_| SocketAddr::from(([127, 0, 0, 1], PORTS.start + next() as u16)));
    addresses.filter(|address| TcpListener::bind(address).is_ok()).take(count).collect()
}

impl NewMembers {
    /// Prepares `count` members of one future cluster, and starts none.
    pub fn prepare(cluster_id: &str, count: usize) -> Self {
        Self::prepare_with(cluster_id, count, |_| {})
    }

    /// As [`NewMembers::prepare`], but first applies `change` to each configuration.
    pub fn prepare_with(cluster_id: &str, count: usize, mut change: impl FnMut(&mut Config)) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let ca = LocalCa::load_or_create(&dir.path().join("certificates")).unwrap();
        let addresses = ports(3 * count);
        let member = |number: usize| {
            let name = format!("new-{number}");
            let [amqp, peer, admin] = [addresses[3 * number], addresses[3 * number + 1], addresses[3 * number + 2]];
            let mut config = Config {
                member: MemberConfig { name: name.clone(), zone: format!("zone-{number}") },
                data_dir: dir.path().join(&name),
                cluster_id: Some(cluster_id.into()),
                audit: None,
                canary: None,
                min_cluster_epoch: 0,
                authentication: None,
                recover_after_seconds: 600,
                avoid_slow_members: None,
                log_level: None,
                listeners: Listeners {
                    amqp: Listen::At(amqp),
                    amqps: Listen::Off,
                    peer: Listen::At(peer),
                    admin: Listen::At(admin),
                    http: Listen::Off,
                },
                management: None,
                clients: None,
                archive: None,
                source: None,
                shovels: None,
                peer_compression: None,
                rabbitmq_compatibility: Default::default(),
                activemq_compatibility: None,
                advertise: Advertise { peer: peer.to_string(), ..Advertise::default() },
                tls: ca.issue(&name, &["127.0.0.1", "localhost"]).unwrap(),
                limits: Limits { journal_segment_mib: 16, ..Limits::default() },
            };
            change(&mut config);
            let peer = config.advertise.peer.parse().unwrap();
            let file = dir.path().join(format!("{name}.yaml"));
            std::fs::write(&file, config.to_yaml()).unwrap();
            NewMember { dir: config.data_dir, name, amqp, peer, admin, config: file, child: None }
        };
        let members = (0..count).map(member).collect();
        let tls = ca.issue("admin", &["admin.localhost"]).unwrap();
        Self { members, tls, _dir: dir }
    }

    pub fn start(&mut self, member: usize) {
        self.start_by(member, &mut self.command(member));
    }

    pub fn start_by(&mut self, member: usize, command: &mut Command) {
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
        self.members[member].child = Some(child);
    }

    /// The command that runs a member. Its output is not redirected.
    pub fn command(&self, member: usize) -> Command {
        holdfast_support::broker_launcher::member(program(), &self.members[member].config)
    }

    pub fn kill(&mut self, member: usize) {
        if let Some(mut child) = self.members[member].child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Waits until a member's process ends by itself, and returns its exit code.
    pub fn ended(&mut self, member: usize) -> Option<i32> {
        let mut child = self.members[member].child.take().expect("it runs");
        let end = Instant::now() + TIMEOUT;
        loop {
            if let Some(status) = child.try_wait().unwrap() {
                return status.code();
            }
            assert!(Instant::now() < end, "{} does not end", self.members[member].name);
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    pub fn client(&self, member: usize) -> AdminClient {
        AdminClient::at(
            self.members[member].admin,
            "127.0.0.1",
            Certificates::load(&self.tls).unwrap().client().unwrap(),
        )
    }

    pub async fn call(
        &self,
        member: usize,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, CallError> {
        self.client(member).call(method, path, body, TIMEOUT).await
    }

    pub async fn get(&self, member: usize, path: &str) -> Option<Value> {
        self.call(member, Method::GET, path, None).await.ok()
    }

    /// Waits until a member's admin API answers.
    pub async fn answers(&self, member: usize) -> Value {
        eventually("the member answers", || self.get(member, "/v1/health")).await
    }

    /// Waits until the first `count` members are ready.
    pub async fn ready(&self, count: usize) {
        eventually("the members are ready", || async {
            for member in 0..count {
                let health = self.get(member, "/v1/health").await?;
                if health["ready"] != true || health["quorum"] != true {
                    return None;
                }
            }
            Some(())
        })
        .await;
    }

    /// All members, in the form that requests use.
    pub fn listed(&self) -> Value {
        let listed = |(number, member): (usize, &NewMember)| json!({ "name": member.name, "address": member.peer.to_string(), "zone": format!("zone-{number}") });
        self.members.iter().enumerate().map(listed).collect()
    }

    pub fn uri(&self, member: usize) -> String {
        uri(self.members[member].amqp)
    }

    /// Waits until every group that this member reports has `voters` voters.
    pub async fn spread(&self, member: usize, voters: usize) {
        eventually("the queues have spread", || async {
            let answer = self.get(member, "/v1/groups").await?;
            let groups = answer["groups"].as_array()?;
            let count = |group: &Value| {
                let replicas = group["replicas"].as_array()?;
                Some(replicas.iter().filter(|replica| replica["voter"] == true).count())
            };
            groups.iter().all(|group| count(group) == Some(voters)).then_some(())
        })
        .await;
    }
}
