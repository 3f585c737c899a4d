//! Reads Raft log entries and snapshots from the local disk, bundles them into objects, and uploads these to the backup
//! archive.
//!
//! The archive calls such an object a *part*, and a snapshot a *state*.
//!
//! A shipment takes many jobs, each of a few MiB. Its [`ShipmentBuilder`] goes back and forth with them, so the driver keeps
//! nothing between two jobs.

use std::collections::VecDeque;
use std::fmt;

use bytes::Bytes;
use holdfast_archive::{Archive, EarlierParts, Error, Inventory, Kind, Packer, Salt, Sealed, Shipment};
use holdfast_journal::{EntryReader, Location, RaftGroupKey, ReadError};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::{AnyMachine, Machine, planted_bug};
use holdfast_replica::{Content, MachineAt, Record};

use super::archive_jobs::ArchiveLane;
use crate::peer_protocol::raft_group_ids::incarnation_of;

/// The next records of a shipment.
pub struct ShipJob {
    pub(crate) lane: ArchiveLane,
    pub(crate) packing: Box<ShipmentBuilder>,
    pub(crate) pieces: Vec<Piece>,
    /// The shipment ends after these pieces.
    pub(crate) is_last: bool,
}

pub struct ShipJobResult {
    pub(crate) lane: ArchiveLane,
    pub(crate) packing: Box<ShipmentBuilder>,
    /// For each piece that was begun, how far it got.
    pub(crate) packed: Vec<Packed>,
    /// The record of the last of these pieces that could not be read.
    pub(crate) unread: Option<(u64, Location, ReadError)>,
    /// Of the parts that this job has stored.
    pub(crate) stored_bytes: u64,
    /// After an error of the store, the shipment can go on. After any other, it cannot.
    pub(crate) error: Option<Error>,
}

/// A shipment that is being made.
pub(crate) struct ShipmentBuilder {
    next_page: u64,
    part_bytes: usize,
    packer: Option<Packer>,
    inventory: Inventory,
    unstored: VecDeque<Sealed>,
    finished: Option<Shipment>,
}

/// Records of one range.
pub(crate) struct Piece {
    pub(crate) key: RaftGroupKey,
    pub(crate) kind: Kind,
    /// The index after which the range begins, if it does so with this piece.
    pub(crate) begins: Option<u64>,
    /// As in the order, if a state begins with this piece.
    pub(crate) shared_page: Option<u64>,
    /// The state's machine, if that page is not 0. It tells which payloads need not be read.
    pub(crate) pinned: Option<Box<AnyMachine>>,
    pub(crate) records: Vec<Record>,
    /// Ends a state.
    pub(crate) machine: Option<MachineAt<Snapshot>>,
}

pub(crate) enum Snapshot {
    Encoded(Bytes),
    Of(Box<AnyMachine>),
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Packed {
    /// The index of the last record that was packed or skipped.
    pub(crate) last: Option<u64>,
    pub(crate) has_machine: bool,
    pub(crate) bytes: u64,
    pub(crate) unchanged_parts: usize,
}

impl ShipmentBuilder {
    pub(crate) fn new(next_page: u64, part_bytes: usize) -> Box<Self> {
        Box::new(Self {
            next_page,
            part_bytes,
            packer: None,
            inventory: Inventory::default(),
            unstored: VecDeque::new(),
            finished: None,
        })
    }

    /// Whether the next job must store parts, or only has to wait for the store. It should then bring no records.
    pub(crate) fn has_upload_backlog(&self) -> bool {
        !self.unstored.is_empty()
    }

    /// Finds what a piece can refer to, if it begins a state with shared parts.
    fn earlier(&mut self, archive: &Archive, piece: &Piece) -> Result<Option<EarlierParts>, Error> {
        let (group, incarnation) = (RaftGroupId(piece.key.group), incarnation_of(piece.key));
        piece.shared_page.map(|page| self.inventory.earlier(archive, page, group, incarnation)).transpose()
    }

    /// Returns the shipment, once it has ended and all its parts are stored.
    pub(crate) fn take_shipment(&mut self) -> Option<Shipment> {
        self.finished.take_if(|_| self.unstored.is_empty())
    }
}

impl ShipJob {
    pub(super) fn lane(&self) -> ArchiveLane {
        self.lane
    }

