//! The authorization gate: the one place where permissions are checked, for every protocol.
//!
//! [`Gate::admit`] takes an [`Operation`] and a [`Resource`]. It checks the identity's permissions, its topic permissions,
//! its Kafka ACLs, and the table of internal queues. Only it can make a [`Permit`], from which the code that carries out
//! the operation gets the resource's name.

mod denial;
mod kafka_acls;
mod operation;
mod permit;
mod role;

use holdfast_machines::meta::{MetaMachine, Permission, QueueOperation, QueueRule, TOPICS_EXCHANGE};

use crate::{Identity, ObjectKind};
pub use denial::{Denial, DenialReason};
pub use kafka_acls::KafkaLogin;
pub use operation::{Operation, Resource};
pub use permit::{Permit, Permitted};
pub use role::Role;

/// Gets each denial of a gate.
pub trait AuditLog {
    fn denied(&self, operation: Operation, resource: Resource<'_>, denial: &Denial);
}

/// An identity in a virtual host.
#[derive(Clone, Copy)]
pub struct Gate<'a> {
    meta: &'a MetaMachine,
    identity: &'a Identity,
    vhost: &'a str,
    own_queue: Option<&'a str>,
    audit: Option<&'a dyn AuditLog>,
    /// `None` over other protocols.
    kafka: Option<KafkaLogin>,
}

impl<'a> Gate<'a> {
    #[inline]
    pub fn new(meta: &'a MetaMachine, identity: &'a Identity, vhost: &'a str) -> Self {
        Self { meta, identity, vhost, own_queue: None, audit: None, kafka: None }
    }

    /// The rules of internal queues do not bind the caller whose queue it is, such as a shovel with its backlog.
    #[inline]
    pub fn owning(self, own_queue: Option<&'a str>) -> Self {
        Self { own_queue, ..self }
    }

    #[inline]
    pub fn audited_by(self, audit: &'a dyn AuditLog) -> Self {
        Self { audit: Some(audit), ..self }
    }

    /// # Errors
    /// Names the first permission that the identity lacks. The audit log has got it.
    #[inline]
    pub fn admit<'r>(&self, operation: Operation, resource: Resource<'r>) -> Result<Permit<'r>, Box<Denial>> {
        let Err(reason) = self.check(operation, resource) else { return Ok(Permit { operation, resource }) };
        let reason = if self.identity.delegation().is_some_and(|it| it.was_undecided()) {
            DenialReason::Undecided
        } else {
            reason
        };
        let denial = Box::new(Denial { user: self.identity.name.clone(), vhost: self.vhost.to_owned(), reason });
        self.audit.inspect(|audit| audit.denied(operation, resource, &denial));
        Err(denial)
    }

    /// Admits the identity to the gate's virtual host.
    ///
    /// # Errors
    /// As [`Gate::admit`].
    pub fn enter(&self) -> Result<Permit<'static>, Box<Denial>> {
        self.admit(Operation::Enter, Resource::Vhost)
    }

    /// Whether [`Gate::admit`] would succeed, for example to filter a list. Nothing is recorded.
    pub fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.check(operation, resource).is_ok()
    }

    fn check(&self, operation: Operation, resource: Resource<'_>) -> Result<(), DenialReason> {
        let Self { meta, identity, vhost, .. } = *self;
        let permission = match (resource, operation.permission()) {
            (Resource::Vhost, _) => {
                return need(identity.may_enter(meta, vhost) || self.acls().is_some(), || DenialReason::Vhost);
            }
            (_, Some(permission)) => permission,
            (_, None) => return Ok(()),
        };
        let name = resource.name();
        // A move does not depend on the queue's name, so the HTTP back end is not asked about it.
        let is_move = operation == Operation::MoveInto && matches!(resource, Resource::Queue(_));
        let has_permission = !is_move && identity.may(meta, vhost, permission, resource.kind(), name);
        let may_use = |key| identity.may_use_topic(meta, vhost, permission, name, key);
        let on_exchange = || DenialReason::Exchange { permission, name: name.to_owned() };
        match resource {
            Resource::Queue(_) if operation == Operation::TakeOver => {
                let may_read = identity.may(meta, vhost, Permission::Read, ObjectKind::Queue, name);
                need(has_permission && may_read, || DenialReason::Session { queue: name.to_owned() })
            }
            // As with any message that names its queue, the permission is that of the default exchange.
            Resource::Queue(_) if is_move => {
                self.check(Operation::Publish, Resource::Exchange(""))?;
                self.check_kind(QueueOperation::MoveInto, name)
            }
            Resource::Queue(_) => {
                need(has_permission, || DenialReason::Queue { permission, name: name.to_owned() })?;
                operation.on_internal_queues().map_or(Ok(()), |operation| self.check_kind(operation, name))
            }
            Resource::Exchange(_) => need(has_permission, on_exchange),
            Resource::RoutingKey { key: key @ topic, .. } | Resource::BindingKey { key, topic, .. } => {
                need(has_permission, on_exchange)?;
                need(may_use(topic), || DenialReason::topic(permission, name, key))
            }
            Resource::Topic(key) => need(has_permission && may_use(key), || DenialReason::topic(permission, name, key)),
            Resource::SomeTopic => {
                need(has_permission && identity.may_use_some_topic(meta, vhost, permission), on_exchange)
            }
            Resource::Kafka { kind, in_acls, .. } if !has_permission && self.acls_allow(operation, kind, in_acls) => {
                Ok(())
            }
            Resource::Name(_) | Resource::Kafka { .. } | Resource::Vhost => {
                need(has_permission, || DenialReason::Name { permission, name: name.to_owned() })
            }
        }
    }

    /// Applies the table of internal queues.
    fn check_kind(&self, operation: QueueOperation, queue: &str) -> Result<(), DenialReason> {
        let Self { meta, identity, vhost, own_queue, .. } = *self;
        match operation.rule_for(queue) {
            _ if own_queue == Some(queue) => Ok(()),
            QueueRule::Private => need(identity.has_tag(meta, "administrator"), || DenialReason::Administrator {
                queue: queue.to_owned(),
            }),
            QueueRule::Needs { on_queue, on_all_topics } => {
                let has_all = identity.may(meta, vhost, on_queue, ObjectKind::Queue, queue)
                    && identity.may(meta, vhost, on_all_topics, ObjectKind::Exchange, TOPICS_EXCHANGE)
                    && identity.may_use_all_topics(meta, vhost, on_all_topics);
                need(has_all, || DenialReason::AllTopics { queue: queue.to_owned(), on_queue, on_all_topics })
            }
            QueueRule::Allowed | QueueRule::Refused => operation.check(vhost, queue).map_err(DenialReason::Nobody),
        }
    }
}

fn need(has_it: bool, reason: impl FnOnce() -> DenialReason) -> Result<(), DenialReason> {
    if has_it { Ok(()) } else { Err(reason()) }
}
