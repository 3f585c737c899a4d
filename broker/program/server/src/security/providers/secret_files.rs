//! Reads the files with the keys, CA certificates and credentials for identity providers. They are read at each use, so
//! a changed Kubernetes Secret needs no restart.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use holdfast_store::CaVerifier;
use rustls::client::WantsClientCert;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ConfigBuilder};

use crate::config::utf8_utf16_decoding;
use crate::security::tls::provider;

#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("cannot read {path}: {error}")]
    Unreadable { path: PathBuf, error: std::io::Error },
    #[error("{path}: {why}")]
    NotText { path: PathBuf, why: utf8_utf16_decoding::NotText },
    #[error("{path} is empty")]
    Empty { path: PathBuf },
    #[error("the CA file has no certificate in PEM format")]
    NoCertificate,
    #[error("{path} has no private key in PEM format")]
    NoKey { path: PathBuf },
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}

pub(super) fn text(path: &Path) -> Result<String, FileError> {
    let bytes = std::fs::read(path).map_err(|error| FileError::Unreadable { path: path.into(), error })?;
    utf8_utf16_decoding::decode(&bytes).map_err(|why| FileError::NotText { path: path.into(), why })
}

/// A name or a password, without the line end that editors add.
pub(super) fn line(path: &Path) -> Result<String, FileError> {
    match text(path)?.trim_end_matches(['\r', '\n']) {
        "" => Err(FileError::Empty { path: path.into() }),
        line => Ok(line.to_owned()),
    }
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    Ok(CertificateDer::pem_slice_iter(text(path)?.as_bytes()).map_while(Result::ok).collect())
}

pub(super) fn tls(ca_file: Option<&Path>) -> Result<Arc<ClientConfig>, FileError> {
    Ok(Arc::new(trusting(ca_file)?.with_no_client_auth()))
}

pub(super) fn mutual_tls(ca_file: Option<&Path>, chain: &Path, key: &Path) -> Result<ClientConfig, FileError> {
    let key =
        PrivateKeyDer::from_pem_slice(text(key)?.as_bytes()).map_err(|_| FileError::NoKey { path: key.into() })?;
    Ok(trusting(ca_file)?.with_client_auth_cert(certificates(chain)?, key)?)
}

/// Trusts only the CAs of the file, or else the public ones.
pub(super) fn trusting(ca_file: Option<&Path>) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, FileError> {
    let trusted: Vec<CertificateDer<'static>> = match ca_file {
        Some(path) => certificates(path)?,
        None => webpki_root_certs::TLS_SERVER_ROOT_CERTS.to_vec(),
    };
    let verifier = CaVerifier::new(trusted).ok_or(FileError::NoCertificate)?;
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    Ok(builder?.dangerous().with_custom_certificate_verifier(verifier))
}
