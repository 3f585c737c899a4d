//! Routes that restart, delete, pause and resume shovels and federation links.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{delete, put};
use holdfast_machines::meta::{Component, LinkCommand, LinkParameter, ParameterName};
use holdfast_shovel::link_config::LinkKind;

use crate::request_guards::authentication::{Administrator, Caller};
use crate::responses::errors::Refusal;
use crate::shovels_and_federation::status::id_of;
use crate::{ApiResult, Management, Shared, done};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/shovels/vhost/{vhost}/{name}", delete(delete_shovel))
        .route("/shovels/vhost/{vhost}/{name}/restart", delete(restart_shovel))
        .route("/federation-links/vhost/{vhost}/{id}/{node}/restart", delete(restart_federation_link))
        .route("/links/paused", put(pause_all).delete(resume_all))
        .route("/links/paused/{vhost}/{component}/{name}", put(pause).delete(resume))
}

impl Management {
    /// Fails unless the caller may change this parameter, and it exists.
    async fn changeable(&self, caller: &Caller, name: &ParameterName) -> Result<LinkParameter, Refusal> {
        caller.makes_policies_in(&name.vhost)?;
        self.link_parameter(name).await?.ok_or_else(Refusal::missing)
    }

    pub(crate) async fn delete_link_parameter(&self, caller: &Caller, name: ParameterName) -> ApiResult {
        self.changeable(caller, &name).await?;
        self.control(LinkCommand::Delete { name, only_revision: None }).await
    }

    async fn control(&self, command: LinkCommand) -> ApiResult {
        self.change_links(command).await?;
        done()
    }
}

async fn delete_shovel(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
) -> ApiResult {
    management.delete_link_parameter(&caller, ParameterName { vhost, component: Component::Shovel, name }).await
}

async fn restart_shovel(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
) -> ApiResult {
    let name = ParameterName { vhost, component: Component::Shovel, name };
    management.changeable(&caller, &name).await?;
    management.control(LinkCommand::Restart { name }).await
}

type Named = Path<(String, String, String)>;

/// Restarts all links of the same upstream. The node in the path is not needed: an id is the same on every member.
async fn restart_federation_link(State(management): Shared, caller: Caller, Path((vhost, id, _)): Named) -> ApiResult {
    caller.makes_policies_in(&vhost)?;
    let mut links = management.links(caller.sees(&vhost)?).await?.into_iter().map(|link| link.name);
    let link = links.find(|link| link.kind != LinkKind::Shovel && id_of(link) == id).ok_or_else(Refusal::missing)?;
    let name = ParameterName { vhost, component: Component::Upstream, name: link.name };
    management.control(LinkCommand::Restart { name }).await
}

async fn pause_all(State(management): Shared, _: Administrator) -> ApiResult {
    management.control(LinkCommand::Pause { only: None }).await
}

async fn resume_all(State(management): Shared, _: Administrator) -> ApiResult {
    management.control(LinkCommand::Resume { only: None }).await
}

fn pausable(Path((vhost, component, name)): Named) -> Result<ParameterName, Refusal> {
    let component = Component::from_name(&component).filter(|component| component.can_pause());
    let component = component.ok_or_else(|| Refusal::bad("only a shovel or a federation-upstream can be paused"))?;
    Ok(ParameterName { vhost, component, name })
}

async fn pause(State(management): Shared, caller: Caller, named: Named) -> ApiResult {
    let name = pausable(named)?;
    management.changeable(&caller, &name).await?;
    management.control(LinkCommand::Pause { only: Some(name) }).await
}

async fn resume(State(management): Shared, caller: Caller, named: Named) -> ApiResult {
    let name = pausable(named)?;
    // It would run with the permissions of its author.
    if !caller.owns(&management.changeable(&caller, &name).await?) {
        return Err(Refusal::not_authorised(format!("only its author or an administrator may resume {name}")));
    }
    management.control(LinkCommand::Resume { only: Some(name) }).await
}
