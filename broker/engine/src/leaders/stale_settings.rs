//! Keeps a leader from discarding messages under settings that a policy may have changed.
//!
//! See docs/internals/decisions.md, "A leader without a lease".
//!
//! The response to a change of a policy does not wait for a member without a lease. Before such a member proposes
//! anything for a queue, it therefore gives the queue [`LenientSettings`]. The next leader with a lease finds that they
//! differ from the metadata, and replaces them.

use bytes::Bytes;
use holdfast_machines::codec::{Batch, CheckedBatch};
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::LenientSettings;
use holdfast_machines::queue::{QueueCommand, QueueLimits};
use holdfast_machines::time::Stamp;
use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::pending_settings::ExpectedQueues;

/// `None` for a stream, and for a queue whose settings could not be restored, because only its machine knows them.
fn lenient_settings(queue: QueueId, expected: &ExpectedQueues<'_>, cluster: &Cluster) -> Option<LenientSettings> {
    if expected.stream_rules(queue).is_some() || is_undeclared(queue, cluster) {
        return None;
    }
    let info = cluster.metadata().and_then(|meta| meta.queue(queue));
    let name = info.map(|info| info.name.as_str()).or_else(|| Some(expected.machine.queue_name(queue)?.1))?;
    let (settings, limits) = expected.settings(queue)?;
    Some(LenientSettings::of(name, info.map(|info| &info.arguments), settings, limits))
}

fn is_undeclared(queue: QueueId, cluster: &Cluster) -> bool {
    cluster.metadata().is_some_and(|meta| meta.is_undeclared(queue))
}

/// The commands that give a group's queues their lenient settings.
pub(super) fn queues_to_loosen(expected: &ExpectedQueues<'_>, cluster: &Cluster) -> Vec<QueueCommand> {
    if expected.machine.version() < MachineVersion::QUEUE_LIMITS {
        return Vec::new();
    }
    let loosened = |queue: QueueId| match expected.stream_rules(queue) {
        Some(rules) => (rules != rules.lenient() && !is_undeclared(queue, cluster))
            .then(|| QueueCommand::ConfigureStream { queue, rules: rules.lenient() }),
        None => {
            let LenientSettings { settings, limits, .. } = lenient_settings(queue, expected, cluster)?;
            (expected.settings(queue) != Some((settings, limits))).then_some(QueueCommand::Configure {
                queue,
                settings,
                limits,
            })
        }
    };
    expected.ids().filter_map(loosened).collect()
}

/// The queue that gives its TTL to the command's message.
fn queue_that_sets_ttl(command: &QueueCommand) -> Option<QueueId> {
    match command {
        QueueCommand::Publish { queue, .. }
        | QueueCommand::Offer { queue, .. }
        | QueueCommand::Forward { queue, .. }
        | QueueCommand::PublishOnce { queue, .. }
        | QueueCommand::Restore { queue, .. }
        | QueueCommand::AppendLost { queue, .. }
        | QueueCommand::OfferMoved { queue, .. }
        | QueueCommand::StoreForJob { queue, .. }
        | QueueCommand::TakeDeadLetter { queue, .. }
        | QueueCommand::OfferDeadLetter { queue, .. } => Some(*queue),
        _ => None,
    }
}

impl Leaders {
    /// Notices that the lease has ended or returned. Call this before commands are collected.
    pub(crate) fn follow_lease(&mut self, cluster: &Cluster, cx: &Cx) {
        let has_lease = cluster.lease_fresh(cx);
        if std::mem::replace(&mut self.has_lease, has_lease) != has_lease {
            self.follow_metadata(cluster);
            self.configure_transient_queues(cluster);
        }
    }

    fn gets_doubtful_ttl(&self, group: RaftGroupId, command: &QueueCommand, cluster: &Cluster) -> bool {
        let lenient = |queue| lenient_settings(queue, &self.expected_queues(group, cluster)?, cluster);
        queue_that_sets_ttl(command).and_then(lenient).is_some_and(|lenient| lenient.has_doubtful_ttl)
    }

    /// Whether a gateway's batch is dropped, because only a leader with a lease may accept it. The gateway sends it
    /// again.
    pub(super) fn awaits_lease(&self, group: RaftGroupId, batch: &Batch<QueueCommand>, cluster: &Cluster) -> bool {
        !self.has_lease && batch.commands.iter().any(|command| self.gets_doubtful_ttl(group, command, cluster))
    }

    /// As [`Leaders::awaits_lease`], for the batch of another member.
    pub(super) fn encoded_awaits_lease(&self, group: RaftGroupId, batch: &Bytes, cluster: &Cluster) -> bool {
        if self.has_lease || group == RaftGroupId::META {
            return false;
        }
        let mut waits = false;
        let checked = CheckedBatch::of(batch, |command| waits |= self.gets_doubtful_ttl(group, command, cluster));
        checked.is_ok() && waits
    }

    /// An entry expires messages before it applies its commands. If something is due at `stamp`, the settings that are
    /// not applied yet therefore need an earlier entry, in which no time passes. Returns its commands and its stamp.
    pub(super) fn settings_before_expiry(
        &self,
        group: RaftGroupId,
        stamp: Stamp,
        cluster: &Cluster,
    ) -> Option<(Batch<QueueCommand>, Stamp)> {
        let expected = self.expected_queues(group, cluster).filter(|it| !it.pending.is_empty())?;
        let machine = expected.machine;
        machine.next_deadline_ms().filter(|at_ms| *at_ms <= stamp.time_ms())?;
        let changed = |queue: QueueId| match machine.stream(queue) {
            Some(stream) => {
                let rules = expected.stream_rules(queue).filter(|rules| *rules != stream.rules())?;
                Some(QueueCommand::ConfigureStream { queue, rules })
            }
            None => {
                let (settings, limits) = expected.settings(queue)?;
                // A new `expires` would count from this entry's early time.
                let limits = QueueLimits { expires_ms: machine.queue_limits(queue)?.expires_ms, ..limits };
                (machine.queue_settings(queue) != Some(settings)).then_some(QueueCommand::Configure {
                    queue,
                    settings,
                    limits,
                })
            }
        };
        let commands: Vec<QueueCommand> = machine.queues().filter_map(|(queue, _)| changed(queue)).collect();
        let early = match stamp {
            Stamp::Agreed(_) => machine.last_stamp(),
            Stamp::NoClusterTime(_) => Stamp::NoClusterTime(machine.time_ms()),
        };
        (!commands.is_empty()).then_some((Batch { origin: None, commands }, early))
    }
}
