//! The last step of a restore from the backup archive: prepares the restored write-ahead log (journal) so that the
//! first member of a new cluster can start from it.
//!
//! Only checkpoints are written.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_archive::Promotion;
use holdfast_journal::{FileSystem, InspectionDepth, Op, Recovered, inspect_with_reader};
use holdfast_machines::ids::{RaftGroupId, ReplicaId};
use holdfast_machines::meta::{MetaMachine, Rebootstrapped, Restoration, SOURCE_GENERATION};
use holdfast_machines::{AnyMachine, Machine};
use holdfast_manifests::member_identity::Identity;
use holdfast_replica::{EntryId, RaftGroupCopy, group_key, new_incarnation_ops};

use super::replay_raft_group::Applied;
use super::{ArchiveRestore, Contents, PROGRESS_KEY, SourceError, queue_names};
use crate::restore::{NewCluster, Restored};

/// Whether [`ArchiveRestore::finish`] has written all its records. [`check_bootstrap_member`] must still succeed.
#[must_use]
pub fn is_finished(recovered: &Recovered) -> bool {
    recovered.identity.is_some() && recovered.groups.iter().all(|group| group.key != PROGRESS_KEY)
}

impl<F: FileSystem> ArchiveRestore<F> {
    /// Checks that [`Self::finish`] would accept `new`. A standby calls this before its claim, which cannot be undone.
    ///
    /// # Errors
    /// [`SourceError::Invalid`].
    pub fn check_cluster(&self, new: &NewCluster) -> Result<(), SourceError> {
        self.rebootstrapped(new, None).map(drop)
    }

    /// The metadata of the new cluster.
    fn rebootstrapped(
        &self,
        new: &NewCluster,
        promotion: Option<Promotion>,
    ) -> Result<(MetaMachine, Rebootstrapped), SourceError> {
        let meta = self.metadata().filter(|_| self.point().is_some() && !self.is_broken());
        let mut meta = meta.ok_or_else(|| SourceError::Invalid("no point was read yet".into()))?.clone();
        // A group that the archive lacks begins empty.
        let mut groups: BTreeMap<RaftGroupId, u64> = meta.groups().map(|(group, _)| (group, 0)).collect();
        for (key, follower) in self.groups.followers.iter().filter(|(_, follower)| follower.machine().is_some()) {
            meta.record_incarnation(RaftGroupId(key.group), follower.place().incarnation);
            groups.entry(RaftGroupId(key.group)).and_modify(|index| *index = follower.last_index());
        }
        if promotion.is_some() {
            meta.keep_cluster_name();
        }
        let wanted = NewCluster { nonce: self.groups.note.nonce, ..new.clone() }.restoration(groups);
        let is_lossless = self.is_lossless(promotion);
        let wanted = Restoration { is_successor: promotion.is_some(), is_lossless, ..wanted };
        let rebootstrapped = meta.rebootstrap(&wanted).map_err(|refusal| SourceError::Invalid(refusal.text))?;
        meta.await_initial_replication(promotion == Some(Promotion::Switchover));
        new.offset_gap.filter(|_| !is_lossless).into_iter().for_each(|size| meta.choose_offset_gap(size));
        Ok((meta, rebootstrapped))
    }

    fn is_lossless(&self, promotion: Option<Promotion>) -> bool {
        promotion == Some(Promotion::Switchover) && self.behind().is_empty()
    }

