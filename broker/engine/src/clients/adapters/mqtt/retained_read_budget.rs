//! Limits the memory of the retained MQTT messages that this member is fetching for new subscribers.
//!
//! Each subscriber gets its own copy, so a fleet that subscribes to one large message at once would take more memory
//! than any connection is charged for yet.

use std::collections::BTreeMap;

use holdfast_machines::queue::mqtt_state::Search;
use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner};
use holdfast_machines::time::{Duration, Instant};

use super::replica_memory_limits::own_replica;
use crate::clients::connections::ClientChannel;
use crate::cluster::Cluster;
use crate::cx::Cx;

/// What a page counts if this member has no replica to measure it.
const UNKNOWN_BYTES: u64 = 256 << 10;
/// A page counts after its connection has ended, too. Its reply may never come.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(30);

struct Page {
    vhost: String,
    bytes: u64,
    asked: Instant,
}

/// A channel reads one page at a time.
#[derive(Default)]
pub(super) struct RetainedReadBudget {
    pages: BTreeMap<ClientChannel, Page>,
    accounts: MemoryAccounts,
}

impl RetainedReadBudget {
    /// Counts the page, or returns false if the search must wait. A virtual host may always have one under way.
    pub(super) fn begin(
        &mut self,
        reader: ClientChannel,
        vhost: &str,
        search: &Search,
        cluster: &Cluster,
        cx: &Cx,
    ) -> bool {
        let owner = Owner { vhost, user: "" };
        let held = self.accounts.shares(owner);
        if held.of_vhost > 0 && !held.admit(1, cx.config.budgets.backlog_bytes / 4) {
            return false;
        }
        let bytes = own_replica(search.queue, cluster).map_or(UNKNOWN_BYTES, |replica| replica.page_bytes(search));
        self.end(reader);
        self.accounts.charge(owner, bytes);
        self.pages.insert(reader, Page { vhost: vhost.to_owned(), bytes, asked: cx.now });
        true
    }

    pub(super) fn end(&mut self, reader: ClientChannel) {
        if let Some(page) = self.pages.remove(&reader) {
            self.accounts.release(Owner { vhost: &page.vhost, user: "" }, page.bytes);
        }
    }

    pub(super) fn tick(&mut self, now: Instant) {
        for (_, page) in self.pages.extract_if(.., |_, page| now.since(page.asked) >= FORGOTTEN_AFTER) {
            self.accounts.release(Owner { vhost: &page.vhost, user: "" }, page.bytes);
        }
    }
}
