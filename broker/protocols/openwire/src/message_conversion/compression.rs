//! Expands the bodies that clients compress, so that other protocols can read them.
//!
//! A small frame can expand a thousandfold, so both the size of a body and a connection's rate are limited.

use std::io::Read;

use flate2::bufread::ZlibDecoder;

use crate::codec::fields::Field;
use crate::codec::{BodyKind, JmsMessage};
use crate::error::{Class, JmsError};

const MAX_BYTES: usize = 32 << 20;
/// 64 MB a second.
const BYTES_PER_US: u64 = 64;
/// A connection may be this far ahead of that rate.
const BURST_US: u64 = 100_000;

#[derive(Debug, Default)]
pub(crate) struct Inflater {
    /// When all that was expanded would be done at the permitted rate.
    done_at_us: u64,
    paused_until_us: Option<u64>,
}

impl Inflater {
    pub fn must_pause(&mut self, now_us: u64) -> bool {
        self.paused_until_us = self.done_at_us.checked_sub(BURST_US).filter(|until_us| *until_us > now_us);
        self.paused_until_us.is_some()
    }

    pub fn paused_until_us(&self) -> Option<u64> {
        self.paused_until_us
    }

    pub fn inflate(&mut self, message: &mut JmsMessage, max_bytes: usize, now_us: u64) -> Result<(), JmsError> {
        let Some(content) = message.content.as_mut().filter(|it| message.is_compressed && !it.is_empty()) else {
            return Ok(());
        };
        let damaged = || Class::MessageFormat.error("a compressed body is damaged");
        let max_bytes = max_bytes.min(MAX_BYTES);
        // A `BytesMessage` begins with its size, since the client also compresses the unused end of its buffer.
        let size = (message.kind == BodyKind::Bytes).then(|| u32::read(content).ok_or_else(damaged)).transpose()?;
        let limit = size.map_or(u64::MAX, u64::from).min(max_bytes as u64 + 1);
        let mut body = Vec::new();
        let result = ZlibDecoder::new(&content[..]).take(limit).read_to_end(&mut body);
        self.done_at_us = self.done_at_us.max(now_us) + body.len() as u64 / BYTES_PER_US;
        if body.len() > max_bytes {
            let text = format!("a compressed body may expand to {max_bytes} bytes: split it, or turn compression off");
            return Err(Class::ResourceAllocation.error(text));
        }
        if result.is_err() || size.is_some_and(|size| size as usize != body.len()) {
            return Err(damaged());
        }
        *content = body.into_boxed_slice().into();
        Ok(())
    }
}
