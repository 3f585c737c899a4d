//! Serves HTTP/1.1 with or without TLS: the admin API, the management API, and probes with metrics.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use holdfast_access::MAX_TOKEN_BYTES;
use hyper::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt;

use crate::network::listen::accept;
use crate::network::unauthenticated_limit::{AuthenticatedFlag, UnauthenticatedConnections};

const TLS_HANDSHAKE: Duration = Duration::from_secs(5);
/// Time limit for the head of a request. It also closes idle connections.
const HEADER: Duration = Duration::from_secs(60);
const HEAD_BYTES: usize = 16 << 10;
/// After the last answer, what the client still sends is read and ignored, up to this time and size. Many clients read
/// a refusal only after they have sent the whole body, and would see nothing but a reset.
const LINGER: Duration = Duration::from_secs(10);
const LINGER_BYTES: u64 = 64 << 20;

/// Marks a request that came with a certificate of an administrator, on the admin port.
#[derive(Clone, Copy)]
pub struct ByCertificate;

/// Serves the management API and the admin API on the same port.
pub(crate) fn share_port(admin: Router, management: Router) -> Router {
    Router::new().fallback(async move |mut request: axum::extract::Request| {
        let is_managements = request.uri().path().starts_with("/api/");
        request.extensions_mut().insert(ByCertificate);
        let router = if is_managements { management.clone() } else { admin.clone() };
        router.oneshot(request).await
    })
}

/// Gives the present TLS configuration for each connection.
pub type Acceptor = Box<dyn Fn() -> TlsAcceptor + Send>;

/// The connection of a request, which is in the request's extensions.
#[derive(Clone)]
pub struct HttpConnection {
    pub from: SocketAddr,
    known: AuthenticatedFlag,
    /// The permits for authenticated connections, and the one that this connection has.
    permits: Arc<Semaphore>,
    permit: Arc<OnceLock<OwnedSemaphorePermit>>,
}

impl HttpConnection {
    /// From now on, unauthenticated connections do not replace this connection. Returns false if too many connections
    /// are authenticated already; this one then stays unauthenticated.
    pub fn mark_logged_in(&self) -> bool {
        if self.permit.get().is_none() {
            let Ok(permit) = self.permits.clone().try_acquire_owned() else { return false };
            self.permit.get_or_init(|| permit);
            self.known.mark_authenticated();
        }
        true
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub connections: usize,
    /// Whether the head of a request has space for a token with many groups.
    pub fits_tokens: bool,
}

/// What makes a connection known.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AuthenticatedBy {
    Handshake,
    Login,
}

/// Serves `router` for ever, to a limited number of connections. `tls` must require a client's certificate. At the
/// limit, a new connection without TLS replaces the oldest one, so that the kubelet's probes always get through.
pub async fn serve(listener: TcpListener, tls: Option<Acceptor>, router: Router, connections: usize) {
    serve_with(AuthenticatedBy::Handshake, listener, tls, router, Limits { connections, fits_tokens: false }).await;
}

/// As [`serve`], but a connection is unauthenticated until a request calls [`HttpConnection::mark_logged_in`], also
/// with TLS. There can be `connections` unauthenticated connections, and as many authenticated ones.
pub(crate) async fn serve_users(listener: TcpListener, tls: Option<Acceptor>, router: Router, limits: Limits) {
    serve_with(AuthenticatedBy::Login, listener, tls, router, limits).await;
}

async fn serve_with(
    proof: AuthenticatedBy,
    listener: TcpListener,
    tls: Option<Acceptor>,
    router: Router,
    limits: Limits,
) {
    let Limits { connections, fits_tokens } = limits;
    let head_bytes = HEAD_BYTES + if fits_tokens { MAX_TOKEN_BYTES } else { 0 };
    let permits = Arc::new(Semaphore::new(connections));
    let mut unauthenticated = UnauthenticatedConnections::new(connections);
    loop {
        let (stream, from) = accept(&listener).await;
        let (tls, router, permits) = (tls.as_ref().map(|acceptor| acceptor()), router.clone(), permits.clone());
        unauthenticated.serve(|known| async move {
            let http_connection = HttpConnection { from, known, permits, permit: Arc::default() };
            match tls {
                None => connection(stream, router, http_connection, head_bytes).await,
                Some(acceptor) => match timeout(TLS_HANDSHAKE, acceptor.accept(stream)).await {
                    Ok(Ok(stream)) => {
                        if proof == AuthenticatedBy::Login || http_connection.mark_logged_in() {
                            connection(stream, router, http_connection, head_bytes).await;
                        }
                    }
                    Ok(Err(error)) => tracing::info!(%from, %error, "refused an HTTPS connection"),
                    Err(_) => tracing::info!(%from, "the TLS handshake of an HTTPS connection took too long"),
                },
            }
        });
    }
}

