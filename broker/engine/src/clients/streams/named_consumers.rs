//! Tracks and stores the offsets of stream consumers that have a name, so that they can resume where they stopped.
//!
//! This runs on the member that the client is connected to. The stream's Raft group makes one consumer of a name active
//! at a time, and a consumer reads only during that period, its *epoch*. Its stored offset is the lowest one that is
//! not settled.

use std::collections::BTreeMap;

use holdfast_machines::ids::ConsumerId;
use holdfast_machines::planted_bug;
use holdfast_machines::queue::QueueCommand;
use holdfast_machines::time::Duration;
use holdfast_session::{ChannelId, Outcome, Settle};

use super::StreamReaderId;
use crate::clients::consumers::place_of;
use crate::clients::{Commands, Connections, Streams};
use crate::cluster::Cluster;
use crate::command_waiters::Tracked;
use crate::cx::Cx;
use crate::io::ConnId;

/// Offsets are also stored before each synchronous reply on the channel, and at its end.
const STORE_EVERY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Role {
    #[default]
    Waiting,
    Active,
    /// The turn ends once the client has settled its deliveries.
    GivingWay,
}

/// A message that a named consumer gets.
#[derive(Clone, Copy, Debug)]
pub(super) struct DeliveryAttempt {
    pub offset: u64,
    /// How often the client has requeued it.
    pub returns: u32,
}

/// Deliveries with consecutive numbers and offsets.
#[derive(Clone, Copy, Debug)]
struct Run {
    first: DeliveryAttempt,
    count: u64,
}

/// Makes the message with this key the first of its run.
fn split_at(runs: &mut BTreeMap<u64, Run>, key: u64) {
    if let Some((first, run)) = runs.range_mut(..key).next_back()
        && key - first < run.count
    {
        let kept = key - first;
        let rest =
            Run { first: DeliveryAttempt { offset: run.first.offset + kept, ..run.first }, count: run.count - kept };
        run.count = kept;
        runs.insert(key, rest);
    }
}

#[derive(Debug, Default)]
pub(super) struct NamedReader {
    pub name: String,
    pub role: Role,
    /// The number of the present or last turn.
    epoch: Option<u64>,
    /// The offset that the group has, or was sent.
    stored: u64,
    /// The unsettled deliveries of this turn, by the number of the first of each run.
    delivered: BTreeMap<u64, Run>,
    /// The messages that the client has requeued and not got again, by the first offset of each run.
    requeued: BTreeMap<u64, Run>,
    #[cfg(feature = "mutants")]
    highest_ack: super::planted_bugs::HighestAck,
}

impl NamedReader {
    pub(super) fn new(name: String) -> NamedReader {
        NamedReader { name, ..NamedReader::default() }
    }

    pub(super) fn delivered(&mut self, number: u64, attempt: DeliveryAttempt) {
        if let Some((first, run)) = self.delivered.iter_mut().next_back()
            && first + run.count == number
            && run.first.offset + run.count == attempt.offset
            && run.first.returns == attempt.returns
        {
            run.count += 1;
        } else {
            self.delivered.insert(number, Run { first: attempt, count: 1 });
        }
    }

    pub(super) fn settled(&mut self, settle: &Settle) {
        split_at(&mut self.delivered, settle.first);
        split_at(&mut self.delivered, settle.last.saturating_add(1));
        for (_, Run { first, count }) in self.delivered.extract_if(settle.first..=settle.last, |_, _| true) {
            planted_bug!(HighestAckStored => self.highest_ack.record(settle.outcome, first.offset + count));
            let again = |returns| Run { first: DeliveryAttempt { returns, ..first }, count };
            match settle.outcome {
                Outcome::Requeue | Outcome::Nack | Outcome::Delay { has_failed: true, .. } => {
                    self.requeued.insert(first.offset, again(first.returns.saturating_add(1)));
                }
                Outcome::Return | Outcome::Release | Outcome::Delay { .. } | Outcome::Detach => {
                    self.requeued.insert(first.offset, again(first.returns));
                }
                Outcome::Ack | Outcome::Sent | Outcome::Reject => {}
            }
        }
    }

