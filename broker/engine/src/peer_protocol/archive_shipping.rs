//! The RPCs with which members coordinate uploading their Raft logs to the backup archive.
//!
//! They carry orders from the leader of the metadata Raft group, the members' reports, and updates on what has been
//! archived.
//!
//! They need [`holdfast_machines::MachineVersion::ARCHIVE`].

use holdfast_archive::{Error, MissingRange, Shipment, StoreError};
use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ShipMessage {
    Order(ShipOrder),
    /// The sender still works on this order, or will.
    Working {
        id: u64,
    },
    Report(Box<ShipReport>),
}

/// Either all or none of `wanted` should be for a base: a member works on one order of each kind at a time. An order
/// that arrives meanwhile waits, and replaces one that waited before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShipOrder {
    pub(crate) id: u64,
    /// [`holdfast_archive::Head::next_page`].
    pub(crate) next_page: u64,
    pub(crate) wanted: Vec<ShipItem>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShipItem {
    pub(crate) missing: MissingRange,
    pub(crate) for_base: bool,
    /// [`holdfast_archive::Head::shared_page`], if a whole state is to have shared parts. That needs
    /// [`holdfast_machines::MachineVersion::SHARED_PARTS`].
    pub(crate) shared_page: Option<u64>,
}

/// The end of an order. What is neither in `shipment` nor in `failed` can be ordered from the same member again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShipReport {
    pub(crate) id: u64,
    pub(crate) member: MemberId,
    /// All its parts are stored.
    pub(crate) shipment: Option<Shipment>,
    /// The groups that this member cannot ship. Another one may.
    pub(crate) failed: Vec<RaftGroupId>,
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
    Unreachable = 0,
    Refuses = 1,
    Keys = 2,
    /// The member has no archive in its configuration.
    NotConfigured = 3,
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
pub(crate) enum FloorUpdate {
    /// The archive has nothing of any other group.
    All {
        places: Vec<(RaftGroupId, Incarnation, u64)>,
        metadata: u64,
    },
    Changed {
        places: Vec<(RaftGroupId, Incarnation, u64)>,
        metadata: u64,
    },
    /// Nothing need be kept until the next [`FloorUpdate::All`].
    Released,
}

impl Codec for FloorUpdate {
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
            let places = Vec::<(RaftGroupId, (Incarnation, u64))>::decode(input)?;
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

impl Codec for ShipMessage {
    fn encode(&self, out: &mut Writer) {
        match self {
            Self::Order(order) => {
                out.u8(0);
                out.fixed64(order.id);
                order.next_page.encode(out);
                order.wanted.encode(out);
            }
            Self::Working { id } => {
                out.u8(1);
                out.fixed64(*id);
            }
            Self::Report(report) => {
                let shared = report.shipment.as_ref().map(|it| &it.shared).filter(|shared| !shared.is_empty());
                out.u8(if shared.is_some() { 3 } else { 2 });
                out.fixed64(report.id);
                report.member.encode(out);
                report.shipment.encode(out);
                shared.into_iter().for_each(|shared| shared.encode(out));
                report.failed.encode(out);
                report.error.encode(out);
            }
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (tag, id) = (input.u8()?, input.fixed64()?);
        Ok(match tag {
            0 => Self::Order(ShipOrder { id, next_page: Codec::decode(input)?, wanted: Codec::decode(input)? }),
            1 => Self::Working { id },
            2 | 3 => Self::Report(Box::new(ShipReport {
                id,
                member: Codec::decode(input)?,
                shipment: match Option::<Shipment>::decode(input)? {
                    Some(shipment) if tag == 3 => Some(Shipment { shared: Codec::decode(input)?, ..shipment }),
                    shipment => shipment,
                },
                failed: Codec::decode(input)?,
                error: Codec::decode(input)?,
            })),
            tag => return Err(DecodeError::UnknownTag { what: "message about a shipment", tag }),
        })
    }
}

impl Codec for ShipItem {
    fn encode(&self, out: &mut Writer) {
        let MissingRange { group, incarnation, after, to } = self.missing;
        ((group, incarnation), (after, to)).encode(out);
        // Without shared parts, this is the boolean that older members expect.
        out.u8(u8::from(self.for_base) | (u8::from(self.shared_page.is_some()) << 1));
        self.shared_page.iter().for_each(|page| page.encode(out));
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let ((group, incarnation), (after, to)) = Codec::decode(input)?;
        let flags = input.u8()?;
        let shared_page = match flags {
            0 | 1 => None,
            2 | 3 => Some(Codec::decode(input)?),
            tag => return Err(DecodeError::UnknownTag { what: "order for an archive", tag }),
        };
        Ok(Self { missing: MissingRange { group, incarnation, after, to }, for_base: flags & 1 == 1, shared_page })
    }
}

impl Codec for ShipError {
    fn encode(&self, out: &mut Writer) {
        out.u8(self.kind as u8);
        self.text.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let kind = match input.u8()? {
            0 => ShipErrorKind::Unreachable,
            1 => ShipErrorKind::Refuses,
            2 => ShipErrorKind::Keys,
            3 => ShipErrorKind::NotConfigured,
            tag => return Err(DecodeError::UnknownTag { what: "error of a shipment", tag }),
        };
        Ok(Self { kind, text: Codec::decode(input)? })
    }
}

#[cfg(test)]
pub(crate) fn samples() -> Vec<ShipMessage> {
    let missing = MissingRange {
        group: RaftGroupId(300),
        incarnation: Incarnation { counter: 2, nonce: 77 },
        after: 5,
        to: 1 << 40,
    };
    let report = |kind: Option<ShipErrorKind>| {
        let shipment = kind.is_none().then(|| Shipment { page: 9, id: u64::MAX, ..Shipment::default() });
        let error = kind.map(|kind| ShipError { kind, text: "why".into() });
        ShipMessage::Report(Box::new(ShipReport {
            id: 4,
            member: MemberId(2),
            shipment,
            failed: vec![RaftGroupId(7)],
            error,
        }))
    };
    let order =
        ShipOrder { id: u64::MAX, next_page: 3, wanted: vec![ShipItem { missing, for_base: true, shared_page: None }] };
    let kinds = [ShipErrorKind::Unreachable, ShipErrorKind::Refuses, ShipErrorKind::Keys, ShipErrorKind::NotConfigured];
    let others = [ShipMessage::Order(order), ShipMessage::Working { id: 8 }, report(None)];
    kinds.map(Some).map(report).into_iter().chain(others).collect()
}
