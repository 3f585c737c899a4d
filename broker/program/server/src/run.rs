//! `holdfast-broker run`: runs one member.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use axum::{Extension, Router};
use holdfast_engine::member_identity::{Identity, MemberUuid, Membership};
use holdfast_engine::{Input, Member, MemberConfig, Start};
use holdfast_journal::{Journal, JournalConfig, JournalError, RealFileSystem, Recovered};
use holdfast_machines::ids::BootId;
use holdfast_shovel::egress_guard::Guard;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::admin;
use crate::archive::io_threads::ArchiveThreads;
use crate::archive::restore_and_standby::{Source, SourceContext};
use crate::backup::restore_from_files;
use crate::backup::retain_files_until_copied::HoldManager;
use crate::canary::{self, Canary, CanaryLogin};
use crate::clock_and_randomness::{Clock, random_u64, random_u128, wall_ms};
use crate::config::archive::ArchiveConfig;
use crate::config::listeners::ExtraListener;
use crate::config::{ClientTls, Config, Listen, host_and_port};
use crate::fatal_error::{ExitKind, Failure};
use crate::monitoring::audit;
use crate::monitoring::http_request_audit::audit_admin;
use crate::monitoring::lossy_stderr_writer;
use crate::monitoring::memory_usage_and_limit::{self, Watermark};
use crate::monitoring::metrics::NodeMetrics;
use crate::monitoring::probe_and_metrics_routes;
use crate::monitoring::process_stats;
use crate::monitoring::queue_metrics;
use crate::monitoring::resource_usage;
use crate::monitoring::startup_progress::{LateRoutes, Startup};
use crate::network::clients::Clients;
use crate::network::fd_budget::Budget;
use crate::network::http_server;
use crate::network::listen::{MANAGEMENT, listen, on_ipv6_too};
use crate::network::peers::{Peers, StartingListener, max_queued};
use crate::network::remote_brokers::Remotes;
use crate::quorum_loss_recovery;
use crate::reconfiguration::apply_settings::{Targets, engine_config};
use crate::reconfiguration::{Reconfiguration, initial_config};
use crate::security::authenticator::Authenticator;
use crate::security::certificate_reload::{CurrentTls, Renewal};
use crate::security::passwords::Passwords;
use crate::security::providers::Providers;
use crate::storage::clone_detection::{self, Pod};
use crate::storage::data_dir::DataDir;
use crate::storage::disk_metrics::{DiskMeter, MeasuredFiles};
use crate::storage::disk_space::{DiskStats, measure};
use crate::storage::journal_thread::{self, JournalPauser, LAST_CHECKPOINTS_WITHIN};
use crate::storage::wait_for_space::{self, SpaceWait};
use crate::storage::wipe_demoted_primary;
use crate::threads::disk_readers::Readers;
use crate::threads::event_loop::{Core, Ended, Services};
use crate::threads::event_loop_inbox::{Arrival, Inbox, Lanes};
use crate::threads::raft_worker_pool::{WorkerThreads, default_workers};
use crate::threads::runtimes::Runtimes;
use crate::threads::snapshot_encoder::Encoder;

/// How long an orderly stop waits for the journal's thread to write the last batches and close the journal.
const JOURNAL_ENDS_WITHIN: Duration = Duration::from_secs(2);
/// How long sockets may take for the last bytes after the member has ended.
const LAST_BYTES: Duration = Duration::from_millis(300);

/// Publishers are blocked if there is space for fewer new segments than this: two for messages that are already under
/// way, and two for the work that continues while publishers are blocked.
pub const LOW_SPACE_SEGMENTS: u64 = 4;
/// Size of the reserve that the journal uses up when its disk is full. At least one segment is needed then: live
/// message bodies are moved to it, so that old segments can be deleted.
const RESERVE_SEGMENTS: u64 = 2;
/// Even empty queues need the open segment, the next one, and space for checkpoints.
const WORKING_SEGMENTS: u64 = 3;

/// The parts of a running member that the management API works with.
pub struct Running<'a> {
    pub config: &'a Config,
    pub inbox: Inbox,
    pub clients: Clients,
    pub authenticator: Authenticator,
    pub tls: CurrentTls,
    pub clock: Clock,
    /// Where shovels and federation links may connect.
    pub guard: Arc<Guard>,
}

