//! Extracts the user name from a client's TLS certificate.

use std::fmt::Write;

use holdfast_engine::CertifiedUser;
use rustls::pki_types::CertificateDer;
use x509_parser::der_parser::asn1_rs::ToDer;
use x509_parser::prelude::{AttributeTypeAndValue, FromDer, GeneralName, X509Certificate, X509Name};

use crate::config::LoginFrom;

/// The attributes that RabbitMQ writes with a name instead of their number.
const ATTRIBUTE_NAMES: [(&str, &str); 17] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.4", "SN"),
    ("2.5.4.5", "SERIALNUMBER"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("2.5.4.12", "TITLE"),
    ("2.5.4.42", "GIVENNAME"),
    ("2.5.4.43", "INITIALS"),
    ("2.5.4.44", "GENERATIONQUALIFIER"),
    ("2.5.4.65", "PSEUDONYM"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("1.2.840.113549.1.9.1", "EMAILADDRESS"),
];

/// The handshake has verified the chain.
pub fn user_of(chain: &[CertificateDer<'_>], login_from: LoginFrom) -> Option<CertifiedUser> {
    let (_, certificate) = X509Certificate::from_der(chain.first()?).ok()?;
    let subject = certificate.subject();
    let common_name = subject.iter_common_name().next().and_then(|it| it.as_str().ok()).map(str::to_owned);
    let alternative =
        certificate.subject_alternative_name().ok().flatten().map_or(&[][..], |it| &it.value.general_names);
    let of_kind = |kind| alternative.iter().filter_map(move |name| alternative_name(name, kind));
    let candidates = match login_from {
        // The second is how earlier builds wrote it.
        LoginFrom::DistinguishedName => vec![distinguished_name(subject), subject.to_string().replace(", ", ",")],
        LoginFrom::CommonName => common_name.iter().cloned().collect(),
        kind if of_kind(kind).next().is_none() => vec![CertifiedUser::NAMELESS.to_owned()],
        kind => of_kind(kind).collect(),
    };
    let all_names = [LoginFrom::Dns, LoginFrom::Email, LoginFrom::Uri].into_iter().flat_map(of_kind);
    Some(CertifiedUser {
        candidates,
        all_names: all_names.chain(common_name).chain([distinguished_name(subject)]).collect(),
    })
}

/// A longer name would be cut, and could then be another user's.
fn alternative_name(name: &GeneralName<'_>, kind: LoginFrom) -> Option<String> {
    match (kind, name) {
        (LoginFrom::Dns, GeneralName::DNSName(text))
        | (LoginFrom::Email, GeneralName::RFC822Name(text))
        | (LoginFrom::Uri, GeneralName::URI(text)) => (1..=255).contains(&text.len()).then(|| (*text).to_owned()),
        _ => None,
    }
}

/// Writes a name as RFC 4514 says: its last part comes first.
pub fn distinguished_name(name: &X509Name<'_>) -> String {
    let parts = name.iter_rdn().map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+"));
    let mut parts: Vec<String> = parts.collect();
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let number = attribute.attr_type().to_id_string();
    let name = ATTRIBUTE_NAMES.iter().find(|(known, _)| *known == number).map_or(number.as_str(), |(_, name)| name);
    match attribute.as_str() {
        Ok(text) => format!("{name}={}", escaped(text)),
        Err(_) => {
            let encoded = attribute.attr_value().to_der_vec().unwrap_or_default();
            encoded.iter().fold(format!("{name}=#"), |mut text, byte| {
                let _ = write!(text, "{byte:02x}");
                text
            })
        }
    }
}

fn escaped(value: &str) -> String {
    let mut text = String::new();
    for (at, letter) in value.char_indices() {
        match letter {
            '\0' => text.push_str("\\00"),
            '"' | '+' | ',' | ';' | '<' | '>' | '\\' => text.extend(['\\', letter]),
            '#' | ' ' if at == 0 => text.extend(['\\', letter]),
            ' ' if at + 1 == value.len() => text.extend(['\\', letter]),
            _ => text.push(letter),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use rcgen::DnType::{CommonName, CountryName, CustomDnType, OrganizationName};
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};

    use super::*;

    fn user(subject: &[(DnType, &str)], login_from: LoginFrom) -> Vec<String> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        for (kind, value) in subject {
            params.distinguished_name.push(kind.clone(), *value);
        }
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        user_of(&[certificate.der().clone()], login_from).unwrap().candidates
    }

    #[test]
    fn a_certificate_names_its_user() {
        let subject = [(OrganizationName, "Shop"), (CommonName, "orders")];
        assert_eq!(user(&subject, LoginFrom::CommonName), ["orders"]);
        assert_eq!(user(&subject, LoginFrom::DistinguishedName), ["CN=orders,O=Shop", "O=Shop,CN=orders"]);
        assert!(user(&subject[..1], LoginFrom::CommonName).is_empty());
        assert_eq!(user(&subject, LoginFrom::Uri), [CertifiedUser::NAMELESS]);
        assert_eq!(user_of(&[], LoginFrom::CommonName), None);
    }

    #[test]
    fn a_distinguished_name_is_escaped() {
        let table = [
            (
                vec![(CountryName, "DE"), (OrganizationName, "Shop, Inc."), (CommonName, "a")],
                r"CN=a,O=Shop\, Inc.,C=DE",
            ),
            (vec![(CommonName, "a,O=Shop")], r"CN=a\,O=Shop"),
            (vec![(CommonName, r#"#a# +"<>;\ "#)], r#"CN=\#a# \+\"\<\>\;\\\ "#),
            (vec![(CommonName, " Bücher\0")], r"CN=\ Bücher\00"),
            (vec![(CustomDnType(vec![0, 9, 2342, 19_200_300, 100, 1, 25]), "example")], "DC=example"),
            (vec![(CustomDnType(vec![1, 2, 3]), "x")], "1.2.3=x"),
        ];
        for (subject, name) in table {
            assert_eq!(user(&subject, LoginFrom::DistinguishedName)[0], name);
        }
    }
}
