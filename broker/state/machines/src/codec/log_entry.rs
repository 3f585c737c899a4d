//! Encodes and decodes the payload of a Raft log entry, which consists of batches of commands.
//!
//! The batches come from the members that clients are connected to (gateways).
//!
//! ```text
//! entry   = version u8 | time_ms u64 le | batch…
//! batch   = 0 | body            (from the group's own leader, not numbered)
//!         | 1 | boot u64 le | first varint | answered varint | body
//! body    = count u32 le | bytes u32 le | (length u32 le | command)…
//! ```

use super::{Codec, DecodeError, Reader, Writer};
use crate::queue::{ConsumerGroupChange, QueueCommand};
use crate::time::Stamp;
use bytes::Bytes;
use std::ops::Range;

const ENTRY_VERSION: u8 = 1;
const ENTRY_HEADER: usize = 9;

/// Says which gateway has sent a batch, and which numbers its commands have.
///
/// All commands from one boot of a gateway to a group form one sequence. They have the numbers 1, 2, 3 … (see
/// [`crate::command_deduplication::Sequences`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    pub boot: crate::ids::BootId,
    /// The number of the batch's first command, at least 1. The other commands have the next numbers.
    pub first: u64,
    /// The gateway has the replies to all commands up to this number, so the group can forget these replies. 0 if none.
    pub answered: u64,
}

impl Origin {
    /// Reads the origin from the start of an encoded batch.
    ///
    /// # Errors
    /// The bytes do not begin like a batch.
    pub fn of(batch: &Bytes) -> Result<Option<Origin>, DecodeError> {
        decode_origin(&mut Reader::new(batch.clone()))
    }
}

/// Commands that are sent together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch<C> {
    /// `None` for commands of the group's own leader. They can be repeated without harm, and have no numbers.
    pub origin: Option<Origin>,
    pub commands: Vec<C>,
}

/// A decoded command with its position in the entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Positioned<C> {
    /// Byte offset of the command in the payload, used as `sub` of a [`crate::ids::MessageRef`].
    pub sub: u32,
    pub command: C,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<C> {
    /// The leader's time, as [`Stamp::to_bits`] gives it.
    pub time_ms: u64,
    /// The batches, in the order in which the leader received them.
    pub batches: Vec<Batch<Positioned<C>>>,
}

/// The content of a published message. Its byte strings share memory with the entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// Empty for the default exchange.
    pub exchange: Bytes,
    pub routing_key: Bytes,
    /// Property flags and property list of the content header, byte for byte.
    pub properties: Bytes,
    pub body: Bytes,
}

super::codec_struct! {
    Message { exchange, routing_key, properties, body }
}

impl<C: Codec> Batch<C> {
    fn encode(&self, out: &mut Writer) {
        match &self.origin {
            None => out.u8(0),
            Some(origin) => {
                out.u8(1);
                origin.boot.encode(out);
                out.varint(origin.first);
                out.varint(origin.answered);
            }
        }
        let counts = out.len();
        out.fixed32(saturate(self.commands.len()));
        out.fixed32(0);
        let start = out.len();
        for command in &self.commands {
            let at = out.len();
            out.fixed32(0);
            command.encode(out);
            out.patch32(at, saturate(out.len() - at - 4));
        }
        out.patch32(counts + 4, saturate(out.len() - start));
    }

    /// Encodes the batch to send it to the group's leader.
    pub fn to_bytes(&self) -> Bytes {
        self.to_bytes_within(0)
    }

    /// As [`Batch::to_bytes`], with memory for so many bytes allocated in advance.
    pub fn to_bytes_within(&self, bytes: usize) -> Bytes {
        let mut out = Writer::with_capacity(bytes);
        self.encode(&mut out);
        out.into_bytes()
    }

    /// # Errors
    /// The bytes are not exactly one batch of commands `C`.
    pub fn from_bytes(bytes: &Bytes) -> Result<Batch<C>, DecodeError> {
        let mut input = Reader::new(bytes.clone());
        let batch = decode_batch(&mut input)?;
        input.finish()?;
        Ok(Batch { origin: batch.origin, commands: batch.commands.into_iter().map(|one| one.command).collect() })
    }
}

