//! Says what is wrong with a selector, and where.

use super::MAX_BYTES;
use super::expression::{MAX_DEPTH, MAX_SEARCHES};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid selector at position {position}: {problem}")]
pub struct SelectorError {
    /// In characters, from 1.
    pub position: usize,
    problem: Problem,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Problem {
    #[error("expected {0}")]
    Expected(&'static str),
    #[error("this {0} is not closed")]
    Unclosed(&'static str),
    #[error("the number is malformed or out of range")]
    Number,
    #[error("functions, XPATH and XQUERY are not supported: compare a property instead")]
    Extension,
    #[error("it is longer than {} KiB: shorten it, or use several consumers", MAX_BYTES >> 10)]
    TooLong,
    #[error("it is nested more than {MAX_DEPTH} deep: simplify it")]
    TooDeep,
    #[error("its LIKE patterns need more than {MAX_SEARCHES} searches: use fewer of the form '%text%', or fewer '_'")]
    TooManySearches,
}

/// A problem at an offset in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fault {
    offset: usize,
    problem: Problem,
}

impl Problem {
    pub(super) fn at(self, offset: usize) -> Fault {
        Fault { offset, problem: self }
    }
}

impl Fault {
    pub(super) fn in_text(self, text: &str) -> SelectorError {
        let before = text.char_indices().take_while(|(offset, _)| *offset < self.offset).count();
        SelectorError { position: before + 1, problem: self.problem }
    }
}
