//! Lets clients that both consume and publish exceed a storage quota by a limited amount, so that they can keep
//! draining their queues.
//!
//! A worker publishes its result before it acknowledges its job, so it must exceed the quota to free any space.
//!
//! Each kind of work has a ceiling for the whole virtual host, which no requeue or reconnect raises. That of work which
//! grows is lower, which leaves headroom for work that frees space.

use holdfast_machines::meta::MetaMachine;

use crate::clients::Connections;
use crate::clients::connections::external_or_internal::Caller;
use crate::clients::connections::session_state::Client;

/// The quota divided by these is the headroom.
const GROWING_PART: u64 = 10;
const FREEING_PART: u64 = 5;
/// One batch of a worker or a move can be most of a small virtual host. That may double, by at most this much.
const MAX_DOUBLING_BYTES: u64 = 16 << 20;

/// What a request would store.
#[derive(Clone, Copy, Debug)]
pub(super) struct StorageDemand {
    /// Headers do not count, since links and frameworks add some to each message that they pass on.
    pub(super) body_bytes: u64,
    pub(super) queues: u64,
}

impl StorageDemand {
    pub(super) fn bytes(self) -> u64 {
        self.body_bytes.max(1) * self.queues
    }
}

/// A publish of a connection that has deliveries to acknowledge.
#[derive(Clone, Copy, Debug)]
pub(super) enum WorkerPublish {
    /// It is no larger than these deliveries, together with what was already published for them.
    Freeing,
    Growing {
        bytes: u64,
    },
}

impl WorkerPublish {
    pub(super) fn of(
        demand: StorageDemand,
        client: &Client,
        connections: &Connections,
        meta: &MetaMachine,
    ) -> Option<Self> {
        let holds_originals = |it: &Client| it.endpoint.vhost == client.endpoint.vhost && it.freeable_bytes(meta) > 0;
        let is_moving = match &client.endpoint.caller {
            Caller::Link { source: Some(source), .. } => connections.connected.get(source).is_some_and(holds_originals),
            caller => caller.moving().is_some(),
        };
        let frees = match client.freeable_bytes(meta) {
            _ if is_moving => demand.queues == 1,
            0 => return None,
            held => client.wait_queue.advanced_bytes + demand.bytes() <= held,
        };
        Some(if frees { Self::Freeing } else { Self::Growing { bytes: demand.bytes() } })
    }

    /// The work goes on while less than this is stored. `filled` is what was stored when the quota was found reached,
    /// which is far more than a quota that was just lowered.
    pub(super) fn ceiling(self, quota: u64, filled: u64) -> u64 {
        match self {
            _ if quota == 0 => 0,
            Self::Freeing => filled.max(quota) + (quota / FREEING_PART).max(filled.min(MAX_DOUBLING_BYTES)),
            Self::Growing { bytes } => (quota + quota / GROWING_PART).saturating_sub(bytes),
        }
    }
}
