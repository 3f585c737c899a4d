//! Opens and accepts the mutual TLS connections between members, and sends and receives frames on them.
//!
//! Every member dials every address that its engine names, so two members have two connections, one dialled by each.
//! The engine sends on both, and receives on both. One is for messages that must stay in order. The other is for
//! messages that must not wait behind large frames.
//!
//! A broken link is dialled again immediately, and with growing pauses if this fails. Names are resolved at each
//! attempt, because the address of a pod changes.
//!
//! A link is cut if the other side does not acknowledge its packets, because the network may be cut. Heartbeats cannot
//! show this: they use only one of the two links, and a slow member sends them late although it is not gone.
//! It is also cut if packets are acknowledged but nothing arrives ([`crate::network::peer_keepalive`]).
//!
//! Both sides prove with a certificate that they belong to the cluster. The dialling side checks that the certificate
//! is valid for the host that it dialled. The accepting side accepts a certificate for the host of any known member. It
//! also accepts one for its own host: a blank member knows no other host yet, and the operator gives all members the
//! same certificate.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use holdfast_engine::{Input, LinkId, LinkOrigin, expanded_bytes, is_sent_again};
use holdfast_machines::codec::Pieces;
use rustls::pki_types::ServerName;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::clock_and_randomness::random_u64;
use crate::config::host_and_port;
use crate::network::dead_connections::until_dead;
use crate::network::listen::accept;
use crate::network::peer_framing::{FrameError, HEADER_BYTES, MAX_PAYLOAD_BYTES};
use crate::network::peer_keepalive::{FrameSender, WatchedReader};
use crate::network::socket_writer::{self, Writer};
use crate::network::unauthenticated_limit::{AuthenticatedFlag, UnauthenticatedConnections};
use crate::security::certificate_reload::CurrentTls;
use crate::security::tls::is_for_any_host;
use crate::threads::event_loop_inbox::{Arrival, Inbox};

/// A link is cut if more than this waits for it and the other side has read nothing for [`STUCK`].
const QUEUED_HIGH_BYTES: usize = 64 << 20;
/// The highest and the lowest value of [`max_queued`], however much memory there is.
const QUEUED_MAX_BYTES: u64 = 512 << 20;
const MIN_QUEUED_BYTES: u64 = 32 << 20;
const STUCK: Duration = Duration::from_secs(5);
/// A frame of at least this size holds one large message. Members fill a frame with several messages only up to about
/// half of this size.
const LARGE_BYTES: usize = 2 << 20;

/// Bytes that are read from a socket at a time. By itself, TLS would read 4 KiB with each system call.
const READ_BYTES: usize = 64 << 10;

const CONNECT: Duration = Duration::from_secs(2);
/// A link is cut and dialled again if sent data is not acknowledged for this long.
const UNANSWERED: Duration = Duration::from_secs(2);
/// A link that was idle for [`UNANSWERED`] is tested at this interval, and cut after this many tests without an answer.
const TRY_EVERY: Duration = Duration::from_secs(1);
const TRIES: u32 = 3;
const TLS_HANDSHAKE: Duration = Duration::from_secs(5);
const BACKOFF_FIRST: Duration = Duration::from_millis(50);
const BACKOFF_LAST: Duration = Duration::from_secs(1);
/// A member that cannot be reached is worth a warning after this time, and again at this interval.
const WARN_AFTER: Duration = Duration::from_secs(5);
const WARN_EVERY: Duration = Duration::from_secs(60);

/// How the core reaches one link.
pub struct LinkHandle {
    out: FrameSender,
    /// When the socket last took bytes, in milliseconds of the links' clock.
    progress: Arc<AtomicU64>,
    stop: CancellationToken,
    clock: Instant,
    /// The link is cut if more bytes than this wait for it, not counting large frames.
    max_queued: Arc<AtomicUsize>,
    /// Bytes queued since the link was established.
    sent: u64,
    /// Large frames that may still wait: the value of `sent` after each, and its size. They do not count towards
    /// `max_queued`, since accepted messages must get through however little memory there is.
    large: VecDeque<(u64, usize)>,
}

