//! The wire messages (envelopes) between the replicas of a Raft group, and their encoding.
//!
//! The encoding is our own, so that network bytes never reach raft-rs' protobuf parser (CVE-2025-53605). Every length
//! is checked against the remaining bytes. Arbitrary bytes give an error, never a panic.

use std::ops::Range;

use bytes::{BufMut, Bytes};
use holdfast_journal::RaftGroupKey;
use holdfast_machines::codec::Pieces;
use holdfast_machines::ids::{Incarnation, RaftGroupId};
use holdfast_machines::time::Instant;
use raft::eraftpb::{Entry, EntryType, Message, MessageType};

use crate::byte_codec::{Malformed, Reader, put_bytes, put_varint};
use crate::host_inputs_and_outputs::{HOST_PAYLOAD, group_key};
use crate::log::fork_detection::TermHistory;
use crate::repair::startup_repair::{FoundEntry, put_indexes, read_indexes};

/// The version that this build writes. Other versions are refused.
pub const ENVELOPE_VERSION: u8 = 2;
/// Payloads of entries from this size on are sent without a copy.
const SHARED_BYTES: usize = 8 << 10;

/// One message about one group. A follower returns the `sent_at` of its leader's envelopes in `echo`. The leader then
/// knows, on its own clock, which of its envelopes the follower has received.
#[derive(Clone, Debug, PartialEq)]
pub struct Envelope {
    /// A hash of the sender's cluster id.
    pub(crate) cluster: u64,
    pub(crate) key: RaftGroupKey,
    /// The replicas that send and receive this envelope. An envelope from or to an earlier replica of a member has no
    /// meaning for a later replica.
    pub(crate) generations: Generations,
    /// The sender's Raft term.
    pub(crate) term: u64,
    /// The sender's monotonic clock.
    pub(crate) sent_at: Instant,
    /// The newest `sent_at` that the sender has received from the receiver, if the receiver leads in this term.
    /// Otherwise zero.
    pub(crate) echo: Instant,
    /// From a leader: the index up to which every live replica holds the log. The log may be compacted up to this
    /// index.
    pub(crate) floor: u64,
    pub(crate) body: Body,
}

/// The generations of the replicas that send and receive an envelope.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Generations {
    pub from: u32,
    pub to: u32,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Body {
    /// A Raft message. Its `from` and `to` are in the envelope only.
    Raft(Box<Message>),
    /// The leader quiesces the group. A follower with the same log and commit index quiesces too.
    Quiesce {
        last: u64,
        commit: u64,
    },
    /// Resume ticks. A leader answers with heartbeats.
    Wake,
    /// The last membership change that the sender's disk shows as committed. A follower answers its leader with its own
    /// last change.
    ChangeKnown {
        index: u64,
    },
    /// The sender's replica takes no part any more. If it was the leader, the receivers must elect another leader.
    Resigned,
    /// Offers a Raft snapshot, for the first time or again after an interruption.
    SnapshotOffer(SnapshotOffer),
    SnapshotChunk(SnapshotChunk),
    SnapshotResponse(SnapshotResponse),
    /// Needs [`holdfast_machines::MachineVersion::DIVERGED_REPLICAS`].
    Sample(Sample),
    /// The leader's. Needs [`holdfast_machines::MachineVersion::TERM_HISTORIES`].
    History(TermHistory),
    /// Asks for entries that the sender's disk lost.
    Fetch {
        indexes: Vec<u64>,
    },
    /// Answers `Fetch` with some of the entries.
    Fetched {
        entries: Vec<FoundEntry>,
        /// Requested entries that the sender has dropped, because they hold no live message.
        gone: Vec<u64>,
    },
}

/// What a leader's log has where a follower's committed entries end. A voter describes the end of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sample {
    /// The commit index that the follower has reported.
    pub reported: u64,
    /// The same, or the leader's last index if that is lower.
    pub index: u64,
    /// The term at `index`; 0 if it is no longer known.
    pub term: u64,
    /// The index of a payload at or below `index`; 0 if there is none.
    pub payload: u64,
    pub checksum: u32,
}

impl Sample {
    pub fn encode(&self, out: &mut Vec<u8>) {
        for number in [self.reported, self.index, self.term, self.payload] {
            put_varint(out, number);
        }
        out.put_u32_le(self.checksum);
    }

    pub fn decode(reader: &mut Reader) -> Result<Self, Malformed> {
        Ok(Self {
            reported: reader.varint()?,
            index: reader.varint()?,
            term: reader.varint()?,
            payload: reader.varint()?,
            checksum: reader.u32()?,
        })
    }
}

