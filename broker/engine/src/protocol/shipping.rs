//! The orders of an archive's coordinator to the members, their reports, and the news of what is archived. They need
//! [`holdfast_queue::MachineVersion::ARCHIVE`].

#![allow(dead_code)]

use holdfast_archive::{Error, Lack, Shipment, StoreError};
use holdfast_queue::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_queue::ids::{GroupId, Incarnation, MemberId};

/// Either all or none of `wanted` should be for a base: a member works on one order of each kind at a time. An order
/// that arrives meanwhile waits, and replaces one that waited before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShipOrder {
    pub(crate) id: u64,
    /// [`holdfast_archive::Head::next_page`].
    pub(crate) next_page: u64,
    pub(crate) wanted: Vec<Wanted>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) lack: Lack,
    pub(crate) for_base: bool,
}

/// The end of an order. What is neither in `shipment` nor in `failed` can be ordered from the same member again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShipReport {
    pub(crate) id: u64,
    pub(crate) member: MemberId,
    /// All its parts are stored.
    pub(crate) shipment: Option<Shipment>,
    /// The groups that this member cannot ship. Another one may.
    pub(crate) failed: Vec<GroupId>,
    pub(crate) error: Option<ShipError>,
}

/// Why a member could store nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShipError {
    pub(crate) kind: ShipErrorKind,
    pub(crate) text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShipErrorKind {
    Unreachable,
    Refuses,
    Keys,
    /// The member has no archive in its configuration.
    NotConfigured,
}

impl From<&Error> for ShipError {
    fn from(error: &Error) -> Self {
        let kind = match error {
            Error::Store(StoreError::Unreachable(_)) => ShipErrorKind::Unreachable,
            Error::Keys(_) => ShipErrorKind::Keys,
            _ => ShipErrorKind::Refuses,
        };
        Self { kind, text: error.to_string() }
    }
}

/// Up to which index a stored page has each group ([`holdfast_archive::Head::archived`]). Replicas keep what follows.
///
/// `metadata` is the place of group 0 in the newest stored point; 0 if there is none. The archive is done with each
/// group that was deleted up to that index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FloorNews {
    /// The archive has nothing of any other group.
    All {
        places: Vec<(GroupId, Incarnation, u64)>,
        metadata: u64,
    },
    Changed {
        places: Vec<(GroupId, Incarnation, u64)>,
        metadata: u64,
    },
    /// Nothing need be kept until the next [`FloorNews::All`].
    Released,
}

impl Codec for FloorNews {
    fn encode(&self, out: &mut Writer) {
        let (tag, places, metadata) = match self {
            Self::Released => return out.u8(0),
            Self::All { places, metadata } => (1, places, metadata),
            Self::Changed { places, metadata } => (2, places, metadata),
        };
        out.u8(tag);
        let places: Vec<_> =
            places.iter().map(|(group, incarnation, index)| (*group, (*incarnation, *index))).collect();
        places.encode(out);
        metadata.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let places = |input: &mut Reader| {
            let places = Vec::<(GroupId, (Incarnation, u64))>::decode(input)?;
            Ok::<_, DecodeError>(places.into_iter().map(|(group, (of, index))| (group, of, index)).collect())
        };
        Ok(match input.u8()? {
            0 => Self::Released,
            1 => Self::All { places: places(input)?, metadata: Codec::decode(input)? },
            2 => Self::Changed { places: places(input)?, metadata: Codec::decode(input)? },
            tag => return Err(DecodeError::UnknownTag { what: "news of an archive's floors", tag }),
        })
    }
}
