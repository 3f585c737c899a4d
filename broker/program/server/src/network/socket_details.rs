//! Describes a client's socket and TLS session for the management API, using RabbitMQ's names.

use holdfast_engine::admin::{CertificateDetails, SocketDetails, TlsDetails};
use rustls::pki_types::CertificateDer;
use rustls::{ProtocolVersion, ServerConnection};
use tokio::net::TcpStream;
use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

use crate::security::certificate_user::distinguished_name;

/// `tls` must have ended its handshake.
pub fn describe(socket: &TcpStream, tls: Option<&ServerConnection>) -> SocketDetails {
    let local = socket.local_addr().map(|address| address.to_string()).unwrap_or_default();
    SocketDetails { local, tls: tls.map(describe_tls) }
}

fn describe_tls(tls: &ServerConnection) -> TlsDetails {
    let protocol = match tls.protocol_version() {
        Some(ProtocolVersion::TLSv1_2) => "tlsv1.2",
        Some(ProtocolVersion::TLSv1_3) => "tlsv1.3",
        _ => "",
    };
    let suite = tls.negotiated_cipher_suite().and_then(|it| it.suite().as_str()).unwrap_or_default().to_lowercase();
    let cipher = ["aes_128_gcm", "aes_256_gcm", "chacha20_poly1305"].into_iter().find(|cipher| suite.contains(cipher));
    TlsDetails {
        protocol: protocol.to_owned(),
        cipher: cipher.map_or(suite, str::to_owned),
        certificate: tls.peer_certificates().and_then(<[_]>::first).and_then(describe_certificate),
    }
}

fn describe_certificate(der: &CertificateDer<'_>) -> Option<CertificateDetails> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let validity = certificate.validity();
    Some(CertificateDetails {
        subject: distinguished_name(certificate.subject()),
        issuer: distinguished_name(certificate.issuer()),
        validity: format!("{} - {}", time(validity.not_before), time(validity.not_after)),
    })
}

fn time(time: ASN1Time) -> String {
    let time = time.to_datetime();
    format!("{}T{:02}:{:02}:{:02}Z", time.date(), time.hour(), time.minute(), time.second())
}