/// Starts the management API and returns its routes. It is called in the context of the runtime that serves them.
pub type StartManagement = fn(Running<'_>) -> Router;

/// Runs a member until the process is told to stop. Returns after an orderly end.
pub fn run(file: &Path, management: StartManagement) -> Result<(), Failure> {
    run_from(Some(file), &initial_config(file)?, management, || Ok(async { Ok(()) }))
}

/// The same as [`run`], for a member that nobody else sets up. `prepare` is called once the data directory is locked,
/// before the certificates are read. The future that it returns runs beside the member. Clients can connect meanwhile,
/// but are served only after it has succeeded. If it fails, the process ends.
pub fn run_prepared<F: Future<Output = Result<(), Failure>> + Send + 'static>(
    config: &Config,
    management: StartManagement,
    prepare: impl FnOnce() -> Result<F, Failure>,
) -> Result<(), Failure> {
    run_from(None, config, management, prepare)
}

/// `file` is where `config` can be read again.
fn run_from<F: Future<Output = Result<(), Failure>> + Send + 'static>(
    file: Option<&Path>,
    config: &Config,
    management: StartManagement,
    prepare: impl FnOnce() -> Result<F, Failure>,
) -> Result<(), Failure> {
    let runtimes = Runtimes::start().map_err(|error| internal("cannot start threads", &error))?;
    let stop = listen_for_stop(&runtimes.sockets)?;
    let data_dir = DataDir::open(&config.data_dir, Duration::from_secs(config.limits.lock_wait_seconds))?;
    warn_of_small_volume(config);
    let opening = prepare()?;
    audit::configure(config)?;
    let (tls, renewal) = Renewal::begin(&config.tls, config.client_tls())?;
    let mut listeners = Listeners::bind(config, &runtimes)?;
    let metrics = NodeMetrics::new();
    metrics.member.get_or_init(|| config.member.name.clone());
    runtimes.sockets.spawn(renewal.watch(metrics.clone()));
    let (startup, budget) =
        (Startup::new(metrics.disk.read_bytes.clone()), Budget::of_process(config.limits.connections));
    runtimes.sockets.spawn(startup.clone().watch());
    listeners.serve_during_start(&startup, tls.clone(), budget, &runtimes);
    let (mut journal, mut recovered) = open_journal(&data_dir, config, metrics.disk.clone(), &startup)?;
    if let Some(pod) = Pod::own() {
        pod.claim(data_dir.path(), &config.advertise, !belongs_to_a_cluster(&recovered))?;
    }
    if let Some(own) = membership_of(&recovered).filter(|own| wipe_demoted_primary::is_demoted(&own.cluster_id)) {
        drop((journal, recovered));
        wipe_demoted_primary::drop_journal(&data_dir, &own.cluster_id)?;
        (journal, recovered) = open_journal(&data_dir, config, metrics.disk.clone(), &startup)?;
    }
    for finding in &recovered.findings {
        tracing::warn!("journal: {finding}");
    }
    refuse_other_cluster(&data_dir, config, &recovered)?;
    refuse_old_epoch(&data_dir, config, &recovered)?;
    let is_blank = !belongs_to_a_cluster(&recovered);
    restore_from_files::clean_up_at_start(data_dir.path(), is_blank)?;
    if let Some(own) = membership_of(&recovered) {
        quorum_loss_recovery::force_recover_data_dirs::clean_up_at_start(data_dir.path(), own.cluster_epoch);
    }
    let opened = CancellationToken::new();
    let open = opened.clone();
    let opening = async move { opening.await.map_or_else(end_process, |()| open.cancel()) };
    runtimes.http.spawn(stop.requested.clone().run_until_cancelled_owned(opening));
    let process = Process {
        file,
        config,
        data_dir: &data_dir,
        tls,
        runtimes: &runtimes,
        metrics,
        stop,
        management,
        opened,
        startup,
    };
    let ended = process.work(listeners, budget, journal, recovered)?;
    runtimes.end(LAST_BYTES);
    match ended.clean {
        true => {
            tracing::info!("stopped: {}", ended.reason);
            Ok(())
        }
        false if ended.left_behind => Err(Failure::new(
            ExitKind::Data,
            ended.reason,
            "this member serves nothing from its directory; nothing in it was deleted, `holdfast-broker journal inspect` \
             says what it holds",
        )),
        false => Err(Failure::new(
            ExitKind::Internal,
            format!("this member had to stop: {}", ended.reason),
            "nothing confirmed is lost; the log lines before this one tell more",
        )),
    }
}

