//! Generates a cluster's private CA, and issues and inspects TLS certificates.
//!
//! The CA is valid for 10 years, and is stored in a Secret that no pod mounts. All brokers of a cluster share
//! one leaf certificate for peer links, the admin API and AMQP. That certificate is valid for one year, and is renewed
//! after two thirds of it. The operator's own client certificate is only in memory.

use std::{net::IpAddr, str::FromStr, sync::Arc};

use jiff::{Timestamp, ToSpan, civil::Date, tz::TimeZone};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType, date_time_ymd,
};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use sha2::{Digest, Sha256};
use thiserror::Error;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

pub mod load_as_broker;

/// Converts a date for rcgen. A function would have to name the result's type, whose crate is not a dependency.
macro_rules! midnight {
    ($date:expr) => {{
        let date: Date = $date;
        date_time_ymd(date.year().into(), date.month() as u8, date.day() as u8)
    }};
}

/// A CA's common name is this text and its cluster's `namespace/name`.
const CA_PREFIX: &str = "Holdfast ";
/// RFC 5280 limits a common name to this many characters.
const COMMON_NAME_LENGTH: usize = 64;
const CA_YEARS: i16 = 10;
const LEAF_DAYS: i32 = 365;
const RENEW_AFTER_DAYS: i32 = LEAF_DAYS * 2 / 3;

/// A certificate and its key, both PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyedCertificate {
    pub certificate: String,
    pub key: String,
}

impl KeyedCertificate {
    pub fn is_usable(&self) -> bool {
        KeyPair::from_pem(&self.key).is_ok() && CertificateDer::from_pem_slice(self.certificate.as_bytes()).is_ok()
    }
}

/// A leaf certificate, and when to replace it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf {
    pub pair: KeyedCertificate,
    pub renew_after: Timestamp,
}

