//! DescribeProducers, which asks the leader of each partition.

use std::task::Poll;

use holdfast_kafka::Code;
use holdfast_kafka::api::Response;
use holdfast_kafka::messages::{
    ActiveProducer, DescribeProducersRequest, DescribeProducersResponse, OfTopic, PartitionProducers, map_partitions,
};
use holdfast_queue::MachineVersion;
use holdfast_queue::queue::ProducerState;

use super::serving::Serving;
use crate::protocol::kafka::{Finding, Question};

/// Of one response. Its partitions get equal shares.
const MOST_PRODUCERS: usize = 20_000;

struct Part {
    described: PartitionProducers,
    question: Option<u64>,
}

pub(super) struct Describing {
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

impl Describing {
    pub(super) fn begin(request: DescribeProducersRequest, serving: &mut Serving<'_>) -> Describing {
        let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let most = MOST_PRODUCERS.div_ceil(count.max(1)) as u32;
        // The responses of many connections must not all arrive at once.
        serving.count_work(MOST_PRODUCERS);
        let topics = map_partitions(request.topics, |topic, index| {
            let question = match serving.partition::<DescribeProducersRequest>(topic, index) {
                Ok(_) if serving.version() < MachineVersion::TRANSACTIONS => Err(Code::UNSUPPORTED_VERSION),
                stream => stream.map(|it| serving.ask_leader(it.into_inner(), Question::Producers { most })),
            };
            let described =
                PartitionProducers { index, code: question.err().unwrap_or_default(), ..Default::default() };
            Part { described, question: question.ok() }
        });
        Describing { topics }
    }

    pub(super) fn poll(&mut self, serving: &mut Serving<'_>) -> Option<Response> {
        let mut is_done = true;
        for Part { described, question } in self.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            let Some(number) = question.take() else { continue };
            match serving.shared.questions.poll(number) {
                Poll::Pending => (*question, is_done) = (Some(number), false),
                Poll::Ready(Finding::Producers { states }) => described.producers.extend(states.into_iter().map(shown)),
                Poll::Ready(_) => described.code = Code::LEADER_NOT_AVAILABLE,
            }
        }
        let topics = map_partitions(is_done.then(|| std::mem::take(&mut self.topics))?, |_, part| part.described);
        Some(Response::DescribeProducers(DescribeProducersResponse { throttle_ms: 0, topics }))
    }
}
