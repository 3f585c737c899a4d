//! Enforces the rate and storage quotas of virtual hosts and users, for all protocols.
//!
//! A publish asks for a [`Verdict`], and is charged once it is accepted. Connections that must wait are served in round
//! robin (`dispatch/resume_throttled_connections.rs`).
//!
//! | file | holds |
//! |---|---|
//! | `rate_limits`, `token_bucket` | the accounts of the rates; how members share one |
//! | `reads` | the quota of bytes read, and the readers that wait for it |
//! | `storage`, `consumer_storage_overdraft` | stored bytes; how far workers may exceed them |
//! | `admission`, `throttled_publish_queue` | what happens to a session's request; the requests that wait |
//! | `room_for_messages` | requests wait likewise for disk space, and for full transient queues |
//! | `rejection` | how a client is told of a full virtual host |
//! | `flush_publishes_on_shutdown` | what waits when all clients must leave |
//! | `non_amqp_throttling` | waiting for connections without a session |

pub(super) mod admission;
mod consumer_storage_overdraft;
mod flush_publishes_on_shutdown;
mod non_amqp_throttling;
mod rate_limits;
pub(crate) mod reads;
mod rejection;
pub(super) mod room_for_messages;
mod storage;
pub(super) mod throttled_publish_queue;
mod token_bucket;

use std::collections::{BTreeMap, VecDeque};

use holdfast_machines::ids::MemberId;
use holdfast_machines::queue::QueueMachine;
use holdfast_machines::tenant_memory_accounts::Owner;
use holdfast_machines::time::{Duration, Instant};

use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::io::{ConnId, Severity};
use crate::peer_protocol::quotas::{Amount, QuotaMessage};
use crate::stats::QuotaUse;
use flush_publishes_on_shutdown::ShutdownFlush;
use non_amqp_throttling::ThrottleTicket;
use rate_limits::RateLimits;
use reads::ReadQuotas;
use storage::StorageQuotas;

const WARN_EVERY: Duration = Duration::from_secs(60);
const UNLIMITED: Amount = Amount { messages: u64::MAX, bytes: u64::MAX };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// So much may be published now. The last message may exceed it.
    Allowed(Amount),
    Wait,
    /// The virtual host has reached its storage quota.
    Full,
}

/// How a waiting connection has used its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SlotOutcome {
    /// It wants another one.
    Taken,
    /// It can do nothing before the next tick.
    Missed,
    /// Nothing of it waits any more.
    Last,
}

#[derive(Default)]
pub(crate) struct Quotas {
    rates: RateLimits,
    storage: StorageQuotas,
    flushing: ShutdownFlush,
    /// The connections that wait, in the order of their turns.
    pub(super) waiting: VecDeque<ConnId>,
    tickets: BTreeMap<ConnId, ThrottleTicket>,
    /// Whether the metadata may have other quotas.
    is_outdated: bool,
}

impl Quotas {
    /// While this is false, quotas cost nothing else.
    #[inline]
    pub(crate) fn is_in_use(&self) -> bool {
        !self.rates.is_empty() || !self.storage.is_empty() || !self.waiting.is_empty() || !self.tickets.is_empty()
    }

    pub(crate) fn outdate(&mut self) {
        self.is_outdated = true;
    }

    /// Called before clients are served, so that one look at the metadata covers all changes of a round.
    pub(crate) fn follow_metadata(&mut self, reads: &mut ReadQuotas, cluster: &Cluster, cx: &Cx) {
        if std::mem::take(&mut self.is_outdated)
            && let Some(meta) = cluster.metadata()
        {
            self.rates.follow(meta, cx.now);
            self.storage.follow(meta);
            reads.follow(meta, cx.now);
        }
    }

    fn applies_to(&self, owner: Owner<'_>) -> bool {
        self.verdict(owner) != Verdict::Allowed(UNLIMITED)
    }

    /// Called before a session gets bytes. Under a quota, most of a burst will wait, and is smaller while undecoded.
    #[inline]
    pub(crate) fn expect_input(&self, conn: ConnId, connections: &mut Connections) {
        if self.is_in_use()
            && let Some(client) = connections.connected.get_mut(&conn)
            && self.applies_to(client.endpoint.owner())
        {
            client.session.decode_lazily();
        }
    }

