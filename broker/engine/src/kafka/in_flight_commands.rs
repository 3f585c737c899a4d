//! Tracks the Raft commands sent on behalf of Kafka clients, until each is answered and stored on enough disks.
//!
//! This includes the commands of the group and transaction coordinators.

use std::collections::BTreeMap;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::queue::{QueueCommand, QueueReply};
use holdfast_machines::time::{Duration, Instant};

use super::soft_memory_limit::SoftLimitAccounts;
use crate::amqp::routing_headers::OVERHEAD_BYTES;
use crate::clients::Clients;
use crate::clients::commands::min_in_sync_replicas::PublishTarget;
use crate::cluster::Cluster;
use crate::command_waiters::{Tracked, TrackedRequest, Waiter};
use crate::io::ConnId;
use crate::io::kafka_background_jobs::Holder;
use crate::peer_protocol::stream_reads::StreamId;

/// Longer than an election. A partition without a leader then fails, so that it does not stop its whole connection.
const LEADERLESS_AFTER: Duration = Duration::from_secs(2);

pub(super) enum Sender {
    Client(ConnId, Holder),
    Coordinator(RaftGroupId),
}

struct Command {
    sender: Sender,
    group: RaftGroupId,
    reply: Option<QueueReply>,
    is_stored: bool,
    bytes: u64,
}

pub(super) struct CompletedCommand {
    pub sender: Sender,
    pub reply: QueueReply,
}

#[derive(Default)]
pub(super) struct InFlightCommands {
    last: u64,
    commands: BTreeMap<u64, Command>,
    /// The commands of clients. They stay after a request has timed out, or its connection is closed.
    pub unstored: SoftLimitAccounts,
    /// Since when commands have waited for each group's leader.
    leaderless: BTreeMap<RaftGroupId, Instant>,
}

pub(super) fn target_of(StreamId { group, queue }: StreamId, cluster: &Cluster) -> PublishTarget {
    let copies = cluster.metadata().map_or(0, |meta| meta.copies_to_confirm(queue));
    PublishTarget { queue, group, copies: u8::try_from(copies).unwrap_or(u8::MAX), may_refuse: true }
}

impl InFlightCommands {
    /// Sends a command with this many bytes of content, and returns its number.
    pub(super) fn send(
        &mut self,
        sender: Sender,
        to: PublishTarget,
        command: QueueCommand,
        bytes: usize,
        clients: &mut Clients,
        cluster: &mut Cluster,
    ) -> u64 {
        self.last += 1;
        let size = bytes + OVERHEAD_BYTES;
        if let Sender::Client(_, holder) = &sender {
            self.unstored.charge(holder.owner(), size as u64);
        }
        self.commands
            .insert(self.last, Command { sender, group: to.group, reply: None, is_stored: false, bytes: size as u64 });
        let awaited = TrackedRequest { tracked: Tracked::Kafka(self.last), waiter: Waiter::Kafka(self.last) };
        clients.commands.track_request(to.group, command, size, awaited, to.copies, cluster);
        self.last
    }

    pub(super) fn record(&mut self, number: u64, reply: Option<QueueReply>) -> Option<CompletedCommand> {
        let command = self.commands.get_mut(&number)?;
        match reply {
            Some(reply) => command.reply = Some(reply),
            None => command.is_stored = true,
        }
        let reply = command.reply.take_if(|_| command.is_stored)?;
        let Command { sender, bytes, .. } = self.commands.remove(&number)?;
        if let Sender::Client(_, holder) = &sender {
            self.unstored.release(holder.owner(), bytes);
        }
        Some(CompletedCommand { sender, reply })
    }

    pub(super) fn forget_all(&mut self) {
        (self.commands, self.unstored) = Default::default();
    }

    pub(super) fn is_leaderless(&self, group: RaftGroupId, now: Instant) -> bool {
        self.leaderless.get(&group).is_some_and(|since| now.since(*since) >= LEADERLESS_AFTER)
    }

    pub(super) fn tick(&mut self, clients: &Clients, cluster: &Cluster, now: Instant) {
        let groups = self.commands.values().map(|command| command.group);
        let waiting = groups.filter(|group| clients.commands.waits_for_leader(*group, cluster));
        self.leaderless = waiting.map(|group| (group, self.leaderless.get(&group).copied().unwrap_or(now))).collect();
    }
}
