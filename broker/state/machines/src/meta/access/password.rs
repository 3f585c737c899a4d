//! The stored form of a user's password: its hash and its SCRAM verifiers.

use std::fmt;

/// The parts of [`crate::meta::UserInfo::hash`], which has one on each line. They are one text so that every command
/// that replaces a password also replaces its verifiers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredPassword<'a> {
    /// Empty for a user without a password.
    pub hash: &'a str,
    /// For SCRAM, from [`crate::MachineVersion::SCRAM`] on.
    pub verifiers: Vec<&'a str>,
}

impl<'a> StoredPassword<'a> {
    pub(super) const SCRAM_PREFIX: &'static str = "$scram$";

    pub fn parse(text: &'a str) -> Self {
        let mut lines = text.split('\n');
        Self { hash: lines.next().unwrap_or_default(), verifiers: lines.collect() }
    }

    pub fn drop_verifiers(text: &mut String) {
        text.truncate(StoredPassword::parse(text).hash.len());
    }

    /// Kafka's requests send no password to hash. The last verifier that they have set serves as the hash.
    pub fn verifier_as_hash(&self) -> Option<&'a str> {
        self.hash.strip_prefix(Self::SCRAM_PREFIX)
    }

    /// Whether `mosquitto_passwd` has made the hash, with SHA-512 or PBKDF2.
    pub fn is_of_mosquitto(&self) -> bool {
        self.hash.starts_with("$6$") || self.hash.starts_with("$7$")
    }
}

impl fmt::Display for StoredPassword<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.hash)?;
        self.verifiers.iter().try_for_each(|verifier| write!(out, "\n{verifier}"))
    }
}
