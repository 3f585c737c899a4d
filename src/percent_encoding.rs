//! Text as a part of a URI.

/// Encodes all characters except the unreserved ones of RFC 3986.
pub fn percent_encoded(text: &str) -> String {
    text.bytes()
        .map(|byte| match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => char::from(byte).to_string(),
            other => format!("%{other:02X}"),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_percent_encoded_in_the_uri() {
        assert_eq!(percent_encoded("a/b@c d"), "a%2Fb%40c%20d");
    }
}
