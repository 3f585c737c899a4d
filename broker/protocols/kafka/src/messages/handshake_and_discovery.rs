//! The types for the Kafka requests and responses with which a client logs in and discovers the cluster, such as
//! SaslHandshake, Metadata and FindCoordinator.

use bytes::Bytes;

use super::{NOT_TOLD, TopicId};
use crate::Code;
use crate::codec::structures;

structures! {
    /// Allowed before the login. The client then uses the highest version of each request that both sides know.
    ApiVersionsRequest { software: String [3..], software_version: String [3..] }
    ApiRange { key: i16, lowest: i16, highest: i16 }

    /// After version 0, the SASL message follows as a bare frame. After version 1, it comes in SaslAuthenticate.
    SaslHandshakeRequest { mechanism: String }
    SaslHandshakeResponse { code: Code, mechanisms: Vec<String> }
    SaslAuthenticateRequest { message: Bytes }
    /// A `lifetime_ms` above 0 tells the client to authenticate again within that time (KIP-368).
    SaslAuthenticateResponse { code: Code, text: Option<String>, message: Bytes, lifetime_ms: i64 [1..] }

    /// Null in `topics` asks for all. `may_create` lets the broker create those that are missing.
    MetadataRequest {
        topics: Option<Vec<WantedTopic>>, may_create: bool [4..] = true, with_cluster_operations: bool [8..=10],
        with_operations: bool [8..],
    }
    WantedTopic { id: TopicId [10..], name: Option<String> }
    MetadataResponse {
        throttle_ms: i32 [3..], brokers: Vec<Broker>, cluster_id: Option<String> [2..], controller: i32 [1..],
        topics: Vec<TopicMetadata>, operations: i32 [8..=10] = NOT_TOLD,
    }
    Broker { id: i32, host: String, port: i32, rack: Option<String> [1..] }
    TopicMetadata {
        code: Code, name: Option<String>, id: TopicId [10..], is_internal: bool [1..],
        partitions: Vec<PartitionMetadata>, operations: i32 [8..] = NOT_TOLD,
    }
    /// The defaults name broker 0 as the leader and only replica. Without a leader epoch, clients do not check the log
    /// for truncation.
    PartitionMetadata {
        code: Code, index: i32, leader: i32, leader_epoch: i32 [7..] = -1, replicas: Vec<i32> = vec![0],
        in_sync: Vec<i32> = vec![0], offline: Vec<i32> [5..],
    }

    /// `endpoint_type` is 1 for brokers, and 2 for controllers.
    DescribeClusterRequest { with_operations: bool, endpoint_type: i8 [1..] = 1 }
    DescribeClusterResponse {
        throttle_ms: i32, code: Code, text: Option<String>, endpoint_type: i8 [1..] = 1, cluster_id: String,
        controller: i32, brokers: Vec<Endpoint>, operations: i32 = NOT_TOLD,
    }
    Endpoint { id: i32, host: String, port: i32, rack: Option<String> }

    /// `key_type` is 0 for a group's id, and 1 for a transactional id.
    FindCoordinatorRequest { key: String [0..=3], key_type: i8 [1..], keys: Vec<String> [4..] }
    FindCoordinatorResponse {
        throttle_ms: i32 [1..], code: Code [0..=3], text: Option<String> [1..=3], id: i32 [0..=3], host: String [0..=3],
        port: i32 [0..=3], found: Vec<FoundCoordinator> [4..],
    }
    FoundCoordinator { key: String, id: i32 = -1, host: String, port: i32 = -1, code: Code, text: Option<String> }
}
