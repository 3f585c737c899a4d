//! Accepts client connections, and carries bytes between their sockets and the broker's main event loop (the core
//! thread).
//!
//! Each connection is one task, which reads and writes. Only the engine decides to stop reading a client for a while,
//! because the engine must not expect heartbeats from the client during that time.

use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_engine::admin::SocketDetails;
use holdfast_engine::{ConnId, InProcessClient, Input, ListenerClient, TaggedPosition};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::config::LoginFrom;
use crate::config::listeners::ExtraListener;
use crate::config::proxy_protocol::Proxies;
use crate::monitoring::metrics::NodeMetrics;
use crate::network::dead_connections::until_dead;
use crate::network::listen::accept;
use crate::network::proxy_header;
use crate::network::socket_details::describe;
use crate::network::socket_reader::{BusyReaders, READ_MAX_BYTES, Reader};
use crate::network::socket_writer::{self, Sender, Writer};
use crate::network::tls_handshake_limiter::HandshakeLimiter;
use crate::network::unauthenticated_limit::{PendingLoginSlot, PendingLogins};
use crate::security::certificate_reload::CurrentTls;
use crate::security::certificate_user::user_of;
use crate::threads::event_loop_inbox::{Arrival, CoreGone, Inbox};

/// At most this many beginnings and ends of connections wait for space in the clients' lane. The bytes of connected
/// clients overtake the others, which may be thousands.
const COMING_AND_GOING: usize = 32;
/// After the last bytes of a closed connection are written, its socket stays open for up to this long, so that the
/// client can read them.
const LINGER: Duration = Duration::from_secs(2);
/// After the core has closed a connection, the client still has to get the last bytes. A client that takes none of them
/// for this long is dropped. So is one that does not close its socket for this long after a clean close.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How long a new connection waits for the end of the one that it replaces.
const REPLACED_WITHIN: Duration = Duration::from_secs(1);

/// A client is dropped if its host has not acknowledged sent data for this long. If nothing was sent, keepalives detect
/// that the host is gone.
const UNANSWERED: Duration = Duration::from_secs(120);

/// The heartbeats of AMQP 0-9-1, AMQP 1.0, MQTT and STOMP. Other data that match are only delayed by one tick.
const HEARTBEATS: [&[u8]; 4] = [b"\x08\0\0\0\0\0\0\xce", b"\0\0\0\x08\x02\0\0\0", b"\xc0\0", b"\n"];

/// How the core reaches one client.
pub(crate) struct ClientHandle {
    pub out: Sender,
    /// True while the engine does not want the client to be read.
    pub paused: watch::Sender<bool>,
    /// The core removes this once the client has logged in.
    pub pending_login: Option<PendingLoginSlot>,
    /// Ends the connection at once.
    pub reset: CancellationToken,
}

/// Where a client's connection comes from. One from inside this process has no socket.
struct ClientOrigin<A> {
    from: A,
    socket: Option<SocketDetails>,
    port: Port,
}

/// Shared by all client listeners.
#[derive(Clone)]
pub struct Clients {
    inbox: Inbox,
    metrics: Arc<NodeMetrics>,
    next: Arc<AtomicU64>,
    permits: Arc<Semaphore>,
    pending_logins: PendingLogins,
    memory_limit_bytes: Arc<AtomicU64>,
    readers: BusyReaders,
    handshakes: Arc<HandshakeLimiter>,
    coming_and_going: Arc<Semaphore>,
    timeout: Duration,
    /// The part of a client's certificate that names its user.
    login_from: LoginFrom,
    /// The listener that this copy serves, unless it is one for AMQP.
    extra: Option<Arc<ExtraListener>>,
    proxies: Arc<Proxies>,
}

impl Clients {
    /// Allows `limit` connections at a time, including those that the engine refuses because there are too many.
    pub(crate) fn new(inbox: Inbox, metrics: Arc<NodeMetrics>, limit: usize) -> Self {
        let permits = Arc::new(Semaphore::new(limit.min(Semaphore::MAX_PERMITS)));
        Self {
            inbox,
            metrics,
            next: Arc::new(AtomicU64::new(1)),
            permits,
            pending_logins: PendingLogins::default(),
            memory_limit_bytes: Arc::new(AtomicU64::new(u64::MAX)),
            readers: BusyReaders::default(),
            handshakes: HandshakeLimiter::new().into(),
            coming_and_going: Semaphore::new(COMING_AND_GOING).into(),
            timeout: TIMEOUT,
            login_from: LoginFrom::default(),
            extra: None,
            proxies: Arc::default(),
        }
    }

