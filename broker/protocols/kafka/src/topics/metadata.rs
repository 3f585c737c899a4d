//! Handles Kafka's Metadata, FindCoordinator and DescribeCluster requests, presenting the whole cluster to clients as a
//! single broker.
//!
//! That broker has id 0, and leads and coordinates everything. Every member responds as that broker, so any load
//! balancer works and clients never see a leader change.

use std::collections::BTreeSet;
use std::ops::Range;

use holdfast_access::Operation;

use super::reported_replicas::brokers_for;
use super::topic_lookup::is_legal;
use super::{Changes, RequestedTopic, Topic, View};
use crate::messages::*;
use crate::supported_apis::Header;
use crate::{Code, Failure};

/// Further errors of one response have only their codes.
const MAX_TEXTS: usize = 100;

/// Where a client is told to find the broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

/// A deleted partition is listed without a leader. Leaving it out would change where producers send each key.
fn described(view: &View<'_>, topic: &Topic, brokers: &Range<i32>) -> TopicMetadata {
    let partition = |index: i32| match topic.partition(index) {
        Some(stream) => view.with_replicas(index, stream, brokers.clone()),
        None => PartitionMetadata { index, code: Code::LEADER_NOT_AVAILABLE, leader: -1, ..Default::default() },
    };
    let partitions = (0..topic.partitions.len() as i32).map(partition).collect();
    TopicMetadata { name: Some(topic.name.clone()), id: topic.id(), partitions, ..Default::default() }
}

impl View<'_> {
    fn cluster_id(&self) -> String {
        self.meta.cluster().map(|cluster| cluster.cluster_id.clone()).unwrap_or_default()
    }

    /// Describes each wanted topic once, however often the request names it.
    pub(super) fn metadata(
        &self,
        request: &MetadataRequest,
        header: &Header,
        own: &Address,
        changes: &mut Changes,
    ) -> MetadataResponse {
        let (mut topics, brokers) = (Vec::new(), brokers_for(&header.client));
        // Version 0 has no null, so an empty list stands for all topics.
        match request.topics.as_ref().filter(|topics| header.version > 0 || !topics.is_empty()) {
            None => topics.extend(self.topics().map(|topic| described(self, &topic, &brokers))),
            Some(wanted) => {
                let ids: BTreeSet<TopicId> = wanted.iter().map(|it| it.id).filter(|id| *id != 0).collect();
                let unknown = |id| TopicMetadata { code: Code::UNKNOWN_TOPIC_ID, id, ..Default::default() };
                topics.extend(
                    ids.into_iter()
                        .map(|id| self.topic_by_id(id).map_or(unknown(id), |it| described(self, &it, &brokers))),
                );
                let names: BTreeSet<&String> = wanted.iter().filter(|it| it.id == 0).flat_map(|it| &it.name).collect();
                for (item, name) in names.into_iter().enumerate() {
                    let failed = |code| TopicMetadata { code, name: Some(name.clone()), ..Default::default() };
                    topics.push(match self.topic(name) {
                        _ if !is_legal(name) => failed(Code::INVALID_TOPIC_EXCEPTION),
                        _ if !self.sees(name) => failed(Code::TOPIC_AUTHORIZATION_FAILED),
                        Some(topic) => described(self, &topic, &brokers),
                        None if request.may_create && self.defaults.auto_create => {
                            failed(self.create_automatically(item, name, changes))
                        }
                        None => failed(Code::UNKNOWN_TOPIC_OR_PARTITION),
                    });
                }
            }
        }
        let broker = |id| Broker { id, host: own.host.clone(), port: own.port.into(), rack: None };
        let brokers = brokers.map(broker).collect();
        MetadataResponse { brokers, cluster_id: Some(self.cluster_id()), topics, ..Default::default() }
    }

    /// Returns the code for as long as the topic does not exist.
    fn create_automatically(&self, item: usize, name: &str, changes: &mut Changes) -> Code {
        match changes.make(item, false, &|| self.creation(name, RequestedTopic::default())).code {
            Code::INVALID_TOPIC_EXCEPTION => Code::INVALID_TOPIC_EXCEPTION,
            code if code.is_denial() && !self.has_any_pattern(name) => code,
            code => {
                // Clients ask again after this code, and then find the topic if it was created.
                changes.denied_creations.extend(code.is_denial().then(|| name.to_owned()));
                Code::UNKNOWN_TOPIC_OR_PARTITION
            }
        }
    }

    pub(super) fn describe_cluster(
        &self,
        request: &DescribeClusterRequest,
        header: &Header,
        own: &Address,
    ) -> DescribeClusterResponse {
        let response = DescribeClusterResponse::default();
        if request.endpoint_type != response.endpoint_type {
            let text = Some("Holdfast has no controller endpoint: use --bootstrap-server".to_owned());
            return DescribeClusterResponse { code: Code::MISMATCHED_ENDPOINT_TYPE, text, ..response };
        }
        let broker = |id| Endpoint { id, host: own.host.clone(), port: own.port.into(), rack: None };
        let brokers = brokers_for(&header.client).map(broker).collect();
        DescribeClusterResponse { cluster_id: self.cluster_id(), brokers, ..response }
    }

    /// Names the address that the client uses anyway. Its gateway forwards requests to the real coordinator.
    pub(super) fn find_coordinator(&self, request: &FindCoordinatorRequest, own: &Address) -> FindCoordinatorResponse {
        let find = |key: &String| {
            let unknown = FoundCoordinator { key: key.clone(), ..Default::default() };
            let Failure { code, text } = match request.key_type {
                0 if self.sees_group(key) || self.may(Operation::Delete, key) => {
                    return FoundCoordinator { id: 0, host: own.host.clone(), port: own.port.into(), ..unknown };
                }
                0 => Code::GROUP_AUTHORIZATION_FAILED
                    .because("the user needs the read permission on the group's id, or an ACL"),
                1 => match self.admit_transaction_lookup(key) {
                    Ok(()) => {
                        return FoundCoordinator { id: 0, host: own.host.clone(), port: own.port.into(), ..unknown };
                    }
                    Err(failure) => failure,
                },
                _ => Code::INVALID_REQUEST.because("Holdfast does not support share groups"),
            };
            FoundCoordinator { code, text, ..unknown }
        };
        // A request has one key up to version 3, and a list after it. The encoding picks the form of the response.
        let FoundCoordinator { id, host, port, code, text, .. } = find(&request.key);
        // Neither repeated keys nor the same text for each may multiply the size of the response.
        let mut seen = BTreeSet::new();
        let found = request.keys.iter().filter(|key| seen.insert(*key)).map(find).enumerate();
        let found = found.map(|(at, it)| FoundCoordinator { text: it.text.filter(|_| at < MAX_TEXTS), ..it });
        FindCoordinatorResponse { throttle_ms: 0, code, text, id, host, port, found: found.collect() }
    }
}
