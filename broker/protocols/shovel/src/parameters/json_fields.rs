//! Reads typed fields from the JSON definition of a shovel or federation upstream.
//!
//! Errors name the key and never quote the value, which may be a misplaced URI.

use std::time::Duration;

use holdfast_amqp_codec::{FieldArray, FieldTable, FieldValue};
use serde_json::{Map, Value as Json};

use super::InvalidParameter;
use crate::link_config::AckMode;
use crate::uri::Uri;

/// The limit of AMQP's short strings.
const MAX_NAME_BYTES: usize = 255;
const MAX_URIS: usize = 32;
const MAX_TABLE_DEPTH: usize = 8;
/// Ten years, RabbitMQ's limit for a time to live.
pub(super) const MAX_SECONDS: u64 = 315_360_000;
pub(super) const DEFAULT_PREFETCH: u16 = 1000;
pub(super) const DEFAULT_RECONNECT_DELAY: Duration = Duration::from_secs(5);

/// The keys that nobody has taken yet.
#[derive(Clone)]
pub(super) struct Fields(Map<String, Json>);

type Taken<T> = Result<Option<T>, InvalidParameter>;

impl Fields {
    /// RabbitMQ's own tools write `[]` for an empty object.
    pub(super) fn of(json: Json) -> Option<Fields> {
        match json {
            Json::Object(fields) => Some(Fields(fields)),
            Json::Array(items) if items.is_empty() => Some(Fields(Map::new())),
            _ => None,
        }
    }

    pub(super) fn of_value(json: Json) -> Result<Fields, InvalidParameter> {
        Fields::of(json).ok_or_else(|| InvalidParameter::new("the value must be an object"))
    }

    /// The keys of `others` replace these.
    pub(super) fn replace(&mut self, others: Fields) {
        self.0.extend(others.0);
    }

    /// `null` counts as a missing key.
    pub(super) fn take<T>(&mut self, key: &str, expected: &str, read: impl FnOnce(Json) -> Option<T>) -> Taken<T> {
        let Some(value) = self.0.remove(key).filter(|value| !value.is_null()) else { return Ok(None) };
        read(value).map(Some).ok_or_else(|| InvalidParameter::new(format!("`{key}` must be {expected}")))
    }

    /// Takes `key` and its older name, which has no prefix and counts only if `key` is missing.
    pub(super) fn or_older<T>(&mut self, key: &str, take: impl Fn(&mut Fields, &str) -> Taken<T>) -> Taken<T> {
        let older = key.split_once('-').map_or(key, |(_, older)| older);
        Ok(take(self, key)?.or(take(self, older)?))
    }

    pub(super) fn flag(&mut self, key: &str) -> Taken<bool> {
        self.take(key, "true or false", |value| value.as_bool())
    }

    pub(super) fn text(&mut self, key: &str) -> Taken<String> {
        let read = |value: Json| value.as_str().filter(|text| text.len() <= MAX_NAME_BYTES).map(str::to_owned);
        self.take(key, "a string of at most 255 bytes", read)
    }

    /// An empty string counts as a missing key.
    pub(super) fn name(&mut self, key: &str) -> Taken<String> {
        Ok(self.text(key)?.filter(|name| !name.is_empty()))
    }

