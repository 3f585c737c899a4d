//! Computes the fingerprints by which a backup recognizes stream data that an earlier backup has already uploaded.
//!
//! A fingerprint identifies a shared data object (*part*) by a hash of the content, or by a hash of the stream's index,
//! which needs no read of the content.

use holdfast_machines::queue::{Payload, QueueMachine};
use holdfast_machines::{Machine, MachineVersion};
use ring::digest::{Context, SHA256};

use crate::{Digest, Error, Keys};

const HALF_BYTES: usize = 16;
/// How many live indexes are in memory at once.
const INDEXES_AT_ONCE: usize = 4096;

/// Half of a fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Hash([u8; HALF_BYTES]);

impl Hash {
    pub fn of_content(fingerprint: &Digest) -> Hash {
        Hash(std::array::from_fn(|at| fingerprint.0[at]))
    }

    /// A part that was written without an index hash has the rest of its content's hash here, which matches none.
    pub fn of_index(fingerprint: &Digest) -> Hash {
        Hash(std::array::from_fn(|at| fingerprint.0[HALF_BYTES + at]))
    }

    pub fn store_as_index(self, fingerprint: &mut Digest) {
        fingerprint.0[HALF_BYTES..].copy_from_slice(&self.0);
    }
}

/// Both hashes begin with the active key, so that no part of another key is shared.
pub(super) fn key_prefix(keys: &Keys) -> Result<Vec<u8>, Error> {
    let (name, value) = keys.active()?.unwrap_or(("", &[0; 32]));
    Ok([&[name.len() as u8], name.as_bytes(), value].concat())
}

/// Cuts the log after each of `ends`, and hashes what the machine knows of each piece: its live entries, where messages
/// are in them, and the checksums of their chunks. All replicas with one history agree on that.
///
/// A piece has no hash if one of its messages may have no checksum.
pub(super) fn index_hashes(machine: &QueueMachine, ends: &[u64], key_prefix: &[u8]) -> Vec<Option<Hash>> {
    let has_only_streams = machine.queues().all(|(queue, _)| machine.stream(queue).is_some());
    if machine.version() < MachineVersion::INDEX_HASHES || !has_only_streams || ends.is_empty() {
        return vec![None; ends.len()];
    }
    let mut keyed = Context::new(&SHA256);
    keyed.update(key_prefix);
    let mut pieces = vec![Some(keyed); ends.len()];
    let piece_of = |index: u64| ends.partition_point(|end| *end < index);
    for index in live_indexes(machine) {
        if let Some(Some(piece)) = pieces.get_mut(piece_of(index)) {
            piece.update(&index.to_le_bytes());
        }
    }
    for (queue, stream) in machine.streams() {
        for (Payload { first, count, index, skip, bytes, arrived_ms }, crc) in stream.payloads_with_checksums() {
            match (pieces.get_mut(piece_of(index)), crc) {
                (Some(Some(piece)), Some(crc)) => {
                    piece.update([index, queue.0, first, arrived_ms].map(u64::to_le_bytes).as_flattened());
                    piece.update([count, skip, bytes, crc].map(u32::to_le_bytes).as_flattened());
                }
                (Some(piece), _) => *piece = None,
                (None, _) => {}
            }
        }
    }
    pieces.into_iter().map(|piece| piece?.finish().as_ref().first_chunk().copied().map(Hash)).collect()
}

fn live_indexes(machine: &QueueMachine) -> impl Iterator<Item = u64> {
    let from = move |first: u64| machine.first_live_from(first, INDEXES_AT_ONCE);
    std::iter::successors(Some(from(1)), move |some| some.last().map(|last| from(last + 1))).flatten()
}
