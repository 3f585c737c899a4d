//! Starts, watches and stops the member processes of a local development cluster (`holdfast-broker dev`).

use std::collections::BTreeMap;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use holdfast_admin::{
    AdminClient, ArchiveState, Bootstrap, CallError, Credentials, ExpectedMember, ExpectedMembers, HandOverStage,
    Health, MemberState, calls,
};
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::monitoring::lossy_stderr_writer;
use holdfast_server::security::tls::Certificates;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::cluster_layout::{Layout, MemberPlan};
use super::member_logs::MemberLogs;
use super::{client_addresses, example_commands};
use crate::printing::say;

/// How long the members may take to answer, and to become ready.
const START: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(50);
const CALL: Duration = Duration::from_secs(10);
/// How long members may take to stop.
const STOP: Duration = Duration::from_secs(12);
const RESPAWN_AFTER: Duration = Duration::from_millis(500);

/// A member's process ended.
struct Exit {
    number: usize,
    status: std::io::Result<ExitStatus>,
}

/// The members' processes.
pub struct Supervisor {
    layout: Layout,
    respawn: bool,
    pids: Vec<Option<u32>>,
    clients: Vec<AdminClient>,
    logs: MemberLogs,
    exits: mpsc::Receiver<Exit>,
    exited: mpsc::Sender<Exit>,
}

/// Why the members are not watched any more.
enum WatchEnd {
    /// `dev` itself got a signal to stop.
    Signal,
    /// The last member has ended.
    AllEnded,
}

impl Supervisor {
    /// Prepares to start the members, but starts nothing yet.
    pub fn new(layout: Layout, respawn: bool) -> Result<Self, Failure> {
        let tls = Certificates::load(&layout.admin)?.client()?;
        let client = |member: &MemberPlan| AdminClient::at(member.admin, member.admin.ip().to_string(), tls.clone());
        let count = layout.members.len();
        let (exited, exits) = mpsc::channel(count);
        Ok(Self {
            clients: layout.members.iter().map(client).collect(),
            pids: vec![None; count],
            logs: MemberLogs::default(),
            layout,
            respawn,
            exits,
            exited,
        })
    }

    /// Starts all members, and waits for a signal or for the end of the last member. Stops all members before it
    /// returns.
    pub async fn supervise(mut self) -> Result<(), Failure> {
        self.layout.remove_description();
        let result = self.start_and_watch().await;
        self.layout.remove_description();
        self.stop_all().await;
        result
    }

    async fn start_and_watch(&mut self) -> Result<(), Failure> {
        let listen_for = |kind| {
            signal(kind).map_err(|error| Failure::new(ExitKind::Internal, format!("no signals: {error}"), "try again"))
        };
        let (mut term, mut interrupt) = (listen_for(SignalKind::terminate())?, listen_for(SignalKind::interrupt())?);
        say!("starting {} members, data in {}", self.layout.members.len(), self.layout.dir.display());
        for number in 0..self.layout.members.len() {
            self.spawn(number)?;
        }
        let told = tokio::select! {
            told = self.bring_up_and_watch() => told?,
            _ = term.recv() => WatchEnd::Signal,
            _ = interrupt.recv() => WatchEnd::Signal,
        };
        match told {
            WatchEnd::Signal => {
                self.logs.expect_shutdown();
                say!("stopping: leaderships are transferred, and clients are disconnected");
                Ok(())
            }
            WatchEnd::AllEnded => Err(Failure::new(
                ExitKind::Unavailable,
                "all members have ended",
                "look at their messages above; --respawn restarts members automatically",
            )),
        }
    }

    async fn bring_up_and_watch(&mut self) -> Result<WatchEnd, Failure> {
        if self.layout.archives.source.is_some() {
            self.stand_by().await?;
        }
        let health = tokio::select! {
            up = bring_up(&self.layout, &self.clients) => up?,
            Some(exit) = self.exits.recv() => return Err(self.early_end(&exit)),
        };
        self.layout.write_description(&self.pids)?;
        self.banner(&health);
        self.watch().await
    }

