//! Checks a client's login attempt against the stored user account, and defines the reasons why a login can be refused.

use std::fmt;
use std::net::IpAddr;

use bytes::Bytes;
use holdfast_machines::meta::UserInfo;

use crate::Identity;

/// A user with this tag can connect only over MQTT. Other protocols could read the queue of another client's session.
pub const MQTT_ONLY_TAG: &str = "mqtt-only";

/// What a client has sent, and what the cluster knows of that name.
#[derive(Clone, Default)]
pub struct LoginAttempt {
    pub name: String,
    /// `None` if the mechanism has no password. Unless it `is_certified`, the attempt is then refused, as slowly as any
    /// other.
    pub password: Option<Bytes>,
    pub stored: Option<UserInfo>,
    /// A CA that was chosen for logins vouches for the name, and no stored user has it. The HTTP back end may know it.
    pub is_certified: bool,
    pub origin: Origin,
}

/// Where a login comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    pub address: Option<IpAddr>,
    /// MQTT and STOMP name it with their login.
    pub vhost: Option<String>,
    /// That of MQTT.
    pub client_id: Option<String>,
}

/// A refused login. The client never learns the reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoginRefusal {
    /// For the log. `None` for an unknown user or a wrong password.
    pub reason: Option<String>,
    /// The credentials could not be checked. The client learns that much, so that it tries again.
    pub is_temporary: bool,
}

impl LoginAttempt {
    /// Logs in as the stored user, if `matches` accepts the hash and the password.
    pub fn as_stored(&self, matches: impl FnOnce(&str, &[u8]) -> bool) -> Result<Identity, LoginRefusal> {
        match (&self.stored, &self.password) {
            (Some(user), Some(password)) if matches(&user.hash, password) => {
                Ok(Identity::stored(&self.name, &user.tags))
            }
            _ => Err(LoginRefusal::default()),
        }
    }
}

impl LoginRefusal {
    /// What a client is told if its login or operation could not be decided.
    pub const UNAVAILABLE: &str = "the identity provider is unavailable: try again later";
    pub const UNKNOWN_CERTIFICATE: &str = "no user has the name in the certificate";

    pub fn because(reason: impl fmt::Display) -> Self {
        Self { reason: Some(reason.to_string()), is_temporary: false }
    }

    /// For the audit log, and for administrators.
    pub fn detail(&self) -> &str {
        self.reason.as_deref().unwrap_or("the user does not exist, or the password is wrong")
    }

    /// Appends the reason to a log line.
    pub fn explain(&self, line: String) -> String {
        format!("{line}; {}", self.detail())
    }
}

impl fmt::Debug for LoginAttempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoginAttempt").field("name", &self.name).finish_non_exhaustive()
    }
}
