//! Lists the SASL mechanisms for Kafka clients, and parses the credentials sent with PLAIN (RFC 4616) and OAUTHBEARER
//! (RFC 7628).

use bytes::Bytes;
use holdfast_access::scram::Algorithm;

/// The colons in the name of a Kubernetes service account choose no virtual host.
const SERVICE_ACCOUNT: &str = "system:serviceaccount:";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Plain,
    OAuthBearer,
    /// Its messages are in [`holdfast_access::scram`].
    Scram(Algorithm),
}

/// It has no `Debug`, so that the secret cannot get into a log.
pub struct Credentials {
    /// Kafka has no virtual hosts. A client names one as `vhost:user`, or in the SASL extension `vhost`.
    pub vhost: Option<String>,
    /// Empty with OAUTHBEARER.
    pub user: String,
    /// The name as it was sent.
    pub login_name: String,
    /// A password or a token.
    pub secret: Bytes,
}

/// Splits `vhost:user`, unless the engine finds a better colon.
pub fn vhost_and_user(name: &str) -> (Option<&str>, &str) {
    match name.split_once(':').filter(|_| !name.starts_with(SERVICE_ACCOUNT)) {
        Some((vhost, user)) => (Some(vhost).filter(|vhost| !vhost.is_empty()), user),
        None => (None, name),
    }
}

impl Mechanism {
    pub const ALL: [Mechanism; 4] = [
        Mechanism::Plain,
        Mechanism::OAuthBearer,
        Mechanism::Scram(Algorithm::Sha256),
        Mechanism::Scram(Algorithm::Sha512),
    ];

    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::OAuthBearer => "OAUTHBEARER",
            Mechanism::Scram(algorithm) => algorithm.name(),
        }
    }

    /// `None` if the message is malformed, or asks to act as another user.
    pub fn credentials(self, message: &Bytes) -> Option<Credentials> {
        let text = std::str::from_utf8(message).ok()?;
        let ((vhost, user), name, secret) = match self {
            Mechanism::Scram(_) => return None,
            Mechanism::Plain => {
                // `authzid NUL authcid NUL password` (RFC 4616, section 2).
                let (acts_as, rest) = text.split_once('\0')?;
                let (name, password) = rest.split_once('\0').filter(|it| acts_as.is_empty() || acts_as == it.0)?;
                (vhost_and_user(name), name, password)
            }
            Mechanism::OAuthBearer => {
                // A GS2 header, then `key=value` pairs, each after a byte 1 (RFC 7628, section 3.1).
                let value = |key: &str| text.split('\u{1}').skip(1).find_map(|pair| pair.strip_prefix(key));
                let (_, token) = value("auth=")?.split_once(' ').filter(|it| it.0.eq_ignore_ascii_case("bearer"))?;
                ((value("vhost="), ""), "", token.trim())
            }
        };
        let vhost = vhost.filter(|vhost| !vhost.is_empty()).map(str::to_owned);
        Some(Credentials {
            vhost,
            user: user.to_owned(),
            login_name: name.to_owned(),
            secret: message.slice_ref(secret.as_bytes()),
        })
    }
}
