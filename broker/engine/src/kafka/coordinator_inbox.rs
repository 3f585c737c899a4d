//! Queues incoming requests for the Kafka group and transaction coordinator. If a user has recently received too many
//! response bytes, that user's requests are delayed.
//!
//! Only requests that can have a large response are delayed. A small request can have one of many megabytes, which must
//! fit into the peer connection and the memory of the client's member.

use std::collections::{BTreeMap, VecDeque};

use holdfast_kafka::groups::{Access, Verification};
use holdfast_kafka::supported_apis::{Header, Request};
use holdfast_machines::tenant_memory_accounts::MemoryAccounts;
use holdfast_machines::time::Instant;

use super::peer_query_handler::Requester;
use super::per_user_throttle::WorkThrottle;
use crate::io::kafka_background_jobs::Holder;

/// The bytes of large responses, of all coordinators here.
pub(super) type ResponseThrottle = WorkThrottle<{ 1 << 20 }>;

pub(super) struct ClientRequest {
    pub header: Header,
    pub request: Request,
    pub access: Access,
}

pub(super) enum InboxPayload {
    Request(Box<ClientRequest>),
    Verification(Verification),
}

impl InboxPayload {
    fn may_wait(&self) -> bool {
        // A deletion must not be overtaken by a later commit.
        matches!(self, InboxPayload::Request(it) if !it.request.is_proportionate() && !matches!(it.request, Request::DeleteGroups(_)))
    }
}

pub(super) struct InboxEntry {
    pub requester: Requester,
    pub holder: Holder,
    pub payload: InboxPayload,
    pub bytes: u64,
    /// Its gateway has given up by then.
    pub until: Instant,
}

#[derive(Default)]
pub(super) struct Inbox {
    fresh: VecDeque<InboxEntry>,
    deferred: BTreeMap<Holder, VecDeque<InboxEntry>>,
    pub accounts: MemoryAccounts,
}

impl Inbox {
    pub(super) fn push(&mut self, entry: InboxEntry) {
        self.accounts.charge(entry.holder.owner(), entry.bytes);
        self.fresh.push_back(entry);
    }

    pub(super) fn pop(&mut self, responded: &ResponseThrottle) -> Option<InboxEntry> {
        while let Some(next) = self.fresh.pop_front_if(|it| it.payload.may_wait() && responded.must_wait(&it.holder)) {
            self.deferred.entry(next.holder.clone()).or_default().push_back(next);
        }
        let mut due = self.deferred.iter_mut().filter(|(holder, _)| !responded.must_wait(holder));
        let next = due.find_map(|(_, line)| line.pop_front()).or_else(|| self.fresh.pop_front())?;
        self.accounts.release(next.holder.owner(), next.bytes);
        Some(next)
    }

    /// Whether heartbeats may be waiting.
    pub(super) fn is_behind(&self) -> bool {
        !self.fresh.is_empty()
    }

    pub(super) fn requesters(&self) -> impl Iterator<Item = Requester> {
        self.deferred.values().flatten().chain(&self.fresh).map(|entry| entry.requester)
    }

    /// Drops the requests that nobody waits for any more.
    pub(super) fn take_late(&mut self, now: Instant) -> Vec<Requester> {
        let mut askers = Vec::new();
        for line in self.deferred.values_mut().chain([&mut self.fresh]) {
            while let Some(late) = line.pop_front_if(|it| now >= it.until) {
                self.accounts.release(late.holder.owner(), late.bytes);
                askers.push(late.requester);
            }
        }
        self.deferred.retain(|_, line| !line.is_empty());
        askers
    }
}
