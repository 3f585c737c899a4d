//! Writes a summary of this member's configuration to the backup archive, so that a standby cluster can check whether
//! its own configuration matches.
//!
//! The summary is called the *profile*. It includes the listeners, the CA and the volume size.

use std::path::Path;
use std::time::Duration;

use holdfast_admin::Profile;
use holdfast_archive::{Error, Keys};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use sha2::{Digest, Sha256};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate};

use super::io_threads::salt;
use super::lazy_open::Opener;
use crate::config::Config;
use crate::monitoring::metrics::NodeMetrics;

/// Certificates, keys and the volume's size change without a restart.
const CHECK_EVERY: Duration = Duration::from_secs(60);
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// It reads files, and so blocks.
pub(super) fn of(config: &Config) -> Profile {
    let listeners = [
        ("amqp", config.listeners.amqp.address().is_some()),
        ("amqps", config.listeners.amqps.address().is_some()),
        ("management", config.management().address().is_some()),
        ("managementTLS", config.management_tls().address().is_some()),
        ("certificateLogin", config.client_tls().is_some_and(|tls| tls.ca.is_some())),
    ];
    let shovels = config.shovels.clone().unwrap_or_default();
    Profile {
        listeners: listeners.into_iter().filter(|(_, is_on)| *is_on).map(|(name, _)| name.to_owned()).collect(),
        ca: issuer(config.client_tls().map_or(&config.tls.cert, |tls| &tls.cert), &config.tls.ca),
        volume_bytes: rustix::fs::statvfs(&config.data_dir)
            .ok()
            .map(|stat| stat.f_blocks.saturating_mul(stat.f_frsize)),
        link_hosts: shovels.allow.into_iter().collect(),
        link_secrets: shovels.secret_names.into_iter().collect(),
    }
}

/// The issuer of a chain's last certificate. Two CAs may have one name, so its key is identified too: by the
/// certificate's authority key identifier, or else by the CA's own certificate.
fn issuer(chain: &Path, cluster_ca: &Path) -> Option<String> {
    let last = CertificateDer::pem_file_iter(chain).ok()?.flatten().last()?;
    let (_, top) = X509Certificate::from_der(&last).ok()?;
    let named = top.extensions().iter().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(it) => Some(it.key_identifier.as_ref()?.0.to_vec()),
        ParsedExtension::SubjectKeyIdentifier(it) if top.subject() == top.issuer() => Some(it.0.to_vec()),
        _ => None,
    });
    let key = named.or_else(|| {
        CertificateDer::pem_file_iter(cluster_ca).ok()?.flatten().chain([last.clone()]).find_map(|der| {
            let (_, ca) = X509Certificate::from_der(&der).ok()?;
            (ca.subject().as_raw() == top.issuer().as_raw()).then(|| Sha256::digest(ca.public_key().raw).to_vec())
        })
    })?;
    let key: String = key.iter().take(8).map(|byte| format!("{byte:02x}")).collect();
    Some(format!("{} (key {key})", top.issuer()))
}

/// Runs until the process ends. It calls the store only at the start and after a change, so members that differ do not
/// keep overwriting each other.
pub(super) fn keep_published(config: &Config, mut opener: Opener, metrics: &NodeMetrics) {
    let (cluster_id, mut published, mut pause) = (metrics.cluster.wait(), None, FIRST_PAUSE);
    loop {
        std::thread::sleep(pause);
        pause = CHECK_EVERY.min(pause * 2);
        if let Err(error) = publish(of(config), cluster_id, &mut opener, &mut published) {
            tracing::debug!(%error, "cannot write this member's profile to the archive");
        }
    }
}

fn publish(
    profile: Profile,
    cluster_id: &str,
    opener: &mut Opener,
    published: &mut Option<(Profile, Keys)>,
) -> Result<(), Error> {
    let (archive, content) = (opener.open()?, serde_json::json!(profile).to_string());
    let wanted = Some((profile, archive.keys().clone()));
    if *published != wanted && archive.page(archive.newest_page()?)?.author.cluster_id == cluster_id {
        opener.open_to_seal()?.set_profile(content.as_bytes(), salt())?;
        *published = wanted;
    }
    Ok(())
}
