//! The HTTP client through which backups reach object storage.
//!
//! It is a transport for the `object_store` crate, built on hyper and rustls, with timeouts.

use std::cell::RefCell;
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use http::uri::{Scheme, Uri};
use http_body_util::BodyExt;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{Client, connect};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpService,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::time::{Instant, timeout_at};

use crate::request_error::Failure;
use crate::{CaVerifier, Credentials, Settings, SettingsError, read_secret_files};

/// A request gets its time limit once more for this many bytes.
const BYTES_IN_LIMIT: usize = 2 << 20;
/// More than the largest object of an archive.
const MAX_RESPONSE_BYTES: usize = 260 << 20;
const IDLE_CONNECTION: Duration = Duration::from_secs(15);

tokio::task_local! {
    /// The failure of the latest attempt of the current request.
    pub(crate) static FAILURE: RefCell<Option<Failure>>;
}

#[derive(Clone, Debug)]
pub(crate) struct Transport {
    client: Client<HttpsConnector<connect::HttpConnector>, HttpRequestBody>,
    /// For HTTPS, if there is a proxy. The credential services of a node use plain HTTP, and so never pass it.
    proxied: Option<Client<HttpsConnector<connect::proxy::Tunnel<connect::HttpConnector>>, HttpRequestBody>>,
    limit: Duration,
}

impl Transport {
    pub fn new(settings: &Settings) -> Result<Transport, SettingsError> {
        let limit = Duration::from_secs(settings.timeout_seconds.unwrap_or(10).into());
        let tls = rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| SettingsError(format!("TLS cannot be set up: {error}")))?
            .dangerous()
            .with_custom_certificate_verifier(verifier(settings)?)
            .with_no_client_auth();
        let mut tcp = connect::HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(limit / 2));
        let connector = || HttpsConnectorBuilder::new().with_tls_config(tls.clone()).https_or_http().enable_http1();
        let mut client = Client::builder(TokioExecutor::new());
        client.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_CONNECTION);
        let proxy = settings.proxy.as_deref().map(str::parse::<Uri>).transpose();
        let proxy: Option<Uri> = proxy.map_err(|error| SettingsError(format!("proxy: {error}")))?;
        let tunnel = proxy.map(|proxy| connect::proxy::Tunnel::new(proxy, tcp.clone()));
        let proxied = tunnel.map(|tunnel| client.build(connector().wrap_connector(tunnel)));
        Ok(Transport { client: client.build(connector().wrap_connector(tcp)), proxied, limit })
    }

    async fn exchange(&self, request: HttpRequest) -> Result<http::Response<Vec<u8>>, Failure> {
        let (began, sent) = (Instant::now(), request.body().content_length());
        let deadline = |received: usize| began + self.limit * (1 + (sent + received) / BYTES_IN_LIMIT) as u32;
        let late = |_| Failure::NoResponse(format!("no complete response in {} s", began.elapsed().as_secs()));
        let (response, way) = match self.proxied.as_ref().filter(|_| request.uri().scheme() == Some(&Scheme::HTTPS)) {
            Some(proxied) => (proxied.request(request), "through the proxy: "),
            None => (self.client.request(request), ""),
        };
        let response = timeout_at(deadline(0), response).await.map_err(late)?;
        let response = response.map_err(|error| match error.is_connect() {
            true => Failure::Connecting(format!("{way}{}", cause(&error))),
            false => Failure::NoResponse(cause(&error)),
        });
        let (head, mut body) = response?.into_parts();
        let mut bytes = Vec::new();
        while let Some(frame) = timeout_at(deadline(bytes.len()), body.frame()).await.map_err(late)? {
            if let Some(data) = frame.map_err(|error| Failure::NoResponse(cause(&error)))?.data_ref() {
                bytes.extend_from_slice(data);
            }
            if bytes.len() > MAX_RESPONSE_BYTES {
                return Err(Failure::NoResponse("the answer is larger than any object of an archive".into()));
            }
        }
        Ok(http::Response::from_parts(head, bytes))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let outcome = self.exchange(request).await;
        let failure = match &outcome {
            Ok(answer) if answer.status().is_success() => None,
            Ok(answer) => Some(Failure::of_response(answer.status(), answer.body())),
            Err(failure) => Some(failure.clone()),
        };
        let _ = FAILURE.try_with(|latest| latest.replace(failure));
        // This kind is always tried again. That is safe for a write too, since it is create-only.
        let again = |failure| HttpError::new(HttpErrorKind::Request, io::Error::other(format!("{failure:?}")));
        outcome.map(|answer| answer.map(Into::into)).map_err(again)
    }
}

fn verifier(settings: &Settings) -> Result<Arc<CaVerifier>, SettingsError> {
    let unusable = || SettingsError("caFile has no certificate in PEM".into());
    let mut trusted: Vec<CertificateDer<'static>> = Vec::new();
    if let Some(path) = &settings.ca_file {
        let pem: String = read_secret_files::text(&read_secret_files::file("caFile", path)?);
        trusted.extend(CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok));
        CaVerifier::new(trusted.clone()).ok_or_else(unusable)?;
    }
    // A web identity is exchanged at a public service.
    if settings.ca_file.is_none() || settings.credentials == Credentials::Ambient {
        trusted.extend_from_slice(webpki_root_certs::TLS_SERVER_ROOT_CERTS);
    }
    CaVerifier::new(trusted).ok_or_else(unusable)
}

fn cause(error: &(dyn Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}
