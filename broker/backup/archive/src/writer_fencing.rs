//! Tracks which cluster may write to a backup archive, and fences the former primary when a standby takes over.
//!
//! This covers the hand-over, the takeover by a successor, and the former writer's final index pages.

use crate::PointRef;
use crate::index_page_encoding::{codec_enum, codec_struct};

/// Where the archive is in its life.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ArchiveOwnership {
    #[default]
    Open,
    /// The writer has stopped serving at the newest point. The next page is a claim or [`OwnershipTransition::TakeBack`].
    HandedOver,
    /// A successor serves. The former writer only adds its tail: the points after that of the claim.
    Claimed { claim: FencingRecord, tail_archived: bool },
}

/// "Superseded by `successor` at `point`".
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FencingRecord {
    /// The successor's cluster id. By it, a standby knows its own claim after a restart.
    pub successor: String,
    /// The successor's name, for people.
    pub name: String,
    pub promotion: Promotion,
    /// The point from which the successor goes on.
    pub point: PointRef,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promotion {
    /// Needs a hand-over, and its point.
    Switchover,
    /// Needs the newest point.
    Failover,
    /// The successor serves already, from any point.
    ForcedFailover,
}

/// What a page does to the [`ArchiveOwnership`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OwnershipTransition {
    /// An ordinary page of an open archive.
    #[default]
    Stay,
    /// The newest point, with those of this page, must be exact.
    HandOver,
    TakeBack,
    Claim {
        claim: FencingRecord,
    },
    /// A page of the former writer behind a claim.
    Tail {
        is_last: bool,
    },
}

/// Why the archive's ownership does not allow a page's transition.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IllegalTransition {
    #[error("a hand-over needs an exact point as the newest")]
    InexactHandOver,
    #[error("a switchover needs a hand-over of the primary")]
    NoHandOver,
    #[error("the point {point} of the claim is not the newest")]
    StaleClaim { point: u64 },
    #[error("the archive's cluster is superseded by '{by}'")]
    Superseded { by: String },
    #[error("the archive is handed over")]
    HandedOver,
    #[error("the archive is neither handed over nor claimed")]
    StillOpen,
}

impl ArchiveOwnership {
    /// The standing after a page. `newest` and `exact` include the page's points.
    pub(crate) fn after(
        &self,
        transition: &OwnershipTransition,
        newest: Option<PointRef>,
        exact: Option<PointRef>,
    ) -> Result<ArchiveOwnership, IllegalTransition> {
        use ArchiveOwnership::{Claimed, HandedOver, Open};
        match (self, transition) {
            (Open, OwnershipTransition::Stay) | (HandedOver, OwnershipTransition::TakeBack) => Ok(Open),
            (Open, OwnershipTransition::HandOver) if newest.is_some() && newest == exact => Ok(HandedOver),
            (Open, OwnershipTransition::HandOver) => Err(IllegalTransition::InexactHandOver),
            (Open, OwnershipTransition::Claim { claim }) if claim.promotion == Promotion::Switchover => {
                Err(IllegalTransition::NoHandOver)
            }
            (Open | HandedOver, OwnershipTransition::Claim { claim }) => {
                let is_earlier = newest.is_some_and(|newest| claim.point.point < newest.point);
                match newest == Some(claim.point) || (is_earlier && claim.promotion == Promotion::ForcedFailover) {
                    true => Ok(Claimed { claim: claim.clone(), tail_archived: false }),
                    false => Err(IllegalTransition::StaleClaim { point: claim.point.point }),
                }
            }
            (Claimed { claim, tail_archived: false }, OwnershipTransition::Tail { is_last }) => {
                Ok(Claimed { claim: claim.clone(), tail_archived: *is_last })
            }
            (Claimed { claim, .. }, _) => Err(IllegalTransition::Superseded { by: claim.name.clone() }),
            (HandedOver, _) => Err(IllegalTransition::HandedOver),
            (Open, OwnershipTransition::TakeBack | OwnershipTransition::Tail { .. }) => {
                Err(IllegalTransition::StillOpen)
            }
        }
    }

    pub fn claim(&self) -> Option<&FencingRecord> {
        match self {
            ArchiveOwnership::Claimed { claim, .. } => Some(claim),
            ArchiveOwnership::Open | ArchiveOwnership::HandedOver => None,
        }
    }
}

codec_struct! { FencingRecord { successor, name, promotion, point } }
codec_enum!(Promotion, "promotion" { 0 => Switchover, 1 => Failover, 2 => ForcedFailover });
codec_enum!(ArchiveOwnership, "standing" { 0 => Open, 1 => HandedOver, 2 => Claimed { claim, tail_archived } });
codec_enum!(OwnershipTransition, "turn" { 0 => Stay, 1 => HandOver, 2 => TakeBack, 3 => Claim { claim }, 4 => Tail { is_last } });
