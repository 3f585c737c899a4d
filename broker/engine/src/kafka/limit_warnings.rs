//! Logs a warning, with its remedy, when a Kafka user reaches a limit.

use std::mem::{Discriminant, discriminant};

use holdfast_machines::time::{Duration, Instant};

use crate::cx::Cx;
use crate::io::Severity;
use crate::io::kafka_background_jobs::Holder;

const REPEAT_AFTER: Duration = Duration::from_secs(60);
/// Of one kind, within that time.
const MAX_USERS: usize = 20;

#[derive(Debug, thiserror::Error)]
pub(super) enum Warning {
    #[error(
        "connections are closed, since their unread responses exceed the memory budget: check that the clients read \
         them"
    )]
    UnreadResponses,
    #[error(
        "connections are closed, since their requests exceed the memory budget: send smaller ones, or use fewer \
         partitions"
    )]
    WaitingRequests,
    #[error(
        "batches are rejected, since too many earlier ones are not stored yet: check the partitions' leaders and disks"
    )]
    Unstored,
    #[error("requests about groups are rejected, since too many wait for the coordinator: send fewer or smaller ones")]
    CoordinatorBusy,
    #[error(
        "new idempotent producers are rejected, since the memory for producer ids is full: reuse producers, set \
         enable.idempotence=false, or add memory; idle ones are forgotten after 15 minutes, and aborted \
         transactions with their records"
    )]
    Producers,
    #[error(
        "the new idempotent producers of a client that keeps creating them are delayed or rejected, since the memory for \
         producer ids runs short: reuse producers; the finding producer-leak names the client"
    )]
    LeakedProducers,
    #[error(
        "new idempotent producers are delayed by the user's limit max-new-producers-per-second: reuse producers, or \
         raise the limit"
    )]
    ProducerRate,
    #[error(
        "new consumer groups or offsets are rejected, and so are transactional ids, since the memory for them is full: \
         reuse ids, delete unused groups, or free kafka-groups on the console's page Memory"
    )]
    Offsets,
    #[error(
        "new members of consumer groups are rejected, since the memory for them is full: stop unused consumers, or free \
         kafka-members on the console's page Memory"
    )]
    Members,
    #[error("the members of consumer group {0:?} would exceed 8 MiB: split the group, or subscribe to fewer topics")]
    MembersOfGroup(String),
}

struct Logged {
    holder: Holder,
    kind: Discriminant<Warning>,
    at: Instant,
}

#[derive(Default)]
pub(super) struct Warnings(Vec<Logged>);

impl Warnings {
    pub(super) fn log(&mut self, holder: &Holder, warning: &Warning, cx: &mut Cx) {
        self.0.retain(|logged| cx.now.since(logged.at) < REPEAT_AFTER);
        let kind = discriminant(warning);
        let mut same = self.0.iter().filter(|logged| logged.kind == kind);
        if same.clone().count() >= MAX_USERS || same.any(|logged| logged.holder == *holder) {
            return;
        }
        self.0.push(Logged { holder: holder.clone(), kind, at: cx.now });
        let who = match holder {
            Holder { vhost, .. } if vhost.is_empty() => "that have not logged in".to_owned(),
            Holder { vhost, user } => format!("of user '{user}' in vhost '{vhost}'"),
        };
        cx.event(Severity::Warning, format!("Kafka clients {who}: {warning}"));
    }
}
