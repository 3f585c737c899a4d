//! Reads the payloads of journal records from any thread, concurrently with the thread that writes the journal.

use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::format::record::{RECORD_HEADER_BYTES, RecordHeader};
use crate::format::segment::segment_name;
use crate::types::Location;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

/// Clones are cheap and see the same segments.
pub trait EntryReader: Clone + Send + 'static {
    fn read(&self, location: Location) -> Result<Bytes, ReadError>;

    /// The same as [`EntryReader::read`], but returns `None` instead of waiting for the disk. For threads that must not
    /// wait. Another thread can then read the payload.
    fn read_now(&self, location: Location) -> Option<Result<Bytes, ReadError>> {
        Some(self.read(location))
    }

    /// Reads each location, in this order. Faster than single reads if the locations follow each other, like the
    /// entries of a log.
    fn read_all<'a>(&'a self, locations: &'a [Location]) -> impl Iterator<Item = Result<Bytes, ReadError>> {
        locations.iter().map(|location| self.read(*location))
    }

    /// Reads all payloads into one buffer, for a caller that drops them at about the same time. Returns `None` if that
    /// gains nothing, or if any payload fails. The caller then uses [`EntryReader::read_all`].
    fn read_shared(&self, _locations: &[Location]) -> Option<Vec<Bytes>> {
        None
    }
}

/// `Gone` is a mistake of the caller. All other errors mean that the disk is damaged. The replica that needs the
/// payload must then stop serving.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("segment {} was removed, because nothing in it was live", .location.segment)]
    Gone { location: Location },
    #[error("the record in segment {} at {} has a wrong checksum", .location.segment, .location.offset)]
    Damaged { location: Location },
    #[error("reading segment {} at {} failed: {kind}", .location.segment, .location.offset)]
    Io { location: Location, kind: io::ErrorKind },
}

/// Payloads are read together if at most this many bytes are between them. Copying a page is cheaper than another
/// system call.
const MAX_BYTES_BETWEEN: u64 = 4 << 10;
/// A single system call reads at most this many bytes, unless one payload is longer.
const MAX_BYTES_AT_ONCE: u64 = 256 << 10;
/// A larger payload is read on its own, since a system call is cheaper than copying it out of a shared buffer.
const MAX_COPIED_BYTES: u32 = 32 << 10;
/// Reads of this size are announced to the kernel; see [`JournalReader::announce`].
const ANNOUNCED_BYTES: RangeInclusive<u64> = 128 << 10..=4 << 20;
/// The sizes of a buffer of [`EntryReader::read_shared`]. Any one payload keeps all of it in memory.
const SHARED_BYTES: RangeInclusive<u64> = 128 << 10..=2 << 20;
/// The size of each read of [`ReadableSegment::prefetch`].
const PREFETCH_BYTES: usize = 2 << 20;

/// For `vec![0; len]`, jemalloc returns used pages to the kernel. Faulting them in again costs three times the read.
fn buffer_of(len: usize) -> Vec<u8> {
    // Otherwise the compiler joins both steps into that same call.
    let mut buffer = std::hint::black_box(Vec::with_capacity(len));
    buffer.resize(len, 0);
    buffer
}

pub(crate) struct ReadableSegment<F> {
    pub file: F,
    pub epoch: u64,
    is_sorted: AtomicBool,
}

/// The outcome of [`ReadableSegment::prefetch`].
pub(crate) struct Prefetched {
    /// `None` at the end of the file, and after an error. The read of the affected record will report it.
    pub next: Option<u64>,
    pub disk_bytes: u64,
}

impl<F: StoredFile> ReadableSegment<F> {
    pub(crate) fn new(file: F, epoch: u64) -> Self {
        Self { file, epoch, is_sorted: AtomicBool::new(false) }
    }

    pub(crate) fn set_sorted(&self, is_sorted: bool) {
        self.is_sorted.store(is_sorted, Ordering::Relaxed);
    }

    /// Loads the first piece from `offset` on that is not in the page cache.
    pub(crate) fn prefetch(&self, mut offset: u64) -> Prefetched {
        let mut buffer = buffer_of(PREFETCH_BYTES.min(self.file.len().unwrap_or(0) as usize));
        while let Ok(Some(PREFETCH_BYTES)) = self.file.read_cached(offset, &mut buffer) {
            offset += PREFETCH_BYTES as u64;
        }
        let count = self.file.read_at(offset, &mut buffer).unwrap_or(0);
        Prefetched { next: (count == PREFETCH_BYTES).then_some(offset + count as u64), disk_bytes: count as u64 }
    }

    /// Reads and verifies the payload of a record.
    pub(crate) fn read(&self, location: Location) -> Result<Bytes, ReadError> {
        let (len, mut record) = (RECORD_HEADER_BYTES + location.len as usize, Vec::new());
        match self.file.read_appending(u64::from(location.offset), len, &mut record) {
            Ok(_) => self.payload_of(location, record),
            Err(error) => Err(ReadError::Io { location, kind: error.kind() }),
        }
    }

