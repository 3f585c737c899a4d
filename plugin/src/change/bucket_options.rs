//! Command-line options that specify the object storage bucket of a backup archive.
//!
//! They are needed when the bucket cannot be looked up in a cluster's spec, for example because the cluster is gone.

use clap::Args;
use serde_json::{Value, json};

use crate::kube_client::object_name;

#[derive(Args)]
#[group(requires = "archive")]
pub struct BucketOptions {
    /// Read the archive at this URL, such as s3://BUCKET/PREFIX. Its cluster need not exist
    #[arg(long, value_name = "URL")]
    pub archive: Option<String>,
    /// The region of that bucket
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// The endpoint of its object storage
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// Whether requests name the bucket in the path or in the host name
    #[arg(long, value_name = "STYLE", value_parser = ["Path", "VirtualHosted"])]
    addressing_style: Option<String>,
    /// An HTTP proxy for the requests to the bucket
    #[arg(long, value_name = "URL")]
    store_proxy: Option<String>,
    /// The Secret with the bucket's credentials
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    store_secret: Option<String>,
    /// Use the pods' workload identity for the bucket
    #[arg(long, conflicts_with = "store_secret")]
    ambient_credentials: bool,
    /// The Secret with the ca.crt of the object storage
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    store_ca_secret: Option<String>,
    /// The PersistentVolumeClaim of an archive at file:///FOLDER
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    store_claim: Option<String>,
    /// The Secret with the archive's encryption keys
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    encryption_secret: Option<String>,
}

impl BucketOptions {
    pub fn store(&self) -> Option<Value> {
        Some(json!({
            "url": self.archive.as_ref()?,
            "region": self.region,
            "endpoint": self.endpoint,
            "addressingStyle": self.addressing_style,
            "proxy": self.store_proxy,
            "secretName": self.store_secret,
            "credentials": self.ambient_credentials.then_some("Ambient"),
            "caSecretName": self.store_ca_secret,
            "claimName": self.store_claim,
        }))
    }

    pub fn encryption(&self) -> Option<Value> {
        self.encryption_secret.as_ref().map(|name| json!({ "secretName": name }))
    }
}
