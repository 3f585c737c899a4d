//! The bounded queues, called lanes, through which other threads send input to the broker's main event loop (the core
//! thread).
//!
//! There are three lanes, so that one kind of traffic cannot starve another: *control* (the journal, password checks,
//! the admin API), *peers* and *clients*. Each lane has a limit of arrivals, and those of peers and clients also have a
//! limit of bytes. Senders wait while their lane is full, so a busy core stops the reading of sockets.
//!
//! Admin requests that are much work ([`RequestCost`]) have two more lanes, *checks* and *long*. A round takes only one
//! arrival from each, so that the member sends its heartbeats in between, however many requests wait.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::Thread;
use std::time::{Duration, Instant};

use holdfast_engine::admin::{AdminError, AdminReply, AdminRequest, RequestCost, SocketDetails, TypedRequest};
use holdfast_engine::member::{InputBudget, ROUND_BYTES};
use holdfast_engine::{ConnId, Input, LinkId, LinkOrigin};
use holdfast_journal::Written;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::network::clients::{ClientHandle, Port};
use crate::network::peers::LinkHandle;
use crate::network::socket_reader::READ_MAX_BYTES;

/// Maximum number of arrivals in a lane.
const LANE_ARRIVALS: usize = 256;
/// Maximum number of arrivals that a round takes from one lane.
pub(crate) const ROUND: usize = 256;
/// Maximum number of bytes in the clients' lane.
const CLIENT_BYTES: usize = ROUND_BYTES;
/// The clients' lane shrinks with the input budget, to about two rounds of input, but not below this size. On a slow
/// member, all clients would otherwise wait a second behind one flood.
const MIN_CLIENT_BYTES: usize = 2 * READ_MAX_BYTES;
/// Maximum number of bytes in the peers' lane. A larger frame passes if it is alone.
const PEER_BYTES: usize = 64 << 20;
/// Bytes are counted in these units, to fit into a semaphore.
const UNIT_BYTES: usize = 1024;
/// How long a request for metrics waits for the core.
const COUNTED_WITHIN: Duration = Duration::from_secs(1);

pub(crate) enum Arrival {
    /// An input for the member.
    Input(Input),
    Reconfigure(Box<holdfast_engine::LiveConfig>),
    /// Batches that became durable with one sync, in order, and the time at which they did.
    Written {
        reports: Vec<Written>,
        at: Instant,
    },
    /// A new client connection, and how to reach it.
    Client {
        conn: ConnId,
        peer: String,
        port: Port,
        socket: Option<Box<SocketDetails>>,
        handle: ClientHandle,
    },
    /// A new link to another member, and how to reach it.
    Link {
        link: LinkId,
        origin: LinkOrigin,
        handle: LinkHandle,
    },
    /// An admin request, and where to send the answer.
    Admin {
        body: AdminRequest,
        reply: oneshot::Sender<Result<AdminReply, AdminError>>,
    },
    /// A request to copy the engine's counters to the metrics, and whom to tell when that is done.
    Count {
        done: oneshot::Sender<()>,
    },
}

/// An arrival in a lane. Dropping it frees the space that it takes in the lane.
pub(crate) struct Queued {
    pub arrival: Arrival,
    /// When the bytes were read from a client's socket. `None` for heartbeats and all other arrivals.
    read_at: Option<Instant>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl From<Arrival> for Queued {
    fn from(arrival: Arrival) -> Self {
        Self { arrival, read_at: None, _permit: None }
    }
}

impl Queued {
    /// False for an admin request whose sender has given up.
    fn is_awaited(&self) -> bool {
        !matches!(&self.arrival, Arrival::Admin { reply, .. } if reply.is_closed())
    }
}

/// How long the first read from a client among these arrivals has waited for the core.
pub(crate) fn wait_of_clients(arrivals: &[Queued], now: Instant) -> Duration {
    arrivals.iter().find_map(|it| it.read_at).map_or(Duration::ZERO, |at| now.duration_since(at))
}

/// The core thread has ended, and the process is about to.
#[derive(Debug)]
pub struct CoreGone;

/// The sending side of one lane.
#[derive(Clone)]
pub(crate) struct Lane {
    sender: mpsc::Sender<Queued>,
    budget: Arc<Semaphore>,
    units: u32,
    /// Each byte counts this many times against the budget, so a higher weight shrinks the lane.
    weight: Arc<AtomicUsize>,
    core: CoreThread,
}

/// Known from the core's first round on.
type CoreThread = Arc<OnceLock<Thread>>;

impl Lane {
    fn new(bytes: usize, core: &CoreThread) -> (Self, mpsc::Receiver<Queued>) {
        let (sender, receiver) = mpsc::channel(LANE_ARRIVALS);
        let units = bytes / UNIT_BYTES;
        let (budget, weight) = (Arc::new(Semaphore::new(units)), Arc::new(AtomicUsize::new(1)));
        (Self { sender, budget, units: units as u32, weight, core: core.clone() }, receiver)
    }

