//! Reads a JSON file of RabbitMQ definitions, from an HTTP upload or from disk when a member starts.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use futures::stream;
use holdfast_server::config::utf8_utf16_decoding;

use crate::Management;
use crate::definitions::importer::Import;
use crate::definitions::lazy_parser::{Definitions, InvalidDefinitions};
use crate::responses::errors::Refusal;

/// The field of a form that holds the file. RabbitMQ's own page uses this name.
const FIELD: &str = "file";
/// How often a starting member looks whether it can import its file.
const READY_EVERY: Duration = Duration::from_millis(250);

#[derive(Debug, thiserror::Error)]
enum UnusableFile {
    #[error(transparent)]
    Unreadable(#[from] std::io::Error),
    #[error(transparent)]
    NotText(#[from] utf8_utf16_decoding::NotText),
    #[error("the definitions are empty: send or name a file with a JSON object")]
    Empty,
    #[error(transparent)]
    Invalid(#[from] InvalidDefinitions),
    #[error(transparent)]
    Interrupted(#[from] tokio::task::JoinError),
}

/// Returns the definitions in a request: the body, or the file in a form, as `curl -F file=@definitions.json` sends it.
pub(crate) async fn from_request(headers: &HeaderMap, body: Bytes) -> Result<Definitions, Refusal> {
    let kind = headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let unusable = |error: UnusableFile| Refusal::bad(error.to_string());
    let Ok(boundary) = multer::parse_boundary(kind) else { return read(body).await.map_err(unusable) };
    let mut form = multer::Multipart::new(stream::iter([Ok::<Bytes, std::io::Error>(body)]), boundary);
    let malformed = |error: multer::Error| Refusal::bad(format!("the form cannot be read: {error}"));
    while let Some(field) = form.next_field().await.map_err(malformed)? {
        if field.name() == Some(FIELD) {
            return read(field.bytes().await.map_err(malformed)?).await.map_err(unusable);
        }
    }
    Err(Refusal::bad(format!("the form has no field `{FIELD}` with the definitions")))
}

/// Reads definitions in UTF-8 or UTF-16. Nothing at all is an error, since it is what a failed export leaves.
async fn read(bytes: Bytes) -> Result<Definitions, UnusableFile> {
    let read = move || {
        let text = utf8_utf16_decoding::decode(&bytes)?;
        if text.trim().is_empty() { Err(UnusableFile::Empty) } else { Ok(Definitions::new(text)?) }
    };
    // That can take seconds.
    tokio::task::spawn_blocking(read).await?
}

/// Imports a file as soon as this member serves clients. What cannot be imported is logged, and the member goes on.
/// If `user` exists, it gets all permissions in new virtual hosts.
pub async fn load(management: Arc<Management>, file: &Path, mut user: Option<String>) {
    while !management.health().await.is_ok_and(|health| health.ready && health.quorum) {
        tokio::time::sleep(READY_EVERY).await;
    }
    let found = async { read(std::fs::read(file)?.into()).await };
    let definitions = match found.await {
        Ok(definitions) => definitions,
        Err(error) => {
            let hint = "correct the file, and import it through the management API or restart the member";
            return tracing::error!(?file, "cannot load definitions: {error}: {hint}");
        }
    };
    if let Some(name) = &user
        && management.access().await.is_ok_and(|access| access.users.iter().all(|it| it.name != *name))
    {
        user = None;
    }
    let import = Import {
        management,
        vhost: None,
        importer: user,
        reports_differences: true,
        pause: None,
        guest: OnceLock::new(),
    };
    let imported = match import.run(&definitions).await {
        Ok(imported) => imported,
        Err(refusal) => return tracing::error!(?file, "cannot load definitions: {}", refusal.reason()),
    };
    for refused in &imported.refused {
        tracing::warn!(?file, "cannot load a part of the definitions: {refused}");
    }
    tracing::info!(?file, objects = imported.taken, refused = imported.not_taken, "loaded definitions");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_is_found_in_a_form_in_any_encoding() {
        let json = r#"{"queues": [{"name": "Zürich"}]}"#;
        let utf_16 = std::iter::once(0xfeff).chain(json.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        for file in [json.as_bytes().to_vec(), format!("\u{feff}{json}").into_bytes(), utf_16] {
            let mut headers = HeaderMap::new();
            let plain = from_request(&headers, file.clone().into()).await.expect("definitions");
            assert_eq!(plain.batches("queues", 1).next().expect("a queue")[0]["name"], "Zürich");
            headers.insert(CONTENT_TYPE, "multipart/form-data; boundary=b1".parse().expect("a type"));
            let part =
                |name: &str| format!("--b1\r\ncontent-disposition: form-data; name=\"{name}\"\r\n\r\n").into_bytes();
            let form = [part("redirect"), b"x\r\n".to_vec(), part("file"), file, b"\r\n--b1--\r\n".to_vec()].concat();
            assert_eq!(from_request(&headers, form.into()).await.expect("definitions"), plain);
            assert!(
                from_request(&headers, [part("other"), b"x\r\n--b1--\r\n".to_vec()].concat().into()).await.is_err()
            );
        }
    }
}
