//! Stores Kafka's ACLs, and which ACLs and users the operator manages, from [`crate::MachineVersion::KAFKA_ACLS`] on.
//!
//! As in Kafka, an ACL may be written before its user exists: Terraform creates both at the same time.

use std::collections::{BTreeMap, BTreeSet};

use super::acl_set::AclSet;
use super::kafka_quotas::QuotaChange;
use super::scram_credentials::CredentialChange;
use crate::codec::{codec_enum, codec_struct};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};

const MAX_ACLS: usize = 100_000;
/// In one virtual host. One command can hold them all.
const MAX_ACLS_OF_USER: usize = 20_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KafkaAccessCommand {
    /// Adds ACLs, by user. This and the next two are for Kafka's requests, and spare what the operator manages.
    CreateAcls {
        vhost: String,
        acls: BTreeMap<String, AclSet>,
    },
    DeleteAcls {
        vhost: String,
        acls: BTreeMap<String, AclSet>,
    },
    AlterCredentials {
        credentials: Vec<CredentialChange>,
    },
    /// With `None`, they stay as managed as they are.
    ReplaceAcls {
        vhost: String,
        user: String,
        acls: AclSet,
        is_managed: Option<bool>,
    },
    /// Removes the ACLs that wait for a user of this name, unless it exists.
    DropPendingAcls {
        user: String,
    },
    MarkUser {
        user: String,
        is_managed: bool,
    },
    /// Needs [`crate::MachineVersion::CLIENT_QUOTAS`].
    AlterQuotas {
        quotas: Vec<QuotaChange>,
    },
}

codec_enum!(KafkaAccessCommand, "command about Kafka's access" {
    1 => CreateAcls { vhost, acls },
    2 => DeleteAcls { vhost, acls },
    3 => AlterCredentials { credentials },
    4 => ReplaceAcls { vhost, user, acls, is_managed },
    5 => DropPendingAcls { user },
    6 => MarkUser { user, is_managed },
    7 => AlterQuotas { quotas },
});

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserAcls {
    pub acls: AclSet,
    /// By the operator.
    pub is_managed: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::meta) struct KafkaAccess {
    /// By virtual host and user. No entry is the default.
    acls: BTreeMap<String, BTreeMap<String, UserAcls>>,
    /// Of all ACLs.
    count: u64,
    managed_users: BTreeSet<String>,
}

codec_struct! {
    UserAcls { acls, is_managed }
    KafkaAccess { acls, count, managed_users }
}

impl KafkaAccess {
    fn edit(&mut self, vhost: &str, user: &str, change: impl FnOnce(&mut UserAcls)) {
        let users = self.acls.entry(vhost.to_owned()).or_default();
        let mut own = users.remove(user).unwrap_or_default();
        self.count -= own.acls.len() as u64;
        change(&mut own);
        self.count += own.acls.len() as u64;
        if own != UserAcls::default() {
            users.insert(user.to_owned(), own);
        } else if users.is_empty() {
            self.acls.remove(vhost);
        }
    }

    pub(in crate::meta) fn vhost_deleted(&mut self, name: &str) {
        self.count -= self.acls.remove(name).unwrap_or_default().values().map(|it| it.acls.len() as u64).sum::<u64>();
    }

    pub(in crate::meta) fn user_deleted(&mut self, name: &str) {
        self.managed_users.remove(name);
        self.acls.retain(|_, users| {
            self.count -= users.remove(name).map_or(0, |it| it.acls.len() as u64);
            !users.is_empty()
        });
    }
}

fn check_count(count: usize, max: usize, of: &str) -> Result<(), Refusal> {
    if count <= max {
        return Ok(());
    }
    let text = format!("{of} would have {count} ACLs, and may have {max}: use prefixed ACLs, or delete unused ones");
    Err(Refusal { code: 403, text })
}

impl MetaMachine {
    pub fn acls_of(&self, user: &str, vhost: &str) -> Option<&UserAcls> {
        self.kafka_access.acls.get(vhost)?.get(user)
    }

