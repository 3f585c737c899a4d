//! Writes a number with its noun, for what backups and restores print.

use std::fmt::Display;

/// Such as "1 queue" and "2 queues". Only for nouns whose plural adds an "s".
pub fn counted<N: Display + PartialEq + From<u8>>(number: N, noun: &str) -> String {
    let ending = if number == N::from(1) { "" } else { "s" };
    format!("{number} {noun}{ending}")
}
