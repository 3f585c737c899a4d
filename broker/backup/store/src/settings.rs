//! The object storage settings in the broker's configuration, and their validation.

use std::path::PathBuf;
use std::sync::Arc;

use holdfast_archive::{Keys, Store};
use serde::{Deserialize, Serialize};

use crate::bucket::{Bucket, ReadRetry};
use crate::directory::Directory;

const BUCKET_URLS: &str = "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://ACCOUNT/CONTAINER/PREFIX";

/// Says which setting is wrong. It never contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SettingsError(pub(crate) String);

/// Holds no secret, only the paths of secrets. All but `url` is for object storage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Settings {
    /// `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `az://ACCOUNT/CONTAINER/PREFIX`, `file:///DIRECTORY`, or the path of
    /// a directory. The directory must exist.
    pub url: String,
    /// Required for Amazon S3. With an `endpoint` the default is `us-east-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// `https://HOST[:PORT]` or `http://HOST[:PORT]`, instead of the cloud's public endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The default is `Path` with an `endpoint`, and for Amazon S3 `VirtualHosted` if the bucket's name allows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addressing_style: Option<AddressingStyle>,
    /// `http://HOST[:PORT]` of a proxy, through which all HTTPS requests are tunnelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// Certificates in PEM that are trusted instead of the bundled public ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Credentials::is_keys")]
    pub credentials: Credentials,
    /// A mounted Secret or a file with the service's key. It is read for each request. Without it, the environment must
    /// have the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_path: Option<PathBuf>,
    /// The time for one attempt of a request, and again for each 2 MiB that it moves. The default is 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_seconds: Option<u32>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Credentials {
    /// An access key is required.
    #[default]
    Keys,
    /// The identity of the workload, or else that of the instance, from its metadata address.
    Ambient,
}

/// Where a request names the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AddressingStyle {
    /// `https://HOST/BUCKET`
    Path,
    /// `https://BUCKET.HOST`
    VirtualHosted,
}

/// The archive's encryption keys in the broker's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Encryption {
    /// See [`crate::read_keys`].
    pub keys_path: PathBuf,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active_key: Option<String>,
}

impl Encryption {
    pub fn read(&self) -> Result<Keys, SettingsError> {
        crate::read_keys(&self.keys_path, self.active_key.as_deref())
    }
}

impl Credentials {
    fn is_keys(&self) -> bool {
        *self == Credentials::Keys
    }
}

enum Location<'a> {
    Directory(PathBuf),
    Bucket(BucketUrl<'a>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    S3,
    Google,
    Azure,
}

#[derive(Clone, Copy)]
pub(crate) struct BucketUrl<'a> {
    pub service: Service,
    /// Azure's storage account; empty for the other services.
    pub account: &'a str,
    pub bucket: &'a str,
    pub prefix: &'a str,
}

impl<'a> BucketUrl<'a> {
    fn parse(scheme: &str, rest: &'a str) -> Option<Self> {
        let split = |path: &'a str| path.split_once('/').unwrap_or((path, ""));
        let (service, (account, path)) = match scheme {
            "s3" => (Service::S3, ("", rest)),
            "gs" => (Service::Google, ("", rest)),
            "az" => (Service::Azure, split(rest)),
            _ => return None,
        };
        let (bucket, prefix) = split(path);
        Some(BucketUrl { service, account, bucket, prefix: prefix.trim_end_matches('/') })
    }
}

impl Settings {
    /// Checks the settings without reading a file.
    pub fn check(&self) -> Result<(), SettingsError> {
        self.location().map(drop)
    }

    /// The directory, if the store is one.
    pub fn directory(&self) -> Option<PathBuf> {
        match self.location() {
            Ok(Location::Directory(path)) => Some(path),
            _ => None,
        }
    }

    /// Reads the access key and the certificates, and sends no request. A writer then calls
    /// [`holdfast_archive::Archive::probe`].
    pub fn open(&self) -> Result<Arc<dyn Store>, SettingsError> {
        self.open_with(None)
    }

