//! Opens and runs the connections to other brokers that shovels and federation links need.
//!
//! The engine controls them with [`RemoteCommand`]s. Each connection is one task, which dials, reads and writes.
//!
//! - `dial`: from a URI to a socket, past the guard.
//! - `dns_and_tcp`: the machine's resolver and sockets.
//! - `secrets`: the files that a URI names.
//! - `tls`: whom a link trusts, and what a failed handshake means.

mod dial;
mod dns_and_tcp;
mod secrets;
#[cfg(test)]
mod tests;
mod tls;

pub(crate) use tls::NoVerification;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_engine::{Input, RemoteCommand, RemoteEvent, RemoteId};
use holdfast_shovel::egress_guard::{AuthorRole, Guard};
use holdfast_shovel::status::Problem;
use holdfast_shovel::uri::Uri;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::dial::{Dialled, Socket, dial, endpoint_of};
use self::dns_and_tcp::SystemNetwork;
use crate::network::clients::Clients;
use crate::network::socket_reader::Reader;
use crate::network::socket_writer::{self, Sender, Writer};
use crate::threads::event_loop_inbox::{Arrival, Inbox};

/// How long a connection that the engine has closed may take for its last bytes.
const LINGER: Duration = Duration::from_secs(2);
/// After a failed write, what the other broker has sent is still read for this long. It may say why.
const LAST_WORDS: Duration = Duration::from_millis(100);
/// A connection is cut if it is to send more while this many bytes wait. Links hold far less, so only a peer that asks
/// for answers and never reads them gets here.
const MAX_QUEUED_BYTES: usize = 256 << 20;

/// The core's end of all connections to other brokers.
pub struct Remotes {
    dialler: Arc<Dialler>,
    runtime: Handle,
    open: HashMap<RemoteId, Remote>,
    /// Connections to which this round sends bytes.
    touched: Vec<RemoteId>,
    max_queued_bytes: usize,
}

struct Remote {
    out: Sender,
    pending: Vec<Bytes>,
    paused: watch::Sender<bool>,
    ending: Ending,
}

/// How the core ends a connection's task.
#[derive(Clone, Default)]
struct Ending {
    /// The engine has closed it, and wants no more news.
    closed: CancellationToken,
    overfull: CancellationToken,
}

struct Dialler {
    guard: Arc<Guard>,
    network: SystemNetwork,
    inbox: Inbox,
    /// File descriptors that nothing else needs. Further connections take those of clients.
    spare: Arc<Semaphore>,
    clients: Clients,
}

impl Remotes {
    pub(crate) fn new(guard: Arc<Guard>, inbox: Inbox, clients: Clients, spare: usize, runtime: Handle) -> Self {
        let spare = Arc::new(Semaphore::new(spare.min(Semaphore::MAX_PERMITS)));
        let dialler = Arc::new(Dialler { guard, network: SystemNetwork::default(), inbox, spare, clients });
        Self { dialler, runtime, open: HashMap::new(), touched: Vec::new(), max_queued_bytes: MAX_QUEUED_BYTES }
    }

    pub(crate) fn spare_descriptors(&self) -> Arc<Semaphore> {
        self.dialler.spare.clone()
    }

    pub(crate) fn carry_out(&mut self, order: RemoteCommand) {
        match order {
            RemoteCommand::Dial { id, uri, role } => {
                let ((out, writer), (paused, pause)) = (socket_writer::queue(), watch::channel(false));
                let (dialler, ending) = (self.dialler.clone(), Ending::default());
                self.open.insert(id, Remote { out, pending: Vec::new(), paused, ending: ending.clone() });
                let connection = Connection { id, dialler, ending };
                self.runtime.spawn(connection.run(uri, role, Reader::new(pause), writer));
            }
            RemoteCommand::Send { id, bytes } => {
                if let Some(remote) = self.open.get_mut(&id) {
                    if remote.pending.is_empty() {
                        self.touched.push(id);
                    }
                    remote.pending.push(bytes);
                }
            }
            RemoteCommand::Pause { id, paused } => {
                if let Some(remote) = self.open.get(&id) {
                    remote.paused.send_replace(paused);
                }
            }
            RemoteCommand::Close { id } => {
                if let Some(remote) = self.open.remove(&id) {
                    remote.ending.closed.cancel();
                    remote.out.write(remote.pending);
                    remote.out.close();
                }
            }
        }
    }

    /// Forgets a connection that has reported its end.
    pub(crate) fn ended(&mut self, id: RemoteId) {
        self.open.remove(&id);
    }

