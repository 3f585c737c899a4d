//! Checks a client's request against the rate and storage quotas, and decides whether the request proceeds, waits or is
//! rejected.
//!
//! In a full virtual host, a publish without [headroom](super::consumer_storage_overdraft) is rejected if its client can be told so and go
//! on. Other publishes are blocked, unless they are in the way of what could free capacity.

use holdfast_machines::tenant_memory_accounts::Owner;
use holdfast_session::mqtt_engine_calls::{MqttCall, Retain};
use holdfast_session::{Call, Request};

use super::consumer_storage_overdraft::{StorageDemand, WorkerPublish};
use super::flush_publishes_on_shutdown::MAX_FLUSHED_BYTES;
use super::room_for_messages::Shortage;
use super::throttled_publish_queue::{KnownShortage, bytes_of, message_bytes};
use super::{SlotOutcome, Verdict};
use crate::clients::connections::session_state::Client;
use crate::clients::{Connections, Publishers};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::quotas::Amount;

/// What lets a request pass.
#[derive(Clone, Copy)]
enum Budget {
    Quota,
    Headroom { bytes: u64 },
    Flush { bytes: usize },
}

enum Decision {
    Pass(Budget),
    Wait,
    Block,
    Reject,
    Hold(Shortage),
}

impl Decision {
    fn shortage(&self) -> Option<Shortage> {
        if let Self::Hold(shortage) = self { Some(*shortage) } else { None }
    }
}

/// One connection before the quotas.
pub(in crate::clients) struct QuotaAdmission<'a> {
    pub(in crate::clients) conn: ConnId,
    pub(in crate::clients) publishers: &'a mut Publishers,
    pub(in crate::clients) connections: &'a mut Connections,
    pub(in crate::clients) cluster: &'a Cluster,
    pub(in crate::clients) cx: &'a mut Cx,
}