    /// As [`Settings::open`], perhaps for a patient reader.
    pub fn open_with(&self, timeout: Option<ReadRetry>) -> Result<Arc<dyn Store>, SettingsError> {
        Ok(match self.location()? {
            Location::Directory(path) => Arc::new(Directory::new(path)),
            Location::Bucket(url) => Arc::new(Bucket::new(self, url, timeout)?),
        })
    }

    pub(crate) fn region(&self) -> &str {
        self.region.as_deref().unwrap_or("us-east-1")
    }

    /// The regions in China have a domain of their own.
    pub(crate) fn amazon_endpoint(&self, service: &str) -> String {
        let domain: &str = if self.region().starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
        format!("https://{service}.{}.{domain}", self.region())
    }

    pub(crate) fn bucket_address(&self, bucket: &str) -> String {
        let endpoint: String = self.endpoint.clone().unwrap_or_else(|| self.amazon_endpoint("s3"));
        let endpoint: &str = endpoint.trim_end_matches('/');
        // Amazon's certificate does not cover a bucket's name with dots.
        let by_default: bool = self.endpoint.is_none() && !bucket.contains(['.', '_']);
        match self.addressing_style.map_or(by_default, |style| style == AddressingStyle::VirtualHosted) {
            true => endpoint.replacen("://", &format!("://{bucket}."), 1),
            false => format!("{endpoint}/{bucket}"),
        }
    }

    /// Azure has the account in the host name, and its emulator has it in the path.
    pub(crate) fn account_address(&self, account: &str) -> String {
        match self.endpoint.as_deref().map(|endpoint| endpoint.trim_end_matches('/').to_ascii_lowercase()) {
            None => format!("https://{account}.blob.core.windows.net"),
            Some(endpoint) if endpoint.contains(&format!("://{account}.")) => endpoint,
            Some(endpoint) => format!("{endpoint}/{account}"),
        }
    }

    /// The messages do not quote a URL, since somebody may have put a password into it.
    fn location(&self) -> Result<Location<'_>, SettingsError> {
        let directory = |path: &str| {
            require(!path.is_empty(), &format!("url is empty: it must be {BUCKET_URLS} or a directory"))?;
            let only_url = Settings { url: self.url.clone(), ..Settings::default() };
            require(*self == only_url, "url is a directory, and the other settings of a store are for object storage")?;
            Ok(Location::Directory(path.into()))
        };
        match self.url.split_once("://").map(|(scheme, rest)| (scheme.to_ascii_lowercase(), rest)) {
            None => directory(&self.url),
            Some((scheme, path)) if scheme == "file" && path.starts_with('/') => directory(path),
            Some((scheme, rest)) => {
                let rule = format!(
                    "url must be {BUCKET_URLS} or file:///DIRECTORY; the address of a server goes into endpoint"
                );
                let url = BucketUrl::parse(&scheme, rest).ok_or(SettingsError(rule))?;
                self.check_bucket(url).map(|()| Location::Bucket(url))
            }
        }
    }

    fn check_bucket(&self, BucketUrl { service, account, bucket, prefix }: BucketUrl<'_>) -> Result<(), SettingsError> {
        let is_name = |name: &str, others: &str, max: usize| {
            is_word(name, others) && (3..=max).contains(&name.len()) && !name.contains(char::is_uppercase)
        };
        let rule =
            "url must be az://ACCOUNT/CONTAINER/PREFIX, with the lower-case names of a storage account and a container";
        require(service != Service::Azure || (is_name(account, "", 24) && is_name(bucket, "-", 63)), rule)?;
        let (is_s3, rule) = (service == Service::S3, "region and addressingStyle are only for S3: remove them");
        require(is_s3 || (self.region.is_none() && self.addressing_style.is_none()), rule)?;
        let is_bucket = is_word(bucket, "-._") && bucket.starts_with(|first: char| first.is_ascii_alphanumeric());
        require(is_bucket, "the bucket in url may have letters, digits, '-', '.' and '_', and no credentials")?;
        require(!bucket.ends_with("--x-s3"), "url names a directory bucket, which does not list objects in order")?;
        let is_folder = |folder: &str| is_word(folder, "-._=") && folder != "." && folder != "..";
        let rule = "the prefix in url must be names of letters, digits, '-', '.', '_' and '=', with '/' between them";
        require(prefix.is_empty() || prefix.split('/').all(is_folder), rule)?;
        require(self.region.as_ref().is_none_or(|it| is_word(it, "-_")), "region must be a name such as eu-north-1")?;
        require(
            !is_s3 || self.region.is_some() || self.endpoint.is_some(),
            "set region, or endpoint for object storage other than Amazon S3",
        )?;
        let rule = "endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without credentials, bucket or path";
        require(self.endpoint.as_deref().is_none_or(is_endpoint), rule)?;
        let is_plain = self.endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http://"));
        require(!is_plain || self.ca_file.is_none(), "caFile needs an endpoint with https")?;
        let is_hosted: bool = self.addressing_style == Some(AddressingStyle::VirtualHosted);
        let rule = "'addressingStyle: VirtualHosted' needs an endpoint with a host name, not an IP address";
        require(!is_hosted || is_endpoint(&self.bucket_address(bucket)), rule)?;
        let is_proxy = |proxy: &str| proxy.starts_with("http://") && is_endpoint(proxy);
        require(self.proxy.as_deref().is_none_or(is_proxy), "proxy must be http://HOST[:PORT], without credentials")?;
        require(!is_plain || self.proxy.is_none(), "proxy needs an endpoint with https")?;
        let is_twice = self.credentials == Credentials::Ambient && self.credentials_path.is_some();
        require(!is_twice, "set either credentialsPath or 'credentials: Ambient'")?;
        require(self.timeout_seconds.is_none_or(|it| (1..=3600).contains(&it)), "timeoutSeconds must be 1 to 3600")
    }
}

