//! Three broker processes. `holdfast-broker dev` bootstraps the cluster. After that, this program runs, kills and
//! starts the members itself, so that the duration of a start includes that of the process.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use holdfast_admin::AdminClient;
use holdfast_server::config::TlsFiles;
use holdfast_server::security::tls::Certificates;
use holdfast_support::broker_launcher::{self, Description, Dev, DevMember};
use http::Method;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::clients;

const TIMEOUT: Duration = Duration::from_secs(90);

struct Member {
    config: PathBuf,
    uri: String,
    admin: SocketAddr,
    process: Option<Child>,
}

/// The members' processes. Dropping this ends them.
pub struct Cluster {
    program: PathBuf,
    members: Vec<Member>,
    admin: TlsFiles,
}

/// Memory and CPU time of a process.
pub struct Usage {
    resident_bytes: u64,
    /// User and system time.
    pub cpu_seconds: f64,
}

impl Usage {
    pub fn resident_mib(&self) -> f64 {
        self.resident_bytes as f64 / (1 << 20) as f64
    }
}

impl Cluster {
    /// Bootstraps a cluster in `dir`, which must not exist yet.
    pub async fn bootstrap(program: PathBuf, dir: PathBuf) -> Result<Self> {
        let mut dev = Dev::spawn(Command::new(&program).stdout(Stdio::null()), &dir, &[])?;
        let Description { members, tls } = dev.ready().await?;
        drop(dev);
        let stopped = |member: DevMember| {
            let uri = format!("amqp://guest:guest@{}/%2f", member.amqp);
            Member { config: member.config, uri, admin: member.admin, process: None }
        };
        let members = members.into_iter().map(stopped).collect();
        let admin = TlsFiles { ca: tls.ca, cert: tls.cert, key: tls.key };
        let mut cluster = Self { program, members, admin };
        for number in 0..cluster.members.len() {
            cluster.start(number)?;
        }
        for member in &cluster.members {
            clients::wait_until_served(&member.uri, 0, Instant::now() + TIMEOUT).await?;
        }
        Ok(cluster)
    }

    /// AMQP URIs, in member order.
    pub fn uris(&self) -> Vec<String> {
        self.members.iter().map(|member| member.uri.clone()).collect()
    }

    fn start(&mut self, number: usize) -> Result<()> {
        let member = &mut self.members[number];
        let mut command = broker_launcher::member(Command::new(&self.program), &member.config);
        command.envs(std::env::var_os("RUST_LOG").map(|filter| ("RUST_LOG", filter)));
        member.process = Some(command.stdout(Stdio::null()).spawn().context("cannot start")?);
        Ok(())
    }

    /// Kills these members, and immediately starts them again. Returns the seconds until each of them served clients.
    pub async fn kill_and_start(&mut self, numbers: &[usize], queues: u64, timeout: Duration) -> Result<Vec<f64>> {
        for number in numbers {
            if let Some(mut process) = self.members[*number].process.take() {
                signal(&process, Signal::KILL);
                process.wait()?;
            }
        }
        let began = Instant::now();
        for number in numbers {
            self.start(*number)?;
        }
        let serve = numbers.iter().map(|number| {
            let uri = self.members[*number].uri.clone();
            async move {
                clients::wait_until_served(&uri, queues, began + timeout).await?;
                Ok(began.elapsed().as_secs_f64())
            }
        });
        futures::future::try_join_all(serve).await
    }

    /// Waits until all members lead about equally many queues. The cluster moves a few leaders a second. Returns the
    /// time that it took, in seconds.
    pub async fn evened_out(&self, timeout: Duration) -> Result<f64> {
        let began = Instant::now();
        while began.elapsed() < timeout {
            for member in &self.members {
                // Only the leader of the metadata group reports this.
                let answer = self.client(member)?.call(Method::GET, "/v1/rebalance", None, TIMEOUT).await;
                let leaders = answer.map(|report| report["leaders"].to_string()).unwrap_or_default();
                if leaders.contains("members lead about as many") {
                    return Ok(began.elapsed().as_secs_f64());
                }
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        bail!("leaders were still being moved after {} s", timeout.as_secs())
    }

    fn client(&self, member: &Member) -> Result<AdminClient> {
        let tls = Certificates::load(&self.admin)?.client()?;
        Ok(AdminClient::at(member.admin, member.admin.ip().to_string(), tls))
    }

    /// Makes a backup's barrier, and ends its holds. Returns how long confirms paused, in milliseconds, and the seconds
    /// until all files were held and read.
    pub async fn barrier(&self) -> Result<(f64, f64)> {
        let (began, body) = (Instant::now(), json!({ "id": "bench" }));
        let first = self.client(&self.members[0])?;
        let answer = first.call(Method::POST, "/v1/backup/barriers", Some(&body), TIMEOUT).await?;
        let seconds = began.elapsed().as_secs_f64();
        for member in &self.members {
            self.client(member)?.call(Method::DELETE, "/v1/backup/barriers/bench", None, TIMEOUT).await?;
        }
        Ok((answer["pauseMs"].as_f64().context("no pauseMs")?, seconds))
    }

    /// Memory and CPU time of each member.
    pub fn usage(&self) -> Result<Vec<Usage>> {
        self.members.iter().filter_map(|member| member.process.as_ref()).map(|process| usage(process.id())).collect()
    }

    /// Stops the members in an orderly way, and waits until they have ended.
    pub fn end(&mut self) {
        for process in self.members.iter().filter_map(|member| member.process.as_ref()) {
            signal(process, Signal::TERM);
        }
        for mut process in self.members.iter_mut().filter_map(|member| member.process.take()) {
            let _ = process.wait();
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.end();
    }
}

fn usage(pid: u32) -> Result<Usage> {
    let read = |file: &str| {
        let path = format!("/proc/{pid}/{file}");
        std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))
    };
    let (status, stat) = (read("status")?, read("stat")?);
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("no VmRSS")?;
    let resident_kib: u64 = resident.trim().trim_end_matches(" kB").parse()?;
    // The second field is the program's name in parentheses; user and system time are the 14th and 15th.
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let ticks = |field: usize| fields.get(field - 3).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
    let cpu_seconds = (ticks(14) + ticks(15)) as f64 / rustix::param::clock_ticks_per_second() as f64;
    Ok(Usage { resident_bytes: resident_kib << 10, cpu_seconds })
}

fn signal(process: &Child, signal: Signal) {
    if let Some(pid) = Pid::from_raw(process.id() as i32) {
        let _ = kill_process(pid, signal);
    }
}
