//! Admin API types for checking that a standby cluster has the same client-facing settings as its primary, such as
//! listeners and the CA.
//!
//! A standby does not inherit these settings.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// `GET /v1/source/profiles`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Profiles {
    /// From the archive. None if the primary has not written one.
    pub primary: Option<Profile>,
    pub standby: Profile,
}

/// The settings of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Profile {
    /// The enabled listeners for clients, and `certificateLogin`.
    pub listeners: BTreeSet<String>,
    /// Name and key identifier of the CA that clients must trust. None if the certificate cannot be read.
    pub ca: Option<String>,
    /// The size of the data directory's file system, if it is known.
    pub volume_bytes: Option<u64>,
    /// `shovels.allow`.
    pub link_hosts: BTreeSet<String>,
    /// `shovels.secretNames`.
    pub link_secrets: BTreeSet<String>,
}
