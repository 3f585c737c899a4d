//! Writes checkpoint files (snapshots of a Raft group's state), reads them back, and deletes obsolete files. This runs
//! in the background, so that journal writes do not wait.
//!
//! Creating and syncing a checkpoint file takes as long as hundreds of commits, so a task
//! ([`crate::maintenance::background_tasks`]) does it in the background. Afterwards the journal writes a `CheckpointMark` record,
//! which makes the checkpoint valid. The mark goes into the next batch, or into one of its own if none comes.
//!
//! If the group writes another checkpoint, is reset or is destroyed in the meantime, the unfinished checkpoint is
//! dropped. It would restore an older state.

use crate::disk::filesystem::FileSystem;
use crate::format::checkpoint::{checkpoint_name, mark_for};
use crate::format::record::{CheckpointMark, Record};
use crate::format::segment::segment_name;
use crate::maintenance::background_tasks::{CheckpointFile, FileStored, TaskKind};
use crate::maintenance::keep_orphan_checkpoints::OrphanCheckpoints;
use crate::types::{Batch, Checkpoint, CheckpointStored, JournalError, Op, RaftGroupKey};
use crate::writing::writer::{Journal, added_bytes};
use std::collections::{BTreeSet, VecDeque};

/// One task stores up to this many checkpoints, and takes no further one from this size on. The journal hands out only
/// one task for each write, and thousands of busy groups need several checkpoints for each.
const MAX_FILES_AT_ONCE: usize = 64;
const MAX_BYTES_AT_ONCE: usize = 1 << 20;
/// The caller should not write more than this while a checkpoint waits, since a start would have to replay it.
const MAX_LAG_BYTES: u64 = 128 << 20;
/// At a shutdown, checkpoints up to this size go into the log, since thousands of files would take too long. Together they
/// take at most a quarter of a segment, because the next start keeps them in memory.
const MAX_IN_LOG_AT_SHUTDOWN: usize = 32 << 10;

/// A checkpoint that is not valid yet.
pub(crate) struct Pending {
    key: RaftGroupKey,
    /// Chosen by the caller.
    id: u64,
    term: u64,
    mark: CheckpointMark,
    /// [`BackgroundCheckpoints::written_bytes`] when it was requested.
    requested_at: u64,
}

/// Unfinished checkpoints, and files to remove.
#[derive(Default)]
pub(crate) struct BackgroundCheckpoints {
    /// Checkpoints to store, oldest first.
    waiting: VecDeque<(Pending, String, Checkpoint)>,
    /// The checkpoints that a task is storing.
    storing: Vec<(Pending, String)>,
    /// What the caller has written since the journal was opened.
    pub written_bytes: u64,
    /// Stored checkpoints whose marks are written with the next batch.
    stored: Vec<Pending>,
    /// True if `stored` was not empty at the last call of `maintenance_report`, and no batch has been written since
    /// then.
    seen_by_maintenance: bool,
    /// Checkpoints whose marks are in the batch that is being written.
    leaving: Vec<Pending>,
    /// Groups whose checkpoint is to be read back.
    read_back: VecDeque<RaftGroupKey>,
    gone: Vec<String>,
    /// Segments that the disk cannot read completely. Their unreadable parts may have had live records.
    unread: BTreeSet<u32>,
    /// Unreadable segments without a readable live record. They are renamed, not removed.
    doubtful: Vec<String>,
    /// Checkpoint files that damaged groups may need, although no record names them.
    orphans: OrphanCheckpoints,
}

impl BackgroundCheckpoints {
    fn cancel(&mut self, key: RaftGroupKey) {
        self.waiting.retain(|(pending, ..)| pending.key != key);
        self.stored.retain(|pending| {
            let stays = pending.key != key;
            if !stays {
                self.gone.extend(checkpoint_name(key, &pending.mark));
            }
            stays
        });
        // A task is still writing this checkpoint's file. The file is removed when the task is done.
        self.storing.retain(|(pending, _)| pending.key != key);
    }

    /// Puts waiting checkpoints into their marks, in order, until `left_bytes` are used.
    fn move_to_log(&mut self, mut left_bytes: usize) {
        for (pending, name, checkpoint) in std::mem::take(&mut self.waiting) {
            if checkpoint.machine.len() > MAX_IN_LOG_AT_SHUTDOWN.min(left_bytes) {
                self.waiting.push_back((pending, name, checkpoint));
                continue;
            }
            left_bytes -= checkpoint.machine.len();
            self.stored.push(Pending { mark: mark_for(pending.key, &checkpoint, 0, usize::MAX), ..pending });
        }
    }

