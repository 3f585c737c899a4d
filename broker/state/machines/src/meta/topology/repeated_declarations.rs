//! Recognises declarations that would change nothing, so that a member can respond to them without a log entry.
//!
//! See docs/internals/decisions.md, "Repeated declarations".

use std::collections::BTreeMap;

use crate::codec::Codec;
use crate::ids::{QueueId, SessionId};
use crate::meta::command::{Binding, Destination, MetaCommand};
use crate::meta::machine::MetaMachine;
use crate::meta::queue_names;
use crate::meta::record_types::{ExchangeInfo, ExchangeKind, QueueInfo};
use crate::meta::replies_and_changes::MetaReply;
use crate::meta::topology::internal_queues::InternalQueue;
use crate::meta::topology::{queues, vhosts_exchanges_bindings};
use crate::snapshot;

/// Objects share this many buckets by their hashes. A collision only makes an object seem younger.
const BUCKETS: u64 = 4096;

/// A declaration that would succeed and leave the state as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepeatedDeclaration {
    pub reply: MetaReply,
    /// The object has existed since this log index at the latest. `None` if no entry was applied since a snapshot.
    pub exists_since: Option<u64>,
}

/// Upper bounds for the log indexes at which queues, exchanges and bindings were created. Replicas may differ in them.
#[derive(Clone, Debug, Default)]
pub(in crate::meta) struct CreationIndexes {
    /// The last index at which anything may have been created.
    of_any: Option<u64>,
    by_bucket: BTreeMap<u64, u64>,
}

impl CreationIndexes {
    fn of(&self, bucket: u64) -> Option<u64> {
        Some(self.of_any?.max(self.by_bucket.get(&bucket).copied().unwrap_or_default()))
    }
}

fn bucket_of_name(vhost: &str, name: &str) -> u64 {
    (snapshot::digest(vhost.as_bytes()) ^ snapshot::digest(name.as_bytes())) % BUCKETS
}

fn bucket_of_binding(vhost: &str, destination: &Destination, key: &[u8]) -> u64 {
    (snapshot::digest(vhost.as_bytes()) ^ snapshot::digest(&destination.to_bytes()) ^ snapshot::digest(key)) % BUCKETS
}

impl MetaCommand {
    /// Whether this declares a queue, an exchange or a binding.
    pub fn is_declaration(&self) -> bool {
        self.declared_bucket().is_some()
    }

    fn declared_bucket(&self) -> Option<u64> {
        match self.uncharged() {
            Self::DeclareExchange { vhost, name, .. }
            | Self::DeclareQueue { vhost, name, .. }
            | Self::DeclareQueueElsewhere { vhost, name, .. } => Some(bucket_of_name(vhost, name)),
            Self::Bind { vhost, binding, .. } => {
                Some(bucket_of_binding(vhost, &binding.destination, &binding.routing_key))
            }
            _ => None,
        }
    }

    /// True for the frequent commands that create no queue, exchange or binding. The list need not be complete.
    fn creates_nothing(&self) -> bool {
        matches!(
            self.uncharged(),
            Self::DeleteQueue { .. }
                | Self::DeleteExchange { .. }
                | Self::Unbind { .. }
                | Self::SessionEnded { .. }
                | Self::SetReplicas { .. }
                | Self::SetTarget { .. }
                | Self::Archive { .. }
        )
    }

    fn uncharged(&self) -> &Self {
        if let Self::Charged { charged } = self { &charged.command } else { self }
    }
}

impl MetaMachine {
    /// `None` if the command may change something or be rejected, or if its object may be about to delete itself.
    pub fn repeated_declaration(&self, command: &MetaCommand) -> Option<RepeatedDeclaration> {
        let reply = self.reply_if_unchanged(command)?;
        Some(RepeatedDeclaration { reply, exists_since: self.creations.of(command.declared_bucket()?) })
    }

