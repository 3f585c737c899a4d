//! Charges the memory of each connection to its user and virtual host, and limits the total of all connections.
//!
//! The limits of one connection multiply by the number of connections, so all of them together have a limit too: half
//! of the memory watermark.
//!
//! That limit applies only while memory is short, and to those who hold most. They get no new connections, and lose
//! their largest ones if they still grow.

use std::cmp::Reverse;

use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner};
use holdfast_machines::time::{Duration, Instant};

use crate::clients::Connections;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::session_state::Client;
use crate::cx::Cx;
use crate::io::{ConnId, Memory, Severity};

/// An idle connection with its task and socket, and an idle channel.
const CONNECTION_BYTES: u64 = 15 << 10;
const CHANNEL_BYTES: u64 = 1 << 10;
/// Buffers are charged in these units, so that a quiet connection causes no bookkeeping.
const UNIT_BYTES: u64 = 4 << 10;
/// Input counts twice up to this size, since the buffer that it was read into is kept for a while too.
const READ_BUFFER_BYTES: u64 = 256 << 10;
/// Smaller growth waits for the next tick.
const SUDDEN_BYTES: u64 = 256 << 10;
const MIN_LIMIT_BYTES: u64 = 16 << 20;
/// When memory counts as short, in sixteenths of the watermark.
const SLOWS_ABOVE: u64 = 8;
const REFUSES_ABOVE: u64 = 16;
const CLOSES_ABOVE: u64 = 17;
const CLOSES_MORE_ABOVE: u64 = 18;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemoryCharge {
    /// The connection itself, its channels, consumers, subscriptions and temporary objects.
    pub(crate) lasting: u64,
    pub(crate) input: u64,
    pub(crate) output: u64,
}

impl MemoryCharge {
    const OF_SOCKET: Self = Self { lasting: CONNECTION_BYTES, input: 0, output: 0 };

    fn sum(self) -> u64 {
        self.lasting + self.input + self.input.min(READ_BUFFER_BYTES) + self.output
    }
}

impl Endpoint {
    /// Connections that have not logged in have one owner together.
    pub(crate) fn owner(&self) -> Owner<'_> {
        if self.is_admitted { Owner { vhost: &self.vhost, user: &self.identity.name } } else { Owner::default() }
    }
}

impl Client {
    fn lasting_bytes(&self) -> u64 {
        let properties = self.session.client_properties().map_or(0, |table| table.as_bytes().len());
        let channels = self.session.channel_count() as u64 * CHANNEL_BYTES;
        let decisions = self.endpoint.identity.delegation().map_or(0, |it| it.bytes());
        let of_adapter = self.session.adapter().map_or(0, |adapter| adapter.lasting_bytes());
        let of_engine = self.short_lived.bytes() + self.partial_routes.bytes();
        CONNECTION_BYTES + channels + (properties + decisions + of_adapter + of_engine) as u64
    }

    fn output_bytes(&self) -> u64 {
        self.backlog() + self.session.held_delivery_bytes() as u64
    }
}

#[derive(Default)]
pub(crate) struct MemoryCharges {
    all: MemoryAccounts,
    output: MemoryAccounts,
    /// Counts each admitted connection as 1.
    connections: MemoryAccounts,
    memory: Memory,
    /// The total when the memory was last measured.
    measured_at: u64,
    logged_at: Option<Instant>,
}

impl MemoryCharges {
    pub(crate) fn memory_seen(&mut self, memory: Memory) {
        // People lower the watermark to stop publishers. That must not close connections.
        let by_default = if memory.high_watermark_bytes > 0 { memory.limit_bytes / 10 * 6 } else { 0 };
        self.memory = Memory { high_watermark_bytes: memory.high_watermark_bytes.max(by_default), ..memory };
        self.measured_at = self.all.total();
    }

    fn limit(&self) -> u64 {
        match self.memory.high_watermark_bytes {
            0 => u64::MAX / 2,
            watermark => (watermark / 2).max(MIN_LIMIT_BYTES),
        }
    }

    /// Adds what was charged and released since the memory was measured.
    fn uses_more_than(&self, sixteenths: u64) -> bool {
        let used = (self.memory.used_bytes + self.all.total()).saturating_sub(self.measured_at);
        used > (self.memory.high_watermark_bytes / 16).saturating_mul(sixteenths)
    }

    /// Whether the client must read what waits for it before it gets anything more.
    pub(in crate::clients) fn has_too_much_output(&self, endpoint: &Endpoint) -> bool {
        let limit = self.limit() / 4;
        self.output.total() > limit
            && self.uses_more_than(SLOWS_ABOVE)
            && self.output.shares(endpoint.owner()).of_user > 0
            && !self.output.admits(endpoint.owner(), 1, limit)
    }

