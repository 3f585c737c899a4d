//! Preserves Raft snapshot files (checkpoints) that the write-ahead log does not refer to, in case they are needed to
//! recover a damaged Raft group.
//!
//! Usually they are not needed: a newer checkpoint has replaced them, or their record never became durable. But if
//! records of a group are lost, one of the lost records may have named the group's newest checkpoint. A damaged group
//! therefore keeps these files until it is destroyed.
//!
//! A start does not use them, since a damaged group does not serve anyway. A forced recovery uses them, because every
//! checkpoint contains a committed state.

use crate::disk::filesystem::FileSystem;
use crate::format::checkpoint;
use crate::types::{Incarnation, RaftGroupKey, RecoveredGroup};
use std::collections::{BTreeMap, BTreeSet};

/// By the group that the files are kept for.
pub(crate) type OrphanCheckpoints = BTreeMap<RaftGroupKey, Vec<String>>;

/// Whether the newest checkpoint of the group, or the record that names it, may be lost.
fn may_lack_its_checkpoint(group: &RecoveredGroup) -> bool {
    group.corruption.as_ref().is_some_and(|corruption| corruption.unknown || corruption.checkpoint)
}

/// The group and index in the name of a checkpoint file.
fn named(file: &str) -> Option<(RaftGroupKey, u64)> {
    let numbers = file.strip_prefix("checkpoint-")?.strip_suffix(".state")?.split('-');
    let numbers: Vec<u64> = numbers.map(|number| u64::from_str_radix(number, 16)).collect::<Result<_, _>>().ok()?;
    let [group, counter, nonce, index, _] = numbers[..] else { return None };
    let incarnation = Incarnation { counter: u32::try_from(counter).ok()?, nonce };
    Some((RaftGroupKey { group, incarnation }, index))
}

/// Takes the checkpoint files that damaged groups may need out of `files`, and returns them. No record names any of
/// `files`.
pub(crate) fn take_needed(files: &mut Vec<String>, groups: &[RecoveredGroup]) -> OrphanCheckpoints {
    let needy: BTreeSet<RaftGroupKey> =
        groups.iter().filter(|group| may_lack_its_checkpoint(group)).map(|group| group.key).collect();
    let mut needed = OrphanCheckpoints::new();
    let of_needy = |file: &str| named(file).map(|(key, _)| key).filter(|key| needy.contains(key));
    for file in files.extract_if(.., |file| of_needy(file).is_some()) {
        needed.entry(of_needy(&file).unwrap_or_default()).or_default().push(file);
    }
    needed
}

/// Gives each group that may have lost its newest checkpoint the newest valid file. `groups` ascend by key.
pub(crate) fn find_checkpoints<F: FileSystem>(fs: &F, files: &[String], groups: &mut [RecoveredGroup]) {
    for (file, (key, index)) in files.iter().filter_map(|file| Some((file, named(file)?))) {
        let Ok(at) = groups.binary_search_by_key(&key, |group| group.key) else { continue };
        let group = &mut groups[at];
        let is_newer = group.checkpoint.as_ref().is_none_or(|checkpoint| checkpoint.index < index);
        if !may_lack_its_checkpoint(group) || !is_newer {
            continue;
        }
        if let Some(checkpoint) = checkpoint::load_file(fs, file, key) {
            if let Some(state) = &mut group.hard_state {
                state.commit = state.commit.max(checkpoint.index);
            }
            group.checkpoint = Some(checkpoint);
        }
    }
}
