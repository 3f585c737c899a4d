//! The client for Google Cloud Storage.

use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use holdfast_archive::Digest;
use object_store::CredentialProvider;
use object_store::gcp::{GcpCredential, GcpCredentialProvider, GoogleCloudStorage, GoogleCloudStorageBuilder};

use crate::cloud_client_trait::{Client, no_key, not_set_up, retry};
use crate::credentials::{SETTING, Variables};
use crate::transport::Transport;
use crate::{Credentials, Settings, SettingsError, read_secret_files};

const KEY: &str = "GOOGLE_SERVICE_ACCOUNT_KEY";
const KEY_FILE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
const ENDPOINT: &str = "https://storage.googleapis.com";

pub(crate) fn client(
    settings: &Settings,
    bucket: &str,
    transport: Transport,
) -> Result<GoogleCloudStorage, SettingsError> {
    let builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(bucket)
        .with_base_url(settings.endpoint.as_deref().unwrap_or(ENDPOINT).trim_end_matches('/'))
        .with_retry(retry())
        .with_http_connector(transport);
    let named: Option<String> = std::env::var(KEY_FILE).ok().filter(|path| !path.is_empty());
    match settings.credentials {
        Credentials::Keys => {
            let path = settings.credentials_path.clone().or(named.map(PathBuf::from));
            let key = ServiceAccountKey { path, builder: builder.clone(), current: Mutex::default() };
            key.signer()?;
            builder.with_credentials(Arc::new(key)).build().map_err(not_set_up)
        }
        // The library's error may quote the file.
        Credentials::Ambient => named
            .into_iter()
            .fold(builder, |builder, path| builder.with_application_credentials(path))
            .build()
            .map_err(|_| {
                not_set_up(format!(
                    "the file in {KEY_FILE}, or else gcloud's application default credentials, must be readable JSON \
                     of the type service_account or authorized_user"
                ))
            }),
    }
}

#[async_trait::async_trait]
impl Client for GoogleCloudStorage {
    async fn secrets(&self) -> object_store::Result<Vec<String>> {
        Ok(vec![self.credentials().get_credential().await?.bearer.clone()])
    }
}

struct ServiceAccountKey {
    path: Option<PathBuf>,
    builder: GoogleCloudStorageBuilder,
    /// The hash of the key that was last read, and what signs and caches its tokens.
    current: Mutex<Option<(Digest, GcpCredentialProvider)>>,
}

impl ServiceAccountKey {
    fn signer(&self) -> Result<GcpCredentialProvider, SettingsError> {
        let (json, source) = match self.path.as_deref() {
            Some(path) if !path.is_dir() => {
                (read_secret_files::text(&read_secret_files::file(SETTING, path)?), path.display().to_string())
            }
            path => {
                let found = Variables::read(path, &[KEY])?;
                (found.text(KEY)?.ok_or_else(|| found.lacks(KEY))?.to_owned(), format!("{KEY} in {}", found.source))
            }
        };
        let hash = Digest::of(&[json.as_bytes()]);
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, signer)) = current.as_ref().filter(|(known, _)| *known == hash) {
            return Ok(signer.clone());
        }
        // The library's error may quote the key.
        let client = self.builder.clone().with_service_account_key(json).build().map_err(|_| {
            let advice = "give the JSON file as Google issues it, with private_key, private_key_id and client_email";
            SettingsError(format!("{source} is not a service account key: {advice}"))
        })?;
        Ok(current.insert((hash, client.credentials().clone())).1.clone())
    }
}

impl fmt::Debug for ServiceAccountKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceAccountKey").finish_non_exhaustive()
    }
}

#[async_trait::async_trait]
impl CredentialProvider for ServiceAccountKey {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        self.signer().map_err(no_key)?.get_credential().await
    }
}
