//! Gets the numbers of messages and consumers for a `queue.declare`: by a read from the queue's leader if that
//! overtakes nothing that the client may rely on, and otherwise by a command.
//!
//! See docs/internals/decisions.md, "Repeated declarations".

use std::collections::BTreeMap;

use holdfast_machines::ids::{MemberId, QueueId, RaftGroupId};
use holdfast_machines::queue::{Outcome, QueueCommand};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion, planted_bug};
use holdfast_session::ChannelId;

use crate::clients::commands::{Commands, QueueSequence};
use crate::clients::consumers::place_of;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::command_waiters::{Continuation, Tracked, Waiter};
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::queue_counts::{CountMessage, CountQuery};

/// A read is never repeated. After this time, a command takes its place.
const READ_WITHIN: Duration = Duration::from_millis(500);
/// Leaders look at each waiting read in each round.
const MAX_READS: usize = 256;
/// Each read looks at all commands that it overtakes.
const MAX_OVERTAKEN: usize = 1024;

pub(in crate::clients) struct CountRequest {
    pub(in crate::clients) conn: ConnId,
    pub(in crate::clients) channel: ChannelId,
    pub(in crate::clients) group: RaftGroupId,
    pub(in crate::clients) queue: QueueId,
    pub(in crate::clients) continuation: Continuation,
}

/// The reads that wait for their leaders.
#[derive(Default)]
pub(in crate::clients) struct CountReads {
    last_number: u64,
    /// By number, each with its deadline.
    waiting: BTreeMap<u64, (CountRequest, Instant)>,
}

impl CountReads {
    pub(in crate::clients) fn take(&mut self, number: u64) -> Option<CountRequest> {
        self.waiting.remove(&number).map(|(request, _)| request)
    }

    pub(in crate::clients) fn take_overdue(&mut self, now: Instant) -> Option<CountRequest> {
        self.waiting.first_entry().filter(|first| first.get().1 <= now).map(|first| first.remove().0)
    }
}

impl Commands {
    pub(in crate::clients) fn count(&mut self, request: CountRequest, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(leader) = self.leader_to_read(&request, cluster).filter(|_| cluster.read_budget.take()) else {
            return self.count_by_command(request, cluster);
        };
        let CountRequest { group, queue, .. } = request;
        let confirmed = self.sequences.get(group).map_or(0, |sequence| sequence.unconfirmed().start - 1);
        self.count_reads.last_number += 1;
        let query =
            CountQuery { boot: cluster.local.boot(), number: self.count_reads.last_number, group, queue, confirmed };
        self.count_reads.waiting.insert(query.number, (request, cx.now + READ_WITHIN));
        cluster.network.send_or_take(leader, PeerMessage::Count(CountMessage::Ask { query }), cx);
    }

    pub(in crate::clients) fn count_by_command(&mut self, request: CountRequest, cluster: &mut Cluster) {
        let CountRequest { conn, channel, group, queue, continuation } = request;
        self.ask(group, QueueCommand::Stat { queue }, Waiter::Call { conn, channel, continuation }, cluster);
    }

    /// `None` also for transient queues, whose commands are as cheap as reads.
    fn leader_to_read(&self, request: &CountRequest, cluster: &Cluster) -> Option<MemberId> {
        let ((leader, _), meta) = (cluster.leaders.announced(request.group)?, cluster.metadata()?);
        let is_worth_asking = leader == cluster.me()
            || (meta.version() >= MachineVersion::COUNT_READS
                && cluster.network.peers.is_direct(leader)
                && !meta.expires_when_unused(request.queue));
        let is_in_order = !self.waits_for_leader(request.group, cluster)
            && self.sequences.get(request.group).is_none_or(|sequence| may_overtake(request.conn, sequence));
        (is_worth_asking && is_in_order && self.count_reads.waiting.len() < MAX_READS).then_some(leader)
    }
}

/// A read overtakes only the steady traffic of other connections, and no publish whose sender cannot wait for it.
fn may_overtake(reader: ConnId, sequence: &QueueSequence) -> bool {
    let mut commands = sequence.unconfirmed_commands();
    commands.len() <= MAX_OVERTAKEN
        && commands.all(|(command, tracked)| match (command, tracked) {
            (_, Some(Tracked::Publish { conn, confirm, .. })) => {
                planted_bug!(RedeclareOvertakesPublishes => return true);
                *confirm && *conn != reader
            }
            (
                QueueCommand::Settle { consumer, outcome: Outcome::Ack, .. } | QueueCommand::Credit { consumer, .. },
                _,
            ) => place_of(consumer).0 != reader,
            _ => matches!(command, QueueCommand::Stat { .. }),
        })
}
