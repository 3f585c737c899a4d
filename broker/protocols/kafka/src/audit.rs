//! Produces audit events for Kafka requests that change something or are denied.
//!
//! The events are derived from the requests and their responses.

use std::collections::BTreeSet;

use crate::Code;
use crate::groups::{Access, groups_of};
use crate::messages::{OfTopic, OffsetDeleteResponse};
use crate::supported_apis::{Request, Response};

pub const CREATE: &str = "topic.create";
const DESCRIBE: &str = "topic.describe";
const GROUP_ACCESS: &str = "group.access";
pub const TRANSACTION_ACCESS: &str = "transaction.access";
const DELETE_OFFSETS: &str = "offset.delete";

/// Of one request.
const MAX_FAILURES: usize = 1_000;

/// A change or a denial.
#[derive(Debug, PartialEq, Eq)]
pub struct Event {
    pub action: &'static str,
    /// The name of a topic or a user, or the id of a group.
    pub object: String,
    /// What the client was told. [`Code::NONE`] is a change that was made.
    pub code: Code,
    pub detail: String,
}

impl Event {
    pub fn new(action: &'static str, object: &str, code: Code) -> Event {
        Event { action, object: object.to_owned(), code, detail: String::new() }
    }
}

impl Code {
    /// Whether a permission was missing.
    pub fn is_denial(self) -> bool {
        matches!(
            self,
            Code::TOPIC_AUTHORIZATION_FAILED
                | Code::GROUP_AUTHORIZATION_FAILED
                | Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
                | Code::CLUSTER_AUTHORIZATION_FAILED
        )
    }
}

impl Request {
    /// A dry run changes nothing, so only its denials are recorded.
    fn only_validates(&self) -> bool {
        match self {
            Request::CreateTopics(it) => it.validate_only,
            Request::CreatePartitions(it) => it.validate_only,
            Request::AlterConfigs(it) => it.validate_only,
            Request::IncrementalAlterConfigs(it) => it.validate_only,
            _ => false,
        }
    }
}

/// Keeps all changes of a request, and its first failures and denials. The last of these counts the rest.
pub fn abridged(mut events: Vec<Event>) -> Vec<Event> {
    let mut failures = 0;
    events.retain(|event| {
        failures += usize::from(event.code != Code::NONE);
        event.code == Code::NONE || failures <= MAX_FAILURES
    });
    if let Some(last) = events.iter_mut().rfind(|event| event.code != Code::NONE).filter(|_| failures > MAX_FAILURES) {
        last.detail = format!("and {} more of the same request", failures - MAX_FAILURES);
    }
    events
}

fn denial(action: &'static str, object: &str, code: Code) -> Option<Event> {
    code.is_denial().then(|| Event::new(action, object, code))
}

/// One for each topic with a partition that is denied.
fn denials<'a, P: 'a>(
    action: &'static str,
    topics: impl IntoIterator<Item = &'a OfTopic<P>>,
    code_of: impl Fn(&P) -> Code,
) -> Vec<Event> {
    let first = |topic: &OfTopic<P>| topic.partitions.iter().find_map(|it| denial(action, &topic.name, code_of(it)));
    // The denial of a transactional id has its own record.
    topics.into_iter().filter_map(first).filter(|it| it.code == Code::TOPIC_AUTHORIZATION_FAILED).collect()
}