    fn is_in_flight(&self, key: RaftGroupKey) -> bool {
        let waiting = self.waiting.iter().map(|(pending, ..)| pending);
        let storing = self.storing.iter().map(|(pending, _)| pending);
        waiting.chain(storing).chain(&self.stored).chain(&self.leaving).any(|pending| pending.key == key)
    }

    pub(crate) fn keep(&mut self, orphans: OrphanCheckpoints, unread: BTreeSet<u32>) {
        (self.orphans, self.unread) = (orphans, unread);
    }

    /// Lets the next task remove the file of a segment that has no readable live records. If a part of the segment is
    /// unreadable and the disk has space for it, the task renames the file instead.
    pub(crate) fn schedule_segment_removal(&mut self, number: u32, has_space: bool) {
        let is_doubtful = self.unread.remove(&number) && has_space;
        let files = if is_doubtful { &mut self.doubtful } else { &mut self.gone };
        files.push(segment_name(number));
    }

    /// Checkpoint files kept for the group although no record names them.
    pub(crate) fn orphans(&self, key: &RaftGroupKey) -> &[String] {
        self.orphans.get(key).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn schedule_removal(&mut self, name: String) {
        self.gone.push(name);
    }

    pub(crate) fn has_stored(&self) -> bool {
        !self.stored.is_empty()
    }

    /// Bytes that the marks add to the next batch.
    pub(crate) fn stored_bytes(&self) -> u64 {
        let records: Vec<Record> =
            self.stored.iter().map(|pending| pending.mark.record(pending.key, pending.term)).collect();
        added_bytes(&records)
    }

    pub(crate) fn has_work(&self) -> bool {
        let are_all_gone = self.gone.is_empty() && self.doubtful.is_empty();
        let is_idle = self.waiting.is_empty() && self.stored.is_empty() && are_all_gone;
        !is_idle || !self.read_back.is_empty()
    }

    /// Whether stored checkpoints have waited for a batch since the previous call of this method.
    pub(crate) fn waited_long_enough(&mut self) -> bool {
        let has_stored = self.has_stored();
        std::mem::replace(&mut self.seen_by_maintenance, has_stored) && has_stored
    }
}

impl<F: FileSystem> Journal<F> {
    /// Whether a checkpoint of [`Op::BackgroundCheckpoint`] is not valid yet.
    pub fn has_pending_checkpoints(&self) -> bool {
        let background = &self.scheduler.background;
        !background.waiting.is_empty() || !background.storing.is_empty() || background.has_stored()
    }

    /// Whether checkpoints have not kept pace with the writes. The caller should then act as for
    /// [`Journal::is_relocation_behind`].
    pub fn are_checkpoints_behind(&self) -> bool {
        let background = &self.scheduler.background;
        background
            .waiting
            .front()
            .is_some_and(|(oldest, ..)| background.written_bytes - oldest.requested_at > MAX_LAG_BYTES)
    }

    /// Before [`Journal::close`], stores pending checkpoints on this thread for as long as `has_time` allows. No task
    /// may be under way.
    pub fn finish_checkpoints(&mut self, mut has_time: impl FnMut() -> bool) -> Result<(), JournalError> {
        if self.scheduler.background.waiting.len() > MAX_FILES_AT_ONCE {
            self.scheduler.background.move_to_log(self.segment_bytes() as usize / 4);
        }
        while !self.scheduler.background.waiting.is_empty()
            && has_time()
            && let Some(task) = self.next_task()
        {
            self.task_done(task.run())?;
        }
        if self.scheduler.background.has_stored() && !self.is_poisoned() {
            self.poison();
            self.append_internal_records()?;
            self.unpoison();
        }
        Ok(())
    }

    /// Handles the operations on checkpoints in the batches that are about to be written.
    pub(crate) fn record_checkpoint_ops(&mut self, batches: &[Batch]) {
        let mut number = 0;
        for op in batches.iter().flat_map(|batch| &batch.ops) {
            match op {
                Op::Checkpoint { key, .. } | Op::Reset { key, .. } | Op::Destroy { key } => {
                    self.scheduler.background.cancel(*key);
                    if matches!(op, Op::Destroy { .. }) {
                        // `Journal::plan` has noted the files. They are removed once the destruction is durable.
                        self.scheduler.background.orphans.remove(key);
                    }
                }
                Op::BackgroundCheckpoint { key, id, index, term, conf, machine } => {
                    self.scheduler.background.cancel(*key);
                    let checkpoint =
                        Checkpoint { index: *index, term: *term, conf: conf.clone(), machine: machine.clone() };
                    // Sequence numbers are part of the names of checkpoint files. Each call of `write_many` has 65,536
                    // of them. Checkpoints of [`Op::Checkpoint`] use the lower half.
                    let sequence = (self.next_sequence() << 16) + 0x8000 + number;
                    number += 1;
                    let mark = mark_for(*key, &checkpoint, sequence, self.small_checkpoint_bytes());
                    let name = checkpoint_name(*key, &mark);
                    let background = &mut self.scheduler.background;
                    let pending =
                        Pending { key: *key, id: *id, term: *term, mark, requested_at: background.written_bytes };
                    match name {
                        Some(name) => background.waiting.push_back((pending, name, checkpoint)),
                        None => background.stored.push(pending),
                    }
                }
                Op::ReadBack { key } => self.scheduler.background.read_back.push_back(*key),
                _ => {}
            }
        }
    }

