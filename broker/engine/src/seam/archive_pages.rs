//! What the coordinator of an archive asks of the store.

use holdfast_archive::{Archive, Error, Salt};

#[derive(Debug)]
pub enum PageJob {}

#[derive(Debug)]
pub enum PageNews {}

impl PageJob {
    pub(super) fn perform(self, _archive: Result<&Archive, Error>, _salts: &mut dyn FnMut() -> Salt) -> PageNews {
        match self {}
    }
}
