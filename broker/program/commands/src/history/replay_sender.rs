//! Appends the messages of a replay to their new queues, each once and in order, as a failover's lost messages are.

use std::collections::{BTreeMap, VecDeque};

use holdfast_admin::{Encoded, LostProgress, calls};
use holdfast_machines::codec::{Codec, Message};
use holdfast_machines::queue::{LostBatch, LostRecord, QueueCapacity, stored_size};
use holdfast_recovery::history::{FateCounts, ReplayMessage};
use holdfast_server::fatal_error::{ExitKind, Failure};
use tokio::runtime::Runtime;

use super::progress_line::ProgressLine;
use crate::cluster_client::{ClusterClient, RETRY_EVERY};
use crate::printing::note;

/// A new queue gets one replay, and keeps its position under this number.
const SOURCE: u64 = 0;
const BATCH_BYTES: usize = 1 << 20;
/// What a message takes in a batch besides its content, roughly.
const RECORD_BYTES: usize = 64;

#[derive(Default)]
pub struct Sent {
    pub fates: FateCounts,
    /// How many of them an earlier run had added.
    pub earlier: u64,
}

struct Target {
    /// The number of messages that have come for it in this run.
    counted: u128,
    progress: LostProgress,
}

pub struct ReplaySender<'a> {
    runtime: &'a Runtime,
    members: &'a mut ClusterClient,
    vhost: &'a str,
    targets: BTreeMap<String, Target>,
    /// The queue of the `unsent` messages.
    queue: String,
    unsent: VecDeque<(LostRecord, Message)>,
    unsent_bytes: usize,
    sent: Sent,
    line: ProgressLine,
}

async fn append(members: &mut ClusterClient, batch: LostBatch) -> Result<LostProgress, Failure> {
    let body = batch.to_bytes();
    members.call(|| calls::AppendLost { body: Encoded(body.clone()) }).await
}

pub async fn progress_of(members: &mut ClusterClient, vhost: &str, queue: &str) -> Result<LostProgress, Failure> {
    append(members, LostBatch { vhost: vhost.into(), queue: queue.into(), source: SOURCE, messages: Vec::new() }).await
}

impl<'a> ReplaySender<'a> {
    pub fn new(runtime: &'a Runtime, members: &'a mut ClusterClient, vhost: &'a str) -> Self {
        let (targets, queue, unsent, sent) = Default::default();
        let line = ProgressLine::new("sending the messages");
        Self { runtime, members, vhost, targets, queue, unsent, unsent_bytes: 0, sent, line }
    }

    pub fn add(
        &mut self,
        ReplayMessage { target, message, fates, progress }: ReplayMessage<'_>,
    ) -> Result<(), Failure> {
        if self.queue != target || self.unsent_bytes >= BATCH_BYTES {
            self.flush()?;
            target.clone_into(&mut self.queue);
            self.line.due(progress).into_iter().for_each(|line| note!("{line}"));
        }
        let target = match self.targets.get_mut(target) {
            Some(known) => known,
            None => {
                let progress = self.runtime.block_on(progress_of(self.members, self.vhost, target))?;
                self.targets.entry(target.to_owned()).or_insert(Target { counted: 0, progress })
            }
        };
        fates.iter().for_each(|fate| *self.sent.fates.entry(*fate).or_default() += 1);
        let record = LostRecord { position: target.counted + 1, after: target.counted, ..LostRecord::default() };
        target.counted = record.position;
        if record.position <= target.progress.position {
            self.sent.earlier += fates.len() as u64;
        } else {
            self.unsent_bytes += stored_size(&message) as usize + RECORD_BYTES;
            self.unsent.push_back((record, message));
        }
        Ok(())
    }

    pub fn finish(mut self) -> Result<Sent, Failure> {
        self.flush().map(|()| self.sent)
    }

    /// Waits for as long as the queue is full.
    fn flush(&mut self) -> Result<(), Failure> {
        let Some(Target { progress, .. }) = self.targets.get_mut(&self.queue) else { return Ok(()) };
        let (name, mut is_told) = (self.queue.escape_debug(), false);
        while !self.unsent.is_empty() {
            let mut capacity = QueueCapacity { messages: progress.room_messages, bytes: progress.room_bytes };
            let fitting = self.unsent.iter().take_while(|(_, message)| {
                let bytes = message.body.len() as u64;
                let fits = capacity.fits(bytes);
                capacity = QueueCapacity {
                    messages: capacity.messages.saturating_sub(1),
                    bytes: capacity.bytes.saturating_sub(bytes),
                };
                fits
            });
            let messages = Vec::from_iter(fitting.cloned());
            if messages.is_empty() && progress.exists {
                if !std::mem::replace(&mut is_told, true) {
                    note!(
                        "waiting at the length limit of '{name}': move or delete messages, or raise the operator policy's limit"
                    );
                }
                std::thread::sleep(RETRY_EVERY);
            }
            let batch = LostBatch { vhost: self.vhost.into(), queue: self.queue.clone(), source: SOURCE, messages };
            let before = std::mem::replace(progress, self.runtime.block_on(append(self.members, batch))?);
            if !progress.exists || progress.position < before.position {
                let problem = format!("'{name}' was deleted or recovered by force during the replay");
                return Err(Failure::new(ExitKind::Config, problem, "repeat the command"));
            }
            while self.unsent.pop_front_if(|(record, _)| record.position <= progress.position).is_some() {}
        }
        self.unsent_bytes = 0;
        Ok(())
    }
}
