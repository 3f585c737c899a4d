//! The admin API's endpoints for restoring a backed-up queue or virtual host into the running cluster, under a new
//! name.
//!
//! `POST /v1/restore-in-place`: the body is a [`RestoreStep`], as sent by `holdfast-broker restore queue` and `restore
//! vhost`. The answer comes when the step is durable on a majority. Any step can be repeated, on any member.
//!
//! `POST /v1/lost-messages` does the same with a [`LostBatch`], which goes into an existing queue.

use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::HeaderMap;
use holdfast_admin::{RestoreId, calls};
use holdfast_engine::admin::{AdminErrorKind, request_reply_pairs};
use holdfast_machines::codec::Codec;
use holdfast_machines::in_place_restore_types::RestoreStep;
use holdfast_machines::meta::StreamRestoreCommand;
use holdfast_machines::queue::LostBatch;

use super::routes::{Admin, Shared};
use super::typed_handlers::{CallResult, Refusal, Serve, reply, reply_in_full};
use crate::threads::event_loop_inbox::Inbox;

/// The longest message body (RabbitMQ's `max_message_size`, 128 MiB), and some space for the rest.
const STEP_LIMIT: usize = 144 << 20;

/// The longest short string in AMQP.
const LONGEST_NAME: usize = 255;

/// The routes, for a server that has verified the caller's certificate.
pub fn router(inbox: Inbox, data_dir: PathBuf) -> Router {
    Router::new()
        .serve(step)
        .serve(append_lost)
        .serve(of_queue)
        .serve(of_vhost)
        .layer(DefaultBodyLimit::max(STEP_LIMIT))
        .with_state(Arc::new(Admin::new(inbox, data_dir)))
}

/// Returns why AMQP does not allow this name for a queue or virtual host. Clients could neither use nor delete it.
pub fn name_problem(name: &str) -> Option<String> {
    let length = name.len();
    match length {
        0 => Some("the name is empty".into()),
        1..=LONGEST_NAME => None,
        _ => Some(format!("the name takes {length} bytes as UTF-8, and AMQP allows {LONGEST_NAME}")),
    }
}

/// Refuses to create something with an invalid name. Later steps are allowed, so that a restore under such a name can
/// still be finished or abandoned.
fn check_names(step: &RestoreStep) -> Result<(), Refusal> {
    let names = match step {
        RestoreStep::BeginVhost { target, .. } => vec![&target.vhost],
        RestoreStep::BeginQueue { target, .. } => vec![&target.vhost, &target.name],
        RestoreStep::Streams { command: StreamRestoreCommand::Begin { layout }, .. } => {
            layout.streams.iter().map(|stream| &stream.name).chain(layout.exchanges.keys()).collect()
        }
        _ => Vec::new(),
    };
    match names.into_iter().find_map(|name| name_problem(name)) {
        Some(why) => Err(Refusal::new(AdminErrorKind::BadRequest, why, "give another name")),
        None => Ok(()),
    }
}

async fn step(State(admin): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::RestoreInPlace> {
    let step = RestoreStep::from_bytes(&body).map_err(|error| {
        let error = format!("the body is not a restore step: {error}");
        Refusal::new(AdminErrorKind::BadRequest, error, "use `holdfast-broker restore queue` of the same version")
    })?;
    check_names(&step)?;
    reply(admin.ask(&headers, request_reply_pairs::RestoreStep(step)).await?)
}

async fn append_lost(State(admin): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::AppendLost> {
    let batch = LostBatch::from_bytes(&body).map_err(|error| {
        let hint = "use `holdfast-broker restore lost-messages` of the same version";
        Refusal::new(AdminErrorKind::BadRequest, format!("the body is not a batch of messages: {error}"), hint)
    })?;
    reply_in_full(admin.ask(&headers, request_reply_pairs::AppendLost { batch }).await?)
}

async fn of_queue(
    State(admin): Shared,
    headers: HeaderMap,
    Path((vhost, name)): Path<(String, String)>,
) -> CallResult<calls::GetQueueRestore> {
    reply(RestoreId { id: admin.ask(&headers, request_reply_pairs::RestoreId { vhost, name }).await? })
}

async fn of_vhost(
    State(admin): Shared,
    headers: HeaderMap,
    Path(vhost): Path<String>,
) -> CallResult<calls::GetVhostRestore> {
    reply(RestoreId { id: admin.ask(&headers, request_reply_pairs::RestoreId { vhost, name: String::new() }).await? })
}
