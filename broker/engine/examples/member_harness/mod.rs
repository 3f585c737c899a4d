//! One whole member (sessions, queue machine, Raft log, journal on a real disk) without a node, for measurements.

#![allow(clippy::disallowed_methods, reason = "it drives a member in real time")]

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, Sender, channel};

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{ContentHeader, FieldTable, Method, PlainLogin, ShortStr};
use holdfast_engine::admin::{AdminAction, AdminRequest, ExpectedMember, UserCredentials};
use holdfast_engine::member_identity::MemberUuid;
use holdfast_engine::{AdminRequestId, ConnId, Encoded, Encoding, Input, Member, MemberConfig, Output, Start};
use holdfast_journal::{Batch, CompletedTask, Journal, JournalConfig, MaintenanceTask, RealFileSystem};
use holdfast_machines::ids::BootId;
use holdfast_machines::time::{Duration, Instant};
use rustix::time::{ClockId, clock_gettime};

pub const BODY_BYTES: usize = 100;
/// The number of the member's rounds whose batches are written with one sync.
const ROUNDS: usize = 1024;
pub const PUBLISHER: ConnId = ConnId(1);
pub const CONSUMER: ConnId = ConnId(2);

/// A member, its journal, and the inputs and outputs between them.
pub struct Driver {
    pub member: Member,
    journal: Journal<RealFileSystem>,
    tasks: Beside<MaintenanceTask<RealFileSystem>, CompletedTask<RealFileSystem>>,
    encoder: Beside<Encoding, Encoded>,
    /// Whether the member's clock stops until other threads have finished their work. This makes measurements
    /// repeatable.
    pub waits_for_tasks: bool,
    batches: Vec<Batch>,
    pub now: Instant,
    written: VecDeque<(ConnId, u64)>,
    totals: [u64; 3],
    paused: bool,
    pub longest: Longest,
}

/// The longest times for which the member's thread has computed without a pause. Nobody is served during this time.
/// Waiting for the disk or for a CPU core does not count.
#[derive(Clone, Copy, Debug, Default)]
pub struct Longest {
    /// For one call of the member.
    pub step: Duration,
    /// For one write of the journal.
    pub write: Duration,
}

fn computed() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// A thread beside the member's thread. A node has one for the journal's background work, and one that encodes states.
struct Beside<T, D> {
    todo: Sender<T>,
    done: Receiver<D>,
}

impl<T: Send + 'static, D: Send + 'static> Beside<T, D> {
    fn start(run: fn(T) -> D) -> Self {
        let (todo, tasks) = channel::<T>();
        let (outcomes, done) = channel();
        std::thread::spawn(move || tasks.into_iter().try_for_each(|task| outcomes.send(run(task))));
        Self { todo, done }
    }
}

impl Driver {
    /// Opens the member in this folder, which may be blank or have been used before.
    pub fn open(folder: &str, boot: u64) -> Driver {
        let fs = RealFileSystem::new(folder.as_ref()).expect("a folder that can be written");
        let layout = JournalConfig { nonce: boot, ..JournalConfig::default() };
        let (journal, recovered) = Journal::open(fs, layout).expect("a journal");
        let now = Instant(1_000_000);
        let config = MemberConfig { name: "m".into(), advertise_peer: "m:1".into(), ..MemberConfig::default() };
        let start = Start {
            boot: BootId(boot),
            new_uuid: MemberUuid(7),
            seed: boot,
            recovered,
            reader: journal.reader(),
            now,
            wall_ms: 0,
        };
        let member = Member::new(config, start).expect("an identity");
        Driver {
            member,
            journal,
            tasks: Beside::start(MaintenanceTask::run),
            encoder: Beside::start(Encoding::run),
            waits_for_tasks: true,
            batches: Vec::new(),
            now,
            written: VecDeque::new(),
            totals: [0; 3],
            paused: false,
            longest: Longest::default(),
        }
    }

    /// Starts a new member in an empty folder, as the only one of its cluster.
    pub fn start(folder: &str) -> Driver {
        let mut driver = Self::open(folder, 7);
        let action = AdminAction::Bootstrap {
            cluster_id: "measured".into(),
            members: vec![ExpectedMember { name: "m".into(), address: "m:1".into(), zone: String::new() }],
            user: UserCredentials { name: "guest".into(), password_hash: "any".into() },
            default_replication_factor: 1,
            default_min_in_sync_replicas: 0,
        };
        driver.settle();
        driver.input(Input::Admin { request: AdminRequestId(1), body: AdminRequest { token: None, action } });
        driver.wait(|driver| driver.member.ready());
        driver
    }

    pub fn input(&mut self, input: Input) {
        self.step(|member, now| member.handle(now, now.0 / 1000, input));
    }

    fn step<T>(&mut self, step: impl FnOnce(&mut Member, Instant) -> T) -> T {
        let began = computed();
        let result = step(&mut self.member, self.now);
        self.longest.step = self.longest.step.max(computed() - began);
        result
    }

