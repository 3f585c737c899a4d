//! The coordinator of transactions through failovers, limits and time. `tests/clients` compares its responses with Kafka's.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_kafka::Code;
use holdfast_kafka::groups::{
    Access, BudgetKind, Caller, Coordinator, CoordinatorContext, Enlisted, Verification, committed_transactions,
};
use holdfast_kafka::messages::*;
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_kafka::topics::Topic;
use holdfast_machines::ids::QueueId;
use holdfast_machines::queue::{Decision, TRANSACTIONS_KEY};

const MINUTE_MS: u64 = 60_000;

fn around(now_ms: u64) -> CoordinatorContext<'static> {
    fn topic(name: &str) -> Option<Arc<Topic>> {
        Some(Arc::new(Topic { name: name.into(), first: QueueId(1), partitions: vec![Some(QueueId(1))] }))
    }
    CoordinatorContext { now_ms, wall_ms: now_ms, topic: &topic, is_deleted: &|_| false, rewind_of: &|_| None }
}

/// A coordinator, its store, and the producer of the id `a`.
#[derive(Default)]
struct Bench {
    coordinator: Coordinator,
    records: BTreeMap<Bytes, Option<Bytes>>,
    access: Access,
    now_ms: u64,
    producer: i64,
    epoch: i16,
}

impl Bench {
    fn new() -> Bench {
        let mut bench = Bench::default();
        bench.producer = bench.init("a").producer;
        bench
    }

    fn call(&mut self, request: Request) -> Response {
        self.now_ms += 2;
        let caller = Caller { ticket: 0, header: &request.header(0), access: &self.access, random: self.now_ms.into() };
        self.coordinator.handle(&caller, request, &around(self.now_ms));
        self.coordinator.output.responses.pop().expect("a response").response
    }

    fn init(&mut self, id: &str) -> InitProducerIdResponse {
        let request =
            InitProducerIdRequest { transactional_id: Some(id.into()), timeout_ms: 60_000, ..Default::default() };
        let Response::InitProducerId(response) = self.call(Request::InitProducerId(request)) else {
            panic!("another kind")
        };
        response
    }

    fn verify(&mut self, partitions: i32) -> Option<Result<u64, Code>> {
        let partitions = [("t".into(), (0..partitions).map(|index| Enlisted { index, stream: 1 }).collect())].into();
        let wanted =
            Verification { id: "a".into(), producer: self.producer, epoch: self.epoch, partitions, enlists: true };
        self.coordinator.verify(0, wanted, &around(self.now_ms));
        self.coordinator.output.verdicts.pop().map(|it| it.number)
    }

    fn end(&mut self, commits: bool) -> Code {
        let request = EndTxnRequest { id: "a".into(), producer: self.producer, epoch: self.epoch, commits };
        let Response::EndTxn(response) = self.call(Request::EndTxn(request)) else { panic!("another kind") };
        if response.code == Code::NONE {
            (self.producer, self.epoch) = (response.producer, response.epoch);
        }
        response.code
    }

    fn write_markers(&mut self) -> Vec<Decision> {
        let markers = std::mem::take(&mut self.coordinator.output.markers);
        markers.iter().for_each(|marker| self.coordinator.marker_written(marker));
        markers.iter().map(|marker| marker.decision).collect()
    }

    fn stored(&mut self) -> impl Iterator<Item = (Bytes, Bytes)> + use<> {
        self.records.extend(self.coordinator.output.changes.drain(..).map(|it| (it.key, it.value)));
        self.records.clone().into_iter().filter_map(|(key, value)| Some((key, value?)))
    }

    fn pass(&mut self, ms: u64) {
        self.now_ms += ms;
        self.coordinator.tick(&around(self.now_ms));
    }

    fn charged(&self) -> u64 {
        self.coordinator.budgets.of(BudgetKind::Offsets).users().map(|(_, bytes)| bytes).sum()
    }
}

