//! A small cluster in memory, with an instant disk and network, its own clock, and AMQP clients that send real frames.
//! Tests cause single faults here. For random faults, use the simulator.

#![allow(dead_code, unused_imports)]

mod amqp_methods;
mod archive;
mod archive_points;
mod bandwidth_limits;
mod client;
mod disk;
mod faults;
pub mod kafka;
mod links;
pub mod listeners;
pub mod recovery;
mod regions;
pub mod streams;
pub mod timing;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use holdfast_amqp_codec::FrameDecoder;
use holdfast_engine::admin::{AdminAction, AdminError, AdminReply, AdminRequest, ExpectedMember, UserCredentials};
use holdfast_engine::backup::HoldCommand;
use holdfast_engine::{
    AdminRequestId, ArchiveSettings, Budgets, Compression, ConnId, FRAME_OVERHEAD_BYTES, Input, LinkId, LinkOrigin,
    Member, Output, PayloadReadJob, RemoteCommand,
};
use holdfast_journal::Recovered;
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::{Duration, Instant};

pub use amqp_methods::{bind, consume, declare, exchange, publish_frames};
pub use archive::{TestArchive, archive_settings};
use bandwidth_limits::Lines;
pub use client::{Client, short};
pub use disk::MemoryDisk;
pub use links::parameter_name;
pub use regions::Regions;

/// Members that need more rounds without any time passing are in a loop.
const MAX_ROUNDS_AT_ONCE: usize = 100_000;
/// The outputs of so many rounds show what that loop does.
const SHOWN_ROUNDS: usize = 4;

struct Running {
    member: Member,
    dialled: Vec<String>,
}

pub struct Cluster {
    pub now: Instant,
    /// How far the wall clock of each of the first five members is ahead, in milliseconds.
    pub clocks: [i64; 5],
    members: Vec<Option<Running>>,
    budgets: Budgets,
    /// The newest machine version that each member's build supports.
    builds: Vec<MachineVersion>,
    /// Members that start from now on hold the machine version.
    pub holds_version: bool,
    /// The setting of members that start from now on.
    pub avoids_slow_members: bool,
    /// Of the members that start from now on.
    pub compression: Compression,
    /// Of the members that start from now on.
    pub rabbitmq_compatibility: holdfast_machines::meta::RabbitmqCompatibility,
    /// Each member's disk, which outlives the member's process.
    disks: Vec<MemoryDisk>,
    starts: u64,
    /// Maps each end of a link to the other end. An end is a member and its id of the link.
    links: BTreeMap<(usize, LinkId), (usize, LinkId)>,
    /// Pairs of members that cannot reach each other, one for each direction.
    cuts: Vec<(usize, usize)>,
    next_link: u64,
    next_conn: u64,
    inputs: VecDeque<(usize, Input)>,
    to_clients: BTreeMap<(usize, ConnId), Vec<Bytes>>,
    closed: BTreeMap<(usize, ConnId), ()>,
    written: BTreeMap<(usize, ConnId), u64>,
    replies: BTreeMap<AdminRequestId, Result<AdminReply, AdminError>>,
    next_admin: u64,
    /// The bootstrap gives this default to the cluster. A test can change it before that.
    pub default_min_in_sync_replicas: u8,
    /// `(from, to, bytes)`: messages of at least `bytes` bytes from one member to the other are lost.
    pub losses: Vec<(usize, usize, usize)>,
    /// Links from one member to another that are up but carry nothing.
    pub stopped: Vec<(usize, usize)>,
    /// Frames that wait for a stopped link, in order.
    waiting: Vec<((usize, usize), Input)>,
    /// If set, it gets a copy of each frame between members.
    pub sent_frames: Option<Vec<Bytes>>,
    /// The members' lines, which can have a limited speed.
    pub lines: Lines,
    /// If set, writes and frames take time, and the clock has finer steps.
    pub timing: Option<timing::Timing>,
    /// This member is suspended in the round in which it delivers its first message. The outputs of that round wait
    /// until the member is resumed.
    pub stops_in_round: Option<usize>,
    /// Suspended members, and the inputs that wait for them.
    still: BTreeMap<usize, (Running, Vec<Input>)>,
    /// Links of running members to a machine that has lost power: each member, and its id of the link. These members
    /// have not noticed yet that the links are broken.
    silent: Vec<(usize, LinkId)>,
    /// The largest body that clients publish. Frames between members may be larger by [`FRAME_OVERHEAD_BYTES`].
    pub largest_body: usize,
    /// Members whose disks cannot hold files for a backup.
    pub unable_to_hold: Vec<usize>,
    /// If set, members are slow to read their held files, and their reports wait here.
    pub held_unread: Option<Vec<(usize, Input)>>,
    /// If set, orders to hold files are collected here, and not carried out.
    pub unmade: Option<Vec<(usize, HoldCommand)>>,
    /// A member whose disk answers no reads now, and the reads that wait for it.
    pub slow_reader: Option<(usize, Vec<PayloadReadJob>)>,
    /// All orders about holds that members have carried out.
    pub holds: Vec<(usize, HoldCommand)>,
    /// If set, the jobs for Kafka clients are collected here instead of being run.
    pub kafka_jobs: Option<Vec<holdfast_engine::KafkaJob>>,
    pub archive: TestArchive,
    pub events: Vec<String>,
    pub exits: Vec<(usize, bool, String)>,
    /// Clients whose sockets accept no more data.
    pub stalled: Vec<ConnId>,
    /// Clients from which the broker reads nothing at present.
    pub paused: std::collections::BTreeSet<(usize, ConnId)>,
    /// The data that paused clients have sent.
    unread: BTreeMap<(usize, ConnId), VecDeque<Bytes>>,
    /// What members have ordered about connections to other brokers, until [`Regions`] carries it out.
    pub remote_orders: Vec<(usize, RemoteCommand)>,
    /// Members whose machines refuse connections, because their processes have ended.
    refusing: std::collections::BTreeSet<usize>,
    /// The members whose connections to other regions are still to break.
    killed: Vec<usize>,
    /// The last outputs of members that do not settle.
    looping: Option<Vec<String>>,
}

