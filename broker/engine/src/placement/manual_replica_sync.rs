//! Handles queue replicas that wait to be synchronised manually (`ha-sync-mode: manual`), and the admin API's actions
//! `sync` and `cancel_sync`.
//!
//! Once such a replica has all messages, its member reports that to the metadata Raft group.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{MetaCommand, MetaMachine, Placement};
use holdfast_machines::time::{Duration, Instant};

use crate::api::{AdminError, AdminErrorKind, QueueAction};
use crate::cluster::Cluster;
use crate::cluster::pending_admin_requests::need_metadata;
use crate::cluster::replicas::Replicas;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::AdminRequestId;
use crate::placement::Placer;

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// A request to the metadata is repeated at this interval.
const ASK_AGAIN: Duration = Duration::from_secs(2);

/// This member's requests to the metadata for its waiting replicas, and when they were sent.
#[derive(Default)]
pub(crate) struct ManualSync {
    next: Instant,
    asked: BTreeMap<(RaftGroupId, MemberId), Instant>,
}

/// This member's waiting replicas that now have all messages, with the commands that report them to the metadata.
fn synchronised_here(
    meta: &MetaMachine,
    me: MemberId,
    replicas: &Replicas,
) -> Vec<((RaftGroupId, MemberId), MetaCommand)> {
    let Some(host) = replicas.hosts() else { return Vec::new() };
    let lacks_nothing = |group: RaftGroupId| {
        let target = &meta.group(group)?.target;
        let replica = target.replica_on(me).filter(|_| target.waits(me))?;
        let is_it = host.generation(group) == Some(Some(replica.generation));
        let is_whole = is_it && host.missing_up_to(group) == Some(0);
        is_whole.then_some(((group, me), MetaCommand::Synchronised { group, replica }))
    };
    meta.unsynchronised().filter_map(lacks_nothing).collect()
}

impl Placer {
    pub(crate) fn tick_manual_sync(&mut self, cluster: &mut Cluster, cx: &Cx) {
        let now = cx.now;
        if now < self.manual_sync.next || !cluster.lease_fresh(cx) {
            return;
        }
        self.manual_sync.next = now + LOOK_EVERY;
        self.manual_sync.asked.retain(|_, at| now.since(*at) < ASK_AGAIN);
        let Some(meta) = cluster.metadata() else { return };
        for (waiting, command) in synchronised_here(meta, cluster.me(), &cluster.replicas) {
            if let Entry::Vacant(free) = self.manual_sync.asked.entry(waiting) {
                free.insert(now);
                cluster.ask_metadata(command, Waiter::Nobody);
            }
        }
    }

    /// Carries out `POST /v1/queues/{vhost}/{name}/actions`.
    pub(crate) fn queue_action(
        &mut self,
        request: AdminRequestId,
        vhost: &str,
        name: &str,
        action: QueueAction,
        cluster: &mut Cluster,
        cx: &Cx,
    ) -> Result<(), AdminError> {
        need_metadata(cluster.metadata())?;
        let refused = |kind, error: String, hint: &str| Err(AdminError { kind, error, hint: hint.to_owned() });
        let placement = cluster.metadata().and_then(|meta| {
            let queue = meta.vhost(vhost)?.queues.get(name)?;
            Some(meta.queue(*queue)?.placement)
        });
        let group = match placement {
            Some(Placement::Replicated { group }) => group,
            Some(Placement::Transient { .. }) => {
                let error = format!("queue '{name}' in vhost '{vhost}' is transient: it has one replica, in memory");
                return refused(AdminErrorKind::Conflict, error, "declare it durable to have it replicated");
            }
            None => {
                let error = format!("there is no queue '{name}' in vhost '{vhost}'");
                return refused(AdminErrorKind::NotFound, error, "GET /v1/queues lists them");
            }
        };
        let command = match action {
            QueueAction::Sync => MetaCommand::Synchronise { group, member: None },
            QueueAction::CancelSync => MetaCommand::CancelSynchronise { group },
        };
        cluster.ask_for_admin(request, Some(request), command, cx)
    }
}