impl Batch<QueueCommand> {
    /// A little more than the size of the encoded batch, unless it has a rare command with long names.
    pub fn estimated_bytes(&self) -> usize {
        let of = |message: &Message| {
            message.exchange.len() + message.routing_key.len() + message.properties.len() + message.body.len()
        };
        let size = |command: &QueueCommand| match command {
            QueueCommand::Publish { message, .. }
            | QueueCommand::Offer { message, .. }
            | QueueCommand::OfferMoved { message, .. }
            | QueueCommand::Survivor { message, .. }
            | QueueCommand::Produce { message, .. } => 32 + of(message),
            QueueCommand::ProduceAs { sender, message, .. } => 36 + sender.user.len() + of(message),
            QueueCommand::ProduceIn { from, message, .. }
            | QueueCommand::EndTransaction { from, marker: message, .. } => 48 + from.sender.user.len() + of(message),
            QueueCommand::StoreGroups { changes, .. } => {
                64 + changes.iter().map(ConsumerGroupChange::estimated_bytes).sum::<usize>()
            }
            QueueCommand::Forward { message, .. }
            | QueueCommand::PublishOnce { message, .. }
            | QueueCommand::Restore { message, .. }
            | QueueCommand::RestoreDeadLetter { message, .. }
            | QueueCommand::AppendLost { message, .. }
            | QueueCommand::OfferDeadLetter { message, .. }
            | QueueCommand::TakeDeadLetter { message, .. } => 160 + of(message),
            QueueCommand::StoreForJob { message, .. } => 56 + of(message),
            QueueCommand::Job { command, .. } => command.estimated_bytes(),
            QueueCommand::RestoreReceipts { numbers, .. } => 64 + 8 * numbers.len(),
            QueueCommand::Settle { spans, .. } => 64 + 16 * spans.len(),
            _ => 64,
        };
        40 + self.commands.iter().map(size).sum::<usize>()
    }
}

/// An encoded batch that is known to be well formed. One malformed batch would prevent a whole entry from being applied.
pub struct CheckedBatch(Bytes);

impl CheckedBatch {
    /// Shows each command to `look`.
    ///
    /// # Errors
    /// The bytes are not exactly one batch of commands `C`.
    pub fn of<C: Codec>(bytes: &Bytes, mut look: impl FnMut(&C)) -> Result<CheckedBatch, DecodeError> {
        let mut input = Reader::new(bytes.clone());
        let head = decode_head(&mut input)?;
        head.decode_commands(&mut input, |one| look(&one.command))?;
        input.finish().map(|()| CheckedBatch(bytes.clone()))
    }
}

impl<C: Codec> From<&Batch<C>> for CheckedBatch {
    fn from(batch: &Batch<C>) -> CheckedBatch {
        CheckedBatch(batch.to_bytes())
    }
}

impl AsRef<[u8]> for CheckedBatch {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

fn saturate(len: usize) -> u32 {
    u32::try_from(len).unwrap_or(u32::MAX)
}

/// The beginning of an encoded batch.
struct Head {
    origin: Option<Origin>,
    count: usize,
    /// The size of the commands.
    bytes: usize,
}

fn decode_head(input: &mut Reader) -> Result<Head, DecodeError> {
    let origin = decode_origin(input)?;
    let count = input.fixed32()? as usize;
    let bytes = input.fixed32()? as usize;
    if bytes > input.remaining() || count > bytes {
        return Err(DecodeError::Truncated);
    }
    Ok(Head { origin, count, bytes })
}

impl Head {
    fn decode_commands<C: Codec>(
        &self,
        input: &mut Reader,
        mut take: impl FnMut(Positioned<C>),
    ) -> Result<(), DecodeError> {
        let end = input.position() + self.bytes;
        for _ in 0..self.count {
            let sub =
                u32::try_from(input.position()).map_err(|_| DecodeError::Invalid("an entry is larger than 4 GiB"))?;
            take(Positioned { sub, command: decode_sized(input)? });
        }
        if input.position() == end { Ok(()) } else { Err(DecodeError::Invalid("a batch has a wrong length")) }
    }
}

fn decode_batch<C: Codec>(input: &mut Reader) -> Result<Batch<Positioned<C>>, DecodeError> {
    let head = decode_head(input)?;
    let mut commands = Vec::with_capacity(head.count.min(head.bytes / 5));
    head.decode_commands(input, |command| commands.push(command))?;
    Ok(Batch { origin: head.origin, commands })
}

fn decode_origin(input: &mut Reader) -> Result<Option<Origin>, DecodeError> {
    match input.u8()? {
        0 => Ok(None),
        1 => {
            let origin = Origin { boot: Codec::decode(input)?, first: input.varint()?, answered: input.varint()? };
            if origin.first == 0 { Err(DecodeError::Invalid("a batch starts at number 0")) } else { Ok(Some(origin)) }
        }
        tag => Err(DecodeError::UnknownTag { what: "batch origin", tag }),
    }
}

fn decode_sized<C: Codec>(input: &mut Reader) -> Result<C, DecodeError> {
    let len = input.fixed32()? as usize;
    if len > input.remaining() {
        return Err(DecodeError::Truncated);
    }
    let end = input.position() + len;
    let command = C::decode(input)?;
    if input.position() == end { Ok(command) } else { Err(DecodeError::Invalid("a command has a wrong length")) }
}

impl<C: Codec> Entry<C> {
    /// # Errors
    /// Any part of the payload is malformed, since an entry is applied completely or not at all.
    pub fn from_bytes(payload: &Bytes) -> Result<Entry<C>, DecodeError> {
        let mut input = Reader::new(payload.clone());
        let version = input.u8()?;
        if version != ENTRY_VERSION {
            return Err(DecodeError::UnknownVersion { what: "entry", version });
        }
        let time_ms = input.fixed64()?;
        let mut batches = Vec::new();
        while input.remaining() > 0 {
            batches.push(decode_batch(&mut input)?);
        }
        Ok(Entry { time_ms, batches })
    }
}

/// Builds the payload of a log entry on the group's leader. Copies each message body only once.
pub struct EntryBuilder {
    out: Writer,
}

impl Default for EntryBuilder {
    fn default() -> EntryBuilder {
        EntryBuilder::new()
    }
}

impl EntryBuilder {
    pub fn new() -> EntryBuilder {
        EntryBuilder::with_capacity(0)
    }