fn address(member: usize) -> String {
    format!("m{member}:5680")
}

impl Cluster {
    /// Members with blank disks that do not form a cluster yet.
    pub fn blank(count: usize) -> Cluster {
        Cluster::blank_with(count, Budgets::default())
    }

    pub fn blank_with(count: usize, budgets: Budgets) -> Cluster {
        Cluster::blank_of(vec![MachineVersion::NEWEST; count], budgets)
    }

    pub fn blank_of(builds: Vec<MachineVersion>, budgets: Budgets) -> Cluster {
        Cluster::blank_archiving(builds, budgets, None)
    }

    pub fn blank_archiving(
        builds: Vec<MachineVersion>,
        budgets: Budgets,
        settings: Option<ArchiveSettings>,
    ) -> Cluster {
        let (count, mut archive) = (builds.len(), TestArchive::default());
        archive.settings = settings;
        let mut cluster = Cluster {
            now: Instant(1_000_000),
            clocks: [0; 5],
            members: Vec::new(),
            disks: Vec::new(),
            starts: 0,
            links: BTreeMap::new(),
            cuts: Vec::new(),
            next_link: 0,
            next_conn: 0,
            inputs: VecDeque::new(),
            to_clients: BTreeMap::new(),
            closed: BTreeMap::new(),
            written: BTreeMap::new(),
            replies: BTreeMap::new(),
            next_admin: 0,
            default_min_in_sync_replicas: 0,
            budgets,
            builds,
            holds_version: false,
            avoids_slow_members: true,
            compression: Compression::None,
            rabbitmq_compatibility: Default::default(),
            losses: Vec::new(),
            stopped: Vec::new(),
            sent_frames: None,
            lines: Lines::default(),
            timing: None,
            stops_in_round: None,
            still: BTreeMap::new(),
            silent: Vec::new(),
            waiting: Vec::new(),
            largest_body: 64 << 10,
            unable_to_hold: Vec::new(),
            held_unread: None,
            unmade: None,
            slow_reader: None,
            kafka_jobs: None,
            holds: Vec::new(),
            archive,
            events: Vec::new(),
            exits: Vec::new(),
            stalled: Vec::new(),
            paused: Default::default(),
            unread: BTreeMap::new(),
            remote_orders: Vec::new(),
            refusing: Default::default(),
            killed: Vec::new(),
            looping: None,
        };
        for at in 0..count {
            let disk = MemoryDisk::default();
            let member = faults::start(&cluster, at, 100 + at as u64, Recovered::default(), &disk);
            let member = member.expect("blank");
            cluster.disks.push(disk);
            cluster.members.push(Some(Running { member, dialled: Vec::new() }));
        }
        cluster
    }

