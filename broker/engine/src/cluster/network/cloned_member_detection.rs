//! Tells a restarted member from a duplicate: a second process that has the member's identity because it runs on a copy
//! of the member's disk.
//!
//! The process that responds at the member's address is always believed. But DNS may lag behind a restart, so a process
//! that dials this member is believed too, unless there is a [`IdentitySuspicion`].

use holdfast_machines::ids::BootId;
use holdfast_machines::planted_bug;

use crate::cluster::network::handshake::{DiskProgress, Provenance};

/// Why a process may not be the member that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IdentitySuspicion {
    StillHeard,
    Denounced,
    LacksWrites,
    UnknownBoot,
    Moved,
    JustStarted,
}

impl IdentitySuspicion {
    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::StillHeard => "the member's current process is still reachable",
            Self::Denounced => "another member has detected it as a duplicate process",
            Self::LacksWrites => "its disk lacks what the member has acknowledged",
            Self::UnknownBoot => "its disk does not know the member's latest boot",
            Self::Moved => "its disk was last used on another host or in another directory",
            Self::JustStarted => "the member's address was not tried yet",
        }
    }

    /// Most doubts also fit a member that has only restarted. Stopping that one could cost the quorum.
    pub(super) fn advice(self) -> &'static str {
        match self {
            Self::StillHeard | Self::Denounced | Self::LacksWrites => "Stop it if it is a copy",
            Self::UnknownBoot | Self::Moved | Self::JustStarted => {
                "First check that DNS resolves that address, and that the other members can connect to it. Stop the \
                 process only if it runs on a copied disk"
            }
        }
    }

    /// Whether this doubt, if it lasts, proves that there are two disks.
    pub(super) fn is_proof(self) -> bool {
        matches!(self, Self::StillHeard | Self::LacksWrites)
    }
}

/// Where a process was met.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum SeenAt {
    /// It has responded at the member's address.
    AtAddress,
    /// It has another address than the cluster lists for the member.
    Elsewhere,
    /// It names the member's address, but has not responded there.
    #[default]
    Unverified,
}

/// What became of the process that was last taken for the member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Incumbent {
    Heard(SeenAt),
    /// This member has only just started, and has heard no process yet.
    NotTried,
    #[default]
    Silent,
    /// Silent for so long that its boot is over.
    Gone,
}

/// What this member knows of another one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KnownPeer {
    pub incumbent: Incumbent,
    /// The incumbent's boot.
    pub heard: Option<BootId>,
    /// The member's boot in the metadata.
    pub registered: Option<BootId>,
    pub disk: Option<DiskProgress>,
}

impl KnownPeer {
    /// Returns `None` if the process with this boot is to be taken for the member.
    pub(super) fn suspicion(&self, boot: BootId, said: Provenance, met: SeenAt) -> Option<IdentitySuspicion> {
        let (is_incumbent, is_registered) = (self.heard == Some(boot), self.registered == Some(boot));
        if let Incumbent::Heard(other) = self.incumbent
            && !is_incumbent
        {
            planted_bug!(SecondProcessBelieved => return None);
            return (met != SeenAt::AtAddress || other == SeenAt::AtAddress).then_some(IdentitySuspicion::StillHeard);
        }
        if met == SeenAt::AtAddress || is_registered {
            None
        } else if said.is_denounced {
            Some(IdentitySuspicion::Denounced)
        } else if is_incumbent {
            None
        } else {
            self.disk_suspicion(said, met)
        }
    }

    fn disk_suspicion(&self, said: Provenance, met: SeenAt) -> Option<IdentitySuspicion> {
        let lacks_writes = said.disk.map(|disk| disk.sequence) < self.disk.map(|disk| disk.sequence);
        planted_bug!(OldDiskBelieved => let lacks_writes = false);
        if lacks_writes {
            return Some(IdentitySuspicion::LacksWrites);
        }
        // The member has changed its address, so nobody will ever respond at the listed one.
        if (met, self.incumbent) == (SeenAt::Elsewhere, Incumbent::Gone) {
            return None;
        }
        // A boot may end before its disk has recorded it, so each of these can be the disk's latest.
        let latest = [self.heard, self.registered, self.disk.map(|disk| disk.boot)];
        if !latest.contains(&Some(said.disk?.boot)) && latest != [None; 3] {
            Some(IdentitySuspicion::UnknownBoot)
        } else if said.has_moved {
            Some(IdentitySuspicion::Moved)
        } else {
            (self.incumbent == Incumbent::NotTried).then_some(IdentitySuspicion::JustStarted)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Incumbent::{Gone, Heard, NotTried, Silent};
    use super::SeenAt::{AtAddress, Elsewhere, Unverified};
    use super::*;

    /// This member was down during boot 2, so it cannot tell that disk from a copy that was started twice.
    #[test]
    fn the_advice_after_a_missed_restart_names_dns_first() {
        let known = KnownPeer { registered: Some(BootId(1)), ..KnownPeer::default() };
        let said = Provenance { disk: Some(DiskProgress { boot: BootId(2), sequence: 9 }), ..Provenance::default() };
        let suspicion = known.suspicion(BootId(3), said, Unverified).expect("a doubt");
        assert!(suspicion.advice().starts_with("First check that DNS"), "{suspicion:?}");
    }

    #[test]
    fn a_restart_is_believed_at_once_and_a_copy_only_at_the_address() {
        let disk = |boot, sequence| Provenance {
            disk: Some(DiskProgress { boot: BootId(boot), sequence }),
            ..Provenance::default()
        };
        let (whole, old) = (disk(1, 50), disk(1, 49));
        let (moved, denounced) = (Provenance { has_moved: true, ..whole }, Provenance { is_denounced: true, ..whole });
        for (incumbent, said, met, expected) in [
            (Silent, whole, Unverified, None),
            (Silent, whole, Elsewhere, None),
            (Silent, old, AtAddress, None),
            (Silent, denounced, AtAddress, None),
            (Heard(Unverified), old, AtAddress, None),
            (Gone, moved, Elsewhere, None),
            (Heard(Unverified), whole, Unverified, Some(IdentitySuspicion::StillHeard)),
            (Heard(AtAddress), whole, AtAddress, Some(IdentitySuspicion::StillHeard)),
            (Gone, old, Elsewhere, Some(IdentitySuspicion::LacksWrites)),
            (Silent, Provenance::default(), Unverified, Some(IdentitySuspicion::LacksWrites)),
            (Gone, disk(7, 90), Unverified, Some(IdentitySuspicion::UnknownBoot)),
            (Gone, denounced, Elsewhere, Some(IdentitySuspicion::Denounced)),
            (Gone, moved, Unverified, Some(IdentitySuspicion::Moved)),
            (Silent, moved, Elsewhere, Some(IdentitySuspicion::Moved)),
            (NotTried, whole, Unverified, Some(IdentitySuspicion::JustStarted)),
        ] {
            let known = KnownPeer { incumbent, heard: Some(BootId(1)), registered: None, disk: whole.disk };
            assert_eq!(known.suspicion(BootId(2), said, met), expected, "{incumbent:?}, {said:?}, {met:?}");
        }
        let of_older_build = KnownPeer { heard: Some(BootId(1)), ..KnownPeer::default() };
        assert_eq!(of_older_build.suspicion(BootId(2), Provenance::default(), Unverified), None);
    }
}
