//! Archive retention: decides when a new base backup is due and which objects have expired, and deletes them.

use std::ops::RangeInclusive;

use crate::{Archive, Error, Head, StoreError, Sweep, object_names};

const BASE_EVERY_MS: u64 = 24 * 60 * 60 * 1000;
const BASE_AFTER_BYTES: u64 = 4 << 30;
const KEPT_BASES: usize = 2;
/// The most that S3 lists or deletes in one request.
pub(crate) const BATCH: usize = 1000;

impl Head {
    /// Whether the newest base is a day older than the newest point, or more was shipped since than both 4 GiB and
    /// twice its size. False while a base is in progress.
    pub fn is_base_due(&self) -> bool {
        let (Some(base), Some(newest), None) = (self.bases.last(), self.newest, self.begun) else { return false };
        newest.time_ms.saturating_sub(base.complete.time_ms) >= BASE_EVERY_MS
            || self.bytes_since_base > BASE_AFTER_BYTES.max(base.bytes.saturating_mul(2))
    }

    /// The first page of the oldest base that is needed from `time_ms` on; 0 if no base can be given up.
    pub(crate) fn keep_from(&self, time_ms: u64) -> u64 {
        let candidates = self.bases.iter().rev().skip(KEPT_BASES - 1);
        let mut needed = candidates.filter(|base| base.complete.time_ms < time_ms).map(|base| base.first_page);
        needed.next().filter(|page| *page > self.first_page.max(1)).unwrap_or(0)
    }
}

/// Deletes what a head has given up: pages, parts, and then shared parts. It works in short steps, between which pages can
/// be written. Make one after a page with `keep_from` or `released`, and once as a new coordinator.
#[derive(Debug)]
pub struct Pruning {
    /// The last one is next.
    folders: Vec<Folder>,
    sweep: Option<Sweep>,
    deletions: Deletions,
}

impl Pruning {
    /// `head` must be that of a page which this cluster has stored. So only the writer deletes.
    pub fn of(head: &Head) -> Pruning {
        let folders = vec![Folder::parts(head), Folder::pages(head)];
        Pruning { folders, sweep: Sweep::of(head), deletions: Deletions::default() }
    }

    /// Returns what is left to do. If the store has refused to delete an object, the last step fails.
    pub fn step(mut self, archive: &Archive) -> Result<Option<Pruning>, Error> {
        if let Some(folder) = self.folders.pop() {
            self.folders.extend(folder.step(archive, &mut self.deletions)?);
        } else if let Some(sweep) = self.sweep.take() {
            self.sweep = sweep.step(archive)?;
        }
        match self.folders.is_empty() && self.sweep.is_none() {
            true => self.deletions.end().map(|_| None),
            false => Ok(Some(self)),
        }
    }
}

impl Archive {
    /// Deletes the pages and parts of a [`Pruning`] in one call, and returns their number.
    pub fn prune(&self, head: &Head) -> Result<usize, Error> {
        let Pruning { mut folders, mut deletions, .. } = Pruning::of(head);
        while let Some(folder) = folders.pop() {
            folders.extend(folder.step(self, &mut deletions)?);
        }
        deletions.end()
    }
}

/// Puts off a refusal until the end, so that an object under a retention policy or a hold keeps no others.
#[derive(Debug, Default)]
pub(crate) struct Deletions {
    count: usize,
    first_refusal: Option<StoreError>,
}

impl Deletions {
    pub(crate) fn delete(&mut self, archive: &Archive, names: &[String]) -> Result<(), Error> {
        if names.is_empty() {
            return Ok(());
        }
        match archive.store.delete(names) {
            Ok(()) => self.count += names.len(),
            Err(refusal @ StoreError::Refused(_)) => self.first_refusal = self.first_refusal.take().or(Some(refusal)),
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// The number of deleted objects.
    pub(crate) fn end(self) -> Result<usize, Error> {
        self.first_refusal.map_or(Ok(self.count), |refusal| Err(refusal.into()))
    }
}

/// The objects with numbers below `end` that are in none of the spans `kept`.
#[derive(Debug)]
struct Folder {
    name: &'static str,
    end: u64,
    kept: Vec<RangeInclusive<u64>>,
    /// Where the next listing begins.
    after: String,
}

impl Folder {
    fn pages(head: &Head) -> Folder {
        let kept = head.backups.iter().map(|it| it.base.first_page..=it.point.page).collect();
        Folder { name: object_names::PAGES, end: head.first_page, kept, after: String::new() }
    }

    fn parts(head: &Head) -> Folder {
        let kept = head.backups.iter().map(|it| it.base.first_part..=it.point.page).collect();
        Folder { name: object_names::PARTS, end: head.first_part, kept, after: String::new() }
    }

    fn kept_until(&self, number: u64) -> Option<u64> {
        self.kept.iter().filter(|span| span.contains(&number)).map(|span| *span.end()).max()
    }

    /// Deletes those of one listing, and returns the rest.
    fn step(self, archive: &Archive, deletions: &mut Deletions) -> Result<Option<Folder>, Error> {
        let mut listed = archive.store.list(self.name, &self.after, BATCH)?;
        let last = listed.get(BATCH - 1).cloned();
        listed
            .retain(|name| object_names::number(name).is_some_and(|it| it < self.end && self.kept_until(it).is_none()));
        deletions.delete(archive, &listed)?;
        let Some(last) = last else { return Ok(None) };
        let after = match object_names::number(&last) {
            Some(number) if number >= self.end => return Ok(None),
            number => {
                number.and_then(|it| self.kept_until(it)).map_or(last, |until| object_names::after(self.name, until))
            }
        };
        Ok(Some(Folder { after, ..self }))
    }
}
