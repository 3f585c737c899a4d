//! The broker's main event loop, which feeds input to the member's state machine and acts on its output.
//!
//! The loop runs on the core thread, the only thread that uses the [`Member`].
//!
//! Each round takes up to a bounded number of arrivals from the lanes, handles them, flushes once, and carries out what
//! the member wants. All bytes for one socket are handed over together. The thread waits for nothing but its lanes. If
//! the journal falls behind, the core reads the clients' lane less often. If that is not enough, it stops reading the
//! peers' lane.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use holdfast_access::{AuthorizationRequest, LoginAttempt};
use holdfast_engine::admin::{AdminError, AdminReply, RequestCost};
use holdfast_engine::backup::HoldCommand;
use holdfast_engine::member::InputBudget;
use holdfast_engine::{
    AWAITED_FOR, AdminRequestId, ConnId, Input, LinkId, Member, Output, PasswordToken, RemoteEvent, TaggedPosition,
};
use holdfast_journal::Batch;
use holdfast_machines::codec::Pieces;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

use crate::archive::io_threads::ArchiveThreads;
use crate::clock_and_randomness::{Clock, wall_ms};
use crate::monitoring::logging::EventLog;
use crate::monitoring::metrics::NodeMetrics;
use crate::monitoring::startup_progress::Startup;
use crate::network::clients::{ClientHandle, Port};
use crate::network::peers::{LinkHandle, Peers};
use crate::network::remote_brokers::Remotes;
use crate::security::authenticator::Authenticator;
use crate::security::passwords::LoginPort;
use crate::storage::journal_thread::JournalHandle;
use crate::threads::disk_readers::Readers;
use crate::threads::event_loop_inbox::{Arrival, Inbox, Lanes, Queued, ROUND, ReadableLanes, wait_of_clients};
use crate::threads::runtimes::threads_for_traffic;
use crate::threads::scheduling_policy::{SchedulingTuner, Traffic};
use crate::threads::snapshot_encoder::Encoder;

/// A long admin request begins when the one before has its answer, or has waited for other members for this long. Their
/// work for it, and that on their reports, therefore does not pile up in one round.
const LONG_REQUEST_WAIT: Duration = Duration::from_millis(250);
/// While more bytes than this wait for the disk, clients are read only every [`CLIENTS_READ_EVERY`].
const CLIENTS_BACKLOG_BYTES: u64 = 32 << 20;
/// Interval at which clients are read during a backlog. Reading does not stop altogether: other clients may have caused
/// the backlog, and queues that are led by other members do not need this disk.
const CLIENTS_READ_EVERY: Duration = Duration::from_millis(50);
/// While more than this waits for the disk, peers are not read.
const PEERS_BACKLOG_BYTES: u64 = 256 << 20;
/// A round takes place at least this often, so that `/livez` can tell an idle core from one that hangs.
const ROUND_EVERY: Duration = Duration::from_secs(1);
/// The engine's counters are copied at most this often, however many requests for metrics come. To count them, the
/// engine visits every queue and group.
const COUNTERS_EVERY: Duration = Duration::from_millis(100);
/// In each round, the core itself writes to at most this many clients. Other threads write to the rest meanwhile.
const CLIENTS_AT_ONCE: usize = 4;
/// The same if all sockets share one thread. Passing a write to that thread costs the core as much as the write.
const CLIENTS_AT_ONCE_ON_FEW_CORES: usize = 4096;
/// A round that takes this long is logged: other members begin to suspect a member that is silent for longer.
const SLOW_ROUND: Duration = Duration::from_millis(300);

/// Why the core has ended.
#[derive(Debug, PartialEq, Eq)]
pub struct Ended {
    pub clean: bool,
    /// A forced recovery continued the cluster without this disk.
    pub left_behind: bool,
    pub reason: String,
}

