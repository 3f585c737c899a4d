//! The server's side of the WebSocket protocol (RFC 6455). Payloads are passed on as a byte stream, without buffering
//! whole messages.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, BytesMut};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use crate::outbox::{Outbox, Shared};

const MAX_REQUEST_BYTES: usize = 32 << 10;
const KEY_SUFFIX: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const FINAL: u8 = 0x80;
const RESERVED: u8 = 0x70;
const MASKED: u8 = 0x80;
const CONTINUATION: u8 = 0;
const TEXT: u8 = 1;
const BINARY: u8 = 2;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;
const NORMAL_CLOSURE: u16 = 1000;
const PROTOCOL_ERROR: u16 = 1002;

#[derive(Debug, Default)]
pub(super) struct WebSocket {
    /// An incomplete request, frame header or control frame.
    pending: BytesMut,
    is_open: bool,
    has_ended: bool,
    is_broken: bool,
    is_fragmented: bool,
    /// What is left of the current data frame, and the mask for its next bytes.
    left_bytes: u64,
    mask: [u8; 4],
}

struct Rejection {
    status: &'static str,
    why: &'static str,
}

const NO_UPGRADE: Rejection =
    Rejection { status: "400 Bad Request", why: "this port expects a WebSocket upgrade request of version 13" };

impl WebSocket {
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// Whether the client has sent its close frame.
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    pub fn upgrade(
        &mut self,
        bytes: &[u8],
        subprotocols: &[&str],
        origins: &[String],
        shared: &mut Shared,
    ) -> Result<(), &'static str> {
        self.pending.extend_from_slice(bytes);
        let is_possible =
            self.pending.len() <= MAX_REQUEST_BYTES && self.pending.iter().zip(b"GET ").all(|(a, b)| a == b);
        if is_possible && !self.pending.ends_with(b"\r\n\r\n") {
            return Ok(());
        }
        let request = std::mem::take(&mut self.pending);
        let accepted = if is_possible { accept(&request, subprotocols, origins, shared) } else { Err(NO_UPGRADE) };
        self.is_open = accepted.is_ok();
        accepted.map_err(|Rejection { status, why }| {
            let headers = format!("Connection: close\r\nSec-WebSocket-Version: 13\r\nContent-Length: {}", why.len());
            shared.out.raw(format!("HTTP/1.1 {status}\r\n{headers}\r\n\r\n{why}").as_bytes());
            why
        })
    }

    pub fn receive(&mut self, bytes: &[u8], input: &mut BytesMut, out: &mut Outbox) -> Result<(), &'static str> {
        let (mut rest, mut last_ping) = (std::mem::take(&mut self.pending), None);
        rest.extend_from_slice(bytes);
        while !rest.is_empty() && !self.has_ended {
            if self.left_bytes > 0 {
                let count = self.left_bytes.min(rest.len() as u64);
                self.left_bytes -= count;
                input.unsplit(self.unmask(rest.split_to(count as usize)));
                continue;
            }
            let [first, second, ..] = rest[..] else { break };
            let (opcode, is_final, short_length) = (first & 0x0f, first & FINAL != 0, usize::from(second & !MASKED));
            let fits = match opcode {
                CONTINUATION => self.is_fragmented,
                TEXT | BINARY => !self.is_fragmented,
                CLOSE | PING | PONG => is_final && short_length <= 125,
                _ => false,
            };
            if !fits || first & RESERVED != 0 || second & MASKED == 0 {
                self.is_broken = true;
                return Err("a frame is malformed");
            }
            let length_bytes = match short_length {
                126 => 2,
                127 => 8,
                _ => 0,
            };
            let control_bytes = if opcode >= CLOSE { short_length } else { 0 };
            if rest.len() < 2 + length_bytes + self.mask.len() + control_bytes {
                break;
            }
            rest.advance(2);
            let length = if length_bytes == 0 { short_length as u64 } else { rest.get_uint(length_bytes) };
            rest.copy_to_slice(&mut self.mask);
            let control = self.unmask(rest.split_to(control_bytes));
            match opcode {
                CLOSE => self.has_ended = true,
                PING => last_ping = Some(control),
                PONG => {}
                _ => (self.left_bytes, self.is_fragmented) = (length, !is_final),
            }
        }
        if let Some(ping) = last_ping {
            write_frame(PONG, &ping, out);
        }
        if !self.has_ended {
            self.pending.extend_from_slice(&rest);
        }
        Ok(())
    }

    fn unmask(&mut self, mut payload: BytesMut) -> BytesMut {
        payload.iter_mut().zip(self.mask.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
        self.mask.rotate_left(payload.len() % 4);
        payload
    }

    pub fn close(&mut self, out: &mut Outbox) {
        if std::mem::take(&mut self.is_open) {
            let status = if self.is_broken { PROTOCOL_ERROR } else { NORMAL_CLOSURE };
            write_frame(CLOSE, &status.to_be_bytes(), out);
        }
    }
}

fn accept(bytes: &[u8], subprotocols: &[&str], origins: &[String], shared: &mut Shared) -> Result<(), Rejection> {
    let mut headers = [httparse::EMPTY_HEADER; 100];
    let mut request = httparse::Request::new(&mut headers);
    request.parse(bytes).map_err(|_| NO_UPGRADE)?;
    let values = |name: &'static str| {
        let named = request.headers.iter().filter(move |header| header.name.eq_ignore_ascii_case(name));
        named.flat_map(|header| std::str::from_utf8(header.value).unwrap_or_default().split(',')).map(str::trim)
    };
    let has = |name, wanted: &str| values(name).any(|value| value.eq_ignore_ascii_case(wanted));
    let is_upgrade = has("upgrade", "websocket") && has("sec-websocket-version", "13");
    let key = values("sec-websocket-key").next().filter(|_| is_upgrade).ok_or(NO_UPGRADE)?;
    if let Some(origin) = values("origin").next() {
        if origins.is_empty() {
            // A browser would let any page use its certificate, or its place in the network.
            let withheld = [shared.config.external_user.take(), shared.config.anonymous_user.take()];
            shared.client.is_untrusted_page = withheld.iter().any(Option::is_some);
        } else if !origins.iter().any(|it| it == "*" || it.trim_end_matches('/').eq_ignore_ascii_case(origin)) {
            return Err(Rejection { status: "403 Forbidden", why: "the page's origin is not in allowedOrigins" });
        }
    }
    let proof = STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, format!("{key}{KEY_SUFFIX}").as_bytes()));
    let chosen = subprotocols.iter().find(|name| has("sec-websocket-protocol", name));
    let chosen = chosen.map(|name| format!("Sec-WebSocket-Protocol: {name}\r\n")).unwrap_or_default();
    shared.out.raw(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n");
    shared.out.raw(format!("Sec-WebSocket-Accept: {proof}\r\n{chosen}\r\n").as_bytes());
    Ok(())
}

pub(super) fn write_message(payload: &[u8], prefers_text: bool, out: &mut Outbox) {
    write_frame(if prefers_text && std::str::from_utf8(payload).is_ok() { TEXT } else { BINARY }, payload, out);
}

fn write_frame(opcode: u8, payload: &[u8], out: &mut Outbox) {
    let length = (payload.len() as u64).to_be_bytes();
    let (short_length, extended) = match payload.len() {
        0..=125 => (length[7], &length[8..]),
        126..=0xffff => (126, &length[6..]),
        _ => (127, &length[..]),
    };
    for part in [&[FINAL | opcode, short_length][..], extended, payload] {
        out.raw(part);
    }
}