    /// Sends an arrival that uses this many bytes. Waits while the lane is full.
    pub async fn send(&self, arrival: Arrival, bytes: usize) -> Result<(), CoreGone> {
        let read_at = matches!(arrival, Arrival::Input(Input::ClientBytes { .. })).then(Instant::now);
        let units = ((bytes / UNIT_BYTES * self.weight.load(Ordering::Relaxed)) as u32).min(self.units);
        let permit = match units {
            0 => None,
            units => Some(self.budget.clone().acquire_many_owned(units).await.map_err(|_| CoreGone)?),
        };
        self.sender.send(Queued { arrival, read_at, _permit: permit }).await.map_err(|_| CoreGone)?;
        self.wake_core();
        Ok(())
    }

    /// Sends a small arrival that can wait for the next tick. Waking the core would cost more than handling it.
    pub async fn send_unhurried(&self, arrival: Arrival) -> Result<(), CoreGone> {
        self.sender.send(arrival.into()).await.map_err(|_| CoreGone)?;
        if self.sender.capacity() < LANE_ARRIVALS / 2 {
            self.wake_core();
        }
        Ok(())
    }

    /// The same as [`Lane::send`], for threads that may block.
    pub(crate) fn send_blocking(&self, arrival: Arrival) -> Result<(), CoreGone> {
        self.sender.blocking_send(arrival.into()).map_err(|_| CoreGone)?;
        self.wake_core();
        Ok(())
    }

    fn wake_core(&self) {
        if let Some(core) = self.core.get() {
            core.unpark();
        }
    }
}

/// The sending ends of all lanes.
#[derive(Clone)]
pub struct Inbox {
    pub(crate) control: Lane,
    pub(crate) peers: Lane,
    pub(crate) clients: Lane,
    checks: Lane,
    long: Lane,
}

/// The receiving ends, for the core.
pub(crate) struct Lanes {
    pub control: mpsc::Receiver<Queued>,
    pub peers: mpsc::Receiver<Queued>,
    pub clients: mpsc::Receiver<Queued>,
    pub checks: mpsc::Receiver<Queued>,
    pub long: mpsc::Receiver<Queued>,
    weight_of_clients: Arc<AtomicUsize>,
    core: CoreThread,
}

/// Which lanes a round may read, besides those that it always reads.
#[derive(Clone, Copy)]
pub(crate) struct ReadableLanes {
    pub peers: bool,
    pub clients: InputBudget,
    pub long: bool,
}

impl Lanes {
    fn take_of_clients(&mut self, mut intake: InputBudget, arrivals: &mut Vec<Queued>) {
        let mut waiting = waiting(&mut self.clients).take(ROUND);
        while intake.has_capacity()
            && let Some(queued) = waiting.next()
        {
            if let Arrival::Input(input) = &queued.arrival {
                intake.count(input);
            }
            arrivals.push(queued);
        }
    }

    /// Adds the arrivals of one round. Blocks while there are none, at most for `timeout`. Only one thread may call
    /// this.
    pub fn take(&mut self, open: ReadableLanes, timeout: Duration, arrivals: &mut Vec<Queued>) {
        self.core.get_or_init(std::thread::current);
        let client_bytes = (2 * open.clients.bytes()).clamp(MIN_CLIENT_BYTES, CLIENT_BYTES);
        self.weight_of_clients.store(CLIENT_BYTES / client_bytes, Ordering::Relaxed);
        let until = Instant::now() + timeout;
        loop {
            arrivals.extend(waiting(&mut self.control).take(ROUND));
            if open.peers {
                arrivals.extend(waiting(&mut self.peers).take(ROUND));
            }
            self.take_of_clients(open.clients, arrivals);
            arrivals.extend(waiting(&mut self.checks).find(Queued::is_awaited));
            if open.long {
                arrivals.extend(waiting(&mut self.long).find(Queued::is_awaited));
            }
            match arrivals.is_empty().then(|| until.checked_duration_since(Instant::now())) {
                Some(Some(left)) => std::thread::park_timeout(left),
                _ => return,
            }
        }
    }
}

/// The arrivals that are in the lane.
fn waiting(lane: &mut mpsc::Receiver<Queued>) -> impl Iterator<Item = Queued> {
    std::iter::from_fn(|| lane.try_recv().ok())
}

impl Inbox {
    pub(crate) fn new() -> (Self, Lanes) {
        let core = CoreThread::default();
        let (control, control_end) = Lane::new(CLIENT_BYTES, &core);
        let (peers, peers_end) = Lane::new(PEER_BYTES, &core);
        let (clients, clients_end) = Lane::new(CLIENT_BYTES, &core);
        let (checks, checks_end) = Lane::new(CLIENT_BYTES, &core);
        let (long, long_end) = Lane::new(CLIENT_BYTES, &core);
        let ends = Lanes {
            control: control_end,
            peers: peers_end,
            clients: clients_end,
            checks: checks_end,
            long: long_end,
            weight_of_clients: clients.weight.clone(),
            core,
        };
        (Self { control, peers, clients, checks, long }, ends)
    }

