//! Splits a stream's snapshot into parts that several backups can share, so that only new parts need uploading.
//!
//! Each part is a data object that holds some of the stream's messages.
//!
//! It cuts where the earlier state was cut, so a record that is dropped or rewritten changes only its own part.

use std::collections::VecDeque;

use holdfast_machines::queue::QueueMachine;

use super::fingerprint::{Hash, index_hashes, key_prefix};
use super::{EarlierParts, PartId, SharedPart, SharedState, ends_of};
use crate::compress_and_encrypt::seal_as;
use crate::data_object_writer::append;
use crate::{Digest, Error, FORMAT, Keys, Part, Salt, Sealed};

/// A new part has about this fraction of what precedes it. Retention changes a stream's oldest part and packing its
/// newest, and uploading these again must cost little in a small stream too.
const GROWTH_FRACTION: usize = 128;
/// The first parts have this fraction of a full part.
const FIRST_FRACTION: usize = 32;
/// A rest of less than this fraction of a full part is not worth an object.
const REST_FRACTION: usize = 256;

/// Consecutive earlier parts, which hold exactly the live payloads `after + 1..=last`.
struct Unchanged {
    after: u64,
    last: u64,
    parts: Vec<SharedPart>,
}

pub(crate) struct SharedPartWriter {
    keys: Keys,
    salt: Salt,
    part_bytes: usize,
    next: PartId,
    earlier: EarlierParts,
    /// What is not in `state` yet, ascending.
    unchanged: VecDeque<Unchanged>,
    state: SharedState,
    /// The size of the state's parts so far.
    bytes: usize,
    /// The content of the next part, and the index of its last record.
    content: Vec<u8>,
    last: u64,
    /// The new parts, for the packer to take.
    pub sealed: Vec<Sealed>,
}

impl SharedPartWriter {
    pub fn new(keys: Keys, salt: Salt, part_bytes: usize, next: PartId, earlier: EarlierParts) -> SharedPartWriter {
        let (unchanged, state, content, sealed) = Default::default();
        SharedPartWriter { keys, salt, part_bytes, next, earlier, unchanged, state, bytes: 0, content, last: 0, sealed }
    }

    /// Finds the earlier parts that `machine` still has as they are, and returns their number.
    pub fn find_unchanged(&mut self, machine: &QueueMachine) -> Result<usize, Error> {
        let all = std::mem::take(&mut self.earlier.all);
        let (ends, mut after) = (ends_of(&all), 0);
        let hashes = index_hashes(machine, &ends, &key_prefix(&self.keys)?);
        for ((parts, last), hash) in all.split_inclusive(SharedPart::ends_record).zip(ends).zip(hashes) {
            let is_unchanged = |part: &SharedPart| {
                Some(Hash::of_index(&part.fingerprint)) == hash && !self.earlier.missing.contains(&part.id)
            };
            if parts.iter().all(is_unchanged) {
                let before = self.unchanged.pop_back_if(|before| before.last == after);
                let mut run = before.unwrap_or(Unchanged { after, last, parts: Vec::new() });
                run.parts.extend(parts);
                self.unchanged.push_back(Unchanged { last, ..run });
            }
            after = last;
        }
        Ok(self.unchanged.iter().map(|run| run.parts.len()).sum())
    }

    pub fn unchanged_up_to(&self, index: u64) -> Option<u64> {
        let run = self.unchanged.get(self.unchanged.partition_point(|run| run.last < index))?;
        (run.after < index).then_some(run.last)
    }

    fn add_unchanged_before(&mut self, index: u64) -> Result<(), Error> {
        while let Some(run) = self.unchanged.pop_front_if(|run| run.last < index) {
            self.cut(self.last)?;
            self.bytes = run.parts.iter().fold(self.bytes, |sum, part| sum.saturating_add(part.bytes as usize));
            self.state.earlier_page = self.earlier.page;
            self.state.parts.extend(run.parts);
        }
        Ok(())
    }

    pub fn record(&mut self, index: u64, header: &[u8], payload: &[u8]) -> Result<(), Error> {
        if self.unchanged_up_to(index).is_some() {
            return Ok(());
        }
        self.add_unchanged_before(index)?;
        let passed = self.earlier.ends.partition_point(|end| *end < index);
        self.earlier.ends.drain(..passed);
        let max = match self.earlier.ends.is_empty() {
            true => (self.bytes / GROWTH_FRACTION).clamp(self.part_bytes / FIRST_FRACTION, self.part_bytes),
            false => self.part_bytes,
        };
        if passed > 0 || self.content.len() + header.len() + payload.len() > max {
            self.cut(self.last)?;
        }
        for mut bytes in [header, payload] {
            while !bytes.is_empty() {
                if self.content.len() == self.part_bytes {
                    self.cut(0)?;
                }
                bytes = append(&mut self.content, bytes, self.part_bytes);
            }
        }
        self.last = index;
        Ok(())
    }

    /// Returns the state, and the whole records that are left for its own range.
    pub fn finish(&mut self, machine: Option<&QueueMachine>) -> Result<(SharedState, Vec<u8>), Error> {
        self.add_unchanged_before(u64::MAX)?;
        let is_within_record = self.state.parts.last().is_some_and(|part| part.last == 0);
        if is_within_record || self.content.len() >= self.part_bytes / REST_FRACTION {
            self.cut(self.last)?;
        }
        if let Some(machine) = machine {
            let hashes = index_hashes(machine, &ends_of(&self.state.parts), &key_prefix(&self.keys)?);
            for (parts, hash) in self.state.parts.split_inclusive_mut(SharedPart::ends_record).zip(hashes) {
                let Some(hash) = hash else { continue };
                parts.iter_mut().for_each(|part| hash.store_as_index(&mut part.fingerprint));
            }
        }
        Ok((std::mem::take(&mut self.state), std::mem::take(&mut self.content)))
    }

    fn cut(&mut self, last: u64) -> Result<(), Error> {
        if self.content.is_empty() {
            return Ok(());
        }
        let key = self.keys.active()?;
        let fingerprint = Digest::of(&[&key_prefix(&self.keys)?, &self.content]);
        let (id, stored) = match self.earlier.parts.get(&Hash::of_content(&fingerprint)) {
            Some(part) => {
                self.state.earlier_page = self.earlier.page;
                (part.id, part.stored)
            }
            None => {
                let (id, sealed) = (self.next, seal_as(FORMAT, self.next.name(), &self.content, key, &self.salt)?);
                let stored = Part { stored_bytes: sealed.bytes.len() as u64, checksum: sealed.checksum };
                self.sealed.push(sealed);
                self.next.number += 1;
                (id, stored)
            }
        };
        self.state.parts.push(SharedPart { id, stored, bytes: self.content.len() as u64, last, fingerprint });
        self.bytes = self.bytes.saturating_add(self.content.len());
        self.content.clear();
        Ok(())
    }
}
