//! Handles DescribeProducers by querying the leader of each partition.

use std::task::Poll;

use holdfast_kafka::Code;
use holdfast_kafka::messages::{
    ActiveProducer, DescribeProducersRequest, DescribeProducersResponse, OfTopic, PartitionProducers, map_partitions,
};
use holdfast_kafka::supported_apis::Response;
use holdfast_machines::MachineVersion;
use holdfast_machines::queue::ProducerState;

use super::request_context::RequestContext;
use crate::peer_protocol::kafka::{KafkaQuery, QueryResponse};

/// Of one response. Its partitions get equal shares.
const MAX_PRODUCERS: usize = 20_000;

struct Part {
    described: PartitionProducers,
    query: Option<u64>,
}

pub(super) struct PendingDescribeProducers {
    topics: Vec<OfTopic<Part>>,
}

fn shown(state: ProducerState) -> ActiveProducer {
    ActiveProducer {
        producer: state.id,
        epoch: state.epoch.into(),
        last_sequence: state.last_sequence,
        last_timestamp: state.used_ms as i64,
        coordinator_epoch: 0,
        open_from: state.open_from.map_or(-1, |offset| offset as i64),
    }
}

impl PendingDescribeProducers {
    pub(super) fn begin(
        request: DescribeProducersRequest,
        context: &mut RequestContext<'_>,
    ) -> PendingDescribeProducers {
        let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let max = MAX_PRODUCERS.div_ceil(count.max(1)) as u32;
        // The responses of many connections must not all arrive at once.
        context.count_work(MAX_PRODUCERS);
        let topics = map_partitions(request.topics, |topic, index| {
            let query = match context.partition::<DescribeProducersRequest>(topic, index) {
                Ok(_) if context.version() < MachineVersion::TRANSACTIONS => Err(Code::UNSUPPORTED_VERSION),
                stream => stream.map(|it| context.ask_leader(it.into_inner(), KafkaQuery::Producers { max })),
            };
            let described = PartitionProducers { index, code: query.err().unwrap_or_default(), ..Default::default() };
            Part { described, query: query.ok() }
        });
        PendingDescribeProducers { topics }
    }

    pub(super) fn poll(&mut self, context: &mut RequestContext<'_>) -> Option<Response> {
        let mut is_done = true;
        for Part { described, query } in self.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            let Some(number) = query.take() else { continue };
            match context.shared.queries.poll(number) {
                Poll::Pending => (*query, is_done) = (Some(number), false),
                Poll::Ready(QueryResponse::Producers { states }) => {
                    described.producers.extend(states.into_iter().map(shown))
                }
                Poll::Ready(_) => described.code = Code::LEADER_NOT_AVAILABLE,
            }
        }
        let topics = map_partitions(is_done.then(|| std::mem::take(&mut self.topics))?, |_, part| part.described);
        Some(Response::DescribeProducers(DescribeProducersResponse { throttle_ms: 0, topics }))
    }
}
