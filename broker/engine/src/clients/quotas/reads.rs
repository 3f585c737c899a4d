//! Enforces the quota of bytes read of virtual hosts and users, for all protocols.
//!
//! A reader asks for an allowance, and is charged for what it gets. One that gets none waits in line. Each tick shares
//! the new tokens among the first in the line, and takes back what they have not used by the next tick.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::ids::ConsumerId;
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::Instant;

use super::rate_limits::{Direction, RateLimits};
use crate::clients::Connections;
use crate::clients::connections::connection_info::Endpoint;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::io::kafka_background_jobs::Holder;
use crate::peer_protocol::quotas::Amount;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reader {
    QueueConsumer(ConsumerId),
    StreamConsumer(ConsumerId),
    /// The `basic.get`s and browsers of a connection.
    Gets(ConnId),
    KafkaFetches(ConnId),
}

impl Reader {
    pub(in crate::clients) fn conn(self) -> ConnId {
        match self {
            Self::QueueConsumer(id) | Self::StreamConsumer(id) => ConnId(id.channel.session.conn),
            Self::Gets(conn) | Self::KafkaFetches(conn) => conn,
        }
    }

    /// Reading a stream frees nothing.
    fn drains_queues(self) -> bool {
        matches!(self, Self::QueueConsumer(_) | Self::Gets(_))
    }
}

struct Waiting {
    reader: Reader,
    holder: Holder,
    /// About the least that it can read at a time.
    message_bytes: u64,
}

/// Bytes that are kept for one reader until the next tick.
struct Reservation {
    holder: Holder,
    bytes: u64,
    /// The part that it has not asked a queue for yet.
    unspent: u64,
}

pub(crate) struct ReadQuotas {
    pub(super) rates: RateLimits,
    line: VecDeque<Waiting>,
    in_line: BTreeSet<Reader>,
    reservations: BTreeMap<Reader, Reservation>,
    /// Queues are read without a limit meanwhile, since that may end the alarm.
    has_alarm: bool,
    /// Whether consumers may have credit from a time with a higher limit, or without one.
    has_stale_credit: bool,
}

impl Default for ReadQuotas {
    fn default() -> Self {
        Self {
            rates: RateLimits::new(Direction::Read),
            line: VecDeque::new(),
            in_line: BTreeSet::new(),
            reservations: BTreeMap::new(),
            has_alarm: false,
            has_stale_credit: false,
        }
    }
}

impl ReadQuotas {
    /// While this is false, read quotas cost nothing else.
    #[inline]
    pub(crate) fn is_in_use(&self) -> bool {
        !self.rates.is_empty() || !self.line.is_empty() || !self.reservations.is_empty()
    }

    pub(super) fn follow(&mut self, meta: &MetaMachine, now: Instant) {
        self.has_stale_credit |= self.rates.follow(meta, now);
    }

    /// The bytes a second that apply to this reader now.
    #[inline]
    pub(crate) fn limit_of(&self, reader: Reader, endpoint: &Endpoint) -> Option<u64> {
        if self.rates.is_empty() || !endpoint.caller.has_read_quota() || (self.has_alarm && reader.drains_queues()) {
            return None;
        }
        self.rates.bytes_per_second(endpoint.owner())
    }

    /// How many bytes the reader may get now. The last message may exceed them. With 0, it is resumed in its turn.
    pub(crate) fn allowance(&mut self, reader: Reader, endpoint: &Endpoint, message_bytes: u64) -> u64 {
        if self.limit_of(reader, endpoint).is_none() {
            return u64::MAX;
        }
        let own = self.reservations.get(&reader).map_or(0, |it| it.unspent);
        let bytes = self.rates.allowance(endpoint.owner()).bytes.saturating_add(own);
        if bytes == 0 && self.in_line.insert(reader) {
            self.line.push_back(Waiting { reader, holder: endpoint.owner().into(), message_bytes });
        }
        bytes
    }

    /// Keeps bytes from other readers while a queue is asked for them.
    pub(in crate::clients) fn expect(&mut self, reader: Reader, endpoint: &Endpoint, bytes: u64) {
        if self.limit_of(reader, endpoint).is_none() {
            return;
        }
        let owner = endpoint.owner();
        let new = || Reservation { holder: owner.into(), bytes: 0, unspent: 0 };
        let reservation = self.reservations.entry(reader).or_insert_with(new);
        let more = bytes.saturating_sub(reservation.unspent);
        reservation.unspent = reservation.unspent.saturating_sub(bytes);
        reservation.bytes += more;
        self.rates.reserve(owner, more);
    }

