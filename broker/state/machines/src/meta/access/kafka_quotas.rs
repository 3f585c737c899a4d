//! Sets and removes single quotas of users, as Kafka's AlterClientQuotas does.

use super::quotas::Quotas;
use crate::codec::{codec_enum, codec_struct};
use crate::meta::machine::MetaMachine;
use crate::meta::replies_and_changes::Refusal;

/// The quotas that Kafka has too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteRate {
    Publish,
    Read,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaChange {
    pub user: String,
    pub rate: ByteRate,
    /// `None` removes the quota.
    pub bytes_per_second: Option<u64>,
}

codec_enum!(ByteRate, "byte rate" { 1 => Publish, 2 => Read });
codec_struct! {
    QuotaChange { user, rate, bytes_per_second }
}

impl ByteRate {
    pub fn of(self, mut quotas: Quotas) -> Option<u64> {
        *self.field_in(&mut quotas)
    }

    fn field_in(self, quotas: &mut Quotas) -> &mut Option<u64> {
        match self {
            Self::Publish => &mut quotas.bytes_per_second,
            Self::Read => &mut quotas.read_bytes_per_second,
        }
    }
}

impl MetaMachine {
    /// A missing user is not created, since a stored user would lock out a provider's user of the same name.
    ///
    /// # Errors
    /// Kafka's requests may not change the quotas of this user.
    pub fn check_quotas_alterable(&self, user: &str) -> Result<(), Refusal> {
        let text = if self.is_managed_user(user) {
            format!("the operator manages user '{user}': change spec.limits of its User")
        } else if self.user(user).is_none() {
            format!("there is no user '{user}': create it, or set its SCRAM credential, before its quotas")
        } else {
            return Ok(());
        };
        Err(Refusal { code: 403, text })
    }

    pub(super) fn alter_quota(&mut self, change: &QuotaChange) {
        let mut limits = self.user_limits(&change.user);
        *change.rate.field_in(&mut limits.quotas) = change.bytes_per_second;
        self.tenants.set_user_limits(&change.user, limits);
    }
}
