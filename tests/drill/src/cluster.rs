//! The cluster under test: its members, and calls of their admin API.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_admin::AdminClient;
use holdfast_e2e::kubernetes::{eventually, run};
use holdfast_e2e::producers_and_consumers::{Endpoints, fixed_endpoints};
use holdfast_server::config::TlsFiles;
use holdfast_server::security::local_ca::LocalCa;
use holdfast_server::security::tls::Certificates;
use http::Method;
use serde_json::{Value, json};

use crate::broker_process::{Files, Member, name};
use crate::network::{DOMAIN, host};
use crate::volume::{FileSystem, Volume};

/// Time limit for each step in which the cluster forms.
const TIMEOUT: Duration = Duration::from_secs(60);
const CALL: Duration = Duration::from_secs(2);

/// Where a cluster is. The two clusters that links join also have the management API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Site {
    Alone,
    East,
    West,
}

impl Site {
    pub fn cluster_id(self) -> &'static str {
        match self {
            Self::Alone => "drill",
            Self::East => "east",
            Self::West => "west",
        }
    }

    /// The place in the network of the member with this number. The first cluster may grow to four members.
    pub fn place(self, number: usize) -> usize {
        if self == Self::West { 4 + number } else { number }
    }
}

#[derive(Clone, Copy)]
pub struct ClusterConfig {
    pub site: Site,
    pub members: usize,
    pub disk_mib: u64,
    pub file_system: FileSystem,
    /// Threads over which each member spreads its groups; `None` for the broker's default.
    pub workers: Option<usize>,
}

pub struct Cluster {
    pub members: Vec<Member>,
    dir: PathBuf,
    broker: PathBuf,
    pub shape: ClusterConfig,
    ca: LocalCa,
    /// For calls of the admin API.
    pub admin: TlsFiles,
}

impl Cluster {
    /// Creates disks, certificates and configurations in `dir`, starts the members, and bootstraps the cluster.
    ///
    /// # Errors
    /// If something fails, or the cluster does not form in time.
    pub async fn form(dir: &Path, broker: &Path, shape: ClusterConfig) -> Result<Self> {
        let ca = LocalCa::load_or_create(&dir.join("certificates"))?;
        let admin = ca.issue("admin", &["admin.localhost"])?;
        let (dir, broker) = (dir.to_path_buf(), broker.to_path_buf());
        let mut cluster = Self { members: Vec::new(), dir, broker, shape, ca, admin };
        for _ in 0..shape.members {
            cluster.add_member(shape.disk_mib).await?;
        }
        for member in &mut cluster.members {
            member.start()?;
        }
        cluster.bootstrap().await?;
        cluster.ready(TIMEOUT).await?;
        Ok(cluster)
    }

    /// Forms a cluster like this one in the west.
    ///
    /// # Errors
    /// As [`Cluster::form`].
    pub async fn form_west(&self) -> Result<Self> {
        let dir = self.dir.join("west");
        std::fs::create_dir_all(&dir)?;
        Self::form(&dir, &self.broker, ClusterConfig { site: Site::West, ..self.shape }).await
    }

    /// Creates another member, without starting it or adding it to the cluster.
    ///
    /// # Errors
    /// If a system call or program fails.
    pub async fn add_member(&mut self, disk_mib: u64) -> Result<()> {
        let number = self.members.len();
        let volume = Volume::create(&self.dir, &format!("disk-{number}"), disk_mib, self.shape.file_system).await?;
        let tls = self.renew_certificate(number)?;
        let files = Files { site: self.shape.site, tls, workers: self.shape.workers };
        self.members.push(Member::new(number, &self.dir, &self.broker, volume, files)?);
        Ok(())
    }

    /// Renews a member's certificate in the same files.
    ///
    /// # Errors
    /// If a system call or program fails.
    pub fn renew_certificate(&self, number: usize) -> Result<TlsFiles> {
        // As in Kubernetes, all members share a wildcard name. Before a blank member knows the names of the others, it
        // accepts only certificates that are valid for its own host.
        Ok(self.ca.issue(&name(self.shape.site.place(number)), &[&format!("*.{DOMAIN}")])?)
    }