    /// The number of records that it keeps.
    pub(super) fn runs(&self) -> usize {
        self.delivered.len() + self.requeued.len()
    }

    /// The message that must be delivered before any new one.
    pub(super) fn next_requeued(&self) -> Option<DeliveryAttempt> {
        self.requeued.first_key_value().map(|(_, run)| run.first)
    }

    pub(super) fn forget_requeued(&mut self, offset: u64) {
        split_at(&mut self.requeued, offset + 1);
        self.requeued.remove(&offset);
    }

    /// `next` is the offset of the reader's cursor.
    fn lowest_unsettled(&self, next: u64) -> u64 {
        planted_bug!(HighestAckStored => return self.highest_ack.next_offset.max(self.stored));
        let delivered = self.delivered.values().map(|run| run.first.offset);
        delivered.chain(self.requeued.keys().next().copied()).fold(next, u64::min)
    }
}

impl Streams {
    /// Called when the group tells a consumer of its turn, which begins at the offset `stored`. A new leader repeats
    /// that. A reset of the stored offset begins a new turn.
    pub(crate) fn epoch_announced(&mut self, id: ConsumerId, consumer_epoch: u64, stored: u64, ends: bool) {
        let Some(reader) = self.readers.get_mut(&id) else { return };
        let (Some(named), Some(cursor)) = (&mut reader.named, &mut reader.cursor) else { return };
        if named.epoch < Some(consumer_epoch) {
            **named = NamedReader {
                role: Role::Active,
                epoch: Some(consumer_epoch),
                stored,
                ..NamedReader::new(named.name.clone())
            };
            // Whatever time this consumer has asked for, the name may not have settled earlier messages.
            (cursor.next, cursor.too_early) = (stored, None);
        }
        // After a recovery, the group may know the turn by an earlier number.
        if ends && named.role == Role::Active {
            named.role = Role::GivingWay;
        }
        self.source.ready_readers.wake(StreamReaderId::Consumer(id));
    }

    /// Sends the offset of a named consumer to its group, if it has changed. Later replies on the channel wait for it
    /// as for a settlement. With `release`, this ends the consumer's turn.
    pub(super) fn store_offset(
        &mut self,
        id: ConsumerId,
        release: bool,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
    ) {
        let Some(reader) = self.readers.get_mut(&id) else { return };
        let (Some(named), Some(cursor)) = (&mut reader.named, &reader.cursor) else { return };
        let Some(consumer_epoch) = named.epoch.filter(|_| named.role != Role::Waiting) else { return };
        let (stream, offset) = (reader.stream, named.lowest_unsettled(cursor.next));
        if release {
            named.role = Role::Waiting;
        } else if offset == named.stored {
            return;
        }
        named.stored = offset;
        let (conn, channel) = place_of(&id);
        let open = connections.connected.get_mut(&conn).and_then(|client| client.channels.get_mut(&channel));
        // Without a sequence, the group does not exist any more.
        let Some(open) = open.filter(|_| commands.sequences.contains(stream.group)) else { return };
        let tracked = Tracked::Settle { conn, channel, number: open.settles.begin(1) };
        let command =
            QueueCommand::StoreOffset { queue: stream.queue, consumer: id, epoch: consumer_epoch, offset, release };
        commands.track(stream.group, command, 64, tracked, 0, cluster);
    }

    /// Stores the offsets of a channel's named consumers.
    pub(crate) fn store_offsets(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
    ) {
        for id in self.readers_of(conn, channel, connections) {
            self.store_offset(id, false, connections, commands, cluster);
        }
    }

    pub(super) fn tick_stored_offsets(
        &mut self,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        if cx.now < self.store_at {
            return;
        }
        self.store_at = cx.now + STORE_EVERY;
        let named = self.readers.iter().filter(|(_, reader)| reader.named.is_some());
        for id in named.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.store_offset(id, false, connections, commands, cluster);
        }
    }
}
