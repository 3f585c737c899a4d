//! Creates a recovery point once a second: mutually consistent log positions of all Raft groups, to which the cluster
//! can be restored.
//!
//! See docs/internals/decisions.md, "Points ask members, not groups".
//!
//! | file | holds |
//! |---|---|
//! | `position_recorder` | each member's part: closes the effect barrier, and records what its replicas have reached |
//! | `position_table` | the positions of all members; each group's place, and whether it is behind |
//! | `member_latency` | which members are too slow to be asked |
//! | `schedule` | when the next attempt is made, and how long clients may wait for it |
//!
//! The leader of the metadata coordinates. It asks the members that it hears, except slow ones. Each closes its effect
//! barrier ([`crate::cluster::backup_effect_barrier`]), records its replicas' log positions (its *notes*), and answers.
//! With the last answer the coordinator takes its own notes, which is the time of the point, and lets the effect
//! barriers open. Then the members send their notes. A group's place is the highest index that one of them has applied.
//!
//! The cut is consistent because each effect barrier is closed from its member's notes until the time of the point. An
//! effect that left before that time is therefore in the notes of its sender, and what clients do because of a later
//! effect is in nobody's notes. A member that was not asked may still lead groups; `position_table` finds those.

mod member_latency;
mod position_recorder;
mod position_table;
mod schedule;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_archive::Cut;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion, planted_bug};

use crate::cluster::Cluster;
use crate::cluster::metadata::freshness_leases::first_round;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::io::Severity;
use crate::peer_protocol::recovery_points::{PointMessage, ReplicaPositions};
use member_latency::Latencies;
use position_recorder::PositionRecorder;
use position_table::PositionTable;
use schedule::PointSchedule;

/// An attempt is given up if the notes take longer. They may wait behind large frames.
const POSITIONS_WITHIN: Duration = Duration::from_secs(3);
/// The least time between two warnings about slow members, and between two resignations of a slow coordinator.
const REACTS_EVERY: Duration = Duration::from_secs(30);

/// A cut, and who can ship it.
#[derive(Clone, Debug)]
pub(crate) struct TakenCut {
    pub cut: Cut,
    /// For each group whose place differs from that in the previous cut, and for all in the first: see
    /// [`Points::holders`].
    pub holders: BTreeMap<RaftGroupId, Vec<MemberId>>,
}

#[derive(Default)]
pub(crate) struct Points {
    recorder: PositionRecorder,
    is_wanted: bool,
    /// Whether a backup or a hand-over waits for an exact point. A slow member is then asked if that can succeed.
    pub(super) needs_exact: bool,
    warns_from: Instant,
    resigns_from: Instant,
    /// The number of attempts that this process has made.
    attempts: u64,
    schedule: PointSchedule,
    /// Present while points are wanted and this member leads the metadata.
    coordination: Option<Coordination>,
}

#[derive(Default)]
struct Coordination {
    /// Of the metadata.
    term: u64,
    table: PositionTable,
    latencies: Latencies,
    attempt: Option<Attempt>,
    cuts: Vec<TakenCut>,
}

struct Attempt {
    number: u64,
    began: Instant,
    /// The phase fails at this time.
    until: Instant,
    /// With the coordinator.
    asked: BTreeSet<MemberId>,
    /// The members whose answers the phase lacks.
    awaited: BTreeSet<MemberId>,
    phase: Phase,
}

#[derive(Clone, Copy)]
enum Phase {
    Closing,
    /// All effect barriers are closed, and the coordinator has yet to apply the metadata up to `commit`.
    Closed {
        commit: u64,
    },
    /// The effect barriers are open, and the notes are on their way.
    Opened {
        time_ms: u64,
    },
}

impl Points {
    /// On the leader of the metadata: whether to make a point each second. Without, all that is known is forgotten.
    pub(crate) fn want(&mut self, is_wanted: bool) {
        self.is_wanted = is_wanted;
        if !is_wanted {
            self.coordination = None;
        }
    }

    /// Makes the next attempt as soon as is allowed. A cut that is under way may still come first.
    pub(crate) fn hurry(&mut self) {
        self.schedule.hurry();
    }

    /// The cuts since the last call, oldest first.
    pub(crate) fn take_cuts(&mut self) -> Vec<TakenCut> {
        self.coordination.as_mut().map(|own| std::mem::take(&mut own.cuts)).unwrap_or_default()
    }

    /// The members that are known to have applied a group up to its newest place: its leader first, partial replicas
    /// last. There may be none yet for a new group.
    pub(crate) fn holders(&self, group: RaftGroupId) -> Vec<MemberId> {
        self.coordination.as_ref().map(|own| own.table.holders(group)).unwrap_or_default()
    }