    /// The same as [`Self::read`], but returns `None` instead of waiting for the disk. Also returns `None` if the
    /// record fails to verify, so that [`Self::read`] reads it again.
    fn read_now(&self, location: Location) -> Option<Result<Bytes, ReadError>> {
        let mut record = buffer_of(RECORD_HEADER_BYTES + location.len as usize);
        let count = self.file.read_cached(u64::from(location.offset), &mut record).ok()??;
        record.truncate(count);
        Some(self.payload_of(location, record)).filter(Result::is_ok)
    }

    fn payload_of(&self, location: Location, record: Vec<u8>) -> Result<Bytes, ReadError> {
        self.verify(location, &record)?;
        Ok(Bytes::from(record).slice(RECORD_HEADER_BYTES..))
    }

    fn read_span(&self, span: &Span<'_>, payloads: &mut VecDeque<Result<Bytes, ReadError>>) {
        if let [location] = span.locations {
            payloads.push_back(self.read(*location));
            return;
        }
        let mut buffer = Vec::<u8>::new();
        let Ok(count) = self.file.read_appending(span.start, (span.end - span.start) as usize, &mut buffer) else {
            // Read each payload on its own, because one bad block must not affect the neighbouring records.
            payloads.extend(span.locations.iter().map(|location| self.read(*location)));
            return;
        };
        payloads.extend(span.locations.iter().map(|location| {
            let start = (u64::from(location.offset) - span.start) as usize;
            let end = start + RECORD_HEADER_BYTES + location.len as usize;
            let record = buffer.get(start..end.min(count)).unwrap_or_default();
            self.verify(*location, record)?;
            // Copied, so that the payload does not keep the whole buffer in memory.
            Ok(Bytes::copy_from_slice(&record[RECORD_HEADER_BYTES..]))
        }));
    }

    /// Whether `record` is what was written at this location.
    fn verify(&self, location: Location, record: &[u8]) -> Result<(), ReadError> {
        let verified = record.len() == RECORD_HEADER_BYTES + location.len as usize
            && RecordHeader::decode(record, self.epoch, location.offset)
                .is_some_and(|header| header.len == location.len && header.verify(&record[RECORD_HEADER_BYTES..]));
        if verified { Ok(()) } else { Err(ReadError::Damaged { location }) }
    }
}

/// Records of one segment that are read together.
struct Span<'a> {
    locations: &'a [Location],
    start: u64,
    end: u64,
}

impl<'a> Span<'a> {
    /// Takes locations from the front as long as they are close to each other. Returns `None` if there are no
    /// locations.
    fn first_of(locations: &'a [Location]) -> Option<Self> {
        let end_of =
            |location: &Location| u64::from(location.offset) + RECORD_HEADER_BYTES as u64 + u64::from(location.len);
        let first = locations.first()?;
        let start = u64::from(first.offset);
        let (mut end, mut count) = (end_of(first), 1);
        for next in &locations[1..] {
            let (begins, ends) = (u64::from(next.offset), end_of(next));
            let is_close = begins >= end && begins - end <= MAX_BYTES_BETWEEN && ends - start <= MAX_BYTES_AT_ONCE;
            if next.segment != first.segment || !is_close || first.len.max(next.len) > MAX_COPIED_BYTES {
                break;
            }
            end = ends;
            count += 1;
        }
        Some(Self { locations: &locations[..count], start, end })
    }
}

/// By number.
pub(crate) type Segments<F> = BTreeMap<u32, Arc<ReadableSegment<F>>>;

/// Reads the payloads that a [`crate::Journal`] wrote.
pub struct JournalReader<F: FileSystem> {
    segments: Arc<RwLock<Segments<F::File>>>,
    /// Counts the reads that may wait for the disk.
    read_bytes: Arc<AtomicU64>,
    /// The segments in which reads have failed.
    damaged: Arc<Mutex<BTreeSet<u32>>>,
}

impl<F: FileSystem> Clone for JournalReader<F> {
    fn clone(&self) -> Self {
        Self {
            segments: Arc::clone(&self.segments),
            read_bytes: Arc::clone(&self.read_bytes),
            damaged: Arc::clone(&self.damaged),
        }
    }
}

impl<F: FileSystem> JournalReader<F> {
    pub(crate) fn new(segments: Segments<F::File>) -> Self {
        Self { segments: Arc::new(RwLock::new(segments)), read_bytes: Arc::default(), damaged: Arc::default() }
    }

