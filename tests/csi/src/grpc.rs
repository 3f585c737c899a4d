//! gRPC over a Unix socket. Each call has one request and one response; CSI and kubelet's registration use no other
//! calls.
//!
//! Uses only `h2` and `prost`. A gRPC framework would need a second build of the HTTP stack that the operator uses.

use std::collections::HashMap;
use std::future::poll_fn;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use bytes::{BufMut as _, Bytes, BytesMut};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use http::{HeaderMap, HeaderValue, Request, Response};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use prost::Message;
use tokio::net::{UnixListener, UnixStream};

/// gRPC's default.
const REQUEST_LIMIT_BYTES: usize = 4 << 20;
/// Each message begins with one byte that says whether the message is compressed, and four bytes with its length.
const PREFIX_BYTES: usize = 5;

/// The gRPC status codes that this driver uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    InvalidArgument = 3,
    NotFound = 5,
    AlreadyExists = 6,
    FailedPrecondition = 9,
    Aborted = 10,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The caller decides by this code what to do.
    pub code: Code,
    /// For people.
    pub message: String,
}

impl Refusal {
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({:?})", self.message, self.code)
    }
}

impl From<anyhow::Error> for Refusal {
    fn from(error: anyhow::Error) -> Self {
        Self::new(Code::Internal, format!("{error:#}"))
    }
}

pub type RpcResult<T> = Result<T, Refusal>;

type Method = Box<dyn Fn(Bytes) -> BoxFuture<'static, RpcResult<Bytes>> + Send + Sync>;

/// By path, such as `/csi.v1.Identity/Probe`.
#[derive(Default)]
pub struct Methods(HashMap<&'static str, Method>);

impl Methods {
    /// Adds a method. Its future is dropped when the caller gives up. Work that must not be interrupted must therefore
    /// be spawned.
    #[must_use]
    pub fn add<Q, A, F>(mut self, path: &'static str, method: impl Fn(Q) -> F + Send + Sync + 'static) -> Self
    where
        Q: Message + Default,
        A: Message,
        F: Future<Output = RpcResult<A>> + Send + 'static,
    {
        let call = move |request: Bytes| match Q::decode(request) {
            Ok(request) => method(request).map(|answer| answer.map(|a| a.encode_to_vec().into())).boxed(),
            Err(error) => {
                let refusal = Refusal::new(Code::InvalidArgument, format!("the request does not parse: {error}"));
                std::future::ready(Err(refusal)).boxed()
            }
        };
        self.0.insert(path, Box::new(call));
        self
    }
}

/// Listens on a socket. Replaces a socket that an earlier process left.
///
/// # Errors
/// If the folder cannot be created, or the socket cannot be bound.
pub fn listen(socket: &Path) -> Result<UnixListener> {
    if let Some(folder) = socket.parent() {
        std::fs::create_dir_all(folder).with_context(|| format!("make {}", folder.display()))?;
    }
    match std::fs::remove_file(socket) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(error).with_context(|| format!("remove the old socket {}", socket.display()));
        }
        _ => {}
    }
    UnixListener::bind(socket).with_context(|| format!("listen on {}", socket.display()))
}

/// Serves all connections, for as long as the future is polled.
pub async fn serve(listener: UnixListener, methods: Arc<Methods>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                tokio::spawn(serve_connection(stream, methods.clone()));
            }
            Err(error) => tracing::warn!(%error, "cannot accept a connection"),
        }
    }
}

async fn serve_connection(stream: UnixStream, methods: Arc<Methods>) {
    let result: Result<(), h2::Error> = async {
        let mut connection = h2::server::handshake(stream).await?;
        while let Some(call) = connection.accept().await {
            let (request, respond) = call?;
            tokio::spawn(answer_call(request, respond, methods.clone()));
        }
        Ok(())
    }
    .await;
    if let Err(error) = result {
        tracing::debug!(%error, "a connection ended");
    }
}

