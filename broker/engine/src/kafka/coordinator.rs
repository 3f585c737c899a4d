//! Runs a coordinator for one term. It first claims the stored records, which fences the commands of its predecessors,
//! and then loads them. A response waits for all changes before it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_kafka::api::{Header, Request};
use holdfast_kafka::groups::{self, Access, Answer, Caller, Coordinator, Surroundings, Ticket};
use holdfast_queue::ids::{BootId, MemberId};
use holdfast_queue::queue::{GroupChange, QueueCommand, QueueReply};
use holdfast_queue::time::{Duration, Instant};

use super::lags::{REPORT_EVERY, report};
use super::leading::{Asker, machine_of, may_answer};
use super::questions::ANSWER_WITHIN;
use super::sent::{Sender, target_of};
use super::serving::Shared;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cluster::sequence::MAX_BATCH_BYTES;
use crate::cx::Cx;
use crate::protocol::kafka::{Ask, Finding, Question};
use crate::protocol::streams::StreamId;
use crate::seam::Severity;

const TICK_EVERY: Duration = Duration::from_millis(200);
/// With this many commands under way, further requests wait.
const MOST_UNSTORED: usize = 64;

struct Arrived {
    asker: Asker,
    header: Header,
    request: Request,
    access: Access,
    /// Its gateway has given up by then.
    until: Instant,
}

struct Call {
    asker: Asker,
    header: Header,
    pattern: Option<String>,
}

struct Held {
    /// The last command that was sent before it.
    after: u64,
    answer: Answer,
}

/// The last request of a member.
struct Seen {
    boot: BootId,
    number: u64,
}

enum Stage {
    New,
    Claiming,
    Running(Coordinator),
    Damaged,
}

pub(super) struct Coordinating {
    of: StreamId,
    pub term: u64,
    token: u64,
    /// Another coordinator has claimed the records.
    pub is_replaced: bool,
    stage: Stage,
    seen: BTreeMap<MemberId, Seen>,
    arrived: VecDeque<Arrived>,
    calls: BTreeMap<Ticket, Call>,
    last_ticket: Ticket,
    unstored: BTreeSet<u64>,
    held: VecDeque<Held>,
    next_tick: Instant,
    next_report: Instant,
}

