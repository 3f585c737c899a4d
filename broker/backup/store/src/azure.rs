//! The client for Azure Blob Storage.

use std::path::PathBuf;
use std::sync::Arc;

use object_store::CredentialProvider;
use object_store::azure::{AzureAccessKey, AzureConfigKey, AzureCredential, MicrosoftAzure, MicrosoftAzureBuilder};

use crate::cloud_client_trait::{Client, no_key, not_set_up, retry};
use crate::credentials::Variables;
use crate::transport::Transport;
use crate::{Credentials, Settings, SettingsError};

const KEY: &str = "AZURE_STORAGE_KEY";

/// The variables of a workload identity, and of a managed identity.
const AMBIENT: [(&str, AzureConfigKey); 5] = [
    ("AZURE_CLIENT_ID", AzureConfigKey::ClientId),
    ("AZURE_TENANT_ID", AzureConfigKey::AuthorityId),
    ("AZURE_FEDERATED_TOKEN_FILE", AzureConfigKey::FederatedTokenFile),
    ("AZURE_AUTHORITY_HOST", AzureConfigKey::AuthorityHost),
    ("IDENTITY_ENDPOINT", AzureConfigKey::MsiEndpoint),
];

pub(crate) fn client(
    settings: &Settings,
    account: &str,
    container: &str,
    transport: Transport,
) -> Result<MicrosoftAzure, SettingsError> {
    let builder = MicrosoftAzureBuilder::new()
        .with_account(account)
        .with_container_name(container)
        .with_endpoint(settings.account_address(account))
        .with_retry(retry())
        .with_http_connector(transport);
    let builder = match settings.credentials {
        Credentials::Keys => {
            let key = AccountKey(settings.credentials_path.clone());
            key.read()?;
            builder.with_credentials(Arc::new(key))
        }
        Credentials::Ambient => AMBIENT.into_iter().fold(builder, |builder, (name, key)| match std::env::var(name) {
            // AKS ends the authority's address with a slash, and the library adds another.
            Ok(value) => builder.with_config(key, value.trim_end_matches('/')),
            Err(_) => builder,
        }),
    };
    builder.build().map_err(not_set_up)
}

#[async_trait::async_trait]
impl Client for MicrosoftAzure {
    async fn secrets(&self) -> object_store::Result<Vec<String>> {
        Ok(match &*self.credentials().get_credential().await? {
            AzureCredential::BearerToken(token) => vec![token.clone()],
            // An account key is never sent.
            _ => Vec::new(),
        })
    }
}

#[derive(Debug)]
struct AccountKey(Option<PathBuf>);

impl AccountKey {
    fn read(&self) -> Result<AzureCredential, SettingsError> {
        let found = Variables::read(self.0.as_deref(), &[KEY])?;
        AzureAccessKey::try_new(&found.required(KEY)?).map(AzureCredential::AccessKey).map_err(|_| {
            let advice = "give the storage account's access key, not a connection string or a SAS token";
            SettingsError(format!("{KEY} in {} is not base64: {advice}", found.source))
        })
    }
}

#[async_trait::async_trait]
impl CredentialProvider for AccountKey {
    type Credential = AzureCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AzureCredential>> {
        self.read().map(Arc::new).map_err(no_key)
    }
}
