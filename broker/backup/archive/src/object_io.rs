//! Reads and writes the data objects and index pages of a backup archive.
//!
//! The caller supplies the object store and the encryption keys.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_machines::codec::Codec;

use crate::compress_and_encrypt::{Opened, open, seal_as};
use crate::encryption_keys::Key;
use crate::retention::BATCH;
use crate::{
    Creation, Error, FencingRecord, Head, Keys, OwnershipTransition, Page, PageDraft, Salt, Sealed, Store, StoreError,
    object_names,
};

pub(crate) const MAX_PAGE_BYTES: usize = 256 << 20;
/// A day has 17,280 pages. One round trip for each would take most of the time of a restore.
const PAGES_AT_ONCE: u64 = 16;

/// A store with its keys. It has no state, and its methods block.
#[derive(Clone)]
pub struct Archive {
    pub(crate) store: Arc<dyn Store>,
    keys: Keys,
}

/// The outcome of writing a page.
#[must_use]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Commit {
    Stored,
    /// Another page has this number. [`Archive::follow`] reads it; then see [`Head::ownership`] and
    /// [`Head::check_author`]. It may be an earlier attempt of the same coordinator.
    Lost,
}

impl Archive {
    pub fn new(store: Arc<dyn Store>, keys: Keys) -> Archive {
        Archive { store, keys }
    }

    pub fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Fails unless the store takes a write and refuses a second one of the same name. Call it before the first page.
    pub fn probe(&self) -> Result<(), Error> {
        for _ in 0..2 {
            match self
                .store
                .create(object_names::PROBE, Bytes::from_static(b"An archive of Holdfast is kept here.\n"))?
            {
                Creation::Exists => return Ok(()),
                Creation::Created => {}
                Creation::Unknown(why) => return Err(StoreError::Unreachable(why).into()),
            }
        }
        let why = "it has overwritten an object in spite of 'If-None-Match: *', so two clusters could write into one \
                   archive unnoticed: use a store with conditional writes";
        Err(StoreError::Refused(why.into()).into())
    }

    /// Stores a part. After an error it can be called again.
    pub fn put(&self, part: &Sealed) -> Result<(), Error> {
        match self.create(part)? {
            Some(found) if found != part.bytes => Err(Error::damaged(&part.name, "another object has this name")),
            _ => Ok(()),
        }
    }

    /// Stores a page. After an error the page may be stored or not; it can be called again, with a new salt.
    pub fn commit(&self, page: &Page, salt: Salt) -> Result<Commit, Error> {
        self.commit_with(page, self.keys.active()?, salt)
    }

    /// Writes a standby's claim as the page after `head`, and moves `head` on if it is stored. It uses the key of the
    /// newest page, which the former writer can read.
    ///
    /// After [`Commit::Lost`], an error or a restart: follow the archive, see whose claim it has, and if it has none,
    /// read to the newest point and try again.
    pub fn claim(&self, head: &mut Head, claim: FencingRecord, salt: Salt) -> Result<Commit, Error> {
        let next = head.next(PageDraft {
            author: head.author.clone(),
            transition: OwnershipTransition::Claim { claim },
            ..PageDraft::default()
        })?;
        let newest = object_names::page(head.page);
        let Opened { key: name, value, .. } = self.open(&newest, self.store.get(&newest)?, MAX_PAGE_BYTES)?;
        let outcome = self.commit_with(&next.page, value.as_ref().map(|key| (name.as_str(), key)), salt)?;
        if outcome == Commit::Stored {
            *head = next.head;
        }
        Ok(outcome)
    }

    fn commit_with(&self, page: &Page, key: Option<(&str, &Key)>, salt: Salt) -> Result<Commit, Error> {
        let (name, content) = (object_names::page(page.number), page.to_bytes());
        if content.len() > MAX_PAGE_BYTES {
            return Err(Error::NotAllowed(format!("{name} would have more than {MAX_PAGE_BYTES} bytes")));
        }
        let sealed = seal_as(page.format(), name, &content, key, &salt)?;
        let Some(found) = self.create(&sealed)? else { return Ok(Commit::Stored) };
        let is_same = open(&sealed.name, &found, &self.keys, MAX_PAGE_BYTES).is_ok_and(|it| it.content == content);
        Ok(if is_same { Commit::Stored } else { Commit::Lost })
    }

    /// Returns `None` if the object was created, and otherwise what is stored under its name.
    pub(crate) fn create(&self, object: &Sealed) -> Result<Option<Bytes>, Error> {
        let why = match self.store.create(&object.name, object.bytes.clone())? {
            Creation::Created => return Ok(None),
            Creation::Exists => format!("another write of {} is under way", object.name),
            Creation::Unknown(why) => why,
        };
        Ok(Some(self.store.get(&object.name)?.ok_or(StoreError::Unreachable(why))?))
    }

    /// The number of the newest page; 0 if there is none. It needs no key, and about 15 listings for a week of pages.
    pub fn newest_page(&self) -> Result<u64, Error> {
        // The page `low` exists, and none after `high` does.
        let (mut low, mut high, mut step) = (0, None, 0u64);
        loop {
            let from = match high {
                Some(high) if high <= low => return Ok(low),
                Some(high) if high - low < BATCH as u64 => low,
                Some(high) => low + (high - low) / 2,
                None => low.saturating_add(step),
            };
            let listed =
                self.store.list(object_names::PAGES, &object_names::after(object_names::PAGES, from), BATCH)?;
            match listed.iter().filter_map(|name| object_names::number(name)).filter(|number| *number > from).max() {
                Some(last) if listed.len() < BATCH => return Ok(last),
                Some(last) => low = last,
                None => high = Some(from),
            }
            step = step.saturating_mul(4).max(4 * BATCH as u64);
        }
    }

