//! Turns the ACL rules of a `Permission` into the rows that brokers store, one for each operation.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{InvalidSpec, Request, invalid_spec::AclProblem, path};
use crate::api::v1alpha1::topology::{AclOperation, AclPatternType, AclResourceType, AclRule};

/// The first machine version with ACLs. Kafka's clients can then change users too, unless these are marked.
pub const WITH_ACLS: u32 = 13;
const MAX_NAME_BYTES: usize = 255;
const ON_CLUSTER: [AclOperation; 4] =
    [AclOperation::Create, AclOperation::Describe, AclOperation::DescribeConfigs, AclOperation::IdempotentWrite];

#[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AclRow {
    resource_type: AclResourceType,
    name: String,
    pattern_type: AclPatternType,
    operation: AclOperation,
}

/// Rejects what brokers would, so that a permission's patterns never change without its ACLs.
pub(super) fn rows(rules: &[AclRule]) -> Result<BTreeSet<AclRow>, InvalidSpec> {
    let mut rows = BTreeSet::new();
    for (index, rule) in rules.iter().enumerate() {
        for operation in rule.operations.iter().chain(&rule.operation) {
            rows.insert(row(rule, *operation).map_err(|problem| InvalidSpec::Acl { index, problem })?);
        }
    }
    Ok(rows)
}

fn row(rule: &AclRule, operation: AclOperation) -> Result<AclRow, AclProblem> {
    if rule.type_.as_ref().is_some_and(|it| it != "allow") || rule.host.as_ref().is_some_and(|it| it != "*") {
        return Err(AclProblem::NotEnforced);
    }
    let resource = &rule.resource;
    let (name, pattern_type) = match (resource.type_, resource.name.as_deref()) {
        (AclResourceType::Cluster, _) if ON_CLUSTER.contains(&operation) => ("kafka-cluster", None),
        (AclResourceType::Cluster, _) => return Err(AclProblem::Administrative(operation)),
        (_, Some(name)) if (1..=MAX_NAME_BYTES).contains(&name.len()) => (name, resource.pattern_type),
        _ => return Err(AclProblem::Name { max_bytes: MAX_NAME_BYTES }),
    };
    let pattern_type = pattern_type.unwrap_or(AclPatternType::Literal);
    Ok(AclRow { resource_type: resource.type_, name: name.to_owned(), pattern_type, operation })
}

/// The ACLs of a listed permission. None unless the operator manages them.
pub(super) fn managed(permission: &Value) -> Option<BTreeSet<AclRow>> {
    BTreeSet::deserialize(&permission["managed_acls"]).ok()
}

pub(super) fn replacement(vhost: &str, user: &str, rows: &BTreeSet<AclRow>) -> Request {
    Request::put(path(&["holdfast", "acls", vhost, user]), json!({ "acls": rows, "managed_by_operator": true }))
}

/// ACLs that were made with Kafka's tools stay.
pub(super) fn deletion(vhost: &str, user: &str) -> Request {
    Request::delete(path(&["holdfast", "acls", vhost, user]) + "?if-managed=true")
}
