//! Admin API types that describe queues and the policies that apply to them (`/v1/queues`).

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The queues of a virtual host that confirm no publishes for the next minute.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClosedQueues {
    pub all: bool,
    pub queues: Vec<String>,
}

/// As in RabbitMQ's management API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct QueueAction {
    /// `sync` or `cancel_sync`.
    pub action: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queues {
    pub queues: Vec<Queue>,
    /// Are there more queues than the request's limit?
    #[serde(default)]
    pub truncated: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Queue {
    pub vhost: String,
    pub name: String,
    /// None for a transient queue.
    pub group: Option<u64>,
    pub policy: Option<String>,
    pub operator_policy: Option<String>,
    /// The definition that results from both policies.
    pub effective_policy: Option<Value>,
    /// The member that leads the queue, or that holds a transient queue.
    pub leader: Option<String>,
    pub replicas_wanted: usize,
    /// How many replicas must have a message on disk before it is confirmed; 0 stands for a majority.
    pub min_in_sync_replicas: u32,
    pub replicas: Vec<QueueReplica>,
    /// The members to which its replicas will move.
    pub moving_to: Vec<String>,
    /// The members that should have a replica, but copy the queue only on request (`ha-sync-mode: manual`).
    pub unsynchronised: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueueReplica {
    pub name: String,
    pub voter: bool,
    /// Does it answer, and has it nearly caught up? None unless the asked member leads the queue.
    pub synchronised: Option<bool>,
}

impl Queue {
    /// Names the policy that gives the queue a replica on this member by name (`ha-mode: nodes`). Names both if the queue
    /// also has an operator policy, because brokers do not say which of the two has the key.
    pub fn pinned_by(&self, member: &str) -> Option<String> {
        let definition = self.effective_policy.as_ref()?;
        let names = definition["ha-params"].as_array().filter(|_| definition["ha-mode"] == "nodes")?;
        names.iter().find(|name| *name == member)?;
        match (&self.policy, &self.operator_policy) {
            (Some(policy), Some(operator)) => Some(format!("policy '{policy}' or operator policy '{operator}'")),
            (Some(policy), None) => Some(format!("policy '{policy}'")),
            (None, operator) => operator.as_ref().map(|operator| format!("operator policy '{operator}'")),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_policies_that_list_the_member_pin_a_queue_to_it() {
        let table = [
            (json!({ "ha-mode": "nodes", "ha-params": ["demo-0-0", "demo-1-0"] }), Some("policy 'p'")),
            (json!({ "ha-mode": "nodes", "ha-params": ["demo-0-0"] }), None),
            (json!({ "ha-mode": "exactly", "ha-params": 3 }), None),
            (json!({ "max-length": 5 }), None),
            (Value::Null, None),
        ];
        for (definition, expected) in table {
            let answer = json!({ "vhost": "/", "name": "q", "policy": "p", "effectivePolicy": definition, "group": 3 });
            let queue: Queue = serde_json::from_value(answer).expect("an answer");
            assert_eq!(queue.pinned_by("demo-1-0").as_deref(), expected, "{definition}");
        }
    }

    #[test]
    fn operator_policies_are_named_as_such() {
        let definition = json!({ "ha-mode": "nodes", "ha-params": ["demo-1-0"] });
        let named = |policy: Option<&str>| {
            let (policy, operator_policy) = (policy.map(str::to_owned), Some("o".to_owned()));
            let queue =
                Queue { policy, operator_policy, effective_policy: Some(definition.clone()), ..Queue::default() };
            queue.pinned_by("demo-1-0").expect("a policy")
        };
        assert_eq!(named(None), "operator policy 'o'");
        assert_eq!(named(Some("p")), "policy 'p' or operator policy 'o'");
    }
}
