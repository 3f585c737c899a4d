//! Stores a description of the primary cluster's settings in the backup archive, so that a standby cluster can compare
//! them with its own.
//!
//! No restore depends on this description, which is called the *profile*.

use bytes::Bytes;

use crate::compress_and_encrypt::seal;
use crate::retention::BATCH;
use crate::{Archive, Error, Salt};

const PROFILES: &str = "profiles/";
const MAX_BYTES: usize = 1 << 20;

impl Archive {
    /// The newest profile. Older brokers write none.
    pub fn profile(&self) -> Result<Option<Bytes>, Error> {
        let Some(name) = self.profile_numbers()?.pop().map(name) else { return Ok(None) };
        Ok(Some(Bytes::copy_from_slice(&self.open(&name, self.store.get(&name)?, MAX_BYTES)?.content)))
    }

    /// Replaces the profile. Of members that do so at the same time, one wins.
    pub fn set_profile(&self, content: &[u8], salt: Salt) -> Result<(), Error> {
        if self.profile().is_ok_and(|present| present.as_deref() == Some(content)) {
            return Ok(());
        }
        let earlier = self.profile_numbers()?;
        let next = earlier.last().map_or(1, |last| last.saturating_add(1));
        self.create(&seal(name(next), content, self.keys().active()?, &salt)?)?;
        match earlier.is_empty() {
            true => Ok(()),
            false => Ok(self.store.delete(&earlier.into_iter().map(name).collect::<Vec<_>>())?),
        }
    }

    fn profile_numbers(&self) -> Result<Vec<u64>, Error> {
        let names = self.store.list(PROFILES, "", BATCH)?;
        Ok(names.iter().filter_map(|name| name.strip_prefix(PROFILES)?.parse().ok()).collect())
    }
}

fn name(number: u64) -> String {
    format!("{PROFILES}{number:020}")
}