    #[must_use]
    pub(crate) fn with_login_from(self, login_from: LoginFrom) -> Self {
        Self { login_from, ..self }
    }

    #[must_use]
    pub(crate) fn for_listener(&self, extra: Arc<ExtraListener>) -> Self {
        Self { extra: Some(extra), ..self.clone() }
    }

    /// Adds the listener to `port`, unless it is one for AMQP.
    fn port_of(&self, port: Port, stream: &TcpStream, server_name: Option<&str>) -> Port {
        let Some(extra) = &self.extra else { return port };
        let address =
            extra.address_for(stream.peer_addr().ok(), stream.local_addr().unwrap_or(extra.address), server_name);
        Port::Extra { over: port.into(), listener: extra.settings.clone(), address }
    }

    pub(crate) fn raise_limit(&self, by: usize) {
        self.permits.add_permits(by);
    }

    pub(crate) fn set_memory_limit(&self, bytes: Option<u64>) {
        self.memory_limit_bytes.store(bytes.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    pub fn metrics(&self) -> &NodeMetrics {
        &self.metrics
    }

    /// Accepts connections for ever. With `tls`, each begins with a TLS handshake.
    pub(crate) async fn serve(self, listener: TcpListener, tls: Option<CurrentTls>) {
        loop {
            let (mut stream, from) = accept(&listener).await;
            self.pending_logins.keep_within(self.memory_limit_bytes.load(Ordering::Relaxed)).await;
            let Some(permit) = self.acquire_permit().await else {
                tracing::warn!(
                    client = %from,
                    "closed a connection without a response: limits.connections or the file descriptor limit is \
                     reached, and too many other connections are already being rejected"
                );
                continue;
            };
            self.metrics.connections_opened.inc();
            let (clients, tls) = (self.clone(), tls.as_ref().map(CurrentTls::from_client));
            let pending_login = self.pending_logins.enter(self.next.fetch_add(1, Ordering::Relaxed));
            tokio::spawn(async move {
                let _permit = permit;
                match (clients.client_behind(from, &mut stream, &pending_login).await, tls) {
                    (None, _) => {}
                    (Some(from), None) => clients.plain(stream, from, pending_login).await,
                    // Boxed, or the task of each plain connection would have space for TLS.
                    (Some(from), Some(acceptor)) => {
                        Box::pin(clients.encrypted(acceptor, stream, from, pending_login)).await
                    }
                }
                clients.metrics.connections_closed.inc();
            });
        }
    }

    #[must_use]
    pub(crate) fn with_proxies(self, proxies: Proxies) -> Self {
        Self { proxies: proxies.into(), ..self }
    }

    /// The client's address. `None` if the peer is a proxy, and has sent no valid header.
    async fn client_behind(
        &self,
        peer: SocketAddr,
        stream: &mut TcpStream,
        pending_login: &PendingLoginSlot,
    ) -> Option<SocketAddr> {
        if !self.proxies.contains(peer.ip()) {
            return Some(peer);
        }
        match pending_login.replaced.run_until_cancelled(proxy_header::client_of(stream)).await? {
            Ok(client) => Some(client.unwrap_or(peer)),
            // Some health checks only connect.
            Err(error) if matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset) => None,
            Err(error) => {
                tracing::info!(%peer, %error, "closed a connection from proxyProtocol.from without a PROXY header");
                None
            }
        }
    }

    /// At the limit, a new connection replaces the oldest one that has not logged in.
    pub(super) async fn acquire_permit(&self) -> Option<OwnedSemaphorePermit> {
        match self.permits.clone().try_acquire_owned() {
            Err(_) if self.pending_logins.replace_oldest() => {
                timeout(REPLACED_WITHIN, self.permits.clone().acquire_owned()).await.ok()?.ok()
            }
            free => free.ok(),
        }
    }

    async fn plain(&self, stream: TcpStream, from: SocketAddr, pending_login: PendingLoginSlot) {
        let gone = until_dead(stream.as_raw_fd(), UNANSWERED);
        let socket = describe(&stream, None);
        let port = self.port_of(Port::Plain, &stream, None);
        let (reader, writer) = stream.into_split();
        self.connection(reader, writer, ClientOrigin { from, socket: Some(socket), port }, gone, Some(pending_login))
            .await;
    }

    async fn encrypted(
        &self,
        acceptor: TlsAcceptor,
        stream: TcpStream,
        from: SocketAddr,
        pending_login: PendingLoginSlot,
    ) {
        let gone = until_dead(stream.as_raw_fd(), UNANSWERED);
        let handshake = self.handshakes.run(stream, |stream| acceptor.accept(stream));
        let Some(handshake) = pending_login.replaced.run_until_cancelled(handshake).await else { return };
        match handshake {
            Ok(stream) => {
                let chain = stream.get_ref().1.peer_certificates();
                let user = chain.and_then(|chain| user_of(chain, self.login_from));
                let socket = describe(stream.get_ref().0, Some(stream.get_ref().1));
                let port = self.port_of(Port::Tls { user }, stream.get_ref().0, stream.get_ref().1.server_name());
                let (reader, writer) = tokio::io::split(stream);
                self.connection(
                    reader,
                    writer,
                    ClientOrigin { from, socket: Some(socket), port },
                    gone,
                    Some(pending_login),
                )
                .await;
            }
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                tracing::info!(client = %from, "the TLS handshake took too long")
            }
            Err(error) => tracing::info!(client = %from, %error, "the TLS handshake failed"),
        }
    }