struct Listeners {
    amqp: Option<TcpListener>,
    amqps: Option<TcpListener>,
    peer: Option<StartingListener>,
    admin: Option<TcpListener>,
    http: Option<TcpListener>,
    admin_routes: LateRoutes,
    http_routes: LateRoutes,
    management: Option<TcpListener>,
    management_tls: Option<TcpListener>,
    extra: Vec<(Arc<ExtraListener>, Option<TcpListener>)>,
}

impl Listeners {
    /// A listener belongs to the runtime in whose context it is created.
    fn bind(config: &Config, runtimes: &Runtimes) -> Result<Self, Failure> {
        let at = |address: Listen, purpose: &str, runtime: &Runtime| {
            let _entered = runtime.enter();
            address.address().map(|address| listen(address, purpose)).transpose()
        };
        let Runtimes { sockets, links, http, .. } = runtimes;
        let l = &config.listeners;
        let extra =
            |it: ExtraListener| at(Listen::At(it.address), it.kind.key, sockets).map(|socket| (Arc::new(it), socket));
        Ok(Self {
            amqp: at(l.amqp, "amqp", sockets)?,
            amqps: at(l.amqps, "amqps", sockets)?,
            peer: at(l.peer, "peer", links)?.map(|listener| StartingListener::new(listener, links.handle())),
            admin: at(l.admin, "admin", http)?,
            http: at(l.http, "http", sockets)?,
            admin_routes: LateRoutes::default(),
            http_routes: LateRoutes::default(),
            management: at(config.management(), MANAGEMENT, http)?,
            management_tls: at(config.management_tls(), MANAGEMENT, http)?,
            extra: config.extra_listeners().map(extra).collect::<Result<_, _>>()?,
        })
    }

    /// Begins to serve the ports that report the progress of the start.
    fn serve_during_start(&mut self, startup: &Arc<Startup>, tls: CurrentTls, budget: Budget, runtimes: &Runtimes) {
        if let Some(listener) = self.admin.take() {
            let acceptor: http_server::Acceptor = Box::new(move || tls.from_administrator());
            let router = startup.clone().router(self.admin_routes.clone());
            runtimes.http.spawn(http_server::serve(listener, Some(acceptor), router, budget.http));
        }
        if let Some(listener) = self.http.take() {
            let router = startup.clone().router(self.http_routes.clone());
            runtimes.sockets.spawn(http_server::serve(listener, None, router, budget.http));
        }
    }
}

pub(crate) fn disk_free_limit_bytes(config: &Config) -> u64 {
    let limits = &config.limits;
    limits.disk_free_limit_bytes.unwrap_or(LOW_SPACE_SEGMENTS * (limits.journal_segment_mib << 20))
}

/// Such a member would pass its health checks, although no consumer can end its disk alarm.
fn warn_of_small_volume(config: &Config) {
    let (disk, limit_mib) = (measure(&config.data_dir), disk_free_limit_bytes(config).div_ceil(1 << 20));
    let journal_mib = (RESERVE_SEGMENTS + WORKING_SEGMENTS) * config.limits.journal_segment_mib;
    let (available_mib, needed_mib) = (disk.used_bytes.saturating_add(disk.free_bytes) >> 20, journal_mib + limit_mib);
    if available_mib < needed_mib {
        tracing::warn!(
            "the data directory {} has space for {available_mib} MiB, but needs at least {needed_mib} MiB: {journal_mib} MiB \
             for the journal, and {limit_mib} MiB that must stay free. Publishers will be blocked: use a larger volume",
            config.data_dir.display()
        );
    }
}

type OpenJournal = Journal<MeasuredFiles>;

