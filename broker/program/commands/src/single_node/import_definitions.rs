//! Imports RabbitMQ definitions files (users, queues and so on) each time a single-node broker starts, before clients
//! are served.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use holdfast_admin::RawResponse;
use holdfast_server::fatal_error::{ExitKind, Failure};
use http::Request;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value as Json;

use super::conf_files::{files_in, read_text};
use crate::rabbitmqctl::CommandError;
use crate::rabbitmqctl::api_client::Api;
use crate::rabbitmqctl::definitions::refusal;

/// Thousands of queues take minutes on a slow disk.
const IMPORT: Duration = Duration::from_secs(1800);

pub(super) struct DefinitionsFile {
    path: PathBuf,
    text: Bytes,
    pub(super) has_users: bool,
}

#[derive(Deserialize)]
#[serde(expecting = "an object")]
struct Outline {
    users: Option<Vec<IgnoredAny>>,
}

/// What a start has found to import.
#[derive(Default)]
pub(super) struct Definitions {
    pub(super) files: Vec<DefinitionsFile>,
    /// Why files or directories were left out.
    pub(super) skipped: Vec<Failure>,
}

impl Definitions {
    /// Reads files, and the JSON files in directories. Skips those that are empty.
    pub(super) fn read(paths: &[PathBuf]) -> Result<Self, Failure> {
        let mut found = Self::default();
        for path in paths {
            let files = if path.is_dir() { files_in(path, "json")? } else { vec![path.clone()] };
            if files.is_empty() {
                let problem = format!("{} is a directory without definitions", path.display());
                let remedy =
                    "check what is mounted there: Docker creates a directory in place of a file that the host lacks";
                found.skipped.push(Failure::new(ExitKind::Config, problem, remedy));
            }
            for file in files {
                let text = read_text(&file)?;
                if text.trim().is_empty() {
                    let remedy = "write the definitions into it, or `{}` to define nothing";
                    found.skipped.push(Failure::new(ExitKind::Config, format!("{} is empty", file.display()), remedy));
                } else {
                    found.files.push(DefinitionsFile::parse(file, text)?);
                }
            }
        }
        Ok(found)
    }

    /// Fails if something was skipped.
    pub(super) fn complete(self) -> Result<Self, Failure> {
        self.skipped.first().cloned().map_or(Ok(self), Err)
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.skipped.iter().map(|it| format!("definitions were not imported: {}; {}", it.problem, it.remedy))
    }
}

impl DefinitionsFile {
    fn parse(path: PathBuf, text: String) -> Result<Self, Failure> {
        let outline: Outline = serde_json::from_str(&text).map_err(|error| {
            // Only an error of this kind quotes the file, which has passwords.
            let why = match error.is_data() {
                true => format!("line {} is not an object with lists", error.line()),
                false => error.to_string(),
            };
            let problem = format!("{} holds no valid definitions: {why}", path.display());
            Failure::new(ExitKind::Config, problem, "write JSON as `rabbitmqctl export_definitions` does")
        })?;
        Ok(Self { path, text: text.into(), has_users: outline.users.is_some_and(|users| !users.is_empty()) })
    }

    /// Logs what the member rejects. Fails only if another attempt may succeed.
    pub(super) async fn import(&self, api: &Api) -> Result<(), CommandError> {
        let request = Request::post("/api/definitions?report_differences=true");
        let RawResponse { status, body } = api.member.request_raw(request, self.text.clone(), IMPORT).await?;
        let (file, answer): (_, Json) = (self.path.display(), serde_json::from_slice(&body).unwrap_or_default());
        match status {
            200..300 => tracing::info!("loaded the definitions of {file}"),
            503 => return Err(CommandError::failed(format!("{file}: {}", refusal(&answer)))),
            _ => tracing::error!("{file}: {}", refusal(&answer)),
        }
        Ok(())
    }
}