    /// Passes this round's bytes to the sockets.
    pub(crate) fn hand_over(&mut self) {
        for id in self.touched.drain(..) {
            let Some(remote) = self.open.get_mut(&id) else { continue };
            let pending = std::mem::take(&mut remote.pending);
            // After bytes were left out, no later ones may be sent.
            match remote.ending.overfull.is_cancelled() || remote.out.queued() > self.max_queued_bytes {
                true => remote.ending.overfull.cancel(),
                false => remote.out.write(pending),
            }
        }
    }
}

impl Dialler {
    async fn dial(&self, uri: &Uri, role: AuthorRole) -> Result<(Dialled, OwnedSemaphorePermit), Problem> {
        let permit = match self.spare.clone().try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => self.clients.acquire_permit().await.ok_or_else(|| Problem {
                cause: format!("this member has no file descriptor left for a connection to {}", endpoint_of(uri)),
                advice: "raise its limit (ulimit -n, LimitNOFILE), or close connections of clients".into(),
            })?,
        };
        Ok((dial(&self.network, &self.guard, uri, role).await?, permit))
    }
}

struct Connection {
    id: RemoteId,
    dialler: Arc<Dialler>,
    ending: Ending,
}

impl Connection {
    async fn run(self, uri: Box<Uri>, role: AuthorRole, reader: Reader, writer: Writer) {
        let id = self.id;
        // On the heap, so that an open connection does not keep the memory of its handshake.
        let dialling = Box::pin(self.dialler.dial(&uri, role));
        let problem = match self.ending.closed.run_until_cancelled(dialling).await {
            None => return,
            Some(Err(problem)) => problem,
            Some(Ok((Dialled { socket, password }, _permit))) => {
                self.notify(RemoteEvent::Connected { id, password }, 0).await;
                let Err(error) = self.carry(socket, reader, writer).await else { return };
                broken(&uri, &error)
            }
        };
        self.notify(RemoteEvent::Closed { id, problem }, 0).await;
    }

    /// Carries bytes until the engine has closed the connection, or it breaks.
    async fn carry(&self, socket: Box<dyn Socket>, reader: Reader, writer: Writer) -> io::Result<()> {
        let (mut from, mut to) = tokio::io::split(socket);
        let lingered = async {
            self.ending.closed.cancelled().await;
            sleep(LINGER).await;
        };
        tokio::select! {
            ended = self.read(&mut from, reader) => return ended,
            ended = self.write(&mut to, writer) => ended?,
            () = lingered => return Ok(()),
            () = self.ending.overfull.cancelled() => return Err(io::ErrorKind::StorageFull.into()),
        }
        // Closing a socket with unread bytes would reset it, and the other broker could lose the last frames.
        let close = async { to.shutdown().await.and(tokio::io::copy(&mut from, &mut tokio::io::sink()).await) };
        let _ = timeout(LINGER, close).await;
        Ok(())
    }

    async fn read(&self, socket: &mut (impl AsyncRead + Unpin), mut reader: Reader) -> io::Result<()> {
        while let Some(bytes) = reader.read_some(socket).await? {
            let count = bytes.len();
            self.notify(RemoteEvent::Bytes { id: self.id, bytes }, count).await;
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }

    async fn write(&self, socket: &mut (impl AsyncWrite + Unpin), mut writer: Writer) -> io::Result<()> {
        let mut total = 0;
        loop {
            match writer.write_some(socket).await {
                Ok(Some(taken)) => total += taken as u64,
                Ok(None) => return Ok(()),
                Err(error) => {
                    sleep(LAST_WORDS).await;
                    return Err(error);
                }
            }
            self.notify(RemoteEvent::Written { id: self.id, total }, 0).await;
        }
    }

    /// Waits while the core is busy, and so stops the reading. If the core is gone, the process is about to end.
    async fn notify(&self, event: RemoteEvent, bytes: usize) {
        if !self.ending.closed.is_cancelled() {
            let _ = self.dialler.inbox.clients.send(Arrival::Input(Input::Remote(event)), bytes).await;
        }
    }
}

fn broken(uri: &Uri, error: &io::Error) -> Problem {
    let place = endpoint_of(uri);
    let cause = match error.kind() {
        io::ErrorKind::UnexpectedEof => format!("{place} has closed the connection"),
        io::ErrorKind::StorageFull => format!("{place} does not read what it is sent"),
        _ => format!("the connection to {place} broke: {error}"),
    };
    let advice = "see that broker's log; if it never works, check the port, and whether it needs amqps://".into();
    tls::problem(uri, error).unwrap_or(Problem { cause, advice })
}
