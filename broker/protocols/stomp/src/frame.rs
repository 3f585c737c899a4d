//! Defines STOMP frames and their incremental parser.
//!
//! The parser looks at each byte only once, however the input is split across reads.
//!
//! ```text
//! COMMAND EOL
//! name:value EOL     any number of headers
//! EOL                EOL is LF or CR LF
//! body NUL           with content-length, the body may contain NUL
//! ```

use bytes::{Buf, Bytes, BytesMut};
use holdfast_amqp_codec::ReplyCode;
use holdfast_session::Refusal;
use holdfast_session::adapter::MAX_HEADER_BYTES;
use memchr::{memchr, memchr2};

/// Headers are searched linearly, so their number is limited as well as their size.
const MAX_HEADERS: usize = 256;

/// Versions differ in their escapes, and in the header by which `ACK` names a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    #[default]
    V10,
    V11,
    V12,
}

#[derive(Debug, Default)]
pub struct Frame {
    pub command: String,
    /// In the order of the frame, without escapes.
    pub headers: Vec<(String, String)>,
    pub body: Bytes,
}

/// The error for a frame that breaks the protocol.
pub(crate) fn invalid(text: impl Into<String>) -> Refusal {
    Refusal::new(ReplyCode::CommandInvalid, text)
}

impl Frame {
    pub fn new(command: &str) -> Self {
        Self { command: command.to_owned(), ..Self::default() }
    }