    /// Returns once the first member belongs to a cluster. A promotion ends its process, which is then started again.
    async fn stand_by(&mut self) -> Result<(), Failure> {
        let mut is_told = false;
        loop {
            let first = tokio::select! {
                first = answers(&self.layout, &self.clients, Instant::now() + START) => first?,
                Some(exit) = self.exits.recv() => return Err(self.early_end(&exit)),
            };
            if first.state != MemberState::Blank {
                return Ok(());
            }
            self.layout.write_description(&self.pids)?;
            if !std::mem::replace(&mut is_told, true) {
                say!("Holdfast standby {} follows the archive, and serves no clients", self.layout.cluster_id);
                self.list_members();
                say!("{}", example_commands::of_standby(&self.layout));
            }
            let Some(exit) = self.exits.recv().await else { return Ok(()) };
            let kind = exit.status.as_ref().ok().and_then(ExitStatus::code).and_then(ExitKind::of_code);
            if !self.respawn && kind != Some(ExitKind::Temporary) {
                return Err(self.early_end(&exit));
            }
            self.pids[exit.number] = None;
            sleep(RESPAWN_AFTER).await;
            self.spawn(exit.number)?;
        }
    }

    async fn watch(&mut self) -> Result<WatchEnd, Failure> {
        while let Some(Exit { number, status }) = self.exits.recv().await {
            let member = &self.layout.members[number];
            let pid = self.pids[number].take().unwrap_or_default();
            lossy_stderr_writer::write(
                format!("member {} (pid {pid}) ended: {}\n", member.name, in_words(&status)).as_bytes(),
            );
            self.layout.write_description(&self.pids)?;
            if self.respawn {
                sleep(RESPAWN_AFTER).await;
                self.spawn(number)?;
                self.layout.write_description(&self.pids)?;
            } else if self.pids.iter().all(Option::is_none) {
                break;
            }
        }
        Ok(WatchEnd::AllEnded)
    }

    fn spawn(&mut self, number: usize) -> Result<(), Failure> {
        let member = &self.layout.members[number];
        let cannot = |error: std::io::Error| {
            let problem = format!("cannot start a process for {}: {error}", member.name);
            Failure::new(ExitKind::Internal, problem, "check that this program's file is still there")
        };
        let mut command = Command::new(std::env::current_exe().map_err(cannot)?);
        command.arg("run").arg("--with-parent").arg("--config").arg(&member.config_file);
        if std::env::var_os("RUST_LOG").is_none() {
            command.env("RUST_LOG", "warn");
        }
        command.env_remove("HOLDFAST_MEMBER").env_remove("HOLDFAST_ZONE");
        // The file has its value, unless the flag has overridden it.
        command.env_remove(holdfast_server::config::rabbitmq_compatibility::VARIABLE);
        command.env_remove(holdfast_server::config::activemq_compatibility::VARIABLE);
        command.stdin(Stdio::null()).stdout(Stdio::inherit()).stderr(Stdio::piped());
        // A process group of its own: Ctrl-C only reaches this process, which then stops the members in order.
        command.process_group(0);
        let mut child = command.spawn().map_err(cannot)?;
        self.pids[number] = child.id();
        let log = child.stderr.take().map(|log| tokio::spawn(self.logs.clone().forward(log, member.name.clone())));
        let exited = self.exited.clone();
        tokio::spawn(async move {
            let status = child.wait().await;
            // The member's last log lines are printed before the message about its end.
            if let Some(log) = log {
                let _ = timeout(CALL, log).await;
            }
            let _ = exited.send(Exit { number, status }).await;
        });
        Ok(())
    }

