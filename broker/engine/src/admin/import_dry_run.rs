//! Dry run of a definitions import: applies its changes to a copy of the metadata, with the same checks as a real
//! import.

use holdfast_machines::Machine;
use holdfast_machines::meta::{ChargedCommand, MetaCommand, MetaMachine};

use crate::admin::management_requests::{access_command, declaration};
use crate::admin::requests::{policy_command, refusal_of_metadata};
use crate::admin::{AdminAction, AdminError, AdminErrorKind, ManagementAction, MetadataCopy};
use crate::api::refused;
use crate::cluster::pending_admin_requests::link_command;
use crate::cx::memory_budgets::QueueLimit;
use crate::member::Member;

impl Member {
    pub(super) fn copy_metadata(&self) -> Box<MetadataCopy> {
        let (max_queues, max_replicas) = match self.cx.config.budgets.queues {
            QueueLimit::Queues(max) => (max, u64::MAX),
            QueueLimit::Replicas(max) => (u64::MAX, max),
        };
        let meta = self.cluster.metadata().cloned().unwrap_or_default();
        Box::new(MetadataCopy {
            meta,
            boot: self.cluster.local.boot(),
            max_queues,
            max_replicas,
            budget: self.cx.config.budgets.topology(),
        })
    }
}

pub struct DryRun(pub MetadataCopy);

impl DryRun {
    /// Carries out an action in the copy. What depends on the members' present use of memory is not checked.
    pub fn change(&mut self, action: AdminAction) -> Result<(), AdminError> {
        let MetadataCopy { ref meta, boot, max_queues, max_replicas, budget } = self.0;
        let command = match action {
            AdminAction::PutPolicy { kind, vhost, name, policy } => {
                policy_command(meta.version(), kind, vhost, name, policy)?
            }
            AdminAction::Manage(ManagementAction::Declare { vhost, what }) => declaration(meta, boot, vhost, what)?,
            AdminAction::Manage(ManagementAction::ChangeLinks(command)) => link_command(Some(meta), command)?,
            AdminAction::Manage(action) => access_command(Some(meta), action)?,
            _ => return Err(refused(AdminErrorKind::BadRequest, "this request does not support a dry run", "")),
        };
        if let MetaCommand::DeclareQueue { vhost, name, durable: true, auto_delete: false, .. } = &command
            && meta.vhost(vhost).is_some_and(|vhost| !vhost.queues.contains_key(name))
            && let Some(why) =
                QueueLimit::Queues(max_queues).reached(meta).or(QueueLimit::Replicas(max_replicas).reached(meta))
        {
            return Err(refused(AdminErrorKind::BadRequest, why, ""));
        }
        let charged = ChargedCommand { user: String::new(), subscriber: None, budget, command };
        meta.check_charged(&charged).map_err(|refusal| refused(AdminErrorKind::BadRequest, refusal.text, ""))?;
        self.0.meta.apply_unlogged(charged.command).map_err(refusal_of_metadata)
    }

    pub fn metadata(&self) -> &MetaMachine {
        &self.0.meta
    }
}