    /// Opens a connection from inside this process, which is served like any other. `None` if there are too many.
    pub fn connect_in_process(&self, client: InProcessClient) -> Option<InProcessConnection> {
        let permit = self.permits.clone().try_acquire_owned().ok();
        if permit.is_none() && !self.pending_logins.replace_oldest() {
            return None;
        }
        let (near, far) = tokio::io::duplex(READ_MAX_BYTES);
        let (told, positions) = unbounded_channel();
        let clients = self.clone();
        tokio::spawn(async move {
            let _permit = permit;
            let (reader, writer) = tokio::io::split(far);
            let port = Port::Inside { client: client.into(), positions: told };
            let origin = ClientOrigin { from: InProcessClient::SHOWN_AS, socket: None, port };
            clients.connection(reader, writer, origin, std::future::pending(), None).await;
        });
        Some(InProcessConnection { stream: near, positions })
    }

    /// Carries bytes between the client and the core until the connection ends. The connection also ends when `gone` is
    /// ready, because the client's host does not answer any more.
    async fn connection(
        &self,
        mut reader: impl AsyncRead + Unpin,
        writer: impl AsyncWrite + Send + 'static,
        ClientOrigin { from, socket, port }: ClientOrigin<impl Display>,
        gone: impl Future<Output = ()>,
        pending_login: Option<PendingLoginSlot>,
    ) {
        let conn = ConnId(self.next.fetch_add(1, Ordering::Relaxed));
        let (out, mut queue) = socket_writer::queue();
        let mut writer = queue.share(writer).await;
        let (paused, pause) = watch::channel(false);
        let replaced = pending_login.as_ref().map(|pending_login| pending_login.replaced.clone()).unwrap_or_default();
        let handle = ClientHandle { out, paused, pending_login, reset: replaced.clone() };
        let is_inside = matches!(port, Port::Inside { .. });
        let arrival = Arrival::Client { conn, peer: from.to_string(), port, socket: socket.map(Box::new), handle };
        if self.come_or_go(arrival).await.is_err() {
            return;
        }
        let level = queue.level();
        let broken = CancellationToken::new();
        let writing = async {
            let ended = self.write(conn, &mut writer, &mut queue).await;
            if ended.is_err() {
                // The socket may still hold what the client sent before it hung up.
                broken.cancel();
                tokio::time::sleep(self.timeout).await;
            }
            ended
        };
        let ended = tokio::select! {
            ended = self.read(conn, &mut reader, pause, &broken) => ended,
            ended = writing => ended,
            () = level.until_close_stalls(self.timeout) => Err(io::ErrorKind::TimedOut.into()),
            () = gone => Err(io::Error::new(io::ErrorKind::TimedOut, "its host does not answer")),
            () = replaced.cancelled() => Err(io::Error::other("evicted for other connections")),
        };
        let orderly = matches!(ended, Ok(ClosedBy::Core));
        let lingering = orderly.then(|| self.pending_logins.linger(conn.0));
        let _ = self.come_or_go(Arrival::Input(Input::ClientClosed { conn })).await;
        let client_closes_first = queue.peer_closes_first() && !is_inside;
        drop(queue);
        if let Some(lingering) = lingering {
            let closing = async {
                if client_closes_first {
                    discard_input(&mut reader, self.timeout).await;
                }
                if matches!(timeout(self.timeout, writer.shutdown()).await, Ok(Ok(()))) {
                    discard_input(&mut reader, LINGER).await;
                }
            };
            lingering.replaced.run_until_cancelled(closing).await;
        }
        if let Err(error) = ended {
            tracing::debug!(client = %from, %error, "the connection broke");
        }
    }

