//! Admin API routes that make an empty member read another cluster's backup archive, for a restore or as a standby, and
//! then bootstrap a new cluster from that data.
//!
//! | path | does |
//! |---|---|
//! | `PUT /v1/source` | says how far to read: to a point, or on and on as a standby. The member goes on with it after a restart |
//! | `GET /v1/source` | the progress, or what the cluster was bootstrapped with |
//! | `GET /v1/source/profiles` | this member's settings, and those that the primary has archived |
//! | `POST /v1/source/apply` | bootstraps the cluster, or promotes a standby. Answers before that is done. At the end the process exits with code 75, and must be started again. After that, the same request answers that it is done |
//! | `DELETE /v1/source` | gives up, and removes what was read |

use std::path::PathBuf;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::{Extension, Router};
use holdfast_admin::{ApplySourceRequest, SourceOrder, SourceStage, calls};
use holdfast_engine::admin::{AdminErrorKind, request_reply_pairs};

use super::bootstrap_from_backup::{conflict, new_cluster, new_user};
use super::routes::{Admin, Shared, parse, token};
use super::typed_handlers::{CallResult, Refusal, Serve, done, reply};
use crate::archive::restore_and_standby::{Request, Source};
use crate::backup::archive_restore_state::BootstrapOrder;
use crate::threads::event_loop_inbox::Inbox;

/// The routes, for a server that has verified the caller's certificate. They need the extension [`Source`].
pub fn router(inbox: Inbox, data_dir: PathBuf) -> Router {
    let admin = Arc::new(Admin::new(inbox, data_dir));
    Router::new().serve(progress).serve(profiles).serve(read).serve(apply).serve(discard).with_state(admin)
}

pub(super) fn reads_an_archive() -> Refusal {
    let hint = "POST /v1/source/apply bootstraps the cluster from it; DELETE /v1/source discards it";
    conflict("this member reads an archive", hint)
}

/// Refuses to found a cluster, other than from the source, on a member that reads one, or whose archive has pages.
pub(super) async fn check_bootstrap(
    source: Option<&Source>,
    admin: &Admin,
    headers: &HeaderMap,
) -> Result<(), Refusal> {
    let Some(source) = source else { return Ok(()) };
    if !matches!(source.progress().stage, SourceStage::None | SourceStage::Done) {
        return Err(reads_an_archive());
    }
    match &source.own_archive {
        Some(own) if admin.ask(headers, request_reply_pairs::Health {}).await?.cluster_id.is_none() => {
            own.refuse_taken(false).await.map_err(Refusal)
        }
        _ => Ok(()),
    }
}

fn has_a_cluster(id: &str) -> Refusal {
    conflict(format!("this member belongs to cluster '{id}' already"), "an archive is read into an empty directory")
}

async fn progress(Extension(source): Extension<Source>) -> CallResult<calls::GetSource> {
    reply(source.progress())
}

async fn profiles(Extension(source): Extension<Source>) -> CallResult<calls::GetProfiles> {
    reply(source.profiles().await.map_err(Refusal)?)
}

async fn read(
    State(admin): Shared,
    Extension(source): Extension<Source>,
    headers: HeaderMap,
    body: Bytes,
) -> CallResult<calls::ReadSource> {
    let order: SourceOrder = parse(&body)?;
    let (health, before) = (admin.ask(&headers, request_reply_pairs::Health {}).await?, source.progress());
    let is_bootstrapped_by_it =
        before.stage == SourceStage::Done && before.order.as_ref().is_some_and(|it| it.until == order.until);
    if is_bootstrapped_by_it || before.order.as_ref() == Some(&order) {
        return reply(before);
    }
    if let Some(id) = health.cluster_id.or(before.cluster_id) {
        return Err(has_a_cluster(&id));
    }
    source.ask(Request::Read(order)).await.map_err(Refusal)?;
    reply(source.progress())
}

async fn apply(
    State(admin): Shared,
    Extension(source): Extension<Source>,
    headers: HeaderMap,
    body: Bytes,
) -> CallResult<calls::ApplySource> {
    let ApplySourceRequest { mut bootstrap, promotion, name, allow_partial } = parse(&body)?;
    if bootstrap.offset_gap.is_some() && promotion == Some(holdfast_admin::Promotion::Switchover) {
        return Err(Refusal::new(AdminErrorKind::BadRequest, "a switchover changes no offset", "leave offsetGap out"));
    }
    let (health, before) = (admin.ask(&headers, request_reply_pairs::Health {}).await?, source.progress());
    if before.cluster_id.as_ref() == Some(&bootstrap.cluster_id) {
        return reply(before);
    }
    if let Some(id) = health.cluster_id.as_ref().or(before.cluster_id.as_ref()) {
        return Err(has_a_cluster(id));
    }
    if let Some(id) = source.cluster_id.as_ref().filter(|id| **id != bootstrap.cluster_id) {
        let error = format!("this member's configuration is for cluster '{id}'");
        return Err(Refusal::new(AdminErrorKind::BadRequest, error, "give the new cluster that id"));
    }
    let own = bootstrap.members.iter_mut().find(|member| member.name == health.name && member.address.is_empty());
    own.into_iter().for_each(|own| own.address.clone_from(&source.address));
    let mut new = new_cluster(&health, &bootstrap, token(&headers)?.unwrap_or(0))?;
    new.defaults.take_if(|(factor, _)| *factor == 0);
    if source.is_bootstrapping(&BootstrapOrder::new(&new, promotion, &name, allow_partial)) {
        return reply(before);
    }
    if !bootstrap.user.name.is_empty() {
        new.user = Some(new_user(bootstrap.user, &health).await?);
    }
    if let Some(own) = &source.own_archive {
        own.refuse_taken(promotion.is_some()).await.map_err(Refusal)?;
    }
    source.ask(Request::Apply(BootstrapOrder::new(&new, promotion, &name, allow_partial))).await.map_err(Refusal)?;
    reply(source.progress())
}

async fn discard(
    State(admin): Shared,
    Extension(source): Extension<Source>,
    headers: HeaderMap,
) -> CallResult<calls::DiscardSource> {
    admin.ask(&headers, request_reply_pairs::Health {}).await?;
    if source.progress().stage != SourceStage::Done {
        source.ask(Request::Discard).await.map_err(Refusal)?;
    }
    done()
}
