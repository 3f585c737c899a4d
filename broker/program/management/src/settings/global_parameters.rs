//! Routes that list, set and delete global parameters: named JSON values that belong to the whole cluster. One of them
//! is the cluster's name.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_access::LoopbackUsers;
use holdfast_engine::PLAIN_TEXT_PARAMETER;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{FINDINGS_PARAMETER, FindingSettings, GlobalParametersReport, ManagementAction};
use holdfast_machines::meta::CLUSTER_NAME;
use serde_json::{Map, Value as Json, json};

use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::pagination::{QueryParams, list, one};
use crate::users::vhosts_users_permissions::unsupported;
use crate::{ApiResult, Management, Shared, done, json as answer, parse, put};

/// The parameter in which RabbitMQ keeps the cluster's id. Holdfast has no such parameter: nobody can set it, and
/// imports skip it.
pub(crate) const INTERNAL_ID: &str = "internal_cluster_id";
const MAX_NAME_BYTES: usize = 255;

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/global-parameters", get(parameters))
        .route("/global-parameters/{name}", get(parameter).put(put_parameter).delete(delete_parameter))
        .route("/cluster-name", get(cluster_name).put(rename))
}

fn parameter_json((name, value): &(String, String)) -> Json {
    json!({ "name": name, "value": serde_json::from_str::<Json>(value).unwrap_or_default() })
}

impl Management {
    async fn global_report(&self) -> Result<GlobalParametersReport, Refusal> {
        self.ask(manage::GlobalParameters {}).await
    }

    /// The name that was set for the cluster, or else its id.
    pub(crate) async fn cluster_name(&self) -> Result<String, Refusal> {
        Ok(self.global_report().await?.cluster_name)
    }

    /// The global parameters that were set.
    pub(crate) async fn global_parameters_set(&self) -> Result<Vec<Json>, Refusal> {
        Ok(self.global_report().await?.parameters.iter().map(parameter_json).collect())
    }

    /// All global parameters. A cluster always has a name, even if none was set.
    async fn global_parameters(&self) -> Result<Vec<Json>, Refusal> {
        let report = self.global_report().await?;
        let mut all: Vec<Json> = report.parameters.iter().map(parameter_json).collect();
        if !all.iter().any(|it| it["name"] == CLUSTER_NAME) {
            all.insert(0, json!({ "name": CLUSTER_NAME, "value": report.cluster_name }));
        }
        Ok(all)
    }

    /// Returns whether the parameter was there before.
    pub(crate) async fn set_global_parameter(&self, name: String, value: &Json) -> Result<bool, Refusal> {
        let is_name = |text: &str| !text.is_empty() && text.len() <= MAX_NAME_BYTES;
        match name.as_str() {
            INTERNAL_ID => return Err(unsupported(&format!("the global parameter `{name}`"))),
            PLAIN_TEXT_PARAMETER if !value.is_boolean() => {
                return Err(Refusal::bad(format!("`{name}` must be true or false, without quotes")));
            }
            CLUSTER_NAME if !value.as_str().is_some_and(is_name) => {
                return Err(Refusal::bad(format!(
                    "the cluster's name must be a string of 1 to {MAX_NAME_BYTES} bytes"
                )));
            }
            LoopbackUsers::PARAMETER if LoopbackUsers::parse(&value.to_string()).is_none() => {
                return Err(Refusal::bad(format!(r#"`{name}` must be a list of user names, such as ["guest"] or []"#)));
            }
            FINDINGS_PARAMETER => {
                FindingSettings::parse(&value.to_string()).map_err(|error| Refusal::bad(error.to_string()))?;
            }
            _ => {}
        }
        let before = self.global_parameters().await?.into_iter().find(|it| it["name"] == name.as_str());
        if before.as_ref().is_none_or(|before| before["value"] != *value) {
            self.change(ManagementAction::SetGlobalParameter { name, value: value.to_string() }).await?;
        }
        Ok(before.is_some())
    }
}

/// Reads a field that must be there. It may be null.
fn field(body: &[u8], name: &str) -> Result<Json, Refusal> {
    parse::<Map<String, Json>>(body)?.remove(name).ok_or_else(|| Refusal::bad(format!("`{name}` is missing")))
}

async fn parameters(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    caller.reads_global_parameters()?;
    list(management.global_parameters().await?, &query)
}

async fn parameter(
    State(management): Shared,
    caller: Caller,
    Path(name): Path<String>,
    query: QueryParams,
) -> ApiResult {
    caller.reads_global_parameters()?;
    let found = management.global_parameters().await?.into_iter().find(|it| it["name"] == name.as_str());
    one(found.ok_or_else(Refusal::missing)?, &query)
}

async fn put_parameter(State(management): Shared, caller: Caller, Path(name): Path<String>, body: Bytes) -> ApiResult {
    caller.need_administrator()?;
    put(management.set_global_parameter(name, &field(&body, "value")?).await?)
}

async fn delete_parameter(State(management): Shared, caller: Caller, Path(name): Path<String>) -> ApiResult {
    caller.need_administrator()?;
    let is_set = management.global_parameters_set().await?.iter().any(|it| it["name"] == name.as_str());
    if is_set {
        management.change(ManagementAction::ClearGlobalParameter { name }).await?;
    } else if name != CLUSTER_NAME {
        return Err(Refusal::missing());
    }
    done()
}

async fn cluster_name(State(management): Shared, _: Caller) -> ApiResult {
    answer(json!({ "name": management.cluster_name().await? }))
}

async fn rename(State(management): Shared, caller: Caller, body: Bytes) -> ApiResult {
    caller.need_administrator()?;
    management.set_global_parameter(CLUSTER_NAME.to_owned(), &field(&body, "name")?).await?;
    done()
}
