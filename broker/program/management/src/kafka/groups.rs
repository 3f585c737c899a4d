//! Routes that list, describe and delete Kafka's consumer groups.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{Path, State};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{QueueDetail, Vhosts};
use holdfast_kafka::messages::{DeleteGroupsRequest, ListedGroup};
use holdfast_kafka::supported_apis::{Request, Response};
use serde::Serialize;
use serde_json::json;
use tokio::sync::Semaphore;

use super::group_requests::{DEAD, Group, GroupMember, Offsets};
use super::session::{KafkaSession, Subject};
use super::topic_stats::{Lag, TopicStats, positions_in};
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::Fields;
use crate::responses::pagination::{QueryParams, long_list, one};
use crate::{ApiResult, Management, Shared, done};

/// How many groups one request to the coordinator describes.
const DESCRIBED_TOGETHER: usize = 100;
/// Bounds the lists and descriptions in memory. They wait for coordinators, which must not hold up other long lists.
static PERMITS: Semaphore = Semaphore::const_new(4);

struct Row {
    vhost: String,
    listed: ListedGroup,
    members: usize,
    topics: Vec<String>,
    /// `None` if no leader knows an offset of the group.
    lag: Option<Lag>,
}

fn write_row(row: &Row, out: &mut Fields) {
    out.add("vhost", || &row.vhost);
    out.add("name", || &row.listed.group);
    out.add("state", || &row.listed.state);
    out.add("protocol", || &row.listed.kind);
    out.add("members", || row.members);
    out.add("topics", || &row.topics);
    out.add_some("lag", || row.lag.map(|lag| lag.records));
    out.add_some("lag_ms", || row.lag.map(|lag| lag.ms));
}

/// The groups of a virtual host by name, without their lag.
async fn rows_in(management: &Management, caller: &Caller, vhost: &str) -> Result<BTreeMap<String, Row>, Refusal> {
    let mut session = KafkaSession::open_to_describe(management, caller, vhost)?;
    let listed = session.list_groups(vhost).await?;
    let active: Vec<String> = listed.iter().filter(|it| it.state != "Empty").map(|it| it.group.clone()).collect();
    let row = |listed| Row { vhost: vhost.to_owned(), listed, members: 0, topics: Vec::new(), lag: None };
    let mut rows: BTreeMap<String, Row> = listed.into_iter().map(|it| (it.group.clone(), row(it))).collect();
    for names in active.chunks(DESCRIBED_TOGETHER) {
        for Group { name, members, .. } in session.describe_groups(names.iter().cloned().collect()).await? {
            rows.entry(name).and_modify(|row| row.members = members.len());
        }
    }
    Ok(rows)
}

async fn list_groups(management: &Management, caller: &Caller, vhosts: Vhosts, query: &QueryParams) -> ApiResult {
    let _permit = PERMITS.acquire().await;
    let mut by_vhost = BTreeMap::new();
    for vhost in management.ask(manage::VhostsWithGroups { vhosts }).await? {
        by_vhost.insert(vhost.clone(), rows_in(management, caller, &vhost).await?);
    }
    by_vhost.retain(|_, rows| !rows.is_empty());
    let rows = async move {
        let vhosts = Vhosts::Named(by_vhost.keys().cloned().collect());
        let topics = management.ask(manage::Topics { vhosts, name: None }).await?;
        for topic in management.topic_stats(topics).await? {
            for (group, lag) in topic.group_lags() {
                let Some(row) = by_vhost.get_mut(&topic.vhost).and_then(|rows| rows.get_mut(group)) else { continue };
                row.topics.push(topic.name.clone());
                row.lag.get_or_insert_default().include(lag);
            }
        }
        Ok(by_vhost.into_values().flat_map(BTreeMap::into_values).collect())
    };
    long_list(query, rows, write_row).await
}

pub(super) async fn list(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    list_groups(&management, &caller, caller.visible(), &query).await
}

pub(super) async fn list_in(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    list_groups(&management, &caller, caller.sees(&vhost)?, &query).await
}

/// A partition that a group has an offset in, or that is assigned to one of its members.
#[derive(Default, Serialize)]
struct GroupPartition<'a> {
    topic: &'a str,
    partition: i32,
    member_id: Option<&'a str>,
    client_id: Option<&'a str>,
    offset: Option<u64>,
    next_offset: Option<u64>,
    lag: Option<u64>,
    lag_ms: Option<u64>,
}

