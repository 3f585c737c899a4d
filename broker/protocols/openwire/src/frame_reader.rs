//! Splits a client's bytes into commands.

use bytes::{Buf, BytesMut};
use holdfast_amqp_codec::ReplyCode;
use holdfast_session::Refusal;

use crate::codec::{BrokerInfo, Command, Header, SIZE_BYTES, frame_size};
use crate::error::no_networks;

#[derive(Debug)]
pub(crate) enum Frame {
    Whole(Header, Command),
    /// Its bytes are skipped. After a closed connection, a client with failover would send it again for ever.
    TooLarge(Header),
}

#[derive(Debug, Default)]
pub(crate) struct FrameReader {
    bytes_to_skip: usize,
}

impl FrameReader {
    pub fn next_frame(&mut self, input: &mut BytesMut, max_bytes: usize) -> Result<Option<Frame>, Refusal> {
        let skipped = self.bytes_to_skip.min(input.len());
        input.advance(skipped);
        self.bytes_to_skip -= skipped;
        let (Some(size), Some(header)) = (frame_size(input), Header::of(input)) else { return Ok(None) };
        let code = input[SIZE_BYTES];
        if size > max_bytes {
            self.bytes_to_skip = size;
            return Ok(Some(Frame::TooLarge(header)));
        }
        if code == BrokerInfo::CODE {
            return Err(no_networks());
        }
        if input.len() < size {
            return Ok(None);
        }
        let command = Command::decode(input.split_to(size).freeze()).ok_or_else(|| {
            Refusal::new(ReplyCode::SyntaxError, format!("an OpenWire command of type {code} is unknown or malformed"))
        })?;
        Ok(Some(Frame::Whole(header, command)))
    }
}
