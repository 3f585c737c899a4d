//! Sets up TLS for the connections that shovels and federation links make to other brokers.
//!
//! A connection trusts the public CAs, or only those in the `cacertfile` of its URI. The member's own certificate is
//! never presented, because that certificate grants administrator access to this cluster.

use std::io;
use std::sync::{Arc, LazyLock};

use holdfast_shovel::status::Problem;
use holdfast_shovel::uri::{Tls, TlsVersion, Uri};
use holdfast_store::CaVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;
use x509_parser::x509::SubjectPublicKeyInfo;

use super::dial::{Socket, endpoint_of};
use super::secrets::{SecretFile, Secrets};
use crate::security::tls::provider;

static PUBLIC_CAS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut cas = RootCertStore::empty();
    cas.add_parsable_certificates(webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().cloned());
    Arc::new(cas)
});

const WRITE_PEM: &str = "put it into that key of the Secret in PEM form";
const CHECK_PORT: &str =
    "check that this is the broker's port for AMQP with TLS (usually 5671); without TLS, write amqp://";

pub(super) struct Handshake {
    connector: TlsConnector,
    name: ServerName<'static>,
}

impl Handshake {
    pub fn new(host: &str, options: &Tls, secrets: &Secrets) -> Result<Self, Problem> {
        let name = options.server_name.as_deref().unwrap_or(host);
        let name = ServerName::try_from(name.to_owned()).map_err(|_| Problem {
            cause: format!("no certificate can be valid for the name {name:?}"),
            advice: "give the name in the broker's certificate as server_name_indication".into(),
        })?;
        let version = |version: &TlsVersion| match version {
            TlsVersion::V1_2 => &rustls::version::TLS12,
            TlsVersion::V1_3 => &rustls::version::TLS13,
        };
        let versions: Vec<_> = options.versions.iter().map(version).collect();
        let builder = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(if versions.is_empty() { rustls::DEFAULT_VERSIONS } else { &versions })
            .expect("the provider supports both versions");
        let builder = match &secrets.ca_file {
            _ if options.trusts_anybody => {
                let anybody = NoVerification(provider().signature_verification_algorithms);
                builder.dangerous().with_custom_certificate_verifier(Arc::new(anybody))
            }
            Some(file) => builder.dangerous().with_custom_certificate_verifier(trusted_cas(file)?),
            None => builder.with_root_certificates(PUBLIC_CAS.clone()),
        };
        // One file may hold both the certificate and its key.
        let mut config = match &secrets.certificate {
            Some(certificate) => {
                let key = secrets.key.as_ref().unwrap_or(certificate);
                let own = builder.with_client_auth_cert(certificates(certificate)?, private_key(key)?);
                let advice = "name a certificate (X.509 version 3) and its own key (RSA, ECDSA or Ed25519)";
                own.map_err(|error| certificate.invalid(&format!("cannot be used with its key: {error}"), advice))?
            }
            None => builder.with_no_client_auth(),
        };
        config.enable_sni = !options.omits_server_name;
        config.resumption = rustls::client::Resumption::disabled();
        Ok(Self { connector: Arc::new(config).into(), name })
    }

    pub async fn perform(self, uri: &Uri, socket: Box<dyn Socket>, until: Instant) -> Result<Box<dyn Socket>, Problem> {
        let error = match timeout_at(until, self.connector.connect(self.name, socket)).await {
            Ok(Ok(socket)) => return Ok(Box::new(socket)),
            Ok(Err(error)) => error,
            Err(_) => io::ErrorKind::TimedOut.into(),
        };
        Err(problem(uri, &error).unwrap_or_else(|| Problem {
            cause: format!("{} has not finished the TLS handshake: {}", endpoint_of(uri), error.kind()),
            advice: CHECK_PORT.into(),
        }))
    }
}

