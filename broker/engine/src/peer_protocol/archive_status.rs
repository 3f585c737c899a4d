//! The peer messages with which the metadata leader broadcasts the status of the backup archive, and the members
//! acknowledge it.
//!
//! That leader is the archive's *coordinator*. The messages need [`holdfast_machines::MachineVersion::ARCHIVE`].

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_archive::LogPosition;
use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::{BootId, RaftGroupId};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::peer_protocol::archive_shipping::FloorUpdate;
use crate::stats::{ArchiveBackup, ArchiveStatus};

/// Sent about once a second. It has only what has changed since the status broadcast before, unless it is whole.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StatusBroadcast {
    /// The coordinator's term as the leader of group 0.
    pub(crate) term: u64,
    pub(crate) number: u64,
    pub(crate) is_whole: bool,
    /// Whether the cluster need not ask the store any more before it serves.
    pub(crate) has_asked: bool,
    /// Without its backups.
    pub(crate) status: ArchiveStatus,
    pub(crate) backups: Option<Vec<ArchiveBackup>>,
    pub(crate) floors: Option<FloorUpdate>,
    /// The new cuts. A member keeps them until they are listed, in case it becomes the next coordinator.
    pub(crate) cuts: Vec<CutChange>,
    /// The number of the last cut that need not be kept.
    pub(crate) done: u64,
}

/// A cut, as its differences from the one before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CutChange {
    /// Cuts are numbered in their order. The numbers have nothing to do with those of points.
    pub(crate) number: u64,
    pub(crate) time_ms: u64,
    /// `None` for a group that has no place any more.
    pub(crate) moved: BTreeMap<RaftGroupId, Option<LogPosition>>,
    pub(crate) behind: BTreeSet<RaftGroupId>,
}

/// Answers a [`StatusBroadcast`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BroadcastAck {
    pub(crate) term: u64,
    pub(crate) number: u64,
    pub(crate) boot: BootId,
    /// False if the member has missed a status broadcast, and needs a whole one.
    pub(crate) is_in_step: bool,
    /// The archive in the member's configuration.
    pub(crate) url: Option<String>,
    /// The closing ([`holdfast_machines::meta::ArchiveRecord::closings`]) since which the member has no clients, and the
    /// groups have all that these did. 0 if there is none.
    pub(crate) drained: u64,
}

fn to_json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).unwrap_or_default().into()
}

fn from_json<T: DeserializeOwned>(input: &mut Reader) -> Result<T, DecodeError> {
    serde_json::from_slice(&input.bytes()?).map_err(|_| DecodeError::Invalid("the status of an archive is malformed"))
}

impl Codec for StatusBroadcast {
    fn encode(&self, out: &mut Writer) {
        self.term.encode(out);
        self.number.encode(out);
        self.is_whole.encode(out);
        self.has_asked.encode(out);
        to_json(&self.status).encode(out);
        to_json(&self.backups).encode(out);
        self.floors.encode(out);
        self.cuts.encode(out);
        self.done.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            term: Codec::decode(input)?,
            number: Codec::decode(input)?,
            is_whole: Codec::decode(input)?,
            has_asked: Codec::decode(input)?,
            status: from_json(input)?,
            backups: from_json(input)?,
            floors: Codec::decode(input)?,
            cuts: Codec::decode(input)?,
            done: Codec::decode(input)?,
        })
    }
}

impl Codec for CutChange {
    fn encode(&self, out: &mut Writer) {
        self.number.encode(out);
        self.time_ms.encode(out);
        self.moved.encode(out);
        self.behind.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            number: Codec::decode(input)?,
            time_ms: Codec::decode(input)?,
            moved: Codec::decode(input)?,
            behind: Codec::decode(input)?,
        })
    }
}

impl Codec for BroadcastAck {
    fn encode(&self, out: &mut Writer) {
        self.term.encode(out);
        self.number.encode(out);
        self.boot.encode(out);
        self.is_in_step.encode(out);
        self.url.encode(out);
        self.drained.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            term: Codec::decode(input)?,
            number: Codec::decode(input)?,
            boot: Codec::decode(input)?,
            is_in_step: Codec::decode(input)?,
            url: Codec::decode(input)?,
            drained: Codec::decode(input)?,
        })
    }
}