/// The description of a Raft snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotOffer {
    /// Random for each snapshot.
    pub id: u64,
    pub index: u64,
    pub index_term: u64,
    /// The membership at `index`.
    pub conf: Bytes,
    pub machine_bytes: u64,
    pub machine_crc: u32,
}

/// A piece of a snapshot. The pieces first bring the machine's state, and then the payloads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotChunk {
    pub id: u64,
    /// An offset in the machine's state, or the state's size plus the number of a payload.
    pub position: u64,
    /// The position after this piece.
    pub next: u64,
    pub last: bool,
    /// The checksum of `piece`.
    pub crc: u32,
    pub piece: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotResponse {
    pub id: u64,
    pub state: SnapshotState,
}

/// How far the receiver of a snapshot is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SnapshotState {
    /// Continue from this position. The receiver does not need the payloads at or below `have`.
    Want { position: u64, have: u64 },
    /// A piece was lost or damaged: send everything from this position again.
    Again { position: u64 },
    /// The snapshot has arrived completely, or is not needed any more.
    Done,
    /// The receiver cannot use this snapshot. raft-rs decides what to send next.
    Refused,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EnvelopeError {
    #[error("envelope version {0} is unknown")]
    Version(u8),
    #[error("malformed envelope")]
    Malformed,
}

impl From<Malformed> for EnvelopeError {
    fn from(_: Malformed) -> Self {
        Self::Malformed
    }
}

const KIND_RAFT: u8 = 0;
const KIND_QUIESCE: u8 = 1;
const KIND_WAKE: u8 = 2;
const KIND_RESIGNED: u8 = 3;
const KIND_SNAPSHOT_OFFER: u8 = 4;
const KIND_SNAPSHOT_CHUNK: u8 = 5;
const KIND_SNAPSHOT_RESPONSE: u8 = 6;
const KIND_CHANGE_KNOWN: u8 = 7;
const KIND_FETCH: u8 = 8;
const KIND_FETCHED: u8 = 9;
const KIND_SAMPLE: u8 = 10;
const KIND_HISTORY: u8 = 11;

impl Envelope {
    pub fn group(&self) -> RaftGroupId {
        RaftGroupId(self.key.group)
    }

    /// The sender's term, when it sent this envelope, and when the receiver sent the envelope that this one answers.
    /// The simulator checks leaders' leases with them.
    pub fn term_and_times(&self) -> (u64, Instant, Instant) {
        (self.term, self.sent_at, self.echo)
    }

    /// Returns the group of an encoded envelope, without decoding the rest.
    pub fn group_of(bytes: &Bytes) -> Result<RaftGroupId, EnvelopeError> {
        let mut reader = Reader::new(bytes.clone());
        let version = reader.u8()?;
        if version != ENVELOPE_VERSION {
            return Err(EnvelopeError::Version(version));
        }
        reader.u64()?;
        Ok(RaftGroupId(reader.varint()?))
    }

    /// Where an encoded Raft message has the payloads of its entries. `None` for all other envelopes.
    pub fn payload_ranges(bytes: &Bytes) -> Option<Vec<Range<usize>>> {
        let Body::Raft(message) = Envelope::decode(bytes.clone()).ok()?.body else { return None };
        let payloads = message.entries.iter().map(|entry| &entry.data).filter(|payload| !payload.is_empty());
        let range = |payload: &Bytes| {
            // A decoded payload is a slice of the envelope.
            let start = payload.as_ptr().addr() - bytes.as_ptr().addr();
            start..start + payload.len()
        };
        Some(payloads.map(range).collect())
    }