    fn verdict(&self, owner: Owner<'_>) -> Verdict {
        self.storage.allowance(owner.vhost).map_or(Verdict::Full, |capacity| self.verdict_with(capacity, owner))
    }

    fn verdict_with(&self, capacity: u64, owner: Owner<'_>) -> Verdict {
        let Amount { messages, bytes } = if self.flushing.is_on() { UNLIMITED } else { self.rates.allowance(owner) };
        let bytes = bytes.min(capacity);
        if messages == 0 || bytes == 0 { Verdict::Wait } else { Verdict::Allowed(Amount { messages, bytes }) }
    }

    /// Rates count a message once, and storage once for each of its queues.
    pub(super) fn charge(&mut self, owner: Owner<'_>, amount: Amount, queues: usize) {
        if !self.flushing.is_on() {
            self.rates.charge(owner, amount);
        }
        self.storage.charge(owner.vhost, amount.bytes * queues as u64);
    }

    /// Why a publish is rejected, if the virtual host is full.
    pub(crate) fn rejection(&mut self, vhost: &str, cx: &mut Cx) -> Option<String> {
        self.storage.warn(vhost, cx);
        self.storage.why_full(vhost)
    }

    fn enqueue(&mut self, conn: ConnId, owner: Owner<'_>, cx: &mut Cx) {
        self.waiting.push_back(conn);
        self.rates.warn(owner, cx);
    }

    pub(crate) fn receive(&mut self, from: MemberId, message: QuotaMessage, reads: &mut ReadQuotas, cx: &Cx) {
        match message {
            QuotaMessage::Wanted { per_second } => self.rates.wanted.receive(from, per_second, cx.now),
            QuotaMessage::Published { lately } => self.rates.used.receive(from, lately, cx.now),
            QuotaMessage::Stored { bytes } => self.storage.sizes.extend(bytes),
            QuotaMessage::ReadsWanted { per_second } => reads.rates.wanted.receive(from, per_second, cx.now),
            QuotaMessage::Read { lately } => reads.rates.used.receive(from, lately, cx.now),
        }
    }

    pub(super) fn tick(
        &mut self,
        transient: &QueueMachine,
        connections: &mut Connections,
        commands: &Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        self.rates.tick(cluster, cx);
        self.drop_abandoned_tickets(cx.now);
        for vhost in self.storage.tick(transient, commands, cluster, cx) {
            let clients = connections.connected.awake_mut().filter(|(_, client)| client.endpoint.vhost == vhost);
            clients.for_each(|(_, client)| client.spare_open_transactions());
        }
    }

    /// As its leader has told it. Only known in a virtual host with a storage quota.
    pub(crate) fn stored_bytes_of(&self, queue: holdfast_machines::ids::QueueId) -> u64 {
        self.storage.sizes.get(&queue).copied().unwrap_or(0)
    }

    pub(crate) fn storage_uses(&self) -> impl Iterator<Item = QuotaUse> {
        self.storage.uses()
    }

    pub(crate) fn uses(&self, reads: &ReadQuotas) -> Vec<QuotaUse> {
        let mut uses: Vec<QuotaUse> = self.storage.uses().chain(self.rates.uses()).chain(reads.rates.uses()).collect();
        uses.sort_by(|one, other| one.tenant.cmp(&other.tenant));
        uses
    }
}

fn broadcast(message: &QuotaMessage, cluster: &mut Cluster, cx: &mut Cx) {
    let others = cluster.network.peers.iter().filter(|(_, peer)| !peer.suspected);
    for member in others.map(|(member, _)| member).collect::<Vec<_>>() {
        cluster.network.send(member, PeerMessage::Quota(message.clone()), cx);
    }
}

/// A line of the log that is not repeated too often.
#[derive(Default)]
struct Warning {
    next: Instant,
}

impl Warning {
    fn log(&mut self, text: impl FnOnce() -> String, cx: &mut Cx) {
        if cx.now >= self.next {
            self.next = cx.now + WARN_EVERY;
            cx.event(Severity::Warning, text());
        }
    }
}
