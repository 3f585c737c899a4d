//! Routes for RabbitMQ's runtime parameters, which define shovels, federation, virtual host limits and operator
//! policies.
//!
//! [`crate::shovels_and_federation`] handles those of shovels and federation. Definitions files also contain limits and operator
//! policies in this form.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_engine::admin::{AdminAction, ManagementAction, PolicyReport, VhostReport, Vhosts};
use holdfast_machines::meta::{Component, Limits, ParameterName, PolicyKind};
use holdfast_server::admin::policies_and_queues::policy as policy_json;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::pagination::{QueryParams, list, one};
use crate::settings::policies::PolicyBody;
use crate::shovels_and_federation::parameters::shown_to;
use crate::users::limits_and_topic_permissions::{limits_json, vhost_limits_from};
use crate::users::vhosts_users_permissions::unsupported;
use crate::{ApiResult, Management, Shared, done, parse, put};

const OPERATOR_POLICY: &str = "operator_policy";
pub(crate) const VHOST_LIMITS: &str = "vhost-limits";
/// The only parameter of `VHOST_LIMITS`, which holds all limits of a virtual host.
const LIMITS: &str = "limits";

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/parameters", get(parameters))
        .route("/parameters/{component}", get(parameters_of))
        .route("/parameters/{component}/{vhost}", get(parameters_in))
        .route("/parameters/{component}/{vhost}/{name}", get(parameter).put(put_parameter).delete(delete_parameter))
}

fn policy_parameter(policy: &PolicyReport) -> Json {
    let mut value = policy_json(policy);
    if let Json::Object(fields) = &mut value {
        fields.retain(|key, _| key != "vhost" && key != "name");
    }
    json!({ "vhost": policy.vhost, "component": OPERATOR_POLICY, "name": policy.name, "value": value })
}

fn limits_parameter(vhost: &VhostReport) -> Json {
    json!({ "vhost": vhost.name, "component": VHOST_LIMITS, "name": LIMITS, "value": limits_json(&vhost.limits) })
}

/// The name of a parameter, if it is one of a shovel or of federation.
pub(crate) fn of_link(component: &str, vhost: &str, name: &str) -> Option<ParameterName> {
    Some(ParameterName { vhost: vhost.to_owned(), component: Component::from_name(component)?, name: name.to_owned() })
}

impl Management {
    pub(crate) async fn parameters(&self, caller: &Caller, vhosts: &Vhosts) -> Result<Vec<Json>, Refusal> {
        let is_asked = |vhost: &String| match vhosts {
            Vhosts::All => true,
            Vhosts::Named(names) => names.contains(vhost),
        };
        let policies = self.policies(PolicyKind::Operator).await?;
        let limited = self.access().await?.vhosts;
        let limited = limited.iter().filter(|vhost| vhost.limits != Limits::default() && is_asked(&vhost.name));
        let policies = policies.iter().filter(|policy| is_asked(&policy.vhost)).map(policy_parameter);
        let links = self.link_parameters(vhosts.clone()).await?;
        let links = links.iter().map(|(name, parameter)| shown_to(caller, name, parameter));
        Ok(policies.chain(limited.map(limits_parameter)).chain(links).collect())
    }

    /// Sets a parameter that is not one of a link.
    pub(crate) async fn set_parameter(
        &self,
        vhost: String,
        component: &str,
        name: String,
        value: &Json,
    ) -> Result<(), Refusal> {
        match (component, name.as_str()) {
            (OPERATOR_POLICY, _) => {
                let policy = serde_json::from_value::<PolicyBody>(value.clone());
                let policy = policy.map_err(|error| Refusal::bad(error.to_string()))?.into_policy()?;
                self.ask(AdminAction::PutPolicy { kind: PolicyKind::Operator, vhost, name, policy }).await
            }
            (VHOST_LIMITS, LIMITS) => {
                let value = value.as_object().ok_or_else(|| Refusal::bad("the limits must be an object"))?;
                self.change(ManagementAction::SetVhostLimits { vhost, limits: vhost_limits_from(value)? }).await
            }
            (VHOST_LIMITS, _) => Err(Refusal::bad(format!("{VHOST_LIMITS} has only the parameter `{LIMITS}`"))),
            ("policy", _) => Err(Refusal::bad("policies may not be set using this method")),
            _ => Err(unsupported(&format!("a parameter of `{component}`"))),
        }
    }

    async fn parameter(
        &self,
        caller: &Caller,
        component: &str,
        vhost: &str,
        name: &str,
    ) -> Result<Option<Json>, Refusal> {
        let vhosts = caller.sees(vhost)?;
        if let Some(name) = of_link(component, vhost, name) {
            return Ok(self.link_parameter(&name).await?.map(|parameter| shown_to(caller, &name, &parameter)));
        }
        let parameters = self.parameters(caller, &vhosts).await?;
        Ok(parameters.into_iter().find(|it| it["component"] == component && it["name"] == name))
    }
}

async fn parameters(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    list(management.parameters(&caller, &caller.visible()).await?, &query)
}

async fn parameters_of(
    State(management): Shared,
    caller: Caller,
    Path(of): Path<String>,
    query: QueryParams,
) -> ApiResult {
    let mut found = management.parameters(&caller, &caller.visible()).await?;
    found.retain(|parameter| parameter["component"] == of.as_str());
    list(found, &query)
}

async fn parameters_in(
    State(management): Shared,
    caller: Caller,
    Path((component, vhost)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    let mut found = management.parameters(&caller, &caller.sees(&vhost)?).await?;
    found.retain(|parameter| parameter["component"] == component.as_str());
    list(found, &query)
}

type Named = Path<(String, String, String)>;

async fn parameter(
    State(management): Shared,
    caller: Caller,
    Path((component, vhost, name)): Named,
    query: QueryParams,
) -> ApiResult {
    let found = management.parameter(&caller, &component, &vhost, &name).await?;
    one(found.ok_or_else(Refusal::missing)?, &query)
}

#[derive(Deserialize)]
struct ParameterBody {
    /// A missing value becomes null, and is refused later, with a message that names the component.
    #[serde(default)]
    value: Json,
}

async fn put_parameter(
    State(management): Shared,
    caller: Caller,
    Path((component, vhost, name)): Named,
    body: Bytes,
) -> ApiResult {
    if let Some(name) = of_link(&component, &vhost, &name) {
        caller.makes_policies_in(&vhost)?;
        let was_there = management.link_parameter(&name).await?.is_some();
        management.put_link_parameter(&caller, name, &parse::<ParameterBody>(&body)?.value).await?;
        return put(was_there);
    }
    caller.need_administrator()?;
    let was_there = management.parameter(&caller, &component, &vhost, &name).await?.is_some();
    management.set_parameter(vhost, &component, name, &parse::<ParameterBody>(&body)?.value).await?;
    put(was_there)
}

async fn delete_parameter(
    State(management): Shared,
    caller: Caller,
    Path((component, vhost, name)): Named,
) -> ApiResult {
    if let Some(name) = of_link(&component, &vhost, &name) {
        return management.delete_link_parameter(&caller, name).await;
    }
    caller.need_administrator()?;
    management.parameter(&caller, &component, &vhost, &name).await?.ok_or_else(Refusal::missing)?;
    if component == OPERATOR_POLICY {
        management.ask(AdminAction::DeletePolicy { kind: PolicyKind::Operator, vhost, name }).await?;
    } else {
        management.change(ManagementAction::SetVhostLimits { vhost, limits: Limits::default() }).await?;
    }
    done()
}