/// Number of bytes that may wait for one link: an eighth of the memory watermark, since a member has several links. A
/// watermark of 0 means that there is none.
pub fn max_queued(high_watermark_bytes: u64) -> usize {
    let share = if high_watermark_bytes == 0 { QUEUED_MAX_BYTES } else { high_watermark_bytes / 8 };
    share.clamp(MIN_QUEUED_BYTES, QUEUED_MAX_BYTES) as usize
}

impl LinkHandle {
    /// Queues a frame for each payload. Returns false if the other side is too slow and the link was cut.
    ///
    /// Large messages never cut a link: they would be sent again on the next link, and cut that too. While many bytes
    /// wait, large log entries are dropped, because the entries for a follower that returns could fill the memory. Raft
    /// sends them again later.
    pub fn send(&mut self, payloads: Vec<impl Into<Pieces>>) -> bool {
        let mut queued = self.out.queued();
        let last = Duration::from_millis(self.progress.load(Ordering::Relaxed));
        let stuck = self.clock.elapsed().saturating_sub(last) > STUCK;
        let max_queued = self.max_queued.load(Ordering::Relaxed);
        if queued > max_queued + self.large_queued(queued) || (queued > QUEUED_HIGH_BYTES && stuck) {
            self.cut();
            return false;
        }
        if queued == 0 {
            self.progress.store(self.clock.elapsed().as_millis() as u64, Ordering::Relaxed);
        }
        let mut kept = Vec::with_capacity(payloads.len());
        for payload in payloads.into_iter().map(Into::<Pieces>::into) {
            let is_large = payload.len() >= LARGE_BYTES;
            if payload.len() > MAX_PAYLOAD_BYTES {
                tracing::error!(bytes = payload.len(), "dropped an oversized frame for another member");
                continue;
            }
            if is_large && queued > max_queued && is_sent_again(payload.first()) {
                continue;
            }
            let len = HEADER_BYTES + payload.len();
            queued += len;
            self.sent += len as u64;
            if is_large {
                self.large.push_back((self.sent, len));
            }
            kept.push(payload);
        }
        self.out.write_frames(kept);
        true
    }

    /// How many of the waiting bytes are large frames.
    fn large_queued(&mut self, queued: usize) -> usize {
        // A keepalive may wait too, which `sent` does not count.
        let written = self.sent.saturating_sub(queued as u64);
        while self.large.pop_front_if(|(end, _)| *end <= written).is_some() {}
        self.large.iter().map(|(end, len)| (*len).min((end - written) as usize)).sum()
    }

    pub fn cut(&self) {
        self.stop.cancel();
    }
}

/// The link's task holds a sender too, so its queue does not end by itself.
impl Drop for LinkHandle {
    fn drop(&mut self) {
        self.out.close();
    }
}

/// All links of this process.
#[derive(Clone)]
pub struct Peers {
    inbox: Inbox,
    tls: CurrentTls,
    /// The addresses that are dialled, each with the token that stops the dialling and closes the link.
    dialled: Arc<Mutex<BTreeMap<String, CancellationToken>>>,
    own_host: Arc<str>,
    next: Arc<AtomicU64>,
    clock: Instant,
    max_queued: Arc<AtomicUsize>,
}

impl Peers {
    /// `own_host` is the host at which other members reach this one. `max_queued` is the number of bytes that may wait
    /// for each link.
    pub fn new(inbox: Inbox, tls: CurrentTls, own_host: &str, max_queued: usize) -> Self {
        Self {
            inbox,
            tls,
            dialled: Arc::default(),
            own_host: own_host.into(),
            next: Arc::new(AtomicU64::new(1)),
            clock: Instant::now(),
            max_queued: Arc::new(max_queued.into()),
        }
    }

    pub fn max_queued(&self) -> usize {
        self.max_queued.load(Ordering::Relaxed)
    }

    /// Also applies to established connections.
    pub fn set_max_queued(&self, bytes: usize) {
        self.max_queued.store(bytes, Ordering::Relaxed);
    }

    /// Keeps a link to `address` until [`Peers::undial`]. Needs a tokio runtime. A second call has no effect.
    pub fn dial(&self, address: String) {
        let mut dialled = self.dialled();
        if dialled.contains_key(&address) {
            return;
        }
        let stop = CancellationToken::new();
        dialled.insert(address.clone(), stop.clone());
        tokio::spawn(self.clone().keep_dialling(address, stop));
    }