    /// With memory for batches of so many bytes.
    pub fn with_capacity(bytes: usize) -> EntryBuilder {
        let mut out = Writer::with_capacity(ENTRY_HEADER + bytes);
        out.u8(ENTRY_VERSION);
        out.fixed64(0);
        EntryBuilder { out }
    }

    /// Adds a batch that is not encoded yet, for example one from this member's own sessions.
    pub fn push<C: Codec>(&mut self, batch: &Batch<C>) {
        batch.encode(&mut self.out);
    }

    pub fn push_checked(&mut self, batch: &CheckedBatch) {
        self.out.raw(&batch.0);
    }

    /// Checks and adds a batch encoded by another member ([`Batch::to_bytes`]).
    ///
    /// # Errors
    /// The bytes are not exactly one batch of commands `C`. The entry is unchanged.
    pub fn push_encoded<C: Codec>(&mut self, batch: &Bytes) -> Result<(), DecodeError> {
        CheckedBatch::of::<C>(batch, |_| ()).map(|batch| self.push_checked(&batch))
    }

    pub fn is_empty(&self) -> bool {
        self.out.len() == ENTRY_HEADER
    }

    /// Present size of the payload in bytes. It must stay below 4 GiB.
    pub fn len(&self) -> usize {
        self.out.len()
    }

    /// Returns the payload with this time, in milliseconds since the Unix epoch.
    pub fn finish(mut self, time_ms: u64) -> Bytes {
        self.out.patch64(1, time_ms);
        self.out.into_bytes()
    }
}

/// The leader's time in an entry's payload, in milliseconds since the Unix epoch. `None` if the payload is malformed.
pub fn entry_time_ms(payload: &Bytes) -> Option<u64> {
    let mut input = Reader::new(payload.clone());
    (input.u8().ok()? == ENTRY_VERSION)
        .then(|| input.fixed64().ok())
        .flatten()
        .map(|bits| Stamp::from_bits(bits).time_ms())
}

/// Where the batches are in an entry's payload, up to the first malformed one. Their commands are not decoded.
pub fn batch_ranges(payload: Bytes) -> impl Iterator<Item = Range<usize>> {
    let mut input = Reader::new(payload);
    let is_entry = input.u8() == Ok(ENTRY_VERSION) && input.fixed64().is_ok();
    let next = move || {
        let start = is_entry.then_some(input.position())?;
        let head = decode_head(&mut input).ok()?;
        input.skip(head.bytes).ok()?;
        Some(start..input.position())
    };
    std::iter::from_fn(next).fuse()
}

/// The message published by the command at offset `sub` of an entry's payload. The cost does not depend on the offset.
///
/// # Errors
/// No publish command starts at that offset.
pub fn message_at(payload: &Bytes, sub: u32) -> Result<Message, DecodeError> {
    let mut input = Reader::at(payload.clone(), sub as usize);
    match decode_sized(&mut input)? {
        QueueCommand::Publish { message, .. }
        | QueueCommand::Offer { message, .. }
        | QueueCommand::OfferMoved { message, .. }
        | QueueCommand::StoreForJob { message, .. }
        | QueueCommand::Forward { message, .. }
        | QueueCommand::PublishOnce { message, .. }
        | QueueCommand::Restore { message, .. }
        | QueueCommand::RestoreDeadLetter { message, .. }
        | QueueCommand::AppendLost { message, .. }
        | QueueCommand::OfferDeadLetter { message, .. }
        | QueueCommand::Survivor { message, .. }
        | QueueCommand::TakeDeadLetter { message, .. } => Ok(message),
        _ => Err(DecodeError::Invalid("the command is not a publish")),
    }
}