    /// For logs and metrics.
    pub fn kind(&self) -> &'static str {
        match self.body {
            Body::Raft(_) => "raft",
            Body::Quiesce { .. } => "quiesce",
            Body::Wake => "wake",
            Body::ChangeKnown { .. } => "change known",
            Body::Resigned => "resigned",
            Body::Sample(_) => "sample",
            Body::History(_) => "history",
            Body::SnapshotOffer(_) => "snapshot offer",
            Body::SnapshotChunk(_) => "snapshot chunk",
            Body::SnapshotResponse(_) => "snapshot answer",
            Body::Fetch { .. } => "fetch",
            Body::Fetched { .. } => "fetched",
        }
    }

    pub fn encode(&self) -> Bytes {
        self.encode_after(&[]).into_bytes()
    }

    /// Encodes the envelope behind `prefix`. Large payloads of entries are shared with the log, and not copied.
    pub fn encode_after(&self, prefix: &[u8]) -> Pieces {
        let entries = if let Body::Raft(message) = &self.body { message.entries.as_slice() } else { &[] };
        let large = entries.iter().map(|entry| entry.data.len()).filter(|len| *len >= SHARED_BYTES);
        let (mut out, mut shared) = (Vec::with_capacity(128 + self.body_bytes() - large.sum::<usize>()), Vec::new());
        out.put_slice(prefix);
        self.encode_to(&mut out, &mut shared);
        Pieces::spliced(out.into(), shared)
    }

    fn encode_to(&self, out: &mut Vec<u8>, shared: &mut Vec<(usize, Bytes)>) {
        out.put_u8(ENVELOPE_VERSION);
        out.put_u64_le(self.cluster);
        put_varint(out, self.key.group);
        put_varint(out, u64::from(self.key.incarnation.counter));
        out.put_u64_le(self.key.incarnation.nonce);
        put_varint(out, u64::from(self.generations.from));
        put_varint(out, u64::from(self.generations.to));
        put_varint(out, self.term);
        put_varint(out, self.sent_at.0);
        put_varint(out, self.echo.0);
        put_varint(out, self.floor);
        self.body.encode(out, shared);
    }

    /// Decodes one whole envelope. Payloads are slices of `bytes`.
    pub fn decode(bytes: Bytes) -> Result<Envelope, EnvelopeError> {
        let mut reader = Reader::new(bytes);
        let version = reader.u8()?;
        if version != ENVELOPE_VERSION {
            return Err(EnvelopeError::Version(version));
        }
        let cluster = reader.u64()?;
        let group = RaftGroupId(reader.varint()?);
        let counter = u32::try_from(reader.varint()?).map_err(|_| Malformed)?;
        let key = group_key(group, Incarnation { counter, nonce: reader.u64()? });
        let mut generation = || u32::try_from(reader.varint()?).map_err(|_| Malformed);
        let generations = Generations { from: generation()?, to: generation()? };
        let term = reader.varint()?;
        let sent_at = Instant(reader.varint()?);
        let echo = Instant(reader.varint()?);
        let floor = reader.varint()?;
        let body = Body::decode(&mut reader, term)?;
        reader.end()?;
        Ok(Envelope { cluster, key, generations, term, sent_at, echo, floor, body })
    }

    /// Estimates the size of the encoded body, for budgets.
    pub fn body_bytes(&self) -> usize {
        match &self.body {
            Body::Raft(message) => message.entries.iter().map(|entry| 24 + entry.data.len()).sum(),
            Body::SnapshotChunk(chunk) => chunk.piece.len(),
            Body::SnapshotOffer(offer) => offer.conf.len(),
            Body::Fetched { entries, .. } => entries.iter().map(|entry| 24 + entry.payload.len()).sum(),
            _ => 0,
        }
    }
}

impl Body {
    fn encode(&self, out: &mut Vec<u8>, shared: &mut Vec<(usize, Bytes)>) {
        match self {
            Body::Raft(message) => {
                out.put_u8(KIND_RAFT);
                encode_message(out, shared, message);
            }
            Body::Quiesce { last, commit } => {
                out.put_u8(KIND_QUIESCE);
                put_varint(out, *last);
                put_varint(out, *commit);
            }
            Body::Wake => out.put_u8(KIND_WAKE),
            Body::ChangeKnown { index } => {
                out.put_u8(KIND_CHANGE_KNOWN);
                put_varint(out, *index);
            }
            Body::Resigned => out.put_u8(KIND_RESIGNED),
            Body::History(history) => {
                out.put_u8(KIND_HISTORY);
                out.put(history.encode());
            }
            Body::Sample(sample) => {
                out.put_u8(KIND_SAMPLE);
                sample.encode(out);
            }
            Body::SnapshotOffer(offer) => {
                out.put_u8(KIND_SNAPSHOT_OFFER);
                out.put_u64_le(offer.id);
                put_varint(out, offer.index);
                put_varint(out, offer.index_term);
                put_bytes(out, &offer.conf);
                put_varint(out, offer.machine_bytes);
                out.put_u32_le(offer.machine_crc);
            }
            Body::SnapshotChunk(chunk) => {
                out.put_u8(KIND_SNAPSHOT_CHUNK);
                out.put_u64_le(chunk.id);
                put_varint(out, chunk.position);
                put_varint(out, chunk.next);
                out.put_u8(u8::from(chunk.last));
                out.put_u32_le(chunk.crc);
                put_bytes(out, &chunk.piece);
            }
            Body::Fetch { indexes } => {
                out.put_u8(KIND_FETCH);
                put_indexes(out, indexes);
            }
            Body::Fetched { entries, gone } => {
                out.put_u8(KIND_FETCHED);
                put_varint(out, entries.len() as u64);
                entries.iter().for_each(|entry| entry.encode(out));
                put_indexes(out, gone);
            }
            Body::SnapshotResponse(answer) => {
                out.put_u8(KIND_SNAPSHOT_RESPONSE);
                out.put_u64_le(answer.id);
                match answer.state {
                    SnapshotState::Want { position, have } => {
                        out.put_u8(0);
                        put_varint(out, position);
                        put_varint(out, have);
                    }
                    SnapshotState::Again { position } => {
                        out.put_u8(3);
                        put_varint(out, position);
                    }
                    SnapshotState::Done => out.put_u8(1),
                    SnapshotState::Refused => out.put_u8(2),
                }
            }
        }
    }

