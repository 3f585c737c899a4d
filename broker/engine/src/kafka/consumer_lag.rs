//! Tracks the lag of Kafka consumer groups: the group coordinator reports their committed offsets to each partition's
//! replicas.
//!
//! The reports are not replicated. The leader lists the groups beside the stream's named consumers.

use std::collections::BTreeMap;

use holdfast_kafka::groups::Coordinator;
use holdfast_machines::ids::{ConsumerId, MemberId, QueueId, RaftGroupId};
use holdfast_machines::queue::{MAX_NAMES, NamedConsumer, Stream};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use super::pending_queries::leader_of;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::peer_protocol::kafka::{ConsumerGroupPosition, KafkaMessage, Positions};
use crate::peer_protocol::raft_group_ids::group_of;

/// Marks the names of groups.
pub const PREFIX: &str = "kafka:";
/// Marks the names of other consumers that would look like those of groups.
const NOT_A_GROUP: &str = "amqp:";
pub(super) const REPORT_EVERY: Duration = Duration::from_secs(5);
const KEPT_FOR: Duration = Duration::from_secs(12);

struct Report {
    positions: Positions,
    committed_ms: BTreeMap<String, u64>,
    until: Instant,
}

/// Where a group is in one partition.
pub(crate) struct GroupPosition<'a> {
    pub(crate) group: &'a str,
    pub(crate) offset: u64,
    pub(crate) has_members: bool,
    /// When the group last committed, by the wall clock; 0 if that is not known.
    pub(crate) committed_ms: u64,
}

/// The last report of each coordinator.
#[derive(Default)]
pub(crate) struct ConsumerGroupLags(BTreeMap<RaftGroupId, Report>);

pub(super) fn report(of: RaftGroupId, coordinator: &Coordinator, cluster: &mut Cluster, cx: &mut Cx) {
    let Some(meta) = cluster.metadata() else { return };
    let is_dated = meta.version() >= MachineVersion::FINDINGS;
    let mut reports: BTreeMap<MemberId, (Positions, BTreeMap<String, u64>)> = BTreeMap::new();
    for it in coordinator.positions() {
        let Some(group) = group_of(meta, it.stream) else { continue };
        let leader = leader_of(group, cluster).map(|leader| leader.member);
        let replicas = meta.group(group).into_iter().flat_map(|info| &info.voters).map(|replica| replica.member);
        let is_told = |member: MemberId| member == cluster.me() || cluster.member_view().hears(member);
        let followers = replicas.filter(|member| is_dated && Some(*member) != leader && is_told(*member));
        for member in leader.into_iter().chain(followers) {
            let (positions, committed_ms) = reports.entry(member).or_default();
            let position =
                ConsumerGroupPosition { group: it.group.to_owned(), offset: it.offset, has_members: it.members > 0 };
            positions.entry(it.stream).or_default().push(position);
            let last_ms = committed_ms.entry(it.group.to_owned()).or_default();
            *last_ms = it.committed_ms.max(*last_ms);
        }
    }
    for (member, (positions, committed_ms)) in reports {
        let message = match is_dated {
            true => KafkaMessage::DatedPositions { of, positions, committed_ms },
            false => KafkaMessage::Positions { of, positions },
        };
        cluster.network.send_or_take(member, PeerMessage::Kafka(message.into()), cx);
    }
}

impl ConsumerGroupLags {
    pub(super) fn reported(
        &mut self,
        of: RaftGroupId,
        positions: Positions,
        committed_ms: BTreeMap<String, u64>,
        now: Instant,
    ) {
        self.0.insert(of, Report { positions, committed_ms, until: now + KEPT_FOR });
    }

    /// The groups of a partition with a replica here.
    pub(crate) fn groups_of(&self, queue: QueueId) -> impl Iterator<Item = GroupPosition<'_>> {
        let positions = self.0.values().flat_map(move |report| {
            report.positions.get(&queue).into_iter().flatten().map(|it| GroupPosition {
                group: &it.group,
                offset: it.offset,
                has_members: it.has_members,
                committed_ms: report.committed_ms.get(&it.group).copied().unwrap_or(0),
            })
        });
        positions.take(MAX_NAMES)
    }

    pub(super) fn tick(&mut self, now: Instant) {
        self.0.retain(|_, report| now < report.until);
    }

    /// The named consumers of a stream that is led here, and then its groups.
    pub(crate) fn consumers_of(&self, queue: QueueId, stream: &Stream) -> impl Iterator<Item = NamedConsumer> {
        let groups = self.groups_of(queue).map(|it| NamedConsumer {
            name: format!("{PREFIX}{}", it.group),
            offset: it.offset,
            lag: stream.lag_from(it.offset),
            active: it.has_members.then(ConsumerId::default),
            waiting: 0,
        });
        stream.named_consumers().map(|it| NamedConsumer { name: shown_name(it.name), ..it }).chain(groups)
    }
}

/// A name that has the mark already gets another one, since two metrics must not have the same labels.
fn needs_mark(name: &str) -> bool {
    name.trim_start_matches(NOT_A_GROUP).starts_with(PREFIX)
}

/// Any reader of a stream chooses its own name, so none may be shown under that of a group.
fn shown_name(stored: String) -> String {
    if needs_mark(&stored) { format!("{NOT_A_GROUP}{stored}") } else { stored }
}

/// The name under which the offset of a consumer with this shown name is stored.
pub(crate) fn stored_name(shown: &str) -> &str {
    shown.strip_prefix(NOT_A_GROUP).filter(|rest| needs_mark(rest)).unwrap_or(shown)
}
