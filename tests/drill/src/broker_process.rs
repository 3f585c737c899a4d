//! Starts, pauses and kills one member's process, with its network and disk.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use holdfast_server::config::{Advertise, Config, Limits, Listen, Listeners, ManagementConfig, MemberConfig, TlsFiles};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::cluster::Site;
use crate::linux_namespaces::find;
use crate::network::{Host, host, namespace_file};
use crate::volume::Volume;

/// As small as in `dev`, so that preallocated segments do not fill small disks.
const SEGMENT_MIB: u64 = 16;
/// Time for a killed process to end.
const DEATH: Duration = Duration::from_secs(20);

pub struct Member {
    /// From 0.
    pub number: usize,
    /// Its number in the network, which has the members of all clusters.
    pub place: usize,
    pub name: String,
    pub volume: Volume,
    pub ip: Ipv4Addr,
    pub tls: TlsFiles,
    config: PathBuf,
    log: PathBuf,
    /// The program for the next start.
    pub broker: PathBuf,
    process: Option<Child>,
    last_code: Option<i32>,
    /// Processes that had ended when the drill was about to end them, with their last log lines.
    found_dead: Vec<String>,
    /// Command in front of the broker's program, such as `prlimit …`.
    pub wrapper: Vec<String>,
    /// Whether the member was removed from the cluster. It is then neither started nor waited for.
    pub retired: bool,
    pub environment: Vec<(String, String)>,
}

impl Member {
    /// Writes the member's configuration, without starting it.
    ///
    /// # Errors
    /// If files cannot be written.
    pub fn new(number: usize, dir: &Path, broker: &Path, volume: Volume, files: Files) -> Result<Self> {
        let place = files.site.place(number);
        let name = name(place);
        let member = Self {
            number,
            place,
            volume,
            ip: Host::Member(place).address(),
            tls: files.tls,
            config: dir.join(format!("{name}.yaml")),
            log: dir.join(format!("{name}.log")),
            broker: broker.to_path_buf(),
            process: None,
            last_code: None,
            found_dead: Vec::new(),
            wrapper: Vec::new(),
            retired: false,
            environment: Vec::new(),
            name,
        };
        // Listen on all addresses. As in a pod, the member's own address is not known in advance.
        let at = |port| Listen::At((Ipv4Addr::UNSPECIFIED, port).into());
        let config = Config {
            member: MemberConfig { name: member.name.clone(), zone: format!("zone-{number}") },
            data_dir: member.volume.path().to_path_buf(),
            cluster_id: Some(files.site.cluster_id().to_owned()),
            audit: None,
            canary: None,
            min_cluster_epoch: 0,
            authentication: None,
            recover_after_seconds: 600,
            listeners: Listeners { amqp: at(5672), amqps: at(5671), peer: at(5680), admin: at(5690), http: at(15692) },
            management: (files.site != Site::Alone)
                .then(|| ManagementConfig { listen: at(15672), ..ManagementConfig::default() }),
            clients: None,
            archive: None,
            source: None,
            shovels: None,
            peer_compression: None,
            rabbitmq_compatibility: Default::default(),
            activemq_compatibility: Default::default(),
            avoid_slow_members: None,
            log_level: None,
            advertise: Advertise { peer: member.advertised(), ..Advertise::default() },
            tls: member.tls.clone(),
            limits: Limits {
                journal_segment_mib: SEGMENT_MIB,
                lock_wait_seconds: 10,
                workers: files.workers,
                ..Limits::default()
            },
        };
        // Leave out keys without a value, because the build of another commit may not know them.
        let keys = config.to_yaml();
        let given: Vec<&str> = keys.lines().filter(|line| !line.ends_with(": null")).collect();
        std::fs::write(&member.config, given.join("\n"))?;
        Ok(member)
    }

    fn address(&self, port: u16) -> SocketAddr {
        (self.ip, port).into()
    }

    /// The address that other members dial. It contains the member's name, which is resolved again when an address
    /// changes.
    pub fn advertised(&self) -> String {
        format!("{}:5680", host(self.place))
    }

    pub fn admin(&self) -> SocketAddr {
        self.address(5690)
    }

    pub fn peers(&self) -> SocketAddr {
        self.address(5680)
    }

    /// The address of the probes and metrics.
    pub fn probes(&self) -> SocketAddr {
        self.address(15692)
    }

