//! Builds the TLS configuration for client listeners that have a separate server certificate or that ask for client
//! certificates.

use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{RootCertStore, ServerConfig};

use crate::config::utf8_utf16_decoding;
use crate::config::{CertificateLogin, ClientTls};
use crate::fatal_error::Failure;
use crate::security::tls::{CertificateExpiries, bad, certificates, expiries, fingerprint, mismatch, provider};

/// The contents of the files that a [`ClientTls`] names, all read at one time.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientPem {
    cert: Vec<u8>,
    key: Vec<u8>,
    ca: Option<Vec<u8>>,
}

impl ClientPem {
    /// Reads the files. An error names its file.
    pub fn read(files: &ClientTls) -> Result<Self, Failure> {
        let text = |bytes: Vec<u8>| utf8_utf16_decoding::decode(&bytes).map_or(bytes, String::into_bytes);
        let read = |path: &Path| std::fs::read(path).map(text).map_err(|error| bad(path, &error.to_string()));
        let ca = files.ca_path().map(read).transpose()?;
        // Some issuers write an empty `ca.crt`. It counts as absent, unless `login` needs the CAs.
        let ca = ca.filter(|pem| files.login.is_some() || !pem.trim_ascii().is_empty());
        Ok(Self { cert: read(&files.cert)?, key: read(&files.key)?, ca })
    }

    /// When the certificates and their CAs end.
    pub fn expiries(&self, files: &ClientTls) -> Result<CertificateExpiries, Failure> {
        let client_cas = files.ca_path().zip(self.ca.as_deref());
        let client_cas = client_cas.map_or_else(|| Ok(Vec::new()), |(path, pem)| certificates(path, pem))?;
        Ok(CertificateExpiries { own: expiries(&certificates(&files.cert, &self.cert)?), cas: expiries(&client_cas) })
    }

    pub(crate) fn fingerprint(&self, files: &ClientTls) -> Option<String> {
        fingerprint(&certificates(&files.cert, &self.cert).ok()?)
    }

    /// The configuration of the listener for AMQP. If CAs are given, it asks clients for a certificate.
    pub fn amqp_server(&self, files: &ClientTls) -> Result<Arc<ServerConfig>, Failure> {
        let Some((path, pem)) = files.ca_path().zip(self.ca.as_deref()) else { return self.http_server(files) };
        let mut client_cas = RootCertStore::empty();
        for certificate in certificates(path, pem)? {
            client_cas.add(certificate).map_err(|error| bad(path, &error.to_string()))?;
        }
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(client_cas), provider());
        let verifier = match files.login {
            Some(CertificateLogin::Required) => verifier,
            _ => verifier.allow_unauthenticated(),
        };
        self.server(files, verifier.build().map_err(|error| bad(path, &error.to_string()))?)
    }

    /// The configuration of the listener for the management API, where users log in with a password.
    pub fn http_server(&self, files: &ClientTls) -> Result<Arc<ServerConfig>, Failure> {
        self.server(files, WebPkiClientVerifier::no_client_auth())
    }

    fn server(&self, files: &ClientTls, verifier: Arc<dyn ClientCertVerifier>) -> Result<Arc<ServerConfig>, Failure> {
        let chain = certificates(&files.cert, &self.cert)?;
        let key = PrivateKeyDer::from_pem_slice(&self.key).map_err(|error| bad(&files.key, &error.to_string()))?;
        let config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_client_cert_verifier(verifier).with_single_cert(chain, key))
            .map_err(|error| mismatch(&error.to_string()))?;
        Ok(Arc::new(config))
    }
}
