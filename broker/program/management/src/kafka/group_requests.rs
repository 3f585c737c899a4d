//! Asks the coordinator about consumer groups, and gives groups of both protocols one form.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use holdfast_kafka::Code;
use holdfast_kafka::codec::{Format, Reader, Wire};
use holdfast_kafka::messages::{
    ClassicDescription, ConsumerDescription, ConsumerGroupDescribeRequest, DescribeGroupsRequest, ListedGroup, OfTopic,
    OffsetFetchRequest, WantedOffsets,
};
use holdfast_kafka::supported_apis::{Request, Response};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::session::{KafkaSession, Subject, lacks_coordinator};
use crate::responses::errors::Refusal;

/// How long, and how often, a request is repeated while the coordinator starts or moves.
const RETRY_FOR: Duration = Duration::from_secs(5);
const RETRY_EVERY: Duration = Duration::from_millis(100);
/// Kafka's state for a group that does not exist.
pub(super) const DEAD: &str = "Dead";

/// Offsets by topic and partition.
pub(super) type Offsets = BTreeMap<String, BTreeMap<i32, u64>>;

pub(super) struct Group {
    pub name: String,
    pub state: String,
    /// The `group.protocol` of its members.
    pub protocol: &'static str,
    pub assignor: String,
    pub members: Vec<GroupMember>,
}

#[derive(Serialize)]
pub(super) struct GroupMember {
    pub id: String,
    instance_id: Option<String>,
    pub client_id: String,
    host: String,
    /// Partitions by topic.
    pub assignment: BTreeMap<String, Vec<i32>>,
}

/// A classic group's leader writes the assignments, so they can be anything. All versions begin in the same way.
fn classic_assignment(bytes: Bytes) -> BTreeMap<String, Vec<i32>> {
    let input = &mut Reader::new(bytes, Format::default());
    let topics = i16::read(input).and_then(|_version| Vec::<OfTopic<i32>>::read(input));
    topics.unwrap_or_default().into_iter().map(|topic| (topic.name, topic.partitions)).collect()
}

impl From<ClassicDescription> for Group {
    fn from(group: ClassicDescription) -> Self {
        // Kafka Connect, for example, assigns tasks.
        let has_partitions = group.protocol_type == "consumer";
        let members = group.members.into_iter().map(|it| GroupMember {
            id: it.member,
            instance_id: it.instance,
            client_id: it.client,
            host: it.host.trim_start_matches('/').to_owned(),
            assignment: if has_partitions { classic_assignment(it.assignment) } else { BTreeMap::new() },
        });
        Self {
            name: group.group,
            state: group.state,
            protocol: "classic",
            assignor: group.protocol,
            members: members.collect(),
        }
    }
}

impl From<ConsumerDescription> for Group {
    fn from(group: ConsumerDescription) -> Self {
        let members = group.members.into_iter().map(|it| GroupMember {
            id: it.member,
            instance_id: it.instance,
            client_id: it.client,
            host: it.host.trim_start_matches('/').to_owned(),
            assignment: it.assignment.topics.into_iter().map(|topic| (topic.name, topic.partitions)).collect(),
        });
        Self {
            name: group.group,
            state: group.state,
            protocol: "consumer",
            assignor: group.assignor,
            members: members.collect(),
        }
    }
}

fn is_worth_repeating(response: &Response) -> bool {
    match response {
        Response::ListGroups(it) => lacks_coordinator(it.code),
        Response::DescribeGroups(it) => it.groups.iter().any(|it| lacks_coordinator(it.code)),
        Response::ConsumerGroupDescribe(it) => it.groups.iter().any(|it| lacks_coordinator(it.code)),
        Response::OffsetFetch(it) => it.groups.iter().any(|it| lacks_coordinator(it.code)),
        Response::DeleteGroups(it) => it.groups.values().copied().any(lacks_coordinator),
        Response::OffsetCommit(it) => {
            it.topics.iter().flat_map(|it| &it.partitions).any(|it| lacks_coordinator(it.code))
        }
        _ => false,
    }
}

impl KafkaSession {
    pub(super) async fn call_coordinator(&mut self, request: Request) -> Result<Response, Refusal> {
        let began = Instant::now();
        loop {
            let response = self.call(&request).await?;
            if !is_worth_repeating(&response) || began.elapsed() >= RETRY_FOR {
                return Ok(response);
            }
            sleep(RETRY_EVERY).await;
        }
    }

    /// The groups that the user may read. `vhost` is the session's.
    pub(super) async fn list_groups(&mut self, vhost: &str) -> Result<Vec<ListedGroup>, Refusal> {
        let Response::ListGroups(response) = self.call_coordinator(Request::ListGroups(Default::default())).await?
        else {
            return Err(Refusal::unexpected_reply());
        };
        Subject::GroupsOfVhost(vhost).check(response.code).map(|()| response.groups)
    }

    /// As Kafka's clients do, it tries the consumer protocol first.
    pub(super) async fn describe_groups(&mut self, groups: BTreeSet<String>) -> Result<Vec<Group>, Refusal> {
        let request = Request::ConsumerGroupDescribe(ConsumerGroupDescribeRequest { groups, with_operations: false });
        let Response::ConsumerGroupDescribe(response) = self.call_coordinator(request).await? else {
            return Err(Refusal::unexpected_reply());
        };
        let (mut described, mut others) = (Vec::new(), BTreeSet::new());
        for group in response.groups {
            if group.code == Code::GROUP_ID_NOT_FOUND {
                others.insert(group.group);
            } else {
                Subject::Group(&group.group).check(group.code)?;
                described.push(group.into());
            }
        }
        let request = Request::DescribeGroups(DescribeGroupsRequest { groups: others, with_operations: false });
        let Response::DescribeGroups(response) = self.call_coordinator(request).await? else {
            return Err(Refusal::unexpected_reply());
        };
        for group in response.groups {
            Subject::Group(&group.group).check(group.code)?;
            described.push(group.into());
        }
        Ok(described)
    }

    pub(super) async fn describe_group(&mut self, name: &str) -> Result<Group, Refusal> {
        self.describe_groups([name.to_owned()].into()).await?.pop().ok_or_else(Refusal::unexpected_reply)
    }

    /// A group's offsets in `topics`, which the user must be allowed to read, or else in all that it may read.
    pub(super) async fn committed(
        &mut self,
        group: &str,
        topics: Option<Vec<OfTopic<i32>>>,
    ) -> Result<Offsets, Refusal> {
        let groups = vec![WantedOffsets { group: group.to_owned(), topics, ..Default::default() }];
        let request = Request::OffsetFetch(OffsetFetchRequest { groups, ..Default::default() });
        let Response::OffsetFetch(mut response) = self.call_coordinator(request).await? else {
            return Err(Refusal::unexpected_reply());
        };
        let found = response.groups.pop().ok_or_else(Refusal::unexpected_reply)?;
        Subject::Group(group).check(found.code)?;
        let mut offsets = Offsets::new();
        for OfTopic { name, partitions } in found.topics {
            partitions.iter().try_for_each(|it| Subject::Topic(&name).check(it.code))?;
            offsets.insert(
                name,
                partitions.iter().filter_map(|it| Some((it.index, it.offset.try_into().ok()?))).collect(),
            );
        }
        offsets.retain(|_, partitions| !partitions.is_empty());
        Ok(offsets)
    }
}