#[derive(Debug, Error)]
pub enum CertificateError {
    #[error("cannot make a certificate: {0}")]
    Generate(#[from] rcgen::Error),
    #[error("'{0}' is neither a host name nor an IP address")]
    Name(String),
    #[error("the PEM text of a certificate or key cannot be read: {0}")]
    Pem(#[from] rustls::pki_types::pem::Error),
    #[error("the certificate cannot be used for TLS: {0}")]
    Tls(#[from] rustls::Error),
}

/// A new CA for the cluster `name` (namespace/name).
pub fn new_ca(name: &str, now: Timestamp) -> Result<KeyedCertificate, CertificateError> {
    let key = KeyPair::generate()?;
    let mut params = ca_params(name);
    let today = utc_date(now);
    params.not_before = midnight!(today.saturating_sub(1.day()));
    params.not_after = midnight!(today.saturating_add(CA_YEARS.years()));
    Ok(KeyedCertificate { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
}

/// A leaf certificate for `sans`, for clients and servers, signed by `ca`. `name` is the CA's name.
pub fn new_leaf(
    ca: &KeyedCertificate,
    name: &str,
    common_name: &str,
    sans: &[String],
    now: Timestamp,
) -> Result<Leaf, CertificateError> {
    let issuer = Issuer::new(ca_params(name), KeyPair::from_pem(&ca.key)?);
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name_only(common_name);
    params.subject_alt_names = sans.iter().map(|san| alternative_name(san)).collect::<Result<_, _>>()?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let today = utc_date(now);
    params.not_before = midnight!(today.saturating_sub(1.day()));
    params.not_after = midnight!(today.saturating_add(LEAF_DAYS.days()));
    params.use_authority_key_identifier_extension = true;
    let certificate = params.signed_by(&key, &issuer)?.pem();
    let renew_after = now.saturating_add((i64::from(RENEW_AFTER_DAYS) * 24).hours()).unwrap_or(Timestamp::MAX);
    Ok(Leaf { pair: KeyedCertificate { certificate, key: key.serialize_pem() }, renew_after })
}

/// The TLS configuration for calls to brokers. It trusts only `ca`, which also signs a new client certificate.
pub fn client_config(ca: &KeyedCertificate, name: &str, now: Timestamp) -> Result<Arc<ClientConfig>, CertificateError> {
    let leaf = new_leaf(ca, name, "holdfast-operator", &["holdfast-operator".into()], now)?;
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(ca.certificate.as_bytes())?)?;
    let chain = vec![CertificateDer::from_pem_slice(leaf.pair.certificate.as_bytes())?];
    let key = PrivateKeyDer::from_pem_slice(leaf.pair.key.as_bytes())?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)?;
    Ok(Arc::new(config))
}

/// The CA's parameters. They follow from its name, so only the key has to be stored for later signatures.
fn ca_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name_only(&format!("{CA_PREFIX}{name}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn common_name_only(name: &str) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, name.chars().take(COMMON_NAME_LENGTH).collect::<String>());
    names
}

/// The cluster (namespace/name) that an operator made this CA for, if that is not `name`. Long names are cut.
pub fn foreign_ca_owner(certificate: &str, name: &str) -> Option<String> {
    let found = parsed(certificate, |it| Some(it.subject().iter_common_name().next()?.as_str().ok()?.to_owned()))?;
    let found = found.strip_prefix(CA_PREFIX)?;
    let own: String = name.chars().take(COMMON_NAME_LENGTH - CA_PREFIX.len()).collect();
    (found != own).then(|| found.to_owned())
}

/// The first host name that the certificate is valid for.
pub fn first_host_name(certificate: &str) -> Option<String> {
    parsed(certificate, |it| match it.subject_alternative_name().ok()??.value.general_names.first()? {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        _ => None,
    })
}

/// When the first of the certificates in this PEM text expires.
pub fn first_expiry(certificates: &str) -> Option<Timestamp> {
    let expiry =
        |der: CertificateDer<'_>| Some(X509Certificate::from_der(&der).ok()?.1.validity().not_after.timestamp());
    Timestamp::from_second(
        CertificateDer::pem_slice_iter(certificates.as_bytes()).map_while(Result::ok).filter_map(expiry).min()?,
    )
    .ok()
}

/// The SHA-256 of the first certificate, in hex. None unless it can be parsed.
pub fn fingerprint(certificate: &str) -> Option<String> {
    let der = CertificateDer::from_pem_slice(certificates_in(certificate).first()?.as_bytes()).ok()?;
    X509Certificate::from_der(&der).is_ok().then(|| format!("{:x}", Sha256::digest(&der)))
}

/// Each certificate of a PEM file. Leaves out all else, since applications get them, and a file may also hold a key.
pub fn certificates_in(file: &str) -> Vec<String> {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----";
    let contents = file.split(BEGIN).skip(1).filter_map(|rest| rest.split_once(END));
    contents.map(|(inside, _)| [BEGIN, &inside.replace('\r', ""), END, "\n"].concat()).collect()
}

fn parsed<T>(certificate: &str, read: impl FnOnce(&X509Certificate<'_>) -> Option<T>) -> Option<T> {
    let der = CertificateDer::from_pem_slice(certificate.as_bytes()).ok()?;
    read(&X509Certificate::from_der(&der).ok()?.1)
}

pub fn is_name(san: &str) -> bool {
    alternative_name(san).is_ok()
}

fn alternative_name(san: &str) -> Result<SanType, CertificateError> {
    match IpAddr::from_str(san) {
        Ok(ip) => Ok(SanType::IpAddress(ip)),
        Err(_) => Ok(SanType::DnsName(san.try_into().map_err(|_| CertificateError::Name(san.into()))?)),
    }
}

fn utc_date(now: Timestamp) -> Date {
    now.to_zoned(TimeZone::UTC).date()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn now() -> Timestamp {
        "2026-11-22T10:00:00Z".parse().expect("a time")
    }

    #[test]
    fn a_leaf_signed_by_the_stored_ca_is_trusted_for_its_names() {
        let ca = new_ca("ns/demo", now()).expect("authority");
        let later = now() + (24 * 300).hours();
        let leaf =
            new_leaf(&ca, "ns/demo", "demo", &["*.demo-nodes.ns.svc".into(), "10.0.0.1".into()], later).expect("leaf");
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(ca.certificate.as_bytes()).expect("pem")).expect("a root");
        let der = CertificateDer::from_pem_slice(leaf.pair.certificate.as_bytes()).expect("pem");
        let verifier = rustls::client::WebPkiServerVerifier::builder_with_provider(
            Arc::new(roots),
            Arc::new(rustls::crypto::ring::default_provider()),
        )
        .build()
        .expect("verifier");
        let at =
            rustls::pki_types::UnixTime::since_unix_epoch(std::time::Duration::from_secs(later.as_second() as u64));
        for (name, trusted) in [("demo-0-0.demo-nodes.ns.svc", true), ("10.0.0.1", true), ("other.ns.svc", false)] {
            use rustls::client::danger::ServerCertVerifier;
            let verdict =
                verifier.verify_server_cert(&der, &[], &name.to_string().try_into().expect("a name"), &[], at);
            assert_eq!(verdict.is_ok(), trusted, "{name}: {verdict:?}");
        }
        client_config(&ca, "ns/demo", later).expect("a client");
    }

    #[test]
    fn a_leaf_is_renewed_after_two_thirds_of_its_lifetime() {
        let ca = new_ca("ns/demo", now()).expect("authority");
        let leaf = new_leaf(&ca, "ns/demo", "demo", &["a".into()], now()).expect("leaf");
        assert_eq!(leaf.renew_after, now() + (24 * 243).hours());
    }

    #[test]
    fn a_ca_names_its_cluster_even_if_the_name_is_cut() {
        let long = format!("{}/{}", "n".repeat(40), "c".repeat(40));
        for name in ["ns/demo", &long] {
            let ca = new_ca(name, now()).expect("authority").certificate;
            assert_eq!(foreign_ca_owner(&ca, name), None);
            assert!(foreign_ca_owner(&ca, "copy/demo").is_some_and(|found| name.starts_with(&found)));
        }
        assert_eq!(foreign_ca_owner("no certificate", "ns/demo"), None);
    }

    #[test]
    fn an_invalid_certificate_name_is_quoted_in_the_error() {
        let ca = new_ca("ns/demo", now()).expect("authority");
        let error = new_leaf(&ca, "ns/demo", "demo", &["ümlaut".into()], now()).expect_err("refused");
        assert!(error.to_string().contains("ümlaut"), "{error}");
    }
}