    /// Sends an admin request to the core, and waits for the answer.
    pub async fn ask<A: TypedRequest>(
        &self,
        token: Option<u64>,
        ask: A,
    ) -> Result<Result<A::Reply, AdminError>, CoreGone> {
        Ok(self.admin(AdminRequest { token, action: ask.into_action() }).await?.and_then(A::reply))
    }

    /// As [`Inbox::ask`], without the types of request and reply.
    pub async fn admin(&self, body: AdminRequest) -> Result<Result<AdminReply, AdminError>, CoreGone> {
        let (reply, answer) = oneshot::channel();
        let lane = match body.action.cost() {
            RequestCost::Short => &self.control,
            RequestCost::Check => &self.checks,
            RequestCost::Long => &self.long,
        };
        lane.send(Arrival::Admin { body, reply }, 0).await?;
        answer.await.map_err(|_| CoreGone)
    }

    /// Makes the core copy the engine's counters to the metrics. Returns after `COUNTED_WITHIN` at the latest, so
    /// that metrics can be read while the core is busy or hangs. They then have the counters of the last copy.
    pub async fn count(&self) {
        let (done, counted) = oneshot::channel();
        let asked = async {
            if self.control.send(Arrival::Count { done }, 0).await.is_ok() {
                let _ = counted.await;
            }
        };
        let _ = tokio::time::timeout(COUNTED_WITHIN, asked).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn closed() -> Arrival {
        Arrival::Input(Input::ClientClosed { conn: ConnId(1) })
    }

    #[tokio::test]
    async fn senders_wait_while_a_lane_is_full() {
        let (lane, mut end) = Lane::new(4 * UNIT_BYTES, &CoreThread::default());
        lane.send(closed(), 3 * UNIT_BYTES).await.unwrap();
        let second = lane.send(closed(), 2 * UNIT_BYTES);
        tokio::pin!(second);
        assert!(futures_poll(second.as_mut()).await.is_none(), "there is no room yet");
        drop(end.recv().await);
        second.await.unwrap();
    }

    #[tokio::test]
    async fn an_arrival_larger_than_the_lane_passes_alone() {
        let (lane, mut end) = Lane::new(4 * UNIT_BYTES, &CoreThread::default());
        lane.send(closed(), 1 << 30).await.unwrap();
        assert!(end.recv().await.is_some());
    }

    #[tokio::test]
    async fn unhurried_arrivals_keep_their_place_and_block_no_other() {
        let (inbox, mut lanes) = Inbox::new();
        let last = 3 * LANE_ARRIVALS as u64;
        let core = tokio::task::spawn_blocking(move || {
            let (mut arrivals, began, timeout) = (Vec::new(), Instant::now(), Duration::from_secs(60));
            while arrivals.len() as u64 <= last {
                lanes.take(
                    ReadableLanes { peers: true, clients: InputBudget::of_bytes(ROUND_BYTES), long: true },
                    timeout,
                    &mut arrivals,
                );
                assert!(began.elapsed() < timeout, "nothing has woken the core");
            }
            arrivals
        });
        let closed = |number| Arrival::Input(Input::ClientClosed { conn: ConnId(number) });
        for number in 0..last {
            inbox.clients.send_unhurried(closed(number)).await.unwrap();
        }
        inbox.clients.send(closed(last), 0).await.unwrap();
        for (number, queued) in (0..).zip(core.await.unwrap()) {
            assert!(matches!(queued.arrival, Arrival::Input(Input::ClientClosed { conn }) if conn == ConnId(number)));
        }
    }

    #[tokio::test]
    async fn a_round_takes_all_of_peers_but_only_its_intake_of_clients() {
        let (inbox, mut lanes) = Inbox::new();
        for _ in 0..5 {
            let input = Input::ClientBytes { conn: ConnId(1), bytes: vec![0; 100].into() };
            inbox.clients.send(Arrival::Input(input), 100).await.unwrap();
            inbox.peers.send(closed(), 0).await.unwrap();
        }
        let round = |bytes| {
            let mut arrivals = Vec::new();
            lanes.take(
                ReadableLanes { peers: true, clients: InputBudget::of_bytes(bytes), long: true },
                Duration::ZERO,
                &mut arrivals,
            );
            arrivals.len()
        };
        assert_eq!([0, 1, 200, 1_000].map(round), [5, 1, 2, 2]);
    }

    #[tokio::test]
    async fn the_lane_of_clients_shrinks_with_the_rounds() {
        for (round_bytes, reads) in [(ROUND_BYTES, 8), (1 << 20, 4), (16 << 10, 2), (0, 2)] {
            let (inbox, mut lanes) = Inbox::new();
            let open = ReadableLanes { peers: true, clients: InputBudget::of_bytes(round_bytes), long: true };
            lanes.take(open, Duration::ZERO, &mut Vec::new());
            let mut accepted = 0;
            while futures_poll(Box::pin(inbox.clients.send(closed(), READ_MAX_BYTES))).await.is_some() {
                accepted += 1;
            }
            assert_eq!(accepted, reads, "{round_bytes}");
        }
    }

    #[tokio::test]
    async fn a_round_knows_how_long_its_clients_have_waited() {
        let (inbox, mut lanes) = Inbox::new();
        inbox.peers.send(closed(), 0).await.unwrap();
        let before = Instant::now();
        let input = Input::ClientBytes { conn: ConnId(1), bytes: vec![0; 100].into() };
        inbox.clients.send(Arrival::Input(input), 100).await.unwrap();
        let (mut arrivals, wait) = (Vec::new(), Duration::from_secs(3600));
        let open = ReadableLanes { peers: true, clients: InputBudget::of_bytes(ROUND_BYTES), long: true };
        lanes.take(open, Duration::ZERO, &mut arrivals);
        let later = Instant::now() + wait;
        assert!((wait..=later - before).contains(&wait_of_clients(&arrivals, later)));
        assert_eq!(wait_of_clients(&arrivals[..1], later), Duration::ZERO, "peers do not count");
    }

    /// Regression: eight lists of 10,000 queues were built in one round, and the other members heard no heartbeat.
    #[tokio::test]
    async fn a_round_takes_one_long_request_and_one_check_but_all_else_that_waits() {
        use holdfast_engine::admin::{AdminAction, ManagementAction, Vhosts};
        let (inbox, mut lanes) = Inbox::new();
        let list = AdminAction::Manage(ManagementAction::Queues { vhosts: Vhosts::All, name: None, counted: true });
        let mut requests = Vec::new();
        for action in [&list, &AdminAction::Health, &AdminAction::Members].repeat(4) {
            let mut request = Box::pin(inbox.admin(AdminRequest { token: None, action: action.clone() }));
            assert!(futures_poll(request.as_mut()).await.is_none());
            requests.push(request);
        }
        // The client of the second list hangs up.
        drop(requests.remove(3));
        let mut round = async |long: bool| {
            inbox.peers.send(closed(), 0).await.unwrap();
            let mut arrivals = Vec::new();
            lanes.take(
                ReadableLanes { peers: true, clients: InputBudget::of_bytes(ROUND_BYTES), long },
                Duration::ZERO,
                &mut arrivals,
            );
            let count = |effort| {
                let is_it =
                    |it: &&Queued| matches!(&it.arrival, Arrival::Admin { body, .. } if body.action.cost() == effort);
                arrivals.iter().filter(is_it).count()
            };
            assert!(arrivals.iter().any(|it| matches!(it.arrival, Arrival::Input(_))), "peers are read in each round");
            [RequestCost::Short, RequestCost::Check, RequestCost::Long].map(count)
        };
        assert_eq!(round(true).await, [4, 1, 1]);
        assert_eq!(round(false).await, [0, 1, 0], "a check does not wait for a list");
        assert_eq!([round(true).await, round(true).await, round(true).await], [[0, 1, 1], [0, 1, 1], [0, 0, 0]]);
    }

    /// The future's result if it is ready now.
    async fn futures_poll<F: Future + Unpin>(mut future: F) -> Option<F::Output> {
        std::future::poll_fn(|context| match std::pin::Pin::new(&mut future).poll(context) {
            std::task::Poll::Ready(out) => std::task::Poll::Ready(Some(out)),
            std::task::Poll::Pending => std::task::Poll::Ready(None),
        })
        .await
    }
}
