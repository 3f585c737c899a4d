//! Restores a queue or virtual host from a backup into a running cluster, under a new name.
//!
//! See docs/internals/decisions.md, "A restore in place counts messages".
//!
//! The restored object exists from the start, so that nobody else can take its name. Until it is complete, no message
//! is routed to it and sessions cannot use it. The record of the restore stays until the object is deleted, so that a
//! repeated restore recognises its own results.

use crate::codec::codec_struct;
use crate::field_table::Arguments;
use crate::ids::{BootId, MemberId, QueueId, RaftGroupId};
use crate::machine::ApplyMeta;
use crate::meta::command::Destination;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::record_types::{Owner, Placement, QueueInfo, Vhost};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use crate::meta::topology::queues::Declarer;
use crate::router::Router;
use std::collections::BTreeSet;

/// The restore that creates a queue or virtual host, and its progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InPlaceRestoreState {
    /// The id of the restore, chosen by the caller. A repeated restore uses the same id.
    pub id: String,
    /// True if everything was restored, so that clients can use the object.
    pub complete: bool,
}

codec_struct! {
    InPlaceRestoreState { id, complete }
}

/// Stands for the whole virtual host where a queue name is expected.
pub(super) const WHOLE: &str = "";

fn exists(what: &str) -> Refusal {
    Refusal { code: 406, text: format!("{what} exists already, and not by this restore") }
}

fn not_begun(what: &str) -> Refusal {
    Refusal { code: 404, text: format!("no restore of {what} has begun") }
}

fn described(vhost: &str, name: &str) -> String {
    match name {
        WHOLE => format!("vhost '{vhost}'"),
        _ => format!("queue '{name}' in vhost '{vhost}'"),
    }
}

/// The queue that a restore creates.
pub(in crate::meta) struct QueueToRestore {
    pub vhost: String,
    pub name: String,
    /// Identifies the restore.
    pub id: String,
    pub auto_delete: bool,
    pub arguments: Arguments,
}

impl MetaMachine {
    /// The restore that has created a queue or, with an empty name, a virtual host.
    pub fn restoring(&self, vhost: &str, name: &str) -> Option<&InPlaceRestoreState> {
        self.restores.get(vhost)?.get(name)
    }

    /// True if the queue or its virtual host is not completely restored yet.
    pub fn is_being_restored(&self, vhost: &str, name: &str) -> bool {
        let Some(marks) = self.restores.get(vhost) else { return false };
        [name, WHOLE].iter().any(|name| marks.get(*name).is_some_and(|mark| !mark.complete))
            || self.awaits_other_streams(vhost, name)
    }

    /// The restore that has created the queue, topic or virtual host of this name. A queue and a topic can have the same
    /// name; then it is the incomplete one.
    pub fn restore_named(&self, vhost: &str, name: &str) -> Option<InPlaceRestoreState> {
        let of_streams =
            self.stream_restore(vhost, name).map(|it| InPlaceRestoreState { id: it.id.clone(), complete: it.complete });
        self.restoring(vhost, name).cloned().into_iter().chain(of_streams).min_by_key(|it| it.complete)
    }

    /// True if a restore has created the queue, and has yet to add its routes.
    pub fn awaits_routes(&self, queue: QueueId) -> bool {
        self.queue(queue).is_some_and(|info| self.is_being_restored(&info.vhost, &info.name))
    }

    /// True if the restore with this id has already created the object. Fails if another restore has.
    fn has_begun(&self, vhost: &str, name: &str, id: &str) -> Result<bool, Refusal> {
        match self.restoring(vhost, name) {
            Some(mark) if mark.id == id => Ok(true),
            Some(_) => Err(exists(&described(vhost, name))),
            None => Ok(false),
        }
    }

    /// True until the restore with this id has completed the virtual host. Fails if it has not begun.
    pub(in crate::meta) fn is_restoring_vhost(&self, vhost: &str, id: &str) -> Result<bool, Refusal> {
        match self.has_begun(vhost, WHOLE, id)? {
            true => Ok(self.is_being_restored(vhost, WHOLE)),
            false => Err(not_begun(&described(vhost, WHOLE))),
        }
    }