    fn decode(reader: &mut Reader, term: u64) -> Result<Body, Malformed> {
        Ok(match reader.u8()? {
            KIND_RAFT => Body::Raft(Box::new(decode_message(reader, term)?)),
            KIND_QUIESCE => Body::Quiesce { last: reader.varint()?, commit: reader.varint()? },
            KIND_WAKE => Body::Wake,
            KIND_CHANGE_KNOWN => Body::ChangeKnown { index: reader.varint()? },
            KIND_RESIGNED => Body::Resigned,
            KIND_HISTORY => Body::History(TermHistory::decode(reader)?),
            KIND_SAMPLE => Body::Sample(Sample::decode(reader)?),
            KIND_SNAPSHOT_OFFER => Body::SnapshotOffer(SnapshotOffer {
                id: reader.u64()?,
                index: reader.varint()?,
                index_term: reader.varint()?,
                conf: reader.bytes()?,
                machine_bytes: reader.varint()?,
                machine_crc: reader.u32()?,
            }),
            KIND_SNAPSHOT_CHUNK => Body::SnapshotChunk(SnapshotChunk {
                id: reader.u64()?,
                position: reader.varint()?,
                next: reader.varint()?,
                last: reader.flag()?,
                crc: reader.u32()?,
                piece: reader.bytes()?,
            }),
            KIND_SNAPSHOT_RESPONSE => {
                let id = reader.u64()?;
                let state = match reader.u8()? {
                    0 => SnapshotState::Want { position: reader.varint()?, have: reader.varint()? },
                    1 => SnapshotState::Done,
                    2 => SnapshotState::Refused,
                    3 => SnapshotState::Again { position: reader.varint()? },
                    _ => return Err(Malformed),
                };
                Body::SnapshotResponse(SnapshotResponse { id, state })
            }
            KIND_FETCH => Body::Fetch { indexes: read_indexes(reader)? },
            KIND_FETCHED => {
                let count = reader.varint()?;
                // Each entry takes at least eight bytes. If `count` is too high, decoding ends with an error at the end
                // of the input.
                let entries = (0..count).map(|_| FoundEntry::decode(reader)).collect::<Result<_, _>>()?;
                Body::Fetched { entries, gone: read_indexes(reader)? }
            }
            _ => return Err(Malformed),
        })
    }
}

/// The Raft messages that members exchange. Proposals, reads and transfers are never forwarded. Snapshots have their
/// own envelopes.
const MESSAGE_KINDS: [MessageType; 9] = [
    MessageType::MsgAppend,
    MessageType::MsgAppendResponse,
    MessageType::MsgRequestVote,
    MessageType::MsgRequestVoteResponse,
    MessageType::MsgHeartbeat,
    MessageType::MsgHeartbeatResponse,
    MessageType::MsgTimeoutNow,
    MessageType::MsgRequestPreVote,
    MessageType::MsgRequestPreVoteResponse,
];

/// Tells whether a Raft message of this type may be sent as [`Body::Raft`].
pub(crate) fn is_sendable(kind: MessageType) -> bool {
    MESSAGE_KINDS.contains(&kind)
}