    pub(super) fn word(&mut self, key: &str, words: &[&'static str]) -> Taken<&'static str> {
        let expected = format!("one of {}", words.join(", "));
        self.take(key, &expected, |value| words.iter().copied().find(|word| value == *word))
    }

    pub(super) fn number<T: TryFrom<u64> + Into<u64>>(&mut self, key: &str, min: T, max: T) -> Taken<T> {
        let (min, max) = (min.into(), max.into());
        let read = |value: Json| T::try_from(value.as_u64().filter(|it| (min..=max).contains(it))?).ok();
        self.take(key, &format!("a whole number from {min} to {max}"), read)
    }

    /// A larger number counts as `most`, which is all that AMQP can express.
    pub(super) fn capped(&mut self, key: &str, max: u16) -> Taken<u16> {
        self.take(key, "a whole number, 0 or more", |value| u16::try_from(value.as_u64()?.min(max.into())).ok())
    }

    pub(super) fn prefetch(&mut self, key: &str) -> Taken<u16> {
        self.capped(key, u16::MAX)
    }

    pub(super) fn seconds(&mut self, key: &str) -> Taken<Duration> {
        let read = |value: Json| Duration::try_from_secs_f64(value.as_f64()?).ok();
        let expected = format!("a number of seconds from 0 to {MAX_SECONDS}");
        self.take(key, &expected, |value| read(value).filter(|it| it.as_secs() <= MAX_SECONDS))
    }

    pub(super) fn ack_mode(&mut self) -> Result<AckMode, InvalidParameter> {
        Ok(match self.word("ack-mode", &["on-confirm", "on-publish", "no-ack"])? {
            Some("on-publish") => AckMode::OnPublish,
            Some("no-ack") => AckMode::NoAck,
            _ => AckMode::OnConfirm,
        })
    }

    pub(super) fn object(&mut self, key: &str) -> Taken<Fields> {
        self.take(key, "an object", Fields::of)
    }

    pub(super) fn table(&mut self, key: &str) -> Result<FieldTable, InvalidParameter> {
        let expected = format!("an object with keys of at most 255 bytes and at most {MAX_TABLE_DEPTH} levels");
        Ok(self.take(key, &expected, |value| table(&Fields::of(value)?.0, MAX_TABLE_DEPTH))?.unwrap_or_default())
    }

    pub(super) fn uris(&mut self, key: &str) -> Result<Vec<Uri>, InvalidParameter> {
        let texts = self.take(key, &format!("a URI, or a list of 1 to {MAX_URIS} URIs"), |value| match value {
            Json::String(text) => Some(vec![text]),
            list => serde_json::from_value(list).ok().filter(|it: &Vec<String>| (1..=MAX_URIS).contains(&it.len())),
        })?;
        let texts = texts.ok_or_else(|| InvalidParameter::new(format!("`{key}` is missing")))?;
        texts
            .iter()
            .map(|text| Uri::parse(text).map_err(|why| InvalidParameter::new(format!("`{key}`: {why}"))))
            .collect()
    }

    /// Refuses the keys that are left. `of` says what they are no keys of.
    pub(super) fn finish(self, of: &str) -> Result<(), InvalidParameter> {
        let shown = |key: &String| format!("`{}`", key.chars().take(64).collect::<String>().escape_debug());
        let keys: Vec<String> = self.0.keys().take(8).map(shown).collect();
        match keys.len() {
            0 => Ok(()),
            1 => Err(InvalidParameter::new(format!("{} is not a key of {of}", keys[0]))),
            _ => Err(InvalidParameter::new(format!("{} are not keys of {of}", keys.join(", ")))),
        }
    }
}

fn table(fields: &Map<String, Json>, levels: usize) -> Option<FieldTable> {
    let levels = levels.checked_sub(1)?;
    let entries = fields.iter().map(|(key, value)| Some((key, field(value, levels)?)));
    FieldTable::from_entries(entries.collect::<Option<Vec<_>>>()?).ok()
}

/// Numbers become 64-bit integers or floats, as in RabbitMQ.
fn field(json: &Json, levels: usize) -> Option<FieldValue> {
    Some(match json {
        Json::Null => FieldValue::Void,
        Json::Bool(flag) => FieldValue::Bool(*flag),
        Json::Number(number) => number.as_i64().map(FieldValue::I64).or(number.as_f64().map(FieldValue::F64))?,
        Json::String(text) => FieldValue::text(text),
        Json::Array(items) => {
            let levels = levels.checked_sub(1)?;
            let items = items.iter().map(|item| field(item, levels));
            FieldValue::Array(FieldArray::from_values(items.collect::<Option<Vec<_>>>()?))
        }
        Json::Object(fields) => FieldValue::Table(table(fields, levels)?),
    })
}