    /// Ends a round of the member. Its journal batches are collected, to be written together later.
    fn round(&mut self) {
        self.step(|member, now| member.flush(now));
        while let Some(output) = self.step(|member, _| member.poll()) {
            match output {
                Output::Journal(batch) => self.batches.push(batch),
                Output::ClientSend { conn, bytes } => {
                    let total = &mut self.totals[conn.0 as usize];
                    *total += bytes.len() as u64;
                    self.written.push_back((conn, *total));
                }
                Output::ClientPause { conn, paused } if conn == PUBLISHER => self.paused = paused,
                Output::Encode(encoding) => {
                    self.encoder.todo.send(encoding).expect("the thread that writes states down");
                    if self.waits_for_tasks {
                        let encoded = self.encoder.done.recv().expect("the thread that writes states down");
                        self.input(Input::Encoded(encoded));
                    }
                }
                Output::Read(reading) => {
                    let read = reading.run(&self.journal.reader());
                    self.input(Input::Read(read));
                }
                Output::CheckPassword { token, attempt } => {
                    self.input(Input::PasswordChecked { token, outcome: attempt.as_stored(|_, _| true) })
                }
                Output::Exit { reason, .. } => panic!("the member ended: {reason}"),
                _ => {}
            }
        }
        while let Some((conn, total)) = self.written.pop_front() {
            self.input(Input::ClientWritten { conn, total });
        }
    }

    /// Writes the collected batches, and continues until the member has nothing left to do.
    pub fn settle(&mut self) {
        loop {
            self.round();
            let batches = std::mem::take(&mut self.batches);
            if !batches.is_empty() {
                let began = computed();
                let reports = self.journal.write_many(&batches).expect("a disk with room");
                self.longest.write = self.longest.write.max(computed() - began);
                for written in reports {
                    self.input(Input::Written(written));
                }
            }
            if !self.keep_up() && batches.is_empty() {
                return;
            }
        }
    }

    /// Does what a node's journal does after each write and while it is idle. Returns true if this gave the member an
    /// input.
    fn keep_up(&mut self) -> bool {
        while let Ok(encoded) = self.encoder.done.try_recv() {
            self.input(Input::Encoded(encoded));
        }
        while let Ok(done) = self.tasks.done.try_recv() {
            self.journal.task_done(done).expect("a disk with room");
        }
        while let Some(task) = self.journal.next_task() {
            self.tasks.todo.send(task).expect("the thread of the tasks");
            if self.waits_for_tasks {
                let done = self.tasks.done.recv().expect("the thread of the tasks");
                self.journal.task_done(done).expect("a disk with room");
            }
        }
        let maintenance = self.journal.maintenance_report().expect("a disk with room");
        maintenance.map(|maintenance| self.input(Input::Maintenance(maintenance))).is_some()
    }

    pub fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.now = self.now + Duration::from_millis(50);
            self.member.tick(self.now, self.now.0 / 1000);
            self.settle();
        }
    }

    pub fn wait(&mut self, done: impl Fn(&Driver) -> bool) {
        for _ in 0..1_000_000 {
            self.settle();
            if done(self) {
                return;
            }
            self.pass(Duration::from_millis(50));
        }
        panic!("what was waited for did not come");
    }

    pub fn send(&mut self, conn: ConnId, method: &Method) {
        let mut out = BytesMut::new();
        method.encode(if matches!(method, Method::ConnectionOpen { .. }) { 0 } else { 1 }, &mut out);
        self.input(Input::ClientBytes { conn, bytes: out.freeze() });
        self.settle();
        self.pass(Duration::from_millis(100));
    }

    pub fn log_in(&mut self, conn: ConnId) {
        let peer = format!("client {}", conn.0);
        self.input(Input::ClientConnected { conn, peer, tls_subject: None, plain_port: true });
        self.input(Input::ClientBytes { conn, bytes: Bytes::from_static(&holdfast_amqp_codec::PROTOCOL_HEADER) });
        let [start_ok, tune_ok, open] = PlainLogin::guest().methods();
        self.input(Input::ClientBytes { conn, bytes: start_ok.to_frame(0) });
        self.settle();
        self.input(Input::ClientBytes { conn, bytes: tune_ok.to_frame(0) });
        self.send(conn, &open);
        self.send(conn, &Method::ChannelOpen {});
    }

    pub fn publish(&mut self, messages: u64, batch: u64) {
        let mut frames = BytesMut::new();
        for _ in 0..batch {
            let (exchange, routing_key) = (ShortStr::default(), ShortStr::truncated("q"));
            Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut frames);
            ContentHeader::encode(1, BODY_BYTES as u64, &[0x10, 0, 2], &mut frames);
            holdfast_amqp_codec::write_body_frame(1, BODY_BYTES, &mut frames);
            frames.extend_from_slice(&[b'x'; BODY_BYTES]);
            holdfast_amqp_codec::write_frame_end(&mut frames);
        }
        let goal = self.member.metrics().published + messages;
        for round in 1.. {
            if self.member.metrics().published >= goal {
                break;
            }
            // Copy the bytes, as if they came from a socket. Otherwise, all rounds would share one buffer.
            self.input(Input::ClientBytes { conn: PUBLISHER, bytes: Bytes::copy_from_slice(&frames) });
            self.round();
            if round % ROUNDS == 0 || self.paused {
                self.pass(Duration::from_millis(50));
            }
        }
        self.wait(|driver| driver.member.metrics().unconfirmed_bytes == 0);
    }

    /// Declares the durable queue `q`.
    pub fn declare(&mut self) {
        let declare = Method::QueueDeclare {
            queue: ShortStr::truncated("q"),
            passive: false,
            durable: true,
            exclusive: false,
            auto_delete: false,
            no_wait: false,
            arguments: FieldTable::default(),
        };
        self.send(PUBLISHER, &declare);
    }
}
