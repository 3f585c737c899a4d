//! Decides which messages a history or a replay is about.

use std::collections::BTreeSet;

use holdfast_machines::codec::Message;
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::Fate;
use holdfast_machines::selector::{FilterError, MessageFilter, QueuedMessage, Selection};

use super::past_message::PastMessage;

/// Which time of a message must lie in the range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RangeOf {
    #[default]
    Arrival,
    End,
}

#[derive(Clone, Debug)]
pub struct Query {
    pub vhost: String,
    /// A queue, stream or topic; `None` for all of the virtual host.
    pub name: Option<String>,
    /// `None` for all that the archive has. Both ends belong to the range.
    pub since_ms: Option<u64>,
    pub until_ms: u64,
    pub range_of: RangeOf,
    pub selection: Selection,
    pub fates: BTreeSet<Fate>,
    pub needs_bodies: bool,
    /// For a replay: the name of the new queue, stream or topic.
    pub new_name: Option<String>,
}

/// The others would repeat a message that is still somewhere, or revive one that was erased.
pub fn fates_to_replay() -> BTreeSet<Fate> {
    let is_replayed = |fate: &Fate| match fate {
        Fate::Acknowledged
        | Fate::Sent
        | Fate::Rejected
        | Fate::DeliveryLimit
        | Fate::Expired
        | Fate::LengthLimit
        | Fate::Retention
        | Fate::Purged
        | Fate::QueueDeleted
        | Fate::Unknown => true,
        Fate::Waiting
        | Fate::DeadLettered
        | Fate::Moved
        | Fate::Deleted
        | Fate::MovedOrDeleted
        | Fate::Replaced
        | Fate::Aborted
        | Fate::Uncommitted => false,
    };
    Fate::ALL.into_iter().filter(is_replayed).collect()
}

impl Query {
    pub(super) fn overlaps(&self, from_ms: u64, to_ms: u64) -> bool {
        from_ms <= self.until_ms && self.since_ms.is_none_or(|since_ms| since_ms <= to_ms)
    }

    /// Whether a message that arrives at this time may turn out to be in the range.
    pub(super) fn may_have(&self, arrived_ms: u64) -> bool {
        self.overlaps(arrived_ms, if self.range_of == RangeOf::End { u64::MAX } else { arrived_ms })
    }
}

pub(super) enum Verdict {
    Outside,
    /// Only its fate is not asked for.
    LeftOut,
    Selected,
}

pub(super) struct Matcher {
    pub(super) query: Query,
    /// `None` if all messages match.
    filter: Option<MessageFilter>,
}

impl Matcher {
    pub(super) fn new(query: Query) -> Result<Self, FilterError> {
        let filter = (query.selection != Selection::default()).then(|| MessageFilter::new(&query.selection));
        Ok(Self { filter: filter.transpose()?, query })
    }

    pub(super) fn needs_bodies(&self) -> bool {
        self.query.needs_bodies || self.query.selection.body_text.is_some()
    }

    /// False if a message of a queue need not be kept, whatever becomes of it.
    pub(super) fn may_select(&self, at: MessageRef, message: &Message, arrived_ms: u64) -> bool {
        let constant = self.filter.as_ref().filter(|filter| filter.is_constant());
        self.query.may_have(arrived_ms)
            && constant.is_none_or(|it| it.matches(QueuedMessage { at, message, delivery_count: 0, age_ms: None }))
    }

    /// A selector sees a message as it was at its end.
    pub(super) fn judge(&self, past: &PastMessage<'_>) -> Verdict {
        let time_ms = match self.query.range_of {
            RangeOf::Arrival => Some(past.arrived_ms),
            RangeOf::End => past.end.at_ms,
        };
        let matches = |filter: &MessageFilter| {
            filter.matches(QueuedMessage {
                at: past.position.as_place(),
                message: &past.message(),
                delivery_count: past.end.deliveries,
                age_ms: Some(past.end.at_ms.unwrap_or(self.query.until_ms).saturating_sub(past.arrived_ms)),
            })
        };
        if !time_ms.is_some_and(|ms| self.query.overlaps(ms, ms)) || !self.filter.as_ref().is_none_or(matches) {
            return Verdict::Outside;
        }
        if self.query.fates.contains(&past.end.fate) { Verdict::Selected } else { Verdict::LeftOut }
    }
}