    /// Whether connections must be closed, after this one has grown.
    fn is_exceeded(&self, by: &Endpoint) -> bool {
        let (limit, total) = (self.limit(), self.all.total());
        // Those that have not logged in give way first, since a flood of them is quicker than the measurements.
        let allowed = match by.is_admitted {
            false => limit / 4,
            true if self.uses_more_than(CLOSES_MORE_ABOVE) => limit - limit / 4,
            true => limit + limit / 8,
        };
        total > limit / 4
            && self.uses_more_than(CLOSES_ABOVE)
            && (self.all.shares(by.owner()).of_user > allowed || total > limit + limit / 2)
    }

    fn set(&mut self, endpoint: &mut Endpoint, new: MemoryCharge) {
        let old = std::mem::replace(&mut endpoint.charge, new);
        for (ledger, old, new) in [(&mut self.all, old.sum(), new.sum()), (&mut self.output, old.output, new.output)] {
            match new.checked_sub(old) {
                Some(more) => ledger.charge(endpoint.owner(), more),
                None => ledger.release(endpoint.owner(), old - new),
            }
        }
    }

    /// Returns whether connections must be closed.
    fn update(&mut self, client: &mut Client) -> bool {
        // The largest message must reach its one client, also on a small member.
        let counted = |bytes: u64| bytes.min(self.limit() / 2) / UNIT_BYTES * UNIT_BYTES;
        let (input, output) = (
            counted((client.session.input_bytes() + client.wait_queue.bytes()) as u64),
            counted(client.output_bytes()),
        );
        let charge = MemoryCharge { lasting: client.lasting_bytes(), input, output };
        self.set(&mut client.endpoint, charge);
        self.is_exceeded(&client.endpoint)
    }

    /// Called in each round in which the client has done something. Returns whether connections must be closed.
    pub(in crate::clients) fn update_if_grown(&mut self, client: &mut Client) -> bool {
        let known = client.endpoint.charge;
        let has_grown = client.lasting_bytes() > known.lasting
            || client.output_bytes() > known.output + SUDDEN_BYTES
            || (!client.endpoint.is_admitted
                && ((client.session.input_bytes() + client.wait_queue.bytes()) as u64) > known.input + UNIT_BYTES);
        has_grown && self.update(client)
    }

    /// Refusals are logged once in ten seconds.
    fn log(&mut self, text: String, cx: &mut Cx) {
        if self.logged_at.is_none_or(|at| cx.now.since(at) >= Duration::from_secs(10)) {
            self.logged_at = Some(cx.now);
            cx.event(Severity::Warning, text);
        }
    }
}

fn with_charges(connections: &mut Connections, conn: ConnId) -> Option<(&mut Endpoint, &mut MemoryCharges)> {
    let endpoint = match connections.connected.get_mut(&conn) {
        Some(client) => &mut client.endpoint,
        None => &mut connections.raw.get_mut(conn)?.endpoint,
    };
    Some((endpoint, &mut connections.charges))
}

/// The reason why a client that may enter its virtual host finds no space in memory.
pub(in crate::clients) fn lack_of_memory(connections: &mut Connections, conn: ConnId, cx: &mut Cx) -> Option<String> {
    let (endpoint, charges) = with_charges(connections, conn).filter(|(it, _)| it.caller.is_limited())?;
    let owner @ Owner { vhost, user } = Owner { vhost: &endpoint.vhost, user: &endpoint.identity.name };
    if !charges.uses_more_than(REFUSES_ABOVE) || charges.all.admits(owner, CONNECTION_BYTES, charges.limit()) {
        return None;
    }
    let held = charges.all.shares(owner).of_vhost >> 20;
    let why =
        format!("memory is short, and the connections of this vhost hold {held} MiB: close some, or their channels");
    charges.log(format!("a connection of {user:?} to vhost {vhost:?} is refused: {why}"), cx);
    Some(format!("connection refused: {why}"))
}

/// At the limit of connections, closes the newest one of an owner with more than twice as many as the client's
/// would have. Returns whether it has.
pub(in crate::clients) fn evict_for(connections: &mut Connections, conn: ConnId, cx: &mut Cx) -> bool {
    let counts = &connections.charges.connections;
    let Some((endpoint, largest)) = connections.endpoint(conn).zip(counts.largest()) else { return false };
    let own = counts.shares(Owner { vhost: &endpoint.vhost, user: &endpoint.identity.name });
    let (own, other) = match largest.vhost == endpoint.vhost {
        true => (own.of_user, counts.shares(largest).of_user),
        false => (own.of_vhost, counts.shares(largest).of_vhost),
    };
    if other <= 2 * (own + 1) {
        return false;
    }
    let its = connections.open_endpoints().filter(|(_, it)| it.caller.is_limited() && it.owner() == largest);
    let Some(newest) = its.map(|(conn, _)| conn).max() else { return false };
    let why = "the member's connection limit is reached, and this user has the most connections";
    connections.charges.log(format!("closing a connection of {}: {why}", described(largest)), cx);
    connections.close_client(newest, why, cx);
    true
}

