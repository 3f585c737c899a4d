//! Detects that a user or virtual host was deleted and created again under the same name, so that its old connections
//! can be closed.
//!
//! A member that lags may never see the name missing: it may apply the deletion and the creation together, or get a
//! snapshot instead of both.

use crate::codec::codec_struct;
use crate::meta::machine::MetaMachine;
use crate::version::MachineVersion;
use std::collections::BTreeMap;

/// A point in the history of users and virtual hosts. Each deletion of one begins the next era, and so does each
/// change of a password that closes connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccessEra {
    deletions: u64,
}

/// The era in which each name was created. Names of the first era have no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::meta) struct CreationEras {
    now: AccessEra,
    users: BTreeMap<String, AccessEra>,
    vhosts: BTreeMap<String, AccessEra>,
}

codec_struct! {
    AccessEra { deletions }
    CreationEras { now, users, vhosts }
}

impl CreationEras {
    pub(in crate::meta) fn is_empty(&self) -> bool {
        self.now == AccessEra::default()
    }

    pub(in crate::meta) fn user_created(&mut self, name: &str) {
        if !self.is_empty() {
            self.users.insert(name.to_owned(), self.now);
        }
    }

    pub(in crate::meta) fn vhost_created(&mut self, name: &str) {
        if !self.is_empty() {
            self.vhosts.insert(name.to_owned(), self.now);
        }
    }

    pub(in crate::meta) fn user_deleted(&mut self, name: &str, version: MachineVersion) {
        self.users.remove(name);
        self.begin_era(version);
    }

    /// To its earlier logins, the user then looks as if it was deleted and created again.
    pub(in crate::meta) fn end_logins_of(&mut self, name: &str, version: MachineVersion) {
        self.begin_era(version);
        self.user_created(name);
    }

    pub(in crate::meta) fn vhost_deleted(&mut self, name: &str, version: MachineVersion) {
        self.vhosts.remove(name);
        self.begin_era(version);
    }

    fn begin_era(&mut self, version: MachineVersion) {
        if version >= MachineVersion::CREATION_ERAS {
            self.now.deletions += 1;
        }
    }
}

impl MetaMachine {
    pub fn access_era(&self) -> AccessEra {
        self.creation_eras.now
    }

    /// Whether the user of this name is another one than in that era.
    pub fn is_user_newer(&self, name: &str, than: AccessEra) -> bool {
        self.creation_eras.users.get(name).is_some_and(|created| *created > than)
    }

    /// Whether the virtual host of this name is another one than in that era.
    pub fn is_vhost_newer(&self, name: &str, than: AccessEra) -> bool {
        self.creation_eras.vhosts.get(name).is_some_and(|created| *created > than)
    }
}
