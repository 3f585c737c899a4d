//! Plays a script against a whole member in the engine's test cluster, with one client for each protocol.

use std::collections::BTreeMap;

use holdfast_engine::Protocol as Listener;
use holdfast_kafka::messages::DescribeGroupsRequest;
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::time::Duration;

use crate::protocols::kafka_seeds::{self, AssignedIds};
use crate::protocols::{Amqp1, Amqp091, Kafka, Mqtt, OpenWire, Protocol, Stomp};
use crate::script::{Step, steps};
use crate::test_cluster::kafka::KafkaClient;
use crate::test_cluster::{Cluster, listeners};

const PASSWORD: &str = "guest";

struct ClientKind {
    /// `None` for the port of AMQP.
    listener: Option<Listener>,
    repaired: fn(&[u8]) -> Vec<u8>,
    seeds: fn(&str) -> Vec<Vec<u8>>,
}

const fn kind<P: Protocol>(listener: Option<Listener>) -> ClientKind {
    ClientKind { listener, repaired: P::repaired, seeds: P::seeds }
}

/// A script begins with the first.
const KINDS: [ClientKind; 6] = [
    kind::<Kafka>(Some(Listener::Kafka)),
    kind::<Amqp091>(None),
    kind::<Amqp1>(None),
    kind::<Mqtt>(Some(Listener::Mqtt)),
    kind::<Stomp>(Some(Listener::Stomp)),
    kind::<OpenWire>(Some(Listener::OpenWire)),
];

/// The member is deterministic, so a first run shows which ids it will assign.
fn assigned_ids() -> AssignedIds {
    let (mut producer, mut member) = (None, None);
    for seed in Kafka::seeds(PASSWORD) {
        let cluster = &mut play(&seed);
        let client = KafkaClient::connect(cluster, 0);
        let groups = DescribeGroupsRequest { groups: ["g".into()].into(), with_operations: false };
        for request in [Request::ListTransactions(Default::default()), Request::DescribeGroups(groups)] {
            match client.call(cluster, &request) {
                Some(Response::ListTransactions(it)) => {
                    producer = producer.or(it.transactions.first().map(|it| it.producer))
                }
                Some(Response::DescribeGroups(mut it)) => member = member.or(it.groups[0].members.pop()),
                other => panic!("{other:?} is no response to {request:?}"),
            }
        }
    }
    AssignedIds { producer: producer.expect("a seed has a producer"), member: member.expect("a seed joins").member }
}

pub fn kafka_seeds() -> Vec<Vec<u8>> {
    let seeds = kafka_seeds::all(PASSWORD, &assigned_ids());
    assert!(play(&seeds[0]).member(0).metrics().published > 0, "the first seed publishes nothing");
    seeds
}

/// The seeds of the other protocols, and each pair of their first seeds, which share a topic.
pub fn mixed_seeds() -> Vec<Vec<u8>> {
    let of_kind = |number: usize| -> Vec<Vec<u8>> {
        let seeds = (KINDS[number].seeds)(PASSWORD).into_iter();
        seeds.map(|seed| [Step::Connect.with([number as u8]), seed].concat()).collect()
    };
    let by_kind: Vec<_> = (1..KINDS.len()).map(of_kind).collect();
    let mut seeds = by_kind.concat();
    for first in &by_kind {
        assert!(play(&first[0]).member(0).metrics().delivered > 0, "a first seed gets no delivery");
        seeds.extend(by_kind.iter().filter(|it| *it != first).map(|second| [&first[0][..], &second[0]].concat()));
    }
    seeds
}

pub fn play(input: &[u8]) -> Cluster {
    let mut cluster = Cluster::ready(1);
    play_in(&mut cluster, input);
    assert_eq!(cluster.exits, [], "a client has stopped the member");
    cluster
}

pub fn play_in(cluster: &mut Cluster, input: &[u8]) {
    let (mut clients, mut selected, mut wait_ms) = (BTreeMap::new(), 0, 3500);
    for (step, data) in steps(input) {
        if let (Step::Connect, [number, ..]) = (step, data) {
            selected = usize::from(*number);
        }
        let kind = &KINDS[selected % KINDS.len()];
        let client = clients.entry(selected).or_insert_with(|| match kind.listener {
            Some(listener) => listeners::connect(cluster, 0, listener),
            None => cluster.connect(0),
        });
        match step {
            _ if client.is_closed(cluster) => continue,
            Step::Frame => client.send_bytes(cluster, (kind.repaired)(data).into()),
            Step::Raw => client.send_bytes(cluster, data.to_vec().into()),
            Step::Wait => cluster.run(Duration::from_millis(std::mem::take(&mut wait_ms))),
            _ => {}
        }
        cluster.run(Duration::from_millis(10));
        step.trace(data, "", &cluster.take_bytes(client));
    }
    clients.values_mut().for_each(|client| client.drop_connection(cluster));
    cluster.run(Duration::from_millis(20));
}