/// What the core uses to carry out the member's outputs.
pub struct Services {
    pub inbox: Inbox,
    pub journal: JournalHandle,
    pub peers: Peers,
    pub remotes: Remotes,
    pub authenticator: Authenticator,
    pub encoder: Encoder,
    pub readers: Readers,
    pub archive: ArchiveThreads,
    pub metrics: Arc<NodeMetrics>,
    /// The runtime that the sockets of clients run on, and that of the links between members.
    pub sockets: Handle,
    pub links: Handle,
    pub clock: Clock,
}

/// The member, with everything around it that the core thread owns.
pub struct Core {
    member: Member,
    services: Services,
    clients: HashMap<ConnId, Client>,
    links: HashMap<LinkId, Link>,
    admin: HashMap<AdminRequestId, oneshot::Sender<Result<AdminReply, AdminError>>>,
    next_admin: u64,
    /// The last long admin request, until it is answered.
    long: Option<LongRequest>,
    /// The batches that this round hands over to the journal.
    batches: Vec<Batch>,
    /// Orders of this round about holds. The journal carries them out after the round's batches.
    holds: Vec<HoldCommand>,
    /// Connections and links to which this round sends bytes.
    touched_clients: Vec<ConnId>,
    touched_links: Vec<LinkId>,
    clients_at_once: usize,
    /// When the engine's counters were last copied to the metrics.
    counters_at: Option<std::time::Instant>,
    /// Requests for metrics that wait for a copy of the counters.
    counting: Vec<oneshot::Sender<()>>,
    clients_read_at: std::time::Instant,
    last_round_took: Duration,
    /// The member's deadline after the last round. An input that makes something due sooner causes another round.
    deadline: holdfast_machines::time::Instant,
    log: EventLog,
}

struct LongRequest {
    request: AdminRequestId,
    /// When the round that began it ended.
    since: Option<std::time::Instant>,
}

struct Client {
    /// Present for a client inside this process.
    positions: Option<UnboundedSender<TaggedPosition>>,
    handle: ClientHandle,
    pending: Vec<Bytes>,
}

struct Link {
    handle: LinkHandle,
    pending: Vec<Pieces>,
}

impl Core {
    pub fn new(member: Member, services: Services) -> Self {
        Self {
            member,
            services,
            clients: HashMap::new(),
            links: HashMap::new(),
            admin: HashMap::new(),
            next_admin: 0,
            long: None,
            batches: Vec::new(),
            holds: Vec::new(),
            touched_clients: Vec::new(),
            touched_links: Vec::new(),
            clients_at_once: if threads_for_traffic() == 1 { CLIENTS_AT_ONCE_ON_FEW_CORES } else { CLIENTS_AT_ONCE },
            counters_at: None,
            counting: Vec::new(),
            clients_read_at: std::time::Instant::now(),
            last_round_took: Duration::ZERO,
            deadline: Default::default(),
            log: EventLog::default(),
        }
    }

    /// Runs until the member ends.
    pub fn run(mut self, mut lanes: Lanes, startup: &Startup) -> Ended {
        let mut startup = Some(startup);
        let mut arrivals = Vec::with_capacity(ROUND);
        let mut tuner = SchedulingTuner::new(std::time::Instant::now());
        loop {
            // The first round has no arrivals. It replays the logs, and carries out what the member wants at its start.
            let began = std::time::Instant::now();
            let ended = self.round(&mut arrivals);
            self.services.metrics.round_seconds.observe(began.elapsed().as_secs_f64());
            if let Some(ended) = ended {
                return ended;
            }
            if let Some(startup) = startup.take() {
                startup.finish();
            }
            if let Some(pace) = tuner.evaluate(began, self.traffic()) {
                pace.apply();
            }
            let (open, timeout) = self.next_round();
            lanes.take(open, timeout, &mut arrivals);
        }
    }

    fn traffic(&self) -> Traffic {
        let (counters, disk) = (self.member.counters(), &self.services.metrics.disk);
        Traffic { messages: counters.published + counters.delivered, written_bytes: disk.written_bytes.get() }
    }

