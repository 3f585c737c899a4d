//! Finds the topics that match the regular expression with which a Kafka consumer subscribes.
//!
//! A client's pattern can be slow to match, so matching runs in steps, on any thread. The pattern of ListTransactions
//! is matched in the same way.

use std::sync::Arc;

use regex_lite::{Regex, RegexBuilder};

use super::Access;
use crate::Code;
use crate::messages::{ListTransactionsResponse, ListedTransaction};
use crate::topics::{Topic, View};

/// These two bound the time of a step.
const MAX_PATTERN_BYTES: usize = 64 << 10;
const NAME_BYTES_OF_A_STEP: usize = 4 << 10;

pub trait Named {
    fn name(&self) -> &str;

    /// What it keeps in memory that nothing else does.
    fn own_bytes(&self) -> usize {
        0
    }
}

impl Named for Arc<Topic> {
    fn name(&self) -> &str {
        &self.name
    }
}

impl Named for ListedTransaction {
    fn name(&self) -> &str {
        &self.id
    }

    fn own_bytes(&self) -> usize {
        self.id.len() + self.state.len()
    }
}

#[derive(Debug)]
pub struct PatternMatcher<T = Arc<Topic>> {
    pattern: String,
    /// False before the first step, and if the pattern is too large.
    is_valid: bool,
    left: Vec<T>,
    matched: Vec<T>,
}

/// A subscription's pattern must match the whole name.
fn compile(pattern: &str) -> Option<Regex> {
    RegexBuilder::new(&format!("^(?:{pattern})$")).size_limit(MAX_PATTERN_BYTES).build().ok()
}

impl<T: Named> PatternMatcher<T> {
    pub fn new(pattern: String, candidates: Vec<T>) -> Self {
        PatternMatcher { pattern, is_valid: false, left: candidates, matched: Vec::new() }
    }

    pub fn bytes(&self) -> usize {
        self.pattern.len() + 2 * size_of_val(&self.left[..]) + self.left.iter().map(T::own_bytes).sum::<usize>()
    }

    /// Returns true if nothing is left to do.
    pub fn step(&mut self) -> bool {
        // It is not kept between steps, since it can be a thousand times as large as its text.
        let Some(regex) = compile(&self.pattern) else { return true };
        self.is_valid = true;
        let mut bytes = 0;
        while let Some(one) = self.left.pop_if(|_| bytes < NAME_BYTES_OF_A_STEP) {
            bytes += one.name().len();
            self.matched.extend(regex.is_match(one.name()).then_some(one));
        }
        self.left.is_empty()
    }
}

impl PatternMatcher<ListedTransaction> {
    /// Call this after the last step.
    pub fn add_to(self, response: &mut ListTransactionsResponse) {
        response.transactions.extend(self.matched.into_iter().rev());
        if !self.is_valid {
            response.code = Code::INVALID_REGULAR_EXPRESSION;
        }
    }
}

impl PatternMatcher {
    /// Call this after the last step.
    pub fn add_to(self, access: &mut Access, view: &View<'_>) {
        access.matched =
            self.matched.iter().map(|topic| topic.name.clone()).filter(|name| view.may_read(name)).collect();
        access.pattern = self.is_valid.then_some(self.pattern);
    }
}
