//! Checks that a message is on the required number of disks when it is confirmed (`min-in-sync-replicas`).
//!
//! This is judged by the entries that each member's journal reported as durable. Messages that a consumer has received
//! may be gone from the disks.

use std::collections::BTreeMap;

use holdfast_journal::{Op, RaftGroupKey};
use holdfast_machines::codec::Entry;
use holdfast_machines::queue::QueueCommand;

use crate::Violation;
use crate::ledger::{MessageId, decode_body};

/// The first byte of payloads that the replica host writes for itself.
const HOST_PAYLOAD: u8 = 0xff;

/// By index, the messages in a log's entries above the compacted prefix. A later write at an index replaces the earlier
/// entry.
type Log = BTreeMap<u64, Vec<MessageId>>;

#[derive(Default)]
pub struct DurableCopies {
    logs: BTreeMap<(usize, RaftGroupKey), Log>,
    /// By message and member, how often the disk holds the message.
    copies: BTreeMap<MessageId, BTreeMap<usize, u32>>,
}

impl DurableCopies {
    /// Records operations that are durable on a member's disk.
    pub fn written(&mut self, member: usize, ops: &[Op]) {
        for op in ops {
            match op {
                Op::Entry { key, index, payload, .. } => {
                    let log = self.logs.entry((member, *key)).or_default();
                    let messages = messages_in(key.group, payload);
                    for dropped in log.split_off(index).into_values().flatten() {
                        let here = self.copies.entry(dropped).or_default().entry(member).or_default();
                        *here = here.saturating_sub(1);
                    }
                    for message in &messages {
                        *self.copies.entry(*message).or_default().entry(member).or_default() += 1;
                    }
                    log.insert(*index, messages);
                }
                Op::Body { key, payload, .. } => {
                    for message in messages_in(key.group, payload) {
                        *self.copies.entry(message).or_default().entry(member).or_default() += 1;
                    }
                }
                // Entries at or below the prefix cannot be replaced any more.
                Op::Compact { key, up_to, .. } | Op::Reset { key, index: up_to, .. } => {
                    if let Some(log) = self.logs.get_mut(&(member, *key)) {
                        *log = log.split_off(&(up_to + 1));
                    }
                }
                Op::HardState { .. }
                | Op::Checkpoint { .. }
                | Op::BackgroundCheckpoint { .. }
                | Op::Dead { .. }
                | Op::Repaired { .. }
                | Op::Destroy { .. }
                | Op::Identity(_)
                | Op::ReadBack { .. }
                | Op::ReuseSegments
                | Op::MovesTaken { .. } => {}
            }
        }
    }

    /// Checks a message when a client has read its confirm. Only for messages that no consumer has received.
    ///
    /// # Errors
    /// When fewer than `wanted` disks hold it.
    pub fn confirmed(&self, message: MessageId, wanted: usize) -> Result<(), Violation> {
        let disks: Vec<usize> =
            self.copies.get(&message).into_iter().flatten().filter(|(_, n)| **n > 0).map(|(m, _)| *m).collect();
        if disks.len() >= wanted {
            return Ok(());
        }
        Err(Violation(format!("{message:?} was confirmed on the disks of {disks:?}, and {wanted} were asked for")))
    }
}

fn messages_in(group: u64, payload: &bytes::Bytes) -> Vec<MessageId> {
    if group == 0 || payload.first().is_none_or(|first| *first == HOST_PAYLOAD) {
        return Vec::new();
    }
    let Ok(entry) = Entry::<QueueCommand>::from_bytes(payload) else { return Vec::new() };
    let commands = entry.batches.into_iter().flat_map(|batch| batch.commands);
    commands
        .filter_map(|one| match one.command {
            QueueCommand::Publish { message, .. }
            | QueueCommand::Offer { message, .. }
            | QueueCommand::OfferMoved { message, .. }
            | QueueCommand::StoreForJob { message, .. }
            | QueueCommand::Survivor { message, .. }
            | QueueCommand::Forward { message, .. }
            | QueueCommand::PublishOnce { message, .. } => decode_body(&message.body),
            _ => None,
        })
        .collect()
}