impl QuotaAdmission<'_> {
    /// Returns a new request if it is to be carried out now.
    pub(in crate::clients) fn arrive(&mut self, request: Request) -> Option<Request> {
        // A burst may have come together with the login.
        if let Request::OpenVhost { vhost } = &request
            && let Some(client) = self.connections.connected.get_mut(&self.conn)
            && self.publishers.quotas.applies_to(Owner { vhost: vhost.as_str(), user: &client.endpoint.identity.name })
        {
            client.session.decode_lazily();
        }
        let client = self.connections.connected.get(&self.conn)?;
        match if client.wait_queue.holds_back(&request) { Decision::Wait } else { self.decide(&request, client) } {
            Decision::Pass(budget) => return self.pass(request, budget),
            Decision::Reject => self.reject(request),
            Decision::Wait | Decision::Block | Decision::Hold(_) => self.enqueue(request),
        }
        None
    }

    /// Returns a request of the line that is to be carried out now, or else how the turn ends.
    pub(in crate::clients) fn use_slot(&mut self) -> Result<Request, SlotOutcome> {
        let client =
            self.connections.connected.get(&self.conn).filter(|it| !it.has_ended()).ok_or(SlotOutcome::Last)?;
        let first = client.wait_queue.first().ok_or(SlotOutcome::Last)?;
        let revision = self.cluster.disk_owner.revision();
        if client.wait_queue.shortage.is_some_and(|known| known.revision == revision) {
            return Err(SlotOutcome::Missed);
        }
        let decision = if client.has_too_many_copies() { Decision::Wait } else { self.decide(first, client) };
        let Client { wait_queue, endpoint, .. } =
            self.connections.connected.get_mut(&self.conn).ok_or(SlotOutcome::Last)?;
        let was_blocked = std::mem::replace(&mut wait_queue.is_blocked, matches!(decision, Decision::Block));
        if was_blocked != wait_queue.is_blocked {
            self.publishers.quotas.storage.warn(&endpoint.vhost, self.cx);
            self.connections.touched.insert(self.conn);
        }
        let (reason_before, shortage) = (wait_queue.why_blocked(), decision.shortage());
        wait_queue.shortage = shortage.map(|shortage| KnownShortage { shortage, revision });
        if reason_before != wait_queue.why_blocked() {
            self.connections.touched.insert(self.conn);
        }
        if self.publishers.quotas.flushing.is_on() {
            wait_queue.flushed_at = Some(self.cx.now);
        }
        match decision {
            Decision::Hold(Shortage::TransientQueues(group)) => {
                self.connections.published_to_transient(self.conn, group, self.cluster);
                Err(SlotOutcome::Missed)
            }
            Decision::Wait | Decision::Hold(_) => Err(SlotOutcome::Missed),
            Decision::Block => {
                wait_queue.blocked_since.get_or_insert(self.cx.now);
                Err(SlotOutcome::Missed)
            }
            Decision::Pass(budget) => {
                wait_queue.pop().and_then(|request| self.pass(request, budget)).ok_or(SlotOutcome::Last)
            }
            Decision::Reject => {
                wait_queue.pop().into_iter().for_each(|request| self.reject(request));
                Err(SlotOutcome::Taken)
            }
        }
    }

    fn decide(&self, request: &Request, client: &Client) -> Decision {
        if message_bytes(request) == 0 {
            return Decision::Pass(Budget::Quota);
        }
        match self.decide_by_quotas(request, client) {
            Decision::Pass(budget) => self.shortage(request, client).map_or(Decision::Pass(budget), Decision::Hold),
            decision => decision,
        }
    }

    fn decide_by_quotas(&self, request: &Request, client: &Client) -> Decision {
        let (verdict, budget) = self.verdict(request, client);
        let may_flush = self.publishers.quotas.flushing.is_on() && client.wait_queue.flushed_bytes < MAX_FLUSHED_BYTES;
        match (verdict, request) {
            (Verdict::Allowed(_), _) => Decision::Pass(budget),
            (_, Request::Publish(publish)) if may_flush && !client.gets_nack(request) => {
                Decision::Pass(Budget::Flush { bytes: bytes_of(publish) })
            }
            (Verdict::Wait, _) => Decision::Wait,
            // A link may have acknowledged the message at its source already.
            (Verdict::Full, _) if client.endpoint.caller.is_link() => Decision::Block,
            (Verdict::Full, Request::Publish(publish)) => {
                let session = &client.session;
                let takes_nack = publish.confirm && (session.has_own_channels() || session.needs().individual_results);
                if takes_nack || client.is_blocked_by_wait_queue(self.cx.now) {
                    Decision::Reject
                } else {
                    Decision::Block
                }
            }
            (Verdict::Full, _) => Decision::Reject,
        }
    }

    fn verdict(&self, request: &Request, client: &Client) -> (Verdict, Budget) {
        let (quotas, owner) = (&self.publishers.quotas, client.endpoint.owner());
        let verdict = quotas.verdict(owner);
        if verdict != Verdict::Full {
            return (verdict, Budget::Quota);
        }
        let Some(demand) = self.demand(request, client) else {
            return (quotas.verdict_with(u64::MAX, owner), Budget::Quota);
        };
        let work = self.cluster.metadata().and_then(|meta| WorkerPublish::of(demand, client, self.connections, meta));
        let headroom = work.and_then(|work| quotas.storage.headroom(owner.vhost, work));
        let verdict = headroom.map_or(Verdict::Full, |bytes| quotas.verdict_with(bytes, owner));
        (verdict, Budget::Headroom { bytes: demand.bytes() })
    }

    /// `None` if the request needs no free space.
    fn demand(&self, request: &Request, client: &Client) -> Option<StorageDemand> {
        let (body_bytes, queues) = match request {
            Request::Publish(publish) => (publish.body.len(), self.targets_of(publish).len()),
            Request::Call { call: Call::Mqtt(call), .. } => {
                let MqttCall::Retain(batch) = &**call else { return None };
                (batch.first().filter(|it| !is_deletion(it))?.message.body.len(), 1)
            }
            // Routing a large commit takes several rounds, so its copies show only at the next count.
            Request::Call { call: Call::CommitTx { publishes, .. }, .. } if client.wait_queue.spared_bytes == 0 => {
                (publishes.iter().map(|it| it.body.len().max(1)).sum(), 1)
            }
            _ => return None,
        };
        (queues > 0).then_some(StorageDemand { body_bytes: body_bytes as u64, queues: queues as u64 })
    }

    fn pass(&mut self, mut request: Request, budget: Budget) -> Option<Request> {
        if message_bytes(&request) == 0 {
            return Some(request);
        }
        let Client { wait_queue, endpoint, .. } = self.connections.connected.get_mut(&self.conn)?;
        wait_queue.blocked_since = None;
        wait_queue.flushed_at =
            wait_queue.flushed_at.filter(|_| self.publishers.quotas.flushing.is_on()).and(Some(self.cx.now));
        match budget {
            Budget::Quota => {}
            Budget::Headroom { bytes } => wait_queue.advanced_bytes += bytes,
            Budget::Flush { bytes } => wait_queue.flushed_bytes += bytes,
        }
        let Request::Call { call, .. } = &mut request else { return Some(request) };
        if let Call::CommitTx { publishes, .. } = call {
            wait_queue.spared_bytes = wait_queue.spared_bytes.saturating_sub(publishes.iter().map(bytes_of).sum());
        } else if let Call::Mqtt(call) = call
            && let MqttCall::Retain(batch) = &mut **call
        {
            // The session asks again for the rest. Rates are charged when it routes these messages, which it does next.
            batch.truncate(match self.publishers.quotas.verdict(endpoint.owner()) {
                Verdict::Allowed(allowed) => fitting(batch, allowed),
                Verdict::Wait | Verdict::Full => batch.iter().take_while(|it| is_deletion(it)).count().max(1),
            });
            let bytes = batch.iter().map(|it| it.message.size_bytes() as u64).sum();
            self.publishers.quotas.storage.charge(&endpoint.vhost, bytes);
        }
        Some(request)
    }

    fn enqueue(&mut self, request: Request) {
        let Some(client) = self.connections.connected.get_mut(&self.conn) else { return };
        client.wait_queue.push(request);
        client.session.decode_lazily();
        if !std::mem::replace(&mut client.wait_queue.is_enqueued, true) {
            self.publishers.quotas.enqueue(self.conn, client.endpoint.owner(), self.cx);
        }
        if client.has_full_wait_queue() && !std::mem::replace(&mut client.paused, true) {
            client.session.set_reading_paused(true, self.cx.now.0);
        }
    }
}

pub(super) fn is_deletion(retain: &Retain) -> bool {
    retain.message.body.is_empty()
}

/// How many messages of the batch begin within the allowance.
fn fitting(batch: &[Retain], allowed: Amount) -> usize {
    let mut used = Amount::default();
    let begins_within = |retain: &&Retain| {
        let is_within = used.messages < allowed.messages && used.bytes < allowed.bytes;
        used = used.plus(Amount { messages: 1, bytes: retain.message.body.len() as u64 });
        is_within
    };
    batch.iter().take_while(begins_within).count()
}
