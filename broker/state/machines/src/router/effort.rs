//! Measures the work of routing a message, and lets the caller spread its selectors over several attempts.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use super::binding_filter::FilteredTarget;

/// Following a binding takes about as long as searching this many bytes.
pub(super) const BINDING_BYTES: usize = 16;

/// What the selectors of bindings have said about one message so far.
#[derive(Debug, Default)]
pub struct Verdicts(BTreeMap<usize, Verdict>);

#[derive(Debug)]
struct Verdict {
    /// Keeps its address, which is the key, from being used again if the binding is removed.
    _filter: Arc<FilteredTarget>,
    is_selected: bool,
}

impl Verdicts {
    pub fn memory_bytes(&self) -> usize {
        2 * self.0.len() * size_of::<(usize, Verdict)>()
    }
}

/// The work of one attempt to route a message, as a number of bytes that could be searched in the same time.
#[derive(Debug)]
pub struct Effort {
    spent_on_bindings: Cell<usize>,
    spent_on_selectors: Cell<usize>,
    max_on_selectors: usize,
    verdicts: Option<RefCell<Verdicts>>,
    is_complete: Cell<bool>,
}

impl Effort {
    /// Once selectors have taken `max_on_selectors`, further ones count as true. `verdicts` are those of earlier attempts
    /// for the same message, and get the new ones.
    pub fn new(max_on_selectors: usize, verdicts: Option<Verdicts>) -> Self {
        Self {
            spent_on_bindings: Cell::new(0),
            spent_on_selectors: Cell::new(0),
            max_on_selectors,
            verdicts: verdicts.map(RefCell::new),
            is_complete: Cell::new(true),
        }
    }

    pub fn spent(&self) -> usize {
        self.spent_on_bindings.get().saturating_add(self.spent_on_selectors.get())
    }

    /// False if selectors were left out, so that the route may have too many queues.
    pub fn is_complete(&self) -> bool {
        self.is_complete.get()
    }

    pub fn into_verdicts(self) -> Option<Verdicts> {
        self.verdicts.map(RefCell::into_inner)
    }

    pub(super) fn spend_on_bindings(&self, bytes: usize) {
        self.spent_on_bindings.set(self.spent_on_bindings.get().saturating_add(bytes));
    }

    /// Calls `evaluate`, which takes `bytes`, unless its result is known or the limit is reached.
    pub(super) fn selects(&self, filter: &Arc<FilteredTarget>, bytes: usize, evaluate: impl FnOnce() -> bool) -> bool {
        let address = Arc::as_ptr(filter).addr();
        let mut verdicts = self.verdicts.as_ref().map(RefCell::borrow_mut);
        if let Some(known) = verdicts.as_ref().and_then(|it| it.0.get(&address)) {
            return known.is_selected;
        }
        if self.spent_on_selectors.get() >= self.max_on_selectors {
            self.is_complete.set(false);
            return true;
        }
        self.spent_on_selectors.set(self.spent_on_selectors.get().saturating_add(bytes));
        let is_selected = evaluate();
        if let Some(verdicts) = &mut verdicts {
            verdicts.0.insert(address, Verdict { _filter: filter.clone(), is_selected });
        }
        is_selected
    }
}

/// What it takes at most to evaluate some selectors, in the unit of [`Effort`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SelectorCost {
    pub(super) fixed: usize,
    /// For each byte of a message's properties.
    pub(super) per_byte: usize,
}

impl SelectorCost {
    pub(super) fn for_properties(self, bytes: usize) -> usize {
        self.per_byte.saturating_mul(bytes).saturating_add(self.fixed)
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self { fixed: self.fixed + other.fixed, per_byte: self.per_byte + other.per_byte }
    }

    pub(super) fn minus(self, other: Self) -> Self {
        Self { fixed: self.fixed.saturating_sub(other.fixed), per_byte: self.per_byte.saturating_sub(other.per_byte) }
    }
}
