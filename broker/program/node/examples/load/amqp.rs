//! A simple AMQP client with blocking sockets. It uses little CPU time, since it runs on the machine that it measures.

use std::io::{Read, Write};
use std::net::TcpStream;

use anyhow::{Result, bail};
use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{
    ContentHeader, FrameDecoder, FrameKind, Method, PROTOCOL_HEADER, PlainLogin, ShortStr, write_body_frame,
    write_frame_end,
};

const READ_BYTES: usize = 256 << 10;
const FRAME_MAX: u32 = 131_072;
/// The one channel of each connection.
const CHANNEL: u16 = 1;

/// The reading half of a connection.
pub struct Reader {
    socket: TcpStream,
    decoder: FrameDecoder,
    buffer: Vec<u8>,
}

/// The writing half.
pub struct Writer {
    socket: TcpStream,
    out: BytesMut,
}

/// Connects, and opens one channel. Returns the two halves of the connection.
pub fn connect(address: &str) -> Result<(Reader, Writer)> {
    let socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;
    let mut writer = Writer { socket: socket.try_clone()?, out: BytesMut::new() };
    let mut reader = Reader { socket, decoder: FrameDecoder::new(), buffer: vec![0; READ_BYTES] };
    writer.socket.write_all(&PROTOCOL_HEADER)?;
    expect(reader.method()?, |method| matches!(method, Method::ConnectionStart { .. }))?;
    let [start_ok, tune_ok, open] = PlainLogin { frame_max: FRAME_MAX, ..PlainLogin::guest() }.methods();
    writer.send_on(0, &start_ok)?;
    expect(reader.method()?, |method| matches!(method, Method::ConnectionTune { .. }))?;
    writer.send_on(0, &tune_ok)?;
    writer.send_on(0, &open)?;
    expect(reader.method()?, |method| matches!(method, Method::ConnectionOpenOk { .. }))?;
    writer.send(&Method::ChannelOpen {})?;
    expect(reader.method()?, |method| matches!(method, Method::ChannelOpenOk { .. }))?;
    Ok((reader, writer))
}

/// Fails if the broker's answer is not the expected one.
pub fn expect(method: Method, wanted: impl Fn(&Method) -> bool) -> Result<()> {
    if !wanted(&method) {
        bail!("the broker answered {method:?}");
    }
    Ok(())
}

impl Reader {
    /// Returns the next method. Message contents before it are skipped.
    pub fn method(&mut self) -> Result<Method> {
        loop {
            while let Some(frame) = self.decoder.next_frame(FRAME_MAX)? {
                if frame.kind == FrameKind::Method {
                    return Ok(Method::decode(frame.payload)?);
                }
            }
            let count = self.socket.read(&mut self.buffer)?;
            if count == 0 {
                bail!("the broker closed the connection");
            }
            self.decoder.feed(Bytes::copy_from_slice(&self.buffer[..count]));
        }
    }
}

impl Writer {
    /// Sends a method on the channel.
    pub fn send(&mut self, method: &Method) -> Result<()> {
        self.send_on(CHANNEL, method)
    }

    fn send_on(&mut self, channel: u16, method: &Method) -> Result<()> {
        method.encode(channel, &mut self.out);
        self.flush()
    }

    /// Adds a persistent message to the buffer that the next flush sends.
    pub fn publish(&mut self, queue: &ShortStr, body: &[u8]) {
        let (exchange, routing_key) = (ShortStr::default(), queue.clone());
        let publish = Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false };
        publish.encode(CHANNEL, &mut self.out);
        // One property: delivery_mode 2.
        ContentHeader::encode(CHANNEL, body.len() as u64, &[0x10, 0, 2], &mut self.out);
        write_body_frame(CHANNEL, body.len(), &mut self.out);
        self.out.extend_from_slice(body);
        write_frame_end(&mut self.out);
    }

    /// Sends the buffered messages.
    pub fn flush(&mut self) -> Result<()> {
        self.socket.write_all(&self.out)?;
        self.out.clear();
        Ok(())
    }

    /// Returns the socket, so that another thread can end the connection.
    pub fn socket(&self) -> Result<TcpStream> {
        Ok(self.socket.try_clone()?)
    }
}