    /// Closes the link to `address`, and stops dialling it.
    pub fn undial(&self, address: &str) {
        if let Some(stop) = self.dialled().remove(address) {
            stop.cancel();
        }
    }

    /// Accepts links for ever. At most `unproven` links may be open that have not proven yet that they come from a
    /// member. Anybody can open such a connection, and each one needs a file descriptor.
    pub async fn serve(self, listener: TcpListener, unproven: usize) {
        let mut unauthenticated = UnauthenticatedConnections::new(unproven);
        loop {
            let (stream, from) = accept(&listener).await;
            let (peers, acceptor) = (self.clone(), self.tls.from_peer());
            unauthenticated.serve(|known| async move {
                if let Err(error) = peers.accepted(acceptor, stream, from, known).await {
                    tracing::info!(%from, %error, "rejected a peer connection");
                }
            });
        }
    }

    fn dialled(&self) -> MutexGuard<'_, BTreeMap<String, CancellationToken>> {
        self.dialled.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn accepted(
        &self,
        acceptor: TlsAcceptor,
        stream: TcpStream,
        from: SocketAddr,
        known: AuthenticatedFlag,
    ) -> io::Result<()> {
        try_when_idle(&stream)?;
        let socket = stream.as_raw_fd();
        let stream = BufReader::with_capacity(READ_BYTES, stream);
        let stream = timeout(TLS_HANDSHAKE, acceptor.accept(stream)).await??;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        if !self.is_for_a_member(&chain) {
            return Err(io::Error::other("its certificate is valid for no member of this cluster"));
        }
        known.mark_authenticated();
        let origin = LinkOrigin::Accepted { from: from.to_string() };
        self.link(stream, socket, origin, CancellationToken::new()).await;
        Ok(())
    }

