//! Presents the broker's streams as Kafka topics, and handles the requests that describe and change topics.
//!
//! | file | holds |
//! |---|---|
//! | `topic_lookup` | which streams make a topic |
//! | `metadata` | Metadata, DescribeCluster and FindCoordinator |
//! | `lifecycle` | creating, growing and deleting topics |
//! | `repair` | topics that have lost some of their parts |
//! | `config_keys`, `config_requests` | the settings that exist; the requests that read and change them |
//! | `defaults` | what a new topic gets |
//! | `reported_replicas` | the replication factor that clients see; reassignments |
//! | `metadata_changes` | the commands of one request, and their outcomes |

pub mod config_keys;
mod config_requests;
mod defaults;
mod lifecycle;
mod metadata;
mod metadata_changes;
mod repair;
mod reported_replicas;
mod topic_lookup;

use std::sync::Arc;

use holdfast_access::{Gate, Operation, Permit, Permitted, Resource};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::MetaMachine;

use crate::Code;
use crate::messages::DescribeAclsResponse;
use crate::supported_apis::{Header, Request, Response};
pub(crate) use config_requests::BROKER;
pub use defaults::TopicDefaults;
pub use lifecycle::RequestedTopic;
pub use metadata::Address;
pub use metadata_changes::{Changes, Pending, Plan};
pub use topic_lookup::{Catalog, Topic, is_legal, topic_of};

/// A virtual host as one client sees it.
pub struct View<'a> {
    pub meta: &'a MetaMachine,
    pub vhost: &'a str,
    pub catalog: &'a Catalog,
    pub gate: Gate<'a>,
    pub defaults: &'a TopicDefaults,
}

impl View<'_> {
    /// Checks no permission.
    pub fn topic(&self, name: &str) -> Option<Arc<Topic>> {
        self.catalog.topic(self.meta, self.vhost, name)
    }

    /// Whether the client may do this with the topic or group of this name.
    pub(crate) fn may(&self, operation: Operation, name: &str) -> bool {
        self.gate.allows(operation, Resource::Name(name))
    }

    /// Any permission lets a client see that a topic exists.
    pub fn sees(&self, name: &str) -> bool {
        [Operation::Consume, Operation::Publish, Operation::Alter].into_iter().any(|one| self.may(one, name))
            || self.may_read(name)
    }

    /// Whether the client may read one of the topic's partitions.
    pub fn may_read(&self, name: &str) -> bool {
        match self.topic(name) {
            Some(topic) => topic.streams().any(|stream| self.may_use(Operation::Consume, name, stream)),
            None => self.may(Operation::Consume, name),
        }
    }

    /// All partitions that the client may read.
    pub(crate) fn readable_streams(&self) -> Vec<QueueId> {
        let mut readable = Vec::new();
        for topic in self.topics() {
            readable.extend(topic.streams().filter(|stream| self.may_use(Operation::Consume, &topic.name, *stream)));
        }
        readable
    }

    /// Reading and changing a stream need the permission on its own name, as over AMQP, unless a Kafka client created it.
    fn guarded_name<'n>(&'n self, operation: Operation, topic: &'n str, stream: QueueId) -> Option<&'n str> {
        let info = self.meta.queue(stream)?;
        let by_topic = operation == Operation::Publish || info.kafka_topic() == Some(topic);
        Some(if by_topic { topic } else { &info.name })
    }

    fn may_use(&self, operation: Operation, topic: &str, stream: QueueId) -> bool {
        self.guarded_name(operation, topic, stream).is_some_and(|name| self.may(operation, name))
    }

    fn admit<'n>(&self, operation: Operation, topic: &'n str) -> Result<Permit<'n>, Code> {
        self.gate.admit(operation, Resource::Name(topic)).map_err(|_| Code::TOPIC_AUTHORIZATION_FAILED)
    }

    /// The stream of a partition. For [`Operation::Count`], it is enough to see the topic.
    ///
    /// # Errors
    /// Only a client that sees the topic learns that it does not exist.
    pub fn partition(&self, name: &str, index: i32, operation: Operation) -> Result<Permitted<QueueId>, Code> {
        match self.topic(name).and_then(|topic| topic.partition(index)) {
            Some(stream) if operation.permission().is_some() || self.sees(name) => {
                let guarded = self.guarded_name(operation, name, stream).ok_or(Code::TOPIC_AUTHORIZATION_FAILED)?;
                Ok(self.admit(operation, guarded)?.covering(stream))
            }
            None if self.sees(name) => Err(Code::UNKNOWN_TOPIC_OR_PARTITION),
            _ => Err(Code::TOPIC_AUTHORIZATION_FAILED),
        }
    }

    /// A topic that the client may change or delete. That needs the permission for all its partitions.
    pub(crate) fn configurable(&self, name: &str) -> Result<Permitted<Arc<Topic>>, Code> {
        let permit = self.admit(Operation::Alter, name)?;
        let topic = self.topic(name).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
        if !topic.streams().all(|stream| self.may_use(Operation::Alter, name, stream)) {
            return Err(Code::TOPIC_AUTHORIZATION_FAILED);
        }
        Ok(permit.covering(topic))
    }

    /// Responds to a request that needs only the metadata; `None` for other requests. If `changes` has commands
    /// afterwards, the response is void: carry them out, and call this again.
    pub fn respond(
        &self,
        request: &Request,
        header: &Header,
        own: &Address,
        changes: &mut Changes,
    ) -> Option<Response> {
        Some(match request {
            Request::Metadata(request) => Response::Metadata(self.metadata(request, header, own, changes)),
            Request::DescribeCluster(request) => Response::DescribeCluster(self.describe_cluster(request, header, own)),
            Request::FindCoordinator(request) => Response::FindCoordinator(self.find_coordinator(request, own)),
            Request::CreateTopics(request) => Response::CreateTopics(self.create_topics(request, changes)),
            Request::DeleteTopics(request) => Response::DeleteTopics(self.delete_topics(request, changes)),
            Request::CreatePartitions(request) => Response::CreatePartitions(self.create_partitions(request, changes)),
            Request::DescribeConfigs(request) => Response::DescribeConfigs(self.describe_configs(request)),
            Request::AlterConfigs(request) => Response::AlterConfigs(self.replace_configs(request, changes)),
            Request::IncrementalAlterConfigs(request) => {
                Response::IncrementalAlterConfigs(self.edit_configs(request, changes))
            }
            Request::AlterPartitionReassignments(request) => {
                Response::AlterPartitionReassignments(self.reassign(request, changes))
            }
            Request::ListPartitionReassignments(_) => Response::ListPartitionReassignments(Default::default()),
            // MirrorMaker logs errors unless it gets this response.
            Request::DescribeAcls(_) => Response::DescribeAcls(DescribeAclsResponse {
                code: Code::SECURITY_DISABLED,
                text: Some("Holdfast has no ACLs: it uses the permissions of virtual hosts".to_owned()),
                ..Default::default()
            }),
            _ => return None,
        })
    }
}
