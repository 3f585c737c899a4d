//! Writes log entries and snapshots into the backup archive's data objects (*parts*), which are compressed and
//! optionally encrypted.

use std::collections::VecDeque;

use holdfast_machines::ids::{Incarnation, RaftGroupId};
use holdfast_machines::queue::QueueMachine;

use crate::compress_and_encrypt::seal;
use crate::stream_deduplication::{PartId, SharedPartWriter};
use crate::{EarlierParts, Error, Keys, Kind, Part, Range, Salt, Sealed, Shipment};

/// The largest content of a part.
pub const PART_BYTES: usize = 16 << 20;

/// The bytes before the content of a record: index, term and length.
pub(crate) const RECORD_HEADER_BYTES: u64 = 24;

/// Makes one [`Shipment`]. It compresses and encrypts, but does not call the store.
///
/// For each range, call [`Packer::begin`], and then either [`Packer::entry`] for each entry, or [`Packer::payload`] for
/// each live payload and [`Packer::machine`] last. After each call, store what [`Packer::take_part`] returns. The packer
/// then holds at most two parts. After an error it must not be used.
pub struct Packer {
    keys: Keys,
    salt: Salt,
    shipment: Shipment,
    /// The content of the next part.
    content: Vec<u8>,
    sealed: VecDeque<Sealed>,
    /// The bytes of all records so far.
    length: u64,
    /// `to` is the index of the last record.
    open: Option<Range>,
    /// Takes the payloads of the open range, if that is shared.
    sharer: Option<SharedPartWriter>,
    /// How many shared parts were sealed.
    shared_parts: u64,
}

impl Packer {
    /// `page` is [`crate::Head::next_page`] of the coordinator when it ordered the shipment.
    pub fn new(keys: &Keys, page: u64, salt: Salt) -> Packer {
        let id = salt.0[..8].iter().fold(0, |id, byte| id << 8 | u64::from(*byte));
        let shipment = Shipment { page, id, part_bytes: PART_BYTES as u64, ..Shipment::default() };
        Packer {
            keys: keys.clone(),
            salt,
            shipment,
            content: Vec::new(),
            sealed: VecDeque::new(),
            length: 0,
            open: None,
            sharer: None,
            shared_parts: 0,
        }
    }

    /// Makes smaller parts, for tests and the simulator. Call it before the first record.
    #[must_use]
    pub fn with_part_bytes(mut self, bytes: usize) -> Packer {
        self.shipment.part_bytes = bytes.clamp(1, PART_BYTES) as u64;
        self
    }

    /// Begins a range, and ends the previous one. That one is left out if it is a state without its machine, or has no
    /// entry. So a member can give up one group and still ship the others.
    pub fn begin(&mut self, group: RaftGroupId, incarnation: Incarnation, kind: Kind, after: u64) {
        self.end_entries();
        self.open = Some(Range { group, incarnation, kind, after, to: after, offset: self.length, bytes: 0 });
        self.sharer = None;
    }

    /// Keeps the payloads of the whole state that has just begun in shared parts, and refers to those of `earlier` that
    /// have the same content and key. The shipment then needs format 2. It has no effect on other ranges.
    pub fn share(&mut self, earlier: EarlierParts) {
        let Shipment { page, id, part_bytes, .. } = self.shipment;
        let next = PartId { page, shipment: id, number: self.shared_parts };
        if self.open.is_some_and(|range| range.is_whole() && range.to == 0) {
            self.sharer = Some(SharedPartWriter::new(self.keys.clone(), self.salt, part_bytes as usize, next, earlier));
        }
    }

    /// Follows [`Packer::share`]. Refers to the earlier parts that are unchanged according to `machine`, which must be
    /// that of the state. Returns their number.
    pub fn skip_unchanged(&mut self, machine: &QueueMachine) -> Result<usize, Error> {
        self.sharer.as_mut().map_or(Ok(0), |sharer| sharer.find_unchanged(machine))
    }

    /// If the payload at `index` is in an unchanged part: the index up to which no payload need be read or added.
    pub fn unchanged_up_to(&self, index: u64) -> Option<u64> {
        self.sharer.as_ref()?.unchanged_up_to(index)
    }

