//! Authorizes the requests that any user with permission patterns may send, and that Kafka guards by an ACL on the
//! cluster.

use holdfast_machines::meta::AclOperation::{Describe, DescribeConfigs, IdempotentWrite, Write};
use holdfast_machines::meta::{Acl, AclOperation, AclResource};

use super::AccessPlan;
use crate::Code;
use crate::audit::Event;
use crate::groups::groups_of;
use crate::messages::*;
use crate::supported_apis::{Request, Response};
use crate::topics::View;

impl View<'_> {
    pub(crate) fn may_on_cluster(&self, operation: AclOperation) -> bool {
        !self.gate.depends_on_acls() || self.gate.has_cluster_acl(operation) || self.gate.administers_kafka()
    }

    fn may_produce_idempotently(&self) -> bool {
        self.may_on_cluster(IdempotentWrite) || self.gate.has_acl_on_some(Write, AclResource::Topic)
    }

    pub(super) fn cluster_denial(&self, request: &Request) -> Option<AccessPlan> {
        let code = Code::CLUSTER_AUTHORIZATION_FAILED;
        let response = match request {
            Request::InitProducerId(_) if groups_of(request).is_none() && !self.may_produce_idempotently() => {
                Response::InitProducerId(InitProducerIdResponse { code, ..Default::default() })
            }
            Request::DescribeLogDirs(_) if !self.may_on_cluster(Describe) => {
                Response::DescribeLogDirs(DescribeLogDirsResponse { code, ..Default::default() })
            }
            Request::ListPartitionReassignments(_) if !self.may_on_cluster(Describe) => {
                Response::ListPartitionReassignments(ListReassignmentsResponse { code, ..Default::default() })
            }
            Request::DescribeClientQuotas(_) if !self.may_on_cluster(DescribeConfigs) => {
                Response::DescribeClientQuotas(DescribeQuotasResponse { code, ..Default::default() })
            }
            _ => return None,
        };
        Some(AccessPlan {
            events: vec![Event::new("cluster.access", Acl::CLUSTER, code)],
            ..AccessPlan::responding(response)
        })
    }
}
