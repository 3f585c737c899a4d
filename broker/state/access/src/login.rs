//! A login before and after its password is checked.

use std::fmt;

use bytes::Bytes;
use holdfast_queue::meta::UserInfo;

use crate::Identity;

/// What a client has sent, and what the cluster knows of that name.
#[derive(Clone)]
pub struct LoginAttempt {
    pub name: String,
    /// `None` if the mechanism has no password. The attempt is then refused, as slowly as any other.
    pub password: Option<Bytes>,
    pub stored: Option<UserInfo>,
}

/// A refused login. The client never learns the reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoginRefusal {
    /// For the log. `None` for an unknown user or a wrong password.
    pub reason: Option<String>,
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
    /// Appends the reason to a log line.
    pub fn explain(&self, line: String) -> String {
        match &self.reason {
            Some(reason) => format!("{line}; {reason}"),
            None => line,
        }
    }
}

impl fmt::Debug for LoginAttempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoginAttempt").field("name", &self.name).finish_non_exhaustive()
    }
}