fn certificates(file: &SecretFile) -> Result<Vec<CertificateDer<'static>>, Problem> {
    let list = CertificateDer::pem_slice_iter(&file.bytes).collect::<Result<Vec<_>, _>>();
    list.ok().filter(|list| !list.is_empty()).ok_or_else(|| file.invalid("holds no certificate", WRITE_PEM))
}

fn trusted_cas(file: &SecretFile) -> Result<Arc<CaVerifier>, Problem> {
    CaVerifier::new(certificates(file)?).ok_or_else(|| file.invalid("holds no certificate that can be read", WRITE_PEM))
}

fn private_key(file: &SecretFile) -> Result<PrivateKeyDer<'static>, Problem> {
    let advice = "name the key with keyfile, in PEM form and not encrypted";
    PrivateKeyDer::from_pem_slice(&file.bytes).map_err(|_| file.invalid("holds no private key", advice))
}

/// What an error of TLS means, without anything that the other side has sent. `None` for other errors.
///
/// With TLS 1.3, a client learns only after the handshake that its certificate was refused.
pub(super) fn problem(uri: &Uri, error: &io::Error) -> Option<Problem> {
    use CertificateError as Bad;
    use rustls::AlertDescription as Alert;
    let place = endpoint_of(uri);
    let certificate = |problem: &str| format!("the certificate of {place} {problem}");
    let (cause, advice) = match error.get_ref()?.downcast_ref::<Error>()? {
        Error::InvalidCertificate(Bad::UnknownIssuer | Bad::BadSignature) => (
            certificate("is not signed by a CA that the link trusts"),
            "put the CA certificate into a Secret of shovels.secretNames, and name it in the URI: \
             ?cacertfile=SECRET/KEY",
        ),
        Error::InvalidCertificate(Bad::NotValidForName | Bad::NotValidForNameContext { .. }) => (
            certificate("is for other names"),
            "use one of its subject alternative names, as the host or as server_name_indication",
        ),
        Error::InvalidCertificate(
            Bad::Expired | Bad::ExpiredContext { .. } | Bad::NotValidYet | Bad::NotValidYetContext { .. },
        ) => (certificate("has expired, or is not valid yet"), "renew it, and check the clocks"),
        Error::InvalidCertificate(_) => (
            certificate("is not a valid server certificate"),
            "give that broker an X.509 version 3 certificate for servers, or name its self-signed one as cacertfile",
        ),
        Error::AlertReceived(Alert::CertificateRequired) => (
            format!("{place} wants a client certificate"),
            "name one in the URI: ?certfile=SECRET/KEY&keyfile=SECRET/KEY",
        ),
        Error::AlertReceived(Alert::Unknown(_)) | Error::InvalidMessage(_) => {
            (format!("{place} does not speak TLS"), CHECK_PORT)
        }
        Error::AlertReceived(alert) => (
            format!("{place} has refused the TLS connection ({alert:?})"),
            "see that broker's log; it must offer TLS 1.2 or 1.3 and, if it wants a client certificate, trust certfile",
        ),
        _ => (format!("TLS with {place} has failed"), "see that broker's log; it must offer TLS 1.2 or 1.3"),
    };
    Some(Problem { cause, advice: advice.into() })
}

/// rustls itself reads only certificates of X.509 version 3.
fn public_key(certificate: &[u8]) -> Result<SubjectPublicKeyInfo<'_>, CertificateError> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Ok(parsed.tbs_certificate.subject_pki)
}

/// For `verify=verify_none`.
#[derive(Debug)]
pub(crate) struct NoVerification(pub(crate) WebPkiSupportedAlgorithms);

impl ServerCertVerifier for NoVerification {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = public_key(certificate)?.subject_public_key.data;
        let mut algorithms =
            self.0.mapping.iter().filter(|(scheme, _)| *scheme == signature.scheme).flat_map(|it| it.1);
        let is_valid = algorithms.any(|it| it.verify_signature(&key, message, signature.signature()).is_ok());
        is_valid.then(HandshakeSignatureValid::assertion).ok_or_else(|| CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &public_key(certificate)?.raw.into(), signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