fn encode_message(out: &mut Vec<u8>, shared: &mut Vec<(usize, Bytes)>, message: &Message) {
    let kind = MESSAGE_KINDS.iter().position(|kind| *kind == message.get_msg_type());
    out.put_u8(kind.map_or(u8::MAX, |kind| kind as u8));
    // The envelope's term is not enough, since a pre-vote has a later term than its sender.
    put_varint(out, message.term);
    put_varint(out, message.log_term);
    put_varint(out, message.index);
    put_varint(out, message.commit);
    put_varint(out, message.commit_term);
    out.put_u8(u8::from(message.reject));
    put_varint(out, message.reject_hint);
    put_varint(out, message.request_snapshot);
    put_bytes(out, &message.context);
    put_varint(out, message.entries.len() as u64);
    let mut previous = message.index;
    for entry in message.entries.iter() {
        debug_assert_eq!(entry.index, previous + 1);
        previous = entry.index;
        put_varint(out, entry.term);
        let payload = entry_payload(entry);
        if payload.len() < SHARED_BYTES {
            put_bytes(out, payload);
        } else {
            put_varint(out, payload.len() as u64);
            shared.push((out.len(), payload.clone()));
        }
    }
}

fn decode_message(reader: &mut Reader, envelope_term: u64) -> Result<Message, Malformed> {
    let kind = *MESSAGE_KINDS.get(usize::from(reader.u8()?)).ok_or(Malformed)?;
    let mut message = Message::default();
    message.set_msg_type(kind);
    message.term = reader.varint()?;
    message.log_term = reader.varint()?;
    message.index = reader.varint()?;
    message.commit = reader.varint()?;
    message.commit_term = reader.varint()?;
    message.reject = reader.flag()?;
    message.reject_hint = reader.varint()?;
    message.request_snapshot = reader.varint()?;
    message.context = reader.bytes()?;
    let count = reader.varint()?;
    if count > 0 && kind != MessageType::MsgAppend {
        return Err(Malformed);
    }
    let mut entries = Vec::new();
    let mut index = message.index;
    for _ in 0..count {
        // Each entry takes at least two bytes. If the count is too high, decoding ends with an error at the end of the
        // input.
        index = index.checked_add(1).ok_or(Malformed)?;
        let term = reader.varint()?;
        entries.push(entry(index, term, reader.bytes()?));
    }
    message.set_entries(entries.into());
    check_terms(&message, envelope_term)?;
    Ok(message)
}

/// Checks rules of Raft that raft-rs does not check itself. A message that breaks them could make raft-rs panic. With
/// term 0, raft-rs would take the message for one from this replica to itself.
fn check_terms(message: &Message, envelope_term: u64) -> Result<(), Malformed> {
    let speaks_ahead =
        matches!(message.get_msg_type(), MessageType::MsgRequestPreVote | MessageType::MsgRequestPreVoteResponse);
    if message.term == 0 || (message.term != envelope_term && !speaks_ahead) {
        return Err(Malformed);
    }
    let mut term = message.log_term;
    for entry in message.entries.iter() {
        if entry.term < term || entry.term > message.term {
            return Err(Malformed);
        }
        term = entry.term;
    }
    Ok(())
}

/// Returns an entry's payload in the form that the log and the wire hold. Its first byte tells the kind of the entry.
pub(crate) fn entry_payload(entry: &Entry) -> &Bytes {
    // A proposed membership change carries raft-rs' protobuf in `data`, and our own form in `context`.
    if entry.get_entry_type() == EntryType::EntryNormal { &entry.data } else { &entry.context }
}

