//! Creates `ActiveMQ.DLQ` when a dead letter needs it, also after it was deleted. The letter waits until then.

use std::collections::BTreeSet;

use holdfast_amqp_codec::Properties;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::SessionId;
use holdfast_machines::meta::{DEFAULT_DLQ, MetaCommand};
use holdfast_machines::queue::DeathReason;
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::cx::Cx;

/// Each declaration changes the metadata's index, even if it is refused, and so makes the waiting letters ask again.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// As in ActiveMQ, only persistent messages are kept. What a length limit drops must not fill another queue.
pub(super) fn takes(message: &Message, reason: DeathReason) -> bool {
    let view = Properties::parse(message.properties.clone()).unwrap_or_default().view();
    reason != DeathReason::MaxLength && view.is_ok_and(|view| view.delivery_mode == Some(2))
}

#[derive(Default)]
pub(super) struct MissingQueues {
    pub(super) vhosts: BTreeSet<String>,
    next_request: Instant,
}

impl MissingQueues {
    pub(super) fn declare(&mut self, cluster: &mut Cluster, cx: &Cx) {
        if self.vhosts.is_empty() || cx.now < self.next_request {
            return;
        }
        self.next_request = cx.now + ASK_EVERY;
        for vhost in std::mem::take(&mut self.vhosts) {
            let command = MetaCommand::DeclareQueueElsewhere {
                silent: cluster.member_view().silent_members(),
                vhost,
                name: DEFAULT_DLQ.to_owned(),
                auto_delete: false,
                arguments: Default::default(),
                session: SessionId::default(),
            };
            cluster.ask_metadata(command, Waiter::Nobody);
        }
    }
}
