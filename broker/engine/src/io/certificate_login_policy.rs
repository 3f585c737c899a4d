//! Decides which users may log in with a client certificate instead of a password (SASL EXTERNAL).

use holdfast_access::belongs_to_provider;
use holdfast_machines::meta::{MetaMachine, UserInfo};

/// The names in a client's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertifiedUser {
    /// What can name its user. The first that a user has counts, or else the very first. Without any, the client is
    /// served like one without a certificate.
    pub candidates: Vec<String>,
    /// Its subject, common name and alternative names.
    pub all_names: Vec<String>,
}

impl CertifiedUser {
    /// The only candidate of a certificate that lacks the configured kind of name. Its login is refused for that.
    pub const NAMELESS: &str = "";

    pub(crate) fn name_in(&self, meta: Option<&MetaMachine>) -> Option<&str> {
        let known = self.candidates.iter().find(|name| meta.is_some_and(|meta| meta.user(name).is_some()));
        known.or(self.candidates.first()).map(String::as_str)
    }
}

/// The users who can log in with a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum CertificateUsers {
    /// The CAs may sign certificates for others too, as one that a whole company shares does. So a user must
    /// have been made for this purpose, without a password.
    #[default]
    WithoutPassword,
    /// The CAs were chosen for logins. Only the default user, who has this name, is left out.
    AllBut(String),
}

impl CertificateUsers {
    /// Says why a user cannot log in with a certificate, if that is so.
    pub(crate) fn refusal(&self, user: &str, stored: &UserInfo) -> Option<&'static str> {
        match self {
            _ if belongs_to_provider(user, stored) => {
                Some("it belongs to an identity provider: make another user for the certificate")
            }
            Self::WithoutPassword if !stored.hash.is_empty() => {
                Some("it has a password: clear the password, or switch on the login by certificate")
            }
            Self::AllBut(default_user) if user == default_user => {
                Some("it is the default user: make another user for the certificate")
            }
            Self::WithoutPassword | Self::AllBut(_) => None,
        }
    }
}
