//! Says which permission each kind of Kafka request needs on its partitions.
//!
//! Both the request's handler and the dry run of its permission checks (its preflight) use this.

use holdfast_access::Operation;
use holdfast_kafka::messages::{
    DeleteRecordsRequest, DescribeLogDirsRequest, DescribeProducersRequest, FetchRequest, ListOffsetsRequest,
    ProduceRequest,
};

/// A request that names partitions. `RequestContext::partition` finds them only for such a request.
pub(super) trait PartitionRequest {
    /// What the gate must admit for each partition.
    const OPERATION: Operation;
}

impl PartitionRequest for ProduceRequest {
    const OPERATION: Operation = Operation::Publish;
}

impl PartitionRequest for FetchRequest {
    const OPERATION: Operation = Operation::Consume;
}

impl PartitionRequest for DescribeProducersRequest {
    const OPERATION: Operation = Operation::Consume;
}

impl PartitionRequest for ListOffsetsRequest {
    const OPERATION: Operation = Operation::Count;
}

impl PartitionRequest for DescribeLogDirsRequest {
    const OPERATION: Operation = Operation::Count;
}

impl PartitionRequest for DeleteRecordsRequest {
    const OPERATION: Operation = Operation::Delete;
}