    /// The ready members of one cluster, with the user `guest`, whose password is `guest`.
    pub fn ready(count: usize) -> Cluster {
        Cluster::ready_with(count, Budgets::default())
    }

    pub fn ready_with(count: usize, budgets: Budgets) -> Cluster {
        Cluster::blank_with(count, budgets).bootstrapped()
    }

    /// As [`Cluster::ready`], with builds that support these machine versions.
    pub fn ready_of(builds: Vec<MachineVersion>) -> Cluster {
        Cluster::blank_of(builds, Budgets::default()).bootstrapped()
    }

    pub fn bootstrapped(mut self) -> Cluster {
        let (count, cluster) = (self.members.len(), &mut self);
        let reply = cluster.bootstrap("c1");
        assert_eq!(reply, Ok(AdminReply::Done));
        cluster.wait("all members are ready", |cluster| (0..count).all(|at| cluster.member(at).ready()));
        self
    }

    pub fn bootstrap(&mut self, cluster_id: &str) -> Result<AdminReply, AdminError> {
        let expected = |at| ExpectedMember { name: format!("m{at}"), address: address(at), zone: format!("zone-{at}") };
        self.bootstrap_of(cluster_id, (0..self.members.len()).map(expected).collect())
    }

    /// Bootstraps a cluster of these members only, even if there are others.
    pub fn bootstrap_of(&mut self, cluster_id: &str, members: Vec<ExpectedMember>) -> Result<AdminReply, AdminError> {
        let default_replication_factor = members.len() as u8;
        let user = UserCredentials { name: "guest".into(), password_hash: "hash of guest".into() };
        let action = AdminAction::Bootstrap {
            cluster_id: cluster_id.into(),
            members,
            user,
            default_replication_factor,
            default_min_in_sync_replicas: self.default_min_in_sync_replicas,
        };
        self.admin(0, action)
    }

    pub fn admin(&mut self, member: usize, action: AdminAction) -> Result<AdminReply, AdminError> {
        self.admin_with(member, None, action)
    }

    /// Sends a request to the admin API without waiting for the answer.
    pub fn ask(&mut self, member: usize, action: AdminAction) -> AdminRequestId {
        self.ask_with(member, None, action)
    }

    fn ask_with(&mut self, member: usize, token: Option<u64>, action: AdminAction) -> AdminRequestId {
        self.next_admin += 1;
        let request = AdminRequestId(self.next_admin);
        self.inputs.push_back((member, Input::Admin { request, body: AdminRequest { token, action } }));
        request
    }

    pub fn admin_with(
        &mut self,
        member: usize,
        token: Option<u64>,
        action: AdminAction,
    ) -> Result<AdminReply, AdminError> {
        let request = self.ask_with(member, token, action);
        self.wait("the admin request is answered", |cluster| cluster.replies.contains_key(&request));
        self.replies.remove(&request).expect("just seen")
    }

    pub fn answered(&self, request: AdminRequestId) -> bool {
        self.replies.contains_key(&request)
    }

    /// Returns the answer to a request, which must have arrived.
    pub fn answer(&mut self, request: AdminRequestId) -> Result<AdminReply, AdminError> {
        self.replies.remove(&request).expect("it was answered")
    }

    pub fn disk(&self, at: usize) -> &MemoryDisk {
        &self.disks[at]
    }

    pub fn member(&self, at: usize) -> &Member {
        &self.members[at].as_ref().expect("alive").member
    }

    pub fn member_mut(&mut self, at: usize) -> &mut Member {
        &mut self.members[at].as_mut().expect("alive").member
    }

    /// Gives all members the default configuration with this change.
    pub fn reconfigure(&mut self, change: impl FnOnce(&mut holdfast_engine::LiveConfig)) {
        let mut live = holdfast_engine::MemberConfig::default().live();
        change(&mut live);
        self.members.iter_mut().flatten().for_each(|it| it.member.reconfigure(live.clone()));
    }

    pub fn size(&self) -> usize {
        self.members.len()
    }

