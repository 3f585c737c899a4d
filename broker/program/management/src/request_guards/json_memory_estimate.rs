//! Estimates how much memory a JSON request body will take once parsed.
//!
//! Limiting the body's length is not enough: `{"":0}` takes a hundred times its size.

/// A parsed text may take this many times its length, and [`MAX_EXTRA_BYTES`] more. With the text itself and the
/// parser's buffer, that is five times the length.
const FACTOR: usize = 3;
pub(crate) const MAX_EXTRA_BYTES: usize = 4 << 20;

/// What the parts of a `serde_json::Value` take at most. An object is a B-tree, whose nodes of 640 bytes have space for
/// eleven fields, and may have five. An array has space for at least four values of 32 bytes, and doubles when it
/// grows.
const OBJECT_BYTES: usize = 512;
const FIELD_BYTES: usize = 128;
const ARRAY_BYTES: usize = 128;
const FURTHER_VALUE_BYTES: usize = 64;
const TEXT_BYTES: usize = 16;

/// Returns about the most memory that the value in `json` takes. The text need not be valid.
pub(crate) fn estimate(json: &[u8]) -> usize {
    let (mut bytes, mut rest) = (0, json.iter());
    while let Some(byte) = rest.next() {
        bytes += match byte {
            b'{' if !rest.as_slice().starts_with(b"}") => OBJECT_BYTES,
            b'[' if !rest.as_slice().starts_with(b"]") => ARRAY_BYTES,
            b':' => FIELD_BYTES,
            b',' => FURTHER_VALUE_BYTES,
            b'"' => {
                let before = rest.len();
                while rest.find(|byte| matches!(byte, b'"' | b'\\')) == Some(&b'\\') {
                    rest.next();
                }
                TEXT_BYTES + before - rest.len()
            }
            _ => 0,
        };
    }
    bytes
}

/// Its text is the end of a sentence.
#[derive(Debug, thiserror::Error)]
#[error("has so many small values that they would take {kib} KiB of memory, and the limit is {max_kib}: send fewer")]
pub(crate) struct TooManyValues {
    kib: usize,
    max_kib: usize,
}

/// Returns the [`estimate`], unless the text must not be parsed.
pub(crate) fn check(json: &[u8]) -> Result<usize, TooManyValues> {
    let (bytes, max) = (estimate(json), FACTOR * json.len() + MAX_EXTRA_BYTES);
    if bytes <= max {
        return Ok(bytes);
    }
    Err(TooManyValues { kib: bytes >> 10, max_kib: max >> 10 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_small_values_are_refused_and_what_fits_into_a_frame_or_a_message_is_not() {
        let list = |value: &str, count| format!("[{}]", vec![value; count].join(","));
        let fields: Vec<String> = (0..12_000).map(|number| format!(r#""k{number}":{number}"#)).collect();
        let cases = [
            (list(r#"{"":0}"#, 70_000), false),
            (list(r#"{ "":0}"#, 70_000), false),
            (list("[0]", 100_000), false),
            (list("0", 200_000), false),
            (format!(r#"["\\",{}]"#, list("0", 200_000)), false),
            (list(r#"{"":0}"#, 32 * 1024 / 7), true),
            (format!("{{{}}}", fields.join(",")), true),
            (serde_json::json!({ "payload": list(r#"{"":0}"#, 70_000) }).to_string(), true),
            (r#"{"never ends\"#.to_owned(), true),
        ];
        for (json, is_taken) in cases {
            assert_eq!(check(json.as_bytes()).is_ok(), is_taken, "{}", &json[..12]);
        }
    }
}
