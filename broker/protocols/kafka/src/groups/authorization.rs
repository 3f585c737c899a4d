//! Authorizes Kafka requests for consumer groups and transactional ids.
//!
//! Only the member that a client is connected to (its gateway) knows the client's permissions. That member checks them,
//! and sends the result to the group coordinator with each request.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_access::Operation;
use holdfast_machines::meta::AclOperation;
use holdfast_machines::meta::AclResource::{Group, Topic, TransactionalId};
use holdfast_machines::{Machine, MachineVersion};

use super::stored_records::{FORMAT, encode};
use crate::codec::Wire;
use crate::codec::{Malformed, Reader, structures};
use crate::messages::ConsumerDescription;
use crate::supported_apis::{Request, Response};
use crate::topics::View;
use crate::{Code, Failure};

structures! {
    /// What the gateway has found out for one request. The default denies nothing.
    Access {
        /// The client's address.
        host: String,
        /// Of those that the request names.
        denied_groups: BTreeSet<String>,
        denied_topics: BTreeSet<String>,
        /// A valid pattern of a subscription, and the topics that match it and that the client may read.
        pattern: Option<String>,
        matched: BTreeSet<String>;
        unwritten
        guards: Guards,
    }

    /// Follows [`Access`] from [`MachineVersion::GUARDED_GROUPS`] on. The default forbids nothing.
    Guards {
        /// The earliest agreed time at which the request can have reached the gateway; 0 if that is unknown.
        arrived_ms: u64,
        /// Stands for the client's connection, whose own requests keep their order.
        connection: u64,
        /// The groups that the client may delete only if all their offsets are in `readable_streams`.
        read_only_groups: BTreeSet<String>,
        readable_streams: BTreeSet<u64>,
        /// Who is charged for what the request adds.
        user: String,
        /// Of the transactional ids that the request names.
        denied_ids: BTreeSet<String>,
    }
}

/// The groups that a request names; `None` if it is not for the coordinator.
pub fn groups_of(request: &Request) -> Option<Vec<&String>> {
    Some(match request {
        Request::JoinGroup(it) => vec![&it.group],
        Request::SyncGroup(it) => vec![&it.group],
        Request::Heartbeat(it) => vec![&it.group],
        Request::LeaveGroup(it) => vec![&it.group],
        Request::ConsumerGroupHeartbeat(it) => vec![&it.group],
        Request::OffsetCommit(it) => vec![&it.group],
        Request::OffsetDelete(it) => vec![&it.group],
        Request::OffsetFetch(it) if it.groups.is_empty() => vec![&it.group],
        Request::OffsetFetch(it) => it.groups.iter().map(|it| &it.group).collect(),
        Request::DescribeGroups(it) => it.groups.iter().collect(),
        Request::ConsumerGroupDescribe(it) => it.groups.iter().collect(),
        Request::DeleteGroups(it) => it.groups.iter().collect(),
        Request::AddOffsetsToTxn(it) => vec![&it.group],
        Request::TxnOffsetCommit(it) => vec![&it.group],
        Request::ListGroups(_) => Vec::new(),
        _ => return transactional_ids_of(request).map(|_| Vec::new()),
    })
}

/// `None` if the request is not for the coordinator of transactions.
pub fn transactional_ids_of(request: &Request) -> Option<Vec<&String>> {
    Some(match request {
        Request::InitProducerId(it) => vec![it.transactional_id.as_ref().filter(|id| !id.is_empty())?],
        Request::AddPartitionsToTxn(it) => vec![&it.id],
        Request::AddOffsetsToTxn(it) => vec![&it.id],
        Request::TxnOffsetCommit(it) => vec![&it.id],
        Request::EndTxn(it) => vec![&it.id],
        Request::DescribeTransactions(it) => it.ids.iter().collect(),
        Request::ListTransactions(_) | Request::WriteTxnMarkers(_) => Vec::new(),
        _ => return None,
    })
}

/// What an ACL must allow on the request's groups, in place of the read permission.
fn needed_on_group(request: &Request) -> AclOperation {
    match request {
        Request::DeleteGroups(_) | Request::OffsetDelete(_) => AclOperation::Delete,
        Request::OffsetFetch(_) | Request::DescribeGroups(_) | Request::ConsumerGroupDescribe(_) => {
            AclOperation::Describe
        }
        _ => AclOperation::Read,
    }
}

