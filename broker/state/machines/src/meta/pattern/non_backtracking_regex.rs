//! Matches names against regular expressions that need no backtracking, because they use neither look-around nor
//! back-references.
//!
//! They mean the same as in the `regex_lite` crate.

use regex_automata::meta;
use regex_automata::nfa::thompson::WhichCaptures;
use regex_automata::util::syntax;
use regex_lite::{Regex, RegexBuilder};

/// The largest compiled pattern that can be set, besides [`BYTES_PER_CHARACTER`]. It has about 2,000 states.
const MAX_BYTES: usize = 64 << 10;
/// What a character of the text may add. Only counted repetitions need more.
const BYTES_PER_CHARACTER: usize = 64;
/// A compiled pattern above this size gets an automaton.
const QUICK_BYTES: usize = 2 << 10;
/// The most memory for the states of an automaton; and the same for a stored pattern that could not be set any more.
const STATES_BYTES: usize = 2 << 20;
const OVERSIZED_STATES_BYTES: usize = 64 << 20;

#[derive(Clone, Debug)]
pub(super) struct Plain {
    /// Every name that matches contains this text. Most names fail here, which takes much less time than the pattern.
    needed: String,
    /// Its cost for each character of a name grows with the size of the pattern.
    regex: Regex,
    /// The same for a large pattern, on the bytes of [`one_byte_each`]. It remembers its states, so that a character
    /// usually costs one step.
    automaton: Option<Box<meta::Regex>>,
}

impl Plain {
    /// `None` if the text is no plain pattern.
    pub(super) fn new(text: &str) -> Option<Plain> {
        let (regex, automaton) = match RegexBuilder::new(text).size_limit(QUICK_BYTES).build() {
            Ok(regex) => (regex, None),
            Err(_) => (Regex::new(text).ok()?, automaton_of(text)),
        };
        Some(Plain { needed: needed_text(text), regex, automaton })
    }

    /// For a pattern of which each connection has its own.
    pub(super) fn without_automaton(text: &str) -> Option<Plain> {
        Some(Plain { needed: needed_text(text), regex: Regex::new(text).ok()?, automaton: None })
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        if !name.contains(&self.needed) {
            return false;
        }
        match &self.automaton {
            Some(automaton) if name.is_ascii() => automaton.is_match(name),
            Some(automaton) if is_about_ascii(self.regex.as_str()) => automaton.is_match(&one_byte_each(name)),
            _ => self.regex.is_match(name),
        }
    }
}

/// Whether a plain pattern is small enough to be set. `None` if the text is no plain pattern, or a huge one.
pub(super) fn is_small(text: &str) -> Option<bool> {
    match RegexBuilder::new(text).size_limit(MAX_BYTES + BYTES_PER_CHARACTER * text.len()).build() {
        Ok(_) => Some(true),
        Err(_) => Regex::new(text).is_ok().then_some(false),
    }
}

fn automaton_of(text: &str) -> Option<Box<meta::Regex>> {
    let states_bytes = if is_small(text) == Some(true) { STATES_BYTES } else { OVERSIZED_STATES_BYTES };
    let config = meta::Config::new()
        .which_captures(WhichCaptures::Implicit)
        .utf8_empty(false)
        .nfa_size_limit(None)
        .onepass(false)
        .hybrid_cache_capacity(states_bytes);
    let syntax = syntax::Config::new().unicode(false).utf8(false);
    // The flag `u` would switch Unicode classes on again, which `regex_lite` does not have.
    let flags = |rest: &str| rest.split([':', ')', '<']).next().is_some_and(|flags| flags.contains('u'));
    if text.split("(?").skip(1).any(flags) {
        return None;
    }
    meta::Builder::new().configure(config).syntax(syntax).build(text).ok().map(Box::new)
}

/// Whether the pattern names only ASCII characters, and so treats all others alike.
fn is_about_ascii(text: &str) -> bool {
    text.is_ascii() && !["\\x", "\\u", "\\U"].iter().any(|escape| text.contains(escape))
}

/// Replaces each character outside ASCII by one byte outside ASCII.
fn one_byte_each(name: &str) -> Vec<u8> {
    name.chars().map(|character| if character.is_ascii() { character as u8 } else { 0x80 }).collect()
}

/// The literal characters with which the pattern begins.
fn needed_text(text: &str) -> String {
    let mut needed = String::new();
    if text.contains('|') {
        return needed;
    }
    let mut rest = text.strip_prefix('^').unwrap_or(text).chars();
    loop {
        match rest.next() {
            Some(plain) if plain.is_alphanumeric() || "_-:/".contains(plain) => needed.push(plain),
            Some('\\') if rest.next() == Some('.') => needed.push('.'),
            None | Some('$' | '.' | '[' | '\\') => return needed,
            // A repetition may leave the last character out.
            Some(_) => {
                needed.pop();
                return needed;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::sample::select;

    const PARTS: &[&str] = &[
        "a",
        "b",
        "K",
        "é",
        ".",
        r"\.",
        "^",
        "$",
        "|",
        "?",
        "*",
        "+",
        "{0}",
        "{2}",
        "{0,2}",
        "(a|b)",
        "(.?)",
        "(?i)",
        "(?s)",
        "(?m)",
        "(?x)",
        "(?u)",
        " ",
        r"\w",
        r"\W",
        r"\d",
        r"\s",
        r"\b",
        r"\B",
        r"\xe9",
        "[^a]",
        "[a-k]",
        r"[\w.]",
        r"[^\W]",
        "[é]",
        "[[:upper:]]",
    ];
    const CHARACTERS: &[char] = &['a', 'b', 'A', 'k', 'K', '\u{212a}', 'é', '.', '1', ' ', '\n'];

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn shortcuts_do_not_change_what_a_pattern_means(
            parts in prop::collection::vec(select(PARTS), 1..6),
            names in prop::collection::vec(prop::collection::vec(select(CHARACTERS), 0..5), 30),
        ) {
            let text = parts.concat();
            let Ok(regex) = Regex::new(&text) else { return Ok(()) };
            let plain = Plain { needed: needed_text(&text), regex: regex.clone(), automaton: automaton_of(&text) };
            for name in names.into_iter().map(String::from_iter) {
                prop_assert_eq!(plain.matches(&name), regex.is_match(&name), "{:?} {:?}", text, name);
            }
        }
    }

    #[test]
    fn a_stored_pattern_that_is_too_large_matches_by_an_automaton() {
        let plain = Plain::new("(.?){9000}x").expect("a pattern");
        assert!(plain.automaton.is_some());
        for number in 0..2_000 {
            assert!(!plain.matches(&format!("größe-{number}")) && plain.matches(&format!("queue-{number}-x")));
        }
    }
}
