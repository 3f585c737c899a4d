//! A client of the admin API, for `dev`, `pre-stop` and restores in place.

use std::sync::Arc;
use std::time::Duration;

use http::{Method, Request};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use serde_json::Value;
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::json::ErrorBody;
use super::routes::TOKEN_HEADER;

/// Time limit for connecting, however long the request itself may take.
const CONNECT: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error("no answer: {0}")]
    Unreachable(String),
    #[error("{status}: {error} ({hint})")]
    Refused { status: u16, error: String, hint: String },
}

/// Opens a TLS connection to a member whose certificate is valid for `host`.
pub async fn connect(
    address: impl ToSocketAddrs,
    host: &str,
    tls: &Arc<ClientConfig>,
) -> Result<TlsStream<TcpStream>, Box<dyn std::error::Error + Send + Sync>> {
    let name = ServerName::try_from(host.to_owned())?;
    let connected = timeout(CONNECT, async {
        let stream = TcpStream::connect(address).await?;
        TlsConnector::from(tls.clone()).connect(name, stream).await
    });
    Ok(connected.await.map_err(|_| format!("no connection within {CONNECT:?}"))??)
}

fn parsed(body: &[u8]) -> Result<Value, CallError> {
    let body = if body.is_empty() { b"null" } else { body };
    serde_json::from_slice(body).map_err(|error| CallError::Unreachable(error.to_string()))
}

pub struct AdminClient {
    pub address: std::net::SocketAddr,
    /// The host that the member's certificate must be valid for.
    pub host: String,
    pub tls: Arc<ClientConfig>,
}

impl AdminClient {
    /// Sends a request on a new connection, and returns the JSON answer. Takes at most `patience`.
    pub async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        patience: Duration,
    ) -> Result<Value, CallError> {
        let bytes = body.map(|value| value.to_string()).unwrap_or_default();
        self.send(method, path, (bytes.into(), None), patience).await
    }

    /// The same as [`AdminClient::call`] for any body. `token` is the number by which members refuse a Kubernetes
    /// operator that has been replaced; `None` if no operator sends the request.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        (body, token): (Bytes, Option<u64>),
        patience: Duration,
    ) -> Result<Value, CallError> {
        let (status, bytes) = self.answer(method, path, (body, token), patience).await?;
        if (200..300).contains(&status) {
            return parsed(&bytes);
        }
        let whole = || ErrorBody { error: String::from_utf8_lossy(&bytes).into_owned(), hint: String::new() };
        // Errors of the management API have the explanation in `reason`, and only a keyword in `error`.
        let reason = || serde_json::from_slice::<Value>(&bytes).ok()?["reason"].as_str().map(str::to_owned);
        let ErrorBody { error, hint } = match reason() {
            Some(error) => ErrorBody { error, hint: String::new() },
            None => serde_json::from_slice(&bytes).unwrap_or_else(|_| whole()),
        };
        Err(CallError::Refused { status, error, hint })
    }

    /// Sends a `GET`, and returns the status and the JSON answer, whatever the status is.
    pub async fn look(&self, path: &str, patience: Duration) -> Result<(u16, Value), CallError> {
        let (status, bytes) = self.answer(Method::GET, path, (Bytes::new(), None), patience).await?;
        Ok((status, parsed(&bytes)?))
    }

    /// Sends a request, and returns the status and the body, whatever the status is.
    pub async fn answer(
        &self,
        method: Method,
        path: &str,
        (body, token): (Bytes, Option<u64>),
        patience: Duration,
    ) -> Result<(u16, Bytes), CallError> {
        match timeout(patience, self.exchange(method, path, body, token)).await {
            Ok(answer) => answer.map_err(|error| CallError::Unreachable(error.to_string())),
            Err(_) => Err(CallError::Unreachable(format!("nothing within {patience:?}"))),
        }
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
        token: Option<u64>,
    ) -> Result<(u16, Bytes), Box<dyn std::error::Error + Send + Sync>> {
        let stream = connect(self.address, &self.host, &self.tls).await?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        let driving = tokio::spawn(connection);
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(http::header::HOST, &self.host)
            .header(http::header::CONTENT_TYPE, "application/json");
        if let Some(token) = token {
            request = request.header(TOKEN_HEADER, token);
        }
        let response = sender.send_request(request.body(Full::new(body))?).await?;
        let status = response.status().as_u16();
        let bytes = response.into_body().collect().await?.to_bytes();
        driving.abort();
        Ok((status, bytes))
    }
}