    /// The error for a member that has ended before the cluster was ready.
    fn early_end(&mut self, exit: &Exit) -> Failure {
        self.pids[exit.number] = None;
        let code = exit.status.as_ref().ok().and_then(ExitStatus::code);
        Failure::new(
            code.and_then(ExitKind::of_code).unwrap_or(ExitKind::Unavailable),
            format!(
                "member {} ended while the cluster was starting ({})",
                self.layout.members[exit.number].name,
                in_words(&exit.status)
            ),
            "its lines above say why and what to do",
        )
    }

    /// Asks every member to stop, and kills those that do not.
    async fn stop_all(&mut self) {
        self.signal_all(Signal::TERM);
        if timeout(STOP, self.all_ended()).await.is_err() {
            lossy_stderr_writer::write(format!("some members did not end within {STOP:?} and are killed\n").as_bytes());
            self.signal_all(Signal::KILL);
            let _ = timeout(STOP, self.all_ended()).await;
        }
    }

    async fn all_ended(&mut self) {
        while self.pids.iter().any(Option::is_some) {
            match self.exits.recv().await {
                Some(exit) => self.pids[exit.number] = None,
                None => return,
            }
        }
    }

    /// Sends a signal to every process that is not known to have ended.
    fn signal_all(&self, signal: Signal) {
        for pid in self.pids.iter().flatten().filter_map(|pid| Pid::from_raw(*pid as i32)) {
            let _ = kill_process(pid, signal);
        }
    }

    fn banner(&self, health: &Health) {
        if let Some(why) = left_off(health) {
            say!("Holdfast cluster {} refuses clients: {why}", self.layout.cluster_id);
            return self.list_members();
        }
        let users = match self.layout.archives.source {
            Some(_) => "it has the users of the former primary",
            None => "user guest, password guest",
        };
        say!("Holdfast cluster {} is ready: {users}", self.layout.cluster_id);
        self.list_members();
        if let Some(archive) = &self.layout.archives.own {
            say!("{}", example_commands::of_archive(&self.layout, &archive.store.url));
        }
    }

    fn list_members(&self) {
        for line in client_addresses::lines(&self.layout.members) {
            say!("  {line}");
        }
        for (member, pid) in self.layout.members.iter().zip(&self.pids) {
            say!(
                "  {:11} console http://{}  admin https://{}  metrics http://{}/metrics  pid {}",
                member.name,
                member.management,
                member.admin,
                member.http,
                pid.unwrap_or_default()
            );
        }
        say!("  data and dev.json in {}; Ctrl-C ends all", self.layout.dir.display());
    }
}

/// Waits until every member answers. Returns the answer of the first.
async fn answers(layout: &Layout, clients: &[AdminClient], until: Instant) -> Result<Health, Failure> {
    let mut first = Health::default();
    for (member, client) in layout.members.iter().zip(clients).rev() {
        first = poll(until, &format!("member {} to answer", member.name), || async {
            client.request(calls::GetHealth {}, CALL).await.map_err(|error| error.to_string())
        })
        .await?;
    }
    Ok(first)
}

/// Waits until every member answers, bootstraps the cluster, and waits until every member is ready. Returns the health
/// of one.
async fn bring_up(layout: &Layout, clients: &[AdminClient]) -> Result<Health, Failure> {
    let until = Instant::now() + START;
    let is_blank = answers(layout, clients, until).await?.state == MemberState::Blank;
    bootstrap(layout, clients, is_blank, until).await?;
    let mut last = Health::default();
    for (member, client) in layout.members.iter().zip(clients) {
        last = poll(until, &format!("member {} to be ready", member.name), || async {
            match client.request(calls::GetHealth {}, CALL).await {
                Ok(health) if is_blank && awaits_first_point(&health) => Err("its archive has no point".into()),
                Ok(health) if health.ready || left_off(&health).is_some() => Ok(health),
                Ok(health) => Err(format!("its state is {}", json!(health.state))),
                Err(error) => Err(error.to_string()),
            }
        })
        .await?;
    }
    poll(until, "the cluster to store the members' addresses", || async {
        store_addresses(layout, &clients[0]).await.map_err(|error| error.to_string())
    })
    .await?;
    Ok(last)
}