/// From now on, the connection counts for its user and virtual host.
pub(in crate::clients) fn admit(connections: &mut Connections, conn: ConnId) {
    let Some((endpoint, charges)) = with_charges(connections, conn).filter(|(it, _)| !it.is_admitted) else { return };
    charges.set(endpoint, MemoryCharge::default());
    endpoint.is_admitted = true;
    charges.set(endpoint, MemoryCharge::OF_SOCKET);
    charges.connections.charge(endpoint.owner(), endpoint.caller.is_limited().into());
}

/// Called before a connection is forgotten.
pub(in crate::clients) fn release_charge(connections: &mut Connections, conn: ConnId) {
    let Some((endpoint, charges)) = with_charges(connections, conn) else { return };
    charges.set(endpoint, MemoryCharge::default());
    charges.connections.release(endpoint.owner(), (endpoint.is_admitted && endpoint.caller.is_limited()).into());
}

/// Sessions that rest keep their charges. Returns whether connections must be closed.
pub(in crate::clients) fn update_charges(connections: &mut Connections) -> bool {
    connections
        .connected
        .awake_mut()
        .fold(false, |is_exceeded, (_, client)| connections.charges.update(client) | is_exceeded)
}

/// The connections to close when the limit is exceeded, with the reason.
pub(in crate::clients) fn over_limit(connections: &mut Connections, cx: &mut Cx) -> (Vec<ConnId>, &'static str) {
    let why = "memory is short, and this user's connections hold most of it: use fewer connections and channels, \
                   and read what the broker sends";
    let sizes =
        connections.endpoints().filter(|(_, it)| it.caller.is_limited()).map(|(conn, it)| (conn, it, it.charge.sum()));
    let charges = &connections.charges;
    let has_crowd = charges.all.shares(Owner::default()).of_user > charges.limit() / 4;
    let sizes = sizes.filter(|(_, it, _)| !(has_crowd && it.is_admitted));
    let conns = largest_holders(sizes, connections.charges.limit() / 8);
    if let Some(first) = conns.first().and_then(|conn| connections.endpoint(*conn)) {
        connections.charges.log(format!("closing connections of {}: {why}", described(first.owner())), cx);
    }
    (conns, why)
}

pub(crate) fn accounts_of(connections: &Connections, part: fn(MemoryCharge) -> u64) -> MemoryAccounts {
    let mut ledger = MemoryAccounts::default();
    connections.endpoints().for_each(|(_, endpoint)| ledger.charge(endpoint.owner(), part(endpoint.charge)));
    ledger
}

/// A message counts twice: its gateway keeps it for a resend, and it is in a log entry or a frame.
pub(crate) fn unconfirmed_by_owner(connections: &Connections) -> MemoryAccounts {
    let mut ledger = MemoryAccounts::default();
    connections
        .all()
        .for_each(|(_, client)| ledger.charge(client.endpoint.owner(), 2 * client.unconfirmed_bytes as u64));
    ledger
}

fn described(Owner { vhost, user }: Owner<'_>) -> String {
    if vhost.is_empty() { "clients that have not logged in".to_owned() } else { format!("{user:?} in vhost {vhost:?}") }
}

/// The connections that give way to free `wanted` bytes: those of the largest virtual host first, within it those of the
/// largest user, and of these the largest.
pub(super) fn largest_holders<'a>(
    sizes: impl Iterator<Item = (ConnId, &'a Endpoint, u64)>,
    mut wanted: u64,
) -> Vec<ConnId> {
    let (mut all, mut ledger) = (Vec::from_iter(sizes.filter(|(.., bytes)| *bytes > 0)), MemoryAccounts::default());
    all.iter().for_each(|(_, endpoint, bytes)| ledger.charge(endpoint.owner(), *bytes));
    all.sort_by_cached_key(|(_, endpoint, bytes)| {
        let shares = ledger.shares(endpoint.owner());
        Reverse((shares.of_vhost, shares.of_user, *bytes))
    });
    let mut chosen = Vec::new();
    for (conn, _, bytes) in all {
        if wanted == 0 {
            break;
        }
        wanted = wanted.saturating_sub(bytes);
        chosen.push(conn);
    }
    chosen
}
