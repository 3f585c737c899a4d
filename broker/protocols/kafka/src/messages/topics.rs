//! The types for the Kafka requests and responses that create, change and delete topics.

use std::collections::{BTreeMap, BTreeSet};

use super::{OfTopic, TopicId};
use crate::Code;
use crate::codec::structures;

structures! {
    CreateTopicsRequest { topics: Vec<NewTopic>, timeout_ms: i32, validate_only: bool }
    /// With -1 `partitions`, the number is that of the `assignments`, or else the broker's default.
    NewTopic {
        name: String, partitions: i32, replicas: i16, assignments: Vec<NewPartition>,
        configs: BTreeMap<String, Option<String>>,
    }
    NewPartition { index: i32, brokers: Vec<i32> }
    CreateTopicsResponse { throttle_ms: i32, topics: Vec<CreatedTopic> }
    CreatedTopic {
        name: String, id: TopicId [7..], code: Code, text: Option<String>, partitions: i32 [5..] = -1,
        replicas: i16 [5..] = -1, configs: Vec<CreatedConfig> [5..],
    }
    CreatedConfig { name: String, value: Option<String>, is_read_only: bool, source: i8, is_sensitive: bool }

    DeleteTopicsRequest { topics: Vec<OldTopic> [6..], names: Vec<String> [0..=5], timeout_ms: i32 }
    OldTopic { name: Option<String>, id: TopicId }
    DeleteTopicsResponse { throttle_ms: i32, topics: Vec<DeletedTopic> }
    DeletedTopic { name: Option<String>, id: TopicId [6..], code: Code, text: Option<String> [5..] }

    CreatePartitionsRequest { topics: Vec<Growth>, timeout_ms: i32, validate_only: bool }
    /// `count` is the new total, not the number to add.
    Growth { name: String, count: i32, assignments: Option<Vec<Replicas>> }
    Replicas { brokers: Vec<i32> }
    CreatePartitionsResponse { throttle_ms: i32, topics: Vec<Grown> }
    Grown { name: String, code: Code, text: Option<String> }

    ReassignRequest { timeout_ms: i32, may_change_factor: bool [1..] = true, topics: Vec<OfTopic<ToReassign>> }
    /// Null cancels a reassignment.
    ToReassign { index: i32, brokers: Option<Vec<i32>> }
    ReassignResponse {
        throttle_ms: i32, may_change_factor: bool [1..] = true, code: Code, text: Option<String>,
        topics: Vec<OfTopic<Reassigned>>,
    }
    Reassigned { index: i32, code: Code, text: Option<String> }
    ListReassignmentsRequest { timeout_ms: i32, topics: Option<Vec<OfTopic<i32>>> }
    /// `topics` is always empty, since a reassignment is complete at once.
    ListReassignmentsResponse { throttle_ms: i32, code: Code, text: Option<String>, topics: Vec<i8> }

    /// Null asks for all topics.
    DescribeLogDirsRequest { topics: Option<Vec<OfTopic<i32>>> }
    DescribeLogDirsResponse { throttle_ms: i32, code: Code [3..], directories: Vec<LogDir> }
    LogDir {
        code: Code, path: String, topics: Vec<OfTopic<PartitionSize>>, total_bytes: i64 [4..] = -1,
        usable_bytes: i64 [4..] = -1,
    }
    PartitionSize { index: i32, bytes: i64, lag: i64, is_future: bool }

    DescribeConfigsRequest { resources: Vec<Resource>, with_synonyms: bool, with_documentation: bool [3..] }
    /// A topic or a broker. Without `keys`, all its settings are wanted.
    Resource { kind: i8, name: String, keys: Option<BTreeSet<String>> }
    DescribeConfigsResponse { throttle_ms: i32, resources: Vec<Described> }
    Described { code: Code, text: Option<String>, kind: i8, name: String, configs: Vec<Config> }
    Config {
        name: String, value: Option<String>, is_read_only: bool, source: i8, is_sensitive: bool,
        synonyms: Vec<Synonym>, kind: i8 [3..], documentation: Option<String> [3..],
    }
    /// One of the levels at which a setting has a value. Only the one that applies is listed.
    Synonym { name: String, value: Option<String>, source: i8 }

    /// Replaces all settings of a topic: those that it leaves out return to their defaults.
    AlterConfigsRequest { resources: Vec<Replacement>, validate_only: bool }
    Replacement { kind: i8, name: String, configs: BTreeMap<String, Option<String>> }
    /// Changes only the settings that it names (KIP-339).
    IncrementalAlterConfigsRequest { resources: Vec<Alteration>, validate_only: bool }
    Alteration { kind: i8, name: String, edits: Vec<Edit> }
    Edit { name: String, operation: i8, value: Option<String> }
    AlterConfigsResponse { throttle_ms: i32, resources: Vec<Altered> }
    Altered { code: Code, text: Option<String>, kind: i8, name: String }
}