/// Waits for as long as the volume has no space for it.
fn open_journal(
    data_dir: &DataDir,
    config: &Config,
    meter: DiskMeter,
    startup: &Startup,
) -> Result<(OpenJournal, Recovered), Failure> {
    let path = data_dir.journal();
    let to_failure = |kind, error: &dyn std::fmt::Display, remedy: &str| {
        let problem = format!("the data directory {} cannot be used: {error}", data_dir.path().display());
        Failure::new(kind, problem, format!("{remedy}; nothing was deleted"))
    };
    let files = RealFileSystem::new(path)
        .map_err(|error| to_failure(ExitKind::Io, &error, "check the volume and its owner"))?;
    let segment_bytes = config.limits.journal_segment_mib << 20;
    let layout = JournalConfig {
        segment_bytes,
        low_space_bytes: disk_free_limit_bytes(config),
        reserve_bytes: RESERVE_SEGMENTS * segment_bytes,
        ..JournalConfig::default()
    };
    let files = MeasuredFiles::new(files, meter);
    let mut wait = SpaceWait::default();
    let opened = loop {
        let nonce = random_u64().map_err(|error| internal("cannot generate random numbers", &error))?;
        match Journal::open(files.clone(), JournalConfig { nonce, ..layout }) {
            Err(error @ JournalError::NoSpace { .. }) => {
                let space = wait_for_space::space_before_start(data_dir.path(), &layout);
                wait.log(&error, &space);
                startup.set_full_disk(Some(wait_for_space::remedy(&space)));
                wait_for_space::until_more_is_free(data_dir.path(), &space);
            }
            opened => break opened.inspect(|_| wait.end()),
        }
    };
    startup.set_full_disk(None);
    files.started();
    opened.map_err(|error| match error {
        JournalError::IdentityDamaged | JournalError::LogMissing => to_failure(
            ExitKind::Data,
            &error,
            "replace this member's volume by an empty one: it joins again, and gets its data from the others",
        ),
        JournalError::UnknownVersion { .. } => {
            to_failure(ExitKind::Data, &error, "start the version of holdfast-broker that wrote it")
        }
        error if error.lacks_descriptors() => to_failure(
            ExitKind::Io,
            &error,
            "let this process have more file descriptors (ulimit -n, LimitNOFILE): it needs one for each segment of its log",
        ),
        _ => to_failure(ExitKind::Io, &error, "check the volume"),
    })
}

/// Returns the cluster that the member belongs to. Also returns `None` if the identity cannot be decoded; the member's
/// start reports that error.
fn membership_of(recovered: &Recovered) -> Option<Membership> {
    Identity::decode(recovered.identity.as_ref()?).ok()?.membership
}

fn belongs_to_a_cluster(recovered: &Recovered) -> bool {
    // A directory with an unreadable identity is not empty.
    let is_blank = |bytes| Identity::decode(bytes).is_ok_and(|identity| identity.membership.is_none());
    recovered.identity.as_ref().is_some_and(|bytes| !is_blank(bytes)) || !recovered.groups.is_empty()
}

/// Refuses the directory of another cluster, which may still need it.
fn refuse_other_cluster(data_dir: &DataDir, config: &Config, recovered: &Recovered) -> Result<(), Failure> {
    let (Some(expected), Some(membership)) = (&config.cluster_id, membership_of(recovered)) else { return Ok(()) };
    if membership.cluster_id == *expected {
        return Ok(());
    }
    Err(Failure::new(
        ExitKind::Data,
        format!(
            "the data directory {} holds data of another cluster: it belongs to {}, this member to {expected}",
            data_dir.path().display(),
            membership.cluster_id
        ),
        "give this member its own directory or volume, or an empty one, so that it rejoins; nothing was deleted",
    ))
}

/// Refuses a directory if a forced recovery has continued the cluster without it. Such a directory must never take part
/// in the cluster again.
fn refuse_old_epoch(data_dir: &DataDir, config: &Config, recovered: &Recovered) -> Result<(), Failure> {
    let Some(own) = membership_of(recovered) else { return Ok(()) };
    if own.cluster_epoch >= config.min_cluster_epoch {
        return Ok(());
    }
    Err(Failure::new(
        ExitKind::Data,
        format!(
            "the data directory {} is of epoch {} of cluster {}, and this member must be of epoch {} or later: the cluster \
             was recovered without this directory",
            data_dir.path().display(),
            own.cluster_epoch,
            own.cluster_id,
            config.min_cluster_epoch
        ),
        "if the recovery's plan needs this directory (`recover plan` with it and a recovered one says so), finish it \
         with `recover apply`; otherwise move it away and start with an empty one, so that the member rejoins; \
         nothing was deleted",
    ))
}

struct Process<'a> {
    file: Option<&'a Path>,
    config: &'a Config,
    data_dir: &'a DataDir,
    tls: CurrentTls,
    runtimes: &'a Runtimes,
    metrics: Arc<NodeMetrics>,
    stop: Stop,
    management: StartManagement,
    /// Cancelled when clients may be served.
    opened: CancellationToken,
    startup: Arc<Startup>,
}

