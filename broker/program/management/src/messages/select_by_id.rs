//! Gives queued messages ids and finds messages by id, so that a management API request can say which ones to move or
//! delete.
//!
//! Only ready messages can be selected.
//!
//! An id consists of the place at which the queue's group has stored the message, and of a hash of what the list shows
//! of it. No two messages of a group have the same place, and a message keeps its place when it is delivered and
//! returned. The hash detects ids that no longer fit: the queue was deleted and another one declared under its name, or
//! the group has lost messages in a forced recovery and uses their places again.

use std::collections::HashMap;

use holdfast_amqp_codec::Properties;
use holdfast_engine::admin::SHOWN_BYTES;
use holdfast_machines::ids::MessageRef;
use serde::{Deserialize, Deserializer};
use sha2::{Digest, Sha256};

/// Number of hexadecimal digits of an id: of the index and the offset of the message's place, and of the hash.
const DIGITS: usize = INDEX_DIGITS + SUB_DIGITS + HASH_DIGITS;
const INDEX_DIGITS: usize = 12;
const SUB_DIGITS: usize = 8;
const HASH_DIGITS: usize = 12;
/// Maximum number of ids in a request.
const MAX: usize = 1000;

/// Returns the id of a message. Only the first [`SHOWN_BYTES`] of the body have an influence on its hash.
pub(crate) fn id_of(
    place: MessageRef,
    exchange: &str,
    routing_key: &str,
    properties: &Properties,
    body_bytes: u64,
    body: &[u8],
) -> String {
    let properties = without_count(properties);
    let shown = &body[..body.len().min(SHOWN_BYTES)];
    let mut hash = Sha256::new();
    for part in [exchange.as_bytes(), routing_key.as_bytes(), properties.as_bytes(), &body_bytes.to_be_bytes(), shown] {
        // With its length, no part can be taken for the end of the previous one.
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    let mut id = format!("{:0INDEX_DIGITS$x}{:0SUB_DIGITS$x}{:x}", place.index, place.sub, hash.finalize());
    id.truncate(DIGITS);
    id
}

/// Returns the place that an id names.
fn place_in(id: &str) -> Option<MessageRef> {
    let is_id = id.len() == DIGITS && id.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
    let (index, rest) = id.split_at_checked(INDEX_DIGITS).filter(|_| is_id)?;
    let index = u64::from_str_radix(index, 16).ok()?;
    Some(MessageRef { index, sub: u32::from_str_radix(&rest[..SUB_DIGITS], 16).ok()? })
}

/// Removes `x-delivery-count` and `x-acquired-count`, which the broker adds when it delivers a message again. The id of
/// a message must not depend on them, and a message that moves to another queue must not take the counts along.
pub(crate) fn without_count(properties: &Properties) -> Properties {
    let headers = properties.headers().ok().flatten().unwrap_or_default();
    let others = headers.without("x-delivery-count").without("x-acquired-count");
    // The broker adds the header even to messages that had none before.
    properties.with_headers(Some(&others).filter(|others| !others.is_empty()))
}

/// The chosen messages that were not found yet: the id of each, by its place.
#[derive(Debug, Deserialize)]
#[serde(try_from = "Vec<String>")]
pub(crate) struct SelectedMessages {
    wanted: HashMap<MessageRef, String>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidIds {
    #[error("`messages` is empty: list the ids of the messages")]
    Empty,
    #[error("`messages` has {count} ids, but a request takes at most {MAX}: send several")]
    TooMany { count: usize },
    #[error(
        "entry {entry} of `messages` is not the id of a message: ids have {DIGITS} digits, and are in the list of the \
         queue's messages"
    )]
    Malformed { entry: usize },
}

impl TryFrom<Vec<String>> for SelectedMessages {
    type Error = InvalidIds;

    fn try_from(ids: Vec<String>) -> Result<Self, InvalidIds> {
        if ids.is_empty() {
            return Err(InvalidIds::Empty);
        }
        if ids.len() > MAX {
            return Err(InvalidIds::TooMany { count: ids.len() });
        }
        let mut wanted = HashMap::new();
        for (at, id) in ids.into_iter().enumerate() {
            let place = place_in(&id).ok_or(InvalidIds::Malformed { entry: at + 1 })?;
            wanted.insert(place, id);
        }
        Ok(Self { wanted })
    }
}

impl SelectedMessages {
    /// Reads an optional field that may be left out, but not be `null`: a program that has lost its list of ids must
    /// not get all messages.
    pub(crate) fn unless_missing<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Self>, D::Error> {
        Self::deserialize(from).map(Some)
    }