    async fn come_or_go(&self, arrival: Arrival) -> Result<(), CoreGone> {
        let _permit = self.coming_and_going.acquire().await;
        self.inbox.clients.send(arrival, 0).await
    }

    /// Once the socket is `broken`, its remaining bytes are read in spite of a pause.
    async fn read(
        &self,
        conn: ConnId,
        reader: &mut (impl AsyncRead + Unpin),
        pause: watch::Receiver<bool>,
        broken: &CancellationToken,
    ) -> io::Result<ClosedBy> {
        let mut incoming = Reader::new(pause).among(self.readers.clone());
        loop {
            if !incoming.is_resumed() {
                broken.run_until_cancelled(incoming.until_resumed()).await;
            }
            let Some(bytes) = incoming.read_now(reader).await? else { break };
            let (count, is_heartbeat) = (bytes.len(), HEARTBEATS.contains(&&bytes[..]));
            let arrival = Arrival::Input(Input::ClientBytes { conn, bytes });
            match is_heartbeat {
                true => self.inbox.clients.send_unhurried(arrival).await.map_err(gone)?,
                false => self.inbox.clients.send(arrival, count).await.map_err(gone)?,
            }
        }
        Ok(ClosedBy::Client)
    }

    async fn write(
        &self,
        conn: ConnId,
        writer: &mut (impl AsyncWrite + Unpin),
        queue: &mut Writer,
    ) -> io::Result<ClosedBy> {
        let level = queue.level();
        while queue.write_some(writer).await?.is_some() {
            let input = Input::ClientWritten { conn, total: level.written() };
            self.inbox.clients.send(Arrival::Input(input), 0).await.map_err(gone)?;
        }
        Ok(ClosedBy::Core)
    }
}

/// The client's end of a connection from inside this process.
pub struct InProcessConnection {
    pub stream: DuplexStream,
    /// Each is here before the bytes of its delivery.
    pub positions: UnboundedReceiver<TaggedPosition>,
}

/// The listener through which a client has come.
#[derive(Debug)]
pub(crate) enum Port {
    Plain,
    /// From this process, for a caller who is authenticated already.
    Inside {
        client: Box<InProcessClient>,
        positions: UnboundedSender<TaggedPosition>,
    },
    /// For another protocol than AMQP, `over` a plain or a TLS connection.
    Extra {
        over: Box<Port>,
        listener: Arc<holdfast_engine::Listener>,
        address: holdfast_engine::Address,
    },
    /// With TLS. `user` is the user whom the client's certificate names, if the client has presented one.
    Tls {
        user: Option<holdfast_engine::CertifiedUser>,
    },
}