impl GroupPartition<'_> {
    /// The leader counts records exactly, but from an offset that is a few seconds old. The distance from the present
    /// offset also counts gaps and markers. Neither is too low, so the lower one is shown.
    fn add_lag(&mut self, group: &str, stream: &QueueDetail) {
        let Some(summary) = stream.usage.as_ref().and_then(|usage| usage.stream.as_ref()) else { return };
        self.next_offset = Some(summary.next_offset);
        let Some(offset) = self.offset else { return };
        let reported = positions_in(stream).find(|it| it.group == group && it.consumer.offset <= offset);
        let counted = reported.as_ref().map_or(summary.messages, |it| it.consumer.lag);
        let lag = counted.min(summary.next_offset.saturating_sub(offset));
        (self.lag, self.lag_ms) = (Some(lag), if lag == 0 { Some(0) } else { reported.map(|it| it.lag_ms) });
    }
}

fn partitions_of_group<'a>(group: &'a Group, offsets: &Offsets, topics: &'a [TopicStats]) -> Vec<GroupPartition<'a>> {
    let mut rows = Vec::new();
    for topic in topics {
        let owned = |member: &'a GroupMember| {
            member.assignment.get(&topic.name).into_iter().flatten().map(move |index| (*index, member))
        };
        let owners: BTreeMap<i32, &GroupMember> = group.members.iter().flat_map(owned).collect();
        for (partition, stream) in (0..).zip(&topic.partitions) {
            let (owner, offset) =
                (owners.get(&partition), offsets.get(&topic.name).and_then(|it| it.get(&partition)).copied());
            let Some(stream) = stream.as_ref().filter(|_| owner.is_some() || offset.is_some()) else { continue };
            let (member_id, client_id) = owner.map(|it| (it.id.as_str(), it.client_id.as_str())).unzip();
            let mut row =
                GroupPartition { topic: &topic.name, partition, member_id, client_id, offset, ..Default::default() };
            row.add_lag(&group.name, stream);
            rows.push(row);
        }
    }
    rows
}

pub(super) async fn describe(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    let vhosts = caller.sees(&vhost)?;
    // Asking for a group would create the virtual host's coordinator, which a `GET` must not.
    if management.ask(manage::VhostsWithGroups { vhosts: vhosts.clone() }).await?.is_empty() {
        return Err(Subject::Group(&name).missing());
    }
    let _permit = PERMITS.acquire().await;
    let mut session = KafkaSession::open_to_describe(&management, &caller, &vhost)?;
    let group = session.describe_group(&name).await?;
    if group.state == DEAD {
        return Err(Subject::Group(&name).missing());
    }
    let offsets = session.committed(&name, None).await?;
    let used: BTreeSet<&String> =
        group.members.iter().flat_map(|it| it.assignment.keys()).chain(offsets.keys()).collect();
    let mut topics = management.ask(manage::Topics { vhosts, name: None }).await?;
    topics.retain(|topic| used.contains(&topic.name));
    let topics = management.topic_stats(topics).await?;
    let partitions = partitions_of_group(&group, &offsets, &topics);
    // It is unknown if that of one partition is.
    let lag: Option<u64> = partitions.iter().filter(|it| it.offset.is_some()).map(|it| it.lag).sum();
    let json = json!({
        "vhost": vhost,
        "name": name,
        "state": group.state,
        "protocol": group.protocol,
        "assignor": group.assignor,
        "members": group.members.len(),
        "topics": topics.iter().map(|topic| &topic.name).collect::<Vec<_>>(),
        "lag": lag.filter(|_| !offsets.is_empty()),
        "lag_ms": partitions.iter().filter_map(|it| it.lag_ms).max(),
        "member_details": group.members,
        "partition_details": partitions,
    });
    one(json, &query)
}

pub(super) async fn delete(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
) -> ApiResult {
    let mut session = KafkaSession::open(&management, &caller, &vhost)?;
    let request = Request::DeleteGroups(DeleteGroupsRequest { groups: [name.clone()].into() });
    let Response::DeleteGroups(response) = session.call_coordinator(request).await? else {
        return Err(Refusal::unexpected_reply());
    };
    Subject::Group(&name).check(*response.groups.get(&name).ok_or_else(Refusal::unexpected_reply)?)?;
    done()
}