    /// Returns the lanes that the next round reads, and how long it waits for an arrival.
    fn next_round(&mut self) -> (ReadableLanes, Duration) {
        let backlog = self.services.journal.backlog_bytes();
        let peers_open = backlog < self.max_for_peers_bytes();
        let clients_open = backlog < CLIENTS_BACKLOG_BYTES || self.clients_read_at.elapsed() >= CLIENTS_READ_EVERY;
        if clients_open {
            self.clients_read_at = std::time::Instant::now();
        }
        self.deadline = self.member.next_deadline();
        let timeout = self.services.clock.until(self.deadline).min(ROUND_EVERY);
        let timeout = if clients_open { timeout } else { timeout.min(CLIENTS_READ_EVERY) };
        let long = self
            .long
            .as_mut()
            .is_none_or(|it| it.since.get_or_insert_with(std::time::Instant::now).elapsed() >= LONG_REQUEST_WAIT);
        let clients = if clients_open { self.member.input_budget() } else { InputBudget::NONE };
        (ReadableLanes { peers: peers_open, clients, long }, timeout)
    }

    /// Returns the size of the journal's backlog above which peers are not read. If there is little memory, this is
    /// four times the number of bytes that may wait for one link.
    fn max_for_peers_bytes(&self) -> u64 {
        PEERS_BACKLOG_BYTES.min(4 * self.services.peers.max_queued() as u64).max(CLIENTS_BACKLOG_BYTES)
    }

    fn round(&mut self, arrivals: &mut Vec<Queued>) -> Option<Ended> {
        let (now, wall) = (self.services.clock.now(), wall_ms());
        let (began, arrived) = (std::time::Instant::now(), arrivals.len());
        self.member.set_http_logins(self.services.metrics.http_logins.counts());
        self.member.set_client_delay(self.last_round_took + wait_of_clients(arrivals, began));
        for held in arrivals.drain(..) {
            self.take(held.arrival, now, wall);
        }
        if now >= self.deadline {
            self.member.tick(now, wall);
        }
        self.member.flush(now);
        self.services.metrics.rabbitmq_compatibility.set(self.member.rabbitmq_compatibility());
        self.member.outputs_leave(self.services.clock.now());
        let mut ended = None;
        while let Some(output) = self.member.poll() {
            match output {
                Output::Exit { clean, reason } => ended = Some(Ended { clean, left_behind: false, reason }),
                // The member must not send anything more, not even what it decided earlier in this round.
                Output::LeftBehind { reason } => return Some(Ended { clean: false, left_behind: true, reason }),
                output => self.carry_out(output),
            }
        }
        self.hand_over(arrivals);
        let took = began.elapsed();
        self.last_round_took = took;
        if took >= SLOW_ROUND {
            tracing::warn!(
                "this member stood still for {} ms, over {arrived} inputs; unless a request was large, check its \
                 container for CPU throttling, and its disk for slow reads",
                took.as_millis()
            );
        }
        self.count(self.services.clock.now().0 / 1000);
        ended
    }

