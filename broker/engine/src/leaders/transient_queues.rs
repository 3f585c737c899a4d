//! Runs transient queues, which live only in the memory of the member that declared them, without Raft.
//!
//! They share one queue state machine. To the rest of the member, they look like a Raft group that is always led here,
//! but commands are applied at once. See docs/internals/decisions.md, "Transient queues without Raft".

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_machines::codec::{Batch, Codec, Entry, EntryBuilder, Message, message_at};
use holdfast_machines::ids::{BootId, MessageRef};
use holdfast_machines::meta::Placement;
use holdfast_machines::queue::{QueueCommand, QueueEffect, QueueMachine};
use holdfast_machines::time::{Duration, Instant, Stamp};
use holdfast_machines::{ApplyMeta, Machine, invariant};

use crate::amqp::routing_headers::detached;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::Severity;
use crate::leaders::Leaders;
use crate::leaders::pending_settings::PendingSettings;
use crate::leaders::queue_reconciler::commands_to_create;

const SWEEP_MIN: usize = 256;
/// How often memory is searched for space while publishers wait. A search visits all messages, so each message delays
/// the next search by [`LATER_FOR_EACH_US`].
const FREE_MEMORY_EVERY: Duration = Duration::from_secs(1);
const LATER_FOR_EACH_US: u64 = 10;
/// Needed messages are copied out of a payload if they take less than this fraction (1/4) of it. This happens only once
/// much memory is in use.
const MOSTLY_DEAD: usize = 4;
/// A payload of this size is searched for equal messages of at least [`SHARED_MESSAGE_BYTES`].
const SHARED_PAYLOAD_BYTES: usize = 128 << 10;
const SHARED_MESSAGE_BYTES: usize = 8 << 10;

#[derive(Default)]
pub(crate) struct TransientHost {
    machine: QueueMachine,
    index: u64,
    /// Payloads by index. Each is kept while the queues need a message in it.
    payloads: BTreeMap<u64, Bytes>,
    /// Copies of messages whose payload was dropped, by the payload's index and the message's position in it.
    copies: BTreeMap<(u64, u32), Message>,
    held_bytes: usize,
    /// Above this many bytes, needed messages are copied out of payloads that are mostly dead.
    condense_at: usize,
    /// While publishers wait, memory is searched for space again at this time.
    next_look: Instant,
    /// Whether the queues have exceeded their budget. This ends when they use at most three quarters of it.
    full: bool,
    /// Above this many payloads, those without needed messages are dropped.
    sweep_at: usize,
    /// The last message of the last large payload. More copies of it may follow.
    last_large: Option<MessageRef>,
    /// The commands of this round.
    entry: EntryBuilder,
    pub(super) pending_settings: PendingSettings,
}

impl TransientHost {
    pub(crate) fn machine(&self) -> &QueueMachine {
        &self.machine
    }

    fn apply(&mut self, entry: EntryBuilder, stamp: Stamp) -> Vec<QueueEffect> {
        let mut effects = Vec::new();
        let payload = entry.finish(stamp.to_bits());
        self.index += 1;
        self.held_bytes += payload.len();
        self.payloads.insert(self.index, payload.clone());
        let applied = self.machine.apply(&ApplyMeta { index: self.index, term: 1 }, &payload, &mut effects);
        invariant!(applied.is_ok(), "every batch was checked when it was added");
        effects
    }

    /// Drops payloads that are no longer needed. The effects of the round must have been sent.
    fn release(&mut self, budget_bytes: usize) {
        for index in self.machine.take_dead() {
            self.held_bytes -= self.payloads.remove(&index).map_or(0, |payload| payload.len());
            while let Some((at, message)) = self.copies.range((index, 0)..=(index, u32::MAX)).next() {
                let (at, size) = (*at, size_of(message));
                self.copies.remove(&at);
                self.held_bytes -= size;
            }
        }
        self.share_equal_messages();
        if self.held_bytes > self.condense_at.max(budget_bytes / 4) {
            self.condense(MOSTLY_DEAD);
            self.condense_at = self.held_bytes + self.held_bytes / 2;
        }
        if self.payloads.len() > self.sweep_at {
            self.sweep();
        }
        self.judge(budget_bytes);
    }

