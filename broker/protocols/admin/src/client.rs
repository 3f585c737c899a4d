//! The HTTP client of the brokers' admin API. It sends JSON over mutual TLS, with a new connection for each request.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST};
use http::{Method, Request, request};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Body;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use serde::de::DeserializeOwned;
use serde_json::Value;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::{Call, CallError};

/// The port of the admin API, unless a member's configuration names another.
pub const ADMIN_PORT: u16 = 5690;
/// The operator's token. Each new holder of the operator's lease has a larger one, so that former holders can be
/// refused.
pub const TOKEN_HEADER: &str = "X-Holdfast-Token";
/// Time limit for connecting, however long the request itself may take.
const CONNECT: Duration = Duration::from_secs(10);
/// A connection without traffic for this time is probed.
const SILENCE: Duration = Duration::from_secs(15);

type Failure = Box<dyn std::error::Error + Send + Sync>;

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Sends requests to one member. Each request takes at most the `timeout` that it is given.
#[derive(Clone)]
pub struct AdminClient {
    address: Address,
    /// The host that the member's certificate must be valid for.
    host: String,
    /// `None` only for a management API without TLS.
    tls: Option<Arc<ClientConfig>>,
    token: Option<u64>,
    max_response_bytes: usize,
}

#[derive(Clone, Copy)]
enum Address {
    Known(SocketAddr),
    /// The host is looked up for each request.
    PortOfHost(u16),
}

/// An answer with any status.
pub struct RawResponse {
    pub status: u16,
    pub body: Bytes,
}

impl RawResponse {
    /// Returns the body of a success, or the reason of a refusal.
    pub fn accepted(self) -> Result<Bytes, CallError> {
        match self.status {
            200..300 => Ok(self.body),
            status => Err(CallError::refusal(status, &self.body)),
        }
    }
}

impl AdminClient {
    /// A client of the member at `address`, whose certificate must be valid for `host`.
    pub fn at(address: SocketAddr, host: impl Into<String>, tls: Arc<ClientConfig>) -> Self {
        Self::new(Address::Known(address), host.into(), Some(tls))
    }

    /// A client of the member at any address of `host`.
    pub fn of_host(host: impl Into<String>, port: u16, tls: Arc<ClientConfig>) -> Self {
        Self::new(Address::PortOfHost(port), host.into(), Some(tls))
    }

    /// A client of a management API that has no TLS.
    pub fn without_tls(host: impl Into<String>, port: u16) -> Self {
        Self::new(Address::PortOfHost(port), host.into(), None)
    }

    fn new(address: Address, host: String, tls: Option<Arc<ClientConfig>>) -> Self {
        Self { address, host, tls, token: None, max_response_bytes: usize::MAX }
    }

    /// Sets the value of [`TOKEN_HEADER`]; `None` if no operator sends the requests.
    pub fn with_token(self, token: Option<u64>) -> Self {
        Self { token, ..self }
    }

    /// Makes a longer answer count as none, which limits the caller's memory.
    pub fn with_max_response_bytes(self, max_answer_bytes: usize) -> Self {
        Self { max_response_bytes: max_answer_bytes, ..self }
    }

    /// Makes a call.
    pub async fn request<C: Call>(&self, call: C, time_limit: Duration) -> Result<C::Reply, CallError> {
        let body = call.body()?;
        self.upload(call, Full::new(body), time_limit).await
    }

    /// Makes a call with a body that is read while it is sent.
    pub async fn upload<C, B>(&self, call: C, body: B, time_limit: Duration) -> Result<C::Reply, CallError>
    where
        C: Call,
        B: Body<Data = Bytes, Error: Into<Failure>> + 'static,
    {
        let path = call.path();
        let answer = self.send(Request::builder().method(C::METHOD).uri(&path), body, time_limit).await?;
        parsed(&path, &answer.accepted()?)
    }