    pub(crate) fn background_checkpoint_task(&mut self) -> Option<TaskKind<F>> {
        let background = &mut self.scheduler.background;
        if !background.gone.is_empty() {
            return Some(TaskKind::Remove { names: std::mem::take(&mut background.gone) });
        }
        if !background.doubtful.is_empty() {
            return Some(TaskKind::SetAside { names: std::mem::take(&mut background.doubtful) });
        }
        // A read waits while the group has an unfinished checkpoint.
        if let Some(at) = background.read_back.iter().position(|key| !background.is_in_flight(*key))
            && let Some(key) = background.read_back.remove(at)
        {
            return Some(TaskKind::ReadBack { key, mark: self.accounting().mark(key).cloned() });
        }
        let (mut files, mut bytes) = (Vec::new(), 0);
        while files.len() < MAX_FILES_AT_ONCE
            && bytes < MAX_BYTES_AT_ONCE
            && let Some((pending, name, checkpoint)) = background.waiting.pop_front()
        {
            bytes += checkpoint.machine.len();
            files.push(CheckpointFile { name: name.clone(), key: pending.key, checkpoint });
            background.storing.push((pending, name));
        }
        (!files.is_empty()).then_some(TaskKind::Store(files))
    }

    /// Called when a task has stored a checkpoint, or found the disk full. On a full disk, the previous checkpoint
    /// stays valid.
    pub(crate) fn background_checkpoint_stored(&mut self, FileStored { name, is_stored }: FileStored) {
        let background = &mut self.scheduler.background;
        let Some((pending, _)) = background.storing.extract_if(.., |(_, storing)| *storing == name).next() else {
            background.gone.extend([format!("{name}.tmp"), name]);
            return;
        };
        if is_stored {
            background.stored.push(pending);
        } else {
            background.gone.extend([format!("{name}.tmp"), name]);
            let Pending { key, id, .. } = pending;
            self.scheduler.pending_report.checkpoints.push(CheckpointStored { key, id, stored: false });
        }
    }

    /// Called when a checkpoint was read back. If a newer checkpoint has become valid meanwhile, the newer one is read
    /// instead.
    pub(crate) fn was_read_back(
        &mut self,
        key: RaftGroupKey,
        mark: Option<CheckpointMark>,
        checkpoint: Option<Checkpoint>,
    ) {
        if self.accounting().mark(key) == mark.as_ref() {
            self.scheduler.pending_report.read_back.push((key, checkpoint));
        } else {
            self.scheduler.background.read_back.push_back(key);
        }
    }

    pub(crate) fn add_marks(&mut self, records: &mut Vec<Record>) {
        let active = self.active_number();
        for pending in std::mem::take(&mut self.scheduler.background.stored) {
            let before = self.accounting().mark(pending.key);
            let superseded = before.and_then(|mark| checkpoint_name(pending.key, mark));
            let record = pending.mark.record(pending.key, pending.term);
            self.accounting_mut().apply(&record, active, record.payload.len() as u32);
            records.push(record);
            self.scheduler.background.leaving.push(pending);
            // No task runs before this batch is durable, so the file is not removed too early.
            self.scheduler.background.gone.extend(superseded);
        }
    }

    /// Called when the batch with the marks is durable.
    pub(crate) fn marks_written(&mut self) {
        for Pending { key, id, .. } in std::mem::take(&mut self.scheduler.background.leaving) {
            self.scheduler.pending_report.checkpoints.push(CheckpointStored { key, id, stored: true });
        }
    }

    /// Removes the files in `gone` immediately, without waiting for a task, to free space.
    pub(crate) fn remove_gone(&mut self) {
        let gone = std::mem::take(&mut self.scheduler.background.gone);
        gone.iter().for_each(|name| self.remove(name));
    }
}
