//! The peer messages with which members pause briefly and agree on one position in each Raft group's log, so that a
//! backup is consistent.
//!
//! The procedure is a *barrier*, and the positions are a *cut*.

use bytes::Bytes;
use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::{RaftGroupId, ReplicaId};
pub use holdfast_manifests::manifest::RaftGroupCut;

/// A group that the answering member leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LedRaftGroupPlace {
    pub place: RaftGroupCut,
    /// Whether a majority confirmed the leadership in that term when the leader answered.
    pub proven: bool,
}

/// A replica of the answering member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReplicaTerm {
    /// Its index counts only for an idle leader.
    pub place: RaftGroupCut,
    pub generation: u32,
    /// Empty unless the replica leads an idle group.
    pub voters: Vec<ReplicaId>,
}

/// `barrier` is a random number that identifies one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BarrierMessage {
    /// Asks which groups the receiver leads, and the commit index of each. With `closes`, the receiver now holds back
    /// all effects of these groups.
    Ask { barrier: u64, round: u32, closes: bool },
    /// Answers `Ask`. While the effect barrier is closed, the leader of group 0 lists in `groups` the other groups that
    /// the metadata contain at the place where the barrier cuts group 0.
    Answer { barrier: u64, round: u32, busy: bool, led: Vec<LedRaftGroupPlace>, groups: Vec<RaftGroupId> },
    /// Comes before `Answer`, in one or more parts. Needs [`holdfast_machines::MachineVersion::IDLE_BARRIERS`].
    Terms { barrier: u64, round: u32, replicas: Vec<ReplicaTerm> },
    /// Ends the attempt, and lets the held effects go out. If the cut has places, the receiver holds its files under
    /// this name for `hold_ms`.
    End { barrier: u64, hold: String, hold_ms: u64, cut: Vec<RaftGroupCut> },
    /// The sender holds its files and describes them, or tells why it holds none.
    Sealed { barrier: u64, part: Result<Bytes, String> },
    /// The receiver stores the manifest in its hold.
    Manifest { barrier: u64, hold: String, manifest: Bytes },
    /// The sender has stored the manifest, or tells why not.
    Stored { barrier: u64, outcome: Result<(), String> },
    /// The receiver removes its hold, because the backup has failed or does not include it. The name is empty if the
    /// sender does not know it any more.
    Release { barrier: u64, hold: String },
}

impl Codec for LedRaftGroupPlace {
    fn encode(&self, out: &mut Writer) {
        self.place.encode(out);
        self.proven.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self { place: Codec::decode(input)?, proven: Codec::decode(input)? })
    }
}

impl Codec for ReplicaTerm {
    fn encode(&self, out: &mut Writer) {
        self.place.encode(out);
        self.generation.encode(out);
        self.voters.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self { place: Codec::decode(input)?, generation: Codec::decode(input)?, voters: Codec::decode(input)? })
    }
}