impl View<'_> {
    pub(crate) fn sees_group(&self, id: &str) -> bool {
        self.may(Operation::Consume, id) || self.gate.has_acl(AclOperation::Describe, Group, id)
    }

    /// Whether the client's lists of groups have this one.
    pub fn lists_group(&self, id: &str) -> bool {
        self.gate.has_cluster_acl(AclOperation::Describe) || self.sees_group(id)
    }

    /// As in Kafka, an ACL on a group does not reveal the topics of its members.
    fn hides_topics_of(&self, group: &ConsumerDescription) -> bool {
        let mut topics = group.members.iter().flat_map(|it| it.assignment.topics.iter().chain(&it.target.topics));
        self.gate.has_acl(AclOperation::Describe, Group, &group.group)
            && !self.may(Operation::Consume, &group.group)
            && topics.any(|topic| !self.sees(&topic.name))
    }

    /// For the requests that only describe a transactional id.
    pub(crate) fn admit_transaction_lookup(&self, id: &str) -> Result<(), Failure> {
        match self.gate.has_acl(AclOperation::Describe, TransactionalId, id) {
            true => Ok(()),
            false => self.admit_transactional_id(id),
        }
    }

    /// # Errors
    /// The client may not use this transactional id. Clients retry most other codes until they time out.
    pub fn admit_transactional_id(&self, id: &str) -> Result<(), Failure> {
        let why = match self.allows(Operation::Publish, TransactionalId, id) {
            false => "the user needs the write permission on the transactional id, or an ACL",
            true if self.meta.version() >= MachineVersion::TRANSACTIONS => return Ok(()),
            true => "transactions are available once all members of the cluster are upgraded",
        };
        Err(Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED.because(why))
    }
}

/// The topics that a request about transactions may not write to, or change.
fn unwritable_topics(request: &Request, view: &View<'_>) -> Vec<String> {
    match request {
        Request::AddPartitionsToTxn(it) => it
            .topics
            .iter()
            .map(|topic| &topic.name)
            .filter(|name| !view.allows(Operation::Publish, Topic, name))
            .cloned()
            .collect(),
        Request::WriteTxnMarkers(it) => {
            let names: BTreeSet<_> = it.markers.iter().flat_map(|marker| &marker.topics).map(|it| &it.name).collect();
            names.into_iter().filter(|name| view.configurable(name).is_err_and(Code::is_denial)).cloned().collect()
        }
        _ => Vec::new(),
    }
}

/// The topics that need the read permission. Those of a classic member are checked when it fetches or commits.
fn topics_of(request: &Request) -> Vec<&String> {
    match request {
        Request::OffsetCommit(it) => it.topics.iter().map(|topic| &topic.name).collect(),
        Request::TxnOffsetCommit(it) => it.topics.iter().map(|topic| &topic.name).collect(),
        Request::OffsetDelete(it) => it.topics.iter().map(|topic| &topic.name).collect(),
        Request::OffsetFetch(it) => {
            let lists = it.groups.iter().flat_map(|group| &group.topics).chain(&it.topics);
            lists.flatten().map(|topic| &topic.name).collect()
        }
        Request::ConsumerGroupHeartbeat(it) => it.topics.iter().flatten().collect(),
        _ => Vec::new(),
    }
}

