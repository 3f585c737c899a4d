//! Decides where a job moves a message, whether that queue is safe, and what the message looks like there.

use bytes::Bytes;
use holdfast_amqp_codec::Properties;
use holdfast_machines::LastDeath;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{InternalQueue, MetaMachine, Placement, QueueInfo, TOPICS_EXCHANGE, parked_queue_name};
use holdfast_machines::queue::{Grouping, JobAction, JobSummary, JobTarget};

use crate::peer_protocol::raft_group_ids::group_of;

/// The queue that gets all messages of the job, if there is one.
pub(crate) fn target_name(action: &JobAction, source: &QueueInfo) -> Option<String> {
    match action {
        JobAction::Delete | JobAction::Retry => None,
        JobAction::Move { to } => Some(to.clone()),
        JobAction::Park => Some(parked_queue_name(&source.name)),
        JobAction::Unpark => source.parked_from().map(str::to_owned),
    }
}

pub(crate) fn job_target(queue: QueueId, meta: &MetaMachine) -> Option<JobTarget> {
    let incarnation = meta.group(group_of(meta, queue)?).map_or(0, |group| group.incarnation.counter);
    Some(JobTarget { queue, incarnation })
}

/// How a queue may lose or drop the messages that it has stored. It completes the sentence "the queue …".
pub(crate) fn risk_of(queue: QueueId, meta: &MetaMachine) -> Option<&'static str> {
    let info = meta.queue(queue)?;
    let Some((_, limits)) = meta.settings_of(queue) else { return Some("has lost its settings in a forced recovery") };
    let has_retention = meta.stream_rules(queue).is_some_and(|it| it.max_age_ms.is_some() || it.max_bytes.is_some());
    let risks = [
        (matches!(info.placement, Placement::Transient { .. }), "is transient"),
        (info.auto_delete, "is deleted with its last consumer"),
        (limits.expires_ms.is_some(), "expires when it is unused"),
        (limits.message_ttl_ms.is_some(), "has a message TTL"),
        (limits.deduplicates, "drops duplicates"),
        (has_retention, "has a retention limit"),
    ];
    risks.into_iter().find_map(|(is_there, risk)| is_there.then_some(risk))
}

/// What a leader needs to route the messages of one job.
#[derive(Clone, Copy)]
pub(super) struct Routes<'a> {
    pub(super) job: &'a JobSummary,
    pub(super) source: &'a QueueInfo,
    pub(super) meta: &'a MetaMachine,
}

impl Routes<'_> {
    /// `None` if the message stays in its queue.
    pub(super) fn target_of(self, message: &Message) -> Option<QueueId> {
        let JobSummary { spec, grant, .. } = self.job;
        let properties = || Properties::parse(message.properties.clone()).unwrap_or_default();
        match spec.action {
            JobAction::Retry => {
                let origin = LastDeath::of(&properties())?.queue;
                // Publishers can write this header too.
                let is_allowed = origin != self.source.name && InternalQueue::named(&origin).is_none();
                self.meta.vhost(&self.source.vhost)?.queues.get(&origin).copied().filter(|_| is_allowed)
            }
            // A `user_id` says who has sent a message to its queue.
            JobAction::Move { .. }
                if !grant.is_administrator && properties().user_id().is_some_and(|it| it.as_str() != grant.user) =>
            {
                None
            }
            _ => grant.target.map(|target| target.queue),
        }
    }

    /// The message as `target` stores it.
    pub(super) fn moved(self, mut message: Message, target: &QueueInfo) -> Message {
        let goes_by_key = |queue: &QueueInfo| Grouping::is_by_routing_key(&queue.arguments);
        let needs_key = message.exchange == TOPICS_EXCHANGE
            || target.is_stream()
            || goes_by_key(target)
            || goes_by_key(self.source);
        let is_parking = matches!(self.job.spec.action, JobAction::Park | JobAction::Unpark);
        // With the default exchange, the key only names the queue that the message leaves.
        if !is_parking && (!needs_key || message.exchange.is_empty()) {
            (message.exchange, message.routing_key) = (Bytes::new(), target.name.clone().into());
        }
        match (self.source.sets_aside(), target.sets_aside()) {
            (false, true) => message.with_suspended_expiration(),
            (true, false) => message.with_resumed_expiration(),
            _ => message,
        }
    }
}
