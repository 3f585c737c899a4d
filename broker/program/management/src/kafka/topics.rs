//! Routes that list, describe and delete Kafka topics. As with queues, who sees a virtual host sees their stats.

use std::collections::BTreeSet;

use axum::extract::{Path, State};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{PathEnd, QueueDetail, TopicLayout, Vhosts};
use holdfast_kafka::Failure;
use holdfast_kafka::messages::{DeleteTopicsRequest, OldTopic};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_server::threads::runtimes::long_work;
use serde_json::json;

use super::hidden_groups::HiddenGroups;
use super::session::{CHANGE_TIMEOUT_MS, KafkaSession, Subject};
use super::topic_stats::TopicStats;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::{Fields, part, whole};
use crate::responses::pagination::{Listing, QueryParams, long_list_permit, one};
use crate::topology::queues::{stats_json, write_queue};
use crate::{ApiResult, Management, Shared, done};

/// What a partition shows of its stream.
const PARTITION_FIELDS: &[&str] = &[
    "partition",
    "name",
    "kafka_topic",
    "state",
    "stale_since_ms",
    "leader",
    "members",
    "online",
    "copies",
    "messages",
    "messages_ready",
    "message_bytes",
    "message_stats",
    "first_offset",
    "next_offset",
];

fn write_name(topic: &TopicLayout, out: &mut Fields) {
    out.add("vhost", || &topic.vhost);
    out.add("name", || &topic.name);
}

fn write_topic(topic: &TopicStats, live: &BTreeSet<String>, out: &mut Fields) {
    let is_running = |it: &&QueueDetail| {
        it.report.leader.as_ref().is_some_and(|leader| live.contains(leader))
            && (it.is_late || it.stats.is_some() && it.stale_since_ms.is_none())
    };
    let lacks_replica = |it: &&QueueDetail| it.report.replicas.iter().any(|replica| !live.contains(&replica.name));
    out.add("vhost", || &topic.vhost);
    out.add("name", || &topic.name);
    out.add("partitions", || topic.partitions.len());
    out.add("offline_partitions", || topic.partitions.len() - topic.streams().filter(is_running).count());
    out.add("under_replicated_partitions", || topic.streams().filter(lacks_replica).count());
    out.add_some("stale_since_ms", || topic.streams().filter_map(|it| it.stale_since_ms).min());
    if let Some(first) = topic.streams().next() {
        out.add("replicas", || first.report.replicas.len());
        out.add("compacted", || first.topic_settings.compacts());
        out.add_some("max_age_ms", || first.stream_rules?.max_age_ms);
        out.add_some("max_length_bytes", || first.stream_rules?.max_bytes);
    }
    // A sum that lacks a partition would look like lost records.
    if topic.streams().all(|it| it.stats.is_some()) {
        let stats = || topic.streams().filter_map(|it| it.stats.as_ref());
        out.add("messages", || stats().map(|it| it.messages()).sum::<u64>());
        out.add("message_bytes", || stats().map(|it| it.ready_bytes + it.unacked_bytes).sum::<u64>());
        out.add_json("message_stats", || stats_json(stats()));
        out.add("groups", || topic.group_lags().len());
        out.add_some("max_lag", || topic.group_lags().values().map(|lag| lag.records).max());
    }
}

async fn list_topics(management: &Management, vhosts: Vhosts, query: &QueryParams) -> ApiResult {
    let (listing, live) = (Listing::of(&query.0)?, management.reachable_members().await?);
    let write = |topic: &TopicStats, out: &mut Fields| write_topic(topic, &live, out);
    let _permit = long_list_permit().await;
    let all = management.ask(manage::Topics { vhosts, name: None }).await?;
    if !listing.is_page_by(&["vhost", "name"]) {
        let all = management.topic_stats(all).await?;
        return long_work(|| listing.respond(&all, write)).await;
    }
    // The names decide which topics are on the page, so nobody needs to count the others.
    let chosen = long_work(|| listing.choose(&all, write_name)).await?;
    let page = management.topic_stats(chosen.items.into_iter().cloned().collect()).await?;
    long_work(|| listing.respond_with(chosen.counts, page.iter().collect(), write)).await
}

pub(super) async fn list(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    list_topics(&management, caller.visible(), &query).await
}

pub(super) async fn list_in(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    list_topics(&management, caller.sees(&vhost)?, &query).await
}

pub(super) async fn describe(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    let (layout, live) = (management.topic(&vhost, &name).await?, management.reachable_members().await?);
    let topic = management.topic_stats(vec![layout]).await?.pop().ok_or_else(Refusal::unexpected_reply)?;
    let mut json = whole(|out| write_topic(&topic, &live, out));
    let partition = |(index, stream): (usize, &Option<QueueDetail>)| {
        part(Some(PARTITION_FIELDS), |out| {
            match stream {
                Some(stream) => write_queue(stream, &live, caller.node_names(), true, out),
                None => out.add("state", || "deleted"),
            }
            out.add("partition", || index);
        })
    };
    json["partition_details"] = topic.partitions.iter().enumerate().map(partition).collect();
    let hidden = HiddenGroups::among(&Vec::from_iter(topic.streams()), &management, &caller).await?;
    json["group_details"] = topic
        .group_lags()
        .iter()
        .filter(|(name, _)| !hidden.has_group(&vhost, name))
        .map(|(name, lag)| json!({ "name": name, "lag": lag.records, "lag_ms": lag.ms, "active": lag.has_members }))
        .collect();
    let is_plain_stream = topic.streams().all(|stream| stream.info.name == name);
    let end = if is_plain_stream { PathEnd::Queue { vhost, name } } else { PathEnd::Exchange { vhost, name } };
    if let Some(paths) = management.paths(&caller, &query, &["publishers", "deliveries"], end).await? {
        paths.add_to_topic(&mut json);
    }
    one(json, &query)
}

pub(super) async fn delete(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
) -> ApiResult {
    let mut session = KafkaSession::open(&management, &caller, &vhost)?;
    let topics = vec![OldTopic { name: Some(name.clone()), id: 0 }];
    let request = DeleteTopicsRequest { topics, timeout_ms: CHANGE_TIMEOUT_MS, ..Default::default() };
    let Response::DeleteTopics(mut response) = session.call(&Request::DeleteTopics(request)).await? else {
        return Err(Refusal::unexpected_reply());
    };
    let deleted = response.topics.pop().ok_or_else(Refusal::unexpected_reply)?;
    Subject::Topic(&name).check(Failure { code: deleted.code, text: deleted.text })?;
    done()
}
