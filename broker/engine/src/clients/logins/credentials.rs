//! Defines the credentials that a client presents at login, such as a password, token or certificate.
//!
//! Also performs the checks on them that this member can complete locally, without waiting.

use bytes::Bytes;
use holdfast_access::LoginRefusal;
use holdfast_machines::meta::UserInfo;
use holdfast_session::{Credentials, Mechanism};

use crate::cx::Cx;
use crate::io::certificate_login_policy::{CertificateUsers, CertifiedUser};

pub(crate) struct PresentedLogin {
    pub name: String,
    pub credential: LoginCredential,
}

pub(crate) enum LoginCredential {
    /// Or a token.
    Password(Bytes),
    Certificate,
    Anonymous,
    /// The result of an exchange that the protocol has carried out.
    Scram(Result<(), LoginRefusal>),
    /// Whatever the client has presented, since its listener excludes the user.
    Excluded,
}

pub(super) enum CredentialCheck {
    /// The client is the stored user of its name.
    Proven,
    Refused(LoginRefusal),
    Password(Bytes),
    /// Only the HTTP back end can know the certificate's name.
    CertifiedUnknownUser,
}

impl From<Credentials> for PresentedLogin {
    fn from(Credentials { mechanism, user, password }: Credentials) -> Self {
        let credential = match mechanism {
            Mechanism::Plain | Mechanism::AmqPlain => LoginCredential::Password(password),
            Mechanism::External => LoginCredential::Certificate,
            Mechanism::Anonymous => LoginCredential::Anonymous,
        };
        Self { name: user.as_str().to_owned(), credential }
    }
}

impl LoginCredential {
    /// `stored` is the cluster's user with this name.
    pub(super) fn check_credential(
        self,
        name: &str,
        stored: Option<&UserInfo>,
        plain_port: bool,
        cx: &Cx,
    ) -> CredentialCheck {
        let (refused, users) =
            (|why: &str| CredentialCheck::Refused(LoginRefusal::because(why)), &cx.config.certificate_users);
        match (self, stored) {
            (Self::Password(password), _) => CredentialCheck::Password(password),
            (Self::Scram(result), _) => result.map_or_else(CredentialCheck::Refused, |()| CredentialCheck::Proven),
            (Self::Excluded, _) => refused("this listener does not admit the user"),
            (Self::Anonymous, _) => CredentialCheck::Proven,
            (Self::Certificate, _) if plain_port => refused("a login with a certificate needs TLS"),
            (Self::Certificate, _) if name == CertifiedUser::NAMELESS => {
                refused("the certificate has no alternative name of the configured kind, with at most 255 bytes")
            }
            (Self::Certificate, Some(user)) => users.refusal(name, user).map_or(CredentialCheck::Proven, |why| {
                refused(&format!("a certificate cannot name this user, since {why}"))
            }),
            (Self::Certificate, None) if matches!(users, CertificateUsers::AllBut(_)) => {
                CredentialCheck::CertifiedUnknownUser
            }
            (Self::Certificate, None) => refused(LoginRefusal::UNKNOWN_CERTIFICATE),
        }
    }
}
