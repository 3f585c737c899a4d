//! Handles `queue.delete` in bounded time, even if the queue's Raft group has lost quorum.
//!
//! The queue's own group deletes the queue first. Only the group knows the number of messages, and whether the queue is
//! unused or empty. If the group does not answer in time, the queue is deleted from the metadata alone. Replicas that
//! come back later are destroyed. A delete with the condition "unused" or "empty" is refused instead, because nobody
//! can check the condition.
//!
//! Dead letters that other queues have not stored yet would be lost with the queue. A delete therefore waits for them,
//! but not for ever: later, the queue is deleted without them, and this is logged. If the client disconnects meanwhile,
//! the queue is kept, because other clients may use it again. A delete with the condition "empty" is refused instead.

use std::collections::{BTreeSet, VecDeque};

use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{QueueId, RaftGroupId, SessionId};
use holdfast_machines::meta::{MetaCommand, Placement};
use holdfast_machines::queue::{QueueCommand, QueueReply};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::{Call, ChannelId, Refusal, Reply};

use crate::amqp::convert_arguments_and_errors::refusal_of;
use crate::clients::connections::ClientChannel;
use crate::clients::gate::PermittedQueue;
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::command_waiters::{Continuation, PendingDelete, Waiter};
use crate::cx::Cx;
use crate::io::{ConnId, Severity};
use crate::peer_protocol::dead_letter_backpressure::{count_of, wait_for_capacity};

/// How long a queue's group has for a delete. Groups elect a leader much faster, and clients wait longer.
const DELETE_WITHIN: Duration = Duration::from_secs(10);

/// How long a delete waits until the queue's dead letters are stored.
const LAND_WITHIN: Duration = Duration::from_secs(5);

impl PendingDelete {
    /// A delete without conditions.
    pub(in crate::clients) fn of(
        PermittedQueue { name, queue, group, .. }: PermittedQueue<'_>,
        cluster: &Cluster,
        cx: &Cx,
    ) -> Self {
        let (name, metadata, until) = (name.to_owned(), cluster.freshness.applied(), cx.now + LAND_WITHIN);
        Self { name, queue, group, if_unused: false, if_empty: false, metadata, until }
    }
}

/// A client's delete, which must be answered in time.
pub(in crate::clients) struct Deletion {
    due: Instant,
    pub(in crate::clients) conn: ConnId,
    pub(in crate::clients) channel: ChannelId,
    queue: QueueId,
    group: RaftGroupId,
    /// Whether the client requires the queue to be unused or empty.
    has_condition: bool,
}

#[derive(Default)]
pub(crate) struct Deletions {
    /// Recent deletes, answered or not, the oldest first.
    asked: VecDeque<Deletion>,
    /// Deletes that wait for dead letters.
    pending: Vec<(ConnId, ChannelId, Box<PendingDelete>)>,
    /// Channels whose deletes wait for the number of dead letters.
    counting: BTreeSet<(ConnId, ChannelId)>,
}

impl Deletions {
    /// Drops a lost client's deletes that wait for dead letters.
    pub(crate) fn client_lost(&mut self, conn: ConnId) {
        self.pending.retain(|(of, ..)| *of != conn);
        self.counting.retain(|(of, _)| *of != conn);
    }
}

/// The last step, once the queue's group has deleted the queue with this many messages, or no longer has it.
pub(in crate::clients) fn delete_from_metadata(
    conn: ConnId,
    channel: ChannelId,
    queue: QueueId,
    messages: u64,
    cluster: &mut Cluster,
) {
    let waiter = Waiter::Call { conn, channel, continuation: Continuation::Deleted { messages } };
    cluster.ask_metadata(MetaCommand::DeleteQueue { queue }, waiter);
}

/// What a delete touches.
pub(in crate::clients) struct Deleter<'a> {
    pub(in crate::clients) deletions: &'a mut Deletions,
    pub(in crate::clients) connections: &'a mut Connections,
    pub(in crate::clients) commands: &'a mut Commands,
}

