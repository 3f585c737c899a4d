//! Opens the cluster's backup archive only when it is needed, so that a bad Kubernetes Secret or an unreachable object
//! store never stops a member from starting.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use holdfast_archive::{Archive, Error, Keys, Store, StoreError, object_names};

use crate::archive::io_threads::salt;
use crate::config::archive::ArchiveConfig;

pub struct Opener {
    config: ArchiveConfig,
    is_for_parts: bool,
    store: Option<Arc<dyn Store>>,
    /// The keys that have last opened the newest page.
    checked: Keys,
    /// The keys that were last registered.
    registered: Keys,
}

impl Opener {
    pub fn new(config: ArchiveConfig) -> Self {
        Self { config, is_for_parts: false, store: None, checked: Keys::default(), registered: Keys::default() }
    }

    /// Opens a directory only if a coordinator has written to it. If each member had a directory of its own, pages would
    /// list parts that no reader finds.
    pub fn for_parts(config: ArchiveConfig) -> Self {
        Self { is_for_parts: true, ..Self::new(config) }
    }

    /// Returns the archive with the keys as they are now. It blocks, and sends no request.
    pub fn open(&mut self) -> Result<Archive, Error> {
        let keys = match &self.config.encryption {
            Some(encryption) => encryption.read().map_err(|error| Error::Keys(error.to_string()))?,
            None => Keys::default(),
        };
        let store = match self.store.take() {
            Some(store) => store,
            None => {
                let prepare = if self.is_for_parts { find_probe } else { create_root };
                self.config.store.directory().as_deref().map(prepare).transpose()?;
                self.config.store.open().map_err(|error| StoreError::Refused(error.to_string()))?
            }
        };
        Ok(Archive::new(self.store.insert(store).clone(), keys))
    }

    /// As [`Opener::open`], but new keys must fit the newest page. So an idle archive reports a changed key too.
    pub fn open_checked(&mut self) -> Result<Archive, Error> {
        let archive: Archive = self.open()?;
        if *archive.keys() != self.checked {
            archive.check_newest_key()?;
            self.checked = archive.keys().clone();
        }
        Ok(archive)
    }

    /// As [`Opener::open_checked`], and each new key must be the one that the archive knows by its name.
    pub fn open_to_seal(&mut self) -> Result<Archive, Error> {
        let archive: Archive = self.open_checked()?;
        if *archive.keys() != self.registered {
            archive.register_keys(salt())?;
            self.registered = archive.keys().clone();
        }
        Ok(archive)
    }
}

/// Creates no parent: that a volume is not mounted must not look like an empty archive.
fn create_root(root: &Path) -> Result<(), StoreError> {
    match std::fs::create_dir(root) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            Err(StoreError::Refused(format!("the directory {} cannot be created: {error}", root.display())))
        }
        _ => Ok(()),
    }
}

fn find_probe(root: &Path) -> Result<(), StoreError> {
    let probe = root.join(object_names::PROBE);
    probe.metadata().map(drop).map_err(|error| {
        StoreError::Refused(format!("{}: {error}; all members must see the same directory", probe.display()))
    })
}

#[cfg(test)]
mod tests {
    use holdfast_store::{Encryption, Settings};

    use super::*;

    #[test]
    fn the_archive_opens_once_its_volume_and_its_keys_are_there_and_takes_new_keys() {
        let dir = tempfile::tempdir().unwrap();
        let (volume, keys_path) = (dir.path().join("volume"), dir.path().join("keys"));
        let store = Settings { url: volume.join("archive").display().to_string(), ..Settings::default() };
        let encryption = Some(Encryption { keys_path: keys_path.clone(), active_key: None });
        let config = ArchiveConfig { encryption, ..ArchiveConfig::new(store) };
        let (mut opener, mut shipper) = (Opener::new(config.clone()), Opener::for_parts(config));
        assert!(matches!(opener.open(), Err(Error::Keys(_))));
        let use_key = |name: &str| {
            std::fs::write(&keys_path, format!("{name}: {}", format!("{:02}", name.len()).repeat(32))).unwrap()
        };
        use_key("first");
        assert!(matches!(opener.open(), Err(Error::Store(StoreError::Refused(_)))) && !volume.exists());

        std::fs::create_dir(&volume).unwrap();
        let archive = opener.open().unwrap();
        assert!(shipper.open().is_err_and(|error| error.to_string().contains("the same directory")));
        archive.probe().unwrap();
        assert!(shipper.open().is_ok());

        let page = holdfast_archive::Page { number: 1, ..Default::default() };
        let _ = opener.open().unwrap().commit(&page, salt()).unwrap();
        assert!(opener.open().unwrap().page(1).is_ok());
        use_key("second");
        assert!(matches!(opener.open().unwrap().page(1), Err(Error::NoKey { .. })));
    }
}
