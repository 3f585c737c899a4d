//! Asks the other members for their clocks, has them compared ([`super::clocks`]), and reports those that are off.

use holdfast_queue::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_queue::ids::{BootId, MemberId};
use holdfast_queue::meta::Standing;
use holdfast_queue::time::{Duration, Instant};
use holdfast_queue::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cluster::clocks::{CLOCK_TOLERANCE_MS, Clock};
use crate::cluster::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::seam::Severity;

const ASK_EVERY: Duration = Duration::from_millis(500);

/// Asks a member for its clock. The answer repeats the question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockQuestion {
    pub boot: BootId,
    /// By the monotonic clock of that boot.
    pub asked: Instant,
}

impl Codec for ClockQuestion {
    fn encode(&self, out: &mut Writer) {
        self.boot.encode(out);
        self.asked.0.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self { boot: Codec::decode(input)?, asked: Instant(Codec::decode(input)?) })
    }
}

#[derive(Default)]
pub(super) struct Timekeeping {
    next_question: Instant,
    /// Whether the log says that this member's clock is off.
    is_off: bool,
}

impl Cx {
    fn own_clock(&self) -> Clock {
        Clock::showing(self.wall_ms, self.wall_read)
    }
}

fn in_words(offset_ms: i64) -> String {
    format!("{:.1} s {}", offset_ms.abs() as f64 / 1000.0, if offset_ms > 0 { "ahead" } else { "behind" })
}

impl Cluster {
    /// The agreed time, or else that of the earliest clock. Until the clocks were compared, this is 0, which leaves the
    /// time of a group as it is.
    pub(crate) fn best_time_ms(&self, cx: &Cx) -> u64 {
        self.clocks.agreed_ms(cx.now).or(self.clocks.earliest_ms(cx.now)).unwrap_or_default()
    }

    /// The agreed time, unless any member's clock contradicts it.
    pub(crate) fn undisputed_time_ms(&self, cx: &Cx) -> Option<u64> {
        self.clocks.agreed_ms(cx.now).filter(|_| self.clocks.are_all_right(cx.own_clock(), cx.now))
    }

    /// Tells whether both builds know the question. It is also asked before the cluster has the version, since a member
    /// needs the time from its start on, and its metadata may be old then.
    fn can_ask(&self, member: MemberId, cx: &Cx) -> bool {
        let needed = MachineVersion::AGREED_TIME;
        let is_known = self.peers.get(member).is_some_and(|peer| peer.supports >= needed)
            || self.metadata().is_some_and(|meta| meta.version() >= needed);
        is_known && cx.config.supports >= needed
    }

    pub(super) fn ask_for_clock(&mut self, member: MemberId, cx: &mut Cx) {
        if self.can_ask(member, cx) {
            self.send(member, PeerMessage::AskClock(ClockQuestion { boot: self.boot, asked: cx.now }), cx);
        }
    }

    pub(crate) fn clock_asked(&mut self, from: MemberId, question: ClockQuestion, cx: &mut Cx) {
        let (wall_ms, agreed_ms) = (cx.own_clock().time_ms(cx.now), self.clocks.agreed_ms(cx.now));
        self.send(from, PeerMessage::Clock { question, wall_ms, agreed_ms }, cx);
    }

    pub(crate) fn clock_told(
        &mut self,
        from: MemberId,
        question: ClockQuestion,
        wall_ms: u64,
        agreed_ms: Option<u64>,
        cx: &Cx,
    ) {
        if question.boot == self.boot {
            self.clocks.read(from, wall_ms, agreed_ms, question.asked, cx.now);
        }
    }

    pub(crate) fn tick_clocks(&mut self, cx: &mut Cx) {
        self.compare_clocks(cx);
        if cx.now < self.timekeeping.next_question {
            return;
        }
        self.timekeeping.next_question = cx.now + ASK_EVERY;
        let heard = self.peers.iter().filter(|(_, peer)| !peer.suspected).map(|(member, _)| member);
        for member in heard.collect::<Vec<_>>() {
            self.ask_for_clock(member, cx);
        }
        self.log_own_clock(cx);
    }

    /// Compares the clocks for the first time, as soon as the members that are linked have answered. Queues wait for
    /// this.
    pub(crate) fn begin_to_compare_clocks(&mut self, cx: &mut Cx) {
        if !self.clocks.were_compared() {
            self.compare_clocks(cx);
        }
    }

    /// This needs fresh metadata. In old ones, a member of a cluster that has grown would find itself alone, and trust
    /// its own clock.
    fn compare_clocks(&mut self, cx: &mut Cx) {
        let Some(meta) = self.metadata().filter(|_| self.lease_fresh(cx)) else { return };
        let counted = meta.members().filter(|(_, info)| !matches!(info.standing, Standing::Replaced { .. }));
        let members: Vec<MemberId> = counted.map(|(member, _)| member).collect();
        let is_awaited = |member: &MemberId| {
            self.peers.is_direct(*member) && self.can_ask(*member, cx) && !self.clocks.has_answered(*member)
        };
        // Members that have yet to join count too, so that a founder does not trust its own clock.
        let count = members.len().max(meta.cluster().map_or(0, |cluster| cluster.expected.len()));
        if !self.clocks.were_compared() && members.iter().any(is_awaited) {
            return;
        }
        self.clocks.keep_only(|member| members.contains(&member));
        if let Some(by_ms) = self.clocks.compare(cx.own_clock(), count, cx.now) {
            let text = format!(
                "the clocks of most members are {}: the time of queues follows them. See whether they are right",
                in_words(by_ms)
            );
            cx.event(Severity::Warning, text);
        }
    }

    fn log_own_clock(&mut self, cx: &mut Cx) {
        let offset_ms = self.clocks.own_offset_ms(cx.own_clock(), cx.now);
        let is_off = offset_ms.unsigned_abs() > CLOCK_TOLERANCE_MS;
        match (std::mem::replace(&mut self.timekeeping.is_off, is_off), is_off) {
            (false, true) => {
                let text = format!(
                    "this member's clock is {}, compared with the other members: check the time service of its node",
                    in_words(offset_ms)
                );
                cx.event(Severity::Warning, text);
            }
            (true, false) => cx.event(Severity::Info, "this member's clock is no longer off".into()),
            _ => {}
        }
    }

    /// How far the clock of each member is ahead, in milliseconds, by the member's name. Members whose clocks are not
    /// known are left out.
    pub(crate) fn clock_offsets_ms(&self, cx: &Cx) -> Vec<(String, i64)> {
        let own = (self.me(), self.clocks.own_offset_ms(cx.own_clock(), cx.now));
        let all = self.clocks.offsets_ms(cx.own_clock(), cx.now).chain([own]);
        all.filter_map(|(member, offset_ms)| Some((self.name_of(member)?, offset_ms))).collect()
    }

    pub(crate) fn count_clocks(&self, metrics: &mut Metrics, cx: &Cx) {
        metrics.clock_offset_ms = self.clocks.own_offset_ms(cx.own_clock(), cx.now);
        metrics.has_agreed_time = self.clocks.agreed_ms(cx.now).is_some();
    }
}