/// What a request for the coordinator is denied. This is known before it is sent, and its response may not name it.
pub fn of_access(request: &Request, access: &Access) -> Vec<Event> {
    if !access.guards.denied_ids.is_empty() {
        let denied = |id: &String| Event::new(TRANSACTION_ACCESS, id, Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
        return access.guards.denied_ids.iter().map(denied).collect();
    }
    let action = match request {
        Request::DeleteGroups(_) => return Vec::new(),
        Request::OffsetDelete(_) if access.denied_groups.is_empty() => return Vec::new(),
        Request::OffsetCommit(_) | Request::TxnOffsetCommit(_) => "offset.commit",
        Request::OffsetFetch(_) => "offset.fetch",
        _ => "consume",
    };
    let groups = access.denied_groups.iter().map(|id| Event::new(GROUP_ACCESS, id, Code::GROUP_AUTHORIZATION_FAILED));
    // If every group is denied, the request never gets to its topics.
    let has_a_group = groups_of(request).into_iter().flatten().any(|id| !access.denied_groups.contains(id));
    let topics = access.denied_topics.iter().filter(|_| has_a_group);
    groups.chain(topics.map(|name| Event::new(action, name, Code::TOPIC_AUTHORIZATION_FAILED))).collect()
}

/// As [`of_response`], with what only the request tells.
pub fn of_call(request: &Request, response: &Response) -> Vec<Event> {
    match (request, response) {
        (Request::FindCoordinator(asked), Response::FindCoordinator(found)) if asked.key_type == 1 => {
            let single = asked.keys.is_empty().then_some((&asked.key, found.code));
            let all = found.found.iter().map(|it| (&it.key, it.code)).chain(single);
            all.filter_map(|(id, code)| denial(TRANSACTION_ACCESS, id, code)).collect()
        }
        // Before version 4, the response does not repeat the group's id.
        (Request::FindCoordinator(asked), Response::FindCoordinator(found)) if asked.keys.is_empty() => {
            denial(GROUP_ACCESS, &asked.key, found.code).into_iter().collect()
        }
        (Request::OffsetDelete(asked), Response::OffsetDelete(deleted)) => deleted_offsets(&asked.group, deleted),
        _ => of_response(response).into_iter().filter(|it| it.code.is_denial() || !request.only_validates()).collect(),
    }
}

/// One for each topic. It is a success if any of its offsets was deleted.
fn deleted_offsets(group: &str, response: &OffsetDeleteResponse) -> Vec<Event> {
    match response.code {
        Code::NONE => {}
        // `of_access` has recorded it.
        Code::GROUP_AUTHORIZATION_FAILED => return Vec::new(),
        code => return vec![Event::new(DELETE_OFFSETS, group, code)],
    }
    let events = response.topics.iter().filter_map(|topic| {
        let code = topic.partitions.iter().map(|it| it.code).min_by_key(|code| *code != Code::NONE)?;
        Some(Event { detail: format!("of topic '{}'", topic.name), ..Event::new(DELETE_OFFSETS, group, code) })
    });
    events.collect()
}

/// The changes and denials that a response names. Every kind is listed, so that a new one cannot be forgotten.
pub fn of_response(response: &Response) -> Vec<Event> {
    match response {
        Response::Produce(all) => denials("publish", &all.topics, |it| it.code),
        Response::AddPartitionsToTxn(all) => denials("publish", &all.topics, |it| it.code),
        Response::DescribeProducers(all) => denials(DESCRIBE, &all.topics, |it| it.code),
        Response::WriteTxnMarkers(all) => {
            let topics = all.markers.iter().flat_map(|marker| marker.topics.iter().map(|it| (marker.producer, it)));
            let events = topics.filter_map(|(producer, topic)| {
                let event = Event::new("transaction.abort", &topic.name, topic.partitions.first()?.code);
                Some(Event { detail: format!("of producer {producer}"), ..event })
            });
            events.collect()
        }
        Response::Fetch(all) => {
            denials("consume", all.topics.iter().chain(all.topics_by_id.iter().map(|it| &it.topic)), |it| it.code)
        }
        Response::ListOffsets(all) => denials(DESCRIBE, &all.topics, |it| it.code),
        Response::Metadata(all) => {
            all.topics.iter().filter_map(|it| denial(DESCRIBE, it.name.as_ref()?, it.code)).collect()
        }
        Response::DescribeConfigs(all) => {
            all.resources.iter().filter_map(|it| denial(DESCRIBE, &it.name, it.code)).collect()
        }
        Response::FindCoordinator(all) => {
            all.found.iter().filter_map(|it| denial(GROUP_ACCESS, &it.key, it.code)).collect()
        }
        Response::CreateTopics(all) => {
            // Many applications try to create their topics at every start.
            let new = all.topics.iter().filter(|it| it.code != Code::TOPIC_ALREADY_EXISTS);
            new.map(|it| Event::new(CREATE, &it.name, it.code)).collect()
        }
        Response::DeleteTopics(all) => all
            .topics
            .iter()
            .map(|it| Event::new("topic.delete", it.name.as_deref().unwrap_or_default(), it.code))
            .collect(),
        Response::CreatePartitions(all) => {
            all.topics.iter().map(|it| Event::new("topic.grow", &it.name, it.code)).collect()
        }
        Response::AlterConfigs(all) | Response::IncrementalAlterConfigs(all) => {
            // A request for a broker succeeds only if it changes nothing.
            let changes = all.resources.iter().filter(|it| it.kind != crate::topics::BROKER || it.code != Code::NONE);
            changes.map(|it| Event::new("topic.configure", &it.name, it.code)).collect()
        }
        Response::AlterPartitionReassignments(all) => {
            let codes = all.topics.iter().filter_map(|topic| Some((&topic.name, topic.partitions.first()?.code)));
            codes.map(|(name, code)| Event::new("topic.configure", name, code)).collect()
        }
        Response::DeleteRecords(all) => {
            let each = all.topics.iter().flat_map(|topic| topic.partitions.iter().map(|it| (&topic.name, it.code)));
            let distinct: BTreeSet<_> = each.map(|(name, code)| (name, code.0)).collect();
            distinct.into_iter().map(|(name, code)| Event::new("topic.trim", name, Code(code))).collect()
        }
        Response::DeleteGroups(all) => {
            all.groups.iter().map(|(id, code)| Event::new("group.delete", id, *code)).collect()
        }
        // `of_access` and `of_call` have these.
        Response::OffsetCommit(_)
        | Response::InitProducerId(_)
        | Response::AddOffsetsToTxn(_)
        | Response::TxnOffsetCommit(_)
        | Response::EndTxn(_)
        | Response::DescribeTransactions(_)
        | Response::OffsetFetch(_)
        | Response::OffsetDelete(_)
        | Response::JoinGroup(_)
        | Response::SyncGroup(_)
        | Response::Heartbeat(_)
        | Response::LeaveGroup(_)
        | Response::DescribeGroups(_)
        | Response::ConsumerGroupHeartbeat(_)
        | Response::ConsumerGroupDescribe(_) => Vec::new(),
        // Their `AccessPlan` has these.
        Response::DescribeAcls(_)
        | Response::CreateAcls(_)
        | Response::DeleteAcls(_)
        | Response::DescribeClientQuotas(_)
        | Response::AlterClientQuotas(_)
        | Response::DescribeUserScramCredentials(_)
        | Response::AlterUserScramCredentials(_) => Vec::new(),
        // These need no permission. A login has its own record.
        Response::ListGroups(_)
        | Response::DescribeLogDirs(_)
        | Response::ListPartitionReassignments(_)
        | Response::SaslHandshake(_)
        | Response::SaslAuthenticate(_)
        | Response::ApiVersions(_)
        | Response::ListTransactions(_)
        | Response::DescribeCluster(_) => Vec::new(),
    }
}
