//! The RPCs that a member sends to a stream's leader and replicas when its clients read the stream.
//!
//! All need [`holdfast_machines::MachineVersion::STREAMS`]. Each may be lost or arrive twice.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use bytes::Bytes;
use holdfast_machines::codec::{Codec, DecodeError, Message, Reader, Writer};
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{Stream, StreamStart, filter_value};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StreamId {
    pub group: RaftGroupId,
    pub queue: QueueId,
}

impl StreamId {
    pub(crate) fn all_of(group: RaftGroupId) -> RangeInclusive<StreamId> {
        StreamId { group, queue: QueueId(0) }..=StreamId { group, queue: QueueId(u64::MAX) }
    }
}

/// The messages that a reader wants, by their header `x-stream-filter-value`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Filter {
    /// Ascending.
    values: Arc<[Bytes]>,
    /// Whether messages without the header match.
    pub unfiltered: bool,
}

impl Filter {
    /// Copies the values, which may be slices of a large frame.
    pub(crate) fn new(values: &[Bytes], unfiltered: bool) -> Filter {
        let values: BTreeSet<Bytes> = values.iter().map(|value| Bytes::copy_from_slice(value)).collect();
        Filter { values: values.into_iter().collect(), unfiltered }
    }

    pub(crate) fn values(&self) -> &[Bytes] {
        &self.values
    }

    pub(crate) fn matches(&self, message: &Message) -> bool {
        let value = filter_value(message);
        value.map_or(self.unfiltered, |value| self.values.binary_search(&value).is_ok())
    }
}

/// What a stream no longer has. A message with more than the default needs
/// [`holdfast_machines::MachineVersion::TOLD_REMOVALS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Removed {
    /// All messages below this offset.
    pub floor: u64,
    /// Below this offset, all records but the last of each key.
    pub cleaned: u64,
}

holdfast_machines::codec_struct! { Removed { floor, cleaned } }

impl Removed {
    pub(crate) fn of(stream: &Stream) -> Removed {
        planted_bug!(CompactionMissed => return Removed { floor: stream.floor(), cleaned: 0 });
        Removed { floor: stream.floor(), cleaned: stream.cleaned().end_at(u64::MAX) }
    }

    pub(crate) fn and(self, other: Removed) -> Removed {
        Removed { floor: self.floor.max(other.floor), cleaned: self.cleaned.max(other.cleaned) }
    }
}

/// What a reader gets of Kafka's transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Isolation {
    /// It stops at the first open one, and gets empty batches in place of aborted ones.
    #[default]
    Committed,
    /// Needs [`holdfast_machines::MachineVersion::TRANSACTIONS`].
    Uncommitted,
}

impl Isolation {
    /// From the `isolation_level` of a Kafka request.
    pub(crate) fn of_level(level: i8) -> Isolation {
        if level == 0 { Isolation::Uncommitted } else { Isolation::Committed }
    }
}

/// Where a stream ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EndOffsets {
    pub committed: u64,
    /// `None` if the stream has never had a transaction.
    pub uncommitted: Option<u64>,
}

impl EndOffsets {
    pub(crate) fn of(stream: &Stream) -> EndOffsets {
        EndOffsets {
            committed: stream.stable_offset(),
            uncommitted: stream.has_had_transactions().then(|| stream.next_offset()),
        }
    }

    pub(crate) fn and(self, other: EndOffsets) -> EndOffsets {
        EndOffsets {
            committed: self.committed.max(other.committed),
            uncommitted: self.uncommitted.max(other.uncommitted),
        }
    }

    pub(crate) fn at(self, isolation: Isolation) -> u64 {
        match isolation {
            Isolation::Committed => self.committed,
            Isolation::Uncommitted => self.committed.max(self.uncommitted.unwrap_or(0)),
        }
    }
}

/// The fields that members of version 10 do not know. They precede a message, unless all have their defaults.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Additions {
    removed: Removed,
    uncommitted: Option<u64>,
    isolation: Isolation,
}

holdfast_machines::codec_enum!(Isolation, "isolation level" { 1 => Committed, 2 => Uncommitted });
holdfast_machines::codec_struct! { Additions { removed, uncommitted, isolation } }

/// The beginning of a [`RecordRange`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RangeStart {
    pub stream: StreamId,
    pub filter: Option<Filter>,
    /// The least [`Removed::cleaned`] of the replica that is read.
    pub cleaned: u64,
    pub isolation: Isolation,
    pub from: u64,
}

/// A request for the next [`RecordRange`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RangeRequest {
    pub place: RangeStart,
    /// The end of the stream that its leader has told. Nothing from this offset on is read.
    pub end: u64,
    /// The first message may be larger.
    pub max_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub offset: u64,
    pub arrived_ms: u64,
    pub message: Message,
}

impl Record {
    /// The offset after the message, or after all that a Kafka batch covers.
    pub(crate) fn end(&self) -> u64 {
        self.offset + u64::from(self.message.offsets())
    }
}

