//! The operations and resources that are authorized, and the table of the permissions that each operation needs.

use holdfast_machines::meta::{AclOperation, AclResource, Permission, QueueOperation, TOPICS_EXCHANGE};

use crate::ObjectKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Of [`Resource::Vhost`].
    Enter,
    /// Counts a queue's messages, as a passive declare does.
    Count,
    Declare,
    /// Changes settings or partitions, or trims a stream.
    Alter,
    /// Changes the settings of a Kafka topic.
    AlterConfigs,
    Delete,
    /// Takes a session with its queue, which the caller can then read and delete.
    TakeOver,
    Publish,
    /// Stores messages in a queue under their own routing keys.
    MoveInto,
    /// Makes it the destination of a binding, or ends that.
    BindTo,
    /// Routes its messages elsewhere: by a binding, to an alternate exchange, or as dead letters.
    RouteFrom,
    Consume,
    /// Reads without taking.
    Browse,
    Purge,
    /// Pauses or resumes a queue's deliveries to all its consumers.
    Pause,
}

impl Operation {
    /// The permission that the resource's name needs, as in RabbitMQ.
    #[inline]
    pub fn permission(self) -> Option<Permission> {
        match self {
            Self::Enter | Self::Count => None,
            Self::Declare | Self::Alter | Self::AlterConfigs | Self::Delete | Self::TakeOver | Self::Pause => {
                Some(Permission::Configure)
            }
            Self::Publish | Self::MoveInto | Self::BindTo => Some(Permission::Write),
            Self::RouteFrom | Self::Consume | Self::Browse | Self::Purge => Some(Permission::Read),
        }
    }

    /// What a Kafka ACL must allow in place of that permission.
    pub(super) fn in_acls(self) -> Option<AclOperation> {
        match self {
            Self::Declare => Some(AclOperation::Create),
            Self::Alter => Some(AclOperation::Alter),
            Self::AlterConfigs => Some(AclOperation::AlterConfigs),
            Self::Delete => Some(AclOperation::Delete),
            Self::Publish => Some(AclOperation::Write),
            Self::Consume => Some(AclOperation::Read),
            _ => None,
        }
    }

    /// Its column in the table of internal queues.
    pub(super) fn on_internal_queues(self) -> Option<QueueOperation> {
        match self {
            Self::Enter
            | Self::Count
            | Self::Declare
            | Self::AlterConfigs
            | Self::Alter
            | Self::TakeOver
            | Self::RouteFrom => None,
            Self::Delete => Some(QueueOperation::Delete),
            Self::Publish => Some(QueueOperation::Publish),
            Self::MoveInto => Some(QueueOperation::MoveInto),
            Self::BindTo => Some(QueueOperation::Bind),
            Self::Consume | Self::Pause => Some(QueueOperation::Consume),
            Self::Browse => Some(QueueOperation::Browse),
            Self::Purge => Some(QueueOperation::Purge),
        }
    }

    /// Its name in the audit log, where the request has none of its own.
    pub fn action(self) -> &'static str {
        match self {
            Self::Enter => "connection.open",
            Self::Count | Self::Browse => "browse",
            Self::Declare => "declare",
            Self::Alter | Self::AlterConfigs => "alter",
            Self::Delete => "delete",
            Self::TakeOver => "session.open",
            Self::Publish | Self::MoveInto => "publish",
            Self::BindTo | Self::RouteFrom => "bind",
            Self::Consume => "consume",
            Self::Purge => "queue.purge",
            Self::Pause => "queue.pause",
        }
    }
}

/// It need not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The gate's own.
    Vhost,
    /// Also a stream.
    Queue(&'a str),
    Exchange(&'a str),
    RoutingKey {
        exchange: &'a str,
        key: &'a [u8],
    },
    /// Topic permissions apply to `topic`, which is the key without the group of a shared subscription.
    BindingKey {
        exchange: &'a str,
        key: &'a [u8],
        topic: &'a [u8],
    },
    /// A routing key of `amq.topic`, for clients that know no exchanges.
    Topic(&'a [u8]),
    /// At least one of those.
    SomeTopic,
    /// What has permissions only by its name: a partition, a Kafka topic or a consumer group.
    Name(&'a str),
    /// The same where an ACL may allow it too. The two names differ for the partitions of a super stream.
    Kafka {
        kind: AclResource,
        in_acls: &'a str,
        in_patterns: &'a str,
    },
}

impl<'a> Resource<'a> {
    #[inline]
    pub fn kafka(kind: AclResource, name: &'a str) -> Self {
        Self::Kafka { kind, in_acls: name, in_patterns: name }
    }

    /// Only the HTTP back end tells a queue from an exchange of the same name.
    #[inline]
    pub(super) fn kind(self) -> ObjectKind {
        if matches!(self, Self::Queue(_) | Self::Name(_) | Self::Kafka { .. }) {
            ObjectKind::Queue
        } else {
            ObjectKind::Exchange
        }
    }

    /// The name to which the patterns of permissions apply.
    #[inline]
    pub fn name(self) -> &'a str {
        match self {
            Self::Vhost => "",
            Self::Queue(name) | Self::Exchange(name) | Self::Name(name) | Self::Kafka { in_patterns: name, .. } => name,
            Self::RoutingKey { exchange, .. } | Self::BindingKey { exchange, .. } => exchange,
            Self::Topic(_) | Self::SomeTopic => TOPICS_EXCHANGE,
        }
    }
}