    /// Returns whether the message at this place is wanted, and counts it as found. `id` returns its id.
    pub(crate) fn find(&mut self, place: MessageRef, id: impl FnOnce() -> String) -> bool {
        let is_it = self.wanted.get(&place).is_some_and(|wanted| *wanted == id());
        is_it && self.wanted.remove(&place).is_some()
    }

    /// The places of the messages that were not found.
    pub(crate) fn places(&self) -> Vec<MessageRef> {
        self.wanted.keys().copied().collect()
    }

    /// Number of messages that were not found.
    pub(crate) fn missing(&self) -> u64 {
        self.wanted.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue};
    use serde_json::json;

    const PLACE: MessageRef = MessageRef { index: 0xabc, sub: 7 };

    fn with_headers(entries: &[(&str, i64)]) -> Properties {
        let entries = entries.iter().map(|(name, value)| (*name, FieldValue::I64(*value)));
        let headers = Some(FieldTable::from_entries(entries).unwrap());
        BasicProperties { headers, delivery_mode: Some(2), ..BasicProperties::default() }.encode()
    }

    #[test]
    fn an_id_depends_on_the_place_and_on_what_the_list_shows_except_the_count_of_deliveries() {
        let none = BasicProperties { delivery_mode: Some(2), ..BasicProperties::default() }.encode();
        let long = vec![b'x'; SHOWN_BYTES + 1];
        let id = |exchange, key, properties: &Properties, body: &[u8]| {
            id_of(PLACE, exchange, key, properties, body.len() as u64, body)
        };
        let first = id("e", "k", &none, b"body");
        assert!(first.starts_with("000000000abc00000007") && first.len() == DIGITS, "{first}");
        assert_eq!(place_in(&first), Some(PLACE));
        let same = [
            id("e", "k", &with_headers(&[("x-delivery-count", 3)]), b"body"),
            id("e", "k", &with_headers(&[]), b"body"),
        ];
        assert_eq!(same, [first.clone(), first.clone()]);
        assert_eq!(
            id("e", "k", &with_headers(&[("a", 1), ("x-delivery-count", 3)]), b"body"),
            id("e", "k", &with_headers(&[("a", 1)]), b"body"),
        );
        let others = [
            id("ek", "", &none, b"body"),
            id("e", "l", &none, b"body"),
            id("e", "k", &BasicProperties::default().encode(), b"body"),
            id("e", "k", &with_headers(&[("a", 1)]), b"body"),
            id("e", "k", &none, b"bodz"),
            id_of(MessageRef { sub: 8, ..PLACE }, "e", "k", &none, 4, b"body"),
        ];
        assert!(!others.contains(&first), "{others:?}");
        let shown = &long[..SHOWN_BYTES];
        assert_eq!(id("e", "k", &none, &long), id_of(PLACE, "e", "k", &none, long.len() as u64, shown));
        assert_ne!(id("e", "k", &none, &long), id("e", "k", &none, shown));
    }

    #[test]
    fn each_chosen_message_is_found_once() {
        let id = |index: u64, hash: &str| format!("{index:012x}00000000{}", hash.repeat(HASH_DIGITS));
        let place = |index| MessageRef { index, sub: 0 };
        let mut chosen: SelectedMessages = serde_json::from_value(json!([id(1, "a"), id(2, "a"), id(1, "a")])).unwrap();
        assert_eq!(chosen.missing(), 2);
        let found = [(1, "b"), (3, "a"), (1, "a"), (1, "a")].map(|(at, hash)| chosen.find(place(at), || id(at, hash)));
        assert_eq!((found, chosen.places()), ([false, false, true, false], vec![place(2)]));
    }

    #[test]
    fn lists_that_choose_nothing_clear_are_refused() {
        let id = "a".repeat(DIGITS);
        let cases = [
            (json!([]), "is empty"),
            (json!(vec![&id; MAX + 1]), "has 1001 ids"),
            (json!([id, "A".repeat(DIGITS)]), "entry 2 of"),
            (json!([id, "é".repeat(DIGITS / 2)]), "entry 2 of"),
            (json!([5]), "invalid type"),
            (json!(null), "invalid type"),
        ];
        for (list, why) in cases {
            let error = serde_json::from_value::<SelectedMessages>(list.clone()).unwrap_err().to_string();
            assert!(error.contains(why), "{list}: {error}");
        }
        assert!(serde_json::from_value::<SelectedMessages>(json!(vec![&id; MAX])).is_ok());
    }
}
