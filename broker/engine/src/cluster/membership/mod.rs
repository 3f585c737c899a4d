//! Cluster membership: this member's identity, joining, readiness, and the list of members.
//!
//! | file | holds |
//! |---|---|
//! | `local_identity` | `LocalMember`: the identity on this disk, and the present boot |
//! | `join` | `JoinState`: bootstrap, invitations, and the registration of a boot |
//! | `readiness` | `Readiness`: whether this member has caught up since its start |
//! | `admissions` | `Admissions`: the metadata leader admits blank members, and ends silent boots |
//! | `member_list` | `MemberView`: a read-only view of all members, with their names and whether they are up |
//! | `epochs`, `version_checks` | members that are excluded by a forced recovery, or because their builds are too old |

pub(crate) mod admissions;
pub(super) mod epochs;
pub(crate) mod join;
pub(crate) mod local_identity;
pub(crate) mod member_list;
pub(crate) mod readiness;
pub(super) mod version_checks;