    fn charge(&mut self, reader: Reader, endpoint: &Endpoint, bytes: u64) {
        if self.limit_of(reader, endpoint).is_none() {
            return;
        }
        self.rates.charge(endpoint.owner(), Amount { messages: 0, bytes });
        if let Some(reservation) = self.reservations.get_mut(&reader) {
            let covered = reservation.bytes.min(bytes);
            reservation.bytes -= covered;
            reservation.unspent = reservation.unspent.min(reservation.bytes);
            self.rates.release(endpoint.owner(), covered);
        }
    }

    pub(in crate::clients) fn waiting_connections(&self) -> BTreeSet<ConnId> {
        self.in_line.iter().map(|reader| reader.conn()).collect()
    }

    pub(in crate::clients) fn take_stale_credit(&mut self) -> bool {
        std::mem::take(&mut self.has_stale_credit)
    }

    /// Returns the readers that may go on.
    pub(in crate::clients) fn tick(
        &mut self,
        exists: impl Fn(Reader) -> bool,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Vec<Reader> {
        let alarms = &cluster.alarms;
        let has_alarm = alarms.cluster.any() || alarms.cluster.transient || alarms.transient_full;
        self.has_stale_credit |= std::mem::replace(&mut self.has_alarm, has_alarm) && !has_alarm;
        for Reservation { holder, bytes, .. } in std::mem::take(&mut self.reservations).into_values() {
            self.rates.release(holder.owner(), bytes);
        }
        self.line.iter().for_each(|waiting| self.rates.warn(waiting.holder.owner(), cx));
        self.rates.tick(cluster, cx);
        let (line, mut resumed) = (std::mem::take(&mut self.line), Vec::new());
        for (remaining, waiting) in (1..=line.len() as u64).rev().zip(line) {
            if !exists(waiting.reader) {
                self.in_line.remove(&waiting.reader);
            } else if self.give_turn(&waiting, remaining) {
                self.in_line.remove(&waiting.reader);
                resumed.push(waiting.reader);
            } else {
                self.line.push_back(waiting);
            }
        }
        resumed
    }

    /// Returns false if the reader must wait longer. `remaining` readers share what is left, with this one.
    fn give_turn(&mut self, Waiting { reader, holder, message_bytes }: &Waiting, remaining: u64) -> bool {
        let owner = holder.owner();
        if (self.has_alarm && reader.drains_queues()) || self.rates.bytes_per_second(owner).is_none() {
            return true;
        }
        let tokens @ 1.. = self.rates.allowance(owner).bytes else { return false };
        let bytes = tokens.div_ceil(remaining).max(*message_bytes);
        self.rates.reserve(owner, bytes);
        self.reservations.insert(*reader, Reservation { holder: holder.clone(), bytes, unspent: bytes });
        true
    }
}

/// [`ReadQuotas::allowance`] for a Kafka connection, whose next batch or message has this size.
#[inline]
pub(crate) fn fetch_allowance(conn: ConnId, next_bytes: u64, connections: &mut Connections) -> u64 {
    let reader = Reader::KafkaFetches(conn);
    with_quota(reader, connections).map_or(u64::MAX, |(reads, endpoint)| reads.allowance(reader, endpoint, next_bytes))
}

/// Whether a `basic.get` or a browser may ask its queue now.
pub(in crate::clients) fn admit_get(conn: ConnId, connections: &mut Connections) -> bool {
    let reader = Reader::Gets(conn);
    let Some((reads, endpoint)) = with_quota(reader, connections) else { return true };
    let is_admitted = reads.allowance(reader, endpoint, endpoint.last_got_bytes) > 0;
    if is_admitted {
        reads.expect(reader, endpoint, endpoint.last_got_bytes);
    }
    is_admitted
}

#[inline]
pub(crate) fn charge_read(reader: Reader, bytes: u64, connections: &mut Connections) {
    if let Some((reads, endpoint)) = with_quota(reader, connections) {
        reads.charge(reader, endpoint, bytes);
        if let Reader::Gets(_) = reader {
            endpoint.last_got_bytes = bytes;
        }
    }
}

#[inline]
fn with_quota(reader: Reader, connections: &mut Connections) -> Option<(&mut ReadQuotas, &mut Endpoint)> {
    let Connections { reads, connected, raw, .. } = connections;
    let endpoint = match reader {
        _ if reads.rates.is_empty() => return None,
        Reader::KafkaFetches(conn) => &mut raw.get_mut(conn)?.endpoint,
        _ => &mut connected.get_mut(&reader.conn())?.endpoint,
    };
    Some((reads, endpoint))
}
