//! Presents the broker's streams as Kafka topics, and handles the requests that describe and change topics.
//!
//! | file | holds |
//! |---|---|
//! | `topic_lookup` | which streams make a topic |
//! | `authorization` | what a client may do with topics and partitions |
//! | `metadata` | Metadata, DescribeCluster and FindCoordinator |
//! | `lifecycle` | creating, growing and deleting topics |
//! | `repair` | topics that have lost some of their parts |
//! | `config_keys`, `config_requests` | the settings that exist; the requests that read and change them |
//! | `defaults` | what a new topic gets |
//! | `reported_replicas` | the replication factor that clients see; reassignments |
//! | `metadata_changes` | the commands of one request, and their outcomes |

mod authorization;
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

use holdfast_access::Gate;
use holdfast_machines::meta::MetaMachine;

use crate::supported_apis::{Header, Request, Response};
pub use authorization::CheckedTopics;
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
    pub checked: &'a CheckedTopics,
    pub gate: Gate<'a>,
    pub defaults: &'a TopicDefaults,
}

impl View<'_> {
    /// Checks no permission.
    pub fn topic(&self, name: &str) -> Option<Arc<Topic>> {
        self.catalog.topic(self.meta, self.vhost, name)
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
        let mut response = match request {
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
            _ => return None,
        };
        self.add_authorized_operations(request, &mut response);
        Some(response)
    }
}