async fn connection(
    mut stream: impl AsyncRead + AsyncWrite + Unpin + Send,
    router: Router,
    http_connection: HttpConnection,
    head_bytes: usize,
) {
    let own = http_connection.clone();
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(own.clone());
        router.clone().oneshot(request)
    });
    let served = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER)
        .max_buf_size(head_bytes)
        .serve_connection(TokioIo::new(&mut stream), service)
        .await;
    match served {
        Ok(()) => drop(timeout(LINGER, tokio::io::copy(&mut stream.take(LINGER_BYTES), &mut tokio::io::sink())).await),
        Err(error) => tracing::debug!("an HTTP connection ended: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::certificate_reload::CurrentTls;
    use crate::security::local_ca::LocalCa;
    use crate::security::tls::Certificates;
    use axum::Extension;
    use axum::routing::get;
    use hyper::client::conn::http1::{SendRequest, handshake};
    use tokio::net::TcpStream;
    use tokio::task::JoinHandle;
    use tokio_rustls::TlsConnector;

    /// A connection, and the task that ends with it.
    type Client = (SendRequest<String>, JoinHandle<hyper::Result<()>>);

    async fn connect(address: SocketAddr, tls: Option<TlsConnector>) -> Client {
        async fn over(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Client {
            let (sender, connection) = handshake(TokioIo::new(stream)).await.unwrap();
            (sender, tokio::spawn(connection))
        }
        let stream = TcpStream::connect(address).await.unwrap();
        match tls {
            None => over(stream).await,
            Some(tls) => over(tls.connect("localhost".try_into().unwrap(), stream).await.unwrap()).await,
        }
    }

    async fn answers((sender, _): &mut Client, path: &str) -> bool {
        let request = Request::get(path).body(String::new()).unwrap();
        sender.ready().await.is_ok() && sender.send_request(request).await.is_ok_and(|it| it.status().is_success())
    }

    #[tokio::test]
    async fn strangers_neither_replace_users_nor_keep_them_out() {
        let dir = tempfile::tempdir().unwrap();
        let files = LocalCa::load_or_create(dir.path()).unwrap().issue("m", &["localhost"]).unwrap();
        let certificates = Certificates::load(&files).unwrap();
        for has_tls in [false, true] {
            let log_in = |Extension(http_connection): Extension<HttpConnection>| async move {
                assert!(http_connection.mark_logged_in())
            };
            let router = Router::new().route("/log-in", get(log_in)).route("/", get(|| async {}));
            let listener = crate::network::listen::listen("127.0.0.1:0".parse().unwrap(), "management").unwrap();
            let (address, current) = (listener.local_addr().unwrap(), CurrentTls::fixed(&certificates).unwrap());
            let acceptor: Acceptor = Box::new(move || current.from_client());
            tokio::spawn(serve_users(
                listener,
                has_tls.then_some(acceptor),
                router,
                Limits { connections: 2, fits_tokens: false },
            ));
            let tls = has_tls.then(|| TlsConnector::from(certificates.client().unwrap()));

            let mut user = connect(address, tls.clone()).await;
            assert!(answers(&mut user, "/log-in").await);
            let mut unauthenticated = Vec::new();
            for _ in 0..6 {
                let mut anonymous = connect(address, tls.clone()).await;
                assert!(answers(&mut anonymous, "/").await);
                unauthenticated.push(anonymous);
            }
            assert!(answers(&mut connect(address, tls).await, "/log-in").await);
            assert!(answers(&mut user, "/").await);
            assert!(timeout(HEADER / 2, &mut unauthenticated[0].1).await.is_ok(), "the oldest stranger was closed");
        }
    }
}
