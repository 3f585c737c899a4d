//! Keeps messages in scratch space, as rows whose ends can be filled in later.

use std::io;
use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};
use holdfast_machines::codec::{Codec, Message};
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::Fate;

use super::HistoryError;
use super::past_message::End;

/// What is written or read at once.
const BLOCK_BYTES: usize = 1 << 20;
/// A row begins with its end: the fate, the number of deliveries, and the time.
const END_BYTES: usize = 1 + 4 + 8;
/// Then come its place, its arrival, and the sizes of its body and of its content.
const HEADER_BYTES: usize = END_BYTES + 12 + 8 + 4 + 4;

/// A temporary file.
pub trait Scratch {
    /// # Errors
    /// The disk is full, or fails.
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// # Errors
    /// Not all of these bytes can be read.
    fn read_at(&mut self, offset: u64, into: &mut [u8]) -> io::Result<()>;
}

impl Scratch for Vec<u8> {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let range = offset as usize..offset as usize + bytes.len();
        self.resize(self.len().max(range.end), 0);
        self[range].copy_from_slice(bytes);
        Ok(())
    }

    fn read_at(&mut self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let mut rest = self.get(offset as usize..).unwrap_or_default();
        io::Read::read_exact(&mut rest, into)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Row {
    /// In a stream, the index is the offset.
    pub(super) at: MessageRef,
    pub(super) arrived_ms: u64,
    pub(super) body_bytes: u32,
    pub(super) end: End,
    /// An encoded [`Message`].
    pub(super) content: Bytes,
}

impl Row {
    pub(super) fn message(&self) -> Result<Message, HistoryError> {
        Ok(Message::from_bytes(&self.content).map_err(io::Error::other)?)
    }
}

fn put_end(end: End, out: &mut impl BufMut) {
    out.put_u8(end.fate as u8);
    out.put_u32_le(end.deliveries);
    out.put_u64_le(end.at_ms.unwrap_or(u64::MAX));
}

pub(super) struct Spool<S> {
    scratch: S,
    /// What follows the `written` bytes.
    unwritten: Vec<u8>,
    written: u64,
}

impl<S: Scratch> Spool<S> {
    pub(super) fn new(scratch: S) -> Self {
        Self { scratch, unwritten: Vec::new(), written: 0 }
    }

    pub(super) fn len(&self) -> u64 {
        self.written + self.unwritten.len() as u64
    }

    /// Returns its offset.
    pub(super) fn append(&mut self, parts: &[&[u8]]) -> io::Result<u64> {
        if self.unwritten.len() >= BLOCK_BYTES {
            self.flush()?;
        }
        let offset = self.len();
        parts.iter().for_each(|part| self.unwritten.extend_from_slice(part));
        Ok(offset)
    }

    pub(super) fn read(&mut self, range: Range<u64>) -> io::Result<Bytes> {
        self.flush()?;
        let mut bytes = vec![0; (range.end - range.start) as usize];
        self.scratch.read_at(range.start, &mut bytes)?;
        Ok(bytes.into())
    }

    pub(super) fn clear(&mut self) {
        self.unwritten.clear();
        self.written = 0;
    }

    pub(super) fn set_end(&mut self, row: u64, end: End) -> io::Result<()> {
        let mut bytes = [0; END_BYTES];
        put_end(end, &mut &mut bytes[..]);
        match row.checked_sub(self.written) {
            Some(offset) => self.unwritten.write_at(offset, &bytes),
            None => self.scratch.write_at(row, &bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.unwritten.is_empty() {
            self.scratch.write_at(self.written, &self.unwritten)?;
            self.written = self.len();
            self.unwritten.clear();
        }
        Ok(())
    }
}

/// Where the rows of one queue are. Other queues' rows lie between its runs.
#[derive(Default)]
pub(super) struct Runs(Vec<Range<u64>>);

impl Runs {
    /// Returns the row's offset.
    pub(super) fn push(&mut self, row: &Row, spool: &mut Spool<impl Scratch>) -> io::Result<u64> {
        let mut header = [0; HEADER_BYTES];
        let out = &mut &mut header[..];
        put_end(row.end, out);
        out.put_u64_le(row.at.index);
        out.put_u32_le(row.at.sub);
        out.put_u64_le(row.arrived_ms);
        out.put_u32_le(row.body_bytes);
        out.put_u32_le(row.content.len() as u32);
        let offset = spool.append(&[&header, &row.content])?;
        match self.0.last_mut().filter(|run| run.end == offset) {
            Some(run) => run.end = spool.len(),
            None => self.0.push(offset..spool.len()),
        }
        Ok(offset)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.iter().map(|run| run.end - run.start).sum()
    }

    pub(super) fn rows(&self) -> Rows<'_> {
        Rows { runs: self.0.iter(), rest: 0..0, block: Bytes::new(), last_offset: 0 }
    }
}

pub(super) struct Rows<'a> {
    runs: std::slice::Iter<'a, Range<u64>>,
    /// Of the present run. `block` has its first bytes.
    rest: Range<u64>,
    block: Bytes,
    /// Of the row that was returned last.
    pub(super) last_offset: u64,
}

impl Rows<'_> {
    pub(super) fn next(&mut self, spool: &mut Spool<impl Scratch>) -> Result<Option<Row>, HistoryError> {
        if self.rest.is_empty() {
            let Some(run) = self.runs.next() else { return Ok(None) };
            self.rest = run.clone();
        }
        self.last_offset = self.rest.start;
        let mut header = self.take(HEADER_BYTES, spool)?;
        let fate = Fate::ALL.get(usize::from(header.get_u8())).copied().unwrap_or(Fate::Unknown);
        let (deliveries, at_ms) = (header.get_u32_le(), Some(header.get_u64_le()).filter(|ms| *ms != u64::MAX));
        Ok(Some(Row {
            end: End { fate, at_ms, deliveries },
            at: MessageRef { index: header.get_u64_le(), sub: header.get_u32_le() },
            arrived_ms: header.get_u64_le(),
            body_bytes: header.get_u32_le(),
            content: self.take(header.get_u32_le() as usize, spool)?,
        }))
    }

    fn take(&mut self, count: usize, spool: &mut Spool<impl Scratch>) -> io::Result<Bytes> {
        if self.block.len() < count {
            let end = self.rest.end.min(self.rest.start + count.max(BLOCK_BYTES) as u64);
            self.block = spool.read(self.rest.start..end)?;
        }
        self.rest.start += count as u64;
        if self.block.len() < count { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(self.block.split_to(count)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_two_queues_come_back_with_their_late_ends() {
        let row = |index: u64| Row {
            at: MessageRef { index, sub: 7 },
            arrived_ms: index,
            body_bytes: 3,
            end: End::default(),
            content: vec![index as u8; [0, 100, BLOCK_BYTES / 3, 2 * BLOCK_BYTES][index as usize % 4]].into(),
        };
        let end = |index: u64| End { fate: Fate::ALL[index as usize], at_ms: Some(index), deliveries: 2 };
        let (mut spool, mut runs) = (Spool::new(Vec::new()), [Runs::default(), Runs::default()]);
        let offsets = Vec::from_iter((0..18).map(|it| runs[it as usize / 5 % 2].push(&row(it), &mut spool).unwrap()));
        (0..18).for_each(|index| spool.set_end(offsets[index as usize], end(index)).unwrap());
        for (queue, runs) in runs.iter().enumerate() {
            let mut rows = runs.rows();
            for index in (0..18).filter(|index| *index as usize / 5 % 2 == queue) {
                let read = rows.next(&mut spool).unwrap().unwrap();
                assert_eq!((read.at, read.end, rows.last_offset), (row(index).at, end(index), offsets[index as usize]));
                assert!(read.content == row(index).content);
            }
            assert!(rows.next(&mut spool).unwrap().is_none());
        }
    }
}