/// What the listeners share with the rest of the process.
struct SharedParts {
    clock: Clock,
    budget: Budget,
    authenticator: Authenticator,
    clients: Clients,
    guard: Arc<Guard>,
}

/// What only the admin API works with.
struct AdminParts {
    pauser: JournalPauser,
    holds: HoldManager<MeasuredFiles>,
    watermark: Watermark,
    source: Source,
    reconfiguration: Arc<Reconfiguration>,
}

impl Process<'_> {
    fn work(
        &self,
        listeners: Listeners,
        budget: Budget,
        journal: OpenJournal,
        recovered: Recovered,
    ) -> Result<Ended, Failure> {
        let (clock, metrics) = (Clock::start(), self.metrics.clone());
        metrics.disk_free_limit_bytes.store(disk_free_limit_bytes(self.config), Ordering::Relaxed);
        let (inbox, lanes) = Inbox::new();
        let (reader, is_blank) = (journal.reader(), !belongs_to_a_cluster(&recovered));
        let suspect_files = recovered.findings.iter().map(|finding| finding.file.clone()).collect();
        let start = Start {
            boot: BootId(random("boot id")? as u64),
            new_uuid: MemberUuid(random("member id")?),
            seed: random("seed")? as u64,
            recovered,
            reader: reader.clone(),
            now: clock.now(),
            wall_ms: wall_ms(),
        };
        let memory_limit = memory_usage_and_limit::limit_bytes();
        let member = Member::new(self.member_config(memory_limit), start).map_err(|error| {
            let remedy = "start the version of holdfast-broker that wrote it; nothing was deleted";
            Failure::new(ExitKind::Data, format!("{}: {error}", self.data_dir.path().display()), remedy)
        })?;
        let threads = WorkerThreads::start(self.workers(), metrics.worker_rounds.clone())
            .map_err(|error| internal("cannot start the workers' threads", &error))?;
        let mut member = member.with_worker_pool(Box::new(threads));
        let holds = HoldManager::start(journal.file_system().clone(), inbox.control.clone())
            .map_err(|error| internal("cannot start the backup hold thread", &error))?;
        holds.record_damage(suspect_files);
        let (control, kept) = (inbox.control.clone(), holds.clone());
        let scrub_interval = Duration::from_secs(self.config.limits.scrub_interval_seconds);
        let (journal, journal_thread) =
            journal_thread::start(journal, control, metrics.clone(), kept, scrub_interval, end_process)
                .map_err(|error| internal("cannot start the journal's thread", &error))?;
        let (own_host, _) = host_and_port(&self.config.advertise.peer).unwrap_or_default();
        let watermark = Watermark::new(self.config.limits.memory_high_watermark_bytes, memory_limit, inbox.clone());
        self.runtimes.sockets.spawn(watermark.clone().watch());
        self.runtimes.sockets.spawn(resource_usage::watch(metrics.clone(), inbox.clone()));
        self.runtimes.sockets.spawn(process_stats::watch(inbox.clone()));
        let peers = Peers::new(inbox.clone(), self.tls.clone(), own_host, max_queued(watermark.bytes()));
        let passwords = Passwords::new(random("secret")?);
        passwords.set_connections(self.config.limits.connections);
        let authenticator = self.authenticator(passwords.clone(), &inbox)?;
        let source_scrub_seconds = Arc::new(AtomicU64::new(scrub_interval.as_secs()));
        let context = SourceContext {
            config: self.config.clone(),
            scrub_seconds: source_scrub_seconds.clone(),
            inbox: inbox.clone(),
            metrics: metrics.clone(),
            pauser: journal.pauser(),
            end_process,
        };
        let (source, joins_only) = Source::start(context, is_blank)?;
        member.handle(clock.now(), wall_ms(), Input::JoinsOnly(joins_only));
        let login_from = self.config.client_tls().map(|tls| tls.login_from).unwrap_or_default();
        let clients = Clients::new(inbox.clone(), metrics.clone(), budget.clients + budget.refused);
        let clients = clients.with_login_from(login_from).with_proxies(self.config.proxies());
        clients.set_memory_limit(memory_limit);
        let authenticator = self.start_canary(authenticator, &listeners, &clients, &inbox)?;
        let (guard, sockets) = (Arc::new(self.config.guard()), self.runtimes.sockets.handle().clone());
        let remotes = Remotes::new(guard.clone(), inbox.clone(), clients.clone(), budget.spare, sockets);
        let targets = Targets {
            inbox: inbox.clone(),
            watermark: watermark.clone(),
            clients: clients.clone(),
            peers: peers.clone(),
            passwords,
            journal: journal.limits(),
            source_scrub_seconds,
            descriptors: budget,
            spare_descriptors: remotes.spare_descriptors(),
        };
        let reconfiguration = Reconfiguration::new(self.file, self.config, memory_limit, targets);
        self.runtimes.http.spawn(reconfiguration.clone().watch());
        let admin = AdminParts { pauser: journal.pauser(), holds, watermark, source, reconfiguration };
        let shared = SharedParts { clock, budget, authenticator: authenticator.clone(), clients, guard };
        self.serve(listeners, &inbox, &peers, &metrics, shared, admin)?;
        let encoder = Encoder::start(inbox.control.clone())
            .map_err(|error| internal("cannot start the thread that encodes snapshots", &error))?;
        let readers = Readers::start(&reader, &inbox.control)
            .map_err(|error| internal("cannot start the threads that read messages back", &error))?;
        let archive = ArchiveThreads::start(self.config.archive.as_ref(), &reader, &inbox.control)
            .map_err(|error| internal("cannot start the threads of the archive", &error))?;
        let services = Services {
            inbox: inbox.clone(),
            journal,
            peers,
            remotes,
            authenticator,
            encoder,
            readers,
            archive,
            metrics,
            sockets: self.runtimes.sockets.handle().clone(),
            links: self.runtimes.links.handle().clone(),
            clock,
        };
        let (name, data_dir) = (&self.config.member.name, self.data_dir.path().display());
        tracing::info!(member = name, %data_dir, "the member has started");
        let ended = start_core(Core::new(member, services), lanes, self.startup.clone())?;
        self.stop.runs.store(true, Ordering::Relaxed);
        let timeout = Duration::from_secs(self.config.limits.shutdown_seconds);
        self.runtimes.sockets.block_on(async {
            let ended = until_ended(self.stop.requested.clone(), inbox, ended, timeout).await;
            let joined = tokio::task::spawn_blocking(|| drop(journal_thread.join()));
            let _ = tokio::time::timeout(LAST_CHECKPOINTS_WITHIN + JOURNAL_ENDS_WITHIN, joined).await;
            ended
        })
    }

    /// Starts the canary if one is configured. Returns an authenticator that accepts its login.
    fn start_canary(
        &self,
        authenticator: Authenticator,
        listeners: &Listeners,
        clients: &Clients,
        inbox: &Inbox,
    ) -> Result<Authenticator, Failure> {
        let Some(config) = self.config.canary else {
            let removal = self.once_opened(canary::remove_leftovers(inbox.clone()));
            self.runtimes.sockets.spawn(self.stop.requested.clone().run_until_cancelled_owned(removal));
            return Ok(authenticator);
        };
        let login = Arc::new(CanaryLogin::new(&self.config.member.name, random("secret")?));
        let listener =
            canary::Listener::choose(self.config, listeners.amqp.as_ref(), listeners.amqps.as_ref(), clients);
        let others = canary::Target::all(self.config, &listener);
        let canary = Canary {
            config,
            inbox: inbox.clone(),
            listener,
            others,
            login: login.clone(),
            metrics: self.metrics.clone(),
        };
        self.runtimes
            .sockets
            .spawn(self.stop.requested.clone().run_until_cancelled_owned(self.once_opened(canary.run())));
        Ok(authenticator.with_canary(login))
    }

    fn authenticator(&self, passwords: Passwords, inbox: &Inbox) -> Result<Authenticator, Failure> {
        let (settings, secret) = (self.config.authentication.clone().unwrap_or_default(), random("secret")?);
        let runtime = self.runtimes.logins.handle().clone();
        let providers = Providers::start(settings, self.data_dir.path(), &self.metrics.providers, secret, runtime);
        Ok(Authenticator::new(passwords, providers, inbox.clone()))
    }

    fn workers(&self) -> usize {
        self.config.limits.workers.unwrap_or_else(default_workers)
    }

    fn member_config(&self, memory_limit: Option<u64>) -> MemberConfig {
        let mut base = MemberConfig::default();
        base.set_live(engine_config(self.config, memory_limit));
        base.replication.replay = self.startup.replay.clone();
        MemberConfig {
            name: self.config.member.name.clone(),
            zone: self.config.member.zone.clone(),
            advertise_peer: self.config.advertise.peer.clone(),
            advertise_others: self.config.advertise.others.clone(),
            site: clone_detection::site(self.data_dir.path()),
            amqp_port: self.config.listeners.amqp.address().map_or(5672, |address| address.port()),
            version: env!("CARGO_PKG_VERSION").into(),
            workers: self.workers(),
            holds_version: self.config.canary.is_some_and(|canary| canary.hold_machine_version),
            recover_after: self.config.recover_after(),
            recovered_with: quorum_loss_recovery::force_recover_data_dirs::recovered_with(self.data_dir.path()),
            anonymous_user: self.config.clients.as_ref().and_then(|clients| clients.anonymous_user.clone()),
            anonymous_password: self.config.clients.as_ref().and_then(|clients| clients.anonymous_password.clone()),
            accepts_tokens: self.config.accepts_tokens(),
            has_password_provider: self.config.has_password_provider(),
            login_timeout: self.config.login_timeout(),
            offers_scram: self.config.offers_scram(),
            certificate_users: self.config.client_tls().map(ClientTls::users).unwrap_or_default(),
            archive: self.config.archive.as_ref().map(ArchiveConfig::settings),
            ..base
        }
    }

    fn once_opened<F: Future>(&self, serving: F) -> impl Future<Output = F::Output> + use<F> {
        let opened = self.opened.clone().cancelled_owned();
        async move {
            opened.await;
            serving.await
        }
    }

    fn serve(
        &self,
        listeners: Listeners,
        inbox: &Inbox,
        peers: &Peers,
        metrics: &Arc<NodeMetrics>,
        SharedParts { clock, budget, authenticator, clients, guard }: SharedParts,
        AdminParts { pauser, holds, watermark, source, reconfiguration }: AdminParts,
    ) -> Result<(), Failure> {
        let Runtimes { sockets, links, http, .. } = self.runtimes;
        let _context = http.enter();
        let data_dir: PathBuf = self.data_dir.path().into();
        let measured = data_dir.clone();
        let disk = DiskStats::start(move || measure(&measured))
            .map_err(|error| internal("cannot start the thread that measures the disk", &error))?;
        let management = (self.management)(Running {
            config: self.config,
            inbox: inbox.clone(),
            clients: clients.clone(),
            authenticator,
            tls: self.tls.clone(),
            clock,
            guard,
        });
        let limits = http_server::Limits { connections: budget.http, fits_tokens: self.config.accepts_tokens() };
        for listener in with_ipv6(listeners.management, http) {
            http.spawn(self.once_opened(http_server::serve_users(listener, None, management.clone(), limits)));
        }
        if let Some(listener) = listeners.management_tls {
            let tls = self.tls.clone();
            let acceptor: http_server::Acceptor = Box::new(move || tls.from_browser());
            let serving = http_server::serve_users(listener, Some(acceptor), management.clone(), limits);
            http.spawn(self.once_opened(serving));
        }
        for (extra, socket) in listeners.extra {
            for listener in with_ipv6(socket, sockets) {
                let tls = extra.kind.has_tls.then(|| self.tls.clone());
                sockets.spawn(self.once_opened(clients.for_listener(extra.clone()).serve(listener, tls)));
            }
        }
        for listener in with_ipv6(listeners.amqp, sockets) {
            sockets.spawn(self.once_opened(clients.clone().serve(listener, None)));
        }
        if let Some(listener) = listeners.amqps {
            sockets.spawn(self.once_opened(clients.serve(listener, Some(self.tls.clone()))));
        }
        if let Some(listener) = listeners.peer {
            links.spawn(listener.serve(peers.clone(), budget.unproven));
        }
        if self.config.listeners.admin != Listen::Off {
            let router = admin::routes::router(inbox.clone(), data_dir.clone(), disk.clone())
                .merge(admin::cluster_recovery::router(inbox.clone(), data_dir.clone(), pauser.clone(), end_process));
            let restore = admin::bootstrap_from_backup::router(inbox.clone(), data_dir.clone(), pauser, end_process)?;
            let router = router.merge(restore);
            let router = router.merge(admin::restore_in_place::router(inbox.clone(), data_dir.clone()));
            let router = router.merge(admin::backup::router(inbox.clone(), data_dir.clone(), holds));
            let router = router.merge(admin::process_control::router(watermark)).layer(Extension(metrics.clone()));
            let router = router
                .merge(admin::bootstrap_from_archive::router(inbox.clone(), data_dir.clone()))
                .layer(Extension(source));
            let router = router.layer(Extension(reconfiguration));
            // The management API is served here too, so that users, permissions and limits can be managed if its own
            // port is off.
            let router = http_server::share_port(router.layer(axum::middleware::from_fn(audit_admin)), management);
            listeners.admin_routes.get_or_init(|| router);
        }
        let probes = probe_and_metrics_routes::router(inbox.clone(), metrics.clone(), clock, disk.clone());
        listeners.http_routes.get_or_init(|| probes.merge(queue_metrics::router(inbox.clone(), metrics.clone(), disk)));
        Ok(())
    }
}