    pub(crate) fn message(&mut self, from: MemberId, message: PointMessage, cluster: &mut Cluster, cx: &mut Cx) {
        match message {
            PointMessage::Close { attempt, limit_ms, asked, known } => {
                if cluster.effect_barrier.pause(attempt, asked, schedule::allowed(limit_ms), cx.now) {
                    self.recorder.record_for_later(attempt, known, cluster, cx.now);
                    cluster.network.send(from, PeerMessage::Point(PointMessage::Closed { attempt }), cx);
                }
            }
            PointMessage::Open { attempt } => {
                let was_closed = cluster.effect_barrier.cut_pause_short(attempt, cx.now);
                if let Some(positions) = self.recorder.take(attempt) {
                    cluster.network.send(
                        from,
                        PeerMessage::Point(PointMessage::Positions { attempt, was_closed, notes: positions }),
                        cx,
                    );
                }
            }
            PointMessage::Closed { attempt } => {
                if let Some(own) = self.coordination.as_mut() {
                    own.latencies.responded(from, attempt, cx.now);
                }
                let own = self.coordination.as_mut().and_then(|own| own.attempt.as_mut());
                if let Some(own) = own.filter(|own| own.number == attempt && matches!(own.phase, Phase::Closing)) {
                    own.awaited.remove(&from);
                }
            }
            PointMessage::Positions { attempt, was_closed, notes: positions } => {
                self.positions_reported(from, attempt, was_closed, positions, cx)
            }
        }
    }

    fn positions_reported(
        &mut self,
        from: MemberId,
        number: u64,
        was_closed: bool,
        positions: ReplicaPositions,
        cx: &Cx,
    ) {
        let Some(own) = self.coordination.as_mut() else { return };
        let Some(attempt) = own.attempt.as_mut().filter(|attempt| attempt.number == number) else { return };
        if !matches!(attempt.phase, Phase::Opened { .. }) || !attempt.awaited.remove(&from) {
            return;
        }
        own.table.add(from, number, positions);
        planted_bug!(LateAnswerCounted => let was_closed = true);
        if !was_closed {
            self.schedule.failed(attempt.began, cx.now);
            own.attempt = None;
        }
    }

    /// Called in each round. Returns true if it has made a cut.
    pub(crate) fn drive(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        self.recorder.stop_if_unused(cluster, cx.now);
        let Some(term) = cluster.leaders.own_term(RaftGroupId::META).filter(|_| self.is_wanted) else {
            self.coordination = None;
            return false;
        };
        let own = self.coordination.take().filter(|own| own.term == term);
        let mut own = own.unwrap_or_else(|| Coordination { term, ..Coordination::default() });
        let cuts = own.cuts.len();
        let attempt = own.attempt.take().or_else(|| self.begin(&mut own, cluster, cx));
        own.attempt = attempt.and_then(|attempt| self.go_on(attempt, &mut own, cluster, cx));
        self.coordination.insert(own).cuts.len() > cuts
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let own = self.coordination.as_ref()?;
        Some(own.attempt.as_ref().map_or(self.schedule.next(), |attempt| attempt.until))
    }

    /// Those of the members `heard` that the next attempt does not ask. There is no point without a quorum of the
    /// metadata group, so one is always asked.
    fn left_out(
        &self,
        heard: &BTreeSet<MemberId>,
        own: &Coordination,
        cluster: &Cluster,
        now: Instant,
    ) -> BTreeSet<MemberId> {
        let voters: Vec<MemberId> = cluster.replicas.metadata_voters();
        let keeps_quorum = |out: &BTreeSet<MemberId>| {
            let is_asked =
                |member: MemberId| member == cluster.me() || (heard.contains(&member) && !out.contains(&member));
            voters.iter().filter(|it| is_asked(**it)).count() > voters.len() / 2
        };
        let slow = (!self.needs_exact).then(|| own.latencies.slow(heard, |member| own.table.may_need(member), now));
        slow.into_iter().chain([own.latencies.too_slow(heard, now)]).find(keeps_quorum).unwrap_or_default()
    }

    /// If several members seem too slow and none is quick, the slow one is probably the coordinator.
    fn resign_if_slow(&mut self, heard: &BTreeSet<MemberId>, own: &Coordination, cluster: &mut Cluster, cx: &mut Cx) {
        if heard.len() < 2 || cx.now < self.resigns_from || own.latencies.too_slow(heard, cx.now) != *heard {
            return;
        }
        if cluster.replicas.hosts_mut().is_some_and(|host| host.hand_over(RaftGroupId::META)) {
            self.resigns_from = cx.now + REACTS_EVERY;
            let text = "archive: all members respond too slowly for a point, so this one hands over the metadata group";
            cx.event(Severity::Warning, text.to_owned());
        }
    }

