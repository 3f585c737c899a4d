//! What a response means for the audit log.

use crate::Code;
use crate::api::{Request, Response};

pub const CREATE: &str = "topic.create";

impl Code {
    pub fn is_denial(self) -> bool {
        matches!(self, Code::TOPIC_AUTHORIZATION_FAILED | Code::GROUP_AUTHORIZATION_FAILED)
    }
}

impl Request {
    pub fn only_validates(&self) -> bool {
        match self {
            Request::CreateTopics(it) => it.validate_only,
            Request::CreatePartitions(it) => it.validate_only,
            Request::AlterConfigs(it) => it.validate_only,
            Request::IncrementalAlterConfigs(it) => it.validate_only,
            _ => false,
        }
    }

    /// The groups whose denial [`events`] does not report.
    pub fn groups_to_audit(&self) -> Vec<&String> {
        match self {
            Request::FindCoordinator(it) if it.key_type == 0 && it.keys.is_empty() => vec![&it.key],
            Request::FindCoordinator(it) if it.key_type == 0 => it.keys.iter().collect(),
            Request::DeleteGroups(_) => Vec::new(),
            _ => crate::groups::groups_of(self).unwrap_or_default(),
        }
    }
}

/// Passes the action, the object and the outcome of each change and each denial to `record`. Denied groups are left out,
/// since most responses do not name them.
pub fn events(response: &Response, record: &mut dyn FnMut(&'static str, &str, Code)) {
    let mut denial = |action, name: &str, codes: &mut dyn Iterator<Item = Code>| {
        codes.filter(|code| code.is_denial()).take(1).for_each(|code| record(action, name, code));
    };
    match response {
        Response::Produce(all) => {
            all.topics.iter().for_each(|it| denial("publish", &it.name, &mut it.partitions.iter().map(|it| it.code)))
        }
        Response::Fetch(all) => {
            all.topics.iter().for_each(|it| denial("consume", &it.name, &mut it.partitions.iter().map(|it| it.code)))
        }
        Response::Metadata(all) => all.topics.iter().for_each(|it| {
            denial("topic.describe", it.name.as_deref().unwrap_or_default(), &mut [it.code].into_iter())
        }),
        Response::CreateTopics(all) => all
            .topics
            .iter()
            .filter(|it| it.code != Code::TOPIC_ALREADY_EXISTS)
            .for_each(|it| record(CREATE, &it.name, it.code)),
        Response::DeleteTopics(all) => {
            all.topics.iter().for_each(|it| record("topic.delete", it.name.as_deref().unwrap_or_default(), it.code))
        }
        Response::CreatePartitions(all) => all.topics.iter().for_each(|it| record("topic.grow", &it.name, it.code)),
        Response::AlterConfigs(all) | Response::IncrementalAlterConfigs(all) => {
            all.resources.iter().for_each(|it| record("topic.configure", &it.name, it.code))
        }
        Response::DeleteRecords(all) => {
            for topic in &all.topics {
                topic.partitions.iter().for_each(|it| record("topic.trim", &topic.name, it.code));
            }
        }
        Response::DeleteGroups(all) => all.groups.iter().for_each(|(name, code)| record("group.delete", name, *code)),
        _ => {}
    }
}
