//! Reads the member's certificate files, and builds the TLS configurations for connections with other members,
//! administrators and clients.
//!
//! Members and administrators use mutual TLS with certificates of the cluster's CA. AMQP clients verify the
//! broker's certificate. They log in with a password, or with a certificate if the configuration names CAs for
//! that (`crate::security::client_listener_tls`).

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, ClientConfig, RootCertStore, ServerConfig};
use sha2::{Digest, Sha256};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::config::TlsFiles;
use crate::config::utf8_utf16_decoding;
use crate::fatal_error::{ExitKind, Failure};

/// The contents of the certificate files, read at one time.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    ca: Vec<u8>,
    cert: Vec<u8>,
    key: Vec<u8>,
}

impl Pem {
    /// Reads the three files. An error names its file.
    pub fn read(files: &TlsFiles) -> Result<Self, Failure> {
        // A byte-order mark would hide the first certificate.
        let text = |bytes: Vec<u8>| utf8_utf16_decoding::decode(&bytes).map_or(bytes, String::into_bytes);
        let read = |path: &Path| std::fs::read(path).map(text).map_err(|error| bad(path, &error.to_string()));
        Ok(Self { ca: read(&files.ca)?, cert: read(&files.cert)?, key: read(&files.key)? })
    }
}

/// When the certificates of a listener end, in seconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateExpiries {
    pub own: Vec<i64>,
    pub cas: Vec<i64>,
}

/// Returns when each of the certificates ends, without those that cannot be read.
pub(crate) fn expiries(certificates: &[CertificateDer<'_>]) -> Vec<i64> {
    let end = |der: &CertificateDer<'_>| Some(X509Certificate::from_der(der).ok()?.1.validity().not_after.timestamp());
    certificates.iter().filter_map(end).collect()
}

/// The SHA-256 of a chain's first certificate, in hex.
pub(crate) fn fingerprint(chain: &[CertificateDer<'_>]) -> Option<String> {
    Some(format!("{:x}", Sha256::digest(chain.first()?)))
}

/// The parsed certificate files.
pub struct Certificates {
    ends: CertificateExpiries,
    cas: Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl Certificates {
    /// Reads and parses the files. An error names its file.
    pub fn load(files: &TlsFiles) -> Result<Self, Failure> {
        Self::parse(files, &Pem::read(files)?)
    }

    /// Parses what was read from `files`. An error names its file.
    pub fn parse(files: &TlsFiles, pem: &Pem) -> Result<Self, Failure> {
        let mut root_store = RootCertStore::empty();
        let trusted = certificates(&files.ca, &pem.ca)?;
        let chain = certificates(&files.cert, &pem.cert)?;
        let ends = CertificateExpiries { own: expiries(&chain), cas: expiries(&trusted) };
        for certificate in trusted {
            root_store.add(certificate).map_err(|error| bad(&files.ca, &error.to_string()))?;
        }
        let key = PrivateKeyDer::from_pem_slice(&pem.key).map_err(|error| bad(&files.key, &error.to_string()))?;
        Ok(Self { ends, cas: Arc::new(root_store), chain, key })
    }

    /// Checks whether members that trust the same CAs accept the certificate now.
    pub fn check(&self) -> Result<(), Failure> {
        self.verify_at(UnixTime::now()).map_err(|error| match error {
            // `BadSignature` means another CA with the same name.
            rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
                mismatch("none of the CAs has signed the certificate")
            }
            error => mismatch(&error.to_string()),
        })
    }

    /// When the certificates and their CAs end.
    pub fn expiries(&self) -> CertificateExpiries {
        self.ends.clone()
    }

    pub(crate) fn fingerprint(&self) -> Option<String> {
        fingerprint(&self.chain)
    }

    /// Expiry of the certificate, in seconds since 1970. None if it cannot be read.
    pub(crate) fn expires_s(&self) -> Option<u64> {
        // At the latest possible time, every certificate has expired. The verifier's error then contains the expiry.
        match self.verify_at(UnixTime::since_unix_epoch(Duration::from_secs(u64::MAX))) {
            Err(rustls::Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
                Some(not_after.as_secs())
            }
            _ => None,
        }
    }

    fn verify_at(&self, time: UnixTime) -> Result<(), rustls::Error> {
        let verifier = WebPkiClientVerifier::builder_with_provider(self.cas.clone(), provider())
            .build()
            .map_err(|error| rustls::Error::General(error.to_string()))?;
        let (own, intermediates) = self.chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        verifier.verify_client_cert(own, intermediates, time).map(|_| ())
    }

    /// For listeners that only members and administrators may use. ALPN offers `protocol`, if given.
    pub fn server_for_members(&self, protocol: Option<&[u8]>) -> Result<Arc<ServerConfig>, Failure> {
        let verifier = WebPkiClientVerifier::builder_with_provider(self.cas.clone(), provider())
            .build()
            .map_err(|error| mismatch(&error.to_string()))?;
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| mismatch(&error.to_string()))?
            .with_client_cert_verifier(verifier)
            .with_single_cert(self.chain.clone(), self.key.clone_key())
            .map_err(|error| mismatch(&error.to_string()))?;
        config.alpn_protocols = protocol.into_iter().map(<[u8]>::to_vec).collect();
        Ok(Arc::new(config))
    }

    /// For AMQP clients, which need no certificate.
    pub(crate) fn server_for_clients(&self) -> Result<Arc<ServerConfig>, Failure> {
        let config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| mismatch(&error.to_string()))?
            .with_no_client_auth()
            .with_single_cert(self.chain.clone(), self.key.clone_key())
            .map_err(|error| mismatch(&error.to_string()))?;
        Ok(Arc::new(config))
    }

    /// For connections to other members and admin APIs: presents our certificate, and verifies that the other one is
    /// valid for the host that was dialled.
    pub fn client(&self) -> Result<Arc<ClientConfig>, Failure> {
        let config = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| mismatch(&error.to_string()))?
            .with_root_certificates(self.cas.clone())
            .with_client_auth_cert(self.chain.clone(), self.key.clone_key())
            .map_err(|error| mismatch(&error.to_string()))?;
        Ok(Arc::new(config))
    }
}

