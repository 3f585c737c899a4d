//! Tests a whole member with a real journal, whose Raft groups are processed by several threads.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{ContentHeader, FieldTable, Method, PlainLogin, ShortStr};
use holdfast_engine::admin::{AdminAction, AdminRequest, ExpectedMember, UserCredentials};
use holdfast_engine::member_identity::MemberUuid;
use holdfast_engine::{AdminRequestId, ConnId, Input, Member, MemberConfig, Output, Start};
use holdfast_journal::{Journal, JournalConfig, RealFileSystem};
use holdfast_machines::ids::BootId;
use holdfast_machines::time::{Duration, Instant};

use super::{Counter, ParallelismTuner, TRY_EVERY, WorkerThreads};

const CLIENT: ConnId = ConnId(1);
/// Enough queues for each of four workers to get some.
const QUEUES: usize = 12;

struct Driver {
    member: Member,
    journal: Journal<RealFileSystem>,
    now: Instant,
    /// The workers that wrote batches, taken from the upper bits of the batch numbers.
    writers: BTreeSet<u64>,
}

impl Driver {
    fn open(folder: &std::path::Path, boot: u64, workers: usize, rounds: &Counter) -> Self {
        let fs = RealFileSystem::new(folder).unwrap();
        let layout = JournalConfig { nonce: boot, segment_bytes: 1 << 20, ..JournalConfig::default() };
        let (journal, recovered) = Journal::open(fs, layout).unwrap();
        let (now, reader) = (Instant(1_000_000), journal.reader());
        let config =
            MemberConfig { name: "m".into(), advertise_peer: "m:1".into(), workers, ..MemberConfig::default() };
        let (boot, seed) = (BootId(boot), boot);
        let start = Start { boot, new_uuid: MemberUuid(7), seed, recovered, reader, now, wall_ms: 0 };
        // A threshold of 0 passes all work to the threads.
        let threads = WorkerThreads::start_for(workers, rounds.clone(), 0, None).unwrap();
        let member = Member::new(config, start).unwrap().with_worker_pool(Box::new(threads));
        Self { member, journal, now, writers: BTreeSet::new() }
    }

    fn input(&mut self, input: Input) {
        self.member.handle(self.now, self.now.0 / 1000, input);
    }