    pub fn management(&self) -> SocketAddr {
        self.address(15672)
    }

    pub fn clients(&self) -> SocketAddr {
        self.address(5672)
    }

    pub fn tls_clients(&self) -> SocketAddr {
        self.address(5671)
    }

    /// The member's AMQP URI, with its host name, for the user `guest`.
    pub fn uri(&self) -> String {
        format!("amqp://guest:guest@{}:5672/%2f", host(self.place))
    }

    /// Starts the process, and appends to its log.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn start(&mut self) -> Result<()> {
        self.process = Some(self.spawn(&self.config, &self.log)?);
        Ok(())
    }

    /// Starts a second process on a copy of the disk. Only the ports of its listeners differ.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn start_copy(&self) -> Result<Child> {
        let (dir, config) = (self.copy_path("data"), self.copy_path("yaml"));
        let text =
            std::fs::read_to_string(&self.config)?.replace("0.0.0.0:56", "0.0.0.0:57").replace(":15692", ":15792");
        std::fs::write(&config, text.replace(&*self.volume.path().to_string_lossy(), &dir.to_string_lossy()))?;
        self.spawn(&config, &self.copy_path("log"))
    }

    /// The path of the second process's `data`, `yaml` or `log`.
    pub fn copy_path(&self, what: &str) -> PathBuf {
        self.config.with_extension(format!("copy.{what}"))
    }

    fn spawn(&self, config: &Path, log: &Path) -> Result<Child> {
        let log = std::fs::OpenOptions::new().create(true).append(true).open(log)?;
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", namespace_file(self.place))).arg("--").args(&self.wrapper);
        command.arg(&self.broker).args(["run", "--config"]).arg(config);
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default()).env("RUST_LOG", "info");
        command.envs(self.environment.iter().map(|(key, value)| (key, value)));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0).kill_on_drop(true);
        command.spawn().with_context(|| format!("start {}", self.name))
    }

    /// The process id, if the process was started and not killed by the drill.
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().and_then(Child::id)
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        let pid = self.pid().and_then(|pid| Pid::from_raw(pid.cast_signed()));
        let pid = pid.with_context(|| format!("{} does not run", self.name))?;
        kill_process(pid, signal).with_context(|| format!("send {signal:?} to {}", self.name))
    }

    /// Sends SIGSTOP.
    ///
    /// # Errors
    /// If it does not run.
    pub fn pause(&self) -> Result<()> {
        self.signal(Signal::STOP)
    }

    /// Sends SIGCONT.
    ///
    /// # Errors
    /// If it does not run.
    pub fn resume(&self) -> Result<()> {
        self.signal(Signal::CONT)
    }

    /// Sends SIGTERM, for an orderly shutdown.
    ///
    /// # Errors
    /// If it does not run.
    pub fn terminate(&self) -> Result<()> {
        self.signal(Signal::TERM)
    }

    /// Sends SIGKILL without waiting. Notes if the process had already ended by itself.
    ///
    /// # Errors
    /// If it does not run.
    pub fn send_sigkill(&mut self) -> Result<()> {
        self.note_early_end();
        if self.process.is_none() && !self.found_dead.is_empty() {
            return Ok(());
        }
        self.signal(Signal::KILL)
    }

    fn note_early_end(&mut self) {
        if let Some(code) = self.ended_by_itself() {
            let words = self.log_tail();
            self.found_dead.push(format!("{} had ended by itself with {code:?}: {words}", self.name));
        }
    }

    /// Descriptions of processes that neither the drill nor the fault has ended.
    pub fn unexpected_ends(&mut self) -> Vec<String> {
        self.note_early_end();
        std::mem::take(&mut self.found_dead)
    }

    /// Waits up to `limit` for the process to end. Returns its exit code, or `None` after a signal.
    ///
    /// # Errors
    /// If it is still running.
    pub async fn ended(&mut self, limit: Duration) -> Result<Option<i32>> {
        let Some(process) = self.process.as_mut() else { return Ok(None) };
        match tokio::time::timeout(limit, process.wait()).await {
            Ok(status) => {
                self.process = None;
                Ok(status?.code())
            }
            Err(_) => bail!("{} has not ended after {} s", self.name, limit.as_secs()),
        }
    }

    /// The exit code if the process has ended by itself.
    pub fn ended_by_itself(&mut self) -> Option<Option<i32>> {
        let status = self.process.as_mut()?.try_wait().ok()??;
        self.process = None;
        self.last_code = status.code();
        Some(status.code())
    }

    /// The exit code of the last process that ended by itself.
    pub fn last_code(&self) -> Option<i32> {
        self.last_code
    }

    /// Sends SIGKILL, and waits for the end.
    ///
    /// # Errors
    /// If it is not running, or does not end.
    pub async fn kill(&mut self) -> Result<()> {
        self.send_sigkill()?;
        self.ended(DEATH).await.map(|_| ())
    }

    /// Simulates a power loss: stops the process, and drops everything that was not synced.
    ///
    /// # Errors
    /// If it is not running, or a system call fails.
    pub async fn lose_power(&mut self) -> Result<()> {
        self.cut_power()?;
        self.end_after_power_cut().await
    }

    /// The first half of [`Member::lose_power`], which waits for nothing.
    ///
    /// # Errors
    /// If it is not running, or a system call fails.
    pub fn cut_power(&mut self) -> Result<()> {
        self.note_early_end();
        self.pause()?;
        self.volume.lose_power()
    }

    /// The second half. A process that had not stopped yet may have exited for its failed disk, which is no defect.
    ///
    /// # Errors
    /// If the process does not end, or a system call fails.
    pub async fn end_after_power_cut(&mut self) -> Result<()> {
        self.signal(Signal::KILL)?;
        self.ended(DEATH).await?;
        self.volume.restore_power().await
    }

    /// The resident memory of the process; 0 if it is not running.
    pub fn resident_mib(&self) -> u64 {
        let status = self.pid().and_then(|pid| std::fs::read_to_string(format!("/proc/{pid}/status")).ok());
        let resident = status.as_deref().and_then(|text| text.lines().find_map(|line| line.strip_prefix("VmRSS:")));
        resident.and_then(|text| text.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()).unwrap_or(0) >> 10
    }

    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// The end of the log, where a process says why it ended and what to do.
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().map(str::trim).collect();
        lines[lines.len().saturating_sub(2)..].join("; ")
    }
}