fn require(holds: bool, rule: &str) -> Result<(), SettingsError> {
    if holds { Ok(()) } else { Err(SettingsError(rule.to_owned())) }
}

fn is_word(text: &str, others: &str) -> bool {
    !text.is_empty() && text.chars().all(|letter| letter.is_ascii_alphanumeric() || others.contains(letter))
}

/// The library panics if either of its two parsers refuses an address.
fn is_endpoint(text: &str) -> bool {
    let host = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    host.is_some_and(|host| is_word(host.trim_end_matches('/'), "-._:[]"))
        && text.parse::<http::Uri>().is_ok()
        && url::Url::parse(text).is_ok()
}

#[cfg(test)]
mod tests {
    use super::AddressingStyle::{Path, VirtualHosted};
    use super::*;

    #[test]
    fn the_address_of_a_storage_account_names_it_once() {
        for (endpoint, expected) in [
            (None, "https://acme.blob.core.windows.net"),
            (Some("https://Acme.blob.test/"), "https://acme.blob.test"),
            (Some("http://127.0.0.1:10000"), "http://127.0.0.1:10000/acme"),
        ] {
            let settings = Settings { endpoint: endpoint.map(Into::into), ..Settings::default() };
            assert_eq!(settings.account_address("acme"), expected);
        }
    }

    #[test]
    fn the_address_of_a_bucket_follows_region_endpoint_and_style() {
        for (region, endpoint, addressing_style, bucket, expected) in [
            ("eu-north-1", None, None, "dr", "https://dr.s3.eu-north-1.amazonaws.com"),
            ("eu-north-1", None, None, "d.r", "https://s3.eu-north-1.amazonaws.com/d.r"),
            ("cn-north-1", None, None, "dr", "https://dr.s3.cn-north-1.amazonaws.com.cn"),
            ("cn-north-1", None, Some(Path), "dr", "https://s3.cn-north-1.amazonaws.com.cn/dr"),
            ("r", Some("https://s3.test:9000/"), None, "dr", "https://s3.test:9000/dr"),
            ("r", Some("https://s3.test:9000/"), Some(VirtualHosted), "dr", "https://dr.s3.test:9000"),
        ] {
            let (region, endpoint) = (Some(region.into()), endpoint.map(Into::into));
            let settings = Settings { region, endpoint, addressing_style, ..Settings::default() };
            assert_eq!(settings.bucket_address(bucket), expected);
        }
    }
}