    /// Replaces the newest payload if it consists mostly of copies of a message for several queues. The copies then
    /// share their bytes, also with a copy in the payload before. Each still counts in full towards the budget.
    fn share_equal_messages(&mut self) {
        let index = self.index;
        let Some(payload) = self.payloads.get(&index).filter(|payload| payload.len() >= SHARED_PAYLOAD_BYTES) else {
            return;
        };
        let Ok(entry) = Entry::<QueueCommand>::from_bytes(payload) else { return };
        let subs = entry.batches.iter().flat_map(|batch| &batch.commands).map(|one| one.sub);
        let messages: Vec<_> = subs.filter_map(|sub| Some((sub, message_at(payload, sub).ok()?))).collect();
        let payload_bytes = payload.len();
        let last_large = messages.last().map(|(sub, _)| MessageRef { index, sub: *sub });
        let mut last = std::mem::replace(&mut self.last_large, last_large).and_then(|at| self.message(at));
        let befores = std::iter::once(last.as_ref()).chain(messages.iter().map(|(_, message)| Some(message)));
        let repeats = |(before, (_, message)): (Option<&Message>, &(u32, Message))| {
            Some(size_of(message)).filter(|size| *size >= SHARED_MESSAGE_BYTES && before == Some(message))
        };
        let repeated_bytes: usize = befores.zip(&messages).filter_map(repeats).sum();
        if repeated_bytes < payload_bytes / 2 || self.machine.live_from(index).is_empty() {
            return;
        }
        self.payloads.remove(&index);
        self.held_bytes -= payload_bytes;
        for (sub, message) in messages {
            let shared = last.take().filter(|last| *last == message).unwrap_or_else(|| detached(message));
            self.held_bytes += size_of(&shared);
            self.copies.insert((index, sub), shared.clone());
            last = Some(shared);
        }
    }

    fn message(&self, MessageRef { index, sub }: MessageRef) -> Option<Message> {
        self.copies.get(&(index, sub)).cloned().or_else(|| message_at(self.payloads.get(&index)?, sub).ok())
    }

    /// Frees memory while publishers wait. A few messages that nobody reads may keep a large payload in memory. They
    /// are copied out of it, but only if the messages in the queues fit into the budget by themselves.
    fn free_memory(&mut self, budget_bytes: usize, now: Instant) {
        if !self.full || now < self.next_look {
            return;
        }
        let (mut messages, mut bytes) = (0, 0);
        for (queue, stats) in self.machine.queues() {
            messages += stats.ready + stats.unacked + self.machine.dead_letters_of(queue);
            bytes += stats.ready_bytes + stats.unacked_bytes;
        }
        self.next_look = now + FREE_MEMORY_EVERY + Duration::from_micros(messages * LATER_FOR_EACH_US);
        if bytes <= self.enough(budget_bytes) as u64 {
            self.condense(1);
            self.judge(budget_bytes);
        }
    }

    fn judge(&mut self, budget_bytes: usize) {
        self.full = self.held_bytes > self.enough(budget_bytes);
    }

    fn enough(&self, budget_bytes: usize) -> usize {
        if self.full { budget_bytes / 4 * 3 } else { budget_bytes }
    }

    /// Drops payloads without needed messages. The machine does not report payloads that never held a message.
    fn sweep(&mut self) {
        let live: BTreeSet<u64> = self.machine.live_indexes().into_iter().collect();
        for (_, payload) in self.payloads.extract_if(.., |index, _| !live.contains(index)) {
            self.held_bytes -= payload.len();
        }
        self.sweep_at = 2 * live.len() + SWEEP_MIN;
    }

