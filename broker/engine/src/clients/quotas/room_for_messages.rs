//! Finds out whether the disks and transient queues that a client's messages would reach have room for them.
//!
//! If not, the request waits as it does for a quota, before it has a number in any sequence.

use holdfast_journal::SpaceUse;
use holdfast_machines::DiskEffect;
use holdfast_machines::ids::RaftGroupId;
use holdfast_session::mqtt_engine_calls::MqttCall;
use holdfast_session::{Call, Publish, Request};

use super::admission::{QuotaAdmission, is_deletion};
use super::throttled_publish_queue::{bytes_of, message_bytes};
use crate::clients::commands::min_in_sync_replicas::PublishTarget;
use crate::clients::connections::flow_control::is_full_for;
use crate::clients::connections::session_state::Client;
use crate::cluster::Cluster;
use crate::cluster::disk_owner::{DiskDemand, Disks, Room};
use crate::peer_protocol::raft_group_ids::group_of;

/// So many publishes of a commit and copies of them are routed here. The rest is estimated from them.
const MAX_ROUTED: usize = 16_384;

/// Why messages must wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::clients) enum Shortage {
    /// For a moment, so the client is not told.
    Pace,
    Disk,
    Memory,
    TransientQueues(RaftGroupId),
}

impl Shortage {
    /// For `connection.blocked`.
    pub(super) fn reason(self) -> Option<&'static str> {
        match self {
            Self::Pace => None,
            Self::Disk => Some("low on disk"),
            Self::Memory => Some("low on memory"),
            Self::TransientQueues(_) => Some("transient queues are full"),
        }
    }
}

/// Whether the request has room wherever it may be routed.
#[inline]
pub(in crate::clients) fn surely_has_room(request: &Request, cluster: &Cluster) -> bool {
    let bytes = message_bytes(request) as u64;
    bytes == 0 || cluster.disk_owner.has_plenty_for_all_queues(bytes) && !cluster.transient_overdraft.is_used_up()
}

impl QuotaAdmission<'_> {
    pub(super) fn shortage(&self, request: &Request, client: &Client) -> Option<Shortage> {
        if surely_has_room(request, self.cluster) {
            return None;
        }
        let mut demand = DiskDemand::default();
        let publishes = match request {
            Request::Publish(publish) => std::slice::from_ref(publish),
            // A large commit is charged only some rounds after it was admitted.
            Request::Call { call: Call::CommitTx { .. }, .. } if !self.publishers.commits.is_empty() => {
                return Some(Shortage::Pace);
            }
            Request::Call { call: Call::CommitTx { publishes, .. }, .. } => publishes,
            Request::Call { call: Call::Mqtt(call), .. } => {
                self.add_retained(call, client, &mut demand);
                &[]
            }
            _ => &[],
        };
        let (mut routed, mut work) = (0, 0);
        for publish in publishes {
            let targets = self.targets_of(publish);
            for target in &targets {
                if let Some(shortage) = self.transient_shortage(target.group, client) {
                    return Some(shortage);
                }
                demand.add(target.group, bytes_of(publish) as u64 + DiskEffect::OVERHEAD_BYTES, self.cluster);
            }
            (routed, work) = (routed + 1, work + 1 + targets.len());
            if work >= MAX_ROUTED {
                demand.extrapolate(routed, publishes.len() as u64);
                break;
            }
        }
        match Disks(self.cluster).room_for(&demand, SpaceUse::FirstMessage) {
            Room::Now => None,
            Room::NextPeriod => Some(Shortage::Pace),
            Room::Lacking => Some(Shortage::Disk),
        }
    }

    /// None if the publish is refused. It is refused again when it is carried out.
    pub(super) fn targets_of(&self, publish: &Publish) -> Vec<PublishTarget> {
        let mut targets = Vec::new();
        if let Ok(gate) = self.connections.gate(self.conn, self.cluster, self.cx) {
            let _ =
                self.publishers.route(gate.unrecorded(), publish, None, &mut targets, self.connections, self.cluster);
        }
        targets
    }

    /// The session routes these messages afterwards, as publishes.
    fn add_retained(&self, call: &MqttCall, client: &Client, demand: &mut DiskDemand) {
        let (MqttCall::Retain(batch), Some(meta)) = (call, self.cluster.metadata()) else { return };
        let stored = batch.iter().filter(|it| !is_deletion(it));
        let bytes = stored.map(|it| it.message.size_bytes() as u64 + DiskEffect::OVERHEAD_BYTES).sum();
        if let Some(group) = meta.retained_queue(&client.endpoint.vhost).and_then(|queue| group_of(meta, queue))
            && bytes > 0
        {
            demand.add(group, bytes, self.cluster);
        }
    }

    fn transient_shortage(&self, group: RaftGroupId, client: &Client) -> Option<Shortage> {
        let (cluster, vhost) = (self.cluster, &client.endpoint.vhost);
        if !cluster.transient_overdraft.is_used_up() || cluster.replicas.transient_owner(group).is_none() {
            None
        } else if cluster.alarms.waits_for_memory(vhost) {
            Some(Shortage::Memory)
        } else {
            // A worker's acknowledgements may be right behind this message, and only they free memory.
            let is_worker = client.channels.values().any(|open| open.queues.values().any(|it| *it == group));
            let must_wait = is_full_for(vhost, group, cluster) && !is_worker && !client.is_needed_by(group);
            must_wait.then_some(Shortage::TransientQueues(group))
        }
    }
}