    /// Makes the journal that of the bootstrap member of `new`, at [`Self::point`], then closes and checks it.
    /// `new.nonce` is not used. Messages that were delivered and not acknowledged return to their queues as
    /// redelivered.
    ///
    /// # Errors
    /// The journal must not be used by a member. Opened again, it is as before, or it [is finished](is_finished).
    pub fn finish(self, new: &NewCluster, promotion: Option<Promotion>) -> Result<Restored, SourceError> {
        let (meta, rebootstrapped) = self.rebootstrapped(new, promotion)?;
        let is_there = |group: &RaftGroupId| meta.group(*group).is_some();
        let is_empty = |group: &RaftGroupId| meta.group(*group).is_some_and(|info| info.changed_at == 0);
        let mut restored = Restored {
            dropped: rebootstrapped.dropped.iter().map(|(vhost, name)| format!("{vhost}/{name}")).collect(),
            abandoned: rebootstrapped.abandoned.iter().map(|group| group.0).collect(),
            missing: queue_names(&meta, meta.groups().map(|(group, _)| group).filter(is_empty)),
            behind: queue_names(&meta, self.behind().iter().copied().filter(is_there)),
            ..Restored::default()
        };
        let counters = meta.groups().map(|(group, info)| (group, info.incarnation.counter)).collect();
        let replica = ReplicaId { member: rebootstrapped.bootstrap_member, generation: SOURCE_GENERATION };
        let is_lossless = self.is_lossless(promotion);
        let is_partial = !restored.missing.is_empty() || !restored.behind.is_empty();
        let mut groups = self.groups;
        let mut ops = vec![Op::Destroy { key: PROGRESS_KEY }];
        for (key, follower) in std::mem::take(&mut groups.followers) {
            let last_index = follower.last_index();
            let Some(Applied { machine, at }) = follower.into_applied().filter(|_| is_there(&RaftGroupId(key.group)))
            else {
                ops.push(Op::Destroy { key });
                continue;
            };
            let machine = match machine {
                AnyMachine::Meta(_) => AnyMachine::Meta(meta.clone()),
                AnyMachine::Queue(mut machine) => {
                    machine.forget_gateways();
                    if is_partial {
                        machine.abort_jobs();
                    }
                    let machine = match is_lossless {
                        true => machine.in_incarnation_without_loss(key.incarnation.counter),
                        false => machine.in_incarnation(key.incarnation.counter),
                    };
                    // A group that is behind has assigned numbers of dead letters that only their targets know.
                    AnyMachine::Queue(machine.among_incarnations(&counters))
                }
            };
            let (snapshot, live) = (machine.snapshot(), machine.live_indexes());
            ops.extend(new_incarnation_ops(
                key,
                replica,
                at.term + 1,
                EntryId { index: last_index, term: at.term },
                snapshot,
                live,
            ));
            restored.groups += 1;
        }
        // The identity is not part of a batch. It comes first, so that the end of the note is the end of all.
        let incarnation = meta.group(RaftGroupId::META).map(|info| info.incarnation).unwrap_or_default();
        groups.write(vec![Op::Identity(new.identity(rebootstrapped.bootstrap_member, incarnation).encode().into())])?;
        groups.write(ops)?;
        let files = groups.journal.file_system().clone();
        groups.journal.close()?;
        let Contents { queues, messages, message_bytes } = check_bootstrap_member(&files)?;
        Ok(Restored { queues, messages, message_bytes, ..restored })
    }
}

/// Reads a finished journal as its bootstrap member will. Each group must be the one that the metadata name, with all
/// payloads that its machine needs.
///
/// # Errors
/// The journal must not be used.
pub fn check_bootstrap_member<F: FileSystem>(files: &F) -> Result<Contents, SourceError> {
    let (found, reader) = inspect_with_reader(files, InspectionDepth::AsAtStart)?;
    let wrong =
        |why: String| SourceError::Invalid(format!("the restored journal is incomplete, and is not used: {why}"));
    let own = found.identity.and_then(|bytes| Identity::decode(&bytes).ok()?.membership);
    let own = own.ok_or_else(|| wrong("it has no identity".into()))?;
    let voter = ReplicaId { member: own.member, generation: SOURCE_GENERATION };
    let mut contents = Contents::default();
    // The metadata come first, and name the others.
    let mut expected = BTreeSet::from([group_key(RaftGroupId::META, own.meta_incarnation)]);
    for group in found.groups {
        let key = group.key;
        let copy =
            RaftGroupCopy::<AnyMachine>::read(group, &reader).and_then(|copy| copy.live_payloads().map(|_| copy));
        let copy = copy.map_err(|why| wrong(format!("{key}: {why}")))?;
        if !expected.remove(&key) || copy.memberships != [vec![vec![voter]]] {
            return Err(wrong(format!("{key} does not match the metadata")));
        }
        let others = copy.machine.meta().into_iter().flat_map(|meta| meta.groups());
        let others = others.filter(|(group, info)| *group != RaftGroupId::META && info.changed_at > 0);
        expected.extend(others.map(|(group, info)| group_key(group, info.incarnation)));
        contents.add(&copy.machine);
    }
    expected.first().map_or(Ok(contents), |key| Err(wrong(format!("{key} is not there"))))
}
