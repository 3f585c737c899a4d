//! Matches the patterns of `LIKE`, without backtracking.
//!
//! A pattern is split at each `%`. Its first and last parts are anchored. Each part between them takes its leftmost
//! match, which leaves the most for the others.

use super::expression::MAX_SEARCHES;

/// These stand for `%` and `_`. UTF-8 has no such bytes.
const ANY_TEXT: u8 = 0xff;
const ANY_CHARACTER: u8 = 0xfe;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Pattern(Box<[u8]>);

impl Pattern {
    /// An escape character that precedes nothing special stands for itself.
    pub(super) fn new(text: &str, escape: Option<char>) -> Pattern {
        let (mut bytes, mut characters) = (Vec::new(), text.chars().peekable());
        while let Some(character) = characters.next() {
            let escaped = characters.next_if(|next| Some(character) == escape && ['%', '_', character].contains(next));
            match (escaped, character) {
                (None, '%') => bytes.push(ANY_TEXT),
                (None, '_') => bytes.push(ANY_CHARACTER),
                _ => bytes.extend(escaped.unwrap_or(character).encode_utf8(&mut [0; 4]).bytes()),
            }
        }
        Pattern(bytes.into())
    }

    fn parts(&self) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.0.split(|byte| *byte == ANY_TEXT)
    }

    /// What the pattern counts towards the limits: at least how often a match may read the whole text.
    pub(super) fn searches(&self) -> usize {
        let mut inner = self.parts();
        inner.next_back();
        inner.skip(1).map(|part| if part.contains(&ANY_CHARACTER) { part.len() } else { 1 }).max().unwrap_or(0)
    }

    pub(super) fn matches(&self, text: &[u8]) -> bool {
        let mut parts = self.parts();
        let Some(rest) = parts.next().and_then(|first| after_prefix(text, first)) else { return false };
        let Some(last) = parts.next_back() else { return rest.is_empty() };
        before_suffix(rest, last).and_then(|middle| parts.try_fold(middle, after_first_match)).is_some()
    }
}

/// How many of the first bytes continue a character.
fn continuations<'a>(bytes: impl Iterator<Item = &'a u8>) -> usize {
    bytes.take(3).take_while(|byte| **byte & 0xc0 == 0x80).count()
}

fn after_prefix<'a>(text: &'a [u8], part: &[u8]) -> Option<&'a [u8]> {
    part.iter().try_fold(text, |text, wanted| match text.split_first()? {
        (_, rest) if *wanted == ANY_CHARACTER => Some(&rest[continuations(rest.iter())..]),
        (first, rest) => (first == wanted).then_some(rest),
    })
}

fn before_suffix<'a>(text: &'a [u8], part: &[u8]) -> Option<&'a [u8]> {
    part.iter().try_rfold(text, |text, wanted| match *wanted {
        ANY_CHARACTER => text.get(..text.len().checked_sub(1 + continuations(text.iter().rev()))?),
        byte => text.strip_suffix(&[byte]),
    })
}

/// Reads the text once (the shift-and algorithm): bit `n` of `matched` says that the first `n + 1` bytes of the part end
/// here.
fn after_first_match_with_wildcards<'a>(text: &'a [u8], part: &[u8]) -> Option<&'a [u8]> {
    const _: () = assert!(MAX_SEARCHES <= u64::BITS as usize, "such a part has at most that many bytes");
    let mut places = [0_u64; 256];
    part.iter().enumerate().for_each(|(at, byte)| places[usize::from(*byte)] |= 1 << at);
    let (wildcards, last) = (places[usize::from(ANY_CHARACTER)], 1 << (part.len() - 1));
    let (mut matched, mut continued) = (0_u64, 0);
    for (at, byte) in text.iter().enumerate() {
        continued = if byte & 0xc0 == 0x80 && continued < 3 { continued + 1 } else { 0 };
        // A wildcard takes the rest of its character too.
        let staying = if continued > 0 { matched & wildcards } else { 0 };
        matched = ((matched & !staying) << 1 | 1) & (places[usize::from(*byte)] | wildcards) | staying;
        if matched & last != 0 {
            let rest = &text[at + 1..];
            return Some(if wildcards & last != 0 { &rest[continuations(rest.iter())..] } else { rest });
        }
    }
    None
}

fn after_first_match<'a>(text: &'a [u8], part: &[u8]) -> Option<&'a [u8]> {
    match part.contains(&ANY_CHARACTER) {
        true => after_first_match_with_wildcards(text, part),
        false => memchr::memmem::find(text, part).map(|start| &text[start + part.len()..]),
    }
}
