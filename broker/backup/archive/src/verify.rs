//! Verifies an archive by reading everything that it retains.

use std::collections::BTreeSet;

use crate::data_object_reader::Unpacker;
use crate::prefetch::Fetcher;
use crate::stream_deduplication::PartId;
use crate::{Archive, Error, Head, Page, object_names};

/// A verification stops after this many problems.
const MAX_PROBLEMS: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    pub pages: u64,
    pub ranges: u64,
    /// The size of the ranges before compression. A shared part counts once.
    pub bytes: u64,
    /// Each names an object. After 100 the verification stops.
    pub problems: Vec<Error>,
}

impl Archive {
    /// Checks the pages of the window and of all backups: that they open and follow each other, and that each of their
    /// ranges is in its parts. It applies no entry.
    ///
    /// # Errors
    /// Only if the store fails. All else is in [`Verified::problems`].
    pub fn verify(&self, head: &Head) -> Result<Verified, Error> {
        let mut spans: Vec<(u64, u64)> = head.backups.iter().map(|it| (it.base.first_page, it.point.page)).collect();
        spans.push((head.first_page.max(1), head.page));
        spans.sort_unstable();
        let mut verified = Verified::default();
        let (mut done, mut replayed, mut seen) = (0u64, None, BTreeSet::new());
        for (from, to) in spans {
            for outcomes in self.each_page(from.max(done.saturating_add(1)), to) {
                let mut pages = Vec::new();
                for outcome in outcomes? {
                    let Some(page) = verified.record(outcome)? else { continue };
                    let before = replayed.take().filter(|before: &Head| before.next_page() == page.number);
                    replayed = verified.record(replay(before, &page))?.flatten();
                    pages.push(page);
                }
                verified.pages += pages.len() as u64;
                self.verify_shared(&pages, &mut seen, &mut verified)?;
                self.verify_ranges(&pages, &mut verified)?;
                if verified.problems.len() >= MAX_PROBLEMS {
                    return Ok(verified);
                }
            }
            done = done.max(to);
        }
        Ok(verified)
    }

    /// Reads each shared part once, however many bases list it.
    fn verify_shared(&self, pages: &[Page], seen: &mut BTreeSet<PartId>, verified: &mut Verified) -> Result<(), Error> {
        for page in pages {
            let listed = page.shipments.iter().flat_map(|it| it.shared.values()).flat_map(|state| &state.parts);
            let new: Vec<_> = listed.filter(|part| seen.insert(part.id)).collect();
            let mut fetcher = Fetcher::new(self);
            new.iter().for_each(|part| fetcher.expect_shared(part));
            for part in new {
                let content = verified.record(fetcher.open_shared(part, page.number))?;
                verified.bytes += content.map_or(0, |content| content.len() as u64);
            }
        }
        Ok(())
    }

    fn verify_ranges(&self, pages: &[Page], verified: &mut Verified) -> Result<(), Error> {
        let shipments = || pages.iter().flat_map(|page| page.shipments.iter().map(|shipment| (page.number, shipment)));
        let mut fetcher = Fetcher::new(self);
        shipments().for_each(|(_, it)| it.ranges.iter().for_each(|range| fetcher.expect_range(it, range)));
        for (page, shipment) in shipments() {
            let mut unpacker = Unpacker::new(&mut fetcher, shipment, page);
            for range in &shipment.ranges {
                if verified.record(unpacker.read(range, 0, range.to, |_| Ok(())))?.is_some() {
                    verified.ranges += 1;
                    verified.bytes += range.bytes;
                }
            }
        }
        Ok(())
    }
}

/// The head after `page`. After a problem it is unknown until the next full page.
fn replay(before: Option<Head>, page: &Page) -> Result<Option<Head>, Error> {
    let Some(mut head) = before.or_else(|| page.before.as_deref().cloned()) else { return Ok(None) };
    let agrees = page.before.as_deref().is_none_or(|stated| *stated == head);
    head.apply(page, u64::MAX)?;
    match agrees {
        true => Ok(Some(head)),
        false => Err(Error::damaged(&object_names::page(page.number), "its head does not match the preceding pages")),
    }
}

impl Verified {
    fn record<T>(&mut self, outcome: Result<T, Error>) -> Result<Option<T>, Error> {
        match outcome {
            Ok(value) => return Ok(Some(value)),
            Err(error @ Error::Store(_)) => return Err(error),
            Err(problem) if self.problems.len() >= MAX_PROBLEMS || self.problems.contains(&problem) => {}
            Err(problem) => self.problems.push(problem),
        }
        Ok(None)
    }
}
