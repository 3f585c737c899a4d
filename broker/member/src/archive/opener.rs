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