fn with_ipv6(listener: Option<TcpListener>, runtime: &Runtime) -> impl Iterator<Item = TcpListener> + use<> {
    let _entered = runtime.enter();
    let other = listener.as_ref().and_then(on_ipv6_too);
    listener.into_iter().chain(other)
}

fn start_core(core: Core, lanes: Lanes, startup: Arc<Startup>) -> Result<oneshot::Receiver<Ended>, Failure>
where
    Core: Send,
{
    let (sender, receiver) = oneshot::channel();
    std::thread::Builder::new()
        .name("core".into())
        .spawn(move || {
            let _ = sender.send(core.run(lanes, &startup));
        })
        .map_err(|error| internal("cannot start the core thread", &error))?;
    Ok(receiver)
}

/// Whether the process was told to stop. Before the member runs, a signal ends the process directly. Even that needs a
/// signal handler, because the first process of a container ignores signals without one.
struct Stop {
    requested: CancellationToken,
    runs: Arc<AtomicBool>,
}

fn listen_for_stop(runtime: &Runtime) -> Result<Stop, Failure> {
    let _entered = runtime.enter();
    let listen_for = |kind| signal(kind).map_err(|error| internal("cannot listen for signals", &error));
    let (mut term, mut interrupt) = (listen_for(SignalKind::terminate())?, listen_for(SignalKind::interrupt())?);
    let stop = Stop { requested: CancellationToken::new(), runs: Arc::default() };
    let (told, runs) = (stop.requested.clone(), stop.runs.clone());
    runtime.spawn(async move {
        tokio::select! {
            _ = term.recv() => {}
            _ = interrupt.recv() => {}
        }
        if !runs.load(Ordering::Relaxed) {
            tracing::info!("shutting down during startup");
            lossy_stderr_writer::flush();
            std::process::exit(0);
        }
        told.cancel();
    });
    Ok(stop)
}

