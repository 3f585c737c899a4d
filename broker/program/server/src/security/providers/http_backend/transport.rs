//! Persistent connections to the HTTP auth back end. Redirects are not followed.

use std::error::Error;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_admin::authentication_config::{HttpBackend as Settings, HttpMethod};
use http::header::{AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{Request, StatusCode, Uri};
use http_body_util::{BodyExt, Limited};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use tower::ServiceExt;

use super::protocol::{Query, Response};
use crate::security::providers::{TimedOut, secret_files};

const MAX_RESPONSE_BYTES: usize = 4 << 10;
/// The service may close an idle connection just when a request is sent on it.
const MAX_REPEATS: usize = 2;

#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    #[error(transparent)]
    File(#[from] secret_files::FileError),
    #[error("cannot make the request: {0}")]
    Request(#[from] http::Error),
    #[error("{}", root_cause(&**.0))]
    Connection(Box<dyn Error + Send + Sync>),
    #[error("status {0}")]
    Status(StatusCode),
    #[error("the response is incomplete, or larger than {MAX_RESPONSE_BYTES} bytes")]
    Body,
    #[error("the response is neither `allow` nor `deny`")]
    NoDecision,
    #[error(transparent)]
    TimedOut(#[from] TimedOut),
}

impl TransportError {
    /// The status, if the service works and rejects only this request. Many respond so to a wrong password.
    pub fn rejection(&self) -> Option<StatusCode> {
        match *self {
            Self::Status(
                StatusCode::METHOD_NOT_ALLOWED | StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS,
            ) => None,
            Self::Status(status) if status.is_client_error() => Some(status),
            _ => None,
        }
    }
}

fn root_cause(error: &(dyn Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

pub(super) struct Transport {
    connector: HttpsConnector<HttpConnector>,
    client: Client<HttpsConnector<HttpConnector>, String>,
    method: HttpMethod,
    authorization: Option<String>,
}

impl Transport {
    pub fn new(settings: &Settings) -> Result<Self, TransportError> {
        let tls = match (&settings.client_cert_file, &settings.client_key_file) {
            (Some(chain), Some(key)) => secret_files::mutual_tls(settings.ca_file.as_deref(), chain, key)?,
            _ => secret_files::trusting(settings.ca_file.as_deref())?.with_no_client_auth(),
        };
        let authorization = match (&settings.username_file, &settings.password_file) {
            (Some(name), Some(password)) => Some(format!(
                "Basic {}",
                STANDARD.encode([secret_files::line(name)?, secret_files::line(password)?].join(":"))
            )),
            _ => None,
        };
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        let connector =
            HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1().wrap_connector(tcp);
        let client = Client::builder(TokioExecutor::new()).build(connector.clone());
        Ok(Self { connector, client, method: settings.method, authorization })
    }

    pub async fn connect(&self, url: &str) -> Result<(), TransportError> {
        let url: Uri = url.parse().map_err(http::Error::from)?;
        self.connector.clone().oneshot(url).await.map(drop).map_err(TransportError::Connection)
    }

    pub async fn send(&self, url: &str, query: &Query) -> Result<Response, TransportError> {
        let mut repeats = 0..MAX_REPEATS;
        let response = loop {
            match self.client.request(self.request(url, query)?).await {
                Ok(response) => break response,
                Err(error) if !error.is_connect() && repeats.next().is_some() => {}
                Err(error) => return Err(TransportError::Connection(error.into())),
            }
        };
        let status = response.status();
        let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
        match body.map(|body| Response::parse(&body.to_bytes())) {
            // Many services deny with 401 or 403.
            Ok(Some(Response::Deny)) if status.is_client_error() => Ok(Response::Deny),
            _ if !matches!(status, StatusCode::OK | StatusCode::CREATED) => Err(TransportError::Status(status)),
            Ok(response) => response.ok_or(TransportError::NoDecision),
            Err(_) => Err(TransportError::Body),
        }
    }

    fn request(&self, url: &str, Query { form, .. }: &Query) -> http::Result<Request<String>> {
        let (mut head, body) = match self.method {
            HttpMethod::Get => {
                (Request::get(format!("{url}{}{form}", if url.contains('?') { '&' } else { '?' })), String::new())
            }
            HttpMethod::Post => {
                (Request::post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded"), form.clone())
            }
        };
        if let Some(value) = &self.authorization {
            head = head.header(AUTHORIZATION, value);
        }
        head.header(USER_AGENT, concat!("Holdfast/", env!("CARGO_PKG_VERSION"))).body(body)
    }
}
