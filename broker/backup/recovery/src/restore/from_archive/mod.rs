//! Restores a cluster from the backup archive.
//!
//! The archived Raft snapshots and log entries are replayed into a write-ahead log (journal), from which the new
//! cluster's first member starts.
//!
//! The journal is written as a Raft follower would write it (docs/internals/decisions.md, "One reader for restores and
//! standbys").
//!
//! | module | holds |
//! |---|---|
//! | here | [`ArchiveRestore`]: from point to point |
//! | `replay_raft_group` | one group: its machine, and what is written but not applied |
//! | `persisted_progress` | how far the reader has come, as the journal keeps it |
//! | `journal_maintenance` | the journal's background work, which frees the space of consumed messages |
//! | `finalize_journal` | the last step, and its check |
//! | `standby` | a reader that follows the archive, and its claim |
//! | `messages_lost_in_failover`, `batch_failover_losses` | finds what a failover has lost; batches it for one queue |
//! | `selective_read` | the metadata, or some groups, for a restore into a running cluster |
//!
//! Invariants:
//! - Once the journal has a point, it always has one. What leads to the next point is first written, and then applied
//!   and committed with one batch. So a standby can be promoted whenever its store or its process has failed.
//! - Groups are written under the keys of their restored incarnations, so the last step copies no message.
//! - Before that step no member can use the journal: no checkpoint has a membership.

mod batch_failover_losses;
mod finalize_journal;
mod journal_maintenance;
mod messages_lost_in_failover;
mod persisted_progress;
mod replay_raft_group;
mod selective_read;
mod standby;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_archive::{Archive, Bookmark, Item, Plan, PointRef, Reader};
use holdfast_journal::{Batch, FileSystem, Journal, JournalError, Op, RaftGroupKey, Recovered};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{MetaMachine, restored_incarnation};
use holdfast_replica::group_key;

pub use batch_failover_losses::{LostKind, LostQueue, Selection};
pub use finalize_journal::{check_bootstrap_member, is_finished};
pub use messages_lost_in_failover::Failover;
use persisted_progress::{PROGRESS_KEY, ProgressRecord};
pub(crate) use replay_raft_group::Applied;
use replay_raft_group::Follower;
pub use selective_read::{ArchivedGroup, metadata_at, queue_names, read_groups};
pub use standby::{ClaimOutcome, Standby};

/// The approximate size of a batch.
const BATCH_BYTES: usize = 8 << 20;
/// The approximate bytes of a record besides its payload.
const OP_BYTES: usize = 128;

#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    #[error(transparent)]
    Archive(#[from] holdfast_archive::Error),
    #[error("the archive needs a newer version of holdfast-broker: {0}")]
    NeedsUpgrade(String),
    /// Its objects are intact, but their contents are not what a cluster writes; or the new cluster is not valid.
    #[error("{0}")]
    Invalid(String),
    /// The point needs `allowPartial`. The text names the queues that are behind.
    #[error("{0}")]
    Partial(String),
    /// What the journal has is of no use. An empty one can begin again.
    #[error("what was read so far cannot be used: {0}")]
    Outdated(String),
    #[error("the disk is nearly full")]
    NoSpace,
    #[error(transparent)]
    Journal(#[from] JournalError),
}

/// What the queues hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    pub queues: u64,
    pub messages: u64,
    pub message_bytes: u64,
}

/// A journal that is being filled from an archive. Its methods block.
pub struct ArchiveRestore<F: FileSystem> {
    reader: Reader,
    groups: Groups<F>,
}

/// Takes what the reader gives.
struct Groups<F: FileSystem> {
    journal: Journal<F>,
    note: ProgressRecord,
    /// On the way to the next point, a group may be here in two incarnations.
    followers: BTreeMap<RaftGroupKey, Follower>,
    /// The records of the next batch. For each that is an entry, `terms` has its term.
    batch: Vec<Op>,
    terms: Vec<Option<u64>>,
    batch_bytes: usize,
    bytes_read: u64,
    is_low_on_space: bool,
    is_broken: bool,
}

