//! The header that identifies a message moved by a shovel or federation link, so that the destination can drop
//! duplicates.
//!
//! The code calls this header a *mark*.
//!
//! It is the first header and has a fixed size, so nobody searches for it. No queue stores it.

use bytes::{Buf, BufMut, BytesMut};
use holdfast_amqp_codec::{ContentHeader, FieldTable, Properties};

const HEADER: &str = "x-holdfast-forward";
/// The start of the encoded entry: its name, the type `x`, and the length of the value.
const START: &[u8] = b"\x12x-holdfast-forwardx\0\0\0\x39";
const ENTRY_BYTES: usize = START.len() + 0x39;
/// The length of a table, which a message without headers gains too.
const TABLE_BYTES: usize = 4;

const IS_REPEATED: u8 = 1;
/// An empty table of headers is not the same as none.
const HAD_HEADERS: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// A digest of the link, and of the source's cluster, queue and incarnation.
    pub source: u128,
    /// The message in that source. It is the same in each delivery.
    pub message: u128,
    /// Random, and the same in the deliveries to one consumer.
    pub run: u64,
    /// The number of the delivery in its run.
    pub number: u64,
    /// The source has durable acknowledgements of all the run's deliveries below this number.
    pub done_below: u64,
    /// Whether the message was delivered before, or published on another channel.
    pub is_repeated: bool,
}

impl Mark {
    /// Adds this mark. A content header must fit into one frame (`frame_max` 0 = no limit): if it would not, the message
    /// goes without a mark.
    pub fn put(&self, properties: &Properties, frame_max: u32) -> Properties {
        let frame_bytes = ContentHeader::frame_bytes(properties.as_bytes().len() + TABLE_BYTES + ENTRY_BYTES);
        if frame_max != 0 && frame_bytes > frame_max as usize {
            return Mark::without_lookalikes(properties);
        }
        let own = properties.headers().ok().flatten();
        let own_bytes = own.as_ref().map_or(&[][..], |own| own.as_bytes());
        let mut out = BytesMut::with_capacity(ENTRY_BYTES + own_bytes.len());
        out.put_slice(START);
        out.put_u128(self.source);
        out.put_u128(self.message);
        out.put_u64(self.run);
        out.put_u64(self.number);
        out.put_u64(self.done_below);
        out.put_u8(if self.is_repeated { IS_REPEATED } else { 0 } | if own.is_some() { HAD_HEADERS } else { 0 });
        out.put_slice(own_bytes);
        match FieldTable::parse(out.freeze()) {
            Ok(headers) => properties.with_headers(Some(&headers)),
            Err(_) => Mark::without_lookalikes(properties),
        }
    }

    /// Returns the mark, and the properties as they were before [`Mark::put`].
    pub fn take(properties: &Properties) -> Option<(Mark, Properties)> {
        let headers = properties.headers().ok()??;
        let mut value = headers.as_bytes().get(..ENTRY_BYTES)?.strip_prefix(START)?;
        let (source, message) = (value.get_u128(), value.get_u128());
        let (run, number, done_below, flags) = (value.get_u64(), value.get_u64(), value.get_u64(), value.get_u8());
        let mark = Mark { source, message, run, number, done_below, is_repeated: flags & IS_REPEATED != 0 };
        let own = FieldTable::parse(headers.as_bytes().slice(ENTRY_BYTES..)).ok()?;
        let has_headers = flags & HAD_HEADERS != 0 || !own.is_empty();
        Some((mark, properties.with_headers(has_headers.then_some(&own))))
    }

    /// For a message without a mark: removes a publisher's headers that would be taken for one.
    pub fn without_lookalikes(properties: &Properties) -> Properties {
        match properties.headers() {
            Ok(Some(headers)) if headers.get(HEADER).is_some() => {
                properties.with_headers(Some(&headers.without(HEADER)))
            }
            _ => properties.clone(),
        }
    }
}
