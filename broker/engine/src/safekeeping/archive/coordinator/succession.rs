//! What the coordinator does next, given the archive's standing in the store and the cluster's own record of it.
//!
//! A hand-over commits `Offered` before it writes its page. From then on the cluster serves again only after it has
//! won a later page, because a standby may have claimed that one.

use holdfast_archive::{Author, Claim, Error, Head, Standing, Turn};
use holdfast_queue::meta::{ArchiveCommand, ArchiveRecord, HandOverStage as Stage, Promotion, Superseded};

use super::trouble::Trouble;
use crate::figures::ArchiveState;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Course {
    /// List points, in pages with this turn.
    Feed(Turn),
    /// Write one page without points.
    Turn(Turn),
    /// Change the cluster's record.
    Record(ArchiveCommand),
    /// Wait for a claim.
    Watch,
    /// The archive is not this cluster's to write.
    Keep(Trouble),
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

fn superseded(url: &str, claim: &Claim, tail_archived: bool) -> Superseded {
    let promotion = match claim.promotion {
        holdfast_archive::Promotion::Switchover => Promotion::Switchover,
        holdfast_archive::Promotion::Failover => Promotion::Failover,
        holdfast_archive::Promotion::ForcedFailover => Promotion::ForcedFailover,
    };
    let (point, time_ms) = (claim.point.point, claim.point.time_ms);
    Superseded { url: url.to_owned(), by: claim.name.clone(), promotion, point, time_ms, tail_archived }
}

pub(super) fn course(head: &Head, record: &ArchiveRecord, own: &Position<'_>) -> Course {
    // A claim also fences a cluster that runs on an old copy of the disks.
    if let Standing::Claimed { claim, tail_archived } = &head.standing
        && head.author.cluster_id == own.author.cluster_id
        && record.superseded.as_ref().is_none_or(|known| *tail_archived && !known.tail_archived)
    {
        return Course::Record(ArchiveCommand::Supersede { superseded: superseded(own.url, claim, *tail_archived) });
    }
    if record.superseded.as_ref().is_some_and(|superseded| superseded.tail_archived) {
        return Course::End;
    }
    if let Err(error) = check_author(head, record, own.author) {
        return Course::Keep(Trouble::from(&error));
    }
    match (&record.superseded, head.standing.claim()) {
        (None, _) => hand_over_course(head, record, own),
        (Some(_), Some(_)) if own.has_last_point => Course::Turn(Turn::Tail { is_last: true }),
        (Some(_), Some(_)) => Course::Feed(Turn::Tail { is_last: false }),
        (Some(Superseded { by, .. }), None) => {
            let text = format!("the store no longer has the claim of '{by}', so the tail cannot be archived");
            Course::Keep(Trouble::new(ArchiveState::ArchiveDamaged, text))
        }
    }
}

fn hand_over_course(head: &Head, record: &ArchiveRecord, own: &Position<'_>) -> Course {
    let hand_over = record.handing_over();
    let advance = |from, to, why: &str| {
        Course::Record(ArchiveCommand::Advance { closing: record.closings, from, to, why: why.to_owned() })
    };
    let lost = || {
        let text = "the store has lost the hand-over: take it back only if no standby was promoted";
        Course::Keep(Trouble::new(ArchiveState::ArchiveDamaged, text))
    };
    let why = hand_over.map_or("", |hand_over| &hand_over.why);
    match (hand_over.map(|hand_over| hand_over.stage), head.standing == Standing::HandedOver) {
        (Some(Stage::Offered), true) => advance(Stage::Offered, Stage::HandedOver, ""),
        (Some(Stage::HandedOver), true) => Course::Watch,
        // Also if a forced recovery has lost the record of the hand-over.
        (_, true) => Course::Turn(Turn::TakeBack),
        (Some(Stage::Closing), false) if own.has_last_point => advance(Stage::Closing, Stage::Offered, ""),
        (Some(Stage::Offered), false) if own.has_last_point => Course::Turn(Turn::HandOver),
        // A standby may have claimed the pages that are gone, so only a person can let the cluster serve again.
        (Some(Stage::HandedOver), false) => lost(),
        (Some(Stage::GivingUp), false) if head.page == 0 => lost(),
        (Some(Stage::TakingBack), false) if own.has_won => advance(Stage::TakingBack, Stage::TakenBack, ""),
        (Some(Stage::GivingUp), false) if own.has_won => advance(Stage::GivingUp, Stage::GivenUp, why),
        (Some(Stage::TakingBack | Stage::GivingUp), false) => Course::Turn(Turn::Stay),
        (None | Some(Stage::Closing | Stage::Offered | Stage::TakenBack | Stage::GivenUp), false) => {
            Course::Feed(Turn::Stay)
        }
    }
}
