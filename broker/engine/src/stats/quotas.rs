//! The types for the quota usage of a virtual host or user, with its limit.

use std::fmt;

/// Who has a quota.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tenant {
    Vhost { name: String },
    User { name: String },
}

impl Tenant {
    /// As a field of JSON, or a label of a metric.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Vhost { .. } => "vhost",
            Self::User { .. } => "user",
        }
    }

    pub fn name(&self) -> &str {
        let (Self::Vhost { name } | Self::User { name }) = self;
        name
    }
}

impl fmt::Display for Tenant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} '{}'", self.kind(), self.name())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaUse {
    pub tenant: Tenant,
    /// One of the names in [`holdfast_machines::meta::Quotas`].
    pub quota: &'static str,
    pub limit: u64,
    /// On all members together. A rate is the mean of the last five seconds.
    pub used: u64,
}