    /// Tells the kernel exactly what is needed of sorted segments. Its own readahead would go on into the next group.
    fn announce(&self, mut locations: &[Location]) {
        if !ANNOUNCED_BYTES.contains(&locations.iter().map(|location| u64::from(location.len)).sum()) {
            return;
        }
        let mut segment = None;
        while let Some(span) = Span::first_of(locations) {
            let number = locations[0].segment;
            if segment.as_ref().is_none_or(|(known, _)| *known != number) {
                segment = self.segment(number).map(|found| (number, found));
            }
            if let Some((_, segment)) = segment.as_ref().filter(|(_, it)| it.is_sorted.load(Ordering::Relaxed)) {
                segment.file.will_be_read(span.start, span.end - span.start);
            }
            locations = &locations[span.locations.len()..];
        }
    }

    /// What all clones have read since the last call.
    pub(crate) fn take_read_bytes(&self) -> u64 {
        self.read_bytes.swap(0, Ordering::Relaxed)
    }

    pub(crate) fn record_failure(&self, error: &ReadError) {
        if let ReadError::Damaged { location } | ReadError::Io { location, .. } = error {
            self.damaged.lock().unwrap_or_else(PoisonError::into_inner).insert(location.segment);
        }
    }

    /// The names of the files in which the journal or any clone has met damage since the last call.
    pub fn take_damaged_files(&self) -> Vec<String> {
        let numbers = std::mem::take(&mut *self.damaged.lock().unwrap_or_else(PoisonError::into_inner));
        numbers.into_iter().map(segment_name).collect()
    }

    pub(crate) fn insert(&self, number: u32, segment: Arc<ReadableSegment<F::File>>) {
        self.segments.write().unwrap_or_else(PoisonError::into_inner).insert(number, segment);
    }

    pub(crate) fn remove(&self, number: u32) -> Option<Arc<ReadableSegment<F::File>>> {
        self.segments.write().unwrap_or_else(PoisonError::into_inner).remove(&number)
    }

    pub(crate) fn segment(&self, number: u32) -> Option<Arc<ReadableSegment<F::File>>> {
        self.segments.read().unwrap_or_else(PoisonError::into_inner).get(&number).cloned()
    }
}

impl<F: FileSystem> EntryReader for JournalReader<F> {
    fn read(&self, location: Location) -> Result<Bytes, ReadError> {
        let segment = self.segment(location.segment).ok_or(ReadError::Gone { location })?;
        self.read_bytes.fetch_add(u64::from(location.len), Ordering::Relaxed);
        segment.read(location).inspect_err(|error| self.record_failure(error))
    }

    fn read_now(&self, location: Location) -> Option<Result<Bytes, ReadError>> {
        match self.segment(location.segment) {
            Some(segment) => segment.read_now(location),
            None => Some(Err(ReadError::Gone { location })),
        }
    }

    fn read_shared(&self, locations: &[Location]) -> Option<Vec<Bytes>> {
        let (mut spans, mut left) = (Vec::<Span<'_>>::new(), locations);
        while let Some(span) = Span::first_of(left) {
            left = &left[span.locations.len()..];
            spans.push(span);
        }
        let bytes: u64 = spans.iter().map(|span| span.end - span.start).sum();
        let payload_bytes: u64 = locations.iter().map(|location| u64::from(location.len)).sum();
        // What lies between the payloads stays in memory too, and the caller does not count it.
        if locations.len() < 2 || !SHARED_BYTES.contains(&bytes) || bytes > payload_bytes + payload_bytes / 8 {
            return None;
        }
        self.announce(locations);
        self.read_bytes.fetch_add(bytes, Ordering::Relaxed);
        let mut buffer = Vec::<u8>::with_capacity(bytes as usize);
        let mut payloads = Vec::with_capacity(locations.len());
        for span in spans {
            let (segment, base) = (self.segment(span.locations[0].segment)?, buffer.len());
            segment.file.read_appending(span.start, (span.end - span.start) as usize, &mut buffer).ok()?;
            for location in span.locations {
                let start = base + (u64::from(location.offset) - span.start) as usize;
                let end = start + RECORD_HEADER_BYTES + location.len as usize;
                let record = buffer.get(start..end)?;
                segment.verify(*location, record).inspect_err(|error| self.record_failure(error)).ok()?;
                payloads.push(start + RECORD_HEADER_BYTES..end);
            }
        }
        let buffer = Bytes::from(buffer);
        Some(payloads.into_iter().map(|payload| buffer.slice(payload)).collect())
    }

    fn read_all<'a>(&'a self, locations: &'a [Location]) -> impl Iterator<Item = Result<Bytes, ReadError>> {
        self.announce(locations);
        let (mut left, mut read) = (locations, VecDeque::new());
        std::iter::from_fn(move || {
            if read.is_empty() {
                let span = Span::first_of(left)?;
                self.read_bytes.fetch_add(span.end - span.start, Ordering::Relaxed);
                left = &left[span.locations.len()..];
                match self.segment(span.locations[0].segment) {
                    Some(segment) => segment.read_span(&span, &mut read),
                    None => read.extend(span.locations.iter().map(|at| Err(ReadError::Gone { location: *at }))),
                }
            }
            Some(read.pop_front()?.inspect_err(|error| self.record_failure(error)))
        })
    }
}