    pub(super) fn perform(
        self,
        archive: Result<&Archive, Error>,
        reader: &impl EntryReader,
        salts: &mut dyn FnMut() -> Salt,
    ) -> ShipJobResult {
        let Self { lane, packing, pieces, is_last } = self;
        let mut result =
            ShipJobResult { lane, packing, packed: Vec::new(), unread: None, stored_bytes: 0, error: None };
        let outcome = archive.and_then(|archive| {
            if result.packing.finished.is_none() {
                // This comes first, so that an error of the store leaves the packer as it is.
                let earlier: Vec<_> =
                    pieces.iter().map(|it| result.packing.earlier(archive, it)).collect::<Result<_, _>>()?;
                let ShipmentBuilder { next_page, part_bytes, .. } = *result.packing;
                let new = || Packer::new(archive.keys(), next_page, salts()).with_part_bytes(part_bytes);
                let packer = result.packing.packer.take().unwrap_or_else(new);
                result.pack(packer, pieces.into_iter().zip(earlier), is_last, reader)?;
            }
            while let Some(part) = result.packing.unstored.front() {
                archive.put(part)?;
                result.stored_bytes += part.bytes.len() as u64;
                result.packing.unstored.pop_front();
            }
            Ok(())
        });
        ShipJobResult { error: outcome.err(), ..result }
    }
}

impl ShipJobResult {
    /// Packs the pieces up to the first record that cannot be read.
    fn pack(
        &mut self,
        mut packer: Packer,
        pieces: impl Iterator<Item = (Piece, Option<EarlierParts>)>,
        is_last: bool,
        reader: &impl EntryReader,
    ) -> Result<(), Error> {
        for (piece, earlier) in pieces {
            if self.unread.is_none() {
                let packed = self.pack_piece(&mut packer, piece, earlier, reader)?;
                self.packed.push(packed);
            }
        }
        if is_last && self.unread.is_none() {
            let (parts, shipment) = packer.finish()?;
            self.packing.unstored.extend(parts);
            self.packing.finished = Some(shipment);
        } else {
            self.packing.unstored.extend(std::iter::from_fn(|| packer.take_part()));
            self.packing.packer = Some(packer);
        }
        Ok(())
    }

    fn pack_piece(
        &mut self,
        packer: &mut Packer,
        mut piece: Piece,
        earlier: Option<EarlierParts>,
        reader: &impl EntryReader,
    ) -> Result<Packed, Error> {
        if let Some(after) = piece.begins {
            packer.begin(RaftGroupId(piece.key.group), incarnation_of(piece.key), piece.kind, after);
            earlier.into_iter().for_each(|earlier| packer.share(earlier));
        }
        let mut packed = Packed::default();
        if let Some(machine) = piece.pinned.as_deref().and_then(AnyMachine::queue) {
            packed.unchanged_parts = packer.skip_unchanged(machine)?;
        }
        let skipped_to = piece.records.last().and_then(|last| packer.unchanged_up_to(last.index));
        piece.records.retain(|record| packer.unchanged_up_to(record.index).is_none());
        planted_bug!(SkippedPartsUnlisted if packed.unchanged_parts > 0 => packer.share(EarlierParts::default()));
        let on_disk = |record: &Record| match record.content {
            Content::OnDisk(location) => Some(location),
            Content::InMemory(_) => None,
        };
        let locations: Vec<Location> = piece.records.iter().filter_map(on_disk).collect();
        let mut read = reader.read_all(&locations);
        for Record { index, term, content } in piece.records {
            let payload = match content {
                Content::InMemory(payload) => payload,
                Content::OnDisk(location) => {
                    match read.next().and_then(Result::ok).map_or_else(|| reader.read(location), Ok) {
                        Ok(payload) => payload,
                        Err(error) => {
                            self.unread = Some((index, location, error));
                            return Ok(packed);
                        }
                    }
                }
            };
            match piece.kind {
                Kind::Entries => packer.entry(index, term, &payload)?,
                Kind::State | Kind::BaseState => packer.payload(index, &payload)?,
            }
            (packed.last, packed.bytes) = (Some(index), packed.bytes + payload.len() as u64);
        }
        packed.last = skipped_to.or(packed.last);
        if let Some(MachineAt { index, term, machine }) = piece.machine {
            let snapshot = match machine {
                Snapshot::Encoded(bytes) => bytes,
                Snapshot::Of(machine) => {
                    packer.end_payloads(machine.queue())?;
                    machine.snapshot()
                }
            };
            packer.machine(index, term, &snapshot)?;
            (packed.has_machine, packed.bytes) = (true, packed.bytes + snapshot.len() as u64);
        }
        Ok(packed)
    }
}

impl fmt::Debug for ShipJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} pieces to ship in the lane {:?}", self.pieces.len(), self.lane)
    }
}

impl fmt::Debug for ShipJobResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} pieces packed in the lane {:?}, with the error {:?}", self.packed.len(), self.lane, self.error)
    }
}
