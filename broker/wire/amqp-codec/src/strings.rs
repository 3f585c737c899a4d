//! The short and long strings of AMQP 0-9-1.

use std::fmt;

use bytes::Bytes;

use crate::WireError;

/// A string of at most 255 octets (AMQP 0-9-1 §4.2.5.3).
///
/// Strings in the arguments of methods without content are valid UTF-8. Exchanges and routing keys of messages, and
/// strings in property lists, may contain any octets.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShortStr(Bytes);

impl ShortStr {
    pub const EMPTY: ShortStr = ShortStr(Bytes::new());

    /// Accepts any octets. Returns [`WireError::StringTooLong`] for more than 255.
    pub fn new(bytes: impl Into<Bytes>) -> Result<ShortStr, WireError> {
        let bytes = bytes.into();
        if bytes.len() > 255 { Err(WireError::StringTooLong(bytes.len())) } else { Ok(ShortStr(bytes)) }
    }

    /// Longer literals are truncated to 255 octets.
    pub fn from_static(text: &'static str) -> ShortStr {
        ShortStr(Bytes::from_static(&text.as_bytes()[..cut(text)]))
    }

    /// Copies `text`, and cuts it after the last character that fits into 255 octets. Used for reply texts.
    pub fn truncated(text: &str) -> ShortStr {
        ShortStr(Bytes::copy_from_slice(&text.as_bytes()[..cut(text)]))
    }

    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    pub fn into_bytes(self) -> Bytes {
        self.0
    }

    /// The text, or an empty one if it is not UTF-8. Use [`ShortStr::as_text`] if the two must be told apart.
    pub fn as_str(&self) -> &str {
        self.as_text().unwrap_or_default()
    }

    /// Returns `None` if the string is not UTF-8.
    pub fn as_text(&self) -> Option<&str> {
        std::str::from_utf8(&self.0).ok()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a copy that shares no memory with the received frame. For strings that are kept much longer than the
    /// message.
    pub fn detached(&self) -> ShortStr {
        ShortStr(Bytes::copy_from_slice(&self.0))
    }

    /// For octets that had a one-octet length prefix, so that there are at most 255.
    pub(crate) fn from_length_checked(bytes: Bytes) -> ShortStr {
        debug_assert!(bytes.len() <= 255);
        ShortStr(bytes)
    }
}

/// The largest length up to 255 octets that does not split a character of `text`.
fn cut(text: &str) -> usize {
    let mut end = text.len().min(255);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    end
}

impl fmt::Display for ShortStr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

impl fmt::Debug for ShortStr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", String::from_utf8_lossy(&self.0))
    }
}

impl PartialEq<str> for ShortStr {
    fn eq(&self, other: &str) -> bool {
        self.0 == other.as_bytes()
    }
}

impl PartialEq<&str> for ShortStr {
    fn eq(&self, other: &&str) -> bool {
        self.0 == other.as_bytes()
    }
}

/// A string of up to 4 GiB with any octets (AMQP 0-9-1 §4.2.5.3). In practice the frame size limits the length.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LongStr(Bytes);

impl LongStr {
    pub fn new(bytes: impl Into<Bytes>) -> LongStr {
        LongStr(bytes.into())
    }

    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    pub fn into_bytes(self) -> Bytes {
        self.0
    }
}

impl fmt::Debug for LongStr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", String::from_utf8_lossy(&self.0))
    }
}
