//! A blocking Kafka connection without TLS, for one request at a time.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

use holdfast_kafka::Code;
use holdfast_kafka::frames::MAX_BYTES;
use holdfast_kafka::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_server::config::without_scheme;

use crate::single_node::kafka_settings::jaas::Jaas;
use crate::single_node::kafka_settings::properties::entries_of;

pub(super) const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Connection(TcpStream);

pub(super) fn unexpected() -> io::Error {
    io::Error::other("the response is not Kafka's: check the port")
}

pub(super) fn check(code: Code, text: Option<String>) -> io::Result<()> {
    match code {
        Code::NONE => Ok(()),
        _ => Err(io::Error::other(text.unwrap_or_else(|| format!("Kafka's error code {}", code.0)))),
    }
}

impl Connection {
    /// Connects to the first of these comma-separated servers that accepts.
    pub(super) fn open(servers: &str) -> io::Result<Self> {
        let addresses = servers.split(',').flat_map(|it| without_scheme(it).to_socket_addrs()).flatten();
        let mut stream = Err(io::Error::other("the address is unknown: write HOST:PORT"));
        for address in addresses {
            stream = stream.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
        }
        let stream = stream?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Self(stream))
    }

    /// Logs in as a client's properties file says.
    pub(super) fn log_in(&mut self, file: &Path) -> io::Result<()> {
        let wrong = |why: &str| io::Error::other(format!("{}: {why}", file.display()));
        let entries = entries_of(&std::fs::read_to_string(file).map_err(|error| wrong(&error.to_string()))?);
        let protocol = entries.get("security.protocol").map_or("PLAINTEXT".into(), |it| it.to_ascii_uppercase());
        let jaas = entries.get("sasl.jaas.config").and_then(|text| Jaas::parse(text));
        let option = |name| jaas.as_ref()?.plain_options().find_map(|(key, value)| (key == name).then_some(value));
        let message = match (protocol.as_str(), option("username"), option("password")) {
            ("PLAINTEXT", ..) => return Ok(()),
            ("SASL_PLAINTEXT", Some(user), Some(password)) => format!("\0{user}\0{password}").into(),
            _ => return Err(wrong("use PLAINTEXT, or SASL_PLAINTEXT with PlainLoginModule")),
        };
        self.call(Request::SaslHandshake(SaslHandshakeRequest { mechanism: "PLAIN".into() }))?;
        match self.call(Request::SaslAuthenticate(SaslAuthenticateRequest { message }))? {
            Response::SaslAuthenticate(response) => check(response.code, response.text),
            _ => Err(unexpected()),
        }
    }

    pub(super) fn call(&mut self, request: Request) -> io::Result<Response> {
        let (header, mut size) = (request.header(1), [0; 4]);
        self.0.write_all(&request.encode(&header))?;
        self.0.read_exact(&mut size).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => io::Error::other("the broker has closed the connection: see its log"),
            _ => error,
        })?;
        let size = Some(u32::from_be_bytes(size) as usize).filter(|size| *size <= MAX_BYTES).ok_or_else(unexpected)?;
        let mut frame = vec![0; size];
        self.0.read_exact(&mut frame)?;
        Response::decode(frame.into(), &header).map_err(|_| unexpected())
    }
}