    pub fn is_alive(&self, at: usize) -> bool {
        self.members[at].is_some()
    }

    pub fn input(&mut self, at: usize, input: Input) {
        self.inputs.push_back((at, input));
    }

    /// Moves the leadership of a group to this member.
    pub fn lead(&mut self, group: RaftGroupId, to: usize) {
        let leader = self.leader_of(group).expect("led");
        if leader != to {
            let transfer = AdminAction::Transfer { group, to: format!("m{to}") };
            assert_eq!(self.admin(leader, transfer), Ok(AdminReply::Done));
            self.wait("it leads", |cluster| cluster.leader_of(group) == Some(to));
        }
    }

    pub fn leader_of(&self, group: RaftGroupId) -> Option<usize> {
        (0..self.members.len()).find(|at| {
            let alive = self.members[*at].as_ref();
            alive.and_then(|running| running.member.host()).is_some_and(|host| host.is_leading(group))
        })
    }

    fn wall_ms(&self, at: usize) -> u64 {
        (self.now.0 / 1000).saturating_add_signed(self.clocks.get(at).copied().unwrap_or_default())
    }

    /// Handles all inputs and outputs until nothing is left to do at this time.
    pub fn settle(&mut self) {
        for rounds_left in (0..MAX_ROUNDS_AT_ONCE).rev() {
            if rounds_left == SHOWN_ROUNDS {
                self.looping = Some(Vec::new());
            }
            let mut busy = false;
            while let Some((at, input)) = self.inputs.pop_front() {
                busy = true;
                let (now, wall_ms) = (self.now, self.wall_ms(at));
                if let Some(running) = self.members[at].as_mut() {
                    running.member.handle(now, wall_ms, input);
                } else if let Some((_, waiting)) = self.still.get_mut(&at) {
                    waiting.push(input);
                }
            }
            for at in 0..self.members.len() {
                let now = self.now;
                let Some(running) = self.members[at].as_mut() else { continue };
                running.member.flush(now);
                if self.is_to_stop(at) {
                    self.stops_in_round = None;
                    self.stand_still(at);
                    continue;
                }
                busy |= self.speak(at);
            }
            if !busy {
                return;
            }
        }
        let outputs = self.looping.take().unwrap_or_default();
        panic!("waited {MAX_ROUNDS_AT_ONCE} rounds for the members to become idle; they repeat {outputs:#?}");
    }

    fn is_to_stop(&self, at: usize) -> bool {
        self.stops_in_round == Some(at) && self.member(at).metrics().delivered > 0
    }

    /// Carries out a member's outputs. Returns true if there were any.
    fn speak(&mut self, at: usize) -> bool {
        let mut any = false;
        if let Some(running) = self.members[at].as_mut() {
            running.member.outputs_leave(self.now);
        }
        while let Some(output) = self.members[at].as_mut().and_then(|running| running.member.poll()) {
            any = true;
            if let Some(outputs) = &mut self.looping {
                outputs.push(format!("m{at}: {output:?}").chars().take(200).collect());
            }
            self.carry_out(at, output);
        }
        any
    }

