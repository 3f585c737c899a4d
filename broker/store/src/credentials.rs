//! The access key for S3.

use std::path::PathBuf;
use std::sync::Arc;

use object_store::CredentialProvider;
use object_store::aws::AwsCredential;

use crate::{SettingsError, secret};

const NAMES: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/// Reads the key for each request, so that a changed Secret needs no restart. Without a path it reads the environment.
#[derive(Debug)]
pub(crate) struct AccessKey(pub Option<PathBuf>);

impl AccessKey {
    pub fn read(&self) -> Result<AwsCredential, SettingsError> {
        let entries = self.entries()?;
        let source = self.0.as_ref().map_or("the environment".into(), |path| path.display().to_string());
        let value = |name: &str| {
            let named = entries.iter().filter(|(found, _)| found.eq_ignore_ascii_case(name));
            let values = named.map(|(_, value)| trim(value).trim_matches(['"', '\'']));
            match values.filter(|value| !value.is_empty()).collect::<Vec<_>>()[..] {
                [] => Ok(None),
                [value] if value.bytes().all(|byte| (b' '..=b'~').contains(&byte)) => Ok(Some(value.to_owned())),
                [_] => Err(SettingsError(format!("{name} in {source} is not one line of ASCII"))),
                _ => Err(SettingsError(format!("{source} has {name} more than once"))),
            }
        };
        let required = |name: &str| {
            let advice = "give an access key, or set 'credentials: Ambient' to use the workload's identity";
            value(name)?.ok_or_else(|| SettingsError(format!("{source} has no {name}: {advice}")))
        };
        Ok(AwsCredential { key_id: required(NAMES[0])?, secret_key: required(NAMES[1])?, token: value(NAMES[2])? })
    }

    fn entries(&self) -> Result<Vec<(String, String)>, SettingsError> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(match &self.0 {
            None => NAMES.iter().filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?))).collect(),
            Some(path) if path.is_dir() => {
                secret::entries(path)?.into_iter().map(|(name, value)| (name, text(&value))).collect()
            }
            Some(path) => {
                let file = text(&secret::file(path)?);
                let lines = file.lines().filter_map(|line| trim(line).trim_start_matches("export ").split_once('='));
                lines.map(|(name, value)| (name.trim().to_owned(), value.to_owned())).collect()
            }
        })
    }
}

fn trim(text: &str) -> &str {
    text.trim_start_matches('\u{feff}').trim()
}

#[async_trait::async_trait]
impl CredentialProvider for AccessKey {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        self.read().map(Arc::new).map_err(|error| object_store::Error::Generic { store: "S3", source: error.into() })
    }
}
