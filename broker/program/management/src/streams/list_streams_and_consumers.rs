//! Routes that list streams and their named consumers.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{NamedConsumer, QueueDetail, Vhosts};

use crate::kafka::hidden_groups::HiddenGroups;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::Fields;
use crate::responses::node_names::NodeNames;
use crate::responses::pagination::{QueryParams, list, long_list};
use crate::topology::queues::{listed, write_queue};
use crate::{ApiResult, Management, Shared};

pub(crate) fn router() -> Router<Arc<Management>> {
    let mut router = Router::new();
    for kind in ["connections", "consumers", "publishers"] {
        let path = format!("/stream/{kind}");
        router = router.route(&path, get(no_clients)).route(&format!("{path}/{{vhost}}"), get(no_clients_in));
    }
    router
        .route("/stream/publishers/{vhost}/{name}", get(no_clients))
        .route("/holdfast/streams", get(streams))
        .route("/holdfast/streams/{vhost}", get(streams_in))
        .route("/holdfast/streams/{vhost}/{name}/consumers", get(consumers_of))
        .route("/holdfast/stream-consumers", get(consumers))
        .route("/holdfast/stream-consumers/{vhost}", get(consumers_in))
}

/// Adds the fields that a queue has only if it is a stream.
pub(crate) fn write_stream(queue: &QueueDetail, out: &mut Fields) {
    if let Some(rules) = queue.stream_rules {
        out.add_some("max_age_ms", || rules.max_age_ms);
        out.add_some("max_length_bytes", || rules.max_bytes);
        out.add("unlimited", || {
            rules.max_age_ms.is_none() && rules.max_bytes.is_none() && !queue.topic_settings.compacts()
        });
        out.add_some(super::topic_config::FIELD, || {
            Some(&queue.topic_settings.values).filter(|values| !values.is_empty())
        });
        let is_for_kafka = queue.info.kafka_topic().is_some() || queue.info.shown_replicas() > 1;
        out.add_some("kafka_replicas", || is_for_kafka.then(|| queue.info.shown_replicas()));
        out.add_some("kafka_topic", || queue.info.kafka_topic());
        out.add_some("partition", || rules.partition);
    }
    let Some((usage, stream)) = queue.usage.as_ref().and_then(|it| Some((it, it.stream.as_ref()?))) else { return };
    out.add("first_offset", || stream.first_offset);
    out.add("next_offset", || stream.next_offset);
    out.add_some("first_arrival_ms", || stream.oldest_ms);
    out.add_some("last_arrival_ms", || stream.newest_ms);
    out.add("named_consumers", || stream.consumers.len());
    out.add_some("max_lag", || stream.consumers.iter().map(|consumer| consumer.lag).max());
    out.add_some("max_lag_ms", || usage.lags_ms.iter().max());
}

/// A row of the list of named consumers.
struct Row {
    vhost: String,
    stream: String,
    consumer: NamedConsumer,
    lag_ms: u64,
    stale_since_ms: Option<u64>,
}

fn write_row(row: &Row, out: &mut Fields) {
    out.add("vhost", || &row.vhost);
    out.add("stream", || &row.stream);
    out.add("name", || &row.consumer.name);
    out.add("offset", || row.consumer.offset);
    out.add("lag", || row.consumer.lag);
    out.add("lag_ms", || row.lag_ms);
    out.add("active", || row.consumer.active.is_some());
    out.add("waiting", || row.consumer.waiting);
    out.add_some("stale_since_ms", || row.stale_since_ms);
}

fn rows_of(stream: &QueueDetail) -> impl Iterator<Item = Row> {
    stream.usage.iter().flat_map(|usage| usage.named_consumers()).map(|(consumer, lag_ms)| Row {
        vhost: stream.info.vhost.clone(),
        stream: stream.info.name.clone(),
        consumer: consumer.clone(),
        lag_ms,
        stale_since_ms: stream.stale_since_ms,
    })
}

impl Management {
    async fn list_streams(&self, vhosts: Vhosts, names: NodeNames, query: &QueryParams) -> ApiResult {
        let live = self.reachable_members().await?;
        let streams = async { Ok(listed(self.ask(manage::Streams { vhosts }).await?, query)) };
        long_list(query, streams, |stream, out| write_queue(stream, &live, names, true, out)).await
    }

    /// The named consumers of these streams, without the Kafka groups that the caller may not see.
    async fn visible_rows(&self, caller: &Caller, streams: &[&QueueDetail]) -> Result<Vec<Row>, Refusal> {
        let hidden = HiddenGroups::among(streams, self, caller).await?;
        let rows = streams.iter().copied().flat_map(rows_of);
        Ok(rows.filter(|row| !hidden.has_consumer(&row.vhost, &row.consumer.name)).collect())
    }

    async fn list_named_consumers(&self, caller: &Caller, vhosts: Vhosts, query: &QueryParams) -> ApiResult {
        let min_lag_ms = query.get("min_lag_ms").map_or(Ok(0), |text| text.parse());
        let min_lag_ms: u64 = min_lag_ms.map_err(|_| Refusal::bad("`min_lag_ms` must be a number"))?;
        let rows = async {
            let streams = self.ask(manage::Streams { vhosts }).await?;
            let mut rows = self.visible_rows(caller, &Vec::from_iter(&streams)).await?;
            rows.retain(|row| row.lag_ms >= min_lag_ms);
            Ok(rows)
        };
        long_list(query, rows, write_row).await
    }
}

/// RabbitMQ lists the clients of its stream protocol here, which Holdfast does not speak.
async fn no_clients(_: Caller, query: QueryParams) -> ApiResult {
    list(Vec::new(), &query)
}

async fn no_clients_in(caller: Caller, Path(vhost): Path<String>, query: QueryParams) -> ApiResult {
    caller.sees(&vhost)?;
    list(Vec::new(), &query)
}

async fn streams(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    management.list_streams(caller.visible(), caller.node_names(), &query).await
}

async fn streams_in(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    management.list_streams(caller.sees(&vhost)?, caller.node_names(), &query).await
}

async fn consumers(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    management.list_named_consumers(&caller, caller.visible(), &query).await
}

async fn consumers_in(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    management.list_named_consumers(&caller, caller.sees(&vhost)?, &query).await
}

async fn consumers_of(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    let rows = async {
        let found = management.queues(caller.sees(&vhost)?, Some(name), true).await?;
        let stream = found.first().filter(|it| it.info.is_stream()).ok_or_else(Refusal::missing)?;
        // An empty list would say that there are no stored offsets.
        match stream.usage {
            Some(_) => management.visible_rows(&caller, &[stream]).await,
            None => Err(Refusal::unavailable("the stream's leader has not answered: ask again")),
        }
    };
    long_list(&query, rows, write_row).await
}
