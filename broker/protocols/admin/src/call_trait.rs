//! Defines the trait [`Call`], with which each type of admin API request specifies its HTTP method, path, body and
//! reply type.

use bytes::Bytes;
use http::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// One kind of request. A value has what differs between its requests: names and the body.
pub trait Call {
    const METHOD: Method;
    /// The path, with `{name}` in place of each name.
    const ROUTE: &'static str;
    type Reply: Serialize + DeserializeOwned;

    /// The path with the percent-encoded names, and the query.
    fn path(&self) -> String;

    fn body(&self) -> serde_json::Result<Bytes> {
        Ok(Bytes::new())
    }
}

/// The reply of an action without a result: `{}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {}

/// A body that is sent as it is, because it is not JSON, or too large to be serialized for each request.
#[derive(Clone, Debug)]
pub struct Encoded(pub Bytes);

impl Encoded {
    pub fn json(body: &impl Serialize) -> serde_json::Result<Self> {
        body.to_bytes().map(Self)
    }
}

pub(crate) trait Body {
    fn to_bytes(&self) -> serde_json::Result<Bytes>;
}

impl<T: Serialize> Body for T {
    fn to_bytes(&self) -> serde_json::Result<Bytes> {
        serde_json::to_vec(self).map(Bytes::from)
    }
}

impl Body for Encoded {
    fn to_bytes(&self) -> serde_json::Result<Bytes> {
        Ok(self.0.clone())
    }
}

/// Makes a text a part of a URI: encodes all characters except the unreserved ones of RFC 3986.
pub fn percent_encoded(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_percent_encoded_in_the_uri() {
        assert_eq!(percent_encoded("a/b@c d"), "a%2Fb%40c%20d");
        assert_eq!(percent_encoded("Az09-._~ü%"), "Az09-._~%C3%BC%25");
    }
}
