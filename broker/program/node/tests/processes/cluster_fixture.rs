//! A `holdfast-broker dev` cluster of real processes, for one test.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use holdfast_admin::{AdminClient, CallError};
use holdfast_e2e::producers_and_consumers::Endpoints;
use holdfast_server::config::TlsFiles;
use holdfast_server::security::tls::Certificates;
use holdfast_support::broker_launcher::Dev;
pub use holdfast_support::broker_launcher::DevMember;
use http::Method;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

/// The limit for everything that should take a second or two. Debug builds on a busy machine are slow.
pub const TIMEOUT: Duration = Duration::from_secs(90);
/// For a call that may be repeated within [`TIMEOUT`].
pub const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

pub fn program() -> Command {
    Command::new(env!("CARGO_BIN_EXE_holdfast-broker"))
}

/// Repeats `attempt` until it returns a value.
pub async fn eventually<T, F: Future<Output = Option<T>>>(what: &str, mut attempt: impl FnMut() -> F) -> T {
    let end = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = attempt().await {
            return found;
        }
        assert!(Instant::now() < end, "waited {TIMEOUT:?} in vain: {what}");
        tokio::time::sleep(POLL).await;
    }
}

/// A running `dev`. Dropping it ends the process and its members.
pub struct Cluster {
    dev: Dev,
    admin: TlsFiles,
    /// Deleted after the members have ended.
    temporary: Option<tempfile::TempDir>,
}

impl Cluster {
    /// Starts three members on free ports, with their data in a new directory. Members that are killed start again.
    pub async fn start() -> Self {
        Self::start_with(&[]).await
    }

    /// As [`Cluster::start`], with more arguments for `dev`.
    pub async fn start_with(args: &[&str]) -> Self {
        Self::start_by(program(), args).await
    }

    /// As [`Cluster::start`]. The members' logs go to this file.
    pub async fn start_logging_to(log: &Path) -> Self {
        let mut command = program();
        command.stderr(std::fs::File::create(log).unwrap());
        Self::start_by(command, &[]).await
    }

    pub async fn start_by(command: Command, args: &[&str]) -> Self {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path().join("cluster");
        let dev = spawn_dev(command, &dir, args);
        let mut cluster = Self::wait_for(dev, PathBuf::from("/")).await;
        cluster.temporary = Some(temporary);
        cluster
    }

    /// As [`Cluster::start`], on a `tmpfs` of this size that only the cluster's processes see.
    pub async fn start_on_small_disk(size_mib: u64) -> Self {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path().join("cluster");
        std::fs::create_dir(&dir).unwrap();
        let mut command = Command::new("unshare");
        let mount = r#"mount -t tmpfs -o size="$1"m tmpfs "$2" && shift 2 && exec "$@""#;
        command.args(["--map-root-user", "--mount", "sh", "-c", mount, "sh", &size_mib.to_string()]);
        command.arg(&dir).arg(program().get_program());
        // Only the cluster's processes see the mount. The test reaches it through their root directory in `/proc`.
        let data = dir.join("data");
        let dev = spawn_dev(command, &data, &[]);
        let root = PathBuf::from(format!("/proc/{}/root", dev.process.id()));
        let mut cluster = Self::wait_for(dev, root).await;
        cluster.temporary = Some(temporary);
        cluster
    }