    #[must_use]
    pub fn with(mut self, name: &str, value: impl ToString) -> Self {
        self.headers.push((name.to_owned(), value.to_string()));
        self
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// A header that the command requires.
    pub(crate) fn need(&self, name: &str) -> Result<&str, Refusal> {
        self.get(name).ok_or_else(|| invalid(format!("{} needs the header '{name}'", self.command)))
    }

    /// Reads a number, `true` or `false`.
    pub(crate) fn parsed<T: std::str::FromStr>(&self, name: &str) -> Result<Option<T>, Refusal> {
        let parse = |text: &str| {
            text.trim()
                .to_ascii_lowercase()
                .parse()
                .map_err(|_| invalid(format!("the header '{name}' cannot be {text:?}")))
        };
        self.get(name).map(parse).transpose()
    }

    /// The caller adds `content-length` if the body may contain NUL. The line feed after the frame is optional in
    /// STOMP.
    pub fn encode(&self, version: Version) -> Vec<u8> {
        let mut out = Vec::with_capacity(256 + self.body.len());
        out.extend(self.command.as_bytes());
        // NUL has no escape, and would end the frame.
        for (name, value) in self.headers.iter().filter(|(name, value)| !name.contains('\0') && !value.contains('\0')) {
            out.push(b'\n');
            // A colon in a name would begin the value, so names are escaped even in version 1.0.
            escape(name, version.max(Version::V11), &mut out);
            out.push(b':');
            escape(value, version, &mut out);
        }
        for part in [&b"\n\n"[..], &self.body, b"\0\n"] {
            out.extend(part);
        }
        out
    }
}

/// Version 1.0 has no escapes, but a line feed must not start a new header there either.
fn escape(text: &str, version: Version, out: &mut Vec<u8>) {
    for byte in text.bytes() {
        match byte {
            b'\n' => out.extend(br"\n"),
            b'\r' if version == Version::V12 => out.extend(br"\r"),
            b':' if version > Version::V10 => out.extend(br"\c"),
            b'\\' if version > Version::V10 => out.extend(br"\\"),
            _ => out.push(byte),
        }
    }
}

/// `None` for an undefined escape, which is a fatal error (STOMP 1.2, "Value Encoding").
fn unescape(text: &str) -> Option<String> {
    let (mut plain, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((before, after)) = rest.split_once('\\') {
        plain.push_str(before);
        plain.push(match after.bytes().next()? {
            b'n' => '\n',
            b'r' => '\r',
            b'c' => ':',
            b'\\' => '\\',
            _ => return None,
        });
        rest = &after[1..];
    }
    Some(plain + rest)
}

#[derive(Debug, Default)]
pub struct Parser {
    /// The command and the headers so far.
    frame: Frame,
    /// Their size. They have left the input, but still count as the connection's memory.
    pub(crate) head_bytes: usize,
    is_in_body: bool,
    /// So many bytes at the start of the input are known not to end the line or the body.
    scanned: usize,
}

impl Parser {
    /// Takes the next frame from `input`. After `None`, call it again with the same buffer once more has been appended.
    /// Limits are checked before the frame is complete.
    pub fn next_frame(
        &mut self,
        input: &mut BytesMut,
        version: Version,
        max_body_bytes: u64,
    ) -> Result<Option<Frame>, Refusal> {
        if !self.read_head(input, version)? {
            return Ok(None);
        }
        let body = self.read_body(input, max_body_bytes)?;
        Ok(body.map(|body| Frame { body, ..std::mem::take(self).frame }))
    }

    /// Takes the lines of the command and the headers. Returns whether they are complete.
    fn read_head(&mut self, input: &mut BytesMut, version: Version) -> Result<bool, Refusal> {
        while !self.is_in_body {
            let end = memchr2(b'\n', 0, &input[self.scanned..]).map(|at| self.scanned + at);
            if self.head_bytes + end.unwrap_or(input.len()) > MAX_HEADER_BYTES || self.frame.headers.len() > MAX_HEADERS
            {
                return Err(invalid(format!(
                    "a frame may have {MAX_HEADERS} headers, of {MAX_HEADER_BYTES} bytes in all"
                )));
            }
            self.scanned = if end.is_some() { 0 } else { input.len() };
            let Some(end) = end else { return Ok(false) };
            // A stray NUL between frames is skipped like a heartbeat.
            if input[end] == 0 && self.head_bytes + end > 0 {
                return Err(invalid("this is not STOMP: a frame ends before the empty line after its headers"));
            }
            self.line(&input[..end], version)?;
            input.advance(end + 1);
        }
        Ok(true)
    }

    /// Takes the body and its NUL, once both have arrived.
    fn read_body(&mut self, input: &mut BytesMut, max_body_bytes: u64) -> Result<Option<Bytes>, Refusal> {
        let announced: Option<usize> = self.frame.parsed("content-length")?;
        let end = announced.or_else(|| memchr(0, &input[self.scanned..]).map(|at| self.scanned + at));
        if end.unwrap_or(input.len()) as u64 > max_body_bytes {
            return Err(invalid(format!("the body is larger than the limit of {max_body_bytes} bytes")));
        }
        self.scanned = input.len();
        let Some(end) = end.filter(|end| *end < input.len()) else { return Ok(None) };
        let body = input.split_to(end).freeze();
        if input.get_u8() != 0 {
            return Err(invalid("the body is longer than its content-length, which counts bytes"));
        }
        Ok(Some(body))
    }

    /// Takes the command, a header, or the empty line that ends the headers.
    fn line(&mut self, line: &[u8], version: Version) -> Result<(), Refusal> {
        let line = std::str::from_utf8(line.strip_suffix(b"\r").unwrap_or(line));
        let line = line.map_err(|_| invalid("commands and headers must be UTF-8"))?;
        self.head_bytes += line.len();
        if self.frame.command.is_empty() {
            // Empty lines between frames are heartbeats.
            self.frame.command = line.to_owned();
        } else if line.is_empty() {
            self.is_in_body = true;
        } else {
            let (name, value) = line.split_once(':').ok_or_else(|| invalid("a header has no colon"))?;
            let decode = |text: &str| match version {
                // Clients disagree on whether this frame has escapes.
                _ if self.frame.command == "STOMP" => Ok(unescape(text).unwrap_or_else(|| text.to_owned())),
                Version::V10 => Ok(text.trim_start_matches(' ').to_owned()),
                _ => unescape(text).ok_or_else(|| invalid(format!("the header {name:?} has an unknown escape"))),
            };
            let header = (decode(name)?, decode(value)?);
            // Only the first value counts (STOMP 1.2, "Repeated Header Entries").
            if self.frame.get(&header.0).is_none() {
                self.frame.headers.push(header);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_frames_are_read_alike_in_any_pieces() {
        let frames = b"\nSEND\r\na:\\c\\n\ncontent-length:2\n\n\0x\0\r\nACK\nid:1\n\nbody\0";
        let read = |bytes: &[u8], piece_bytes, version| {
            let (mut parser, mut input, mut found) = (Parser::default(), BytesMut::new(), Vec::new());
            for piece in bytes.chunks(piece_bytes) {
                input.extend_from_slice(piece);
                while let Some(frame) = parser.next_frame(&mut input, version, 100).ok()? {
                    found.push(frame.encode(version));
                }
            }
            Some(found)
        };
        for version in [Version::V10, Version::V11, Version::V12] {
            assert_eq!(read(frames, 1, version).map(|found| found.len()), Some(2));
            for (at, byte) in (0..frames.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
                let mut damaged = *frames;
                damaged[at] = byte;
                assert_eq!(read(&damaged, 1, version), read(&damaged, frames.len(), version), "{damaged:?}");
            }
        }
    }
}
