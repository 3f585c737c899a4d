//! Keys, CAs and credentials of providers. They are read at each use, so a changed Secret needs no restart.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use holdfast_store::CaVerifier;
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::config::text_file;
use crate::security::tls::provider;

#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("cannot read {path}: {error}")]
    Unreadable { path: PathBuf, error: std::io::Error },
    #[error("{path}: {why}")]
    NotText { path: PathBuf, why: text_file::NotText },
    #[error("{path} is empty")]
    Empty { path: PathBuf },
    #[error("the CA file has no certificate in PEM format")]
    NoCertificate,
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}

pub(super) fn text(path: &Path) -> Result<String, FileError> {
    let bytes = std::fs::read(path).map_err(|error| FileError::Unreadable { path: path.into(), error })?;
    text_file::decode(&bytes).map_err(|why| FileError::NotText { path: path.into(), why })
}

/// A name or a password, without the line end that editors add.
pub(super) fn line(path: &Path) -> Result<String, FileError> {
    match text(path)?.trim_end_matches(['\r', '\n']) {
        "" => Err(FileError::Empty { path: path.into() }),
        line => Ok(line.to_owned()),
    }
}

/// Trusts only the CAs of the file, or else the public ones.
pub(super) fn tls(ca_file: Option<&Path>) -> Result<Arc<ClientConfig>, FileError> {
    let trusted: Vec<CertificateDer<'static>> = match ca_file {
        Some(path) => CertificateDer::pem_slice_iter(text(path)?.as_bytes()).map_while(Result::ok).collect(),
        None => webpki_root_certs::TLS_SERVER_ROOT_CERTS.to_vec(),
    };
    let verifier = CaVerifier::new(trusted).ok_or(FileError::NoCertificate)?;
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder?.dangerous().with_custom_certificate_verifier(verifier);
    Ok(Arc::new(builder.with_no_client_auth()))
}
