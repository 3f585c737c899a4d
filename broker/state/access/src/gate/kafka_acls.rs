//! The gate's decisions by Kafka's ACLs, which count only for Kafka clients, and only for stored users.

use holdfast_machines::meta::{Acl, AclOperation, AclResource, AclSet};

use super::{Gate, Operation};

/// How a Kafka client has got its identity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum KafkaLogin {
    #[default]
    Authenticated,
    /// It has the listener's anonymous user, and so administers nothing, whatever tags that user has.
    Anonymous,
    /// The management API sends the requests for an HTTP client, to whom ACLs grant nothing.
    Http,
}

impl<'a> Gate<'a> {
    #[inline]
    pub fn over_kafka(self, login: KafkaLogin) -> Self {
        Self { kafka: Some(login).filter(|it| *it != KafkaLogin::Http), ..self }
    }

    pub(super) fn acls(&self) -> Option<&'a AclSet> {
        self.meta.acls_in_effect(self.kafka.and(self.identity.stored_name())?, self.vhost)
    }

    /// Whether an ACL allows this, whatever the patterns say.
    pub fn has_acl(&self, operation: AclOperation, resource: AclResource, name: &str) -> bool {
        self.acls().is_some_and(|acls| acls.allows(operation, resource, name))
    }

    pub fn has_cluster_acl(&self, operation: AclOperation) -> bool {
        self.has_acl(operation, AclResource::Cluster, Acl::CLUSTER)
    }

    pub fn has_acl_on_some(&self, operation: AclOperation, resource: AclResource) -> bool {
        self.acls().is_some_and(|acls| acls.allows_on_some(operation, resource))
    }

    /// Whether the user has no patterns here. It then needs an ACL even for what all other users may do.
    pub fn depends_on_acls(&self) -> bool {
        self.kafka.and(self.identity.stored_name()).is_some_and(|user| !self.meta.may_enter(user, self.vhost))
    }

    /// Whether the client may change ACLs and credentials.
    pub fn administers_kafka(&self) -> bool {
        self.kafka == Some(KafkaLogin::Authenticated) && self.identity.has_tag(self.meta, "administrator")
    }

    /// Users belong to the whole cluster, so only administrators see the quotas of others.
    pub fn sees_quotas_of(&self, user: &str) -> bool {
        self.identity.name == user || self.administers_kafka()
    }

    pub(super) fn acls_allow(&self, operation: Operation, resource: AclResource, name: &str) -> bool {
        let Some(operation) = operation.in_acls() else { return false };
        self.has_acl(operation, resource, name)
            || (operation == AclOperation::Create && self.has_cluster_acl(operation))
    }
}
