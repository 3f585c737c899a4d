//! Parses a JSON definitions file a few objects at a time, to save memory.
//!
//! Parsing all objects at once would take ten to a hundred times the size of the text.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use serde::Deserializer as _;
use serde::de::{Error, MapAccess, Visitor};
use serde_json::value::RawValue;
use serde_json::{Deserializer, Value as Json};

use crate::request_guards::json_memory_estimate::{self, MAX_EXTRA_BYTES};

/// An export has about twenty keys.
const MAX_KEYS: usize = 1000;
const MAX_OBJECT_BYTES: usize = 1 << 20;

/// A JSON object, of whose lists each entry can be parsed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Definitions {
    text: String,
    /// Where the value of each key is in the text.
    values: BTreeMap<String, Range<usize>>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidDefinitions {
    #[error("the definitions are not a JSON object: {0}")]
    NoObject(serde_json::Error),
    #[error("{list}[{at}] {why}")]
    Entry { list: String, at: usize, why: InvalidEntry },
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidEntry {
    #[error("has more than {} KiB", MAX_OBJECT_BYTES >> 10)]
    TooLarge,
    #[error(transparent)]
    TooManyValues(#[from] json_memory_estimate::TooManyValues),
    #[error("cannot be read: {0}")]
    Malformed(serde_json::Error),
}

impl Definitions {
    pub(crate) fn new(text: String) -> Result<Self, InvalidDefinitions> {
        let values = places_of_values(&text).map_err(InvalidDefinitions::NoObject)?;
        let definitions = Self { text, values };
        for kind in definitions.keys() {
            for (at, entry) in definitions.entries(kind).enumerate() {
                check(entry).map_err(|why| InvalidDefinitions::Entry { list: kind.to_owned(), at, why })?;
            }
        }
        Ok(definitions)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &String> {
        self.values.keys()
    }

    /// The value of a key, as JSON text.
    pub(crate) fn value(&self, kind: &str) -> Option<&str> {
        self.values.get(kind).map(|place| &self.text[place.clone()])
    }

    /// The objects of a kind in their order, up to `most` at a time. There are none if the kind is no list.
    pub(crate) fn batches<'a>(&'a self, kind: &str, max: usize) -> impl Iterator<Item = Vec<Json>> + use<'a> {
        let mut entries = self.entries(kind);
        std::iter::from_fn(move || {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            while batch.len() < max && bytes < MAX_EXTRA_BYTES {
                let Some(entry) = entries.next() else { break };
                bytes += json_memory_estimate::estimate(entry.as_bytes());
                batch.push(serde_json::from_str(entry).unwrap_or_default());
            }
            Some(batch).filter(|batch| !batch.is_empty())
        })
    }

    fn entries<'a>(&'a self, kind: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        let mut rest = self.value(kind).and_then(|list| list.strip_prefix('['));
        std::iter::from_fn(move || {
            let text = rest?;
            let mut values = Deserializer::from_str(text).into_iter::<&RawValue>();
            // The text is valid, so this fails only at the end of an empty list.
            let entry = values.next()?.ok()?;
            rest = text[values.byte_offset()..].trim_start().strip_prefix(',');
            Some(entry.get())
        })
    }
}

fn check(entry: &str) -> Result<(), InvalidEntry> {
    if entry.len() > MAX_OBJECT_BYTES {
        return Err(InvalidEntry::TooLarge);
    }
    json_memory_estimate::check(entry.as_bytes())?;
    serde_json::from_str::<Json>(entry).map(drop).map_err(InvalidEntry::Malformed)
}

fn places_of_values(text: &str) -> Result<BTreeMap<String, Range<usize>>, serde_json::Error> {
    // The error of the parser would quote all of a text.
    if text.trim_start().starts_with('"') {
        return Err(Error::custom("they are a string"));
    }
    let mut json = Deserializer::from_str(text);
    let places = json.deserialize_map(ValueRanges(text))?;
    json.end().map(|()| places)
}

struct ValueRanges<'a>(&'a str);

impl<'a> Visitor<'a> for ValueRanges<'a> {
    type Value = BTreeMap<String, Range<usize>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut places = BTreeMap::new();
        while let Some((key, value)) = map.next_entry::<String, &RawValue>()? {
            let start = value.get().as_ptr().addr() - self.0.as_ptr().addr();
            places.insert(key, start..start + value.get().len());
            if places.len() > MAX_KEYS {
                return Err(Error::custom(format!("there are more than {MAX_KEYS} keys")));
            }
        }
        Ok(places)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_batches_of_a_list_have_all_its_entries() {
        let entries = [json!({ "name": "a],\"" }), json!(1), json!(null), json!([[], "ü"]), json!(-2.5)];
        let all = json!({ "a": [], "queues": entries, "z": "text" });
        for text in [format!("{all}"), format!(" {all:#}\n").replace('\n', " \r\n").replace(",  ", " ,")] {
            let definitions = Definitions::new(text).unwrap();
            let expected: Vec<_> = entries.chunks(2).map(<[Json]>::to_vec).collect();
            assert_eq!(definitions.batches("queues", 2).collect::<Vec<_>>(), expected);
            assert_eq!(["a", "z", "missing"].map(|kind| definitions.batches(kind, 2).count()), [0; 3]);
        }
    }

    #[test]
    fn large_objects_come_in_smaller_batches() {
        let object = json!({ "arguments": vec![json!({ "": 0 }); 4000] });
        let definitions = Definitions::new(json!({ "queues": vec![object; 6] }).to_string()).unwrap();
        assert_eq!(definitions.batches("queues", 100).map(|batch| batch.len()).collect::<Vec<_>>(), [2, 2, 2]);
    }

    #[test]
    fn what_cannot_be_parsed_is_refused_at_once_with_its_place() {
        let keys: Vec<String> = (0..=MAX_KEYS).map(|key| format!(r#""{key}":0"#)).collect();
        let cases = [
            (r#"{"queues": [{}, {"a": 1e999}]}"#.to_owned(), "queues[1] cannot be read"),
            (json!({ "users": [vec![json!({ "": 0 }); 10_000]] }).to_string(), "users[0] has so many"),
            (json!({ "users": ["a".repeat(MAX_OBJECT_BYTES)] }).to_string(), "has more than 1024 KiB"),
            (format!("{{{}}}", keys.join(",")), "more than 1000 keys"),
            (r#"{"queues": [{},]}"#.to_owned(), "not a JSON object"),
            ("{} {}".to_owned(), "not a JSON object"),
            ("[]".to_owned(), "not a JSON object"),
            (r#""text""#.to_owned(), "not a JSON object"),
        ];
        for (text, why) in cases {
            let error = Definitions::new(text).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }
}
