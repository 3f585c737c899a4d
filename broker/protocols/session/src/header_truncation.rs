//! Shortens a message's headers if they exceed the maximum frame size of the consumer's connection.
//!
//! A content header must fit into one frame. A publisher's own headers do, but the broker adds headers (`x-death`,
//! `x-delivery-count`), and a consumer may have negotiated smaller frames. The delivery then omits headers that the
//! broker added, the least useful first, until the rest fits. The stored message keeps all of them.

use bytes::Bytes;
use holdfast_amqp_codec::{ContentHeader, FieldArray, FieldTable, FieldValue, Properties};

const HISTORY: &str = "x-death";
const KEYS: &str = "routing-keys";

/// Removes a part of the headers. The second argument is the number of bytes by which the headers are too large.
type Cut = fn(&FieldTable, usize) -> FieldTable;

const CUTS: [Cut; 7] = [
    |headers, _| headers.without(crate::amqp1_preserved_fields::ORIGIN_HEADER),
    without_oldest_deaths,
    without_copied_keys,
    |headers, _| without(headers, |name| name.starts_with("x-first-death-") || name.starts_with("x-last-death-")),
    |headers, _| without(headers, |name| name == HISTORY),
    |headers, _| without(headers, |name| name == "x-delivery-count" || name == "x-acquired-count"),
    |headers, _| without(headers, |name| name == "x-stream-offset"),
];

/// Shortens an encoded property list until it fits into one frame (`frame_max` 0 = no limit). Returns `None` if the
/// publisher's own headers are already too large.
pub(crate) fn truncate_to_fit(properties: &Bytes, frame_max: u32) -> Option<Bytes> {
    let excess_of = |properties: &Bytes| match frame_max {
        0 => 0,
        max => ContentHeader::frame_bytes(properties.len()).saturating_sub(max as usize),
    };
    let mut excess = excess_of(properties);
    if excess == 0 {
        return Some(properties.clone());
    }
    let list = Properties::parse(properties.clone()).ok()?;
    let mut headers = list.headers().ok()??;
    for cut in CUTS {
        headers = cut(&headers, excess);
        let shorter = list.with_headers(Some(&headers)).into_bytes();
        excess = excess_of(&shorter);
        if excess == 0 {
            return Some(shorter);
        }
    }
    None
}

fn without(headers: &FieldTable, is_left_out: fn(&str) -> bool) -> FieldTable {
    let kept = headers.iter().filter(|(name, _)| !is_left_out(name.as_str()));
    FieldTable::from_entries(kept.map(|(name, value)| (name.into_bytes(), value))).unwrap_or_default()
}

/// Keeps only the latest entries of the `x-death` header, which come first in the list. Keeps at least one entry,
/// because consumers count their attempts with it.
fn without_oldest_deaths(headers: &FieldTable, excess: usize) -> FieldTable {
    let Some(FieldValue::Array(history)) = headers.get(HISTORY) else { return headers.clone() };
    let budget = history.as_bytes().len().saturating_sub(excess);
    let (mut kept, mut taken) = (Vec::new(), 0);
    for death in history.iter() {
        taken += FieldArray::from_values([death.clone()]).as_bytes().len();
        if taken > budget && !kept.is_empty() {
            break;
        }
        kept.push(death);
    }
    with_history(headers, kept)
}

/// Keeps only the first routing key of each `x-death` entry, which is the message's own key. The other keys come from
/// the message's `CC` header.
fn without_copied_keys(headers: &FieldTable, _excess: usize) -> FieldTable {
    let Some(FieldValue::Array(history)) = headers.get(HISTORY) else { return headers.clone() };
    with_history(headers, history.iter().map(|death| with_own_key(&death).unwrap_or(death)).collect())
}

fn with_own_key(death: &FieldValue) -> Option<FieldValue> {
    let FieldValue::Table(entries) = death else { return None };
    let Some(FieldValue::Array(keys)) = entries.get(KEYS) else { return None };
    let own = FieldValue::Array(FieldArray::from_values(keys.iter().take(1)));
    entries.with(KEYS, own).ok().map(FieldValue::Table)
}