    /// Creates a virtual host with the exchanges and policies of the backup. Clients cannot use it yet.
    pub(in crate::meta) fn begin_vhost_restore(
        &mut self,
        vhost: String,
        id: String,
        content: Vhost,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if self.has_begun(&vhost, WHOLE, &id)? {
            return Ok(MetaReply::Done);
        }
        if self.vhost(&vhost).is_some() {
            return Err(exists(&described(&vhost, WHOLE)));
        }
        self.put_vhost(&vhost, changes)?;
        for (name, info) in &content.exchanges {
            self.router.add_exchange(&vhost, name, info, None);
        }
        let new = self.vhost_mut(&vhost)?;
        new.exchanges.extend(content.exchanges);
        new.policies = content.policies;
        new.operator_policies = content.operator_policies;
        self.accounts = self.recounted_accounts();
        self.route_alternates(&vhost);
        self.restores.entry(vhost).or_default().insert(WHOLE.to_owned(), InPlaceRestoreState { id, complete: false });
        Ok(MetaReply::Done)
    }

    /// Creates a queue with its own group. Clients cannot use it yet.
    pub(in crate::meta) fn begin_queue_restore(
        &mut self,
        meta: &ApplyMeta,
        QueueToRestore { vhost, name, id, auto_delete, arguments }: QueueToRestore,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if self.has_begun(&vhost, &name, &id)? {
            return Ok(MetaReply::Done);
        }
        if name.is_empty() || self.vhost_mut(&vhost)?.queues.contains_key(&name) {
            return Err(exists(&described(&vhost, &name)));
        }
        if self.restoring(&vhost, WHOLE).is_some_and(|mark| !mark.complete && mark.id != id) {
            return Err(exists(&described(&vhost, WHOLE)));
        }
        let owner = Owner { member: MemberId(0), boot: BootId(0) };
        let asked = QueueInfo {
            vhost: vhost.clone(),
            name: name.clone(),
            durable: true,
            exclusive: None,
            auto_delete,
            arguments,
            placement: Placement::Transient { owner },
        };
        self.declare_queue(meta, asked, Declarer { is_restore: true, ..Declarer::default() }, changes)?;
        self.router.remove_queue(&vhost, &name);
        self.restores.entry(vhost).or_default().insert(name, InPlaceRestoreState { id, complete: false });
        Ok(MetaReply::Done)
    }

    /// Makes a queue usable after all its messages were restored.
    pub(in crate::meta) fn complete_queue_restore(
        &mut self,
        vhost: &str,
        name: &str,
        id: &str,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if name.is_empty() || !self.has_begun(vhost, name, id)? {
            return Err(not_begun(&described(vhost, name)));
        }
        self.mark_complete(vhost, name);
        let queue = self.vhost(vhost).and_then(|vhost| vhost.queues.get(name)).copied();
        if let Some(queue) = queue.filter(|_| !self.is_being_restored(vhost, name)) {
            self.router.add_queue(vhost, name, queue);
            changes.push(Change::Replication);
        }
        Ok(MetaReply::Done)
    }

    /// Makes a virtual host usable after all its queues were restored. Its bindings and the permissions of existing
    /// users are added in this one step.
    pub(in crate::meta) fn complete_vhost_restore(
        &mut self,
        vhost: &str,
        id: &str,
        content: Vhost,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if !self.has_begun(vhost, WHOLE, id)? {
            return Err(not_begun(&described(vhost, WHOLE)));
        }
        if self.restoring(vhost, WHOLE).is_some_and(|mark| mark.complete) {
            return Ok(MetaReply::Done);
        }
        let marks = self.restores.get(vhost).into_iter().flatten();
        if let Some((name, _)) = marks.into_iter().find(|(name, mark)| *name != WHOLE && !mark.complete) {
            let text = format!("queue '{name}' in vhost '{vhost}' is not there whole yet");
            return Err(Refusal { code: 406, text });
        }
        let users: Vec<String> = content.grants.keys().filter(|user| self.users.contains_key(*user)).cloned().collect();
        let new = self.vhost_mut(vhost)?;
        let (queues, exchanges) = (&new.queues, &new.exchanges);
        let mut bindings = content.bindings;
        bindings.retain(|destination, _| match destination {
            Destination::Queue { name } => queues.contains_key(name),
            Destination::Exchange { name } => exchanges.contains_key(name),
        });
        new.bindings = bindings;
        // Permissions that were set in the meantime are kept.
        for user in users {
            if !new.grants.contains_key(&user) {
                let grant = content.grants[&user].as_ref().clone();
                new.grants.insert(user, grant);
            }
        }
        self.mark_complete(vhost, WHOLE);
        self.accounts = self.recounted_accounts();
        self.derive_routes();
        changes.extend([Change::Access, Change::Replication]);
        Ok(MetaReply::Done)
    }

