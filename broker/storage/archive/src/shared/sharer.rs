//! Cuts the payloads of a state into shared parts, and seals those that the store does not have.
//!
//! It cuts where the earlier state was cut, so a record that is dropped or rewritten changes only its own part.

use super::{Earlier, PartId, SharedPart, SharedState};
use crate::packer::append;
use crate::seal::seal_as;
use crate::{Digest, Error, FORMAT, Keys, Part, Salt, Sealed};

/// A new part has about this fraction of what precedes it. Retention changes a stream's oldest part and packing its
/// newest, and uploading these again must cost little in a small stream too.
const GROWTH_FRACTION: usize = 128;
/// The first parts have this fraction of a full part.
const FIRST_FRACTION: usize = 32;
/// A rest of less than this fraction of a full part is not worth an object.
const REST_FRACTION: usize = 256;

pub(crate) struct Sharer {
    keys: Keys,
    salt: Salt,
    part_bytes: usize,
    next: PartId,
    earlier: Earlier,
    state: SharedState,
    /// The size of the state's parts so far.
    bytes: usize,
    /// The content of the next part, and the index of its last record.
    content: Vec<u8>,
    last: u64,
    /// The new parts, for the packer to take.
    pub sealed: Vec<Sealed>,
}

impl Sharer {
    pub fn new(keys: Keys, salt: Salt, part_bytes: usize, next: PartId, earlier: Earlier) -> Sharer {
        let (state, content, sealed) = Default::default();
        Sharer { keys, salt, part_bytes, next, earlier, state, bytes: 0, content, last: 0, sealed }
    }

    pub fn record(&mut self, index: u64, header: &[u8], payload: &[u8]) -> Result<(), Error> {
        let passed = self.earlier.ends.partition_point(|end| *end < index);
        self.earlier.ends.drain(..passed);
        let most = match self.earlier.ends.is_empty() {
            true => (self.bytes / GROWTH_FRACTION).clamp(self.part_bytes / FIRST_FRACTION, self.part_bytes),
            false => self.part_bytes,
        };
        if passed > 0 || self.content.len() + header.len() + payload.len() > most {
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
    pub fn finish(&mut self) -> Result<(SharedState, Vec<u8>), Error> {
        let is_within_record = self.state.parts.last().is_some_and(|part| part.last == 0);
        if is_within_record || self.content.len() >= self.part_bytes / REST_FRACTION {
            self.cut(self.last)?;
        }
        Ok((std::mem::take(&mut self.state), std::mem::take(&mut self.content)))
    }

    fn cut(&mut self, last: u64) -> Result<(), Error> {
        if self.content.is_empty() {
            return Ok(());
        }
        let key = self.keys.active()?;
        let (name, value) = key.unwrap_or(("", &[0; 32]));
        let fingerprint = Digest::of(&[&[name.len() as u8], name.as_bytes(), value, &self.content]);
        let (id, stored) = match self.earlier.parts.get(&fingerprint) {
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