/// All messages from `place.from` to below `to` that the stream still has and that match the filter. There may be none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordRange {
    pub place: RangeStart,
    pub to: u64,
    pub records: Vec<Record>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReaderMessage {
    /// To the leader: send `End` whenever the stream ends after `end` or has removed more, for the next few seconds.
    Watch { stream: StreamId, end: EndOffsets, removed: Removed },
    /// Answers `Watch`.
    End { stream: StreamId, end: EndOffsets, removed: Removed },
    /// To the leader: at which offset does a reader begin?
    Locate { stream: StreamId, number: u64, start: StreamStart },
    /// Answers `Locate`. The reader begins at the start of `around`, whose messages may be too early for a time.
    Located { number: u64, around: Range<u64>, end: EndOffsets, removed: Removed },
    /// To any replica.
    Read(RangeRequest),
    /// Answers `Read`.
    Messages(RecordRange),
    /// Answers `Read`: the sender has no replica, or that one is behind, damaged or busy.
    Unreadable(RangeStart),
}

impl Codec for StreamId {
    fn encode(&self, out: &mut Writer) {
        (self.group, self.queue).encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self { group: Codec::decode(input)?, queue: Codec::decode(input)? })
    }
}

/// Without `cleaned` and `isolation`, which precede the whole message.
impl Codec for RangeStart {
    fn encode(&self, out: &mut Writer) {
        self.stream.encode(out);
        self.filter.as_ref().map(|filter| (filter.values.to_vec(), filter.unfiltered)).encode(out);
        self.from.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let stream = Codec::decode(input)?;
        let filter: Option<(Vec<Bytes>, bool)> = Codec::decode(input)?;
        let filter = filter.map(|(values, unfiltered)| Filter::new(&values, unfiltered));
        Ok(Self { stream, filter, cleaned: 0, isolation: Isolation::Committed, from: Codec::decode(input)? })
    }
}

impl Codec for Record {
    fn encode(&self, out: &mut Writer) {
        (self.offset, self.arrived_ms).encode(out);
        self.message.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self { offset: Codec::decode(input)?, arrived_ms: Codec::decode(input)?, message: Codec::decode(input)? })
    }
}

impl ReaderMessage {
    pub(crate) const FIRST_TAG: u8 = 140;
    pub(crate) const LAST_TAG: u8 = 147;
    /// Followed by [`Additions`], and the message to which they belong.
    const WITH_ADDITIONS: u8 = 147;

    fn additions(&self) -> Additions {
        match self {
            Self::Watch { removed, end, .. } | Self::End { removed, end, .. } | Self::Located { removed, end, .. } => {
                Additions { removed: *removed, uncommitted: end.uncommitted, ..Additions::default() }
            }
            Self::Read(RangeRequest { place, .. })
            | Self::Messages(RecordRange { place, .. })
            | Self::Unreadable(place) => {
                let removed = Removed { cleaned: place.cleaned, ..Removed::default() };
                Additions { removed, uncommitted: None, isolation: place.isolation }
            }
            Self::Locate { .. } => Additions::default(),
        }
    }

    /// Writes the tag too.
    pub(crate) fn encode(&self, out: &mut Writer) {
        if self.additions() != Additions::default() {
            out.u8(Self::WITH_ADDITIONS);
            self.additions().encode(out);
        }
        match self {
            Self::Watch { stream, end, .. } => {
                out.u8(140);
                (*stream, end.committed).encode(out);
            }
            Self::End { stream, end, .. } => {
                out.u8(141);
                (*stream, end.committed).encode(out);
            }
            Self::Locate { stream, number, start } => {
                out.u8(142);
                (*stream, (*number, *start)).encode(out);
            }
            Self::Located { number, around, end, .. } => {
                out.u8(143);
                ((*number, around.start), (around.end, end.committed)).encode(out);
            }
            Self::Read(RangeRequest { place, end, max_bytes }) => {
                out.u8(144);
                place.encode(out);
                (*end, *max_bytes).encode(out);
            }
            Self::Messages(RecordRange { place, to, records }) => {
                out.u8(145);
                place.encode(out);
                to.encode(out);
                records.encode(out);
            }
            Self::Unreadable(place) => {
                out.u8(146);
                place.encode(out);
            }
        }
    }

    pub(crate) fn decode(tag: u8, input: &mut Reader) -> Result<Self, DecodeError> {
        fn next<T: Codec>(input: &mut Reader) -> Result<T, DecodeError> {
            T::decode(input)
        }
        let (Additions { removed, uncommitted, isolation }, tag) = match tag {
            Self::WITH_ADDITIONS => (next(input)?, input.u8()?),
            _ => (Additions::default(), tag),
        };
        let place =
            |input: &mut Reader| next(input).map(|place| RangeStart { cleaned: removed.cleaned, isolation, ..place });
        let end = |input: &mut Reader| next(input).map(|committed| EndOffsets { committed, uncommitted });
        Ok(match tag {
            140 => Self::Watch { stream: next(input)?, end: end(input)?, removed },
            141 => Self::End { stream: next(input)?, end: end(input)?, removed },
            142 => Self::Locate { stream: next(input)?, number: next(input)?, start: next(input)? },
            143 => {
                Self::Located { number: next(input)?, around: next(input)?..next(input)?, end: end(input)?, removed }
            }
            144 => Self::Read(RangeRequest { place: place(input)?, end: next(input)?, max_bytes: next(input)? }),
            145 => Self::Messages(RecordRange { place: place(input)?, to: next(input)?, records: next(input)? }),
            146 => Self::Unreadable(place(input)?),
            tag => return Err(DecodeError::UnknownTag { what: "message about a stream", tag }),
        })
    }
}