impl Access {
    /// A [`super::PatternMatcher`] adds the topics of a pattern.
    pub fn of(request: &Request, view: &View<'_>, host: String) -> Access {
        let mut groups = groups_of(request).unwrap_or_default();
        // The configure permission on a group is enough to delete it or its offsets.
        match request {
            Request::DeleteGroups(_) => groups.retain(|id| !view.allows(Operation::Delete, Group, id)),
            Request::OffsetDelete(_) => groups.retain(|id| !view.may(Operation::Delete, id)),
            _ => {}
        }
        let (readable, denied_groups): (BTreeSet<_>, _) =
            groups.iter().copied().cloned().partition(|id| {
                view.may(Operation::Consume, id) || view.gate.has_acl(needed_on_group(request), Group, id)
            });
        let topics: BTreeSet<&String> = topics_of(request).into_iter().filter(|_| !groups.is_empty()).collect();
        let may_use = |name: &str| match request {
            Request::OffsetFetch(_) | Request::ConsumerGroupHeartbeat(_) => view.may_follow(name),
            _ => view.may_read(name),
        };
        let denied_topics = topics.into_iter().filter(|name| !may_use(name)).cloned().collect();
        let mut access = Access { host, denied_groups, denied_topics, ..Access::default() };
        access.denied_topics.extend(unwritable_topics(request, view));
        let ids = transactional_ids_of(request).into_iter().flatten();
        let admit = |id| match request {
            Request::DescribeTransactions(_) => view.admit_transaction_lookup(id),
            _ => view.admit_transactional_id(id),
        };
        access.guards.denied_ids = ids.filter(|&id| admit(id).is_err()).cloned().collect();
        // The request names no topics, and only the coordinator knows in which the group has offsets.
        if matches!(request, Request::DeleteGroups(_)) && !readable.is_empty() {
            access.guards.read_only_groups = readable;
            access.guards.readable_streams = view.readable_streams().into_iter().map(|stream| stream.0).collect();
        }
        access
    }

    /// For a gateway that has no metadata, and so no gate.
    pub fn denying(request: &Request) -> Access {
        let mut access =
            Access { denied_groups: groups_of(request).into_iter().flatten().cloned().collect(), ..Access::default() };
        access.guards.denied_ids.extend(transactional_ids_of(request).into_iter().flatten().cloned());
        if let Request::WriteTxnMarkers(it) = request {
            access.denied_topics.extend(it.markers.iter().flat_map(|marker| &marker.topics).map(|it| it.name.clone()));
        }
        access
    }

    /// About what it takes in memory.
    pub fn bytes(&self) -> usize {
        let names = [
            &self.denied_groups,
            &self.denied_topics,
            &self.matched,
            &self.guards.read_only_groups,
            &self.guards.denied_ids,
        ];
        names.into_iter().flatten().map(|name| 48 + name.len()).sum::<usize>() + 16 * self.guards.readable_streams.len()
    }

    /// During a rolling upgrade the coordinator may be older, so it gets only what `version` knows.
    pub fn encode(&self, version: MachineVersion) -> Bytes {
        match version >= MachineVersion::GUARDED_GROUPS {
            true => [encode(self), encode(&self.guards)].concat().into(),
            false => encode(self),
        }
    }

    /// # Errors
    /// [`Access::encode`] has not written these bytes.
    pub fn decode(bytes: Bytes) -> Result<Access, Malformed> {
        let input = &mut Reader::trusting(bytes, FORMAT);
        let access = Access::read(input)?;
        Ok(if input.is_at_end() { access } else { Access { guards: Guards::read(input)?, ..access } })
    }

    /// Removes the groups and topics that the client did not name and may not read.
    pub fn filter(&self, response: &mut Response, view: &View<'_>) {
        match response {
            Response::ListGroups(it) => it.groups.retain(|it| view.lists_group(&it.group)),
            Response::ConsumerGroupDescribe(it) => {
                for hidden in it.groups.iter_mut().filter(|it| view.hides_topics_of(it)) {
                    let (code, group) = (Code::TOPIC_AUTHORIZATION_FAILED, hidden.group.clone());
                    *hidden = ConsumerDescription { code, group, ..Default::default() };
                }
            }
            Response::ListTransactions(it) => {
                it.transactions.retain(|it| view.admit_transaction_lookup(&it.id).is_ok())
            }
            Response::DescribeTransactions(it) => {
                it.transactions.iter_mut().for_each(|it| it.topics.retain(|topic| view.sees(&topic.name)));
            }
            Response::OffsetFetch(it) => {
                for topics in it.groups.iter_mut().map(|group| &mut group.topics).chain([&mut it.topics]) {
                    topics.retain(|topic| self.denied_topics.contains(&topic.name) || view.may_follow(&topic.name));
                }
            }
            _ => {}
        }
    }
}