    /// Adds the next entry, as the journal has it.
    pub fn entry(&mut self, index: u64, term: u64, payload: &[u8]) -> Result<(), Error> {
        self.record(index, term, payload, |range| range.kind == Kind::Entries && range.to.checked_add(1) == Some(index))
    }

    /// Adds a live payload of a state. Indexes ascend, and are above the range's `after`.
    pub fn payload(&mut self, index: u64, payload: &[u8]) -> Result<(), Error> {
        self.record(index, 0, payload, |range| range.kind != Kind::Entries && index > range.to)
    }

    /// May follow the last payload of a state. With its machine, the next state can skip the parts that are unchanged.
    pub fn end_payloads(&mut self, machine: Option<&QueueMachine>) -> Result<(), Error> {
        let Some(mut sharer) = self.sharer.take() else { return Ok(()) };
        let (state, rest) = sharer.finish(machine)?;
        self.add_shared(sharer.sealed);
        self.shipment.shared.extend((!state.parts.is_empty()).then_some((self.length, state)));
        self.length += rest.len() as u64;
        self.write(&rest)
    }

    /// Ends a state with the snapshot of its machine at `index`. `term` is that of the entry `index`.
    pub fn machine(&mut self, index: u64, term: u64, snapshot: &[u8]) -> Result<(), Error> {
        self.end_payloads(None)?;
        self.record(index, term, snapshot, |range| range.kind != Kind::Entries && index >= range.to)?;
        self.shipment.ranges.extend(self.open.take());
        Ok(())
    }

    /// Returns a part that is full.
    pub fn take_part(&mut self) -> Option<Sealed> {
        self.sealed.pop_front()
    }

    /// Returns the remaining parts, and the shipment. Report the shipment only when all its parts are stored.
    pub fn finish(mut self) -> Result<(Vec<Sealed>, Shipment), Error> {
        self.end_entries();
        if !self.content.is_empty() {
            self.seal_part()?;
        }
        Ok((self.sealed.into(), self.shipment))
    }

    fn add_shared(&mut self, parts: Vec<Sealed>) {
        self.shared_parts += parts.len() as u64;
        self.sealed.extend(parts);
    }

    fn end_entries(&mut self) {
        let entries = self.open.take().filter(|range| range.kind == Kind::Entries && range.to > range.after);
        self.shipment.ranges.extend(entries);
    }

    fn record(&mut self, index: u64, term: u64, bytes: &[u8], fits: impl Fn(&Range) -> bool) -> Result<(), Error> {
        let Some(range) = self.open.as_mut().filter(|range| fits(range)) else {
            return Err(Error::NotAllowed(format!("the record {index} does not continue {:?}", self.open)));
        };
        let header = [index, term, bytes.len() as u64].map(u64::to_le_bytes);
        range.to = index;
        if let Some(sharer) = &mut self.sharer {
            sharer.record(index, header.as_flattened(), bytes)?;
            let parts = std::mem::take(&mut sharer.sealed);
            self.add_shared(parts);
            return Ok(());
        }
        self.length += RECORD_HEADER_BYTES + bytes.len() as u64;
        range.bytes = self.length - range.offset;
        self.write(header.as_flattened())?;
        self.write(bytes)
    }

    fn write(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        let part_bytes = self.shipment.part_bytes as usize;
        while !bytes.is_empty() {
            bytes = append(&mut self.content, bytes, part_bytes);
            if self.content.len() == part_bytes {
                self.seal_part()?;
            }
        }
        Ok(())
    }

    fn seal_part(&mut self) -> Result<(), Error> {
        let name = self.shipment.part_name(self.shipment.parts.len() as u64);
        // The parts share the salt. Their keys still differ, since they are also derived from the name.
        let sealed = seal(name, &self.content, self.keys.active()?, &self.salt)?;
        self.shipment.parts.push(Part { stored_bytes: sealed.bytes.len() as u64, checksum: sealed.checksum });
        self.sealed.push_back(sealed);
        self.content.clear();
        Ok(())
    }
}

/// Fills `content` up to `limit` without allocating more, and returns what does not fit.
pub(crate) fn append<'a>(content: &mut Vec<u8>, bytes: &'a [u8], limit: usize) -> &'a [u8] {
    let (now, later) = bytes.split_at(bytes.len().min(limit - content.len()));
    content.reserve_exact((content.len() + now.len()).next_power_of_two().min(limit) - content.len());
    content.extend_from_slice(now);
    later
}