/// Whether the first certificate is valid for any of the hosts. The handshake has verified the chain.
pub(crate) fn is_for_any_host<'a>(chain: &[CertificateDer<'_>], mut hosts: impl Iterator<Item = &'a str>) -> bool {
    let Some(certificate) = chain.first().and_then(|first| ParsedCertificate::try_from(first).ok()) else {
        return false;
    };
    hosts.any(|host| {
        ServerName::try_from(host).is_ok_and(|name| rustls::client::verify_server_name(&certificate, &name).is_ok())
    })
}

pub(crate) fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

pub(crate) fn certificates(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let list: Vec<_> =
        CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().map_err(|error| bad(path, &error.to_string()))?;
    if list.is_empty() {
        return Err(bad(path, "there is no certificate in it"));
    }
    Ok(list)
}

pub(crate) fn bad(path: &Path, why: &str) -> Failure {
    Failure::new(
        ExitKind::Config,
        format!("cannot use the certificate file {}: {why}", path.display()),
        "check the path under `tls` or `clients.tls` in the configuration, or after --ca, --cert and --key, and that the file is PEM and readable \
         by this user",
    )
}

pub(crate) fn mismatch(why: &str) -> Failure {
    Failure::new(
        ExitKind::Config,
        format!("the certificate, its key and the CAs do not match: {why}"),
        "check the files under `tls` and `clients.tls` in the configuration",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::local_ca::LocalCa;

    #[test]
    fn a_certificate_is_valid_only_for_its_hosts_and_wildcards() {
        let dir = tempfile::tempdir().unwrap();
        let ca = LocalCa::load_or_create(dir.path()).unwrap();
        let files = ca.issue("m", &["*.demo-nodes.ns.svc", "127.0.0.1"]).unwrap();
        let chain = Certificates::load(&files).unwrap().chain;
        let is_for = |host: &str| is_for_any_host(&chain, [host].into_iter());
        assert!(is_for("demo-0-0.demo-nodes.ns.svc") && is_for("127.0.0.1"));
        assert!(!is_for("demo-0-0.other.ns.svc") && !is_for("127.0.0.2") && !is_for("bad host"));
        assert!(!is_for_any_host(&[], ["127.0.0.1"].into_iter()));
    }

    #[test]
    fn a_certificate_needs_the_signature_of_a_listed_authority() {
        let dir = tempfile::tempdir().unwrap();
        let issued = |name: &str| LocalCa::load_or_create(&dir.path().join(name)).unwrap().issue("m", &["a"]).unwrap();
        let (files, other) = (issued("one"), issued("other"));
        let certificates = Certificates::load(&files).unwrap();
        certificates.check().unwrap();
        // rcgen's default expiry: the first second of the year 4096.
        assert_eq!(certificates.expires_s(), Some(67_090_118_400));
        let untrusted = Certificates::load(&TlsFiles { ca: other.ca, ..files }).unwrap();
        assert!(untrusted.check().unwrap_err().problem.contains("none of the CAs has signed"));
    }

    /// Regression: the first certificate in such a file was ignored, and the next one in the chain was used as the
    /// member's.
    #[test]
    fn certificate_files_may_have_a_byte_order_mark_or_be_utf_16() {
        let dir = tempfile::tempdir().unwrap();
        let files = LocalCa::load_or_create(dir.path()).unwrap().issue("m", &["localhost"]).unwrap();
        let expected = Certificates::load(&files).unwrap();
        for path in [&files.ca, &files.cert, &files.key] {
            let text = format!("\u{feff}{}", std::fs::read_to_string(path).unwrap().replace('\n', "\r\n"));
            std::fs::write(path, &text).unwrap();
            assert_eq!(Certificates::load(&files).unwrap().chain, expected.chain);
            std::fs::write(path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
            assert_eq!(Certificates::load(&files).unwrap().chain, expected.chain);
        }
    }

    #[test]
    fn a_missing_or_empty_certificate_file_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let files = LocalCa::load_or_create(dir.path()).unwrap().issue("m", &["localhost"]).unwrap();
        let empty = dir.path().join("empty.pem");
        std::fs::write(&empty, "").unwrap();
        for path in [dir.path().join("absent.pem"), empty] {
            let failure = Certificates::load(&TlsFiles { ca: path.clone(), ..files.clone() }).err().unwrap();
            assert!(failure.problem.contains(path.to_str().unwrap()), "{failure}");
        }
    }
}
