//! Protects virtual hosts from deletion, from [`crate::MachineVersion::PROTECTED_VHOSTS`] on.

use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::replies_and_changes::{MetaReply, Refusal};

impl MetaMachine {
    pub fn is_protected_from_deletion(&self, vhost: &str) -> bool {
        self.protected_vhosts.contains(vhost)
    }

    /// # Errors
    /// The virtual host is protected.
    pub fn check_vhost_deletion(&self, vhost: &str) -> Result<(), Refusal> {
        if !self.is_protected_from_deletion(vhost) {
            return Ok(());
        }
        let text = format!(
            "vhost '{vhost}' is protected from deletion: run `rabbitmqctl disable_vhost_protection_from_deletion` first"
        );
        Err(Refusal { code: 406, text })
    }

    pub(in crate::meta) fn set_deletion_protection(&mut self, vhost: String, is_on: bool) -> Outcome {
        self.vhost_mut(&vhost)?;
        if is_on {
            self.protected_vhosts.insert(vhost);
        } else {
            self.protected_vhosts.remove(&vhost);
        }
        Ok(MetaReply::Done)
    }
}
