//! The trait through which the engine's modules send commands to queues, without depending on the module that serves
//! clients.
//!
//! A member has one sequence of commands for each queue's Raft group, and `clients` keeps it.

use holdfast_machines::codec::Message;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::queue::QueueCommand;

use crate::amqp::reply_address::ReplyAddress;
use crate::cluster::Cluster;
use crate::command_waiters::{Tracked, TrackedRequest, Waiter};
use crate::cx::Cx;

pub(crate) trait Gateway {
    /// Sends a command that carries a message, and whose answer nobody needs.
    fn notify_sized(&mut self, group: RaftGroupId, command: QueueCommand, size: usize, cluster: &mut Cluster);

    /// Sends a command whose answer goes to `waiter`.
    fn ask(&mut self, group: RaftGroupId, command: QueueCommand, waiter: Waiter, cluster: &mut Cluster);

    /// Sends a command. `tracked` is reported once a majority of the group, and at least `copies` disks, have the
    /// command.
    fn track(
        &mut self,
        group: RaftGroupId,
        command: QueueCommand,
        size: usize,
        tracked: Tracked,
        copies: u8,
        cluster: &mut Cluster,
    );

    /// As [`Gateway::track`], for a command that the group also answers.
    fn track_request(
        &mut self,
        group: RaftGroupId,
        command: QueueCommand,
        size: usize,
        awaited: TrackedRequest,
        copies: u8,
        cluster: &mut Cluster,
    );

    /// Whether a queue gets no messages now: it is about to be deleted, or is transient and its member is full.
    fn holds_back_messages_for(&self, queue: QueueId, cluster: &Cluster, cx: &Cx) -> bool;

    /// Withdraws the dead letters of a group that still wait for the leaders of their target queues.
    fn withdraw_dead_letters(&mut self, from: RaftGroupId);

    /// Sends a dead letter to a client that waits for a direct reply.
    fn send_as_reply(&mut self, address: ReplyAddress, message: Message, cluster: &mut Cluster, cx: &mut Cx);
}
