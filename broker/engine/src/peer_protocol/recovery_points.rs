//! The peer messages with which members record a consistent position in all Raft logs, to which the backup archive can
//! later restore the cluster (a *recovery point*).
//!
//! All need [`holdfast_machines::MachineVersion::ARCHIVE`].

use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_replica::ReplicaPosition;

/// `attempt` identifies one attempt at a point. A coordinator's numbers begin at a random place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PointMessage {
    /// The receiver closes its effect barrier for at most `limit_ms`, and notes what its replicas have reached. `known`
    /// is the last attempt whose notes the sender has from it.
    Close { attempt: u64, limit_ms: u64, asked: Vec<MemberId>, known: Option<u64> },
    /// Answers `Close`.
    Closed { attempt: u64 },
    /// All members have answered, so the receiver opens its effect barrier.
    Open { attempt: u64 },
    /// Answers `Open`. `was_closed` is false if the effect barrier had opened by itself before.
    Positions { attempt: u64, was_closed: bool, notes: ReplicaPositions },
}

/// What the replicas of a member had reached when it closed its effect barrier.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReplicaPositions {
    /// Whether all replicas are listed, and not only those that may have changed since the `known` attempt.
    pub is_whole: bool,
    /// `None` for a replica that does not run any more.
    pub replicas: Vec<(RaftGroupId, Option<ReplicaPosition>)>,
}

impl PointMessage {
    pub(crate) const FIRST_TAG: u8 = 100;
    pub(crate) const LAST_TAG: u8 = 103;

    /// Whether clients wait for it.
    pub(crate) fn is_urgent(&self) -> bool {
        !matches!(self, Self::Positions { .. })
    }

    /// Writes the tag too.
    pub(crate) fn encode(&self, out: &mut Writer) {
        let (tag, attempt) = match self {
            Self::Close { attempt, .. } => (100, attempt),
            Self::Closed { attempt } => (101, attempt),
            Self::Open { attempt } => (102, attempt),
            Self::Positions { attempt, .. } => (103, attempt),
        };
        out.u8(tag);
        out.fixed64(*attempt);
        match self {
            Self::Close { limit_ms, asked, known, .. } => {
                limit_ms.encode(out);
                asked.encode(out);
                known.encode(out);
            }
            Self::Closed { .. } | Self::Open { .. } => {}
            Self::Positions { was_closed, notes, .. } => {
                was_closed.encode(out);
                notes.is_whole.encode(out);
                notes.replicas.encode(out);
            }
        }
    }

    pub(crate) fn decode(tag: u8, input: &mut Reader) -> Result<Self, DecodeError> {
        let attempt = input.fixed64()?;
        Ok(match tag {
            100 => Self::Close {
                attempt,
                limit_ms: Codec::decode(input)?,
                asked: Codec::decode(input)?,
                known: Codec::decode(input)?,
            },
            101 => Self::Closed { attempt },
            102 => Self::Open { attempt },
            103 => Self::Positions {
                attempt,
                was_closed: Codec::decode(input)?,
                notes: ReplicaPositions { is_whole: Codec::decode(input)?, replicas: Codec::decode(input)? },
            },
            tag => return Err(DecodeError::UnknownTag { what: "message about a point", tag }),
        })
    }
}

#[cfg(test)]
pub(crate) fn samples() -> Vec<PointMessage> {
    let leads = vec![vec![holdfast_machines::ids::ReplicaId::initial_voter(MemberId(2))]];
    let note = ReplicaPosition {
        generation: 3,
        term: 4,
        applied: 1 << 40,
        is_partial: true,
        leads,
        ..ReplicaPosition::default()
    };
    let notes =
        ReplicaPositions { is_whole: true, replicas: vec![(RaftGroupId(300), Some(note)), (RaftGroupId(301), None)] };
    vec![
        PointMessage::Close { attempt: u64::MAX, limit_ms: 25, asked: vec![MemberId(1)], known: Some(7) },
        PointMessage::Closed { attempt: 1 },
        PointMessage::Open { attempt: 1 },
        PointMessage::Positions { attempt: 1, was_closed: true, notes },
    ]
}
