//! Routes that list, declare, delete and rebalance queues. Any member can be asked: the counts come from the leader of
//! each queue.

use std::collections::BTreeSet;
use std::ops::Add;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use holdfast_amqp_codec::Method;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{
    AdminAction, Growth, KnownMember, LeaderQueueStats, PathEnd, QueueAction, QueueDetail, QueueName, QueueUsage, Rate,
    VhostTotals, Vhosts, request_reply_pairs,
};
use holdfast_machines::field_table::Value;
use holdfast_machines::meta::QueueType;
use holdfast_server::threads::runtimes::long_work;
use serde_json::{Value as Json, json};

use crate::clients::connections::connection_details;
use crate::messages::amqp_session::{AmqpSession, short};
use crate::request_guards::authentication::Caller;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::{Fields, rate_json, whole};
use crate::responses::node_names::NodeNames;
use crate::responses::pagination::{Listing, QueryParams, flag, long_list, long_list_permit, needs, one};
use crate::streams::list_streams_and_consumers::write_stream;
use crate::{ApiResult, Management, Shared, done, parse, put};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/queues", get(queues))
        .route("/queues/detailed", get(queues))
        .route("/queues/{vhost}", get(queues_in))
        .route("/queues/{vhost}/{name}", get(queue).put(put_queue).delete(delete_queue))
        .route("/queues/{vhost}/{name}/actions", post(act))
        .route("/rebalance/queues", post(rebalance))
}

impl Management {
    pub(crate) async fn queues(
        &self,
        vhosts: Vhosts,
        name: Option<String>,
        counted: bool,
    ) -> Result<Vec<QueueDetail>, Refusal> {
        self.ask(manage::Queues { vhosts, name, counted }).await
    }

    /// The number of queues in each virtual host, and the sums of their counts unless the query leaves out statistics.
    pub(crate) async fn vhost_totals(&self, vhosts: Vhosts, query: &QueryParams) -> Result<Vec<VhostTotals>, Refusal> {
        self.ask(manage::Totals { vhosts, counted: with_totals(query) }).await
    }

    pub(crate) async fn members(&self) -> Result<Vec<KnownMember>, Refusal> {
        self.ask(request_reply_pairs::Members {}).await
    }

    /// The names of the members that can be reached.
    pub(crate) async fn reachable_members(&self) -> Result<BTreeSet<String>, Refusal> {
        let members = self.members().await?.into_iter();
        Ok(members.filter(|member| member.live).map(|member| member.name).collect())
    }

    async fn list_queues(&self, vhosts: Vhosts, names: NodeNames, query: &QueryParams) -> ApiResult {
        let (counted, listing, live) = (with_totals(query), Listing::of(&query.0)?, self.reachable_members().await?);
        let write = |queue: &QueueDetail, out: &mut Fields| write_queue(queue, &live, names, counted, out);
        if !listing.is_page_by(&NAMING) {
            let queues = async { Ok(listed(self.queues(vhosts, None, counted).await?, query)) };
            return long_list(query, queues, write).await;
        }
        // The names decide which queues are on the page, so nobody needs to describe or count the others.
        let (queues, counts) = {
            let _permit = long_list_permit().await;
            let mut all = self.ask(manage::QueueNames { vhosts }).await?;
            all.retain(|it| !(it.is_kafka_partition && flag(query, WITHOUT_PARTITIONS)));
            let chosen = long_work(|| listing.choose(&all, write_name)).await?;
            (chosen.items.iter().map(|it| it.queue).collect(), chosen.counts)
        };
        let page = self.ask(manage::SomeQueues { queues, counted }).await?;
        long_work(|| listing.respond_with(counts, page.iter().collect(), write)).await
    }

    async fn has_queue(&self, caller: &Caller, vhost: &str, name: &str) -> Result<bool, Refusal> {
        Ok(!self.queues(caller.sees(vhost)?, Some(name.to_owned()), false).await?.is_empty())
    }
}

/// The console shows the partitions of Kafka topics only with their topics.
const WITHOUT_PARTITIONS: &str = "without_kafka_partitions";