    fn is_for_a_member(&self, chain: &[rustls::pki_types::CertificateDer<'_>]) -> bool {
        let dialled = self.dialled();
        let hosts = dialled.keys().filter_map(|address| host_and_port(address)).map(|(host, _)| host);
        is_for_any_host(chain, std::iter::once(&*self.own_host).chain(hosts))
    }

    async fn keep_dialling(self, address: String, stop: CancellationToken) {
        let mut backoff = BACKOFF_FIRST;
        let mut complaint = String::new();
        let mut lookup = Lookup::default();
        let mut warn_at = None;
        while !stop.is_cancelled() {
            let connected = tokio::select! {
                connected = self.connect(&address, &mut lookup) => connected,
                () = stop.cancelled() => return,
            };
            match connected {
                Ok(stream) => {
                    tracing::info!(address, "linked to another member");
                    complaint.clear();
                    warn_at = None;
                    let began = Instant::now();
                    let origin = LinkOrigin::Dialled { address: address.clone() };
                    let socket = stream.get_ref().0.get_ref().as_raw_fd();
                    self.link(stream, socket, origin, stop.child_token()).await;
                    if began.elapsed() > BACKOFF_LAST {
                        backoff = BACKOFF_FIRST;
                        continue;
                    }
                }
                Err(error) => {
                    if is_refusal(&error) {
                        let refused = Input::DialRefused { address: address.clone() };
                        let _ = self.inbox.peers.send(Arrival::Input(refused), 0).await;
                    }
                    let text = error.to_string();
                    let now = Instant::now();
                    if now >= *warn_at.get_or_insert(now + WARN_AFTER) {
                        warn_at = Some(now + WARN_EVERY);
                        tracing::warn!(
                            "cannot reach the member at {address}: {text}; start it, or check the network (if all \
                             members have new addresses, list them under advertise.others)"
                        );
                    } else if text != complaint {
                        tracing::info!(address, error = text, "cannot reach another member");
                        complaint = text;
                    }
                }
            }
            tokio::select! {
                () = tokio::time::sleep(jittered(backoff)) => {}
                () = stop.cancelled() => return,
            }
            backoff = (backoff * 2).min(BACKOFF_LAST);
        }
    }

    async fn connect(
        &self,
        address: &str,
        lookup: &mut Lookup,
    ) -> io::Result<tokio_rustls::client::TlsStream<BufReader<TcpStream>>> {
        let (host, port) =
            host_and_port(address).ok_or_else(|| io::Error::other(format!("`{address}` is not host:port")))?;
        let name = ServerName::try_from(host.to_string()).map_err(io::Error::other)?;
        let stream = timeout(CONNECT, async {
            let addresses = lookup.addresses(host, port).await?;
            TcpStream::connect(&addresses[..]).await
        });
        let stream = stream.await??;
        stream.set_nodelay(true)?;
        try_when_idle(&stream)?;
        timeout(TLS_HANDSHAKE, self.tls.to_peer().connect(name, BufReader::with_capacity(READ_BYTES, stream))).await?
    }

    /// Carries frames until the link ends. Reports `LinkUp` at the beginning and `LinkDown` at the end. `stream` is the
    /// encrypted stream on this socket.
    async fn link(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + 'static,
        socket: RawFd,
        origin: LinkOrigin,
        stop: CancellationToken,
    ) {
        let link = LinkId(self.next.fetch_add(1, Ordering::Relaxed));
        let (out, queue) = socket_writer::queue();
        let out = FrameSender::new(out);
        out.write_keepalive();
        let progress = Arc::new(AtomicU64::new(self.clock.elapsed().as_millis() as u64));
        let handle = LinkHandle {
            out: out.clone(),
            progress: progress.clone(),
            stop: stop.clone(),
            clock: self.clock,
            max_queued: self.max_queued.clone(),
            sent: 0,
            large: VecDeque::new(),
        };
        if self.inbox.peers.send(Arrival::Link { link, origin: origin.clone(), handle }, 0).await.is_err() {
            return;
        }
        let (reader, writer) = tokio::io::split(stream);
        let writer = queue.share(writer).await;
        let reason = tokio::select! {
            reason = self.receive(link, &origin, reader) => reason,
            never = out.keep_alive() => match never {},
            reason = self.transmit(writer, queue, &progress) => reason,
            () = until_dead(socket, UNANSWERED) => "nothing answers".into(),
            () = stop.cancelled() => "closed here".into(),
        };
        let _ = self.inbox.peers.send(Arrival::Input(Input::LinkDown { link, reason }), 0).await;
    }

    async fn receive(&self, link: LinkId, origin: &LinkOrigin, reader: impl AsyncRead + Unpin) -> String {
        let mut frames = WatchedReader::new(reader);
        loop {
            match frames.next().await {
                Ok(Some(bytes)) => {
                    let count = expanded_bytes(&bytes);
                    let input = Input::LinkFrame { link, bytes };
                    if self.inbox.peers.send(Arrival::Input(input), count).await.is_err() {
                        return "the process is ending".into();
                    }
                }
                Ok(None) => return "closed by the other side".into(),
                Err(FrameError::Io(error)) if error.kind() == io::ErrorKind::TimedOut => {
                    let (LinkOrigin::Dialled { address } | LinkOrigin::Accepted { from: address }) = origin;
                    tracing::warn!(address, %error, "reconnecting a silent peer connection; check the member and any proxy");
                    return error.to_string();
                }
                Err(FrameError::Io(error)) => return error.to_string(),
                Err(error) => {
                    tracing::warn!(%error, "closed a peer connection that sent invalid frames");
                    return error.to_string();
                }
            }
        }
    }

    async fn transmit(&self, mut writer: impl AsyncWrite + Unpin, mut queue: Writer, progress: &AtomicU64) -> String {
        loop {
            match queue.write_some(&mut writer).await {
                Ok(Some(_)) => progress.store(self.clock.elapsed().as_millis() as u64, Ordering::Relaxed),
                Ok(None) => return "closed here".into(),
                Err(error) => return error.to_string(),
            }
        }
    }
}

/// Whether a dial has failed with a response, of the other machine or of DNS. Otherwise, the network may be cut.
fn is_refusal(error: &io::Error) -> bool {
    use io::ErrorKind::{
        BrokenPipe, ConnectionAborted, ConnectionRefused, ConnectionReset, InvalidData, UnexpectedEof,
    };
    // Only its text tells a name that does not exist from a DNS server that does not respond.
    const NO_SUCH_NAME: [&str; 3] = ["not known", "does not resolve", "No address associated"];
    matches!(
        error.kind(),
        ConnectionRefused | ConnectionReset | ConnectionAborted | BrokenPipe | UnexpectedEof | InvalidData
    ) || NO_SUCH_NAME.iter().any(|text| error.to_string().contains(text))
}

/// The peer port of a member that is starting, which can take minutes. It closes each connection: one that is left
/// waiting would look like a cut network to the other member.
pub struct StartingListener {
    started: CancellationToken,
    refusing: tokio::task::JoinHandle<TcpListener>,
}

impl StartingListener {
    pub fn new(listener: TcpListener, runtime: &tokio::runtime::Handle) -> Self {
        let started = CancellationToken::new();
        let has_started = started.clone();
        let refusing = runtime.spawn(async move {
            while has_started.run_until_cancelled(accept(&listener)).await.is_some() {}
            listener
        });
        Self { started, refusing }
    }

