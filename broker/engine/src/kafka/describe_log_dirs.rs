//! Handles Kafka's DescribeLogDirs request, which asks for the sizes of partitions on disk.
//!
//! The response lists a single directory, with all partitions that the client may see. A partition's size is that of
//! one replica.

use std::collections::{BTreeMap, BTreeSet};
use std::task::Poll;

use holdfast_access::Operation;
use holdfast_kafka::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, LogDir, OfTopic, PartitionSize};
use holdfast_kafka::supported_apis::Response;
use holdfast_machines::{Machine, MachineVersion};

use super::peer_query_handler::machine_of;
use super::pending_queries::leader_of;
use super::request_context::RequestContext;
use crate::cluster::Cluster;
use crate::peer_protocol::kafka::{KafkaQuery, QueryResponse};
use crate::peer_protocol::stream_reads::StreamId;

struct Part {
    index: i32,
    /// By the replica here, until the leader has told it. A partition of unknown size is left out.
    bytes: Option<u64>,
    query: Option<u64>,
}

pub(super) struct PendingDescribeLogDirs(Vec<OfTopic<Part>>);

/// It needs no lease, so a monitor that asks often wakes no idle group.
pub(super) fn size_here(of: StreamId, cluster: &Cluster) -> Option<u64> {
    Some(machine_of(of.group, cluster)?.stream(of.queue)?.bytes())
}

/// Each partition once, however often the request names it.
fn wanted(request: DescribeLogDirsRequest, context: &mut RequestContext<'_>) -> BTreeMap<String, BTreeSet<i32>> {
    let Some(topics) = request.topics else {
        context.count_listing();
        let all = context.viewing(|view| {
            view.topics().map(|topic| (topic.name.clone(), (0..topic.partitions.len() as i32).collect())).collect()
        });
        return all.unwrap_or_default();
    };
    let mut named: BTreeMap<String, BTreeSet<i32>> = BTreeMap::new();
    topics.into_iter().for_each(|topic| named.entry(topic.name).or_default().extend(topic.partitions));
    named
}

impl Part {
    fn begin(topic: &str, index: i32, context: &mut RequestContext<'_>) -> Option<Part> {
        let stream = context.partition::<DescribeLogDirsRequest>(topic, index).ok()?.for_operation(Operation::Count);
        let can_ask = context.cluster.metadata()?.version() >= MachineVersion::KAFKA_TOOLS
            && leader_of(stream.group, context.cluster).is_some_and(|it| it.member != context.cluster.me());
        let query = can_ask.then(|| context.ask_leader(stream, KafkaQuery::Size));
        Some(Part { index, bytes: size_here(stream, context.cluster), query })
    }
}

impl PendingDescribeLogDirs {
    pub(super) fn begin(request: DescribeLogDirsRequest, context: &mut RequestContext<'_>) -> PendingDescribeLogDirs {
        let topics = wanted(request, context).into_iter().map(|(name, indexes)| {
            let partitions = indexes.into_iter().filter_map(|index| Part::begin(&name, index, context)).collect();
            OfTopic { name, partitions }
        });
        PendingDescribeLogDirs(topics.collect())
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(|topic| size_of_val(topic) + topic.name.len() + size_of_val(&*topic.partitions)).sum()
    }

    pub(super) fn poll(&mut self, context: &mut RequestContext<'_>) -> Option<Response> {
        let mut is_done = true;
        for part in self.0.iter_mut().flat_map(|topic| &mut topic.partitions) {
            match part.query.map(|number| context.shared.queries.poll(number)) {
                Some(Poll::Pending) => is_done = false,
                Some(Poll::Ready(QueryResponse::Size { bytes })) => (part.bytes, part.query) = (Some(bytes), None),
                _ => part.query = None,
            }
        }
        let size = |it: Part| Some(PartitionSize { index: it.index, bytes: it.bytes? as i64, ..Default::default() });
        let topics = is_done.then(|| std::mem::take(&mut self.0))?.into_iter().map(|OfTopic { name, partitions }| {
            OfTopic { name, partitions: partitions.into_iter().filter_map(size).collect() }
        });
        let topics = topics.filter(|topic| !topic.partitions.is_empty()).collect();
        let directories = vec![LogDir { path: "/holdfast".to_owned(), topics, ..Default::default() }];
        Some(Response::DescribeLogDirs(DescribeLogDirsResponse { directories, ..Default::default() }))
    }
}
