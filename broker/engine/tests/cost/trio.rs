//! Three members in memory, driven in rounds as their core threads drive them. Disks and network are instant, and the
//! disks keep nothing.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_engine::admin::{AdminAction, AdminRequest, ExpectedMember, UserCredentials};
use holdfast_engine::member_identity::MemberUuid;
use holdfast_engine::{AdminRequestId, ConnId, Input, LinkId, LinkOrigin, Member, MemberConfig, Output, Start};
use holdfast_journal::{
    Batch, CheckpointStored, EntryReader, Location, MaintenanceReport, Op, ReadError, Recovered, Written, WrittenRecord,
};
use holdfast_machines::ids::BootId;
use holdfast_machines::time::{Duration, Instant};

/// Runs a round of the member with this number, and measures it.
pub type Gauge<'a> = &'a mut dyn FnMut(usize, &mut dyn FnMut());

#[derive(Clone)]
struct NoDisk;

impl EntryReader for NoDisk {
    fn read(&self, _: Location) -> Result<Bytes, ReadError> {
        panic!("a member reads from its disk although its consumer keeps up")
    }
}

pub struct Trio {
    pub members: [Member; 3],
    pub now: Instant,
    inputs: [Vec<Input>; 3],
    outputs: Vec<Output>,
    records: u32,
    /// The batches of all journals.
    pub writes: u64,
    /// For each client, how many bytes it has got, and those that it has not read yet.
    clients: BTreeMap<ConnId, (u64, Vec<Bytes>)>,
}

/// Both ends of a link have the same id.
fn link(dialling: usize, accepting: usize) -> LinkId {
    LinkId((dialling * 3 + accepting) as u64)
}

impl Trio {
    /// A cluster whose members are ready, and accept any password of the user `guest`.
    pub fn ready() -> Trio {
        let now = Instant(1_000_000);
        let member = |at: usize| {
            let config = MemberConfig { name: format!("m{at}"), advertise_peer: at.to_string(), ..Default::default() };
            let (boot, new_uuid, seed) = (BootId(100 + at as u64), MemberUuid(1 + at as u128), at as u64);
            let recovered = Recovered::default();
            let start = Start { boot, new_uuid, seed, recovered, reader: NoDisk, now, wall_ms: now.0 / 1000 };
            Member::new(config, start).expect("a blank disk")
        };
        let (members, inputs, clients) = ([0, 1, 2].map(member), Default::default(), BTreeMap::new());
        let mut trio = Trio { members, now, inputs, outputs: Vec::with_capacity(4096), records: 0, writes: 0, clients };
        let expected = |at: u8| ExpectedMember { name: format!("m{at}"), address: at.to_string(), zone: String::new() };
        trio.pass(Duration::from_millis(100));
        trio.admin(AdminAction::Bootstrap {
            cluster_id: "measured".into(),
            members: (0..3).map(expected).collect(),
            user: UserCredentials { name: "guest".into(), password_hash: "any".into() },
            default_replication_factor: 3,
            default_min_in_sync_replicas: 0,
        });
        trio.pass(Duration::from_secs(5));
        assert!(trio.members.iter().all(Member::ready));
        trio
    }

    fn admin(&mut self, action: AdminAction) {
        self.input(0, Input::Admin { request: AdminRequestId(1), body: AdminRequest { token: None, action } });
    }

    pub fn input(&mut self, at: usize, input: Input) {
        self.inputs[at].push(input);
    }

    pub fn received(&mut self, conn: ConnId) -> Vec<Bytes> {
        self.clients.get_mut(&conn).map(|(_, unread)| std::mem::take(unread)).unwrap_or_default()
    }

    /// Lets time pass, without measuring.
    pub fn pass(&mut self, time: Duration) {
        self.pass_measured(time, &mut |_, round| round());
    }