    fn carry_out(&mut self, at: usize, output: Output) {
        match output {
            Output::Journal(batch) => {
                if self.disks[at].is_stalled() {
                    self.disks[at].hold(batch);
                } else if let Some(timing) = &mut self.timing {
                    timing.write(at, batch);
                } else {
                    self.inputs.extend(self.disks[at].write(batch).map(|input| (at, input)));
                }
            }
            Output::Dial { address } => {
                self.members[at].as_mut().expect("it spoke").dialled.push(address);
                self.dial(at);
            }
            Output::Undial { address } => {
                self.members[at].as_mut().expect("it spoke").dialled.retain(|other| *other != address);
                let is_it = |((from, near), (to, _)): &(&(usize, LinkId), &(usize, LinkId))| {
                    *from == at && near.0 % 2 == 1 && self::address(*to) == address
                };
                let gone: Vec<_> = self.links.iter().filter(is_it).map(|(near, far)| (*near, *far)).collect();
                for end in gone.into_iter().flat_map(|(near, far)| [near, far]) {
                    self.links.remove(&end);
                    self.inputs.push_back((end.0, Input::LinkDown { link: end.1, reason: "undialled".into() }));
                }
            }
            Output::LinkSend { link, frame } => {
                let bytes = frame.into_bytes();
                if let Some(sent) = &mut self.sent_frames {
                    sent.push(bytes.clone());
                }
                let (len, limit) = (bytes.len(), self.largest_body + FRAME_OVERHEAD_BYTES);
                assert!(len <= limit, "m{at} sends a frame of {len} bytes: the node would drop it");
                if let Some((to, link)) = self.links.get(&(at, link))
                    && !self.losses.iter().any(|(from, other, min)| (*from, *other) == (at, *to) && len >= *min)
                {
                    let input = Input::LinkFrame { link: *link, bytes };
                    if let Some(timing) = &mut self.timing {
                        return timing.send(*to, input, self.now);
                    }
                    match self.stopped.contains(&(at, *to)) {
                        true => self.waiting.push(((at, *to), input)),
                        false => self.inputs.extend(self.lines.send((at, *to), len, input)),
                    }
                }
            }
            Output::LinkClose { link, .. } => {
                if let Some((to, far)) = self.links.remove(&(at, link)) {
                    self.links.remove(&(to, far));
                    self.inputs.push_back((to, Input::LinkDown { link: far, reason: "closed".into() }));
                }
            }
            Output::ClientSend { conn, bytes } => {
                let total = self.written.entry((at, conn)).or_default();
                *total += bytes.len() as u64;
                if !self.stalled.contains(&conn) {
                    self.inputs.push_back((at, Input::ClientWritten { conn, total: *total }));
                }
                self.to_clients.entry((at, conn)).or_default().push(bytes);
            }
            Output::ClientClose { conn } => {
                self.closed.insert((at, conn), ());
                self.inputs.push_back((at, Input::ClientClosed { conn }));
            }
            Output::ClientPositions { .. } | Output::ClientReset { .. } | Output::ClientLinger { .. } => {}
            Output::ClientPause { conn, paused } => {
                if paused {
                    self.paused.insert((at, conn));
                } else {
                    self.paused.remove(&(at, conn));
                    for bytes in self.unread.remove(&(at, conn)).unwrap_or_default() {
                        self.inputs.push_back((at, Input::ClientBytes { conn, bytes }));
                    }
                }
            }
            Output::Remote(order) => self.remote_orders.push((at, order)),
            Output::Hold(order) => self.hold(at, order),
            Output::Archive(job) => self.archive_job(at, job),
            Output::Encode(encoding) => self.inputs.push_back((at, Input::Encoded(encoding.run()))),
            Output::Kafka(job) => match &mut self.kafka_jobs {
                Some(jobs) => jobs.push(job),
                None => self.inputs.push_back((at, Input::Kafka(job.run(&self.disks[at])))),
            },
            Output::Read(reading) => match &mut self.slow_reader {
                Some((slow, waiting)) if *slow == at => waiting.push(reading),
                _ => self.read(at, reading),
            },
            Output::CheckPassword { token, attempt } => {
                let outcome = attempt.as_stored(|hash, password| hash.as_bytes() == [b"hash of ", password].concat());
                self.inputs.push_back((at, Input::PasswordChecked { token, outcome }));
            }
            Output::AdminReply { request, reply } => {
                self.replies.insert(request, reply);
            }
            Output::Event(event) => self.events.push(format!("{} m{at}: {event}", self.now.0 / 1000)),
            Output::Exit { clean, reason } => self.exits.push((at, clean, reason)),
            Output::LeftBehind { reason } => self.exits.push((at, false, reason)),
            Output::Audit(_) => {}
            Output::Authorize { .. } => unreachable!("all users are stored here"),
            Output::StandStill => unreachable!("nothing is recovered here"),
        }
    }

    fn read(&mut self, at: usize, reading: PayloadReadJob) {
        let read = reading.run(&self.disks[at]);
        self.inputs.push_back((at, Input::Read(read)));
    }

    /// Lets the slow disk answer all reads that wait for it.
    pub fn go_on_reading(&mut self) {
        if let Some((at, waiting)) = self.slow_reader.take() {
            waiting.into_iter().for_each(|reading| self.read(at, reading));
        }
        self.settle();
    }

    pub fn waiting_readings(&self) -> usize {
        self.slow_reader.as_ref().map_or(0, |(_, waiting)| waiting.len())
    }