impl Port {
    /// What the member is told of a new connection.
    pub(crate) fn connected(&self, conn: ConnId, peer: String) -> Input {
        if let Port::Inside { client, .. } = self {
            return Input::InProcessConnected { conn, client: client.clone() };
        }
        let transport = if let Port::Extra { over, .. } = self { &**over } else { self };
        let (plain_port, tls_subject) =
            if let Port::Tls { user } = transport { (false, user.clone()) } else { (true, None) };
        let Port::Extra { listener, address, .. } = self else {
            return Input::ClientConnected { conn, peer, tls_subject, plain_port };
        };
        let client =
            ListenerClient { peer, tls_subject, plain_port, listener: listener.clone(), address: address.clone() };
        Input::ListenerConnected { conn, client: client.into() }
    }
}

/// How a connection ended.
enum ClosedBy {
    /// The engine closed it; everything was written.
    Core,
    /// The client closed it.
    Client,
}

/// Reads and ignores what the client still sends, until it closes its end or the time is up. Unread input would make
/// closing the socket reset it, and the client could lose the last frames.
async fn discard_input(reader: &mut (impl AsyncRead + Unpin), within: Duration) {
    let _ = timeout(within, tokio::io::copy(reader, &mut tokio::io::sink())).await;
}

fn gone(_: CoreGone) -> io::Error {
    io::Error::other("the process is ending")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::local_ca::LocalCa;
    use crate::security::tls::Certificates;
    use crate::threads::event_loop_inbox::Lanes;
    use bytes::Bytes;
    use rustls::pki_types::ServerName;
    use tokio::io::AsyncReadExt;
    use tokio_rustls::TlsConnector;

    const TIMEOUT: Duration = Duration::from_secs(20);

    async fn next(lanes: &mut Lanes) -> Arrival {
        timeout(TIMEOUT, lanes.clients.recv()).await.expect("an arrival in time").unwrap().arrival
    }

    /// Sends `ping` as a client. Checks that the core gets it, and that the client can read the whole answer before the
    /// connection closes.
    async fn converse(stream: impl AsyncRead + AsyncWrite, lanes: &mut Lanes, plain: bool) {
        let (mut reader, mut writer) = tokio::io::split(stream);
        writer.write_all(b"ping").await.unwrap();
        let Arrival::Client { port, handle, socket, .. } = next(lanes).await else { panic!("a new client first") };
        let socket = socket.expect("it has a socket");
        assert!(socket.local.starts_with("127.0.0.1:"), "{socket:?}");
        let tls = socket.tls.map(|tls| (tls.protocol, tls.cipher));
        assert_eq!(tls, (!plain).then(|| ("tlsv1.3".to_owned(), "aes_256_gcm".to_owned())));
        assert_eq!(matches!(port, Port::Plain), plain);
        let Arrival::Input(Input::ClientBytes { bytes, .. }) = next(lanes).await else { panic!("then its bytes") };
        assert_eq!(bytes, "ping");
        handle.out.write(vec![Bytes::from_static(b"refused: "), Bytes::from(vec![b'x'; 100_000])]);
        handle.out.close();
        // The client must get the answer although it has sent bytes that are never read.
        writer.write_all(&[0; 1000]).await.unwrap();
        let mut answer = Vec::new();
        timeout(TIMEOUT, reader.read_to_end(&mut answer)).await.expect("an end in time").unwrap();
        assert_eq!((answer.len(), &answer[..9]), (100_009, &b"refused: "[..]));
    }

    async fn until_closed(lanes: &mut Lanes) -> u64 {
        let mut written = 0;
        loop {
            match next(lanes).await {
                Arrival::Input(Input::ClientWritten { total, .. }) => written = total,
                Arrival::Input(Input::ClientClosed { .. }) => return written,
                _ => {}
            }
        }
    }

    #[tokio::test]
    async fn bytes_pass_with_and_without_tls_until_the_close() {
        let dir = tempfile::tempdir().unwrap();
        let files = LocalCa::load_or_create(dir.path()).unwrap().issue("m", &["localhost"]).unwrap();
        let certificates = Certificates::load(&files).unwrap();
        for tls in [false, true] {
            let (inbox, mut lanes) = Inbox::new();
            let listener = crate::network::listen::listen("127.0.0.1:0".parse().unwrap(), "amqp").unwrap();
            let address = listener.local_addr().unwrap();
            let server = tls.then(|| CurrentTls::fixed(&certificates).unwrap());
            tokio::spawn(Clients::new(inbox, NodeMetrics::new(), 10).serve(listener, server));
            let stream = TcpStream::connect(address).await.unwrap();
            if tls {
                let name = ServerName::try_from("localhost").unwrap();
                let connector = TlsConnector::from(certificates.client().unwrap());
                converse(connector.connect(name, stream).await.unwrap(), &mut lanes, false).await;
            } else {
                converse(stream, &mut lanes, true).await;
            }
            assert_eq!(until_closed(&mut lanes).await, 100_009, "all of it is reported as taken");
        }
    }

    /// A client at the other end of a pipe that holds a thousand bytes in each direction.
    async fn piped(clients: Clients, lanes: &mut Lanes) -> (DuplexStream, ClientHandle) {
        let (near, far) = tokio::io::duplex(1000);
        tokio::spawn(async move {
            let (reader, writer) = tokio::io::split(far);
            let origin = ClientOrigin { from: "127.0.0.1:1", socket: None, port: Port::Plain };
            clients.connection(reader, writer, origin, std::future::pending(), None).await;
        });
        let Arrival::Client { handle, .. } = next(lanes).await else { panic!("a new client first") };
        (near, handle)
    }

    /// Regression: both sides waited for ever, the client until its bytes were read, and the broker until the client
    /// read.
    #[tokio::test]
    async fn a_client_that_sends_without_reading_is_still_read() {
        let (inbox, mut lanes) = Inbox::new();
        let (mut client, handle) = piped(Clients::new(inbox, NodeMetrics::new(), 10), &mut lanes).await;
        handle.out.write(vec![Bytes::from(vec![b'x'; 5 << 20])]);
        for result in ["one", "two"] {
            client.write_all(result.as_bytes()).await.unwrap();
            let bytes = loop {
                if let Arrival::Input(Input::ClientBytes { bytes, .. }) = next(&mut lanes).await {
                    break bytes;
                }
            };
            assert_eq!(bytes, result);
        }
    }

    #[tokio::test]
    async fn a_failed_write_drops_nothing_that_the_client_has_sent() {
        let (inbox, mut lanes) = Inbox::new();
        let (mut client, handle) = piped(Clients::new(inbox, NodeMetrics::new(), 10), &mut lanes).await;
        handle.paused.send_replace(true);
        client.write_all(b"first").await.unwrap();
        tokio::task::yield_now().await;
        client.write_all(b" last").await.unwrap();
        drop(client);
        handle.out.write(vec![Bytes::from_static(b"close-ok")]);
        let mut received = Vec::new();
        while let Arrival::Input(Input::ClientBytes { bytes, .. }) = next(&mut lanes).await {
            received.extend(bytes);
        }
        assert_eq!(received, b"first last");
    }

    /// The bytes that wait for a client count towards the limit for all clients. So a client that does not read must be
    /// dropped.
    #[tokio::test]
    async fn a_client_that_never_reads_is_dropped_soon_after_a_close() {
        let (inbox, mut lanes) = Inbox::new();
        let clients = Clients { timeout: Duration::from_millis(50), ..Clients::new(inbox, NodeMetrics::new(), 10) };
        let (_client, handle) = piped(clients, &mut lanes).await;
        handle.out.write(vec![Bytes::from(vec![b'x'; 20 << 20])]);
        handle.out.close();
        assert_eq!(until_closed(&mut lanes).await, 1000, "what the pipe holds");
    }

    #[tokio::test]
    async fn a_new_client_replaces_the_oldest_that_has_not_logged_in() {
        let (inbox, mut lanes) = Inbox::new();
        let listener = crate::network::listen::listen("127.0.0.1:0".parse().unwrap(), "amqp").unwrap();
        let address = listener.local_addr().unwrap();
        let clients = Clients::new(inbox, NodeMetrics::new(), 3);
        tokio::spawn(clients.clone().serve(listener, None));
        let mut open = Vec::new();
        for has_logged_in in [true, false, false] {
            let stream = TcpStream::connect(address).await.unwrap();
            let Arrival::Client { conn, mut handle, .. } = next(&mut lanes).await else { panic!("a new client") };
            handle.pending_login.take_if(|_| has_logged_in);
            open.push((conn, stream, handle));
        }
        let _new = TcpStream::connect(address).await.unwrap();
        assert!(matches!(next(&mut lanes).await, Arrival::Input(Input::ClientClosed { conn }) if conn == open[1].0));
        let Arrival::Client { handle: _handle, .. } = next(&mut lanes).await else { panic!("the new client") };
        let client = InProcessClient {
            identity: holdfast_access::Identity::broker(),
            purpose: holdfast_engine::Purpose::Request,
        };
        assert!(clients.connect_in_process(client).is_some(), "the management API gets a session, too");
    }

    /// The core responds to a client's close. Returns once the core has forgotten the connection.
    async fn close_cleanly(client: &mut (impl AsyncRead + Unpin), handle: ClientHandle, lanes: &mut Lanes) {
        handle.out.write(vec![Bytes::from_static(b"close-ok")]);
        handle.out.let_peer_close_first();
        handle.out.close();
        until_closed(lanes).await;
        client.read_exact(&mut [0; 8]).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_clean_close_the_socket_waits_for_the_client_but_not_for_ever() {
        for client_closes in [true, false] {
            let (inbox, mut lanes) = Inbox::new();
            let (mut client, handle) = piped(Clients::new(inbox, NodeMetrics::new(), 10), &mut lanes).await;
            close_cleanly(&mut client, handle, &mut lanes).await;
            assert!(timeout(super::TIMEOUT / 2, client.read(&mut [0])).await.is_err(), "it is still open");
            if client_closes {
                client.shutdown().await.unwrap();
            }
            let within = if client_closes { Duration::from_millis(1) } else { super::TIMEOUT };
            assert_eq!(timeout(within, client.read(&mut [0])).await.expect("an end in time").unwrap(), 0);
        }
    }

    #[tokio::test]
    async fn a_lingering_socket_gives_way_before_any_other() {
        let (inbox, mut lanes) = Inbox::new();
        let listener = crate::network::listen::listen("127.0.0.1:0".parse().unwrap(), "amqp").unwrap();
        let address = listener.local_addr().unwrap();
        let clients = Clients { timeout: 10 * TIMEOUT, ..Clients::new(inbox, NodeMetrics::new(), 2) };
        tokio::spawn(clients.serve(listener, None));
        let _older = TcpStream::connect(address).await.unwrap();
        let Arrival::Client { handle: older, .. } = next(&mut lanes).await else { panic!("a new client") };
        let mut closed = TcpStream::connect(address).await.unwrap();
        let Arrival::Client { handle, .. } = next(&mut lanes).await else { panic!("a new client") };
        close_cleanly(&mut closed, handle, &mut lanes).await;
        let _new = TcpStream::connect(address).await.unwrap();
        assert!(matches!(next(&mut lanes).await, Arrival::Client { .. }));
        assert_eq!(timeout(TIMEOUT, closed.read(&mut [0])).await.expect("an end in time").unwrap(), 0);
        assert!(!older.reset.is_cancelled());
    }

    #[tokio::test]
    async fn a_paused_client_is_not_read_until_it_resumes() {
        let (inbox, mut lanes) = Inbox::new();
        let listener = crate::network::listen::listen("127.0.0.1:0".parse().unwrap(), "amqp").unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(Clients::new(inbox, NodeMetrics::new(), 10).serve(listener, None));
        let mut stream = TcpStream::connect(address).await.unwrap();
        let Arrival::Client { handle, .. } = next(&mut lanes).await else { panic!("a new client first") };
        handle.paused.send_replace(true);
        // A read that was under way when the pause began may still deliver its bytes, but no later one may.
        stream.write_all(b"1").await.unwrap();
        let _ = timeout(Duration::from_millis(200), lanes.clients.recv()).await;
        stream.write_all(b"2").await.unwrap();
        assert!(timeout(Duration::from_millis(200), lanes.clients.recv()).await.is_err(), "paused");
        handle.paused.send_replace(false);
        assert!(matches!(next(&mut lanes).await, Arrival::Input(Input::ClientBytes { .. })));
    }
}
