//! A slab-like container that stores values under small integer keys, and assigns the same keys on every replica.
//!
//! Unlike an ordinary slab, it frees the memory of removed values. It assigns keys by its content alone, so a replica
//! that has read a snapshot assigns the same ones as the others.

use crate::codec::{Codec, DecodeError, Reader, Writer};
use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::sync::Arc;

const PAGE: usize = u32::BITS as usize;

/// Stands for a message group as long as that has messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::queue) struct MessageGroupNumber(NonZeroU32);

impl MessageGroupNumber {
    pub(super) const MAX: Self = Self(NonZeroU32::MAX);

    pub(in crate::queue) fn new(number: u32) -> Option<Self> {
        NonZeroU32::new(number).map(Self)
    }

    pub(in crate::queue) fn get(self) -> u32 {
        self.0.get()
    }

    fn at(page: usize, slot: u32) -> Self {
        Self(NonZeroU32::MIN.saturating_add((page * PAGE) as u32 + slot))
    }

    fn page(self) -> usize {
        (self.get() - 1) as usize / PAGE
    }

    fn bit(self) -> u32 {
        1 << ((self.get() - 1) % u32::BITS)
    }
}

impl Codec for MessageGroupNumber {
    fn encode(&self, out: &mut Writer) {
        self.get().encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Self::new(Codec::decode(input)?).ok_or(DecodeError::Invalid("a message group has the number 0"))
    }
}

#[derive(Clone, Debug, Default)]
struct Page<T> {
    /// A bit for each number that has a value.
    used: u32,
    /// Shared between copies, because the machine is copied for each checkpoint while its member waits.
    values: Option<Arc<Vec<T>>>,
}

impl<T> Page<T> {
    fn values_before(&self, number: MessageGroupNumber) -> usize {
        (self.used & (number.bit() - 1)).count_ones() as usize
    }

    fn place_of(&self, number: MessageGroupNumber) -> Option<usize> {
        (self.used & number.bit() != 0).then(|| self.values_before(number))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct SlotMap<T> {
    pages: Vec<Page<T>>,
    pages_with_free_slots: BTreeSet<usize>,
}

impl<T: Clone + Default> SlotMap<T> {
    pub(super) fn lowest_free(&self) -> MessageGroupNumber {
        match self.pages_with_free_slots.first() {
            Some(page) => MessageGroupNumber::at(*page, self.pages[*page].used.trailing_ones()),
            None => MessageGroupNumber::at(self.pages.len(), 0),
        }
    }

    /// No number above this has a value.
    pub(super) fn upper_bound(&self) -> usize {
        self.pages.len() * PAGE
    }

    /// The number must be free.
    pub(super) fn insert(&mut self, number: MessageGroupNumber, value: T) {
        while self.pages.len() <= number.page() {
            self.pages_with_free_slots.insert(self.pages.len());
            self.pages.push(Page::default());
        }
        let page = &mut self.pages[number.page()];
        let place = page.values_before(number);
        Arc::make_mut(page.values.get_or_insert_default()).insert(place, value);
        page.used |= number.bit();
        if page.used == u32::MAX {
            self.pages_with_free_slots.remove(&number.page());
        }
    }

    pub(super) fn get(&self, number: MessageGroupNumber) -> Option<&T> {
        let page = self.pages.get(number.page())?;
        page.values.as_ref()?.get(page.place_of(number)?)
    }

    pub(super) fn get_mut(&mut self, number: MessageGroupNumber) -> Option<&mut T> {
        let page = self.pages.get_mut(number.page())?;
        let place = page.place_of(number)?;
        Arc::make_mut(page.values.as_mut()?).get_mut(place)
    }

    pub(super) fn remove(&mut self, number: MessageGroupNumber) -> Option<T> {
        let page = self.pages.get_mut(number.page())?;
        let place = page.place_of(number)?;
        let values = Arc::make_mut(page.values.as_mut()?);
        let value = values.remove(place);
        if values.is_empty() {
            page.values = None;
        } else if values.len() < values.capacity() / 4 {
            values.shrink_to(values.capacity() / 4);
        }
        if page.used == u32::MAX {
            self.pages_with_free_slots.insert(number.page());
        }
        page.used &= !number.bit();
        while self.pages.pop_if(|page| page.used == 0).is_some() {
            self.pages_with_free_slots.remove(&self.pages.len());
        }
        if self.pages.len() < self.pages.capacity() / 8 {
            self.pages.shrink_to(self.pages.len() * 2);
        }
        Some(value)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (MessageGroupNumber, &T)> {
        self.pages.iter().enumerate().flat_map(|(index, page)| {
            let slots = (0..u32::BITS).filter(|slot| page.used & (1 << slot) != 0);
            slots
                .map(move |slot| MessageGroupNumber::at(index, slot))
                .zip(page.values.iter().flat_map(|values| values.iter()))
        })
    }
}
