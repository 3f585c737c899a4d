//! Simulated Kafka clients.
//!
//! Like real clients, they retry requests and keep their state across reconnections.
//!
//! `producer` has the producer, `consumer` the reader, `fetch_after_delete_records` the client that deletes records, and `consumer_groups` the
//! members of both kinds of consumer group. `transactional_producer` writes in transactions, and `read_committed` reads them.
//! `volume_filler` keeps the volumes full.

mod consumer;
mod consumer_groups;
mod fetch_after_delete_records;
mod producer;
pub(super) mod read_committed;
mod transactional_producer;
mod volume_filler;

use std::cell::{RefCell, RefMut};
use std::rc::Rc;

use holdfast_engine::{Address, Listener, ListenerClient, Protocol};
use holdfast_kafka::Code;
use holdfast_kafka::frames::Frames;
use holdfast_kafka::messages::{CreateTopicsRequest, NewTopic, OfTopic};
use holdfast_kafka::supported_apis::{Header, Request, Response};

use super::amqp_api::{Amqp, Stop};
use super::amqp_connection::AmqpConnection;
use super::shared_routing_model::SharedModel;
use crate::Violation;
use crate::kafka::history_checker::{KafkaHistory, LOG, TABLE};

const TIMEOUT_MS: i32 = 1_000;
const DELETE_RETENTION_MS: u64 = 2_000;
const BACKOFF_US: u64 = 50_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KafkaRole {
    /// An idempotent producer.
    Producer,
    /// Follows the partitions, and reads them again at the end.
    Reader,
    /// A member of a classic group, which commits offsets.
    Committer,
    /// A member of a group with the consumer protocol of KIP-848.
    Member,
    /// Deletes the records of a topic of its own.
    Deleter,
    /// A transactional producer.
    Transactor,
    /// Leaves a transaction open.
    Abandoner,
    /// Reads committed records, and judges all transactions at the end.
    Auditor,
    /// Keeps the volumes full.
    Filler { partitions: i32 },
}

pub(crate) fn anonymous(peer: String, protocol: Protocol) -> Box<ListenerClient> {
    let listener = Listener {
        protocol,
        default_vhost: "/".into(),
        anonymous_user: Some("guest".into()),
        anonymous_password: None,
        allowed_origins: Vec::new(),
        client_id_rule: None,
        sasl: None,
        max_session_expiry_s: 3600,
        max_clean_session_bytes: 64 << 20,
        offline: Default::default(),
    };
    let address = Address { host: "sim".into(), port: 9092 };
    Box::new(ListenerClient { peer, tls_subject: None, plain_port: true, listener: listener.into(), address })
}

/// Sends a request, and awaits its response.
macro_rules! call {
    ($client:expr, $api:ident, $request:expr) => {
        match $client.response(&$client.send(&Request::$api($request))).await? {
            Response::$api(response) => response,
            other => return Err(Stop::Broken(format!("unexpected: {other:?}"))),
        }
    };
}
use call;

fn new_topic(name: &str, partitions: i32, configs: &[(&str, &str)]) -> NewTopic {
    let configs = configs.iter().map(|(key, value)| ((*key).into(), Some((*value).into()))).collect();
    NewTopic { name: name.into(), partitions, replicas: -1, configs, ..NewTopic::default() }
}

fn only<P>(topic: &str, partition: P) -> Vec<OfTopic<P>> {
    vec![OfTopic { name: topic.into(), partitions: vec![partition] }]
}

/// An error that clients retry counts as a lost connection. Any other would reach the application.
fn check(code: Code, what: &str) -> Result<(), Stop> {
    match code {
        Code::NONE => Ok(()),
        Code::UNKNOWN_TOPIC_OR_PARTITION
        | Code::LEADER_NOT_AVAILABLE
        | Code::REQUEST_TIMED_OUT
        | Code::NOT_ENOUGH_REPLICAS
        | Code::COORDINATOR_NOT_AVAILABLE
        | Code::NOT_COORDINATOR => Err(Stop::Lost),
        _ => Err(Stop::Broken(format!("{what} has failed with {code:?}"))),
    }
}

pub(super) struct Client {
    link: Amqp,
    shared_model: Rc<RefCell<SharedModel>>,
}