/// Removes the queues that the query hides.
pub(crate) fn listed(mut queues: Vec<QueueDetail>, query: &QueryParams) -> Vec<QueueDetail> {
    if flag(query, WITHOUT_PARTITIONS) {
        queues.retain(|queue| queue.info.kafka_topic().is_none());
    }
    queues
}

fn with_totals(query: &QueryParams) -> bool {
    !flag(query, "disable_stats") || flag(query, "enable_queue_totals")
}

/// The fields that [`write_name`] writes.
const NAMING: [&str; 4] = ["vhost", "name", "policy", "operator_policy"];

fn write_name(queue: &QueueName, out: &mut Fields) {
    out.add("vhost", || &queue.vhost);
    out.add("name", || &queue.name);
    out.add_some("policy", || queue.policy.as_ref());
    out.add_some("operator_policy", || queue.operator_policy.as_ref());
}

/// A queue without a leader that answers is `down`. If the leader is only slow, the queue is `running`, and its last
/// known counts are shown with `stale_since_ms`. Fields that are null are left out, since some tools cannot read them.
pub(crate) fn write_queue(
    queue: &QueueDetail,
    live: &BTreeSet<String>,
    names: NodeNames,
    counted: bool,
    out: &mut Fields,
) {
    let QueueDetail { info, report, stats: reported, usage, stale_since_ms, is_late, .. } = queue;
    let members = || {
        let mut members: Vec<&String> = report.replicas.iter().map(|replica| &replica.name).collect();
        if members.is_empty() {
            members.extend(&report.leader);
        }
        members.sort();
        members
    };
    let policy = report.policy.as_ref();
    out.add("name", || &info.name);
    out.add("vhost", || &info.vhost);
    out.add("durable", || info.durable);
    out.add("auto_delete", || info.auto_delete);
    out.add("exclusive", || info.exclusive.is_some());
    out.add("internal", || false);
    out.add("internal_owner", || false);
    out.add_json("arguments", || amqp_table_json::to_json(&info.arguments));
    out.add("type", || QueueType::of(&info.arguments).name());
    out.add_some("node", || report.leader.as_ref().map(|name| names.of(name)));
    out.add_some("leader", || report.leader.as_ref().map(|name| names.of(name)));
    out.add("members", || members().into_iter().map(|name| names.of(name)).collect::<Vec<_>>());
    out.add("online", || {
        members().into_iter().filter(|name| live.contains(*name)).map(|name| names.of(name)).collect::<Vec<_>>()
    });
    out.add("state", || {
        let leads = report.leader.as_ref().is_some_and(|leader| live.contains(leader));
        let answers = !counted || *is_late || reported.is_some() && stale_since_ms.is_none();
        if leads && answers { "running" } else { "down" }
    });
    out.add_some("stale_since_ms", || *stale_since_ms);
    out.add_some("policy", || policy?.user.as_ref());
    out.add_some("operator_policy", || policy?.operator.as_ref());
    out.add_json("effective_policy_definition", || {
        policy.map_or_else(|| json!({}), |it| amqp_table_json::to_json(&it.definition))
    });
    out.add_json("delivery_limit", || delivery_limit(queue));
    if let Some(reported) = reported {
        write_lengths(reported, out);
        write_storage(reported, report.group.is_some(), out);
        out.add_some("messages_dlx", || reported.dead_letters);
        out.add("message_bytes", || reported.ready_bytes + reported.unacked_bytes);
        out.add("message_bytes_ready", || reported.ready_bytes);
        out.add("message_bytes_unacknowledged", || reported.unacked_bytes);
        out.add("consumers", || reported.consumers);
        out.add_json("message_stats", || stats_json([reported].into_iter()));
        out.add_some("oldest_message_age_ms", || reported.oldest_age_ms.filter(|_| reported.ready > 0));
    }
    if let Some(usage) = usage {
        out.add_some("memory", || usage.memory_bytes);
        out.add("paused", || usage.paused_for_ms.is_some());
        out.add_some("paused_for_ms", || usage.paused_for_ms);
        out.add_some("delivery_rate_limit", || usage.delivery_rate.map(|rate| rate.per_second));
        out.add_some("job_id", || usage.job.map(|job| job.id.to_string()));
        out.add_some("job_state", || usage.job.map(|job| job.state.name()));
        out.add("consumer_capacity", || usage.capacity());
        out.add("consumer_utilisation", || usage.capacity());
        out.add_some("head_message_timestamp", || usage.head_timestamp.flatten());
        out.add_some("single_active_consumer_tag", || usage.single_active_tag.as_ref());
        out.add_some("exclusive_consumer_tag", || usage.exclusive_tag.as_ref());
    }
    write_stream(queue, out);
    out.add_some("group", || report.group.map(|group| group.0));
    out.add_json("copies", || {
        let copies = report.replicas.iter();
        copies
            .map(|it| json!({ "name": it.name, "voter": it.voter, "synchronised": it.synchronised }))
            .collect::<Json>()
    });
    out.add("copies_wanted", || report.replicas_wanted);
    out.add("moving_to", || &report.moving_to);
}

