//! Marks a shared part as damaged, so that no later base refers to it.
//!
//! The cluster that writes an archive never reads its parts. So whoever finds the damage leaves an object beside the part.

use bytes::Bytes;

use super::PartId;
use crate::{Archive, Creation};

const SUFFIX: &str = "-damaged";

impl PartId {
    /// It sorts directly after the part's name.
    pub(super) fn mark_name(self) -> String {
        self.name() + SUFFIX
    }

    pub(super) fn parse_mark(name: &str) -> Option<PartId> {
        PartId::parse(name.strip_suffix(SUFFIX)?)
    }
}

impl Archive {
    /// Returns what that means for later backups, in words. A reader may lack the permission to write.
    pub(crate) fn mark_damaged(&self, part: PartId) -> String {
        let why = match self.store.create(&part.mark_name(), Bytes::from_static(b"No new base may use this part.\n")) {
            Ok(Creation::Created | Creation::Exists) => return "new backups will not use it".into(),
            Ok(Creation::Unknown(why)) => why,
            Err(error) => error.to_string(),
        };
        format!("new backups use it until you replace or delete it, since it cannot be marked ({why})")
    }
}