    /// Ordered by user.
    pub fn acls_in(&self, vhost: &str) -> impl Iterator<Item = (&str, &UserAcls)> + use<'_> {
        self.kafka_access.acls.get(vhost).into_iter().flatten().map(|(user, acls)| (user.as_str(), acls))
    }

    /// `None` without any. They wait for their user to exist, and for the restore of their virtual host to complete.
    pub fn acls_in_effect(&self, user: &str, vhost: &str) -> Option<&AclSet> {
        let acls = &self.acls_of(user, vhost)?.acls;
        let is_open = self.restoring(vhost, "").is_none_or(|restore| restore.complete);
        (is_open && !acls.is_empty() && self.users.contains_key(user)).then_some(acls)
    }

    pub fn is_managed_user(&self, user: &str) -> bool {
        self.kafka_access.managed_users.contains(user)
    }

    /// # Errors
    /// Kafka's requests may not change these ACLs.
    pub fn check_acls_unmanaged(&self, user: &str, vhost: &str) -> Result<(), Refusal> {
        if self.acls_of(user, vhost).is_none_or(|it| !it.is_managed) {
            return Ok(());
        }
        let text = format!("the operator manages the ACLs of user '{user}': change spec.acls of its Permission");
        Err(Refusal { code: 403, text })
    }

    /// # Errors
    /// The command would be refused, which it is only as a whole.
    pub fn check_kafka_access(&self, command: &KafkaAccessCommand) -> Result<(), Refusal> {
        let (mut total, none) = (self.kafka_access.count as usize, AclSet::default());
        let present = |user, vhost| self.acls_of(user, vhost).map_or(&none, |it| &it.acls);
        match command {
            KafkaAccessCommand::CreateAcls { vhost, acls } => {
                for (user, acls) in acls {
                    self.check_acls_unmanaged(user, vhost)?;
                    let present = present(user, vhost);
                    let new = acls.iter().filter(|acl| !present.contains(acl)).count();
                    check_count(present.len() + new, MAX_ACLS_OF_USER, &format!("user '{user}'"))?;
                    total += new;
                }
            }
            KafkaAccessCommand::ReplaceAcls { vhost, user, acls, .. } => {
                check_count(acls.len(), MAX_ACLS_OF_USER, &format!("user '{user}'"))?;
                total = total + acls.len() - present(user, vhost).len();
            }
            KafkaAccessCommand::DeleteAcls { vhost, acls } => {
                acls.keys().try_for_each(|user| self.check_acls_unmanaged(user, vhost))?;
            }
            KafkaAccessCommand::AlterCredentials { credentials } => {
                credentials.iter().try_for_each(|it| self.check_credentials_alterable(&it.user))?;
            }
            KafkaAccessCommand::AlterQuotas { quotas } => {
                quotas.iter().try_for_each(|it| self.check_quotas_alterable(&it.user))?;
            }
            KafkaAccessCommand::DropPendingAcls { .. } | KafkaAccessCommand::MarkUser { .. } => {}
        }
        check_count(total, MAX_ACLS, "the cluster")
    }

    pub(in crate::meta) fn run_kafka_access(
        &mut self,
        command: KafkaAccessCommand,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        self.check_kafka_access(&command)?;
        match command {
            KafkaAccessCommand::CreateAcls { vhost, acls } => {
                self.vhost_mut(&vhost)?;
                for (user, new) in acls {
                    self.kafka_access.edit(&vhost, &user, |own| new.iter().for_each(|acl| own.acls.insert(acl)));
                }
            }
            KafkaAccessCommand::DeleteAcls { vhost, acls } => {
                for (user, old) in acls {
                    self.kafka_access.edit(&vhost, &user, |own| old.iter().for_each(|acl| own.acls.remove(&acl)));
                }
            }
            KafkaAccessCommand::AlterCredentials { credentials } => {
                credentials.into_iter().for_each(|change| self.alter_credential(change));
            }
            KafkaAccessCommand::AlterQuotas { quotas } => quotas.iter().for_each(|change| self.alter_quota(change)),
            KafkaAccessCommand::ReplaceAcls { vhost, user, acls, is_managed } => {
                self.vhost_mut(&vhost)?;
                self.kafka_access.edit(&vhost, &user, |own| {
                    *own = UserAcls { acls, is_managed: is_managed.unwrap_or(own.is_managed) };
                });
            }
            KafkaAccessCommand::DropPendingAcls { user } if self.users.contains_key(&user) => {}
            KafkaAccessCommand::DropPendingAcls { user } => self.kafka_access.user_deleted(&user),
            KafkaAccessCommand::MarkUser { user, is_managed: true } if self.users.contains_key(&user) => {
                self.kafka_access.managed_users.insert(user);
            }
            KafkaAccessCommand::MarkUser { user, .. } => {
                self.kafka_access.managed_users.remove(&user);
            }
        }
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }
}
