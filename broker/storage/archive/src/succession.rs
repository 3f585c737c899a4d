//! Who may write the next page: hand-over, the claim of a successor, and the tail behind it.

use crate::Mark;
use crate::encoding::{codec_enum, codec_struct};

/// Where the archive is in its life.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Standing {
    #[default]
    Open,
    /// The writer has stopped serving at the newest point. The next page is a claim or [`Turn::TakeBack`].
    HandedOver,
    /// A successor serves. The former writer only adds its tail: the points after that of the claim.
    Claimed { claim: Claim, tail_archived: bool },
}

/// "Superseded by `successor` at `point`".
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The successor's cluster id. By it, a standby knows its own claim after a restart.
    pub successor: String,
    /// The successor's name, for people.
    pub name: String,
    pub promotion: Promotion,
    /// The point from which the successor goes on.
    pub point: Mark,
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

/// What a page does to the [`Standing`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Turn {
    /// An ordinary page of an open archive.
    #[default]
    Stay,
    /// The newest point, with those of this page, must be exact.
    HandOver,
    TakeBack,
    Claim {
        claim: Claim,
    },
    /// A page of the former writer behind a claim.
    Tail {
        is_last: bool,
    },
}

/// Why the archive's standing does not allow a page's turn.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IllegalTurn {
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

impl Standing {
    /// The standing after a page. `newest` and `exact` include the page's points.
    pub(crate) fn after(
        &self,
        turn: &Turn,
        newest: Option<Mark>,
        exact: Option<Mark>,
    ) -> Result<Standing, IllegalTurn> {
        use Standing::{Claimed, HandedOver, Open};
        match (self, turn) {
            (Open, Turn::Stay) | (HandedOver, Turn::TakeBack) => Ok(Open),
            (Open, Turn::HandOver) if newest.is_some() && newest == exact => Ok(HandedOver),
            (Open, Turn::HandOver) => Err(IllegalTurn::InexactHandOver),
            (Open, Turn::Claim { claim }) if claim.promotion == Promotion::Switchover => Err(IllegalTurn::NoHandOver),
            (Open | HandedOver, Turn::Claim { claim }) => {
                let is_earlier = newest.is_some_and(|newest| claim.point.point < newest.point);
                match newest == Some(claim.point) || (is_earlier && claim.promotion == Promotion::ForcedFailover) {
                    true => Ok(Claimed { claim: claim.clone(), tail_archived: false }),
                    false => Err(IllegalTurn::StaleClaim { point: claim.point.point }),
                }
            }
            (Claimed { claim, tail_archived: false }, Turn::Tail { is_last }) => {
                Ok(Claimed { claim: claim.clone(), tail_archived: *is_last })
            }
            (Claimed { claim, .. }, _) => Err(IllegalTurn::Superseded { by: claim.name.clone() }),
            (HandedOver, _) => Err(IllegalTurn::HandedOver),
            (Open, Turn::TakeBack | Turn::Tail { .. }) => Err(IllegalTurn::StillOpen),
        }
    }

    pub fn claim(&self) -> Option<&Claim> {
        match self {
            Standing::Claimed { claim, .. } => Some(claim),
            Standing::Open | Standing::HandedOver => None,
        }
    }
}

codec_struct! { Claim { successor, name, promotion, point } }
codec_enum!(Promotion, "promotion" { 0 => Switchover, 1 => Failover, 2 => ForcedFailover });
codec_enum!(Standing, "standing" { 0 => Open, 1 => HandedOver, 2 => Claimed { claim, tail_archived } });
codec_enum!(Turn, "turn" { 0 => Stay, 1 => HandOver, 2 => TakeBack, 3 => Claim { claim }, 4 => Tail { is_last } });
