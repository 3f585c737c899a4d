//! Sends an HTTPS request to an OAuth 2 or OpenID Connect token issuer, with limits on time and size. Redirects are not
//! followed.

use std::error::Error;
use std::path::Path;

use holdfast_access::excerpt;
use holdfast_admin::authentication_config::url_with_scheme;
use http::header::{ACCEPT, HOST, USER_AGENT};
use http::request::Builder;
use http_body_util::{BodyExt, Limited};
use hyper_util::rt::TokioIo;
use rustls::pki_types::{InvalidDnsNameError, ServerName};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;

use super::{TIME_LIMIT, TimedOut, secret_files, within};
use crate::config::utf8_utf16_decoding;

const MAX_RESPONSE_BYTES: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
#[error("{url}: {why}")]
pub struct RequestError {
    /// Quoted and shortened, since it may come from the issuer.
    url: String,
    why: Failure,
}

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("not an HTTPS URL")]
    NotHttps,
    #[error(transparent)]
    HostName(#[from] InvalidDnsNameError),
    #[error(transparent)]
    CaFile(#[from] secret_files::FileError),
    #[error(transparent)]
    Connection(#[from] std::io::Error),
    #[error(transparent)]
    Request(#[from] http::Error),
    #[error(transparent)]
    Http(#[from] hyper::Error),
    /// The response has broken off, or is too large.
    #[error(transparent)]
    Body(Box<dyn Error + Send + Sync>),
    #[error("the response is not text")]
    NotText,
    #[error("status {status}{details}")]
    Status { status: http::StatusCode, details: String },
    #[error(transparent)]
    TimedOut(#[from] TimedOut),
}

pub(super) async fn get(url: &str, ca_file: Option<&Path>) -> Result<String, RequestError> {
    send(url, ca_file, Builder::new(), String::new()).await
}

/// Returns the body of a successful response.
pub(super) async fn send(
    url: &str,
    ca_file: Option<&Path>,
    head: Builder,
    body: String,
) -> Result<String, RequestError> {
    let sent = within(TIME_LIMIT, exchange(url, ca_file, head, body)).await;
    sent.map_err(|why| RequestError { url: excerpt(&url.into()), why })
}

async fn exchange(url: &str, ca_file: Option<&Path>, head: Builder, body: String) -> Result<String, Failure> {
    let url = url_with_scheme("https", url).ok_or(Failure::NotHttps)?;
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let connector = TlsConnector::from(secret_files::tls(ca_file)?);
    let socket = TcpStream::connect((host, url.port_u16().unwrap_or(443))).await?;
    let socket = connector.connect(ServerName::try_from(host.to_owned())?, socket).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(socket)).await?;
    // Dropping the set closes the connection.
    let mut driver = JoinSet::new();
    driver.spawn(connection);
    let head = head
        .uri(url.path_and_query().map_or("/", |it| it.as_str()))
        .header(HOST, url.authority().map_or(host, |it| it.as_str()))
        .header(ACCEPT, "application/json, application/jwk-set+json")
        .header(USER_AGENT, concat!("Holdfast/", env!("CARGO_PKG_VERSION")));
    let (head, body) = sender.send_request(head.body(body)?).await?.into_parts();
    let bytes = Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(Failure::Body)?.to_bytes();
    if head.status.is_success() {
        return utf8_utf16_decoding::decode(&bytes).map_err(|_| Failure::NotText);
    }
    let said: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    let details = said.get("error").map(|error| format!(" {}", excerpt(&json!([error, said["error_description"]]))));
    Err(Failure::Status { status: head.status, details: details.unwrap_or_default() })
}
