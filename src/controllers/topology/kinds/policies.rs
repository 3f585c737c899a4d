//! Defines how the RabbitMQ-style policies of `Policy` and `OperatorPolicy` resources are declared in the broker,
//! compared with the spec, and deleted.

use serde_json::{Value, json};

use super::{
    BrokerObject, Comparison, Deletion, Feature, Inputs, InvalidSpec, Key, Listed, Listing, Request,
    management_request::path,
};
use crate::api::v1alpha1::topology::{OperatorPolicySpec, Ownership, PolicyRule, PolicySpec};

fn compare(rule: &PolicyRule, apply_to: Value, route: &str, row: Option<Value>) -> Comparison {
    let PolicyRule { name, vhost, pattern, priority, definition } = rule;
    let wanted = json!({ "pattern": pattern, "apply-to": apply_to, "priority": priority, "definition": definition });
    Comparison::of_mutable(row.as_ref(), &wanted, Request::put(path(&[route, vhost, name]), wanted.clone()))
}

impl BrokerObject for PolicySpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn key(&self, _: &str) -> Key {
        Key::new(Listing::Policies, &self.rule.vhost, &[&self.rule.name])
    }

    fn feature(&self) -> Option<Feature> {
        self.rule.definition.keys().any(|key| key.starts_with("federation-upstream")).then_some(Feature::Links)
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Policies]
    }

    fn compare(&self, _: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        Ok(compare(&self.rule, json!(self.apply_to), "policies", listed.row(&self.key(""))))
    }

    fn deletion(&self, _: &str, _: &Value) -> Deletion {
        Deletion::By(vec![Request::delete(path(&["policies", &self.rule.vhost, &self.rule.name]))])
    }
}

impl BrokerObject for OperatorPolicySpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn key(&self, _: &str) -> Key {
        Key::new(Listing::OperatorPolicies, &self.rule.vhost, &[&self.rule.name])
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::OperatorPolicies]
    }

    fn compare(&self, _: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        Ok(compare(&self.rule, json!(self.apply_to), "operator-policies", listed.row(&self.key(""))))
    }

    fn deletion(&self, _: &str, _: &Value) -> Deletion {
        Deletion::By(vec![Request::delete(path(&["operator-policies", &self.rule.vhost, &self.rule.name]))])
    }

    fn forbidden_for_teams(&self) -> Option<String> {
        Some("an OperatorPolicy takes effect only in the cluster's namespace: write a Policy".to_owned())
    }
}