async fn answer_call(request: Request<RecvStream>, mut respond: SendResponse<Bytes>, methods: Arc<Methods>) {
    let path = request.uri().path().to_owned();
    let answer = tokio::select! {
        answer = carry_out(&path, request.into_body(), &methods) => answer,
        _ = poll_fn(|context| respond.poll_reset(context)) => {
            tracing::info!(path, "the caller gave up");
            return;
        }
    };
    if let Err(refusal) = &answer {
        tracing::info!(path, %refusal, "refused");
    }
    if let Err(error) = send(&mut respond, answer) {
        tracing::debug!(path, %error, "the caller was gone before its answer");
    }
}

async fn carry_out(path: &str, body: RecvStream, methods: &Methods) -> RpcResult<Bytes> {
    let message = read_message(body).await?;
    let method = methods.0.get(path);
    let method = method.ok_or_else(|| Refusal::new(Code::Unimplemented, format!("no method {path}")))?;
    method(message).await
}

async fn read_message(mut body: RecvStream) -> RpcResult<Bytes> {
    let refuse = |message: String| Refusal::new(Code::InvalidArgument, message);
    let mut bytes = BytesMut::new();
    while let Some(data) = body.data().await {
        let data = data.map_err(|error| refuse(format!("the request broke off: {error}")))?;
        // Releases HTTP/2's flow-control window. This fails only if the stream is gone.
        let _ = body.flow_control().release_capacity(data.len());
        if bytes.len() + data.len() > REQUEST_LIMIT_BYTES {
            return Err(refuse(format!("the request is larger than {REQUEST_LIMIT_BYTES} bytes")));
        }
        bytes.extend_from_slice(&data);
    }
    unframe(&bytes.freeze()).map_err(refuse)
}

fn unframe(bytes: &Bytes) -> Result<Bytes, String> {
    let prefix = bytes.get(..PREFIX_BYTES).ok_or("the request has no message")?;
    if prefix[0] != 0 {
        return Err("the request is compressed, which was not offered".to_owned());
    }
    let length = u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize;
    let message = bytes.slice(PREFIX_BYTES..);
    if message.len() == length { Ok(message) } else { Err(format!("{} bytes instead of {length}", message.len())) }
}

fn frame(message: &Bytes) -> Bytes {
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + message.len());
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    bytes.extend_from_slice(message);
    bytes.freeze()
}

fn send(respond: &mut SendResponse<Bytes>, answer: RpcResult<Bytes>) -> Result<(), h2::Error> {
    let mut response = Response::new(());
    response.headers_mut().insert("content-type", HeaderValue::from_static("application/grpc"));
    match answer {
        Ok(message) => {
            let mut stream: SendStream<Bytes> = respond.send_response(response, false)?;
            stream.send_data(frame(&message), false)?;
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", HeaderValue::from_static("0"));
            stream.send_trailers(trailers)
        }
        Err(refusal) => {
            let headers = response.headers_mut();
            headers.insert("grpc-status", HeaderValue::from(refusal.code as u16));
            if let Ok(message) = HeaderValue::from_str(&percent_encoded(&refusal.message)) {
                headers.insert("grpc-message", message);
            }
            respond.send_response(response, true).map(|_| ())
        }
    }
}

/// Encodes `grpc-message`. Printable ASCII except `%` stays. Everything else becomes `%` and hexadecimal digits.
fn percent_encoded(text: &str) -> String {
    const ENCODED: &AsciiSet = &CONTROLS.add(b'%');
    utf8_percent_encode(text, ENCODED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_grpc_frame_is_refused() {
        let message = Bytes::from_static(b"a message");
        let framed = frame(&message);
        assert_eq!(unframe(&framed), Ok(message));
        for length in 0..framed.len() {
            assert!(unframe(&framed.slice(..length)).is_err(), "{length} bytes passed for a whole message");
        }
    }

    #[test]
    fn grpc_error_messages_are_percent_encoded() {
        assert_eq!(percent_encoded("100% of \"é\"\n"), "100%25 of \"%C3%A9\"%0A");
    }
}
