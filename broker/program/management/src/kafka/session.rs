//! An in-process Kafka connection, through which the management API works on behalf of an HTTP caller.
//!
//! It has the caller's identity, so the gate, quotas and all rules for Kafka clients apply. It needs no listener.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use axum::http::StatusCode;
use holdfast_access::Identity;
use holdfast_engine::{InProcessClient, Purpose};
use holdfast_kafka::messages::{ListOffsetsRequest, OfTopic, ToList};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_kafka::{Code, Failure};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::timeout;

use super::positions::OffsetRange;
use crate::Management;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;

/// How long the broker may take for a change. Within this time, a partition can elect a leader.
pub(super) const CHANGE_TIMEOUT_MS: i32 = 20_000;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(25);

pub(super) struct KafkaSession {
    stream: DuplexStream,
}

/// With the numbers of the protocol.
#[derive(Clone, Copy)]
pub(super) enum Isolation {
    Uncommitted = 0,
    Committed = 1,
}

/// What an error is about.
#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    Topic(&'a str),
    Partition(&'a str, i32),
    Group(&'a str),
    GroupsOfVhost(&'a str),
}

impl fmt::Display for Subject<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(out, "topic '{name}'"),
            Self::Partition(topic, index) => write!(out, "partition {index} of topic '{topic}'"),
            Self::Group(name) => write!(out, "group '{name}'"),
            Self::GroupsOfVhost(name) => write!(out, "the groups of vhost '{name}'"),
        }
    }
}

pub(super) fn lacks_coordinator(code: Code) -> bool {
    matches!(code, Code::COORDINATOR_LOAD_IN_PROGRESS | Code::COORDINATOR_NOT_AVAILABLE | Code::NOT_COORDINATOR)
}

impl Subject<'_> {
    pub(super) fn missing(self) -> Refusal {
        Refusal::new(StatusCode::NOT_FOUND, "not_found", format!("there is no {self}"))
    }

    /// Converts a Kafka error to an HTTP one.
    pub(super) fn check(self, result: impl Into<Failure>) -> Result<(), Refusal> {
        let Failure { code, text } = result.into();
        let reason = |usual: &str| format!("{self}: {}", text.as_deref().unwrap_or(usual));
        Err(match code {
            Code::NONE => return Ok(()),
            _ if code.is_denial() => {
                Refusal::not_authorised(format!("Access refused. The user lacks a permission for {self}"))
            }
            _ if lacks_coordinator(code) => Refusal::unavailable(reason("the coordinator is unavailable; try again")),
            Code::UNKNOWN_TOPIC_OR_PARTITION | Code::GROUP_ID_NOT_FOUND => self.missing(),
            Code::NON_EMPTY_GROUP | Code::UNKNOWN_MEMBER_ID => {
                Refusal::new(StatusCode::CONFLICT, "conflict", format!("{self} has members: stop its consumers first"))
            }
            Code::LEADER_NOT_AVAILABLE | Code::NOT_ENOUGH_REPLICAS => {
                Refusal::unavailable(reason("its leader does not respond; try again"))
            }
            Code::REQUEST_TIMED_OUT => late(),
            Code::INVALID_GROUP_ID => Refusal::bad(reason("this is not a valid group id")),
            Code::INVALID_COMMIT_OFFSET_SIZE => {
                Refusal::bad(reason("the memory for offsets is full; delete unused groups"))
            }
            Code::MESSAGE_TOO_LARGE => Refusal::bad(reason("the record is larger than max.message.bytes")),
            Code(number) => Refusal::bad(reason(&format!("Kafka error {number}"))),
        })
    }
}

fn late() -> Refusal {
    Refusal::unavailable("no response in time; a change may still be carried out")
}

impl KafkaSession {
    pub(super) fn open(management: &Management, caller: &Caller, vhost: &str) -> Result<Self, Refusal> {
        caller.sees(vhost)?;
        if !caller.may_enter(vhost) {
            let user = &caller.identity.name;
            return Err(Refusal::not_authorised(format!(
                "Access refused. access to vhost '{vhost}' refused for user '{user}'"
            )));
        }
        Self::open_as(management, caller.identity.clone(), vhost)
    }

    /// Only for descriptions, which the tag `monitoring` shows without any permission.
    pub(super) fn open_to_describe(management: &Management, caller: &Caller, vhost: &str) -> Result<Self, Refusal> {
        caller.sees(vhost)?;
        match caller.is_monitor() {
            true => Self::open_as(management, Identity::broker(), vhost),
            false => Self::open(management, caller, vhost),
        }
    }

    fn open_as(management: &Management, identity: Identity, vhost: &str) -> Result<Self, Refusal> {
        let client = InProcessClient { identity, purpose: Purpose::Kafka { vhost: vhost.to_owned() } };
        let connection = management.clients.connect_in_process(client);
        Ok(Self {
            stream: connection.ok_or_else(|| Refusal::unavailable("this member has too many connections"))?.stream,
        })
    }

    pub(super) async fn call(&mut self, request: &Request) -> Result<Response, Refusal> {
        // Each request waits for its response, so they need no ids of their own.
        let header = request.header(0);
        let exchange = async {
            self.stream.write_all(&request.encode(&header)).await?;
            let mut frame = vec![0; self.stream.read_u32().await? as usize];
            self.stream.read_exact(&mut frame).await.map(|_| frame)
        };
        let closed = |_| {
            Refusal::unavailable("this member cannot serve Kafka requests now, perhaps for lack of quorum; see its log")
        };
        let frame = timeout(RESPONSE_TIMEOUT, exchange).await.map_err(|_| late())?.map_err(closed)?;
        Response::decode(frame.into(), &header).map_err(|_| Refusal::unexpected_reply())
    }

    /// For each partition, the first offset that reaches `timestamp`, or what a constant of [`ToList`] stands for.
    /// Partitions whose records are all older are left out.
    pub(super) async fn offsets_at(
        &mut self,
        topic: &str,
        partitions: &[i32],
        timestamp: i64,
        isolation: Isolation,
    ) -> Result<BTreeMap<i32, u64>, Refusal> {
        let partitions = partitions.iter().map(|&index| ToList { index, timestamp, ..Default::default() }).collect();
        let topics = vec![OfTopic { name: topic.to_owned(), partitions }];
        let request = ListOffsetsRequest { topics, isolation: isolation as i8, ..Default::default() };
        let Response::ListOffsets(response) = self.call(&Request::ListOffsets(request)).await? else {
            return Err(Refusal::unexpected_reply());
        };
        let mut offsets = BTreeMap::new();
        for listed in response.topics.into_iter().flat_map(|topic| topic.partitions) {
            Subject::Partition(topic, listed.index).check(listed.code)?;
            offsets.extend(u64::try_from(listed.offset).map(|offset| (listed.index, offset)));
        }
        Ok(offsets)
    }

    /// The offsets that each partition has now.
    pub(super) async fn ranges(
        &mut self,
        topic: &str,
        partitions: &[i32],
        isolation: Isolation,
    ) -> Result<Vec<OffsetRange>, Refusal> {
        let firsts = self.offsets_at(topic, partitions, ToList::EARLIEST, isolation).await?;
        let ends = self.offsets_at(topic, partitions, ToList::LATEST, isolation).await?;
        let range = |&partition: &i32| {
            let end = *ends.get(&partition)?;
            Some(OffsetRange { partition, start: end.min(*firsts.get(&partition)?), end })
        };
        partitions.iter().map(range).collect::<Option<_>>().ok_or_else(Refusal::unexpected_reply)
    }
}