impl Codec for BarrierMessage {
    fn encode(&self, out: &mut Writer) {
        match self {
            Self::Ask { barrier, round, closes } => {
                out.u8(1);
                out.fixed64(*barrier);
                round.encode(out);
                closes.encode(out);
            }
            Self::Answer { barrier, round, busy, led, groups } => {
                out.u8(2);
                out.fixed64(*barrier);
                round.encode(out);
                busy.encode(out);
                led.encode(out);
                groups.encode(out);
            }
            Self::Terms { barrier, round, replicas } => {
                out.u8(8);
                out.fixed64(*barrier);
                round.encode(out);
                replicas.encode(out);
            }
            Self::End { barrier, hold, hold_ms, cut } => {
                out.u8(3);
                out.fixed64(*barrier);
                hold.encode(out);
                hold_ms.encode(out);
                cut.encode(out);
            }
            Self::Sealed { barrier, part } => {
                out.u8(4);
                out.fixed64(*barrier);
                put_outcome(part, out, |part, out| out.bytes(part));
            }
            Self::Manifest { barrier, hold, manifest } => {
                out.u8(5);
                out.fixed64(*barrier);
                hold.encode(out);
                out.bytes(manifest);
            }
            Self::Stored { barrier, outcome } => {
                out.u8(6);
                out.fixed64(*barrier);
                put_outcome(outcome, out, |(), _| {});
            }
            Self::Release { barrier, hold } => {
                out.u8(7);
                out.fixed64(*barrier);
                hold.encode(out);
            }
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let tag = input.u8()?;
        let barrier = input.fixed64()?;
        Ok(match tag {
            1 => Self::Ask { barrier, round: Codec::decode(input)?, closes: Codec::decode(input)? },
            2 => Self::Answer {
                barrier,
                round: Codec::decode(input)?,
                busy: Codec::decode(input)?,
                led: Codec::decode(input)?,
                groups: Codec::decode(input)?,
            },
            3 => Self::End {
                barrier,
                hold: Codec::decode(input)?,
                hold_ms: Codec::decode(input)?,
                cut: Codec::decode(input)?,
            },
            4 => Self::Sealed { barrier, part: outcome(input, Reader::bytes)? },
            5 => Self::Manifest { barrier, hold: Codec::decode(input)?, manifest: input.bytes()? },
            6 => Self::Stored { barrier, outcome: outcome(input, |_| Ok(()))? },
            7 => Self::Release { barrier, hold: Codec::decode(input)? },
            8 => Self::Terms { barrier, round: Codec::decode(input)?, replicas: Codec::decode(input)? },
            tag => return Err(DecodeError::UnknownTag { what: "barrier message", tag }),
        })
    }
}

fn put_outcome<T>(outcome: &Result<T, String>, out: &mut Writer, put: impl FnOnce(&T, &mut Writer)) {
    outcome.is_ok().encode(out);
    match outcome {
        Ok(value) => put(value, out),
        Err(why) => why.encode(out),
    }
}

fn outcome<T>(
    input: &mut Reader,
    read: impl FnOnce(&mut Reader) -> Result<T, DecodeError>,
) -> Result<Result<T, String>, DecodeError> {
    Ok(if bool::decode(input)? { Ok(read(input)?) } else { Err(Codec::decode(input)?) })
}

#[cfg(test)]
pub(crate) fn samples() -> Vec<BarrierMessage> {
    let incarnation = holdfast_machines::ids::Incarnation { counter: 2, nonce: 77 };
    let place = RaftGroupCut { group: RaftGroupId(300), incarnation, term: 4, index: 1 << 40 };
    vec![
        BarrierMessage::Ask { barrier: u64::MAX, round: 3, closes: true },
        BarrierMessage::Answer {
            barrier: 1,
            round: 3,
            busy: false,
            led: vec![LedRaftGroupPlace { place, proven: true }],
            groups: vec![RaftGroupId(1), RaftGroupId(u64::MAX)],
        },
        BarrierMessage::Terms {
            barrier: 1,
            round: 3,
            replicas: vec![ReplicaTerm { place, generation: 2, voters: vec![ReplicaId::default()] }],
        },
        BarrierMessage::End { barrier: 1, hold: "nightly".into(), hold_ms: 60_000, cut: vec![place] },
        BarrierMessage::Sealed { barrier: 1, part: Ok(Bytes::from_static(b"{}")) },
        BarrierMessage::Sealed { barrier: 1, part: Err("no room".into()) },
        BarrierMessage::Manifest { barrier: 1, hold: "nightly".into(), manifest: Bytes::from_static(b"{}") },
        BarrierMessage::Stored { barrier: 1, outcome: Ok(()) },
        BarrierMessage::Stored { barrier: 1, outcome: Err("no room".into()) },
        BarrierMessage::Release { barrier: 1, hold: "nightly".into() },
    ]
}
