//! Cluster membership: this member's identity, joining, readiness, and the list of members.
//!
//! | file | holds |
//! |---|---|
//! | `local_identity` | `LocalMember`: the identity on this disk, and the present boot |
//! | `bootstrap_and_join` | `JoinState`: bootstrap, invitations, and the registration of a boot |
//! | `readiness` | `Readiness`: whether this member has caught up since its start |
//! | `configured_compatibility` | records this member's `rabbitmqCompatibility` in the metadata |
//! | `admit_and_declare_dead` | `Admissions`: the metadata leader admits blank members, and ends silent boots |
//! | `member_list` | `MemberView`: a read-only view of all members, with their names and whether they are up |
//! | `forced_recovery_fencing`, `version_checks` | members that are excluded by a forced recovery, or because their builds are too old |

pub(crate) mod admit_and_declare_dead;
pub(crate) mod bootstrap_and_join;
pub(crate) mod configured_compatibility;
pub(super) mod forced_recovery_fencing;
pub(crate) mod local_identity;
pub(crate) mod member_list;
pub(crate) mod readiness;
pub(super) mod version_checks;
