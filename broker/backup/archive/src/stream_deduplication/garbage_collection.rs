//! Deletes shared data objects from the backup archive once no remaining backup needs them.
//!
//! An object is needed as long as a retained index page of the archive refers to it.

use std::collections::BTreeSet;

use holdfast_machines::MachineVersion;

use super::PartId;
use crate::retention::{BATCH, Deletions};
use crate::{Archive, Error, Head, object_names};

/// Reads all kept pages with shared parts, and then deletes. It works in short steps, between which pages can be written.
#[derive(Debug)]
pub struct Sweep {
    unread: BTreeSet<u64>,
    needed: BTreeSet<PartId>,
    /// A later page may still list the parts from this page number on.
    end: u64,
    /// The last name that was listed.
    after: String,
    deletions: Deletions,
}

impl Sweep {
    /// Follows [`Archive::prune`], with the same head. `None` if there can be nothing to delete.
    pub fn of(head: &Head) -> Option<Sweep> {
        (head.first_part > 0 && head.author.machine_version >= MachineVersion::SHARED_PARTS.0).then(|| Sweep {
            unread: head.sharing.pages.clone(),
            needed: BTreeSet::new(),
            end: head.first_part,
            after: String::new(),
            deletions: Deletions::default(),
        })
    }

    /// Returns what is left to do. If a kept page cannot be read, it fails before it deletes anything.
    pub fn step(mut self, archive: &Archive) -> Result<Option<Sweep>, Error> {
        if let Some(number) = self.unread.pop_first() {
            let states = archive.page(number)?.shipments.into_iter().flat_map(|shipment| shipment.shared.into_values());
            self.needed.extend(states.flat_map(|state| state.parts).map(|part| part.id));
            return Ok(Some(self));
        }
        let mut listed = archive.store.list(object_names::SHARED, &self.after, BATCH)?;
        let last = listed.get(BATCH - 1).cloned();
        let part_of = |name: &str| PartId::parse(name).or_else(|| PartId::parse_mark(name));
        listed.retain(|name| part_of(name).is_some_and(|id| id.page < self.end && !self.needed.contains(&id)));
        self.deletions.delete(archive, &listed)?;
        match last {
            Some(after) => Ok(Some(Sweep { after, ..self })),
            None => self.deletions.end().map(|_| None),
        }
    }
}