impl Client {
    pub(super) fn new(link: Amqp, shared_model: Rc<RefCell<SharedModel>>) -> Client {
        link.amqp_connection().kafka = Some(Frames::default());
        Client { link, shared_model }
    }

    pub(super) async fn live(self, part: KafkaRole) -> Result<(), Violation> {
        self.retry(async || self.create_topics().await).await?;
        match part {
            KafkaRole::Producer => producer::produce(&self).await,
            KafkaRole::Reader => consumer::read(&self).await,
            KafkaRole::Committer => consumer_groups::commit(&self).await,
            KafkaRole::Deleter => fetch_after_delete_records::delete_records(&self).await,
            KafkaRole::Transactor => transactional_producer::transact(&self).await,
            KafkaRole::Abandoner => transactional_producer::abandon(&self).await,
            KafkaRole::Auditor => read_committed::audit(&self).await,
            KafkaRole::Filler { partitions } => volume_filler::fill(&self, partitions).await,
            KafkaRole::Member => consumer_groups::own_partitions(&self).await,
        }
    }

    fn history(&self) -> RefMut<'_, KafkaHistory> {
        RefMut::map(self.shared_model.borrow_mut(), |shared_model| &mut shared_model.kafka)
    }

    fn send(&self, request: &Request) -> Header {
        self.send_older(request, 0)
    }

    fn send_older(&self, request: &Request, versions_back: i16) -> Header {
        let mut wire = self.link.amqp_connection();
        wire.next_number += 1;
        let mut header = request.header(wire.next_number as i32);
        header.version -= versions_back;
        wire.outgoing.extend_from_slice(&request.encode(&header));
        header
    }

    async fn response(&self, to: &Header) -> Result<Response, Stop> {
        self.link.set_waiting_for(format!("the response to API key {}", to.key));
        let frame = self.link.until(None, |wire| wire.kafka.as_mut()?.pop()).await?;
        Response::decode(frame, to).map_err(|error| Stop::Broken(format!("a response cannot be read: {error}")))
    }

    /// Closes the connection unless the response arrives in time.
    async fn response_within(&self, to: &Header, within_us: u64) -> Result<Response, Stop> {
        let until_us = self.link.now_us() + within_us;
        let has_come = |wire: &mut AmqpConnection| {
            let has_come = wire.kafka.as_ref()?.has_frame();
            (has_come || wire.now_us >= until_us).then_some(has_come)
        };
        let has_come = self.link.until(None, has_come).await?;
        self.link.amqp_connection().gave_up = !has_come;
        self.response(to).await
    }

    async fn pause(&self, max_us: u64) {
        // The next request notices a lost connection.
        let _ = self.link.pause(self.link.range(1, max_us)).await;
    }

    async fn retry<T>(&self, mut attempt: impl AsyncFnMut() -> Result<T, Stop>) -> Result<T, Violation> {
        loop {
            self.link.connected().await;
            match attempt().await {
                Ok(result) => return Ok(result),
                Err(Stop::Broken(what)) => return Err(Violation(what)),
                Err(Stop::Lost) => self.pause(BACKOFF_US).await,
            }
        }
    }

    async fn create_topics(&self) -> Result<(), Stop> {
        let retention = DELETE_RETENTION_MS.to_string();
        let compacted = [
            ("cleanup.policy", "compact"),
            ("segment.ms", "500"),
            ("min.cleanable.dirty.ratio", "0"),
            ("delete.retention.ms", retention.as_str()),
        ];
        let topics = vec![
            new_topic(LOG, 2, &[("retention.ms", "-1")]),
            new_topic(TABLE, 1, &compacted),
            new_topic(fetch_after_delete_records::TOPIC, 1, &[("retention.ms", "-1")]),
        ];
        self.create(topics).await
    }

    async fn create(&self, topics: Vec<NewTopic>) -> Result<(), Stop> {
        let request = CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false };
        let codes = call!(self, CreateTopics, request).topics.into_iter().map(|topic| topic.code);
        codes.filter(|code| *code != Code::TOPIC_ALREADY_EXISTS).try_for_each(|code| check(code, "CreateTopics"))
    }
}
