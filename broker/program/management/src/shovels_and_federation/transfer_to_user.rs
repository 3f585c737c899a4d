//! Transfers a user's shovels and federation upstreams to another user, so that they keep working when their creator is
//! deleted.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::post;
use holdfast_engine::admin::{ManagementAction, NameSelector, PermissionRecord, Vhosts};
use holdfast_machines::meta::{Author, LinkCommand, LinkParameter};
use serde::Deserialize;

use crate::request_guards::authentication::Administrator;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Management, Shared, done, parse};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/holdfast/users/{user}/transfer-links", post(transfer))
}

#[derive(Deserialize)]
struct Transfer {
    to: String,
}

/// The former author need not exist any more. Pauses stay.
async fn transfer(State(management): Shared, _: Administrator, Path(from): Path<String>, body: Bytes) -> ApiResult {
    let Transfer { to } = parse(&body)?;
    let mut links = management.link_parameters(Vhosts::All).await?;
    links.retain(|(_, parameter)| matches!(&parameter.author, Author::User(author) if *author == from));
    if links.is_empty() {
        return done();
    }
    let successor = management.access_of(NameSelector::Named(to.clone()), NameSelector::All).await?;
    if !successor.users.iter().any(|user| user.tags.iter().any(|tag| tag == "administrator")) {
        return Err(Refusal::bad(format!("`to`: there is no administrator '{to}': create that user, or name another")));
    }
    // A link's local ends use its author's permissions, so these go first.
    for permission in management.access_of(NameSelector::Named(from), NameSelector::All).await?.permissions {
        if successor.permissions.iter().all(|own| own.vhost != permission.vhost) {
            management
                .change(ManagementAction::SetPermissions(PermissionRecord { user: to.clone(), ..permission }))
                .await?;
        }
    }
    for (name, parameter) in links {
        let parameter = LinkParameter { author: Author::User(to.clone()), paused: None, ..parameter };
        management.change_links(LinkCommand::Put { name, parameter }).await?;
    }
    done()
}
