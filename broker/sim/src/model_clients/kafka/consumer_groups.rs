//! Simulated members of Kafka consumer groups, with the classic protocol or that of KIP-848.

use holdfast_kafka::Code;
use holdfast_kafka::messages::{
    ConsumerGroupHeartbeatRequest, HeartbeatRequest, JoinGroupRequest, OffsetCommitRequest, OffsetFetchRequest,
    Protocol, SyncGroupRequest, ToCommit, WantedOffsets,
};
use holdfast_kafka::supported_apis::{Request, Response};

use super::{Client, Stop, call, check, only};
use crate::Violation;
use crate::kafka::history_checker::{COMMIT_TIMEOUT_US, LOG};

const CLASSIC: &str = "classic";

/// A member of the classic group. It alone commits for the partition `index`.
struct Committer<'a> {
    client: &'a Client,
    index: i32,
    member: String,
    generation: Option<i32>,
}

pub(super) async fn commit(client: &Client) -> Result<(), Violation> {
    let mut it = Committer { client, index: client.link.id() as i32 % 2, member: String::new(), generation: None };
    while !client.link.is_draining() {
        client.retry(async || it.run_round().await).await?;
        client.pause(300_000).await;
    }
    client.retry(async || it.check_offset().await).await
}

impl Committer<'_> {
    async fn run_round(&mut self) -> Result<(), Stop> {
        let client = self.client;
        self.check_offset().await?;
        let generation = match self.generation.filter(|_| client.link.chance(95)) {
            Some(generation) => generation,
            None => self.join().await?,
        };
        self.generation = Some(generation);
        let beat = HeartbeatRequest { group: CLASSIC.into(), generation, member: self.member.clone(), instance: None };
        self.check(call!(client, Heartbeat, beat).code)?;
        if client.link.chance(10) && self.commit(generation - 1, 0).await? == Code::NONE {
            return Err(Stop::Broken(format!("a commit from before generation {generation} was accepted")));
        }
        // It works on its records, so a fault is as likely to meet the commit as the other requests.
        client.link.pause(client.link.range(1, 300_000)).await?;
        let offset = client.history().begin_commit(self.index, client.link.now_us());
        let code = self.commit(generation, offset).await?;
        self.check(code)?;
        client.history().committed(self.index, offset);
        Ok(())
    }

    fn check(&mut self, code: Code) -> Result<(), Stop> {
        match code {
            Code::UNKNOWN_MEMBER_ID => self.member.clear(),
            Code::REBALANCE_IN_PROGRESS | Code::ILLEGAL_GENERATION | Code::MEMBER_ID_REQUIRED => {}
            _ => return check(code, "a request of a classic member"),
        }
        self.generation = None;
        Err(Stop::Lost)
    }

    async fn join(&mut self) -> Result<i32, Stop> {
        let request = JoinGroupRequest {
            group: CLASSIC.into(),
            session_ms: 6_000,
            rebalance_ms: 2_000,
            member: self.member.clone(),
            protocol_type: "test".into(),
            protocols: vec![Protocol { name: "fixed".into(), ..Protocol::default() }],
            ..Default::default()
        };
        let joined = call!(self.client, JoinGroup, request);
        if joined.code == Code::MEMBER_ID_REQUIRED {
            self.member = joined.member;
        }
        self.check(joined.code)?;
        let (generation, member) = (joined.generation, self.member.clone());
        let assignments = joined.members.into_iter().map(|it| (it.member.clone(), it.member.into())).collect();
        let request = SyncGroupRequest { group: CLASSIC.into(), generation, member, assignments, ..Default::default() };
        let synced = call!(self.client, SyncGroup, request);
        self.check(synced.code)?;
        if synced.assignment != self.member {
            return Err(Stop::Broken(format!("{} got the assignment {:?}", self.member, synced.assignment)));
        }
        Ok(generation)
    }

    async fn commit(&self, generation: i32, offset: i64) -> Result<Code, Stop> {
        let topics = only(LOG, ToCommit { index: self.index, offset, ..ToCommit::default() });
        let request = OffsetCommitRequest {
            group: CLASSIC.into(),
            generation,
            member: self.member.clone(),
            topics,
            ..Default::default()
        };
        let header = self.client.send(&Request::OffsetCommit(request));
        match self.client.response_within(&header, COMMIT_TIMEOUT_US).await? {
            Response::OffsetCommit(response) => Ok(response.topics[0].partitions[0].code),
            other => Err(Stop::Broken(format!("unexpected: {other:?}"))),
        }
    }

    async fn check_offset(&self) -> Result<(), Stop> {
        let groups =
            vec![WantedOffsets { group: CLASSIC.into(), topics: Some(only(LOG, self.index)), ..Default::default() }];
        let response = call!(self.client, OffsetFetch, OffsetFetchRequest { groups, ..Default::default() });
        check(response.groups[0].code, "OffsetFetch")?;
        let committed = &response.groups[0].topics[0].partitions[0];
        check(committed.code, "OffsetFetch")?;
        self.client.history().check_commit(self.index, committed.offset).map_err(Stop::from)
    }
}

/// Joins and leaves a group of KIP-848 again and again. No partition may have two owners.
pub(super) async fn own_partitions(client: &Client) -> Result<(), Violation> {
    let (link, id) = (&client.link, client.link.id());
    let release = || client.history().owners.retain(|_, owner| *owner != id);
    let beat = async |request: &ConsumerGroupHeartbeatRequest| {
        let response = call!(client, ConsumerGroupHeartbeat, request.clone());
        match response.code {
            Code::FENCED_MEMBER_EPOCH | Code::UNKNOWN_MEMBER_ID | Code::GROUP_ID_NOT_FOUND => Ok(None),
            code => check(code, "ConsumerGroupHeartbeat").map(|()| Some(response)),
        }
    };
    while !link.is_draining() {
        let mut request = ConsumerGroupHeartbeatRequest {
            group: "modern".into(),
            member: format!("{id}-{}", link.now_us()),
            rebalance_ms: 300_000,
            topics: Some([LOG.into()].into()),
            owned: Some(Vec::new()),
            ..Default::default()
        };
        while link.chance(90)
            && let Some(response) = client.retry(async || beat(&request).await).await?
        {
            request.epoch = response.epoch;
            if let Some(assignment) = response.assignment.0 {
                release();
                for index in assignment.topics.iter().flat_map(|topic| &topic.partitions) {
                    if let Some(other) = client.history().owners.insert(*index, id) {
                        return Err(Violation(format!("partition {index} was assigned while client {other} owns it")));
                    }
                }
                request.owned = Some(assignment.topics);
            }
            client.pause(400_000).await;
        }
        release();
        request.epoch = -1;
        client.retry(async || beat(&request).await).await?;
        client.pause(2_000_000).await;
    }
    Ok(())
}