fn surrounded(of: StreamId, shared: &Shared, cluster: &Cluster, cx: &Cx, act: impl FnOnce(&Surroundings<'_>)) {
    let Some((meta, info)) = cluster.metadata().and_then(|meta| Some((meta, meta.queue(of.queue)?))) else { return };
    act(&Surroundings {
        now_ms: cx.now.0 / 1000,
        wall_ms: cluster.time.best_time_ms(cx),
        topic: &|name| shared.catalog.topic(meta, &info.vhost, name),
        is_deleted: &|stream| meta.was_declared(stream) && meta.queue(stream).is_none(),
    });
}

impl Coordinating {
    pub(super) fn new(of: StreamId, term: u64, cx: &mut Cx) -> Self {
        Self {
            of,
            term,
            token: cx.rng.next_u64(),
            is_replaced: false,
            stage: Stage::New,
            seen: BTreeMap::new(),
            arrived: VecDeque::new(),
            calls: BTreeMap::new(),
            last_ticket: 0,
            unstored: BTreeSet::new(),
            held: VecDeque::new(),
            next_tick: cx.now,
            next_report: cx.now,
        }
    }

    /// Who waits for a response.
    pub(super) fn askers(&self) -> impl Iterator<Item = Asker> {
        self.arrived.iter().map(|it| it.asker).chain(self.calls.values().map(|call| call.asker))
    }

    /// Returns false if the request is refused. One that arrives late or twice could undo a later commit.
    pub(super) fn take(&mut self, asker: Asker, Ask { boot, number, term, question, .. }: Ask, now: Instant) -> bool {
        let Question::Group { frame, access, .. } = question else { return false };
        let (Ok((header, request)), Ok(access)) = (Request::decode(frame), Access::decode(access)) else {
            return false;
        };
        if term != self.term || self.seen.get(&asker.member).is_some_and(|it| it.boot == boot && number <= it.number) {
            return false;
        }
        self.seen.insert(asker.member, Seen { boot, number });
        self.arrived.push_back(Arrived { asker, header, request, access, until: now + ANSWER_WITHIN });
        true
    }

    pub(super) fn stored(&mut self, number: u64, reply: &QueueReply) {
        self.is_replaced |= self.unstored.remove(&number) && *reply != QueueReply::Taken;
    }

    fn store(&mut self, changes: Vec<GroupChange>, shared: &mut Shared, clients: &mut Clients, cluster: &mut Cluster) {
        let (bytes, claims) = (changes.iter().map(GroupChange::about_bytes).sum(), matches!(self.stage, Stage::New));
        let command = QueueCommand::StoreGroups { queue: self.of.queue, token: self.token, claims, changes };
        let (sender, target) = (Sender::Coordinator(self.of.group), target_of(self.of, cluster));
        self.unstored.insert(shared.sent.send(sender, target, command, bytes, clients, cluster));
    }

    fn load(&self, cluster: &Cluster, cx: &mut Cx) -> Stage {
        let Some(machine) = machine_of(self.of.group, cluster) else { return Stage::Claiming };
        let loaded = Coordinator::load(machine.group_records(self.of.queue), cx.now.0 / 1000);
        loaded.map(Stage::Running).unwrap_or_else(|error| {
            let text = format!("Kafka's consumer groups are unavailable, since a record cannot be read: {error}");
            cx.event_about(self.of.group, Severity::Error, text);
            Stage::Damaged
        })
    }

    /// Returns true if anything was sent.
    pub(super) fn flush(
        &mut self,
        shared: &mut Shared,
        clients: &mut Clients,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> bool {
        if !cluster.lease_fresh(cx) || !cluster.registered() {
            return false;
        }
        match self.stage {
            Stage::New => {
                self.store(Vec::new(), shared, clients, cluster);
                self.stage = Stage::Claiming;
                return true;
            }
            Stage::Claiming if self.unstored.is_empty() => self.stage = self.load(cluster, cx),
            _ => {}
        }
        let groups::Output { changes, answers } = self.handle_arrived(shared, cluster, cx);
        let mut any = !changes.is_empty();
        let (mut changes, mut bytes) = (changes.into_iter().peekable(), 0);
        let mut part = Vec::new();
        while let Some(change) = changes.next() {
            bytes += change.about_bytes();
            part.push(change);
            if bytes >= MAX_BATCH_BYTES || changes.peek().is_none() {
                self.store(std::mem::take(&mut part), shared, clients, cluster);
                bytes = 0;
            }
        }
        let after = self.unstored.last().copied().unwrap_or(0);
        self.held.extend(answers.into_iter().map(|answer| Held { after, answer }));
        let is_stored = |held: &Held| self.unstored.first().is_none_or(|first| held.after < *first);
        while let Some(Held { answer, .. }) =
            self.held.pop_front_if(|it| is_stored(it) && may_answer(self.of.group, cluster, cx))
        {
            let Some(Call { asker, header, pattern }) = self.calls.remove(&answer.ticket) else { continue };
            let frame = answer.response.encode(&header).into_bytes().slice(4..);
            asker.tell(Finding::Group { frame, pattern }, cluster, cx);
            any = true;
        }
        any
    }

    fn handle_arrived(&mut self, shared: &Shared, cluster: &Cluster, cx: &mut Cx) -> groups::Output {
        let Stage::Running(coordinator) = &mut self.stage else { return groups::Output::default() };
        while let Some(Arrived { asker, header, request, access, .. }) =
            self.arrived.pop_front_if(|_| self.unstored.len() < MOST_UNSTORED)
        {
            self.last_ticket += 1;
            let pattern = match &request {
                Request::ConsumerGroupHeartbeat(request) => coordinator.pattern_of(request),
                _ => None,
            };
            let caller =
                Caller { ticket: self.last_ticket, header: &header, access: &access, random: cx.rng.next_u128() };
            surrounded(self.of, shared, cluster, cx, |around| coordinator.handle(&caller, request, around));
            self.calls.insert(self.last_ticket, Call { asker, header, pattern });
        }
        std::mem::take(&mut coordinator.output)
    }

    pub(super) fn tick(&mut self, shared: &Shared, cluster: &mut Cluster, cx: &mut Cx) {
        while let Some(late) = self.arrived.pop_front_if(|it| cx.now >= it.until) {
            late.asker.tell(Finding::Unavailable, cluster, cx);
        }
        let Stage::Running(coordinator) = &mut self.stage else { return };
        if cx.now >= self.next_tick && cluster.lease_fresh(cx) && self.arrived.is_empty() {
            self.next_tick = cx.now + TICK_EVERY;
            surrounded(self.of, shared, cluster, cx, |around| coordinator.tick(around));
        }
        if cx.now >= self.next_report {
            self.next_report = cx.now + REPORT_EVERY;
            report(self.of.group, coordinator, cluster, cx);
        }
    }
}
