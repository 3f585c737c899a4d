//! Routes that list, declare and delete exchanges.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_amqp_codec::Method;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{ExchangeDetail, PathEnd, Vhosts};
use serde_json::Value as Json;

use crate::messages::amqp_session::{AmqpSession, short};
use crate::request_guards::authentication::Caller;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::{Fields, whole};
use crate::responses::pagination::{QueryParams, flag, long_list, one};
use crate::topology::queues::rates_json;
use crate::{ApiResult, Management, Shared, done, parse, put};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/exchanges", get(exchanges))
        .route("/exchanges/{vhost}", get(exchanges_in))
        .route("/exchanges/{vhost}/{name}", get(exchange).put(put_exchange).delete(delete_exchange))
}

/// Returns the name of the exchange that a path names. The default exchange has an empty name, and is written
/// `amq.default` in paths.
pub(crate) fn exchange_name(in_path: &str) -> &str {
    if in_path == "amq.default" { "" } else { in_path }
}

impl Management {
    pub(crate) async fn exchanges(&self, vhosts: Vhosts, counted: bool) -> Result<Vec<ExchangeDetail>, Refusal> {
        self.ask(manage::Exchanges { vhosts, counted }).await
    }

    async fn exchange(
        &self,
        caller: &Caller,
        vhost: &str,
        name: &str,
        counted: bool,
    ) -> Result<Option<ExchangeDetail>, Refusal> {
        let exchanges = self.exchanges(caller.sees(vhost)?, counted).await?;
        Ok(exchanges.into_iter().find(|exchange| exchange.name == exchange_name(name)))
    }
}

pub(crate) fn exchange_json(exchange: &ExchangeDetail) -> Json {
    whole(|out| write_exchange(exchange, out))
}

fn write_exchange(exchange: &ExchangeDetail, out: &mut Fields) {
    let info = &exchange.info;
    out.add("name", || &exchange.name);
    out.add("vhost", || &exchange.vhost);
    out.add("type", || info.kind.name());
    out.add("durable", || info.durable);
    out.add("auto_delete", || info.auto_delete);
    out.add("internal", || info.internal);
    out.add_json("arguments", || amqp_table_json::to_json(&info.arguments));
    out.add_some("policy", || exchange.policy.as_ref());
    out.add_json("message_stats", || {
        exchange.stats.map(|it| rates_json([("publish_in", it.published), ("publish_out", it.routed)]))
    });
}

async fn exchanges(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    long_list(&query, management.exchanges(caller.visible(), !flag(&query, "disable_stats")), write_exchange).await
}

async fn exchanges_in(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    long_list(&query, management.exchanges(caller.sees(&vhost)?, !flag(&query, "disable_stats")), write_exchange).await
}

async fn exchange(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    let found = management.exchange(&caller, &vhost, &name, true).await?.ok_or_else(Refusal::missing)?;
    let mut json = exchange_json(&found);
    let end = PathEnd::Exchange { vhost, name: found.name };
    if let Some(paths) = management.paths(&caller, &query, &["incoming", "outgoing"], end).await? {
        paths.add_to_exchange(&mut json);
    }
    one(json, &query)
}

async fn put_exchange(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    let was_there = management.exchange(&caller, &vhost, &name, false).await?.is_some();
    let body: Json = parse(&body)?;
    let declare = Method::ExchangeDeclare {
        exchange: short(exchange_name(&name))?,
        kind: short(body["type"].as_str().unwrap_or("direct"))?,
        passive: false,
        durable: amqp_table_json::boolean(&body, "durable")?,
        auto_delete: amqp_table_json::boolean(&body, "auto_delete")?,
        internal: amqp_table_json::boolean(&body, "internal")?,
        no_wait: false,
        arguments: amqp_table_json::to_wire(&amqp_table_json::from_json(&body["arguments"])?)?,
    };
    AmqpSession::call_once(&management, &caller, &vhost, declare).await?;
    put(was_there)
}

async fn delete_exchange(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    management.exchange(&caller, &vhost, &name, false).await?.ok_or_else(Refusal::missing)?;
    let (exchange, if_unused) = (short(exchange_name(&name))?, flag(&query, "if-unused"));
    AmqpSession::call_once(
        &management,
        &caller,
        &vhost,
        Method::ExchangeDelete { exchange, if_unused, no_wait: false },
    )
    .await?;
    done()
}