/// The smaller limit of a quorum queue's argument and policy. A negative one is `unlimited`.
///
/// `None` if neither is set. NServiceBus would replace `unlimited` with a policy, and refuses that before RabbitMQ 4.
fn delivery_limit(QueueDetail { info, report, .. }: &QueueDetail) -> Option<Json> {
    let of_policy = report.policy.as_ref().and_then(|policy| policy.definition.get("delivery-limit"));
    let set =
        || [info.arguments.get("x-delivery-limit"), of_policy].into_iter().flatten().filter_map(Value::as_integer);
    let shown = set().filter(|limit| *limit >= 0).min().map_or_else(|| json!("unlimited"), |limit| json!(limit));
    (QueueType::of(&info.arguments) == QueueType::Quorum && set().next().is_some()).then_some(shown)
}

/// A replicated queue keeps all its messages on the disk, and any other keeps them in memory.
fn write_storage(reported: &LeaderQueueStats, is_replicated: bool, out: &mut Fields) {
    let on_disk = |count: u64| if is_replicated { count } else { 0 };
    let in_memory = |count: u64| if is_replicated { 0 } else { count };
    let bytes = reported.ready_bytes + reported.unacked_bytes;
    out.add("messages_persistent", || on_disk(reported.messages()));
    out.add("message_bytes_persistent", || on_disk(bytes));
    out.add("messages_ram", || in_memory(reported.messages()));
    out.add("messages_ready_ram", || in_memory(reported.ready));
    out.add("messages_unacknowledged_ram", || in_memory(reported.unacked));
    out.add("message_bytes_ram", || in_memory(bytes));
    out.add("messages_paged_out", || 0);
    out.add("message_bytes_paged_out", || 0);
}

/// For one queue, RabbitMQ has these fields even if they are null.
fn write_nulls(usage: &QueueUsage, out: &mut Fields) {
    out.add_some("head_message_timestamp", || usage.head_timestamp);
    out.add("single_active_consumer_tag", || &usage.single_active_tag);
    out.add("exclusive_consumer_tag", || &usage.exclusive_tag);
}

/// The numbers of messages in one queue or several, and by how many they grow each second.
pub(crate) fn write_lengths(reported: &LeaderQueueStats, out: &mut Fields) {
    out.add("messages", || reported.messages());
    out.add("messages_ready", || reported.ready);
    out.add("messages_unacknowledged", || reported.unacked);
    if let Some(Growth { ready, unacked }) = reported.growth {
        out.add_json("messages_details", || rate_json((ready + unacked) as f64));
        out.add_json("messages_ready_details", || rate_json(ready as f64));
        out.add_json("messages_unacknowledged_details", || rate_json(unacked as f64));
    }
}

/// RabbitMQ's rates and totals of these queues together.
pub(crate) fn stats_json<'a>(queues: impl Iterator<Item = &'a LeaderQueueStats> + Clone) -> Json {
    let sum = |of: fn(&LeaderQueueStats) -> Rate| queues.clone().map(of).fold(Rate::default(), Rate::add);
    let (published, delivered) = (sum(|it| it.published), sum(|it| it.delivered));
    rates_json([
        ("publish", published),
        ("deliver_get", delivered),
        ("deliver", delivered),
        ("redeliver", sum(|it| it.redelivered)),
        ("ack", sum(|it| it.acknowledged)),
    ])
}