fn awaits_first_point(health: &Health) -> bool {
    health.archive.as_ref().is_some_and(|archive| archive.state == ArchiveState::Starting)
}

/// Why the cluster refuses clients, however long one waits.
fn left_off(health: &Health) -> Option<String> {
    let archive = health.archive.as_ref().filter(|_| health.quorum)?;
    match (&archive.superseded, archive.hand_over.as_ref().map(|it| it.stage)) {
        (Some(superseded), _) => Some(format!("{} has taken over", superseded.by)),
        (_, Some(HandOverStage::HandedOver)) => {
            Some("it is handed over; `archive hand-over --take-back` undoes that".into())
        }
        _ => None,
    }
}

/// Corrects the addresses in the metadata, if an earlier run had others.
async fn store_addresses(layout: &Layout, client: &AdminClient) -> Result<(), CallError> {
    let (mut members, mut differs) = (BTreeMap::new(), false);
    for member in client.request(calls::GetMembers {}, CALL).await?.members {
        let planned = layout.members.iter().find(|planned| member.name == planned.name);
        let address = planned.map_or_else(|| member.address.clone(), |planned| planned.peer.to_string());
        differs |= address != member.address;
        // A member that is being replaced has the name of its successor.
        members.insert(member.name.clone(), ExpectedMember { name: member.name, address, zone: None });
    }
    if differs {
        let body = ExpectedMembers { members: members.into_values().collect() };
        client.request(calls::PutMembers { body }, CALL).await?;
    }
    Ok(())
}

/// Bootstraps the cluster. Has no effect if the members already belong to the cluster with this id.
async fn bootstrap(layout: &Layout, clients: &[AdminClient], is_blank: bool, until: Instant) -> Result<(), Failure> {
    let member = |m: &MemberPlan| ExpectedMember {
        name: m.name.clone(),
        address: m.peer.to_string(),
        zone: Some(m.zone.clone()),
    };
    let body = Bootstrap {
        cluster_id: layout.cluster_id.clone(),
        members: layout.members.iter().map(member).collect(),
        user: Credentials { name: "guest".into(), password: "guest".into() },
        default_replication_factor: layout.members.len().min(3) as u8,
        default_min_in_sync_replicas: 0,
        offset_gap: None,
    };
    loop {
        match clients[0].request(calls::FoundCluster { body: body.clone() }, CALL).await {
            Ok(_) => return Ok(()),
            Err(CallError::Refused { status: 409, error, .. }) if is_blank && layout.archives.own.is_some() => {
                let remedy =
                    "give a new --archive, or the --data-dir of the cluster that wrote it; --standby-of follows it";
                return Err(Failure::new(ExitKind::Config, error, remedy));
            }
            Err(CallError::Refused { status: 409, error, hint }) => {
                return Err(Failure::new(
                    ExitKind::Data,
                    format!("{} holds data of another cluster: {error} ({hint})", layout.dir.display()),
                    "give another --data-dir; nothing was deleted",
                ));
            }
            Err(error) if Instant::now() >= until => return Err(too_slow("the cluster to form", &error.to_string())),
            Err(_) => sleep(POLL).await,
        }
    }
}

async fn poll<T, F: Future<Output = Result<T, String>>>(
    until: Instant,
    what: &str,
    mut attempt: impl FnMut() -> F,
) -> Result<T, Failure> {
    loop {
        match attempt().await {
            Ok(found) => return Ok(found),
            Err(why) if Instant::now() >= until => return Err(too_slow(what, &why)),
            Err(_) => sleep(POLL).await,
        }
    }
}

fn too_slow(what: &str, why: &str) -> Failure {
    Failure::new(
        ExitKind::Temporary,
        format!("waited {START:?} for {what}, without success: {why}"),
        "start again with RUST_LOG=info to see more",
    )
}

fn in_words(status: &std::io::Result<ExitStatus>) -> String {
    match status {
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    }
}