/// Waits for the end of the core, and requests it when the process is told to stop.
async fn until_ended(
    stop: CancellationToken,
    inbox: Inbox,
    mut ended: oneshot::Receiver<Ended>,
    timeout: Duration,
) -> Result<Ended, Failure> {
    let early = tokio::select! {
        ended = &mut ended => Some(ended),
        () = stop.cancelled() => None,
    };
    let ended = match early {
        Some(ended) => ended,
        None => {
            tracing::info!("shutting down");
            let _ = inbox.control.send(Arrival::Input(Input::Shutdown), 0).await;
            let late =
                || Ok(Ended { clean: true, left_behind: false, reason: format!("not drained within {timeout:?}") });
            tokio::time::timeout(timeout, ended).await.unwrap_or_else(|_| late())
        }
    };
    ended.map_err(|_| internal("the core thread panicked", &"see the message before this one"))
}

/// Ends the process immediately after the journal has failed, since nothing that happens afterwards could be durable.
/// A successful promotion, restore or recovery ends it too, as [`ExitKind::Temporary`], to be started again.
fn end_process(failure: Failure) {
    match failure.kind {
        ExitKind::Temporary => tracing::info!("{failure}"),
        _ => tracing::error!("{failure}"),
    }
    lossy_stderr_writer::flush();
    std::process::exit(failure.kind.code().into());
}

fn random(what: &str) -> Result<u128, Failure> {
    random_u128().map_err(|error| internal(&format!("cannot generate a {what}"), &error))
}

fn internal(what: &str, error: &dyn std::fmt::Display) -> Failure {
    Failure::new(
        ExitKind::Internal,
        format!("{what}: {error}"),
        "start this member again; if it happens again, report it",
    )
}