/// Makes system calls of a member fail or wait, by strace, until the value is dropped.
pub struct Injection {
    tracer: Child,
}

impl Injection {
    /// Starts an injection of the form `call:what`, in the syntax of strace's `inject`.
    ///
    /// # Errors
    /// If strace is missing, or is not allowed to trace.
    pub async fn into(member: &Member, inject: &str) -> Result<Self> {
        anyhow::ensure!(find("strace"), "`strace` is missing: install the package strace");
        let (calls, _) = inject.split_once(':').context("call:what")?;
        let pid = member.pid().with_context(|| format!("{} does not run", member.name))?;
        let mut command = Command::new("strace");
        command.args(["-f", "-o", "/dev/null", "-e", &format!("trace={calls}"), "-e", &format!("inject={inject}")]);
        command.args(["-p", &pid.to_string()]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut tracer = command.kill_on_drop(true).spawn().context("start strace")?;
        let mut told = BufReader::new(tracer.stderr.take().context("stderr of strace")?).lines();
        let attached = async {
            while let Some(line) = told.next_line().await? {
                if line.contains("attached") {
                    return Ok(());
                }
            }
            bail!("strace ended without attaching to {}", member.name)
        };
        tokio::time::timeout(Duration::from_secs(10), attached).await.context("strace attaches")??;
        // Discard the rest of strace's output, so that a full pipe does not block strace.
        tokio::spawn(async move { while let Ok(Some(_)) = told.next_line().await {} });
        Ok(Self { tracer })
    }
}

impl Drop for Injection {
    fn drop(&mut self) {
        // On SIGINT, strace detaches from the member. If strace were killed, the member's threads would stay stopped.
        if let Some(pid) = self.tracer.id().and_then(|pid| Pid::from_raw(pid.cast_signed())) {
            let _ = kill_process(pid, Signal::INT);
            for _ in 0..100 {
                if !matches!(self.tracer.try_wait(), Ok(None)) {
                    return;
                }
                std::thread::sleep(Duration::from_millis(10));
            }
        }
    }
}

pub struct Files {
    pub site: Site,
    pub tls: TlsFiles,
    /// Threads for the member's groups; `None` for the broker's default.
    pub workers: Option<usize>,
}

pub fn name(number: usize) -> String {
    format!("drill-{number}")
}
