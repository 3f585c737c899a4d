//! A TLS client configuration that accepts only one pinned server certificate.
//!
//! The certificate of `listeners.clientTLS` may be for any name and of any CA, and its Secret need not say of
//! which. So the drill expects exactly the certificate in that Secret.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

/// Accepts only a server that has the key of the first certificate in `pem`.
pub fn config(pem: &str) -> Result<Arc<ClientConfig>> {
    let pem = pem.trim_start_matches('\u{feff}');
    let certificate = CertificateDer::from_pem_slice(pem.as_bytes()).context("it has no certificate")?;
    let provider = ring::default_provider();
    let pinned = PinnedVerifier { certificate, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider.into()).with_safe_default_protocol_versions()?;
    Ok(Arc::new(builder.dangerous().with_custom_certificate_verifier(Arc::new(pinned)).with_no_client_auth()))
}

#[derive(Debug)]
struct PinnedVerifier {
    certificate: CertificateDer<'static>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for PinnedVerifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match shown.as_ref() == self.certificate.as_ref() {
            true => Ok(ServerCertVerified::assertion()),
            false => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use holdfast::certificates::{KeyedCertificate, new_ca};
    use rustls::pki_types::PrivateKeyDer;
    use rustls::{ClientConnection, Connection, ServerConfig, ServerConnection};

    use super::*;

    fn handshake(expected: &str, shown: &KeyedCertificate) -> Result<()> {
        let server = ServerConfig::builder_with_provider(ring::default_provider().into())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(
                vec![CertificateDer::from_pem_slice(shown.certificate.as_bytes())?],
                PrivateKeyDer::from_pem_slice(shown.key.as_bytes())?,
            )?;
        let client = ClientConnection::new(config(expected)?, "localhost".try_into()?)?;
        let (mut from, mut to) = (Connection::from(client), Connection::from(ServerConnection::new(server.into())?));
        while from.is_handshaking() || to.is_handshaking() {
            let mut bytes = Vec::new();
            from.write_tls(&mut bytes)?;
            to.read_tls(&mut bytes.as_slice())?;
            to.process_new_packets()?;
            std::mem::swap(&mut from, &mut to);
        }
        Ok(())
    }

    #[test]
    fn only_the_certificate_of_the_secret_is_accepted() {
        let [own, other] = ["own", "other"].map(|name| new_ca(name, jiff::Timestamp::now()).expect("a key"));
        handshake(&own.certificate, &own).expect("the same certificate");
        let as_saved = format!("\u{feff}{}{}", own.certificate, other.certificate).replace('\n', "\r\n");
        handshake(&as_saved, &own).expect("the first of a chain");
        assert!(handshake(&own.certificate, &other).is_err());
        assert!(config("no PEM").is_err());
    }
}
