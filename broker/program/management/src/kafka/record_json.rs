//! Kafka records as JSON. Keys, values and headers are text, or else base64.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_kafka::records::Record;
use serde::{Deserialize, Serialize};

use crate::responses::errors::Refusal;

/// A response shows this much of a key, and of a header's name and value.
const MAX_KEY_BYTES: usize = 4 << 10;
const MAX_HEADER_BYTES: usize = 1 << 10;
const MAX_HEADERS: usize = 50;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Encoding {
    #[default]
    String,
    Base64,
}

impl Encoding {
    /// Reads the `field` of a request.
    pub(super) fn decode(self, field: &str, text: Option<&str>) -> Result<Option<Vec<u8>>, Refusal> {
        let decode = |text: &str| match self {
            Self::String => Ok(text.into()),
            Self::Base64 => {
                STANDARD.decode(text).map_err(|why| Refusal::bad(format!("`{field}` is not base64: {why}")))
            }
        };
        text.map(decode).transpose()
    }
}

#[derive(Serialize)]
struct Content {
    data: String,
    encoding: Encoding,
    /// Its whole size.
    bytes: usize,
    truncated: bool,
}

impl Content {
    fn of(whole: &[u8], max_bytes: usize) -> Self {
        // Avro, Protobuf and small integers are often valid UTF-8, but have control characters.
        let text = str::from_utf8(whole).ok().map(|text| &text[..text.floor_char_boundary(max_bytes)]);
        let (data, encoding) = match text.filter(|text| text.bytes().all(|it| it >= b' ' || b"\t\r\n".contains(&it))) {
            Some(text) => (text.to_owned(), Encoding::String),
            None => (STANDARD.encode(&whole[..whole.len().min(max_bytes)]), Encoding::Base64),
        };
        Self { data, encoding, bytes: whole.len(), truncated: whole.len() > max_bytes }
    }
}

#[derive(Serialize)]
struct ShownHeader {
    name: String,
    value: Option<Content>,
}

#[derive(Serialize)]
pub(super) struct ShownRecord {
    partition: i32,
    pub offset: u64,
    pub timestamp_ms: i64,
    key: Option<Content>,
    value: Option<Content>,
    headers: Vec<ShownHeader>,
    header_count: usize,
}

impl ShownRecord {
    pub(super) fn of(partition: i32, offset: u64, record: &Record<'_>, max_value_bytes: usize) -> Self {
        let headers = record.headers().take(MAX_HEADERS).map(|header| ShownHeader {
            name: String::from_utf8_lossy(&header.name[..header.name.len().min(MAX_HEADER_BYTES)]).into_owned(),
            value: header.value.map(|value| Content::of(value, MAX_HEADER_BYTES)),
        });
        Self {
            partition,
            offset,
            timestamp_ms: record.timestamp,
            key: record.key.map(|key| Content::of(key, MAX_KEY_BYTES)),
            value: record.value.map(|value| Content::of(value, max_value_bytes)),
            headers: headers.collect(),
            header_count: record.headers().count(),
        }
    }
}