fn with_history(headers: &FieldTable, deaths: Vec<FieldValue>) -> FieldTable {
    headers.with(HISTORY, FieldValue::Array(FieldArray::from_values(deaths))).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_amqp_codec::BasicProperties;

    const FRAME_MAX: u32 = 4096;

    fn table<const N: usize>(entries: [(&str, FieldValue); N]) -> FieldTable {
        FieldTable::from_entries(entries).expect("short names")
    }

    fn death(queue: &str, copied_keys: usize) -> FieldValue {
        let keys = (0..=copied_keys).map(|number| FieldValue::text(&format!("key {number:04}")));
        let keys = FieldValue::Array(FieldArray::from_values(keys));
        FieldValue::Table(table([("count", FieldValue::I64(3)), ("queue", FieldValue::text(queue)), (KEYS, keys)]))
    }

    /// A message with a publisher's header of `own` bytes, and with these entries in its `x-death` header.
    fn dead(own: usize, deaths: Vec<FieldValue>) -> Bytes {
        let headers = table([
            ("mine", FieldValue::text(&"x".repeat(own))),
            (HISTORY, FieldValue::Array(FieldArray::from_values(deaths))),
            ("x-first-death-queue", FieldValue::text("a")),
            ("x-last-death-queue", FieldValue::text("b")),
            ("x-delivery-count", FieldValue::I64(2)),
        ]);
        BasicProperties { headers: Some(headers), priority: Some(7), ..BasicProperties::default() }
            .encode()
            .into_bytes()
    }

    fn headers_of(properties: Bytes) -> FieldTable {
        let view = Properties::parse(properties).expect("well formed").view().expect("well formed");
        assert_eq!(view.priority, Some(7), "nothing else changes");
        view.headers.expect("headers")
    }

    #[test]
    fn too_long_headers_lose_only_what_the_broker_added() {
        let queues = |kept: &FieldTable| match kept.get(HISTORY) {
            Some(FieldValue::Array(history)) => history.iter().count(),
            _ => 0,
        };
        let many = || (0..500).map(|number| death(&format!("q{number}"), 0)).collect();
        let cases = [
            // Size of the publisher's header, and `x-death` entries of the message. Expected: `x-death` entries left,
            // and headers left in total.
            (100, vec![death("a", 0), death("b", 0)], Some((2, 5))),
            (100, vec![death("a", 0), death("b", 400)], Some((1, 5))),
            (100, vec![death("a", 400), death("b", 0)], Some((1, 5))),
            (3_940, vec![death("a", 0)], Some((1, 3))),
            (4_010, vec![death("a", 0)], Some((0, 2))),
            (4_050, vec![death("a", 0)], Some((0, 1))),
            (4_096, vec![death("a", 0)], None),
        ];
        for (own, deaths, expected) in cases {
            let whole = dead(own, deaths);
            let kept = truncate_to_fit(&whole, FRAME_MAX);
            assert!(kept.iter().all(|kept| ContentHeader::frame_bytes(kept.len()) <= FRAME_MAX as usize));
            let kept = kept.map(headers_of);
            assert!(kept.iter().all(|kept| kept.get("mine") == headers_of(whole.clone()).get("mine")));
            assert_eq!(kept.map(|kept| (queues(&kept), kept.iter().count())), expected, "{own} octets of its own");
            assert_eq!(truncate_to_fit(&whole, 0), Some(whole), "no limit");
        }
        let kept = headers_of(truncate_to_fit(&dead(100, many()), FRAME_MAX).expect("it fits"));
        let Some(FieldValue::Array(history)) = kept.get(HISTORY) else { panic!("{kept:?}") };
        let history: Vec<_> = history.iter().collect();
        assert!(history.len() > 40, "as many as fit: {}", history.len());
        assert_eq!(history[..2], [death("q0", 0), death("q1", 0)], "the latest ones");
    }
}