/// Builds the entry for a payload from the log or the wire.
pub(crate) fn entry(index: u64, term: u64, payload: Bytes) -> Entry {
    let mut entry = Entry { index, term, ..Entry::default() };
    if payload.first() == Some(&HOST_PAYLOAD) {
        entry.set_entry_type(EntryType::EntryConfChangeV2);
        entry.context = payload;
    } else {
        entry.data = payload;
    }
    entry
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn sample(body: Body) -> Envelope {
        let key = group_key(RaftGroupId(7), Incarnation { counter: 3, nonce: 0xdead_beef });
        let generations = Generations { from: 300, to: 2 };
        Envelope {
            cluster: 1,
            key,
            generations,
            term: 9,
            sent_at: Instant(123_456_789),
            echo: Instant(5),
            floor: 77,
            body,
        }
    }

    fn append() -> Message {
        let mut message = Message { term: 9, log_term: 4, index: 10, commit: 8, ..Message::default() };
        message.set_msg_type(MessageType::MsgAppend);
        let conf = Bytes::from_static(&[HOST_PAYLOAD, 1, 2]);
        let entries =
            vec![entry(11, 4, Bytes::from_static(b"\x01hello")), entry(12, 9, Bytes::new()), entry(13, 9, conf)];
        message.set_entries(entries.into());
        message
    }

    fn samples() -> Vec<Envelope> {
        let mut vote = Message { term: 10, index: 3, log_term: 2, commit: 1, commit_term: 1, ..Message::default() };
        vote.set_msg_type(MessageType::MsgRequestPreVote);
        vec![
            sample(Body::Raft(Box::new(append()))),
            sample(Body::Raft(Box::new(vote))),
            sample(Body::Quiesce { last: 300, commit: 299 }),
            sample(Body::Wake),
            sample(Body::ChangeKnown { index: 300 }),
            sample(Body::Resigned),
            sample(Body::History(TermHistory::default())),
            sample(Body::Sample(Sample { reported: 300, index: 299, term: 3, payload: 7, checksum: 9 })),
            sample(Body::SnapshotOffer(SnapshotOffer {
                id: 1,
                index: 2,
                index_term: 3,
                conf: Bytes::from_static(b"c"),
                machine_bytes: 4,
                machine_crc: 5,
            })),
            sample(Body::SnapshotChunk(SnapshotChunk {
                id: 1,
                position: 0,
                next: 3,
                last: true,
                crc: 9,
                piece: Bytes::from_static(b"abc"),
            })),
            sample(Body::SnapshotResponse(SnapshotResponse {
                id: 1,
                state: SnapshotState::Want { position: 5, have: 6 },
            })),
            sample(Body::SnapshotResponse(SnapshotResponse { id: 1, state: SnapshotState::Again { position: 300 } })),
            sample(Body::SnapshotResponse(SnapshotResponse { id: 1, state: SnapshotState::Refused })),
            sample(Body::Fetch { indexes: vec![1, 300] }),
            sample(Body::Fetched {
                entries: vec![
                    FoundEntry { index: 7, term: Some(3), committed: false, payload: Bytes::from_static(b"lost") },
                    FoundEntry { index: 300, term: None, committed: true, payload: Bytes::new() },
                ],
                gone: vec![4, 500],
            }),
        ]
    }

    #[test]
    fn every_kind_of_envelope_decodes_to_itself() {
        for envelope in samples() {
            assert_eq!(Envelope::group_of(&envelope.encode()), Ok(envelope.group()));
            assert_eq!(Envelope::decode(envelope.encode()), Ok(envelope));
        }
    }

    #[test]
    fn a_large_payload_is_not_copied() {
        let (mut message, large) = (append(), Bytes::from(vec![1; SHARED_BYTES]));
        message.entries[1] = entry(12, 9, large.clone());
        let envelope = sample(Body::Raft(Box::new(message)));
        let pieces = envelope.encode_after(b"x");
        assert!(pieces.iter().any(|piece| piece.as_ptr() == large.as_ptr()));
        assert_eq!(Envelope::decode(pieces.into_bytes().slice(1..)), Ok(envelope));
    }

    #[test]
    fn a_truncated_or_extended_envelope_is_an_error() {
        for envelope in samples() {
            let bytes = envelope.encode();
            for length in 0..bytes.len() {
                assert!(Envelope::decode(bytes.slice(..length)).is_err());
            }
            let mut longer = bytes.to_vec();
            longer.push(0);
            assert_eq!(Envelope::decode(longer.into()), Err(EnvelopeError::Malformed));
        }
    }

    #[test]
    fn an_unknown_envelope_version_is_named_in_the_error() {
        let mut bytes = samples()[0].encode().to_vec();
        bytes[0] = 9;
        assert_eq!(Envelope::decode(bytes.into()), Err(EnvelopeError::Version(9)));
    }

    #[test]
    fn an_entry_with_a_later_term_than_its_message_is_refused() {
        let mut message = append();
        message.term = 8;
        let mut envelope = sample(Body::Raft(Box::new(message)));
        envelope.term = 8;
        assert_eq!(Envelope::decode(envelope.encode()), Err(EnvelopeError::Malformed));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = Envelope::decode(bytes.into());
        }

        #[test]
        fn decoding_an_envelope_with_a_changed_byte_does_not_panic(sample in 0usize..15, at in 0usize..100, byte in any::<u8>()) {
            let mut bytes = samples()[sample].encode().to_vec();
            let at = at % bytes.len();
            bytes[at] = byte;
            let _ = Envelope::decode(bytes.into());
        }
    }
}