    /// Drops payloads without needed messages. If the needed messages take less than 1/`part` of a payload, they are
    /// copied out of it. Otherwise, one small message could keep a large payload in memory.
    fn condense(&mut self, part: usize) {
        let mut live: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
        let queued = self.machine.queues().flat_map(|(queue, _)| self.machine.messages(queue).unwrap_or_default());
        for MessageRef { index, sub } in queued.map(|(at, _)| at) {
            live.entry(index).or_default().push(sub);
        }
        for (index, payload) in std::mem::take(&mut self.payloads) {
            let Some(subs) = live.get(&index) else { continue };
            let read = |sub: &u32| message_at(&payload, *sub).map(|message| (*sub, message));
            let messages: Result<Vec<_>, _> = subs.iter().map(read).collect();
            match messages {
                Ok(messages) if messages.iter().map(|(_, it)| size_of(it)).sum::<usize>() < payload.len() / part => {
                    // Encoding and decoding gives a message that does not refer to the payload.
                    let copy = |message: &Message| Message::from_bytes(&message.to_bytes());
                    let copies = messages.iter().filter_map(|(sub, it)| Some(((index, *sub), copy(it).ok()?)));
                    self.copies.extend(copies);
                }
                _ => drop(self.payloads.insert(index, payload)),
            }
        }
        self.copies.retain(|(index, sub), _| live.get(index).is_some_and(|subs| subs.contains(sub)));
        self.held_bytes =
            self.payloads.values().map(Bytes::len).sum::<usize>() + self.copies.values().map(size_of).sum::<usize>();
    }

    /// The bytes of the payloads and copies that are held.
    pub(crate) fn held_bytes(&self) -> usize {
        self.held_bytes
    }
}

/// About how many bytes the copy of a message takes.
fn size_of(message: &Message) -> usize {
    let Message { exchange, routing_key, properties, body } = message;
    256 + exchange.len() + routing_key.len() + properties.len() + body.len()
}

impl Leaders {
    pub(crate) fn transient_machine(&self) -> &QueueMachine {
        self.transient.machine()
    }

    /// Brings the transient queues in line with the metadata, because this member may have missed changes.
    pub(crate) fn adopt_transient_queues(&mut self, cluster: &Cluster) {
        let Some(meta) = cluster.metadata() else { return };
        let boot = cluster.local.boot();
        let owns = |placement: &Placement| matches!(placement, Placement::Transient { owner } if owner.boot == boot);
        let machine = self.transient.machine();
        let own = meta.queues().filter(|(queue, info)| owns(&info.placement) && machine.stats(*queue).is_none());
        let missing = own.flat_map(|(queue, _)| commands_to_create(meta, queue));
        let gone = machine.queues().filter(|(queue, _)| meta.queue(*queue).is_none());
        let gone = gone.map(|(queue, _)| QueueCommand::DeleteQueue { queue, if_unused: false, if_empty: false });
        let ended = machine.boots().into_iter().filter(|boot| meta.has_ended(*boot));
        let ended = ended.map(|boot| QueueCommand::BootEnded { boot });
        for command in missing.chain(gone).chain(ended).collect::<Vec<_>>() {
            self.transient_command(command);
        }
        self.configure_transient_queues(cluster);
    }

    pub(crate) fn transient_batch(&mut self, batch: &Batch<QueueCommand>) {
        self.transient.entry.push(batch);
    }

    /// Adds a command of this member itself to its transient queues.
    pub(crate) fn transient_command(&mut self, command: QueueCommand) {
        self.transient.pending_settings.record(&command);
        self.transient_batch(&Batch { origin: None, commands: vec![command] });
    }

    pub(crate) fn transient_encoded(&mut self, batch: &Bytes, cx: &mut Cx) {
        if let Err(error) = self.transient.entry.push_encoded::<QueueCommand>(batch) {
            cx.event(Severity::Error, format!("a malformed batch for the transient queues: {error}"));
        }
    }

    pub(crate) fn transient_message(&self, at: MessageRef) -> Option<Message> {
        self.transient.message(at)
    }

    pub(crate) fn transient_payload(&self, index: u64) -> Option<Bytes> {
        self.transient.payloads.get(&index).cloned()
    }