    /// Runs the member until it has nothing more to do.
    fn settle(&mut self) {
        loop {
            self.member.flush(self.now);
            let mut batches = Vec::new();
            while let Some(output) = self.member.poll() {
                match output {
                    Output::Journal(batch) => batches.push(batch),
                    Output::Encode(encoding) => self.input(Input::Encoded(encoding.run())),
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
            if batches.is_empty() {
                return;
            }
            self.writers.extend(batches.iter().map(|batch| batch.id.0 >> 48));
            for written in self.journal.write_many(&batches).unwrap() {
                self.input(Input::Written(written));
            }
        }
    }

    fn wait(&mut self, what: &str, done: impl Fn(&Self) -> bool) {
        for _ in 0..1_000 {
            self.settle();
            if done(self) {
                return;
            }
            self.now = self.now + Duration::from_millis(50);
            self.member.tick(self.now, self.now.0 / 1000);
        }
        panic!("waited in vain: {what}");
    }

    fn bootstrap(&mut self) {
        let action = AdminAction::Bootstrap {
            cluster_id: "threads".into(),
            members: vec![ExpectedMember { name: "m".into(), address: "m:1".into(), zone: String::new() }],
            user: UserCredentials { name: "guest".into(), password_hash: "any".into() },
            default_replication_factor: 1,
            default_min_in_sync_replicas: 0,
        };
        self.settle();
        self.input(Input::Admin { request: AdminRequestId(1), body: AdminRequest { token: None, action } });
        self.wait("the member is ready", |driver| driver.member.ready());
    }

    fn send(&mut self, channel: u16, method: &Method) {
        let mut out = BytesMut::new();
        method.encode(channel, &mut out);
        self.input(Input::ClientBytes { conn: CLIENT, bytes: out.freeze() });
        self.settle();
    }

    fn log_in(&mut self) {
        self.input(Input::ClientConnected { conn: CLIENT, peer: "c".into(), tls_subject: None, plain_port: true });
        self.input(Input::ClientBytes {
            conn: CLIENT,
            bytes: Bytes::from_static(&holdfast_amqp_codec::PROTOCOL_HEADER),
        });
        for method in PlainLogin::guest().methods() {
            self.send(0, &method);
        }
        self.send(1, &Method::ChannelOpen {});
    }

    fn declare(&mut self, queue: &str) {
        let declare = Method::QueueDeclare {
            queue: ShortStr::truncated(queue),
            passive: false,
            durable: true,
            exclusive: false,
            auto_delete: false,
            no_wait: false,
            arguments: FieldTable::default(),
        };
        let known = self.member.metrics().groups;
        self.send(1, &declare);
        self.wait("the queue is there", |driver| driver.member.metrics().groups > known);
    }

    fn publish(&mut self, queue: &str) {
        let mut frames = BytesMut::new();
        let (exchange, routing_key) = (ShortStr::default(), ShortStr::truncated(queue));
        Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut frames);
        ContentHeader::encode(1, 4, &[0x10, 0, 2], &mut frames);
        holdfast_amqp_codec::write_body_frame(1, 4, &mut frames);
        frames.extend_from_slice(b"body");
        holdfast_amqp_codec::write_frame_end(&mut frames);
        self.input(Input::ClientBytes { conn: CLIENT, bytes: frames.freeze() });
    }

    fn get(&mut self, queue: &str) {
        let before = self.member.metrics().delivered;
        self.send(1, &Method::BasicGet { queue: ShortStr::truncated(queue), no_ack: true });
        self.wait("the message comes", |driver| driver.member.metrics().delivered > before);
    }
}

#[test]
fn messages_survive_a_restart_with_another_number_of_workers() {
    let (folder, rounds) = (tempfile::tempdir().unwrap(), Counter::default());
    let names: Vec<String> = (0..QUEUES).map(|queue| format!("q{queue}")).collect();
    let mut driver = Driver::open(folder.path(), 1, 4, &rounds);
    driver.bootstrap();
    driver.log_in();
    driver.send(1, &Method::ConfirmSelect { no_wait: false });
    for name in &names {
        driver.declare(name);
    }
    for name in &names {
        driver.publish(name);
    }
    driver.wait("all is confirmed", |driver| driver.member.metrics().confirmed == QUEUES as u64);
    assert!(rounds.get() > 0, "the core did it all");
    // The batch that writes the identity to an empty disk belongs to no worker.
    let workers: Vec<u64> = driver.writers.iter().copied().filter(|worker| *worker < 4).collect();
    assert_eq!(workers, [0, 1, 2, 3], "every worker wrote");

    drop(driver);
    let mut driver = Driver::open(folder.path(), 2, 3, &rounds);
    driver.wait("the member is ready again", |driver| driver.member.ready());
    driver.log_in();
    for name in &names {
        driver.get(name);
    }
}

#[test]
fn work_is_shared_between_threads_while_that_is_faster() {
    let mut tuner = ParallelismTuner::default();
    let mut shared_of = |rounds: u32, side_by_side_us: u64| {
        let mut shared = 0;
        for _ in 0..rounds {
            let side_by_side = tuner.next_in_parallel();
            shared += u32::from(side_by_side);
            let micros = if side_by_side { side_by_side_us } else { 100 };
            tuner.took(side_by_side, 50, Duration::from_micros(micros));
        }
        shared
    };
    let rounds = 64 * TRY_EVERY;
    assert!(shared_of(rounds, 60) > rounds - 2 * 64, "two threads have two cores");
    assert!(shared_of(rounds, 300) < 2 * 64, "all cores are taken");
    assert!(shared_of(rounds, 60) > rounds / 2, "they are free again");
}