impl Deleter<'_> {
    /// Records a client's `queue.delete`, so that it is answered in time.
    pub(crate) fn watch_deletion(&mut self, conn: ConnId, channel: ChannelId, call: &Call, cluster: &Cluster, cx: &Cx) {
        let Call::DeleteQueue { queue: name, if_unused, if_empty } = call else { return };
        let (Some(client), Some(meta)) = (self.connections.connected.get(&conn), cluster.metadata()) else { return };
        let session: SessionId = client.id;
        let Ok((queue, info)) = meta.queue_named(&client.endpoint.vhost, name.as_str(), session) else { return };
        let Placement::Replicated { group } = info.placement else { return };
        let (due, has_condition) = (cx.now + DELETE_WITHIN, *if_unused || *if_empty);
        self.deletions.asked.push_back(Deletion { due, conn, channel, queue, group, has_condition });
    }

    /// Deletes a queue once its dead letters are stored.
    pub(crate) fn delete_once_stored(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        pending: Box<PendingDelete>,
        cluster: &mut Cluster,
    ) {
        let Some(meta) = cluster.metadata() else {
            // Without the metadata, this member cannot tell whether the queue still exists.
            return self.deletions.pending.push((conn, channel, pending));
        };
        if meta.queue(pending.queue).is_none() {
            return delete_from_metadata(conn, channel, pending.queue, 0, cluster);
        }
        if meta.dead_letter_target(pending.queue).is_none() {
            return self.ask_to_delete(conn, channel, &pending, cluster);
        }
        self.deletions.counting.insert((conn, channel));
        let (group, queue) = (pending.group, pending.queue);
        let command = match meta.version() >= MachineVersion::WAITING_DEAD_LETTERS {
            true => QueueCommand::CountDeadLetters { queue },
            false => QueueCommand::Stat { queue },
        };
        self.commands.ask(
            group,
            command,
            Waiter::Call { conn, channel, continuation: Continuation::DeleteOnceStored(pending) },
            cluster,
        );
    }

    fn ask_to_delete(&mut self, conn: ConnId, channel: ChannelId, pending: &PendingDelete, cluster: &mut Cluster) {
        let PendingDelete { queue, if_unused, if_empty, .. } = *pending;
        let then = Continuation::Delete { name: pending.name.clone(), queue };
        let command = QueueCommand::DeleteQueue { queue, if_unused, if_empty };
        self.commands.ask(pending.group, command, Waiter::Call { conn, channel, continuation: then }, cluster);
    }

    /// Called when the group of a queue that is to be deleted has sent its counts. `told` has the number of dead
    /// letters that are not stored yet.
    pub(crate) fn queue_counted(
        &mut self,
        ClientChannel { conn, channel }: ClientChannel,
        pending: Box<PendingDelete>,
        reply: QueueReply,
        told: Option<Message>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if !self.deletions.counting.remove(&(conn, channel)) {
            return; // The client is gone.
        }
        // `told` counts the letters of the whole group, which all transient queues of a member share.
        let is_alone = cluster.replicas.transient_owner(pending.group).is_none();
        let (stats, own) = match reply {
            QueueReply::Counted { stats, dead_letters } => (stats, Some(dead_letters)),
            QueueReply::Stats { stats } => (stats, is_alone.then(|| count_of(told.as_ref(), u64::MAX))),
            _ => return delete_from_metadata(conn, channel, pending.queue, 0, cluster),
        };
        let is_refused = (pending.if_unused && stats.consumers > 0) || (pending.if_empty && stats.ready > 0);
        let letters = count_of(told.as_ref(), pending.metadata).min(own.unwrap_or(u64::MAX));
        let is_hopeless = pending.if_empty && wait_for_capacity(told.as_ref());
        if letters > 0 && !is_refused && !is_hopeless && cx.now < pending.until {
            return self.deletions.pending.push((conn, channel, pending));
        }
        if pending.if_empty && !is_refused && own.is_some_and(|own| own > 0) {
            // A group of an earlier version would delete the queue.
            let vhost = self.connections.endpoint(conn).map_or("", |endpoint| &endpoint.vhost);
            if let Some(refusal) = QueueReply::NotEmpty.refusal(vhost, &pending.name) {
                self.connections.reply(conn, channel, Reply::Failed(refusal_of(refusal)), cx);
            }
            return;
        }
        // `letters` leaves out those that have no target queue.
        let lost = own.unwrap_or(letters);
        if lost > 0 && !is_refused && !pending.if_empty {
            let text = format!(
                "queue '{}' is deleted, and {lost} of its dead letters may be lost: the queues of its dead-letter \
                 exchange have not accepted them",
                pending.name
            );
            cx.event(Severity::Warning, text);
        }
        self.ask_to_delete(conn, channel, &pending, cluster);
    }

    /// Continues deletes that wait for dead letters.
    pub(in crate::clients) fn retry_deletions(&mut self, cluster: &mut Cluster, cx: &Cx) {
        if cluster.metadata().is_none() {
            // No queue can be deleted without the metadata. Once they are back, each group has the full time again.
            let due = cx.now + DELETE_WITHIN;
            return self.deletions.asked.iter_mut().for_each(|asked| asked.due = asked.due.max(due));
        }
        for (conn, channel, pending) in std::mem::take(&mut self.deletions.pending) {
            self.delete_once_stored(conn, channel, pending, cluster);
        }
    }

    /// Takes the next delete that has had [`DELETE_WITHIN`], answered or not.
    pub(in crate::clients) fn next_overdue(&mut self, cx: &Cx) -> Option<Deletion> {
        self.deletions.asked.pop_front_if(|first| first.due <= cx.now)
    }

    /// Ends a delete that the queue's group has not answered in time.
    pub(in crate::clients) fn end_deletion(&mut self, deletion: &Deletion, cluster: &mut Cluster, cx: &mut Cx) {
        let Deletion { conn, channel, queue, group, has_condition, .. } = *deletion;
        let is_it = |waiter: &Waiter| match waiter {
            Waiter::Call { conn: of, channel: on, continuation: Continuation::Delete { queue: deleted, .. } } => {
                (*of, *on, *deleted) == (conn, channel, queue)
            }
            _ => false,
        };
        let now = cx.now;
        let is_count = |waiter: &Waiter| match waiter {
            Waiter::Call { conn: of, channel: on, continuation: Continuation::DeleteOnceStored(pending) } => {
                (*of, *on, pending.queue) == (conn, channel, queue) && pending.until <= now
            }
            _ => false,
        };
        let sequence = self.commands.sequences.get(group);
        let to_delete = sequence.and_then(|sequence| sequence.find_waiting(is_it));
        let is_counting = self.deletions.counting.contains(&(conn, channel));
        let asked = to_delete.or(sequence.filter(|_| is_counting).and_then(|sequence| sequence.find_waiting(is_count)));
        let Some(info) = cluster.metadata().and_then(|meta| meta.queue(queue)) else { return };
        if asked.is_none() {
            return; // The delete was answered.
        }
        let named = format!("queue '{}' in vhost '{}'", info.name, info.vhost);
        if !has_condition {
            let text = format!("{named} is deleted through the metadata: its group does not answer");
            cx.event_about(group, Severity::Warning, text);
            // This also ends the sequence to the group, and the client's request with it. The client gets a delete-ok,
            // as for any queue that does not exist.
            return cluster.ask_metadata(MetaCommand::DeleteQueue { queue }, Waiter::Nobody);
        }
        self.deletions.counting.remove(&(conn, channel));
        let was_sent = match (asked, self.commands.sequences.get_mut(group)) {
            (Some(seq), Some(sequence)) => !sequence.give_up(seq, QueueCommand::Stat { queue }) && to_delete.is_some(),
            _ => false,
        };
        let but = if was_sent { "; it may still be deleted once they are back" } else { "" };
        let text = format!(
            "{named} is unavailable, since most of its replicas are down: cannot check whether it is unused or \
             empty{but}"
        );
        self.connections.reply_now(conn, channel, Reply::Failed(Refusal::new(ReplyCode::PreconditionFailed, text)), cx);
    }
}