    /// The head after the newest page. It reads at most 60 pages.
    pub fn head(&self) -> Result<Head, Error> {
        match self.newest_page()? {
            0 => Ok(Head::default()),
            newest => self.head_at(newest),
        }
    }

    /// The head after an earlier page, for an archive whose newest pages are damaged.
    pub fn head_at(&self, page: u64) -> Result<Head, Error> {
        self.head_up_to(page, u64::MAX)
    }

    pub(crate) fn head_up_to(&self, number: u64, last_point: u64) -> Result<Head, Error> {
        let last = self.page(number)?;
        let first = if last.full_page < number { Some(self.page(last.full_page)?) } else { None };
        let before = first.as_ref().unwrap_or(&last).before.as_deref();
        let not_full = || {
            Error::damaged(
                &object_names::page(last.full_page),
                format!("{} needs a full page", object_names::page(number)),
            )
        };
        let mut head = before.ok_or_else(not_full)?.clone();
        if let Some(first) = &first {
            head.apply(first, last_point)?;
            for pages in self.pages(head.next_page(), number - 1) {
                pages?.iter().try_for_each(|page| head.apply(page, last_point))?;
            }
        }
        head.apply(&last, last_point)?;
        Ok(head)
    }

    /// Moves `head` on to the newest page. Returns whether there were new pages. After an error, `head` is that of the
    /// last page that could be read.
    pub fn follow(&self, head: &mut Head) -> Result<bool, Error> {
        let before = head.page;
        loop {
            // A listing also shows the pages behind one that is missing.
            let listed =
                self.store.list(object_names::PAGES, &object_names::after(object_names::PAGES, head.page), BATCH)?;
            let last = listed.iter().filter_map(|name| object_names::number(name)).max().unwrap_or(0);
            if head.page == 0 && last > 0 {
                *head = self.head()?;
            }
            let is_more = listed.len() == BATCH && head.page < last;
            while head.page < last {
                let mut next = head.clone();
                next.apply(&self.page(head.next_page())?, u64::MAX)?;
                *head = next;
            }
            if !is_more {
                return Ok(head.page > before);
            }
        }
    }

    /// As [`Archive::follow`], but stops after a few pages, or after the page with which `bytes` of ranges are reached.
    /// It makes no listing, and so takes a missing page for the end: see [`Archive::is_newest`].
    pub fn follow_some(&self, head: &mut Head, bytes: u64) -> Result<bool, Error> {
        let (before, mut left) = (head.page, bytes.max(1));
        while head.page - before < PAGES_AT_ONCE && left > 0 {
            let Some(object) = self.store.get(&object_names::page(head.next_page()))? else { break };
            let (page, mut next) = (self.open_page(head.next_page(), Some(object))?, head.clone());
            next.apply(&page, u64::MAX)?;
            *head = next;
            let sizes = page.shipments.iter().flat_map(|it| it.ranges.iter().map(|range| it.bytes_of(range)));
            left = sizes.fold(left, u64::saturating_sub);
        }
        Ok(head.page > before)
    }

    /// Whether the page of `head` is the newest. Fails if it is gone, or if the next one is missing among later ones.
    pub fn is_newest(&self, head: &Head) -> Result<bool, Error> {
        let listed = self.store.list(
            object_names::PAGES,
            &object_names::after(object_names::PAGES, head.page.saturating_sub(1)),
            2,
        )?;
        let mut numbers = listed.iter().filter_map(|name| object_names::number(name));
        match (numbers.next(), numbers.next()) {
            (first, _) if first != Some(head.page) => Err(Error::Missing { name: object_names::page(head.page) }),
            (_, Some(next)) if next != head.next_page() => {
                Err(Error::Missing { name: object_names::page(head.next_page()) })
            }
            (_, next) => Ok(next.is_none()),
        }
    }

    pub fn has_page(&self, number: u64) -> Result<bool, Error> {
        Ok(self.store.get(&object_names::page(number))?.is_some())
    }

    pub fn page(&self, number: u64) -> Result<Page, Error> {
        self.open_page(number, self.store.get(&object_names::page(number))?)
    }

    /// The pages `first..=last`, a few at a time.
    pub(crate) fn pages(&self, first: u64, last: u64) -> impl Iterator<Item = Result<Vec<Page>, Error>> {
        self.each_page(first, last).map(|pages| pages?.into_iter().collect())
    }

    /// As [`Archive::pages`], with an outcome for each page.
    pub(crate) fn each_page(
        &self,
        first: u64,
        last: u64,
    ) -> impl Iterator<Item = Result<Vec<Result<Page, Error>>, Error>> {
        (first..=last).step_by(PAGES_AT_ONCE as usize).map(move |from| {
            let numbers = from..=last.min(from.saturating_add(PAGES_AT_ONCE - 1));
            let objects = self.store.get_all(&numbers.clone().map(object_names::page).collect::<Vec<_>>())?;
            Ok(numbers.zip(objects).map(|(number, object)| self.open_page(number, object)).collect())
        })
    }

    fn open_page(&self, number: u64, object: Option<Bytes>) -> Result<Page, Error> {
        let name = object_names::page(number);
        let page = Page::from_bytes(&self.open(&name, object, MAX_PAGE_BYTES)?.content);
        let page = page.map_err(|error| Error::damaged(&name, error))?;
        if page.number == number { Ok(page) } else { Err(Error::damaged(&name, "it has another number")) }
    }

    /// `object` is what the store has under `name`.
    pub(crate) fn open(&self, name: &str, object: Option<Bytes>, limit: usize) -> Result<Opened, Error> {
        open(name, &object.ok_or_else(|| Error::Missing { name: name.to_owned() })?, &self.keys, limit)
    }
}
