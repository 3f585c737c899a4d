//! Opens the archive that the cluster writes, when it is needed. A bad Secret or an absent store therefore never stops
//! a member from starting.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use holdfast_archive::{Archive, Error, Keys, Store, StoreError};

use crate::config::archive::ArchiveConfig;

pub struct Opener {
    config: ArchiveConfig,
    store: Option<Arc<dyn Store>>,
}

impl Opener {
    pub fn new(config: ArchiveConfig) -> Self {
        Self { config, store: None }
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
                self.config.store.directory().as_deref().map(create_root).transpose()?;
                self.config.store.open().map_err(|error| StoreError::Refused(error.to_string()))?
            }
        };
        Ok(Archive::new(self.store.insert(store).clone(), keys))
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
        let mut opener = Opener::new(ArchiveConfig { encryption, ..ArchiveConfig::new(store) });
        assert!(matches!(opener.open(), Err(Error::Keys(_))));
        let use_key = |name: &str| std::fs::write(&keys_path, format!("{name}: {}", "ab".repeat(32))).unwrap();
        use_key("first");
        assert!(matches!(opener.open(), Err(Error::Store(StoreError::Refused(_)))) && !volume.exists());

        std::fs::create_dir(&volume).unwrap();
        let page = holdfast_archive::Page { number: 1, ..Default::default() };
        let _ = opener.open().unwrap().commit(&page, crate::archive::threads::salt()).unwrap();
        assert!(opener.open().unwrap().page(1).is_ok());
        use_key("second");
        assert!(matches!(opener.open().unwrap().page(1), Err(Error::NoKey { .. })));
    }
}