    fn dial(&mut self, at: usize) {
        let wanted = self.members[at].as_ref().map(|running| running.dialled.clone()).unwrap_or_default();
        for wanted in wanted {
            let Some(to) = (0..self.members.len()).find(|to| address(*to) == wanted) else { continue };
            if self.members[to].is_none()
                || self.cuts.contains(&(at, to))
                || self.links.iter().any(|((a, l), (b, _))| *a == at && *b == to && l.0 % 2 == 1)
            {
                continue;
            }
            // The dialling end of a link has an odd id, and the accepting end an even one.
            let (near, far) = (LinkId(self.next_link * 2 + 1), LinkId(self.next_link * 2 + 2));
            self.next_link += 1;
            self.links.insert((at, near), (to, far));
            self.links.insert((to, far), (at, near));
            self.inputs.push_back((at, Input::LinkUp { link: near, origin: LinkOrigin::Dialled { address: wanted } }));
            self.inputs
                .push_back((to, Input::LinkUp { link: far, origin: LinkOrigin::Accepted { from: address(at) } }));
        }
    }

    pub fn run(&mut self, time: Duration) {
        let end = self.now + time;
        self.settle();
        while self.now < end {
            if let Some(timing) = &mut self.timing {
                self.inputs.extend(timing.step(&mut self.now, &self.disks));
            } else {
                self.now = self.now + Duration::from_millis(10);
                self.inputs.extend(self.lines.carry(10));
            }
            self.refuse_dials();
            for at in 0..self.members.len() {
                let (now, wall_ms) = (self.now, self.wall_ms(at));
                if let Some(running) = self.members[at].as_mut() {
                    running.member.tick(now, wall_ms);
                }
            }
            // Each tick ends with a round, so a further round is needed only if there was input or output.
            let mut is_busy = self.stops_in_round.is_some() || !self.inputs.is_empty();
            if !is_busy {
                (0..self.members.len()).for_each(|at| is_busy |= self.speak(at));
            }
            if is_busy {
                self.settle();
            }
        }
    }

    /// Lets this time pass, and gives each member one round as the server does. New inputs wait for the next.
    pub fn run_one_round(&mut self, time: Duration) {
        self.now = self.now + time;
        let now = self.now;
        for (at, input) in std::mem::take(&mut self.inputs) {
            let wall_ms = self.wall_ms(at);
            self.member_mut(at).handle(now, wall_ms, input);
        }
        for at in 0..self.members.len() {
            let wall_ms = self.wall_ms(at);
            self.member_mut(at).tick(now, wall_ms);
            self.speak(at);
        }
    }

    /// Lets time pass until a condition holds; panics after 30 s.
    pub fn wait(&mut self, what: &str, done: impl Fn(&Cluster) -> bool) {
        self.settle();
        for _ in 0..3_000 {
            if done(self) {
                return;
            }
            self.run(Duration::from_millis(10));
        }
        panic!("{what}: not within 30 s; events: {:#?}", self.events);
    }

    /// A client that is logged in, with channel 1 open.
    pub fn client(&mut self, at: usize) -> Client {
        let mut client = self.connect(at);
        client.log_in(self, "guest", "guest", "/");
        client.open_channel(self, 1);
        client
    }

    /// What a client of another protocol has been sent since the last call.
    pub fn take_bytes(&mut self, client: &Client) -> Vec<u8> {
        self.to_clients.remove(&(client.at, client.conn)).unwrap_or_default().concat()
    }

    pub fn connect(&mut self, at: usize) -> Client {
        self.connect_with(at, |conn, peer| Input::ClientConnected { conn, peer, tls_subject: None, plain_port: true })
    }

    pub fn connect_with(&mut self, at: usize, connected: impl FnOnce(ConnId, String) -> Input) -> Client {
        self.next_conn += 1;
        let conn = ConnId(self.next_conn);
        self.inputs.push_back((at, connected(conn, format!("client {}", conn.0))));
        Client {
            at,
            conn,
            decoder: FrameDecoder::new(),
            frames: VecDeque::new(),
            confirmed: 0,
            heartbeat_s: 0,
            property: None,
            server_properties: Default::default(),
            frame_max: 131_072,
            single: Default::default(),
        }
    }
}