impl<F: FileSystem> ArchiveRestore<F> {
    /// Begins in an empty journal, or goes on with what it has. `nonce` is a random number for a new restore.
    ///
    /// # Errors
    /// [`SourceError::Outdated`] if the journal is damaged, or of no unfinished restore: see [`is_finished`].
    pub fn open(mut journal: Journal<F>, recovered: Recovered, nonce: u64) -> Result<Self, SourceError> {
        journal.make_no_spares();
        journal.resume_scrub();
        let damage = recovered.groups.iter().find_map(|group| Some(group.corruption.as_ref()?.why.clone()));
        if let Some(why) = damage.or(recovered.forgetful.then(|| "records are lost".into())) {
            return Err(SourceError::Outdated(format!("the disk is damaged: {why}")));
        }
        let progress_record =
            ProgressRecord::find(&recovered)?.unwrap_or(ProgressRecord { nonce, ..ProgressRecord::default() });
        let (mut followers, mut useless) = (BTreeMap::new(), Vec::new());
        for group in recovered.groups.into_iter().filter(|group| group.key != PROGRESS_KEY) {
            let key = group.key;
            match Follower::resume(group, &journal.reader())? {
                Some(follower) => drop(followers.insert(key, follower)),
                None => useless.push(Op::Destroy { key }),
            }
        }
        journal.write(&Batch { ops: useless, ..Batch::default() })?;
        let places = followers.iter().map(|(key, follower)| (RaftGroupId(key.group), follower.place())).collect();
        let reader =
            progress_record.bookmark.clone().map_or_else(Reader::all, |bookmark| Reader::resume(bookmark, places));
        let groups = Groups {
            journal,
            note: progress_record,
            followers,
            batch: Vec::new(),
            terms: Vec::new(),
            batch_bytes: 0,
            bytes_read: 0,
            is_low_on_space: false,
            is_broken: false,
        };
        Ok(Self { reader, groups })
    }

    /// Brings the journal to the point of `plan`, durably.
    ///
    /// # Errors
    /// It keeps the point that it had. Unless it [is broken](Self::is_broken), it can be called again, with the same
    /// plan or a later one.
    pub fn advance(&mut self, archive: &Archive, plan: &Plan) -> Result<(), SourceError> {
        self.advance_with(archive, plan, |_| Ok(()))
    }

    /// As [`Self::advance`]. It calls `going` with [`Self::bytes_read`] before each record, and ends with its error.
    ///
    /// # Errors
    /// As [`Self::advance`].
    pub fn advance_with(
        &mut self,
        archive: &Archive,
        plan: &Plan,
        mut going: impl FnMut(u64) -> Result<(), SourceError>,
    ) -> Result<(), SourceError> {
        refuse_newer(plan)?;
        let groups = &mut self.groups;
        if groups.note.bookmark.is_none() {
            // The note comes first, so that a start knows what the other records are.
            groups.note.bookmark = Some(Bookmark::before(plan));
            groups.carefully(|groups| groups.write(vec![groups.note.op()]))?;
        }
        let outcome = self.reader.advance(archive, plan, |item| {
            going(groups.bytes_read)?;
            groups.take(item, plan)
        });
        if let Err(SourceError::Archive(error @ holdfast_archive::Error::NewEpoch { .. })) = outcome {
            return Err(SourceError::Outdated(error.to_string()));
        }
        outcome?;
        let (bookmark, nonce) = (self.reader.bookmark().cloned(), groups.note.nonce);
        groups.commit(
            plan,
            Some(ProgressRecord { nonce, bookmark, point: Some(plan.point), behind: plan.behind.clone() }),
        )
    }

    /// Lets the journal free space. A standby calls this about once a second.
    ///
    /// # Errors
    /// The restore [is broken](Self::is_broken).
    pub fn run_maintenance(&mut self) -> Result<(), SourceError> {
        self.groups.carefully(Groups::run_maintenance)
    }

    /// Makes the next calls of [`Self::run_maintenance`] look for damage in all that the journal has.
    pub fn begin_scrub(&mut self) {
        self.groups.journal.begin_scrub();
    }

    /// True after an error that has left the memory different from the disk. The journal must be opened again.
    pub fn is_broken(&self) -> bool {
        self.groups.is_broken
    }

    /// The point that the journal has.
    pub fn point(&self) -> Option<PointRef> {
        self.groups.note.point
    }

    /// The groups that are behind in that point.
    pub fn behind(&self) -> &BTreeSet<RaftGroupId> {
        &self.groups.note.behind
    }

    pub fn source_cluster_id(&self) -> Option<&str> {
        self.groups.note.bookmark.as_ref().map(Bookmark::cluster_id)
    }

    /// Since [`Self::open`], after decompression.
    pub fn bytes_read(&self) -> u64 {
        self.groups.bytes_read
    }

    /// The source's machines, as they were at [`Self::point`].
    pub fn machines(&self) -> impl Iterator<Item = (RaftGroupId, &holdfast_machines::AnyMachine)> {
        self.groups.followers.iter().filter_map(|(key, follower)| Some((RaftGroupId(key.group), follower.machine()?)))
    }

