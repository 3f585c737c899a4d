//! Tracks and raises the cluster-wide version of the Raft state machines. This version determines how replicas
//! interpret the commands in their logs.
//!
//! The metadata Raft group changes its [`MachineVersion`] first, and the other groups follow.

use crate::ids::RaftGroupId;
use crate::invariant;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::replies_and_changes::{Change, MetaReply};
use crate::version::MachineVersion;

impl MetaMachine {
    /// Starts with this version instead of the newest. Only tests and the simulator choose an older one, to imitate
    /// a cluster that an older build has created.
    #[must_use]
    pub fn of_version(mut self, version: MachineVersion) -> MetaMachine {
        self.version = version;
        self
    }

    /// The machine version with which a group begins: the one that applied when the group was created. It never
    /// changes, because initial voters that create their replicas late must start from the same state as the others.
    pub fn initial_version(&self, group: RaftGroupId) -> MachineVersion {
        let born_in = self.outgrown.iter().find(|(_, last_group)| group.0 <= **last_group);
        born_in.map_or(self.version, |(version, _)| *version)
    }

    pub(in crate::meta) fn raise_version(&mut self, version: MachineVersion, changes: &mut Vec<Change>) -> Outcome {
        if version > self.version {
            if self.version < MachineVersion::LINKS && version >= MachineVersion::LINKS {
                self.record_earlier_restore();
            }
            if self.version < MachineVersion::SHOVEL_IDS && version >= MachineVersion::SHOVEL_IDS {
                self.identify_earlier_shovels();
            }
            if self.version < MachineVersion::OFFSET_GAPS && version >= MachineVersion::OFFSET_GAPS {
                self.begin_to_remember_streams();
            }
            if self.version < MachineVersion::REPLAYS && version >= MachineVersion::REPLAYS {
                self.unmark_false_replays();
            }
            let earlier = self.outgrown.insert(self.version, self.last_group);
            invariant!(earlier.is_none(), "the cluster never returns to an earlier machine version");
            self.version = version;
            for vhost in self.vhosts.keys().cloned().collect::<Vec<_>>() {
                self.add_trace_exchange(&vhost);
            }
            self.derive_routes();
            if version >= MachineVersion::SELECTORS {
                self.accounts = self.recounted_accounts();
            }
            changes.push(Change::Version);
            self.spread_metadata_over_zones(changes);
        }
        Ok(MetaReply::Done)
    }
}