    fn warn_of(&mut self, left_out: &BTreeSet<MemberId>, cluster: &Cluster, cx: &mut Cx) {
        if !left_out.is_empty() && cx.now >= self.warns_from {
            self.warns_from = cx.now + REACTS_EVERY;
            let names: Vec<String> =
                left_out.iter().filter_map(|member| cluster.member_view().name_of(*member)).collect();
            let effect = "queues that they lead, or that need them for quorum, are behind";
            cx.event(
                Severity::Warning,
                format!("archive: points leave out slow members ({}); {effect}", names.join(", ")),
            );
        }
    }

    fn begin(&mut self, own: &mut Coordination, cluster: &mut Cluster, cx: &mut Cx) -> Option<Attempt> {
        if cx.now < self.schedule.next() {
            return None;
        }
        let is_known = cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::ARCHIVE);
        if !is_known || !cluster.time.clocks().were_compared() {
            self.schedule.postpone(cx.now);
            return None;
        }
        self.attempts += 1;
        let (number, limit) = (first_round(cluster.local.boot()) + self.attempts, self.schedule.begin(cx.now));
        let heard: BTreeSet<MemberId> =
            cluster.member_view().other_members().filter(|member| cluster.member_view().hears(*member)).collect();
        let left_out: BTreeSet<MemberId> = self.left_out(&heard, own, cluster, cx.now);
        self.warn_of(&left_out, cluster, cx);
        self.resign_if_slow(&heard, own, cluster, cx);
        let awaited: BTreeSet<MemberId> = &heard - &left_out;
        let asked: BTreeSet<MemberId> = awaited.iter().copied().chain([cluster.me()]).collect();
        for member in &heard {
            own.latencies.sent(*member, number, cx.now);
            let limit_ms: u64 = if left_out.contains(member) { 0 } else { limit.as_millis() as u64 };
            let asked: Vec<MemberId> = asked.iter().copied().collect();
            let close = PointMessage::Close { attempt: number, limit_ms, asked, known: own.table.known(*member) };
            cluster.network.send(*member, PeerMessage::Point(close), cx);
        }
        planted_bug!(LateAnswerCounted => let limit = POSITIONS_WITHIN);
        Some(Attempt { number, began: cx.now, until: cx.now + limit, asked, awaited, phase: Phase::Closing })
    }

    /// Returns the attempt unless it is over.
    fn go_on(
        &mut self,
        mut attempt: Attempt,
        own: &mut Coordination,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Option<Attempt> {
        let host = cluster.replicas.hosts()?;
        let (applied, committed) = (host.applied(RaftGroupId::META), host.commit(RaftGroupId::META));
        if matches!(attempt.phase, Phase::Closing) && attempt.awaited.is_empty() {
            attempt.phase = Phase::Closed { commit: committed };
        }
        // Followers may apply the metadata before their leader does. It must have caught up, because its machine says
        // which groups the cut has. A member that was not asked may have applied anything that is committed.
        let are_all_asked = || cluster.member_view().other_members().all(|member| attempt.asked.contains(&member));
        if let Phase::Closed { commit } = attempt.phase
            && cx.now < attempt.until
            && (applied == committed || (applied >= commit && are_all_asked()))
        {
            self.open(&mut attempt, &mut own.table, cluster, cx);
        }
        match attempt.phase {
            Phase::Opened { time_ms } if attempt.awaited.is_empty() => {
                self.schedule.succeeded();
                own.cuts.extend(own.table.cut(time_ms, &attempt.asked));
                None
            }
            Phase::Opened { .. } if cx.now >= attempt.until => {
                attempt.awaited.iter().for_each(|member| own.latencies.missed_positions(*member));
                None
            }
            Phase::Opened { .. } => {
                attempt.awaited.iter().all(|member| cluster.member_view().hears(*member)).then_some(attempt)
            }
            _ if cx.now < attempt.until => Some(attempt),
            _ => {
                self.schedule.failed(attempt.began, cx.now);
                None
            }
        }
    }

    /// This is the moment of the point, so the coordinator's own effect barrier need not close at all.
    fn open(&mut self, attempt: &mut Attempt, table: &mut PositionTable, cluster: &mut Cluster, cx: &mut Cx) {
        let (me, number) = (cluster.me(), attempt.number);
        table.add(me, number, self.recorder.record(number, table.known(me), cluster, cx.now));
        table.follow_metadata(cluster);
        attempt.awaited = attempt.asked.iter().copied().filter(|member| *member != me).collect();
        for member in &attempt.awaited {
            cluster.network.send(*member, PeerMessage::Point(PointMessage::Open { attempt: number }), cx);
        }
        self.schedule.paused(attempt.began, cx.now);
        cx.metrics.archive_pause_us = cx.now.since(attempt.began).as_micros() as u64;
        (attempt.phase, attempt.until) =
            (Phase::Opened { time_ms: cluster.time.best_time_ms(cx) }, cx.now + POSITIONS_WITHIN);
    }
}
