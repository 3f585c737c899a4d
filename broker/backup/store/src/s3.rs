//! The client for Amazon S3, and for what is compatible with it.

use std::path::PathBuf;
use std::sync::Arc;

use object_store::CredentialProvider;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, Checksum};

use crate::cloud_client_trait::{Client, no_key, not_set_up, retry};
use crate::credentials::Variables;
use crate::transport::Transport;
use crate::{Credentials, Settings, SettingsError};

const NAMES: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/// The variables by which a platform gives a workload its identity.
const AMBIENT: [(&str, AmazonS3ConfigKey); 6] = [
    ("AWS_WEB_IDENTITY_TOKEN_FILE", AmazonS3ConfigKey::WebIdentityTokenFile),
    ("AWS_ROLE_ARN", AmazonS3ConfigKey::RoleArn),
    ("AWS_ROLE_SESSION_NAME", AmazonS3ConfigKey::RoleSessionName),
    ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", AmazonS3ConfigKey::ContainerCredentialsRelativeUri),
    ("AWS_CONTAINER_CREDENTIALS_FULL_URI", AmazonS3ConfigKey::ContainerCredentialsFullUri),
    ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", AmazonS3ConfigKey::ContainerAuthorizationTokenFile),
];

pub(crate) fn client(settings: &Settings, bucket: &str, transport: Transport) -> Result<AmazonS3, SettingsError> {
    let builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(settings.region())
        // The library then takes the endpoint as the bucket's whole address, in either style.
        .with_virtual_hosted_style_request(true)
        .with_endpoint(settings.bucket_address(bucket))
        .with_config(AmazonS3ConfigKey::StsEndpoint, settings.amazon_endpoint("sts"))
        // A bucket with Object Lock and a default retention accepts no upload without a checksum.
        .with_checksum_algorithm(Checksum::SHA256)
        .with_retry(retry())
        .with_http_connector(transport);
    let builder = match settings.credentials {
        // With a provider of its own, the library asks no other source, such as the instance's metadata address.
        Credentials::Keys => {
            let key = AccessKey(settings.credentials_path.clone());
            key.read()?;
            builder.with_credentials(Arc::new(key))
        }
        Credentials::Ambient => AMBIENT.into_iter().fold(builder, |builder, (name, key)| match std::env::var(name) {
            Ok(value) => builder.with_config(key, value),
            Err(_) => builder,
        }),
    };
    builder.build().map_err(not_set_up)
}

#[async_trait::async_trait]
impl Client for AmazonS3 {
    async fn secrets(&self) -> object_store::Result<Vec<String>> {
        let key = self.credentials().get_credential().await?;
        Ok(key.token.iter().chain([&key.secret_key, &key.key_id]).cloned().collect())
    }
}

#[derive(Debug)]
struct AccessKey(Option<PathBuf>);

impl AccessKey {
    fn read(&self) -> Result<AwsCredential, SettingsError> {
        let (found, [id, secret, token]) = (Variables::read(self.0.as_deref(), &NAMES)?, NAMES);
        Ok(AwsCredential {
            key_id: found.required(id)?,
            secret_key: found.required(secret)?,
            token: found.line(token)?,
        })
    }
}

#[async_trait::async_trait]
impl CredentialProvider for AccessKey {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        self.read().map(Arc::new).map_err(no_key)
    }
}
