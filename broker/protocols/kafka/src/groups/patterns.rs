//! Finds the topics for a subscription's pattern. The client chooses how long that takes, so it is done in steps, and on
//! any thread.

use std::sync::Arc;

use regex_lite::{Regex, RegexBuilder};

use super::Access;
use crate::topics::{Topic, View};

/// These two bound the time of a step.
const MOST_PATTERN_BYTES: usize = 64 << 10;
const NAME_BYTES_OF_A_STEP: usize = 4 << 10;

#[derive(Debug)]
pub struct Matching {
    pattern: String,
    /// False before the first step, and if the pattern is too large.
    is_valid: bool,
    left: Vec<Arc<Topic>>,
    matched: Vec<Arc<Topic>>,
}

/// A subscription's pattern must match the whole name.
fn compile(pattern: &str) -> Option<Regex> {
    RegexBuilder::new(&format!("^(?:{pattern})$")).size_limit(MOST_PATTERN_BYTES).build().ok()
}

impl Matching {
    pub fn new(pattern: String, topics: Vec<Arc<Topic>>) -> Matching {
        Matching { pattern, is_valid: false, left: topics, matched: Vec::new() }
    }

    pub fn bytes(&self) -> usize {
        self.pattern.len() + 2 * size_of_val(&self.left[..])
    }

    /// Returns true if nothing is left to do.
    pub fn step(&mut self) -> bool {
        // It is not kept between steps, since it can be a thousand times as large as its text.
        let Some(regex) = compile(&self.pattern) else { return true };
        self.is_valid = true;
        let mut bytes = 0;
        while let Some(topic) = self.left.pop_if(|_| bytes < NAME_BYTES_OF_A_STEP) {
            bytes += topic.name.len();
            self.matched.extend(regex.is_match(&topic.name).then_some(topic));
        }
        self.left.is_empty()
    }

    /// Call this after the last step.
    pub fn add_to(self, access: &mut Access, view: &View<'_>) {
        access.matched =
            self.matched.iter().map(|topic| topic.name.clone()).filter(|name| view.may_read(name)).collect();
        access.pattern = self.is_valid.then_some(self.pattern);
    }
}