    /// Deletes the incomplete result of the restore with this id, or of any restore if `id` is empty. Refused if the
    /// result is complete.
    pub(in crate::meta) fn abandon_restore(
        &mut self,
        vhost: &str,
        name: &str,
        id: &str,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let of_streams = self.stream_restore(vhost, name).filter(|_| name != WHOLE);
        if of_streams.is_some_and(|it| !it.complete && (id.is_empty() || it.id == id)) {
            self.abandon_streams(vhost, name, changes);
            return Ok(MetaReply::Done);
        }
        let Some(mark) = self.restore_named(vhost, name) else { return Ok(MetaReply::Done) };
        if !id.is_empty() && mark.id != id {
            return Err(exists(&described(vhost, name)));
        }
        if mark.complete {
            let text = format!("{} is complete: delete it as any other", described(vhost, name));
            return Err(Refusal { code: 406, text });
        }
        if name == WHOLE {
            return self.delete_vhost(vhost, changes);
        }
        if let Some(queue) = self.vhost(vhost).and_then(|vhost| vhost.queues.get(name)).copied() {
            self.drop_queue(queue, changes);
        }
        Ok(MetaReply::Done)
    }

    /// Deletes the incomplete results of all restores, and forgets that the complete ones were restores. Returns the
    /// groups that were deleted.
    pub(in crate::meta) fn end_all_restores(&mut self, changes: &mut Vec<Change>) -> BTreeSet<RaftGroupId> {
        let before: BTreeSet<RaftGroupId> = self.groups.keys().copied().collect();
        self.end_all_stream_restores(changes);
        for (vhost, marks) in std::mem::take(&mut self.restores) {
            let in_part = || marks.iter().filter(|(_, mark)| !mark.complete).map(|(name, _)| name.as_str());
            if in_part().any(|name| name == WHOLE) {
                let _ = self.delete_vhost(&vhost, changes);
                continue;
            }
            let queues = self.vhost(&vhost).map(|vhost| in_part().filter_map(|name| vhost.queues.get(name)).copied());
            for queue in queues.into_iter().flatten().collect::<Vec<_>>() {
                self.drop_queue(queue, changes);
            }
        }
        before.into_iter().filter(|group| !self.groups.contains_key(group)).collect()
    }

    fn mark_complete(&mut self, vhost: &str, name: &str) {
        if let Some(mark) = self.restores.get_mut(vhost).and_then(|marks| marks.get_mut(name)) {
            mark.complete = true;
        }
    }

    /// Forgets the restore of a queue that was deleted.
    pub(in crate::meta) fn forget_restore(&mut self, vhost: &str, name: &str) {
        self.forget_restored_stream(vhost, name);
        if let Some(marks) = self.restores.get_mut(vhost) {
            marks.remove(name);
            if marks.is_empty() {
                self.restores.remove(vhost);
            }
        }
    }

    pub(in crate::meta) fn derive_routes(&mut self) {
        self.router = self.routes();
    }

    /// Computes the routes, without queues that clients cannot use yet.
    pub(in crate::meta) fn routes(&self) -> Router {
        let mut router = Router::of(&self.vhosts, self.version);
        for (vhost, marks) in &self.restores {
            for name in marks.keys().filter(|name| self.is_being_restored(vhost, name)) {
                router.remove_queue(vhost, name);
            }
        }
        router
    }
}