    /// As [`RepeatedDeclaration::exists_since`], for a queue with its present arguments.
    pub fn queue_exists_since(&self, vhost: &str, name: &str) -> Option<u64> {
        self.creations.of(bucket_of_name(vhost, name))
    }

    /// As [`RepeatedDeclaration::exists_since`], for the bindings with this destination and key.
    pub fn binding_exists_since(&self, vhost: &str, destination: &Destination, key: &[u8]) -> Option<u64> {
        self.creations.of(bucket_of_binding(vhost, destination, key))
    }

    /// Must be called before the command is applied.
    pub(in crate::meta) fn record_creations(&mut self, command: &MetaCommand, index: u64) {
        self.creations.of_any.get_or_insert(index);
        match command.declared_bucket() {
            Some(bucket) if self.reply_if_unchanged(command).is_none() => {
                self.creations.by_bucket.insert(bucket, index);
            }
            None if !command.creates_nothing() => self.creations.of_any = Some(index),
            _ => {}
        }
    }

    fn reply_if_unchanged(&self, command: &MetaCommand) -> Option<MetaReply> {
        match command.uncharged() {
            // Another member may just be deleting the last queue of an auto-delete exchange.
            MetaCommand::DeclareExchange { vhost, name, kind, durable, auto_delete: false, internal, arguments } => {
                let present = self.exchange(vhost, name).ok().filter(|_| !name.is_empty())?;
                let kind = ExchangeKind::from_name(kind, self.version)?;
                let (durable, internal, arguments) = (*durable, *internal, arguments.clone());
                let asked = ExchangeInfo { kind, durable, internal, arguments, ..ExchangeInfo::default() };
                vhosts_exchanges_bindings::check_equivalent(vhost, name, present, &asked).ok()?;
                Some(MetaReply::Done)
            }
            MetaCommand::DeclareQueue { vhost, name, auto_delete, arguments, session, .. }
            | MetaCommand::DeclareQueueElsewhere { vhost, name, auto_delete, arguments, session, .. } => {
                let (queue, present) = self.queue_named(vhost, name, *session).ok()?;
                let mut asked =
                    QueueInfo { auto_delete: *auto_delete, arguments: arguments.clone(), ..present.clone() };
                (asked.durable, asked.exclusive) = match command.uncharged() {
                    MetaCommand::DeclareQueue { durable, exclusive, .. } => (*durable, exclusive.then_some(*session)),
                    _ => (true, None),
                };
                queues::check_equivalent(present, &asked, self.version).ok()?;
                (is_ordinary(name) && !self.undeclared.contains_key(&queue))
                    .then_some(MetaReply::QueueDeclared { queue, created: false })
            }
            MetaCommand::Bind { vhost, binding, session } => (self.is_bound(vhost, binding)
                && self.has_lasting_ends(vhost, binding, *session))
            .then_some(MetaReply::Done),
            _ => None,
        }
    }

    /// Whether the session may use both ends of a binding, and neither deletes itself.
    fn has_lasting_ends(&self, vhost: &str, binding: &Binding, session: SessionId) -> bool {
        let lasts = |exchange: &str| self.exchange(vhost, exchange).is_ok_and(|it| !it.auto_delete);
        lasts(&binding.source)
            && match &binding.destination {
                Destination::Exchange { name } => lasts(name),
                Destination::Queue { name } => self.queue_named(vhost, name, session).is_ok_and(|(queue, info)| {
                    is_ordinary(name) && !info.auto_delete && !self.expires_when_unused(queue)
                }),
            }
    }

    /// Whether the queue has `x-expires`, or the same from a policy.
    pub fn expires_when_unused(&self, queue: QueueId) -> bool {
        self.settings_of(queue).is_some_and(|(_, limits)| limits.expires_ms.is_some())
    }
}

/// Declarations for the broker's own queues have further checks and effects.
fn is_ordinary(queue: &str) -> bool {
    InternalQueue::named(queue).is_none() && !queue_names::is_shared_subscription(queue)
}
