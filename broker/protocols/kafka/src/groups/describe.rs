//! Handles the Kafka requests that list and describe consumer groups.

use std::collections::BTreeSet;

use super::classic_protocol::{self, Rebalance};
use super::consumer_group::Group;
use super::consumer_protocol::{self, Consumers, Share, by_topic};
use super::{Caller, Coordinator, code_of};
use crate::Code;
use crate::messages::*;

impl Group {
    /// Kafka's name for the group's state. Tools parse it.
    fn state(&self) -> String {
        let is_settled = |it: &consumer_protocol::Member| it.epoch == self.consumers.epoch && it.assigned == it.target;
        let state = match self.classic.rebalance {
            _ if self.members() == 0 => "Empty",
            Some(Rebalance::Joining { .. }) => "PreparingRebalance",
            Some(Rebalance::Syncing { .. }) => "CompletingRebalance",
            None if self.consumers.members.values().all(is_settled) => "Stable",
            None => "Reconciling",
        };
        state.to_owned()
    }
}

impl Consumers {
    /// Adds the names of the topics, since assignments have only their ids.
    fn named(&self, shares: &BTreeSet<Share>) -> NamedAssignment {
        let named = |TopicPartitions { id, partitions }| {
            let (name, _) = self.topics.iter().find(|(_, shape)| shape.id == id)?;
            Some(NamedPartitions { id, name: name.clone(), partitions })
        };
        NamedAssignment { topics: by_topic(shares).into_iter().filter_map(named).collect() }
    }

    fn described(&self, id: &str, member: &consumer_protocol::Member) -> ConsumerMember {
        let consumer_protocol::MemberMetadata { instance, rack, client, host, topics, pattern, .. } =
            member.metadata.clone();
        let (epoch, assignment, target) = (member.epoch, self.named(&member.assigned), self.named(&member.target));
        ConsumerMember {
            member: id.to_owned(),
            instance,
            rack,
            epoch,
            client,
            host,
            topics,
            pattern,
            assignment,
            target,
            ..Default::default()
        }
    }
}

impl Coordinator {
    /// An empty filter matches all. The gateway then removes the groups that the client may not read.
    pub(super) fn list(&self, request: &ListGroupsRequest) -> ListGroupsResponse {
        let [states, types] =
            [&request.states, &request.types].map(|all| BTreeSet::from_iter(all.iter().map(|it| it.to_lowercase())));
        let fits = |wanted: &BTreeSet<String>, own: &str| wanted.is_empty() || wanted.contains(&own.to_lowercase());
        let listed = |(id, group): (&String, &Group)| {
            let (kind, protocol_type) = match group.has_consumer_protocol {
                true => ("consumer", "consumer"),
                false => ("classic", group.classic.protocol_type.as_str()),
            };
            ListedGroup {
                group: id.clone(),
                protocol_type: protocol_type.into(),
                state: group.state(),
                kind: kind.into(),
            }
        };
        let groups = self.groups.iter().map(listed).filter(|it| fits(&states, &it.state) && fits(&types, &it.kind));
        // Clients do not retry this request after NOT_COORDINATOR.
        let code = if self.refusal == Code::NONE { Code::NONE } else { Code::COORDINATOR_NOT_AVAILABLE };
        ListGroupsResponse { throttle_ms: 0, code, groups: groups.collect() }
    }

    pub(super) fn describe_classic(
        &self,
        caller: &Caller<'_>,
        request: DescribeGroupsRequest,
    ) -> DescribeGroupsResponse {
        let describe = |id: String| {
            let code = code_of(self.admit(caller, &id));
            let Some(group) = self.groups.get(&id).filter(|it| code == Code::NONE && !it.has_consumer_protocol) else {
                // In these versions, an unknown group is a state and no error.
                return ClassicDescription { code, group: id, state: "Dead".to_owned(), ..Default::default() };
            };
            let classic = &group.classic;
            // During a rebalance, the stored values are those of the last generation.
            let if_stable =
                |bytes: Option<&bytes::Bytes>| bytes.filter(|_| classic.is_stable).cloned().unwrap_or_default();
            let member = |(id, it): (&String, &classic_protocol::Member)| ClassicMember {
                member: id.clone(),
                instance: it.instance.clone(),
                client: it.client.clone(),
                host: it.host.clone(),
                metadata: if_stable(it.metadata(&classic.protocol)),
                assignment: if_stable(Some(&it.assignment)),
            };
            ClassicDescription {
                group: id,
                state: group.state(),
                protocol_type: classic.protocol_type.clone(),
                protocol: if classic.is_stable { classic.protocol.clone() } else { String::new() },
                members: classic.members.iter().map(member).collect(),
                ..Default::default()
            }
        };
        DescribeGroupsResponse { throttle_ms: 0, groups: request.groups.into_iter().map(describe).collect() }
    }

    /// After `GROUP_ID_NOT_FOUND`, clients try DescribeGroups.
    pub(super) fn describe_consumers(
        &self,
        caller: &Caller<'_>,
        request: ConsumerGroupDescribeRequest,
    ) -> ConsumerGroupDescribeResponse {
        let describe = |id: String| {
            let found = self.groups.get(&id).filter(|it| it.has_consumer_protocol).ok_or(Code::GROUP_ID_NOT_FOUND);
            match self.admit(caller, &id).and(found) {
                Err(code) => ConsumerDescription { code, group: id, ..Default::default() },
                Ok(group @ Group { consumers, .. }) => ConsumerDescription {
                    group: id,
                    state: group.state(),
                    epoch: consumers.epoch,
                    assignment_epoch: consumers.epoch,
                    assignor: consumers.assignor().to_owned(),
                    members: consumers.members.iter().map(|(id, member)| consumers.described(id, member)).collect(),
                    ..Default::default()
                },
            }
        };
        ConsumerGroupDescribeResponse { throttle_ms: 0, groups: request.groups.into_iter().map(describe).collect() }
    }
}
