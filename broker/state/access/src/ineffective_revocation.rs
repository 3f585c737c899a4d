//! Finds the permission pattern that still grants what a revoked Kafka ACL has granted.

use std::fmt;

use holdfast_machines::meta::Permission::{Configure, Read, Write};
use holdfast_machines::meta::{Acl, AclOperation, AclPattern, AclResource, MetaMachine, Permission};

/// How many existing queues are tried for one ACL.
const MAX_SAMPLES: usize = 20;
const DEFAULT_EXCHANGE: &str = "amq.default";

/// Its text is a warning.
pub struct IneffectiveRevocation<'a> {
    user: &'a str,
    vhost: &'a str,
    acl: &'a Acl,
    /// The pattern that covers the ACL's resource.
    permission: Option<Permission>,
    /// As in RabbitMQ, whoever may write to the default exchange can publish to every queue, and so to every partition.
    reaches_by_default_exchange: bool,
}

fn permissions_for(acl: &Acl) -> &'static [Permission] {
    use AclOperation as Op;
    match (acl.resource, acl.operation) {
        (AclResource::Topic | AclResource::Group, Op::Read) | (AclResource::Group, Op::Describe) => &[Read],
        (AclResource::Topic, Op::Write) | (AclResource::TransactionalId, Op::All | Op::Write | Op::Describe) => {
            &[Write]
        }
        (AclResource::Topic, Op::Create | Op::Delete | Op::Alter | Op::AlterConfigs)
        | (AclResource::Cluster, Op::Create) => &[Configure],
        (AclResource::Topic, Op::All | Op::Describe | Op::DescribeConfigs) => &[Read, Write, Configure],
        (AclResource::Group, Op::All | Op::Delete) => &[Configure, Read],
        _ => &[],
    }
}

/// Names to which a pattern would apply in place of the ACL: its own, and those of partitions.
fn samples(meta: &MetaMachine, vhost: &str, acl: &Acl) -> Vec<String> {
    let mut names = vec![acl.name.clone()];
    names.extend((acl.pattern == AclPattern::Prefix).then(|| format!("{}a", acl.name)));
    if let Some(vhost) = meta.vhost(vhost).filter(|_| acl.resource == AclResource::Topic) {
        let queues = vhost.queues.range(acl.name.clone()..).take(MAX_SAMPLES).map(|(name, _)| name);
        let is_covered = |name: &&String| acl.covers(name) || matches!(name.strip_prefix(&acl.name), Some("#0" | "-0"));
        names.extend(queues.filter(is_covered).cloned());
    }
    names
}

impl<'a> IneffectiveRevocation<'a> {
    /// For a prefix, this is an estimate: a pattern counts if it spells the prefix out, or matches a sample.
    pub fn find(meta: &MetaMachine, vhost: &'a str, user: &'a str, acl: &'a Acl) -> Option<Self> {
        let [configure, write, read] = meta.permissions(user, vhost)?;
        let covers_all = acl.resource == AclResource::Cluster || acl.covers("");
        let samples = samples(meta, vhost, acl);
        let permission = permissions_for(acl).iter().copied().find(|&permission| {
            let pattern = match permission {
                Configure => configure,
                Write => write,
                Read => read,
            };
            (covers_all && !matches!(pattern, "" | "^$"))
                || (acl.pattern == AclPattern::Prefix && pattern.replace('\\', "").contains(&acl.name))
                || samples.iter().any(|name| meta.may(user, vhost, permission, name))
        });
        let reaches_by_default_exchange = acl.resource == AclResource::Topic
            && matches!(acl.operation, AclOperation::Write | AclOperation::All)
            && meta.may(user, vhost, Write, DEFAULT_EXCHANGE);
        let found = Self { user, vhost, acl, permission, reaches_by_default_exchange };
        (permission.is_some() || reaches_by_default_exchange).then_some(found)
    }
}

impl fmt::Display for IneffectiveRevocation<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { user, vhost, acl, permission, reaches_by_default_exchange } = self;
        write!(
            out,
            "the ACL for {acl} is revoked, but the {} permission of user '{user}' in vhost '{vhost}' still grants \
             access: narrow that pattern",
            permission.unwrap_or(Write).name()
        )?;
        if *reaches_by_default_exchange {
            write!(out, "; the write permission on {DEFAULT_EXCHANGE} lets an AMQP client publish to every partition")?;
        }
        Ok(())
    }
}
