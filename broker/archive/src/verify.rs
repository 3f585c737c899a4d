//! Reads everything that an archive keeps.

use crate::unpacker::{Fetched, Unpacker};
use crate::{Archive, Error, Head, Page, names};

/// A verification stops after this many problems.
const MAX_PROBLEMS: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    pub pages: u64,
    pub ranges: u64,
    /// The size of the ranges before compression.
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
        let (mut done, mut replayed) = (0u64, None);
        for (from, to) in spans {
            for number in from.max(done.saturating_add(1))..=to {
                let before = replayed.take().filter(|before: &Head| before.next_page() == number);
                if let Some(page) = verified.note(self.page(number))? {
                    replayed = verified.note(replay(before, &page))?.flatten();
                    self.verify_parts(&page, &mut verified)?;
                    verified.pages += 1;
                }
                if verified.problems.len() >= MAX_PROBLEMS {
                    return Ok(verified);
                }
                done = number;
            }
        }
        Ok(verified)
    }

    fn verify_parts(&self, page: &Page, verified: &mut Verified) -> Result<(), Error> {
        let none = Fetched::new();
        for shipment in &page.shipments {
            let mut unpacker = Unpacker::new(self, shipment, page.number, &none);
            for range in &shipment.ranges {
                if verified.note(unpacker.read(range, (0, range.to), |_| Ok(())))?.is_some() {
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
        false => Err(Error::damaged(&names::page(page.number), "its head is not what the pages before it give")),
    }
}

impl Verified {
    fn note<T>(&mut self, outcome: Result<T, Error>) -> Result<Option<T>, Error> {
        match outcome {
            Ok(value) => return Ok(Some(value)),
            Err(error @ Error::Store(_)) => return Err(error),
            Err(problem) if self.problems.contains(&problem) => {}
            Err(problem) => self.problems.push(problem),
        }
        Ok(None)
    }
}
