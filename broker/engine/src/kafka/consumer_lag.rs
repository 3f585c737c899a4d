//! Tracks the lag of Kafka consumer groups: the group coordinator reports their committed offsets to each partition's
//! leader.
//!
//! The reports are not replicated. The leader lists the groups beside the stream's named consumers.

use std::collections::BTreeMap;

use holdfast_kafka::groups::Coordinator;
use holdfast_machines::ids::{ConsumerId, MemberId, QueueId, RaftGroupId};
use holdfast_machines::queue::{MAX_NAMES, NamedConsumer, Stream};
use holdfast_machines::time::{Duration, Instant};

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
    until: Instant,
}

/// The last report of each coordinator.
#[derive(Default)]
pub(crate) struct ConsumerGroupLags(BTreeMap<RaftGroupId, Report>);

pub(super) fn report(of: RaftGroupId, coordinator: &Coordinator, cluster: &mut Cluster, cx: &mut Cx) {
    let mut reports: BTreeMap<MemberId, Positions> = BTreeMap::new();
    for it in coordinator.positions() {
        let Some(leader) = cluster.metadata().and_then(|meta| leader_of(group_of(meta, it.stream)?, cluster)) else {
            continue;
        };
        let position =
            ConsumerGroupPosition { group: it.group.to_owned(), offset: it.offset, has_members: it.members > 0 };
        reports.entry(leader.member).or_default().entry(it.stream).or_default().push(position);
    }
    for (member, positions) in reports {
        cluster.network.send_or_take(member, PeerMessage::Kafka(KafkaMessage::Positions { of, positions }.into()), cx);
    }
}

impl ConsumerGroupLags {
    pub(super) fn reported(&mut self, of: RaftGroupId, positions: Positions, now: Instant) {
        self.0.insert(of, Report { positions, until: now + KEPT_FOR });
    }

    pub(super) fn tick(&mut self, now: Instant) {
        self.0.retain(|_, report| now < report.until);
    }

    /// The named consumers of a stream that is led here, and then its groups.
    pub(crate) fn consumers_of(&self, queue: QueueId, stream: &Stream) -> impl Iterator<Item = NamedConsumer> {
        let positions =
            self.0.values().filter_map(move |report| report.positions.get(&queue)).flatten().take(MAX_NAMES);
        let groups = positions.map(|it| NamedConsumer {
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