    /// Fills the small disk until only `left_mib` are free. Deleting the returned file frees the space again.
    pub fn fill_disk(&self, left_mib: u64) -> PathBuf {
        let path = self.dev.dir.parent().expect("a mount point above the data").join("filler");
        let file = std::fs::File::create(&path).unwrap();
        let free_mib = || rustix::fs::statvfs(&self.dev.dir).map(|stat| (stat.f_bavail * stat.f_frsize) >> 20).unwrap();
        assert!(free_mib() > left_mib, "more room than is to be left");
        // In steps, because the members take space for their next segments meanwhile.
        while free_mib() > left_mib {
            let end = file.metadata().unwrap().len();
            match rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), end, 1 << 20) {
                Ok(()) | Err(rustix::io::Errno::NOSPC) => {}
                Err(error) => panic!("{}: {error}", path.display()),
            }
        }
        path
    }

    /// As [`Cluster::start`], in `dir`, which is not deleted afterwards.
    pub async fn start_in(dir: &Path) -> Self {
        let dev = spawn_dev(program(), dir, &[]);
        Self::wait_for(dev, PathBuf::from("/")).await
    }

    /// Waits until `dev` is ready. `root` is the path at which the test finds the root directory of its processes.
    async fn wait_for(mut dev: Dev, root: PathBuf) -> Self {
        let began = Instant::now();
        let outside = |path: &Path| root.join(path.strip_prefix("/").expect("an absolute path"));
        dev.dir = outside(&dev.dir);
        let tls = dev.ready().await.unwrap().tls;
        let admin = TlsFiles { ca: outside(&tls.ca), cert: outside(&tls.cert), key: outside(&tls.key) };
        println!("cluster ready after {:.1} s", began.elapsed().as_secs_f64());
        Self { dev, admin, temporary: None }
    }

    /// The members in their present state.
    pub fn members(&self) -> Vec<DevMember> {
        self.dev.description().unwrap().members
    }

    /// The members' AMQP addresses, for the load generator of the end-to-end cases.
    pub fn endpoints(&self) -> Endpoints {
        let uris = self.members().iter().map(|member| uri(member.amqp)).collect();
        holdfast_e2e::producers_and_consumers::fixed_endpoints(uris)
    }

    /// The program with these arguments, and those with which it reaches the admin API of all members.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = program();
        command.args(args);
        for member in self.members() {
            command.arg("--to").arg(format!("https://{}", member.admin));
        }
        let tls = &self.admin;
        command.arg("--ca").arg(&tls.ca).arg("--cert").arg(&tls.cert).arg("--key").arg(&tls.key);
        command.args(["--patience", "90"]);
        command
    }

    /// What `dev` has printed, once all addresses are there.
    pub async fn printed_addresses(&self) -> String {
        eventually("the addresses of dev", || async {
            std::fs::read_to_string(self.dev.dir.with_extension("out")).ok().filter(|it| it.contains("Ctrl-C ends all"))
        })
        .await
    }

    /// The commands that `dev` has printed for pasting, once the last of them, which contains `last`, is there.
    pub async fn printed_commands(&self, last: &str) -> Vec<String> {
        eventually("the commands of dev", || async {
            let printed = std::fs::read_to_string(self.dev.dir.with_extension("out")).unwrap();
            let commands: Vec<String> =
                printed.lines().filter_map(|line| Some(line.strip_prefix("    ")?.into())).collect();
            commands.last()?.contains(last).then_some(commands)
        })
        .await
    }

    /// Kills a member as in a crash. `dev` starts it again.
    pub fn kill(&self, member: &DevMember) {
        println!("kill -9 {} (pid {:?})", member.name, member.pid);
        signal(member.pid.expect("a running member"), Signal::KILL);
    }

    /// `GET path` of a member's admin API.
    pub async fn get(&self, member: &DevMember, path: &str) -> Option<Value> {
        self.call(member, Method::GET, path, None, CALL_TIMEOUT).await.ok()
    }

    pub async fn call(
        &self,
        member: &DevMember,
        method: Method,
        path: &str,
        body: Option<&Value>,
        timeout: Duration,
    ) -> Result<Value, CallError> {
        self.admin(member).call(method, path, body, timeout).await
    }

    pub fn admin(&self, member: &DevMember) -> AdminClient {
        AdminClient::at(
            member.admin,
            member.admin.ip().to_string(),
            Certificates::load(&self.admin).unwrap().client().unwrap(),
        )
    }

    /// Returns the member that leads this queue of vhost `/`. Waits until a member knows the leader.
    pub async fn leader_of(&self, queue: &str) -> DevMember {
        let queue = format!("//{queue}");
        eventually(&format!("a leader of {queue}"), || async {
            for member in self.members() {
                let Some(answer) = self.get(&member, "/v1/groups").await else { continue };
                let groups = answer["groups"].as_array().cloned().unwrap_or_default();
                let group =
                    groups.iter().find(|g| g["queues"].as_array().is_some_and(|q| q.contains(&queue.as_str().into())));
                let leader = group.and_then(|g| g["leader"].as_str().map(str::to_string));
                let members = self.members();
                if let Some(leader) = members.into_iter().find(|m| Some(&m.name) == leader.as_ref() && m.pid.is_some())
                {
                    return Some(leader);
                }
            }
            None
        })
        .await
    }

    /// The highest term of a queue's group that any member knows.
    pub async fn term_of(&self, queue: &str) -> u64 {
        let queue = format!("//{queue}");
        let mut terms = Vec::new();
        for member in self.members() {
            let Some(answer) = self.get(&member, "/v1/groups").await else { continue };
            let groups = answer["groups"].as_array().cloned().unwrap_or_default();
            let is_it = |g: &&serde_json::Value| {
                g["queues"].as_array().is_some_and(|queues| queues.contains(&queue.as_str().into()))
            };
            terms.extend(groups.iter().find(is_it).and_then(|group| group["term"].as_u64()));
        }
        terms.into_iter().max().unwrap_or_default()
    }

    /// Waits until every member runs and is ready.
    pub async fn ready(&self) {
        eventually("every member ready", || async {
            for member in self.members() {
                member.pid?;
                let health = self.get(&member, "/v1/health").await?;
                if health["ready"] != true || health["quorum"] != true {
                    return None;
                }
            }
            Some(())
        })
        .await;
    }

    /// Stops the cluster in an orderly way, and returns its exit code.
    pub async fn stop(&mut self) -> Option<i32> {
        signal(self.dev.process.id() as i32, Signal::TERM);
        let end = Instant::now() + TIMEOUT;
        loop {
            if let Some(status) = self.dev.process.try_wait().unwrap() {
                return status.code();
            }
            assert!(Instant::now() < end, "dev did not end within {TIMEOUT:?}");
            tokio::time::sleep(POLL).await;
        }
    }
}

/// Starts `dev` on `dir`. `command` has to run the program.
fn spawn_dev(mut command: Command, dir: &Path, args: &[&str]) -> Dev {
    let printed = std::fs::File::create(dir.with_extension("out")).unwrap();
    Dev::spawn(command.stdout(printed), dir, &[&["--respawn"], args].concat()).unwrap()
}

fn signal(pid: i32, signal: Signal) {
    let _ = kill_process(Pid::from_raw(pid).expect("a pid"), signal);
}

/// The URI of the user `guest` at this address.
pub fn uri(address: SocketAddr) -> String {
    format!("amqp://guest:guest@{address}/%2f")
}
