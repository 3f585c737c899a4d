//! Detects that an encryption key's value has changed while its name stayed the same, before the key is used to write
//! to the backup archive.
//!
//! Before a key first encrypts anything, it seals an empty, create-only *record*. So members agree on its value even
//! while they see different versions of a Secret. For keys without a record, the archive's index pages are checked.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::compress_and_encrypt::seal;
use crate::object_io::MAX_PAGE_BYTES;
use crate::{Archive, Error, Head, Salt, object_names};

/// What an object shows about the key that has sealed it.
struct Evidence {
    key: String,
    has_changed: bool,
}

impl Evidence {
    fn check(&self) -> Result<(), Error> {
        match self.has_changed {
            false => Ok(()),
            true => Err(Error::Keys(format!(
                "the key '{}' differs from the one that the archive knows by this name: restore its previous value, \
                 and give a new key a new name. If that value is lost, give the cluster a new URL",
                self.key
            ))),
        }
    }
}

impl Archive {
    /// Fails if a key is not the one that the archive knows by its name, and otherwise records the active key. A writer
    /// calls this before it first seals an object, and again when its keys have changed.
    pub fn register_keys(&self, salt: Salt) -> Result<(), Error> {
        let mut unknown: BTreeSet<&str> = BTreeSet::new();
        for key in self.keys().names() {
            match self.evidence_at(&object_names::key(key))? {
                Some(evidence) => evidence.check()?,
                None => unknown.extend([key]),
            }
        }
        let unrecorded = self.keys().active()?.filter(|(key, _)| unknown.contains(key));
        if !unknown.is_empty() {
            self.check_by_pages(unknown)?;
        }
        let Some((key, value)) = unrecorded else { return Ok(()) };
        let record = seal(object_names::key(key), &[], Some((key, value)), &salt)?;
        self.evidence(&record.name, self.create(&record)?).map_or(Ok(()), |earlier| earlier.check())
    }

    /// Fails if the key of the newest page has changed or is gone. It writes nothing.
    pub fn check_newest_key(&self) -> Result<(), Error> {
        match self.page(self.newest_page()?) {
            Err(Error::WrongKey { key, .. }) => Evidence { key, has_changed: true }.check(),
            Err(error @ (Error::NoKey { .. } | Error::Store(_))) => Err(error),
            _ => Ok(()),
        }
    }

    /// Asks the newest page, and the first of each base. The newest of these with a key's name decides on that key.
    fn check_by_pages(&self, mut keys: BTreeSet<&str>) -> Result<(), Error> {
        let head: Head = self.head()?;
        let bases = head.bases.iter().chain(head.backups.iter().map(|backup| &backup.base));
        let pages: BTreeSet<u64> = bases.map(|base| base.first_page).chain([head.page]).collect();
        for page in pages.into_iter().rev() {
            if let Some(evidence) =
                self.evidence_at(&object_names::page(page))?.filter(|it| keys.remove(it.key.as_str()))
            {
                evidence.check()?;
            }
            if keys.is_empty() {
                break;
            }
        }
        Ok(())
    }

    fn evidence_at(&self, name: &str) -> Result<Option<Evidence>, Error> {
        Ok(self.evidence(name, self.store.get(name)?))
    }

    /// A missing or damaged object shows nothing. A key that only reads may have moved to another name.
    fn evidence(&self, name: &str, object: Option<Bytes>) -> Option<Evidence> {
        match self.open(name, object, MAX_PAGE_BYTES) {
            Ok(it) => {
                let has_changed: bool = self.keys().is_active(&it.key) && self.keys().get(&it.key) != it.value.as_ref();
                Some(Evidence { key: it.key, has_changed })
            }
            Err(Error::WrongKey { key, .. } | Error::NoKey { key, .. }) => Some(Evidence { key, has_changed: true }),
            Err(_) => None,
        }
    }
}
