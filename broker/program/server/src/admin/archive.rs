//! Admin API routes for the cluster's continuous backup in object storage (the archive).
//!
//! They cover its status, named backups, and the hand-over to a standby cluster.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use holdfast_admin::{ArchiveBackupRequest, HandOverRequest, calls};
use holdfast_engine::admin::{AdminAction, request_reply_pairs};

use super::routes::{Admin, Shared, parse};
use super::typed_handlers::{CallResult, Serve, done, reply_in_full};

pub(super) fn router() -> Router<Arc<Admin>> {
    Router::new().serve(get_status).serve(put_backup).serve(release_backup).serve(put_hand_over)
}

async fn get_status(State(admin): Shared, headers: HeaderMap) -> CallResult<calls::GetArchive> {
    reply_in_full(admin.ask(&headers, request_reply_pairs::ArchiveStatus {}).await?)
}

async fn put_backup(
    State(admin): Shared,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> CallResult<calls::PutArchiveBackup> {
    let ArchiveBackupRequest { allow_partial } = if body.is_empty() { Default::default() } else { parse(&body)? };
    reply_in_full(admin.ask(&headers, request_reply_pairs::ArchiveBackup { name, allow_partial }).await?)
}

async fn release_backup(
    State(admin): Shared,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> CallResult<calls::ReleaseArchiveBackup> {
    admin.ask(&headers, AdminAction::ReleaseArchiveBackup { name }).await?;
    done()
}

async fn put_hand_over(State(admin): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::PutHandOver> {
    let HandOverRequest { id } = parse(&body)?;
    admin.ask(&headers, AdminAction::HandOver { id }).await?;
    done()
}

#[cfg(test)]
mod tests {
    use holdfast_engine::admin::{AdminReply, ArchiveBackup};
    use serde_json::json;

    use super::super::routes::tests::call;
    use super::*;

    #[tokio::test]
    async fn backups_and_hand_overs_reach_the_engine() {
        let backup = ArchiveBackup { name: "a b".into(), waits_for: Some("a base".into()), ..Default::default() };
        let answer = Ok(AdminReply::ArchiveBackup(Box::new(backup)));
        for (body, allow_partial) in [("", false), (r#"{"allowPartial":true}"#, true)] {
            let (code, body, asked) = call("PUT", "/v1/archive/backups/a%20b", None, body, answer.clone()).await;
            assert_eq!((code, &body["waitsFor"]), (200, &json!("a base")));
            assert_eq!(asked.unwrap().action, AdminAction::ArchiveBackup { name: "a b".into(), allow_partial });
        }
        let table = [
            ("DELETE", "backups/b", "", Some(AdminAction::ReleaseArchiveBackup { name: "b".into() })),
            ("PUT", "hand-over", r#"{"id":"7"}"#, Some(AdminAction::HandOver { id: Some("7".into()) })),
            ("PUT", "hand-over", "{}", Some(AdminAction::HandOver { id: None })),
            ("PUT", "hand-over", r#"{"ID":"7"}"#, None),
            ("PUT", "hand-over", "", None),
        ];
        for (method, path, body, action) in table {
            let (code, _, asked) = call(method, &format!("/v1/archive/{path}"), None, body, Ok(AdminReply::Done)).await;
            assert_eq!(code, if action.is_some() { 200 } else { 400 }, "{path} {body}");
            assert_eq!(asked.map(|asked| asked.action), action);
        }
    }
}