    pub fn pass_measured(&mut self, time: Duration, gauge: Gauge<'_>) {
        let end = self.now + time;
        while self.now < end {
            let is_busy = self.inputs.iter().any(|inputs| !inputs.is_empty());
            self.step(Duration::from_micros(if is_busy { 100 } else { 25_000 }), gauge);
        }
    }

    /// Lets a short time pass. Each member that has inputs or a deadline then gets one round.
    pub fn step(&mut self, time: Duration, gauge: Gauge<'_>) {
        self.now = self.now + time;
        let (now, wall_ms) = (self.now, self.now.0 / 1000);
        for at in 0..3 {
            let (member, inputs, outputs) = (&mut self.members[at], &mut self.inputs[at], &mut self.outputs);
            if inputs.is_empty() && now < member.next_deadline() {
                continue;
            }
            gauge(at, &mut || {
                inputs.drain(..).for_each(|input| member.handle(now, wall_ms, input));
                if now >= member.next_deadline() {
                    member.tick(now, wall_ms);
                }
                member.flush(now);
                member.outputs_leave(now);
                outputs.extend(std::iter::from_fn(|| member.poll()));
                std::hint::black_box(member.next_deadline());
            });
            let mut outputs = std::mem::take(&mut self.outputs);
            outputs.drain(..).for_each(|output| self.carry_out(at, output));
            self.outputs = outputs;
        }
    }

    fn carry_out(&mut self, at: usize, output: Output) {
        match output {
            Output::Journal(batch) => self.write(at, batch),
            Output::Dial { address } => {
                let to = address.parse().expect("the number of a member");
                self.input(at, Input::LinkUp { link: link(at, to), origin: LinkOrigin::Dialled { address } });
                let origin = LinkOrigin::Accepted { from: at.to_string() };
                self.input(to, Input::LinkUp { link: link(at, to), origin });
            }
            Output::LinkSend { link, frame } => {
                let to = (link.0 / 3 + link.0 % 3) as usize - at;
                self.input(
                    to,
                    Input::LinkFrame {
                        link,
                        bytes: frame.iter().map(|piece| &piece[..]).collect::<Vec<_>>().concat().into(),
                    },
                );
            }
            Output::ClientSend { conn, bytes } => {
                let (total, unread) = self.clients.entry(conn).or_default();
                *total += bytes.len() as u64;
                unread.push(bytes);
                let inputs = &mut self.inputs[at];
                inputs.pop_if(|last| matches!(last, Input::ClientWritten { conn: same, .. } if *same == conn));
                inputs.push(Input::ClientWritten { conn, total: *total });
            }
            Output::Encode(encoding) => self.input(at, Input::Encoded(encoding.run())),
            Output::CheckPassword { token, attempt } => {
                self.input(at, Input::PasswordChecked { token, outcome: attempt.as_stored(|_, _| true) })
            }
            Output::Event(_) | Output::AdminReply { .. } | Output::ClientPause { .. } => {}
            other => panic!("m{at} does what a steady load does not call for: {other:?}"),
        }
    }

    fn write(&mut self, at: usize, batch: Batch) {
        let mut written = Written { batch: batch.id, ..Written::default() };
        self.writes += 1;
        let mut maintenance = MaintenanceReport::default();
        for op in batch.ops {
            match op {
                Op::Entry { key, index, term, payload } => {
                    self.records += 1;
                    let location = Location { segment: 0, offset: self.records, len: payload.len() as u32 };
                    written.records.push(WrittenRecord { key, index, term, body: false, location });
                }
                Op::Checkpoint { key, index, .. } => written.checkpoints.push((key, index)),
                Op::BackgroundCheckpoint { key, id, .. } => {
                    maintenance.checkpoints.push(CheckpointStored { key, id, stored: true });
                }
                _ => {}
            }
        }
        self.input(at, Input::Written(written));
        if !maintenance.checkpoints.is_empty() {
            self.input(at, Input::Maintenance(maintenance));
        }
    }
}
