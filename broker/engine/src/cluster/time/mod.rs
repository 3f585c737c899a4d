//! Compares the members' clocks to agree on a cluster-wide time and to report clock skew.
//!
//! This file polls the other members, and [`clocks`] does the comparison.

pub(crate) mod clocks;

use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::{BootId, MemberId};
use holdfast_machines::meta::{MemberLifecycle, MetaMachine};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cluster::membership::local_identity::LocalMember;
use crate::cluster::membership::member_list::MemberView;
use crate::cluster::metadata::freshness::Freshness;
use crate::cluster::network::Network;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::network::peers::Peers;
use crate::cluster::time::clocks::{CLOCK_TOLERANCE_MS, Clock, Clocks};
use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::io::Severity;

const ASK_EVERY: Duration = Duration::from_millis(500);

/// Asks a member for its clock. The answer repeats the question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockQuery {
    pub boot: BootId,
    /// By the monotonic clock of that boot.
    pub asked: Instant,
}

impl Codec for ClockQuery {
    fn encode(&self, out: &mut Writer) {
        self.boot.encode(out);
        self.asked.0.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self { boot: Codec::decode(input)?, asked: Instant(Codec::decode(input)?) })
    }
}

#[derive(Default)]
pub(crate) struct ClockMonitor {
    clocks: Clocks,
    next_query: Instant,
    /// Whether the log says that this member's clock is off.
    is_off: bool,
}

impl ClockMonitor {
    pub(crate) fn clocks(&self) -> &Clocks {
        &self.clocks
    }

    /// The agreed time, or else that of the earliest clock. Until the clocks were compared, this is 0, which leaves the
    /// time of a group as it is.
    pub(crate) fn best_time_ms(&self, cx: &Cx) -> u64 {
        self.clocks.agreed_ms(cx.now).or(self.clocks.earliest_ms(cx.now)).unwrap_or_default()
    }

    /// The agreed time, unless any member's clock contradicts it.
    pub(crate) fn undisputed_time_ms(&self, cx: &Cx) -> Option<u64> {
        self.clocks.agreed_ms(cx.now).filter(|_| self.clocks.are_all_right(cx.own_clock(), cx.now))
    }

    pub(crate) fn handle_clock_query(&self, from: MemberId, question: ClockQuery, network: &mut Network, cx: &mut Cx) {
        let (wall_ms, agreed_ms) = (cx.own_clock().time_ms(cx.now), self.clocks.agreed_ms(cx.now));
        network.send(from, PeerMessage::Clock { query: question, wall_ms, agreed_ms }, cx);
    }

    pub(crate) fn handle_clock_response(
        &mut self,
        from: MemberId,
        question: ClockQuery,
        wall_ms: u64,
        agreed_ms: Option<u64>,
        local: &LocalMember,
        cx: &Cx,
    ) {
        if question.boot == local.boot() {
            self.clocks.read(from, wall_ms, agreed_ms, question.asked, cx.now);
        }
    }

    /// This needs fresh metadata. In old ones, a member of a cluster that has grown would find itself alone, and trust
    /// its own clock.
    fn compare_clocks(&mut self, metadata: Option<&MetaMachine>, peers: &Peers, freshness: &Freshness, cx: &mut Cx) {
        let Some(meta) = metadata.filter(|_| freshness.lease_fresh(cx)) else { return };
        let counted = meta.members().filter(|(_, info)| !matches!(info.lifecycle, MemberLifecycle::Replaced { .. }));
        let members: Vec<MemberId> = counted.map(|(member, _)| member).collect();
        let is_awaited = |member: &MemberId| {
            peers.is_direct(*member) && can_ask(*member, metadata, peers, cx) && !self.clocks.has_answered(*member)
        };
        // Members that have yet to join count too, so that a bootstrap member does not trust its own clock.
        let count = members.len().max(meta.cluster().map_or(0, |cluster| cluster.expected.len()));
        if !self.clocks.were_compared() && members.iter().any(is_awaited) {
            return;
        }
        self.clocks.keep_only(|member| members.contains(&member));
        if let Some(by_ms) = self.clocks.compare(cx.own_clock(), count, cx.now) {
            let text = format!(
                "the clocks of most members are {}: queue timers follow them. Check the time service of their nodes",
                in_words(by_ms)
            );
            cx.event(Severity::Warning, text);
        }
    }

    fn log_own_clock(&mut self, cx: &mut Cx) {
        let offset_ms = self.clocks.own_offset_ms(cx.own_clock(), cx.now);
        let is_off = offset_ms.unsigned_abs() > CLOCK_TOLERANCE_MS;
        match (std::mem::replace(&mut self.is_off, is_off), is_off) {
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
    pub(crate) fn clock_offsets_ms(&self, member_view: MemberView<'_>, cx: &Cx) -> Vec<(String, i64)> {
        let own = (member_view.me, self.clocks.own_offset_ms(cx.own_clock(), cx.now));
        let all = self.clocks.offsets_ms(cx.own_clock(), cx.now).chain([own]);
        all.filter_map(|(member, offset_ms)| Some((member_view.name_of(member)?, offset_ms))).collect()
    }

    pub(crate) fn count_clocks(&self, metrics: &mut Metrics, cx: &Cx) {
        metrics.clock_offset_ms = self.clocks.own_offset_ms(cx.own_clock(), cx.now);
        metrics.has_agreed_time = self.clocks.agreed_ms(cx.now).is_some();
    }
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
    pub(crate) fn tick_clocks(&mut self, cx: &mut Cx) {
        self.time.compare_clocks(self.replicas.metadata(), &self.network.peers, &self.freshness, cx);
        if cx.now < self.time.next_query {
            return;
        }
        self.time.next_query = cx.now + ASK_EVERY;
        let heard = self.network.peers.iter().filter(|(_, peer)| !peer.suspected).map(|(member, _)| member);
        for member in heard.collect::<Vec<_>>() {
            ask_for_clock(member, self.replicas.metadata(), &self.local, &mut self.network, cx);
        }
        self.time.log_own_clock(cx);
    }

    /// Compares the clocks for the first time, as soon as the members that are linked have answered. Queues wait for
    /// this.
    pub(crate) fn begin_to_compare_clocks(&mut self, cx: &mut Cx) {
        if !self.time.clocks.were_compared() {
            self.time.compare_clocks(self.replicas.metadata(), &self.network.peers, &self.freshness, cx);
        }
    }
}

/// Tells whether both builds know the question. It is also asked before the cluster has the version, since a member
/// needs the time from its start on, and its metadata may be old then.
fn can_ask(member: MemberId, metadata: Option<&MetaMachine>, peers: &Peers, cx: &Cx) -> bool {
    let needed = MachineVersion::AGREED_TIME;
    let is_known = peers.get(member).is_some_and(|peer| peer.supports >= needed)
        || metadata.is_some_and(|meta| meta.version() >= needed);
    is_known && cx.config.supports >= needed
}

pub(super) fn ask_for_clock(
    member: MemberId,
    metadata: Option<&MetaMachine>,
    local: &LocalMember,
    network: &mut Network,
    cx: &mut Cx,
) {
    if can_ask(member, metadata, &network.peers, cx) {
        network.send(member, PeerMessage::AskClock(ClockQuery { boot: local.boot(), asked: cx.now }), cx);
    }
}
