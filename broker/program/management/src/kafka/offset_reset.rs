//! The route that resets the offsets of a consumer group, or previews that.
//!
//! As with `kafka-consumer-groups`, the group must have no members, and an offset outside a partition becomes the
//! nearest one inside.

use std::collections::{BTreeMap, BTreeSet};

use axum::Extension;
use axum::body::Bytes;
use axum::extract::{Path, State};
use holdfast_kafka::Code;
use holdfast_kafka::messages::{OfTopic, OffsetCommitRequest, ToCommit};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_server::monitoring::http_request_audit::AuditedRequest;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::group_requests::{DEAD, Offsets};
use super::positions::{Position, Timestamp};
use super::session::{Isolation, KafkaSession, Subject};
use super::topic_stats::partitions_of;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Shared, json as answer, parse};

/// An audit record names at most this many partitions.
const MAX_AUDITED: usize = 20;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Reset {
    /// Without it, all topics in which the group has offsets.
    topic: Option<String>,
    partitions: Option<BTreeSet<i32>>,
    to: Option<Position>,
    to_ms: Option<Timestamp>,
    shift_by: Option<i64>,
    /// Applies exactly what a preview has shown.
    offsets: Option<Offsets>,
    dry_run: bool,
}

#[derive(Clone, Copy)]
enum Target<'a> {
    Position(Position),
    Time(Timestamp),
    Shift(i64),
    Exact(&'a Offsets),
}

#[derive(Serialize)]
struct Change<'a> {
    topic: &'a str,
    partition: i32,
    offset: Option<u64>,
    new_offset: u64,
    first_offset: u64,
    next_offset: u64,
}

impl Reset {
    fn target(&self) -> Result<Target<'_>, Refusal> {
        if self.partitions.is_some() && self.topic.is_none() {
            return Err(Refusal::bad("to choose partitions, name their topic"));
        }
        match (self.to, self.to_ms, self.shift_by, &self.offsets) {
            (Some(position), None, None, None) => Ok(Target::Position(position)),
            (None, Some(time), None, None) => Ok(Target::Time(time)),
            (None, None, Some(distance), None) => Ok(Target::Shift(distance)),
            (None, None, None, Some(offsets)) if self.topic.is_none() => Ok(Target::Exact(offsets)),
            _ => Err(Refusal::bad("give one of `to`, `to_ms` and `shift_by`, or `offsets` without `topic`")),
        }
    }

    /// The topics to reset, each with its partitions unless all are meant.
    async fn scope(
        &self,
        session: &mut KafkaSession,
        group: &str,
    ) -> Result<BTreeMap<String, Option<BTreeSet<i32>>>, Refusal> {
        Ok(match (&self.offsets, &self.topic) {
            (Some(offsets), _) => {
                offsets.iter().map(|(topic, of)| (topic.clone(), Some(of.keys().copied().collect()))).collect()
            }
            (None, Some(topic)) => [(topic.clone(), self.partitions.clone())].into(),
            (None, None) => session.committed(group, None).await?.into_keys().map(|topic| (topic, None)).collect(),
        })
    }
}

/// Checks all permissions and finds all offsets, before anything changes.
async fn plan<'a>(
    session: &mut KafkaSession,
    group: &str,
    topics: &'a [OfTopic<i32>],
    target: Target<'_>,
) -> Result<Vec<Change<'a>>, Refusal> {
    let committed = session.committed(group, Some(topics.to_vec())).await?;
    let mut changes = Vec::new();
    for OfTopic { name: topic, partitions } in topics {
        let ranges = session.ranges(topic, partitions, Isolation::Uncommitted).await?;
        let found = match target {
            Target::Time(Timestamp(ms)) => session.offsets_at(topic, partitions, ms, Isolation::Uncommitted).await?,
            Target::Exact(offsets) => offsets.get(topic).cloned().unwrap_or_default(),
            Target::Position(_) | Target::Shift(_) => BTreeMap::new(),
        };
        for range in ranges {
            let (partition, offset) =
                (range.partition, committed.get(topic).and_then(|it| it.get(&range.partition)).copied());
            let new_offset = match (target, offset) {
                (Target::Position(position), _) => range.resolve(position),
                (Target::Time(_) | Target::Exact(_), _) => {
                    found.get(&partition).map_or(range.end, |it| range.nearest(*it))
                }
                (Target::Shift(distance), Some(offset)) => range.nearest(offset.saturating_add_signed(distance)),
                (Target::Shift(_), None) => continue,
            };
            changes.push(Change {
                topic,
                partition,
                offset,
                new_offset,
                first_offset: range.start,
                next_offset: range.end,
            });
        }
    }
    Ok(changes)
}

