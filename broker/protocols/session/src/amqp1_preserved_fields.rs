//! The message header that preserves what an AMQP 1.0 message would lose by being stored in AMQP 0-9-1 form.
//!
//! The header is delivered only to AMQP 1.0 consumers and to consumers that pass messages on: shovels, federation, and
//! moves in the web console. Any publisher can set the header, so readers must validate it.

use bytes::Bytes;
pub use holdfast_amqp_codec::ORIGIN_HEADER;
use holdfast_amqp_codec::Properties;

/// Reads no more than the name of the first header.
fn has_origin(properties: &[u8]) -> Option<()> {
    let (&[flags, _], mut rest) = properties.split_first_chunk().filter(|([flags, _], _)| flags & 0x20 != 0)?;
    // Content type and content encoding come before the headers.
    for _ in 0..(flags & 0xc0).count_ones() {
        rest = rest.get(1 + usize::from(*rest.first()?)..)?;
    }
    rest.get(5..)?.starts_with(ORIGIN_HEADER.as_bytes()).then_some(())
}

/// Takes the header off an encoded property list.
#[inline]
pub fn without_origin(properties: Bytes) -> Bytes {
    let others = |()| {
        let list = Properties::parse(properties.clone()).ok()?;
        let headers = list.headers().ok()??.without(ORIGIN_HEADER);
        Some(list.with_headers(Some(&headers).filter(|it| !it.is_empty())).into_bytes())
    };
    has_origin(&properties).and_then(others).unwrap_or(properties)
}