    /// Passes an arrival to the member, and keeps the handle of a new connection.
    fn take(&mut self, arrival: Arrival, now: holdfast_machines::time::Instant, wall_ms: u64) {
        let input = match arrival {
            Arrival::Reconfigure(live) => return self.member.reconfigure(*live),
            Arrival::Written { reports, at } => {
                self.services.metrics.journal_report_seconds.observe(at.elapsed().as_secs_f64());
                for report in reports {
                    self.member.handle(now, wall_ms, Input::Written(report));
                }
                return;
            }
            Arrival::Client { conn, peer, port, socket, handle } => {
                self.member.handle(now, wall_ms, port.connected(conn, peer));
                let positions = if let Port::Inside { positions, .. } = port { Some(positions) } else { None };
                self.clients.insert(conn, Client { handle, pending: Vec::new(), positions });
                let Some(details) = socket else { return };
                Input::ClientSocket { conn, details }
            }
            Arrival::Link { link, origin, handle } => {
                self.links.insert(link, Link { handle, pending: Vec::new() });
                Input::LinkUp { link, origin }
            }
            Arrival::Admin { body, reply } => {
                self.next_admin += 1;
                let request = AdminRequestId(self.next_admin);
                self.admin.insert(request, reply);
                if body.action.cost() == RequestCost::Long {
                    self.long = Some(LongRequest { request, since: None });
                }
                Input::Admin { request, body }
            }
            Arrival::Count { done } => return self.counting.push(done),
            Arrival::Input(input) => {
                match &input {
                    Input::ClientClosed { conn } => drop(self.clients.remove(conn)),
                    Input::LinkDown { link, .. } => drop(self.links.remove(link)),
                    Input::Remote(RemoteEvent::Closed { id, .. }) => self.services.remotes.ended(*id),
                    _ => {}
                }
                input
            }
        };
        self.member.handle(now, wall_ms, input);
    }

    fn carry_out(&mut self, output: Output) {
        match output {
            Output::ClientSend { conn, bytes } => {
                if let Some(client) = self.clients.get_mut(&conn) {
                    if client.pending.is_empty() {
                        self.touched_clients.push(conn);
                    }
                    client.pending.push(bytes);
                }
            }
            Output::ClientClose { conn } => {
                if let Some(client) = self.clients.get_mut(&conn) {
                    client.handle.out.write(std::mem::take(&mut client.pending));
                    client.handle.out.close();
                }
            }
            Output::ClientLinger { conn } => {
                if let Some(client) = self.clients.get(&conn) {
                    client.handle.out.let_peer_close_first();
                }
            }
            Output::ClientReset { conn } => {
                if let Some(client) = self.clients.get(&conn) {
                    client.handle.reset.cancel();
                }
            }
            Output::ClientPause { conn, paused } => {
                if let Some(client) = self.clients.get(&conn) {
                    client.handle.paused.send_replace(paused);
                }
            }
            Output::ClientPositions { conn, positions } => {
                if let Some(told) = self.clients.get(&conn).and_then(|client| client.positions.as_ref()) {
                    let _ = positions.into_iter().try_for_each(|position| told.send(position));
                }
            }
            Output::LinkSend { link, frame } => {
                if let Some(entry) = self.links.get_mut(&link) {
                    if entry.pending.is_empty() {
                        self.touched_links.push(link);
                    }
                    entry.pending.push(frame);
                }
            }
            Output::LinkClose { link, reason } => {
                if let Some(entry) = self.links.get(&link) {
                    tracing::info!(%reason, "closing a peer connection");
                    entry.handle.cut();
                }
            }
            Output::Dial { address } => {
                let _entered = self.services.links.enter();
                self.services.peers.dial(address);
            }
            Output::Undial { address } => self.services.peers.undial(&address),
            Output::Remote(order) => self.services.remotes.carry_out(order),
            Output::Journal(batch) => self.batches.push(batch),
            Output::Hold(order) => self.holds.push(order),
            Output::Archive(job) => self.services.archive.perform(job),
            Output::Encode(encoding) => self.services.encoder.encode(encoding),
            Output::Kafka(job) => self.services.readers.run(job),
            Output::Read(reading) => self.services.readers.read(reading),
            Output::CheckPassword { token, attempt } => self.check_password(token, *attempt),
            Output::Authorize { conn, inquiry: authorization } => self.authorize(conn, authorization),
            Output::AdminReply { request, reply } => {
                self.long.take_if(|long| long.request == request);
                if let Some(waiting) = self.admin.remove(&request) {
                    let _ = waiting.send(reply);
                }
            }
            Output::Event(event) => {
                let names = || self.member.subject_names(event.subject);
                self.log.write(&event, names, std::time::Instant::now());
            }
            Output::Audit(record) => crate::monitoring::audit::write(*record),
            Output::StandStill => self.services.journal.pauser().request_freeze(AWAITED_FOR),
            Output::Exit { .. } | Output::LeftBehind { .. } => unreachable!("handled by the round"),
        }
    }