    async fn bootstrap(&self) -> Result<()> {
        let member =
            |m: &Member| json!({ "name": m.name, "address": m.advertised(), "zone": format!("zone-{}", m.number) });
        let body = json!({
            "clusterId": self.shape.site.cluster_id(),
            "members": self.members.iter().map(member).collect::<Vec<_>>(),
            "user": { "name": "guest", "password": "guest" },
            "defaultReplicationFactor": self.members.len().min(3),
        });
        for number in 0..self.members.len() {
            eventually("every member answers", TIMEOUT, || self.call(number, Method::GET, "/v1/health", None)).await?;
        }
        let bootstrap = || self.call(0, Method::POST, "/v1/bootstrap", Some(&body));
        eventually("the cluster is founded", TIMEOUT, bootstrap).await.map(|_| ())
    }

    /// Calls a member's admin API.
    ///
    /// # Errors
    /// If it refuses, or does not answer within two seconds.
    pub async fn call(&self, member: usize, method: Method, path: &str, body: Option<&Value>) -> Result<Value> {
        let address = self.members[member].admin();
        let tls = Certificates::load(&self.admin)?.client()?;
        let client = AdminClient::at(address, host(self.members[member].place), tls);
        client.call(method, path, body, CALL).await.with_context(|| format!("{path} of {}", self.members[member].name))
    }

    /// Calls a path under `/api/` of the first member's management API. An empty answer is `null`.
    ///
    /// # Errors
    /// If it refuses, or does not answer.
    pub async fn manage(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let url = format!("http://guest:guest@{}/api/{path}", self.members[0].management());
        let mut args = vec!["--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "--max-time", "30"];
        args.extend(["--request", method, &url]);
        let body = body.map(Value::to_string);
        args.extend(body.iter().flat_map(|body| ["--json", body]));
        let answer = run("curl", &args, None).await?;
        if answer.is_empty() { Ok(Value::Null) } else { Ok(serde_json::from_str(&answer)?) }
    }

    /// The client addresses of the cluster's present members.
    pub fn endpoints(&self) -> Endpoints {
        fixed_endpoints(self.members.iter().map(Member::uri).collect())
    }

    /// A queue's group, as a running member reports it.
    ///
    /// # Errors
    /// If no member knows it.
    pub async fn raft_group_of(&self, queue: &str) -> Result<Value> {
        let queue = Value::from(format!("//{queue}"));
        let mut found = None;
        let running = self.members.iter().filter(|member| member.pid().is_some());
        let answers = running.map(|member| self.call(member.number, Method::GET, "/v1/groups", None));
        for answer in futures::future::join_all(answers).await.into_iter().filter_map(Result::ok) {
            let groups = answer["groups"].as_array().cloned().unwrap_or_default();
            let of_queue = |group: &Value| group["queues"].as_array().is_some_and(|queues| queues.contains(&queue));
            // Prefer the report with the highest term, and then that of the leader.
            let rank = |group: &Value| (group["term"].as_u64(), group["leading"] == true);
            let known = groups.into_iter().find(of_queue).filter(|group| group["leader"].is_string());
            if let Some(known) = known
                && found.as_ref().is_none_or(|other| rank(other) < rank(&known))
            {
                found = Some(known);
            }
        }
        found.with_context(|| format!("no member knows who leads {queue}"))
    }

    /// Returns the number of the member that leads a queue.
    ///
    /// # Errors
    /// If the queue has no leader for 20 s. A start or an election takes less.
    pub async fn leader_of(&self, queue: &str) -> Result<usize> {
        eventually("a leader", Duration::from_secs(20), || async {
            let group = self.raft_group_of(queue).await?;
            let named = |member: &&Member| group["leader"] == member.name.as_str() && member.pid().is_some();
            self.members.iter().find(named).map(|member| member.number).context("the leader named does not run")
        })
        .await
    }

    /// Waits until every running member is ready and has a quorum.
    ///
    /// # Errors
    /// If a member is not ready in time. Contains its last answer.
    pub async fn ready(&self, limit: Duration) -> Result<()> {
        for member in self.members.iter().filter(|member| member.pid().is_some()) {
            eventually(&format!("{} is ready", member.name), limit, || async {
                let health = self.call(member.number, Method::GET, "/v1/health", None).await?;
                ensure!(health["ready"] == true && health["quorum"] == true, "its state is {}", health["state"]);
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// Ends all processes, and unmounts all disks.
    pub async fn end(&mut self) {
        for member in &mut self.members {
            let _ = member.resume();
            let _ = member.kill().await;
            if let Err(error) = member.volume.unmount().await {
                eprintln!("{}: {error:#}", member.name);
            }
        }
    }
}
