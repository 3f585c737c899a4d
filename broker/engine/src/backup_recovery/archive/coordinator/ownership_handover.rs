//! Decides whether this cluster keeps writing the backup archive, hands it over to a standby cluster, or stops writing.
//!
//! The decision compares the ownership that is recorded in object storage with the cluster's own record.
//!
//! A hand-over commits `Offered` before it writes its page. From then on the cluster serves again only after it has
//! won a later page, because a standby may have claimed that one.

use holdfast_archive::{ArchiveOwnership, Author, Error, FencingRecord, Head, OwnershipTransition};
use holdfast_machines::meta::{ArchiveCommand, ArchiveRecord, HandOverStage as Stage, Promotion, Superseded};

use super::health_problem::ArchiveProblem;
use crate::stats::ArchiveState;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum CoordinatorAction {
    /// List points, in pages with this turn.
    Feed(OwnershipTransition),
    /// Write one page without points.
    Transition(OwnershipTransition),
    /// Change the cluster's record.
    Record(ArchiveCommand),
    /// Wait for a claim.
    Watch,
    /// The archive is not this cluster's to write.
    Keep(ArchiveProblem),
    /// The tail is archived.
    End,
}

/// What a coordinator knows besides the head and the record.
pub(super) struct Position<'a> {
    pub(super) url: &'a str,
    /// Its token does not matter.
    pub(super) author: &'a Author,
    /// Whether the newest point is exact, and has all that clients did before the cluster closed.
    pub(super) has_last_point: bool,
    /// Whether it has stored a page since the hand-over began to be taken back.
    pub(super) has_won: bool,
}

/// A forced recovery may have lost the last tokens, so any page of an earlier epoch counts as this cluster's.
fn check_author(head: &Head, record: &ArchiveRecord, own: &Author) -> Result<(), Error> {
    let epoch = head.author.epoch;
    head.check_author(&own.cluster_id, |token| epoch < own.epoch || (epoch == own.epoch && record.has_had(token)))
}

fn superseded(url: &str, claim: &FencingRecord, tail_archived: bool) -> Superseded {
    let promotion = match claim.promotion {
        holdfast_archive::Promotion::Switchover => Promotion::Switchover,
        holdfast_archive::Promotion::Failover => Promotion::Failover,
        holdfast_archive::Promotion::ForcedFailover => Promotion::ForcedFailover,
    };
    let (point, time_ms) = (claim.point.point, claim.point.time_ms);
    Superseded { url: url.to_owned(), by: claim.name.clone(), promotion, point, time_ms, tail_archived }
}

pub(super) fn next_action(head: &Head, record: &ArchiveRecord, own: &Position<'_>) -> CoordinatorAction {
    // A claim also fences a cluster that runs on an old copy of the disks.
    if let ArchiveOwnership::Claimed { claim, tail_archived } = &head.ownership
        && head.author.cluster_id == own.author.cluster_id
        && record.superseded.as_ref().is_none_or(|known| *tail_archived && !known.tail_archived)
    {
        return CoordinatorAction::Record(ArchiveCommand::Supersede {
            superseded: superseded(own.url, claim, *tail_archived),
        });
    }
    if record.superseded.as_ref().is_some_and(|superseded| superseded.tail_archived) {
        return CoordinatorAction::End;
    }
    if let Err(error) = check_author(head, record, own.author) {
        return CoordinatorAction::Keep(ArchiveProblem::from(&error));
    }
    match (&record.superseded, head.ownership.claim()) {
        (None, _) => hand_over_action(head, record, own),
        (Some(_), Some(_)) if own.has_last_point => {
            CoordinatorAction::Transition(OwnershipTransition::Tail { is_last: true })
        }
        (Some(_), Some(_)) => CoordinatorAction::Feed(OwnershipTransition::Tail { is_last: false }),
        (Some(Superseded { by, .. }), None) => {
            let text = format!("the bucket no longer has the fencing record of '{by}', so the tail cannot be archived");
            CoordinatorAction::Keep(ArchiveProblem::new(ArchiveState::ArchiveDamaged, text))
        }
    }
}

fn hand_over_action(head: &Head, record: &ArchiveRecord, own: &Position<'_>) -> CoordinatorAction {
    let hand_over = record.handing_over();
    let advance = |from, to, why: &str| {
        CoordinatorAction::Record(ArchiveCommand::Advance { closing: record.closings, from, to, why: why.to_owned() })
    };
    let lost = || {
        let text = "the store has lost the hand-over: take it back only if no standby was promoted";
        CoordinatorAction::Keep(ArchiveProblem::new(ArchiveState::ArchiveDamaged, text))
    };
    let why = hand_over.map_or("", |hand_over| &hand_over.why);
    match (hand_over.map(|hand_over| hand_over.stage), head.ownership == ArchiveOwnership::HandedOver) {
        (Some(Stage::Offered), true) => advance(Stage::Offered, Stage::HandedOver, ""),
        (Some(Stage::HandedOver), true) => CoordinatorAction::Watch,
        // Also if a forced recovery has lost the record of the hand-over.
        (_, true) => CoordinatorAction::Transition(OwnershipTransition::TakeBack),
        (Some(Stage::Closing), false) if own.has_last_point => advance(Stage::Closing, Stage::Offered, ""),
        (Some(Stage::Offered), false) if own.has_last_point => {
            CoordinatorAction::Transition(OwnershipTransition::HandOver)
        }
        // A standby may have claimed the pages that are gone, so only a person can let the cluster serve again.
        (Some(Stage::HandedOver), false) => lost(),
        (Some(Stage::GivingUp), false) if head.page == 0 => lost(),
        (Some(Stage::TakingBack), false) if own.has_won => advance(Stage::TakingBack, Stage::TakenBack, ""),
        (Some(Stage::GivingUp), false) if own.has_won => advance(Stage::GivingUp, Stage::GivenUp, why),
        (Some(Stage::TakingBack | Stage::GivingUp), false) => CoordinatorAction::Transition(OwnershipTransition::Stay),
        (None | Some(Stage::Closing | Stage::Offered | Stage::TakenBack | Stage::GivenUp), false) => {
            CoordinatorAction::Feed(OwnershipTransition::Stay)
        }
    }
}
