//! Collects, redacts and writes the files of a support bundle.
//!
//! Every file is redacted. The bundle also lists the files that could not be collected.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::path::Path;

use anyhow::{Context as _, Result};
use flate2::Compression;
use flate2::write::GzEncoder;
use holdfast::api::v1alpha1::Names;
use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;

use super::redact;
use crate::{output::printable, shovel_federation_status::Link};

/// The summary repeats this file.
pub const LINKS_DOWN: &str = "health/links-down.json";
const NEVER: &str = "Secrets, definitions, messages, and the logs of your own containers are never in a bundle. \
                     Names of queues, users and hosts are: read it before you pass it on.";

pub enum Content {
    /// It is written as JSON.
    Value(Value),
    Text(String),
}

/// A path in the bundle, with its content or the reason why there is none.
pub type Found = (String, Result<Content>);

pub struct Bundle {
    names: Names,
    time: Timestamp,
    files: BTreeMap<String, String>,
    left_out: Vec<LeftOut>,
}

#[derive(Serialize)]
struct LeftOut {
    what: String,
    why: String,
}

/// The command's result, which is also in the bundle.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    #[serde(skip_serializing_if = "String::is_empty")]
    file: String,
    cluster: String,
    namespace: String,
    time: Timestamp,
    plugin_version: &'static str,
    files: Vec<String>,
    left_out: Vec<LeftOut>,
    links_down: Option<Vec<Link>>,
    note: &'static str,
}

impl Bundle {
    pub fn new(names: &Names, time: Timestamp) -> Self {
        Self { names: names.clone(), time, files: BTreeMap::new(), left_out: Vec::new() }
    }

    pub fn add(&mut self, path: String, content: Result<Content>) {
        let text = match content {
            Ok(Content::Text(text)) => redact::text(&text),
            Ok(Content::Value(mut value)) => {
                redact::value(&mut value);
                format!("{value:#}\n")
            }
            Err(error) => return self.leave_out(path, &error),
        };
        self.files.insert(path, text);
    }

    pub fn leave_out(&mut self, what: String, why: &anyhow::Error) {
        self.left_out.push(LeftOut { what, why: redact::text(&format!("{why:#}")) });
    }

    /// Writes a new file that only its owner can read. All that it holds is in `folder`.
    pub fn write(mut self, path: &Path, folder: &str) -> Result<Summary> {
        let summary = Summary {
            file: String::new(),
            cluster: self.names.cluster,
            namespace: self.names.namespace,
            time: self.time,
            plugin_version: env!("CARGO_PKG_VERSION"),
            files: self.files.keys().cloned().collect(),
            left_out: self.left_out,
            links_down: self.files.get(LINKS_DOWN).and_then(|text| serde_json::from_str(text).ok()),
            note: NEVER,
        };
        self.files.insert("summary.json".into(), serde_json::to_string_pretty(&summary)? + "\n");
        let mut options = OpenOptions::new();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let failed = || format!("cannot write {}", path.display());
        let file = options.write(true).create_new(true).open(path).with_context(failed)?;
        let packed = pack(file, folder, &self.files, self.time);
        packed.inspect_err(|_| drop(std::fs::remove_file(path))).with_context(failed)?;
        Ok(Summary { file: path.display().to_string(), ..summary })
    }
}

fn pack(file: File, folder: &str, files: &BTreeMap<String, String>, time: Timestamp) -> std::io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
    for (path, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(time.as_second().unsigned_abs());
        archive.append_data(&mut header, format!("{folder}/{path}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish().map(drop)
}

impl Summary {
    pub fn text(&self) -> String {
        let mut lines = vec![format!("Wrote {} with {} files.", self.file, self.files.len())];
        if !self.left_out.is_empty() {
            lines.push("Left out:".to_owned());
            lines.extend(self.left_out.iter().map(|LeftOut { what, why }| format!("  {what}: {why}")));
        }
        if let Some(links) = self.links_down.as_ref().filter(|links| !links.is_empty()) {
            lines.push("Links that are down:".to_owned());
            lines.extend(links.iter().map(|link| format!("  {}", printable(&link.to_string()))));
        }
        lines.push(NEVER.to_owned());
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use serde_json::json;

    use super::*;

    #[test]
    fn a_bundle_is_redacted_says_what_it_lacks_and_replaces_no_file() {
        let bundle = || {
            let mut bundle =
                Bundle::new(&Names { cluster: "mq".into(), namespace: "shop".into() }, Timestamp::UNIX_EPOCH);
            bundle.add(format!("logs/{}.log", "long".repeat(60)), Ok(Content::Text("at amqp://a:hush@mq".into())));
            bundle.add("objects/pods.json".into(), Ok(Content::Value(json!([{ "args": ["hush"] }]))));
            bundle.add("health/mq-0-0".into(), Err(anyhow::anyhow!("no answer from https://a:hush@proxy")));
            let link =
                json!({ "vhost": "/", "name": "out", "kind": "shovel", "state": "down", "error": "amqp://a:hush@b" });
            bundle.add(LINKS_DOWN.into(), Ok(Content::Value(json!([link]))));
            bundle
        };
        let path = std::env::temp_dir().join(format!("holdfast-bundle-{}.tar.gz", Timestamp::now().as_nanosecond()));
        let summary = bundle().write(&path, "top").expect("a new file");
        let again = bundle().write(&path, "other");
        let bytes = std::fs::read(&path).expect("the file");
        std::fs::remove_file(&path).expect("the file");
        assert!(again.is_err());
        assert!(summary.text().contains("shovel 'out' in '/': down"), "{}", summary.text());
        assert!(summary.text().contains("health/mq-0-0: no answer"), "{}", summary.text());

        let mut paths = Vec::new();
        for entry in tar::Archive::new(flate2::read::GzDecoder::new(&bytes[..])).entries().expect("an archive") {
            let (mut entry, mut text) = (entry.expect("an entry"), String::new());
            entry.read_to_string(&mut text).expect("text");
            assert!(text.contains("REDACTED") && !text.contains("hush"), "{text}");
            paths.push(entry.path().expect("a path").display().to_string());
        }
        assert_eq!(
            paths,
            [
                "top/health/links-down.json",
                &format!("top/logs/{}.log", "long".repeat(60)),
                "top/objects/pods.json",
                "top/summary.json"
            ]
        );
    }
}
