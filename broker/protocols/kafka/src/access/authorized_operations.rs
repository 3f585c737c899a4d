//! Adds to the descriptions of topics, groups and the cluster what the client may do with each (KIP-430).

use holdfast_access::Operation;
use holdfast_machines::meta::AclOperation::{
    Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read, Write,
};
use holdfast_machines::meta::{AclOperation, AclResource};

use crate::Code;
use crate::supported_apis::{Request, Response};
use crate::topics::View;

fn bits(decisions: &[(AclOperation, bool)]) -> i32 {
    decisions.iter().filter(|(_, is_allowed)| *is_allowed).map(|(operation, _)| i32::from(operation.bit())).sum()
}

impl View<'_> {
    fn topic_operations(&self, name: &str) -> i32 {
        let may_change = |operation| !self.changeable(operation, name).is_err_and(Code::is_denial);
        let may_create = self.may(Operation::Declare, name) || self.gate.has_acl(Create, AclResource::Topic, name);
        bits(&[
            (Read, self.may_read(name)),
            (Write, self.allows(Operation::Publish, AclResource::Topic, name)),
            (Create, may_create),
            (Delete, may_change(Operation::Delete)),
            (Alter, may_change(Operation::Alter)),
            (Describe, self.sees(name)),
            (DescribeConfigs, self.sees_configs(name)),
            (AlterConfigs, may_change(Operation::AlterConfigs)),
        ])
    }

    fn group_operations(&self, id: &str) -> i32 {
        bits(&[
            (Read, self.allows(Operation::Consume, AclResource::Group, id)),
            (Delete, self.allows(Operation::Delete, AclResource::Group, id)),
            (Describe, self.sees_group(id)),
            (DescribeConfigs, self.gate.has_acl(DescribeConfigs, AclResource::Group, id)),
            (AlterConfigs, self.gate.has_acl(AlterConfigs, AclResource::Group, id)),
        ])
    }

    fn cluster_operations(&self) -> i32 {
        if !self.may_on_cluster(Describe) {
            return 0;
        }
        bits(&[
            (Create, self.gate.has_cluster_acl(Create)),
            (Alter, self.gate.administers_kafka()),
            (Describe, self.gate.administers_kafka() || self.gate.has_cluster_acl(Describe)),
            (DescribeConfigs, self.may_on_cluster(DescribeConfigs)),
            (IdempotentWrite, self.may_on_cluster(IdempotentWrite)),
        ])
    }

    /// Does nothing unless the request asks for them.
    pub fn add_authorized_operations(&self, request: &Request, response: &mut Response) {
        match (request, response) {
            (Request::Metadata(asked), Response::Metadata(all)) => {
                if asked.with_cluster_operations {
                    all.operations = self.cluster_operations();
                }
                for topic in all.topics.iter_mut().filter(|it| asked.with_operations && !it.code.is_denial()) {
                    topic.operations = topic.name.as_ref().map_or(topic.operations, |name| self.topic_operations(name));
                }
            }
            (Request::DescribeCluster(asked), Response::DescribeCluster(cluster)) if asked.with_operations => {
                cluster.operations = self.cluster_operations();
            }
            (Request::DescribeGroups(asked), Response::DescribeGroups(all)) if asked.with_operations => {
                for group in all.groups.iter_mut().filter(|it| it.code == Code::NONE) {
                    group.operations = self.group_operations(&group.group);
                }
            }
            (Request::ConsumerGroupDescribe(asked), Response::ConsumerGroupDescribe(all)) if asked.with_operations => {
                for group in all.groups.iter_mut().filter(|it| it.code == Code::NONE) {
                    group.operations = self.group_operations(&group.group);
                }
            }
            _ => {}
        }
    }
}