/// Each total under its name, and its rate under `NAME_details`.
pub(crate) fn rates_json<const N: usize>(stats: [(&str, Rate); N]) -> Json {
    whole(|out| stats.into_iter().for_each(|(name, rate)| out.add_rate(name, rate)))
}

async fn queues(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    management.list_queues(caller.visible(), caller.node_names(), &query).await
}

async fn queues_in(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    management.list_queues(caller.sees(&vhost)?, caller.node_names(), &query).await
}

async fn queue(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    let found = management.queues(caller.sees(&vhost)?, Some(name.clone()), true).await?;
    let live = management.reachable_members().await?;
    let found = found.first().ok_or_else(Refusal::missing)?;
    let mut json = whole(|out| {
        ["policy", "operator_policy"].into_iter().for_each(|name| out.add(name, || Json::Null));
        write_queue(found, &live, caller.node_names(), true, out);
        found.usage.iter().for_each(|usage| write_nulls(usage, out));
    });
    if let Some(reported) = &found.stats {
        let mut stats = json["message_stats"].take();
        management.add_history(&query, Some((vhost.clone(), name.clone())), reported, &mut json, &mut stats).await?;
        json["message_stats"] = stats;
    }
    if let Some(owner) = found.info.exclusive.filter(|_| needs(&query, &["owner_pid_details"])) {
        let session = management.ask(manage::Sessions { sessions: [owner].into() }).await?.remove(&owner);
        if let Some(session) = session.filter(|it| caller.is_monitor() || it.user == caller.identity.name) {
            json["owner_pid_details"] = connection_details(&session.member, &session.peer);
        }
    }
    let consumers = async {
        match found.stats.filter(|_| found.stale_since_ms.is_none()) {
            _ if !needs(&query, &["consumer_details"]) => Ok(Vec::new()),
            Some(reported) if reported.consumers == 0 => Ok(Vec::new()),
            _ => management.consumers_of(&caller, &vhost, &name).await,
        }
    };
    let end = PathEnd::Queue { vhost: vhost.clone(), name: name.clone() };
    let paths = management.paths(&caller, &query, &["incoming", "publishers", "deliveries"], end);
    let (consumers, paths) = tokio::try_join!(consumers, paths)?;
    json["consumer_details"] = Json::Array(consumers);
    if let Some(paths) = paths {
        paths.add_to_queue(&mut json);
        if caller.behaviour.counts_publishers_of_queues {
            json["publishers"] = json!(json["publishers"].as_array().map(Vec::len));
        }
    }
    one(json, &query)
}

async fn put_queue(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    let was_there = management.has_queue(&caller, &vhost, &name).await?;
    let body: Json = parse(&body)?;
    let declare = Method::QueueDeclare {
        queue: short(&name)?,
        passive: false,
        durable: amqp_table_json::boolean(&body, "durable")?,
        exclusive: false,
        auto_delete: amqp_table_json::boolean(&body, "auto_delete")?,
        no_wait: false,
        arguments: amqp_table_json::to_wire(&amqp_table_json::from_json(&body["arguments"])?)?,
    };
    AmqpSession::call_once(&management, &caller, &vhost, declare).await?;
    put(was_there)
}

async fn delete_queue(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    if !management.has_queue(&caller, &vhost, &name).await? {
        return Err(Refusal::missing());
    }
    let (if_unused, if_empty) = (flag(&query, "if-unused"), flag(&query, "if-empty"));
    AmqpSession::call_once(
        &management,
        &caller,
        &vhost,
        Method::QueueDelete { queue: short(&name)?, if_unused, if_empty, no_wait: false },
    )
    .await?;
    done()
}

async fn act(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.need_administrator()?;
    caller.sees(&vhost)?;
    let body: Json = parse(&body)?;
    let action = match body["action"].as_str() {
        Some("sync") => QueueAction::Sync,
        Some("cancel_sync") => QueueAction::CancelSync,
        _ => return Err(Refusal::bad(format!("the actions are sync and cancel_sync, not {}", body["action"]))),
    };
    management.ask(AdminAction::QueueAction { vhost, name, action }).await?;
    done()
}

/// Does nothing, since the cluster always spreads leaders and replicas evenly by itself.
async fn rebalance(caller: Caller) -> ApiResult {
    caller.need_administrator()?;
    done()
}
