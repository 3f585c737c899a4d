//! Stores a batch of the retained messages that an MQTT client has published.

use std::collections::BTreeSet;

use holdfast_access::{Operation, Resource};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::queue::{QueueCommand, QueueReply};
use holdfast_session::mqtt_engine_calls::{MqttReply, Retain};
use holdfast_session::{Refusal, Reply};

use super::replica_memory_limits::own_replica;
use super::state_machine_conversions::{stored_mark, stored_message};
use super::{MqttSessions, NextStep, QueueCall, declare_retained, queue_is_gone};
use crate::clients::gate::ClientGate;
use crate::cluster::Cluster;
use crate::command_waiters::MqttContinuation;
use crate::cx::Cx;

/// A deletion passes an alarm, but subscribers get it as a message. So a blocked connection may send only this many that
/// are not known to delete anything.
const MAX_IDLE_DELETIONS: u32 = 1000;

/// The replies to a batch so far. They can arrive in any order.
#[derive(Default)]
pub(super) struct RetainResults {
    refused: Vec<usize>,
    replies: usize,
    is_queue_gone: bool,
}

impl RetainResults {
    /// Returns the reply to the call once all `count` messages have theirs.
    pub(super) fn add(&mut self, position: usize, count: usize, reply: &QueueReply) -> Option<Reply> {
        self.replies += 1;
        match reply {
            QueueReply::Taken => {}
            QueueReply::Full => self.refused.push(position),
            _ => self.is_queue_gone = true,
        }
        let all = (self.replies == count).then(|| std::mem::take(self))?;
        let mut results = vec![true; count];
        all.refused.into_iter().for_each(|position| results[position] = false);
        Some(if all.is_queue_gone { Reply::Failed(queue_is_gone()) } else { Reply::Mqtt(MqttReply::Kept(results)) })
    }
}

fn command(queue: QueueId, retain: &Retain, meta: &MetaMachine) -> QueueCommand {
    let message = stored_message(&retain.message);
    match retain.mark.and_then(|mark| stored_mark(&mark, meta)) {
        Some(mark) => QueueCommand::PublishOnce { queue, mark, is_request: true, message },
        None => QueueCommand::Offer { queue, message },
    }
}

/// Checks the permission to retain a message.
pub(super) fn admit(retain: &Retain, gate: ClientGate<'_>) -> Result<(), Refusal> {
    gate.admit(Operation::Publish, Resource::Topic(retain.message.routing_key.as_bytes())).map(drop)
}

impl MqttSessions {
    /// The messages before a forbidden one are stored, as if each had come alone. The session asks again for the rest.
    pub(super) fn retain(
        &mut self,
        batch: &[Retain],
        gate: ClientGate<'_>,
        cluster: &Cluster,
        cx: &Cx,
    ) -> Result<NextStep, Refusal> {
        let ClientGate { client, meta, .. } = gate;
        let Some((first, rest)) = batch.split_first() else { return Ok(NextStep::Reply(MqttReply::Kept(Vec::new()))) };
        admit(first, gate)?;
        let count = 1 + rest.iter().take_while(|retain| admit(retain, gate.unrecorded()).is_ok()).count();
        let Some(queue) = meta.retained_queue(&client.endpoint.vhost) else {
            return Ok(declare_retained(client, cluster));
        };
        let mut planned = 0;
        let mut fits = |Retain { message, .. }: &Retain| {
            message.body.is_empty()
                || self.memory.admits_retained(queue, message.routing_key.as_bytes(), &mut planned, cluster, cx)
        };
        let has_capacity = fits(first);
        let mut count = 1 + batch[1..count].iter().take_while(|retain| fits(retain) == has_capacity).count();
        if !has_capacity {
            return Ok(NextStep::Reply(MqttReply::Kept(vec![false; count])));
        }
        if let Some(claim) = self.claims.get_mut(&client.id).filter(|_| client.session.is_blocked()) {
            count = pass_alarm(&batch[..count], queue, &mut claim.idle_deletions, cluster);
        }
        let order = |(position, retain): (usize, &Retain)| QueueCall {
            command: command(queue, retain, meta),
            bytes: retain.message.size_bytes(),
            copies: super::copies_for(queue, meta),
            then: MqttContinuation::Retain { position, count },
        };
        Ok(if count == 0 {
            NextStep::Wait
        } else {
            NextStep::Queue(queue, batch[..count].iter().enumerate().map(order).collect())
        })
    }
}

/// How many messages of a blocked connection go on.
fn pass_alarm(batch: &[Retain], queue: QueueId, idle_deletions: &mut u32, cluster: &Cluster) -> usize {
    let (replica, mut seen) = (own_replica(queue, cluster), BTreeSet::new());
    let passing = batch.iter().map(|retain| retain.message.routing_key.as_bytes()).take_while(|key| {
        let is_known = replica.is_some_and(|replica| replica.is_retained(queue, key)) && seen.insert(&key[..]);
        *idle_deletions = idle_deletions.saturating_add((!is_known).into());
        is_known || *idle_deletions <= MAX_IDLE_DELETIONS
    });
    passing.count()
}