    pub fn metadata(&self) -> Option<&MetaMachine> {
        self.machines().next()?.1.meta()
    }

    pub fn contents(&self) -> Contents {
        let mut contents = Contents::default();
        self.machines().for_each(|(_, machine)| contents.add(machine));
        contents
    }

    /// Whether retention has given up pages that the reader needs. `first_page` is that of the oldest base.
    fn is_overtaken(&self, first_page: u64) -> bool {
        let ProgressRecord { bookmark, point, .. } = &self.groups.note;
        bookmark.iter().map(Bookmark::first_page).chain(point.map(|point| point.page)).any(|page| page < first_page)
    }
}

impl Contents {
    fn add(&mut self, machine: &holdfast_machines::AnyMachine) {
        for (_, stats) in machine.queue().into_iter().flat_map(|machine| machine.queues()) {
            self.queues += 1;
            self.messages += stats.ready + stats.unacked;
            self.message_bytes += stats.ready_bytes + stats.unacked_bytes;
        }
    }
}

fn refuse_newer(plan: &Plan) -> Result<(), SourceError> {
    let (version, newest) = (MachineVersion(plan.author.machine_version), MachineVersion::NEWEST);
    match version > newest {
        true => {
            Err(SourceError::NeedsUpgrade(format!("it has machine version {version}, and this one up to {newest}")))
        }
        false => Ok(()),
    }
}

impl<F: FileSystem> Groups<F> {
    /// Runs work that cannot be repeated after an error.
    fn carefully(&mut self, work: impl FnOnce(&mut Self) -> Result<(), SourceError>) -> Result<(), SourceError> {
        if std::mem::replace(&mut self.is_broken, true) {
            return Err(JournalError::Poisoned.into());
        }
        work(self)?;
        self.is_broken = false;
        Ok(())
    }

    fn take(&mut self, Item { group, incarnation, piece }: Item, plan: &Plan) -> Result<(), SourceError> {
        if self.batch_bytes >= BATCH_BYTES {
            match self.note.point {
                Some(_) => self.carefully(|groups| groups.write_batch().and_then(|()| groups.run_maintenance()))?,
                // There is no point to keep yet, and the history since the base may be far larger than the disk.
                None => self.commit(plan, None)?,
            }
        }
        if self.is_low_on_space {
            self.carefully(Self::run_maintenance)?;
        }
        if self.is_low_on_space {
            return Err(SourceError::NoSpace);
        }
        let key = group_key(group, restored_incarnation(incarnation, self.note.nonce));
        let follower = self.followers.entry(key).or_insert_with(|| Follower::new(incarnation));
        let (bytes, record) = follower.take(key, piece);
        if let Some((op, term)) = record {
            self.batch.push(op);
            self.terms.push(term);
        }
        self.batch_bytes += bytes + OP_BYTES;
        self.bytes_read += bytes as u64;
        Ok(())
    }

    fn write_batch(&mut self) -> Result<(), SourceError> {
        self.batch_bytes = 0;
        let written = self.journal.write(&Batch { ops: std::mem::take(&mut self.batch), ..Batch::default() })?;
        for (record, term) in written.records.iter().zip(std::mem::take(&mut self.terms)) {
            if let (Some(follower), Some(term)) = (self.followers.get_mut(&record.key), term) {
                follower.written(record.index, term, record.location);
            }
        }
        Ok(())
    }

    fn write(&mut self, ops: Vec<Op>) -> Result<(), SourceError> {
        self.journal.write(&Batch { ops, ..Batch::default() })?;
        Ok(())
    }

    /// Applies all that was taken, and drops the groups that `plan` does not have. A crash keeps all of that, with the
    /// `note`, or nothing.
    fn commit(&mut self, plan: &Plan, progress_record: Option<ProgressRecord>) -> Result<(), SourceError> {
        self.carefully(|groups| {
            groups.write_batch()?;
            let is_gone = |key: &RaftGroupKey, follower: &mut Follower| {
                plan.places.get(&RaftGroupId(key.group)).map(|it| it.incarnation) != Some(follower.place().incarnation)
            };
            let gone = groups.followers.extract_if(.., is_gone);
            let mut ops: Vec<Op> = gone.map(|(key, _)| Op::Destroy { key }).collect();
            let reader = groups.journal.reader();
            for (key, follower) in &mut groups.followers {
                follower.commit(*key, &reader, &mut ops)?;
            }
            ops.extend(progress_record.as_ref().map(ProgressRecord::op));
            groups.write(ops)?;
            if let Some(progress_record) = progress_record {
                groups.note = progress_record;
            }
            groups.run_maintenance()
        })
    }
}
