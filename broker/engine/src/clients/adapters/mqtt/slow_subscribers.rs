//! Limits the backlogs of MQTT clean sessions whose clients fall behind.
//!
//! Their queues are in this member's memory, and must block no publisher. The oldest messages are dropped if the client
//! would get them with QoS 0. Other messages are dropped only when the connection ends.

use std::collections::BTreeMap;

use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{MessageRef, QueueId, SessionId};
use holdfast_machines::meta::InternalQueue;
use holdfast_machines::queue::mqtt_state::MqttRequest;
use holdfast_machines::queue::{QueueCommand, QueueMachine};
use holdfast_session::Refusal;

use super::MqttSessions;
use super::state_machine_conversions::session_message;
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;

/// Messages with QoS 0 are dropped above this.
const QOS_0_BYTES: u64 = 8 << 20;

impl MqttSessions {
    /// `transient` has the transient queues of this member, and `read` finds their messages.
    pub(crate) fn limit_backlogs(
        &self,
        transient: &QueueMachine,
        read: impl Fn(MessageRef) -> Option<Message>,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        let mut backlogs = BTreeMap::new();
        for (queue, mut bytes) in transient.mqtt_backlogs() {
            let Some(owner) = cluster.metadata().and_then(|meta| meta.queue(queue)?.exclusive) else { continue };
            let adapter = connections.connected.get(&ConnId(owner.conn)).and_then(|client| client.session.adapter());
            if let Some((claim, adapter)) = self.claims.get(&owner).zip(adapter) {
                let may_drop = |at| read(at).and_then(session_message).is_none_or(|message| adapter.may_drop(message));
                let (max, mut last_dropped) = (claim.max_backlog_bytes, None);
                for (at, size) in transient.mqtt_backlog(queue) {
                    if bytes <= max.min(QOS_0_BYTES) || !may_drop(at) {
                        break;
                    }
                    (bytes, last_dropped) = (bytes.saturating_sub(size), Some(at));
                }
                if let Some(through) = last_dropped {
                    let command = QueueCommand::Mqtt { queue, request: MqttRequest::Shed { through } };
                    commands.notify(cluster.local.transient_group(), command, cluster);
                }
                if bytes > max {
                    disconnect(owner, bytes, &format!("maxCleanSessionBytes is {max}"), connections, cx);
                }
            }
            backlogs.insert(queue, bytes);
        }
        if cluster.alarms.transient_full {
            self.disconnect_largest(transient, &backlogs, connections, cluster, cx);
        }
    }

    /// Ends the largest clean session, if clean sessions are why publishers are blocked. `backlogs` has the bytes that
    /// remain in long queues once their oldest messages are dropped.
    fn disconnect_largest(
        &self,
        transient: &QueueMachine,
        backlogs: &BTreeMap<QueueId, u64>,
        connections: &mut Connections,
        cluster: &Cluster,
        cx: &Cx,
    ) {
        let (mut all_bytes, mut largest) = (0, None);
        // A session that has just ended counts too, so that no other one is closed for the memory that it frees.
        for (queue, stats) in transient.queues() {
            let info = cluster.metadata().and_then(|meta| meta.queue(queue));
            let session = info.filter(|info| InternalQueue::named(&info.name) == Some(InternalQueue::MqttSession));
            let Some(owner) = session.and_then(|info| info.exclusive) else { continue };
            // Only their number limits the deliveries in flight, so large ones can fill the memory by themselves.
            let bytes = backlogs.get(&queue).unwrap_or(&stats.ready_bytes) + stats.unacked_bytes;
            (all_bytes, largest) = (all_bytes + bytes, largest.max(Some((bytes, owner))));
        }
        let block_publishers = all_bytes >= cx.config.budgets.transient_bytes as u64 / 4;
        if let Some((bytes, owner)) = largest.filter(|(bytes, _)| block_publishers && *bytes > QOS_0_BYTES)
            && self.claims.contains_key(&owner)
        {
            disconnect(owner, bytes, "the member's memory for transient queues is full", connections, cx);
        }
    }
}

fn disconnect(owner: SessionId, bytes: u64, why: &str, connections: &mut Connections, cx: &Cx) {
    let conn = ConnId(owner.conn);
    let Some(client) = connections.connected.get_mut(&conn) else { return };
    let text = format!("{bytes} bytes wait for this subscriber, and {why}: read faster, or use a persistent session");
    client.session.close(Refusal::new(ReplyCode::ResourceError, text), cx.now.0);
    connections.touch(conn);
}