/// The coordinator itself rejects this if the group has a member, so one that joins after the preview is safe.
async fn commit(session: &mut KafkaSession, group: &str, changes: &[Change<'_>]) -> Result<(), Refusal> {
    let to_commit =
        |it: &Change<'_>| ToCommit { index: it.partition, offset: it.new_offset as i64, ..Default::default() };
    let topics = changes
        .chunk_by(|one, other| one.topic == other.topic)
        .map(|changes| OfTopic {
            name: changes[0].topic.to_owned(),
            partitions: changes.iter().map(to_commit).collect(),
        })
        .collect();
    let request = Request::OffsetCommit(OffsetCommitRequest { group: group.to_owned(), topics, ..Default::default() });
    let Response::OffsetCommit(response) = session.call_coordinator(request).await? else {
        return Err(Refusal::unexpected_reply());
    };
    let stored = response.topics.iter().flat_map(|it| &it.partitions).filter(|it| it.code == Code::NONE).count();
    for OfTopic { name, partitions } in &response.topics {
        for result in partitions {
            let subject = match result.code {
                Code::UNKNOWN_TOPIC_OR_PARTITION | Code::TOPIC_AUTHORIZATION_FAILED => {
                    Subject::Partition(name, result.index)
                }
                _ => Subject::Group(group),
            };
            subject.check(result.code).map_err(|refusal| match stored {
                0 => refusal,
                _ => {
                    Refusal::bad(format!("only {stored} of {} offsets were reset: {}", changes.len(), refusal.reason()))
                }
            })?;
        }
    }
    Ok(())
}

/// With the former offsets, a mistaken reset can be undone.
fn audit_detail(changes: &[Change<'_>]) -> Vec<String> {
    let named = changes.iter().take(MAX_AUDITED).map(|Change { topic, partition, offset, new_offset, .. }| {
        format!("{topic}:{partition} {} -> {new_offset}", offset.map_or("none".to_owned(), |it| it.to_string()))
    });
    named.chain((changes.len() > MAX_AUDITED).then(|| format!("{} more", changes.len() - MAX_AUDITED))).collect()
}

pub(super) async fn reset(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    audit: Option<Extension<AuditedRequest>>,
    body: Bytes,
) -> ApiResult {
    let mut session = KafkaSession::open(&management, &caller, &vhost)?;
    let reset: Reset = parse(&body)?;
    let (target, group) = (reset.target()?, session.describe_group(&name).await?);
    let mut topics = Vec::new();
    for (name, wanted) in reset.scope(&mut session, &name).await? {
        let partitions = partitions_of(&management.topic(&vhost, &name).await?, wanted.as_ref())?;
        topics.push(OfTopic { name, partitions });
    }
    let changes = plan(&mut session, &name, &topics, target).await?;
    if changes.is_empty() {
        return Err(match group.state == DEAD {
            true => Subject::Group(&name).missing(),
            false => {
                Refusal::bad(format!("group '{name}' has no offsets there: name a topic, and a position or a time"))
            }
        });
    }
    if let Some(Extension(audit)) = audit {
        audit.concerns(&if reset.dry_run { vec!["dry run".to_owned()] } else { audit_detail(&changes) });
    }
    if !reset.dry_run {
        commit(&mut session, &name, &changes).await?;
    }
    answer(
        json!({ "dry_run": reset.dry_run, "state": group.state, "members": group.members.len(), "partitions": changes }),
    )
}