    /// Goes on as [`Peers::serve`].
    pub async fn serve(self, peers: Peers, unproven: usize) {
        self.started.cancel();
        if let Ok(listener) = self.refusing.await {
            peers.serve(listener, unproven).await;
        }
    }
}

/// The DNS lookup for one member. If the DNS server does not answer, a lookup takes much longer than a dial, so later
/// dials wait for the same lookup. Each lookup has its own thread, because the runtime's threads also check passwords.
#[derive(Default)]
struct Lookup(Option<oneshot::Receiver<io::Result<Vec<SocketAddr>>>>);

impl Lookup {
    async fn addresses(&mut self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let answer = match &mut self.0 {
            Some(waiting) => waiting,
            none => {
                let (sender, receiver) = oneshot::channel();
                let host = host.to_owned();
                let look_up = move || {
                    let found = (host.as_str(), port).to_socket_addrs();
                    let _ = sender.send(found.map(Iterator::collect));
                };
                std::thread::Builder::new().name("lookup".into()).spawn(look_up)?;
                none.insert(receiver)
            }
        };
        let found = answer.await;
        self.0 = None;
        found.map_err(|_| io::Error::other("the lookup of its name ended early"))?
    }
}

/// Makes the system test the link while it is idle, and end it if there is no answer.
fn try_when_idle(stream: &TcpStream) -> io::Result<()> {
    let keepalive = TcpKeepalive::new().with_time(UNANSWERED).with_interval(TRY_EVERY).with_retries(TRIES);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

/// A random time between half of `time` and all of it.
fn jittered(time: Duration) -> Duration {
    let share = random_u64().unwrap_or_default() % 512;
    time * (512 + share as u32) / 1024
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::local_ca::LocalCa;
    use crate::security::tls::Certificates;
    use crate::threads::event_loop_inbox::Lanes;
    use bytes::Bytes;
    use tokio::io::AsyncWriteExt;

    struct Side {
        peers: Peers,
        lanes: Lanes,
        address: String,
    }

    async fn side(ca: &LocalCa, name: &str, host: &str) -> Side {
        let certificates = Certificates::load(&ca.issue(name, &[host]).unwrap()).unwrap();
        let (inbox, lanes) = Inbox::new();
        let peers = Peers::new(inbox, CurrentTls::fixed(&certificates).unwrap(), "127.0.0.1", max_queued(0));
        let listener = crate::network::listen::listen("127.0.0.1:0".parse().unwrap(), "peer").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(peers.clone().serve(listener, 8));
        Side { peers, lanes, address }
    }

    async fn next(side: &mut Side) -> Arrival {
        timeout(Duration::from_secs(20), side.lanes.peers.recv()).await.expect("within 20 s").unwrap().arrival
    }

    async fn next_handle(side: &mut Side) -> (LinkId, LinkHandle) {
        match next(side).await {
            Arrival::Link { link, handle, .. } => (link, handle),
            _ => panic!("expected a link"),
        }
    }

    #[test]
    fn the_queue_of_a_link_uses_a_small_part_of_the_memory() {
        let mib = |of_watermark: u64| max_queued(of_watermark << 20) >> 20;
        assert_eq!([0, 153, 614, 2_458, 100_000].map(mib), [512, 32, 76, 307, 512]);
    }

    fn handle(max_queued: usize) -> (LinkHandle, Writer) {
        let (out, queue) = socket_writer::queue();
        let (stop, clock) = (CancellationToken::new(), Instant::now());
        let (progress, large) = (Arc::default(), VecDeque::new());
        let max_queued = Arc::new(max_queued.into());
        (LinkHandle { out: FrameSender::new(out), progress, stop, clock, max_queued, sent: 0, large }, queue)
    }

    /// Regression: while large messages waited, the next small frame cut the link. The large messages were sent again
    /// on the next link, which was then cut too.
    #[tokio::test]
    async fn too_many_small_frames_cut_a_link_but_large_messages_do_not() {
        let (mut handle, mut queue) = handle(1_000);
        let mut send = |len| handle.send(vec![Bytes::from(vec![0; len])]);
        assert!(send(5 << 20) && send(5 << 20) && send(10) && send(970) && send(10));
        assert!(!send(10), "more than 1,000 bytes wait besides the large ones");
        assert!(handle.stop.is_cancelled());
        while handle.out.queued() > 0 {
            queue.write_some(&mut tokio::io::sink()).await.unwrap();
        }
        let mut send = |len| handle.send(vec![Bytes::from(vec![0; len])]);
        assert!(send(1_100) && !send(10), "large messages that have left do not count");
    }

    /// A follower that returns may need more entries than fit into memory, so they must not all be queued.
    #[tokio::test]
    async fn large_entries_are_skipped_while_much_is_queued() {
        let (mut handle, _queue) = handle(1_000);
        let entry = Bytes::from(vec![255; 5 << 20]);
        assert!(is_sent_again(&entry));
        assert!(handle.send(vec![entry.clone(), entry.clone()]) && handle.send(vec![entry.clone()]));
        assert!(handle.out.queued() < 2 * entry.len());
        assert!(handle.send(vec![Bytes::from_static(b"small")]));
    }

    #[tokio::test]
    async fn frames_pass_both_ways_and_a_cut_link_is_dialled_again() {
        let dir = tempfile::tempdir().unwrap();
        let ca = LocalCa::load_or_create(dir.path()).unwrap();
        let (mut a, mut b) = (side(&ca, "a", "127.0.0.1").await, side(&ca, "b", "127.0.0.1").await);
        a.peers.dial(b.address.clone());
        let (_, mut to_b) = next_handle(&mut a).await;
        let (_, mut to_a) = next_handle(&mut b).await;
        for (from, to) in [(&mut to_b, &mut b), (&mut to_a, &mut a)] {
            assert!(from.send(vec![Bytes::from_static(b"hello"), Bytes::from(vec![9; 300_000])]));
            for size in [5, 300_000] {
                match next(to).await {
                    Arrival::Input(Input::LinkFrame { bytes, .. }) => assert_eq!(bytes.len(), size),
                    _ => panic!("expected a frame"),
                }
            }
        }
        to_a.cut();
        assert!(matches!(next(&mut a).await, Arrival::Input(Input::LinkDown { .. })));
        next_handle(&mut a).await;
    }

    /// Regression: one lost packet ended an idle link. The system ignores the number of keepalive tests if there is a
    /// time limit for unacknowledged data.
    #[tokio::test]
    async fn an_idle_link_has_several_keepalive_probes() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        try_when_idle(&stream).unwrap();
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), UNANSWERED);
        assert_eq!(socket.tcp_keepalive_interval().unwrap(), TRY_EVERY);
        assert_eq!(socket.tcp_keepalive_retries().unwrap(), TRIES);
        assert_eq!(socket.tcp_user_timeout().unwrap(), None);
    }

    /// Regression: a member that did not read for two seconds was cut off, and everything had to be sent to it again.
    #[tokio::test]
    async fn a_link_stays_up_while_the_other_member_does_not_read() {
        let dir = tempfile::tempdir().unwrap();
        let ca = LocalCa::load_or_create(dir.path()).unwrap();
        let (mut a, mut b) = (side(&ca, "a", "127.0.0.1").await, side(&ca, "b", "127.0.0.1").await);
        a.peers.dial(b.address.clone());
        let (_, mut to_b) = next_handle(&mut a).await;
        let (_, _to_a) = next_handle(&mut b).await;
        // More than fits into the sockets and into the other member's [`crate::threads::event_loop_inbox`].
        const FRAMES: usize = 400;
        let frame = Bytes::from(vec![7; 100_000]);
        for _ in 0..FRAMES {
            assert!(to_b.send(vec![frame.clone()]));
        }
        let ended = timeout(2 * UNANSWERED, a.lanes.peers.recv()).await;
        assert!(ended.is_err(), "the link was cut");
        assert!(to_b.out.queued() > 0, "the other side has not read all of it");
        for _ in 0..FRAMES {
            assert!(matches!(next(&mut b).await, Arrival::Input(Input::LinkFrame { .. })));
        }
    }

    #[tokio::test]
    async fn a_link_without_answers_is_dropped_and_dialled_again() {
        let dir = tempfile::tempdir().unwrap();
        let ca = LocalCa::load_or_create(dir.path()).unwrap();
        let (mut a, b) = (side(&ca, "a", "127.0.0.1").await, side(&ca, "b", "127.0.0.1").await);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        a.peers.dial(listener.local_addr().unwrap().to_string());
        let accepted = async {
            let stream = listener.accept().await.unwrap().0;
            b.peers.tls.from_peer().accept(stream).await.unwrap()
        };
        let mut far = accepted.await;
        let (_, mut to_b) = next_handle(&mut a).await;
        // The other side begins like an older build, so that missing keepalives cannot end the link first.
        let hello: Vec<Bytes> = crate::network::peer_framing::framed(Bytes::from_static(b"hello").into()).collect();
        far.write_all(&hello.concat()).await.unwrap();
        far.flush().await.unwrap();
        next(&mut a).await;
        if !crate::network::dead_connections::tests::cut(far.get_ref().0) {
            return;
        }
        assert!(to_b.send(vec![Bytes::from_static(b"hello")]));
        assert!(
            matches!(next(&mut a).await, Arrival::Input(Input::LinkDown { reason, .. }) if reason == "nothing answers")
        );
        timeout(Duration::from_secs(20), listener.accept()).await.expect("dialled again").unwrap();
    }

    #[tokio::test]
    async fn a_member_that_is_starting_refuses_connections_until_it_serves() {
        let dir = tempfile::tempdir().unwrap();
        let ca = LocalCa::load_or_create(dir.path()).unwrap();
        let (mut a, b) = (side(&ca, "a", "127.0.0.1").await, side(&ca, "b", "127.0.0.1").await);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dialled = listener.local_addr().unwrap().to_string();
        let starting = StartingListener::new(listener, &tokio::runtime::Handle::current());
        a.peers.dial(dialled.clone());
        assert!(matches!(next(&mut a).await, Arrival::Input(Input::DialRefused { address }) if address == dialled));
        tokio::spawn(starting.serve(b.peers.clone(), 8));
        while !matches!(next(&mut a).await, Arrival::Link { .. }) {}
    }

    #[test]
    fn only_a_dial_with_a_response_counts_as_refused() {
        use io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable, TimedOut};
        let kinds = [ConnectionRefused, TimedOut, HostUnreachable, NetworkUnreachable];
        assert_eq!(kinds.map(|kind| is_refusal(&kind.into())), [true, false, false, false]);
        let lookups = ["Name or service not known", "Name does not resolve", "Temporary failure in name resolution"];
        assert_eq!(lookups.map(|text| is_refusal(&io::Error::other(text))), [true, true, false]);
    }

    #[tokio::test]
    async fn a_certificate_for_another_host_makes_no_link() {
        let dir = tempfile::tempdir().unwrap();
        let ca = LocalCa::load_or_create(dir.path()).unwrap();
        let mut member = side(&ca, "a", "127.0.0.1").await;
        let non_member = side(&ca, "b", "elsewhere.example").await;
        non_member.peers.dial(member.address.clone());
        let waited = timeout(Duration::from_millis(500), member.lanes.peers.recv()).await;
        assert!(waited.is_err(), "no link may come up");
    }
}