#[test]
fn a_transaction_takes_two_writes_and_its_batches_wait_for_earlier_markers() {
    let mut bench = Bench::new();
    bench.coordinator.output.changes.clear();
    assert_eq!((bench.verify(1), bench.verify(1), bench.end(true)), (Some(Ok(1)), Some(Ok(1)), Code::NONE));
    assert_eq!(bench.verify(1), None);
    bench.write_markers();
    assert_eq!((bench.coordinator.output.verdicts[0].number, bench.end(true)), (Ok(2), Code::NONE));
    assert_eq!(bench.coordinator.output.changes.len(), 4);
}

#[test]
fn a_successor_completes_what_is_decided_and_after_a_restore_aborts_the_rest() {
    for (is_restored, markers, code) in [
        (false, &[Decision::Commit][..], Code::NONE),
        (true, &[Decision::Commit, Decision::Abort], Code::PRODUCER_FENCED),
    ] {
        let mut bench = Bench::new();
        assert_eq!((bench.verify(1), bench.end(true), bench.verify(1)), (Some(Ok(1)), Code::NONE, None));
        assert_eq!(Vec::from_iter(committed_transactions(bench.stored()).unwrap().iter().map(|it| it.number)), [1]);
        let records = bench.stored().filter(|(key, _)| !is_restored || key != TRANSACTIONS_KEY);
        bench.coordinator = Coordinator::load(records, 0).unwrap();
        assert_eq!((&bench.write_markers()[..], bench.end(true)), (markers, code));
        bench.write_markers();
        assert_eq!(bench.init("a").producer != bench.producer, is_restored);
    }
}

#[test]
fn a_failover_does_not_extend_a_timeout() {
    let mut bench = Bench::new();
    bench.verify(1);
    bench.pass(50_000);
    bench.coordinator = Coordinator::load(bench.stored(), bench.now_ms).unwrap();
    bench.pass(9_000);
    assert_eq!(bench.write_markers(), []);
    bench.pass(1_000);
    assert_eq!(bench.write_markers(), [Decision::Abort]);
}

#[test]
fn a_producer_gets_a_new_id_when_its_epochs_are_used_up() {
    let mut bench = Bench::new();
    let first = bench.producer;
    (0..i16::MAX).for_each(|_| assert_eq!(bench.end(false), Code::NONE));
    let second = bench.producer;
    (bench.producer, bench.epoch) = (first, i16::MAX - 1);
    assert_eq!((bench.verify(1), bench.end(false)), (Some(Err(Code::PRODUCER_FENCED)), Code::NONE));
    assert!(second != first && (bench.producer, bench.epoch) == (second, 0));
}

#[test]
fn a_request_that_was_held_up_fences_nobody() {
    let mut bench = Bench::new();
    bench.pass(1_000);
    bench.verify(1);
    bench.access.guards.arrived_ms = 1;
    assert_eq!((bench.init("a").code, bench.write_markers()), (Code::COORDINATOR_NOT_AVAILABLE, vec![]));
}

#[test]
fn ids_are_limited_and_forgotten_but_never_with_an_unfinished_transaction() {
    let mut bench = Bench::new();
    assert_eq!(bench.verify(30_000), Some(Err(Code::POLICY_VIOLATION)));
    bench.coordinator.budgets.of_mut(BudgetKind::Offsets).limit = 64 << 10;
    let accepted = (0..1_000).filter(|number| bench.init(&number.to_string()).code == Code::NONE).count();
    assert!((100..130).contains(&accepted), "{accepted}");
    assert_eq!((bench.verify(1), bench.end(true)), (Some(Ok(1)), Code::NONE), "an existing producer goes on");
    bench.access.guards.user = "other".into();
    assert_eq!(bench.init("b").code, Code::NONE);
    for (minutes, ids) in [(14, accepted + 2), (2, 2), (7 * 24 * 60, 1)] {
        bench.pass(minutes * MINUTE_MS);
        assert_eq!(bench.stored().count() - 1, ids, "after {minutes} more minutes");
    }
    bench.write_markers();
    bench.init("c");
    bench.coordinator.free(BudgetKind::Offsets, Some("other"), 0);
    bench.pass(1);
    assert_eq!((bench.stored().count(), bench.charged()), (1, 0));
}