    /// Sends JSON to any path, such as one of the management API, and returns the JSON answer.
    pub async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        time_limit: Duration,
    ) -> Result<Value, CallError> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let answer = self.request_raw(Request::builder().method(method).uri(path), body.into(), time_limit).await?;
        parsed(path, &answer.accepted()?)
    }

    /// Sends a `GET`, and returns the status and the JSON answer, whatever the status is.
    pub async fn get_with_status(&self, path: &str, time_limit: Duration) -> Result<(u16, Value), CallError> {
        let answer = self.request_raw(Request::get(path), Bytes::new(), time_limit).await?;
        Ok((answer.status, parsed(path, &answer.body)?))
    }

    /// Sends any request, and returns the answer, whatever its status is.
    pub async fn request_raw(
        &self,
        head: request::Builder,
        body: Bytes,
        time_limit: Duration,
    ) -> Result<RawResponse, CallError> {
        self.send(head, Full::new(body), time_limit).await
    }

    async fn send<B>(&self, head: request::Builder, body: B, time_limit: Duration) -> Result<RawResponse, CallError>
    where
        B: Body<Data = Bytes, Error: Into<Failure>> + 'static,
    {
        match timeout(time_limit, self.exchange(head, body)).await {
            Ok(answer) => answer.map_err(|error| CallError::Unreachable(error.to_string())),
            Err(_) => Err(CallError::Unreachable(format!("nothing within {time_limit:?}"))),
        }
    }

    async fn exchange<B>(&self, head: request::Builder, body: B) -> Result<RawResponse, Failure>
    where
        B: Body<Data = Bytes, Error: Into<Failure>> + 'static,
    {
        let mut head = head.header(HOST, self.authority()).header(CONTENT_TYPE, "application/json");
        if let Some(token) = self.token {
            head = head.header(TOKEN_HEADER, token);
        }
        let request = head.body(body)?;
        let stream =
            timeout(CONNECT, self.connect()).await.map_err(|_| format!("no connection within {CONNECT:?}"))??;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        let mut answer = pin!(async {
            let response = sender.send_request(request).await?;
            let status = response.status().as_u16();
            let body = Limited::new(response.into_body(), self.max_response_bytes).collect().await?.to_bytes();
            Ok::<_, Failure>(RawResponse { status, body })
        });
        // The answer arrives only while the connection is polled. It may be complete although the connection has
        // failed: a member that refuses a long body does not read the rest of it.
        let ended = tokio::select! {
            answered = &mut answer => return answered,
            ended = connection => ended,
        };
        answer.await.map_err(|error| ended.err().map_or(error, Failure::from))
    }

    /// The value of the `Host` header, in which an IPv6 address has brackets.
    fn authority(&self) -> String {
        if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() }
    }

    async fn connect(&self) -> Result<Box<dyn Stream>, Failure> {
        let name = ServerName::try_from(self.host.clone())?;
        let socket = match self.address {
            Address::Known(address) => TcpStream::connect(address).await?,
            Address::PortOfHost(port) => TcpStream::connect((self.host.as_str(), port)).await?,
        };
        keep_alive(&socket)?;
        let Some(tls) = &self.tls else { return Ok(Box::new(socket)) };
        Ok(Box::new(TlsConnector::from(tls.clone()).connect(name, socket).await?))
    }
}

/// Enables keep-alive probes. Some calls read a whole disk, which may take hours. If the node dies meanwhile, only
/// failed probes end the connection.
fn keep_alive(socket: &TcpStream) -> std::io::Result<()> {
    let asked = TcpKeepalive::new().with_time(SILENCE).with_interval(SILENCE / 3).with_retries(3);
    SockRef::from(socket).set_tcp_keepalive(&asked)
}

fn parsed<T: DeserializeOwned>(path: &str, body: &[u8]) -> Result<T, CallError> {
    serde_json::from_slice(if body.is_empty() { b"null" } else { body })
        .map_err(|error| CallError::Unreachable(format!("cannot parse its answer to {path}: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn keepalive_detects_a_dead_broker_within_30_seconds() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a listener");
        let socket = TcpStream::connect(listener.local_addr().expect("an address")).await.expect("a connection");
        keep_alive(&socket).expect("an option that every kernel has");
        let socket = SockRef::from(&socket);
        assert!(socket.keepalive().expect("an option"));
        let (idle, interval) = (socket.tcp_keepalive_time(), socket.tcp_keepalive_interval());
        let retries = socket.tcp_keepalive_retries().expect("an option");
        let noticed = idle.expect("an option") + interval.expect("an option") * retries;
        assert_eq!(noticed, Duration::from_secs(30));
    }
}
