//! The route that changes only a user's password, and can close the connections that have used the old one.
//!
//! It is no field of `PUT /api/users/{name}`, because a member of an earlier release would ignore that.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::put;
use holdfast_engine::admin::ManagementAction;
use holdfast_machines::meta::NewUser;
use serde::Deserialize;

use crate::request_guards::authentication::Administrator;
use crate::responses::errors::Refusal;
use crate::users::passwords::PasswordFields;
use crate::{ApiResult, Management, Shared, done, parse};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/holdfast/users/{user}/password", put(change))
}

/// A misspelt option must not leave the connections open.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Change {
    /// It is required. [`PasswordFields`] reads it.
    #[serde(rename = "password")]
    _password: String,
    #[serde(default)]
    close_connections: bool,
}

async fn change(State(management): Shared, _: Administrator, Path(name): Path<String>, body: Bytes) -> ApiResult {
    let Change { close_connections, .. } = parse(&body)?;
    let hash = parse::<PasswordFields>(&body)?.into_stored(&management).await?;
    let user = NewUser { hash, ..management.user(&name).await?.ok_or_else(Refusal::missing)? };
    let action = match close_connections {
        true => ManagementAction::PutUserAndDisconnect(user),
        false => ManagementAction::PutUser(user),
    };
    management.change(action).await?;
    done()
}