    fn check_password(&self, token: PasswordToken, attempt: LoginAttempt) {
        let (authenticator, control) = (self.services.authenticator.clone(), self.services.inbox.control.clone());
        self.services.sockets.spawn(async move {
            let outcome = authenticator.authenticate(LoginPort::Amqp, attempt, |_| ()).await;
            let _ = control.send(Arrival::Input(Input::PasswordChecked { token, outcome }), 0).await;
        });
    }

    fn authorize(&self, conn: ConnId, authorization: AuthorizationRequest) {
        let (providers, control) = (self.services.authenticator.providers.clone(), self.services.inbox.control.clone());
        self.services.sockets.spawn(async move {
            let decisions = providers.authorize(authorization).await;
            let _ = control.send(Arrival::Input(Input::Authorized { conn, rulings: decisions }), 0).await;
        });
    }

    /// Passes this round's batches to the journal, and its bytes to the sockets. What clients take at once is
    /// reported in `arrivals`.
    fn hand_over(&mut self, arrivals: &mut Vec<Queued>) {
        if !self.batches.is_empty() {
            self.services.journal.submit(std::mem::take(&mut self.batches));
        }
        for order in self.holds.drain(..) {
            self.services.journal.hold(order);
        }
        self.services.remotes.hand_over();
        for link in self.touched_links.drain(..) {
            if let Some(entry) = self.links.get_mut(&link)
                && !entry.handle.send(std::mem::take(&mut entry.pending))
            {
                tracing::warn!("closed a peer connection, since the other member is not reading from it");
            }
        }
        while let Some(conn) = self.touched_clients.pop() {
            let Some(client) = self.clients.get_mut(&conn).filter(|client| !client.pending.is_empty()) else {
                continue;
            };
            client.handle.pending_login.take_if(|_| self.member.is_logged_in(conn));
            let pieces = std::mem::take(&mut client.pending);
            if self.touched_clients.len() >= self.clients_at_once {
                client.handle.out.write(pieces);
            } else if let Some(total) = client.handle.out.write_at_once(pieces) {
                arrivals.push(Arrival::Input(Input::ClientWritten { conn, total }).into());
            }
        }
    }

    fn count(&mut self, now_ms: u64) {
        let metrics = &self.services.metrics;
        metrics.last_round_ms.store(now_ms, Ordering::Relaxed);
        metrics.ready.store(self.member.ready(), Ordering::Relaxed);
        if let Some(own) = &self.member.identity().membership {
            metrics.cluster.get_or_init(|| own.cluster_id.clone());
        }
        if self.counting.is_empty() {
            return;
        }
        if self.counters_at.is_none_or(|at| at.elapsed() >= COUNTERS_EVERY) {
            self.counters_at = Some(std::time::Instant::now());
            *metrics.engine.lock().unwrap_or_else(PoisonError::into_inner) = self.member.metrics();
            *metrics.peer_traffic.lock().unwrap_or_else(PoisonError::into_inner) = self.member.peer_traffic();
            *metrics.availability.lock().unwrap_or_else(PoisonError::into_inner) = self.member.availability();
            *metrics.rankings.lock().unwrap_or_else(PoisonError::into_inner) = self.member.rankings();
            *metrics.findings.lock().unwrap_or_else(PoisonError::into_inner) = self.member.own_findings();
            *metrics.cluster_name.lock().unwrap_or_else(PoisonError::into_inner) = self.member.cluster_name();
        }
        for done in self.counting.drain(..) {
            let _ = done.send(());
        }
    }
}