    /// The copy of a message whose payload was dropped.
    pub(crate) fn transient_copy(&self, at: MessageRef) -> Option<Message> {
        self.transient.copies.get(&(at.index, at.sub)).cloned()
    }

    /// Tells the transient queues that a boot has ended, so that they end its consumers. They are told even if they do
    /// not know the boot: its first commands may be among those that they apply later in this round.
    pub(crate) fn transient_boot_ended(&mut self, boot: BootId) {
        self.transient_command(QueueCommand::BootEnded { boot });
    }

    /// Applies this round's commands to the transient queues. Returns true if there were any.
    pub(crate) fn run_transient(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        if self.transient.entry.is_empty() {
            return false;
        }
        let group = cluster.local.transient_group();
        let (entry, stamp) = (std::mem::take(&mut self.transient.entry), self.stamp(group, cluster, cx));
        let last_fallback_time = self.fallback_clocks.end(group, stamp, cx);
        let mut effects = Vec::new();
        if let Some((batch, early)) = self.settings_before_expiry(group, stamp, cluster) {
            let mut settings = EntryBuilder::new();
            settings.push(&batch);
            effects = self.transient.apply(settings, early);
        }
        if let Some(last) = last_fallback_time {
            effects.extend(self.transient.apply(EntryBuilder::new(), last));
        }
        effects.extend(self.transient.apply(entry, stamp));
        self.transient.pending_settings = PendingSettings::default();
        for effect in effects {
            self.route_effect(group, 0, effect, cluster, cx);
        }
        true
    }

    pub(crate) fn release_transient(&mut self, cluster: &mut Cluster, cx: &Cx) {
        self.transient.release(cx.config.budgets.transient_bytes);
        cluster.alarms.transient_full = self.transient.full;
    }

    /// Frees memory while publishers wait.
    pub(crate) fn tick_transient(&mut self, cluster: &mut Cluster, cx: &Cx) {
        self.transient.free_memory(cx.config.budgets.transient_bytes, cx.now);
        cluster.alarms.transient_full = self.transient.full;
    }

    /// Drops all transient queues. Called when the cluster has declared this boot ended, although the process still
    /// runs.
    pub(crate) fn drop_transient(&mut self, cluster: &mut Cluster) {
        self.transient = TransientHost::default();
        self.searches.forget(cluster.local.transient_group());
        self.jobs.forget(cluster.local.transient_group());
        cluster.alarms.transient_full = false;
        self.leaderships.forget_payload();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_machines::ids::QueueId;
    use holdfast_machines::queue::QueueSettings;

    fn run(host: &mut TransientHost, commands: Vec<QueueCommand>) {
        host.entry.push(&Batch { origin: None, commands });
        let entry = std::mem::take(&mut host.entry);
        host.apply(entry, Stamp::Agreed(1));
        host.release(usize::MAX);
    }

    #[test]
    fn the_copies_of_a_large_message_share_their_bytes() {
        let mut host = TransientHost::default();
        let queues = || (1..=12).map(QueueId);
        run(
            &mut host,
            queues()
                .map(|queue| QueueCommand::CreateQueue {
                    queue,
                    vhost: "/".into(),
                    name: queue.to_string(),
                    settings: QueueSettings::default(),
                })
                .collect(),
        );
        let message = Message { properties: vec![0, 0].into(), body: vec![7; 200_000].into(), ..Message::default() };
        let mut copies = queues().map(|queue| QueueCommand::Publish { queue, message: message.clone() });
        for count in [4, 1, 7] {
            run(&mut host, copies.by_ref().take(count).collect());
        }
        let places = queues().flat_map(|queue| host.machine.messages(queue).unwrap_or_default());
        let stored: Vec<Message> = places.map(|(at, _)| host.message(at).expect("kept")).collect();
        assert!(stored.len() == 12 && stored.iter().all(|one| *one == message));
        assert!(stored.iter().all(|one| one.body.as_ptr() == stored[0].body.as_ptr()));
        run(&mut host, queues().map(|queue| QueueCommand::Purge { queue }).collect());
        assert!(host.copies.is_empty() && host.held_bytes() < 10_000);
    }
}
